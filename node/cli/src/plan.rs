//! `--plan`: shows which tasks a change would start, stop and move, without making the change.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use shoal_api_types::objects::{ChangedSettings, Forecast, ForecastStep, Node, Service};
use shoal_client::{error::CliError, query::Target};

use super::{
    format::{table::align, words::harmless},
    session::Session,
};
use shoal_api_types::apps::request::{Change, ObjectKind};

const PATH: &str = "/shoal/v1/plan";

/// A service as it would be after the change. Without an id it is new, and without a spec it is removed.
pub(super) fn planned_change(id: Option<&str>, spec: Option<&Value>) -> Value {
    json!({ "ID": id, "Spec": spec })
}

/// Asks the agent whether the cluster would accept the changes. Nothing is written.
pub(super) async fn check(session: &Session, changes: Vec<Value>) -> Result<(), CliError> {
    if changes.is_empty() {
        return Ok(());
    }
    let changes = Value::Array(changes);
    let checked = session.client.post("/shoal/v1/check", Some(&changes)).await;
    checked.map(drop)
}

/// Asks the agent for the effects of the changes, and prints them. Nothing is written.
pub(super) async fn show(session: &mut Session, changes: Vec<Value>) -> Result<(), CliError> {
    ask_and_print(session, Target::new(PATH), &Value::Array(changes)).await
}

/// The same for one service with a new spec. Without a spec, the service would be removed.
pub(super) async fn show_service(
    session: &mut Session,
    service: &Service,
    spec: Option<&Value>,
) -> Result<(), CliError> {
    show(
        session,
        vec![planned_change(Some(service.id.as_str()), spec)],
    )
    .await
}

/// The same for a node with a new availability.
pub(super) async fn show_node(
    session: &mut Session,
    node: &Node,
    spec: &Value,
) -> Result<(), CliError> {
    ask_and_print(
        session,
        Target::new(PATH).segment("nodes").segment(&node.id),
        spec,
    )
    .await
}

async fn ask_and_print(
    session: &mut Session,
    target: Target,
    body: &Value,
) -> Result<(), CliError> {
    let answer = session.client.post(target, Some(body)).await?;
    session.warn(&answer)?;
    let Forecast {
        steps,
        pending,
        is_guess,
    } = answer.read()?;
    if !steps.is_empty() {
        let mut lines = vec!["SERVICE\tSLOT\tWHAT\tFROM\tTO".to_owned()];
        lines.extend(steps.iter().map(line));
        session.out.data(align(&lines))?;
    }
    for slot in &pending {
        let (service, number) = (slot.service.as_str(), slot.slot.as_str());
        let reason = harmless(&slot.reason);
        session
            .out
            .line(&format!("{service}.{number} would wait: {reason}"))?;
    }
    for changes in answer
        .read::<ChangedSettings>()?
        .settings
        .chunk_by(|one, other| one.service == other.service)
    {
        session.out.note(&format!(
            "Settings of {} that would change:",
            harmless(&changes[0].service)
        ))?;
        for change in changes {
            let [from, to] =
                [&change.from, &change.to].map(|value| value.as_deref().unwrap_or("(none)"));
            session.out.note(&format!(
                "  {}",
                harmless(&format!("{}: {from} -> {to}", change.setting))
            ))?;
        }
    }
    session.out.note(&summary(&steps, pending.len()))?;
    if is_guess {
        session.out.note(
            "A new service may get other nodes than this plan shows: they depend on its id, which does not exist yet.",
        )?;
    }
    Ok(())
}

fn line(step: &ForecastStep) -> String {
    let [from, to] = [&step.from, &step.to].map(|node| node.as_deref().unwrap_or_default());
    let columns = [&step.service, &step.slot, &step.action, from, to].map(harmless);
    columns.join("\t")
}

fn summary(steps: &[ForecastStep], pending: usize) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for step in steps {
        *counts.entry(&step.action).or_default() += 1;
    }
    let mut words: Vec<String> = counts
        .iter()
        .map(|(action, count)| format!("{count} to {action}"))
        .collect();
    if pending > 0 {
        words.push(format!("{pending} would wait for a node"));
    }
    match words.is_empty() {
        true => "No task would start, stop or move. Nothing was changed.".to_owned(),
        false => format!("{}. Nothing was changed.", words.join(", ")),
    }
}

/// The changes of services in an order, for [`check`] and [`show`].
pub(crate) fn of_services(changes: &[Change]) -> Vec<Value> {
    let planned = changes.iter().filter_map(|change| match change {
        Change::Put { existing, spec, .. } => Some(planned_change(
            existing.as_ref().map(|(id, _)| id.as_str()),
            Some(spec),
        )),
        Change::Remove { kind, id, .. } => {
            (*kind == ObjectKind::Service).then(|| planned_change(Some(id), None))
        }
    });
    planned.collect()
}

#[cfg(test)]
mod tests {
    use shoal_samples::typed;

    use super::*;

    #[test]
    fn the_last_line_counts_the_steps() {
        let step = |action: &str| json!({ "Action": action });
        let steps = [step("start"), step("start"), step("move")];
        assert_eq!(
            summary(&steps.map(typed), 1),
            "1 to move, 2 to start, 1 would wait for a node. Nothing was changed."
        );
        assert!(summary(&[], 0).starts_with("No task would"));
    }
}
