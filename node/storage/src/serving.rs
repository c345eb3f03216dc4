//! Serves the requests of other nodes: takes their volumes, and answers questions about this machine's.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use shoal_membership::NodeId;
use shoal_net::{RecvStream, SendStream, StreamHeader};
use shoal_scheduler::volume::CopyFailure;
use tokio::sync::Semaphore;

use super::{
    LOCKED, Shared, Storage,
    backups::{images, scheduled, secrets, volumes},
    locked,
    maintenance::packages,
    mirrored,
    receiving::Receiver,
    sharing,
    snapshots::{self, keeping, repairing},
    standbys::{self, history, promoting},
    survey,
    wire::{self, Offered, Request},
};

/// The maximum number of requests of one other node that are served at a time. Each mount and each connection of restic
/// is one.
const SERVED_MAX: usize = 64;

/// The permits for the requests of each other node.
#[derive(Default)]
pub(crate) struct Permits(Mutex<BTreeMap<NodeId, Arc<Semaphore>>>);

impl Storage {
    /// Serves a stream of another node if it is about volumes. Gives any other stream back.
    pub fn serve(
        &self,
        from: NodeId,
        header: &StreamHeader,
        send: SendStream,
        recv: RecvStream,
    ) -> Option<(SendStream, RecvStream)> {
        if !wire::is_about_volumes(header) {
            return Some((send, recv));
        }
        let (shared, request) = (self.0.clone(), Request::of(header));
        let permits = || Arc::new(Semaphore::new(SERVED_MAX));
        let permits = locked(&shared.served.0)
            .entry(from)
            .or_insert_with(permits)
            .clone();
        let permit = permits.try_acquire_owned();
        let work = async move {
            let me = shared.own_name();
            let request = match (request, &permit) {
                (None, _) => Err(CopyFailure::lasting(format!(
                    "{me} does not know the request: upgrade Shoal there"
                ))),
                (_, Err(_)) => Err(CopyFailure::interruption(format!(
                    "{me} is busy with other volumes"
                ))),
                (Some(Request::Mount { volume }), Ok(_))
                    if sharing::may_mount(&shared.view.borrow(), from, &volume) =>
                {
                    Ok(Request::Mount { volume })
                }
                // Only those who take part know the number of a meeting. A package is no secret.
                (Some(request @ (Request::Meet { .. } | Request::Package { .. })), Ok(_)) => {
                    Ok(request)
                }
                (Some(request), Ok(_))
                    if request.is_about_backups()
                        && shared.is_locked()
                        && !scheduled::asks_for(&shared, &request) =>
                {
                    Err(CopyFailure::lasting(LOCKED.to_owned()))
                }
                (Some(request), Ok(_))
                    if crate::zones::allows(&shared.view.borrow(), from, &request) =>
                {
                    Ok(request)
                }
                (Some(request), Ok(_)) => shared.check_sender(from).map(|()| request),
            };
            serve(&shared, from, request, send, recv).await;
        };
        self.0
            .threads
            .spawn(self.0.stop.clone().run_until_cancelled_owned(work));
        None
    }
}

/// Serves a request, or tells its sender why it is refused.
async fn serve(
    shared: &Arc<Shared>,
    from: NodeId,
    request: Result<Request, CopyFailure>,
    mut send: SendStream,
    mut recv: RecvStream,
) {
    if let Ok(Request::Round(offer)) = request {
        return standbys::serving::serve(shared, from, offer, send, recv).await;
    }
    let (gone, send) = (send.stopped(), &mut send);
    // Never cancel `Place`, which cleans up after its answer, or `Tidy`, which would leave a lock of restic.
    let may_be_given_up = !matches!(
        request,
        Ok(Request::Place { .. }
            | Request::Promote { copy: Some(_), .. }
            | Request::Tidy { .. }
            | Request::Repaired { .. })
    );
    let work = async {
        match request {
            Err(failure) => wire::answer(send, &Err::<(), _>(failure)).await,
            Ok(request) => dispatch(shared, from, request, send, &mut recv).await,
        }
    };
    tokio::select! {
        () = work => {}
        _ = gone, if may_be_given_up => {}
    }
}

