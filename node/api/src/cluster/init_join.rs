//! `/swarm/init` and `/swarm/join`: a node creates or joins a cluster. Before that, the node must be in no cluster, or
//! alone in one that nobody has used.

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use axum::{
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::Value;
use shoal_host::addresses::Advertise;
use shoal_net::{JoinToken, token::MAX_TOKEN_ENTRIES};
use shoal_scheduler::{
    order::{Order, OrderError},
    spec::{Availability, ClusterSpec, NodeSpec},
    view::{ClusterView, NodeStatus},
};
use tokio::{sync::oneshot, time::timeout};

use super::{swarm, swarm::NO_LOCK, swarm_address};
use crate::{
    backend::{
        handle::{AgentHandle, EnterRequest, NodeState},
        orders::{Concern, carry_out, enqueue, is_seen_within, until_seen},
        requests::AgentRequest,
    },
    http::{body, body::JsonText, error::ApiError},
};

const OWN_TOKEN: &str = "This node is already part of a swarm. This token was made by this machine itself: use it on \
     the machines that are to join this one.";
/// Timeout for creating or joining a cluster. After it, the node goes on in the background.
const ENTER_TIME_MAX: Duration = Duration::from_secs(25);
/// Timeout for hearing from another member, and for learning what the cluster runs.
const MEET_TIME_MAX: Duration = Duration::from_secs(5);
/// How many times to try to set this node's availability. An attempt fails if another change of the node comes first.
const ATTEMPTS: usize = 3;

const NO_QUORUM: &str =
    "there is no quorum to lose: this node accepts changes even if it can reach no other node";
/// The size of subnets that the docker client sends if the user has chosen none.
const SUBNET_SIZE_DEFAULT: u32 = 24;

/// The body that `docker swarm init` sends.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct InitRequest {
    listen_addr: Option<String>,
    advertise_addr: Option<String>,
    data_path_addr: Option<String>,
    data_path_port: Option<u32>,
    default_addr_pool: Option<Vec<String>>,
    subnet_size: Option<u32>,
    force_new_cluster: bool,
    auto_lock_managers: bool,
    availability: Option<String>,
    spec: Option<Value>,
}

/// The body that `docker swarm join` sends.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct JoinRequest {
    listen_addr: Option<String>,
    advertise_addr: Option<String>,
    data_path_addr: Option<String>,
    availability: Option<String>,
    remote_addrs: Option<Vec<String>>,
    join_token: Option<String>,
}

/// `POST /swarm/init`: creates a cluster with this node alone. Answers with the node's id.
pub(crate) async fn init(
    State(handle): State<AgentHandle>,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let request: InitRequest = swarm::read(&text)?;
    if request.force_new_cluster && *handle.state.borrow() != NodeState::Inactive {
        return Err(unsupported(NO_QUORUM));
    }
    must_be_free(&handle).await?;
    if handle.is_initialised.load(Ordering::Relaxed) {
        return Err(ApiError::InACluster);
    }
    let availability = availability(request.availability.as_deref())?;
    if request.auto_lock_managers {
        return Err(unsupported(NO_LOCK));
    }
    check_listen_address(&handle, request.listen_addr.as_deref())?;
    note_data_path(request.data_path_addr.as_deref());
    let spec = new_spec(&request)?;
    let advertise = advertised(&handle, request.advertise_addr.as_deref())?;
    let address = advertise
        .as_ref()
        .and_then(|advertise| advertise.now(handle.agent.listen.port()));
    enter(&handle, None, advertise, availability).await?;
    handle.is_initialised.store(true, Ordering::Relaxed);
    let id = handle.view.borrow().this_node;
    // Even without a cluster, the node is in its own view, but not as ready. The client next prints the command with
    // which other machines join, and takes the address from the view.
    until_seen(&handle, |view| {
        let own = view.nodes.get(&id);
        own.is_some_and(|node| {
            let shown = node.addresses.first();
            node.status == NodeStatus::Ready && (address.is_none() || shown == address.as_ref())
        })
    })
    .await;
    if spec != ClusterSpec::default() {
        let version = handle.view.borrow().spec_version;
        carry_out(
            &handle,
            Order::UpdateCluster { version, spec },
            Concern(None),
        )
        .await?;
    }
    set_availability(&handle, availability).await?;
    until_known(&handle).await;
    body::json(&id.to_string())
}

