//! Options for the lists in the spec of a service, such as variables, ports and mounts.

use clap::Args;
use serde_json::{Value, json};
use shoal_api_types::objects::spec;
use shoal_client::error::CliError;
use shoal_options::values::key_value;
use shoal_scheduler::spec::{GenericResource, PortConfig};

use super::{
    attach,
    edit::{change_list, change_map, change_texts, change_variables},
    mounts,
    ports::{self, PortList},
};
use crate::{file::Kind, session::Session};

/// Options that add elements to lists and remove others. Each can be repeated.
#[derive(Args, Debug, Default)]
pub(super) struct ListFlags {
    /// Add or change an environment variable
    #[arg(long, value_name = "NAME[=VALUE]")]
    pub(super) env_add: Vec<String>,
    /// Remove an environment variable
    #[arg(long, value_name = "NAME")]
    pub(super) env_rm: Vec<String>,
    /// Add or change a label of the service
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub(super) label_add: Vec<(String, String)>,
    /// Remove a label of the service
    #[arg(long, value_name = "KEY")]
    pub(super) label_rm: Vec<String>,
    /// Add or change a label of the containers
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub(super) container_label_add: Vec<(String, String)>,
    /// Remove a label of the containers
    #[arg(long, value_name = "KEY")]
    pub(super) container_label_rm: Vec<String>,
    /// Add a placement preference
    #[arg(long, value_name = "PREFERENCE", value_parser = preference)]
    pub(super) placement_pref_add: Vec<Value>,
    /// Remove a placement preference
    #[arg(long, value_name = "PREFERENCE", value_parser = preference)]
    pub(super) placement_pref_rm: Vec<Value>,
    /// Add a line to /etc/hosts
    #[arg(long, value_name = "NAME:IP", value_parser = hosts_line)]
    pub(super) host_add: Vec<String>,
    /// Remove a line from /etc/hosts
    #[arg(long, value_name = "NAME:IP", value_parser = hosts_line)]
    pub(super) host_rm: Vec<String>,
    /// Add a further group of the user
    #[arg(long, value_name = "GROUP")]
    pub(super) group_add: Vec<String>,
    /// Remove a further group of the user
    #[arg(long, value_name = "GROUP")]
    pub(super) group_rm: Vec<String>,
    /// Add a constraint
    #[arg(long, value_name = "CONSTRAINT")]
    pub(super) constraint_add: Vec<String>,
    /// Remove a constraint
    #[arg(long, value_name = "CONSTRAINT")]
    pub(super) constraint_rm: Vec<String>,
    /// Add or change generic resources that a node must have for each task, such as GPU=2
    #[arg(long, value_name = "KIND=N", value_delimiter = ',', value_parser = generic_resource)]
    pub(super) generic_resource_add: Vec<Value>,
    /// Remove generic resources that a node must have
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    pub(super) generic_resource_rm: Vec<String>,
    /// Add or change a published port
    #[arg(long, value_name = "PORT", value_parser = ports::parse)]
    pub(super) publish_add: Vec<PortList>,
    /// Remove a published port, by the port in the container
    #[arg(long, value_name = "TARGET[/PROTOCOL]", value_parser = ports::parse)]
    pub(super) publish_rm: Vec<PortList>,
    /// Add or change a mount
    #[arg(long, value_name = "MOUNT", value_parser = mounts::parse)]
    pub(super) mount_add: Vec<Value>,
    /// Remove a mount, by its target
    #[arg(long, value_name = "PATH")]
    pub(super) mount_rm: Vec<String>,
    /// Attach to a network
    #[arg(long, value_name = "NETWORK")]
    pub(super) network_add: Vec<String>,
    /// Detach from a network
    #[arg(long, value_name = "NETWORK")]
    pub(super) network_rm: Vec<String>,
    /// Add or change a secret
    #[arg(long, value_name = "SECRET")]
    pub(super) secret_add: Vec<String>,
    /// Remove a secret
    #[arg(long, value_name = "SECRET")]
    pub(super) secret_rm: Vec<String>,
    /// Add or change a config
    #[arg(long, value_name = "CONFIG")]
    pub(super) config_add: Vec<String>,
    /// Remove a config
    #[arg(long, value_name = "CONFIG")]
    pub(super) config_rm: Vec<String>,
}

/// Parses a generic resource with its count: `GPU=2`.
pub(super) fn generic_resource(text: &str) -> Result<Value, String> {
    let count = |text: &str| text.parse::<u32>().ok();
    match text.split_once('=').map(|(kind, text)| (kind, count(text))) {
        Some((kind, Some(count))) if !kind.is_empty() => {
            Ok(json!({"DiscreteResourceSpec": {"Kind": kind, "Value": count}}))
        }
        _ => Err(format!(
            "{text:?} is not a generic resource with its count; write KIND=N"
        )),
    }
}

/// Parses `spread=node.labels.rack`.
pub(super) fn preference(text: &str) -> Result<Value, String> {
    match text.split_once('=') {
        Some(("spread", by)) if !by.is_empty() => Ok(json!({"Spread": {"SpreadDescriptor": by}})),
        _ => Err(format!(
            "{text:?} is not a preference; write spread=node.labels.NAME"
        )),
    }
}

