//! `shoal compose events`. The events come from the reports of tasks, because an engine knows only its own machine.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use shoal_api_types::objects::Task;
use shoal_client::{error::CliError, query::Target};

use super::{
    Selection,
    cluster::{Deployed, exit_status, has_ended},
    waiting::POLL_EVERY,
};
use crate::{
    format::{
        moment,
        words::{harmless, image},
    },
    session::Session,
    stack::of_stack,
};

#[derive(Args, Debug)]
pub(super) struct EventsArgs {
    /// Print each event as JSON
    #[arg(long)]
    json: bool,
    /// Also show events since this time, as far as the cluster still has their tasks
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// End at this time; 0s for now
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    #[command(flatten)]
    only: Selection,
}

struct Container {
    task: Task,
    service: String,
    name: String,
}

pub(super) async fn run(
    session: &mut Session,
    project: &str,
    args: &EventsArgs,
) -> Result<(), CliError> {
    let time = |text: &Option<String>| -> Result<Timestamp, CliError> {
        let seconds = text
            .as_ref()
            .map(|text| moment::since_1970(text, (session.now)()))
            .transpose()
            .map_err(CliError::Usage)?;
        Ok(seconds
            .and_then(|seconds| {
                Timestamp::from_duration(
                    SignedDuration::try_from_secs_f64(seconds.parse().ok()?).ok()?,
                )
                .ok()
            })
            .unwrap_or(Timestamp::MAX))
    };
    let (mut since, until) = (time(&args.since)?, time(&args.until)?);
    let (mut before, mut told) = (Vec::<Container>::new(), BTreeSet::new());
    loop {
        let (all, now) = (
            containers(session, project, &args.only.services).await?,
            (session.now)(),
        );
        let mut events = Vec::new();
        for one in &all {
            let [created, changed] = [&one.task.created_at, &one.task.status.timestamp]
                .map(|at| at.parse().unwrap_or(now));
            let started = if has_ended(&one.task) {
                created
            } else {
                changed
            };
            events.extend([(created, "create", one), (started, "start", one)]);
            events.extend(has_ended(&one.task).then_some((changed, "die", one)));
        }
        for gone in before
            .iter()
            .filter(|old| all.iter().all(|one| one.task.id != old.task.id))
        {
            events.extend([(now, "die", gone), (now, "destroy", gone)]);
        }
        events.sort_by_key(|(at, ..)| *at);
        for (at, action, one) in &events {
            if (since..=until).contains(at) && !told.contains(&(one.task.id.clone(), *action)) {
                session.out.line(&line(*at, action, one, args.json))?;
            }
        }
        session.out.flush()?;
        if now >= until {
            return Ok(());
        }
        told = events
            .iter()
            .map(|(_, action, one)| (one.task.id.clone(), *action))
            .collect();
        (before, since) = (all, Timestamp::MIN);
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn containers(
    session: &Session,
    project: &str,
    names: &[String],
) -> Result<Vec<Container>, CliError> {
    let services = Deployed::with_one_offs(session, project, names).await?;
    let tasks: Vec<Task> = session
        .client
        .get(Target::new("/tasks").filtered(&of_stack(project)))
        .await?;
    let started = tasks
        .into_iter()
        .filter(|task| !task.container_id().is_empty() || exit_status(task).is_some())
        .filter_map(|task| {
            let service = services
                .iter()
                .find(|one| one.id() == task.service_id && !one.spec.is_one_off())?;
            Some(Container {
                service: service.name.clone(),
                name: service.container_name(&task),
                task,
            })
        });
    Ok(started.collect())
}

fn line(at: Timestamp, action: &str, one: &Container, is_json: bool) -> String {
    let status = exit_status(&one.task)
        .filter(|_| action == "die")
        .map(|status| ("exitCode", status.to_string()));
    let attributes = BTreeMap::from_iter(status.into_iter().chain([
        ("image", image(&one.task.spec.container_spec.image)),
        ("name", one.name.clone()),
    ]));
    let id = one.task.container_id();
    if is_json {
        return json!({"action": action, "attributes": attributes, "id": id, "service": one.service, "time": at.to_string(), "type": "container"}).to_string();
    }
    let attributes = Vec::from_iter(
        attributes
            .iter()
            .map(|(name, value)| format!("{name}={value}")),
    )
    .join(", ");
    harmless(&format!(
        "{} container {action} {id} ({attributes})",
        at.strftime("%F %T%.6f")
    ))
}
