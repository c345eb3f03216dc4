//! Tells the other nodes on which ports this node can't listen, for which websites it can't get a certificate, which
//! networks have another range of addresses or are blocked here, and whether this node can't write to its disk.

use std::collections::BTreeSet;
use std::sync::Arc;

use shoal_membership::NetworkId;
use shoal_net::{
    balancer::{Balancer, Blockage, ClosedPort, ClosedPortChanges},
    directory::{LocalNetworks, Protocol},
};
use shoal_scheduler::{
    observed::{PORTS_MAX, PortTrouble},
    spec,
};
use tokio::sync::watch;

use crate::sites::SiteTroubles;

/// The port on which a website without a certificate can't be served.
const HTTPS: u16 = 443;

/// What this node can't serve, in the form that the scheduler uses.
#[derive(Debug)]
pub(crate) struct PortTroubles {
    changes: ClosedPortChanges,
    closed: Vec<ClosedPort>,
    blocked: watch::Receiver<BTreeSet<(Blockage, NetworkId)>>,
    sites: watch::Receiver<SiteTroubles>,
    /// `None` on a node without a container engine.
    networks: Option<watch::Receiver<Arc<LocalNetworks>>>,
    /// Why this node can't write to its disk. Empty: it can.
    disk: watch::Receiver<String>,
    last: Vec<PortTrouble>,
}

impl PortTroubles {
    pub(crate) fn new(
        balancer: &Balancer,
        sites: watch::Receiver<SiteTroubles>,
        networks: Option<watch::Receiver<Arc<LocalNetworks>>>,
        disk: watch::Receiver<String>,
    ) -> Self {
        Self {
            changes: balancer.closed_ports(),
            blocked: balancer.blocked(),
            closed: Vec::new(),
            sites,
            networks,
            disk,
            last: Vec::new(),
        }
    }

    /// Waits for a change, and returns everything that this node can't serve. If that is more than [`PORTS_MAX`],
    /// returns the disk and the lowest ports first. Returns `None` after the balancer has ended. No change is lost if
    /// this is cancelled.
    pub(crate) async fn changed(&mut self) -> Option<Vec<PortTrouble>> {
        loop {
            tokio::select! {
                closed = self.changes.changed() => self.closed = closed?,
                Ok(()) = self.sites.changed() => {}
                Some(()) = next(self.networks.as_mut()) => {}
                Ok(()) = self.disk.changed() => {}
                Ok(()) = self.blocked.changed() => {}
            }
            let all = self.all();
            // The networks change with each container on them.
            if all != self.last {
                self.last.clone_from(&all);
                return Some(all);
            }
        }
    }

    fn all(&mut self) -> Vec<PortTrouble> {
        let sites = self.sites.borrow_and_update();
        let networks = self.networks.as_mut();
        let networks = networks.map(|networks| networks.borrow_and_update().clone());
        let disk = self.disk.borrow_and_update();
        let mut all = troubles(&disk, &self.closed, &sites, &networks.unwrap_or_default());
        all.extend(
            self.blocked
                .borrow_and_update()
                .iter()
                .map(|(what, network)| PortTrouble {
                    port: 0,
                    protocol: spec::Protocol::Tcp,
                    words: what.to_string(),
                    site: String::new(),
                    network: Some(*network),
                }),
        );
        all.truncate(PORTS_MAX);
        all
    }
}

/// Waits for a change of the networks. Returns `None` if there will be none.
async fn next(networks: Option<&mut watch::Receiver<Arc<LocalNetworks>>>) -> Option<()> {
    networks?.changed().await.ok()
}

fn troubles(
    disk: &str,
    closed: &[ClosedPort],
    sites: &SiteTroubles,
    local: &LocalNetworks,
) -> Vec<PortTrouble> {
    let disk = (!disk.is_empty()).then(|| PortTrouble {
        port: 0,
        protocol: spec::Protocol::Tcp,
        words: format!("it can't store changes, and its agent may not start again: {disk}"),
        site: String::new(),
        network: None,
    });
    let closed = closed.iter().map(|closed| PortTrouble {
        port: closed.port,
        protocol: match closed.protocol {
            Protocol::Tcp => spec::Protocol::Tcp,
            Protocol::Udp => spec::Protocol::Udp,
        },
        words: closed.reason.clone(),
        site: String::new(),
        network: None,
    });
    let unanswered = sites
        .unanswered
        .iter()
        .map(|(id, words)| (id.to_string(), words.clone()));
    let sites = sites
        .certificates
        .clone()
        .into_iter()
        .chain(unanswered)
        .map(|(site, words)| PortTrouble {
            port: HTTPS,
            protocol: spec::Protocol::Tcp,
            words,
            site,
            network: None,
        });
    let networks = local.networks.values();
    let networks = networks.filter(|network| !network.trouble.is_empty());
    let networks = networks.map(|network| PortTrouble {
        port: 0,
        protocol: spec::Protocol::Tcp,
        words: network.trouble.clone(),
        site: String::new(),
        network: Some(network.id),
    });
    let all = disk.into_iter().chain(closed).chain(sites).chain(networks);
    all.take(PORTS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use shoal_net::directory::{LocalNetwork, Range};
    use shoal_scheduler::task::NetworkId;

    use super::*;

    #[test]
    fn the_lowest_ports_are_reported_before_websites() {
        let closed = |ports: u16| {
            let ports = (1..=ports).map(|port| ClosedPort {
                port,
                protocol: Protocol::Udp,
                reason: "taken".into(),
            });
            ports.collect::<Vec<_>>()
        };
        let sites = SiteTroubles {
            certificates: [("a.org".to_owned(), "not checked".to_owned())].into(),
            ..Default::default()
        };
        let none = LocalNetworks::default();
        let told = troubles("", &closed(200), &sites, &none);
        assert_eq!(told.len(), PORTS_MAX);
        let first = PortTrouble {
            port: 1,
            protocol: spec::Protocol::Udp,
            words: "taken".into(),
            site: String::new(),
            network: None,
        };
        assert_eq!(told[0], first);
        let told = troubles("", &closed(1), &sites, &none);
        assert_eq!((told[1].port, told[1].site.as_str()), (443, "a.org"));
    }

    #[test]
    fn a_full_disk_is_reported_before_everything_else() {
        let closed = [ClosedPort {
            port: 80,
            protocol: Protocol::Tcp,
            reason: "taken".into(),
        }];
        let (sites, none) = (SiteTroubles::default(), LocalNetworks::default());
        let told = troubles("no space left", &closed, &sites, &none);
        assert!(told[0].is_of_disk() && !told[0].is_of_port());
        assert!(told[0].words.ends_with("no space left"));
        assert!(told[1].is_of_port() && !told[1].is_of_disk());
    }

    #[test]
    fn a_network_with_another_range_is_reported() {
        let network = LocalNetwork {
            id: NetworkId(1),
            name: "back.1".into(),
            engine_id: String::new(),
            bridge: "sh0".into(),
            range: Range::of("172.16.0.0/20".parse().unwrap()),
            is_shared: false,
            trouble: "the range is not free".into(),
            range6: None,
            is_internal: false,
        };
        let local = LocalNetworks {
            networks: [(network.id, network)].into(),
            ..LocalNetworks::default()
        };
        let told = troubles("", &[], &SiteTroubles::default(), &local);
        assert_eq!(told.len(), 1);
        assert_eq!(told[0].network, Some(NetworkId(1)));
        assert_eq!(told[0].words, "the range is not free");
        assert!(!told[0].is_of_port());
    }
}
