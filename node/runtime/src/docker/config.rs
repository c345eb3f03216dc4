//! Turns a task's spec into the request that creates its container, as Swarm's executor
//! does (moby, `daemon/cluster/executor/container/container.go`).

use std::{collections::HashMap, time::Duration};

use bollard::models::{
    ContainerCreateBody, DeviceMapping, DeviceRequest, HealthConfig, HostConfig,
    HostConfigLogConfig, PortBinding, PortMap, ResourcesUlimits,
};
use shoal_host::resolvers;
use shoal_net::directory::LocalNetwork;
use shoal_scheduler::{
    generic,
    spec::{
        ContainerSpec, Extras, Gpus, Healthcheck, MountType, PortConfig, Protocol, PublishMode,
        ServiceSpec,
    },
};

use super::lan_networks::is_lan;
use super::{extras, labels, mounts, security, unfit::Unfit};
use crate::{
    Assignment,
    files::PlacedFile,
    template::{BadTemplate, Template},
};

/// Names of networks that every engine has.
const PREDEFINED: [&str; 3] = ["host", "none", "bridge"];
/// Swarm's network for published ports. Shoal needs none, because each node listens itself.
const INGRESS: &str = "ingress";

/// A container to create.
#[derive(Debug)]
pub(super) struct Container {
    pub(super) name: String,
    pub(super) body: ContainerCreateBody,
    /// Parts of the spec that are ignored, one sentence each.
    pub(super) warnings: Vec<String>,
}

/// The container for a task. `owner` is the agent's name in labels. `architecture` is Docker's name of the processor.
pub(super) fn container(
    launch: &Assignment,
    owner: &str,
    architecture: &str,
) -> Result<Container, Unfit> {
    let filled_in = fill_in(launch, architecture)?;
    let spec = &filled_in;
    let container = spec.container();
    if container.is_process() {
        return Err(Unfit::NoImage);
    }
    launch.check_files().map_err(Unfit::Files)?;
    let ports: Vec<&PortConfig> = spec.ports().iter().collect();
    let exposed = ports.iter().map(|port| port_name(port)).collect();
    // A command replaces the image's entrypoint, and also its default arguments.
    let (entrypoint, cmd) = match container.command.is_empty() {
        true => (None, filled(&container.args)),
        false => (
            Some(container.command.clone()),
            Some(container.args.clone()),
        ),
    };
    let mut body = ContainerCreateBody {
        hostname: text(&container.hostname),
        user: text(&container.user),
        tty: Some(container.tty),
        open_stdin: Some(container.open_stdin),
        env: filled(&container.env),
        cmd,
        entrypoint,
        image: Some(container.image.clone()),
        working_dir: text(&container.dir),
        labels: Some(labels::of(launch, owner)),
        stop_signal: text(&container.stop_signal),
        stop_timeout: Some(seconds(container.stop_grace())),
        healthcheck: container.healthcheck.as_ref().map(health),
        exposed_ports: Some(exposed),
        host_config: Some(host_config(spec, &ports, &launch.files.files)?),
        ..ContainerCreateBody::default()
    };
    extras::apply(spec.extras(), &mut body)?;
    Ok(Container {
        name: launch.task_name(),
        body,
        warnings: warnings(spec),
    })
}

/// Expands the templates in environment, host name and mounts, as Swarm does. Adds the variables for generic resources
/// and for the lease.
fn fill_in(launch: &Assignment, architecture: &str) -> Result<ServiceSpec, BadTemplate> {
    let template = Template::of(launch, architecture);
    let mut spec = ServiceSpec::clone(&launch.spec);
    let has_templates = !spec.extras().no_templates;
    let container = &mut spec.task_template.container_spec;
    let volumes = container.mounts.iter_mut().flat_map(|mount| {
        let options = mount.volume_options.iter_mut();
        let labels = options.flat_map(|options| options.labels.values_mut());
        let source =
            (has_templates || mount.kind == MountType::Volume).then_some(&mut mount.source);
        labels
            .chain([&mut mount.target])
            .filter(|_| has_templates)
            .chain(source)
    });
    let texts = container.env.iter_mut().chain([&mut container.hostname]);
    for text in texts.filter(|_| has_templates).chain(volumes) {
        *text = template.expand(text)?;
    }
    let given = generic::variables(&launch.generic);
    let given = given.map(|(name, value)| format!("{name}={value}"));
    let env = &mut spec.task_template.container_spec.env;
    env.extend(given);
    if let Some(fence) = launch.fence {
        // If a variable is set twice, the first value counts.
        env.retain(|pair| !pair.starts_with("SHOAL_LEASE="));
        env.push(format!("SHOAL_LEASE={}", fence.lease));
    }
    Ok(spec)
}

