//! Remembers the published ports on which this node can't listen or that a firewall hides, and why. The reasons go to the
//! log and to all other nodes.

use std::collections::BTreeMap;

use tokio::sync::watch;

use crate::directory::{Port, Protocol};

/// The maximum length of a reason, in characters.
const REASON_MAX: usize = 200;

type Held = BTreeMap<Port, String>;

/// The published ports that are closed on this node now.
#[derive(Debug, Default)]
pub(super) struct ClosedPorts(watch::Sender<Held>);

impl ClosedPorts {
    /// Records that a port can't be opened. Returns whether the port or the reason is new.
    pub(super) fn add(&self, port: u16, protocol: Protocol, reason: &str) -> bool {
        let reason: String = reason.chars().take(REASON_MAX).collect();
        self.0.send_if_modified(|held| {
            let is_news = held.get(&(port, protocol)) != Some(&reason);
            held.insert((port, protocol), reason);
            is_news
        })
    }

    /// Records that a port was opened.
    pub(super) fn remove(&self, port: u16, protocol: Protocol) {
        self.0
            .send_if_modified(|held| held.remove(&(port, protocol)).is_some());
    }

    /// Forgets ports that are no longer published.
    pub(super) fn keep(&self, is_wanted: impl Fn(u16, Protocol) -> bool) {
        self.0.send_if_modified(|held| {
            let before = held.len();
            held.retain(|(port, protocol), _| is_wanted(*port, *protocol));
            held.len() != before
        });
    }

    pub(super) fn subscribe(&self) -> ClosedPortChanges {
        ClosedPortChanges(self.0.subscribe())
    }
}

/// A published port that is closed on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClosedPort {
    /// The port.
    pub port: u16,
    /// Its protocol.
    pub protocol: Protocol,
    /// The reason in the system's words, at most 200 characters.
    pub reason: String,
}

/// Reports the published ports that are closed on this node.
#[derive(Debug)]
pub struct ClosedPortChanges(watch::Receiver<Held>);

impl ClosedPortChanges {
    /// Waits for a change, and returns all published ports that are closed on this node, the lowest first. Returns
    /// `None` after the balancer has ended. No change is lost if this is cancelled.
    pub async fn changed(&mut self) -> Option<Vec<ClosedPort>> {
        self.0.changed().await.ok()?;
        let held = self.0.borrow_and_update();
        let closed = held.iter().map(|((port, protocol), reason)| ClosedPort {
            port: *port,
            protocol: *protocol,
            reason: reason.clone(),
        });
        Some(closed.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_is_reported_until_it_can_be_opened() {
        let closed_ports = ClosedPorts::default();
        let mut closed = closed_ports.subscribe();
        assert!(closed_ports.add(80, Protocol::Tcp, "taken"));
        assert!(
            !closed_ports.add(80, Protocol::Tcp, "taken"),
            "reported once"
        );
        assert!(closed_ports.add(80, Protocol::Udp, &"x".repeat(1_000)));
        let told = closed.changed().await.unwrap();
        assert_eq!(told.len(), 2);
        assert_eq!((told[0].port, told[0].reason.as_str()), (80, "taken"));
        assert_eq!(told[1].reason.len(), REASON_MAX);
        closed_ports.keep(|_, protocol| protocol == Protocol::Tcp);
        assert_eq!(closed.changed().await.unwrap().len(), 1);
        assert!(!closed_ports.0.borrow().is_empty());
        closed_ports.remove(80, Protocol::Tcp);
        assert!(closed_ports.0.borrow().is_empty());
        assert_eq!(closed.changed().await, Some(Vec::new()));
        drop(closed_ports);
        assert_eq!(closed.changed().await, None);
    }
}
