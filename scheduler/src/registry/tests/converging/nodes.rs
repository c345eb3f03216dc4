//! Nodes that are only a registry: the orders that they take, and how two of them exchange writes.
//!
//! The rules are those of the registry. Only the delays of `peer/replication/` are left out, so that anything may happen at any time.

use super::super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Write(u8),
    Remove(u8),
    /// Only while all members that the node knows hold its registry.
    Purge,
    Demote(usize),
    Promote(usize),
    Expel(usize),
    ReportStolen(usize),
    /// The node starts from its backup.
    Restore,
}

/// An action, and the node that takes it.
pub(super) type Event = (usize, Action);

pub(super) fn id(node: usize) -> NodeId {
    secret(u8::try_from(node + 1).unwrap()).node_id()
}

pub(super) fn thing(name: u8) -> Key {
    Key::of("thing", name.to_string())
}

/// Members that all hold the entry `0`, which the last one has written.
pub(super) fn cluster_of(count: u8) -> Vec<Registry> {
    shoal_membership::identity::remember_own_signatures();
    let mut all = registries(count);
    let first = write(all.last_mut().unwrap(), "0", Some("first"));
    for one in &mut all {
        one.merge(vec![first.clone()]);
    }
    all
}

fn is_member(view: &Registry, node: &NodeId) -> bool {
    view.trust.key_of(node).is_some() && !view.trust.is_revoked(node)
}

fn is_manager(view: &Registry, node: &NodeId) -> bool {
    is_member(view, node) && !view.trust.is_demoted(node)
}

/// A write that is the same each time. A node may give these up and make them again, so new numbers would make the states endless.
fn timeless(node: &Registry, key: &Key, payload: Option<Vec<u8>>) -> Arc<Signed> {
    let author = Actor {
        generation: key.digest(),
        ..node.author
    };
    let write = Write {
        format: FORMAT,
        cluster: node.cluster,
        key: key.clone(),
        author,
        clock: [(author, 1)].into(),
        stamp: Stamp::default(),
        payload,
        note: None,
        unknown: shoal_membership::codec::Unknown::default(),
    };
    Arc::new(Signed::sign(write, &node.secret))
}

fn sign(node: &mut Registry, writes: impl IntoIterator<Item = (Key, Option<Vec<u8>>)>) {
    let mut changed = BTreeSet::new();
    for (key, payload) in writes {
        let signed = match key.kind.as_str() {
            kind::ENDORSEMENT | kind::RESIGNATION => timeless(node, &key, payload),
            _ => node.prepare(key.clone(), payload, Duration::ZERO),
        };
        node.apply(signed);
        changed.insert(key);
    }
    node.settle(&changed);
}

fn entries(all: Vec<(Key, Vec<u8>)>) -> Vec<(Key, Option<Vec<u8>>)> {
    Vec::from_iter(all.into_iter().map(|(key, payload)| (key, Some(payload))))
}

fn endorsements(node: &Registry, writes: &[Arc<Signed>]) -> Vec<(Key, Option<Vec<u8>>)> {
    let me = node.author.node;
    let others = writes.iter().filter(|one| one.write.author.node != me);
    entries(endorse(me, &others.map(|one| one.hash).collect()))
}

fn removal(node: &Registry, of: NodeId, is_stolen: bool) -> (Key, Option<Vec<u8>>) {
    let key = Key::system(kind::REVOCATION, format!("{of}.{}", node.author.node));
    (key, json(&Revocation { is_stolen }))
}

/// The writes that end a node's say. They endorse what rests on it, and repeat its reports of thefts.
fn restriction(node: &Registry, action: Action, of: NodeId) -> Vec<(Key, Option<Vec<u8>>)> {
    let (held, entry) = match action {
        Action::Demote(_) => {
            let number = node.author.generation << 32 | node.counter;
            let (key, payload) = node.demotion_of(of, number);
            (node.unendorsed_by_promoted(of), (key, Some(payload)))
        }
        Action::Expel(_) => (node.unendorsed_without(of), removal(node, of, false)),
        _ => (
            [node.unendorsed_without(of), node.resting_on(of)].concat(),
            removal(node, of, true),
        ),
    };
    let reports = node.trust.reported_by(&of).into_iter();
    let reports = reports.map(|stolen| removal(node, stolen, true));
    [endorsements(node, &held), vec![entry], reports.collect()].concat()
}

