//! `shoal conflicts`: lists and settles conflicts. A service has a conflict if it was changed on two sides of a
//! partition. When the partition has ended, all nodes show the same change as the current version. The others stay in the
//! list until the user settles the conflict with `keep`, which writes one of the changes again.

use clap::{Args, Subcommand};
use serde_json::Value;
use shoal_api_types::objects::{Conflict, Node, Service, Spec};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;

use super::{
    format::{
        human::ago,
        rows::{Layout, ListArgs, row},
        words::{counted, harmless},
    },
    plan,
    session::Session,
    x_shoal,
};

/// The maximum number of differences that are shown for one change.
const DIFFERENCES_MAX: usize = 100;

const LAYOUT: Layout = Layout {
    table: "{{.Service}}\t{{.Number}}\t{{.Author}}\t{{.Written}}\t{{.What}}",
    headers: &[
        ("Service", "SERVICE"),
        ("Number", "CHANGE"),
        ("Author", "BY"),
        ("Written", "WRITTEN"),
        ("What", "WHAT"),
    ],
    quiet: "Service",
};

/// Subcommands of `conflicts`.
#[derive(Subcommand, Debug)]
pub(crate) enum ConflictsCommand {
    /// List conflicting changes that wait for a decision
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Show how the conflicting changes differ from the current version
    Show(ShowArgs),
    /// Settle a conflict by keeping one of the changes, or the current version
    Keep(KeepArgs),
}

/// Options of `conflicts show`.
#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Name or id of the service
    service: String,
}

/// Options of `conflicts keep`.
#[derive(Args, Debug)]
pub(crate) struct KeepArgs {
    /// Name or id of the service
    service: String,
    /// Number of the change, as `conflicts ls` shows it; 0 is the current version
    number: usize,
    /// Only show which tasks would start, stop and move
    #[arg(long)]
    plan: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: ConflictsCommand) -> Result<(), CliError> {
    match command {
        ConflictsCommand::Ls(args) => ls(session, args).await,
        ConflictsCommand::Show(args) => show(session, &args).await,
        ConflictsCommand::Keep(args) => keep(session, &args).await,
    }
}

fn conflicting_changes(service: &Service) -> &[Conflict] {
    service.shoal.as_ref().map_or(&[], |own| &own.conflicts)
}

/// The name of the node that made a change, or its id if the node is unknown.
fn author<'a>(write: &'a Conflict, nodes: &'a [Node]) -> &'a str {
    let id = write.author.as_str();
    let node = nodes.iter().find(|node| node.id == id);
    node.map_or(id, |node| node.description.hostname.as_str())
}

async fn ls(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    // The other changes are shown as they were written, too.
    let target = Target::new("/services").with("as-written", true);
    let services: Vec<Service> = session.client.get(&target).await?;
    let nodes: Vec<Node> = session.client.get("/nodes").await?;
    let now = (session.now)();
    let mut rows = Vec::new();
    for service in services
        .iter()
        .filter(|service| !conflicting_changes(service).is_empty())
    {
        for (number, write) in (1..).zip(conflicting_changes(service)) {
            let what = match write.removed {
                true => "removal".to_owned(),
                false => {
                    let count = differences(
                        Some(service.spec.json()),
                        write.spec.as_ref().map(Spec::json),
                    )
                    .len();
                    counted(&count.to_string(), "difference")
                }
            };
            rows.push(row([
                ("Service", service.spec.name.clone()),
                ("Number", number.to_string()),
                ("Author", author(write, &nodes).to_owned()),
                ("Written", ago(&write.written_at, now)),
                ("What", what),
            ]));
        }
    }
    args.print(&mut session.out, &LAYOUT, rows)
}

async fn find(session: &Session, name: &str) -> Result<Service, CliError> {
    let target = Target::new("/services")
        .segment(name)
        .with("as-written", true);
    let service: Service = session.client.get(&target).await?;
    match conflicting_changes(&service).is_empty() {
        true => Err(CliError::failed(format!("service {name} has no conflict"))),
        false => Ok(service),
    }
}

