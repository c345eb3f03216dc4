//! In a locked cluster, a node does not trust the others with its containers. They may only look at them. Any other request
//! needs a pass: a person's signature of that request and of a challenge, which the container's node accepts once.

use axum::{
    extract::{Request, State},
    http::{HeaderValue, Method},
    response::Response,
};
use shoal_api_types::{
    signing,
    signing::{Login, Proof, SignatureRequest},
};
use shoal_membership::NodeId;
use shoal_scheduler::access::Purpose;

use crate::{
    backend::handle::AgentHandle,
    containers::container_search::{HERE, get_from},
    http::{body, error::ApiError},
};

const HEADER: &str = "shoal-pass";
const CHALLENGE_PATH: &str = "/shoal/v1/challenge";

/// Whether any manager may send this request.
fn is_only_looking(request: &Request) -> bool {
    let path = request.uri().path();
    let parts: Vec<&str> = path.split('/').skip(1).collect();
    let is_harmless = matches!(
        parts[..],
        ["containers", "json"]
            | ["containers", _, "json" | "logs" | "stats"]
            | ["shoal", "v1", "challenge" | "journal" | "usage"]
            | ["shoal", "v1", "health", _]
    );
    is_harmless && request.method() == Method::GET && !path.contains('%') && !path.contains("..")
}

fn message(handle: &AgentHandle, node: NodeId, challenge: &str, request: &Request) -> String {
    let target = request
        .uri()
        .path_and_query()
        .map_or("", |target| target.as_str());
    signing::pass(
        handle.view.borrow().cluster,
        node,
        challenge,
        request.method().as_str(),
        target,
    )
}

/// `GET /shoal/v1/challenge`
pub(crate) async fn challenge(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    body::json(&handle.desk.new_challenge()?)
}

/// Adds a pass to a request for another node, if it needs one and its person can sign. Otherwise that node says what to do.
pub(crate) async fn add(
    handle: &AgentHandle,
    node: NodeId,
    request: &mut Request,
) -> Result<(), ApiError> {
    let is_needed = handle.view.borrow().people.grants.is_locked() && !is_only_looking(request);
    let Some(person) = handle
        .person
        .as_ref()
        .filter(|person| is_needed && person.signer.is_some())
    else {
        return Ok(());
    };
    let answer = get_from(handle, node, CHALLENGE_PATH).await;
    let answer = answer.map_err(|why| {
        ApiError::Unavailable(format!("can't reach the container's machine: {why}"))
    })?;
    let challenge = answer.as_str().unwrap_or_default().to_owned();
    let wish = SignatureRequest::Pass(message(handle, node, &challenge, request));
    let signature = person.signature(wish).await?;
    let proof = serde_json::to_vec(&Proof {
        login: person.login.clone(),
        challenge,
        signature,
    })?;
    request.headers_mut().insert(
        HEADER,
        HeaderValue::from_bytes(&proof).map_err(|_| ApiError::PageNotFound)?,
    );
    Ok(())
}

/// Checks a request of another node. Returns the person who has signed it. `None`: it needs no pass.
pub(crate) fn check(
    handle: &AgentHandle,
    request: &mut Request,
) -> Result<Option<Login>, ApiError> {
    // The request must not go on to a third node.
    request
        .headers_mut()
        .insert(HERE, HeaderValue::from_static("true"));
    if is_only_looking(request) {
        return Ok(None);
    }
    let proof = request
        .headers_mut()
        .remove(HEADER)
        .and_then(|text| serde_json::from_slice::<Proof>(text.as_bytes()).ok());
    let me = handle.view.borrow().this_node;
    let is_valid = |proof: &Proof| {
        let message = message(handle, me, &proof.challenge, request);
        handle.desk.take_challenge(&proof.challenge)
            && proof
                .login
                .key
                .has_signed(Purpose::Pass, message.as_bytes(), &proof.signature)
    };
    let words = "this cluster is locked: only people can use the containers of another machine. Send the request through `shoal connect`";
    proof
        .filter(is_valid)
        .map(|proof| Some(proof.login))
        .ok_or_else(|| ApiError::Forbidden(words.to_owned()))
}
