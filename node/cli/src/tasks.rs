//! Lists of tasks, for `service ps`, `stack ps` and `node ps`.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use clap::Args;
use shoal_api_types::objects::{Info, Node, Service, Task};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};

use super::{
    failures,
    format::{
        human, natural, rows,
        rows::{Layout, ListArgs, Row},
        words::{capital, cut, harmless, image, short_id},
    },
    session::Session,
};

/// The maximum length of an error in a list, in characters. `--no-trunc` shows the whole error.
const ERROR_LENGTH: usize = 30;

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Name}}\t{{.Image}}\t{{.Node}}\t{{.DesiredState}}\t{{.CurrentState}}\t\
            {{.Error}}\t{{.Ports}}",
    headers: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Image", "IMAGE"),
        ("Node", "NODE"),
        ("DesiredState", "DESIRED STATE"),
        ("CurrentState", "CURRENT STATE"),
        ("Error", "ERROR"),
        ("Ports", "PORTS"),
    ],
    quiet: "ID",
};

/// Options of all commands that list tasks.
#[derive(Args, Debug)]
pub(crate) struct TaskListArgs {
    /// Only tasks that match, such as desired-state=running; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE")]
    pub(crate) filter: Vec<String>,
    /// Show the ids of services and nodes, not their names
    #[arg(long)]
    no_resolve: bool,
    /// Don't shorten values
    #[arg(long)]
    pub(crate) no_trunc: bool,
    #[command(flatten)]
    pub(crate) list: ListArgs,
}

/// Names of services and nodes, by id.
#[derive(Default)]
pub(crate) struct Names {
    services: BTreeMap<String, String>,
    nodes: BTreeMap<String, String>,
    /// The nodes that have a zone.
    zones: BTreeMap<String, String>,
    /// The services that run in each zone.
    per_zone: BTreeSet<String>,
}

impl Names {
    /// Fetches all names, with two requests.
    pub(crate) async fn fetch(session: &Session) -> Result<Self, CliError> {
        let services: Vec<Service> = session.client.get("/services?all=true").await?;
        let nodes: Vec<Node> = session.client.get("/nodes").await?;
        Ok(Self {
            zones: nodes
                .iter()
                .filter_map(|one| {
                    Some((
                        one.id.clone(),
                        one.spec
                            .labels
                            .get(shoal_scheduler::spec::zone::LABEL)?
                            .clone(),
                    ))
                })
                .collect(),
            per_zone: services
                .iter()
                .filter(|one| one.spec.is_per_zone())
                .map(|one| one.id.clone())
                .collect(),
            services: services
                .into_iter()
                .map(|one| (one.id, one.spec.name.clone()))
                .collect(),
            nodes: nodes
                .into_iter()
                .map(|one| (one.id, one.description.hostname))
                .collect(),
        })
    }

    /// The name of a service, or its id if the name is unknown.
    pub(crate) fn service<'a>(&'a self, id: &'a str) -> &'a str {
        self.services.get(id).map_or(id, String::as_str)
    }

    /// The name of a node, or its id if the name is unknown.
    pub(crate) fn node<'a>(&'a self, id: &'a str) -> &'a str {
        self.nodes.get(id).map_or(id, String::as_str)
    }
}

/// The id of the node whose agent answers.
pub(crate) async fn own_node(session: &Session) -> Result<String, CliError> {
    let info: Info = session.client.get("/info").await?;
    match info.swarm.node_id.as_str() {
        "" => Err(CliError::failed(
            "the agent's answer does not contain its node id",
        )),
        id => Ok(id.to_owned()),
    }
}

/// Fetches tasks. In the filters, `node=self` means the node whose agent answers.
pub(crate) async fn fetch(session: &Session, mut filters: Filters) -> Result<Vec<Task>, CliError> {
    for value in filters.values_mut("node") {
        if value == "self" {
            *value = own_node(session).await?;
        }
    }
    let target = Target::new("/tasks").filtered(&filters);
    session.client.get(&target).await
}

