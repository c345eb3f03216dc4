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
    LOCKED, Parts, Storage,
    backups::{images, scheduled, secrets, volumes},
    locked,
    maintenance::packages,
    mirrored,
    moving::receiving::Receiver,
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
        let (parts, request) = (self.0.clone(), Request::of(header));
        let permits = || Arc::new(Semaphore::new(SERVED_MAX));
        let permits = locked(&parts.served.0)
            .entry(from)
            .or_insert_with(permits)
            .clone();
        let permit = permits.try_acquire_owned();
        let work = async move {
            let me = parts.machine.own_name();
            let request = match (request, &permit) {
                (None, _) => Err(CopyFailure::lasting(format!(
                    "{me} does not know the request: upgrade Shoal there"
                ))),
                (_, Err(_)) => Err(CopyFailure::interruption(format!(
                    "{me} is busy with other volumes"
                ))),
                (Some(Request::Mount { volume }), Ok(_))
                    if sharing::may_mount(&parts.machine.view.borrow(), from, &volume) =>
                {
                    Ok(Request::Mount { volume })
                }
                // Only those who take part know the number of a meeting. A package is no secret.
                (Some(request @ (Request::Meet { .. } | Request::Package { .. })), Ok(_)) => {
                    Ok(request)
                }
                (Some(request), Ok(_))
                    if request.is_about_backups()
                        && parts.machine.is_locked()
                        && !scheduled::asks_for(&parts.machine, &request) =>
                {
                    Err(CopyFailure::lasting(LOCKED.to_owned()))
                }
                (Some(request), Ok(_))
                    if crate::zones::allows(&parts.machine.view.borrow(), from, &request) =>
                {
                    Ok(request)
                }
                (Some(request), Ok(_)) => parts.machine.check_sender(from).map(|()| request),
            };
            serve(&parts, from, request, send, recv).await;
        };
        self.0.machine.spawn(work);
        None
    }
}

/// Serves a request, or tells its sender why it is refused.
async fn serve(
    parts: &Arc<Parts>,
    from: NodeId,
    request: Result<Request, CopyFailure>,
    mut send: SendStream,
    mut recv: RecvStream,
) {
    if let Ok(Request::Round(offer)) = request {
        return standbys::serving::serve(&parts.standbys, from, offer, send, recv).await;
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
            Ok(request) => dispatch(parts, from, request, send, &mut recv).await,
        }
    };
    tokio::select! {
        () = work => {}
        _ = gone, if may_be_given_up => {}
    }
}

async fn dispatch(
    parts: &Arc<Parts>,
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
        | Request::Discard => serve_move(parts, from, request, send, recv).await,
        Request::Kept { .. }
        | Request::Tidy { .. }
        | Request::Damaged { .. }
        | Request::Repaired { .. }
        | Request::Origin { .. }
        | Request::MakeRound { .. }
        | Request::PassOn { .. }
        | Request::Archive { .. }
        | Request::BackUpStandby { .. } => serve_copies(parts, from, request, send).await,
        Request::Rest {
            folder,
            authorization,
            rate,
        } => snapshots::serve(&parts.machine, &folder, &authorization, rate, send, recv).await,
        Request::Mount { volume } => {
            sharing::serve(&parts.machine, from, &volume, send, recv).await
        }
        Request::ShowFolder { volume } => {
            crate::folders::showing::serve(&parts.machine, from, &volume, send, recv).await
        }
        Request::Mirror { image } => {
            mirrored::carrying::serve(&parts.snapshots, &image, send, recv).await
        }
        Request::FitsMirror { size } => {
            wire::answer(
                send,
                &mirrored::fitness::check_here(&parts.machine, size).await,
            )
            .await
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
                &volumes::back_up_here(&parts.snapshots, &repository, &names, &care, tag, seat)
                    .await,
            )
            .await
        }
        Request::OpenSecret { secret } => {
            wire::answer(send, &secrets::open_here(&parts.machine, secret)).await
        }
        Request::SealSecret { secret } => {
            wire::answer(send, &secrets::seal_here(&parts.machine, secret)).await
        }
        Request::BackUpImage {
            repository,
            image,
            tag,
        } => {
            wire::answer(
                send,
                &images::back_up_here(&parts.machine, &repository, &image, &tag).await,
            )
            .await
        }
        Request::HasEnded { run } => {
            wire::answer(send, &Ok(snapshots::locks::has_ended_here(run).await)).await
        }
        Request::CreateKey => wire::answer(send, &parts.snapshots.create_key(None).await).await,
        Request::Job(job) => wire::answer(send, &super::doing_jobs::run(job, parts).await).await,
        Request::DataJob(job) => {
            wire::answer(send, &super::doing_jobs::run_data_job(job, parts).await).await
        }
        Request::Snapshot(wanted) => {
            wire::answer(
                send,
                &crate::requested_snapshots::create_here(&parts.copying, wanted).await,
            )
            .await
        }
        Request::Meet { seat, stage } => {
            wire::answer(send, &parts.snapshots.meetings.attend(&seat, stage).await).await
        }
        Request::Package { hash, offset } => {
            packages::serve(&parts.machine, &hash, offset, send).await
        }
        Request::Round(_) => {}
    }
}