async fn dispatch(
    shared: &Arc<Shared>,
    from: NodeId,
    request: Request,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    match request {
        Request::Offer { .. }
        | Request::Write { .. }
        | Request::Place { .. }
        | Request::Promote { .. }
        | Request::Survey { .. }
        | Request::Estimate { .. }
        | Request::Discard => serve_move(shared, from, request, send, recv).await,
        Request::Kept { .. }
        | Request::Tidy { .. }
        | Request::Damaged { .. }
        | Request::Repaired { .. }
        | Request::Origin { .. }
        | Request::MakeRound { .. }
        | Request::PassOn { .. }
        | Request::Archive { .. }
        | Request::BackUpStandby { .. } => serve_copies(shared, from, request, send).await,
        Request::Rest {
            folder,
            authorization,
            rate,
        } => snapshots::serve(shared, &folder, &authorization, rate, send, recv).await,
        Request::Mount { volume } => sharing::serve(shared, from, &volume, send, recv).await,
        Request::ShowFolder { volume } => {
            crate::folders::showing::serve(shared, from, &volume, send, recv).await
        }
        Request::Mirror { image } => mirrored::carrying::serve(shared, &image, send, recv).await,
        Request::FitsMirror { size } => {
            wire::answer(send, &mirrored::fitness::check_here(shared, size).await).await
        }
        Request::BackUp {
            repository,
            volumes: names,
            care,
            seat,
            tag,
        } => {
            wire::answer(
                send,
                &volumes::back_up_here(shared, &repository, &names, &care, tag, seat).await,
            )
            .await
        }
        Request::OpenSecret { secret } => {
            wire::answer(send, &secrets::open_here(shared, secret)).await
        }
        Request::SealSecret { secret } => {
            wire::answer(send, &secrets::seal_here(shared, secret)).await
        }
        Request::BackUpImage {
            repository,
            image,
            tag,
        } => {
            wire::answer(
                send,
                &images::back_up_here(shared, &repository, &image, &tag).await,
            )
            .await
        }
        Request::HasEnded { run } => {
            wire::answer(send, &Ok(snapshots::locks::has_ended_here(run).await)).await
        }
        Request::CreateKey => wire::answer(send, &shared.create_key(None).await).await,
        Request::Job(job) => wire::answer(send, &super::doing_jobs::run(job, shared).await).await,
        Request::DataJob(job) => {
            wire::answer(send, &super::doing_jobs::run_data_job(job, shared).await).await
        }
        Request::Snapshot(wanted) => {
            wire::answer(
                send,
                &crate::requested_snapshots::create_here(shared, wanted).await,
            )
            .await
        }
        Request::Meet { seat, stage } => {
            wire::answer(send, &shared.meetings.attend(&seat, stage).await).await
        }
        Request::Package { hash, offset } => packages::serve(shared, &hash, offset, send).await,
        Request::Round(_) => {}
    }
}

fn names(volumes: &[Offered]) -> BTreeSet<&str> {
    volumes.iter().map(|one| one.volume.name.as_str()).collect()
}

async fn serve_move(
    shared: &Arc<Shared>,
    from: NodeId,
    request: Request,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    let receiver = Receiver { shared, from };
    match request {
        Request::Offer { volumes, services } => {
            let work =
                async { wire::answer(send, &receiver.get_ready(&volumes, &services).await).await };
            shared
                .turns
                .replace_earlier(from, names(&volumes), work)
                .await;
        }
        Request::Write { volume } => {
            shared
                .turns
                .replace_earlier(
                    from,
                    [volume.as_str()].into(),
                    receiver.write(&volume, send, recv),
                )
                .await
        }
        Request::Place { volumes } => {
            let work = async {
                let placed = receiver.place(&volumes).await;
                wire::answer(send, &placed).await;
                if placed.is_ok() {
                    receiver.clean_up(&volumes).await;
                }
            };
            shared
                .turns
                .replace_earlier(from, names(&volumes), work)
                .await;
        }
        Request::Promote {
            copy,
            volumes,
            services,
        } => {
            wire::answer(
                send,
                &receiver.promote(copy.as_deref(), &volumes, &services).await,
            )
            .await
        }
        Request::Survey { names } => wire::answer(send, &survey::here(shared, &names).await).await,
        Request::Estimate { names, to } => {
            wire::answer(send, &survey::estimate(shared, &names, &to).await).await
        }
        Request::Discard => {
            // After an error, the answer fails, too.
            let _ = tokio::io::copy(recv, &mut tokio::io::sink()).await;
            wire::answer(send, &Ok(())).await;
        }
        _ => {}
    }
}

async fn serve_copies(shared: &Arc<Shared>, from: NodeId, request: Request, send: &mut SendStream) {
    match request {
        Request::Kept { repository } => {
            wire::answer(send, &repairing::get_ready(shared, &repository).await).await
        }
        Request::Tidy {
            repository,
            needed,
            is_full,
        } => {
            wire::answer(
                send,
                &keeping::tidy(shared, &repository, &needed, is_full).await,
            )
            .await
        }
        Request::Damaged { repository } => {
            shared.mark_damaged(&repository);
            wire::answer(send, &Ok(())).await
        }
        Request::Repaired {
            repository,
            snapshot,
        } => {
            wire::answer(
                send,
                &repairing::finish(shared, &repository, &snapshot).await,
            )
            .await
        }
        Request::Origin { slot } => {
            wire::answer(send, &Ok(standbys::origin::noted(shared, &slot))).await
        }
        Request::MakeRound { slot } => {
            wire::answer(
                send,
                &Ok(crate::copies::taking::next_copies(shared, &slot, None, None).await),
            )
            .await
        }
        Request::PassOn { copy } => {
            wire::answer(send, &promoting::pass_on(shared, from, &copy).await).await
        }
        Request::Archive { copy, purpose } => {
            wire::answer(
                send,
                &history::as_snapshot(shared, shared.me(), &copy, purpose).await,
            )
            .await
        }
        Request::BackUpStandby {
            copy,
            repository,
            parts,
        } => {
            wire::answer(
                send,
                &history::back_up(shared, &copy, &repository, &parts).await,
            )
            .await
        }
        _ => {}
    }
}
