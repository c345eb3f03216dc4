//! `shoal compose down` and `rm`: remove services from the cluster. They never delete a folder, or data that came from one.

use std::{collections::BTreeSet, time::Duration};

use clap::Args;
use shoal_api_types::{apps::stopped, objects::Service};
use shoal_client::error::CliError;
use shoal_options::values::WriteArgs;
use shoal_scheduler::{spec::Folder, volume};

use super::{
    Selection,
    anonymous::is_anonymous,
    cluster::{Cluster, Deployed},
    fresh_start, own_machine,
    project::Project,
    reading::ProjectArgs,
    stopping::{Ending, GraceArgs, Halt, until_stopped, waves},
    summary,
    takeover::Takeover,
    waiting::once_free,
};
use crate::{
    app::{App, UndoArgs},
    plan,
    question::confirm,
    restoring::is_admin,
    revisions::Revisions,
    session::Session,
    stack::{other_objects, remove_all},
};
use shoal_api_types::apps::request::{AppRequest, Change, ObjectKind};
use shoal_scheduler::{app::OperationKind, order::AppOptions};

/// How long `down` waits until a machine has named the app's images. The app runs meanwhile, and a busy engine can be slow.
const NAMING_TIME_MAX: Duration = Duration::from_secs(120);
/// `down` must not wait long for a machine that is gone.
const NAMING_TIME_MAX_IF_DOWN: Duration = Duration::from_secs(10);

