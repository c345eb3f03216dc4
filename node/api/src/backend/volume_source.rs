//! The interface through which the API learns about the volumes on the engines of all machines.

use serde_json::Value;
use shoal_api_types::jobs::Job;
use shoal_membership::NodeId;
use shoal_runtime::BoxFuture;
use shoal_storage::{Estimate, FoundVolume, Storage};

/// Asks machines about their volumes.
pub trait VolumeSource: Send + Sync + 'static {
    /// The volumes of services on a node, and those with these names. `None`: the node does not tell them.
    fn list_on(&self, node: NodeId, names: Vec<String>) -> BoxFuture<'_, Option<Vec<FoundVolume>>>;

    /// Estimates a move of volumes between two nodes. The error is for users.
    fn estimate(
        &self,
        from: NodeId,
        to: NodeId,
        names: Vec<String>,
    ) -> BoxFuture<'_, Result<Estimate, String>>;

    /// Lets a node do a job, and returns its answer. The error is for users.
    fn run(&self, node: NodeId, job: Job) -> BoxFuture<'_, Result<Value, String>>;

    /// The storage of this node, if it has one.
    fn storage(&self) -> Option<&Storage> {
        None
    }
}

impl VolumeSource for Storage {
    fn storage(&self) -> Option<&Storage> {
        Some(self)
    }
    fn run(&self, node: NodeId, job: Job) -> BoxFuture<'_, Result<Value, String>> {
        Box::pin(async move {
            self.run_on(node, job)
                .await
                .map_err(|failure| failure.reason)
        })
    }

    fn list_on(&self, node: NodeId, names: Vec<String>) -> BoxFuture<'_, Option<Vec<FoundVolume>>> {
        Box::pin(self.volumes_on(node, names))
    }

    fn estimate(
        &self,
        from: NodeId,
        to: NodeId,
        names: Vec<String>,
    ) -> BoxFuture<'_, Result<Estimate, String>> {
        Box::pin(async move {
            self.estimate_move(from, to, names)
                .await
                .map_err(|failure| failure.reason)
        })
    }
}
