//! The steps that all restores have in common: fetch the snapshots, and order the cluster to put them in place.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use shoal_api_types::{
    apps::request::{AppRequest, Change},
    jobs::Job,
    objects::{Me, Node, Service, spec},
    restoring::{BACKUP_LABEL, HELD, REPLICAS_LABEL, ZONES_LABEL, is_stopped},
};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;
use shoal_scheduler::{
    app::{OperationKind, Part},
    order::AppOptions,
    recovery::{DataOverview, Obstacle, Step},
    spec::{Availability, ServiceSpec, zone},
    volume::{SavedVolume, is_mounted},
};

use super::{format::words::harmless, session::Session};
use crate::{app::App, job_words::Work};

/// Time limit for a job of a node. Large volumes need days on a slow link.
pub(super) const JOB_TIME_MAX: Duration = Duration::from_secs(30 * 86_400);

/// A node, as a restore needs to know it.
#[derive(Clone)]
pub(super) struct Machine {
    pub(super) id: String,
    pub(super) name: String,
    /// Whether it is up, and may get the data. Workers get only that of their zone, and their own.
    pub(super) is_ready: bool,
    pub(super) is_active: bool,
    pub(super) object: Node,
}

/// Volumes to restore on one machine.
pub(super) struct Restore {
    /// The services that write to them, each with the number of its slot. A global service has none.
    pub(super) slots: Vec<(String, Option<u64>)>,
    pub(super) volumes: Vec<SavedVolume>,
    pub(super) machine: Machine,
    /// The job that fetches them.
    pub(super) fetch: Job,
    /// The id of the snapshot.
    pub(super) id: String,
    /// When the snapshot was taken, in seconds since 1970.
    pub(super) taken_at: u64,
    /// The only zone in which the services have to stop.
    pub(super) zone: Option<String>,
}

impl Restore {
    fn part(&self) -> Part {
        let mut part = Part::default();
        (part.slots, part.volumes, part.node) = (
            self.slots.clone(),
            self.volumes.clone(),
            self.machine.id.clone(),
        );
        (part.ids, part.taken_at) = (vec![self.id.clone()], self.taken_at);
        if let Job::FetchCopy {
            keeper, snapshot, ..
        } = &self.fetch
        {
            part.copies.insert(keeper.clone(), snapshot.clone());
        }
        part
    }

    pub(super) fn names(&self) -> Vec<&str> {
        let volumes = self.volumes.iter();
        volumes.map(|one| one.volume.name.as_str()).collect()
    }
}

/// Whether this person may give jobs to nodes.
pub(super) async fn is_admin(session: &Session) -> Result<bool, CliError> {
    let me: Me = session.client.get("/shoal/v1/me").await?;
    Ok(me.grant.is_none_or(|grant| grant.role == "admin"))
}

/// Refuses people who may not give jobs to nodes, before a command shows them a part of the truth.
pub(super) async fn check_admin(session: &Session) -> Result<(), CliError> {
    match is_admin(session).await? {
        true => Ok(()),
        false => Err(CliError::failed(
            "only an admin may use snapshots, backups and drills. To see what protects your data: shoal volume ls",
        )),
    }
}

/// The cluster would refuse the order only after the data has been fetched.
pub(crate) async fn check_unlocked(session: &Session) -> Result<(), CliError> {
    match session.client.get::<Me>("/shoal/v1/me").await?.is_locked {
        true => Err(CliError::failed(
            "this cluster is locked: an admin must unlock it before data can be replaced",
        )),
        false => Ok(()),
    }
}

/// Lets a node do a job. `None`: the node of the agent.
pub(super) async fn job<T: DeserializeOwned>(
    session: &Session,
    node: Option<&str>,
    job: &impl Work,
) -> Result<T, CliError> {
    let _step = session.out.step(job.activity());
    let target = Target::new("/shoal/v1/snapshots/jobs").maybe("node", node);
    let answer = session
        .client
        .patient(JOB_TIME_MAX)
        .post(&target, Some(&json!(job)))
        .await?;
    serde_json::from_value(answer.body).map_err(|_| {
        CliError::failed(
            "the agent's answer can't be read: use the same version of Shoal on all machines",
        )
    })
}

