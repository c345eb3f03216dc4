//! Reads one file out of a snapshot, of any size.

use shoal_api_types::jobs::{FileRequest, FileSource};
use shoal_runtime::docker::SINGLE_FILE;
use shoal_scheduler::volume::CopyFailure;
use tokio::sync::mpsc;

use crate::{
    Storage, repository,
    snapshots::restic::{Restic, Run},
    standbys::Standbys,
};

/// A piece of a file. After an error, the file is not complete.
pub(super) type Piece = Result<Vec<u8>, CopyFailure>;

impl Storage {
    /// Sends the pieces of a file, until the receiver is dropped. A folder is sent as a tar archive.
    pub fn extract(&self, request: FileRequest) -> mpsc::Receiver<Result<Vec<u8>, CopyFailure>> {
        let (parts, (pieces, receiver)) = (self.0.clone(), mpsc::channel(4));
        self.0.machine.threads.spawn(async move {
            let sent = parts
                .machine
                .stop
                .run_until_cancelled(send(&parts.standbys, request, &pieces))
                .await;
            if let Err(failure) = sent.unwrap_or_else(|| {
                Err(CopyFailure::interruption(
                    "the agent is stopping".to_owned(),
                ))
            }) {
                // The user may have gone.
                let _ = pieces.send(Err(failure)).await;
            }
        });
        receiver
    }
}

async fn send(
    standbys: &Standbys,
    FileRequest {
        source,
        volume,
        path,
    }: FileRequest,
    pieces: &mpsc::Sender<Piece>,
) -> Result<(), CopyFailure> {
    let (repository, id) = match source {
        FileSource::Backup {
            repository,
            snapshot,
        } => (repository, snapshot),
        FileSource::Copy { keeper, snapshot } => {
            let keeper = keeper
                .parse()
                .map_err(|_| CopyFailure::lasting("the id of a node is not valid".to_owned()))?;
            (
                standbys
                    .machine
                    .copies_on(keeper, repository::split(&snapshot)?.0)?,
                crate::standbys::history::as_snapshot(standbys, keeper, &snapshot, None).await?,
            )
        }
    };
    // A volume may stand for a single file.
    for path in Vec::from_iter(
        path.is_empty()
            .then_some(SINGLE_FILE)
            .into_iter()
            .chain([path.as_str()]),
    ) {
        let run = Run::of([
            "dump",
            "--no-lock",
            "--quiet",
            &id.replace('-', ""),
            &format!("/{volume}/{path}"),
        ]);
        match Restic(&standbys.machine, &repository)
            .run(Run {
                output: Some(pieces),
                ..run
            })
            .await
        {
            Err(failure) if failure.reason.contains("not found in snapshot") => {}
            sent => return sent.map(drop),
        }
    }
    let machine = &standbys.machine;
    let exclusions = machine.excluding.of(&machine.view.borrow(), [&volume]);
    let hint = match exclusions.is_empty() {
        true => "",
        false => ": snapshots and backups lack the files that its service excludes",
    };
    Err(CopyFailure::lasting(format!(
        "the snapshot has no file {path} in volume {volume}{hint}"
    )))
}
