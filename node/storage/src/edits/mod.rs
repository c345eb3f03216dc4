//! Brings [edits](shoal_api_types::apps::edit) of small read-only mounts to the running containers.

pub(crate) mod publishing;
pub(crate) mod watched;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_api_types::apps::edit::Edit;
use shoal_scheduler::task::FileId;
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::{Shared, Storage};

/// How long a command waits until an edit has reached the tasks.
const ARRIVAL_TIME_MAX: Duration = Duration::from_secs(5);

/// The ids of the edits that this node's tasks have.
#[derive(Default)]
pub(crate) struct Applied(tokio::sync::watch::Sender<BTreeSet<String>>);

/// The newest bundle for each secret whose files were edited.
pub type EditedFiles = BTreeMap<FileId, Zeroizing<Vec<u8>>>;

impl Storage {
    /// Calls `apply` whenever this node can open other edits.
    pub fn follow_edits(&self, apply: impl Fn(EditedFiles) + Send + 'static) {
        let (shared, mut views) = (self.0.clone(), self.0.view.clone());
        let following = async move {
            views.mark_changed();
            while views.changed().await.is_ok() {
                let view = views.borrow_and_update().clone();
                let mut edits = Edit::current(&view);
                edits.retain(|(_, secret)| secret.own_key.is_some() && secret.contents.is_some());
                let ids =
                    BTreeSet::from_iter(edits.iter().map(|(_, secret)| secret.id.to_string()));
                if *shared.applied_edits.0.borrow() != ids {
                    apply(
                        edits
                            .iter()
                            .filter_map(|(edit, secret)| {
                                Some((
                                    edit.source.secret.parse().ok()?,
                                    shared.vault.open_view(secret).ok()?,
                                ))
                            })
                            .collect(),
                    );
                    shared.applied_edits.0.send_replace(ids);
                }
            }
        };
        self.0
            .threads
            .spawn(self.0.stop.clone().run_until_cancelled_owned(following));
    }
}

/// Returns when this node's tasks have an edit, or after a few seconds.
pub(crate) async fn arrival(shared: &Shared, secret: &str) {
    let _ = timeout(
        ARRIVAL_TIME_MAX,
        shared
            .applied_edits
            .0
            .subscribe()
            .wait_for(|ids| ids.contains(secret)),
    )
    .await;
}
