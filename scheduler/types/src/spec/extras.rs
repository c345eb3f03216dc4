//! The settings of a container for which Swarm's specs have no field.
//!
//! They are JSON in one label of the service, because the docker client drops unknown fields when it updates a service.
//! A spec with an unknown setting is not valid, so a node never runs a task without one of its settings. Versions that
//! don't know the label itself are kept away by a constraint.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use shoal_membership::NodeId;

use super::{PortConfig, Protocol, ServiceSpec, SpecError, engine_settings, folders::Folder};

/// The settings in the label [`ServiceSpec::EXTRAS_LABEL`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Extras {
    /// Fields of the engine's `HostConfig`. `engine_settings.rs` lists those that are allowed.
    pub host_config: BTreeMap<String, Value>,
    /// The container's domain name.
    pub domainname: String,
    /// The container's MAC address on its first network.
    pub mac_address: String,
    /// Ports on which the container listens, such as `53/udp`.
    pub exposed_ports: BTreeSet<String>,
    /// Whether the image's entrypoint is left out.
    pub no_entrypoint: bool,
    /// Whether `{{` is text in the variables, the host name and the paths.
    pub no_templates: bool,
    /// Whether a container goes on running if its health check fails.
    pub runs_unhealthy: bool,
    /// Namespaces that the container shares with a service of its stack, named without the stack.
    pub joins: BTreeMap<KernelNamespace, String>,
    /// Namespaces that the container shares with a service of another stack, by that service's full name.
    pub foreign_joins: BTreeMap<KernelNamespace, String>,
    /// Fixed addresses. Each is for the network whose subnet contains it.
    pub addresses: Vec<IpAddr>,
    /// Published ports that listen only on certain addresses.
    pub listen: Vec<PortAddress>,
    /// The folders with a home that its bind mounts use.
    pub folders: Vec<Folder>,
    /// The targets of secrets whose value is a bundle of files.
    pub bundles: BTreeSet<String>,
    /// The targets of bind mounts that are left out on a machine that lacks their source.
    pub optional_mounts: BTreeSet<String>,
    /// The targets of bind mounts that the engine treats as `docker run -v` does, each with `z`, `Z` or no option. The
    /// engine creates a missing source.
    pub engine_binds: BTreeMap<String, String>,
    /// Commands that run in the container after its start.
    pub post_start: Vec<Hook>,
    /// Commands that run in the container before it is stopped.
    pub pre_stop: Vec<Hook>,
    /// Whether the node only creates the container, and a client starts it. So the client misses none of its output, and the
    /// command never runs a second time.
    pub is_one_off: bool,
}

/// A namespace of the kernel that two containers can share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum KernelNamespace {
    /// Interfaces, addresses and ports.
    Network,
    /// Process ids.
    Pid,
    /// Shared memory and message queues.
    Ipc,
}

/// An address on which a published port listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct PortAddress {
    /// The address. Machines that lack it don't open the port.
    pub address: IpAddr,
    /// The published port. 0: any that leads to the target.
    pub published: u16,
    /// The port in the container.
    pub target: u16,
    /// The port's protocol.
    pub protocol: Protocol,
}

/// A command that runs in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct Hook {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The user. Empty: the container's.
    pub user: String,
    /// The working directory. Empty: the container's.
    pub dir: String,
    /// More `NAME=value` pairs.
    pub env: Vec<String>,
    /// Whether the command gets all capabilities.
    pub privileged: bool,
}

impl Extras {
    /// The message of a task that [runs unhealthy](Self::runs_unhealthy) has these words.
    pub const UNHEALTHY: &'static str = "its health check fails";

    /// The value of the label, without the settings that have their default. `None`: all have.
    #[must_use]
    pub fn to_label(&self) -> Option<String> {
        let defaults = serde_json::to_value(Self::default()).ok()?;
        let mut all = serde_json::to_value(self).ok()?;
        all.as_object_mut()?
            .retain(|name, value| defaults[name] != *value);
        (*self != Self::default()).then(|| all.to_string())
    }

    /// The addresses on which a published port listens. Empty: all.
    #[must_use]
    pub fn addresses_of(&self, port: &PortConfig) -> Vec<IpAddr> {
        let own = self.listen.iter().filter(|one| {
            one.protocol == port.protocol
                && match one.published {
                    0 => one.target == port.target_port,
                    published => published == port.published_port,
                }
        });
        own.map(|one| one.address).collect()
    }
}

