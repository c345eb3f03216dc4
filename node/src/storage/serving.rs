//! Serves the requests of other nodes: takes their volumes, and answers questions about this machine's.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream};
use shoal_scheduler::volume::CopyFailure;
use tokio_util::sync::CancellationToken;

use super::{
    Shared,
    backups::creating,
    locked,
    receiving::Receiver,
    sharing,
    snapshots::{self, keeping},
    survey,
    wire::{self, Request},
};

/// Lets each node write one thing at a time. A new request ends the one before, whose connection may be dead.
#[derive(Default)]
pub(super) struct Turns(Mutex<BTreeMap<NodeId, Turn>>);

/// The token that ends a node's latest request, and the lock that its running request holds.
type Turn = (CancellationToken, Arc<tokio::sync::Mutex<()>>);

impl Turns {
    /// Does the work when the earlier request of this node has ended. Gives it up when a later one arrives.
    async fn replace_earlier(&self, from: NodeId, work: impl Future<Output = ()>) {
        let (own, lock) = {
            let mut turns = locked(&self.0);
            let (latest, lock) = turns.entry(from).or_default();
            std::mem::take(latest).cancel();
            (latest.clone(), lock.clone())
        };
        let _turn = lock.lock().await;
        own.run_until_cancelled(work).await;
    }
}

/// Serves a request, or tells its sender why it is refused.
pub(super) async fn serve(
    shared: &Shared,
    from: NodeId,
    request: Result<Request, CopyFailure>,
    mut send: SendStream,
    mut recv: RecvStream,
) {
    let (receiver, gone, send) = (Receiver { shared, from }, send.stopped(), &mut send);
    // Never cancel `Place`, which cleans up after its answer, or `Tidy`, which would leave a lock of restic.
    let may_be_given_up = !matches!(request, Ok(Request::Place { .. } | Request::Tidy { .. }));
    let work = async {
        match request {
            Err(failure) => wire::answer(send, &Err::<(), _>(failure)).await,
            Ok(Request::Offer { volumes, services }) => {
                let work = async {
                    wire::answer(send, &receiver.get_ready(&volumes, &services).await).await
                };
                shared.turns.replace_earlier(from, work).await;
            }
            Ok(Request::Write { volume }) => {
                shared
                    .turns
                    .replace_earlier(from, receiver.write(&volume, send, &mut recv))
                    .await
            }
            Ok(Request::Place { volumes }) => {
                let work = async {
                    let placed = receiver.place(&volumes).await;
                    wire::answer(send, &placed).await;
                    if placed.is_ok() {
                        receiver.clean_up(&volumes).await;
                    }
                };
                shared.turns.replace_earlier(from, work).await;
            }
            Ok(Request::Survey { names }) => {
                wire::answer(send, &survey::here(shared, &names).await).await
            }
            Ok(Request::Estimate { names, to }) => {
                wire::answer(send, &survey::estimate(shared, &names, &to).await).await
            }
            Ok(Request::Rest {
                folder,
                authorization,
            }) => snapshots::serve(shared, &folder, &authorization, send, &mut recv).await,
            Ok(Request::Mount { volume }) => {
                sharing::serve(shared, from, &volume, send, &mut recv).await
            }
            Ok(Request::Kept { repository }) => {
                wire::answer(send, &keeping::get_ready(shared, &repository).await).await
            }
            Ok(Request::Tidy {
                repository,
                needed,
                is_full,
            }) => {
                wire::answer(
                    send,
                    &keeping::tidy(shared, &repository, &needed, is_full).await,
                )
                .await
            }
            Ok(Request::BackUp {
                repository,
                volumes,
                care,
                tag,
            }) => {
                wire::answer(
                    send,
                    &creating::back_up_here(shared, &repository, &volumes, &care, tag).await,
                )
                .await
            }
            Ok(Request::OpenSecret { secret }) => {
                wire::answer(send, &creating::open_here(shared, secret)).await
            }
            Ok(Request::CreateKey) => wire::answer(send, &shared.create_key().await).await,
            Ok(Request::Job(job)) => wire::answer(send, &job.run(shared).await).await,
            Ok(Request::Discard) => {
                // After an error, the answer fails, too.
                let _ = tokio::io::copy(&mut recv, &mut tokio::io::sink()).await;
                wire::answer(send, &Ok(())).await;
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = gone, if may_be_given_up => {}
    }
}
