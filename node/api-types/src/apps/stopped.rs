//! A stopped service has no replicas, and a label remembers their number.

use serde_json::Value;
use shoal_scheduler::spec::ServiceSpec;

use crate::objects::spec;

const LABEL: &str = "com.docker.stack.stopped";
/// Stops a service that has no number of replicas.
const NOWHERE: &str = "node.id==stopped";

pub fn is_stopped(spec: &ServiceSpec) -> bool {
    spec.labels.contains_key(LABEL)
}

/// The number of replicas that a service has while it is not stopped.
pub fn replicas(spec: &ServiceSpec) -> u64 {
    spec.labels
        .get(LABEL)
        .and_then(|count| count.parse().ok())
        .unwrap_or(spec.mode.slots())
}

/// Changes a spec so that the service is stopped, or runs.
pub fn set(json: &mut Value, stops: bool) {
    let spec = spec::of_service(json);
    let Some(labels) = json
        .get_mut("Labels")
        .and_then(Value::as_object_mut)
        .filter(|_| is_stopped(&spec) != stops)
    else {
        return;
    };
    match stops {
        true => labels.insert(LABEL.to_owned(), replicas(&spec).to_string().into()),
        false => labels.remove(LABEL),
    };
    if spec.mode.replicated.is_some() {
        json["Mode"] = serde_json::json!({"Replicated": {"Replicas": if stops { 0 } else { replicas(&spec) }}});
    } else if let Some(task) = json
        .get_mut("TaskTemplate")
        .filter(|task| task.is_object() && !task["Placement"].is_array())
    {
        let others = spec
            .task_template
            .placement
            .constraints
            .iter()
            .map(String::as_str)
            .filter(|one| *one != NOWHERE);
        task["Placement"]["Constraints"] = others.chain(stops.then_some(NOWHERE)).collect();
    }
}

/// Changes a spec so that the service gets new tasks, which keep the containers. `now`: the spec that the service has.
pub fn restart(json: &mut Value, now: &ServiceSpec) {
    let forced = now.task_template.force_update.saturating_add(1);
    json["TaskTemplate"]["ForceUpdate"] = forced.into();
    json["Labels"][ServiceSpec::RESTART_LABEL] = forced.to_string().into();
}
