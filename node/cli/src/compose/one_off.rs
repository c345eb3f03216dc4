//! A further container of a service, for `run` and `cp`.
//!
//! It is the task of a service of its own, so grants, quotas and the lock apply as to any other. Its node only creates it,
//! and the client starts it.

use serde_json::json;
use shoal_api_types::{
    apps::{AUTO_REMOVE_LABEL, stopped},
    objects::spec,
};
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::{
    spec::{Availability, Mount, ServiceSpec},
    volume,
};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::{
    cluster::{Cluster, Deployed, has_ended, status},
    draft::{CONSTRAINTS, Draft, MOUNTS},
    stopping::{Ending, Halt, until_stopped},
    waiting::{POLL_EVERY, START, wait_for},
};
use crate::{
    StackPlan,
    registry::RegistryArgs,
    session::Session,
    stack::{Changes, Resolve},
};

/// The labels of the service that also apply to a single command.
const KEPT: [&str; 9] = [
    ServiceSpec::STACK_LABEL,
    ServiceSpec::DIALECT_LABEL,
    ServiceSpec::FIRST_HOME_LABEL,
    ServiceSpec::DEVICES_LABEL,
    ServiceSpec::GPUS_LABEL,
    ServiceSpec::PRIVILEGED_LABEL,
    ServiceSpec::SHARES_LABEL,
    ServiceSpec::SOCKET_LABEL,
    ServiceSpec::PRIORITY_LABEL,
];

pub(super) struct OneOff {
    pub(super) draft: Draft,
    /// The spec of the service.
    pub(super) model: ServiceSpec,
    /// Whether it is removed when it has ended.
    pub(super) is_temporary: bool,
}

fn volume_of(source: &str, service: &str, slot: &str) -> String {
    volume::name_on_engine(source, service, slot, "{{.Node.Hostname}}")
}

impl OneOff {
    /// One without the ports, the dependencies and the checks of its service. `replica`: whose volumes it gets.
    pub(super) fn of(mut draft: Draft, replica: u64, has_aliases: bool) -> Result<Self, CliError> {
        stopped::set(&mut draft.json, false);
        let (model, id) = (draft.spec(), hex::encode(crate::revisions::random::<4>()?));
        if model.container().is_process() {
            return Err(CliError::failed(format!(
                "service {} has no image, so it has no containers",
                draft.name
            )));
        }
        let mut labels = model.labels.clone();
        labels.retain(|label, _| KEPT.contains(&label.as_str()));
        labels.insert(ServiceSpec::SHORT_NAME_LABEL.to_owned(), draft.name.clone());
        labels.insert(
            ServiceSpec::CONTAINER_NAME_LABEL.to_owned(),
            format!(
                "{}-{}-run-{id}",
                model.stack().unwrap_or_default(),
                draft.name
            ),
        );
        let mut task = draft.json["TaskTemplate"].take();
        task["RestartPolicy"] = json!({"Condition": "none"});
        task["ContainerSpec"]["Healthcheck"] = json!({"Test": ["NONE"]});
        task["Placement"]["MaxReplicas"] = 0.into();
        for network in task["Networks"]
            .as_array_mut()
            .into_iter()
            .flatten()
            .filter(|_| !has_aliases)
        {
            network["Aliases"] = json!([]);
        }
        draft.json = json!({"Name": format!("{:.32}-run-{id}", model.name), "Labels": labels, "TaskTemplate": task});
        draft.json["Mode"] = json!({"Replicated": {"Replicas": 1}});
        let extras = &mut draft.extras;
        (extras.addresses, extras.listen, extras.mac_address) = Default::default();
        (extras.post_start, extras.pre_stop, extras.is_one_off) = (Vec::new(), Vec::new(), true);
        draft.change(MOUNTS, |mounts| {
            for json in mounts {
                let mount: Mount = spec::read(json);
                // The service's own settings take care of the copies.
                if let Some(labels) = json
                    .pointer_mut("/VolumeOptions/Labels")
                    .and_then(|labels| labels.as_object_mut())
                    .filter(|_| mount.is_local_volume())
                {
                    labels.retain(|label, _| !label.starts_with("shoal."));
                    json["Source"] =
                        volume_of(&mount.source, &model.name, &replica.to_string()).into();
                }
            }
        });
        Ok(Self {
            draft,
            model,
            is_temporary: true,
        })
    }