/// `POST /swarm/join`
pub(crate) async fn join(
    State(handle): State<AgentHandle>,
    JsonText(text): JsonText,
) -> Result<Response, ApiError> {
    let request: JoinRequest = swarm::read(&text)?;
    let token = request.join_token.unwrap_or_default();
    // Check the token first: a node must not leave its cluster for a damaged token.
    let mut token: JoinToken = token
        .parse()
        .map_err(|error| ApiError::Fault(format!("invalid join token: {error}")))?;
    add_addresses(
        &mut token,
        &request.remote_addrs.unwrap_or_default(),
        handle.agent.listen.port(),
    )
    .await;
    if rejoin(&handle, &token).await? {
        return body::json(&serde_json::json!({"Reconnected": true}));
    }
    must_be_free(&handle).await?;
    let has_own_cluster = *handle.state.borrow() == NodeState::Active;
    if has_own_cluster && token.cluster == handle.view.borrow().cluster {
        return Err(ApiError::Unavailable(OWN_TOKEN.to_owned()));
    }
    let availability = availability(request.availability.as_deref())?;
    check_listen_address(&handle, request.listen_addr.as_deref())?;
    note_data_path(request.data_path_addr.as_deref());
    let advertise = advertised(&handle, request.advertise_addr.as_deref())?;
    enter(&handle, Some(token), advertise, availability).await?;
    if has_own_cluster {
        // The agent starts again in the other cluster, and answers later requests from there.
        return Ok(StatusCode::OK.into_response());
    }
    set_availability(&handle, availability).await?;
    // The client's next request should show the other nodes. But they may be down, so this wait has a limit.
    let meets_another = |view: &Arc<ClusterView>| {
        let mut nodes = view.nodes.values();
        let is_named = nodes.clone().all(|node| !node.hostname.is_empty());
        is_named && nodes.any(|node| node.id != view.this_node && node.status == NodeStatus::Ready)
    };
    if !is_seen_within(MEET_TIME_MAX, &handle, meets_another).await {
        tracing::warn!("this node has joined a cluster, but has not heard from another member yet");
    }
    until_known(&handle).await;
    Ok(StatusCode::OK.into_response())
}

/// Addresses that the request names are tried before those in the token.
async fn add_addresses(token: &mut JoinToken, named: &[String], port: u16) {
    for text in named.iter().take(MAX_TOKEN_ENTRIES).rev() {
        for address in swarm_address::of_others(text, port).await {
            token.addresses.retain(|known| *known != address);
            token.addresses.insert(0, address);
        }
    }
    token.addresses.truncate(MAX_TOKEN_ENTRIES);
}

/// Teaches a member the addresses in a token of its cluster. Returns whether it has found lost nodes there.
async fn rejoin(handle: &AgentHandle, token: &JoinToken) -> Result<bool, ApiError> {
    until_known(handle).await;
    let view = handle.view.borrow().clone();
    let pins = Vec::from_iter(
        token
            .pins
            .iter()
            .copied()
            .filter(|pin| *pin != view.this_node && view.nodes.contains_key(pin)),
    );
    if token.cluster != view.cluster || pins.is_empty() || handle.reach.borrow().removal().is_some()
    {
        return Ok(false);
    }
    let reaches = |view: &Arc<ClusterView>| {
        pins.iter().any(|pin| {
            view.nodes
                .get(pin)
                .is_some_and(|node| node.status == NodeStatus::Ready)
        })
    };
    let search = || {
        handle.request_for_all(|reply| {
            AgentRequest::Search(pins.clone(), token.addresses.clone(), reply)
        })
    };
    if search().await.is_err() || reaches(&view) {
        return Ok(false);
    }
    // A dial to the old addresses may still be under way.
    for _ in 0..ATTEMPTS {
        if is_seen_within(MEET_TIME_MAX, handle, reaches).await {
            return Ok(true);
        }
        search().await?;
    }
    match pins.iter().all(|pin| view.is_distant(*pin)) {
        true => Err(ApiError::Unavailable(format!(
            "this machine is a member already, but no node of zone {} answers at {}. It goes on trying",
            view.zone_of(pins[0]),
            Vec::from_iter(token.addresses.iter().map(ToString::to_string)).join(" or ")
        ))),
        false => Ok(false),
    }
}

