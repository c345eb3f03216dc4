//! Decides which nodes can open which secret, and keeps that up to date.
//!
//! Each secret has a key, and a node can open the secret if the key is sealed to it. Such a node seals the key to all
//! nodes that may run a task with the secret, and removes it for other nodes. A demoted node can open only the secrets
//! of tasks that are placed on it now, since it may be easy to steal.
//!
//! There is no leader. All nodes that can open a secret see the same state, and take turns in a fixed order. The first
//! acts at once, and each further one a second later if the key is still missing. If two nodes seal at the same time,
//! both results are valid.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::{NodeId, PublicKey};

use crate::{
    file::SealedKeys,
    peer::{
        Effect, Knowledge, Outbox,
        knowledge::{
            Clock, Desired, Nodes, Placing,
            desired::files::{File, sealed_key},
        },
    },
    placement::{self, Weight, keepers},
    sites::SiteSecret,
    spec::{Availability, FileKind, FileSpec, ServiceSpec},
    task::{FileId, ServiceId, Slot},
    volume,
};

/// How long changes are collected before the secrets are checked.
const PACE: Duration = Duration::from_millis(20);
/// The time between the turns of two holders.
const TURN: Duration = Duration::from_secs(1);
/// The maximum number of turns that a holder waits.
const TURNS_MAX: usize = 10;
/// How long a node keeps the key of a secret that it no longer needs. Labels and constraints often change several
/// times in a row.
const KEPT: Duration = Duration::from_secs(60);
/// How long a node waits for the driver or the disk before it tries again.
const AGAIN: Duration = Duration::from_secs(5);
/// The level of features from which nodes know [`FileSpec::CONSTRAINTS_LABEL`].
const CONSTRAINTS_LEVEL: u32 = 7;

/// Secrets whose keys have to be sealed or removed.
#[derive(Debug, Default)]
pub(crate) struct Sealing {
    next_look: Option<Duration>,
    /// Nodes that lack a key, and the time from which this node counts its turn (monotonic). Each attempt moves this
    /// time ahead.
    lacking: BTreeMap<(FileId, NodeId), Duration>,
    /// Nodes that have a key but no longer need it, and when this node first saw that (monotonic).
    spare: BTreeMap<(FileId, NodeId), Duration>,
}

