//! Finds out what is missing for the cluster's websites, and whose turn it is to get it.

use std::{collections::BTreeMap, time::Duration};

use shoal_membership::NodeId;

use super::{Issuer, SiteSecret, account, authority, certificate, issuers, secret::all};
use crate::{
    task::FileId,
    view::{ClusterView, FileView, NodeStatus},
};

/// After this time it is another node's turn. So a node without a connection to the issuer does not stop everybody.
const TURN: Duration = Duration::from_secs(6 * 3600);
/// A replaced certificate stays for this time, until all nodes have loaded the new one.
const KEPT: Duration = Duration::from_secs(600);
/// The certificate of a removed site stays for this time. People often remove a stack and deploy it again, and ACME
/// servers issue only a few certificates a week for one host.
const KEPT_UNUSED: Duration = Duration::from_secs(24 * 3600);

/// The hosts that have a certificate but no site, and when this node first saw that (wall time since 1970).
pub type Unused = BTreeMap<String, Duration>;

/// Something that this node should do for the cluster's websites.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// Create the cluster's own authority.
    CreateAuthority,
    /// Create an account with the ACME server that has this directory.
    Register(String),
    /// Get a certificate for a host.
    Certify {
        /// The host name.
        host: String,
        /// Who certifies it.
        issuer: Issuer,
    },
    /// Remove a certificate that was replaced, or whose site was removed.
    Remove(FileId),
}

/// The hosts that have a certificate but no site now. `before` is the last result.
#[must_use]
pub fn unused(view: &ClusterView, before: &Unused, now: Duration) -> Unused {
    let issuers = issuers(view);
    let hosts = all(view).into_iter().filter_map(|(_, kind)| match kind {
        SiteSecret::Certificate { host, .. } => Some(host),
        _ => None,
    });
    let unused = hosts.filter(|host| !issuers.contains_key(host));
    let unused = unused.map(|host| {
        let since = before.get(&host).copied().unwrap_or(now);
        (host, since)
    });
    unused.collect()
}

/// What this node should do now. `now` is the wall time since 1970. It need not be exact.
#[must_use]
pub fn duties(view: &ClusterView, unused: &Unused, now: Duration) -> Vec<Duty> {
    // Just after its start, a node does not know yet which others are up, and would do everything itself.
    if view
        .nodes
        .values()
        .any(|node| node.status == NodeStatus::Unknown)
    {
        return Vec::new();
    }
    let issuers = issuers(view);
    let is_mine = |what: &str, key: Option<&FileView>| {
        let can = |node: &NodeId| key.is_none_or(|key| key.readers.contains(node));
        turn(view, what, now, can) == Some(view.this_node)
    };
    let mut duties = Vec::new();
    for (host, issuer) in &issuers {
        if is_certified(view, host, issuer, now) {
            continue;
        }
        // First somebody makes the key with which certificates are signed or ordered.
        let (key, missing) = match issuer {
            Issuer::Given(_) => continue,
            Issuer::Own => (authority(view), Duty::CreateAuthority),
            Issuer::Acme(url) => (account(view, url), Duty::Register(url.clone())),
        };
        let (what, duty) = match &key {
            None => (issuer.name(), missing),
            Some(_) => {
                let duty = Duty::Certify {
                    host: host.clone(),
                    issuer: issuer.clone(),
                };
                (host.as_str(), duty)
            }
        };
        let key = key.map(|(secret, _)| secret);
        if is_mine(what, key) && !duties.contains(&duty) {
            duties.push(duty);
        }
    }
    for (secret, kind) in all(view) {
        let SiteSecret::Certificate { host, renew_at, .. } = kind else {
            continue;
        };
        let is_outdated = match issuers.get(&host) {
            None => {
                let since = unused.get(&host);
                let is_old = |since: &Duration| since.saturating_add(KEPT_UNUSED) <= now;
                renew_at <= now || since.is_some_and(is_old)
            }
            Some(issuer) => certificate(view, &host, issuer).is_some_and(|best| {
                let is_loaded = best.created_at.saturating_add(KEPT) <= now;
                best.id != secret.id && is_loaded
            }),
        };
        if is_outdated && is_mine(&host, None) {
            duties.push(Duty::Remove(secret.id));
        }
    }
    duties
}

/// The hosts whose certificates are not due yet, and that this node would renew if their ACME server asked for it.
#[must_use]
pub fn in_care(view: &ClusterView, now: Duration) -> BTreeMap<String, Issuer> {
    let knows_all = view
        .nodes
        .values()
        .all(|node| node.status != NodeStatus::Unknown);
    let mut hosts = issuers(view);
    hosts.retain(|host, issuer| {
        let Issuer::Acme(url) = &*issuer else {
            return false;
        };
        let keeper = account(view, url)
            .and_then(|(key, _)| turn(view, host, now, |node| key.readers.contains(node)));
        knows_all && keeper == Some(view.this_node) && is_certified(view, host, issuer, now)
    });
    hosts
}

