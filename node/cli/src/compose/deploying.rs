//! Deploys some services of a project. `up`, `create`, `scale` and `run` share these steps.

use std::{collections::BTreeSet, time::Duration};

use clap::Args;
use shoal_api_types::objects::Service;
use shoal_client::error::CliError;
use shoal_options::values::WriteArgs;

use super::{
    cluster::Deployed,
    copies::{CopiesArgs, ProjectCopies},
    fresh_start,
    images::{self, ImageArgs},
    planning::{Planning, RecreateArgs},
    project::Project,
    stopping::{self, GraceArgs},
    storing::{self, Store},
    takeover, travelling,
    waiting::wait_for,
};
use crate::{
    StackPlan,
    app::{App, UndoArgs},
    plan as forecast,
    question::confirm,
    registry::RegistryArgs,
    session::Session,
    stack::{Changes, Resolve, show_switch},
    wait::Goal,
};
use shoal_scheduler::order::AppOptions;

#[derive(Args, Debug, Default)]
pub(super) struct DeployArgs {
    /// Only show which tasks would start, stop and move, and which settings would change
    #[arg(long)]
    pub(super) plan: bool,
    /// Remove services of the project that the files no longer contain
    #[arg(long)]
    pub(super) remove_orphans: bool,
    /// Don't ask before taking the app over, or before undoing newer files
    #[arg(short, long)]
    yes: bool,
    /// Don't let the cluster keep the folder's files, or its earlier ones
    #[arg(long)]
    no_store: bool,
    /// Whether the command has no such option. It then stores the files only if the cluster keeps earlier ones.
    #[arg(skip)]
    stores_as_before: bool,
    #[command(flatten)]
    pub(super) recreate: RecreateArgs,
    #[command(flatten)]
    pub(super) grace: GraceArgs,
    #[command(flatten)]
    pub(super) images: ImageArgs,
    #[command(flatten)]
    copies: CopiesArgs,
    #[command(flatten)]
    registry: RegistryArgs,
    /// Don't give the cluster the credentials of your `docker login`. On one of its machines, it gets them by default
    #[arg(long, conflicts_with = "with_registry_auth")]
    no_registry_auth: bool,
    #[command(flatten)]
    undo: UndoArgs,
    #[command(flatten)]
    write: WriteArgs,
}

impl DeployArgs {
    /// Those of `run` and `scale`, which deploy by the way.
    pub(super) fn implied(yes: bool) -> Self {
        Self {
            yes,
            stores_as_before: true,
            ..Self::default()
        }
    }
}

pub(super) struct Deployment<'a> {
    pub(super) project: &'a Project,
    pub(super) args: &'a DeployArgs,
    /// The services that the user has named.
    pub(super) named: &'a [String],
    pub(super) selected: BTreeSet<&'a str>,
    /// What to wait for, and how long. `None`: no task starts.
    pub(super) goal: Option<(Goal, Duration)>,
}

/// A deployment that has taken place.
pub(super) struct Done {
    /// When the first change was made.
    pub(super) began: jiff::Timestamp,
    pub(super) lacking_shares: super::shares::Lacking,
}

