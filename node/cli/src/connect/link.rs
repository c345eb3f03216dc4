//! The way to one node's API: by the cluster's port, through SSH, or by the agent's socket on this machine.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use axum::body::Body;
use hyper::{Request, Response, body::Incoming, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::Value;
use shoal_api_types::{
    objects::{FloatingAddress, Me, Node},
    signing::{Login, PERSON_HEADER, Proof},
};
use shoal_host::entropy;
use shoal_membership::{NodeId, SecretKey};
use shoal_net::person::{self, PersonConnection};
use shoal_options::socket_address::DEFAULT_SOCKET;
use shoal_scheduler::access::{Grant, Purpose};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::UnixStream,
    process::{Child, Command},
    sync::Mutex,
    time::{sleep, timeout},
};

use super::{
    ConnectArgs, config_folder,
    keys::{self, OwnKey},
    known_nodes::KnownNodes,
};
use crate::session::Session;

const CLUSTER_PORT: u16 = 7900;
/// Timeout for a node's answer to the question who the user is.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);
const ANSWER_BYTES_MAX: usize = 4 << 20;

enum Way {
    Socket(PathBuf),
    Port {
        addresses: Vec<SocketAddr>,
        /// The node that must answer. `None`: any, at the first connection.
        node: std::sync::Mutex<Option<NodeId>>,
        connection: Mutex<Option<PersonConnection>>,
    },
}

/// A node at which the user has logged in.
pub(super) struct Link {
    way: Way,
    /// Forwards the node's socket, and ends when it is dropped.
    _ssh: Option<Child>,
    /// The nodes that may answer in place of the known one, because a floating address can move to them.
    standby: Vec<NodeId>,
    login: Login,
    pub(super) key: OwnKey,
    pub(super) grant: Grant,
    /// The node's answer to `/shoal/v1/me`.
    pub(super) about: Me,
}

impl Link {
    /// Tries the user's keys until the node knows one. Errors are for users. `folder` is for temporary files.
    pub(super) async fn open(
        session: &mut Session,
        args: &ConnectArgs,
        folder: &Path,
    ) -> Result<Self, String> {
        let (name, host) = args.target.split_once('@').unwrap_or((&args.target, ""));
        if name.parse::<IpAddr>().is_ok() {
            return Err(format!("your name is missing: shoal connect NAME@{name}"));
        }
        let keys = keys::find(args.key.as_deref(), folder).await?;
        let known = || config_folder().map(|folder| KnownNodes(folder.join("known_nodes")));
        let (way, ssh) = match host.strip_prefix("ssh://") {
            Some(remote) => through_ssh(remote, folder.join("ssh.sock")).await?,
            None if host.is_empty() => (
                Way::Socket(session.client.address().path().to_owned()),
                None,
            ),
            None => {
                let node = args.node.or(known()?.at(host)).into();
                (
                    Way::Port {
                        addresses: resolve(host).await?,
                        node,
                        connection: Mutex::default(),
                    },
                    None,
                )
            }
        };
        let login = Login {
            name: name.to_owned(),
            namespace: args.namespace.clone(),
            ..Login::default()
        };
        let is_free = args.node.is_none() && matches!(way, Way::Port { .. });
        let mut link = Self {
            way,
            standby: if is_free {
                known()?.standby(host)
            } else {
                Vec::new()
            },
            _ssh: ssh,
            login,
            key: keys[0].clone(),
            grant: Grant::default(),
            about: Me::default(),
        };
        let mut failure = String::new();
        for key in &keys {
            (link.key, link.login.key) = (key.clone(), key.public.clone());
            match link.ask_who().await {
                Ok(()) => {
                    link.remember_node(host, known, session)?;
                    if let Ok(Some(standby)) =
                        timeout(ANSWER_TIME_MAX, link.ask_for_standby()).await
                    {
                        known()?.remember_standby(host, &standby)?;
                        link.standby = if is_free { standby } else { Vec::new() };
                    }
                    return Ok(link);
                }
                Err(why) => failure = why,
            }
        }
        let tried = Vec::from_iter(keys.iter().map(|key| key.public.fingerprint())).join(", ");
        Err(format!(
            "can't connect as {}: {failure}. The keys that were tried: {tried}",
            args.target
        ))
    }

