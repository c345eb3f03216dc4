//! Brings [edits](shoal_api_types::apps::edit) of small read-only mounts to the running containers.

pub(crate) mod publishing;
pub(crate) mod watched;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_api_types::apps::edit::Edit;
use shoal_scheduler::task::FileId;
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::{Storage, machine::Machine};

/// How long a command waits until an edit has reached the tasks.
const ARRIVAL_TIME_MAX: Duration = Duration::from_secs(5);

/// The ids of the edits that this node's tasks have.
#[derive(Default)]
pub(crate) struct Applied(tokio::sync::watch::Sender<BTreeSet<String>>);

/// The edits of mounted files.
pub(crate) struct Edits {
    pub(crate) machine: Arc<Machine>,
    applied_edits: Applied,
    watched_mounts: publishing::WatchedMounts,
}

impl Edits {
    pub(crate) fn new(machine: &Arc<Machine>) -> Self {
        Self {
            machine: machine.clone(),
            applied_edits: Default::default(),
            watched_mounts: publishing::WatchedMounts::load(&machine.data_dir),
        }
    }
}

/// The newest bundle for each secret whose files were edited.
pub type EditedFiles = BTreeMap<FileId, Zeroizing<Vec<u8>>>;

impl Storage {
    /// Calls `apply` whenever this node can open other edits.
    pub fn follow_edits(&self, apply: impl Fn(EditedFiles) + Send + 'static) {
        let (edits, mut views) = (self.0.edits.clone(), self.0.machine.view.clone());
        let following = async move {
            views.mark_changed();
            while views.changed().await.is_ok() {
                let view = views.borrow_and_update().clone();
                let mut current = Edit::current(&view);
                current.retain(|(_, secret)| secret.own_key.is_some() && secret.contents.is_some());
                let ids =
                    BTreeSet::from_iter(current.iter().map(|(_, secret)| secret.id.to_string()));
                if *edits.applied_edits.0.borrow() != ids {
                    apply(
                        current
                            .iter()
                            .filter_map(|(edit, secret)| {
                                Some((
                                    edit.source.secret.parse().ok()?,
                                    edits.machine.vault.open_view(secret).ok()?,
                                ))
                            })
                            .collect(),
                    );
                    edits.applied_edits.0.send_replace(ids);
                }
            }
        };
        self.0.machine.spawn(following);
    }
}

/// Returns when this node's tasks have an edit, or after a few seconds.
pub(crate) async fn arrival(edits: &Edits, secret: &str) {
    let _ = timeout(
        ARRIVAL_TIME_MAX,
        edits
            .applied_edits
            .0
            .subscribe()
            .wait_for(|ids| ids.contains(secret)),
    )
    .await;
}
