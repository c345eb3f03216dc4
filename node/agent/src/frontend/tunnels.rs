//! Connects the API of this node to that of another one, for requests about the containers there.
//!
//! Only managers may have a tunnel. They can run any task on any machine anyway, unless the cluster is locked. Then the API
//! knows that a request comes from a tunnel, and asks for a person's pass.

use std::{future::pending, path::PathBuf, sync::Arc, time::Duration};

use shoal_api::{AgentHandle, Connection, Entrance, OtherNodes, router_at, serve_stream};
use shoal_membership::NodeId;
use shoal_net::{IncomingStream, RecvStream, SendStream, StreamHeader};
use shoal_runtime::BoxFuture;
use shoal_scheduler::view::harmless;
use shoal_storage::{
    calls,
    calls::Calls,
    images::{ImageServer, Resolved},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    sync::Semaphore,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

/// The header of a tunnel. The answer is `Ok`, or the reason for a refusal. The bytes of an HTTP connection follow.
const TUNNEL: u8 = 10;
/// The time limits of the attempts to open a tunnel.
const ATTEMPT_TIMES: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(20)];

/// Opens and serves tunnels.
#[derive(Clone)]
pub(crate) struct Tunnels {
    pub(crate) calls: Calls,
    pub(crate) images: ImageServer,
    /// The socket of this node's API.
    pub(crate) api: PathBuf,
    /// Counts the tunnels that this node serves.
    pub(crate) places: Arc<Semaphore>,
    pub(crate) stop: CancellationToken,
}

impl Tunnels {
    /// Tunnels end at the API's socket, and must leave room there for the users of this machine.
    pub(crate) fn places() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(192))
    }

    async fn open(&self, node: NodeId) -> Result<Box<dyn Connection>, String> {
        let opened = self.calls.open(node, StreamHeader(vec![TUNNEL])).await;
        let (send, mut recv) = opened.map_err(|error| error.to_string())?;
        let answer: Result<(), String> = calls::receive_json(&mut recv)
            .await
            .map_err(|_| "it has not answered, or its version of Shoal is too old")?;
        answer.map_err(|reason| harmless(&reason.chars().take(200).collect::<String>()))?;
        Ok(Box::new(tokio::io::join(recv, send)))
    }

    /// Serves a tunnel. Gives any other stream back.
    pub(crate) fn serve(
        &self,
        handle: &AgentHandle,
        stream: IncomingStream,
    ) -> Option<IncomingStream> {
        if stream.header.0.first() != Some(&TUNNEL) {
            return Some(stream);
        }
        let IncomingStream {
            from,
            mut send,
            recv,
            ..
        } = stream;
        let (permit, is_manager, api) = (
            self.places.clone().try_acquire_owned().ok(),
            self.calls.is_manager(from),
            self.api.clone(),
        );
        let mut view = self.calls.view.clone();
        let is_locked = view.borrow().people.grants.is_locked();
        let guarded = is_locked.then(|| (handle.clone(), self.stop.clone()));
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let connected = match (is_manager, &permit, guarded) {
                (false, ..) => {
                    Err("only managers can reach the containers of other machines".to_owned())
                }
                (_, None, _) => Err("it serves too many requests of other nodes".to_owned()),
                (.., Some((handle, stop))) => serve_guarded(handle, stop),
                _ => UnixStream::connect(api)
                    .await
                    .map_err(|error| format!("its API does not answer: {error}")),
            };
            if calls::send_json(&mut send, &connected.as_ref().map(drop))
                .await
                .is_ok()
                && let Ok(api) = connected
            {
                let demoted = view.wait_for(|view| {
                    view.people.grants.is_locked() != is_locked
                        || view.nodes.get(&from).is_none_or(|node| node.is_demoted)
                });
                tokio::select! {
                    () = carry(api, send, recv) => {}
                    _ = demoted => {}
                }
            }
        }));
        None
    }
}

/// Connects to an API that takes its client for another node of a locked cluster.
fn serve_guarded(handle: AgentHandle, stop: CancellationToken) -> Result<UnixStream, String> {
    let (ours, theirs) = UnixStream::pair().map_err(|error| error.to_string())?;
    tokio::spawn(serve_stream(
        theirs,
        router_at(Entrance::LockedTunnel, handle, stop),
    ));
    Ok(ours)
}

/// Copies bytes until the API has sent all, or the other node has gone.
async fn carry(api: UnixStream, send: SendStream, mut recv: RecvStream) {
    let (from_api, mut to_api) = api.into_split();
    let requests = async {
        let mut buffer = vec![0; 32 << 10];
        loop {
            let Ok(length) = AsyncReadExt::read(&mut recv, &mut buffer).await else {
                return;
            };
            // The API may refuse an upload before it has read it. Its answer still has to arrive.
            if length == 0 || to_api.write_all(&buffer[..length]).await.is_err() {
                let _ = to_api.shutdown().await;
                return pending().await;
            }
        }
    };
    tokio::select! {
        () = requests => {}
        _ = calls::pour(from_api, send) => {}
    }
}

impl OtherNodes for Tunnels {
    fn connect(&self, node: NodeId) -> BoxFuture<'_, Result<Box<dyn Connection>, String>> {
        Box::pin(async move {
            // The first stream may be on a connection that has just died.
            for limit in ATTEMPT_TIMES {
                if let Ok(result) = timeout(limit, self.open(node)).await {
                    return result;
                }
            }
            Err("it does not answer".to_owned())
        })
    }

    fn image_volumes<'a>(
        &'a self,
        name: &'a str,
        namespace: Option<&'a str>,
    ) -> BoxFuture<'a, Option<Vec<String>>> {
        Box::pin(self.images.volumes_of(name, namespace))
    }

    fn resolve_image<'a>(
        &'a self,
        name: &'a str,
        namespace: Option<&'a str>,
    ) -> BoxFuture<'a, Option<Resolved>> {
        Box::pin(self.images.resolve(name, namespace))
    }
}
