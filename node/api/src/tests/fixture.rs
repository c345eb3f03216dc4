//! A server on a socket with a sample view, a client, and a simple stand-in for the agent that carries out orders.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::http::{HeaderMap, Method, Request};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use shoal_membership::NodeId;
use shoal_net::{balancer::TrafficCounters, virtual_addresses::VirtualAddresses};
use shoal_runtime::{BoxFuture, LogOptions, docker::EngineClient};
use shoal_scheduler::{
    order::{Order, OrderError, Receipt, WriteConcern},
    task::ServiceId,
    view::ClusterView,
};
use shoal_storage::{Estimate, FoundVolume};
use tokio::{
    net::UnixStream,
    sync::{mpsc, watch},
    task::JoinHandle,
};
use tokio_util::sync::CancellationToken;

use super::{
    super::{
        AgentInfo, EnterRequest, Handle, History, LeaveRequest, LogEvent, LogTarget, NodeState,
        OrderRequest, Question, Reach, Server, Socket, StandingToken,
    },
    obedient::obey,
    played_logs::PlayedLogs,
    sample::{node_id, sample_view},
};
use crate::backend::{site_tasks::SiteTasks, volume_source::VolumeSource};

/// The tasks of all services. None of them listens on port 3000, where it should answer its websites.
struct NoListener;

impl SiteTasks for NoListener {
    fn unanswered_port(&self, _: ServiceId) -> BoxFuture<'_, Option<u16>> {
        Box::pin(async { Some(3_000) })
    }
}

/// No machine tells its volumes.
struct NoVolumes;

impl VolumeSource for NoVolumes {
    fn run(
        &self,
        _: NodeId,
        _: shoal_api_types::jobs::Job,
    ) -> BoxFuture<'_, Result<serde_json::Value, String>> {
        Box::pin(async { Err("no machine answers".to_owned()) })
    }

    fn list_on(&self, _: NodeId, _: Vec<String>) -> BoxFuture<'_, Option<Vec<FoundVolume>>> {
        Box::pin(async { None })
    }

    fn estimate(
        &self,
        _: NodeId,
        _: NodeId,
        _: Vec<String>,
    ) -> BoxFuture<'_, Result<Estimate, String>> {
        Box::pin(async { Ok(Estimate::default()) })
    }
}

/// The requests to create or join a cluster: whether with a token, and the address to advertise.
pub(super) type Entered = Arc<Mutex<Vec<(bool, Option<String>)>>>;
pub(super) type Ordered = Arc<Mutex<Vec<(Order, WriteConcern)>>>;
pub(super) type Outcome = Result<Receipt, OrderError>;

pub(super) struct Fixture {
    _folder: tempfile::TempDir,
    pub(super) path: PathBuf,
    pub(super) view: Arc<watch::Sender<Arc<ClusterView>>>,
    pub(super) ordered: Ordered,
    pub(super) logs: mpsc::UnboundedReceiver<(LogTarget, LogOptions, mpsc::Sender<LogEvent>)>,
    pub(super) stop: CancellationToken,
    pub(super) server: JoinHandle<()>,
    handle: Handle,
    pub(super) state: Arc<watch::Sender<NodeState>>,
    pub(super) reach: watch::Sender<Reach>,
    pub(super) entered: Entered,
    pub(super) socket: Socket,
}

pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

impl Reply {
    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).expect("the answer is JSON")
    }

    pub(super) fn message(&self) -> String {
        self.json()["message"]
            .as_str()
            .expect("an error has a message")
            .to_owned()
    }
}

impl Fixture {
    /// A server whose agent carries out all orders.
    pub(super) fn new() -> Self {
        Self::with_agent(|_| None)
    }