/// Prints tasks sorted by name. Within a slot, the task that should run comes first, followed by the others, newest
/// first.
pub(crate) async fn print(
    session: &mut Session,
    args: &TaskListArgs,
    mut tasks: Vec<Task>,
) -> Result<(), CliError> {
    let names = match args.no_resolve {
        true => Names::default(),
        false => Names::fetch(session).await?,
    };
    let name = |task: &Task| match names
        .zones
        .get(&task.node_id)
        .filter(|_| names.per_zone.contains(&task.service_id))
    {
        Some(zone) => format!("{}@{}", task_name(task, &names), harmless(zone)),
        None => task_name(task, &names),
    };
    tasks.sort_by(|a, b| {
        natural::compare(&name(a), &name(b))
            .then_with(|| Reverse(recency(a)).cmp(&Reverse(recency(b))))
    });
    let now = (session.now)();
    let mut previous = String::new();
    let mut rows = Vec::with_capacity(tasks.len());
    for task in &tasks {
        let name = name(task);
        let shown = match args.list.is_table() && name == previous {
            true => format!(" \\_ {name}"),
            false => name.clone(),
        };
        previous = name;
        rows.push(row(task, shown, &names, args, now));
    }
    args.list.print(&mut session.out, &LAYOUT, rows)?;
    if !args.list.is_table() {
        return Ok(());
    }
    if !args.no_trunc {
        print_whole_reasons(session, &tasks, &names)?;
    }
    if !names.zones.is_empty() {
        let zones: Vec<_> = session.client.get(crate::zone::PATH).await?;
        for service in BTreeSet::from_iter(tasks.iter().map(|task| names.service(&task.service_id)))
        {
            crate::zone::notes(&zones, service)
                .iter()
                .try_for_each(|line| session.out.note(line))?;
        }
    }
    let failed = tasks.iter().filter(|task| {
        matches!(
            task.status.state.as_str(),
            "failed" | "complete" | "rejected"
        )
    });
    let services: BTreeSet<&str> = failed.map(|task| task.service_id.as_str()).collect();
    failures::print(session, &Vec::from_iter(services)).await
}

/// Prints why slots are pending, because the table has room only for the first words. Each reason is printed once.
fn print_whole_reasons(
    session: &mut Session,
    tasks: &[Task],
    names: &Names,
) -> Result<(), CliError> {
    let mut printed = BTreeSet::new();
    for task in tasks.iter().filter(|task| task.status.state == "pending") {
        let reason = task.status.err.as_str();
        if reason.chars().count() > ERROR_LENGTH
            && printed.insert((task.service_id.as_str(), reason))
        {
            session.out.note(&harmless(&format!(
                "{} is pending: {reason}",
                task_name(task, names)
            )))?;
        }
    }
    Ok(())
}

/// `service.slot`, or `service.node` if the task has no slot number. As in Docker, the first run of a job (number 0) is
/// also shown with its node.
pub(crate) fn task_name(task: &Task, names: &Names) -> String {
    let service = names.service(&task.service_id);
    match task.slot.unwrap_or(0) {
        0 => format!("{service}.{}", task.node_id),
        slot => format!("{service}.{slot}"),
    }
}

/// The sort key for the tasks of a slot. A task that should run has the highest key. Among the others, a newer task has
/// a higher key. The time alone is not enough: the clocks of two machines may differ, and if a slot had two tasks for a
/// while, the older task may be the one that stays.
pub(crate) fn recency(task: &Task) -> (bool, Option<jiff::Timestamp>) {
    let is_wanted = !matches!(task.desired_state.as_str(), "shutdown" | "remove");
    (is_wanted, task.created_at.parse().ok())
}

fn row(task: &Task, name: String, names: &Names, args: &TaskListArgs, now: jiff::Timestamp) -> Row {
    // Like Docker, -q prints full ids.
    let whole = args.no_trunc || args.list.quiet;
    let reference = task.spec.container_spec.image.as_str();
    let state = format!(
        "{} {}",
        capital(&task.status.state),
        human::ago(&task.status.timestamp, now).to_lowercase()
    );
    rows::row([
        ("ID", short_id(&task.id, whole)),
        ("Name", name),
        (
            "Image",
            if args.no_trunc {
                reference.to_owned()
            } else {
                image(reference)
            },
        ),
        ("Node", names.node(&task.node_id).to_owned()),
        ("DesiredState", capital(&task.desired_state)),
        ("CurrentState", state.trim_end().to_owned()),
        ("Error", error(task, args.no_trunc)),
        ("Ports", host_ports(task)),
    ])
}

fn error(task: &Task, whole: bool) -> String {
    let length = if whole { usize::MAX } else { ERROR_LENGTH };
    match task.status.err.as_str() {
        "" => String::new(),
        error => format!("\"{}\"", cut(error, length)),
    }
}

fn host_ports(task: &Task) -> String {
    let ports = task.status.port_status.ports.iter().map(|port| {
        format!(
            "*:{}->{}/{}",
            port.published_port, port.target_port, port.protocol
        )
    });
    ports.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;

    #[test]
    fn a_task_that_should_run_counts_as_the_newest_of_its_slot() {
        let task = |desired: &str, second: u8| json!({"DesiredState": desired, "CreatedAt": format!("2026-11-22T10:00:0{second}Z")});
        assert!(recency(&typed(task("running", 1))) > recency(&typed(task("shutdown", 2))));
        assert!(recency(&typed(task("running", 2))) > recency(&typed(task("running", 1))));
        assert!(recency(&typed(task("shutdown", 2))) > recency(&typed(task("shutdown", 1))));
    }
}
