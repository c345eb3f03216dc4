//! Join tokens for a zone or for workers, and the two standing ones, which `docker swarm join-token` shows until a user rotates the tokens.
//!
//! Each node creates its standing token when a client first asks for it, and stores the token in its data directory. As for
//! all tokens, the registry has only the public half. Every manager accepts the tokens of all nodes, and a rotation
//! removes all of them. The addresses in the token are those that the members have when a client asks for it.

use std::time::Duration;

use shoal_host::entropy;
use shoal_membership::NodeId;
use shoal_net::{JoinToken, token::MAX_TOKEN_ENTRIES};
use shoal_scheduler::{
    order::{Command, Order, Receipt},
    payload::TokenRecord,
    registry::JoinTerms,
    view::{ClusterView, NodeStatus, NodeView},
};

use crate::{
    backend::{
        handle::AgentHandle,
        orders::{Concern, carry_out, submit, until_seen},
    },
    http::error::ApiError,
};

/// The maximum number of members that a token names.
const PINS_MAX: usize = 4;

/// Returns the text of this node's token. Creates a token if there is no valid one.
pub(crate) async fn standing(
    handle: &AgentHandle,
    is_for_workers: bool,
) -> Result<String, ApiError> {
    let file = if is_for_workers {
        handle.standing.for_workers()
    } else {
        handle.standing.clone()
    };
    let _turn = handle.standing.turn().await;
    let view = handle.view.borrow().clone();
    let is_good = |token: &JoinToken| {
        let mut known = view.tokens.iter();
        token.cluster == view.cluster && known.any(|one| one.id == token.name() && one.is_standing)
    };
    if let Some(token) = file.kept().filter(is_good) {
        return Ok(renewed(token, &view).to_string());
    }
    let order = Order::CreateToken {
        ttl: None,
        uses: None,
        is_standing: true,
    };
    let receipt = match is_for_workers {
        true => {
            with_terms(
                handle,
                JoinTerms::new(None, true),
                None,
                None,
                Concern(None),
            )
            .await?
        }
        false => carry_out(handle, order, Concern(None)).await?,
    };
    let token: JoinToken = receipt.id.parse().map_err(|_| {
        ApiError::Unavailable("the agent has not returned a valid join token".to_owned())
    })?;
    let id = token.name();
    until_seen(handle, |view| view.tokens.iter().any(|one| one.id == id)).await;
    file.keep(&token)
        .map_err(|error| ApiError::Unavailable(format!("can't save the join token: {error}")))?;
    Ok(renewed(token, &view).to_string())
}

/// Creates a token. Without `uses`, it is a standing one. The id in the receipt is the token's text.
pub(crate) async fn with_terms(
    handle: &AgentHandle,
    terms: JoinTerms,
    ttl: Option<Duration>,
    uses: Option<u32>,
    concern: Concern,
) -> Result<Receipt, ApiError> {
    let failed = |error| ApiError::Unavailable(format!("can't make a join token: {error}"));
    let token = JoinToken {
        cluster: handle.view.borrow().cluster,
        id: entropy::bytes().map_err(failed)?,
        secret: entropy::bytes().map_err(failed)?,
        pins: Vec::new(),
        addresses: Vec::new(),
    };
    let record = TokenRecord {
        key: token.public(),
        created_at: 0,
        ttl: ttl.map(|ttl| ttl.as_secs()),
        uses,
        is_standing: uses.is_none(),
        is_expired: false,
    };
    let receipt = submit(
        handle,
        Command::AddToken {
            id: token.name(),
            record,
            terms,
        },
        concern,
    )
    .await?;
    // A node is in its own view only after its first write.
    until_seen(handle, |view| view.nodes.contains_key(&view.this_node)).await;
    Ok(Receipt {
        id: renewed(token, &handle.view.borrow()).to_string(),
        ..receipt
    })
}

/// The same token, but with the managers that are ready now and their addresses. This node comes first.
fn renewed(token: JoinToken, view: &ClusterView) -> JoinToken {
    // Demoted nodes can't admit other machines.
    let managers = || view.nodes.values().filter(|node| !node.is_demoted);
    let this = managers().find(|node| node.id == view.this_node);
    let others = managers().filter(|node| {
        node.id != view.this_node && !view.is_distant(node.id) && node.status == NodeStatus::Ready
    });
    let members: Vec<&NodeView> = this.into_iter().chain(others).take(PINS_MAX).collect();
    if members.is_empty() {
        return token;
    }
    let addresses = members.iter().flat_map(|node| &node.addresses).copied();
    JoinToken {
        pins: members.iter().map(|node| node.id).collect::<Vec<NodeId>>(),
        addresses: addresses.take(MAX_TOKEN_ENTRIES).collect(),
        ..token
    }
}