    /// A server whose agent answers orders with `answer`. If that returns None, the agent carries out the order.
    pub(super) fn with_agent(
        answer: impl FnMut(&Order) -> Option<Outcome> + Send + 'static,
    ) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("s");
        let (view, seen) = watch::channel(Arc::new(sample_view()));
        let (orders, requests) = mpsc::channel(8);
        let (questions, asked_questions) = mpsc::channel(8);
        let (openings, logs) = mpsc::unbounded_channel();
        let view = Arc::new(view);
        let ordered = Ordered::default();
        tokio::spawn(carry_out(requests, view.clone(), ordered.clone(), answer));
        tokio::spawn(answer_questions(asked_questions));
        let (leaving, leave_requests) = mpsc::channel(8);
        tokio::spawn(answer_leave_requests(leave_requests));
        let (entering, enter_requests) = mpsc::channel(1);
        let state = Arc::new(watch::Sender::new(NodeState::Active));
        let entered = Arc::default();
        tokio::spawn(answer_enter_requests(
            enter_requests,
            state.clone(),
            Arc::clone(&view),
            Arc::clone(&entered),
        ));
        let reach = watch::Sender::default();
        let handle = Handle {
            person: None,
            desk: Default::default(),
            reach: reach.subscribe(),
            is_initialised: Arc::default(),
            virtual_addresses: VirtualAddresses::default(),
            traffic: TrafficCounters::of(2_048),
            site_tasks: Arc::new(NoListener),
            volumes: Arc::new(NoVolumes),
            others: Arc::new(super::alone::Alone),
            opened: watch::Sender::default().subscribe(),
            history: History::new(),
            monitor: crate::monitor::Monitor::new(
                folder.path(),
                EngineClient::default(),
                Default::default(),
            ),
            feed: Default::default(),
            new_link: None,
            view: seen,
            orders,
            logs: Arc::new(PlayedLogs(openings)),
            credentials: Arc::default(),
            engine: EngineClient::default(),
            questions,
            leaving,
            entering,
            state: state.subscribe(),
            standing: StandingToken::of(folder.path()),
            agent: Arc::new(AgentInfo::of_this_machine(
                "host1".into(),
                "/data".into(),
                ([10, 0, 0, 1], 7900).into(),
            )),
        };
        let stop = CancellationToken::new();
        let socket = Socket::take(path.clone(), &Default::default()).unwrap();
        let server = Server::on(&socket).unwrap();
        let server =
            tokio::spawn(server.run(handle.clone(), stop.clone(), CancellationToken::new()));
        Self {
            _folder: folder,
            path,
            view,
            ordered,
            logs,
            stop,
            server,
            handle,
            state,
            reach,
            entered,
            socket,
        }
    }

    pub(super) async fn get(&self, path: &str) -> Reply {
        self.send(Method::GET, path, &[], "").await
    }

    pub(super) async fn post(&self, path: &str, body: &str) -> Reply {
        self.send(Method::POST, path, &[], body).await
    }

    pub(super) async fn delete(&self, path: &str) -> Reply {
        self.send(Method::DELETE, path, &[], "").await
    }

    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Reply {
        let response = self.open(method, path, headers, body).await;
        let (parts, body) = response.into_parts();
        Reply {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body: body.collect().await.unwrap().to_bytes(),
        }
    }

    pub(super) async fn open(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> axum::http::Response<hyper::body::Incoming> {
        let stream = UnixStream::connect(&self.path).await.unwrap();
        let (mut client, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .unwrap();
        tokio::spawn(connection);
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("Host", "docker");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let body = Full::new(Bytes::copy_from_slice(body.as_bytes()));
        client
            .send_request(request.body(body).unwrap())
            .await
            .unwrap()
    }

    pub(super) fn handle(&self) -> Handle {
        self.handle.clone()
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut ClusterView)) {
        self.view.send_modify(|view| change(Arc::make_mut(view)));
    }
}

