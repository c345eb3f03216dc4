//! The thread that owns the files on the disk: the store, and the file of the members beside it.

use std::{
    path::Path,
    sync::{Arc, mpsc},
};

use shoal_host::addresses::Advertise;
use shoal_scheduler::{
    lease::Kept,
    peer::{Batch, Input, MoreVotes, Ticket},
    registry::{Signed, SignedBytes},
};
use shoal_storage::{
    store,
    store::{Identity, KnownMember, Store, StoreError, leave_behind, save_more_votes},
};
use tokio::sync::{mpsc::Sender, watch};

enum Work {
    Persist(Ticket, Batch),
    Keep(Ticket, Box<Kept>, MoreVotes),
    Remember(Vec<KnownMember>, Vec<SignedBytes>),
    KeepAdvertised(Option<Advertise>),
    LeaveBehind(Vec<Arc<Signed>>),
}

/// Passes work to the thread. The result of each batch comes back as an input of the peer.
#[derive(Debug)]
pub(crate) struct DiskThread {
    work: Option<mpsc::Sender<Work>>,
    thread: Option<std::thread::JoinHandle<()>>,
    /// Why the last batch could not be written. Empty: it was.
    trouble: watch::Receiver<String>,
}

impl DiskThread {
    pub(crate) fn start(
        mut store: Store,
        mut identity: Identity,
        inputs: Sender<Input>,
    ) -> Result<Self, String> {
        let (work, handed) = mpsc::channel();
        let (troubles, trouble) = watch::channel(String::new());
        let run = move || {
            while let Ok(work) = handed.recv() {
                match work {
                    Work::Persist(ticket, batch) => {
                        let results = persist(&mut store, ticket, &batch);
                        record_trouble(&troubles, &results);
                        for input in results {
                            // This fails if the owner has stopped. The remaining work is still done.
                            let _ = inputs.blocking_send(input);
                        }
                    }
                    Work::Keep(ticket, kept, more) => {
                        let saved = save_more_votes(identity.data_dir(), *kept, more);
                        let result = saved.map_err(|error| error.to_string());
                        let _ = inputs.blocking_send(Input::Kept { ticket, result });
                    }
                    Work::Remember(members, admissions) => {
                        remember(&mut identity, members, admissions);
                    }
                    Work::KeepAdvertised(advertise) => {
                        keep_advertised(identity.data_dir(), advertise.as_ref());
                    }
                    Work::LeaveBehind(writes) => {
                        if let Err(error) = leave_behind(identity.data_dir(), &writes) {
                            tracing::error!(%error, "can't write a file with the changes that only this node had");
                        }
                    }
                }
            }
            if let Err(error) = store.close() {
                tracing::warn!(%error, "the store was not closed cleanly");
            }
        };
        let thread = Some(crate::system::thread::start("shoal-disk", run)?);
        Ok(Self {
            work: Some(work),
            thread,
            trouble,
        })
    }

    /// Why the last changes could not be written to the disk. Empty: they were.
    pub(crate) fn trouble(&self) -> watch::Receiver<String> {
        self.trouble.clone()
    }

    /// Writes a batch. The peer waits for the result before it sends the next batch.
    pub(crate) fn persist(&self, ticket: Ticket, batch: Batch) {
        self.hand(Work::Persist(ticket, batch));
    }

    /// Writes this node's promises as a voter. The peer waits for the result before it sends the next ones.
    pub(crate) fn keep(&self, ticket: Ticket, kept: Box<Kept>, more: MoreVotes) {
        self.hand(Work::Keep(ticket, kept, more));
    }

    /// Writes the members' addresses and admissions to their file, unless it has them already.
    pub(crate) fn remember(&self, members: Vec<KnownMember>, admissions: Vec<SignedBytes>) {
        self.hand(Work::Remember(members, admissions));
    }

    /// Stores the advertised address for the next start: see [`keep_advertised`].
    pub(crate) fn keep_advertised(&self, advertise: Option<Advertise>) {
        self.hand(Work::KeepAdvertised(advertise));
    }

    /// Writes a file for people, with the changes that only this node had.
    pub(crate) fn leave_behind(&self, writes: Vec<Arc<Signed>>) {
        self.hand(Work::LeaveBehind(writes));
    }

    fn hand(&self, work: Work) {
        if let Some(thread) = &self.work {
            // The thread ends only with the agent.
            let _ = thread.send(work);
        }
    }

    /// Waits until all work is done, and closes the store.
    pub(crate) fn close(mut self) {
        self.work = None;
        if let Some(thread) = self.thread.take() {
            // An error means that the thread has panicked, which was reported then.
            let _ = thread.join();
        }
    }
}

