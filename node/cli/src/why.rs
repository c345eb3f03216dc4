//! `shoal why SERVICE[.SLOT]`: shows which node owns a slot, which node would take it over, and why the other nodes are
//! not chosen.

use clap::{Args, ValueEnum};
use serde::Deserialize;
use serde_json::Value;
use shoal_api_types::objects::{Candidate, NamedNode, Why};
use shoal_client::{client::AgentClient, error::CliError, query::Target};
use shoal_membership::identity::Base36;

use super::{
    failures,
    format::{json::indent, table::align, words::harmless},
    session::Session,
};
use crate::zone::{self, ZoneArgs};

/// Options of `why`.
#[derive(Args, Debug)]
pub(crate) struct WhyArgs {
    /// A service, or one of its slots, such as web, web.3 or till.1@shop-2
    #[arg(value_name = "SERVICE[.SLOT]")]
    subject: String,
    /// Format
    #[arg(long, value_enum, default_value_t = WhyFormat::Text)]
    format: WhyFormat,
    #[command(flatten)]
    zone: ZoneArgs,
}

/// Output formats of `why`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum WhyFormat {
    /// For people
    Text,
    /// The agent's answer as JSON
    Json,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, mut args: WhyArgs) -> Result<(), CliError> {
    if let Some((subject, zone)) = args.subject.split_once('@') {
        (args.subject, args.zone.zone) = (subject.to_owned(), Some(zone.to_owned()));
    }
    let (service, slot) = split_slot(&args.subject).unwrap_or((&args.subject, "1"));
    // The slot of a global service names its zone already.
    if args.zone.zone.is_none() && (args.format == WhyFormat::Json || slot.parse::<u64>().is_err())
    {
        return explain(session, &args, None).await;
    }
    let mut zones = zone::running(session, &[service.to_owned()])
        .await
        .unwrap_or_default();
    zones.retain(|zone| {
        args.zone
            .zone
            .as_ref()
            .is_none_or(|name| *name == zone.name)
    });
    if zones.is_empty() {
        return explain(session, &args, args.zone.zone.as_deref()).await;
    }
    for (at, zone) in zones.iter().enumerate() {
        if at > 0 {
            session.out.line("")?;
        }
        match zone.nodes_up {
            0 => session.out.note(&harmless(&format!(
                "zone {} is offline, and places its tasks by itself",
                zone.name
            )))?,
            _ => explain(session, &args, Some(&zone.name)).await?,
        }
    }
    Ok(())
}

async fn explain(
    session: &mut Session,
    args: &WhyArgs,
    zone: Option<&str>,
) -> Result<(), CliError> {
    let path = Target::new("/shoal/v1/why");
    let target = match split_slot(&args.subject) {
        Some((service, slot)) => path.segment(service).segment(slot),
        None => path.segment(&args.subject),
    };
    let body = match session.client.get_bytes(target.maybe("zone", zone)).await {
        Ok(body) => body,
        Err(error) => return Err(explain_refusal(&session.client, &args.subject, error).await),
    };
    let answer: Value = serde_json::from_slice(&body).map_err(|error| {
        CliError::failed(format!("the agent's answer is not valid JSON: {error}"))
    })?;
    if args.format == WhyFormat::Json {
        return session.out.line(&indent(&String::from_utf8_lossy(&body)));
    }
    let slots = match &answer {
        Value::Array(_) => Vec::deserialize(&answer),
        one => Why::deserialize(one).map(|one| vec![one]),
    };
    let slots = slots
        .map_err(|error| CliError::failed(format!("the agent's answer can't be read: {error}")))?;
    for (at, slot) in slots.iter().enumerate() {
        if at > 0 {
            session.out.line("")?;
        }
        let name = zone.map_or(slot.slot.clone(), |zone| format!("{}@{zone}", slot.slot));
        session.out.data(render(&Why {
            slot: name,
            ..slot.clone()
        }))?;
    }
    if let Some(first) = slots.first() {
        let slot = (!answer.is_array()).then_some(first.slot.as_str());
        for failure in failures::fetch(session, &[first.service_id.as_str()], slot, zone).await {
            session
                .out
                .line(&format!("\n{}", failures::text(&failure)))?;
        }
    }
    let subject = harmless(&args.subject);
    match slots.last().map(|last| last.not_shown) {
        None => session.out.note(&format!(
            "{subject} has no slots now, for example because it is scaled to 0, or runs only in other zones"
        )),
        Some(0) => Ok(()),
        Some(others) => session.out.note(&format!(
            "{others} more slots are not shown: for one of them, type `shoal why {subject}.SLOT`"
        )),
    }
}