pub(super) async fn machines(session: &Session) -> Result<Vec<Machine>, CliError> {
    let nodes: Vec<Node> = session.client.get("/nodes").await?;
    let machines = nodes.into_iter().map(|node| Machine {
        id: node.id.clone(),
        name: harmless(&node.description.hostname),
        is_ready: node.status.state == "ready" && node.spec.role == "manager",
        is_active: node.spec.availability == Availability::Active,
        object: node,
    });
    Ok(machines.collect())
}

/// The machines that may get the data of a zone.
pub(super) fn of_zone(machines: &[Machine], zone: &str) -> Vec<Machine> {
    let there = machines.iter().filter(|one| one.zone() == zone);
    there
        .map(|one| Machine {
            is_ready: one.is_up(),
            ..one.clone()
        })
        .collect()
}

/// Refuses on a worker, which may give no job to any node.
pub(super) async fn check_manager(session: &Session, machines: &[Machine]) -> Result<(), CliError> {
    if !machines.iter().any(Machine::is_worker) {
        return Ok(());
    }
    let me = crate::tasks::own_node(session).await?;
    if !machines.iter().any(|one| one.id == me && one.is_worker()) {
        return Ok(());
    }
    let managers = machines.iter().filter(|one| !one.is_worker());
    let example = managers
        .max_by_key(|one| one.is_up())
        .map(|one| format!(", such as {}", one.name));
    Err(CliError::failed(format!(
        "this node is a worker: type the command on a manager{}",
        example.unwrap_or_default()
    )))
}

/// The machine that `--node` names.
pub(super) fn chosen<'a>(machines: &'a [Machine], name: &str) -> Result<&'a Machine, CliError> {
    let mut ready = machines.iter().filter(|one| one.is_ready);
    let found = ready.find(|one| one.name == name || one.id == name);
    found.ok_or_else(|| {
        CliError::failed(format!(
            "{name} is not a manager that is up, or is outside of the data's zone: see shoal node ls"
        ))
    })
}

/// The service with exactly this name.
pub(super) async fn service(session: &Session, name: &str) -> Result<Option<Service>, CliError> {
    let found: Option<Service> = session
        .client
        .find(Target::new("/services").segment(name))
        .await?;
    Ok(found.filter(|service| service.spec.name == name))
}

/// The services of the project or stack with this name, or else the service. `None`: all services.
pub(super) async fn services_of(
    session: &Session,
    name: Option<&str>,
) -> Result<Vec<Service>, CliError> {
    let mut all: Vec<Service> = session.client.get("/services?all=true").await?;
    let Some(name) = name else { return Ok(all) };
    all.retain(|one| one.spec.stack() == Some(name) || one.spec.name == name);
    match all.is_empty() {
        true => Err(CliError::failed(format!(
            "there is no project, stack or service {}: see shoal stack ls",
            harmless(name)
        ))),
        false => Ok(all),
    }
}

/// A spec without what an interrupted restore of an earlier release has added.
pub(super) fn resumed(spec: &Value) -> Value {
    let mut spec = spec.clone();
    let count = spec
        .get_mut("Labels")
        .and_then(|labels| labels.as_object_mut()?.remove(REPLICAS_LABEL));
    if let Some(count) = count
        .and_then(|count| count.as_str()?.parse::<u64>().ok())
        .filter(|_| replicas(&spec) == 0)
    {
        spec["Mode"] = json!({"Replicated": {"Replicas": count}});
    }
    let zones = spec
        .get_mut("Labels")
        .and_then(Value::as_object_mut)
        .and_then(|labels| {
            labels.remove(BACKUP_LABEL);
            labels.remove(ZONES_LABEL)
        });
    if let Some(Value::Array(all)) = spec.pointer_mut("/TaskTemplate/Placement/Constraints") {
        all.retain(|one| one != HELD);
        for zone in zones
            .iter()
            .filter_map(Value::as_str)
            .flat_map(|names| names.split(','))
        {
            // The user may have written the same constraint.
            if let Some(place) = all.iter().rposition(|one| *one == outside_of(zone)) {
                all.remove(place);
            }
        }
    }
    spec
}

pub(super) fn read(spec: &Value) -> ServiceSpec {
    serde_json::from_value(spec.clone()).unwrap_or_default()
}

fn outside_of(name: &str) -> String {
    format!("node.labels.{}!={name}", zone::LABEL)
}

