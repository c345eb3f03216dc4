//! Turns a project into a stack for this cluster.

use std::{cell::RefCell, collections::BTreeSet};

use clap::Args;
use shoal_api_types::{
    apps::{PROJECT_LABEL, stopped},
    objects::Network,
};
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::spec::ServiceSpec;

use super::{
    anonymous,
    cluster::{Cluster, Deployed},
    copies::ProjectCopies,
    coverage::Coverage,
    draft::Draft,
    folders::Folders,
    images,
    project::Project,
    shares::Lacking,
    stopping,
    takeover::Takeover,
    travelling,
};
use crate::{StackPlan, session::Session};

/// The options that say which tasks are replaced, and how many there are.
#[derive(Args, Debug, Default)]
pub(super) struct RecreateArgs {
    /// Replace the tasks, even if nothing has changed
    #[arg(long)]
    force_recreate: bool,
    /// Replace the tasks of the services on which the named ones depend
    #[arg(long)]
    always_recreate_deps: bool,
    /// Leave the settings of existing services as they are
    #[arg(long, conflicts_with_all = ["force_recreate", "always_recreate_deps", "renew_anon_volumes"])]
    no_recreate: bool,
    /// Give the services empty volumes in place of those without a name; the old ones stay until `down -v`
    #[arg(short = 'V', long)]
    renew_anon_volumes: bool,
    /// Run this many replicas of a service, until the next `up`
    #[arg(long, value_name = "SERVICE=COUNT", value_parser = replicas)]
    pub(super) scale: Vec<(String, u64)>,
}

pub(super) fn replicas(text: &str) -> Result<(String, u64), &'static str> {
    text.split_once('=')
        .and_then(|(name, count)| Some((name.to_owned(), count.parse().ok()?)))
        .ok_or("write SERVICE=COUNT, such as web=3")
}

/// What a plan depends on.
pub(super) struct Planning<'a> {
    project: &'a Project,
    pub(super) cluster: Cluster,
    pub(super) deployed: Vec<Deployed>,
    pub(super) takeover: Takeover,
    pub(super) copies: ProjectCopies,
    /// Whether this command runs on the agent's machine.
    pub(super) is_on_node: bool,
    /// What the last plan has found.
    pub(super) lacking_shares: RefCell<Lacking>,
}

impl<'a> Planning<'a> {
    pub(super) async fn fetch(
        session: &Session,
        project: &'a Project,
        copies: ProjectCopies,
    ) -> Result<Self, CliError> {
        let cluster = Cluster::fetch(&session.client).await?;
        let deployed = Deployed::named(session, project.name(), &[]).await?;
        let stored_on = project.files.borrow().node.clone();
        let homes = cluster
            .homes
            .iter()
            .filter(|home| project.has_service(&home.service));
        let folders = Vec::from_iter(deployed.iter().flat_map(|one| one.spec.extras().folders));
        let machines = homes
            .map(|home| home.node_id.as_str())
            .chain(folders.iter().map(|folder| folder.node.as_str()))
            .chain([stored_on.as_str()]);
        let takeover = Takeover::find(session, project.name()).await;
        let takeover = takeover.and_on(session, &cluster, machines).await;
        Ok(Self {
            project,
            is_on_node: cluster.is_local,
            cluster: cluster.seen_from(project),
            deployed,
            takeover,
            copies,
            lacking_shares: RefCell::default(),
        })
    }

    fn deployed(&self, name: &str) -> Option<&Deployed> {
        self.deployed.iter().find(|one| one.name == name)
    }

