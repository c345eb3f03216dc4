//! Warnings about a node that a user removes or demotes.
//!
//! If the machine was in the wrong hands, it may have let in other machines, changed services, and read secrets.

use std::collections::BTreeSet;

use shoal_membership::NodeId;

use super::volume::copies::{copies_of, has_copies, outwaits_removal};
use crate::{
    peer::knowledge::{Desired, desired::files::File},
    registry::{Key, kind},
    sites::SiteSecret,
    spec::{DataPolicy, FileKind},
    volume::is_mounted,
};

/// The maximum number of names of nodes, volumes or secrets in one warning.
const NAMES_MAX: usize = 20;
/// The maximum number of secrets in one warning about a stolen node. People should replace every one of them, so this
/// only keeps the warning short enough for a header of an HTTP answer.
const STOLEN_SECRETS_MAX: usize = 1_000;
/// The maximum number of changed services, networks and so on that one warning names.
const CHANGED_NAMES_MAX: usize = 5;

/// A warning about the secrets that a node can read now.
pub(super) fn secrets_read_by(desired: &Desired, node: &NodeId) -> Option<String> {
    let secrets = desired.catalog.files().of(FileKind::Secret);
    let read = secrets.filter(|file| desired.sealed_keys(file.record.id).contains_key(node));
    let names = list(names_of(read), NAMES_MAX)?;
    let node = desired.name_for_people(node);
    Some(format!(
        "{node} could read these secrets: {names}. If the machine may have been stolen, replace their values"
    ))
}

/// The secrets that a thief can read with a stolen node, and those that the thief may be able to read.
///
/// The present keys don't tell this. Other nodes remove a key that the node no longer needs, but the thief may still
/// find it on the disk. The registry doesn't record removed keys, so these lists may contain more than the thief has:
///
/// - While a node is a manager, it can give itself the key of any secret. So the first list contains all secrets that
///   are older than the node's last demotion.
/// - A demoted node gets a key only for a task or a website. Any newer secret may have had such a use.
fn open_to_thief<'a>(desired: &'a Desired, node: &NodeId) -> [Vec<&'a File>; 2] {
    let demoted_at = last_demotion(desired, node);
    let secrets = desired.catalog.files().of(FileKind::Secret);
    let (open, mut perhaps): (Vec<&File>, Vec<&File>) = secrets.partition(|file| {
        let was_manager = demoted_at.is_none_or(|at| file.record.created_at <= at);
        was_manager || desired.sealed_keys(file.record.id).contains_key(node)
    });
    // Demoted nodes never get the keys with which certificates are ordered or signed.
    perhaps.retain(|file| {
        let of_sites = SiteSecret::of(&file.record.spec.labels);
        matches!(of_sites, None | Some(SiteSecret::Certificate { .. }))
    });
    [open, perhaps]
}

/// When a node was last demoted, in milliseconds since 1970. `None`: it is a manager.
fn last_demotion(desired: &Desired, node: &NodeId) -> Option<u64> {
    if !desired.registry.trust().is_demoted(node) {
        return None;
    }
    let start = format!("{node}.");
    let demotions = desired.registry.of_kind("system", kind::DEMOTION);
    let own = demotions.filter(|(key, _, _)| key.name.starts_with(&start));
    own.map(|(_, _, signed)| signed.write.stamp.millis).max()
}

/// A warning about the secrets that a thief can read with a stolen node.
pub(super) fn secrets_open_to_thief(desired: &Desired, node: &NodeId) -> Option<String> {
    let [open, _] = open_to_thief(desired, node);
    let names = list(names_of(open.into_iter()), STOLEN_SECRETS_MAX)?;
    let node = desired.name_for_people(node);
    Some(format!(
        "{node} could read these secrets, or get access to them as a manager: {names}. Replace their values"
    ))
}

/// A warning about the secrets that a thief can read only if the stolen node needed them after its demotion.
pub(super) fn secrets_perhaps_open_to_thief(desired: &Desired, node: &NodeId) -> Option<String> {
    let [_, perhaps] = open_to_thief(desired, node);
    let names = list(names_of(perhaps.into_iter()), STOLEN_SECRETS_MAX)?;
    let node = desired.name_for_people(node);
    Some(format!(
        "{node} could also read each of these secrets while a website or one of its own tasks used it: {names}. The \
         cluster does not record when that was. So replace their values, too, unless you are sure that it never was"
    ))
}

