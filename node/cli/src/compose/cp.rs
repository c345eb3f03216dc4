//! `shoal compose cp`: copies files to or from the containers of a service. A stopped service has none, so it gets one that
//! never starts.

use std::path::Path;

use clap::Args;
use shoal_api_types::apps::stopped;
use shoal_client::error::CliError;
use shoal_scheduler::spec::MountType;

use super::{
    cluster::{Cluster, Deployed, exit_status},
    containers::Running,
    docker,
    draft::Draft,
    one_off::OneOff,
};
use crate::session::Session;

#[derive(Args, Debug)]
pub(super) struct CpArgs {
    /// Include the containers of `run`
    #[arg(long)]
    all: bool,
    /// Keep the owners of the files
    #[arg(short, long)]
    archive: bool,
    /// Follow a link in the source
    #[arg(short = 'L', long)]
    follow_link: bool,
    /// Number of the replica [default: to all, or from the first]
    #[arg(long)]
    index: Option<u64>,
    /// SERVICE:PATH, a path of this machine, or '-' for a tar archive
    source: String,
    /// The same
    target: String,
}

/// The service and the path in its container. `None`: it is a path of this machine.
fn in_service(text: &str) -> Option<(&str, &str)> {
    text.split_once(':')
        .filter(|(name, _)| !name.starts_with(['/', '.']))
}

pub(super) async fn run(
    session: &mut Session,
    project: &str,
    args: &CpArgs,
) -> Result<(), CliError> {
    let ((name, path), is_inward) = match (in_service(&args.source), in_service(&args.target)) {
        (Some(place), None) => (place, false),
        (None, Some(place)) => (place, true),
        _ => {
            return Err(CliError::failed(
                "one of the two paths must be SERVICE:PATH, and the other one a path of this machine",
            ));
        }
    };
    let copy = async |session: &Session, container: &str| {
        let (mut command, inner) = (
            docker::command(session, "cp"),
            format!("{container}:{path}"),
        );
        command
            .args(args.archive.then_some("--archive"))
            .args(args.follow_link.then_some("--follow-link"))
            .arg("--");
        docker::run(
            command.args(if is_inward {
                [&args.source, &inner]
            } else {
                [&inner, &args.target]
            }),
            None,
        )
        .await
    };
    let names = [name.to_owned()];
    let mut all = Deployed::with_one_offs(session, project, &names).await?;
    all.retain(|one| args.all || !one.spec.is_one_off());
    let mut containers = Vec::from_iter(
        Running::of(session, &all, args.index)
            .await?
            .into_iter()
            .map(|one| one.id),
    );
    // A program that has ended may have left its result in its container.
    for service in all
        .iter()
        .filter(|one| !is_inward && !is_in_data(one, path))
    {
        let ended = service
            .tasks(&session.client)
            .await?
            .into_iter()
            .filter(|task| {
                exit_status(task).is_some()
                    && args.index.is_none_or(|index| task.slot == Some(index))
            });
        containers.extend(
            ended
                .map(|task| task.container_id().to_owned())
                .filter(|id| !id.is_empty()),
        );
    }
    if containers.len() > 1 && args.source == "-" {
        return Err(CliError::usage(
            "the standard input can go to only one container: add --index",
        ));
    }
    for container in containers
        .iter()
        .take(if is_inward { usize::MAX } else { 1 })
    {
        copy(session, container).await?;
    }
    if !containers.is_empty() {
        return Ok(());
    }
    let service = Deployed::named(session, project, &names).await?.remove(0);
    if args
        .index
        .is_some_and(|index| index == 0 || index > stopped::replicas(&service.spec))
    {
        return Err(CliError::failed(format!(
            "service {name} has no replica with this number"
        )));
    }
    if is_inward && !is_in_data(&service, path) {
        return Err(CliError::failed(format!(
            "{path} is in no volume or folder of service {name}, and its next start makes a new container. Start the service first"
        )));
    }
    (session.out.is_aside, session.out.is_quiet) = (true, true);
    let mut one_off = OneOff::of(
        Draft::new((service.name, service.object.spec.json().clone())),
        args.index.unwrap_or(1),
        false,
    )?;
    one_off.draft.extras.joins.clear();
    one_off.draft.extras.foreign_joins.clear();
    one_off.place(&Cluster::fetch(&session.client).await?, None)?;
    one_off
        .with_container(session, Default::default(), false, copy)
        .await
}

fn is_in_data(service: &Deployed, path: &str) -> bool {
    let path = shoal_compose::without_dots(&Path::new("/").join(path));
    service
        .spec
        .container()
        .mounts
        .iter()
        .any(|mount| mount.kind != MountType::Tmpfs && path.starts_with(&mount.target))
}
