//! Checks that a spec keeps its containers within a grant.
//!
//! Settings of Shoal are allowed only if they are listed here. So a new setting is refused for tenants until somebody has
//! thought about it.

use std::collections::BTreeMap;

use super::{Grant, Permit};
use crate::spec::{
    ContainerSpec, FileSpec, Mount, MountType, NetworkSpec, PortConfig, Privileges, ServiceSpec,
};

/// The ports that everybody may publish. Shoal chooses among them if a spec names none.
const FREE_PORTS: (u16, u16) = (30_000, 32_767);
/// The longest time that a task may take to stop.
const STOP_MINUTES_MAX: u64 = 5;
/// The maximum number of secrets and configs of a service. The agent holds them in memory.
const FILES_MAX: usize = 50;
/// The maximum number of bytes that templates may copy from labels into the spec of a task.
const FILLED_IN_BYTES_MAX: usize = 256 << 10;
/// Settings that affect only the service itself, or that are checked below.
const LABELS_FOR_NON_ADMINS: [&str; 25] = [
    ServiceSpec::ALLOW_LABEL,
    ServiceSpec::CERTIFICATE_LABEL,
    ServiceSpec::DATA_LABEL,
    ServiceSpec::DEADLINE_LABEL,
    ServiceSpec::DEPENDS_LABEL,
    ServiceSpec::DEVICES_LABEL,
    ServiceSpec::EXCLUDE_LABEL,
    ServiceSpec::EXTRAS_LABEL,
    ServiceSpec::FIRST_HOME_LABEL,
    ServiceSpec::GPUS_LABEL,
    ServiceSpec::GROUPS_LABEL,
    ServiceSpec::HOST_LABEL,
    ServiceSpec::KEEP_LABEL,
    ServiceSpec::OVERLAP_LABEL,
    ServiceSpec::PORT_LABEL,
    ServiceSpec::PRIVILEGED_LABEL,
    ServiceSpec::PROXY_LABEL,
    ServiceSpec::REPLACE_AFTER_LABEL,
    ServiceSpec::SCHEDULE_LABEL,
    ServiceSpec::SCHEME_LABEL,
    ServiceSpec::SINGLETON_LABEL,
    ServiceSpec::SOCKET_LABEL,
    ServiceSpec::STOP_AFTER_LABEL,
    ServiceSpec::TIME_ZONE_LABEL,
    ServiceSpec::X_SHOAL_LABEL,
];
/// Limits that give a container no priority over others.
const HARMLESS_ULIMITS: [&str; 6] = ["core", "fsize", "memlock", "nofile", "nproc", "stack"];
/// Log drivers that connect to nothing. The others run in the engine, in the machine's network.
const HARMLESS_LOG_DRIVERS: [&str; 4] = ["", "json-file", "local", "none"];

/// Checks the spec of a service.
///
/// # Errors
/// The first thing that the grant does not allow, for users.
pub fn check_service(grant: &Grant, spec: &ServiceSpec) -> Result<(), String> {
    grant.check_name(&spec.name)?;
    let container = spec.container();
    if container.image.contains(ServiceSpec::SERVER_IMAGE) {
        return check_server(grant, spec);
    }
    if container.is_process() {
        grant.check_permit(Permit::Processes, "a task without an image")?;
    }
    check_labels(grant, &spec.labels, &LABELS_FOR_NON_ADMINS)?;
    check_labels(grant, &container.labels, &[])?;
    container
        .mounts
        .iter()
        .try_for_each(|mount| check_mount(grant, mount))?;
    let secrets = container.secrets.iter().map(|one| one.secret_name.as_str());
    let configs = container.configs.iter().map(|one| one.config_name.as_str());
    secrets
        .chain(configs)
        .chain(spec.certificate())
        .try_for_each(|name| grant.check_name(name))?;
    check_networks(grant, spec)?;
    check_burden(grant, spec)?;
    super::extras::check(grant, spec)?;
    spec.ports()
        .iter()
        .try_for_each(|port| check_port(grant, port))?;
    spec.sites()
        .iter()
        .try_for_each(|site| check_site(grant, &site.host))?;
    if let Some(what) = extra_privilege(grant, spec) {
        grant.check_permit(Permit::Capabilities, &what)?;
    }
    let has_resources = !spec
        .task_template
        .resources
        .reservations
        .generic_resources
        .is_empty();
    if spec.needed_devices().next().is_some() || has_resources {
        grant.check_permit(
            Permit::Devices,
            "devices, graphics cards or generic resources",
        )?;
    }
    match &spec.task_template.log_driver {
        Some(log) if !HARMLESS_LOG_DRIVERS.contains(&log.name.as_str()) => {
            grant.check_permit(Permit::HostNetwork, &format!("the log driver {}", log.name))
        }
        _ => Ok(()),
    }
}

