//! The steps that all restores have in common: fetch the snapshots, stop the services, put the volumes in place, and
//! start the services again.

use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use shoal_api_types::{
    jobs::Job,
    objects::{Me, Node, Service, Task, spec},
    restoring::{BACKUP_LABEL, HELD, REPLICAS_LABEL, ZONES_LABEL},
};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;
use shoal_scheduler::{
    recovery::{DataOverview, Obstacle, Step},
    spec::{Availability, ServiceSpec, zone},
    volume::{SavedVolume, short_id},
};

use super::{format::words::harmless, session::Session};

/// Time limit for a job of a node. Large volumes need days on a slow link.
pub(super) const JOB_TIME_MAX: Duration = Duration::from_secs(30 * 86_400);
/// Time limit for the tasks of a service to stop.
const STOP_TIME_MAX: Duration = Duration::from_secs(600);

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
    /// For the restore of a zone: the id of the backup.
    pub(super) backup: Option<String>,
}

impl Restore {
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
            "only an admin may use snapshots and backups. To see what protects your data: shoal volume ls",
        )),
    }
}

/// Lets a node do a job. `None`: the node of the agent.
pub(super) async fn job<T: DeserializeOwned>(
    session: &Session,
    node: Option<&str>,
    job: &impl serde::Serialize,
) -> Result<T, CliError> {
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

/// Creates a service, or gives it a new spec.
async fn put(session: &Session, spec: &Value) -> Result<shoal_client::client::Written, CliError> {
    let target = match service(session, spec::name(spec)).await? {
        Some(existing) => Target::update("/services", &existing, WriteArgs::default()),
        None => Target::new("/services/create"),
    };
    session.client.post(&target, Some(spec)).await
}

/// A spec without what [`stop`] has added.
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

/// The zones in which a service stops. Empty: all. The slots of an ordinary service would only move to other zones.
fn stopping_zones<'a>(spec: &Value, zones: &'a [String]) -> &'a [String] {
    let spec = read(spec);
    if spec.is_per_zone() || spec.mode.is_global() {
        zones
    } else {
        &[]
    }
}

/// Gives a service a spec with which it has no tasks in these zones.
async fn stop(
    session: &Session,
    spec: &Value,
    zones: &[String],
    backup: Option<&str>,
) -> Result<(), CliError> {
    let (mut stopped, mode) = (resumed(spec), read(spec).mode);
    if !zones.is_empty() {
        let mut constraints = read(&stopped).task_template.placement.constraints;
        constraints.extend(zones.iter().map(|zone| outside_of(zone)));
        stopped["TaskTemplate"]["Placement"]["Constraints"] = json!(constraints);
        stopped["Labels"][ZONES_LABEL] = zones.join(",").into();
        if let Some(id) = backup {
            stopped["Labels"][BACKUP_LABEL] = id.into();
        }
    } else if mode.is_global() || mode.is_job() {
        stopped["TaskTemplate"]["Placement"]["Constraints"] = json!(
            [
                read(&stopped).task_template.placement.constraints,
                vec![HELD.to_owned()]
            ]
            .concat()
        );
    } else {
        stopped["Labels"][REPLICAS_LABEL] = replicas(&stopped).to_string().into();
        stopped["Mode"] = json!({"Replicated": {"Replicas": 0}});
    }
    put(session, &stopped).await.map(drop)
}

