//! Checks specs before they are written. If Swarm has a message for an error, the same message is used here.

use std::collections::BTreeSet;

use super::{BadImage, GenericResource, PublishMode, ServiceSpec, UpdateConfig, check_image};
use crate::generic;

/// The maximum number of replicas of one service.
pub(crate) const MAX_REPLICAS: u64 = 100_000;

/// The smallest memory limit or reservation, in bytes. The value is Swarm's.
const MEMORY_MIN: i64 = 4 << 20;

/// Why a spec is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    /// The name is missing.
    #[error("name must be provided")]
    NoName,
    /// The name has a character that is not allowed, or begins or ends with `-`, `_` or `.`.
    #[error("name must be valid as a DNS name component")]
    BadName,
    /// The name has more than 63 characters.
    #[error("name must be 63 characters or fewer")]
    LongName,
    /// The mode is not valid.
    #[error("{0}")]
    Mode(&'static str),
    /// A setting of the volume with this name is wrong.
    #[error("volume {0}: {1}")]
    Volume(String, String),
    /// Too many replicas.
    #[error("a service can have at most {MAX_REPLICAS} replicas, not {0}")]
    TooManyReplicas(u64),
    /// The constraint can't be parsed.
    #[error("constraint {0:?} expected one operator from ==, !=")]
    Constraint(String),
    /// The spec has neither an image nor a command.
    #[error("ContainerSpec: image reference must be provided, or a command to run as a process")]
    NothingToRun,
    /// The spec has no image, but the cluster has container engines.
    #[error(
        "ContainerSpec: image reference must be provided: this cluster has container engines. To run the command as a \
         process of the host, outside any container, name the image scratch"
    )]
    NoImage,
    /// No engine would accept the name of the image.
    #[error("ContainerSpec: {image:?} is not a valid repository/tag: {why}")]
    Image {
        /// The image.
        image: String,
        /// What is wrong with its name.
        why: BadImage,
    },
    /// The same port is published twice.
    #[error("duplicate published ports provided: {0}")]
    DuplicatePort(u16),
    /// The target port is zero.
    #[error("a published port needs a target port from 1 to 65535")]
    NoTargetPort,
    /// The ratio is not between 0 and 1.
    #[error("{0}: max failure ratio must be between 0 and 1")]
    FailureRatio(&'static str),
    /// The mount's target is not an absolute path.
    #[error("invalid mount target, must be an absolute path: {0:?}")]
    MountTarget(String),
    /// The name of the network is not valid.
    #[error(
        "invalid network name {0:?}: it must have 1 to 128 letters, digits, _ . or - and start with a letter or digit"
    )]
    NetworkName(String),
    /// Every engine already has a network of this name.
    #[error("operation is not permitted on predefined {0} network")]
    PredefinedNetwork(String),
    /// The driver is not `overlay`.
    #[error(
        "network driver {0:?} is not supported: services can only share networks of driver overlay, macvlan or ipvlan"
    )]
    NetworkDriver(String),
    /// The subnet is not valid.
    #[error("invalid subnet {0:?}: it must be an address and a prefix length, such as 10.0.1.0/24")]
    Subnet(String),
    /// The object has too many labels and options.
    #[error("too many labels and options: the limit is {0}")]
    TooManyLabels(usize),
    /// The memory limit or reservation is too small for a container.
    #[error("invalid memory value {0}: Must be at least 4MiB")]
    Memory(i64),
    /// The generic resources that the spec asks for are not valid.
    #[error("generic resources: {0}")]
    GenericResources(String),
    /// The amount is negative.
    #[error("invalid {0} value: must not be negative")]
    Negative(&'static str),
    /// The name of the secret or config is not valid.
    #[error(
        "invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be \
         [a-zA-Z0-9]"
    )]
    FileName,
    /// The secret's value would be stored by a plugin.
    #[error("secret driver {0:?} is not supported: give the value itself")]
    SecretDriver(String),
    /// The template language is not supported.
    #[error("template expansion: {0} is not a known template driver: golang")]
    Templating(String),
    /// The task history limit is larger than a node supports.
    #[error("invalid task history limit {0}: a node remembers at most 100 ended tasks of a slot")]
    TaskHistory(u64),
    /// The range is not IPv4, or too small for the subnets of networks.
    #[error(
        "invalid address pool {0:?}: it must be an IPv4 range such as 10.0.0.0/8, and have room for the subnets of \
         networks"
    )]
    AddressPool(String),
    /// The cluster has too many address pools.
    #[error("too many address pools: the limit is {0}")]
    TooManyPools(usize),
    /// The subnets would be too small for tasks.
    #[error("invalid size of subnets: a prefix length of {0}; the longest is 29")]
    SubnetSize(u32),
    /// The value of the label for singletons is not valid.
    #[error("invalid label shoal.singleton={0}: it can be true or false")]
    Singleton(String),
    /// The service can't be a singleton.
    #[error("a singleton has one replica that runs all the time: it can't be {0}")]
    SingletonMode(&'static str),
    /// The value of the label for the PROXY protocol is not valid.
    #[error("invalid label shoal.proxy-protocol={0}: it can be v1 or v2")]
    ProxyProtocol(String),
    /// The value of a label about the service's sites is not valid.
    #[error("invalid label {label}={value}: {why}")]
    Site {
        /// The label.
        label: &'static str,
        /// Its value, or the part that is wrong.
        value: String,
        /// What is wrong, or what it should be.
        why: &'static str,
    },
    /// The value of a label is not valid: the label, its value, and what it should be.
    #[error("invalid label {0}={1}: {2}")]
    Label(&'static str, String, String),
    /// Services would wait for each other. The text lists them in order.
    #[error("depends_on has a cycle, so none of these services could start: {0}")]
    Cycle(String),
    /// The label begins like those of Shoal, but there is no such setting.
    #[error("unknown label {label}: a service can have {known}")]
    UnknownLabel {
        /// The label.
        label: String,
        /// The labels that exist, separated by commas.
        known: String,
    },
    /// The container has a label that only a service can have.
    #[error(
        "the label {0} has no effect on a container: in a Compose file, write it under deploy.labels"
    )]
    LabelOfContainer(String),
    /// The value of a label is not a duration.
    #[error("invalid label {label}={value}: it must be a duration such as 5m or 1h30m")]
    Span {
        /// The label.
        label: &'static str,
        /// Its value.
        value: String,
    },
    /// A cut-off node would stop the tasks too soon.
    #[error(
        "shoal.stop_after must be at least 10s: a node needs some seconds to find the others after a restart"
    )]
    StopsTooSoon,
}

