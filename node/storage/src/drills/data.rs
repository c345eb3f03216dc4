//! Makes the throwaway copy of an app's volumes, from this machine's standbys or from the newest backup.

use std::path::Path;

use shoal_scheduler::{
    capacity::size_text, recovery::DrillSource, task::Slot, volume::CopyFailure,
};
use tokio::process::Command;

use super::{Halt, app::App};
use crate::{
    backups,
    files::{self, SPARE_BYTES},
    machine::Machine,
    schedule,
    snapshots::{
        raw_links,
        restic::{Restic, Run},
    },
    standbys::Standbys,
};

/// Puts a folder for each volume into the target.
pub(super) async fn fill(standbys: &Standbys, app: &App, target: &Path) -> Result<(), Halt> {
    match app.source {
        DrillSource::Copy => from_standbys(standbys, app, target).await,
        DrillSource::Backup => from_backup(&standbys.machine, app, target).await,
    }
}

/// The machine's own apps keep a tenth of what is free.
fn check_space(machine: &Machine, target: &Path, bytes: u64) -> Result<(), CopyFailure> {
    let free = files::free_bytes(&target.with_file_name("")).unwrap_or(0);
    let room = free.saturating_sub(SPARE_BYTES.max(free / 10));
    if bytes <= room {
        return Ok(());
    }
    let ([bytes, room], me) = ([bytes, room].map(size_text), machine.own_name());
    Err(CopyFailure::interruption(format!(
        "no room for the drill: the data takes {bytes}, and the disk of {me} has room for {room}"
    )))
}

async fn from_standbys(standbys: &Standbys, app: &App, target: &Path) -> Result<(), Halt> {
    let machine = &*standbys.machine;
    let mut done = Vec::new();
    for service in app
        .services
        .iter()
        .filter(|one| one.spec.copies().is_some())
    {
        let view = machine.view.borrow().clone();
        let copies = view.copies_near(machine.me(), service.id, Slot::Number(1));
        let own = copies.and_then(|all| all.kept.iter().find(|copy| copy.node == machine.me()));
        let name = own.and_then(|copy| machine.data.borrow().repositories.get(&copy.id).cloned());
        let missing = || {
            Halt::Refused(format!(
                "{} has no copy of {} yet",
                machine.own_name(),
                service.spec.name
            ))
        };
        let name = name.ok_or_else(missing)?;
        if done.contains(&name) {
            continue;
        }
        let held = standbys.standby(&name).await?;
        let source = held.files();
        if !source.exists() {
            let me = machine.own_name();
            return Err(Halt::Refused(format!(
                "the copy on {me} is no standby: upgrade all machines, and free space there"
            )));
        }
        held.read(machine, |round| async move {
            check_space(machine, target, round.bytes)?;
            copy(&source, target).await
        })
        .await?;
        done.push(name);
    }
    Ok(())
}

async fn copy(source: &Path, target: &Path) -> Result<(), CopyFailure> {
    let mut command = Command::new("cp");
    command
        .args(["--archive", "--reflink=auto", "--no-target-directory"])
        .args([source, target]);
    let output = command
        .kill_on_drop(true)
        .output()
        .await
        .map_err(|error| CopyFailure::interruption(format!("cp: {error}")))?;
    let complaint = String::from_utf8_lossy(&output.stderr)
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned();
    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| CopyFailure::lasting(complaint))
}

async fn from_backup(machine: &Machine, app: &App, target: &Path) -> Result<(), Halt> {
    let none =
        || Halt::Refused("there is no scheduled backup yet: see shoal backup schedule".to_owned());
    let (_, schedule) = schedule::current(machine).ok_or_else(none)?;
    let restic = Restic(machine, &schedule.repository);
    let newest = backups::list(restic)
        .await?
        .into_iter()
        .max_by_key(|one| one.taken_at.parse::<jiff::Timestamp>().ok());
    let id = newest.ok_or_else(none)?.id;
    let (contents, is_own) = (backups::read(restic, &id).await?, |name: &str| {
        app.services.iter().any(|one| one.spec.name == name)
    });
    if let Some(service) = contents.without_data.iter().find(|name| is_own(name)) {
        return Err(Halt::Data(format!(
            "backup {id} lacks the data of {service}"
        )));
    }
    let (mut done, folder) = (Vec::new(), target.display().to_string());
    for part in &contents.parts {
        if part
            .slots
            .iter()
            .any(|(name, slot)| is_own(name) && slot.unwrap_or(1) == 1 && !done.contains(&name))
        {
            let snapshot = part.snapshot.replace('-', "");
            let size = restic
                .run(Run::of([
                    "stats",
                    "--json",
                    "--no-lock",
                    "--mode",
                    "restore-size",
                    &snapshot,
                ]))
                .await?;
            let size: serde_json::Value = serde_json::from_slice(&size).unwrap_or_default();
            check_space(machine, target, size["total_size"].as_u64().unwrap_or(0))?;
            restic
                .run(Run::of([
                    "restore",
                    "--no-lock",
                    "--quiet",
                    "--target",
                    &folder,
                    &snapshot,
                ]))
                .await?;
            let target = target.to_owned();
            files::blocking(move || raw_links::correct(&target))
                .await
                .map_err(|error| Halt::Data(error.to_string()))?;
            done.extend(part.slots.iter().map(|(name, _)| name));
        }
    }
    match done.is_empty() {
        true => Err(Halt::Refused(format!(
            "the newest backup, {id}, has no data of {}",
            app.name
        ))),
        false => Ok(()),
    }
}
