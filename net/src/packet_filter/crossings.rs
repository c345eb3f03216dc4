//! Counts the packets with which the containers on some bridges may have exchanged data with anybody else.
//!
//! Refused connections, questions about names and traffic among these containers don't count. No audit restores the table:
//! if it was gone for a while, its count would prove nothing.

use std::{io, path::Path};

use super::{
    commands::{output, run},
    name_of_rules,
};

/// A counter in the kernel. It outlives the agent.
#[derive(Debug)]
pub struct Crossings {
    table: String,
}

impl Crossings {
    /// The counter that the agent with this data directory has under this name.
    #[must_use]
    pub fn named(data_dir: &Path, name: &str) -> Self {
        let hash = blake3::hash(name.as_bytes()).to_hex();
        Self {
            table: format!("{}_crossings_{hash:.12}", name_of_rules(data_dir)),
        }
    }

    /// Begins at zero. Without bridges, this removes the counter.
    ///
    /// # Errors
    /// If `nft` is missing or fails.
    pub async fn begin(&self, bridges: &[String]) -> io::Result<()> {
        run("nft", &["-f", "-"], &rules(&self.table, bridges)).await
    }

    /// The number of packets so far.
    ///
    /// # Errors
    /// If the counter is gone, or does not cover all these bridges.
    pub async fn read(&self, bridges: &[String]) -> io::Result<u64> {
        if bridges.is_empty() {
            return Ok(0);
        }
        let listed = output(&format!("nft list table inet {}", self.table)).await?;
        count_in(&listed, bridges).ok_or_else(|| io::Error::other("a network was not watched"))
    }
}

fn rules(table: &str, bridges: &[String]) -> String {
    let removal = format!("table inet {table} {{}}\ndelete table inet {table}\n");
    if bridges.is_empty() {
        return removal;
    }
    let own = Vec::from_iter(bridges.iter().map(|name| format!("{name:?}"))).join(", ");
    // A connection of TCP always shows in a packet that leaves.
    format!(
        "{removal}table inet {table} {{
counter crossings {{}}
chain leaving {{
meta l4proto {{ 1, 2, 58 }} return
tcp flags & rst == rst return
tcp flags & (syn | ack) == syn return
udp dport 53 return
counter name crossings
}}
chain entering {{
meta l4proto {{ 1, 2, 6, 58 }} return
ip daddr 224.0.0.0/4 return
ip6 daddr ff00::/8 return
udp sport 53 return
counter name crossings
}}
chain input {{
type filter hook input priority -300
iifname {{ {own} }} jump leaving
}}
chain forward {{
type filter hook forward priority -300
iifname {{ {own} }} oifname != {{ {own} }} jump leaving
iifname != {{ {own} }} oifname {{ {own} }} jump entering
}}
chain output {{
type filter hook output priority -300
oifname {{ {own} }} jump entering
}}
}}
"
    )
}

fn count_in(listed: &str, bridges: &[String]) -> Option<u64> {
    let mut words = listed
        .split_whitespace()
        .skip_while(|word| *word != "packets");
    let are_covered = bridges
        .iter()
        .all(|name| listed.contains(&format!("{name:?}")));
    words.nth(1).filter(|_| are_covered)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_holds_only_for_the_bridges_that_were_watched() {
        let listed =
            "counter crossings {\n packets 7 bytes 420\n }\n iifname \"sh12\" jump leaving";
        assert_eq!(count_in(listed, &["sh12".to_owned()]), Some(7));
        assert_eq!(count_in(listed, &["sh1".to_owned()]), None);
        assert_eq!(count_in("", &["sh12".to_owned()]), None);
    }
}