/// Waits until the tasks of a service have ended on all machines that are up.
async fn wait_until_stopped(
    session: &Session,
    name: &str,
    zones: &[String],
) -> Result<(), CliError> {
    let (started, filters) = (Instant::now(), json!({"service": {name: true}}));
    while started.elapsed() < STOP_TIME_MAX {
        let (tasks, machines) = (
            Target::new("/tasks").with("filters", &filters),
            machines(session).await?,
        );
        let tasks: Vec<Task> = session.client.get(tasks).await?;
        let is_live = |task: &Task| {
            let is_up = machines
                .iter()
                .filter(|one| zones.is_empty() || zones.iter().any(|zone| zone == one.zone()))
                .any(|one| one.id == task.node_id.as_str() && one.object.status.state == "ready");
            is_up && ["preparing", "starting", "running"].contains(&task.status.state.as_str())
        };
        if !tasks.iter().any(is_live) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Err(CliError::failed(format!(
        "the tasks of service {name} don't stop: see shoal service ps {name}"
    )))
}

/// Stops services at the same time. Each gets its spec for that.
pub(super) async fn stop_all(session: &Session, specs: &[Value]) -> Result<(), CliError> {
    stop_in(session, specs, &[], None).await
}

async fn stop_in(
    session: &Session,
    specs: &[Value],
    zones: &[String],
    backup: Option<&str>,
) -> Result<(), CliError> {
    // One write after the other: a new service also creates the servers of its shared volumes.
    for spec in specs {
        stop(session, spec, stopping_zones(spec, zones), backup).await?;
    }
    for spec in specs {
        wait_until_stopped(session, spec::name(spec), stopping_zones(spec, zones)).await?;
    }
    Ok(())
}

/// Puts each service after those on which it depends. A service does not wait for one that is stopped.
fn in_start_order(mut rest: Vec<&Value>) -> Vec<&Value> {
    let mut sorted = Vec::new();
    while !rest.is_empty() {
        let is_next = |json: &&Value| {
            let spec = read(json);
            spec.dependencies().iter().all(|one| {
                one.find(&spec, |name| {
                    rest.iter().find(|other| other["Name"] == name)
                })
                .is_none()
            })
        };
        sorted.push(rest.remove(rest.iter().position(is_next).unwrap_or(0)));
    }
    sorted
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

async fn place(session: &mut Session, restore: &Restore) -> Result<(), CliError> {
    let Machine { id, name, .. } = &restore.machine;
    let slot = restore
        .slots
        .first()
        .map(|(service, slot)| format!("{service}.{}", slot.unwrap_or(0)));
    let placing = Job::Place {
        slot: slot.unwrap_or_default(),
        id: restore.id.clone(),
        volumes: restore.volumes.clone(),
    };
    let aside: Option<String> = job(session, Some(id), &placing).await?;
    let names = restore.names().join(",");
    for (service, slot) in &restore.slots {
        let Some(slot) = slot else { continue };
        let target = Target::new("/shoal/v1/snapshots/restored")
            .with("service", service)
            .with("slot", slot);
        let target = target
            .with("node", id)
            .with("volumes", &names)
            .with("taken-at", restore.taken_at);
        session.client.post(&target, None).await?;
    }
    let aside = aside.map(|snapshot| {
        format!(
            ". Its earlier data is kept as snapshot {}",
            short_id(&snapshot)
        )
    });
    session.out.note(&format!(
        "Restored volume {} on {name}{}",
        harmless(&names),
        aside.unwrap_or_default()
    ))
}

/// The specs of the services that must not run while the volumes are put in place: the writers, and the services that only
/// read the volumes. A service that exists keeps its spec while it is stopped, in case the restore fails.
async fn users(
    session: &Session,
    restores: &[Restore],
    specs: &[Value],
) -> Result<Vec<Value>, CliError> {
    let slots = restores.iter().flat_map(|restore| &restore.slots);
    let writers: Vec<&String> = slots.map(|(service, _)| service).collect();
    let names: Vec<&str> = restores.iter().flat_map(Restore::names).collect();
    let existing: Vec<Service> = session.client.get("/services?all=true").await?;
    let existing = existing.iter().map(|service| service.spec.json());
    let new = specs
        .iter()
        .filter(|spec| existing.clone().all(|other| other["Name"] != spec["Name"]));
    let is_writer = |spec: &Value| writers.iter().any(|name| spec["Name"] == **name);
    let mut users: Vec<Value> = new.filter(|spec| is_writer(spec)).cloned().collect();
    for json in existing {
        let spec: ServiceSpec = serde_json::from_value(json.clone()).unwrap_or_default();
        let mut mounts = spec.container().mounts.iter();
        let read = mounts.find(|mount| {
            mount.is_local_volume() && mount.read_only && names.contains(&mount.source.as_str())
        });
        users.extend(
            (is_writer(json) || (read.is_some() && !spec.mode.is_job())).then(|| json.clone()),
        );
    }
    Ok(users)
}

fn replicas(spec: &Value) -> u64 {
    spec["Mode"]["Replicated"]["Replicas"].as_u64().unwrap_or(1)
}

/// Stops the services that use fetched volumes, and puts the volumes in place. `specs`: see [`start`].
pub(super) async fn replace_volumes(
    session: &mut Session,
    restores: &[Restore],
    specs: &[Value],
) -> Result<(), CliError> {
    let stopped = users(session, restores, specs).await?;
    if !stopped.is_empty() {
        session.out.note("Stopping the services that use the volumes. If this command is interrupted, type it again")?;
    }
    let placing = async {
        let zones: Option<std::collections::BTreeSet<_>> =
            restores.iter().map(|one| one.zone.clone()).collect();
        stop_in(
            session,
            &stopped,
            &Vec::from_iter(zones.unwrap_or_default()),
            restores.iter().find_map(|one| one.backup.as_deref()),
        )
        .await?;
        for restore in restores {
            place(session, restore).await?;
        }
        Ok(())
    };
    let placed = placing.await;
    if placed.is_err() {
        discard(session, restores).await;
    }
    // Don't start the services after a failure: some of them would have old data or none.
    placed.map_err(|error: CliError| CliError::failed(format!("{error}\nServices may be stopped now. Solve the problem, and type the same command again")))
}

/// Gives the services these specs, and starts the others that were stopped for the volumes.
pub(super) async fn start(
    session: &mut Session,
    restores: &[Restore],
    specs: &[Value],
) -> Result<(), CliError> {
    let stopped = Vec::from_iter(users(session, restores, specs).await?.iter().map(resumed));
    let is_among =
        |spec: &Value, specs: &[Value]| specs.iter().any(|other| other["Name"] == spec["Name"]);
    let readers = stopped.iter().filter(|spec| !is_among(spec, specs));
    let all = in_start_order(specs.iter().chain(readers).collect());
    shoal_client::error::each(&all, async |spec: &&Value| {
        let name = harmless(spec::name(spec));
        session.out.note(&match replicas(spec) {
            0 => {
                format!("Service {name} has no replicas. To start it: shoal service scale {name}=1")
            }
            _ => format!("Starting service {name}"),
        })?;
        let before = service(session, spec::name(spec)).await?;
        let written = put(session, spec).await?;
        // Otherwise, a rollback would return to the spec without replicas.
        if before.is_some_and(|one| resumed(one.spec.json()) != *one.spec.json()) {
            put(session, spec).await?;
        }
        session.warn(&written)
    })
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