impl Deployment<'_> {
    /// `None`: it has only shown the plan.
    pub(super) async fn run(&self, session: &mut Session) -> Result<Option<Done>, CliError> {
        let (args, name) = (self.args, self.project.name());
        let app = App::ready(session, name).await?;
        app.check_idle()?;
        let planning = self.prepare(session, &app).await?;
        let new_name = planning.deployed.is_empty().then_some(name);
        planning.takeover.check_elsewhere(session, new_name).await?;
        let plan = planning
            .plan(session, &self.selected, self.named, &args.recreate)
            .await?;
        let store = Store::fetch(session, self.project).await?;
        store.check(session, args.yes || args.plan)?;
        let existing = self.existing(session, &planning.deployed, &plan)?;
        let registry = args
            .registry
            .implied(planning.is_on_node && !args.no_registry_auth);
        let mut changes = Changes::of(
            session,
            name,
            &plan,
            &existing,
            true,
            (registry, Resolve::Missing),
        )
        .await?;
        if self.goal.is_none() {
            changes.start_nothing();
        }
        let takes_over = self.announce_takeover(session, &planning, &plan, &existing)?;
        crate::mirror::check(
            session,
            &Deployed::objects(&planning.deployed),
            &plan.services,
            args.copies.mirror,
        )
        .await?;
        if args.plan {
            return forecast::show(session, changes.planned())
                .await
                .map(|()| None);
        }
        forecast::check(session, changes.planned()).await?;
        confirm(session, "Take the app over?", args.yes || !takes_over)?;
        let replaced = Vec::from_iter(
            planning
                .deployed
                .iter()
                .filter(|one| changes.replaces(one.id())),
        );
        let mut request = changes.request(session, args.write).await?;
        if planning.takeover.runs(true) {
            takeover::spread_images(session, &planning.cluster, &request.changes).await?;
        }
        request.options = self.options(session, &planning, &plan, &store).await?;
        let (halt, began) = (
            stopping::Halt::of(session, [replaced], args.grace.ending()).await?,
            (session.now)(),
        );
        app.order_and(session, request, args.write, async |session| {
            halt.run(session).await
        })
        .await?;
        let ids = changes.finish(session, args.write).await?;
        if planning.is_on_node {
            travelling::watch(session, self.project).await?;
        }
        if let Some((goal, limit)) = self.goal {
            wait_for(session, ids, &existing, goal, limit).await?;
            stopping::until_scaled_down(session, name).await?;
        }
        Ok(Some(Done {
            began,
            lacking_shares: planning.lacking_shares.take(),
        }))
    }

    /// Stores the files, and returns the options of the order.
    async fn options(
        &self,
        session: &mut Session,
        planning: &Planning<'_>,
        plan: &StackPlan,
        store: &Store<'_>,
    ) -> Result<AppOptions, CliError> {
        let (args, mut options) = (self.args, AppOptions::default());
        (options.no_snapshot, options.revision) = (args.undo.no_snapshot, store.revision());
        options.protection = Some(planning.copies.wish.clone());
        options.take_over = planning.takeover.needed(session, plan).await?;
        match (args.no_store, store.is_empty()) {
            (true, false) if !self.project.is_stored() => store.forget(session).await?,
            (true, _) => {}
            (false, true) if args.stores_as_before => {}
            (false, _) => options.new_files = store.save(session, &planning.cluster).await?,
        }
        Ok(options)
    }

    /// Checks the options, and gets the images.
    async fn prepare(&self, session: &mut Session, app: &App) -> Result<Planning<'_>, CliError> {
        let Self { project, args, .. } = self;
        if args.copies.are_given() && !self.named.is_empty() {
            return Err(CliError::usage(
                "the options for copies are for the whole project: name no service",
            ));
        }
        if self.selected.is_empty() && self.named.is_empty() {
            return Err(CliError::failed(
                "all services have profiles: choose one with --profile",
            ));
        }
        if !args.no_store && !args.stores_as_before {
            storing::check_size(project)?;
        }
        let can_copy_together =
            args.copies.are_given() && crate::recover::overview(session).await?.can_copy_together;
        let copies = ProjectCopies::of(app.record.protection.clone())
            .with(&args.copies, can_copy_together)?;
        if !args.plan {
            let source = if project.is_stored() {
                " from the files that the cluster keeps"
            } else {
                ""
            };
            session
                .out
                .progress(&format!("Preparing {}{source}", project.name()))?;
            images::provide(session, project, &self.selected, &args.images).await?;
        }
        fresh_start::delete_discarded(session, project, args.plan).await?;
        Planning::fetch(session, project, copies).await
    }

    /// Returns whether Docker Compose or `stack deploy` runs the app so far.
    fn announce_takeover(
        &self,
        session: &mut Session,
        planning: &Planning<'_>,
        plan: &StackPlan,
        existing: &[Service],
    ) -> Result<bool, CliError> {
        let announcement = planning
            .takeover
            .announcement(!planning.deployed.is_empty());
        let takes_over = show_switch(session, &plan.services, existing)? || announcement.is_some();
        announcement
            .iter()
            .try_for_each(|text| session.out.note(text))?;
        let is_taken = self.project.base.as_deref() == Some("") && !planning.deployed.is_empty();
        if self.project.is_stored() && (takes_over || is_taken) && !self.args.yes {
            return Err(CliError::failed(
                "an app with this name runs already, from other files. To take it over, type in its folder: shoal compose up -d",
            ));
        }
        Ok(takes_over)
    }

    /// The services that the deployment updates or removes.
    fn existing(
        &self,
        session: &mut Session,
        deployed: &[Deployed],
        plan: &StackPlan,
    ) -> Result<Vec<Service>, CliError> {
        let mut all = Vec::new();
        for one in deployed {
            let is_orphan = !self.project.has(&one.name) && one.spec.served_volume().is_none();
            if is_orphan && !self.args.remove_orphans {
                session.out.note(&format!("warning: the files no longer contain service {}. To remove it, add --remove-orphans", one.name))?;
            } else if is_orphan || plan.services.iter().any(|(name, _)| *name == one.name) {
                all.push(one.object.clone());
            }
        }
        Ok(all)
    }
}