    /// Ties it to the machine with its data, or else to `fallback`. Returns that machine.
    pub(super) fn place(
        &mut self,
        cluster: &Cluster,
        fallback: Option<&str>,
    ) -> Result<Option<String>, CliError> {
        let spec = self.draft.spec();
        let known = cluster.homes.iter().filter(|home| {
            !home.is_released
                && (!self.model.is_per_zone() || cluster.other_zone_of(&home.node_id).is_none())
        });
        let home_of = |mount: &Mount| {
            known
                .clone()
                .find(|home| volume_of(&home.name, &home.service, home.slot()) == mount.source)
                .map(|home| home.node_id.clone())
        };
        let homes = Vec::from_iter(
            spec.container()
                .mounts
                .iter()
                .filter(|mount| mount.is_local_volume())
                .map(home_of),
        );
        let (first, fallback) = (
            spec.first_home().map(|node| node.to_string()),
            fallback.or((!homes.is_empty()).then_some(&cluster.me)),
        );
        let Some(node) = homes
            .iter()
            .flatten()
            .next()
            .cloned()
            .or(first)
            .or(fallback.map(str::to_owned))
        else {
            return Ok(None);
        };
        let (service, name) = (&self.draft.name, cluster.name_of(&node));
        if let Some(other) = homes.iter().flatten().find(|other| **other != node) {
            return Err(CliError::failed(format!(
                "the command needs data on both {name} and {}. Bring it together with shoal volume move",
                cluster.name_of(other)
            )));
        }
        if cluster.node(&node).is_none_or(|one| {
            one.status.state != "ready" || one.spec.availability != Availability::Active
        }) || !cluster.suits(&node, &spec)
        {
            return Err(CliError::failed(format!(
                "the command needs files on {name}, which is down or may not start tasks of service {service}: see shoal status"
            )));
        }
        // A global task records no home, so moves and copies take no notice of it. But new data needs one.
        if !homes.is_empty()
            && self.draft.extras.joins.is_empty()
            && self.draft.extras.foreign_joins.is_empty()
            && (self.model.mode.is_global() || homes.iter().all(Option::is_some))
        {
            self.draft.json["Mode"] = json!({"Global": {}});
        }
        self.draft.json["Labels"][ServiceSpec::FIRST_HOME_LABEL] = node.as_str().into();
        self.draft.change(CONSTRAINTS, |constraints| {
            constraints.push(format!("node.id=={node}").into())
        });
        Ok(Some(node))
    }

    /// Creates the container, and calls `work` with its id. Afterwards it is removed, unless it is `left_running` or not
    /// temporary. After a signal, it is always removed. `plan` has the networks and secrets that it needs.
    pub(super) async fn with_container(
        mut self,
        session: &mut Session,
        (mut plan, registry): (StackPlan, RegistryArgs),
        left_running: bool,
        work: impl AsyncFnOnce(&Session, &str) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        if self.is_temporary {
            self.draft.json["Labels"][AUTO_REMOVE_LABEL] = "true".into();
        }
        let (project, name) = (
            self.model.stack().unwrap_or_default(),
            self.draft.spec().name,
        );
        plan.services = vec![self.draft.finish()];
        let changes = Changes::of(
            session,
            project,
            &plan,
            &[],
            false,
            (registry, Resolve::Missing),
        )
        .await?;
        let (mut interrupt, mut terminate, mut hang_up) = (
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        );
        let app = crate::app::App::ready(session, project).await?;
        let ids = changes
            .make(session, &app, true, Default::default())
            .await?;
        let found = Deployed::with_one_offs(session, project, &[])
            .await?
            .into_iter()
            .find(|one| one.spec.name == name);
        let service = found
            .ok_or_else(|| CliError::failed(format!("somebody has removed service {name}")))?;
        let working = async {
            session.out.is_quiet = true;
            wait_for(session, ids, &[], START.0, START.1).await?;
            let container = tokio::time::timeout(START.1, container_of(session, &service)).await;
            let container = container.map_err(|_| {
                CliError::failed("no machine has created the container: see shoal status")
            })??;
            Ok(work(session, &container).await)
        };
        let result = tokio::select! {
            biased;
            _ = interrupt.recv() => Err(CliError::Interrupted(String::new())),
            _ = terminate.recv() => Err(CliError::Status(143)),
            _ = hang_up.recv() => Err(CliError::Status(129)),
            result = working => result,
        };
        let stays = result
            .as_ref()
            .is_ok_and(|done| !self.is_temporary || (left_running && done.is_ok()));
        if !stays && let Err(error) = remove(session, &service, &mut interrupt).await {
            session.out.note(&format!(
                "warning: service {name} may be left over: {error}"
            ))?;
        }
        result?
    }
}

async fn container_of(session: &Session, service: &Deployed) -> Result<String, CliError> {
    let _step = session.out.step("Waiting until the container is created");
    loop {
        match service.tasks(&session.client).await?.first() {
            Some(task) if has_ended(task) => {
                return Err(CliError::failed(format!(
                    "the container can't be created: {}",
                    status(task)
                )));
            }
            Some(task) if !task.container_id().is_empty() => {
                return Ok(task.container_id().to_owned());
            }
            _ => tokio::time::sleep(POLL_EVERY).await,
        }
    }
}

/// Another ^C ends the wait for a program that ignores its stop signal.
async fn remove(
    session: &mut Session,
    service: &Deployed,
    interrupt: &mut Signal,
) -> Result<(), CliError> {
    match session
        .client
        .try_delete(Target::new("/services").segment(service.id()))
        .await?
    {
        Err(refusal) if refusal.status != 404 => {
            return Halt::of(session, [vec![service]], Ending::Killed)
                .await?
                .run(session)
                .await
                .and(Err(refusal.into()));
        }
        _ => {}
    }
    let removed = [service];
    tokio::select! {
        stopped = until_stopped(session, &removed) => stopped,
        _ = interrupt.recv() => Ok(()),
    }
}
