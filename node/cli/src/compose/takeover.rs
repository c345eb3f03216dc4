//! Takes an app over from Docker Compose on this machine, and refuses to deploy one that Compose runs on another.
//!
//! The app's operation stops Compose's containers: see `node/runtime/src/docker/taking_over.rs`.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
pub(super) use shoal_api_types::apps::PROJECT_LABEL;
use shoal_api_types::{
    apps::{
        PARKED_ENDING, SERVICE_LABEL,
        plain::{self, PlainApp},
        request::Change,
    },
    jobs::DataJob,
    objects::{Container, Containers, Network, spec},
};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_compose::{ANONYMOUS_LABEL, is_anonymous_volume};
use shoal_scheduler::{
    spec::{Mount, NetworkSpec},
    task::ServiceId,
};

use super::{
    anonymous,
    cluster::{Cluster, Deployed},
    draft::{Draft, MOUNTS},
};
use crate::{StackPlan, format::words::harmless, restoring::job, session::Session};

/// In a larger cluster, only the machine that gets a task fetches its image.
const FETCHING_MAX: usize = 8;

/// What Docker Compose has of a project on the agent's machine.
pub(super) struct Takeover {
    /// The newest come first. They depend on the older ones.
    containers: Vec<Container>,
    /// Those on the app's other machines, if somebody has asked for them.
    elsewhere: Vec<Container>,
    of_project: Filters,
}

fn label<'a>(container: &'a Container, key: &str) -> &'a str {
    container.labels.get(key).map_or("", String::as_str)
}

fn runs(container: &Container) -> bool {
    matches!(
        container.state.as_str(),
        "running" | "restarting" | "paused"
    )
}

fn is_of_compose(container: &Container) -> bool {
    plain::is_of_compose(|name| container.labels.contains_key(name))
}

fn name_of(container: &Container) -> String {
    harmless(container.name())
}

/// An app without data may start on any machine. Its images go there first, so that the outage does not include that.
pub(super) async fn spread_images(
    session: &mut Session,
    cluster: &Cluster,
    changes: &[Change],
) -> Result<(), CliError> {
    let specs = Vec::from_iter(changes.iter().filter_map(|change| match change {
        Change::Put { spec, .. } => Some(spec::of_service(spec)),
        Change::Remove { .. } => None,
    }));
    if !(2..=FETCHING_MAX).contains(&cluster.nodes.len())
        || specs.iter().any(|spec| spec.first_home().is_some())
    {
        return Ok(());
    }
    let others = cluster
        .nodes
        .iter()
        .filter(|node| node.id != cluster.me && node.status.state == "ready");
    let wanted = BTreeSet::from_iter(others.flat_map(|node| {
        let suitable = specs.iter().filter(|spec| cluster.suits(&node.id, spec));
        suitable.map(|spec| (node.id.as_str(), &spec.container().image))
    }));
    session
        .out
        .progress("Sending the images to the other machines")?;
    let session = &*session;
    // After a failure, the machine tries again when it gets a task.
    join_all(wanted.into_iter().map(|(node, image)| async move {
        let fetching = DataJob::FetchImage {
            service: ServiceId(0),
            image: image.clone(),
        };
        job::<()>(session, Some(node), &fetching).await
    }))
    .await;
    Ok(())
}

impl Takeover {
    pub(super) async fn find(session: &Session, project: &str) -> Self {
        let of_project = Filters::default().and("label", &format!("{PROJECT_LABEL}={project}"));
        // A node without an engine has no containers.
        let listed = session
            .client
            .get(
                Target::new("/containers/json")
                    .with("all", true)
                    .filtered(&of_project),
            )
            .await;
        let mut containers: Vec<Container> = listed.unwrap_or_default();
        containers.retain(is_of_compose);
        Self {
            containers,
            elsewhere: Vec::new(),
            of_project,
        }
    }