impl Sealing {
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.next_look
    }

    fn look_no_later_than(&mut self, at: Duration) {
        self.next_look = Some(self.next_look.map_or(at, |due| due.min(at)));
    }

    pub(crate) fn secrets_changed(&mut self, desired: &Desired, clock: &Clock) {
        if desired
            .catalog
            .files()
            .of(FileKind::Secret)
            .next()
            .is_some()
        {
            let at = clock.now.monotonic.saturating_add(PACE);
            self.look_no_later_than(at);
        }
    }

    /// Seals missing keys and removes unneeded ones, if it is this node's turn.
    pub(crate) fn poll(&mut self, known: &Knowledge, out: &mut Outbox) {
        let now = known.clock.now.monotonic;
        if self.next_look.is_none_or(|at| now < at) {
            return;
        }
        self.next_look = None;
        // The other nodes ignore keys that a demoted node seals.
        if known.desired.is_demoted() {
            return;
        }
        let former = std::mem::take(self);
        let secrets = known.desired.catalog.files().of(FileKind::Secret);
        let ids: Vec<FileId> = secrets.map(|file| file.record.id).collect();
        for id in ids {
            self.look_at_secret(known, out, id, &former);
        }
    }

    /// Seals the key of one secret to the nodes that lack it, and removes it for those that no longer need it.
    fn look_at_secret(
        &mut self,
        known: &Knowledge,
        out: &mut Outbox,
        id: FileId,
        former: &Sealing,
    ) {
        let (now, me) = (known.clock.now.monotonic, known.me());
        let Some(file) = known.desired.catalog.files().get(id) else {
            return;
        };
        let held = known.desired.sealed_keys(id);
        let Some(own) = held.get(&me).cloned() else {
            return;
        };
        let wanted = may_open(known, file);
        let turn = TURN * sealing_turn(&known.nodes, id, held.keys());
        let since = |map: &BTreeMap<(FileId, NodeId), Duration>, node: &NodeId| {
            map.get(&(id, *node)).copied().unwrap_or(now)
        };
        let lacking = wanted.iter().filter(|node| !held.contains_key(node));
        let lacking = lacking.map(|node| (*node, since(&former.lacking, node)));
        let lacking: Vec<(NodeId, Duration)> = lacking.collect();
        // A node never removes its own key. If it is cut off, it may not see why it needs the key.
        let spare = held.keys();
        let spare = spare.filter(|node| **node != me && !wanted.contains(node));
        let spare = spare.map(|node| (*node, since(&former.spare, node)));
        let spare: Vec<(NodeId, Duration)> = spare.collect();
        let to = self.due_for_the_key(&known.desired, &known.clock, id, &lacking, turn);
        if !to.is_empty() {
            out.effects.push_back(Effect::Seal {
                secret: id,
                own,
                to,
            });
        }
        let gone = self.due_for_removal(now, id, &spare, turn, lacking.is_empty());
        if !gone.is_empty() {
            let kept = held.into_iter().filter(|(node, _)| !gone.contains(node));
            let sealed = known.desired.with_sealed_keys(id, kept.collect());
            out.record_fact(&known.desired, sealed_key(id), Some(sealed));
        }
    }

    /// Chooses the nodes that get the key from this node now. `lacking`: the nodes that lack the key, each with the
    /// time from which this node counts its turn.
    fn due_for_the_key(
        &mut self,
        desired: &Desired,
        clock: &Clock,
        id: FileId,
        lacking: &[(NodeId, Duration)],
        turn: Duration,
    ) -> Vec<(NodeId, PublicKey)> {
        let now = clock.now.monotonic;
        let mut to = Vec::new();
        for (node, since) in lacking {
            let due = since.saturating_add(turn);
            let is_due = due <= now;
            let key = desired.registry.trust().key_of(node);
            to.extend(key.filter(|_| is_due).map(|key| (*node, *key)));
            let again = if is_due {
                now.saturating_add(AGAIN)
            } else {
                due
            };
            self.look_no_later_than(again);
            let since = if is_due { again } else { *since };
            self.lacking.insert((id, *node), since);
        }
        to
    }

    /// The nodes among these that lose the key now. `spare`: since when each node has not needed the key. As long as
    /// another node lacks the key, none loses it.
    fn due_for_removal(
        &mut self,
        now: Duration,
        id: FileId,
        spare: &[(NodeId, Duration)],
        turn: Duration,
        none_lacks_it: bool,
    ) -> BTreeSet<NodeId> {
        let mut gone = BTreeSet::new();
        for (node, since) in spare {
            self.spare.insert((id, *node), *since);
            let due = since.saturating_add(KEPT).saturating_add(turn);
            if due <= now && none_lacks_it {
                gone.insert(*node);
                self.look_no_later_than(now.saturating_add(AGAIN));
            } else {
                self.look_no_later_than(due.max(now.saturating_add(TURN)));
            }
        }
        gone
    }
}

/// Stores the keys that the driver has sealed to more nodes.
pub(crate) fn sealed(desired: &Desired, out: &mut Outbox, secret: FileId, keys: SealedKeys) {
    if keys.is_empty() || desired.catalog.files().get(secret).is_none() {
        return;
    }
    let mut all = desired.sealed_keys(secret);
    for (node, key) in keys {
        all.entry(node).or_insert(key);
    }
    let all: SealedKeys = all.into_iter().collect();
    out.record_fact(
        desired,
        sealed_key(secret),
        Some(desired.with_sealed_keys(secret, all)),
    );
}

/// The nodes that may open a secret: all managers that may run a task with it. If there are none, a few other
/// managers keep it. A demoted node may open it only if a task with it is placed on that node.
///
/// The certificate of a website is for all nodes, because each of them serves all sites. The keys with which
/// certificates are ordered or signed are for all managers, and so are those of copies and backups.
pub(crate) fn may_open(known: &Knowledge, secret: &File) -> BTreeSet<NodeId> {
    let catalog = &known.desired.catalog;
    let edited = secret.record.spec.labels.get(FileSpec::EDIT_LABEL);
    let secret = edited
        .and_then(|id| catalog.files().get(id.parse().ok()?))
        .unwrap_or(secret);
    if let Some(zone) = volume::zone_of_key(&secret.record.spec) {
        return with_head_office(
            &known.desired,
            secret,
            catalog.nodes_in(zone).iter().copied(),
        );
    }
    match catalog.files().placeholder_of(secret) {
        Some((placeholder, zone)) => {
            let users =
                readers_by_use(known, placeholder, catalog.nodes_in(zone).iter()).into_iter();
            with_head_office(
                &known.desired,
                secret,
                users.filter(|node| catalog.zone_of(node) == zone),
            )
        }
        None => readers_by_use(known, secret, catalog.roster().keys()),
    }
}

/// Adds managers to the readers of a zone's secret, because only managers can seal it to a new node. Those of other shops
/// get it only if the head office has none.
fn with_head_office(
    desired: &Desired,
    secret: &File,
    readers: impl Iterator<Item = NodeId>,
) -> BTreeSet<NodeId> {
    let mut managers = keepers(
        secret.record.id,
        desired
            .promoted()
            .filter(|node| desired.is_in_head_office(node)),
    );
    if managers.is_empty() {
        managers = keepers(secret.record.id, desired.promoted());
    }
    readers.chain(managers).collect()
}