/// The server of a shared volume gets programs of the machine. So its spec must be exactly the one that Shoal makes.
fn check_server(grant: &Grant, spec: &ServiceSpec) -> Result<(), String> {
    let mount = spec.container().mounts.first();
    let usual = spec.served_volume().zip(mount).and_then(|(volume, mount)| {
        serde_json::from_str::<ServiceSpec>(&ServiceSpec::server_json(
            volume,
            mount.volume_labels(),
        ))
        .ok()
    });
    match usual.as_ref() == Some(spec) {
        true => Ok(()),
        false => grant.check_admin("change the server of a shared volume"),
    }
}

fn check_labels(
    grant: &Grant,
    labels: &BTreeMap<String, String>,
    harmless: &[&str],
) -> Result<(), String> {
    let is_reserved =
        |label: &&String| label.starts_with("shoal.") || label.starts_with("com.docker.swarm.");
    let mut reserved = labels.keys().filter(is_reserved);
    if let Some(label) = reserved.find(|label| !harmless.contains(&label.as_str())) {
        grant.check_admin(&format!("set the label {label}"))?;
    }
    // Otherwise `docker stack rm` of another stack would remove the object.
    labels
        .get(ServiceSpec::STACK_LABEL)
        .map_or(Ok(()), |stack| grant.check_name(stack))
}

fn check_mount(grant: &Grant, mount: &Mount) -> Result<(), String> {
    let driver = mount
        .volume_options
        .as_ref()
        .and_then(|options| options.driver_config.as_ref());
    match mount.kind {
        MountType::Tmpfs => Ok(()),
        MountType::Volume => {
            // The local driver can mount any folder or device of the machine.
            if driver.is_some_and(|driver| {
                !matches!(driver.name.as_str(), "" | "local") || !driver.options.is_empty()
            }) {
                grant.check_permit(
                    Permit::BindMounts,
                    "a volume with a driver or driver options",
                )?;
            }
            // The name becomes part of a path of the engine's API. A template could fill in any label.
            if mount.source.contains(['/', '?', '#', '%']) || mount.source.contains(".Labels") {
                grant.check_admin("use / ? # % or a label's value in the name of a volume")?;
            }
            match mount.source.is_empty() {
                true => Ok(()),
                false => grant.check_name(&mount.source),
            }
        }
        _ => grant.check_permit(
            Permit::BindMounts,
            &format!("the path {} of a machine", mount.source),
        ),
    }
}

/// Refuses what would burden a machine outside any quota.
fn check_burden(grant: &Grant, spec: &ServiceSpec) -> Result<(), String> {
    let container = spec.container();
    // The tasks of a removed service no longer count towards the quota.
    if container
        .stop_grace_period
        .is_some_and(|time| time.as_secs() > STOP_MINUTES_MAX * 60)
    {
        grant.check_admin(&format!(
            "set a stop grace period of more than {STOP_MINUTES_MAX} minutes"
        ))?;
    }
    if container.secrets.len() + container.configs.len() > FILES_MAX {
        grant.check_admin(&format!(
            "give a service more than {FILES_MAX} secrets and configs"
        ))?;
    }
    let templates =
        serde_json::to_string(container).map_or(0, |text| text.matches(".Labels").count());
    let longest = spec.labels.values().map(String::len).max().unwrap_or(0);
    match templates.saturating_mul(longest) > FILLED_IN_BYTES_MAX {
        true => grant.check_admin("use so many templates with such long labels"),
        false => Ok(()),
    }
}

fn check_networks(grant: &Grant, spec: &ServiceSpec) -> Result<(), String> {
    let networks = &spec.task_template.networks;
    // Such a container would be on the engine's default bridge, beside those of other people.
    if networks.is_empty() && grant.namespace().is_some() {
        return grant.check_permit(Permit::HostNetwork, "a service without a network");
    }
    networks
        .iter()
        .try_for_each(|network| match network.target.as_str() {
            "none" => Ok(()),
            name @ ("host" | "bridge" | "default") => {
                grant.check_permit(Permit::HostNetwork, &format!("the network {name}"))
            }
            name => grant.check_name(name),
        })
}

