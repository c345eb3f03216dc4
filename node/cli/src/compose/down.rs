//! `shoal compose down`: removes a project from the cluster. It never deletes a folder, or data that came from one.

use std::{collections::BTreeSet, time::Duration};

use clap::Args;
use shoal_api_types::objects::Volume;
use shoal_client::{error::CliError, query::Target};
use shoal_compose::is_anonymous_volume;
use shoal_options::values::WriteArgs;
use shoal_scheduler::{spec::Folder, volume};
use tokio::time::{Instant, sleep};

use super::{
    Selection,
    cluster::{Cluster, Deployed},
    copies::ProjectCopies,
    project::{Project, ProjectArgs},
    stopping::{POLL_EVERY, until_stopped, waves},
    summary,
    takeover::Takeover,
};
use crate::{remove, session::Session, stack::remove_stack};

/// How long the machines may take to remove the stopped containers that still have a volume.
const FREE_TIME_MAX: Duration = Duration::from_secs(10);

#[derive(Args, Debug)]
pub(super) struct DownArgs {
    /// Also delete the project's volumes, on all machines. Folders and external volumes stay
    #[arg(short, long, conflicts_with = "services")]
    volumes: bool,
    /// Also remove services of the project that the files no longer contain
    #[arg(long)]
    remove_orphans: bool,
    #[command(flatten)]
    undo: crate::undo::UndoArgs,
    #[command(flatten)]
    write: WriteArgs,
    #[command(flatten)]
    only: Selection,
}

pub(super) async fn run(
    session: &mut Session,
    project: &ProjectArgs,
    args: DownArgs,
) -> Result<(), CliError> {
    let (name, project) = project.read_if_needed(&args.only.services)?;
    let is_known = |one: &Deployed| {
        args.remove_orphans
            || one.spec.served_volume().is_some()
            || project
                .as_ref()
                .is_none_or(|project| project.has(&one.name))
    };
    let (services, orphans): (Vec<_>, Vec<_>) =
        Deployed::named(session, &name, &args.only.services)
            .await?
            .into_iter()
            .partition(is_known);
    let cluster = Cluster::fetch(&session.client).await?;
    // Many people update an app with `down`, `pull` and `up`.
    if !args.volumes && args.only.services.is_empty() {
        let all = Vec::from_iter(
            services
                .iter()
                .chain(&orphans)
                .map(|one| one.object.clone()),
        );
        args.undo.prepare(session, &name, &all, false).await?;
    }
    for wave in waves(&services) {
        for service in &wave {
            remove::part(
                session,
                "service",
                service.id(),
                &service.spec.name,
                args.write,
            )
            .await?;
        }
        until_stopped(session, &wave).await?;
    }
    for orphan in &orphans {
        session.out.note(&format!("warning: service {} stays, because the files don't contain it. To remove it, add --remove-orphans", orphan.name))?;
    }
    if orphans.is_empty() && args.only.services.is_empty() {
        remove_stack(session, &name, args.write).await?;
    }
    let (data, mut told) = (summary::data(&services, &cluster), BTreeSet::new());
    if args.volumes {
        let volumes = deletable(project.as_ref(), &services, &cluster);
        // Without services, the project may belong to Docker Compose alone.
        if !services.is_empty() {
            Takeover::find(session, &name)
                .await
                .free(session, &volumes)
                .await?;
        }
        remove_volumes(session, &volumes, &data).await?;
        crate::undo::forget(session, &name, 0).await?;
        ProjectCopies::stored(session, &name)
            .await?
            .off()
            .store(session)
            .await?;
    }
    for one in data.iter().filter(|one| {
        !one.mount.read_only && one.home != one.own_node && (one.is_folder || !args.volumes)
    }) {
        if told.insert(&one.title) {
            let (there, here) = (cluster.name_of(&one.home), cluster.name_of(&one.own_node));
            session.out.note(&format!(
                "warning: the data of {} is on {there}, so Docker Compose on {here} would not have it. To bring it back: \
                 shoal compose up -d && shoal volume move {} 1 {here}",
                one.title, one.service.spec.name
            ))?;
        }
    }
    Ok(())
}

/// The names of the project's own volumes, and of the anchors that hold no data.
fn deletable(
    project: Option<&Project>,
    services: &[Deployed],
    cluster: &Cluster,
) -> BTreeSet<String> {
    let declared = project
        .iter()
        .flat_map(|project| &project.loaded.project.volumes);
    let mut names = BTreeSet::from_iter(
        declared
            .filter(|one| !one.is_external)
            .map(|one| one.name.clone()),
    );
    for service in services {
        let owned = service
            .spec
            .container()
            .mounts
            .iter()
            .filter(|mount| volume::is_owned(&service.spec, mount));
        names.extend(
            owned
                .filter(|mount| !mount.target.starts_with(Folder::ANCHORS))
                .map(|mount| mount.source.clone()),
        );
        // Data that has returned stays in its anchor until a task starts.
        let has_run = service.spec.mode.slots() > 0;
        let empty = service.folders().into_iter().filter(|(anchor, folder)| {
            !folder.moves || (has_run && cluster.home_of(anchor) == Some(&folder.node))
        });
        names.extend(empty.map(|(anchor, _)| anchor.to_owned()));
    }
    // The anonymous volumes of services that an earlier `down` has removed.
    for service in project
        .iter()
        .flat_map(|project| &project.loaded.project.services)
    {
        let left = cluster.homes.iter().filter(|home| {
            home.service == service.name && is_anonymous_volume(&service.name, &home.name)
        });
        names.extend(left.map(|home| home.name.clone()));
    }
    names
}

async fn remove_volumes(
    session: &mut Session,
    names: &BTreeSet<String>,
    data: &[summary::Data<'_>],
) -> Result<(), CliError> {
    let all: Vec<Volume> = session.client.get("/shoal/v1/volumes").await?;
    let found = all
        .iter()
        .filter(|one| names.contains(one.name.as_str()))
        .map(|one| {
            let name = volume::name_on_engine(&one.name, &one.service, one.slot(), &one.node);
            (name, one.node.as_str(), one.node_id.as_str())
        });
    let began = Instant::now();
    for (name, node, id) in BTreeSet::from_iter(found) {
        let folder = data
            .iter()
            .find(|one| one.is_folder && one.mount.source == name && one.home == id);
        session.out.line(&match folder {
            Some(folder) => format!(
                "Keeping folder {} on {node}. The next `up` uses it only if you type it there",
                folder.title
            ),
            None => format!("Removing volume {name} on {node}"),
        })?;
        while let Err(error) = session
            .client
            .delete(Target::new("/volumes").segment(&name).with("node", id))
            .await
        {
            if began.elapsed() > FREE_TIME_MAX {
                return Err(error);
            }
            sleep(POLL_EVERY).await;
        }
    }
    Ok(())
}
