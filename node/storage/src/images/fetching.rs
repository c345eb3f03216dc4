//! Gets an image from other nodes into this machine's engine.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use shoal_host::in_use::InUse;
use shoal_membership::NodeId;
use shoal_runtime::{
    BoxFuture,
    docker::{EngineImages, ImageName, ImageSource, Order, Progress},
};
use tokio::sync::Mutex;

use super::zones;
use super::{
    cache::Cache,
    layers::{Transfer, part_of},
    origins::Origins,
    pruning::Fetched,
    wire::{self, Description, Found, Origin, Refusal, Request},
};
use crate::calls::Calls;

/// A node with a shorter round trip is taken to be on the same network. It is asked before the registry.
const NEAR: Duration = Duration::from_millis(15);

/// Fetches images from other nodes.
pub struct ImageFetcher {
    /// Set as soon as this node has opened its UDP port.
    pub(super) calls: OnceLock<Calls>,
    pub(super) cache: Arc<Cache>,
    pub(super) fetched: Arc<Fetched>,
    pub(super) origins: Arc<Origins>,
    /// Two images may have the same layer.
    layers: InUse<String, Mutex<()>>,
}

impl ImageFetcher {
    /// A fetcher that keeps its files in this data directory.
    pub fn new(data_dir: &Path) -> Self {
        Self {
            calls: OnceLock::new(),
            cache: Cache::new(data_dir.join("layers")),
            fetched: Arc::new(Fetched::at(data_dir.join("fetched-images"))),
            origins: Arc::new(Origins::at(data_dir.join("image-origins"))),
            layers: InUse::default(),
        }
    }

    async fn fetch_from(
        &self,
        calls: &Calls,
        engine: &EngineImages,
        image: &str,
        holders: &[NodeId],
        progress: &Progress,
    ) -> io::Result<()> {
        let description = describe(calls, image, holders, progress).await?;
        let digests: Vec<String> = description
            .layers
            .iter()
            .map(|(digest, _)| digest.clone())
            .collect();
        let base = engine.nearest_image(&digests).await?;
        let skipped = base.as_ref().map_or(0, |(_, common)| *common);
        let missing = &description.layers[skipped..];
        if self.check_room(engine, missing).await.is_err() {
            self.cache.tidy(true);
            let view = calls.view.borrow().clone();
            self.fetched.prune(engine, &view, Duration::ZERO).await;
            // The base may be gone now. Then the engine refuses the archive, and the next attempt fetches all layers.
            self.check_room(engine, missing).await?;
        }
        let _files = self.cache.in_use.read().await;
        let mut transfer = Transfer {
            calls,
            cache: &self.cache,
            image,
            progress,
            holders: nearest(calls, holders),
            liars: BTreeSet::new(),
            done: 0,
            size: total(missing),
            received: BTreeMap::new(),
        };
        for (digest, size) in missing {
            let turn = self.layers.get(digest.clone(), Mutex::default);
            let _turn = turn.lock().await;
            transfer.fetch(digest, *size).await?;
        }
        let name = ImageName::of(image).when_loaded();
        match (
            self.cache
                .load(engine, name.clone(), &description, skipped)
                .await,
            base,
        ) {
            // An engine with containerd's store wants all layers, even those that it has.
            (Err(_), Some((base, _))) => {
                self.cache
                    .provide(engine, &base, &digests[..skipped])
                    .await?;
                self.cache.load(engine, name, &description, 0).await?;
            }
            (loaded, _) => loaded?,
        }
        let from: Vec<String> = transfer
            .received
            .keys()
            .map(|node| calls.name_of(*node))
            .collect();
        let (from, bytes) = (from.join(","), transfer.received.values().sum::<u64>());
        tracing::info!(%image, %from, layers = missing.len(), bytes, "fetched an image from other nodes");
        if let Ok(Some(loaded)) = engine.image(image).await {
            self.cache.remember(loaded.id, description).await;
        }
        Ok(())
    }

    /// Layers need room in the cache, and twice in the engine: as a copy of the archive, and unpacked.
    async fn check_room(&self, engine: &EngineImages, layers: &[(String, u64)]) -> io::Result<()> {
        let mut to_come = 0_u64;
        for (digest, size) in layers.iter().filter(|(digest, _)| !self.cache.has(digest)) {
            to_come = to_come.saturating_add(size.saturating_sub(part_of(&self.cache, digest)?.1));
        }
        self.cache
            .check_room(engine, to_come, total(layers).saturating_mul(2))
            .await
    }
}

fn total(layers: &[(String, u64)]) -> u64 {
    layers
        .iter()
        .map(|(_, size)| *size)
        .fold(0, u64::saturating_add)
}