/// Stores the address that a user gave when this node entered its cluster, for the next start. `None` deletes the
/// address of an earlier cluster.
pub(crate) fn keep_advertised(data_dir: &Path, advertise: Option<&Advertise>) {
    let address = advertise.map(ToString::to_string);
    if let Err(error) = store::keep_advertised(data_dir, address.as_deref()) {
        tracing::warn!(%error, "can't save the advertised address for the next start: to keep it, set SHOAL_ADVERTISE");
    }
}

/// Writes a batch to the store. If the store is damaged, replaces it with an empty one at once, because the peer still
/// has everything in memory.
fn persist(store: &mut Store, ticket: Ticket, batch: &Batch) -> Vec<Input> {
    let written = store.persist(batch);
    let is_damaged = matches!(written, Err(StoreError::Damaged { .. }));
    let result = written.map_err(|error| error.to_string());
    let mut inputs = vec![Input::Persisted { ticket, result }];
    if is_damaged {
        match store.replace_damaged() {
            Ok(generation) => {
                inputs.extend(generation.map(|generation| Input::StoreReplaced { generation }));
            }
            Err(error) => tracing::error!(%error, "can't replace the damaged store"),
        }
    }
    inputs
}

/// Records whether a batch was written. `results`: what [`persist`] has returned for it.
fn record_trouble(troubles: &watch::Sender<String>, results: &[Input]) {
    // Further results mean that a damaged store was replaced, so the next batch will be written.
    let [Input::Persisted { result, .. }] = results else {
        return;
    };
    let now = result.as_ref().err().cloned().unwrap_or_default();
    troubles.send_if_modified(|known| {
        let is_news = *known != now;
        *known = now;
        is_news
    });
}

fn remember(identity: &mut Identity, members: Vec<KnownMember>, admissions: Vec<SignedBytes>) {
    let Some(known) = &mut identity.cluster else {
        return;
    };
    known.members = members;
    known.trust = admissions;
    if let Err(error) = identity.save() {
        tracing::error!(%error, "can't write the addresses and admissions of the cluster's members to the disk");
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use shoal_membership::{ClusterId, SecretKey};
    use shoal_scheduler::registry::{Key, Registry};

    use super::*;

    const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);
    /// More entries than redb keeps in memory. It finds damage only when it reads a page from the disk.
    const ENTRIES: u64 = 64;

    fn entry(registry: &mut Registry, number: u64, byte: u8) -> Batch {
        let key = Key::of("thing", number.to_string());
        let write = registry.prepare(key.clone(), Some(vec![byte; 64 * 1024]), Duration::ZERO);
        Batch {
            entries: vec![(key, vec![write])],
            author: (registry.author().generation, registry.counter()),
            incarnation: 0,
        }
    }

    #[test]
    fn a_disk_is_in_trouble_until_a_batch_is_written() {
        let (troubles, trouble) = watch::channel(String::new());
        let trouble_after = |results: &[Input]| {
            record_trouble(&troubles, results);
            trouble.borrow().clone()
        };
        let ticket = Ticket(1);
        let persisted = |result| Input::Persisted { ticket, result };
        let damaged = persisted(Err("damaged".into()));
        let replaced = Input::StoreReplaced { generation: 1 };
        assert_eq!(trouble_after(&[damaged, replaced]), "");
        assert_eq!(trouble_after(&[persisted(Err("full".into()))]), "full");
        assert_eq!(trouble_after(&[persisted(Ok(()))]), "");
    }

    #[test]
    fn a_store_that_is_damaged_while_the_agent_runs_is_replaced_by_an_empty_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(shoal_storage::store::REGISTRY_FILE);
        let (mut store, opened) = Store::open(&path, CLUSTER).unwrap();
        let secret = SecretKey::from_seed(&[1; 32]);
        let mut registry = Registry::new(CLUSTER, secret, opened.author.0, 0);
        for number in 0..ENTRIES {
            let batch = entry(&mut registry, number, 1);
            assert_eq!(persist(&mut store, Ticket(number), &batch).len(), 1);
        }
        let size = std::fs::metadata(&path).unwrap().len();
        std::fs::write(&path, vec![0xff; usize::try_from(size).unwrap()]).unwrap();
        let replaced = (0..ENTRIES).find_map(|number| {
            let batch = entry(&mut registry, number, 2);
            let inputs = persist(&mut store, Ticket(number), &batch);
            inputs.into_iter().find_map(|input| match input {
                Input::StoreReplaced { generation } => Some(generation),
                _ => None,
            })
        });
        let generation = replaced.expect("the damage was never found");
        assert_ne!(generation, opened.author.0);
        registry.start_generation(generation);
        let batch = entry(&mut registry, 0, 3);
        let inputs = persist(&mut store, Ticket(0), &batch);
        assert!(matches!(
            inputs.as_slice(),
            [Input::Persisted { result: Ok(()), .. }]
        ));
        assert!(folder.path().join("registry.redb.damaged-1").exists());
    }
}
