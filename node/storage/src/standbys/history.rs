//! restic reads a standby: for the history on the same machine, and for backups. The app notices nothing.

use std::{fs, path::PathBuf, time::Duration};

use serde::{Deserialize, Serialize};
use shoal_api_types::{jobs::Purpose, repository::Repository};
use shoal_host::wall_time;
use shoal_membership::NodeId;
use shoal_scheduler::volume::CopyFailure;
use shoal_standby::Round;

use super::{Held, Standbys};
use crate::{
    files::{self, SPARE_BYTES},
    machine::Machine,
    repository,
    snapshots::{
        keeping, raw_links, repairing,
        restic::{Restic, Run},
        restic_errors::ResticError,
        salvage,
    },
    wire::{self, Request},
};

/// The time between two snapshots, in seconds. It begins shorter, because a new app changes most.
const EVERY: u64 = 3_600;
const EVERY_MIN: u64 = 1_200;

/// The last snapshot of a standby.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Note {
    /// When the first and the last one were made, in seconds since 1970.
    since: Option<u64>,
    at: u64,
    /// The ids of the round and of its snapshot.
    round: String,
    snapshot: String,
}

impl Held {
    fn note_file(&self) -> PathBuf {
        self.standby.folder().join("history.json")
    }

    fn note(&self) -> Note {
        serde_json::from_slice(&fs::read(self.note_file()).unwrap_or_default()).unwrap_or_default()
    }

    /// The id of the snapshot with the same files as a round.
    pub(crate) fn snapshot_of(&self, machine: &Machine, round: &str) -> Option<String> {
        let note = self.note();
        (note.round == round
            && repository::ids_in(&machine.copies_folder().join(&self.name))
                .contains(&note.snapshot))
        .then_some(note.snapshot)
    }

    pub(super) fn needs_snapshot(&self, machine: &Machine) -> bool {
        let note = self.note();
        let is_time = wall_time::now().as_secs().abs_diff(note.at)
            >= note
                .at
                .abs_diff(note.since.unwrap_or(note.at))
                .clamp(EVERY_MIN, EVERY);
        self.standby.newest_round().is_some_and(|round| {
            machine.is_damaged(&self.name)
                || (is_time && self.snapshot_of(machine, &round.id).is_none())
        })
    }

