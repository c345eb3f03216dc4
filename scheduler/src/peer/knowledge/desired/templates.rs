//! Lets a service keep its tasks when only the schedule of its copies changes.
//!
//! Running tasks report a fingerprint that includes the schedule. So the service's entry says which fingerprint stands
//! for that of its new spec.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};

use crate::spec::ServiceSpec;

/// The key `KeptTemplates` in the entry of a service.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct KeptTemplates {
    #[serde(default, rename = "KeptTemplates")]
    pairs: BTreeMap<u64, u64>,
}

impl KeptTemplates {
    pub(super) fn read(payload: &[u8]) -> Self {
        serde_json::from_slice(payload).unwrap_or_default()
    }

    /// The fingerprint that the tasks of a spec report.
    pub(crate) fn of(&self, spec: &ServiceSpec) -> u64 {
        let own = spec.template_hash();
        self.pairs.get(&own).copied().unwrap_or(own)
    }

    /// Those after an update. `may_keep`: whether all nodes read this key.
    pub(crate) fn after(&self, old: &ServiceSpec, new: &ServiceSpec, may_keep: bool) -> Self {
        let keeps = may_keep && !new.mode.is_job() && old.task_hash() == new.task_hash();
        let pairs = [
            (old.template_hash(), self.of(old)),
            (new.template_hash(), self.of(if keeps { old } else { new })),
        ];
        Self {
            pairs: pairs
                .into_iter()
                .filter(|(own, kept)| own != kept)
                .collect(),
        }
    }

    /// Puts them into the payload of an entry.
    pub(crate) fn written_into(&self, payload: Vec<u8>) -> Vec<u8> {
        if self.pairs == Self::read(&payload).pairs {
            return payload;
        }
        let changed = serde_json::from_slice(&payload).and_then(
            |mut fields: BTreeMap<String, Box<RawValue>>| {
                fields.insert("KeptTemplates".to_owned(), to_raw_value(&self.pairs)?);
                serde_json::to_vec(&fields)
            },
        );
        changed.unwrap_or(payload)
    }
}