/// Only the machine that has a mirror mounted can save the data that a restore replaces.
async fn check_mirrors(session: &Session, restores: &[Restore]) -> Result<(), CliError> {
    let overview: DataOverview = session
        .client
        .find("/shoal/v1/recovery")
        .await?
        .unwrap_or_default();
    let mirrored = overview
        .copied
        .iter()
        .filter(|data| data.mirror.is_some() && data.step != Step::Blocked(Obstacle::NoReplica));
    for data in mirrored {
        let mut elsewhere = restores
            .iter()
            .filter(|one| one.machine.id != data.home)
            .flat_map(Restore::names);
        if let Some(name) = elsewhere.find(|name| data.volumes.iter().any(|one| one == name)) {
            return Err(CliError::failed(harmless(&format!(
                "volume {name} is mirrored, so it can be restored only where its app runs: {}. To move it: shoal volume move",
                data.words
            ))));
        }
    }
    Ok(())
}

/// Restores the snapshots into partial copies. No service is affected.
pub(super) async fn fetch(session: &mut Session, restores: &[Restore]) -> Result<(), CliError> {
    check_unlocked(session).await?;
    check_mirrors(session, restores).await?;
    for restore in restores {
        let names = harmless(&restore.names().join(", "));
        session.out.note(&format!(
            "Fetching volume {names} on {}",
            restore.machine.name
        ))?;
        if let Err(error) = job::<()>(session, Some(&restore.machine.id), &restore.fetch).await {
            discard(session, restores).await;
            return Err(error);
        }
    }
    Ok(())
}

/// Removes the partial copies after a failure. The next attempt fetches them again.
pub(super) async fn discard(session: &Session, restores: &[Restore]) {
    for restore in restores {
        let volume = shoal_api_types::jobs::partial_name(&restore.volumes);
        // If this fails, the machine removes the volume after a day.
        let _ = job::<()>(
            session,
            Some(&restore.machine.id),
            &Job::RemoveVolume { volume },
        )
        .await;
    }
}

fn replicas(spec: &Value) -> u64 {
    spec["Mode"]["Replicated"]["Replicas"].as_u64().unwrap_or(1)
}

/// Orders the cluster to put fetched volumes in place, and to give services these specs. Waits until that is done.
pub(super) async fn put_in_place(
    session: &mut Session,
    app: &App,
    restores: &[Restore],
    specs: &[Value],
) -> Result<(), CliError> {
    let existing = services_of(session, None).await?;
    let named = |spec: &Value| {
        existing
            .iter()
            .find(|one| one.spec.name == spec::name(spec))
    };
    let mut changes = Vec::from_iter(
        specs
            .iter()
            .map(|spec| Change::put(named(spec), spec.clone(), None)),
    );
    let is_concerned = |spec: &ServiceSpec| {
        restores.iter().any(|one| {
            one.slots.iter().any(|(name, _)| *name == spec.name)
                || one.names().iter().any(|name| is_mounted(spec, name))
        })
    };
    let left_stopped = existing.iter().filter(|one| {
        is_stopped(&one.spec)
            && is_concerned(&one.spec)
            && specs.iter().all(|spec| spec::name(spec) != one.spec.name)
    });
    changes.extend(left_stopped.map(|one| Change::put(Some(one), resumed(one.spec.json()), None)));
    let mut options = AppOptions::of(OperationKind::Restore);
    options.parts = restores.iter().map(Restore::part).collect();
    options.zones = restores
        .iter()
        .map(|one| one.zone.clone())
        .collect::<Option<_>>()
        .unwrap_or_default();
    app.order(
        session,
        AppRequest { changes, options },
        WriteArgs::default(),
    )
    .await
}

impl Machine {
    pub(super) fn is_up(&self) -> bool {
        self.object.status.state == "ready"
    }

    pub(super) fn zone(&self) -> &str {
        crate::zone::of(&self.object)
    }

    pub(super) fn is_worker(&self) -> bool {
        self.object.spec.role != "manager"
    }

    /// Workers keep the copies of their zone. Others have at most what a restore has replaced, so nobody misses them.
    pub(super) fn may_keep_copies(&self) -> bool {
        !self.is_worker() || self.is_up() || self.object.spec.labels.contains_key(zone::LABEL)
    }
}