/// `candidates`: the nodes that are checked against the constraints of services for each zone.
fn readers_by_use<'a>(
    known: &Knowledge,
    secret: &File,
    candidates: impl Iterator<Item = &'a NodeId>,
) -> BTreeSet<NodeId> {
    let catalog = &known.desired.catalog;
    let services = catalog.services().values();
    let users: Vec<_> = services
        .filter(|service| {
            let previous = service.previous.as_ref();
            known.desired.runs_with(&service.spec, secret)
                || previous.is_some_and(|one| known.desired.runs_with(&one.spec, secret))
        })
        .collect();
    let spec = &secret.record.spec;
    let of_sites = SiteSecret::of(&spec.labels);
    let is_certificate = matches!(of_sites, Some(SiteSecret::Certificate { .. }))
        || users
            .iter()
            .any(|service| service.spec.certificate() == Some(spec.name.as_str()));
    let labels = [
        volume::KEY_LABEL,
        volume::SCHEDULE_LABEL,
        FileSpec::MANAGERS_LABEL,
    ];
    let is_labelled = labels.iter().any(|label| spec.labels.contains_key(*label));
    let is_for_dns = (catalog.services().values())
        .any(|service| service.spec.dns_secret() == Some(spec.name.as_str()));
    let is_for_managers = is_certificate || is_for_dns || of_sites.is_some() || is_labelled;
    let may_run = |node: &NodeId| {
        let known = known.placement_node(node);
        users.iter().any(|service| {
            let previous = service.previous.as_ref().map(|one| &one.spec);
            let mut specs = std::iter::once(&service.spec).chain(previous);
            specs.any(|spec| placement::may_run(spec, *node, &known))
        })
    };
    let managers = known.desired.promoted();
    let mut readers: BTreeSet<NodeId> = managers
        .filter(|node| is_for_managers || may_run(node))
        .collect();
    if readers.is_empty() {
        readers.extend(match known.desired.registry.grants().is_locked() {
            true => keepers_when_locked(known, secret),
            false => keepers_by_constraints(known, secret),
        });
    }
    let trust = known.desired.registry.trust();
    if trust.has_demoted() {
        let owners = users
            .iter()
            .flat_map(|service| owners_of(&known.placing, service.record.id));
        let roster = known.desired.catalog.roster().keys().copied();
        let all = roster.filter(|_| is_certificate);
        // A paused node keeps the tasks that it reports. If it is stolen, it could invent tasks. So it gets no
        // further secrets.
        let held = known.desired.sealed_keys(secret.record.id);
        let may_open = |node: &NodeId| !known.desired.is_paused(node) || held.contains_key(node);
        let demoted = owners.chain(all).filter(|node| trust.is_demoted(node));
        readers.extend(demoted.filter(may_open));
        // When a zone needs another of its nodes, it may be cut off.
        readers.extend(candidates.filter(|node| {
            trust.is_demoted(node)
                && users.iter().any(|service| {
                    service.spec.is_per_zone()
                        && super::zones::suits(known, service.record.id, node)
                })
        }));
    }
    readers
}

/// The managers that keep a secret which none of them needs. If it names the constraints of its services, those come first
/// that could run them. So other machines get no key before the services are created, nor after they have got a new value.
fn keepers_by_constraints(known: &Knowledge, secret: &File) -> Vec<NodeId> {
    let (desired, record) = (&known.desired, &secret.record);
    // An older node would seal the key to the other keepers again and again.
    let mut roster = desired.catalog.roster().values();
    let label = record.spec.labels.get(FileSpec::CONSTRAINTS_LABEL);
    let lists: Vec<Vec<String>> = label
        .filter(|_| !roster.any(|node| node.facts.lacks_level(CONSTRAINTS_LEVEL)))
        .and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default();
    let specs = Vec::from_iter(lists.into_iter().map(|constraints| {
        let mut spec = ServiceSpec::default();
        spec.task_template.placement.constraints = constraints;
        spec
    }));
    let suited = desired.promoted().filter(|id| {
        specs.iter().any(|spec| {
            let node = known.placement_node(id);
            node.availability != Availability::Drain
                && placement::meets_constraints(spec, *id, &node)
        })
    });
    match keepers(record.id, suited) {
        none if none.is_empty() => keepers(record.id, desired.promoted()),
        chosen => chosen,
    }
}

