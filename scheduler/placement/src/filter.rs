//! Filters that don't depend on where other tasks are. Their order is Swarm's.
//!
//! To add a filter, add a variant to [`Exclusion`], store in [`Filter`] what the service requires, and check it in
//! [`Compiled::exclusion`]. A filter that depends on other tasks of the node belongs in `allocations.rs`, and its
//! requirement in `demand.rs`. For each new variant, the compiler asks for its messages (`reason.rs`, `explain.rs`).
//!
//! Nodes with an earlier version don't know the new filter and would make another plan. So raise `PLACEMENT_VERSION`,
//! and apply the filter only if `Input::version` is at least the new one. The planner keeps prepared services for the
//! next plan. Change the planner too, so that it prepares them again when the version changes.

use shoal_membership::NodeId;
use shoal_scheduler_types::{
    machine::is_supported,
    spec::{Availability, Constraint, Platform, ServiceSpec},
};

use super::input::Node;

/// Why a node doesn't get a slot. The order is that of Swarm's filters, where the first reason counts.
/// `Engine`, `Device` and the last three are Shoal's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exclusion {
    Availability,
    Resources,
    Engine,
    Plugin,
    Constraint,
    Platform,
    Device,
    HostPort,
    MaxReplicas,
    Refusal,
    Spread,
    Load,
}

/// The node properties that a service asks for. Services with equal filters share one [`Field`].
///
/// [`Field`]: super::field::Field
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Filter {
    constraints: Vec<String>,
    /// Architecture and operating system of each platform.
    platforms: Vec<(String, String)>,
    is_process: bool,
    /// Plugins that the engine must have, as `Kind/name`.
    plugins: Vec<String>,
    /// The devices and shares that the machine must have. Earlier versions don't know this filter, but a service can get
    /// devices only if all nodes do.
    pub(super) devices: Vec<String>,
    /// Labels over whose values the tasks are spread, the outermost first.
    pub(super) spread: Vec<String>,
}

impl Filter {
    pub(super) fn of(spec: &ServiceSpec) -> Self {
        let placement = &spec.task_template.placement;
        let mut constraints = placement.constraints.clone();
        constraints.sort_unstable();
        constraints.dedup();
        Self {
            constraints,
            platforms: placement
                .platforms
                .iter()
                .map(|platform| (platform.architecture.clone(), platform.os.clone()))
                .collect(),
            is_process: spec.container().is_process(),
            plugins: plugins(spec),
            devices: spec.needed_equipment().map(str::to_owned).collect(),
            spread: placement
                .preferences
                .iter()
                .map(|preference| preference.spread.spread_descriptor.clone())
                .collect(),
        }
    }

    /// The runtime that a node needs: `process` or `docker`.
    pub(super) fn runtime(&self) -> &'static str {
        if self.is_process { "process" } else { "docker" }
    }

    /// The first required plugin that this node's engine lacks. An engine that reported no plugins counts as having
    /// all of them. A plugin that was installed without a tag is reported as `name:latest`.
    pub(super) fn missing_plugin(&self, node: &Node) -> Option<&str> {
        let known = &node.facts.plugins;
        let is_known = |wanted: &String| {
            let is_it = |one: &String| {
                one.strip_prefix(wanted.as_str())
                    .is_some_and(|rest| matches!(rest, "" | ":latest"))
            };
            known.is_empty() || known.iter().any(is_it)
        };
        let missing = self.plugins.iter().find(|wanted| !is_known(wanted));
        missing.map(String::as_str)
    }

    /// The first required device that this node's machine lacks.
    pub(super) fn missing_device(&self, node: &Node) -> Option<&str> {
        let missing = self
            .devices
            .iter()
            .find(|path| node.facts.devices.get(*path) != Some(&true));
        missing.map(String::as_str)
    }

    pub(super) fn compile(&self) -> Compiled<'_> {
        let parse = |text: &String| Constraint::parse(text).ok();
        Compiled {
            filter: self,
            constraints: self.constraints.iter().map(parse).collect(),
            platforms: self
                .platforms
                .iter()
                .map(|(architecture, os)| Platform {
                    architecture: architecture.clone(),
                    os: os.clone(),
                })
                .collect(),
        }
    }
}

/// A filter whose constraints were parsed.
pub(super) struct Compiled<'a> {
    filter: &'a Filter,
    /// `None`: a constraint can't be parsed, so no node matches.
    constraints: Option<Vec<Constraint>>,
    platforms: Vec<Platform>,
}