    fn remember_node(
        &self,
        host: &str,
        known: impl Fn() -> Result<KnownNodes, String>,
        session: &mut Session,
    ) -> Result<(), String> {
        let Way::Port { node, .. } = &self.way else {
            return Ok(());
        };
        let (known, node) = (known()?, node.lock().ok().and_then(|node| *node));
        if let Some(node) = node.filter(|node| known.at(host) != Some(*node)) {
            known.remember(host, node)?;
            let words = format!(
                "First connection to {host}. Its id is {node}, which `shoal node ls` shows to an admin."
            );
            session
                .out
                .note(&words)
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> Option<T> {
        let answer = self
            .send(
                Request::get(path)
                    .header(header::HOST, "shoal")
                    .body(Body::empty())
                    .ok()?,
            )
            .await
            .ok()?;
        serde_json::from_slice(
            &axum::body::to_bytes(Body::new(answer.into_body()), ANSWER_BYTES_MAX)
                .await
                .ok()?,
        )
        .ok()
    }

    /// A router may forward the user's address to a floating one. So that counts for any address but the node's own.
    async fn ask_for_standby(&self) -> Option<Vec<NodeId>> {
        let Way::Port { addresses, .. } = &self.way else {
            return None;
        };
        let mut floating: Vec<FloatingAddress> = self.get("/shoal/v1/addresses").await?;
        floating.retain(|one| {
            one.holders.contains(&self.about.node)
                || addresses
                    .iter()
                    .any(|own| own.ip().to_string() == one.address)
        });
        if floating.is_empty()
            || addresses
                .iter()
                .any(|own| Some(own.ip()) == self.about.address)
        {
            return Some(Vec::new());
        }
        let able = self
            .get::<Vec<Node>>("/nodes")
            .await?
            .into_iter()
            .filter(|node| {
                node.spec.role == "manager"
                    || floating
                        .iter()
                        .flat_map(|one| one.holders.iter().chain(&one.standby))
                        .any(|name| *name == node.description.hostname)
            });
        Some(able.filter_map(|node| node.id.parse().ok()).collect())
    }

    async fn ask_who(&mut self) -> Result<(), String> {
        let request = Request::get("/shoal/v1/me")
            .header(header::HOST, "shoal")
            .body(Body::empty());
        let answer = self
            .send(request.map_err(|error| error.to_string())?)
            .await?;
        let is_fine = answer.status().is_success();
        let bytes = timeout(
            ANSWER_TIME_MAX,
            axum::body::to_bytes(Body::new(answer.into_body()), ANSWER_BYTES_MAX),
        )
        .await;
        let body: Value = bytes
            .ok()
            .and_then(|bytes| serde_json::from_slice(&bytes.ok()?).ok())
            .unwrap_or_default();
        let about = Me::deserialize(&body).unwrap_or_default();
        let grant = about.grant.clone();
        let is_own = |grant: &Grant| {
            is_fine
                && grant.key == self.login.key
                && grant.name == self.login.name
                && grant.validate().is_ok()
        };
        match (
            grant.filter(is_own),
            body["message"].as_str().unwrap_or_default(),
        ) {
            (Some(grant), _) => {
                // The node may not move the user into another namespace later.
                self.login.namespace = Some(grant.namespace.clone());
                (self.grant, self.about) = (grant, about);
                Ok(())
            }
            (None, "" | "page not found") => Err(
                "the machine's version of Shoal is too old for `shoal connect`: upgrade it"
                    .to_owned(),
            ),
            (None, message) => Err(message.to_owned()),
        }
    }

    /// Says who the user is.
    pub(super) fn greeting(&self) -> String {
        let place = self.grant.namespace().map_or_else(
            || "the whole cluster".to_owned(),
            |name| format!("the namespace {name}"),
        );
        format!(
            "Connected to {} as {}, {} of {place}.",
            self.about.node, self.grant.name, self.grant.role
        )
    }

    /// Sends a request on a new stream. If the connection has ended, logs in again first.
    pub(super) async fn send(
        &self,
        mut request: Request<Body>,
    ) -> Result<Response<Incoming>, String> {
        match &self.way {
            Way::Socket(path) => {
                let login = serde_json::to_vec(&self.login)
                    .ok()
                    .and_then(|login| login.try_into().ok());
                request.headers_mut().insert(
                    PERSON_HEADER,
                    login.ok_or("the name has characters that are not allowed")?,
                );
                let stream = UnixStream::connect(path).await;
                exchange(
                    stream.map_err(|error| {
                        format!("can't reach the agent at {}: {error}", path.display())
                    })?,
                    request,
                )
                .await
            }
            Way::Port {
                addresses,
                node,
                connection,
            } => {
                let mut current = connection.lock().await;
                let (send, recv) = loop {
                    let is_new = current.is_none();
                    let connection = match current.take() {
                        Some(connection) => connection,
                        None => self.log_in(addresses, node).await?,
                    };
                    match connection.open().await {
                        Some(stream) => {
                            *current = Some(connection);
                            break stream;
                        }
                        None if is_new => {
                            return Err("the machine has closed the connection".to_owned());
                        }
                        None => {}
                    }
                };
                drop(current);
                exchange(tokio::io::join(recv, send), request).await
            }
        }
    }

    async fn log_in(
        &self,
        addresses: &[SocketAddr],
        node: &std::sync::Mutex<Option<NodeId>>,
    ) -> Result<PersonConnection, String> {
        let secret = SecretKey::from_seed(&entropy::bytes().map_err(|error| error.to_string())?);
        let dials = addresses
            .iter()
            .map(|address| Box::pin(person::dial(*address, secret.clone())));
        let dialled = futures_util::future::select_ok(dials).await;
        let (dialled, _) =
            dialled.map_err(|why| format!("{why}; check that the machine's UDP port is open"))?;
        let wanted = *node
            .lock()
            .map_err(|error| error.to_string())?
            .get_or_insert(dialled.node);
        if wanted != dialled.node && !self.standby.contains(&dialled.node) {
            return Err(format!(
                "the machine there has the id {0}, not {wanted}. If an admin confirms that it was replaced, connect with --node {0}",
                dialled.node
            ));
        }
        let signature = self.key.sign(Purpose::Login, &dialled.exporter).await?;
        let proof = Proof {
            login: self.login.clone(),
            signature,
            ..Proof::default()
        };
        let hello = serde_json::to_vec(&proof).map_err(|error| error.to_string())?;
        dialled
            .log_in(hello)
            .await
            .map_err(|why| format!("the machine refuses: {why}"))
    }

    /// Ends the connection to the cluster's port.
    pub(super) async fn close(&self) {
        if let Way::Port { connection, .. } = &self.way
            && let Some(connection) = connection.lock().await.take()
        {
            connection.close();
            // QUIC needs a moment to send its last packet.
            sleep(Duration::from_millis(10)).await;
        }
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Body>,
) -> Result<Response<Incoming>, String> {
    let lost = |error| format!("the connection to the machine was lost ({error})");
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(lost)?;
    tokio::spawn(connection.with_upgrades());
    sender.send_request(request).await.map_err(lost)
}

async fn resolve(host: &str) -> Result<Vec<SocketAddr>, String> {
    if let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, CLUSTER_PORT)]);
    }
    let with_port = if host.contains(':') {
        host.to_owned()
    } else {
        format!("{host}:{CLUSTER_PORT}")
    };
    let found = tokio::net::lookup_host(with_port)
        .await
        .map_err(|error| format!("can't find {host}: {error}"))?;
    Some(Vec::from_iter(found))
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{host} has no address"))
}

/// Lets SSH forward the agent's socket to `local`.
async fn through_ssh(remote: &str, local: PathBuf) -> Result<(Way, Option<Child>), String> {
    let usual = DEFAULT_SOCKET.trim_start_matches("unix://");
    let (host, socket) = remote
        .find('/')
        .map_or((remote, usual), |slash| remote.split_at(slash));
    let mut command = Command::new("ssh");
    command.args([
        "-N",
        "-o",
        "ExitOnForwardFailure=yes",
        "-o",
        "ServerAliveInterval=15",
        "-o",
        "ControlPath=none",
        "-L",
    ]);
    command
        .arg(format!("{}:{socket}", local.display()))
        .arg(format!("ssh://{host}"));
    // ssh stays in this process group, so that it can ask for a password. As a result, Ctrl-C also ends ssh.
    let mut ssh = command
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| format!("can't run ssh: {error}"))?;
    while !local.exists() {
        if !matches!(ssh.try_wait(), Ok(None)) {
            return Err(format!("ssh can't connect to {host}"));
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok((Way::Socket(local), Some(ssh)))
}
