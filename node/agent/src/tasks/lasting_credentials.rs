//! Lets the credentials of image registries outlive a machine and a blackout. Each node keeps them in a file that only its
//! own key opens, and managers give them to the other managers of their zone before those need them.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use shoal_membership::NodeId;
use shoal_net::{IncomingStream, StreamHeader};
use shoal_runtime::docker::{CredentialStore, Credentials};
use shoal_scheduler::{
    spec::ServiceSpec,
    task::ServiceId,
    view::{ClusterView, NodeStatus},
};
use shoal_storage::{
    calls::{self, Calls},
    vault::Vault,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};

/// First byte of the header of a stream that brings credentials.
pub(crate) const OFFER: u8 = 16;
const FILE: &str = "registry-credentials";
const PACE: Duration = Duration::from_secs(1);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);
/// The time from an offer that has failed to the next one.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// The credentials of each service, after a number that is higher for those that a client has sent later.
type Versions = BTreeMap<ServiceId, (u64, String)>;

pub(crate) struct LastingCredentials {
    held: Arc<CredentialStore>,
    calls: Calls,
    vault: Vault,
    file: PathBuf,
    versions: Versions,
    stored: Versions,
}

impl LastingCredentials {
    /// Adds the credentials of earlier runs to `held`.
    pub(crate) fn load(
        held: Arc<CredentialStore>,
        calls: Calls,
        vault: Vault,
        data_dir: &Path,
    ) -> Self {
        let file = data_dir.join(FILE);
        let json = std::fs::read(&file)
            .ok()
            .and_then(|locked| vault.unlock(&locked));
        let stored: Versions = json
            .and_then(|json| serde_json::from_slice(&json).ok())
            .unwrap_or_default();
        let mut lasting = Self {
            held,
            calls,
            vault,
            file,
            versions: Versions::new(),
            stored: stored.clone(),
        };
        lasting.merge(stored);
        lasting
    }

    /// Runs until the agent stops. The node must know its cluster already. `offers`: the streams of other nodes.
    pub(crate) async fn run(mut self, mut offers: mpsc::Receiver<IncomingStream>) {
        let (mut views, shared) = (
            self.calls.view.clone(),
            tokio::sync::watch::Sender::default(),
        );
        let spreading = spread(self.calls.clone(), shared.subscribe());
        let keeping = async {
            loop {
                let view = views.borrow_and_update().clone();
                self.follow_clients(&view);
                if let Err(error) = self.store().await {
                    tracing::debug!(%error, "can't store the credentials of registries");
                }
                shared.send_if_modified(|told: &mut Versions| {
                    std::mem::replace(told, self.versions.clone()) != *told
                });
                tokio::select! {
                    Some(stream) = offers.recv() => drop(timeout(ANSWER_TIME_MAX, self.accept(stream)).await),
                    () = async { drop(views.changed().await); sleep(PACE).await } => {}
                }
            }
        };
        tokio::join!(spreading, keeping);
    }

    fn merge(&mut self, others: Versions) {
        for (service, other) in others {
            if self.versions.get(&service) < Some(&other)
                && let Some(credentials) = Credentials::of_json(other.1.clone())
            {
                self.held.keep(service, credentials);
                self.versions.insert(service, other);
            }
        }
    }

    /// Takes the credentials that clients have sent to this node, and drops those of removed services.
    fn follow_clients(&mut self, view: &ClusterView) {
        self.versions
            .retain(|service, _| view.services.contains_key(service));
        for service in view.services.values() {
            if let Some(held) = self.held.get(service.id) {
                let (number, json) = self.versions.entry(service.id).or_default();
                if json != held.json() {
                    (*number, *json) = (
                        service.version.max(number.saturating_add(1)),
                        held.json().to_owned(),
                    );
                }
            }
        }
    }

    async fn store(&mut self) -> io::Result<()> {
        if self.versions != self.stored {
            let (file, locked) = (
                self.file.clone(),
                self.vault
                    .lock(&serde_json::to_vec(&self.versions)?)
                    .map_err(io::Error::other)?,
            );
            tokio::task::spawn_blocking(move || shoal_host::replace::replace(&file, &locked))
                .await?
                .map_err(io::Error::other)?;
            self.stored.clone_from(&self.versions);
        }
        Ok(())
    }

    /// Answers whether this node has stored all credentials of an offer. It may not know their services yet.
    async fn accept(&mut self, mut stream: IncomingStream) -> io::Result<()> {
        if !self.calls.is_manager(stream.from) {
            return Ok(());
        }
        let mut offered: Versions = calls::receive_json(&mut stream.recv).await?;
        let (view, count) = (self.calls.view.borrow().clone(), offered.len());
        offered.retain(|service, _| view.services.contains_key(service));
        let has_all = offered.len() == count;
        self.follow_clients(&view);
        self.merge(offered);
        self.store().await?;
        calls::send_json(&mut stream.send, &has_all).await
    }
}

/// Offers each change to each manager of this zone, until that has stored it.
async fn spread(calls: Calls, mut versions: tokio::sync::watch::Receiver<Versions>) {
    // When to make the next offer to a node. `None`: it has all.
    let mut due = BTreeMap::<NodeId, Option<Instant>>::new();
    loop {
        let (all, view, now) = (
            versions.borrow_and_update().clone(),
            calls.view.borrow().clone(),
            Instant::now(),
        );
        let offers = !all.is_empty() && calls.is_manager(view.this_node);
        let managers = view.nodes.values().filter(|node| {
            offers
                && node.id != view.this_node
                && !node.is_demoted
                && node.status == NodeStatus::Ready
                && !view.is_distant(node.id)
                && node.facts.feature_level >= ServiceSpec::RECOVERY_LEVEL
        });
        let nodes = Vec::from_iter(managers.map(|node| node.id).filter(|node| {
            due.get(node)
                .is_none_or(|at| at.is_some_and(|at| at <= now))
        }));
        let answers = join_all(
            nodes
                .iter()
                .map(|node| timeout(ANSWER_TIME_MAX, offer(&calls, *node, &all))),
        )
        .await;
        due.extend(nodes.into_iter().zip(answers).map(|(node, answer)| {
            (
                node,
                (!matches!(answer, Ok(Ok(true)))).then_some(now + AGAIN_AFTER),
            )
        }));
        let limit = if all.is_empty() {
            Duration::MAX
        } else {
            AGAIN_AFTER
        };
        match timeout(limit, versions.changed()).await {
            Ok(Ok(())) => due.clear(),
            Ok(Err(_)) => return,
            Err(_) => {}
        }
    }
}

async fn offer(calls: &Calls, node: NodeId, all: &Versions) -> io::Result<bool> {
    let (mut send, mut recv) = calls
        .open(node, StreamHeader(vec![OFFER]))
        .await
        .map_err(io::Error::other)?;
    calls::send_json(&mut send, all).await?;
    calls::receive_json(&mut recv).await
}
