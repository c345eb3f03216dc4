//! `GET /shoal/v1/voters`: the nodes that vote on the leases of singletons.

use serde_json::{Value, json};
use shoal_api_types::objects::{Voter, Voters};
use shoal_scheduler::view::{VoterView, VotersView};

/// The voters as JSON. `voters`: `None` if this node knows none.
pub(crate) fn answer(voters: Option<&VotersView>) -> Value {
    let object = |voter: &VoterView| Voter {
        id: voter.node.to_string(),
        hostname: voter.hostname.clone(),
        can_vote: voter.can_vote,
    };
    let members = voters.map_or(&[][..], |voters| voters.members.as_slice());
    let lease = voters.map_or(0, |voters| voters.length.as_millis());
    json!(Voters {
        voters: members.iter().map(object).collect(),
        lease_milliseconds: u64::try_from(lease).unwrap_or(u64::MAX),
        enough: voters.is_some_and(|voters| voters.are_enough),
        settled: voters.is_some_and(|voters| voters.votes_alone)
    })
}