/// The period in which processor time is counted, in microseconds.
const CPU_PERIOD: i64 = 100_000;

/// Processor time in each period, in microseconds. The kernel accepts no less than 1 ms.
fn cpu_quota(nano_cpus: i64) -> i64 {
    let quota = i128::from(nano_cpus) * i128::from(CPU_PERIOD) / 1_000_000_000;
    i64::try_from(quota).unwrap_or(i64::MAX).max(1_000)
}

fn host_config(
    spec: &ServiceSpec,
    ports: &[&PortConfig],
    files: &[PlacedFile],
) -> Result<HostConfig, Unfit> {
    let container = spec.container();
    let mut mounts = mounts::of(container)?;
    mounts.extend(files.iter().map(mounts::file));
    let resources = &spec.task_template.resources;
    let dns = container.dns_config.as_ref();
    let log = spec.task_template.log_driver.as_ref();
    let ulimits = container.ulimits.iter().map(|limit| ResourcesUlimits {
        name: Some(limit.name.clone()),
        soft: Some(limit.soft),
        hard: Some(limit.hard),
    });
    Ok(HostConfig {
        memory: amount(resources.limits.memory_bytes),
        // Set a quota, as Swarm does. An engine would refuse `NanoCPUs` above the machine's number of processors.
        cpu_period: amount(resources.limits.nano_cpus).map(|_| CPU_PERIOD),
        cpu_quota: amount(resources.limits.nano_cpus).map(cpu_quota),
        pids_limit: amount(resources.limits.pids),
        ulimits: Some(ulimits.collect()),
        group_add: filled(&spec.groups()),
        privileged: spec.is_privileged().then_some(true),
        devices: devices(spec),
        device_requests: spec.gpus().map(|gpus| vec![gpu_request(gpus)]),
        port_bindings: Some(bindings(ports, &spec.extras())),
        mounts: Some(mounts),
        readonly_rootfs: Some(container.read_only),
        init: container.init,
        sysctls: Some(container.sysctls.clone().into_iter().collect()),
        cap_add: filled(&container.capability_add),
        cap_drop: filled(&container.capability_drop),
        security_opt: security::options(container)?,
        dns: dns.and_then(|dns| filled(&dns.nameservers)),
        dns_search: dns.and_then(|dns| filled(&dns.search)),
        dns_options: dns.and_then(|dns| filled(&dns.options)),
        extra_hosts: filled(&extra_hosts(container)),
        oom_score_adj: amount(container.oom_score_adj),
        network_mode: predefined_network(spec),
        log_config: log.map(|log| HostConfigLogConfig {
            typ: text(&log.name),
            config: Some(log.options.clone().into_iter().collect()),
        }),
        ..HostConfig::default()
    })
}

fn devices(spec: &ServiceSpec) -> Option<Vec<DeviceMapping>> {
    let devices = spec.devices().into_iter().map(|device| DeviceMapping {
        path_on_host: text(device.source),
        path_in_container: text(device.target),
        cgroup_permissions: text(device.permissions),
    });
    Some(devices.collect()).filter(|all: &Vec<_>| !all.is_empty())
}

/// What `docker run --gpus` asks for.
fn gpu_request(gpus: Gpus) -> DeviceRequest {
    DeviceRequest {
        count: Some(match gpus {
            Gpus::All => -1,
            Gpus::Count(count) => count.into(),
        }),
        capabilities: Some(vec![vec!["gpu".to_owned()]]),
        ..DeviceRequest::default()
    }
}

/// Attaches a container to the first of its networks, and makes this node its DNS server. If one of the networks is not
/// internal, the container reaches the server on that network: on internal networks, the server refuses names from
/// outside. Without networks, nothing changes.
pub(super) fn attach(body: &mut ContainerCreateBody, networks: &[LocalNetwork]) {
    let mut all = networks.iter();
    let outer = all
        .clone()
        .find(|network| !network.is_internal && !is_lan(network));
    let Some(first) = all.next() else {
        return;
    };
    let host = body.host_config.get_or_insert_default();
    host.network_mode = Some(first.name.clone());
    if is_lan(first) {
        return;
    }
    let of_spec = host.dns.take();
    let this_node = outer.unwrap_or(first).range.gateway;
    host.dns = Some(resolvers::of_container(&[this_node], of_spec));
}

