//! Makes sure that images are on this machine. A missing image comes from another node, or from its registry.

use std::{sync::Arc, time::Duration};

use bollard::{Docker, query_parameters::CreateImageOptionsBuilder};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::TryStreamExt;
use shoal_host::in_use::InUse;
use shoal_scheduler::spec::ServiceSpec;
use tokio::{
    sync::{Mutex, Semaphore},
    time::sleep,
};

use super::{
    credentials::Credentials,
    error::EngineError,
    failed_pulls::{Attempt, FailedPulls},
    image_fit::{NoImage, fits},
    image_source::{ImageSource, Order, Progress},
    local_images::{self, EngineImages, ImageName},
    pulling::{PullError, pull},
};
use crate::{BoxFuture, Change};

/// How many images are fetched at the same time.
const FETCHES_MAX: usize = 3;
/// The time between two reports of a task's progress. Each one is sent to all nodes.
const REPORT_EVERY: Duration = Duration::from_secs(2);

/// How long a pull waits for credentials from other nodes before it tries without.
const CREDENTIALS_TIME_MAX: Duration = Duration::from_secs(1);

/// Looks up the credentials for an image's registry.
type FindCredentials<'a> = BoxFuture<'a, Option<Credentials>>;

/// Fetches images for one engine.
pub(super) struct Images {
    others: Arc<dyn ImageSource>,
    fetches: Semaphore,
    failed: FailedPulls,
    /// For each image that tasks wait for: the lock of the task that fetches it, and the progress.
    wanted: InUse<String, (Mutex<()>, Progress)>,
}

impl Images {
    pub(super) fn new(others: Arc<dyn ImageSource>) -> Self {
        Self {
            others,
            fetches: Semaphore::new(FETCHES_MAX),
            wanted: InUse::default(),
            failed: FailedPulls::default(),
        }
    }

    /// Makes sure that the engine has an image for this processor. Returns the image's name on the engine. `tell` gets the
    /// progress.
    pub(super) async fn ensure(
        &self,
        engine: &EngineImages,
        image: &str,
        template: Option<u64>,
        credentials: FindCredentials<'_>,
        tell: impl Fn(Change),
    ) -> Result<String, NoImage> {
        if let Some(name) = usable(engine, image).await? {
            return Ok(name);
        }
        let wanted = self.wanted.get(image.to_owned(), Default::default);
        let fetching = async {
            let _turn = (wanted.0.lock().await, self.fetches.acquire().await);
            // Another task may have fetched the image while this one waited.
            if usable(engine, image).await?.is_none() {
                let credentials = credentials.shared();
                loop {
                    match self
                        .fetch(
                            engine,
                            image,
                            template,
                            credentials.clone().boxed(),
                            &wanted.1,
                        )
                        .await
                    {
                        Err(NoImage::Refused(_)) if self.others.wait_for_uplink(image).await => {}
                        fetched => break fetched?,
                    }
                }
            }
            usable(engine, image).await
        };
        let reporting = async {
            loop {
                sleep(REPORT_EVERY).await;
                tell(Change::Fetching {
                    progress: wanted.1.words(),
                });
            }
        };
        let name = tokio::select! {
            name = fetching => name?,
            never = reporting => never,
        };
        tell(Change::Preparing);
        name.ok_or_else(|| NoImage::Refused(format!("No such image: {image}")))
    }

