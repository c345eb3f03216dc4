//! Converts fields of Docker's API to keys of Compose that refer to nothing else in the file.

use serde_json::{Map, Value, json};
use shoal_api_types::objects::{Labels, spec};
use shoal_scheduler::spec::UpdateConfig;
use shoal_scheduler::spec::quantity::duration_text;

use crate::stack::VERSION_LABEL;

/// Takes fields of Docker's API under the names of Compose, unless they are empty. `KEY=~Field`: the field is a duration.
pub(super) fn take(from: &Value, keys: &str) -> Map<String, Value> {
    let fields = keys.split_whitespace().filter_map(|pair| {
        let (key, field) = pair.split_once('=')?;
        let value = from
            .pointer(&format!("/{}", field.trim_start_matches('~')))
            .filter(|value| {
                !is_empty(value) || **value == 0 && ["~StopGracePeriod", "~Delay"].contains(&field)
            })?;
        Some((
            key.to_owned(),
            if field.starts_with('~') {
                duration_text(value.as_i64()?).into()
            } else {
                value.clone()
            },
        ))
    });
    fields.collect()
}

pub(super) fn is_empty(value: &Value) -> bool {
    [
        json!(null),
        json!(false),
        json!(0),
        json!(""),
        json!([]),
        json!({}),
    ]
    .contains(value)
}

/// Adds the values that are not empty.
pub(super) fn with<const N: usize>(mut map: Map<String, Value>, more: [(&str, Value); N]) -> Value {
    map.extend(
        more.into_iter()
            .filter(|(_, value)| !is_empty(value))
            .map(|(key, value)| (key.to_owned(), value)),
    );
    map.into()
}

/// Labels without those that a deployment adds.
pub(super) fn labels(of: &Value) -> Value {
    let own = spec::read::<Labels>(&of["Labels"])
        .into_iter()
        .filter(|(key, _)| {
            !key.starts_with("com.docker.stack.")
                && !["shoal.x-shoal", "importing-from-swarm", VERSION_LABEL].contains(&key.as_str())
        });
    own.collect()
}

/// The keys under `deploy`.
pub(super) fn deploy(spec: &Value) -> Value {
    let (task, mode) = (&spec["TaskTemplate"], &spec["Mode"]);
    let amounts = |of: &Value| {
        let cpus = of["NanoCPUs"]
            .as_f64()
            .filter(|cpus| *cpus > 0.0)
            .map(|cpus| (cpus / 1e9).to_string());
        let generic = items(&of["GenericResources"]).map(|one| json!({"discrete_resource_spec": take(&one["DiscreteResourceSpec"], "kind=Kind value=Value")}));
        let memory = of["MemoryBytes"]
            .as_u64()
            .filter(|bytes| *bytes > 0)
            .map(|bytes| bytes.to_string());
        with(
            take(of, "pids=Pids"),
            [
                ("cpus", cpus.into()),
                ("memory", memory.into()),
                ("generic_resources", generic.collect()),
            ],
        )
    };
    let resources = [
        ("limits", amounts(&task["Resources"]["Limits"])),
        ("reservations", amounts(&task["Resources"]["Reservations"])),
    ];
    let rollout = |of: &Value| {
        let mut keys = take(
            of,
            "delay=~Delay failure_action=FailureAction monitor=~Monitor max_failure_ratio=MaxFailureRatio order=Order",
        );
        keys.extend(of.is_object().then(|| {
            (
                "parallelism".to_owned(),
                spec::read::<UpdateConfig>(of).parallelism.into(),
            )
        }));
        Value::from(keys)
    };
    let spread = items(&task["Placement"]["Preferences"])
        .map(|one| take(one, "spread=Spread/SpreadDescriptor"));
    let kinds = [
        ("Global", "global"),
        ("ReplicatedJob", "replicated-job"),
        ("GlobalJob", "global-job"),
    ];
    let more = [
        (
            "mode",
            kinds
                .iter()
                .find(|(field, _)| mode[field].is_object())
                .map(|(_, word)| *word)
                .into(),
        ),
        ("labels", labels(spec)),
        ("resources", with(Map::new(), resources)),
        (
            "restart_policy",
            take(
                &task["RestartPolicy"],
                "condition=Condition delay=~Delay max_attempts=MaxAttempts window=~Window",
            )
            .into(),
        ),
        (
            "placement",
            with(
                take(
                    &task["Placement"],
                    "constraints=Constraints max_replicas_per_node=MaxReplicas",
                ),
                [("preferences", spread.collect())],
            ),
        ),
        ("update_config", rollout(&spec["UpdateConfig"])),
        ("rollback_config", rollout(&spec["RollbackConfig"])),
        (
            "endpoint_mode",
            spec::of_service(spec)
                .endpoint_spec
                .map(|endpoint| endpoint.mode)
                .filter(|mode| *mode != "vip")
                .into(),
        ),
    ];
    let mut keys = Map::new();
    let replicas = mode
        .pointer("/Replicated/Replicas")
        .or(mode.pointer("/ReplicatedJob/TotalCompletions"));
    keys.extend(
        replicas
            .filter(|number| !number.is_null())
            .map(|number| ("replicas".to_owned(), number.clone())),
    );
    with(keys, more)
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
