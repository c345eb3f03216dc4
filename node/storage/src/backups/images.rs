//! The images of a backup: those that no registry has. Each is a snapshot with the archive of `docker save`.

use std::io;

use shoal_api_types::repository::Repository;
use shoal_runtime::docker::EngineImages;
use shoal_scheduler::volume::CopyFailure;
use tempfile::TempDir;
use tokio::fs::File;
use tokio_util::io::{ReaderStream, StreamReader};

use crate::{
    files,
    files::SPARE_BYTES,
    machine::Machine,
    snapshots::restic::{Restic, Run},
};

const FOLDER: &str = "image";
const ARCHIVE: &str = "image.tar";

fn engine_and_folder(machine: &Machine) -> io::Result<(EngineImages, TempDir)> {
    let engine = machine
        .engine
        .images()
        .ok_or_else(|| io::Error::other("its container engine does not answer"))?;
    Ok((engine, tempfile::tempdir_in(machine.scratch_folder()?)?))
}

/// Stores an image of this machine. Returns the id of the snapshot.
pub(crate) async fn back_up_here(
    machine: &Machine,
    repository: &Repository,
    image: &str,
    tag: &str,
) -> Result<String, CopyFailure> {
    let saving = async {
        let (engine, folder) = engine_and_folder(machine)?;
        let found = engine.image(image).await?.ok_or(io::ErrorKind::NotFound)?;
        // The engine makes a temporary copy, too.
        if files::free_bytes(folder.path())?
            < found.bytes.saturating_mul(2).saturating_add(SPARE_BYTES)
        {
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        let mut archive = std::pin::pin!(StreamReader::new(engine.save_image(&found.id)));
        tokio::io::copy_buf(
            &mut archive,
            &mut File::create(folder.path().join(ARCHIVE)).await?,
        )
        .await?;
        Ok(folder)
    };
    let folder = saving.await.map_err(|error| {
        CopyFailure::lasting(format!("{} can't save it: {error}", machine.own_name()))
    })?;
    let volumes = [(FOLDER.to_owned(), folder.path().to_owned())];
    Restic(machine, repository)
        .back_up(Run {
            volumes: &volumes,
            ..Run::of(["--force", "--tag", tag])
        })
        .await
}

/// Gives this machine's engine the image in a snapshot, unless it has the image.
pub(crate) async fn restore(
    machine: &Machine,
    repository: &Repository,
    image: &str,
    snapshot: &str,
) -> Result<(), CopyFailure> {
    let failure = |error| {
        CopyFailure::lasting(format!(
            "{} can't load image {image}: {error}",
            machine.own_name()
        ))
    };
    let (engine, folder) = engine_and_folder(machine).map_err(failure)?;
    if engine.image(image).await.map_err(failure)?.is_some() {
        return Ok(());
    }
    let (target, id) = (
        folder.path().display().to_string(),
        snapshot.replace('-', ""),
    );
    Restic(machine, repository)
        .run(Run::of([
            "restore",
            "--verify",
            "--no-lock",
            "--quiet",
            "--target",
            &target,
            &id,
        ]))
        .await?;
    let archive = File::open(folder.path().join(FOLDER).join(ARCHIVE))
        .await
        .map_err(failure)?;
    engine
        .load_as(ReaderStream::with_capacity(archive, 128 << 10), image)
        .await
        .map_err(failure)
}