    async fn fetch(
        &self,
        engine: &EngineImages,
        image: &str,
        template: Option<u64>,
        credentials: FindCredentials<'_>,
        progress: &Progress,
    ) -> Result<(), NoImage> {
        if image == ServiceSpec::SERVER_IMAGE {
            return import_server_image(&engine.docker).await.map_err(|error| {
                NoImage::Refused(format!(
                    "can't create the image for shared volumes: {}",
                    EngineError::of(&error).message()
                ))
            });
        }
        // Without a digest, only the registry knows which version is the newest.
        let before = match ImageName::of(image).digest {
            Some(_) => {
                self.others
                    .fetch(engine, image, Order::BeforeRegistry, progress)
                    .await
            }
            None => Ok(false),
        };
        if before != Ok(true) {
            match (
                self.pull(&engine.docker, image, template, credentials, progress)
                    .await,
                before,
            ) {
                (Err(NoImage::Refused(of_registry)), Err(reason)) => {
                    return Err(NoImage::Refused(format!(
                        "{reason}. Its registry says: {of_registry}"
                    )));
                }
                (Err(NoImage::Refused(of_registry)), Ok(_)) => {
                    let after = self
                        .others
                        .fetch(engine, image, Order::AfterRegistry, progress)
                        .await;
                    if !after.map_err(|reason| {
                        NoImage::Refused(format!("{reason}. Its registry says: {of_registry}"))
                    })? {
                        return Err(NoImage::Refused(of_registry));
                    }
                }
                (pulled, _) => pulled?,
            }
        }
        self.failed.forget(image);
        self.others.note_fetched(engine, image).await;
        Ok(())
    }

    /// Pulls with credentials first, because registries allow fewer pulls without. Expired ones don't hinder a public image.
    async fn pull(
        &self,
        docker: &Docker,
        image: &str,
        template: Option<u64>,
        credentials: FindCredentials<'_>,
        progress: &Progress,
    ) -> Result<(), NoImage> {
        let finding = credentials.shared();
        let credentials = tokio::time::timeout(CREDENTIALS_TIME_MAX, finding.clone())
            .await
            .ok()
            .flatten();
        let attempt = Attempt {
            image,
            template,
            credentials,
        };
        if let Some(reason) = self.failed.objection(&attempt) {
            return Err(NoImage::Refused(reason));
        }
        tracing::info!(%image, "pulling an image");
        progress.set("its registry", 0, 0);
        let with = |credentials: Option<&Credentials>| {
            pull(
                docker,
                image,
                credentials.and_then(Credentials::docker),
                progress,
            )
        };
        let mut pulled = with(attempt.credentials.as_ref()).await;
        if let Err(PullError {
            reason: NoImage::Refused(_),
            is_counted,
        }) = pulled
        {
            pulled = match (&attempt.credentials, finding.await) {
                (None, Some(late)) => with(Some(&late)).await,
                (Some(_), _) if !is_counted => match with(None).await {
                    Err(PullError {
                        is_counted: false, ..
                    }) => pulled,
                    without => without,
                },
                _ => pulled,
            };
        }
        if let Err(PullError {
            reason: NoImage::Refused(reason),
            is_counted: true,
        }) = &pulled
        {
            self.failed.add(attempt, reason);
        }
        pulled.map_err(|error| error.reason)
    }
}

/// The name of an image on the engine. `None`: the engine lacks it.
async fn usable(engine: &EngineImages, image: &str) -> Result<Option<String>, NoImage> {
    match local_images::find(&engine.docker, image)
        .await
        .map_err(|error| EngineError::of(&error))
    {
        Ok(Some((name, found))) => fits(image, &found, &engine.architecture).map(|()| Some(name)),
        Ok(None) => Ok(None),
        Err(EngineError::Unreachable) => Err(NoImage::Unreachable),
        Err(trouble) => Err(NoImage::Refused(format!(
            "image {image}: {}",
            trouble.message()
        ))),
    }
}

/// Creates the empty image for servers.
pub(super) async fn import_server_image(docker: &Docker) -> Result<(), bollard::errors::Error> {
    let options = CreateImageOptionsBuilder::default()
        .from_src("-")
        .repo(ServiceSpec::SERVER_IMAGE)
        .build();
    // A tar archive without files.
    let archive = bollard::body_full(Bytes::from(vec![0; 1_024]));
    let answers = docker.create_image(Some(options), Some(archive), None);
    answers.try_collect::<Vec<_>>().await.map(drop)
}
