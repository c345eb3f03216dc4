//! Derives the state of a task from the engine's description of its container.

use std::{
    net::{IpAddr, Ipv4Addr},
    ops::Range,
    time::Duration,
};

use bollard::models::{
    ContainerInspectResponse, ContainerState, ContainerStateStatusEnum as Status,
    HealthStatusEnum as Health, PortMap,
};
use jiff::Timestamp;
use shoal_host::{boot_time, wall_time};
use shoal_scheduler::{
    spec::Protocol,
    task::{TaskAddress, TaskPort},
};

use crate::{Change, Live};

/// Docker's default for the number of failed checks in a row that make a container unhealthy.
const RETRIES: i64 = 3;
/// The exit status that Docker reports if a container's end was not seen, for example because of a power cut. Programs
/// can also end with it.
const LOST: i64 = 255;

/// The state of a container.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Observed {
    /// It was created but never started.
    Created,
    /// It runs. This is the task's state.
    Live(Change),
    /// It runs, but has failed its health check too often.
    Unhealthy(Live),
    /// It has ended.
    Ended(End),
}

/// How a container ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct End {
    pub(super) code: i32,
    /// Why it ended, if that is known. Otherwise empty.
    pub(super) cause: String,
    pub(super) at: Duration,
}

impl End {
    /// The task's final state, with errors in Swarm's words.
    pub(super) fn change(self, stopped: bool) -> Change {
        let Self { code, cause, at } = self;
        let error = match (stopped, code, cause.as_str()) {
            (true, ..) | (false, 0, "") => String::new(),
            (false, 0, cause) => format!("task: {cause}"),
            (false, code, "") => format!("task: non-zero exit ({code})"),
            (false, code, cause) => format!("task: non-zero exit ({code}): {cause}"),
        };
        Change::Exited {
            code,
            error,
            stopped,
            at,
        }
    }
}

/// Reads the engine's description of a container. `addresses` are those that are the same on all machines. `warnings` and
/// `memory` are the warnings and the memory limit of its task. The limit is in bytes, and 0 if there is none.
/// `was_unhealthy`: the container is being stopped because it was unhealthy. It stays unhealthy, even if a later check
/// succeeds.
pub(super) fn observe(
    found: &ContainerInspectResponse,
    addresses: Vec<TaskAddress>,
    warnings: &[String],
    memory: i64,
    was_unhealthy: bool,
) -> Observed {
    let unknown = ContainerState::default();
    let state = found.state.as_ref().unwrap_or(&unknown);
    let status = state.status.unwrap_or(Status::EMPTY);
    let health = match was_unhealthy {
        true => Some(Health::UNHEALTHY),
        false => health(found),
    };
    match status {
        Status::CREATED => Observed::Created,
        Status::EXITED | Status::STOPPED | Status::DEAD | Status::REMOVING | Status::EMPTY => {
            Observed::Ended(end(state, health, memory))
        }
        Status::RUNNING | Status::PAUSED | Status::RESTARTING | Status::STOPPING => {
            let live = Live {
                pid: state
                    .pid
                    .and_then(|pid| u32::try_from(pid).ok())
                    .unwrap_or_default(),
                ports: ports(found),
                addresses,
                warnings: warnings.to_vec(),
                since: when(state.started_at.as_deref()),
                container: found.id.clone().unwrap_or_default(),
            };
            match health {
                Some(Health::STARTING) => Observed::Live(Change::Starting(live)),
                Some(Health::UNHEALTHY) => Observed::Unhealthy(live),
                _ => Observed::Live(Change::Running(live)),
            }
        }
    }
}

/// The container's health. `None` if it has no health check.
///
/// Docker reports `unhealthy` whenever it runs no checks: while the container is paused, and after its end. So the
/// number of failed checks decides whether the container is unhealthy. If the number is too low, the container counts
/// as starting.
fn health(found: &ContainerInspectResponse) -> Option<Health> {
    let health = found.state.as_ref()?.health.as_ref()?;
    let retries = retries(found);
    let has_failed = health.failing_streak.is_none_or(|streak| streak >= retries);
    match health.status? {
        Health::UNHEALTHY if !has_failed => Some(Health::STARTING),
        status => Some(status),
    }
}

fn retries(found: &ContainerInspectResponse) -> i64 {
    let check = found
        .config
        .as_ref()
        .and_then(|config| config.healthcheck.as_ref());
    let retries = check.and_then(|check| check.retries);
    retries.filter(|retries| *retries > 0).unwrap_or(RETRIES)
}

/// The times of as many checks as make a container unhealthy, since 1970, the newest first. The engine lists only the last five.
pub(super) fn last_checks(
    found: &ContainerInspectResponse,
) -> impl Iterator<Item = Range<Duration>> {
    let log = found
        .state
        .iter()
        .filter_map(|state| state.health.as_ref()?.log.as_ref())
        .flatten();
    let last = log
        .rev()
        .take(retries(found).try_into().unwrap_or(usize::MAX));
    last.map(|check| when(check.start.as_deref())..when(check.end.as_deref()))
}

