//! Copies volumes to other nodes when their slots move, and tells the sizes of volumes.
//!
//! rsync does the copying. The agents only carry its bytes, over the cluster's own connections. This module decides
//! nothing: the peer says what to copy, and when the tasks stop (`scheduler/src/peer/running/moves.rs`).
//!
//! The receiver collects the files in a volume with a temporary name, so no task can start with a partial copy. Only
//! an exact copy gets the real name. A move never replaces data, except for a copy that an earlier move has left.

mod carrier;
mod files;
mod receiving;
mod rsync;
mod sending;
mod serving;
mod survey;
mod wire;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

pub use carrier::dispatch;
use shoal_membership::NodeId;
use shoal_net::{Endpoint, RecvStream, SendStream, StreamHeader};
use shoal_scheduler::{
    peer::{Input, Ticket, VolumeCopy},
    view::ClusterView,
    volume::{CopyFailure, CopyNews, MovedVolume},
};
pub(crate) use survey::{Estimate, FoundVolume};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, mpsc, watch},
};
use tokio_util::sync::CancellationToken;

use self::{sending::Copied, serving::Turns, wire::Request};
use crate::runtime::docker::{CopyMark, EngineClient, EngineRefusal};

/// The maximum number of requests of other nodes that are served at a time.
const SERVED_MAX: usize = 16;

/// Copies volumes between this node and others. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Mover(Arc<Shared>);

struct Shared {
    engine: EngineClient,
    endpoint: Endpoint,
    view: watch::Receiver<Arc<ClusterView>>,
    threads: Handle,
    /// Cancelled when the agent stops.
    stop: CancellationToken,
    /// The copies that are under way.
    copies: Mutex<BTreeMap<Ticket, CancellationToken>>,
    /// What the last copy has left on the other node, for the copy that follows it.
    copied: Mutex<Option<Copied>>,
    served: Arc<Semaphore>,
    turns: Turns,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Mover {
    /// Must be called within the Tokio runtime that is to do the work.
    pub(crate) fn new(
        engine: EngineClient,
        endpoint: Endpoint,
        view: watch::Receiver<Arc<ClusterView>>,
        stop: CancellationToken,
    ) -> Self {
        Self(Arc::new(Shared {
            engine,
            endpoint,
            view,
            threads: Handle::current(),
            stop,
            copies: Mutex::default(),
            copied: Mutex::default(),
            served: Arc::new(Semaphore::new(SERVED_MAX)),
            turns: Turns::default(),
        }))
    }

    /// Starts a copy. `inputs` gets the news about it.
    pub(crate) fn copy(&self, copy: VolumeCopy, inputs: mpsc::Sender<Input>) {
        let (shared, ticket) = (self.0.clone(), copy.ticket);
        let cancelled = shared.stop.child_token();
        locked(&shared.copies).insert(ticket, cancelled.clone());
        let work = async move {
            let tell_progress = |bytes_done, bytes| {
                let news = CopyNews::Progress { bytes_done, bytes };
                // If the queue is full, the next report counts.
                let _ = inputs.try_send(Input::Copy { ticket, news });
            };
            let news = match sending::copy(&shared, &copy, &tell_progress).await {
                Ok(()) => CopyNews::Done,
                Err(failure) => CopyNews::Failed(failure),
            };
            locked(&shared.copies).remove(&ticket);
            // This fails if the agent is stopping.
            let _ = inputs.send(Input::Copy { ticket, news }).await;
        };
        self.0
            .threads
            .spawn(cancelled.run_until_cancelled_owned(work));
    }

    /// Ends a copy, if it is still under way.
    pub(crate) fn cancel(&self, ticket: Ticket) {
        if let Some(copy) = locked(&self.0.copies).remove(&ticket) {
            copy.cancel();
        }
    }

    /// Marks volumes as outdated copies.
    pub(crate) fn mark_outdated(&self, volumes: Vec<MovedVolume>) {
        let engine = self.0.engine.clone();
        self.0.threads.spawn(async move {
            for volume in volumes {
                let mark = CopyMark {
                    service: volume.service,
                    first_used_at: volume.first_used_at,
                    sent_by: None,
                };
                let marked = match engine.volume(&volume.name).await {
                    Ok(Some(found)) => files::blocking(move || mark.put(&found.data)).await.map_err(|error| error.to_string()),
                    Ok(None) => Ok(()),
                    Err(refusal) => Err(refusal.message),
                };
                if let Err(error) = marked {
                    tracing::warn!(volume = %volume.name, %error, "can't mark a volume as an outdated copy: remove it before its data moves back to this node");
                }
            }
        });
    }

    /// Serves a stream of another node if it is about volumes. Gives any other stream back.
    pub(crate) fn serve(
        &self,
        from: NodeId,
        header: &StreamHeader,
        send: SendStream,
        recv: RecvStream,
    ) -> Option<(SendStream, RecvStream)> {
        if !wire::is_about_volumes(header) {
            return Some((send, recv));
        }
        let (shared, request) = (self.0.clone(), Request::of(header));
        let permit = shared.served.clone().try_acquire_owned();
        let work = async move {
            let me = shared.own_name();
            let request = match (request, &permit) {
                (None, _) => Err(CopyFailure::lasting(format!(
                    "{me} does not know the request: upgrade Shoal there"
                ))),
                (_, Err(_)) => Err(CopyFailure::interruption(format!(
                    "{me} is busy with other volumes"
                ))),
                (Some(request), Ok(_)) => shared.check_sender(from).map(|()| request),
            };
            serving::serve(&shared, from, request, send, recv).await;
        };
        self.0
            .threads
            .spawn(self.0.stop.clone().run_until_cancelled_owned(work));
        None
    }
}

impl Shared {
    fn me(&self) -> NodeId {
        self.view.borrow().this_node
    }

    fn name_of(&self, node: NodeId) -> String {
        let view = self.view.borrow();
        view.nodes
            .get(&node)
            .map_or_else(|| node.to_string(), |known| known.hostname.clone())
    }

    fn own_name(&self) -> String {
        self.name_of(self.me())
    }

    /// Only managers may send requests. They can start any task on this machine anyway.
    fn check_sender(&self, from: NodeId) -> Result<(), CopyFailure> {
        let is_manager = self
            .view
            .borrow()
            .nodes
            .get(&from)
            .is_some_and(|node| !node.is_demoted);
        match is_manager {
            true => Ok(()),
            false => Err(CopyFailure::lasting(format!(
                "{} takes volumes only from managers",
                self.own_name()
            ))),
        }
    }

    /// A failure because of this machine's engine.
    fn engine_failure(&self, refusal: EngineRefusal) -> CopyFailure {
        CopyFailure {
            reason: format!("on {}: {}", self.own_name(), refusal.message),
            is_interruption: refusal.status == 503,
        }
    }

    /// A failure because this machine can't read or write the files of a volume.
    fn file_failure(&self, volume: &str, error: &std::io::Error) -> CopyFailure {
        let me = self.own_name();
        CopyFailure::lasting(format!(
            "{me} can't access the files of volume {volume}: {error}"
        ))
    }
}
