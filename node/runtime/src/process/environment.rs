//! The environment of a task: variables of its spec and of Shoal. The agent's own environment is not passed on.
//!
//! | variable | value |
//! |---|---|
//! | `PATH` | Docker's default |
//! | `HOME` | the home of the task's user, or `/` |
//! | `HOSTNAME` | the host name in the spec, or else the node's name |
//! | `SHOAL_SERVICE_<name>`, `SHOAL_SERVICE_<name>_<target>` | where to reach another service, as `address:port` |
//! | `PORT` | the port on which to listen for the first published port; missing if there is none |
//! | the spec's `Env` | with templates filled in; it replaces any of the above; entries without `=` are ignored |
//! | `DOCKER_RESOURCE_<KIND>` | the generic resources that the task was given: their names or their number |
//! | `SHOAL_PORT_<target>` | the port on which to listen for the published port with this target |
//! | `SHOAL_SECRETS_DIR`, `SHOAL_CONFIGS_DIR` | folders with the task's secrets and configs, if it has any |
//! | `SHOAL_TASK_ID`, `SHOAL_SERVICE_NAME`, `SHOAL_SLOT`, `SHOAL_NODE_ID` | facts about the task |
//! | `SHOAL_LEASE` | if the task has a [fence](crate::fence): the number of its lease |
//!
//! The agent chooses free ports for the task, because several tasks of a service may run on this node. In mode `host`,
//! the task gets the published ports that the spec names.
//!
//! `SHOAL_SERVICE_` variables contain an address of this node, which forwards connections to the service.
//! They exist for services that publish a port and that this node knew when the task was started.

use shoal_host::architecture;
use shoal_scheduler::generic;

use super::folder::PortRecord;
use crate::{
    Assignment,
    template::{BadTemplate, Template},
};

/// `PATH` if the spec has none. It is Docker's default.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The processes of a task inherit this variable. It identifies processes that are left over.
pub(super) const TASK_ID: &str = "SHOAL_TASK_ID";
/// Set for a task's parent, not for the task itself: the agent's soft limit of open files, before the agent raised it.
pub(super) const OPEN_FILES: &str = "SHOAL_OPEN_FILES";

/// Names and values of all variables. Each name occurs once.
pub(super) fn environment(
    launch: &Assignment,
    ports: &[PortRecord],
    home: &str,
) -> Result<Vec<(String, String)>, BadTemplate> {
    let container = launch.spec.container();
    let architecture = architecture::of_this_program();
    let template = Template::of(launch, &architecture);
    let hostname = template.expand(&container.hostname)?;
    let mut variables = Variables::default();
    variables.set("PATH", PATH);
    variables.set("HOME", home);
    let hostname = match hostname.as_str() {
        "" => &launch.node_name,
        hostname => hostname,
    };
    variables.set("HOSTNAME", hostname);
    for (name, value) in &launch.neighbours {
        variables.set(name, value);
    }
    if let Some(first) = ports.first() {
        variables.set("PORT", &first.host.to_string());
    }
    for (name, value) in container.env.iter().filter_map(|pair| pair.split_once('=')) {
        variables.set(name, &template.expand(value)?);
    }
    for (name, value) in generic::variables(&launch.generic) {
        variables.set(&name, &value);
    }
    for port in ports {
        let name = format!("SHOAL_PORT_{}", port.target);
        variables.set(&name, &port.host.to_string());
    }
    if let Some(folder) = &launch.files.folder {
        for (name, part) in [
            ("SHOAL_SECRETS_DIR", "secrets"),
            ("SHOAL_CONFIGS_DIR", "configs"),
        ] {
            let folder = folder.join(part);
            if folder.is_dir() {
                variables.set(name, &folder.display().to_string());
            }
        }
    }
    variables.set(TASK_ID, &launch.task.to_string());
    variables.set("SHOAL_SERVICE_NAME", &launch.service_name);
    variables.set("SHOAL_SLOT", &launch.slot.to_string());
    variables.set("SHOAL_NODE_ID", &launch.node.to_string());
    if let Some(fence) = &launch.fence {
        variables.set("SHOAL_LEASE", &fence.lease.to_string());
    }
    Ok(variables.0)
}

/// The value of a variable.
pub(super) fn value<'a>(environment: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let pair = environment.iter().find(|(known, _)| known == name)?;
    Some(&pair.1)
}

#[derive(Default)]
struct Variables(Vec<(String, String)>);

impl Variables {
    fn set(&mut self, name: &str, value: &str) {
        if name.is_empty() {
            return;
        }
        match self.0.iter_mut().find(|(known, _)| known == name) {
            Some(pair) => pair.1 = value.to_owned(),
            None => self.0.push((name.to_owned(), value.to_owned())),
        }
    }
}