/// The address at which this machine reaches the container. It is 127.0.0.1 if the container shares the machine's
/// network.
pub(super) fn address(found: &ContainerInspectResponse) -> Option<IpAddr> {
    let mode = found.host_config.as_ref()?.network_mode.as_deref();
    if mode == Some("host") {
        return Some(Ipv4Addr::LOCALHOST.into());
    }
    let networks = found.network_settings.as_ref()?.networks.as_ref()?;
    // The first network has priority: a machine does not reach its own containers on a macvlan network.
    let first = mode.and_then(|name| networks.get(name));
    let addresses = first
        .into_iter()
        .chain(networks.values())
        .flat_map(|network| {
            let both = [&network.ip_address, &network.global_ipv6_address];
            both.into_iter().flatten()
        });
    addresses.filter_map(|text| text.parse().ok()).next()
}

fn end(state: &ContainerState, health: Option<Health>, memory: i64) -> End {
    let code = state.exit_code.unwrap_or(0);
    let error = state.error.as_deref().unwrap_or_default();
    let cause = if state.oom_killed == Some(true) {
        match memory {
            0 => "out of memory (the whole machine, not the task's limit)".to_owned(),
            limit => format!("out of memory (limit {} MiB)", limit / (1 << 20)),
        }
    } else if health == Some(Health::UNHEALTHY) {
        "dockerexec: unhealthy container".to_owned()
    } else if code == LOST && is_from_before_boot(state) {
        "its machine was restarted or had no power".to_owned()
    } else {
        error.to_owned()
    };
    End {
        code: i32::try_from(code).unwrap_or(-1),
        cause,
        at: when(state.finished_at.as_deref()),
    }
}

/// Whether a container started before this machine's boot, and the engine noticed its end only afterwards.
fn is_from_before_boot(state: &ContainerState) -> bool {
    let boot = wall_time::now().saturating_sub(boot_time::now());
    when(state.started_at.as_deref()) < boot && when(state.finished_at.as_deref()) >= boot
}

/// When a container started, since 1970.
pub(super) fn started_at(found: &ContainerInspectResponse) -> Duration {
    when(
        found
            .state
            .as_ref()
            .and_then(|state| state.started_at.as_deref()),
    )
}

/// Parses a time since 1970-01-01 UTC. If it is missing or Go's zero time, returns the current time.
fn when(text: Option<&str>) -> Duration {
    let at = text.and_then(|text| text.parse::<Timestamp>().ok());
    let at = at.and_then(|at| Duration::try_from(at.as_duration()).ok());
    let at = at.filter(|at| !at.is_zero());
    at.unwrap_or_else(wall_time::now)
}

fn ports(found: &ContainerInspectResponse) -> Vec<TaskPort> {
    let map: Option<&PortMap> = found
        .network_settings
        .as_ref()
        .and_then(|network| network.ports.as_ref());
    let mut ports: Vec<TaskPort> = map
        .into_iter()
        .flatten()
        .flat_map(|(name, bindings)| {
            let published = bindings.iter().flatten();
            let hosts = published.filter_map(|binding| binding.host_port.as_deref());
            let mut ports: Vec<_> = hosts.filter_map(|host| port(name, host)).collect();
            if ports.is_empty() {
                // The port is exposed, but not published on this machine.
                ports.extend(port(name, "0"));
            }
            ports
        })
        .collect();
    // A published port may have two bindings, for IPv4 and IPv6.
    ports.sort();
    ports.dedup();
    ports
}

fn port(name: &str, host: &str) -> Option<TaskPort> {
    let (target, protocol) = name.split_once('/').unwrap_or((name, "tcp"));
    Some(TaskPort {
        target: target.parse().ok()?,
        host: host.parse().ok()?,
        protocol: match protocol {
            "udp" => Protocol::Udp,
            "sctp" => Protocol::Sctp,
            _ => Protocol::Tcp,
        },
    })
}

