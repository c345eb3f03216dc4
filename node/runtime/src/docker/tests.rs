//! Tests of the Docker runtime with a fake engine.

mod fenced;
mod guests;
mod leftovers;
mod losses;
mod preparing;
mod refusing;
mod starting;
mod volumes;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Json, Router,
    body::Body,
    extract::{Request, State},
    http::{Method, StatusCode},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::NetworkSpec,
    task::{NetworkId, ServiceId, TaskState},
    view::NetworkView,
};
use tokio::sync::{Notify, mpsc};

use super::{
    CredentialSource, Credentials, DockerRuntime, DockerSettings, EngineNews, NetworkSource,
    engine::{Engine, NoEngine},
    first_news, installation, labels,
    samples::launch_of,
    timeouts::EngineTimeouts,
};
use crate::{BoxFuture, Change, EventReceiver, Runtime, events};

/// A fake engine in this process.
#[derive(Clone)]
struct Fake {
    version: &'static str,
    info: Value,
    /// Whether it has the image `app`.
    has_image: bool,
    /// Its error when a container is to be created. Empty if it creates containers.
    refusal: &'static str,
    /// The HTTP status of that error.
    status: StatusCode,
    /// While this is true, the engine does not answer.
    hangs: Arc<AtomicBool>,
    /// How long each answer takes.
    delay: Option<Duration>,
    /// The process of its container.
    pid: u32,
    /// Whether its container was stopped.
    is_stopped: Arc<AtomicBool>,
    /// The exit status of its container.
    exit_code: i32,
    /// The HTTP statuses with which it refuses to attach a container to another network. It uses the last status first.
    /// When none is left, it attaches containers.
    attaching: Arc<Mutex<Vec<StatusCode>>>,
    /// Its next answers about the container's health. It uses the last answer first.
    health: Arc<Mutex<Vec<&'static str>>>,
    /// While this is true, it can't describe its container. This ends when the container is started.
    is_slow: Arc<AtomicBool>,
    /// Containers that exist at the start.
    containers: Arc<Mutex<Value>>,
    /// Containers that were removed.
    removed: Arc<Mutex<Vec<String>>>,
    /// Sends an event about a removed container.
    destroyed: Arc<Notify>,
    networks: Arc<Mutex<Value>>,
    /// Its volumes, each with its labels.
    volumes: Arc<Mutex<BTreeMap<String, Value>>>,
}

impl Default for Fake {
    fn default() -> Self {
        Self {
            version: "1.41",
            info: json!({"OSType": "linux", "Architecture": "x86_64"}),
            has_image: true,
            refusal: "",
            status: StatusCode::INTERNAL_SERVER_ERROR,
            hangs: Arc::default(),
            delay: None,
            pid: 9,
            is_stopped: Arc::default(),
            exit_code: 137,
            attaching: Arc::default(),
            health: Arc::default(),
            is_slow: Arc::default(),
            containers: Arc::new(Mutex::new(json!([]))),
            removed: Arc::default(),
            destroyed: Arc::default(),
            networks: Arc::new(Mutex::new(json!([]))),
            volumes: Arc::default(),
        }
    }
}

const FULL: &str = "write /var/lib/docker/tmp/x: no space left on device";

async fn answer(State(fake): State<Fake>, request: Request) -> Response {
    if fake.hangs.load(Ordering::Relaxed) {
        return std::future::pending().await;
    }
    if let Some(delay) = fake.delay {
        tokio::time::sleep(delay).await;
    }
    let path = request.uri().path().to_owned();
    // Remove the version from the path.
    let path = match path.strip_prefix("/v1.") {
        Some(rest) => rest.trim_start_matches(|one: char| one.is_ascii_digit()),
        None if path == "/version" => path.as_str(),
        None => return refuse(StatusCode::BAD_REQUEST, "the request has no version"),
    };
    if path.starts_with("/volumes/") {
        return volumes::answer(&fake, path, request).await;
    }
    if path.starts_with("/containers/") {
        return answer_about_containers(&fake, request.method(), path);
    }
    match path {
        "/_ping" => "OK".into_response(),
        "/version" => Json(json!({ "ApiVersion": fake.version })).into_response(),
        "/info" => Json(fake.info).into_response(),
        "/networks" => Json(fake.networks.lock().unwrap().clone()).into_response(),
        "/networks/create" => Json(json!({"Id": "n1", "Warning": ""})).into_response(),
        path if path.starts_with("/networks/") && path.ends_with("/connect") => {
            let status = fake.attaching.lock().unwrap().pop();
            status.map_or(StatusCode::OK.into_response(), |status| {
                refuse(status, FULL)
            })
        }
        "/events" => {
            let events = futures_util::stream::unfold(fake.destroyed, |destroyed| async move {
                destroyed.notified().await;
                let event =
                    json!({"Type": "container", "Action": "destroy", "Actor": {"Attributes": {}}});
                Some((Ok::<_, std::io::Error>(format!("{event}\n")), destroyed))
            });
            Body::from_stream(events).into_response()
        }
        "/images/app/json" if fake.has_image => {
            Json(json!({"Id": "i1", "Architecture": "amd64", "Os": "linux"})).into_response()
        }
        // A pull reports progress first, and then the error.
        "/images/create" => {
            let error = json!({"errorDetail": {"message": FULL}, "error": FULL});
            format!("{{\"status\":\"Extracting\"}}\n{error}\n").into_response()
        }
        _ => refuse(StatusCode::NOT_FOUND, "no such thing"),
    }
}

