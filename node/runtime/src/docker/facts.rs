//! Facts about an engine and its machine, for placement.

use std::collections::BTreeMap;

use bollard::models::{SystemInfo, SystemVersion};
use ipnet::Ipv4Net;
use shoal_host::architecture::word_of;
use shoal_scheduler::generic::{self, Stocks};

/// The engine's description of its machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EngineFacts {
    /// Docker's name of the processor architecture, such as `amd64`.
    pub architecture: String,
    /// Processor capacity in billionths of a core.
    pub nano_cpus: i64,
    /// Memory in bytes.
    pub memory_bytes: i64,
    /// Version of the engine.
    pub version: String,
    /// Labels from the engine's configuration.
    pub labels: BTreeMap<String, String>,
    /// Its plugins as `Kind/name` with Swarm's names, such as `Volume/local`. Sorted.
    pub plugins: Vec<String>,
    /// Generic resources from the engine's configuration.
    pub generic_resources: Stocks,
    /// Address ranges that this machine uses for other purposes than the cluster's networks.
    pub used_ranges: Vec<Ipv4Net>,
    /// Problems of the engine and its configuration, one sentence each.
    pub warnings: Vec<String>,
    /// Whether the engine is also a node of a Docker Swarm.
    pub is_in_a_swarm: bool,
    /// False if the engine says that the kernel can't enforce memory limits.
    pub limits_memory: bool,
    /// Whether containers go on while the engine is stopped. A container that ends during this time has ended by
    /// itself.
    pub keeps_containers: bool,
}

/// The name of Podman in its version.
const PODMAN: &str = "Podman Engine";

impl EngineFacts {
    pub(super) fn of(info: &SystemInfo, version: &SystemVersion) -> Self {
        let labels = info.labels.iter().flatten();
        let labels = labels.map(|label| {
            let (name, value) = label.split_once('=').unwrap_or((label, ""));
            (name.to_owned(), value.to_owned())
        });
        let limits_memory = info.memory_limit != Some(false);
        let mut security = info.security_options.iter().flatten();
        let is_rootless = security.any(|option| option.contains("rootless"));
        let mut components = version.components.iter().flatten();
        let is_podman = components.any(|component| component.name == PODMAN);
        let mut warnings = Vec::new();
        if !limits_memory {
            warnings.push(NO_MEMORY_LIMIT.to_owned());
        }
        if is_rootless {
            warnings.push(ROOTLESS.to_owned());
        }
        let generic_resources = generic_resources(info).unwrap_or_else(|trouble| {
            warnings.push(trouble);
            Stocks::new()
        });
        let swarm = info.swarm.as_ref();
        let state = swarm.and_then(|swarm| swarm.local_node_state);
        let state = state.map(|state| state.to_string()).unwrap_or_default();
        Self {
            architecture: architecture(info, version).to_owned(),
            nano_cpus: info.ncpu.unwrap_or(0).saturating_mul(1_000_000_000),
            memory_bytes: info.mem_total.unwrap_or(0),
            version: info.server_version.clone().unwrap_or_default(),
            labels: labels.collect(),
            plugins: plugins(info),
            generic_resources,
            used_ranges: Vec::new(),
            warnings,
            is_in_a_swarm: !matches!(state.as_str(), "" | "inactive"),
            limits_memory,
            keeps_containers: is_podman || info.live_restore_enabled == Some(true),
        }
    }
}

/// The architecture of the images that the engine pulls. Raspberry Pi OS with 32 bits has a kernel with 64.
fn architecture<'a>(info: &'a SystemInfo, version: &SystemVersion) -> &'a str {
    match (
        word_of(info.architecture.as_deref().unwrap_or_default()),
        version.arch.as_deref(),
    ) {
        ("arm64", Some("arm")) => "arm/v7",
        ("amd64", Some("386")) => "386",
        (of_kernel, _) => of_kernel,
    }
}

/// The warning if the kernel can't enforce memory limits.
pub(super) const NO_MEMORY_LIMIT: &str = "memory limit: this node's kernel does not enforce it (on a Raspberry Pi add \"cgroup_enable=memory cgroup_memory=1\" to cmdline.txt)";

/// The warning about a rootless engine. Its containers are in a network namespace that the agent can't reach.
const ROOTLESS: &str = "this engine is rootless: clients reach its containers only on ports that are published in mode host";

