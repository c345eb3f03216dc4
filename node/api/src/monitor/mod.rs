//! Watches the cluster and this machine for people: what happened, what is wrong, and what tasks use.
//!
//! This module only reads the view. It decides nothing about the cluster. It measures tasks only while somebody asks.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

pub(crate) mod all_clear;
mod apps;
mod changes;
mod compat;
mod conditions;
mod deliveries;
mod disks;
pub(crate) mod events;
pub mod failures;
mod heartbeat;
pub(crate) mod incidents;
mod machine;
mod mail;
pub(crate) mod message;
mod notifier;
pub(crate) mod paths;
mod recorder;
mod room;
mod task_usage;
pub mod timeline;
mod updates;
pub mod usage;
pub(crate) mod words;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use shoal_api_types::protection::DataState;
use shoal_net::Endpoint;
pub use shoal_options::recipient::Recipient;
use shoal_runtime::docker::EngineClient;
use shoal_scheduler::{floating::AddressView, sites::CertificateFacts};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

pub use self::{
    compat::Subject,
    notifier::Notifier,
    recorder::{Observations, Recorder},
};
use self::{disks::Disks, timeline::Timeline, usage::Meter};

/// What this node has observed. Clones share it.
#[derive(Clone)]
pub struct Monitor {
    pub timeline: Timeline,
    pub meter: Arc<Meter>,
    /// Limits the requests that read the logs of failed tasks at the same time.
    pub detail_permits: Arc<Semaphore>,
    pub observations: watch::Sender<Observations>,
    pub data: watch::Receiver<Arc<DataState>>,
    /// The certificates that this node serves, by host.
    pub certificates: watch::Sender<BTreeMap<String, CertificateFacts>>,
    pub addresses: watch::Sender<Vec<AddressView>>,
    /// Asks the agent for the state of each zone.
    pub zones: mpsc::Sender<ZonesReply>,
}

pub type ZonesReply = oneshot::Sender<Zones>;

#[derive(Default)]
pub struct Zones {
    pub states: Vec<shoal_scheduler::view::ZoneView>,
    /// The zones of join tokens, by their ids.
    pub of_tokens: BTreeMap<String, String>,
}

impl Monitor {
    /// Without an endpoint, nothing is known about links to other nodes.
    pub fn new(data_dir: &Path, engine: EngineClient, endpoint: Option<Endpoint>) -> Self {
        Self {
            timeline: Timeline::new(data_dir),
            detail_permits: Arc::new(Semaphore::new(4)),
            meter: Arc::new(Meter::new(
                Disks::new(data_dir, engine.clone()),
                engine,
                endpoint,
            )),
            observations: watch::Sender::default(),
            certificates: watch::Sender::default(),
            addresses: watch::Sender::default(),
            zones: mpsc::channel(1).0,
            data: watch::Sender::default().subscribe(),
        }
    }
}