impl Compiled<'_> {
    /// The first filter that this node fails, not counting its availability.
    pub(super) fn exclusion(&self, id: NodeId, node: &Node) -> Option<Exclusion> {
        let runtime = self.filter.runtime();
        if !node.facts.runtimes.iter().any(|known| known == runtime) {
            return Some(Exclusion::Engine);
        }
        if self.filter.missing_plugin(node).is_some() {
            return Some(Exclusion::Plugin);
        }
        self.exclusion_by_kind(id, node)
    }

    /// The first filter that this node fails, among constraints, platforms and devices only. A node that fails one of these
    /// never gets the service's secrets, and its data moves away. So filters on properties that only people change belong here.
    pub(super) fn exclusion_by_kind(&self, id: NodeId, node: &Node) -> Option<Exclusion> {
        if self.constraints.is_none() || self.unmet(id, node).is_some() {
            return Some(Exclusion::Constraint);
        }
        if !is_supported(&self.platforms, &node.facts) {
            return Some(Exclusion::Platform);
        }
        self.filter.missing_device(node).map(|_| Exclusion::Device)
    }

    /// The first constraint that this node does not meet.
    pub(super) fn unmet(&self, id: NodeId, node: &Node) -> Option<&Constraint> {
        let constraints = self.constraints.as_deref().unwrap_or_default();
        constraints
            .iter()
            .find(|constraint| !constraint.is_met_by(id, node))
    }
}

/// The plugins that a service's tasks need: volume drivers and the log driver, with Swarm's names.
fn plugins(spec: &ServiceSpec) -> Vec<String> {
    let mounts = spec.container().mounts.iter();
    let drivers = mounts.filter_map(|mount| {
        let options = mount.volume_options.as_ref()?;
        Some(format!("Volume/{}", options.driver_config.as_ref()?.name))
    });
    let log = spec.task_template.log_driver.as_ref();
    let log = log.map(|log| format!("Log/{}", log.name));
    let mut wanted: Vec<String> = drivers
        .chain(log)
        .filter(|plugin| !plugin.ends_with('/') && plugin != "Log/none")
        .collect();
    wanted.sort_unstable();
    wanted.dedup();
    wanted
}

/// Why a node takes no new tasks, if its availability is the reason.
pub(super) fn availability_exclusion(node: &Node) -> Option<Exclusion> {
    (node.availability != Availability::Active).then_some(Exclusion::Availability)
}

#[cfg(test)]
mod tests {
    use crate::{
        plan,
        samples::{change_node, input, node_id, service},
    };

    #[test]
    fn a_task_runs_on_the_machine_that_has_its_device() {
        let mut zigbee = service(1);
        zigbee
            .labels
            .insert("shoal.devices".into(), "/dev/ttyUSB0:/dev/stick".into());
        let mut cluster = input(3, [zigbee]);
        assert_eq!(
            plan(&cluster).pending[0].reason,
            "no suitable node (device /dev/ttyUSB0 is missing on 3 nodes)"
        );
        for plugged in 0..3 {
            for number in 0..3 {
                change_node(&mut cluster, number, |node| {
                    node.facts.devices = [("/dev/ttyUSB0".into(), number == plugged)].into()
                });
            }
            assert_eq!(plan(&cluster).iter().next().unwrap().2, node_id(plugged));
        }
    }

    #[test]
    fn a_task_runs_only_where_its_plugins_are() {
        let mut volume = service(2);
        volume.task_template.container_spec.mounts = vec![
            serde_json::from_str(
                r#"{"Type":"volume","Source":"v","Target":"/v","VolumeOptions":{"DriverConfig":{"Name":"rexray"}}}"#,
            )
            .unwrap(),
        ];
        let mut log = service(1);
        log.task_template.log_driver = Some(serde_json::from_str(r#"{"Name":"gelf"}"#).unwrap());
        let has = |plugins: &[&str]| plugins.iter().map(ToString::to_string).collect();
        let mut cluster = input(2, [volume]);
        change_node(&mut cluster, 0, |node| {
            node.facts.plugins = has(&["Log/gelf", "Volume/local", "Volume/rexray:latest"]);
        });
        change_node(&mut cluster, 1, |node| {
            node.facts.plugins = has(&["Log/json-file", "Volume/local", "Volume/rexray:2"])
        });
        assert_eq!(plan(&cluster).iter().count(), 2);
        assert!(
            plan(&cluster)
                .iter()
                .all(|(_, _, owner)| owner == node_id(0))
        );
        let mut nowhere = input(1, [log]);
        change_node(&mut nowhere, 0, |node| {
            node.facts.plugins = has(&["Log/json-file"])
        });
        assert_eq!(
            plan(&nowhere).pending[0].reason,
            "no suitable node (missing plugin on 1 node)"
        );
        // A node that reports no plugins counts as having all: it runs an older version, or is simulated.
        change_node(&mut nowhere, 0, |node| node.facts.plugins.clear());
        assert_eq!(plan(&nowhere).iter().count(), 1);
    }
}
