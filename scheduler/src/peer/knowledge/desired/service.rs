//! A service, decoded from the registry: the record that users change, and the nodes' findings about its last
//! update.

use std::{sync::Arc, time::Duration};

use shoal_membership::NodeId;

use super::templates::KeptTemplates;
use super::zones::{ZoneData, is_zoned, zoned};
use crate::{
    job::Job,
    payload::{ConflictingChange, JobRecord, ServiceRecord, UpdateFinding},
    registry::{Entry, Key, Registry, Signed, kind},
    spec::{FailureAction, ServiceSpec, UpdateConfig, UpdateOrder},
    task::{ServiceId, Slot},
    timetable::Timetable,
    update::{Finding, Stage, UpdateKind},
    view::{Conflict, UpdateStatus},
};

#[derive(Clone, Debug)]
pub(crate) struct Service {
    pub(crate) record: ServiceRecord,
    /// The spec that the tasks should have. After an automatic rollback, this is the previous spec.
    pub(crate) spec: Arc<ServiceSpec>,
    pub(crate) spec_json: Arc<str>,
    pub(crate) previous_json: Option<Arc<str>>,
    pub(crate) template: u64,
    pub(crate) kept_templates: KeptTemplates,
    pub(crate) previous: Option<Previous>,
    pub(crate) version: u64,
    /// The first version with the present spec. Later ones differ only in the progress of its update.
    pub(crate) spec_version: u64,
    pub(crate) updated_at: Duration,
    pub(crate) conflicts: Vec<Conflict>,
    /// Identifies the last write of the service. For a job, the last write that requested new runs. The reports of
    /// tasks name it.
    pub(crate) update: u64,
    /// The progress, if the service is a job.
    pub(crate) job: Option<Job>,
    /// For a job with a schedule. Its `job` then has no finished runs.
    pub(crate) timetable: Option<Arc<Timetable>>,
    /// The state of the last update. `None`: the last write changed no tasks.
    pub(crate) status: Option<UpdateStatus>,
}

/// The spec before the last update. After an automatic rollback, the spec that failed.
#[derive(Clone, Debug)]
pub(crate) struct Previous {
    pub(crate) spec: Arc<ServiceSpec>,
    pub(crate) template: u64,
}

impl Service {
    /// The stage of the last update, if it is not finished.
    pub(crate) fn unfinished(&self) -> Option<Stage> {
        let stage = self.status.as_ref().map(|status| status.stage);
        stage.filter(|stage| !stage.is_over())
    }

    /// Whether this spec requests the same runs of a job as the current one. Then they must not run again.
    pub(crate) fn has_the_runs_of(&self, spec: &ServiceSpec) -> bool {
        let runs = |spec: &ServiceSpec| {
            let mode = &spec.mode;
            (mode.is_job(), mode.slots(), mode.completions())
        };
        if self.timetable.is_some() || spec.schedule().is_some() {
            return self.timetable.is_some() && spec.schedule().is_some();
        }
        self.job.is_some()
            && runs(spec) == runs(&self.spec)
            && spec.is_per_zone() == self.spec.is_per_zone()
            && spec.template_hash() == self.spec.template_hash()
    }

    /// The settings for the current update or rollback.
    pub(crate) fn update_config(&self) -> UpdateConfig {
        let is_rollback = self
            .status
            .as_ref()
            .is_some_and(|status| status.stage.is_rollback());
        let config = match is_rollback {
            true => &self.spec.rollback_config,
            false => &self.spec.update_config,
        };
        config.clone().unwrap_or_default()
    }

    /// Whether outdated tasks stop before the new ones start. Those of a singleton always do.
    pub(crate) fn update_order(&self) -> UpdateOrder {
        let previous = self.previous.as_ref().map(|previous| &previous.spec);
        let mut specs = [Some(&self.spec), previous].into_iter().flatten();
        match specs.any(|spec| spec.is_singleton()) {
            true => UpdateOrder::StopFirst,
            false => self.update_config().order,
        }
    }

    /// Replaces the spec by the previous one, after an automatic rollback.
    fn return_to(&mut self, spec: ServiceSpec, spec_json: Arc<str>) {
        let failed = Previous {
            spec: self.spec.clone(),
            template: self.template,
        };
        self.template = self.kept_templates.of(&spec);
        self.spec = Arc::new(spec);
        self.spec_json = spec_json;
        // As on Swarm, users can't roll back to the failed spec. It is only kept to recognise its tasks.
        self.previous_json = None;
        self.previous = Some(failed);
    }
}

/// The key of a finding about an update.
pub(crate) fn finding_key(service: ServiceId, update: u64, finding: Finding) -> Key {
    let name = format!("{service}.{update:016x}.{}", finding.as_str());
    Key::system(kind::UPDATE, name)
}

/// The service that a finding is about.
pub(super) fn service_of_finding(key: &Key) -> Option<ServiceId> {
    key.name.split('.').next()?.parse().ok()
}

/// The findings about an update, the most serious last.
fn findings(registry: &Registry, service: ServiceId, update: u64) -> Vec<(Finding, Arc<Signed>)> {
    let all = Finding::ALL.into_iter();
    all.filter_map(|finding| {
        let found = registry.read(&finding_key(service, update, finding))?;
        Some((finding, found))
    })
    .collect()
}

