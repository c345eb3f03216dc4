//! The JSON payloads of the registry's entries, one type for each kind.
//!
//! An older version ignores keys that it doesn't know, but must not lose them. So a node that replaces an entry
//! writes the new payload with [`rewritten`].

use std::{collections::BTreeMap, time::Duration};

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;
use shoal_membership::PublicKey;

use crate::{
    ports::GivenPort,
    spec::{FileSpec, NetworkSpec},
    task::{FileId, NetworkId, ServiceId},
    update::UpdateKind,
};

/// The payload of a new entry. This can't fail, since all payloads are plain data with string keys.
pub(crate) fn json(value: &impl Serialize) -> Option<Vec<u8>> {
    Some(serde_json::to_vec(value).unwrap_or_default())
}

/// The new payload of an entry: everything in `new`, and those keys of the old payload that this version doesn't know.
#[must_use]
pub fn rewritten<T: Serialize + DeserializeOwned>(old: &[u8], new: &T) -> Vec<u8> {
    let new = serde_json::to_string(new).unwrap_or_default();
    let merged = || {
        let understood: T = serde_json::from_slice(old).ok()?;
        let understood = serde_json::to_string(&understood).ok()?;
        with_unknown_keys(std::str::from_utf8(old).ok()?, &understood, &new)
    };
    merged()
        .map_or_else(|| new.clone(), |merged| merged.get().to_owned())
        .into_bytes()
}

/// Adds to `new` the keys of `old` that are missing in `understood`. Returns `None` if one of the three is not a JSON
/// object.
fn with_unknown_keys(old: &str, understood: &str, new: &str) -> Option<Box<RawValue>> {
    type Object = BTreeMap<String, Box<RawValue>>;
    let object = |text: &str| serde_json::from_str::<Object>(text).ok();
    let (old, understood, mut new) = (object(old)?, object(understood)?, object(new)?);
    for (key, value) in old {
        let Some(known) = understood.get(&key) else {
            new.entry(key).or_insert(value);
            continue;
        };
        let is_whole = known.get() == value.get();
        let inner = new.get(&key).filter(|_| !is_whole);
        let merged = inner.and_then(|new| with_unknown_keys(value.get(), known.get(), new.get()));
        if let Some(merged) = merged {
            new.insert(key, merged);
        }
    }
    serde_json::value::to_raw_value(&new).ok()
}

/// An entry of kind `service`. The specs are kept byte for byte as users sent them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServiceRecord {
    /// The service's id, made when it was created.
    #[serde(rename = "ID")]
    pub id: ServiceId,
    /// When it was created, in milliseconds since 1970.
    pub created_at: u64,
    /// When it last asked for more of its namespace's quota, in milliseconds since 1970. 0: when it was created.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub grown_at: u64,
    /// Docker's `ServiceSpec`.
    pub spec: Box<RawValue>,
    /// Published ports that were chosen for the service because its spec doesn't say which ones to publish.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_ports: Vec<GivenPort>,
    /// The spec before the last update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_spec: Option<Box<RawValue>>,
    /// The kind of update that this write starts. `None`: the write changes no task and replaces no unfinished update,
    /// or the service is a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<UpdateKind>,
    /// Whether the write replaced an update that was not over yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after_another: bool,
    /// How many times a user asked for the job to run again.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub job_iteration: u64,
    /// Runs of the job that an earlier write asked for and that still count. `None`: this write asks for new
    /// runs, or the service is not a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_runs: Option<EarlierRuns>,
    /// For a job with a schedule: the times of the users' orders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled: Option<crate::timetable::Ordered>,
    /// The service's version before this write. Its version after the write is always higher.
    #[serde(default)]
    pub version_before: u64,
    /// The removed service with the same name whose volumes this service continues to use. `None`: the service began
    /// without data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_of: Option<ServiceId>,
    /// Changes from before this write that conflict with it. They stay until a user settles the conflict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<ConflictingChange>,
}

impl ServiceRecord {
    /// The id under which the homes of the service's volumes are recorded.
    #[must_use]
    pub fn data_id(&self) -> ServiceId {
        self.data_of.unwrap_or(self.id)
    }
}

/// A change of a service that lost against a concurrent one. It has no effect, but a user can still choose it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ConflictingChange {
    /// Id of the node that wrote it.
    pub author: String,
    /// When it was written, in milliseconds since 1970 by that node's clock.
    pub written_at: u64,
    /// Docker's `ServiceSpec`. `None`: the change removes the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spec: Option<Box<RawValue>>,
}

