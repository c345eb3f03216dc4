//! The entries in which nodes record the finished runs of jobs.

use serde::{Deserialize, Serialize};
use shoal_membership::{NodeId, ServiceId};

use super::{
    Desired,
    copies::payloads,
    zones::{ZoneData, is_zoned, own_key},
};
use crate::{
    payload::{JobRecord, ServiceRecord, json},
    registry::{Key, Registry, kind},
};

/// The runs of a job for each zone. Entries of zones are never removed, so all requests for runs share one key.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ZoneRuns {
    update: u64,
    runs: JobRecord,
}

/// The key of the entry in which a node records its finished runs of a job.
pub(crate) fn job_key(service: ServiceId, update: u64, node: NodeId) -> Key {
    Key::system(kind::JOB, format!("{service}.{update:016x}.{node}"))
}

/// What each node has recorded for one request for runs. Of a job for each zone, only one zone counts.
pub(super) fn read(
    registry: &Registry,
    zone: &ZoneData,
    job: &ServiceRecord,
    update: u64,
) -> Vec<(NodeId, JobRecord)> {
    let node_of = |key: &Key, prefix: &str| key.name.strip_prefix(prefix)?.parse().ok();
    if is_zoned(job.data_id()) {
        let prefix = format!("{}.", job.data_id());
        let found = zone
            .keys()
            .filter(|key| key.kind == kind::JOB)
            .filter_map(|key| {
                let node = node_of(key, &prefix)?;
                let written: ZoneRuns = serde_json::from_slice(zone.last(key)?).ok()?;
                (written.update == update).then_some((node, written.runs))
            });
        return found.collect();
    }
    let prefix = format!("{}.{update:016x}.", job.id);
    let found = registry
        .of_kind("system", kind::JOB)
        .filter_map(|(key, _, signed)| {
            Some((
                node_of(key, &prefix)?,
                serde_json::from_slice(signed.write.payload.as_ref()?).ok()?,
            ))
        });
    found.collect()
}

impl Desired {
    /// The runs that this node has recorded for one request.
    pub(crate) fn own_runs(&self, job: &ServiceRecord, update: u64) -> JobRecord {
        let mut all = read(&self.registry, self.catalog.zone_data(), job, update).into_iter();
        all.find(|(node, _)| *node == self.me())
            .map(|(_, runs)| runs)
            .unwrap_or_default()
    }

    /// Raises this node's counts to the highest that it has ever recorded. With an old disk, it may have counted from less.
    pub(crate) fn raise_own_runs(&self, job: &ServiceRecord, update: u64, runs: &mut JobRecord) {
        let (key, _) = self.with_runs(job, update, runs);
        let of_zone = payloads::<ZoneRuns>(&self.registry, &own_key(self, &key));
        let of_zone = of_zone.into_iter().filter(|one| one.update == update);
        for recorded in of_zone
            .map(|one| one.runs)
            .chain(payloads(&self.registry, &key))
        {
            runs.failed = runs.failed.max(recorded.failed);
            for (slot, count) in recorded.behind {
                let own = runs.behind.entry(slot).or_default();
                *own = count.max(*own);
            }
        }
    }

    /// The write that records this node's runs.
    pub(crate) fn with_runs(
        &self,
        job: &ServiceRecord,
        update: u64,
        runs: &JobRecord,
    ) -> (Key, Option<Vec<u8>>) {
        if !is_zoned(job.data_id()) {
            return (job_key(job.id, update, self.me()), json(runs));
        }
        let key = Key::system(kind::JOB, format!("{}.{}", job.data_id(), self.me()));
        let runs = runs.clone();
        (key, json(&ZoneRuns { update, runs }))
    }
}