/// The names or ids of the cluster's networks that a task is on. Empty if the task is on a network that every engine
/// has, such as `host`.
pub(super) fn own_networks(spec: &ServiceSpec) -> Vec<&str> {
    let targets = || {
        spec.task_template
            .networks
            .iter()
            .map(|one| one.target.as_str())
    };
    match predefined_network(spec) {
        Some(_) => Vec::new(),
        None => targets().filter(|target| *target != INGRESS).collect(),
    }
}

/// The predefined network that the task uses, if there is one.
fn predefined_network(spec: &ServiceSpec) -> Option<String> {
    let mut networks = spec.task_template.networks.iter();
    let found = networks.find(|network| PREDEFINED.contains(&network.target.as_str()));
    found.map(|network| network.target.clone())
}

/// Converts the extra hosts. The spec has `address name name...`, and an engine expects `name:address`. If a name is
/// repeated, the last line of the spec counts. In the container's /etc/hosts the first line counts, so the order is
/// reversed.
fn extra_hosts(container: &ContainerSpec) -> Vec<String> {
    let lines = container.hosts.iter().rev();
    lines
        .flat_map(|line| {
            let mut words = line.split_whitespace();
            let address = words.next().unwrap_or_default().to_owned();
            words.map(move |name| format!("{name}:{address}"))
        })
        .collect()
}

fn port_name(port: &PortConfig) -> String {
    format!("{}/{}", port.target_port, protocol(port))
}

fn protocol(port: &PortConfig) -> &'static str {
    match port.protocol {
        Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
        Protocol::Sctp => "sctp",
    }
}

/// The ports that are published in mode `host`. If the published port is 0, the engine chooses one.
fn bindings(ports: &[&PortConfig], extras: &Extras) -> PortMap {
    let mut bindings: HashMap<String, Option<Vec<PortBinding>>> = HashMap::new();
    let host = ports
        .iter()
        .filter(|port| port.publish_mode == PublishMode::Host);
    for port in host {
        let binding = PortBinding {
            host_ip: None,
            host_port: Some(match port.published_port {
                0 => String::new(),
                port => port.to_string(),
            }),
        };
        let known = bindings.entry(port_name(port)).or_default();
        let on = |address: &std::net::IpAddr| PortBinding {
            host_ip: Some(address.to_string()),
            ..binding.clone()
        };
        match &extras.addresses_of(port)[..] {
            [] => known.get_or_insert_default().push(binding),
            addresses => known
                .get_or_insert_default()
                .extend(addresses.iter().map(on)),
        }
    }
    bindings
}

fn health(check: &Healthcheck) -> HealthConfig {
    HealthConfig {
        test: filled(&check.test),
        interval: nanoseconds(check.interval),
        timeout: nanoseconds(check.timeout),
        retries: amount(i64::from(check.retries)),
        start_period: nanoseconds(check.start_period),
        start_interval: nanoseconds(check.start_interval),
    }
}

/// Parts of the spec that an engine on Linux ignores.
pub(super) fn warnings(spec: &ServiceSpec) -> Vec<String> {
    let container = spec.container();
    let mut warnings = Vec::new();
    if !matches!(container.isolation.as_str(), "" | "default") {
        warnings.push("isolation: ignored, because it works on Windows only".to_owned());
    }
    warnings
}

fn text(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn filled(list: &[String]) -> Option<Vec<String>> {
    (!list.is_empty()).then(|| list.to_vec())
}

fn amount(number: i64) -> Option<i64> {
    (number != 0).then_some(number)
}

/// Whole seconds, rounded up so that the grace period is never shorter than the spec says.
fn seconds(duration: Duration) -> i64 {
    let more = i64::from(duration.subsec_nanos() > 0);
    i64::try_from(duration.as_secs()).map_or(i64::MAX, |whole| whole.saturating_add(more))
}

fn nanoseconds(duration: Option<Duration>) -> Option<i64> {
    duration.map(|duration| i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests;