fn refuse(status: StatusCode, message: &str) -> Response {
    (status, Json(json!({ "message": message }))).into_response()
}

fn answer_about_containers(fake: &Fake, method: &Method, path: &str) -> Response {
    match (method, path) {
        (_, "/containers/json") => Json(fake.containers.lock().unwrap().clone()).into_response(),
        (&Method::DELETE, path) => {
            let id = path.trim_start_matches("/containers/").to_owned();
            fake.removed.lock().unwrap().push(id);
            StatusCode::NO_CONTENT.into_response()
        }
        (&Method::POST, "/containers/create") if !fake.refusal.is_empty() => {
            refuse(fake.status, fake.refusal)
        }
        (&Method::POST, "/containers/create") => (
            StatusCode::CREATED,
            Json(json!({"Id": "c1", "Warnings": []})),
        )
            .into_response(),
        (_, "/containers/c1/start") => {
            fake.is_slow.store(false, Ordering::Relaxed);
            StatusCode::NO_CONTENT.into_response()
        }
        (_, "/containers/c1/stop") => {
            fake.is_stopped.store(true, Ordering::Relaxed);
            StatusCode::NO_CONTENT.into_response()
        }
        (_, "/containers/new/json") => {
            Json(json!({"Id": "new", "State": {"Status": "created"}})).into_response()
        }
        (_, "/containers/c1/json") => describe_container(fake),
        // Another program's container has the name that the task's container should have.
        (&Method::GET, path) if path.starts_with("/containers/web.3.") => {
            Json(json!({"Id": "c2", "Config": {"Labels": {"com.docker.swarm.task.id": "0"}}}))
                .into_response()
        }
        _ => refuse(StatusCode::NOT_FOUND, "no such thing"),
    }
}

/// What the engine says about the task's container.
fn describe_container(fake: &Fake) -> Response {
    if fake.is_slow.load(Ordering::Relaxed) {
        return refuse(StatusCode::INTERNAL_SERVER_ERROR, "try again later");
    }
    // The container goes on running after a stop until all answers about its health are given.
    let is_stopped = fake.is_stopped.load(Ordering::Relaxed);
    if is_stopped && fake.health.lock().unwrap().is_empty() {
        let state = json!({"Status": "exited", "ExitCode": fake.exit_code});
        return Json(json!({"Id": "c1", "State": state})).into_response();
    }
    let health = fake.health.lock().unwrap().pop().unwrap_or_default();
    let state = json!({"Status": "running", "Running": true, "Pid": fake.pid,
        "StartedAt": "2026-11-22T10:04:45Z", "Health": {"Status": health}});
    let settings = json!({"Networks": {"bridge": {"IPAddress": "172.17.0.2"}}});
    Json(json!({"Id": "c1", "State": state, "HostConfig": {}, "NetworkSettings": settings}))
        .into_response()
}

/// Serves the fake engine on a socket in the returned folder.
fn serve(fake: Fake) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let listener = tokio::net::UnixListener::bind(folder.path().join("s")).unwrap();
    let app = Router::new().fallback(answer).with_state(fake);
    tokio::spawn(async move { axum::serve(listener, app).await });
    folder
}

/// A source that has no credentials. Its networks are `front` and `back`.
struct Source;

impl CredentialSource for Source {
    fn find(&self, _: ServiceId) -> BoxFuture<'_, Option<Credentials>> {
        Box::pin(async { None })
    }
}

impl NetworkSource for Source {
    fn find<'a>(&'a self, target: &'a str) -> BoxFuture<'a, Option<NetworkView>> {
        let all = [(NetworkId(1), "front"), (NetworkId(2), "back")];
        let found = all.into_iter().find(|(_, name)| *name == target);
        let view = found.map(|(id, name)| NetworkView {
            id,
            spec: NetworkSpec {
                name: name.to_owned(),
                ..NetworkSpec::default()
            },
            subnet: None,
            subnet6: None,
            share: None,
            created_at: Duration::ZERO,
        });
        Box::pin(async move { view })
    }

    fn taken(&self, _: NetworkId) -> BTreeSet<Ipv4Addr> {
        BTreeSet::new()
    }
}

