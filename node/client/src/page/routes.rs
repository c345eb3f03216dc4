//! The paths of the page's server. All below `/api` need a session.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Json, Router,
    body::{Body, Bytes},
    extract::{DefaultBodyLimit, Path, Request, State},
    http::{HeaderMap, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use futures_util::{StreamExt, stream};
use serde::Deserialize;
use serde_json::{Value, json};
use shoal_host::http_server::{Pace, Trust, paced};
use tokio::{sync::mpsc, time::timeout};
use tokio_util::sync::CancellationToken;

use super::{
    actions::{self, Request as ActionRequest},
    apps, cluster, files,
    guard::{AllowedHosts, guard},
    site::{Refusal, Site},
};

/// Limits for the body of a request that has no session.
const SIGN_IN_BYTES_MAX: usize = 1_024;
const SIGN_IN_TIME_MAX: Duration = Duration::from_secs(10);

/// The pause before each request that needs no session.
const STRANGERS_PAUSE: Duration = Duration::from_millis(5);

/// A slow browser misses lines of output beyond these, until the action has ended.
const LINES_MAX: usize = 1_024;

type Shared = State<Arc<Site>>;

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SignIn {
    code: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct NewTerminal {
    container: String,
}

pub(super) fn all(site: Arc<Site>, names: AllowedHosts) -> Router {
    let api = Router::new()
        .route("/actions", post(act))
        .route("/actions/live", post(act_live))
        .route("/apps/{name}/files", post(files_of_app))
        .route("/sign-out", post(sign_out))
        .route("/terminals", post(open_terminal))
        .route("/terminals/{id}/keys", post(type_keys))
        .route("/terminals/{id}/size", post(resize))
        .route("/{*rest}", get(proxy_to_agent))
        .layer(DefaultBodyLimit::max(2 << 20))
        .layer(middleware::from_fn_with_state(site.clone(), with_session));
    Router::new()
        .route("/sign-in", post(sign_in))
        .fallback(get(files::get))
        .layer(middleware::from_fn_with_state(
            Pace::of(STRANGERS_PAUSE),
            paced,
        ))
        .nest("/api", api)
        .layer(middleware::from_fn_with_state(names, guard))
        .with_state(site)
}

/// The token has a header of its own, because a proxy may use `Authorization`.
fn token(headers: &HeaderMap) -> &str {
    headers
        .get("shoal-session")
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// Refuses a request without a session. A streaming response is closed when the user signs out.
async fn with_session(
    State(site): Shared,
    mut request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    let token = token(request.headers()).to_owned();
    let ended = match site.sessions.find(&token) {
        None if site.is_shared => cluster::find(site.client.clone(), token).await?,
        own => own.map(|session| session.child_token()),
    };
    let ended = ended.ok_or_else(signed_out)?;
    let guard = ended.clone().drop_guard();
    request
        .extensions()
        .get::<Trust>()
        .inspect(|trust| trust.grant());
    request.extensions_mut().insert(ended.clone());
    // A request whose body is still on its way must not outlive its session.
    let response = tokio::select! {
        biased;
        () = ended.cancelled() => return Err(signed_out()),
        response = next.run(request) => response,
    };
    let end = async move {
        ended.cancelled().await;
        drop(guard);
    };
    Ok(response.map(|body| Body::from_stream(body.into_data_stream().take_until(end))))
}

fn signed_out() -> Refusal {
    Refusal(
        StatusCode::UNAUTHORIZED,
        "This browser is not signed in.".into(),
    )
}

async fn sign_in(State(site): Shared, body: Body) -> Result<Json<Value>, Refusal> {
    let bytes = timeout(
        SIGN_IN_TIME_MAX,
        axum::body::to_bytes(body, SIGN_IN_BYTES_MAX),
    )
    .await;
    let request: SignIn =
        serde_json::from_slice(&bytes.ok().and_then(Result::ok).unwrap_or_default())
            .unwrap_or_default();
    let token = match site.sessions.sign_in(&request.code) {
        None if site.is_shared => cluster::ask(&site.client, "sign-in", &request.code).await?,
        own => own.map(Value::from),
    };
    let token = token.ok_or_else(|| {
        Refusal(
            StatusCode::UNAUTHORIZED,
            "This link was used already, or has expired.".into(),
        )
    })?;
    Ok(Json(json!({"Token": token})))
}

async fn sign_out(
    State(site): Shared,
    headers: HeaderMap,
    Json(request): Json<Value>,
) -> Result<(), Refusal> {
    let everywhere = request["Everywhere"] == true;
    let shared = match site.is_shared {
        true => {
            cluster::ask(
                &site.client,
                &format!("sign-out?everywhere={everywhere}"),
                token(&headers),
            )
            .await
        }
        false => Ok(None),
    };
    site.sessions.sign_out(token(&headers), everywhere);
    Ok(shared.map(drop)?)
}

/// Passes a request on to the agent, if the page needs it.
async fn proxy_to_agent(State(site): Shared, uri: Uri) -> Result<Response, Refusal> {
    let parts: Vec<&str> = uri.path().split('/').skip(1).collect();
    let is_needed = matches!(
        parts[..],
        [
            "shoal",
            "v1",
            "overview" | "status" | "timeline" | "failures" | "health" | "why",
            ..
        ] | ["tasks" | "services", _, "logs"]
    );
    if !is_needed
        || !uri
            .path()
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '/')
    {
        return Err(Refusal(
            StatusCode::NOT_FOUND,
            "There is no such page.".into(),
        ));
    }
    let (parts, body) = site.client.pass_on(&uri.to_string()).await?.into_parts();
    let kind = parts
        .headers
        .get(header::CONTENT_TYPE)
        .map(|kind| [(header::CONTENT_TYPE, kind.clone())]);
    Ok((parts.status, kind, Body::new(body)).into_response())
}

async fn act(
    State(site): Shared,
    Extension(ended): Extension<CancellationToken>,
    Json(request): Json<ActionRequest>,
) -> Result<Json<Value>, Refusal> {
    Ok(Json(
        start(site, &ended, request, mpsc::channel(1).0)
            .await?
            .await?,
    ))
}

/// Like [`act`], but each line of the answer is JSON: first a string for each line of output, and then the result.
async fn act_live(
    State(site): Shared,
    Extension(ended): Extension<CancellationToken>,
    Json(request): Json<ActionRequest>,
) -> Result<Body, Refusal> {
    let (lines, mut printed) = mpsc::channel(LINES_MAX);
    let running = start(site, &ended, request, lines).await?;
    let lines = stream::poll_fn(move |context| printed.poll_recv(context))
        .map(|line| Ok(Value::String(line)));
    Ok(Body::from_stream(
        lines
            .chain(stream::once(running))
            .map(|json| json.map(|json| format!("{json}\n"))),
    ))
}

/// An action must not end halfway because its page was closed.
async fn start(
    site: Arc<Site>,
    ended: &CancellationToken,
    request: ActionRequest,
    lines: mpsc::Sender<String>,
) -> Result<tokio::task::JoinHandle<Value>, Refusal> {
    let permit = ended
        .run_until_cancelled(site.actions.clone().acquire_owned())
        .await
        .ok_or_else(signed_out)?;
    Ok(tokio::spawn(async move {
        let _permit = permit;
        actions::run(&site.client, request, lines).await
    }))
}

/// The body is a revision, or `null` for the newest.
async fn files_of_app(
    State(site): Shared,
    Path(name): Path<String>,
    Json(revision): Json<Option<String>>,
) -> Result<Response, Refusal> {
    let mut opened = apps::open(&site.client, &name, revision).await?;
    apps::show_bundles(&mut opened.files);
    Ok(Json(opened).into_response())
}

async fn open_terminal(
    State(site): Shared,
    Json(request): Json<NewTerminal>,
) -> Result<Response, Refusal> {
    // If the page goes away meanwhile, the shell must still be found and ended.
    let opening = tokio::spawn(async move {
        site.terminals
            .open(site.client.clone(), &request.container)
            .await
    });
    let (id, output) = opening.await??;
    Ok((
        [
            ("shoal-terminal", id),
            ("content-type", "application/octet-stream".into()),
        ],
        output,
    )
        .into_response())
}

async fn type_keys(
    State(site): Shared,
    Path(id): Path<String>,
    keys: Bytes,
) -> Result<(), Refusal> {
    Ok(site.terminals.type_keys(&id, keys).await?)
}

async fn resize(
    State(site): Shared,
    Path(id): Path<String>,
    Json(size): Json<(u16, u16)>,
) -> Result<(), Refusal> {
    site.terminals.find(&id)?.0.resize(&site.client, size).await;
    Ok(())
}
