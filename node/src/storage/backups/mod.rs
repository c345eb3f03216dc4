//! Backups of a whole cluster in a restic repository: its services, networks, secrets, configs and volumes.
//!
//! Each backup is one snapshot for each group of volumes, and a last one that describes them and all other objects. A
//! backup that is interrupted lacks that last snapshot, so it is never listed. The command line restores backups.

pub(super) mod contents;
pub(super) mod creating;
pub(super) mod schedule;

use shoal_scheduler::volume::CopyFailure;

use self::contents::{Contents, Summary};
use super::snapshots::restic::{Restic, Run};

/// The tag of the snapshots that describe a backup, and the name of their only file.
const TAG: &str = "shoal-backup";
const FILE: &str = "shoal.json";

/// The backups in a repository, the oldest first.
pub(super) async fn list(restic: Restic<'_>) -> Result<Vec<Summary>, CopyFailure> {
    let listed = restic.list().await?.into_iter();
    let backups = listed.filter(|one| one.tags.iter().any(|tag| tag == TAG));
    let summaries = backups.map(|one| {
        let count = |name| {
            one.tag(name)
                .and_then(|text| text.parse().ok())
                .unwrap_or(0)
        };
        Summary {
            services: count("services"),
            volumes: count("volumes"),
            is_complete: one.tag("complete") == Some("true"),
            id: one.short_id.clone(),
            taken_at: one.time.clone(),
            ..Summary::default()
        }
    });
    Ok(summaries.collect())
}

/// What the backup with this id has.
pub(super) async fn read(restic: Restic<'_>, id: &str) -> Result<Contents, CopyFailure> {
    let json = restic
        .run(Run::of([
            "dump",
            "--no-lock",
            &id.replace('-', ""),
            &format!("/{FILE}"),
        ]))
        .await?;
    serde_json::from_slice(&json).map_err(|_| {
        CopyFailure::lasting(format!(
            "backup {id} can't be read: its file {FILE} is not valid"
        ))
    })
}
