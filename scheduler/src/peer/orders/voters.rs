//! Orders about the voters for leases, and the conditions for singletons.

use std::time::Duration;

use shoal_membership::NodeId;

use super::draft::Draft;
use crate::{
    lease::{VoterId, Voters, length},
    order::OrderError,
    peer::{
        Knowledge,
        knowledge::{Desired, Leased, leased::VotersOrder},
    },
    placement,
    spec::ServiceSpec,
};

/// How long this node tries to change the length of leases before it gives up.
const PATIENCE: Duration = Duration::from_secs(60);

/// Makes this node the only voter, if most of the present ones are gone.
pub(super) fn draft_new_voters(known: &mut Knowledge, force: bool) -> Result<Draft, OrderError> {
    let voters = known.leased.voters.as_ref();
    let all = voters.map(Voters::all).unwrap_or_default();
    // A demoted voter may be in other hands. If the node of a voter is up, but votes under another name, the
    // voter's promises are lost.
    let can_vote = |voter: &VoterId| {
        known.can_vote(voter) && !known.desired.registry.trust().is_demoted(&voter.node)
    };
    let (here, mut gone): (Vec<VoterId>, Vec<VoterId>) = all.into_iter().partition(can_vote);
    gone.retain(|voter| !known.has_new_store(voter));
    let is_here = |voter: &VoterId| here.contains(voter);
    let refusal = if voters.is_some_and(|voters| voters.has_majority(is_here)) {
        let names = names_of_voters(&known.desired, &here);
        Some(format!("the cluster has enough voters: {names}"))
    } else if !gone.is_empty() && !force {
        let names = names_of_voters(&known.desired, &gone);
        Some(format!(
            "these voters don't answer: {names}. If they run, but can't be reached from here, singletons would run twice. \
                 If you are sure that they are off, use --force"
        ))
    } else if voters.is_none() && !known.nodes.all_are_alive(&known.desired) && !force {
        let words = "some nodes don't answer, and they may have started voters already: start them first. If they are gone \
                         for good, use --force";
        Some(words.to_owned())
    } else {
        None
    };
    if let Some(words) = refusal {
        return Err(OrderError::Unsupported(words));
    }
    known.leased.order = Some(VotersOrder::Start);
    Ok(order_about_voters(&known.desired))
}

/// Changes how long leases last.
pub(super) fn draft_lease_length(
    known: &mut Knowledge,
    length: Duration,
) -> Result<Draft, OrderError> {
    let Some(voters) = &known.leased.voters else {
        return Err(OrderError::Unsupported(NO_VOTERS.to_owned()));
    };
    let nodes = voters.members.iter().map(|voter| voter.node);
    let answers = nodes.filter_map(|node| known.leased.answer_times.get(&node));
    let slowest = answers.max().copied().unwrap_or_default();
    length::check(length, slowest).map_err(|error| OrderError::Unsupported(error.to_string()))?;
    known.leased.order = Some(VotersOrder::Length {
        length,
        until: known.clock.now.boot.saturating_add(PATIENCE),
    });
    Ok(order_about_voters(&known.desired))
}

/// The draft of an order that writes nothing itself.
fn order_about_voters(desired: &Desired) -> Draft {
    Draft {
        id: desired.registry.cluster().to_string(),
        ..Draft::default()
    }
}

/// Checks whether the cluster can guarantee that a service never runs twice.
pub(super) fn check_singleton(
    desired: &Desired,
    leased: &Leased,
    spec: &ServiceSpec,
) -> Result<(), OrderError> {
    if !spec.needs_lease() {
        return Ok(());
    }
    // A new member tells its facts a moment after it has joined.
    let mut nodes = desired.catalog.roster().values();
    let old = nodes.find(|node| !node.facts.has_leases && !node.facts.hostname.is_empty());
    if let Some(node) = old {
        let name = &node.facts.hostname;
        return Err(OrderError::Unsupported(format!(
            "a singleton needs a newer version of Shoal on all nodes: upgrade {name} first"
        )));
    }
    match leased.voters {
        Some(_) => Ok(()),
        None => Err(OrderError::Unsupported(NO_VOTERS.to_owned())),
    }
}

