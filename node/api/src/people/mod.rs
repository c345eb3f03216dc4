//! Serves people: finds out who sends a request, refuses what the person's grant does not allow, and shows only the person's
//! namespace.
//!
//! A person's request goes to the usual handlers, but with a [`AgentHandle`] of its own. That handle has only the namespace in its
//! view, has no engine, and sends orders in the person's name. The scheduler judges each order again, on every node.

mod containers;

mod needs;

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::{Request, State},
    http::{Method, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use shoal_api_types::signing::{CHANNEL_HEADER, CHANNEL_PATH, Login, PERSON_HEADER};
use shoal_host::{http_server::Trust, wall_time};
use shoal_scheduler::{
    access::{Grant, GrantId, Kind, Permit, Verb},
    spec::namespace,
    view::ClusterView,
};
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;

use self::needs::Need;
use super::router;
use crate::{
    backend::{
        handle::{AgentHandle, NodeState},
        person::Person,
    },
    containers::{container_search::HERE, passes},
    http::{error::ApiError, query::ReadOnly, unread},
};

/// How long a request waits until a node that has just started knows its people.
const START_TIME_MAX: Duration = Duration::from_secs(10);
/// The largest answer in which full names are replaced, in bytes.
const RENAMED_BYTES_MAX: usize = 16 << 20;

/// How a request has reached the API, as an extension of the request. A request without one has come by a unix socket.
#[derive(Clone, Debug)]
pub enum Entrance {
    /// The connection has proved that its client has this key.
    Person(Login),
    /// From another node of a locked cluster.
    LockedTunnel,
}

/// Passes the requests of machines on, and serves those of people.
pub(super) async fn gate(
    State((handle, stop)): State<(AgentHandle, CancellationToken)>,
    mut request: Request,
    next: Next,
) -> Response {
    let stated = request.headers_mut().remove(PERSON_HEADER);
    let login = match request.extensions().get::<Entrance>().cloned() {
        Some(Entrance::Person(login)) => {
            request.headers_mut().remove(HERE);
            Ok(Some(login))
        }
        Some(Entrance::LockedTunnel) => passes::check(&handle, &mut request),
        None => {
            let read = stated.map(|text| serde_json::from_slice(text.as_bytes()));
            read.transpose()
                .map_err(|_| ApiError::Bad(format!("the header {PERSON_HEADER} can't be read")))
        }
    };
    match login {
        Ok(None) => next.run(request).await,
        Ok(Some(login)) => serve(handle, &stop, login, unread::discarding(request))
            .await
            .into_response(),
        Err(error) => error.into_response(),
    }
}

/// The grant of a client.
pub(super) async fn grant_of(
    handle: &AgentHandle,
    login: &Login,
) -> Result<(GrantId, Arc<Grant>), ApiError> {
    let mut state = handle.state.clone();
    if !timeout(START_TIME_MAX, state.wait_for(NodeState::is_known))
        .await
        .is_ok_and(|known| known.is_ok())
    {
        return Err(ApiError::Unavailable(
            "this node does not know its cluster yet; try again in a few seconds".to_owned(),
        ));
    }
    let view = handle.view.borrow().clone();
    match login.grant(&view.people.grants) {
        Some((_, grant)) if grant.has_expired(wall_time::now()) => {
            Err(ApiError::Forbidden(format!(
                "the certificate of {} has expired: ask an admin for a new one",
                grant.name
            )))
        }
        Some((id, grant)) => Ok((id, Arc::new(grant.clone()))),
        None if login.key.can_sign() => Err(ApiError::Forbidden(format!(
            "the key {} has no grant here for the name {}. An admin gives one with `shoal user add`",
            login.key.fingerprint(),
            login.name.escape_debug()
        ))),
        None => Err(ApiError::Forbidden(
            "this certificate is unknown here, or was revoked: ask an admin for a new one"
                .to_owned(),
        )),
    }
}

async fn serve(
    mut handle: AgentHandle,
    stop: &CancellationToken,
    login: Login,
    mut request: Request,
) -> Result<Response, ApiError> {
    let (id, grant) = grant_of(&handle, &login).await?;
    if let Some(trust) = request.extensions().get::<Trust>() {
        trust.grant();
    }
    let session = handle.desk.session(id, &handle.view, stop);
    if request.method() == Method::POST && request.uri().path() == CHANNEL_PATH {
        return session.open_channel(request);
    }
    let _turn = session.acquire_request_slot()?;
    if !login.key.can_sign()
        && handle.view.borrow().people.grants.is_locked()
        && !only_reads(&request)
    {
        let words = "this cluster is locked, so a certificate can only read. Use an SSH key and `shoal connect`";
        return Err(ApiError::Forbidden(words.to_owned()));
    }
    let channel = request.headers_mut().remove(CHANNEL_HEADER);
    let need = match grant.is_admin() {
        true => Need::Admin,
        false => needs::check(&grant, request.method(), request.uri().path())
            .map_err(ApiError::Forbidden)?,
    };
    let name = grant.namespace();
    // The handler that removes a volume asks engines, and they know only full names.
    let is_renamed = name.is_some() && need != Need::Rule(Verb::Remove, Kind::Volumes);
    let signer = channel.and_then(|channel| session.channel(channel.to_str().ok()?));
    handle.person = Some(Person {
        id,
        grant: grant.clone(),
        login,
        signer,
        is_renamed,
        whole_view: handle.view.clone(),
    });
    match name {
        Some(name) if is_renamed => handle.view = namespace_view(name, handle.view.clone()),
        Some(name) => needs::with_full_volume(name, &mut request)?,
        None => {}
    }
    if !need.uses_engine() {
        handle.engine = Default::default();
    }
    if !grant.is_admin() {
        request.extensions_mut().insert(ReadOnly);
    }
    let is_confined = !grant.has(Permit::Engine);
    let has_names = request.method() == Method::GET && containers::has_names(request.uri().path());
    let answer = match need {
        Need::ContainerList(form) if is_confined => containers::list(&handle, request.uri(), form)
            .await
            .into_response(),
        _ => {
            if let (Need::Container(verb), true) = (need, is_confined) {
                request = containers::confine(&handle, &grant, verb, request).await?;
            }
            let routes = router::routes(handle, session.stop.clone(), session.streams.clone());
            TowerToHyperService::new(routes)
                .call(request)
                .await
                .into_response()
        }
    };
    let is_error = answer.status().is_client_error() || answer.status().is_server_error();
    Ok(match name {
        Some(name) if is_error || has_names => with_short_names(name, answer).await,
        _ => answer,
    })
}

/// Whether a request changes nothing, and gets no files of a container.
fn only_reads(request: &Request) -> bool {
    let path = percent_encoding::percent_decode_str(request.uri().path()).decode_utf8_lossy();
    let opens_container = path.starts_with("/containers/")
        && !["/json", "/logs", "/stats"]
            .iter()
            .any(|end| path.ends_with(end));
    request.method().is_safe() && !opens_container
}

/// Follows the view of one namespace, as long as the result is in use.
fn namespace_view(
    name: &str,
    mut whole: watch::Receiver<Arc<ClusterView>>,
) -> watch::Receiver<Arc<ClusterView>> {
    let name = name.to_owned();
    let part = move |whole: &mut watch::Receiver<Arc<ClusterView>>| {
        let view = whole.borrow_and_update().clone();
        Arc::new(view.of_namespace(&name))
    };
    let (sender, receiver) = watch::channel(part(&mut whole));
    tokio::spawn(async move {
        loop {
            tokio::select! {
                () = sender.closed() => return,
                changed = whole.changed() => match changed {
                    Ok(()) => drop(sender.send_replace(part(&mut whole))),
                    Err(_) => return,
                },
            }
        }
    });
    receiver
}

async fn with_short_names(name: &str, answer: Response) -> Response {
    let (mut head, body) = answer.into_parts();
    let Ok(bytes) = axum::body::to_bytes(body, RENAMED_BYTES_MAX).await else {
        return ApiError::Unavailable("the answer is too large, or was cut off".to_owned())
            .into_response();
    };
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.remove(header::TRANSFER_ENCODING);
    Response::from_parts(
        head,
        Body::from(namespace::with_short_names(
            name,
            &String::from_utf8_lossy(&bytes),
        )),
    )
}
