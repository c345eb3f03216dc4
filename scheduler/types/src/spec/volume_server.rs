//! The spec of the service that serves a shared volume.

use std::collections::BTreeMap;

use serde_json::json;

use super::{Mount, ServiceSpec};

impl ServiceSpec {
    /// The spec of the service that serves a shared volume with these labels, as JSON.
    #[must_use]
    pub fn server_json(volume: &str, mut labels: BTreeMap<String, String>) -> String {
        labels.remove(Mount::SHARED_LABEL);
        // A pause would hold up the tasks on all machines, and would not make their files consistent.
        if labels.contains_key("shoal.copies") {
            labels
                .entry("shoal.pause".to_owned())
                .or_insert("0s".to_owned());
        }
        let mount = json!({"Type": "volume", "Source": volume, "Target": "/volume/data", "VolumeOptions": {"Labels": labels}});
        let spec = json!({
            "Name": Self::server_of(volume),
            "TaskTemplate": {
                "ContainerSpec": {"Image": Self::SERVER_IMAGE, "Mounts": [mount]},
                "Placement": {"Constraints": ["node.role==manager"]},
                "RestartPolicy": {"Condition": "any", "Delay": 1_000_000_000},
            },
            "Mode": {"Replicated": {"Replicas": 1}},
        });
        spec.to_string()
    }
}
