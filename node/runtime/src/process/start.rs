//! Starts a task: writes its folder, then starts its parent process.

use std::{fs, io, path::Path, process::Command};

use shoal_host::{descriptors, own_binary};

use super::{
    SUBCOMMAND, cgroup, environment,
    folder::TaskFolder,
    ports::Ports,
    prepare::{Prepared, Refusal, prepare},
};
use crate::{
    Assignment,
    fence::{Fences, Target},
};

/// Starts a task's parent. Blocks until the parent has claimed the task. After a refusal, nothing runs and the folder
/// is removed.
pub(super) fn start(
    launch: Assignment,
    folder: &TaskFolder,
    ports: &Ports,
    fences: &Fences,
    binary: &Path,
) -> Result<Prepared, Refusal> {
    let chosen = ports.choose(launch.spec.ports())?;
    let (id, task) = (launch.task, launch.task.to_string());
    let started = prepare(launch, chosen.clone()).and_then(|mut prepared| {
        if prepared.record.launch.fence.is_some() {
            prepared.set_lease_file(&fences.lease_file(id));
        }
        write(folder, &mut prepared).map_err(|cause| Refusal::Folder {
            folder: folder.path().to_owned(),
            cause,
        })?;
        start_fence(fences, &prepared).map_err(Refusal::Fence)?;
        start_parent(folder, &task, binary).map_err(Refusal::Parent)?;
        Ok(prepared)
    });
    if started.is_err() {
        ports.release(&chosen);
        let _ = folder.cgroups(id).remove();
        // If this fails, the folder does not exist, or the agent removes it after its next start.
        let _ = fs::remove_dir_all(folder.path());
    }
    started
}

/// Writes the task's folder and creates its cgroups. The launch record comes last, because it contains the warnings
/// about limits that can't be enforced.
fn write(folder: &TaskFolder, prepared: &mut Prepared) -> io::Result<()> {
    folder.create()?;
    let launch = &prepared.record.launch;
    let limits = &launch.spec.task_template.resources.limits;
    // The fence finds the processes of its task by their cgroup.
    let plan = cgroup::plan(limits, launch.task, launch.fence.is_some());
    let planned = plan.cgroups();
    prepared.set_cgroups(&planned);
    // Store the paths before the cgroups are created. Otherwise nobody could remove them after a crash.
    write_programs(folder, prepared)?;
    let (made, warnings) = plan.make();
    if made != planned {
        prepared.set_cgroups(&made);
        write_programs(folder, prepared)?;
    }
    prepared.record.warnings.extend(warnings);
    folder.write_launch(&prepared.record)
}

fn write_programs(folder: &TaskFolder, prepared: &Prepared) -> io::Result<()> {
    folder.write_program(TaskFolder::MAIN, &prepared.main)?;
    match &prepared.check {
        Some(check) => folder.write_program(TaskFolder::CHECK, check),
        None => Ok(()),
    }
}

/// Starts the fence, if the task has one.
fn start_fence(fences: &Fences, prepared: &Prepared) -> Result<(), String> {
    let launch = &prepared.record.launch;
    let Some(fence) = launch.fence else {
        return Ok(());
    };
    let id = launch.task.to_string();
    let target = match prepared.main.cgroups.is_empty() {
        true => Target::Variable {
            name: environment::TASK_ID.to_owned(),
            value: id,
        },
        false => Target::Group(id),
    };
    fences.start(launch.task, fence)?;
    fences.aim(launch.task, &target)
}

/// Starts the parent. The process that is started here forks the parent and exits, so that the parent is not a child of
/// the agent.
fn start_parent(folder: &TaskFolder, task: &str, binary: &Path) -> Result<(), String> {
    let former_limit = descriptors::former_limit();
    own_binary::leave_behind(
        Command::new(binary)
            .arg(SUBCOMMAND)
            .arg(folder.path())
            .env_clear()
            .env(environment::TASK_ID, task)
            .envs(former_limit.map(|soft| (environment::OPEN_FILES, soft.to_string()))),
    )
}