impl ServiceSpec {
    /// Checks the spec before it is written.
    ///
    /// # Errors
    /// The first rule that the spec breaks.
    pub fn validate(&self) -> Result<(), SpecError> {
        check_name(&self.name)?;
        self.check_mode()?;
        self.check_ports()?;
        self.check_task()?;
        if let Some(value) = self.labels.get(Self::PROXY_LABEL)
            && self.proxy_protocol().is_none()
        {
            return Err(SpecError::ProxyProtocol(value.clone()));
        }
        self.check_sites()?;
        self.check_cut_off()?;
        self.check_zones()?;
        self.check_singleton()?;
        self.check_host_access()?;
        self.check_extras()?;
        self.read_dependencies()?;
        self.read_schedule()?;
        for (config, name) in [
            (&self.update_config, "UpdateConfig"),
            (&self.rollback_config, "RollbackConfig"),
        ] {
            check_ratio(config.as_ref(), name)?;
        }
        Ok(())
    }

    /// Refuses a port that is published in both modes. All nodes listen on an ingress port, so no task can have it on
    /// its node.
    ///
    /// Only new specs are checked. [`Self::validate`] must accept such a spec, because nodes ignore stored services that
    /// it refuses.
    ///
    /// # Errors
    /// The port.
    pub fn check_publish_modes(&self) -> Result<(), SpecError> {
        let published = |mode: PublishMode| -> BTreeSet<_> {
            let ports = self.ports().iter();
            let ports = ports.filter(|port| port.publish_mode == mode && port.published_port > 0);
            ports
                .map(|port| (port.published_port, port.protocol))
                .collect()
        };
        let (everywhere, by_tasks) = (
            published(PublishMode::Ingress),
            published(PublishMode::Host),
        );
        match everywhere.intersection(&by_tasks).next() {
            Some((port, _)) => Err(SpecError::DuplicatePort(*port)),
            None => Ok(()),
        }
    }

    /// Refuses the name of an image that no engine would accept. `before`: the spec that the service has now. Its image
    /// is accepted, so that such a service can still be scaled.
    ///
    /// Only new specs are checked. [`Self::validate`] must accept such a spec, because nodes ignore stored services
    /// that it refuses.
    ///
    /// # Errors
    /// The image, and what is wrong with its name.
    pub fn check_image(&self, before: Option<&Self>) -> Result<(), SpecError> {
        let image = &self.container().image;
        let is_known = before.is_some_and(|before| before.container().image == *image);
        if image.is_empty() || is_known {
            return Ok(());
        }
        check_image(image).map_err(|why| SpecError::Image {
            image: image.clone(),
            why,
        })
    }