async fn show(session: &mut Session, args: &ShowArgs) -> Result<(), CliError> {
    let service = find(session, &args.service).await?;
    let nodes: Vec<Node> = session.client.get("/nodes").await?;
    for (number, write) in (1..).zip(conflicting_changes(&service)) {
        let author = harmless(author(write, &nodes));
        let at = write.written_at.as_str();
        session.out.line(&format!("{number}: by {author}, {at}"))?;
        if write.removed {
            session.out.line("  the service was removed")?;
            continue;
        }
        let found = differences(
            Some(service.spec.json()),
            write.spec.as_ref().map(Spec::json),
        );
        for (path, shown, other) in found.iter().take(DIFFERENCES_MAX) {
            session.out.line(&format!(
                "  {path}: {shown} in the current version, {other} in this change"
            ))?;
        }
        if found.len() > DIFFERENCES_MAX {
            let more = found.len() - DIFFERENCES_MAX;
            session.out.line(&format!("  and {more} more"))?;
        }
    }
    let name = &args.service;
    session.out.note(&format!(
        "To settle the conflict: `shoal conflicts keep {name} NUMBER`. 0 keeps the current version."
    ))
}

async fn keep(session: &mut Session, args: &KeepArgs) -> Result<(), CliError> {
    let service = find(session, &args.service).await?;
    let chosen = match args.number.checked_sub(1) {
        None => Some((false, Some(&service.spec))),
        Some(at) => conflicting_changes(&service)
            .get(at)
            .map(|write| (write.removed, write.spec.as_ref())),
    };
    let Some((is_removal, chosen)) = chosen else {
        return Err(CliError::failed(format!(
            "service {} has {}, and none with number {}",
            args.service,
            counted(
                &conflicting_changes(&service).len().to_string(),
                "conflicting change"
            ),
            args.number
        )));
    };
    if args.plan {
        return plan::show_service(
            session,
            &service,
            chosen.map(Spec::json).filter(|_| !is_removal),
        )
        .await;
    }
    let written = match is_removal {
        true => {
            let target = Target::new("/services").segment(&service.id);
            let target = target.concern(args.write);
            session.client.delete(&target).await?
        }
        false => {
            let target = Target::update("/services", &service, args.write);
            let target = target.with("settles-conflicts", true);
            let mut spec = chosen.map(Spec::json).cloned().unwrap_or_default();
            x_shoal::clear_old_settings(&mut spec, &service);
            session.client.post(&target, Some(&spec)).await?
        }
    };
    session.out.line(&args.service)?;
    session.warn(&written)
}

/// The fields in which two specs differ: path, value in the first, value in the second.
fn differences(shown: Option<&Value>, other: Option<&Value>) -> Vec<(String, String, String)> {
    let mut found = Vec::new();
    compare("", shown, other, &mut found);
    found
}

fn compare(
    path: &str,
    shown: Option<&Value>,
    other: Option<&Value>,
    found: &mut Vec<(String, String, String)>,
) {
    if let (Some(Value::Object(shown)), Some(Value::Object(other))) = (shown, other) {
        let mut keys: Vec<&String> = shown.keys().chain(other.keys()).collect();
        keys.sort();
        keys.dedup();
        for key in keys {
            let path = match path {
                "" => key.clone(),
                path => format!("{path}.{key}"),
            };
            compare(&path, shown.get(key), other.get(key), found);
        }
        return;
    }
    if shown != other {
        let text = |value: Option<&Value>| match value {
            None => "nothing".to_owned(),
            Some(value) => harmless(&value.to_string()),
        };
        found.push((harmless(path), text(shown), text(other)));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn two_specs_are_compared_field_by_field() {
        let one =
            json!({"Name": "web", "Mode": {"Replicated": {"Replicas": 2}}, "Labels": {"a": "1"}});
        let two = json!({"Name": "web", "Mode": {"Replicated": {"Replicas": 5}}, "Args": ["x"]});
        let found = differences(Some(&one), Some(&two));
        let found: Vec<String> = found
            .iter()
            .map(|(path, a, b)| format!("{path} {a} {b}"))
            .collect();
        assert_eq!(
            found,
            [
                "Args nothing [\"x\"]",
                "Labels {\"a\":\"1\"} nothing",
                "Mode.Replicated.Replicas 2 5"
            ]
        );
        assert!(differences(Some(&one), Some(&one)).is_empty());
    }

    #[test]
    fn control_characters_of_a_spec_are_not_printed() {
        let one = json!({"Labels": {}});
        let two = json!({"Labels": {"\u{1b}[2J": "\u{9b}2J"}});
        let found = differences(Some(&one), Some(&two));
        let (path, _, value) = &found[0];
        assert_eq!((path.as_str(), value.as_str()), ("Labels. [2J", "\" 2J\""));
    }
}
