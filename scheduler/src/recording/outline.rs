//! What a recording keeps of specs and machines: only what decides where and when tasks run.
//!
//! Each field that is kept is named here. So a field that specs get later stays out of recordings.

use crate::{
    spec::{
        ContainerSpec, DriverConfig, EndpointSpec, Mount, MountType, PortConfig, PublishMode,
        ServiceSpec, TaskSpec, VolumeOptions,
    },
    view::NodeFacts,
};

/// The labels of a service that are kept.
const LABELS: [&str; 14] = [
    ServiceSpec::DATA_LABEL,
    ServiceSpec::DEADLINE_LABEL,
    ServiceSpec::DEPENDS_LABEL,
    ServiceSpec::DEVICES_LABEL,
    ServiceSpec::GPUS_LABEL,
    ServiceSpec::OVERLAP_LABEL,
    ServiceSpec::PRIORITY_LABEL,
    ServiceSpec::REPLACE_AFTER_LABEL,
    ServiceSpec::SCHEDULE_LABEL,
    ServiceSpec::SHARES_LABEL,
    ServiceSpec::SINGLETON_LABEL,
    ServiceSpec::STACK_LABEL,
    ServiceSpec::STOP_AFTER_LABEL,
    ServiceSpec::TIME_ZONE_LABEL,
];

/// The outline of a service's spec.
pub(super) fn of_service(spec: &ServiceSpec) -> ServiceSpec {
    let mut labels = spec.labels.clone();
    labels.retain(|name, _| LABELS.contains(&name.as_str()));
    let template = &spec.task_template;
    ServiceSpec {
        name: spec.name.clone(),
        labels,
        task_template: TaskSpec {
            container_spec: of_container(spec.container()),
            resources: template.resources.clone(),
            restart_policy: template.restart_policy.clone(),
            placement: template.placement.clone(),
            log_driver: template.log_driver.as_ref().map(of_driver),
            ..TaskSpec::default()
        },
        mode: spec.mode.clone(),
        update_config: spec.update_config.clone(),
        rollback_config: spec.rollback_config.clone(),
        endpoint_spec: host_ports(spec),
    }
}

/// Keeps whether the task is a process, and the mounts that tie it to a node or need a plugin. Their paths are
/// replaced.
fn of_container(container: &ContainerSpec) -> ContainerSpec {
    let tied = container
        .mounts
        .iter()
        .filter(|mount| mount.is_of_node() || plugin_of(mount).is_some());
    let mounts = tied.enumerate().map(|(number, mount)| Mount {
        kind: mount.kind,
        source: match mount.kind {
            MountType::Volume => mount.source.clone(),
            _ => "/folder".to_owned(),
        },
        target: format!("/mount{number}"),
        read_only: mount.read_only,
        volume_options: plugin_of(mount).map(|driver| VolumeOptions {
            driver_config: Some(of_driver(driver)),
            ..VolumeOptions::default()
        }),
        ..Mount::default()
    });
    let image = match container.is_process() {
        true => "scratch",
        false => "image",
    };
    ContainerSpec {
        image: image.to_owned(),
        mounts: mounts.collect(),
        ..ContainerSpec::default()
    }
}

/// The driver of a volume, unless it is the local driver, which every engine has.
fn plugin_of(mount: &Mount) -> Option<&DriverConfig> {
    let driver = mount.volume_options.as_ref()?.driver_config.as_ref();
    driver.filter(|driver| !matches!(driver.name.as_str(), "" | "local"))
}

/// Keeps only the name, because the options may have passwords.
fn of_driver(driver: &DriverConfig) -> DriverConfig {
    DriverConfig {
        name: driver.name.clone(),
        ..DriverConfig::default()
    }
}

/// The ports that only one task on a node can have.
fn host_ports(spec: &ServiceSpec) -> Option<EndpointSpec> {
    let of_host = |port: &&PortConfig| port.publish_mode == PublishMode::Host;
    let ports = spec.ports().iter().filter(of_host).map(|port| PortConfig {
        protocol: port.protocol,
        target_port: port.target_port,
        published_port: port.published_port,
        publish_mode: port.publish_mode,
        ..PortConfig::default()
    });
    let ports: Vec<PortConfig> = ports.collect();
    (!ports.is_empty()).then(|| EndpointSpec {
        ports,
        ..EndpointSpec::default()
    })
}

/// The outline of the facts about a machine.
pub(super) fn of_machine(facts: &NodeFacts) -> Box<NodeFacts> {
    let engine_trouble = match facts.engine_trouble.is_empty() {
        true => "",
        false => "the engine does not work",
    };
    Box::new(NodeFacts {
        hostname: facts.hostname.clone(),
        architecture: facts.architecture.clone(),
        os: facts.os.clone(),
        nano_cpus: facts.nano_cpus,
        memory_bytes: facts.memory_bytes,
        runtimes: facts.runtimes.clone(),
        engine_trouble: engine_trouble.to_owned(),
        engine_labels: facts.engine_labels.clone(),
        plugins: facts.plugins.clone(),
        generic_resources: facts.generic_resources.clone(),
        placement_version: facts.placement_version,
        has_leases: facts.has_leases,
        has_copies: facts.has_copies,
        feature_level: facts.feature_level,
        devices: facts.devices.clone(),
        ..NodeFacts::default()
    })
}