/// If the subject is a node, returns an error that says how to list the node's tasks. Otherwise returns this error.
async fn explain_refusal(client: &AgentClient, subject: &str, error: CliError) -> CliError {
    let target = Target::new("/nodes").segment(subject);
    let node: Result<Option<Value>, CliError> = client.find(&target).await;
    let name = harmless(subject);
    match node {
        Ok(Some(_)) => CliError::failed(format!(
            "{name} is a node, not a service: `shoal node ps {name}` lists its tasks"
        )),
        _ => error,
    }
}

/// Splits `web.3` into service and slot. For a global service, the name of a node replaces the slot: `agent.pi.local`.
/// Names of services contain no dots. `docker ps` shows the names of containers, which end with the id of the task:
/// `web.3.ID`.
fn split_slot(subject: &str) -> Option<(&str, &str)> {
    let (service, slot) = subject.split_once('.')?;
    let slot = match slot.rsplit_once('.') {
        Some((slot, task)) if task.parse::<Base36>().is_ok() => slot,
        _ => slot,
    };
    (!slot.is_empty() && !service.is_empty()).then_some((service, slot))
}

fn render(slot: &Why) -> String {
    let mut text = String::new();
    let title = format!("{}.{}", slot.service, slot.slot);
    let mut line = |name: &str, value: String| {
        if !value.is_empty() {
            text.push_str(&format!("{name:<10}{}\n", harmless(&value)));
        }
    };
    line("Slot:", title);
    line(
        "Owner:",
        slot.owner
            .as_ref()
            .and_then(node)
            .unwrap_or_else(|| "none".into()),
    );
    line(
        "Next:",
        slot.next.as_ref().and_then(node).unwrap_or_else(|| {
            match slot.without_next.as_deref().unwrap_or_default() {
                "" => "none".into(),
                reason => format!("none. If the owner fails: {reason}"),
            }
        }),
    );
    for summary in &slot.summary {
        line("", summary.to_owned());
    }
    let nodes = &slot.nodes;
    if !nodes.is_empty() {
        let mut lines = vec!["RANK\tNODE\tID\tVERDICT".to_owned()];
        lines.extend(nodes.iter().map(node_line));
        text.push('\n');
        text.push_str(&align(&lines));
    }
    text
}

fn node(node: &NamedNode) -> Option<String> {
    match (
        node.hostname.as_deref().unwrap_or_default(),
        node.id.as_str(),
    ) {
        ("", "") => None,
        ("", id) => Some(id.to_owned()),
        (name, "") => Some(name.to_owned()),
        (name, id) => Some(format!("{name} ({id})")),
    }
}

fn node_line(node: &Candidate) -> String {
    let rank = node.rank.map_or("-".to_owned(), |rank| rank.to_string());
    [&rank, &node.hostname, &node.id, &node.verdict]
        .map(|text| harmless(text))
        .join("\t")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slot_is_the_part_after_the_first_dot() {
        assert_eq!(split_slot("web.3"), Some(("web", "3")));
        assert_eq!(split_slot("web"), None);
        assert_eq!(split_slot("web."), None);
        assert_eq!(split_slot(".3"), None);
        let node = split_slot("agent.pi-1.local");
        assert_eq!(node, Some(("agent", "pi-1.local")));
        let container = split_slot("web.3.0qqh89xx4deo0zbwg57feg5u9");
        assert_eq!(container, Some(("web", "3")));
    }
}
