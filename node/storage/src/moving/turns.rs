//! Lets one request at a time write to the partial copy that another node sends of a volume.
//!
//! A new request ends the one before, whose connection may be dead. Requests about other volumes go on.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use shoal_membership::NodeId;
use tokio_util::sync::CancellationToken;

use crate::locked;

#[derive(Default)]
pub(crate) struct Turns(Mutex<BTreeMap<(NodeId, String), Turn>>);

/// The token that ends the latest request, and the lock that the running one holds.
type Turn = (CancellationToken, Arc<tokio::sync::Mutex<()>>);

impl Turns {
    /// Does the work when the earlier requests of this node about these volumes have ended. Gives it up when a later one arrives.
    pub(crate) async fn replace_earlier(
        &self,
        from: NodeId,
        volumes: BTreeSet<&str>,
        work: impl Future<Output = ()>,
    ) {
        let (own, mut locks) = (CancellationToken::new(), Vec::new());
        {
            let mut turns = locked(&self.0);
            turns.retain(|_, (_, lock)| Arc::strong_count(lock) > 1);
            for volume in volumes {
                let (latest, lock) = turns.entry((from, volume.to_owned())).or_default();
                std::mem::replace(latest, own.clone()).cancel();
                locks.push(lock.clone());
            }
        }
        // All requests lock in the order of the names, so none waits for another in a circle.
        let mut held = Vec::new();
        for lock in locks {
            held.push(lock.lock_owned().await);
        }
        own.run_until_cancelled(work).await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_ends_only_those_about_the_same_volumes() {
        let (turns, done) = (Turns::default(), Mutex::new(Vec::new()));
        let request = async |second: u64, volumes: &[&str]| {
            sleep(Duration::from_secs(second)).await;
            let work = async {
                sleep(Duration::from_secs(10)).await;
                locked(&done).push(second);
            };
            let (from, volumes) = (shoal_samples::node(1).id, volumes.iter().copied());
            turns.replace_earlier(from, volumes.collect(), work).await;
        };
        tokio::join!(
            request(0, &["wiki"]),
            request(1, &["db", "uploads"]),
            request(2, &["uploads"]),
        );
        assert_eq!(*locked(&done), [0, 2]);
    }
}
