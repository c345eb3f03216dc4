//! The data that a new member gets.

use crate::peer::{
    Outbox, Ticket, Welcome,
    knowledge::{Desired, Nodes},
};

/// The maximum number of members whose addresses a new member gets. These members tell it the other addresses.
const MEMBERS_MAX: usize = 64;

impl Outbox {
    /// Sends a new member the entries that decide which nodes are trusted, and the addresses of members.
    pub(crate) fn welcome(&mut self, desired: &Desired, nodes: &Nodes, ticket: Ticket) {
        let writes = desired.admissions();
        let this_node = (desired.me(), nodes.membership.me().addresses.clone());
        // Silent members come last. They may be back when the new member looks for the others.
        let silent = desired.catalog.roster().keys().copied();
        let silent = silent.filter(|node| !nodes.presence.is_alive(node) && *node != desired.me());
        let others = nodes
            .living_members()
            .chain(silent)
            .map(|node| (node, nodes.presence.addresses(&node)))
            .filter(|(_, addresses)| !addresses.is_empty());
        let members = std::iter::once(this_node)
            .chain(others)
            .take(MEMBERS_MAX)
            .collect();
        self.answer_join(ticket, Ok(Welcome { writes, members }));
    }
}