/// Waits until this node knows what its cluster runs, or that it is in none. Gives up after [`MEET_TIME_MAX`], because
/// the node goes on learning by itself.
async fn until_known(handle: &AgentHandle) {
    let mut state = handle.state.clone();
    let known = state.wait_for(NodeState::is_known);
    let _ = timeout(MEET_TIME_MAX, known).await;
}

fn unsupported(why: &str) -> ApiError {
    OrderError::Unsupported(why.to_owned()).into()
}

/// Refuses a node that is in a cluster already. A newly installed node is alone in a cluster of its own, which does not
/// count until somebody uses it.
async fn must_be_free(handle: &AgentHandle) -> Result<(), ApiError> {
    let removal = handle.reach.borrow().removal();
    if let Some(advice) = removal {
        return Err(ApiError::Unavailable(advice.to_owned()));
    }
    // Right after its start, a node does not know yet whether its cluster is in use.
    until_known(handle).await;
    match *handle.state.borrow() {
        NodeState::Inactive => Ok(()),
        NodeState::Active if handle.view.borrow().is_unused() => Ok(()),
        _ => Err(ApiError::InACluster),
    }
}

fn availability(text: Option<&str>) -> Result<Availability, ApiError> {
    match text.unwrap_or_default() {
        "" | "active" => Ok(Availability::Active),
        "pause" => Ok(Availability::Pause),
        "drain" => Ok(Availability::Drain),
        other => Err(ApiError::Bad(format!("invalid availability {other:?}"))),
    }
}

/// The settings of a new cluster.
fn new_spec(request: &InitRequest) -> Result<ClusterSpec, ApiError> {
    let asked = request.spec.clone().unwrap_or_default();
    let pool = request.default_addr_pool.clone().unwrap_or_default();
    let size = request.subnet_size.unwrap_or_default();
    let is_chosen = !pool.is_empty() || size != SUBNET_SIZE_DEFAULT;
    let spec = ClusterSpec {
        default_addr_pool: pool,
        subnet_size: if is_chosen { size } else { 0 },
        data_path_port: request.data_path_port.unwrap_or_default(),
        ..swarm::changed(&ClusterSpec::default(), &asked)?
    };
    spec.validate().map_err(OrderError::from)?;
    Ok(spec)
}

/// Refuses a listen address other than the agent's: the user may want to keep other networks out. An unspecified address
/// such as `0.0.0.0` is accepted, and so is any port, because other nodes learn the agent's port from the join token.
fn check_listen_address(handle: &AgentHandle, listen: Option<&str>) -> Result<(), ApiError> {
    let own = handle.agent.listen;
    let Some(listen) = listen.filter(|text| !text.is_empty()) else {
        return Ok(());
    };
    let (_, asked) = swarm_address::own(listen, own.port())
        .map_err(|why| ApiError::Bad(format!("listen address {listen:?} {why}")))?;
    if !asked.ip().is_unspecified() && asked.ip() != own.ip() {
        let wanted = SocketAddr::new(asked.ip(), own.port());
        return Err(unsupported(&format!(
            "the agent already listens on {own}; to change that, start it with: shoal agent --listen {wanted}"
        )));
    }
    if asked.port() != own.port() {
        tracing::info!(asked = asked.port(), listen = %own, "the port of --listen-addr has no effect: the agent keeps its own. To change that, start it with --listen");
    }
    Ok(())
}

