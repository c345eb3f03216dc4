//! The records of apps, and what their operations mean for services.

use std::collections::BTreeMap;

use super::{
    Desired,
    copies::payloads,
    files::{Files, contents_in},
    service::Service,
};
use crate::{
    app::{self, AppRecord, FormerConfig, Operation, OperationKind},
    registry::{Key, Registry, kind},
    spec::FileKind,
    task::ServiceId,
};

pub(crate) fn app_key(name: &str) -> Key {
    Key::system(kind::APP, name)
}

/// The app whose record depends on an entry.
pub(super) fn concerned_by(files: &Files, key: &Key) -> Option<String> {
    let config = match key.kind.as_str() {
        kind::APP => return Some(key.name.clone()),
        kind::CONFIG => &key.name,
        kind::CONTENTS => {
            &files
                .get(key.name.split_once('.')?.0.parse().ok()?)?
                .record
                .spec
                .name
        }
        _ => return None,
    };
    FormerConfig::named(config).map(|(app, _)| app.to_owned())
}

/// The record of an app, with what earlier releases have stored about it.
pub(super) fn read(registry: &Registry, files: &Files, name: &str) -> Option<AppRecord> {
    let mut record = payloads(registry, &app_key(name))
        .into_iter()
        .reduce(AppRecord::merged);
    let configs = files.of(FileKind::Config).filter_map(|file| {
        let (_, kind) = FormerConfig::of(&file.record.spec).filter(|(app, _)| *app == name)?;
        Some((kind, &file.record))
    });
    for (kind, config) in BTreeMap::from_iter(configs) {
        let contents = contents_in(registry, config).map(|contents| contents.bytes());
        kind.import(
            &config.spec,
            &contents.unwrap_or_default(),
            record.get_or_insert_default(),
        );
    }
    record
}

impl Desired {
    /// A copy of an app's record, to change it.
    pub(crate) fn app(&self, name: &str) -> AppRecord {
        self.catalog
            .apps()
            .get(name)
            .map(|record| (**record).clone())
            .unwrap_or_default()
    }

    pub(crate) fn services_of<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Service> + Clone {
        self.catalog
            .services()
            .values()
            .filter(move |one| app::name_of(&one.spec) == Some(name))
    }

    /// The operations in progress, each with the name of its app.
    pub(crate) fn operations(&self) -> impl Iterator<Item = (&String, &Operation)> {
        self.catalog
            .apps()
            .iter()
            .filter_map(|(name, record)| Some((name, record.operation.as_ref()?)))
    }

    pub(crate) fn all_know_apps(&self) -> bool {
        !self
            .catalog
            .roster()
            .values()
            .any(|node| node.facts.lacks_level(app::LEVEL))
    }

    /// The operation for which a service has no tasks in this zone. No person has signed a record, so in a locked cluster
    /// it stops nothing.
    pub(crate) fn stopping_operation(&self, service: ServiceId) -> Option<(&String, &Operation)> {
        self.operations().find(|(_, operation)| {
            !self.registry.grants().is_locked()
                && self
                    .catalog
                    .services()
                    .get(&service)
                    .is_some_and(|one| operation.stops(&one.spec, self.zone()))
        })
    }

    /// Whether an operation keeps a service from starting tasks.
    pub(crate) fn withholds_tasks(&self, service: ServiceId) -> bool {
        let awaits_snapshot = |operation: &Operation| {
            operation.kind == OperationKind::Update
                && self.catalog.services().get(&service).is_some_and(|one| {
                    operation.services.contains(&one.spec.name)
                        && (one.unfinished().is_some() || one.job.is_some())
                })
        };
        self.stopping_operation(service).is_some()
            || self.operations().any(|(_, one)| awaits_snapshot(one))
    }
}