/// Decodes a service. `None`: it was removed.
pub(super) fn read_service(
    registry: &Registry,
    zone: &ZoneData,
    entry: &Entry,
    winner: &Signed,
) -> Result<Option<Service>, String> {
    let Some(payload) = &winner.write.payload else {
        return Ok(None);
    };
    let unreadable = |error: serde_json::Error| error.to_string();
    let mut record: ServiceRecord = serde_json::from_slice(payload).map_err(unreadable)?;
    let earlier_conflicts = std::mem::take(&mut record.conflicts);
    let spec: ServiceSpec = serde_json::from_str(record.spec.get()).map_err(unreadable)?;
    // Honest authors validate the spec, hostile ones may not.
    spec.validate().map_err(|error| error.to_string())?;
    record.data_of = match spec.is_per_zone() {
        // The node that creates the service can't see what an earlier one has left in other zones. So the name decides.
        true => Some(zoned(ServiceId(
            u128::from(xxhash_rust::xxh3::xxh3_64(spec.name.as_bytes())) << 64,
        ))),
        false => record.data_of.filter(|id| !is_zoned(*id)),
    };
    let siblings = entry.siblings();
    let conflicts = siblings
        .iter()
        .filter(|one| one.hash != winner.hash)
        .map(conflict)
        .chain(earlier_conflicts.into_iter().filter_map(earlier_conflict));
    let previous = previous_spec(&record);
    let earlier = spec.mode.is_job().then(|| earlier_runs(&record, &siblings));
    let schedule = spec.schedule();
    let update = match schedule {
        // No write makes the finished runs of a schedule void.
        Some(_) => (record.id.0 >> 64) as u64,
        None => earlier.flatten().unwrap_or((winner.hash >> 64) as u64),
    };
    let runs = spec
        .mode
        .is_job()
        .then(|| read_runs(super::runs::read(registry, zone, &record, update), &spec));
    let (finished, failed, failed_at) = runs.unwrap_or_default();
    let counted = if schedule.is_some() {
        (&[][..], 0)
    } else {
        (&finished[..], failed)
    };
    let job = spec.mode.is_job().then(|| job_of(&spec, counted));
    let ordered = record.scheduled.unwrap_or_default();
    let mut found = findings(registry, record.id, update);
    // In a locked cluster, a machine may roll an update back only if its person has asked for that.
    let may_return = spec
        .update_config
        .as_ref()
        .is_some_and(|config| config.failure_action == FailureAction::Rollback);
    if registry.grants().is_locked() && !may_return && record.update != Some(UpdateKind::Rollback) {
        found.retain(|(finding, _)| *finding < Finding::RolledBack);
    }
    let version = entry.version().max(record.version_before.saturating_add(1));
    // The authors of concurrent writes could not know which of them wins, and what that changes for the tasks. So the
    // winner counts as an update.
    let kind = match siblings.len() {
        _ if spec.mode.is_job() => None,
        0 | 1 => record.update,
        _ => record.update.or(Some(UpdateKind::Update)),
    };
    let kept_templates = KeptTemplates::read(payload);
    let mut service = Service {
        previous: previous.as_ref().map(|(spec, _)| Previous {
            template: kept_templates.of(spec),
            spec: Arc::new(spec.clone()),
        }),
        previous_json: record.previous_spec.as_ref().map(|spec| spec.get().into()),
        // Each request to run a job has its own template, so that new tasks start.
        template: match spec.mode.is_job() {
            true => Job::template(spec.template_hash(), update),
            false => kept_templates.of(&spec),
        },
        kept_templates,
        job,
        timetable: schedule.map(|schedule| {
            Arc::new(Timetable {
                schedule,
                ordered,
                finished,
                failed_at,
            })
        }),
        spec: Arc::new(spec),
        spec_json: record.spec.get().into(),
        version: version.saturating_add(found.len() as u64),
        spec_version: version,
        updated_at: winner.write.stamp.as_wall(),
        conflicts: conflicts.collect(),
        update,
        status: status(kind, &found, winner.write.stamp.as_wall()),
        record,
    };
    // If a user requests a rollback, the record already has the right spec. After an automatic rollback, the
    // previous spec counts. Later findings about the rollback may arrive before the first one, so each of them counts.
    let first_back = found
        .iter()
        .position(|(finding, _)| *finding >= Finding::RolledBack)
        .filter(|_| kind == Some(UpdateKind::Update));
    if let Some(((spec, spec_json), earlier)) = previous.zip(first_back) {
        service.return_to(spec, spec_json);
        service.spec_version = version.saturating_add(earlier as u64 + 1);
    }
    Ok(Some(service))
}

/// The spec before the last update. `None`: there is none, or this version can't read it.
fn previous_spec(record: &ServiceRecord) -> Option<(ServiceSpec, Arc<str>)> {
    let written = record.previous_spec.as_ref()?.get();
    let spec = serde_json::from_str::<ServiceSpec>(written).ok();
    let spec = spec.filter(|spec| spec.validate().is_ok())?;
    Some((spec, written.into()))
}

