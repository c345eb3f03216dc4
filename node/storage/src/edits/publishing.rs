//! Watches the sources of mounts on this machine, and stores their changes in the cluster.
//!
//! Only a client with the rights of this machine names the paths, so no spec can make the agent read a file. Only a change
//! counts as an edit, so the old folder of a machine that returns undoes nothing. A folder stays the source while its app is
//! down, and after a deployment of the same files from elsewhere.

use std::{collections::BTreeSet, fs, io, path::Path, time::Duration};

use futures_util::future::join_all;
use shoal_api_types::{
    apps::edit::{Edit, MountSource},
    bundle,
    jobs::DataJob,
};
use shoal_scheduler::view::{ClusterView, FileView};
use tokio::time::{Instant, sleep, timeout};

use super::{
    ARRIVAL_TIME_MAX,
    watched::{Standing, Watched},
};
use crate::{Storage, files, vault};

const FILE: &str = "watched-mounts.json";
const PACE: Duration = Duration::from_secs(2);
/// Each edit goes to all machines. So the pause doubles up to this while a file keeps changing.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// The sources of mounts whose edits this machine publishes.
pub(crate) struct WatchedMounts(tokio::sync::Mutex<Vec<Watched>>);

impl WatchedMounts {
    pub(crate) fn load(data_dir: &Path) -> Self {
        let text = fs::read(data_dir.join(FILE)).unwrap_or_default();
        Self(
            serde_json::from_slice::<Vec<_>>(&text)
                .unwrap_or_default()
                .into(),
        )
    }
}

pub(crate) async fn run(storage: &Storage) {
    loop {
        sleep(PACE).await;
        storage.look_for_edits(false).await;
    }
}

impl Storage {
    /// Watches these mounts from now on. Their present files count as the newest.
    pub async fn watch_mounts(&self, sources: Vec<MountSource>) {
        let (mut all, view) = (
            self.0.edits.watched_mounts.0.lock().await,
            self.0.machine.view.borrow().clone(),
        );
        all.retain(|old| old.stays_beside(&sources, &view));
        all.extend(sources.into_iter().map(Watched::new));
        drop(all);
        self.flush_edits().await;
    }

    /// Returns when the edits that were made on this machine have reached the containers, or after a few seconds.
    pub async fn flush_edits(&self) {
        let _ = timeout(ARRIVAL_TIME_MAX * 2, self.look_for_edits(true)).await;
    }

    async fn look_for_edits(&self, is_urgent: bool) {
        let (mut all, view) = (
            self.0.edits.watched_mounts.0.lock().await,
            self.0.machine.view.borrow().clone(),
        );
        if self.0.machine.is_locked() || !self.0.machine.calls.is_manager(view.this_node) {
            return;
        }
        let mut has_changed = false;
        let mut taken = BTreeSet::from_iter(all.iter().map(|one| one.source.secret.clone()));
        for one in all.iter_mut() {
            let counts = match one.standing(&view) {
                Standing::Mounted => {
                    has_changed |= one.note_use(&view);
                    true
                }
                Standing::Stored => !one.was_replaced,
                Standing::Replaced(Some(secret)) if !taken.contains(&secret.id.to_string()) => {
                    let is_same = self.has_same_files(one, secret).await;
                    if is_same == Some(true) {
                        one.source.secret = secret.id.to_string();
                        taken.insert(one.source.secret.clone());
                        one.note_use(&view);
                        has_changed = true;
                    } else if is_same == Some(false) {
                        has_changed |= one.note_replacement();
                    }
                    is_same == Some(true)
                }
                Standing::Replaced(_) => {
                    has_changed |= !view.secrets.is_empty() && one.note_replacement();
                    false
                }
                Standing::Unused => false,
            };
            let is_due = (one.rest).is_none_or(|(since, pause)| since.elapsed() >= pause);
            if counts && (is_urgent || is_due) {
                has_changed |= self.look_at(&view, one).await;
            }
        }
        if has_changed {
            let (file, json) = (
                self.0.machine.data_dir.join(FILE),
                serde_json::to_vec(&*all),
            );
            if let Err(error) = files::blocking(move || {
                shoal_host::replace::replace(&file, &json?).map_err(io::Error::other)
            })
            .await
            {
                tracing::warn!(%error, "can't record which mounts are watched for edits");
            }
        }
    }