/// Reads `node-generic-resources` of the engine's configuration.
fn generic_resources(info: &SystemInfo) -> Result<Stocks, String> {
    let all = info.generic_resources.iter().flatten();
    let texts = all.filter_map(|one| {
        let named = one.named_resource_spec.as_ref();
        let named = named.map(|named| (named.kind.clone(), named.value.clone()));
        let (kind, value) = named.or_else(|| {
            let counted = one.discrete_resource_spec.as_ref()?;
            Some((
                counted.kind.clone(),
                counted.value.map(|value| value.to_string()),
            ))
        })?;
        Some(format!("{}={}", kind?, value?))
    });
    let texts: Vec<String> = texts.collect();
    generic::stocks(texts.iter().map(String::as_str))
}

fn plugins(info: &SystemInfo) -> Vec<String> {
    let Some(plugins) = &info.plugins else {
        return Vec::new();
    };
    let kinds = [
        ("Volume", &plugins.volume),
        ("Network", &plugins.network),
        ("Log", &plugins.log),
        ("Authorization", &plugins.authorization),
    ];
    let named = kinds.into_iter().flat_map(|(kind, names)| {
        let names = names.iter().flatten();
        names.map(move |name| format!("{kind}/{name}"))
    });
    let mut named: Vec<String> = named.collect();
    named.sort();
    named
}

#[cfg(test)]
mod tests {
    use shoal_scheduler::generic::Stock;

    use super::*;

    #[test]
    fn the_engines_description_is_read() {
        let text = r#"{"Architecture":"aarch64","NCPU":4,"MemTotal":1000,"ServerVersion":"20.10.24",
            "Labels":["disk=ssd","plain"],"MemoryLimit":false,
            "SecurityOptions":["name=seccomp,profile=default","name=rootless"],
            "GenericResources":[{"NamedResourceSpec":{"Kind":"GPU","Value":"a"}},
                {"DiscreteResourceSpec":{"Kind":"SSD","Value":3}},{"NamedResourceSpec":{"Kind":"GPU","Value":"b"}}],
            "Plugins":{"Volume":["local"],"Network":["bridge","host"],"Authorization":null,"Log":["json-file"]},
            "Swarm":{"LocalNodeState":"active"}}"#;
        let info: SystemInfo = serde_json::from_str(text).unwrap();
        let docker = SystemVersion::default();
        let facts = EngineFacts::of(&info, &docker);
        assert_eq!(facts.architecture, "arm64");
        let narrow = serde_json::from_str(r#"{"Arch": "arm"}"#).unwrap();
        assert_eq!(EngineFacts::of(&info, &narrow).architecture, "arm/v7");
        assert_eq!((facts.nano_cpus, facts.memory_bytes), (4_000_000_000, 1000));
        assert_eq!(facts.labels["disk"], "ssd");
        assert_eq!(facts.labels["plain"], "");
        assert_eq!(facts.plugins.len(), 4);
        assert_eq!(facts.generic_resources["SSD"], Stock::Count(3));
        assert_eq!(facts.generic_resources["GPU"].count(), 2);
        assert!(facts.is_in_a_swarm && !facts.limits_memory);
        assert_eq!(facts.warnings, [NO_MEMORY_LIMIT, ROOTLESS]);
        let plain = EngineFacts::of(&SystemInfo::default(), &docker);
        assert!(!plain.is_in_a_swarm && plain.limits_memory && plain.warnings.is_empty());
    }

    #[test]
    fn containers_of_podman_and_of_docker_with_live_restore_outlive_their_engine() {
        let keeps = |info: &str, version: &str| {
            let info = serde_json::from_str(info).unwrap();
            EngineFacts::of(&info, &serde_json::from_str(version).unwrap()).keeps_containers
        };
        let docker = r#"{"Components":[{"Name":"Engine","Version":"20.10.24"}]}"#;
        let podman = r#"{"Components":[{"Name":"Podman Engine","Version":"4.3.1"}]}"#;
        let live_restore = r#"{"LiveRestoreEnabled":true}"#;
        assert!(keeps("{}", podman) && keeps(live_restore, docker));
        assert!(!keeps(r#"{"LiveRestoreEnabled":false}"#, docker) && !keeps("{}", "{}"));
    }
}
