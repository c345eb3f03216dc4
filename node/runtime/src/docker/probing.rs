//! Runs the health check of a starting container each second, because its engine waits a whole interval before the first one.
//!
//! Other tasks and updates wait for the first success. What the engine says about the container's health does not change.

use std::{fs, path::Path, time::Duration};

use bollard::{
    Docker,
    models::{ContainerInspectResponse, HealthConfig},
};
use shoal_scheduler::spec::Hook;
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tokio_util::task::AbortOnDropHandle;

use super::{hooks, observed::started_at};

/// The pause before each check.
const PACE: Duration = Duration::from_secs(1);
/// Docker's default for the interval, and for the timeout.
const DEFAULT_TIME: Duration = Duration::from_secs(30);
/// So many entries of a folder tell whether it is new.
const ENTRIES_MAX: usize = 64;

/// The checks of one task.
pub(super) struct Probing {
    /// When the task began, since 1970.
    began: Duration,
    /// The process that is being checked, or that was.
    pid: u32,
    checks: Option<AbortOnDropHandle<bool>>,
    has_passed: bool,
}

impl Probing {
    pub(super) const fn new(began: Duration) -> Self {
        Self {
            began,
            pid: 0,
            checks: None,
            has_passed: false,
        }
    }

    /// Whether this process of a container has passed a check. Begins the checks if the process is new.
    pub(super) fn has_passed(
        &mut self,
        docker: &Docker,
        found: &ContainerInspectResponse,
        pid: u32,
    ) -> bool {
        if std::mem::replace(&mut self.pid, pid) != pid {
            let checks = Check::of(found).map(|check| {
                let began = self.began.min(started_at(found));
                tokio::spawn(check.repeat(docker.clone(), began))
            });
            (self.checks, self.has_passed) = (checks.map(AbortOnDropHandle::new), false);
        }
        self.has_passed
    }

    /// Ends the checks, because the engine has a verdict of its own.
    pub(super) fn end(&mut self) {
        self.checks = None;
    }

    /// Returns when the checks have ended by themselves. Cancelling this loses nothing.
    pub(super) async fn news(&mut self) {
        match &mut self.checks {
            Some(checks) => self.has_passed = checks.await.unwrap_or(false),
            None => std::future::pending().await,
        }
        self.checks = None;
    }
}

#[derive(Debug, PartialEq)]
struct Check {
    container: String,
    command: Vec<String>,
    timeout: Duration,
    /// The folders of the machine to which the container can write.
    folders: Vec<String>,
}

impl Check {
    /// `None`: the container has no check, or the engine runs it often enough.
    fn of(found: &ContainerInspectResponse) -> Option<Self> {
        let config = found.config.as_ref()?;
        let HealthConfig {
            test,
            interval,
            timeout,
            ..
        } = config.healthcheck.as_ref()?;
        let (kind, words) = test.as_ref()?.split_first()?;
        let mut command = match kind.as_str() {
            "CMD" => Vec::new(),
            "CMD-SHELL" => (config.shell.clone().filter(|shell| !shell.is_empty()))
                .unwrap_or_else(|| ["/bin/sh", "-c"].map(str::to_owned).into()),
            _ => return None,
        };
        command.extend_from_slice(words);
        let time = |nanos: &Option<i64>| match nanos {
            Some(nanos @ 1..) => Duration::from_nanos(nanos.unsigned_abs()),
            _ => DEFAULT_TIME,
        };
        let mounts = found.mounts.iter().flatten();
        let written = mounts.filter(|mount| mount.rw == Some(true));
        (time(interval) > PACE * 2).then_some(Self {
            container: found.id.clone()?,
            command,
            timeout: time(timeout),
            folders: written.filter_map(|mount| mount.source.clone()).collect(),
        })
    }

    /// Returns at the first success, and says whether that counts.
    ///
    /// It does not for a service that fills an empty folder. Databases do that with a temporary server, which passes many
    /// checks, and their files rely on the interval to miss it.
    async fn repeat(self, docker: Docker, began: Duration) -> bool {
        let hook = Hook {
            command: self.command,
            ..Hook::default()
        };
        loop {
            sleep(PACE).await;
            // An engine can't end a command. So a slow one is awaited, and no second one starts beside it.
            let asked = Instant::now();
            let result = hooks::run_one(&docker, &self.container, hook.clone()).await;
            if result.is_ok() && asked.elapsed() <= self.timeout {
                break;
            }
        }
        let is_new = move |folder: &String| was_filled_since(Path::new(folder), began);
        let is_first_start = spawn_blocking(move || self.folders.iter().any(is_new));
        is_first_start.await.is_ok_and(|is_first| !is_first)
    }
}

/// Whether a folder has entries, and all are from after this time since 1970.
fn was_filled_since(folder: &Path, since: Duration) -> bool {
    // File times come from a coarser clock.
    let since = std::time::UNIX_EPOCH + since.saturating_sub(Duration::from_millis(10));
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut births = (entries.take(ENTRIES_MAX))
        .filter(|entry| entry.file_name() != "lost+found")
        .filter_map(|entry| entry.metadata().ok())
        .filter_map(|file| file.created().or_else(|_| file.modified()).ok())
        .peekable();
    births.peek().is_some() && births.all(|birth| birth >= since)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_host::wall_time;

    use super::*;

    fn command_of(config: serde_json::Value) -> Option<String> {
        let found = serde_json::from_value(json!({"Id": "c1", "Config": config})).unwrap();
        Check::of(&found).map(|check| check.command.join("|"))
    }

    #[test]
    fn the_command_is_the_one_that_the_engine_runs() {
        let shell = json!({"Test": ["CMD-SHELL", "a b"]});
        for (config, expected) in [
            (
                json!({"Healthcheck": {"Test": ["CMD", "a", "b"]}}),
                Some("a|b"),
            ),
            (json!({"Healthcheck": shell}), Some("/bin/sh|-c|a b")),
            (
                json!({"Healthcheck": shell, "Shell": ["bash", "-ec"]}),
                Some("bash|-ec|a b"),
            ),
            (json!({"Healthcheck": {"Test": ["NONE"]}}), None),
            (json!({"Healthcheck": {"Test": []}}), None),
            (
                json!({"Healthcheck": {"Test": ["CMD", "a"], "Interval": 1_000_000_000}}),
                None,
            ),
            (json!({}), None),
        ] {
            assert_eq!(command_of(config.clone()).as_deref(), expected, "{config}");
        }
    }

    #[test]
    fn only_a_folder_that_was_empty_at_the_start_tells_of_a_set_up() {
        let (folder, second) = (tempfile::tempdir().unwrap(), Duration::from_secs(1));
        let start = wall_time::now();
        assert!(!was_filled_since(folder.path(), start), "it stays empty");
        fs::write(folder.path().join("PG_VERSION"), "17").unwrap();
        assert!(was_filled_since(folder.path(), start - second));
        assert!(!was_filled_since(folder.path(), wall_time::now() + second));
    }
}