/// Runs of a job that an earlier write of the service asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct EarlierRuns {
    /// The `job_iteration` of the record that contains this. If the two differ, an older version of Shoal, which
    /// doesn't know this field, has written the record and asked for new runs.
    pub iteration: u64,
    /// The write that asked for these runs. Tasks and entries of kind `job` refer to it.
    pub update: u64,
}

const fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// An entry of kind `job`: one node's count of a job's finished runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct JobRecord {
    /// The number of finished runs of each slot, including runs that other nodes finished
    /// before. A global job uses slot 1. For a job with a schedule: the time of the last finished run.
    pub behind: BTreeMap<u64, u64>,
    /// The number of runs that this node gave up because they failed.
    pub failed: u64,
    /// For a job with a schedule: the time of the last run that this node gave up.
    #[serde(skip_serializing_if = "is_zero")]
    pub failed_at: u64,
}

/// An entry of kind `update`: a node has found that an update is complete, paused or rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct UpdateFinding {
    /// A message for users.
    pub message: String,
}

/// An entry of kind `network`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NetworkRecord {
    /// Its id, made when it was created.
    #[serde(rename = "ID")]
    pub id: NetworkId,
    /// When it was created, in milliseconds since 1970.
    pub created_at: u64,
    /// The network's settings.
    pub spec: NetworkSpec,
    /// The subnet that was chosen for it. `None`: the spec names one, or an older version of Shoal has created the
    /// network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<Ipv4Net>,
}

/// An entry of kind `secret` or `config`, without the contents.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FileRecord {
    /// Its id, made when it was created.
    #[serde(rename = "ID")]
    pub id: FileId,
    /// When it was created, in milliseconds since 1970.
    pub created_at: u64,
    /// Its name, labels and other settings.
    pub spec: FileSpec,
    /// The number of pieces that hold its contents.
    pub pieces: u32,
    /// A digest that identifies a secret's value without revealing it. Empty for a config.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub digest: String,
}

/// An entry of kind `token`: the public half of a join token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TokenRecord {
    /// The key that checks a joiner's proof.
    pub key: PublicKey,
    /// When it was made, in milliseconds since 1970 by the clock of the node that made it.
    pub created_at: u64,
    /// Seconds for which the token is valid. Each node counts from the moment when it hears of the token. `None`: it
    /// never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<u64>,
    /// The number of nodes that may use it. `None`: any number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses: Option<u32>,
    /// Whether it is a standing token, which is valid until the tokens are rotated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_standing: bool,
    /// Whether a node has found it expired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expired: bool,
}

impl TokenRecord {
    /// How long the token is valid. `None`: it never expires.
    #[must_use]
    pub fn lifetime(&self) -> Option<Duration> {
        self.ttl.map(Duration::from_secs)
    }
}

/// An entry of kind `volume-home`: the node that holds the volumes of a slot. It stays when the service is removed, so
/// that a new service with the same name finds the data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct VolumeHome {
    /// Id of the node.
    pub node: String,
    /// Name of the volume, as the service's spec has it.
    pub volume: String,
    /// The names of the slot's other volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_volumes: Vec<String>,
    /// Name of the service.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub service: String,
    /// How many times the slot has moved to a new home without its data.
    #[serde(default)]
    pub epoch: u64,
    /// Since when the node has had the data, in milliseconds since 1970. `None`: since this entry was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_used_at: Option<u64>,
    /// Whether a user has taken the volumes from their slot. Then no service continues with them by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_released: bool,
    /// Id of the node to which `node` has handed the data over. That node is the home from then on. It writes an entry
    /// of its own when it starts a task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<String>,
    /// The last restore of the data. All later homes of the slot keep it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
}

/// An entry of kind `volume-move`: a user wants the data of a slot on another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct VolumeMove {
    /// A random number that identifies the order. It is never 0.
    #[serde(rename = "ID")]
    pub id: u32,
    /// Id of the node that had the data at the time of the order. Only this node carries the order out.
    pub from: String,
    /// Id of the node that gets the data.
    pub to: String,
    /// The maximum rate while the tasks still run, in bytes per second. 0: no limit.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub rate_max: u64,
}

