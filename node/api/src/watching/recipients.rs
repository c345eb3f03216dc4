//! The addresses for notifications that are set for the whole cluster. Each is a secret that all managers can open.

use std::collections::{BTreeMap, BTreeSet};

use shoal_api_types::apps::{NOTIFY_LABEL, labelled_secrets};
use shoal_options::recipient::Recipient;
use shoal_scheduler::{
    task::FileId,
    view::{ClusterView, FileView},
};
use tokio_util::task::AbortOnDropHandle;

use crate::backend::handle::Handle;
use crate::monitor::Notifier;

fn readable(view: &ClusterView) -> impl Iterator<Item = &FileView> {
    labelled_secrets(view, NOTIFY_LABEL)
        .map(|(secret, _)| secret)
        .filter(|one| one.own_key.is_some() && one.contents.is_some())
}

/// Those that this node can open, each once.
pub(crate) async fn of_cluster(handle: &Handle) -> BTreeMap<FileId, Recipient> {
    let (view, mut all) = (
        handle.view.borrow().clone(),
        BTreeMap::<FileId, Recipient>::new(),
    );
    for secret in Vec::from_iter(readable(&view)) {
        if let Some(storage) = handle.volumes.storage()
            && let Ok(value) = storage.open_secret(secret).await
            && let Ok(recipient) = String::from_utf8_lossy(&value).parse::<Recipient>()
            && all
                .values()
                .all(|other| other.digest() != recipient.digest())
        {
            all.insert(secret.id, recipient);
        }
    }
    all
}

/// Sends messages to the addresses of the cluster, and to this node's `own`, until it is dropped.
pub async fn notify(handle: Handle, data_dir: std::path::PathBuf, own: Vec<Recipient>) {
    let (mut views, mut running) = (handle.view.clone(), BTreeMap::new());
    let ids = |view: &ClusterView| BTreeSet::from_iter(readable(view).map(|secret| secret.id));
    loop {
        let known = ids(&views.borrow_and_update());
        let shared = of_cluster(&handle)
            .await
            .into_iter()
            .map(|(id, one)| (Some(id), one));
        let all = own.iter().map(|one| (None, one.clone())).chain(shared);
        let mut before = std::mem::take(&mut running);
        for (digest, (secret, recipient)) in
            BTreeMap::from_iter(all.map(|one| (one.1.digest(), one)))
        {
            let mut observations = handle.monitor.observations.subscribe();
            if secret.is_some() {
                // A new address hears of the alarms that have begun already.
                observations.mark_changed();
            }
            let notifier = Notifier {
                recipient,
                data_dir: data_dir.clone(),
                view: handle.view.clone(),
                observations,
            };
            let task = before.remove(&(digest, secret)).unwrap_or_else(|| {
                AbortOnDropHandle::new(tokio::spawn(notifier.run_among(secret)))
            });
            running.insert((digest, secret), task);
        }
        drop(before);
        if views.wait_for(|view| ids(view) != known).await.is_err() {
            return;
        }
    }
}