/// The node after an event. `None`: an agent would not do that now.
pub(super) fn after(all: &[&Registry], backup: &Registry, (at, action): Event) -> Option<Registry> {
    let old = all[at];
    let writes = match action {
        Action::Restore => {
            let mut restored = backup.clone();
            restored.start_generation(old.author.generation + 1);
            return Some(restored);
        }
        _ if !is_manager(old, &id(at)) => return None,
        Action::Write(name) => vec![(thing(name), json(&at))],
        Action::Remove(name) => vec![(old.read(&thing(name))?.write.key.clone(), None)],
        Action::Purge => {
            let mut members = all.iter().filter(|one| is_member(old, &one.author.node));
            let agree = members.all(|one| one.digests.root() == old.digests.root());
            let is_due = |all: &BTreeSet<u128>| !all.is_empty() || old.has_purge_to_renew();
            let tombstones = Some(old.own_tombstones()).filter(|all| agree && is_due(all))?;
            entries(vec![old.purge_of(&tombstones)?])
        }
        Action::Promote(of) if old.trust.is_demoted(&id(of)) => entries(old.promotions_of(id(of))),
        Action::Demote(of) if of != at && is_manager(old, &id(of)) => {
            restriction(old, action, id(of))
        }
        Action::Expel(of) | Action::ReportStolen(of) if of != at && is_member(old, &id(of)) => {
            restriction(old, action, id(of))
        }
        _ => return None,
    };
    let mut node = old.clone();
    sign(&mut node, writes);
    Some(node)
}

/// Whether two nodes accept each other's connections.
pub(super) fn can_talk(one: &Registry, other: &Registry) -> bool {
    let both = [one.author.node, other.author.node];
    both[0] != both[1] && (both.iter()).all(|node| is_member(one, node) && is_member(other, node))
}

/// The writes of the entries that the other node lacks, or holds in another state.
pub(super) fn news(from: &Registry, to: &Registry) -> Vec<SignedBytes> {
    let differing = from.entries().filter(|(key, _)| {
        let digest = key.digest();
        from.digests.leaf(digest) != to.digests.leaf(digest)
    });
    let writes = differing.flat_map(|(_, entry)| entry.siblings());
    writes.map(|signed| signed.to_bytes()).collect()
}

/// Returns the writes that the node refuses because of their authors.
pub(super) fn deliver(to: &mut Registry, writes: Vec<SignedBytes>) -> Vec<WriteId> {
    let refused = to.merge(writes).unendorsed;
    sign(to, entries(to.resignations()));
    refused
}

/// What a node does when another one has kept refusing these writes.
pub(super) fn insist(node: &mut Registry, other: &Registry, refused: &[WriteId]) {
    let by = match is_manager(node, &other.author.node) {
        true => Refuser::Manager,
        false => Refuser::Worker,
    };
    let remedy = node.remedy(refused, by, is_manager(node, &node.author.node));
    node.let_go(&Vec::from_iter(remedy.give_up.iter().map(|one| one.id())));
    sign(node, endorsements(node, &remedy.endorse));
    sign(node, entries(node.resignations()));
}

/// Checks nodes between which nothing happens any more. Returns whether they have a manager on whom they agree, and who knows of all thefts.
pub(super) fn check_at_rest(all: &[&Registry]) -> Result<bool, String> {
    let mut has_manager = false;
    for manager in all {
        let members = || {
            all.iter()
                .filter(|one| is_member(manager, &one.author.node))
        };
        let is_common = |view: &Registry| is_manager(view, &manager.author.node);
        // Only a manager that has reported a theft can vouch for the stolen node's writes.
        let disputes_theft = |one: &Registry| {
            let is_unknown =
                |node: &NodeId| one.trust.is_stolen(node) && !manager.trust.is_stolen(node);
            is_manager(one, &one.author.node) && one.trust.revoked().iter().any(is_unknown)
        };
        if !is_common(manager) || members().any(|one| !is_common(one) || disputes_theft(one)) {
            continue;
        }
        has_manager = true;
        if let Some(one) = members().find(|one| one.digests.root() != manager.digests.root()) {
            let only = |one, other| {
                let writes = news(one, other).into_iter();
                Vec::from_iter(writes.map(|bytes| bytes.open().unwrap().write.key))
            };
            let keys = (only(manager, one), only(one, manager));
            return Err(format!("a manager and a member differ for good: {keys:?}"));
        }
    }
    Ok(has_manager)
}