/// The last restore of a slot's data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Restore {
    /// Grows with each restore. If nodes have recorded different homes, the one with the highest generation counts.
    pub generation: u64,
    /// The generation of the last restore that a user has ordered. Older copies have data that the user has rejected.
    pub first_generation: u64,
    /// The restored data has all writes until this time, in milliseconds since 1970. It is the time of the snapshot, or
    /// that of the restore if no task has run in between.
    pub taken_at: u64,
    /// When it was restored, in milliseconds since 1970.
    pub restored_at: u64,
}

impl VolumeHome {
    /// The maximum number of volumes that a home keeps from earlier specs of its service.
    const FORMER_MAX: usize = 16;

    /// This home with the node that has the data now.
    #[must_use]
    pub fn after_move(mut self) -> Self {
        self.node = self.moved_to.take().unwrap_or(self.node);
        self
    }

    /// The [generation](Restore::generation) of the data. 0: it was never restored.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.restore.as_ref().map_or(0, |one| one.generation)
    }

    /// The names of all volumes of the slot.
    pub fn volumes(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.volume).chain(&self.other_volumes)
    }

    /// Whether this home has all volumes of another one.
    pub(crate) fn has_volumes_of(&self, other: &Self) -> bool {
        let mut others = other.volumes();
        others.all(|name| self.volumes().any(|own| own == name))
    }

    /// This home, and the volumes that the slot used on the same node before. After a rollback, the slot needs them.
    pub(crate) fn keeping(mut self, former: Option<&Self>) -> Self {
        let is_same = |former: &&Self| former.node == self.node && former.service == self.service;
        let former = former.filter(is_same).into_iter();
        let names = former.flat_map(Self::volumes);
        let names = names.filter(|name| !self.volumes().any(|own| own == *name));
        let names: Vec<String> = names.take(Self::FORMER_MAX).cloned().collect();
        self.other_volumes.extend(names);
        self
    }

    /// This home with only those volumes that are wanted. `None`: none of its volumes are.
    pub(crate) fn only(&self, is_wanted: impl Fn(&str) -> bool) -> Option<Self> {
        let mut wanted = self.volumes().filter(|name| is_wanted(name)).cloned();
        Some(Self {
            volume: wanted.next()?,
            other_volumes: wanted.collect(),
            ..self.clone()
        })
    }
}

/// An entry of kind `purge`: tombstones that every member has seen, listed by hash.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PurgeRecord {
    /// Hashes in hexadecimal.
    pub tombstones: Vec<String>,
    /// For each author, the last write that the purged tombstones knew of. Tombstones that the node purged earlier
    /// count, too. Each item has the author's node, the author's generation, and the write's number. Items after the
    /// first 4,096 are ignored.
    pub last_dots: Vec<(String, u64, u64)>,
    /// Root digest of the registry that the node held before the purge.
    pub root: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_an_entry_keeps_unknown_keys() {
        let old = br#"{"ID":"0000000000000000000000001","CreatedAt":5,"Spec":{"Name":"a","Labels":{"x":"1"},"Newer":[1, 2]},
            "Pieces":1,"Digest":"d","Newest":{"A": 1}}"#;
        let mut record: FileRecord = serde_json::from_slice(old).unwrap();
        record.spec.labels.clear();
        record.digest.clear();
        let written = rewritten(old, &record);
        assert_eq!(
            serde_json::from_slice::<FileRecord>(&written).unwrap(),
            record
        );
        let written = String::from_utf8(written).unwrap();
        assert!(written.contains(r#""Newest":{"A": 1}"#), "{written}");
        assert!(written.contains(r#""Newer":[1, 2]"#), "{written}");
        assert!(!written.contains(r#""x""#), "{written}");
        // A payload that is not an object is replaced as a whole.
        assert_eq!(
            rewritten(b"[]", &record),
            serde_json::to_vec(&record).unwrap()
        );
    }

    #[test]
    fn a_spec_stays_as_people_wrote_it() {
        let spec = r#"{ "Name" : "web",  "Newer": 1e2 }"#;
        let old = format!(
            r#"{{"ID":"0000000000000000000000001","CreatedAt":5,"Spec":{spec},"Newest":true}}"#
        );
        let mut record: ServiceRecord = serde_json::from_str(&old).unwrap();
        record.previous_spec = Some(record.spec.clone());
        let written = String::from_utf8(rewritten(old.as_bytes(), &record)).unwrap();
        assert_eq!(written.matches(spec).count(), 2, "{written}");
        assert!(written.contains(r#""Newest":true"#), "{written}");
    }
}