    fn check_mode(&self) -> Result<(), SpecError> {
        let mode = &self.mode;
        let set = [
            mode.replicated.is_some(),
            mode.global.is_some(),
            mode.replicated_job.is_some(),
            mode.global_job.is_some(),
        ];
        if set.iter().filter(|is_set| **is_set).count() > 1 {
            return Err(SpecError::Mode("a service can have only one mode"));
        }
        match mode.slots().max(mode.completions()) {
            slots if slots > MAX_REPLICAS => Err(SpecError::TooManyReplicas(slots)),
            _ => Ok(()),
        }
    }

    fn check_singleton(&self) -> Result<(), SpecError> {
        match self.labels.get(Self::SINGLETON_LABEL).map(String::as_str) {
            None | Some("true" | "false") => {}
            Some(other) => return Err(SpecError::Singleton(other.to_owned())),
        }
        let wrong = match &self.mode {
            _ if !self.is_singleton() => return Ok(()),
            mode if mode.is_job() => "a job",
            mode if mode.is_global() => "global",
            mode if mode.slots() > 1 => "a service of several replicas",
            _ => return Ok(()),
        };
        Err(SpecError::SingletonMode(wrong))
    }

    fn check_ports(&self) -> Result<(), SpecError> {
        let mut seen = BTreeSet::new();
        for port in self.ports() {
            if port.target_port == 0 {
                return Err(SpecError::NoTargetPort);
            }
            let published = port.published_port;
            let is_new = seen.insert((
                published,
                port.protocol,
                port.publish_mode == PublishMode::Host,
            ));
            if published != 0 && !is_new {
                return Err(SpecError::DuplicatePort(published));
            }
        }
        Ok(())
    }

    fn check_task(&self) -> Result<(), SpecError> {
        let task = &self.task_template;
        let container = &task.container_spec;
        if container.is_process() && container.command_line().is_empty() {
            return Err(SpecError::NothingToRun);
        }
        if let Some(bad) = task
            .placement
            .constraints
            .iter()
            .find(|text| super::Constraint::parse(text).is_err())
        {
            return Err(SpecError::Constraint(bad.clone()));
        }
        if let Some(bad) = container
            .mounts
            .iter()
            .find(|mount| !mount.target.starts_with('/'))
        {
            return Err(SpecError::MountTarget(bad.target.clone()));
        }
        for amounts in [&task.resources.limits, &task.resources.reservations] {
            if amounts.nano_cpus < 0 {
                return Err(SpecError::Negative("cpu"));
            }
            if amounts.memory_bytes < 0 {
                return Err(SpecError::Negative("memory"));
            }
            if (1..MEMORY_MIN).contains(&amounts.memory_bytes) {
                return Err(SpecError::Memory(amounts.memory_bytes));
            }
        }
        check_generic(&task.resources.reservations.generic_resources)
            .map_err(SpecError::GenericResources)
    }
}

/// Checks that each resource has a valid kind with a count or a name, and that there are not too many kinds.
fn check_generic(wanted: &[GenericResource]) -> Result<(), String> {
    if wanted.len() > generic::KINDS_MAX {
        return Err(format!("at most {} kinds", generic::KINDS_MAX));
    }
    for one in wanted {
        match (&one.discrete, &one.named) {
            (None, None) => {
                return Err("DiscreteResourceSpec or NamedResourceSpec is missing".to_owned());
            }
            (Some(_), Some(_)) => {
                return Err("a resource has either a count or a name, not both".to_owned());
            }
            (None, Some(named)) => {
                generic::check_name(&named.kind)?;
                generic::check_name(&named.value)?;
            }
            (Some(discrete), None) => {
                generic::check_name(&discrete.kind)?;
                if discrete.value < 0 {
                    return Err(format!("{}: must not be negative", discrete.kind));
                }
            }
        }
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), SpecError> {
    if name.is_empty() {
        return Err(SpecError::NoName);
    }
    if name.len() > 63 {
        return Err(SpecError::LongName);
    }
    let is_label_end = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = name.as_bytes();
    let inner = bytes
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.'));
    if !inner || !is_label_end(bytes.first()) || !is_label_end(bytes.last()) {
        return Err(SpecError::BadName);
    }
    Ok(())
}

fn check_ratio(config: Option<&UpdateConfig>, name: &'static str) -> Result<(), SpecError> {
    match config {
        Some(config) if !(0.0..=1.0).contains(&config.max_failure_ratio) => {
            Err(SpecError::FailureRatio(name))
        }
        _ => Ok(()),
    }
}