#[derive(Args, Debug, Default)]
pub(super) struct DownArgs {
    /// Also delete the volumes, on all machines. Folders, external volumes and those that other services use stay
    #[arg(short, long)]
    volumes: bool,
    /// Also remove services of the project that the files no longer contain
    #[arg(long)]
    remove_orphans: bool,
    /// Also delete this machine's images of the services; `local`: only those that were built without a name
    #[arg(long, value_parser = ["local", "all"])]
    rmi: Option<String>,
    /// Also delete the app's files from the cluster [default: with -v, if this folder has the newest]
    #[arg(long, conflicts_with = "services")]
    forget: bool,
    #[command(flatten)]
    grace: GraceArgs,
    #[command(flatten)]
    undo: UndoArgs,
    #[command(flatten)]
    write: WriteArgs,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
pub(super) struct RmArgs {
    /// Don't ask
    #[arg(short, long, alias = "yes")]
    force: bool,
    /// Also remove services that run
    #[arg(short, long)]
    stop: bool,
    /// Also delete their volumes without a name
    #[arg(short, long)]
    volumes: bool,
    #[command(flatten)]
    only: Selection,
}

pub(super) async fn run(
    session: &mut Session,
    chosen: &ProjectArgs,
    args: DownArgs,
) -> Result<(), CliError> {
    let (name, project) = chosen.read_if_needed(session, &args.only.services).await?;
    let (folder, is_whole) = (
        project.as_ref().filter(|one| !one.is_stored()),
        args.only.services.is_empty(),
    );
    let app = App::ready(session, &name).await?;
    if project.is_none() {
        Deployed::named(session, &name, &args.only.services).await?;
    }
    let is_known = |one: &Deployed| {
        args.remove_orphans
            || one.spec.served_volume().is_some()
            || folder.is_none_or(|project| project.has(&one.name))
    };
    let (services, orphans): (Vec<_>, Vec<_>) =
        Deployed::with_one_offs(session, &name, &args.only.services)
            .await?
            .into_iter()
            .partition(is_known);
    if chosen.dry_run {
        if args.volumes {
            session
                .out
                .note("warning: with -v, the volumes below would be deleted")?;
        }
        return plan::show(
            session,
            waves(&services)
                .concat()
                .iter()
                .map(|one| plan::planned_change(Some(one.id()), None))
                .collect(),
        )
        .await;
    }
    let cluster = Cluster::fetch(&session.client).await?;
    let revisions = Revisions::of(session, &name).await?;
    let mut request = removal_of(&services);
    (request.options.no_snapshot, request.options.forgets) =
        (args.undo.no_snapshot || !is_whole, args.volumes && is_whole);
    request.options.revision = revisions.newest();
    if orphans.is_empty() && is_whole {
        request.changes.extend(other_objects(session, &name).await?);
    }
    if request.changes.is_empty() && is_whole {
        session
            .out
            .note(&format!("Nothing found in stack: {name}"))?;
    }
    let own = own_machine::of(project.as_ref(), &services, &cluster);
    if args.rmi.is_none() {
        name_images(
            session,
            (&name, project.as_ref()),
            &services,
            (&cluster, &own),
        )
        .await?;
    }
    remove_services(
        session,
        (&app, request),
        &services,
        args.grace.ending(),
        args.write,
    )
    .await?;
    for orphan in &orphans {
        session.out.note(&format!("warning: service {} stays, because the files don't contain it. To remove it, add --remove-orphans", orphan.name))?;
    }
    if orphans.is_empty() && is_whole {
        // These were in use. If they still are, the error says by what.
        let rest = other_objects(session, &name).await?;
        remove_all(session, &rest, args.write).await?;
        Takeover::find(session, &name)
            .await
            .give_back(session)
            .await?;
    }
    if args.volumes && is_whole {
        fresh_start::delete_data(session, &name, project.as_ref(), &services, &cluster).await?;
    } else if args.volumes {
        remove_own_volumes(session, &name, &services, true).await?;
    }
    if args.forget
        || (args.volumes
            && is_whole
            && folder.is_some_and(|project| revisions.is_known_to(project.folder())))
    {
        revisions.forget(session, |_| true).await?;
    }
    if let Some((which, project)) = args.rmi.as_ref().zip(project.as_ref()) {
        remove_images(session, project, &args.only.services, which == "all").await?;
    }
    warn_of_moved_data(session, &name, &services, (&cluster, &own), args.volumes)
}

/// Otherwise Docker Compose could start an old program on new data. `own`: the id of the machine with the app's folder.
async fn name_images(
    session: &mut Session,
    (name, project): (&str, Option<&Project>),
    services: &[Deployed],
    (cluster, own): (&Cluster, &str),
) -> Result<(), CliError> {
    let is_pinned = |one: &Deployed| one.spec.container().image.contains('@');
    if !services.iter().any(is_pinned) || !is_admin(session).await? {
        return Ok(());
    }
    let naming = own_machine::name_images(session, (name, project), services, own);
    let limit = match cluster
        .node(own)
        .is_some_and(|one| one.status.state == "ready")
    {
        true => NAMING_TIME_MAX,
        false => NAMING_TIME_MAX_IF_DOWN,
    };
    let why = match tokio::time::timeout(limit, naming).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "that machine has not got them in time".to_owned(),
    };
    session.out.note(&format!(
        "warning: Docker Compose on {} may start older images: {why}. To go back to it: shoal compose -p {name} leave",
        cluster.name_of(own)
    ))
}

fn warn_of_moved_data(
    session: &mut Session,
    name: &str,
    services: &[Deployed],
    (cluster, own): (&Cluster, &str),
    has_deleted_volumes: bool,
) -> Result<(), CliError> {
    let mut told = BTreeSet::new();
    for one in summary::data(services, cluster) {
        let is_away =
            !one.mount.read_only && one.home != own && (one.is_folder || !has_deleted_volumes);
        if is_away && !one.service.spec.is_one_off() && told.insert(one.title.clone()) {
            let (there, here) = (cluster.name_of(&one.home), cluster.name_of(own));
            session.out.note(&format!(
                "warning: the data of {} is on {there}, so Docker Compose on {here} would not have it. To go back to Docker Compose \
                 with all data: shoal compose -p {name} leave",
                one.title
            ))?;
        }
    }
    Ok(())
}

pub(super) fn removal_of(services: &[Deployed]) -> AppRequest {
    let mut options = AppOptions::of(OperationKind::Down);
    options.no_snapshot = true;
    AppRequest {
        changes: waves(services)
            .concat()
            .iter()
            .map(|one| Change::removal_of(&one.object))
            .collect(),
        options,
    }
}