fn check_port(grant: &Grant, port: &PortConfig) -> Result<(), String> {
    let ranges = || grant.ports.iter().copied().chain([FREE_PORTS]);
    let wanted = port.published_port;
    if wanted == 0 || ranges().any(|(first, last)| (first..=last).contains(&wanted)) {
        return Ok(());
    }
    let allowed = ranges().map(|(first, last)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    });
    Err(format!(
        "{} may not publish port {wanted}, only {}. Other ports need a grant with --ports",
        grant.name,
        Vec::from_iter(allowed).join(", ")
    ))
}

fn check_site(grant: &Grant, host: &str) -> Result<(), String> {
    let covers = |site: &String| {
        site == host
            || site
                .strip_prefix('*')
                .is_some_and(|end| host.ends_with(end))
    };
    match grant.sites.iter().any(covers) {
        true => Ok(()),
        false => Err(format!(
            "{} may not serve the website {host}: that needs a grant with --site {host}",
            grant.name
        )),
    }
}

/// A setting that gives the container more rights than a tenant's containers have.
fn extra_privilege(grant: &Grant, spec: &ServiceSpec) -> Option<String> {
    let container = spec.container();
    let mut ulimits = container.ulimits.iter().map(|limit| limit.name.as_str());
    if let Some(capability) = container.capability_add.first() {
        Some(format!("the capability {capability}"))
    } else if let Some(limit) = ulimits.find(|name| !HARMLESS_ULIMITS.contains(name)) {
        Some(format!("the ulimit {limit}"))
    } else if spec.is_privileged() {
        Some("a privileged container".to_owned())
    } else if container.privileges.as_ref().is_some_and(weakens_security) {
        Some("other settings for seccomp, AppArmor or SELinux".to_owned())
    } else if container.oom_score_adj < 0 {
        Some("a negative oom_score_adj".to_owned())
    } else {
        let is_missing = grant.namespace().is_some() && !drops_raw_sockets(container);
        is_missing.then(|| "the capability NET_RAW".to_owned())
    }
}

fn weakens_security(privileges: &Privileges) -> bool {
    let is_default = |mode: &str| matches!(mode, "" | "default");
    privileges.credential_spec.is_some()
        || privileges
            .selinux
            .as_ref()
            .is_some_and(|context| *context != Default::default())
        || privileges
            .seccomp
            .as_ref()
            .is_some_and(|one| !is_default(&one.mode) || !one.profile.is_empty())
        || privileges
            .app_armor
            .as_ref()
            .is_some_and(|one| !is_default(&one.mode))
}

/// Whether a container can't forge packets. With raw sockets, it could send them in the name of other containers.
pub(super) fn drops_raw_sockets(container: &ContainerSpec) -> bool {
    let mut dropped = container.capability_drop.iter();
    dropped.any(|name| matches!(name.as_str(), "ALL" | "NET_RAW" | "CAP_NET_RAW"))
}

/// Checks the spec of a network.
///
/// # Errors
/// The first thing that the grant does not allow, for users.
pub fn check_network(grant: &Grant, spec: &NetworkSpec) -> Result<(), String> {
    grant.check_name(&spec.name)?;
    check_labels(grant, &spec.labels, &[])?;
    if spec.is_lan() {
        return grant.check_permit(Permit::HostNetwork, &format!("a {} network", spec.driver));
    }
    // The machines would route the subnet to the network, even if it is that of the LAN.
    match spec.ipam.config.is_empty() {
        true => Ok(()),
        false => grant.check_permit(Permit::HostNetwork, "a network with a chosen subnet"),
    }
}

/// Checks the spec of a secret or a config.
///
/// # Errors
/// The first thing that the grant does not allow, for users.
pub fn check_file(grant: &Grant, spec: &FileSpec) -> Result<(), String> {
    grant.check_name(&spec.name)?;
    check_labels(grant, &spec.labels, &FILE_LABELS)
}

/// The labels with which `shoal stack deploy` marks the versions of a file.
const FILE_LABELS: [&str; 1] = ["shoal.version-of"];