    /// Stores volumes of the round that the files have.
    async fn store(
        &self,
        machine: &Machine,
        repository: &Repository,
        (round, names): (&Round, &[String]),
        mut arguments: Vec<String>,
    ) -> Result<String, ResticError> {
        let mut volumes = Vec::from_iter(
            repository::entries(&self.standby.files())
                .into_iter()
                .filter(|name| names.contains(name))
                .map(|name| (name.clone(), self.standby.files().join(name))),
        );
        if volumes.len() != names.len() {
            return Err(CopyFailure::lasting("the standby lacks a volume".to_owned()).into());
        }
        let (listed, scratch) = (volumes.clone(), machine.scratch_folder());
        let links = files::blocking(move || raw_links::list(&listed, &scratch?))
            .await
            .map_err(|error| machine.file_failure(raw_links::LIST, &error))?;
        volumes.extend(
            links
                .path()
                .metadata()
                .is_ok_and(|list| list.len() > 0)
                .then(|| (raw_links::LIST.to_owned(), links.path().to_owned())),
        );
        volumes.sort();
        let (mut frugal, time) = (
            repository.clone(),
            jiff::Timestamp::from_second(round.taken_at.cast_signed()).unwrap_or_default(),
        );
        frugal.variables.extend(
            [("TZ", "UTC"), ("GOMAXPROCS", "1"), ("GOGC", "25")]
                .map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
        arguments.push(format!("--time={}", time.strftime("%Y-%m-%d %H:%M:%S")));
        Restic(machine, &frugal)
            .store(Run {
                volumes: &volumes,
                ..Run::of(arguments)
            })
            .await
    }
}

/// How a snapshot gets its place in the budget. An urgent one waits for that only once it has the files, as a failover does.
#[derive(Clone, Copy)]
pub(super) enum Turn {
    Urgent,
    Taken,
}

/// Puts the newest round into the history, and returns the id of its snapshot. `only`: the id that the round must have.
pub(super) async fn archive(
    machine: &Machine,
    held: &Held,
    only: Option<&str>,
    purpose: Option<Purpose>,
    turn: Turn,
) -> Result<String, CopyFailure> {
    let name = &held.name;
    let id = held.read(machine, |round| async move {
        if let Some(id) = only.filter(|id| *id != round.id) {
            return Err(CopyFailure::lasting(format!(
                "a newer round has replaced standby {id}: choose another id from shoal snapshot ls"
            )));
        }
        match held.snapshot_of(machine, &round.id) {
            Some(id) if purpose.is_none() && !machine.is_damaged(name) => Ok(id),
            _ => {
                let _turn = match turn {
                    Turn::Urgent => machine.budget.urgent().await,
                    Turn::Taken => None,
                };
                add_snapshot(machine, held, &round, purpose).await
            }
        }
    });
    id.await
}

async fn add_snapshot(
    machine: &Machine,
    held: &Held,
    round: &Round,
    purpose: Option<Purpose>,
) -> Result<String, CopyFailure> {
    let (name, repository) = (&held.name, machine.copies_on(machine.me(), &held.name)?);
    let kept = repairing::get_ready(machine, name).await?;
    let no_room = || {
        CopyFailure::lasting(format!(
            "{} has too little room on its disk for a snapshot",
            machine.own_name()
        ))
    };
    if !kept.exists && kept.free_bytes < round.bytes.saturating_add(2 * SPARE_BYTES) {
        return Err(no_room());
    }
    let tags = [format!("{}={}", keeping::DATA, round.data)]
        .into_iter()
        .chain(purpose.map(keeping::tag_of))
        .chain(round.has_only_dump.then(|| keeping::ONLY_DUMP.to_owned()));
    let arguments = tags
        .map(|tag| format!("--tag={tag}"))
        .chain(kept.is_damaged.then(|| "--force".to_owned()))
        .collect();
    let storing = async {
        let _alone = keeping::reserve_writing(machine, name).await?;
        if !keeping::kept(machine, name)?.exists {
            Restic(machine, &repository).run(Run::of(["init"])).await?;
        }
        held.store(machine, &repository, (round, &round.volumes), arguments)
            .await
    };
    // The rounds need the rest of the disk more.
    let filling_up = async {
        while keeping::free_bytes(machine) >= 2 * SPARE_BYTES {
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    };
    let id = tokio::select! {
        biased;
        () = filling_up => return Err(no_room()),
        stored = storing => stored.inspect_err(|error| if error.is_of_damaged_copy() { machine.mark_damaged(name) })?,
    };
    if purpose == Some(Purpose::SetAside) {
        salvage::note(&machine.copies_folder(), &id)
            .map_err(|error| machine.file_failure(name, &error))?;
    }
    if kept.is_damaged {
        repairing::finish(machine, name, &id).await?;
    }
    let at = wall_time::now().as_secs();
    let note = Note {
        since: held.note().since.or(Some(at)),
        at,
        round: round.id.clone(),
        snapshot: id.clone(),
    };
    // Without the note, the next snapshot comes early.
    let _ = fs::write(held.note_file(), serde_json::json!(note).to_string());
    Ok(id)
}

/// The id of a snapshot with the files of a copy, which may be a round. With a purpose, a round gets a new snapshot.
pub(crate) async fn as_snapshot(
    standbys: &Standbys,
    keeper: NodeId,
    copy: &str,
    purpose: Option<Purpose>,
) -> Result<String, CopyFailure> {
    let machine = &*standbys.machine;
    let (_, id) = repository::split(copy)?;
    if keeper != machine.me() && machine.knows_standbys(keeper) {
        return wire::ask(
            machine,
            keeper,
            &Request::Archive {
                copy: copy.to_owned(),
                purpose,
            },
        )
        .await;
    }
    if keeper == machine.me() {
        crate::other_disk::check(machine)?;
    }
    let Some(held) = standbys
        .standby_with(copy)
        .await
        .filter(|_| keeper == machine.me())
    else {
        return Ok(id.to_owned());
    };
    if let Some(snapshot) = held.snapshot_of(machine, id).filter(|_| purpose.is_none()) {
        return Ok(snapshot);
    }
    archive(machine, &held, Some(id), purpose, Turn::Urgent).await
}

/// Stores parts of one round for a backup, each with its volumes and its tag. Returns the ids of their snapshots.
pub(crate) async fn back_up(
    standbys: &Standbys,
    copy: &str,
    repository: &Repository,
    parts: &[(Vec<String>, String)],
) -> Result<Vec<String>, CopyFailure> {
    let held = &standbys
        .standby_with(copy)
        .await
        .ok_or_else(|| CopyFailure::lasting("the copy is no standby".to_owned()))?;
    let storing = held.read(&standbys.machine, |round| async move {
        let mut ids = Vec::new();
        for (volumes, tag) in parts {
            ids.push(
                held.store(
                    &standbys.machine,
                    repository,
                    (&round, volumes),
                    vec![format!("--tag={tag}")],
                )
                .await?,
            );
        }
        Ok(ids)
    });
    storing.await
}