pub(super) async fn remove_services(
    session: &mut Session,
    (app, request): (&App, AppRequest),
    services: &[Deployed],
    ending: Ending,
    write: WriteArgs,
) -> Result<(), CliError> {
    let halt = Halt::of(session, waves(services), ending).await?;
    let changes = request.changes.clone();
    app.order_and(session, request, write, async |session| {
        halt.run(session).await
    })
    .await?;
    until_stopped(session, &waves(services).concat()).await?;
    for change in changes {
        if let Change::Remove {
            kind: ObjectKind::Network,
            id,
            ..
        } = change
        {
            // The cluster has removed it. This frees its name on this machine at once, for Docker Compose.
            let _ = session.client.try_delete(format!("/networks/{id}")).await?;
        }
    }
    super::mirror::until_copied_out(session, services).await
}

/// Deletes the volumes of removed services that no other service of the project mounts.
async fn remove_own_volumes(
    session: &mut Session,
    project: &str,
    removed: &[Deployed],
    includes_named: bool,
) -> Result<(), CliError> {
    let (others, mut names) = (
        Deployed::named(session, project, &[]).await?,
        BTreeSet::new(),
    );
    for Deployed { spec, .. } in removed.iter().filter(|one| !one.spec.is_one_off()) {
        let own = spec.container().mounts.iter().filter(|mount| {
            volume::is_owned(spec, mount) && !mount.target.starts_with(Folder::ANCHORS)
        });
        names.extend(
            own.filter(|mount| includes_named || is_anonymous(mount))
                .map(|mount| mount.source.clone()),
        );
    }
    names.retain(|name| {
        others
            .iter()
            .all(|one| !volume::is_mounted(&one.spec, name))
    });
    fresh_start::remove_volumes(session, &names, |_, _| false).await
}

async fn remove_images(
    session: &mut Session,
    project: &Project,
    names: &[String],
    is_all: bool,
) -> Result<(), CliError> {
    let images = project
        .selected(names, false)
        .into_iter()
        .map(|name| (name, &project.loaded.origins[name].image));
    let images = images.filter(|(name, image)| {
        is_all || **image == format!("{}-{name}", project.name()).to_lowercase()
    });
    let services: Vec<Service> = session.client.get("/services").await?;
    for image in BTreeSet::from_iter(images.map(|(_, image)| image)) {
        // This machine may have the only copy.
        let is_used = services
            .iter()
            .filter_map(|one| one.spec.container().image.strip_prefix(image.as_str()))
            .any(|rest| rest.is_empty() || rest.starts_with([':', '@']));
        let removing = async || match session
            .client
            .try_delete(format!("/images/{image}"))
            .await?
        {
            Err(refusal) if refusal.status != 404 => Err(refusal.into()),
            _ => Ok(()),
        };
        let removed = if is_used {
            Err(CliError::failed("a service uses it"))
        } else {
            once_free(removing).await
        };
        match removed {
            Ok(()) => session.out.line(&format!("Removed image {image}"))?,
            Err(error) => session
                .out
                .note(&format!("warning: image {image} stays: {error}"))?,
        }
    }
    Ok(())
}

pub(super) async fn rm(
    session: &mut Session,
    project: &str,
    args: &RmArgs,
) -> Result<(), CliError> {
    let mut services = Vec::new();
    for one in Deployed::with_one_offs(session, project, &args.only.services).await? {
        let has_ended = one.spec.schedule().is_none() && one.has_ended(&session.client).await?;
        if one.spec.served_volume().is_none()
            && (args.stop || has_ended || stopped::is_stopped(&one.spec))
        {
            services.push(one);
        }
    }
    if services.is_empty() {
        return session.out.note("No stopped containers");
    }
    let names = Vec::from_iter(services.iter().map(|one| one.spec.name.as_str())).join(", ");
    confirm(
        session,
        &format!("Going to remove {names}. Go on?"),
        args.force,
    )?;
    let app = App::ready(session, project).await?;
    remove_services(
        session,
        (&app, removal_of(&services)),
        &services,
        Ending::Usual,
        WriteArgs::default(),
    )
    .await?;
    if args.volumes {
        remove_own_volumes(session, project, &services, false).await
    } else {
        Ok(())
    }
}
