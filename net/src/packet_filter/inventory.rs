//! Compares what the agent has put into the kernel with what is there. Firewalls, VPNs and network managers delete or
//! overrule what they don't know.

use std::{collections::BTreeMap, fs};

use super::commands::output;

/// Without counters and the elements of sets, which change all the time.
const RULESET: &str = "nft --handle --stateless --terse list ruleset";

/// Something that should be in the kernel.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Item {
    /// A table of nftables, such as `inet filter`, with the number of its chains and rules.
    Table(String, usize),
    /// A command prints a line that has these words in a row.
    Line(&'static str, String),
    /// This setting below `/proc/sys/net` is not 0.
    Enabled(String),
}

impl std::fmt::Display for Item {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Table(name, _) => write!(f, "table {name}"),
            Self::Line(_, words) | Self::Enabled(words) => f.write_str(words),
        }
    }
}

impl Item {
    /// The table that this input of `nft` makes. It must have one rule on each line.
    pub(crate) fn table(name: String, input: &str) -> Self {
        let starts = input
            .lines()
            .filter_map(|line| line.split_whitespace().next());
        let entries = starts.filter(|word| !matches!(*word, "table" | "delete" | "type" | "}"));
        Self::Table(name, entries.count())
    }

    /// A route in the table `local`.
    pub(crate) fn route(range: ipnet::IpNet, device: &str) -> Self {
        let words = match range.prefix_len() == range.max_prefix_len() {
            true => format!("{} dev {device} table local", range.addr()),
            false => format!("{range} dev {device} table local"),
        };
        Self::Line(ROUTES, words)
    }

    /// A rule of `iptables` or `ip6tables`, beginning with its chain.
    pub(crate) fn rule_of(program: &str, rule: &str) -> Self {
        let command = if program == "iptables" {
            "iptables-save"
        } else {
            "ip6tables-save"
        };
        Self::Line(command, format!("-A {rule}"))
    }

    /// The rules of firewalld send what comes from this device to a zone.
    pub(crate) fn in_a_zone(device: &str) -> Self {
        Self::Line(RULESET, format!("iifname \"{device}\" goto"))
    }
}

/// Lists the routes of all tables, for IPv4 and IPv6.
pub(crate) const ROUTES: &str = "ip route show table all";

/// The program that manages this machine's firewall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Firewall {
    Ufw,
    Firewalld,
    Other,
}

/// What is in the kernel now. Each command runs at most once.
#[derive(Default)]
pub(crate) struct Inventory(BTreeMap<String, Option<String>>);

impl Inventory {
    /// What a command prints. `None`: it fails.
    pub(crate) async fn listing(&mut self, command: &str) -> Option<&str> {
        if !self.0.contains_key(command) {
            self.0
                .insert(command.to_owned(), output(command).await.ok());
        }
        self.0.get(command)?.as_deref()
    }

    pub(crate) async fn lacks(&mut self, item: &Item) -> bool {
        match item {
            Item::Table(name, entries) => {
                // An old `nft` may be unable to print the tables of other programs.
                let command = match self.listing(RULESET).await {
                    Some(_) => RULESET.to_owned(),
                    None => format!("nft --handle list table {name}"),
                };
                let start = format!("table {name} {{");
                let found = tables(self.listing(&command).await.unwrap_or_default())
                    .find(|table| table.starts_with(&start));
                // The table has a handle, too.
                found.is_none_or(|table| table.matches(" # handle ").count() <= *entries)
            }
            Item::Line(command, words) => {
                let words = Vec::from_iter(words.split_whitespace());
                let has_them = |line: &str| {
                    line.contains(words[0])
                        && Vec::from_iter(line.split_whitespace())
                            .windows(words.len())
                            .any(|some| some == words)
                };
                self.listing(command)
                    .await
                    .is_some_and(|all| !all.lines().any(has_them))
            }
            Item::Enabled(setting) => {
                fs::read(format!("/proc/sys/net/{setting}")).is_ok_and(|value| value == b"0\n")
            }
        }
    }

    pub(crate) async fn firewall(&mut self) -> Firewall {
        if self
            .listing(RULESET)
            .await
            .is_some_and(|all| all.contains("table inet firewalld {"))
        {
            Firewall::Firewalld
        } else if self
            .listing("iptables-save")
            .await
            .is_some_and(|all| all.contains("-j ufw-user-input"))
        {
            Firewall::Ufw
        } else {
            Firewall::Other
        }
    }

    /// Changes when another program changes the firewall.
    pub(crate) async fn digest_of_others(&mut self) -> blake3::Hash {
        let mut digest = blake3::Hasher::new();
        let is_foreign = |text: &&str| {
            text.lines()
                .next()
                .is_some_and(|first| !first.contains(" shoal_"))
        };
        for command in [RULESET, "iptables-save"] {
            let listing = self.listing(command).await.unwrap_or_default();
            for line in tables(listing).filter(is_foreign).flat_map(str::lines) {
                // Handles, dates and counters follow these signs.
                digest.update(line.split(['#', '[']).next().unwrap_or_default().as_bytes());
            }
        }
        digest.finalize()
    }
}

fn tables(ruleset: &str) -> impl Iterator<Item = &str> {
    ruleset.split("\n}\n").map(without_comments)
}

/// `nft` may print warnings before a table.
fn without_comments(mut text: &str) -> &str {
    while let Some((_, rest)) = text.split_once('\n').filter(|_| text.starts_with('#')) {
        text = rest;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTED: &str = "table ip other { # handle 1\n\tchain in { # handle 1\n\t\tdrop # handle 2\n\t}\n}\n\
        table ip shoal_1 { # handle 2\n\tchain out { # handle 1\n\t\ttype filter hook output priority 0;\n\t\treject # handle 2\n\t}\n}\n";

    fn with(ruleset: &str) -> Inventory {
        let routes =
            "local 110.0.0.7 dev br1 table local scope host\n10.0.0.0/24 dev br10 table local\n";
        let all = [(RULESET, ruleset), (ROUTES, routes), ("iptables-save", "")];
        Inventory(
            all.map(|(command, text)| (command.to_owned(), Some(text.to_owned())))
                .into(),
        )
    }

    #[tokio::test]
    async fn a_single_missing_rule_or_route_is_noticed() {
        let table = Item::table(
            "ip shoal_1".into(),
            "chain out {\ntype filter hook output priority 0;\nreject\n\n}\n",
        );
        assert!(!with(LISTED).lacks(&table).await);
        assert!(
            with(&LISTED.replace("reject # handle 2", ""))
                .lacks(&table)
                .await
        );
        assert!(
            with(&LISTED.replace("shoal_1", "shoal_1_tunnel"))
                .lacks(&table)
                .await
        );
        for (range, device, is_missing) in [
            ("110.0.0.7/32", "br1", false),
            ("10.0.0.7/32", "br1", true),
            ("10.0.0.0/24", "br10", false),
            ("10.0.0.0/24", "br1", true),
        ] {
            let route = Item::route(range.parse().unwrap(), device);
            assert_eq!(with("").lacks(&route).await, is_missing, "{route:?}");
        }
    }

    #[tokio::test]
    async fn only_rules_of_other_programs_count_as_a_change_of_the_firewall() {
        let before = with(LISTED).digest_of_others().await;
        for (old, new, is_change) in [
            ("reject", "accept", false),
            ("handle 2", "handle 9", false),
            ("drop", "accept", true),
        ] {
            assert_eq!(
                with(&LISTED.replace(old, new)).digest_of_others().await != before,
                is_change,
                "{old}"
            );
        }
    }
}
