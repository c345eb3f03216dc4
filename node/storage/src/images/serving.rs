//! Answers the requests of other nodes about this machine's images.

use std::{
    fs::File,
    io::{self, Read, Seek},
    sync::Arc,
    time::{Duration, SystemTime},
};

use shoal_host::in_use::InUse;
use shoal_membership::NodeId;
use shoal_net::{IncomingStream, SendStream};
use shoal_runtime::docker::{EngineClient, EngineImages, LocalImage};
use shoal_scheduler::spec::check_image;
use tokio::{
    io::AsyncWriteExt,
    sync::{Mutex, Semaphore},
    task::spawn_blocking,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{
    ImageFetcher,
    cache::Cache,
    origins::Origins,
    pruning::{Fetched, images_of},
    wire::{self, IMAGES, PIECE_BYTES, Refusal, Request},
};
use crate::{calls, calls::Calls};

/// The maximum number of nodes that get layers at the same time. Others ask the nodes that have been served before them.
const RECEIVERS_MAX: usize = 3;
/// Time limit for a node to take a piece of a layer.
const PIECE_TIME_MAX: Duration = Duration::from_secs(120);

const TIDY_EVERY_MAX: Duration = Duration::from_secs(120);

/// Serves and looks after this machine's images. Cheap to clone.
#[derive(Clone)]
pub struct ImageServer {
    pub(super) engine: EngineClient,
    pub(super) calls: Calls,
    pub(super) cache: Arc<Cache>,
    pub(super) fetched: Arc<Fetched>,
    pub(super) origins: Arc<Origins>,
    pub(crate) apps: tokio::sync::watch::Sender<Arc<shoal_scheduler::app::Apps>>,
    receivers: Arc<Semaphore>,
    /// Each node gets one layer at a time.
    turns: Arc<InUse<NodeId, Mutex<()>>>,
    stop: CancellationToken,
}

impl ImageServer {
    /// Also lets the fetcher ask other nodes.
    pub fn start(
        fetcher: &ImageFetcher,
        engine: EngineClient,
        calls: Calls,
        stop: CancellationToken,
    ) -> Self {
        // Never fails: this is called once in each run.
        let _ = fetcher.calls.set(calls.clone());
        Self {
            engine,
            calls,
            cache: fetcher.cache.clone(),
            fetched: fetcher.fetched.clone(),
            origins: fetcher.origins.clone(),
            apps: fetcher.fetched.apps.clone(),
            receivers: Arc::new(Semaphore::new(RECEIVERS_MAX)),
            turns: Arc::default(),
            stop,
        }
    }

    /// Removes old layers and images from time to time. `keep`: how long an unused image stays.
    pub async fn keep_tidy(self, keep: Duration) {
        tokio::join!(
            super::zones::fetch_ahead(&self.calls, &self.engine),
            self.origins.follow(&self.engine),
            self.prune_regularly(keep)
        );
    }

    async fn prune_regularly(&self, keep: Duration) {
        loop {
            tokio::time::sleep(keep.clamp(Duration::from_secs(1), TIDY_EVERY_MAX)).await;
            self.cache.tidy(false);
            let view = self.calls.view.borrow().clone();
            if let Some(engine) = self.engine.images() {
                self.fetched.prune(&engine, &view, keep).await;
            }
        }
    }

    /// Serves a stream if it is about images. Gives any other stream back.
    pub fn serve(&self, stream: IncomingStream) -> Option<IncomingStream> {
        let Some((&IMAGES, json)) = stream.header.0.split_first() else {
            return Some(stream);
        };
        let (request, permit) = (
            serde_json::from_slice(json).ok()?,
            self.calls.permit(stream.from)?,
        );
        let (server, IncomingStream { from, mut send, .. }) = (self.clone(), stream);
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let (_permit, gone) = (permit, send.stopped());
            let refusal = tokio::select! {
                answered = server.answer(from, request, &mut send) => answered.err(),
                _ = gone => None,
            };
            if let Some(refusal) = refusal {
                // The other node may have gone.
                let _ = calls::send_json(&mut send, &Err::<(), _>(refusal)).await;
            }
        }));
        None
    }

    async fn answer(
        &self,
        from: NodeId,
        request: Request,
        send: &mut SendStream,
    ) -> Result<(), Refusal> {
        let (Request::Find { image }
        | Request::Describe { image }
        | Request::Layer { image, .. }
        | Request::Provide { image }) = &request
        else {
            return Ok(calls::send_json(send, &Ok::<_, ()>(())).await?);
        };
        let view = self.calls.view.borrow().clone();
        if matches!(request, Request::Provide { .. })
            && let Some(service) = super::zones::service_of(&view, image, view.this_node)
        {
            self.engine
                .fetch_image(service, image)
                .await
                .map_err(|refusal| Refusal::Failed(refusal.message))?;
        }
        let engine = self
            .engine
            .images()
            .ok_or_else(|| Refusal::Failed("its engine does not answer".to_owned()))?;
        let image = self.image_for(&engine, from, image).await?;
        match request {
            Request::Provide { .. } | Request::Ping => {
                calls::send_json(send, &Ok::<_, ()>(())).await?
            }
            Request::Find { .. } => {
                let found = self.origins.describe(&engine, image).await;
                calls::send_json(send, &Ok::<_, ()>(found)).await?
            }
            Request::Describe { .. } if image.layers.is_empty() => {
                return Err(Refusal::Failed(
                    "its engine can run the image, but lacks the layers to send".to_owned(),
                ));
            }
            Request::Describe { .. } => {
                let description = self.cache.provide(&engine, &image, &[]).await?;
                calls::send_json(send, &Ok::<_, ()>(description)).await?;
            }
            Request::Layer {
                digest,
                from: start,
                ..
            } => {
                if !image.layers.contains(&digest) {
                    return Err(Refusal::Failed(
                        "its copy of the image lacks this layer".to_owned(),
                    ));
                }
                let turn = self.turns.get(from, Mutex::default);
                let _turn = turn.try_lock().map_err(|_| Refusal::Busy)?;
                let _place = self.receivers.try_acquire().map_err(|_| Refusal::Busy)?;
                self.cache
                    .provide(&engine, &image, std::slice::from_ref(&digest))
                    .await?;
                let _files = self.cache.in_use.read().await;
                let mut file = File::open(self.cache.path(&digest)?)?;
                file.set_modified(SystemTime::now())?;
                file.seek(io::SeekFrom::Start(start))?;
                calls::send_json(send, &Ok::<_, ()>(())).await?;
                if let Err(error) = send_pieces(Arc::new(file), send).await {
                    tracing::debug!(%error, %digest, "sending a layer was interrupted");
                }
            }
        }
        Ok(())
    }

    /// An image that another node may have. A worker may have only the images of its own tasks.
    async fn image_for(
        &self,
        engine: &EngineImages,
        node: NodeId,
        image: &str,
    ) -> Result<LocalImage, Refusal> {
        let view = self.calls.view.borrow().clone();
        let may_have = view.nodes.get(&node).is_some_and(|node| {
            let mut own = view
                .services
                .values()
                .filter(|service| node.may_use(service.id));
            !node.is_demoted || own.any(|service| images_of(service).any(|one| one == image))
        });
        let found = match may_have && check_image(image).is_ok() {
            true => engine.image(image).await?,
            false => None,
        };
        found.ok_or_else(|| {
            Refusal::Failed("it lacks the image, or this node may not use it".to_owned())
        })
    }
}

async fn send_pieces(file: Arc<File>, send: &mut SendStream) -> io::Result<()> {
    send.yield_to_others();
    loop {
        let file = file.clone();
        let piece = spawn_blocking(move || {
            let mut piece = Vec::new();
            (&*file).take(PIECE_BYTES).read_to_end(&mut piece)?;
            (!piece.is_empty())
                .then(|| wire::compress(&piece))
                .transpose()
        });
        let Some(piece) = piece.await?? else {
            return Ok(());
        };
        let length = u32::try_from(piece.len()).unwrap_or(u32::MAX).to_be_bytes();
        timeout(
            PIECE_TIME_MAX,
            AsyncWriteExt::write_all(send, &[&length[..], &piece].concat()),
        )
        .await??;
    }
}