/// Turns `NAME:IP` into a line of `/etc/hosts`.
pub(super) fn hosts_line(text: &str) -> Result<String, String> {
    match text.split_once([':', '=']) {
        Some((name, address)) if !name.is_empty() && !address.is_empty() => {
            Ok(format!("{address} {name}"))
        }
        _ => Err(format!(
            "{text:?} is not a host with its address; write NAME:IP"
        )),
    }
}

/// If a variable has no value, takes the value from this process's environment. Leaves out variables that are not set
/// there either.
fn environment(texts: &[String]) -> Vec<String> {
    let known = texts.iter().map(|text| match text.contains('=') {
        true => Some(text.clone()),
        false => std::env::var(text)
            .ok()
            .map(|value| format!("{text}={value}")),
    });
    known.flatten().collect()
}

impl ListFlags {
    /// Writes the given options to a spec. Asks the agent for the ids of networks, secrets and configs.
    pub(super) async fn apply(&self, session: &Session, spec: &mut Value) -> Result<(), CliError> {
        let container = |field: &'static str| ["TaskTemplate", "ContainerSpec", field];
        let variables = environment(&self.env_add);
        change_variables(spec, &container("Env"), &variables, &self.env_rm);
        change_map(spec, &["Labels"], &self.label_add, &self.label_rm);
        let path = ["TaskTemplate", "Placement", "Constraints"];
        change_texts(spec, &path, &self.constraint_add, &self.constraint_rm);
        let is_removed = |old: &Value| self.placement_pref_rm.contains(old);
        change_list(
            spec,
            &["TaskTemplate", "Placement", "Preferences"],
            is_removed,
            self.placement_pref_add.clone(),
            Value::eq,
        );
        change_map(
            spec,
            &container("Labels"),
            &self.container_label_add,
            &self.container_label_rm,
        );
        change_texts(spec, &container("Hosts"), &self.host_add, &self.host_rm);
        change_texts(spec, &container("Groups"), &self.group_add, &self.group_rm);
        self.apply_resources(spec);

        let flat = |lists: &[PortList]| lists.iter().flat_map(|list| list.0.clone()).collect();
        let (add, rm): (Vec<Value>, Vec<Value>) = (flat(&self.publish_add), flat(&self.publish_rm));
        let (all, port) = (
            spec::of_service(spec).ports().to_vec(),
            spec::read::<PortConfig>,
        );
        let is_removed = |old: &Value| {
            rm.iter()
                .any(|one| ports::is_removed(&port(old), &port(one), &all))
        };
        let same = |old: &Value, new: &Value| {
            ports::same_target(&port(old), &port(new))
                && port(old).published_port == port(new).published_port
        };
        change_list(spec, &["EndpointSpec", "Ports"], is_removed, add, same);

        let same = |old: &Value, new: &Value| old["Target"] == new["Target"];
        let is_removed = |old: &Value| self.mount_rm.iter().any(|gone| old["Target"] == *gone);
        let add = self.mount_add.clone();
        change_list(spec, &container("Mounts"), is_removed, add, same);

        let add = attach::networks(session, &self.network_add).await?;
        let rm = attach::networks(session, &self.network_rm).await?;
        let is_removed = |old: &Value| rm.iter().any(|gone| same(old, gone));
        change_list(spec, &["TaskTemplate", "Networks"], is_removed, add, same);
        self.apply_files(session, spec).await
    }

    fn apply_resources(&self, spec: &mut Value) {
        let path = [
            "TaskTemplate",
            "Resources",
            "Reservations",
            "GenericResources",
        ];
        let kind = |one: &Value| {
            spec::read::<GenericResource>(one)
                .discrete
                .unwrap_or_default()
                .kind
        };
        let is_removed = |old: &Value| self.generic_resource_rm.contains(&kind(old));
        let add = self.generic_resource_add.clone();
        change_list(spec, &path, is_removed, add, |old, new| {
            kind(old) == kind(new)
        });
    }

    async fn apply_files(&self, session: &Session, spec: &mut Value) -> Result<(), CliError> {
        for (kind, add, rm) in [
            (Kind::Secret, &self.secret_add, &self.secret_rm),
            (Kind::Config, &self.config_add, &self.config_rm),
        ] {
            let files = attach::files(session, kind, add).await?;
            let name = |file: &Value| {
                let name = file.get(kind.name_field()).and_then(Value::as_str);
                name.unwrap_or_default().to_owned()
            };
            let path = ["TaskTemplate", "ContainerSpec", kind.field()];
            let is_removed = |old: &Value| rm.contains(&name(old));
            // One command can add the same file at two places.
            let is_replaced = |old: &Value, new: &Value| {
                old == new || name(old) == name(new) && !files.contains(old)
            };
            change_list(spec, &path, is_removed, files.clone(), is_replaced);
        }
        Ok(())
    }
}
