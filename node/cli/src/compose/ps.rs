//! `shoal compose ps`: the newest task of each replica of a project.

use clap::Args;
use shoal_api_types::objects::{Task, TaskStatus};
use shoal_client::error::CliError;

use super::{
    Selection,
    cluster::{Cluster, Deployed, has_ended, status},
    summary,
};
use crate::{
    format::{
        rows::{Layout, ListArgs, row},
        words::image,
    },
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.Name}}\t{{.Image}}\t{{.Service}}\t{{.Node}}\t{{.Status}}\t{{.Ports}}",
    headers: &[
        ("ID", "CONTAINER ID"),
        ("Name", "NAME"),
        ("Image", "IMAGE"),
        ("Service", "SERVICE"),
        ("Node", "NODE"),
        ("State", "STATE"),
        ("Status", "STATUS"),
        ("Ports", "PORTS"),
    ],
    quiet: "ID",
};

#[derive(Args, Debug)]
pub(super) struct PsArgs {
    /// Also show tasks that have ended, and stopped services
    #[arg(short, long)]
    all: bool,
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
    let (services, cluster) = (
        Deployed::named(session, project, &args.only.services).await?,
        Cluster::fetch(&session.client).await?,
    );
    let mut rows = Vec::new();
    for service in &services {
        let mut tasks = service.tasks(&session.client).await?;
        tasks.extend(tasks.is_empty().then(|| Task {
            status: TaskStatus {
                state: "shutdown".to_owned(),
                ..Default::default()
            },
            ..Default::default()
        }));
        let ports = summary::ports(service, "*")
            .into_iter()
            .map(|(place, port)| format!("{place}->{}/{}", port.target_port, port.protocol));
        let ports = Vec::from_iter(ports).join(", ");
        for task in tasks.iter().filter(|task| args.all || !has_ended(task)) {
            let zone = match cluster.zone_of(&task.node_id) {
                zone if service.spec.is_per_zone() && !zone.is_empty() => format!("@{zone}"),
                _ => String::new(),
            };
            rows.push(row([
                ("ID", task.container_id().to_owned()),
                (
                    "Name",
                    format!(
                        "{}.{}{zone}",
                        service.spec.name,
                        task.slot.unwrap_or(0).max(1)
                    ),
                ),
                ("Image", image(&service.spec.container().image)),
                ("Service", service.name.clone()),
                ("Node", cluster.name_of(&task.node_id)),
                (
                    "State",
                    if has_ended(task) {
                        "exited"
                    } else {
                        task.status.state.as_str()
                    }
                    .to_owned(),
                ),
                ("Status", status(task)),
                ("Ports", ports.clone()),
            ]));
        }
    }
    args.list.print(&mut session.out, &LAYOUT, rows)?;
    let overview = crate::recover::overview_of(session, services.iter().map(|one| &one.object))
        .await
        .unwrap_or_default();
    crate::recover::warn(session, &overview)?;
    summary::warn_of_outdated(session, &summary::data(&services, &cluster), &cluster)
}
