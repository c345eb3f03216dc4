//! Decides which standbys a demoted machine deletes, because whoever steals it could read their files.
//!
//! That never drops data that may exist nowhere else. Such a standby goes into the history, which is encrypted, or stays.

use std::time::Duration;

use shoal_membership::NodeId;
use shoal_scheduler::{
    recovery::Step,
    view::{ClusterView, NodeStatus},
    volume::{name_on_engine, zone_of_key},
};
use shoal_standby::Round;

use super::{Held, history, slot_of};
use crate::{locked, machine::Machine, snapshots::keys::keys};

/// What is known about the data of which a standby is a copy.
#[derive(Clone, Copy, Debug)]
enum Original {
    /// Its app uses it on another machine, which is healthy. It was last restored at this time (since 1970).
    InUse { restored_at: Option<Duration> },
    /// Its app is down, or was removed. Nobody has checked that the data is still there.
    Unused,
    /// Its machine has failed, or is this one.
    Endangered,
}

#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Delete,
    /// It is deleted once the history has its round.
    Archive,
    Keep,
}

/// `taken_at`: the time of the standby's round, in seconds since 1970.
fn fate(original: Original, taken_at: u64) -> Fate {
    match original {
        Original::Endangered => Fate::Keep,
        // The restore may have used an older copy.
        Original::InUse {
            restored_at: Some(at),
        } if at.as_secs() >= taken_at => Fate::Archive,
        Original::InUse { .. } => Fate::Delete,
        Original::Unused => Fate::Archive,
    }
}

fn original(machine: &Machine, view: &ClusterView, slot: &str, round: &Round) -> Original {
    let is_other_and_up = |node: NodeId| {
        let status = view.nodes.get(&node).map(|node| node.status);
        node != view.this_node && status == Some(NodeStatus::Ready)
    };
    let overview = machine.overview.borrow().clone();
    if let Some(data) = overview.copied.iter().find(|one| one.name == slot) {
        let of_data = view
            .copies
            .iter()
            .filter(|one| data.services.contains(&one.service));
        let restored_at = of_data
            .filter_map(|one| Some(one.restore?.restored_at))
            .max();
        return match data.step == Step::Stay && data.home.parse().is_ok_and(is_other_and_up) {
            true => Original::InUse { restored_at },
            false => Original::Endangered,
        };
    }
    let data = machine.data.borrow().clone();
    let mut volumes = data.volumes.iter().filter(|one| {
        let name = name_on_engine(&one.name, &one.service, &one.slot.to_string(), "");
        round.volumes.contains(&name)
    });
    match volumes.all(|one| is_other_and_up(one.node)) {
        true => Original::Unused,
        false => Original::Endangered,
    }
}

/// Whether this machine is demoted, and deleting the standby drops no data. Puts it into the history if that is necessary.
/// Workers keep the standbys of services for each zone.
pub(super) async fn may_delete(machine: &Machine, held: &Held) -> bool {
    let view = machine.view.borrow().clone();
    let is_demoted = view
        .nodes
        .get(&view.this_node)
        .is_some_and(|node| node.is_demoted);
    // The name of a standby begins with the id of its key, and each zone has a key of its own.
    let is_for_managers = keys(&view).any(|(id, key)| {
        held.name.split('/').next() == Some(id.as_str()) && zone_of_key(&key.spec).is_none()
    });
    if !is_demoted || !is_for_managers || held.standby.is_taken() {
        return false;
    }
    let Some(round) = held.standby.newest_round() else {
        // No first round has ended, so nothing can be restored from these files.
        return !held.standby.is_bad();
    };
    match fate(
        original(machine, &view, slot_of(&held.name), &round),
        round.taken_at,
    ) {
        Fate::Keep => false,
        Fate::Delete => true,
        Fate::Archive => {
            let archived = history::archive(machine, held, None, None, history::Turn::Urgent).await;
            if let Err(failure) = &archived
                && !std::mem::replace(&mut locked(&held.state).was_left_on_worker, true)
            {
                tracing::warn!(standby = %held.name, error = %failure.reason, "this worker keeps a readable standby, whose data may exist nowhere else: see shoal snapshot ls");
            }
            archived.is_ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_deletes_only_a_standby_whose_writes_are_on_a_healthy_machine() {
        let in_use = |restored_at: Option<u64>| Original::InUse {
            restored_at: restored_at.map(Duration::from_secs),
        };
        for (original, expected) in [
            (in_use(None), Fate::Delete),
            (in_use(Some(99)), Fate::Delete),
            (in_use(Some(100)), Fate::Archive),
            (Original::Unused, Fate::Archive),
            (Original::Endangered, Fate::Keep),
        ] {
            assert_eq!(fate(original, 100), expected, "{original:?}");
        }
    }
}
