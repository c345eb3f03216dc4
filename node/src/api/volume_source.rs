//! The interface through which the API learns about the volumes on the engines of all machines.

use shoal_membership::NodeId;

use crate::{
    moving::{Estimate, FoundVolume, Mover},
    runtime::BoxFuture,
};

/// Asks machines about their volumes.
pub(crate) trait VolumeSource: Send + Sync + 'static {
    /// The volumes of services on a node, and those with these names. `None`: the node does not tell them.
    fn list_on(&self, node: NodeId, names: Vec<String>) -> BoxFuture<'_, Option<Vec<FoundVolume>>>;

    /// Estimates a move of volumes between two nodes. The error is for users.
    fn estimate(
        &self,
        from: NodeId,
        to: NodeId,
        names: Vec<String>,
    ) -> BoxFuture<'_, Result<Estimate, String>>;
}

impl VolumeSource for Mover {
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
