//! Tells the agent that this program knows the key `x-shoal` of Compose files.

use serde_json::Value;
use shoal_api_types::objects::Service;
use shoal_api_types::spec_defaults::object;
use shoal_scheduler::spec::ServiceSpec;

/// If a service has settings from `x-shoal` and its new spec has none, adds an empty list of them to the new spec.
/// Without this list, the agent would keep the old settings, because the docker client never sends any.
pub(super) fn clear_old_settings(spec: &mut Value, service: &Service) {
    let label = ServiceSpec::X_SHOAL_LABEL;
    let has_settings = service.spec.labels.contains_key(label);
    if let Value::Object(spec) = spec
        && has_settings
    {
        let labels = object(spec, "Labels").entry(label);
        labels.or_insert_with(|| "".into());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;

    #[test]
    fn only_a_service_with_settings_from_x_shoal_gets_an_empty_list() {
        let service = |labels: Value| json!({"Spec": {"Labels": labels}});
        let given = |service: &Value, labels: Value| {
            let mut spec = json!({ "Labels": labels });
            clear_old_settings(&mut spec, &typed(service));
            spec["Labels"].clone()
        };
        let marked = service(json!({"shoal.singleton": "true", "shoal.x-shoal": "singleton"}));
        assert_eq!(given(&marked, json!({})), json!({"shoal.x-shoal": ""}));
        let other = json!({"shoal.priority": "1", "shoal.x-shoal": "priority"});
        assert_eq!(given(&marked, other.clone()), other);
        assert_eq!(given(&service(json!({"a": "b"})), json!({})), json!({}));
    }
}
