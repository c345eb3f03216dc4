//! `shoal events`: prints changes in the cluster as the agent's node learns of them, and events of its container
//! engine.

use bytes::BytesMut;
use clap::Args;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;
use shoal_api_types::objects::Event;
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};

use super::{
    format::{
        colours, moment,
        template::{Missing, Template},
        words::harmless,
    },
    orders,
    session::Session,
    streamed,
};

/// The largest event that is accepted, in bytes.
const LINE_MAX: usize = 1 << 20;

/// Start of a filter that selects events of commands in containers.
const OF_COMMANDS: &str = "event=exec_";

/// The attributes of a container's event that a line shows. The others are the container's labels.
const OF_CONTAINERS: [&str; 5] = ["exitCode", "image", "name", "oldName", "signal"];

/// Options of `events`.
#[derive(Args, Debug)]
pub(crate) struct EventsArgs {
    /// List who has ordered what, instead of following events; '--format json' exports the list
    #[arg(long, conflicts_with = "filter")]
    orders: bool,
    /// Also show events since this time: 2026-11-22T10:00:00Z, or 42m for 42 minutes ago
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Show events until this time; 0s for now
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Only events that match: scope=swarm (the cluster without this machine's containers), type=service, event=update,
    /// service=NAME, node=NAME, network=NAME. Commands in containers, such as health checks, are shown only with a
    /// filter such as event=exec_start
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format: json, which includes the labels of containers, or a template such as '{{.Type}} {{.Action}}'
    #[arg(long)]
    format: Option<String>,
}

/// How events are printed.
enum Style {
    Line,
    Json,
    Template(Template),
}

/// Prints events until the agent sends no more or the user presses ^C.
pub(crate) async fn run(session: &mut Session, args: EventsArgs) -> Result<(), CliError> {
    if args.orders {
        return orders::list(session, [args.since, args.until], args.format).await;
    }
    let style = match args.format.as_deref() {
        None => Style::Line,
        Some("json" | "{{json .}}") => Style::Json,
        Some(text) => Style::Template(Template::parse(text).map_err(CliError::Usage)?),
    };
    let now = (session.now)();
    let moment = |text: &Option<String>| match text {
        Some(text) => moment::since_1970(text, now)
            .map(Some)
            .map_err(CliError::Usage),
        None => Ok(None),
    };
    let shows_commands = args.filter.iter().any(|one| one.starts_with(OF_COMMANDS));
    let target = Target::new("/events")
        .maybe("since", moment(&args.since)?)
        .maybe("until", moment(&args.until)?)
        .filtered(&Filters::parse(&args.filter)?);
    let mut body = session.client.stream(&target).await?;
    let mut buffer = BytesMut::new();
    while let Some(data) = streamed::next(&mut body, "the list of events").await? {
        buffer.extend_from_slice(&data);
        while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
            let line = buffer.split_to(end + 1);
            let event = read(&line)?;
            if shows_commands || !is_of_a_command(&event) {
                print(session, &style, &event, &read(&line)?)?;
            }
        }
        if buffer.len() > LINE_MAX {
            return Err(CliError::failed(
                "the agent sent an event that is larger than 1 MiB",
            ));
        }
        session.out.flush()?;
    }
    Ok(())
}

fn read<T: DeserializeOwned>(line: &[u8]) -> Result<T, CliError> {
    let bad = |error| CliError::failed(format!("the agent sent an invalid event: {error}"));
    serde_json::from_slice(line).map_err(bad)
}

/// Whether the event is about a command in a container. Such events are hidden by default, because each run of a health
/// check causes three of them.
fn is_of_a_command(event: &Event) -> bool {
    event.action.starts_with("exec_")
}

fn print(
    session: &mut Session,
    style: &Style,
    event: &Event,
    json: &Value,
) -> Result<(), CliError> {
    let text = match style {
        Style::Line
            if session.out.has_colours
                && event
                    .actor
                    .attributes
                    .get("state.new")
                    .is_some_and(|state| state == "down") =>
        {
            colours::red(&as_docker(event))
        }
        Style::Line => as_docker(event),
        Style::Json => json.to_string(),
        Style::Template(template) => {
            let filled = template.fill(json, Missing::IsShown);
            filled.map_err(CliError::failed)?
        }
    };
    session.out.line(&text)
}

fn as_docker(event: &Event) -> String {
    let nanoseconds = i128::from(event.time_nano);
    let at = Timestamp::from_nanosecond(nanoseconds).unwrap_or_default();
    let (kind, action, id) = (
        event.kind.as_str(),
        event.action.as_str(),
        event.actor.id.as_str(),
    );
    let attributes: Vec<String> = event
        .actor
        .attributes
        .iter()
        .filter(|(name, _)| kind != "container" || OF_CONTAINERS.contains(&name.as_str()))
        .map(|(name, value)| harmless(&format!("{name}={value}")))
        .collect();
    match attributes.is_empty() {
        true => format!("{at:.9} {kind} {action} {id}"),
        false => format!("{at:.9} {kind} {action} {id} ({})", attributes.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use shoal_samples::typed;

    use super::*;

    #[test]
    fn a_line_leaves_out_the_labels_of_a_container() {
        let attributes = serde_json::json!({"Attributes": {"com.docker.swarm.node.id": "x", "exitCode": "1", "name": "web.1"}});
        let line = |kind| {
            as_docker(&typed(
                serde_json::json!({"Type": kind, "Actor": attributes}),
            ))
        };
        assert!(line("container").ends_with(" (exitCode=1, name=web.1)"));
        assert!(line("node").contains("com.docker.swarm.node.id=x"));
    }
}
