//! Finds out whether a restore has lost anything. If not, the old home need not set its data aside, and nobody is warned.
//!
//! A copy has the fingerprint of the home's files as a tag. The node that restores it notes this fingerprint, and the old
//! home later compares its files with it.

use std::{fs, io, path::PathBuf};

use super::session::Session;
use crate::{
    files::{self, Fingerprint},
    machine::Machine,
    snapshots::restic::{Listed, Restic, Run},
    wire::{self, Request},
};

const TAG: &str = "files";

/// `files` must be from before the snapshot.
pub(crate) fn tag(files: &Fingerprint) -> Option<String> {
    Some(format!("{TAG}={}", files.hash?))
}

pub(crate) async fn of_snapshot(restic: Restic<'_>, id: &str) -> Option<u64> {
    let listed = restic
        .run(Run::of(["snapshots", "--json", "--no-lock", id]))
        .await
        .ok()?;
    serde_json::from_slice::<Vec<Listed>>(&listed)
        .ok()?
        .first()?
        .tag(TAG)?
        .parse()
        .ok()
}

pub(crate) fn note_of(machine: &Machine, slot: &str) -> PathBuf {
    machine
        .data_dir
        .join("origins")
        .join(blake3::hash(slot.as_bytes()).to_hex().as_str())
}

/// Notes from which files the data of a slot on this machine descends.
pub(crate) fn note(machine: &Machine, slot: &str, origin: Option<u64>) -> io::Result<()> {
    let note = note_of(machine, slot);
    note.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(
        &note,
        origin.map(|hash| hash.to_string()).unwrap_or_default(),
    )?;
    shoal_host::flush::tree(&note)
}

pub(crate) fn noted(machine: &Machine, slot: &str) -> Option<u64> {
    fs::read_to_string(note_of(machine, slot))
        .ok()?
        .parse()
        .ok()
}

/// Whether the present data of a slot is known to descend from exactly the files in these folders.
pub(super) async fn is_continued(
    machine: &Machine,
    slot: &str,
    volumes: Vec<(String, PathBuf)>,
) -> bool {
    let home = machine
        .overview
        .borrow()
        .copied
        .iter()
        .find(|one| one.name == slot)
        .and_then(|one| one.home.parse().ok());
    // No copy has had the files that are left out.
    let Some(home) = home.filter(|_| !machine.has_exclusions(volumes.iter().map(|one| &one.0)))
    else {
        return false;
    };
    let Ok(Some(origin)) = wire::ask(
        machine,
        home,
        &Request::Origin {
            slot: slot.to_owned(),
        },
    )
    .await
    else {
        return false;
    };
    let folders = Vec::from_iter(volumes.iter().map(|(_, folder)| folder.clone()));
    // A round has another kind of fingerprint than a snapshot.
    Session::survey(machine, volumes)
        .await
        .is_ok_and(|own| own.fingerprint == Some(origin))
        || files::blocking(move || Fingerprint::of_unused(&folders))
            .await
            .is_ok_and(|own| own.hash == Some(origin))
}
