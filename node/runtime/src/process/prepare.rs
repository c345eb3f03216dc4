//! Turns a spec into a program to run, or into the reason why this node can't run it.
//!
//! A task is refused if it can't have what it needs: a file, its user, or a mount. Other settings that don't work for
//! plain processes are ignored. Most of them cause a warning.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use shoal_scheduler::spec::{ContainerSpec, ServiceSpec};

use super::{
    cgroup::Cgroups,
    environment,
    folder::{LaunchRecord, PortRecord},
    limits, ports,
    program::Program,
    stop_signal, user,
};
use crate::{Assignment, template::BadTemplate};

/// Maximum total size of a program's arguments and environment, in bytes. The kernel's limit is higher.
const ARGUMENTS_SIZE_MAX: usize = 1 << 20;
/// If the agent is gone, a health check ends this long after its timeout.
const CHECK_MARGIN: Duration = Duration::from_secs(5);

/// Why this node can't run a task.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("image {0} needs a container engine, and this node has none")]
    Image(String),
    #[error("there is no command to run")]
    NoCommand,
    #[error("{what} need a container engine: this node runs commands as plain processes")]
    NeedsEngine { what: &'static str },
    #[error("executable not found: {name} (looked in PATH={path})")]
    NotFound { name: String, path: String },
    #[error("{} is not an executable file", .0.display())]
    NotExecutable(PathBuf),
    #[error("working directory {0} does not exist on this node")]
    NoDirectory(String),
    #[error("the command and its environment have more than {ARGUMENTS_SIZE_MAX} bytes in total")]
    TooLong,
    #[error("a healthcheck begins with CMD, CMD-SHELL or NONE, not {0:?}")]
    Healthcheck(String),
    #[error("{0}")]
    Files(String),
    #[error(transparent)]
    Template(#[from] BadTemplate),
    #[error(transparent)]
    User(#[from] user::UserError),
    #[error(transparent)]
    Limit(#[from] limits::LimitError),
    #[error(transparent)]
    StopSignal(#[from] stop_signal::SignalError),
    #[error(transparent)]
    Port(#[from] ports::NoPort),
    #[error("the task's folder {} can't be written: {cause}", folder.display())]
    Folder {
        folder: PathBuf,
        cause: std::io::Error,
    },
    #[error("the task's fence can't be started: {0}")]
    Fence(String),
    #[error("the task's parent process can't be started: {0}")]
    Parent(String),
}

/// The records that go into the task's folder before the start.
#[derive(Debug)]
pub(super) struct Prepared {
    pub(super) record: LaunchRecord,
    pub(super) main: Program,
    pub(super) check: Option<Program>,
}

impl Prepared {
    fn programs(&mut self) -> impl Iterator<Item = &mut Program> {
        [&mut self.main].into_iter().chain(&mut self.check)
    }

    /// Sets the cgroups that the programs enter when they start.
    pub(super) fn set_cgroups(&mut self, cgroups: &Cgroups) {
        for program in self.programs() {
            program.cgroups = cgroups.clone();
        }
    }

    /// Sets the file without which the programs don't start.
    pub(super) fn set_lease_file(&mut self, file: &Path) {
        for program in self.programs() {
            program.lease = Some(file.to_owned());
        }
    }
}

/// Checks a task's spec, and resolves users, paths and limits. Gives the folder with secrets to the task's user.
/// `ports` are the ports that were chosen for the task.
pub(super) fn prepare(launch: Assignment, ports: Vec<PortRecord>) -> Result<Prepared, Refusal> {
    let container = launch.spec.container();
    check_needs(container)?;
    let command = container.command_line();
    if command.first().is_none_or(String::is_empty) {
        return Err(Refusal::NoCommand);
    }
    let account = user::resolve(container)?;
    launch.check_files().map_err(Refusal::Files)?;
    if let Some(folder) = &launch.files.folder {
        user::give(folder, account.credentials.as_ref()).map_err(|cause| Refusal::Folder {
            folder: folder.clone(),
            cause,
        })?;
    }
    let environment = environment::environment(&launch, &ports, &account.home)?;
    let sizes = environment
        .iter()
        .map(|(name, value)| name.len() + value.len() + 2);
    let size: usize =
        sizes.sum::<usize>() + command.iter().map(|word| word.len() + 1).sum::<usize>();
    if size > ARGUMENTS_SIZE_MAX {
        return Err(Refusal::TooLong);
    }
    let directory = directory(container)?;
    let limits = container.ulimits.iter().map(limits::resolve);
    let main = Program {
        file: find(&command[0], &environment, &directory)?,
        arguments: command,
        environment,
        directory,
        user: account.credentials,
        limits: limits.collect::<Result<_, _>>()?,
        // Set later: cgroups are created only when everything else has been checked.
        cgroups: Cgroups::default(),
        lease: None,
        stop_signal: stop_signal::parse(&container.stop_signal)? as i32,
        stop_grace: container.stop_grace(),
        lifetime_s: None,
    };
    let check = check(container, &main)?;
    let warnings = warnings(&launch.spec);
    Ok(Prepared {
        record: LaunchRecord::new(launch.launch, ports, warnings),
        main,
        check,
    })
}

/// Checks that the task needs no container engine.
pub(super) fn check_needs(container: &ContainerSpec) -> Result<(), Refusal> {
    if !container.is_process() {
        return Err(Refusal::Image(container.image.clone()));
    }
    match container.mounts.is_empty() {
        true => Ok(()),
        false => Err(Refusal::NeedsEngine { what: "mounts" }),
    }
}

fn directory(container: &ContainerSpec) -> Result<PathBuf, Refusal> {
    let directory = match container.dir.as_str() {
        "" => "/",
        directory => directory,
    };
    let path = Path::new("/").join(directory);
    match path.is_dir() {
        true => Ok(path),
        false => Err(Refusal::NoDirectory(directory.to_owned())),
    }
}

/// Finds an executable file as a shell does, with the task's own `PATH`.
fn find(
    name: &str,
    environment: &[(String, String)],
    directory: &Path,
) -> Result<PathBuf, Refusal> {
    if name.contains('/') {
        let file = directory.join(name);
        return match is_executable(&file) {
            true => Ok(file),
            false => Err(Refusal::NotExecutable(file)),
        };
    }
    let path = environment::value(environment, "PATH").unwrap_or_default();
    path.split(':')
        .map(|folder| directory.join(folder).join(name))
        .find(|file| is_executable(file))
        .ok_or_else(|| Refusal::NotFound {
            name: name.to_owned(),
            path: path.to_owned(),
        })
}

fn is_executable(file: &Path) -> bool {
    fs::metadata(file).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// The program of the health check. It differs from the task's own program only in its command and its maximum
/// lifetime.
fn check(container: &ContainerSpec, main: &Program) -> Result<Option<Program>, Refusal> {
    let Some(check) = container
        .healthcheck
        .as_ref()
        .filter(|check| check.is_active())
    else {
        return Ok(None);
    };
    let arguments: Vec<String> = match check.test.split_first() {
        Some((word, command)) if word == "CMD" => command.to_vec(),
        Some((word, line)) if word == "CMD-SHELL" => {
            let shell = ["/bin/sh", "-c"].map(String::from);
            shell.into_iter().chain(line.first().cloned()).collect()
        }
        Some((word, _)) => return Err(Refusal::Healthcheck(word.clone())),
        None => return Ok(None),
    };
    let timeout = super::health::timeout_of(check);
    let lifetime = timeout.saturating_add(CHECK_MARGIN).as_secs();
    Ok(Some(Program {
        file: find(&arguments[0], &main.environment, &main.directory)?,
        arguments,
        lifetime_s: Some(u32::try_from(lifetime).unwrap_or(u32::MAX)),
        ..main.clone()
    }))
}

/// The warnings about settings that don't work for plain processes, one sentence each.
fn warnings(spec: &ServiceSpec) -> Vec<String> {
    let container = spec.container();
    let ignored = [
        (container.read_only, "read-only root file system"),
        (container.tty, "terminal (tty)"),
        (container.open_stdin, "open standard input"),
        (container.init == Some(true), "init process"),
        (!container.hosts.is_empty(), "extra hosts"),
        (!container.sysctls.is_empty(), "sysctls"),
        (!container.capability_add.is_empty(), "added capabilities"),
        (
            !container.capability_drop.is_empty(),
            "dropped capabilities",
        ),
    ];
    let ignored = ignored.into_iter().filter(|(is_set, _)| *is_set);
    ignored
        .map(|(_, what)| format!("{what}: ignored, because the task is a plain process"))
        .collect()
}