/// A warning if a service may run on a worker, whose lease would end with a single manager.
pub(super) fn few_voters_warning(known: &Knowledge, spec: &ServiceSpec) -> Option<String> {
    if !spec.needs_lease() || spec.is_per_zone() || known.desired.promoted().count() > 2 {
        return None;
    }
    let (_, worker) = known.placing.input.nodes.iter().find(|(id, node)| {
        node.is_demoted
            && spec.first_home().is_none_or(|home| home == **id)
            && placement::may_run(spec, **id, node)
    })?;
    Some(format!(
        "workers don't vote, so on {}, service {} may stop while a manager is down. To prevent that, promote machines until \
         there are three managers or no workers, or add the constraint node.role==manager",
        worker.hostname, spec.name
    ))
}

/// A warning if the voters that remain without this node are too few.
pub(super) fn votes_lost_with(known: &Knowledge, node: NodeId) -> Option<String> {
    let voters = known.leased.voters.as_ref()?;
    let remains = |voter: &VoterId| voter.node != node && known.can_vote(voter);
    if !voters.nodes().contains(&node) || voters.has_majority(remains) {
        return None;
    }
    let name = known.desired.name_for_people(&node);
    Some(format!(
        "without {name}, too few voters are left, so no singleton can run: run `shoal voters start --force`"
    ))
}

fn names_of_voters(desired: &Desired, voters: &[VoterId]) -> String {
    let names = voters
        .iter()
        .map(|voter| desired.name_for_people(&voter.node));
    names.collect::<Vec<_>>().join(", ")
}

/// What to do in a cluster that was founded by a version without leases.
const NO_VOTERS: &str = "this cluster has no voters yet, so it can't run singletons: run `shoal voters start` on one node while all nodes are up";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        lease::Next,
        peer::samples::{at, knowledge, meet, secret},
    };

    /// A member of a cluster in which these nodes vote. The member itself is number 1.
    fn with_voters(numbers: &[u8]) -> Knowledge {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
        known.leased.store = 1;
        let voter = |number: &u8| VoterId {
            node: secret(*number).node_id(),
            store: 1,
        };
        let mut members: Vec<VoterId> = numbers.iter().map(voter).collect();
        members.sort_unstable();
        known.leased.voters = Some(Voters {
            members,
            ..Voters::founded_by(voter(&1))
        });
        known
    }

    #[test]
    fn a_person_must_confirm_that_the_other_voters_are_off() {
        let mut known = with_voters(&[1, 2, 3]);
        let error = draft_new_voters(&mut known, false).unwrap_err().to_string();
        assert!(error.contains("use --force"), "{error}");
        assert!(draft_new_voters(&mut known, true).is_ok());
        assert_eq!(known.leased.order, Some(VotersOrder::Start));
        let mut known = with_voters(&[1]);
        let error = draft_new_voters(&mut known, true).unwrap_err().to_string();
        assert!(error.contains("has enough voters"), "{error}");
        known.leased.store = 2;
        assert!(
            draft_new_voters(&mut known, false).is_ok(),
            "its votes are lost"
        );
        known.leased.store = 1;
        assert_eq!(votes_lost_with(&known, secret(2).node_id()), None);
        assert!(votes_lost_with(&known, known.me()).is_some());
    }

    #[test]
    fn a_lease_that_the_links_are_too_slow_for_is_refused() {
        let mut known = with_voters(&[1, 2]);
        let other = meet(&mut known, 2);
        known
            .leased
            .answered_within(other, Duration::from_millis(400));
        let error = draft_lease_length(&mut known, Duration::from_secs(2)).unwrap_err();
        assert!(error.to_string().contains("400ms"), "{error}");
        assert!(draft_lease_length(&mut known, Duration::from_secs(20)).is_ok());
        let voters = known.leased.voters.clone().unwrap();
        let members = voters.members.clone();
        let length = Duration::from_secs(20);
        let next = known.leased.ordered_next(&voters, Duration::ZERO);
        assert_eq!(next, Some(Next { members, length }));
    }

    #[test]
    fn a_singleton_needs_voters_and_nodes_that_know_leases() {
        let (mut known, _) = knowledge(1, &[1], at(0, 0));
        let label = (ServiceSpec::SINGLETON_LABEL.to_owned(), "true".to_owned());
        let spec = ServiceSpec {
            labels: [label].into(),
            ..ServiceSpec::default()
        };
        assert!(check_singleton(&known.desired, &known.leased, &ServiceSpec::default()).is_ok());
        let error = check_singleton(&known.desired, &known.leased, &spec)
            .unwrap_err()
            .to_string();
        assert!(error.contains("shoal voters start"), "{error}");
        known.leased.voters = with_voters(&[1]).leased.voters;
        assert!(check_singleton(&known.desired, &known.leased, &spec).is_ok());
    }
}
