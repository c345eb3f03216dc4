//! The configs in which earlier releases kept the protection and the history of an app.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::{AppRecord, DataSnapshot, Protection, Version};
use crate::spec::FileSpec;

const UNDO_LABEL: &str = "shoal.undo-of";

/// What such a config holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FormerConfig {
    /// `APP.copies`. Backups have the protection in this form, too.
    Protection,
    /// `APP.undo-NUMBER`.
    Version(u64),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct UndoPoint {
    taken_at: String,
    services: Vec<Box<RawValue>>,
    snapshots: Vec<DataSnapshot>,
    #[serde(default)]
    revision: Option<String>,
}

impl FormerConfig {
    /// The app of a config with this name.
    pub(crate) fn named(config: &str) -> Option<(&str, Self)> {
        match config.rsplit_once('.')? {
            (app, "copies") => Some((app, Self::Protection)),
            (app, ending) => Some((
                app,
                Self::Version(ending.strip_prefix("undo-")?.parse().ok()?),
            )),
        }
    }

    /// The app of a config. `None`: it is an ordinary one.
    #[must_use]
    pub fn of(config: &FileSpec) -> Option<(&str, Self)> {
        Self::named(&config.name).filter(|(_, kind)| {
            config.labels.contains_key(match kind {
                Self::Protection => "copies",
                Self::Version(_) => UNDO_LABEL,
            })
        })
    }

    /// Adds a config to a record. The command line removes the one with the protection when that changes, so it always
    /// counts. Versions count until the record's first write, which includes them.
    pub(crate) fn import(self, config: &FileSpec, contents: &[u8], record: &mut AppRecord) {
        match self {
            Self::Protection => record.protection = Protection(config.labels.clone()),
            Self::Version(number) if record.orders == 0 => {
                record.versions.extend(read_version(number, contents))
            }
            Self::Version(_) => {}
        }
    }
}

fn read_version(number: u64, json: &[u8]) -> Option<Version> {
    let point: UndoPoint = serde_json::from_slice(json).ok()?;
    Some(Version {
        number,
        replaced_at: point
            .taken_at
            .parse::<jiff::Timestamp>()
            .ok()?
            .as_millisecond()
            .try_into()
            .ok()?,
        specs: point
            .services
            .iter()
            .map(|spec| spec.get().to_owned())
            .collect(),
        snapshots: point.snapshots,
        revision: point.revision,
        // Nobody has recorded that.
        ran_well: true,
        has_lasted: false,
    })
}
