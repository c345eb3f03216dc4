//! `shoal compose up`: deploys a project, and waits until its containers have started.

use std::{collections::BTreeSet, time::Duration};

use clap::Args;
use shoal_api_types::objects::Network;
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::{WriteArgs, span};

use super::{
    Selection,
    cluster::{Cluster, Deployed},
    copies::{CopiesArgs, ProjectCopies},
    coverage::Coverage,
    draft::Draft,
    folders::Folders,
    images::{self, ImageArgs},
    logs,
    project::{Project, ProjectArgs},
    stopping, summary,
    takeover::Takeover,
    travelling,
    waiting::wait_for,
};
use crate::{
    StackPlan, plan as forecast,
    question::confirm,
    registry::RegistryArgs,
    session::Session,
    stack::{Changes, Resolve, show_switch},
    wait::Goal,
};

#[derive(Args, Debug)]
pub(super) struct UpArgs {
    /// Return when the containers have started. Otherwise, show their logs, and stop them at ^C
    #[arg(short, long)]
    detach: bool,
    /// Return when all services run and are healthy, and fail if some are not
    #[arg(long)]
    wait: bool,
    /// Stop waiting after this time
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = seconds_or_span)]
    wait_timeout: Duration,
    /// Only show which tasks would start, stop and move
    #[arg(long)]
    plan: bool,
    /// Remove services of the project that the files no longer contain
    #[arg(long)]
    remove_orphans: bool,
    /// Replace the tasks, even if nothing has changed
    #[arg(long)]
    force_recreate: bool,
    /// Don't start the services on which the named ones depend
    #[arg(long)]
    no_deps: bool,
    /// Don't ask before taking the app over from Docker Compose or from `stack deploy`
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    images: ImageArgs,
    #[command(flatten)]
    copies: CopiesArgs,
    #[command(flatten)]
    registry: RegistryArgs,
    /// Don't give the cluster the credentials of your `docker login`. On one of its machines, it gets them by default
    #[arg(long, conflicts_with = "with_registry_auth")]
    no_registry_auth: bool,
    #[command(flatten)]
    undo: crate::undo::UndoArgs,
    #[command(flatten)]
    write: WriteArgs,
    #[command(flatten)]
    only: Selection,
}

fn seconds_or_span(text: &str) -> Result<Duration, String> {
    text.parse()
        .map(Duration::from_secs)
        .or_else(|_| span(text))
}

pub(super) async fn run(
    session: &mut Session,
    project: &ProjectArgs,
    args: UpArgs,
) -> Result<(), CliError> {
    let project = project.load(session, &args.only.services)?;
    let selected = project.selected(&args.only.services, !args.no_deps);
    if args.copies.are_given() && !args.only.services.is_empty() {
        return Err(CliError::usage(
            "the options for copies are for the whole project: name no service",
        ));
    }
    if selected.is_empty() {
        return Err(CliError::failed(
            "all services have profiles: choose one with --profile",
        ));
    }
    let copies = ProjectCopies::stored(session, project.name()).await?.with(
        &args.copies,
        args.copies.are_given() && crate::recover::overview(session).await?.can_copy_together,
    )?;
    if !args.plan {
        images::provide(session, &project, &selected, &args.images).await?;
    }
    let deployed = Deployed::named(session, project.name(), &[]).await?;
    let takeover = Takeover::find(session, project.name()).await;
    let cluster = Cluster::fetch(&session.client).await?;
    let plan = plan(
        session,
        &project,
        &selected,
        (&cluster, &deployed, &takeover, &copies),
        &args,
    )
    .await?;
    let is_orphan = |one: &&Deployed| !project.has(&one.name) && one.spec.served_volume().is_none();
    for orphan in deployed
        .iter()
        .filter(is_orphan)
        .filter(|_| !args.remove_orphans)
    {
        session.out.note(&format!(
            "warning: the files no longer contain service {}. To remove it, add --remove-orphans",
            orphan.name
        ))?;
    }
    let existing = deployed.iter().filter(|one| {
        selected.contains(one.name.as_str()) || (args.remove_orphans && is_orphan(one))
    });
    let existing = Vec::from_iter(existing.map(|one| one.object.clone()));
    let changes = Changes::of(
        session,
        project.name(),
        &plan,
        &existing,
        true,
        (
            args.registry
                .implied(cluster.is_local && !args.no_registry_auth),
            Resolve::Missing,
        ),
    )
    .await?;
    let (is_switch, announcement) = (
        show_switch(session, &plan.services, &existing)?,
        takeover.announcement(),
    );
    announcement
        .iter()
        .try_for_each(|text| session.out.note(text))?;
    if args.plan {
        return forecast::show(session, changes.planned()).await;
    }
    forecast::check(session, changes.planned()).await?;
    confirm(
        session,
        "Take the app over?",
        args.yes || !(is_switch || announcement.is_some()),
    )?;
    if changes.is_update() {
        let all = Deployed::objects(&deployed);
        args.undo
            .prepare(session, project.name(), &all, true)
            .await?;
    }
    copies.store(session).await?;
    takeover.stop(session, &plan).await?;
    let began = (session.now)();
    let ids = changes.make(session, args.write).await?;
    if deployed.is_empty() {
        let started = Deployed::named(session, project.name(), &[]).await?;
        crate::undo::forget_restart(session, project.name(), &Deployed::objects(&started)).await;
    }
    let goal = if args.wait {
        Goal::RunningOrComplete
    } else {
        Goal::Started
    };
    wait_for(session, ids, &existing, goal, args.wait_timeout).await?;
    summary::print(session, project.name()).await?;
    match args.detach || args.wait {
        true => Ok(()),
        false => attend(session, &project, &selected, began).await,
    }
}