/// Asks the managers among these nodes what an image consists of.
async fn describe(
    calls: &Calls,
    image: &str,
    holders: &[NodeId],
    progress: &Progress,
) -> io::Result<Description> {
    let mut reason = "only workers have this image. Pull or build it on a manager".to_owned();
    let neighbours = holders
        .iter()
        .filter(|node| !calls.is_manager(**node) && zones::believes(calls, **node, image));
    for node in Vec::from_iter(
        holders
            .iter()
            .filter(|node| calls.is_manager(**node))
            .chain(neighbours),
    ) {
        progress.set(&calls.name_of(*node), 0, 0);
        match wire::ask(
            calls,
            *node,
            &Request::Describe {
                image: image.to_owned(),
            },
        )
        .await
        {
            Ok((description, _)) => return Ok(description),
            Err(Refusal::Failed(why)) => {
                reason = format!("{} can't send it: {why}", calls.name_of(*node))
            }
            Err(Refusal::Busy) => {}
        }
    }
    Err(io::Error::other(reason))
}

impl ImageSource for ImageFetcher {
    fn fetch<'a>(
        &'a self,
        engine: &'a EngineImages,
        image: &'a str,
        order: Order,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<bool, String>> {
        Box::pin(async move {
            let Some(calls) = self.calls.get() else {
                return Ok(false);
            };
            let provider = zones::provider(calls, image).await;
            let mut holders = wire::holders(calls, image).await;
            // A registry may have the same name for several architectures.
            let misfit = |(_, found): &(NodeId, Found)| {
                engine.check_architecture(image, &found.architecture).err()
            };
            let reason = holders
                .iter()
                .filter(|(_, found)| found.is_built)
                .find_map(misfit);
            holders.retain(|holder| misfit(holder).is_none());
            prefer_native(&mut holders, order, |architecture| {
                engine.is_native(architecture)
            });
            let is_near = |node: &NodeId| {
                provider == Some(*node) || calls.round_trip(*node).is_some_and(|time| time < NEAR)
            };
            holders.sort_by_cached_key(|(node, _)| !is_near(node));
            let is_better = |(node, found): &(NodeId, Found)| {
                is_near(node)
                    || found.is_built && ImageName::of(image).digest == Some(&found.digest)
            };
            if !holders
                .iter()
                .any(|holder| order == Order::AfterRegistry || is_better(holder))
            {
                return reason.map_or(Ok(false), Err);
            }
            let was_pulled = holders.iter().any(|(_, found)| found.is_of_registry(image));
            let holders: Vec<NodeId> = holders.into_iter().map(|(node, _)| node).collect();
            let fetched = self
                .fetch_from(calls, engine, image, &holders, progress)
                .await;
            self.cache.tidy(false);
            if let Ok(Some(loaded)) = engine.image(image).await {
                self.origins
                    .note(&loaded.id, Origin::Fetched { was_pulled })
                    .await;
            }
            fetched.map(|()| true).map_err(|error| {
                format!(
                    "can't fetch image {} from other nodes: {error}",
                    ImageName::of(image).tagged()
                )
            })
        })
    }

    fn wait_for_uplink<'a>(&'a self, image: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            match self.calls.get() {
                Some(calls) => zones::wait_for_uplink(calls, image).await,
                None => false,
            }
        })
    }

    fn note_fetched<'a>(&'a self, engine: &'a EngineImages, image: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(self.fetched.add(engine, image))
    }
}

/// An image for another processor is the last resort: the registry or another node may have one for this.
fn prefer_native(
    holders: &mut Vec<(NodeId, Found)>,
    order: Order,
    is_native: impl Fn(&str) -> bool,
) {
    let has_native = holders
        .iter()
        .any(|(_, found)| is_native(&found.architecture));
    holders.retain(|(_, found)| {
        is_native(&found.architecture)
            || (!has_native && (found.is_built || order == Order::AfterRegistry))
    });
}

/// The holders in this zone, or else all.
fn nearest(calls: &Calls, holders: &[NodeId]) -> Vec<NodeId> {
    let (far, near): (Vec<_>, Vec<_>) = holders
        .iter()
        .copied()
        .partition(|node| calls.view.borrow().is_distant(*node));
    if near.is_empty() { far } else { near }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_for_another_processor_comes_after_the_registry_and_other_nodes() {
        let left = |order, all: &[&str]| {
            let found = |architecture: &&str| Found {
                architecture: (*architecture).to_owned(),
                ..Found::default()
            };
            let mut holders = Vec::from_iter(
                all.iter()
                    .map(|one| (NodeId::from_bytes([1; 16]), found(one))),
            );
            prefer_native(&mut holders, order, |architecture| architecture == "amd64");
            String::from_iter(holders.into_iter().map(|(_, found)| found.architecture))
        };
        assert_eq!(left(Order::BeforeRegistry, &["386"]), "");
        assert_eq!(left(Order::AfterRegistry, &["386"]), "386");
        assert_eq!(left(Order::AfterRegistry, &["386", "amd64"]), "amd64");
    }
}
