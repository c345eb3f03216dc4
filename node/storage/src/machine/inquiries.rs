//! What the storage asks the agent, because the view does not say it.

use std::sync::Mutex;

use shoal_runtime::Assignment;
use shoal_scheduler::{
    capacity::Cluster,
    task::{ServiceId, TaskId},
};
use tokio::sync::{mpsc, oneshot};

use super::Machine;
use crate::{Storage, locked};

/// A question, with the channel for its answer.
pub enum Inquiry {
    /// What the apps use, and where they could run.
    Capacity(oneshot::Sender<Cluster>),
    /// What a task of a service would get on this node. Its secrets and configs are put in place under the given id.
    Assignment(ServiceId, TaskId, oneshot::Sender<Assignment>),
    /// Those files can go.
    Release(TaskId),
}

/// The channel, once the agent listens.
#[derive(Default)]
pub(crate) struct Inquiries(Mutex<Option<mpsc::Sender<Inquiry>>>);

impl Machine {
    /// `None`: the agent gives no answer.
    pub(crate) async fn inquire<T>(
        &self,
        inquiry: impl FnOnce(oneshot::Sender<T>) -> Inquiry,
    ) -> Option<T> {
        let (queue, (reply, answer)) = (locked(&self.inquiries.0).clone()?, oneshot::channel());
        queue.send(inquiry(reply)).await.ok()?;
        answer.await.ok()
    }
}

impl Storage {
    /// The questions for the agent. Only the last caller gets them.
    pub fn inquiries(&self) -> mpsc::Receiver<Inquiry> {
        let (queue, inquiries) = mpsc::channel(16);
        *locked(&self.0.machine.inquiries.0) = Some(queue);
        inquiries
    }

    /// What the apps use, and where they could run. It is empty while the agent starts or stops.
    pub async fn capacity(&self) -> Cluster {
        self.0
            .machine
            .inquire(Inquiry::Capacity)
            .await
            .unwrap_or_default()
    }
}