/// A warning if a thief can read the key of the cluster's own authority for websites with a stolen node. Devices trust
/// the authority's old certificate even after the cluster has made a new one.
pub(super) fn authority_open_to_thief(desired: &Desired, node: &NodeId) -> Option<String> {
    let [open, _] = open_to_thief(desired, node);
    let mut kinds = open
        .iter()
        .map(|file| SiteSecret::of(&file.record.spec.labels));
    if !kinds.any(|kind| matches!(kind, Some(SiteSecret::Authority { .. }))) {
        return None;
    }
    let node = desired.name_for_people(node);
    Some(format!(
        "{node} could read the key of the authority that certifies your private websites. Remove all secrets whose \
         names begin with site-. Then delete the authority's old certificate from each phone and computer, and install \
         the new one. Until then, a thief can imitate these websites there"
    ))
}

/// A warning about the volumes on a node. Services that use them start on other nodes without the data, or wait if
/// these nodes have old copies.
pub(super) fn data_held_by(desired: &Desired, node: &NodeId) -> Option<String> {
    let id = node.to_string();
    let homes = desired.catalog.homes();
    let held = homes.filter(|(_, home)| home.node == id);
    let (copied, lost): (Vec<_>, Vec<_>) =
        held.partition(|(slot, _)| outwaits_removal(desired, slot));
    let [copied, lost] = [copied, lost].map(|homes| {
        let volumes: BTreeSet<String> = homes.iter().map(|(_, home)| home.volume.clone()).collect();
        list(volumes.into_iter().collect(), NAMES_MAX)
    });
    let node = desired.name_for_people(node);
    let lost = lost.map(|volumes| format!(
        "{node} holds the data of these volumes: {volumes}. Services that use them start on other nodes without \
             this data. If these nodes have old copies of the volumes, the services wait until you decide: see shoal \
             service ps"
    ));
    let copied = copied.map(|volumes| format!(
        "{node} holds the newest data of these volumes: {volumes}. Services that use them wait until a copy is \
         restored: see shoal service ps"
    ));
    lost.into_iter()
        .chain(copied)
        .reduce(|lost, copied| format!("{lost}. {copied}"))
}

/// A warning about the copies that a demoted node keeps, because the machine with their data is down.
pub(super) fn copies_kept_by(
    desired: &Desired,
    node: &NodeId,
    is_up: impl Fn(&NodeId) -> bool,
) -> Option<String> {
    let kept = desired.catalog.homes().filter(|(slot, home)| {
        !desired.catalog.per_zone().contains(&slot.0)
            && home
                .node
                .parse()
                .is_ok_and(|home| home != *node && !is_up(&home))
            && copies_of(desired, slot)
                .iter()
                .any(|(keeper, _)| keeper == node)
    });
    let volumes = BTreeSet::from_iter(kept.flat_map(|(_, home)| home.volumes().cloned()));
    let volumes = list(volumes.into_iter().collect(), NAMES_MAX)?;
    let node = desired.name_for_people(node);
    Some(format!(
        "{node} keeps its readable standbys of these volumes while the machine with their data is down: {volumes}. To restore \
         one, promote {node} again"
    ))
}

/// The slots that can't run without this node, because it has their only data. Each has the name of a volume. `None`:
/// there are none.
pub(super) fn slots_with_data_on(desired: &Desired, node: &NodeId) -> Option<String> {
    let (id, catalog) = (node.to_string(), &desired.catalog);
    let homes = catalog.homes();
    let here = homes.filter(|(slot, home)| home.node == id && !catalog.is_left(slot, home));
    let slots = here.filter_map(|((service, slot), home)| {
        let spec = &catalog.services().get(&service)?.spec;
        let volume = home.volumes().find(|name| is_mounted(spec, name))?;
        let waits = spec.data_policy() == DataPolicy::Home;
        let older = if has_copies(desired, &(service, slot)) {
            ", whose copies may be older"
        } else {
            ""
        };
        waits.then(|| format!("{}.{slot} (volume {volume}{older})", spec.name))
    });
    list(slots.collect(), NAMES_MAX)
}