/// The write whose job runs still count. `None`: the record requests new runs, or a concurrent write does. That
/// write has deleted the records of the earlier runs.
fn earlier_runs(record: &ServiceRecord, siblings: &[Arc<Signed>]) -> Option<u64> {
    let runs = record.earlier_runs?;
    let names_them = |one: &Arc<Signed>| {
        let payload = one.write.payload.as_deref().unwrap_or_default();
        let other = serde_json::from_slice::<ServiceRecord>(payload);
        other.is_ok_and(|other| {
            other.earlier_runs == Some(runs) && other.job_iteration == runs.iteration
        })
    };
    siblings.iter().all(names_them).then_some(runs.update)
}

/// The progress of a job, from what [`read_runs`] has found.
fn job_of(spec: &ServiceSpec, (finished, failed): (&[(Slot, u64)], u64)) -> Job {
    let mut job = Job {
        completions: spec.mode.completions(),
        slots: spec.mode.slots(),
        failed,
        ..Job::default()
    };
    for (slot, behind) in finished {
        let known = job.finished.entry(*slot).or_default();
        // If a slot has moved, several nodes have recorded its runs. The highest number is the latest.
        *known = (*behind).max(*known);
    }
    job
}

/// What all nodes have recorded about the runs of a job: the numbers for each slot, how many runs have failed, and when.
fn read_runs(
    records: Vec<(NodeId, JobRecord)>,
    spec: &ServiceSpec,
) -> (Vec<(Slot, u64)>, u64, Vec<u64>) {
    let (mut finished, mut failed, mut failed_at) = (Vec::new(), 0_u64, Vec::new());
    for (node, record) in records {
        failed = failed.saturating_add(record.failed);
        failed_at.extend(Some(record.failed_at).filter(|time| *time > 0));
        for (number, behind) in record.behind {
            let slot = match spec.mode.is_global() {
                true => Slot::Node(node),
                false => Slot::Number(number),
            };
            finished.push((slot, behind));
        }
    }
    (finished, failed, failed_at)
}

fn status(
    kind: Option<UpdateKind>,
    found: &[(Finding, Arc<Signed>)],
    started_at: Duration,
) -> Option<UpdateStatus> {
    let gravest = found.last();
    let stage = Stage::of(kind?, gravest.map(|(finding, _)| *finding));
    // A completed rollback still says which task's failure has caused it.
    let cause = found
        .iter()
        .find(|(finding, _)| *finding == Finding::RolledBack);
    let cause = cause.filter(|_| stage == Stage::RollbackCompleted);
    let message = cause.or(gravest).and_then(|(_, signed)| {
        let found: UpdateFinding = serde_json::from_slice(signed.write.payload.as_ref()?).ok()?;
        Some(found.message)
    });
    let ended_at = gravest.filter(|_| stage.is_over());
    Some(UpdateStatus {
        stage,
        started_at,
        ended_at: ended_at.map(|(_, signed)| signed.write.stamp.as_wall()),
        message: message.unwrap_or_else(|| stage.message().to_owned()),
    })
}

fn conflict(signed: &Arc<Signed>) -> Conflict {
    let record = signed.write.payload.as_ref().and_then(|payload| {
        let record: ServiceRecord = serde_json::from_slice(payload).ok()?;
        Some(record.spec.get().into())
    });
    Conflict {
        author: signed.write.author.node,
        written_at: signed.write.stamp.as_wall(),
        spec_json: record,
    }
}

/// A conflicting change that an update has kept. `None`: its author's id can't be read.
fn earlier_conflict(change: ConflictingChange) -> Option<Conflict> {
    Some(Conflict {
        author: change.author.parse().ok()?,
        written_at: Duration::from_millis(change.written_at),
        spec_json: change.spec.map(|spec| spec.get().into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        payload::json,
        peer::samples::{at, knowledge, put, web},
    };

    /// Seen by a user: after the rollback, nothing named the task that had failed.
    #[test]
    fn a_completed_rollback_says_why_it_was_necessary() {
        let (mut known, _) = knowledge(1, &[1], at(0, 1_000));
        let id = web(&mut known, "");
        let service = known.desired.catalog.services()[&id].clone();
        let record = ServiceRecord {
            update: Some(UpdateKind::Update),
            previous_spec: serde_json::from_str(&service.spec_json).ok(),
            ..service.record
        };
        put(&mut known, Key::of(kind::SERVICE, "web"), json(&record));
        let update = known.desired.catalog.services()[&id].update;
        let why = "update rolled back due to failure or early termination of task 1";
        for (finding, message, stage) in [
            (Finding::RolledBack, why, Stage::RollbackStarted),
            (
                Finding::RollbackCompleted,
                "rollback completed",
                Stage::RollbackCompleted,
            ),
        ] {
            let message = message.to_owned();
            let key = finding_key(id, update, finding);
            put(&mut known, key, json(&UpdateFinding { message }));
            let status = known.desired.catalog.services()[&id].status.clone();
            let status = status.unwrap();
            assert_eq!((status.stage, status.message.as_str()), (stage, why));
        }
    }
}
