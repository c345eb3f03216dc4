//! Gives a zone its first voters. After that, these choose their successors themselves, also while the zone is cut off.
//!
//! Two chains of voters could grant the same lease. So only the first living voter of the cluster founds one, and only
//! while most of the cluster's voters have its registry and no node of the zone is unreachable. It founds another one only
//! if most of the zone's voters are gone for good: a user has removed them, or they have reported a new name as voters.

use shoal_membership::codec;

use super::scope::Scope;
use crate::{
    lease::{Candidate, Standing, VoterId, Voters, choose},
    peer::{knowledge::Knowledge, outbox::Outbox},
    registry::{Entry, Key, kind},
};

/// The latest voters of a zone that the registry and the zone's nodes know.
pub(super) fn latest(known: &Knowledge, zone: &str) -> Option<Voters> {
    let writes = known
        .desired
        .registry
        .entry(&Key::system(kind::ZONE_VOTERS, zone))
        .map(Entry::siblings)
        .unwrap_or_default();
    let first = writes
        .iter()
        .filter_map(|signed| codec::decode::<Voters>(signed.write.payload.as_deref()?).ok())
        .filter(Voters::is_usable)
        .max_by_key(|voters| voters.number)?;
    let reports = known
        .desired
        .catalog
        .nodes_in(zone)
        .iter()
        .filter_map(|node| known.nodes.observed.zone_report(node));
    let later = reports
        .filter_map(|report| report.voters.as_ref())
        .filter(|voters| voters.is_usable() && !voters.is_of_another_epoch(&first));
    Some(
        later
            .fold(
                &first,
                |one, other| if other.is_newer_than(one) { other } else { one },
            )
            .clone(),
    )
}

pub(super) fn found_zones(known: &Knowledge, out: &mut Outbox) {
    let (me, desired, presence) = (known.me(), &known.desired, &known.nodes.presence);
    let Some(cluster) = &known.leased.voters else {
        return;
    };
    let agrees = |voter: &VoterId| {
        voter.node == me || known.can_vote(voter) && desired.agrees_with(&voter.node)
    };
    if cluster
        .members
        .iter()
        .find(|voter| known.can_vote(voter))
        .is_none_or(|first| first.node != me)
        || !cluster.has_majority(agrees)
    {
        return;
    }
    for (zone, nodes) in desired.catalog.zones() {
        let (scope, last) = (Scope::Zone(zone.clone()), latest(known, zone));
        let remains = |voter: &VoterId| {
            desired.catalog.member(&voter.node).is_some()
                && known
                    .nodes
                    .observed
                    .zone_report(&voter.node)
                    .is_none_or(|report| {
                        report.zone == *zone && [0, voter.store].contains(&report.voter)
                    })
        };
        if last.as_ref().is_some_and(|last| last.has_majority(remains))
            || nodes
                .iter()
                .any(|node| presence.unreachable_since(node).is_some())
        {
            continue;
        }
        let living = nodes
            .iter()
            .filter(|node| **node == me || presence.is_alive(node));
        let candidates: Option<Vec<_>> = living
            .map(|node| {
                Some(Candidate {
                    voter: scope.voter_id(known, node)?,
                    standing: Standing::Good,
                })
            })
            .collect();
        if let Some(voters) = candidates
            .and_then(|all| Voters::of_zone(choose(&[], &all), last.as_ref().unwrap_or(cluster)))
        {
            out.record_fact(
                desired,
                Key::system(kind::ZONE_VOTERS, zone),
                Some(codec::encode(&voters)),
            );
        }
    }
}
