//! `shoal compose ps`: the newest task of each replica of a project.

use clap::Args;
use serde_json::Value;
use shoal_api_types::objects::{Task, TaskStatus};
use shoal_client::error::CliError;

use super::{
    Selection,
    cluster::{Cluster, Deployed, exit_status, has_ended, status},
    health::inspect,
    summary,
};
use crate::{
    format::{
        rows::{Layout, ListArgs, Row, row},
        words::image,
    },
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.Name}}\t{{.Image}}\t{{.Service}}\t{{.Node}}\t{{.Status}}\t{{.Ports}}\t{{.Names}}",
    headers: &[
        ("ID", "CONTAINER ID"),
        ("Name", "NAME"),
        ("Image", "IMAGE"),
        ("Service", "SERVICE"),
        ("Node", "NODE"),
        ("State", "STATE"),
        ("Status", "STATUS"),
        ("Ports", "PORTS"),
        ("Names", "CONTAINER"),
        ("Project", "PROJECT"),
        ("Health", "HEALTH"),
        ("ExitCode", "EXIT CODE"),
    ],
    quiet: "ID",
};

const STATES: [&str; 7] = [
    "paused",
    "restarting",
    "removing",
    "running",
    "dead",
    "created",
    "exited",
];

#[derive(Args, Debug)]
pub(super) struct PsArgs {
    /// Also show tasks that have ended, and stopped services
    #[arg(short, long)]
    all: bool,
    /// Only print the names of the services
    #[arg(long = "services")]
    names_only: bool,
    /// Only show containers in this state; may be repeated
    #[arg(long, value_parser = STATES)]
    status: Vec<String>,
    /// The same, as status=STATE
    #[arg(long, value_parser = status_filter)]
    filter: Option<String>,
    /// Don't shorten the names of images
    #[arg(long)]
    no_trunc: bool,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    only: Selection,
}

pub(super) async fn run(
    session: &mut Session,
    project: &str,
    args: PsArgs,
) -> Result<(), CliError> {
    let (mut services, cluster) = (
        Deployed::named(session, project, &args.only.services).await?,
        Cluster::fetch(&session.client).await?,
    );
    if args.all {
        services = Deployed::with_one_offs(session, project, &args.only.services).await?;
    }
    let (mut rows, wanted) = (
        Vec::new(),
        Vec::from_iter(args.status.iter().chain(&args.filter)),
    );
    for service in &services {
        let mut tasks = service.tasks(&session.client).await?;
        tasks.extend(tasks.is_empty().then(|| Task {
            status: TaskStatus {
                state: "shutdown".to_owned(),
                ..Default::default()
            },
            ..Default::default()
        }));
        tasks.retain(|task| args.all || !wanted.is_empty() || !has_ended(task));
        for (task, engine) in tasks.iter().zip(
            futures_util::future::join_all(tasks.iter().map(|task| inspect(session, task))).await,
        ) {
            // Only its engine knows whether a container is paused or healthy.
            let engine = engine.unwrap_or_default()["State"].take();
            let row = row_of(service, task, &engine, &cluster, args.no_trunc);
            if wanted.is_empty()
                || wanted
                    .iter()
                    .any(|state| engine["Status"] == **state || row["State"] == **state)
            {
                rows.push(row);
            }
        }
    }
    if args.names_only {
        rows.dedup_by_key(|row| row["Service"].clone());
        return ListArgs {
            format: Some("{{.Service}}".to_owned()),
            quiet: false,
        }
        .print(&mut session.out, &LAYOUT, rows);
    }
    rows.retain(|row| !args.list.quiet || row["ID"] != "");
    args.list.print(&mut session.out, &LAYOUT, rows)?;
    let overview = crate::recover::overview_of(session, services.iter().map(|one| &one.object))
        .await
        .unwrap_or_default();
    crate::recover::warn(session, &overview)
}

fn status_filter(text: &str) -> Result<String, &'static str> {
    text.strip_prefix("status=")
        .map(str::to_owned)
        .ok_or("write status=STATE")
}

fn row_of(
    service: &Deployed,
    task: &Task,
    engine: &Value,
    cluster: &Cluster,
    is_whole: bool,
) -> Row {
    let ports = summary::ports(service, "*")
        .into_iter()
        .map(|(place, port)| format!("{place}->{}/{}", port.target_port, port.protocol));
    let zone = match cluster.zone_of(&task.node_id) {
        zone if service.spec.is_per_zone() && !zone.is_empty() => format!("@{zone}"),
        _ => String::new(),
    };
    let (state, words) = match task.status.state.as_str() {
        _ if has_ended(task) => ("exited", status(task)),
        _ if engine["Paused"] == true => ("paused", "Up (Paused)".to_owned()),
        "starting" | "running" if !task.container_id().is_empty() => {
            let words = match engine["Health"]["Status"].as_str() {
                Some("starting") => "Up (health: starting)".to_owned(),
                Some(health @ ("healthy" | "unhealthy")) => format!("Up ({health})"),
                _ => status(task),
            };
            ("running", words)
        }
        state => (state, status(task)),
    };
    let (slot, reference) = (
        task.slot.unwrap_or(0).max(1),
        &service.spec.container().image,
    );
    row([
        ("ID", task.container_id().to_owned()),
        ("Name", format!("{}.{slot}{zone}", service.spec.name)),
        ("Names", service.container_name(task)),
        (
            "Image",
            if is_whole {
                reference.clone()
            } else {
                image(reference)
            },
        ),
        (
            "Project",
            service.spec.stack().unwrap_or_default().to_owned(),
        ),
        ("Service", service.name.clone()),
        ("Node", cluster.name_of(&task.node_id)),
        ("State", state.to_owned()),
        ("Status", words),
        (
            "Health",
            engine["Health"]["Status"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
        ),
        ("ExitCode", exit_status(task).unwrap_or(0).to_string()),
        ("Ports", Vec::from_iter(ports).join(", ")),
    ])
}