/// The stack with the selected services. Folders and homes depend on all services, so that they are the same for any
/// selection.
async fn plan(
    session: &mut Session,
    project: &Project,
    selected: &BTreeSet<&str>,
    (cluster, deployed, takeover, copies): (&Cluster, &[Deployed], &Takeover, &ProjectCopies),
    args: &UpArgs,
) -> Result<StackPlan, CliError> {
    let mut plan = StackPlan::of(&project.loaded).map_err(CliError::Failed)?;
    let mut drafts = Vec::from_iter(plan.services.drain(..).map(Draft::new));
    for draft in &mut drafts {
        let now = deployed.iter().find(|one| one.name == draft.name);
        images::add_volumes(session, project, draft, now).await?;
        let is_named = args.only.services.is_empty() || args.only.services.contains(&draft.name);
        if let Some(now) = now
            && ((args.force_recreate && is_named)
                || stopping::needs_new_tasks(session, now).await?)
        {
            draft.force_update(&now.spec);
        }
    }
    takeover.keep_anonymous_volumes(&mut drafts, deployed);
    travelling::pack_unusual(&mut drafts, &mut plan.files)?;
    let folders = Folders {
        project,
        deployed,
        copies,
        cluster,
    };
    let mut coverage = Coverage::fetch(session, project.name(), cluster, copies).await?;
    folders.assign(&mut drafts, &mut plan.files, &mut coverage)?;
    for warning in coverage.warnings {
        session.out.note(&warning)?;
    }
    folders.choose_homes(session, &mut drafts).await?;
    for warning in copies.apply(&mut drafts, folders.cluster) {
        session.out.note(&warning)?;
    }
    let chosen = drafts
        .into_iter()
        .filter(|draft| selected.contains(draft.name.as_str()));
    plan.services = chosen.map(Draft::finish).collect();
    // As with Compose, projects that give a network the same name share it.
    for (name, spec) in plan
        .networks
        .iter_mut()
        .filter(|(name, _)| !name.starts_with(&format!("{}_", project.name())))
    {
        let found: Option<Network> = session
            .client
            .find(
                Target::new("/networks")
                    .segment(name)
                    .with("scope", "swarm"),
            )
            .await?;
        spec.take_if(|_| found.is_some_and(|found| found.name == *name));
    }
    Ok(plan)
}

/// Shows the logs until all tasks have ended. At ^C, stops the services.
async fn attend(
    session: &mut Session,
    project: &Project,
    selected: &BTreeSet<&str>,
    since: jiff::Timestamp,
) -> Result<(), CliError> {
    let names = Vec::from_iter(selected.iter().map(|name| (*name).to_owned()));
    let services = Deployed::named(session, project.name(), &names).await?;
    let shown = Vec::from_iter(
        services
            .iter()
            .filter(|one| project.loaded.origins[&one.name].is_attached),
    );
    let ended = logs::until_all_end(session, &shown, since).await;
    if matches!(ended, Err(CliError::Interrupted(_))) {
        stopping::stop(session, &services).await?;
    }
    ended
}