async fn answer_questions(mut asked_questions: mpsc::Receiver<Question>) {
    while let Some(question) = asked_questions.recv().await {
        let (reply, answer) = match question {
            Question::Why {
                service,
                slot,
                reply,
            } => {
                let slot = slot.map(|slot| slot.to_string());
                (reply, json!({ "Service": service, "Slot": slot }))
            }
            Question::Volumes { reply } => {
                let node = node_id(1).to_string();
                (
                    reply,
                    json!([
                        { "Name": "data", "NodeID": node, "IsLeft": true },
                        { "Name": "db-{{.Task.Slot}}", "NodeID": node, "IsLeft": false,
                          "Service": "app_db", "Slot": "1" },
                        { "Name": "cache-{{.Service.ID}}", "NodeID": node, "IsLeft": false,
                          "Service": "app_db", "Slot": "1" },
                        { "Name": "v0", "NodeID": node, "IsLeft": false, "Service": "app_web", "Slot": "1" },
                        { "Name": "v1", "NodeID": node, "IsLeft": false, "Service": "app_web", "Slot": "1" },
                        { "Name": "old-{{ .Task.Slot }}", "NodeID": node, "IsLeft": true,
                          "Service": "app_old", "Slot": "2" },
                        { "Name": "far", "NodeID": node_id(2).to_string(), "Node": "host2", "IsLeft": false,
                          "Service": "app_db", "Slot": "2" },
                    ]),
                )
            }
            Question::Drain { reply, .. } => (reply, json!(["app_db.1 stops in 2 minutes"])),
            // New services are refused.
            Question::DryRun { orders, reply } => {
                let is_new = |order: &Order| matches!(order, Order::CreateService { .. });
                let refused = orders.iter().position(is_new);
                let outcome = refused.map(|number| (number, OrderError::NoPortLeft(80)));
                let warnings = vec!["one machine only".to_owned()];
                let _ = reply.send(outcome.map_or(Ok(warnings), Err));
                continue;
            }
            Question::Forecast { reply, .. } => (reply, json!({ "Steps": [] })),
            Question::NodeForecast { reply, .. } => (reply, json!({ "Steps": [] })),
            Question::Author { .. } | Question::RegistrySize { .. } | Question::Journal { .. } => {
                continue;
            }
            Question::Voters { .. } | Question::Data { .. } | Question::Orders { .. } => return,
        };
        let _ = reply.send(Ok(answer));
    }
}

/// Answers requests to create or join a cluster. Refuses only tokens without addresses. The view shows a new address a
/// moment after the answer.
async fn answer_enter_requests(
    mut enter_requests: mpsc::Receiver<EnterRequest>,
    state: Arc<watch::Sender<NodeState>>,
    view: Arc<watch::Sender<Arc<ClusterView>>>,
    entered: Entered,
) {
    while let Some(EnterRequest {
        token,
        advertise,
        availability: _,
        reply,
    }) = enter_requests.recv().await
    {
        let address = advertise.as_ref().and_then(|one| one.now(7900));
        entered
            .lock()
            .unwrap()
            .push((token.is_some(), advertise.map(|one| one.to_string())));
        let outcome = match token {
            Some(token) if token.addresses.is_empty() => Err("nobody answers".to_owned()),
            _ => {
                state.send_replace(NodeState::Active);
                Ok(())
            }
        };
        let _ = reply.send(outcome);
        if let Some(address) = address {
            tokio::time::sleep(Duration::from_millis(20)).await;
            view.send_modify(|view| {
                let own = view.this_node;
                let own = Arc::make_mut(view).nodes.get_mut(&own);
                own.expect("this node").addresses = vec![address];
            });
        }
    }
}

/// Answers requests to leave the cluster. Refuses those without force.
async fn answer_leave_requests(mut leave_requests: mpsc::Receiver<LeaveRequest>) {
    while let Some(LeaveRequest { force, reply }) = leave_requests.recv().await {
        let _ = reply.send(force.then_some(()).ok_or("not without force".to_owned()));
    }
}

async fn carry_out(
    mut requests: mpsc::Receiver<OrderRequest>,
    view: Arc<watch::Sender<Arc<ClusterView>>>,
    ordered: Ordered,
    mut answer: impl FnMut(&Order) -> Option<Outcome>,
) {
    while let Some(request) = requests.recv().await {
        let outcome = answer(&request.order).unwrap_or_else(|| {
            let mut id = String::new();
            view.send_modify(|view| id = obey(Arc::make_mut(view), &request.order));
            Ok(Receipt {
                id,
                holders: 2,
                warnings: Vec::new(),
            })
        });
        ordered
            .lock()
            .unwrap()
            .push((request.order, request.concern.unwrap_or_default()));
        let _ = request.reply.send(outcome);
    }
}

/// Percent-encodes filters as docker does.
pub(super) fn filters(value: Value) -> String {
    let encode = |byte: u8| match byte {
        b'a'..=b'z' | b'0'..=b'9' => char::from(byte).to_string(),
        other => format!("%{other:02X}"),
    };
    format!(
        "filters={}",
        value.to_string().bytes().map(encode).collect::<String>()
    )
}