/// The same in a locked cluster. Any keeper may be hacked, so the key stays where it is. But only one manager keeps an app's
/// stored files: the one that has taken them. While it is down, the others may have the last keys, and keep them.
fn keepers_when_locked(known: &Knowledge, secret: &File) -> Vec<NodeId> {
    let (desired, id) = (&known.desired, secret.record.id);
    let held = desired.sealed_keys(id);
    let only = secret.is_revision().then(|| {
        let holders = desired.promoted().filter(|node| held.contains_key(node));
        desired
            .creator_of(secret)
            .filter(|creator| desired.promoted().any(|node| node == *creator))
            .or_else(|| keepers(id, holders).first().copied())
    });
    match only.flatten() {
        Some(node) if node == known.me() || known.nodes.presence.is_alive(&node) => vec![node],
        _ => held.into_keys().collect(),
    }
}

/// The nodes on which tasks of a service are placed.
fn owners_of(placing: &Placing, service: ServiceId) -> impl Iterator<Item = NodeId> + '_ {
    let slots = placing.slots.range((service, Slot::Number(0))..);
    let slots = slots.take_while(move |((of, _), _)| *of == service);
    slots.filter_map(|(_, owner)| *owner)
}

/// How many turns this node waits: the number of living holders before it in the order for this secret.
fn sealing_turn<'a>(
    nodes: &Nodes,
    secret: FileId,
    holders: impl Iterator<Item = &'a NodeId>,
) -> u32 {
    let me = nodes.me();
    let rank = |node: &NodeId| {
        let (service, slot) = (ServiceId(secret.0), Slot::Node(*node));
        placement::score(service, slot, *node, Weight::default())
    };
    let own = rank(&me);
    let better =
        holders.filter(|node| **node != me && nodes.presence.is_alive(node) && rank(node) > own);
    better.take(TURNS_MAX).count() as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        payload::{FileRecord, json},
        peer::{
            knowledge::desired::files::entry_key,
            samples::{at, knowledge, meet, put, secret},
        },
        spec::FileSpec,
    };

    #[test]
    fn one_holder_seals_a_missing_key_at_once_and_the_other_only_if_it_stays_missing() {
        let id = FileId(5);
        let record = FileRecord {
            id,
            created_at: 0,
            spec: FileSpec {
                name: "password".into(),
                ..FileSpec::default()
            },
            pieces: 0,
            digest: String::new(),
        };
        let holders = [1, 2].map(|number| (secret(number).node_id(), vec![number]));
        let sealed_by = |number: u8, milliseconds: u64| {
            let (mut known, mut out) = knowledge(number, &[1, 2, 3], at(0, 0));
            for other in [1, 2, 3].into_iter().filter(|other| *other != number) {
                meet(&mut known, other);
            }
            put(
                &mut known,
                entry_key(FileKind::Secret, "password"),
                json(&record),
            );
            let sealed = known
                .desired
                .with_sealed_keys(id, holders.clone().into_iter().collect());
            put(&mut known, sealed_key(id), Some(sealed));
            let mut sealing = Sealing::default();
            sealing.secrets_changed(&known.desired, &known.clock);
            for now in [PACE, Duration::from_millis(milliseconds)] {
                known.clock.now.monotonic = now;
                sealing.poll(&known, &mut out);
            }
            out.effects.len()
        };
        let mut at_once = [sealed_by(1, 900), sealed_by(2, 900)];
        at_once.sort_unstable();
        assert_eq!(at_once, [0, 1]);
        assert_eq!([sealed_by(1, 1_100), sealed_by(2, 1_100)], [1, 1]);
    }

    #[test]
    fn the_certificate_of_a_website_is_for_all_nodes() {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
        let nodes = [1, 2, 3].map(|number| secret(number).node_id());
        let (key, payload) = known.desired.registry.demotion_of(nodes[2], 7);
        put(&mut known, key, Some(payload));
        let certificate = SiteSecret::Certificate {
            host: "a.org".into(),
            issuer: "own".into(),
            renew_at: Duration::ZERO,
        };
        let authority = SiteSecret::Authority {
            certificate: String::new(),
        };
        for (of_sites, readers) in [(certificate, &nodes[..]), (authority, &nodes[..2])] {
            let record = FileRecord {
                id: FileId(5),
                created_at: 0,
                spec: FileSpec {
                    name: "site".into(),
                    labels: of_sites.labels(),
                    ..FileSpec::default()
                },
                pieces: 0,
                digest: String::new(),
            };
            let key = entry_key(FileKind::Secret, "site");
            put(&mut known, key, json(&record));
            let file = known.desired.catalog.files().get(FileId(5)).unwrap();
            let expected: BTreeSet<NodeId> = readers.iter().copied().collect();
            assert_eq!(may_open(&known, file), expected);
        }
    }
}