/// How long it takes until the next certificate has to be replaced. Returns `None` if no certificate is due later than
/// now.
#[must_use]
pub fn next_renewal(view: &ClusterView, now: Duration) -> Option<Duration> {
    let renewals = all(view).into_iter().filter_map(|(_, kind)| match kind {
        SiteSecret::Certificate { renew_at, .. } if renew_at > now => Some(renew_at - now),
        _ => None,
    });
    renewals.min()
}

/// Whether a host has a certificate that need not be replaced yet.
fn is_certified(view: &ClusterView, host: &str, issuer: &Issuer, now: Duration) -> bool {
    let held = certificate(view, host, issuer);
    let kind = held.and_then(|held| SiteSecret::of(&held.spec.labels));
    matches!(kind, Some(SiteSecret::Certificate { issuer: by, renew_at, .. })
        if by == issuer.name() && renew_at > now)
}

/// The node whose turn it is to do something: one of the managers that are up and `can` do it.
fn turn(
    view: &ClusterView,
    what: &str,
    now: Duration,
    can: impl Fn(&NodeId) -> bool,
) -> Option<NodeId> {
    let period = now.as_secs() / TURN.as_secs();
    let rank = |node: &NodeId| {
        let mut hash = blake3::Hasher::new();
        hash.update(node.as_bytes())
            .update(&period.to_le_bytes())
            .update(what.as_bytes());
        *hash.finalize().as_bytes()
    };
    let nodes = view.nodes.values();
    let managers = nodes.filter(|node| node.status == NodeStatus::Ready && !node.is_demoted);
    let able = managers.map(|node| node.id).filter(can);
    able.min_by_key(rank)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_membership::{ClusterId, PublicKey};

    use super::*;
    use crate::{
        spec::{FileSpec, ServiceSpec},
        task::ServiceId,
        view::{NodeView, ServiceView},
    };

    const NOW: Duration = Duration::from_secs(1_800_000_000);

    fn node(number: u8) -> NodeView {
        NodeView {
            id: NodeId::from_bytes([number; 16]),
            key: PublicKey::from_bytes([0; 32]),
            hostname: String::new(),
            spec: Default::default(),
            is_demoted: false,
            placed: Default::default(),
            version: 1,
            status: NodeStatus::Ready,
            has_left: false,
            addresses: Vec::new(),
            apart_from: Default::default(),
            facts: Default::default(),
            port_troubles: Vec::new(),
            guests: Vec::new(),
            draws_at: Duration::ZERO,
            created_at: Duration::ZERO,
            updated_at: Duration::ZERO,
        }
    }

    fn service(host: &str) -> ServiceView {
        let spec = ServiceSpec {
            labels: [(ServiceSpec::HOST_LABEL.to_owned(), host.to_owned())].into(),
            ..ServiceSpec::default()
        };
        ServiceView {
            id: ServiceId(1),
            ports: Vec::new(),
            spec: Arc::new(spec),
            spec_json: "".into(),
            previous_spec_json: None,
            previous_template: None,
            update_id: 0,
            job: None,
            update: None,
            version: 1,
            template: 1,
            created_at: Duration::ZERO,
            recorded_at: Duration::ZERO,
            updated_at: Duration::ZERO,
            desired_tasks: 1,
            conflicts: Vec::new(),
            virtual_ips: BTreeMap::new(),
        }
    }

    /// A cluster of three managers with a service that answers this host.
    fn cluster(host: &str) -> ClusterView {
        let service = service(host);
        ClusterView {
            cluster: ClusterId::from_bytes([0; 16]),
            created_at: Duration::ZERO,
            this_node: NodeId::from_bytes([1; 16]),
            nodes: [1, 2, 3]
                .map(|number| (node(number).id, node(number)))
                .into(),
            services: [(service.id, service)].into(),
            networks: BTreeMap::new(),
            spec: Default::default(),
            spec_version: 0,
            secrets: BTreeMap::new(),
            configs: BTreeMap::new(),
            tasks: BTreeMap::new(),
            pending: Vec::new(),
            pending_since: BTreeMap::new(),
            homes: Default::default(),
            copies: Vec::new(),
            tokens: Vec::new(),
            people: Default::default(),
            held_back: Vec::new(),
            partitions: Vec::new(),
            desired_root: 0,
            warnings: Vec::new(),
        }
    }

    /// Adds a secret that all nodes can open.
    fn add(view: &mut ClusterView, id: u128, secret: &SiteSecret) {
        let file = FileView {
            id: FileId(id),
            spec: FileSpec {
                name: format!("s{id}"),
                labels: secret.labels(),
                ..FileSpec::default()
            },
            version: 1,
            contents: None,
            digest: String::new(),
            readers: view.nodes.keys().copied().collect(),
            own_key: None,
            created_at: NOW,
            updated_at: NOW,
        };
        view.secrets.insert(file.id, file);
    }

    /// What each of the nodes does if it has just started.
    fn all_duties(view: &ClusterView, now: Duration) -> Vec<Duty> {
        duties_with(view, &Unused::new(), now)
    }

    /// What each of the nodes does.
    fn duties_with(view: &ClusterView, unused: &Unused, now: Duration) -> Vec<Duty> {
        let nodes: Vec<NodeId> = view.nodes.keys().copied().collect();
        let each = nodes.into_iter().flat_map(|this_node| {
            let view = ClusterView {
                this_node,
                ..view.clone()
            };
            duties(&view, unused, now)
        });
        each.collect()
    }

    fn certificate_of(host: &str, issuer: &str, renew_at: Duration) -> SiteSecret {
        SiteSecret::Certificate {
            host: host.into(),
            issuer: issuer.into(),
            renew_at,
        }
    }

    #[test]
    fn one_node_makes_the_authority_and_one_then_certifies_a_private_host() {
        let mut view = cluster("nas.lan");
        assert_eq!(all_duties(&view, NOW), [Duty::CreateAuthority]);
        let authority = SiteSecret::Authority {
            certificate: "MII".into(),
        };
        add(&mut view, 1, &authority);
        let certify = Duty::Certify {
            host: "nas.lan".into(),
            issuer: Issuer::Own,
        };
        assert_eq!(all_duties(&view, NOW), std::slice::from_ref(&certify));
        // Only a node that can read the key can sign.
        let reader = NodeId::from_bytes([3; 16]);
        view.secrets.get_mut(&FileId(1)).unwrap().readers = [reader].into();
        view.this_node = reader;
        assert_eq!(duties(&view, &Unused::new(), NOW), [certify]);
        let later = NOW + Duration::from_secs(1);
        add(&mut view, 2, &certificate_of("nas.lan", "own", later));
        assert!(all_duties(&view, NOW).is_empty());
        assert_eq!(all_duties(&view, later).len(), 1, "it must be renewed");
    }

    #[test]
    fn another_node_takes_over_if_the_one_whose_turn_it_is_dies() {
        let mut view = cluster("a.org");
        let first = |view: &ClusterView| turn(view, "a.org", NOW, |_| true).unwrap();
        let before = first(&view);
        view.nodes.get_mut(&before).unwrap().status = NodeStatus::Down;
        assert_ne!(first(&view), before);
    }

    #[test]
    fn a_replaced_certificate_is_removed_after_a_while_and_an_unused_one_when_it_expires() {
        let mut view = cluster("nas.lan");
        let days = |days: u64| NOW + Duration::from_secs(days * 86_400);
        add(&mut view, 1, &certificate_of("nas.lan", "own", days(1)));
        add(&mut view, 2, &certificate_of("nas.lan", "own", days(30)));
        add(&mut view, 3, &certificate_of("gone.lan", "own", days(2)));
        assert!(all_duties(&view, NOW).is_empty());
        assert_eq!(all_duties(&view, NOW + KEPT), [Duty::Remove(FileId(1))]);
        let mut later = all_duties(&view, days(2));
        later.sort();
        assert_eq!(later, [1, 3].map(|id| Duty::Remove(FileId(id))));
    }

    #[test]
    fn the_certificate_of_a_removed_site_is_removed_after_a_day() {
        let mut view = cluster("nas.lan");
        let later = |hours: u64| NOW + Duration::from_secs(hours * 3600);
        add(&mut view, 1, &certificate_of("nas.lan", "own", later(999)));
        let used = unused(&view, &Unused::new(), NOW);
        assert!(used.is_empty());
        let services = std::mem::take(&mut view.services);
        let gone = unused(&view, &used, NOW);
        assert!(duties_with(&view, &gone, later(23)).is_empty());
        let gone = unused(&view, &gone, later(23));
        let removal = [Duty::Remove(FileId(1))];
        assert_eq!(duties_with(&view, &gone, later(24)), removal);
        view.services = services;
        assert!(unused(&view, &gone, later(24)).is_empty());
    }
}
