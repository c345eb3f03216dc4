//! The routing rules that deliver marked packets to this machine itself, whatever their destination.
//!
//! They must come before the rules of VPNs, which would send the packets to the real owner of the address. No fixed
//! priority does that: wg-quick always takes the place before the first rule.

use std::io;

use super::{
    commands::{output, run},
    inventory::{Inventory, Item, ROUTES},
};

const RULES: &str = "ip rule";

/// Its number is the mark, the routing table, and the latest priority.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalDelivery(pub(super) u32);

impl LocalDelivery {
    /// The place before all rules that may match a packet with this mark. `rules` is what `ip rule` prints.
    fn priority(self, rules: &str) -> u32 {
        let rivals = rules
            .lines()
            .filter(|rule| !rule.contains(" fwmark 0x") || rule.contains("\tnot "));
        let priorities = rivals.filter_map(|rule| rule.split_once(':')?.0.parse::<u32>().ok());
        priorities
            .filter(|priority| *priority > 1)
            .map(|priority| priority - 1)
            .fold(self.0, u32::min)
    }

    /// With `src_valid_mark`, which VPNs set, the kernel also looks up the source of a marked packet, and drops the packet
    /// if that seems to be this machine. The first rule is for this lookup.
    fn rules(self) -> [String; 2] {
        let number = self.0;
        [
            format!("from all fwmark {number:#x} iif lo lookup main"),
            format!("from all fwmark {number:#x} lookup {number}"),
        ]
    }

    fn route(self) -> String {
        format!("local default dev lo table {}", self.0)
    }

    fn deletions(self, rules: &str) -> String {
        let own = rules
            .matches(&format!("\tfrom all fwmark {:#x} ", self.0))
            .count();
        format!("rule del fwmark {}\n", self.0).repeat(own)
    }

    pub(super) async fn items(self, inventory: &mut Inventory) -> Vec<Item> {
        let priority = self.priority(inventory.listing(RULES).await.unwrap_or_default());
        let rules = self
            .rules()
            .map(|rule| Item::Line(RULES, format!("{priority}: {rule}")));
        rules
            .into_iter()
            .chain([Item::Line(ROUTES, self.route())])
            .collect()
    }

    pub(super) async fn make(self) -> io::Result<()> {
        let before = output(RULES).await?;
        let priority = self.priority(&before);
        // systemd-networkd deletes the rules of all other protocols.
        let added = self
            .rules()
            .map(|rule| format!("rule add pref {priority} {rule} protocol kernel\n"));
        let lines = format!(
            "route replace {}\n{}{}",
            self.route(),
            self.deletions(&before),
            added.concat()
        );
        run("ip", &["-force", "-batch", "-"], &lines).await
    }

    pub(super) async fn remove(self) {
        let rules = output(RULES).await.unwrap_or_default();
        let lines = format!("{}route del {}\n", self.deletions(&rules), self.route());
        // An error means that there is no such route.
        let _ = run("ip", &["-force", "-batch", "-"], &lines).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rules_come_before_those_of_vpns_and_do_not_compete_with_other_agents() {
        let priority = |rules| {
            LocalDelivery(8_000).priority(&format!(
                "0:\tfrom all lookup local\n{rules}\n32766:\tfrom all lookup main\n"
            ))
        };
        assert_eq!(priority("7950:\tfrom all fwmark 0x1f0e lookup 7950"), 8_000);
        assert_eq!(
            priority(
                "5210:\tfrom all fwmark 0x80000/0xff0000 lookup main\n5270:\tfrom all lookup 52"
            ),
            5_269
        );
        assert_eq!(
            priority("7999:\tnot from all fwmark 0xca6c lookup 51820"),
            7_998
        );
    }
}