/// A warning about the machines that joined through a node, and about those that joined through these machines.
pub(super) fn joined_through(desired: &Desired, node: NodeId) -> Option<String> {
    let first = let_in_by(desired, &[node].into());
    let mut second = let_in_by(desired, &first);
    second.retain(|other| *other != node && !first.contains(other));
    let names = |nodes: BTreeSet<NodeId>| {
        let others = nodes.iter().filter(|other| **other != desired.me());
        let names = others.map(|other| desired.name_for_people(other));
        list(names.collect(), NAMES_MAX)
    };
    let node = desired.name_for_people(&node);
    let joined = match (names(first), names(second)) {
        (None, None) => return None,
        (Some(first), None) => format!("{first} joined through {node}"),
        (None, Some(second)) => {
            format!("{second} joined through nodes that {node} had let in")
        }
        (Some(first), Some(second)) => {
            format!("{first} joined through {node}, and {second} through these")
        }
    };
    Some(format!(
        "{joined}. If you do not know one of these machines, remove it too: shoal node rm --stolen NAME"
    ))
}

/// The members that one of these nodes admitted, or that joined with a token by one of them.
fn let_in_by(desired: &Desired, nodes: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let roster = desired.catalog.roster();
    let admissions = desired.registry.of_kind("system", kind::MEMBER);
    let let_in = admissions.filter_map(|(key, entry, _)| {
        let member: NodeId = key.name.parse().ok()?;
        let siblings = entry.siblings();
        let mut rests_on = siblings.iter().flat_map(|signed| signed.write.rests_on());
        // The founder admitted itself.
        let is_let_in = rests_on.any(|by| by != member && nodes.contains(&by));
        (is_let_in && roster.contains_key(&member)).then_some(member)
    });
    let_in.collect()
}

/// A warning about the services and other things that a node was the last to change.
pub(super) fn last_changed_by(desired: &Desired, node: NodeId) -> Option<String> {
    // The node's own spec is removed with it.
    let own = Key::of(kind::NODE, node.to_string());
    let entries = desired.registry.entries().filter(|(key, _)| **key != own);
    let held = entries.filter_map(|(key, entry)| {
        let write = &entry.winner()?.write;
        let is_by_it = write.author.node == node && write.payload.is_some();
        is_by_it.then(|| thing_for_people(desired, key))?
    });
    let things = list(held.collect(), CHANGED_NAMES_MAX)?;
    let node = desired.name_for_people(&node);
    Some(format!(
        "these were last changed through {node}: {things}. Check that they are as you want them"
    ))
}

/// The name of an entry as users know it. `None`: users can't change entries of this kind.
fn thing_for_people(desired: &Desired, key: &Key) -> Option<String> {
    let name = match key.kind.as_str() {
        kind::SERVICE | kind::NETWORK | kind::SECRET | kind::CONFIG => &key.name,
        kind::CLUSTER => return Some("the cluster's settings".to_owned()),
        kind::NODE => {
            let node: NodeId = key.name.parse().ok()?;
            let is_member = desired.catalog.roster().contains_key(&node);
            return is_member.then(|| format!("node {}", desired.name_for_people(&node)));
        }
        _ => return None,
    };
    Some(format!("{} {name}", key.kind))
}

fn names_of<'a>(files: impl Iterator<Item = &'a File>) -> Vec<String> {
    files.map(|file| file.record.spec.name.clone()).collect()
}

/// Joins the names into one text. If there are more than `limit`, it only gives the number of the others. `None` if
/// there are no names.
fn list(mut names: Vec<String>, limit: usize) -> Option<String> {
    let more = names.len().saturating_sub(limit);
    names.truncate(limit);
    let text = names.join(", ");
    match (names.is_empty(), more) {
        (true, _) => None,
        (false, 0) => Some(text),
        (false, more) => Some(format!("{text} and {more} more")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, demote, knowledge, put_secret, secret};

    #[test]
    fn the_owner_of_a_stolen_machine_learns_that_devices_trust_the_thief() {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 10));
        let [stolen, other] = [2, 3].map(|number| secret(number).node_id());
        demote(&mut known, other);
        let authority = SiteSecret::Authority {
            certificate: String::new(),
        };
        put_secret(&mut known, 5, 15, "site-authority-5", authority.labels());
        known.clock.now = at(0, 20);
        // A demoted node loses the key of the authority, but the thief may still find it on the disk.
        demote(&mut known, stolen);
        let warning = authority_open_to_thief(&known.desired, &stolen).unwrap();
        assert!(warning.contains("delete the authority's old certificate"));
        // The other node was demoted before the authority was made, so it never had the key.
        assert_eq!(authority_open_to_thief(&known.desired, &other), None);
        assert_eq!(secrets_perhaps_open_to_thief(&known.desired, &other), None);
    }
}
