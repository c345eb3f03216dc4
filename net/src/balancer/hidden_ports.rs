//! Finds the published ports that a firewall hides, after each change of the ports or of the firewall. Only another machine
//! can tell, so neighbours knock. Opening a port is left to the admin.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use shoal_membership::NodeId;
use tokio::{task::JoinSet, time::sleep};

use super::{Forwarder, PortListeners};
use crate::{
    directory::Port,
    packet_filter::inventory::{Firewall, Inventory},
};

/// A port is hidden if so many knocks in a row don't arrive.
const KNOCKS: usize = 4;
/// The maximum number of ports that are tested. They leave room in a node's report for other troubles.
const PORTS_MAX: usize = 32;
/// The pause before ports are tested again that are not known to be open. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(600);

pub(super) async fn follow(listeners: Arc<PortListeners>) {
    let forwarder = &listeners.forwarder;
    let (mut ports, mut firewall) = (
        forwarder.knocks.ports.subscribe(),
        forwarder.knocks.firewall.subscribe(),
    );
    let (mut directory, mut open, mut pause) =
        (forwarder.directory.clone(), BTreeSet::new(), PAUSE_MIN);
    loop {
        let wanted = sample(&ports.borrow_and_update());
        open.retain(|port| wanted.contains(port));
        let witnesses = witnesses(forwarder);
        let tests = wanted
            .difference(&open)
            .map(|port| test(forwarder.clone(), witnesses.clone(), *port));
        let mut inventory = Inventory::default();
        for (port, is_open) in JoinSet::from_iter(tests)
            .join_all()
            .await
            .into_iter()
            .flatten()
        {
            let reason = match is_open {
                true => None,
                false => Some(advice(inventory.firewall().await, port)),
            };
            // The port may have been closed meanwhile.
            if !ports.borrow().contains(&port) {
                continue;
            }
            let Some(reason) = reason else {
                listeners.closed_ports.remove(port.0, port.1);
                open.insert(port);
                continue;
            };
            if !ports.has_changed().unwrap_or(true)
                && listeners.closed_ports.add(port.0, port.1, &reason)
            {
                tracing::warn!(target: crate::BALANCER_LOG, port = port.0, "a published port is closed on this machine: {reason}");
            }
        }
        pause = tokio::select! {
            _ = ports.changed() => PAUSE_MIN,
            _ = firewall.changed() => {
                open.clear();
                PAUSE_MIN
            }
            Ok(()) = directory.changed(), if witnesses.is_empty() && open != wanted => PAUSE_MIN,
            () = sleep(pause), if open != wanted => PAUSE_MAX.min(pause * 2),
        };
    }
}

/// The ports to test. If there are too many, the beginnings of ranges come first.
fn sample(ports: &BTreeSet<Port>) -> BTreeSet<Port> {
    let mut all = Vec::from_iter(ports.iter().copied());
    all.sort_by_key(|(number, protocol)| ports.contains(&(number.wrapping_sub(1), *protocol)));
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
    port: Port,
) -> Option<(Port, bool)> {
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

fn advice(firewall: Firewall, (port, protocol): Port) -> String {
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
        let ports = (1_000..2_000)
            .chain([51_820])
            .map(|number| (number, Protocol::Udp));
        let tested = sample(&ports.collect());
        assert_eq!(
            (tested.len(), tested.last()),
            (PORTS_MAX, Some(&(51_820, Protocol::Udp)))
        );
    }
}
