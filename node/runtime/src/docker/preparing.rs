//! Prepares a task that starts later: pulls its image and creates its networks, but no container.
//!
//! When that is done, nothing here remembers the task. It gets its watcher when it starts.

use std::{
    collections::BTreeMap,
    sync::{Arc, MutexGuard, PoisonError},
};

use shoal_scheduler::task::TaskId;
use tokio::{sync::watch, time::sleep};

use super::{
    creating::NoContainer,
    error::EngineError,
    watcher::{RETRY_MAX, RETRY_MIN, Watcher},
    watchers::Shared,
};
use crate::{Assignment, Change, wish::Wish};

impl Shared {
    fn preparing(&self) -> MutexGuard<'_, BTreeMap<TaskId, watch::Sender<Wish>>> {
        self.preparing
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_preparing(&self, task: TaskId) -> bool {
        self.preparing().contains_key(&task)
    }

    /// Ends the preparation of a task. Returns false if the task is not being prepared.
    pub(super) fn stop_preparing(&self, task: TaskId) -> bool {
        let preparing = self.preparing();
        let Some(wish) = preparing.get(&task) else {
            return false;
        };
        Wish::Stop.send(wish);
        true
    }

    /// Prepares a task, and reports the result.
    pub(super) fn prepare(self: &Arc<Self>, launch: Assignment) {
        let (wish, wishes) = watch::channel(Wish::Run);
        self.preparing().insert(launch.task, wish);
        let watcher = Watcher {
            shared: self.clone(),
            launch,
            wishes,
            look: Arc::default(),
            warnings: Vec::new(),
            told: None,
        };
        let end = self.end.clone();
        self.watchers.spawn_on(
            async move {
                end.run_until_cancelled(watcher.prepare()).await;
            },
            &self.handle,
        );
    }
}

impl Watcher {
    async fn prepare(mut self) {
        let change = match self.fetch().await {
            Ok(()) => Change::Ready,
            Err(no) => no.change(),
        };
        self.shared.preparing().remove(&self.task());
        self.tell(change);
    }

    /// Makes sure that the engine has the networks and the image of the task.
    async fn fetch(&mut self) -> Result<(), NoContainer> {
        for network in self.networks().await? {
            self.shared.networks.promised.add(network.id);
        }
        // The networks are kept for a while. If the task has not started by then, they are removed.
        self.shared.unused.notify_one();
        let mut pause = RETRY_MIN;
        loop {
            let docker = self.engine().await?;
            match self.image(&docker).await {
                Ok(_) => return Ok(()),
                Err(EngineError::Unreachable) => {}
                Err(trouble) => return Err(NoContainer::Refused(trouble.message().to_owned())),
            }
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }
}