/// Logs that a separate data path has no effect.
fn note_data_path(address: Option<&str>) {
    if let Some(address) = address.filter(|text| !text.is_empty()) {
        tracing::info!(%address, "--data-path-addr has no effect: containers use the same encrypted connections between nodes as the agents");
    }
}

/// Reads the value of `--advertise-addr`.
fn advertised(handle: &AgentHandle, text: Option<&str>) -> Result<Option<Advertise>, ApiError> {
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let found = swarm_address::own(text, handle.agent.listen.port());
    let bad = |why| ApiError::Bad(format!("advertise address {text:?} {why}"));
    found.map(|(advertise, _)| Some(advertise)).map_err(bad)
}

async fn enter(
    handle: &AgentHandle,
    token: Option<JoinToken>,
    advertise: Option<Advertise>,
    availability: Availability,
) -> Result<(), ApiError> {
    let (reply, entered) = oneshot::channel();
    let request = EnterRequest {
        token,
        advertise,
        availability,
        reply,
    };
    enqueue(&handle.entering, request).await?;
    match timeout(ENTER_TIME_MAX, entered).await {
        Ok(Ok(Ok(()))) => Ok(()),
        Ok(Ok(Err(why))) => Err(ApiError::Fault(why)),
        Ok(Err(_)) => Err(ApiError::Stopping),
        Err(_) => Err(ApiError::Unavailable(
            "Timeout was reached before node joined. The attempt to join the swarm will continue in the background. \
             Use the \"docker info\" command to see the current swarm status of your node."
                .to_owned(),
        )),
    }
}

/// Handles `--join` on a node that is already in another cluster. Like `shoal join`, the node moves only if nobody has
/// used its own cluster yet.
pub async fn join_as_started(handle: impl Into<AgentHandle>, token: JoinToken) {
    let handle: AgentHandle = handle.into();
    let joined = enter(&handle, Some(token), None, Availability::Active).await;
    if let Err(error) = joined {
        tracing::error!(%error, "--join is ignored: this node stays in its cluster");
    }
}

/// Sets the availability of a node that has moved into another cluster. No request waits for this, so errors are
/// logged.
pub async fn begin_as(handle: impl Into<AgentHandle>, availability: Availability) {
    let handle: AgentHandle = handle.into();
    if let Err(error) = set_availability(&handle, availability).await {
        tracing::error!(%error, ?availability, "can't set the availability of this node in the cluster that it has joined: set it with shoal node update");
    }
}

/// Sets this node's `--availability` right after it has joined, before it gets many tasks. Does nothing for `active`,
/// which is the default.
async fn set_availability(
    handle: &AgentHandle,
    availability: Availability,
) -> Result<(), ApiError> {
    if availability == Availability::Active {
        return Ok(());
    }
    until_known(handle).await;
    let mut attempts = 0..ATTEMPTS;
    loop {
        let (node, version, spec) = {
            let view = handle.view.borrow();
            let own = view.nodes.get(&view.this_node);
            let known = own.map(|own| (own.version, own.spec.clone()));
            let (version, spec) = known.unwrap_or_default();
            (view.this_node, version, spec)
        };
        // That of a worker is in its admission.
        if spec.availability == availability {
            return Ok(());
        }
        let spec = NodeSpec {
            availability,
            ..spec
        };
        let order = Order::UpdateNode {
            node,
            version,
            spec,
        };
        attempts.next();
        match carry_out(handle, order, Concern(None)).await {
            Ok(_) => {}
            Err(ApiError::Order(OrderError::OutOfSequence)) if !attempts.is_empty() => continue,
            Err(error) => return Err(error),
        }
        until_seen(handle, |view| {
            let own = view.nodes.get(&node);
            own.is_some_and(|own| own.spec.availability == availability)
        })
        .await;
        return Ok(());
    }
}
