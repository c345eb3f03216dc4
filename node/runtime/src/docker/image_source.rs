//! The interface through which the runtime gets images from other nodes.

use shoal_scheduler::task::FETCHING;
use tokio::sync::watch;

use super::local_images::EngineImages;
use crate::BoxFuture;

/// Whether the other nodes are asked for an image before its registry, or after the registry has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// The registry has not been asked yet.
    BeforeRegistry,
    /// The registry has failed.
    AfterRegistry,
}

/// Fetches images from other nodes.
pub trait ImageSource: Send + Sync {
    /// Loads an image into the engine. Returns false if no node offers it. The error is for people.
    fn fetch<'a>(
        &'a self,
        engine: &'a EngineImages,
        image: &'a str,
        order: Order,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<bool, String>>;

    /// Notes that an image is here only because a service needs it, so that it can be removed later.
    fn note_fetched<'a>(&'a self, engine: &'a EngineImages, image: &'a str) -> BoxFuture<'a, ()>;

    /// Called if an image can't be fetched. Returns true, after a pause, if that may be due to an outage of the uplink.
    fn wait_for_uplink<'a>(&'a self, _image: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async { false })
    }
}

/// How far an image is, for people.
#[derive(Default)]
pub struct Progress(watch::Sender<String>);

impl Progress {
    pub(super) fn words(&self) -> String {
        Some(self.0.borrow().clone())
            .filter(|words| !words.is_empty())
            .unwrap_or_else(|| FETCHING.to_owned())
    }

    /// Sets where the image comes from, and how many of its missing bytes have arrived. A size of 0: not known yet.
    pub fn set(&self, source: &str, done: u64, size: u64) {
        self.0.send_replace(match size {
            0 => format!("{FETCHING} from {source}"),
            _ => format!(
                "{FETCHING}: {}% of {} MiB from {source}",
                done.min(size).saturating_mul(100) / size,
                size.div_ceil(1 << 20)
            ),
        });
    }
}
