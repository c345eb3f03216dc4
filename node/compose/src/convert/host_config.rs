//! Converts the keys that are only settings of a container to fields of the engine's `HostConfig`.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::{Stack, json::Object, json_map, neighbours::MODES, texts_by_key};
use crate::node::{Node, Value};

/// Keys whose values the engine takes as they are, each with its field.
const PLAIN: [(&str, &str); 21] = [
    ("annotations", "Annotations"),
    ("cgroup", "CgroupnsMode"),
    ("cgroup_parent", "CgroupParent"),
    ("cgroupns_mode", "CgroupnsMode"),
    ("cpu_period", "CpuPeriod"),
    ("cpu_quota", "CpuQuota"),
    ("cpu_rt_period", "CpuRealtimePeriod"),
    ("cpu_rt_runtime", "CpuRealtimeRuntime"),
    ("cpu_shares", "CpuShares"),
    ("cpuset", "CpusetCpus"),
    ("device_cgroup_rules", "DeviceCgroupRules"),
    ("mem_reservation", "MemoryReservation"),
    ("mem_swappiness", "MemorySwappiness"),
    ("memswap_limit", "MemorySwap"),
    ("oom_kill_disable", "OomKillDisable"),
    ("runtime", "Runtime"),
    ("shm_size", "ShmSize"),
    ("storage_opt", "StorageOpt"),
    ("userns_mode", "UsernsMode"),
    ("uts", "UTSMode"),
    ("volume_driver", "VolumeDriver"),
];
/// The lists under `blkio_config`.
const BLOCK_DEVICES: [(&str, &str); 5] = [
    ("weight_device", "BlkioWeightDevice"),
    ("device_read_bps", "BlkioDeviceReadBps"),
    ("device_read_iops", "BlkioDeviceReadIOps"),
    ("device_write_bps", "BlkioDeviceWriteBps"),
    ("device_write_iops", "BlkioDeviceWriteIOps"),
];

/// Whether a device has a name of the Container Device Interface, such as `nvidia.com/gpu=all`.
pub(super) fn is_cdi(device: &str) -> bool {
    !device.starts_with('/') && device.contains('=')
}

impl Stack<'_> {
    /// `has_gpu_label`: whether a label of the service asks for its graphics cards already.
    pub(super) fn host_config(
        &mut self,
        service: &Node,
        has_gpu_label: bool,
        path: &str,
    ) -> BTreeMap<String, Json> {
        let mut out = Object::default();
        for (key, field) in PLAIN {
            out.put(field, service.get(key).map(plain));
        }
        if self.dialect.is_compose() {
            out.put(
                "MemoryReservation",
                service
                    .under(&["deploy", "resources", "reservations", "memory"])
                    .map(plain),
            );
        }
        for (key, _, field) in MODES
            .into_iter()
            .filter(|(key, ..)| self.joined(service, key).is_none())
        {
            if key != "network_mode"
                || !matches!(service.text_of(key), "host" | "none" | "bridge" | "default")
            {
                out.put(field, service.text_of(key));
            }
        }
        if let Some(block) = service.get("blkio_config") {
            out.put("BlkioWeight", block.int_of("weight"));
            let device = |one: &Node| {
                Object::default()
                    .put("Path", one.text_of("path"))
                    .put("Rate", one.int_of("rate"))
                    .put("Weight", one.int_of("weight"))
                    .take()
            };
            for (key, field) in BLOCK_DEVICES {
                out.put(
                    field,
                    Json::from_iter(block.items_of(key).iter().map(device)),
                );
            }
        }
        let texts = |key| service.items_of(key).iter().filter_map(Node::as_text);
        let tmpfs = texts("tmpfs").filter(|text| self.is_engine_tmpfs(text));
        out.put(
            "Tmpfs",
            Json::from_iter(tmpfs.map(|text| text.split_once(':').unwrap_or((text, "")))),
        );
        out.put(
            "VolumesFrom",
            Json::from_iter(
                texts("volumes_from").filter_map(|text| text.strip_prefix("container:")),
            ),
        );
        out.put("DeviceRequests", device_requests(service, has_gpu_label));
        self.security_options(service, path, &mut out);
        serde_json::from_value(out.take()).unwrap_or_default()
    }

    fn security_options(&mut self, service: &Node, path: &str, out: &mut Object) {
        let mut options = Vec::new();
        for item in service.items_of("security_opt") {
            let text = item.as_text().unwrap_or_default();
            match text.split_once(['=', ':']) {
                Some(("systempaths", "unconfined")) => {
                    out.keep("MaskedPaths", json!([]))
                        .keep("ReadonlyPaths", json!([]));
                }
                Some(("seccomp", file))
                    if !matches!(file, "unconfined" | "builtin") && !self.report.is_full() =>
                {
                    let profile = self
                        .environment
                        .read_in(&self.report.system, &self.environment.expanded(file))
                        .and_then(|text| {
                            self.report.may_expand(item.at, text.len());
                            serde_json::from_str::<Json>(&text).map_err(|error| error.to_string())
                        });
                    match profile {
                        Ok(profile) => options.push(format!("seccomp={profile}")),
                        Err(why) => self.error(
                            item.at,
                            &format!("{path}.security_opt"),
                            format!("cannot read {file:?}: {why}"),
                        ),
                    }
                }
                _ => options.push(text.to_owned()),
            }
        }
        out.put("SecurityOpt", options);
    }
}

fn device_requests(service: &Node, has_gpu_label: bool) -> Vec<Json> {
    let written =
        service
            .get("gpus")
            .or(service.under(&["deploy", "resources", "reservations", "devices"]));
    let requests = written
        .filter(|_| !has_gpu_label)
        .into_iter()
        .flat_map(Node::items)
        .map(|one| {
            let (ids, mut capabilities) =
                (one.texts_of("device_ids"), one.texts_of("capabilities"));
            capabilities.extend(service.get("gpus").map(|_| "gpu".to_owned()));
            let count = one.int_of("count").or(one.text_of("count").parse().ok());
            json!({
                "Driver": one.text_of("driver"),
                "Count": count.unwrap_or(if ids.is_empty() { -1 } else { 0 }),
                "DeviceIDs": ids,
                "Capabilities": [capabilities],
                "Options": texts_by_key(one.get("options")),
            })
        });
    let named = service
        .texts_of("devices")
        .into_iter()
        .filter(|one| is_cdi(one));
    requests
        .chain(named.map(|name| json!({"Driver": "cdi", "DeviceIDs": [name]})))
        .collect()
}

fn plain(node: &Node) -> Json {
    match &node.value {
        Value::Bool(flag) => (*flag).into(),
        Value::Int(number) => (*number).into(),
        Value::List(items) => items.iter().map(plain).collect(),
        Value::Map(_) => json_map(texts_by_key(Some(node))),
        _ => node.as_text().into(),
    }
}