const PATIENCE: EngineTimeouts = EngineTimeouts {
    greeting: Duration::from_millis(300),
    silence: Duration::from_millis(300),
    ping: Duration::from_millis(200),
    notice: Duration::from_millis(300),
    absence: Duration::from_millis(300),
    start: Duration::from_secs(2),
};

/// A runtime for the engine in this folder.
fn runtime(folder: &Path) -> (DockerRuntime, mpsc::Receiver<EngineNews>, EventReceiver) {
    runtime_with(folder, true, PATIENCE)
}

fn runtime_with(
    folder: &Path,
    is_expected: bool,
    timeouts: EngineTimeouts,
) -> (DockerRuntime, mpsc::Receiver<EngineNews>, EventReceiver) {
    let (events, receiver) = events();
    let settings = DockerSettings {
        socket: folder.join("s"),
        data_dir: folder.to_path_buf(),
        binary: Some("/bin/true".into()),
        is_expected,
        node: NodeId::from_bytes([3; 16]),
        credentials: Arc::new(Source),
        networks: Arc::new(Source),
        images: Arc::new(Source),
    };
    let (runtime, news) = DockerRuntime::with_timeouts(settings, events, timeouts).unwrap();
    (runtime, news, receiver)
}

/// A task with a memory limit and two networks.
const WEB: &str = r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"app"},
    "Resources":{"Limits":{"MemoryBytes":67108864}}, "Networks":[{"Target":"front"},{"Target":"back"}]}}"#;

/// Starts a task, and returns its first state after `Preparing`.
async fn becomes(fake: Fake) -> Change {
    let folder = serve(fake);
    let (runtime, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    runtime.start_assigned(launch_of(WEB));
    next_state(&mut receiver).await
}

/// The next state of a task, except `Preparing`.
async fn next_state(receiver: &mut EventReceiver) -> Change {
    let next = async {
        loop {
            match receiver.next().await.unwrap().change {
                Change::Preparing => {}
                change => return change,
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(20), next)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_limit_that_the_kernel_can_not_enforce_causes_a_warning() {
    let mut fake = Fake::default();
    let Change::Running(live) = becomes(fake.clone()).await else {
        panic!("it does not run");
    };
    assert_eq!(live.warnings, Vec::<String>::new());
    fake.info["MemoryLimit"] = false.into();
    let Change::Running(live) = becomes(fake).await else {
        panic!("it does not run");
    };
    let warning = live.warnings.concat();
    assert!(warning.contains("cgroup_enable=memory"), "{warning}");
}

#[tokio::test]
async fn a_hanging_engine_is_reported_as_down_until_it_answers() {
    let fake = Fake::default();
    let hangs = fake.hangs.clone();
    let folder = serve(fake);
    let (runtime, mut news, _receiver) = runtime(folder.path());
    assert!(first_news(&mut news).await.is_ok());
    let client = runtime.client();
    hangs.store(true, Ordering::Relaxed);
    let Some(EngineNews::Down { trouble }) = news.recv().await else {
        panic!("the engine is not reported as down");
    };
    assert!(trouble.contains("it does not answer"), "{trouble}");
    // The API must not say that there are no containers.
    client.hangs().await;
    assert_eq!(client.silence().unwrap().status, 503);
    hangs.store(false, Ordering::Relaxed);
    assert!(matches!(news.recv().await, Some(EngineNews::Up { .. })));
}

#[tokio::test]
async fn a_restarted_agent_does_not_report_a_stopped_task_as_failed() {
    let fake = Fake::default();
    let folder = serve(fake.clone());
    let launch = launch_of(r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"app"}}}"#);
    let (first, mut news, mut receiver) = runtime(folder.path());
    first_news(&mut news).await.unwrap();
    first.start_assigned(launch.clone());
    let end = async {
        loop {
            match receiver.next().await.unwrap().change {
                Change::Running(_) => first.stop(launch.task),
                change if change.is_final() => return change,
                _ => {}
            }
        }
    };
    let end = tokio::time::timeout(Duration::from_secs(20), end).await;
    assert_eq!(end.unwrap().state(), TaskState::Shutdown);
    drop(first);
    let owner = installation::load_or_create(folder.path()).unwrap();
    *fake.containers.lock().unwrap() = json!([{"Id": "c1", "Labels": labels::of(&launch, &owner)}]);
    let (_second, mut news, _receiver) = runtime(folder.path());
    let (_, adopted) = first_news(&mut news).await.unwrap();
    assert_eq!(adopted[0].change.state(), TaskState::Shutdown);
}

impl super::ImageSource for Source {
    fn fetch<'a>(
        &'a self,
        _: &'a super::EngineImages,
        _: &'a str,
        _: super::Order,
        _: &'a super::Progress,
    ) -> BoxFuture<'a, Result<bool, String>> {
        Box::pin(async { Ok(false) })
    }

    fn note_fetched<'a>(&'a self, _: &'a super::EngineImages, _: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}