    /// Also finds the containers on the machines with these ids, as far as they answer. `cluster.me` must be the agent's.
    pub(super) async fn and_on<'a>(
        mut self,
        session: &Session,
        cluster: &Cluster,
        nodes: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let others = nodes.into_iter().filter(|id| *id != cluster.me);
        let names = BTreeSet::from_iter(
            others.filter_map(|id| Some(&cluster.node(id)?.description.hostname)),
        );
        if !names.is_empty() {
            let target = Target::new("/shoal/v1/containers").with("all", true);
            // Without an answer, the machines still start no task beside Docker Compose.
            let listed = session
                .client
                .get::<Containers>(target.filtered(&self.of_project))
                .await;
            self.elsewhere = listed.unwrap_or_default().containers;
            self.elsewhere
                .retain(|one| is_of_compose(one) && names.contains(&one.node));
        }
        self
    }

    /// Whether Docker Compose runs the project on the agent's machine, or on the others that were asked.
    pub(super) fn runs(&self, is_here: bool) -> bool {
        let all = if is_here {
            &self.containers
        } else {
            &self.elsewhere
        };
        all.iter().any(runs)
    }

    /// The services that Docker Compose runs on the agent's machine.
    pub(super) fn running_services(&self) -> impl Iterator<Item = &str> {
        let running = (self.containers.iter())
            .filter(|one| runs(one) && label(one, plain::ONE_OFF_LABEL) != "True");
        running.map(|one| label(one, SERVICE_LABEL))
    }

    /// Fails if Docker Compose runs the project on another of its machines. Only there can the user see what would be taken over.
    /// `new_name`: that of a project without services. Any machine of the zone may be its own.
    pub(super) async fn check_elsewhere(
        &self,
        session: &Session,
        new_name: Option<&str>,
    ) -> Result<(), CliError> {
        let mut running = self.elsewhere.iter().filter(|one| runs(one));
        let mut app = running.find_map(|one| PlainApp::of(one, &one.node));
        if let Some(name) = new_name.filter(|_| app.is_none() && !self.runs(true)) {
            // Only admins get this list. The apps of other people have names of their own.
            let all = session
                .client
                .get::<Vec<PlainApp>>("/shoal/v1/status/compose");
            app = all.await.into_iter().flatten().find(|one| one.name == name);
        }
        app.map_or(Ok(()), |PlainApp { name, machine, folder, command, .. }| {
            Err(CliError::failed(harmless(&format!(
                "nothing was changed, because Docker Compose runs {name} on {machine}. To take it over, type on {machine} in {folder}: {command}"
            ))))
        })
    }

    /// Says which containers would be stopped. `None`: none runs. `is_deployed`: whether Shoal has the app, too.
    pub(super) fn announcement(&self, is_deployed: bool) -> Option<String> {
        let data = match is_deployed {
            true => "the data that Shoal has for this app already",
            false => "their data",
        };
        let running = Vec::from_iter(self.containers.iter().filter(|one| runs(one)));
        let folder = harmless(label(running.first()?, plain::FOLDER_LABEL));
        let names = Vec::from_iter(running.into_iter().map(name_of)).join(", ");
        Some(format!(
            "Docker Compose runs this project from {folder}: {names}. Taking it over stops these containers, and continues with {data}. After that, use `docker compose up` only after `shoal compose leave`."
        ))
    }

    /// Lets anonymous volumes keep the names that they have in the cluster, or in Compose's containers.
    pub(super) fn keep_anonymous_volumes(&self, drafts: &mut [Draft], deployed: &[Deployed]) {
        let mut names = BTreeMap::new();
        for draft in &*drafts {
            let now = deployed
                .iter()
                .filter(|one| one.name == draft.name)
                .flat_map(|one| &one.spec.container().mounts);
            let now = now.filter(|one| {
                one.volume_labels().contains_key(ANONYMOUS_LABEL) && !one.source.contains("{{")
            });
            let containers = self.containers.iter().chain(&self.elsewhere).filter(|one| {
                label(one, SERVICE_LABEL) == draft.name
                    && label(one, plain::ONE_OFF_LABEL) != "True"
            });
            let before = containers
                .flat_map(|one| &one.mounts)
                .map(|one| (one.destination.as_str(), one.name.as_str()));
            let service = draft.spec().name;
            // `leave` gives Compose the volumes that Shoal has named.
            let is_unnamed = |name: &str| {
                name.len() == 64 || is_anonymous_volume(&service, anonymous::split(name).0)
            };
            let known = now
                .map(|one| (one.target.as_str(), one.source.as_str()))
                .chain(before.filter(|(_, name)| is_unnamed(name)));
            for mount in draft.spec().task_template.container_spec.mounts {
                if mount.volume_labels().contains_key(ANONYMOUS_LABEL)
                    && !mount.source.contains("{{")
                {
                    names.extend(
                        known
                            .clone()
                            .find(|(target, _)| *target == mount.target)
                            .map(|(_, name)| (mount.source, name)),
                    );
                }
            }
        }
        for draft in drafts {
            draft.change(MOUNTS, |mounts| {
                for mount in mounts {
                    if let Some(name) = names.get(&spec::read::<Mount>(mount).source) {
                        mount["Source"] = (*name).into();
                    }
                }
            });
        }
    }

    /// Removes the stopped containers that have one of these volumes, because the engine keeps a volume for them.
    pub(super) async fn free(
        &self,
        session: &mut Session,
        volumes: &BTreeSet<String>,
    ) -> Result<(), CliError> {
        let has_one = |one: &Container| {
            one.mounts
                .iter()
                .any(|mount| volumes.contains(mount.name.as_str()))
        };
        for container in self
            .containers
            .iter()
            .filter(|one| !runs(one) && has_one(one))
        {
            session
                .out
                .line(&format!("Removing container {}", name_of(container)))?;
            session
                .client
                .delete(Target::new("/containers").segment(&container.id))
                .await?;
        }
        Ok(())
    }

    /// Gives the containers their names back, once those of the tasks are gone.
    pub(super) async fn give_back(&self, session: &mut Session) -> Result<(), CliError> {
        for (container, name) in self
            .containers
            .iter()
            .filter_map(|one| Some((one, one.name().strip_suffix(PARKED_ENDING)?)))
        {
            let target = Target::new("/containers")
                .segment(&container.id)
                .segment("rename")
                .with("name", name);
            if let Err(error) =
                super::waiting::once_free(async || session.client.post(&target, None).await).await
            {
                session.out.note(&format!(
                    "warning: container {} keeps this name: {error}",
                    name_of(container)
                ))?;
            }
        }
        Ok(())
    }

    /// The networks whose subnets the stack needs. `None`: no container and no network is in its way.
    pub(super) async fn needed(
        &self,
        session: &Session,
        plan: &StackPlan,
    ) -> Result<Option<Vec<String>>, CliError> {
        let needs_subnet = |network: &Network| {
            plan.networks.iter().any(|(name, spec)| {
                network.name == *name
                    && spec
                        .as_ref()
                        .is_some_and(|spec| !spec::read::<NetworkSpec>(spec).ipam.config.is_empty())
            })
        };
        let networks: Vec<Network> = session
            .client
            .get(Target::new("/networks").filtered(&self.of_project))
            .await?;
        let names = Vec::from_iter(
            networks
                .into_iter()
                .filter(|one| one.scope == "local" && needs_subnet(one))
                .map(|one| one.name),
        );
        let is_parked = |one: &Container| !runs(one) && one.name().ends_with(PARKED_ENDING);
        Ok((!names.is_empty() || !self.containers.iter().all(is_parked)).then_some(names))
    }
}