impl ServiceSpec {
    /// The label with the [`Extras`].
    pub const EXTRAS_LABEL: &'static str = "shoal.container";
    /// The label with the id of the node on which slots with data start while they have no home.
    pub const FIRST_HOME_LABEL: &'static str = "shoal.first-home";
    /// A service with one of these two labels must have this constraint. For versions that don't know the labels, no node
    /// meets it.
    pub const EXTRAS_CONSTRAINT: &'static str = "node.feature==compose";
    /// The [level of features](crate::machine::NodeFacts::feature_level) that has the two labels.
    pub const EXTRAS_LEVEL: u32 = 3;

    /// The settings for which Swarm has no field.
    #[must_use]
    pub fn extras(&self) -> Extras {
        let label = self.labels.get(Self::EXTRAS_LABEL);
        label
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    /// The node on which its slots start while they have no home. Such a service uses the data that its stack has there.
    #[must_use]
    pub fn first_home(&self) -> Option<NodeId> {
        self.labels.get(Self::FIRST_HOME_LABEL)?.parse().ok()
    }

    /// Whether only nodes with [`Self::EXTRAS_LEVEL`] can run it.
    #[must_use]
    pub fn has_extras(&self) -> bool {
        [Self::EXTRAS_LABEL, Self::FIRST_HOME_LABEL]
            .iter()
            .any(|label| self.labels.contains_key(*label))
    }

    /// The full names of the services whose namespaces it shares.
    #[must_use]
    pub fn joined_services(&self) -> BTreeMap<KernelNamespace, String> {
        let extras = self.extras();
        extras
            .joins
            .into_iter()
            .filter_map(|(kind, name)| Some((kind, Self::name_in_stack(self.stack()?, &name))))
            .chain(extras.foreign_joins)
            .collect()
    }

    pub(super) fn check_extras(&self) -> Result<(), SpecError> {
        self.read_label(Self::FIRST_HOME_LABEL, |id| {
            id.parse::<NodeId>()
                .map_err(|_| "it must be the id of a node".to_owned())
        })?;
        self.read_label(Self::KEEP_LABEL, |text| {
            match text == "all" || text.split(',').all(|path| path.starts_with('/')) {
                true => Ok(()),
                false => {
                    Err("it must be `all`, or absolute paths with commas in between".to_owned())
                }
            }
        })?;
        if !self.has_extras() {
            return Ok(());
        }
        let wrong = |why: String| SpecError::Label(Self::EXTRAS_LABEL, "...".to_owned(), why);
        let text = self
            .labels
            .get(Self::EXTRAS_LABEL)
            .map_or("{}", String::as_str);
        let extras: Extras =
            serde_json::from_str(text).map_err(|error| wrong(error.to_string()))?;
        let constraints = &self.task_template.placement.constraints;
        if !constraints.iter().any(|one| one == Self::EXTRAS_CONSTRAINT) {
            return Err(wrong(format!(
                "the service needs the constraint {}",
                Self::EXTRAS_CONSTRAINT
            )));
        }
        if let Some(name) = extras
            .host_config
            .keys()
            .find(|name| !engine_settings::is_known(name))
        {
            return Err(wrong(format!("there is no setting {name:?}")));
        }
        self.misfit(&extras)
            .map_or(Ok(()), |why| Err(wrong(why.to_owned())))
    }

    /// Why these settings don't fit the rest of the spec.
    fn misfit(&self, extras: &Extras) -> Option<&'static str> {
        let is_single = !self.mode.is_global() && self.mode.slots() <= 1;
        if self.container().is_process() {
            Some("a task without an image can't have the settings of a container")
        } else if !is_single && !extras.addresses.is_empty() {
            Some("only a service with one replica can have a fixed address")
        } else if !(extras.joins.is_empty() && extras.foreign_joins.is_empty()
            || is_single && self.stack().is_some())
        {
            Some("only a service of a stack with one replica can share another service's namespace")
        } else if extras
            .engine_binds
            .values()
            .any(|option| !matches!(option.as_str(), "" | "z" | "Z"))
        {
            Some("the option of a bind mount can be z or Z")
        } else if !extras.folders.iter().all(Folder::is_valid) {
            Some("a folder needs an absolute path without .., outside the folders of the system")
        } else {
            None
        }
    }
}