/// The final state of a task if the engine can't say how its container ended. `stopped`: the container was stopped, by
/// the agent or with its engine. If not, another program has removed it.
pub(super) fn gone(stopped: bool) -> Change {
    Change::Exited {
        code: 137,
        error: match stopped {
            true => String::new(),
            false => "task: its container was removed from the engine".to_owned(),
        },
        stopped,
        at: wall_time::now(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Observed {
        let found = serde_json::from_str(text).unwrap();
        observe(&found, Vec::new(), &["slow".to_owned()], 64 << 20, false)
    }

    const STARTED: &str = r#""StartedAt":"1970-01-01T00:00:05.5Z""#;

    #[test]
    fn a_container_with_a_health_check_counts_as_running_only_when_it_is_healthy() {
        let running = of(&format!(
            r#"{{"Id":"c1","State":{{"Status":"running","Pid":42,{STARTED}}},
            "NetworkSettings":{{"Ports":{{"80/tcp":[{{"HostIp":"0.0.0.0","HostPort":"8080"}},{{"HostIp":"::","HostPort":"8080"}}],"53/udp":null}}}}}}"#
        ));
        let Observed::Live(Change::Running(live)) = running else {
            panic!("{running:?}");
        };
        assert_eq!((live.pid, live.container.as_str()), (42, "c1"));
        assert_eq!(live.since, Duration::from_millis(5_500));
        assert_eq!(live.warnings, ["slow"]);
        let ports: Vec<_> = live
            .ports
            .iter()
            .map(|one| (one.target, one.host))
            .collect();
        assert_eq!(ports, [(53, 0), (80, 8080)], "53 is only exposed");
        let with = |health: &str| {
            of(&format!(
                r#"{{"State":{{"Status":"running",{STARTED},"Health":{{"Status":"{health}"}}}}}}"#
            ))
        };
        assert!(matches!(
            with("starting"),
            Observed::Live(Change::Starting(_))
        ));
        assert!(matches!(with("unhealthy"), Observed::Unhealthy(_)));
        assert!(matches!(with("none"), Observed::Live(Change::Running(_))));
        assert!(matches!(
            with("healthy"),
            Observed::Live(Change::Running(_))
        ));
    }

    #[test]
    fn a_container_is_unhealthy_only_after_enough_failures() {
        let with = |status: &str, streak: i64, retries: i64| {
            of(&format!(
                r#"{{"Config":{{"Healthcheck":{{"Retries":{retries}}}}},"State":{{"Status":"{status}","ExitCode":0,
                "Health":{{"Status":"unhealthy","FailingStreak":{streak}}}}}}}"#
            ))
        };
        assert!(matches!(with("running", 3, 0), Observed::Unhealthy(_)));
        assert!(matches!(with("running", 1, 1), Observed::Unhealthy(_)));
        assert!(matches!(
            with("paused", 2, 0),
            Observed::Live(Change::Starting(_))
        ));
        let error = |ended: Observed| match ended {
            Observed::Ended(end) => end.cause,
            other => panic!("{other:?}"),
        };
        assert_eq!(error(with("exited", 0, 0)), "");
        assert_eq!(
            error(with("exited", 4, 4)),
            "dockerexec: unhealthy container"
        );
    }

    fn ended(state: &str, stopped: bool) -> (i32, String) {
        let text = format!(
            r#"{{"State":{{"Status":"exited","FinishedAt":"1970-01-01T00:00:07Z",{state}}}}}"#
        );
        match of(&text) {
            Observed::Ended(end) => match end.change(stopped) {
                Change::Exited {
                    code, error, at, ..
                } => {
                    assert_eq!(at, Duration::from_secs(7));
                    (code, error)
                }
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    /// Seen by a user after a power cut: the tasks of the machine looked as if their programs had failed.
    #[test]
    fn a_task_that_ended_with_its_machine_says_so() {
        let error = |code: i32, started: &str, finished: &str| {
            let state = format!(
                r#""Status":"exited","ExitCode":{code},"StartedAt":"{started}","FinishedAt":"{finished}""#
            );
            match of(&format!(r#"{{"State":{{{state}}}}}"#)) {
                Observed::Ended(end) => end.cause,
                other => panic!("{other:?}"),
            }
        };
        let (before, after) = ("1970-01-02T00:00:00Z", "2900-01-01T00:00:00Z");
        let words = "its machine was restarted or had no power";
        assert_eq!(error(255, before, after), words);
        assert_eq!(error(1, before, after), "");
        assert_eq!(error(255, before, before), "", "it had ended before");
        assert_eq!(error(255, after, after), "", "it ran after the boot");
    }

    #[test]
    fn errors_have_swarms_words() {
        assert_eq!(ended(r#""ExitCode":0"#, false), (0, String::new()));
        assert_eq!(ended(r#""ExitCode":143"#, true), (143, String::new()));
        assert_eq!(ended(r#""ExitCode":2"#, false).1, "task: non-zero exit (2)");
        assert_eq!(
            ended(r#""ExitCode":137,"OOMKilled":true"#, false).1,
            "task: non-zero exit (137): out of memory (limit 64 MiB)"
        );
        assert_eq!(
            ended(r#""ExitCode":137,"Health":{"Status":"unhealthy"}"#, false).1,
            "task: non-zero exit (137): dockerexec: unhealthy container"
        );
        assert_eq!(
            ended(r#""ExitCode":128,"Error":"no such device""#, false).1,
            "task: non-zero exit (128): no such device"
        );
        assert_eq!(of(r#"{"State":{"Status":"created"}}"#), Observed::Created);
    }
}