    /// Whether a secret has the files of the last look, as after an `up` from the stored files. `None`: it can't be opened now.
    async fn has_same_files(&self, watched: &mut Watched, secret: &FileView) -> Option<bool> {
        let id = Some(secret.id.to_string());
        if watched.rival == id {
            return Some(false);
        }
        let value = self.open_secret(secret).await.ok()?;
        let is_same = watched.hash == Some(blake3::hash(&value).to_string());
        watched.rival = id.filter(|_| !is_same);
        Some(is_same)
    }

    /// Returns whether it has dealt with a change.
    async fn look_at(&self, view: &ClusterView, watched: &mut Watched) -> bool {
        let path = watched.source.real_path.clone();
        // A missing source is no edit: the app does not need its folder.
        let Ok(packed) = files::blocking(move || {
            Ok((path.canonicalize()? == path)
                .then(|| bundle::pack(&path))
                .flatten())
        })
        .await
        else {
            return false;
        };
        let (hash, rest) = (
            blake3::hash(packed.as_deref().unwrap_or_default()).to_string(),
            watched.rest.take(),
        );
        if std::mem::take(&mut watched.was_replaced) && watched.hash.is_some() {
            watched.hash = Some(hash);
            return true;
        }
        if watched.hash.as_ref() == Some(&hash) {
            return false;
        }
        watched.rest = Some((
            Instant::now(),
            rest.map_or(PACE / 4, |(_, pause)| PAUSE_MAX.min(pause * 2)),
        ));
        let is_stored = self.publish(view, &watched.source, packed).await.is_some();
        if is_stored {
            watched.hash = Some(hash);
        }
        is_stored
    }

    /// Makes sure that the cluster has these files. `packed` is `None` if they can't travel.
    async fn publish(
        &self,
        view: &ClusterView,
        source: &MountSource,
        packed: Option<Vec<u8>>,
    ) -> Option<()> {
        let last = Edit::current(view)
            .into_iter()
            .find(|(edit, _)| edit.source.secret == source.secret);
        let had_trouble = last
            .as_ref()
            .is_some_and(|(edit, _)| edit.trouble.is_some());
        let known = last
            .map(|(_, secret)| secret)
            .or(view.secrets.get(&source.secret.parse().ok()?));
        // After `down`, the secret is gone.
        let known = match known {
            Some(secret) => self.open_secret(secret).await.ok(),
            None => None,
        };
        if !had_trouble && packed.as_ref() == known.as_deref() {
            return Some(());
        }
        let trouble = packed.is_none().then(|| format!(
            "{} on {} has become too large to travel, is empty, or has a link, so {} still sees its older files. To change that, type there: shoal compose up -d",
            source.real_path.display(), self.0.machine.own_name(), source.project
        ));
        let labels = Edit::next(view, source.clone(), trouble).labels();
        let order = vault::order_for_managers(
            view,
            |id| format!("edit-{id}"),
            labels.clone(),
            packed.map(Into::into).or(known)?,
        );
        (self.0.machine.order)(order.await.ok()?);
        let stored = |view: &ClusterView| {
            view.secrets
                .values()
                .find(|one| one.spec.labels == labels)
                .map(|one| one.id.to_string())
        };
        let _ = timeout(
            ARRIVAL_TIME_MAX,
            self.0
                .machine
                .view
                .clone()
                .wait_for(|view| stored(view).is_some()),
        )
        .await;
        let secret = stored(&self.0.machine.view.borrow())?;
        let tasks = view.tasks.values().filter(|task| {
            let mounts_it = view
                .services
                .get(&task.report.service)
                .is_some_and(|one| one.spec_json.contains(&source.secret));
            mounts_it && task.node_is_alive && !task.report.state.is_terminal()
        });
        let arrivals = BTreeSet::from_iter(tasks.map(|task| task.node))
            .into_iter()
            .map(|node| {
                self.run_data_job(
                    node,
                    DataJob::AwaitEdit {
                        secret: secret.clone(),
                    },
                )
            });
        // A node that is late gets the edit all the same.
        let _ = timeout(ARRIVAL_TIME_MAX, join_all(arrivals)).await;
        Some(())
    }
}
