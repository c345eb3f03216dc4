//! The spec of a service while `up` adds what depends on this machine.

use serde::Deserialize;
use serde_json::Value;
use shoal_compose::set_extras;
use shoal_scheduler::spec::{Extras, ServiceSpec};

pub(super) struct Draft {
    /// The service's name in the file.
    pub(super) name: String,
    pub(super) json: Value,
    pub(super) extras: Extras,
}

impl Draft {
    pub(super) fn new((name, json): (String, Value)) -> Self {
        let extras = ServiceSpec::deserialize(&json).unwrap_or_default().extras();
        Self { name, json, extras }
    }

    /// The spec so far, without the changes to `extras`.
    pub(super) fn spec(&self) -> ServiceSpec {
        ServiceSpec::deserialize(&self.json).unwrap_or_default()
    }

    /// Changes a list in the task template, such as `["ContainerSpec", "Mounts"]`.
    pub(super) fn change(&mut self, [part, key]: [&str; 2], change: impl FnOnce(&mut Vec<Value>)) {
        let place = &mut self.json["TaskTemplate"][part][key];
        let mut list = place.as_array_mut().map(std::mem::take).unwrap_or_default();
        change(&mut list);
        *place = list.into();
    }

    /// Makes the deployment replace the containers, even if nothing else changes. `now`: the spec that the service has.
    pub(super) fn force_update(&mut self, now: &ServiceSpec) {
        self.json["TaskTemplate"]["ForceUpdate"] =
            now.task_template.force_update.saturating_add(1).into();
    }

    pub(super) fn finish(mut self) -> (String, Value) {
        set_extras(&mut self.json, &self.extras);
        (self.name, self.json)
    }
}

pub(super) const MOUNTS: [&str; 2] = ["ContainerSpec", "Mounts"];
pub(super) const SECRETS: [&str; 2] = ["ContainerSpec", "Secrets"];
pub(super) const CONSTRAINTS: [&str; 2] = ["Placement", "Constraints"];
