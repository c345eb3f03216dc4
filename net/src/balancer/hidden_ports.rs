//! Finds the published ports that a firewall hides, after each change of the ports or of the firewall. Only another machine
//! can tell, so neighbours knock. Opening a port is left to the admin.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use shoal_membership::NodeId;
use tokio::{task::JoinSet, time::sleep};

use super::{
    Forwarder, PortListeners,
    knocks::{Place, interface_of},
};
use crate::packet_filter::inventory::{Firewall, Inventory};

/// A port is hidden if so many knocks in a row don't arrive.
const KNOCKS: usize = 4;
/// The maximum number of ports that are tested. They leave room in a node's report for other troubles.
const PORTS_MAX: usize = 32;
/// The pause before ports are tested again that are not known to be open. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// What the knocks have shown.
#[derive(Default)]
struct Verdicts {
    open: BTreeSet<Place>,
    /// These stay while no witness can tell, until the firewall changes. Otherwise a floating address that has left because
    /// of its port would come back.
    hidden: BTreeSet<Place>,
}

pub(super) async fn follow(listeners: Arc<PortListeners>) {
    let forwarder = &listeners.forwarder;
    let (mut ports, mut firewall) = (
        forwarder.knocks.ports.subscribe(),
        forwarder.knocks.firewall.subscribe(),
    );
    let (mut directory, mut verdicts, mut reported) = (
        forwarder.directory.clone(),
        Verdicts::default(),
        BTreeSet::new(),
    );
    let mut pause = PAUSE_MIN;
    loop {
        let all = ports.borrow_and_update().clone();
        let (wanted, witnesses) = (sample(&all), witnesses(forwarder));
        let tests = wanted
            .difference(&verdicts.open)
            .map(|place| test(forwarder.clone(), witnesses.clone(), *place));
        for (place, is_open) in JoinSet::from_iter(tests)
            .join_all()
            .await
            .into_iter()
            .flatten()
        {
            if is_open {
                verdicts.open.insert(place);
            } else if !ports.has_changed().unwrap_or(true) {
                // After a change, the knocks may have met a port that this node had closed itself.
                verdicts.hidden.insert(place);
            }
        }
        verdicts.open = &verdicts.open & &wanted;
        verdicts.hidden = &(&verdicts.hidden & &wanted) - &verdicts.open;
        for ((number, protocol), _) in
            std::mem::replace(&mut reported, verdicts.hidden.clone()).difference(&verdicts.hidden)
        {
            listeners.closed_ports.remove(*number, *protocol);
        }
        report(&listeners, &verdicts.hidden, &all).await;
        let untested = &wanted - &verdicts.open;
        // If no witness can tell, as behind a NAT, the questions end.
        let tries_again =
            !untested.is_empty() && (pause < PAUSE_MAX || !verdicts.hidden.is_empty());
        let absent = Vec::from_iter(
            untested
                .iter()
                .filter_map(|(_, only)| only.filter(|only| interface_of(*only).is_none())),
        );
        let new_chance = async {
            while directory.changed().await.is_ok() {
                if witnesses.is_empty()
                    || absent
                        .iter()
                        .any(|address| interface_of(*address).is_some())
                {
                    return true;
                }
            }
            false
        };
        pause = tokio::select! {
            _ = ports.changed() => PAUSE_MIN,
            _ = firewall.changed() => {
                verdicts = Verdicts::default();
                PAUSE_MIN
            }
            true = new_chance, if !untested.is_empty() => PAUSE_MIN,
            () = sleep(pause), if tries_again => PAUSE_MAX.min(pause * 2),
        };
    }
}

async fn report(listeners: &PortListeners, hidden: &BTreeSet<Place>, all: &BTreeSet<Place>) {
    let mut inventory = Inventory::default();
    for &place @ ((port, protocol), _) in hidden {
        let reason = advice(inventory.firewall().await, place, all);
        if listeners.closed_ports.add(port, protocol, &reason) {
            tracing::warn!(target: crate::BALANCER_LOG, port, "a published port is closed on this machine: {reason}");
        }
    }
}

/// The ports to test. If there are too many, the beginnings of ranges come first.
fn sample(ports: &BTreeSet<Place>) -> BTreeSet<Place> {
    let mut all = Vec::from_iter(ports.iter().copied());
    all.sort_by_key(|&((number, protocol), only)| {
        ports.contains(&((number.wrapping_sub(1), protocol), only))
    });
    all.into_iter().take(PORTS_MAX).collect()
}

/// The connected nodes of this zone, the nearest first.
fn witnesses(forwarder: &Forwarder) -> Vec<NodeId> {
    let (directory, endpoint) = (forwarder.directory.borrow().clone(), &forwarder.endpoint);
    let neighbours = directory
        .nodes
        .keys()
        .copied()
        .filter(|node| directory.is_ready(*node) && !endpoint.is_distant(*node));
    let sorted =
        BTreeSet::from_iter(neighbours.filter_map(|node| Some((endpoint.round_trip(node)?, node))));
    sorted
        .into_iter()
        .map(|(_, node)| node)
        .take(KNOCKS)
        .collect()
}

/// Whether a port is open. The witnesses take turns, because the firewall of one may be at fault. `None`: none could tell.
async fn test(
    forwarder: Arc<Forwarder>,
    mut witnesses: Vec<NodeId>,
    port: Place,
) -> Option<(Place, bool)> {
    let mut lost = 0;
    while lost < KNOCKS {
        match forwarder
            .knocks
            .ask(&forwarder.endpoint, *witnesses.first()?, port)
            .await
        {
            Some(true) => return Some((port, true)),
            Some(false) => {
                lost += 1;
                witnesses.rotate_left(1);
            }
            None => drop(witnesses.remove(0)),
        }
    }
    Some((port, false))
}

/// The command opens all ports of the range to which this one belongs.
fn advice(firewall: Firewall, ((port, protocol), only): Place, all: &BTreeSet<Place>) -> String {
    let is_published = |number: &u16| all.contains(&((*number, protocol), only));
    let first = (1..=port)
        .rev()
        .take_while(is_published)
        .last()
        .unwrap_or(port);
    let last = (port..=u16::MAX)
        .take_while(is_published)
        .last()
        .unwrap_or(port);
    let port = match firewall {
        // Two or three neighbours are often ports of different apps.
        _ if last - first < 3 => port.to_string(),
        Firewall::Firewalld => format!("{first}-{last}"),
        Firewall::Ufw | Firewall::Other => format!("{first}:{last}"),
    };
    match firewall {
        Firewall::Ufw => {
            format!("its firewall hides it. To open it: sudo ufw allow {port}/{protocol}")
        }
        Firewall::Firewalld => format!(
            "its firewall hides it. To open it: sudo firewall-cmd --permanent --add-port={port}/{protocol} && sudo firewall-cmd --reload"
        ),
        Firewall::Other => format!(
            "a firewall hides it from other machines. Allow it there, for example: sudo iptables -I INPUT -p {protocol} --dport {port} -j ACCEPT"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::Protocol;

    #[test]
    fn a_large_range_does_not_keep_other_ports_from_being_tested() {
        let place = |number| ((number, Protocol::Udp), None);
        let ports = (1_000..2_000).chain([51_820]).map(place).collect();
        let tested = sample(&ports);
        assert_eq!(
            (tested.len(), tested.last()),
            (PORTS_MAX, Some(&place(51_820)))
        );
        assert!(
            advice(Firewall::Ufw, place(1_007), &ports).ends_with("sudo ufw allow 1000:1999/udp")
        );
    }
}