    /// The stack with the selected services. Folders and homes depend on all services, so that they are the same for any
    /// selection. `named`: the services that the user has named.
    pub(super) async fn plan(
        &self,
        session: &mut Session,
        selected: &BTreeSet<&str>,
        named: &[String],
        args: &RecreateArgs,
    ) -> Result<StackPlan, CliError> {
        let Self {
            project,
            cluster,
            deployed,
            copies,
            ..
        } = self;
        let is_named = |draft: &Draft| named.is_empty() || named.contains(&draft.name);
        let mut plan = StackPlan::of(&project.loaded).map_err(CliError::Failed)?;
        let mut drafts = Vec::from_iter(plan.services.drain(..).map(Draft::new));
        scale(&mut drafts, &args.scale)?;
        for draft in &mut drafts {
            images::add_volumes(session, project, draft, self.deployed(&draft.name)).await?;
        }
        self.takeover.keep_anonymous_volumes(&mut drafts, deployed);
        for draft in &mut drafts {
            anonymous::choose(
                draft,
                deployed,
                cluster,
                args.renew_anon_volumes && is_named(draft),
            );
        }
        travelling::read_all(project, &mut drafts, &mut plan.files)?;
        let folders = Folders {
            project,
            deployed,
            copies,
            cluster,
        };
        let mut coverage = Coverage::fetch(session, project.name(), cluster, copies).await?;
        let shares = super::shares::Shares::find(session, &folders, &drafts).await?;
        folders.assign(
            &mut drafts,
            &mut plan.files,
            &mut coverage,
            |draft, mount| shares.attach(project.name(), draft, mount),
        )?;
        (shares.notes.iter())
            .chain(&coverage.warnings)
            .chain(&super::exclusions::warnings(&drafts))
            .try_for_each(|warning| session.out.note(warning))?;
        folders
            .choose_homes(session, &mut drafts, |node, specs| {
                shares.lacking.allows(node, specs)
            })
            .await?;
        self.lacking_shares.replace(shares.lacking);
        copies
            .apply(&mut drafts, cluster)
            .iter()
            .try_for_each(|warning| session.out.note(warning))?;
        for mut draft in drafts
            .into_iter()
            .filter(|draft| selected.contains(draft.name.as_str()))
        {
            if let Some(now) = self.deployed(&draft.name) {
                let is_forced = if is_named(&draft) {
                    args.force_recreate
                } else {
                    args.always_recreate_deps
                };
                let is_ended = stopping::needs_new_tasks(session, now).await?;
                if args.no_recreate {
                    let Some(kept) = as_deployed(&draft, now, is_ended) else {
                        continue;
                    };
                    draft = kept;
                }
                if is_forced {
                    draft.force_update(&now.spec);
                } else if is_ended {
                    stopped::restart(&mut draft.json, &now.spec);
                }
            }
            plan.services.push(draft.finish());
        }
        self.share_networks(session, &mut plan).await.map(|()| plan)
    }

    /// As with Compose, any container may join a network, and projects that give one the same name share it.
    async fn share_networks(
        &self,
        session: &Session,
        plan: &mut StackPlan,
    ) -> Result<(), CliError> {
        for (name, spec) in &mut plan.networks {
            if !name.starts_with(&format!("{}_", self.project.name())) {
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
            if let Some(spec) = spec {
                spec["Attachable"] = true.into();
                spec["Labels"][PROJECT_LABEL] = self.project.name().into();
            }
        }
        Ok(())
    }
}

/// The spec that a service has, but started, and with the wanted number of replicas. `None`: that changes nothing.
fn as_deployed(wanted: &Draft, now: &Deployed, is_ended: bool) -> Option<Draft> {
    let mut kept = Draft::new((wanted.name.clone(), now.object.spec.json().clone()));
    stopped::set(&mut kept.json, false);
    if now.spec.mode.replicated.is_some() && wanted.spec().mode.replicated.is_some() {
        kept.json["Mode"]["Replicated"]["Replicas"] = wanted.spec().mode.slots().into();
    }
    (is_ended
        || stopped::is_stopped(&now.spec)
        || kept.spec().mode.slots() != now.spec.mode.slots())
    .then_some(kept)
}

fn scale(drafts: &mut [Draft], wanted: &[(String, u64)]) -> Result<(), CliError> {
    for (name, count) in wanted {
        let draft = drafts
            .iter_mut()
            .find(|one| one.name == *name)
            .ok_or_else(|| CliError::failed(format!("no such service: {name}")))?;
        if draft.spec().mode.replicated.is_none() {
            return Err(CliError::failed(format!(
                "service {name} is global or a job, so it can't be scaled"
            )));
        }
        if *count > 1 {
            if draft.json["Labels"][ServiceSpec::CONTAINER_NAME_LABEL] != "" {
                return Err(CliError::failed(format!(
                    "service {name} has a container_name, which only one container can have. Remove it to scale the service"
                )));
            }
            anonymous::give_each_replica_its_own(draft);
        }
        draft.json["Mode"]["Replicated"]["Replicas"] = (*count).into();
    }
    Ok(())
}
