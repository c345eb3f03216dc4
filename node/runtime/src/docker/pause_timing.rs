//! Keeps pauses of containers apart from the starts of commands in them.
//!
//! No command can start in a paused container, and a health check that can't start counts as failed.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use bollard::{
    Docker, models::ContainerInspectResponse, query_parameters::ListContainersOptionsBuilder,
};
use futures_util::future::join_all;
use shoal_host::wall_time;
use tokio::time::{sleep, timeout};

use super::{EngineClient, gate::Gate, observed, other_containers::name_of};

/// How long a pause waits for a good moment.
const PAUSE_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a command waits for the end of a pause.
const COMMAND_WAIT_MAX: Duration = Duration::from_secs(120);
/// A pause must begin this long before a health check.
const LEAD: Duration = Duration::from_millis(500);
/// Docker's default.
const HEALTH_INTERVAL: Duration = Duration::from_secs(30);

/// A pause is remembered for so long.
const SPAN_AGE_MAX: Duration = Duration::from_secs(3_600);

/// Records the time from its creation until it is dropped as a pause of these containers.
struct Span {
    gate: Gate,
    containers: BTreeSet<String>,
    began: Duration,
}

impl Span {
    fn record(&self, end: Duration) {
        self.gate.spans.send_modify(|all| {
            all.retain(|_, span| self.began.saturating_sub(span.end) < SPAN_AGE_MAX);
            let containers = self.containers.iter().cloned();
            all.extend(containers.map(|one| (one, self.began..end)));
        });
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        self.record(wall_time::now() + LEAD);
    }
}

impl Gate {
    /// Whether one of the checks that make a container unhealthy has failed during a pause.
    pub(super) fn has_spoilt_check(&self, found: &ContainerInspectResponse) -> bool {
        let name = found.name.as_deref().unwrap_or_default();
        let short_id = format!("{:.12}", found.id.as_deref().unwrap_or_default());
        let spans = self.spans.borrow();
        let span = (spans.get(name.trim_start_matches('/'))).or(spans.get(&short_id));
        span.is_some_and(|span| observed::last_checks(found).any(|one| span.contains(&one.end)))
    }
}

impl EngineClient {
    fn gate(&self) -> Gate {
        self.0
            .as_ref()
            .map(|shared| shared.gate.clone())
            .unwrap_or_default()
    }

    /// Waits until no task is paused for a snapshot. No pause begins until the result is dropped.
    pub async fn begin_command(&self) -> impl Send + use<> {
        let gate = self.gate();
        let entering = async {
            loop {
                gate.pauses.until_zero().await;
                let command = gate.commands.enter();
                if gate.pauses.is_zero() {
                    return command;
                }
            }
        };
        timeout(COMMAND_WAIT_MAX, entering).await
    }

    /// Waits for a moment at which no command starts in these containers. Commands wait until the result is dropped.
    pub async fn begin_pause(&self, containers: &BTreeSet<String>) -> impl Send + use<> {
        let gate = self.gate();
        let pause = (!containers.is_empty()).then(|| gate.pauses.enter());
        let quiet = async {
            gate.commands.until_zero().await;
            let Some(docker) = self.now() else { return };
            let checked = with_health_checks(&docker).await;
            while join_all(
                containers
                    .intersection(&checked)
                    .map(|one| is_checked_soon(&docker, one)),
            )
            .await
            .contains(&Some(true))
            {
                sleep(LEAD / 4).await;
            }
        };
        // Otherwise one check may fail.
        let _ = timeout(PAUSE_WAIT_MAX, quiet).await;
        let span = Span {
            gate,
            containers: containers.clone(),
            began: wall_time::now(),
        };
        span.record(Duration::MAX);
        (pause, span)
    }
}

/// The names of all such containers. Others are not inspected: while a command starts in a container, `inspect` waits for
/// it, and blocks the pause.
async fn with_health_checks(docker: &Docker) -> BTreeSet<String> {
    let filters = HashMap::from([("health", vec!["starting", "healthy", "unhealthy"])]);
    let options = ListContainersOptionsBuilder::default().filters(&filters);
    let listed = docker.list_containers(Some(options.build())).await;
    listed.into_iter().flatten().map(name_of).collect()
}

/// Whether a health check of a container is under way, or about to start.
async fn is_checked_soon(docker: &Docker, container: &str) -> Option<bool> {
    let found = docker.inspect_container(container, None).await.ok()?;
    let last = observed::last_checks(&found).next();
    let last = last.map_or_else(|| observed::started_at(&found), |check| check.end);
    let interval = found
        .config?
        .healthcheck?
        .interval
        .filter(|nanos| *nanos > 0);
    let interval = interval.map_or(HEALTH_INTERVAL, |nanos| {
        Duration::from_nanos(nanos.unsigned_abs())
    });
    Some((last + interval).abs_diff(wall_time::now()) < LEAD.min(interval / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_check_that_ends_in_a_pause_is_excused() {
        let found = serde_json::from_str(
            r#"{"Id": "0123456789abcdef", "Name": "/db", "Config": {"Healthcheck": {"Retries": 2}}, "State": {"Health": {"Log": [
            {"End": "1970-01-01T00:00:10Z"}, {"End": "1970-01-01T00:00:20Z"}, {"End": "1970-01-01T00:00:30Z"}]}}}"#,
        )
        .unwrap();
        for (container, begin, is_excused) in [
            ("db", 19, true),
            ("0123456789ab", 19, true),
            ("db", 25, false),
            ("db", 9, false),
            ("web", 19, false),
        ] {
            let (gate, [begin, end]) =
                (Gate::default(), [begin, begin + 2].map(Duration::from_secs));
            gate.spans
                .send_replace([(container.to_owned(), begin..end)].into());
            assert_eq!(gate.has_spoilt_check(&found), is_excused, "{begin:?}");
        }
    }
}