fn names(volumes: &[Offered]) -> BTreeSet<&str> {
    volumes.iter().map(|one| one.volume.name.as_str()).collect()
}

async fn serve_move(
    parts: &Arc<Parts>,
    from: NodeId,
    request: Request,
    send: &mut SendStream,
    recv: &mut RecvStream,
) {
    let receiver = Receiver {
        moving: &parts.moving,
        from,
    };
    match request {
        Request::Offer { volumes, services } => {
            let work =
                async { wire::answer(send, &receiver.get_ready(&volumes, &services).await).await };
            parts
                .moving
                .turns
                .replace_earlier(from, names(&volumes), work)
                .await;
        }
        Request::Write { volume } => {
            parts
                .moving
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
            parts
                .moving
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
        Request::Survey { names } => {
            wire::answer(send, &survey::here(&parts.machine, &names).await).await
        }
        Request::Estimate { names, to } => {
            wire::answer(send, &survey::estimate(&parts.machine, &names, &to).await).await
        }
        Request::Discard => {
            // After an error, the answer fails, too.
            let _ = tokio::io::copy(recv, &mut tokio::io::sink()).await;
            wire::answer(send, &Ok(())).await;
        }
        _ => {}
    }
}

async fn serve_copies(parts: &Arc<Parts>, from: NodeId, request: Request, send: &mut SendStream) {
    match request {
        Request::Kept { repository } => {
            wire::answer(
                send,
                &repairing::get_ready(&parts.machine, &repository).await,
            )
            .await
        }
        Request::Tidy {
            repository,
            needed,
            is_full,
        } => {
            wire::answer(
                send,
                &keeping::tidy(&parts.snapshots, &repository, &needed, is_full).await,
            )
            .await
        }
        Request::Damaged { repository } => {
            parts.machine.mark_damaged(&repository);
            wire::answer(send, &Ok(())).await
        }
        Request::Repaired {
            repository,
            snapshot,
        } => {
            wire::answer(
                send,
                &repairing::finish(&parts.machine, &repository, &snapshot).await,
            )
            .await
        }
        Request::Origin { slot } => {
            wire::answer(send, &Ok(standbys::origin::noted(&parts.machine, &slot))).await
        }
        Request::MakeRound { slot } => {
            wire::answer(
                send,
                &Ok(crate::copies::taking::next_copies(&parts.copying, &slot, None, None).await),
            )
            .await
        }
        Request::PassOn { copy } => {
            wire::answer(
                send,
                &promoting::pass_on(&parts.standbys, from, &copy).await,
            )
            .await
        }
        Request::Archive { copy, purpose } => {
            wire::answer(
                send,
                &history::as_snapshot(&parts.standbys, parts.machine.me(), &copy, purpose).await,
            )
            .await
        }
        Request::BackUpStandby {
            copy,
            repository,
            parts: volumes,
        } => {
            wire::answer(
                send,
                &history::back_up(&parts.standbys, &copy, &repository, &volumes).await,
            )
            .await
        }
        _ => {}
    }
}
