//! Reads Compose files for `shoal compose` and `shoal stack`.
//!
//! This crate reads the files, replaces variables, converts everything into one canonical form, merges the files,
//! and builds the requests for Docker's API. It reports many errors in one pass, each with its line. It never talks to
//! a cluster. Its input is in [`Source`] and [`Environment`], and in the files that these name.
//!
//! `gather` takes each file through `yaml`, `substitute`, `normal` (which follows the tables in `schema`), `resolve`,
//! `extends` and `merge`. Then come `profiles` and `env_files`, and at last `convert` or `render`. The format is the
//! Compose specification (<https://github.com/compose-spec/compose-spec>). Where Docker Compose and `docker stack deploy`
//! differ, the command's dialect decides. The requests spell the difference out, so the scheduler knows no dialect.

mod convert;
mod diagnostic;
pub mod discovery;
mod dotenv;
mod env_files;
mod extends;
mod file_system;
mod gather;
mod indentation;
mod merge;
mod node;
mod normal;
mod options;
pub mod port_mapping;
mod profiles;
mod render;
mod resolve;
mod scalar;
mod schema;
mod short;
mod source;
mod substitute;
#[cfg(test)]
mod tests;
mod yaml;

use std::{collections::BTreeMap, path::PathBuf};

pub use diagnostic::{ComposeErrors, Diagnostic, Severity};
#[doc(hidden)]
pub use dotenv::{Definition, definitions};
pub use file_system::{FileSystem, without_dots};
use node::Node;
pub use source::{Environment, Source};

pub use self::{
    convert::{
        ANONYMOUS_LABEL, NAME_LABEL, Origin, anonymous_volume, is_anonymous_volume, set_extras,
        volume_name,
    },
    options::{Dialect, Options},
    source::CONFINED,
};

/// Compose files, read and merged.
#[derive(Clone, Debug)]
pub struct Merged {
    top: Node,
    /// The warnings, sorted by position.
    pub warnings: Vec<Diagnostic>,
}

/// The requests for a stack, ready to be sent.
#[derive(Clone, Debug)]
pub struct Project {
    /// The name of the stack.
    pub name: String,
    /// The stack's services, sorted by name.
    pub services: Vec<ServiceRequest>,
    /// The networks that the services use.
    pub networks: Vec<NetworkRequest>,
    /// The volumes that the files declare.
    pub volumes: Vec<VolumeRequest>,
    /// The secrets that the files declare.
    pub secrets: Vec<FileRequest>,
    /// The configs that the files declare.
    pub configs: Vec<FileRequest>,
    /// The warnings, sorted by position.
    pub warnings: Vec<Diagnostic>,
}

/// A service to create or to update.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceRequest {
    /// The service's name in the cluster: `stack_service`.
    pub name: String,
    /// The spec in the format of Docker's API. The fields `SecretID` and `ConfigID` are empty: the sender looks up the
    /// ids by name.
    pub spec: serde_json::Value,
}

/// A network that must exist before the services.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkRequest {
    /// The name in the cluster.
    pub name: String,
    /// The body for Docker's `POST /networks/create`. `None` if the network is external: then it must exist already.
    pub spec: Option<serde_json::Value>,
}

/// A volume. Nodes create it when a task first mounts it, so nothing has to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeRequest {
    /// The name in the cluster.
    pub name: String,
    /// Whether the volume is external: it exists outside the stack.
    pub is_external: bool,
    /// The driver. Empty for the local driver.
    pub driver: String,
    /// The options of the driver.
    pub driver_options: BTreeMap<String, String>,
    /// The labels, including the stack's.
    pub labels: BTreeMap<String, String>,
}

/// A secret or config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileRequest {
    /// The name in the cluster.
    pub name: String,
    /// The absolute path of the file with the contents. `None` if the secret or config is external: then it must exist
    /// already.
    pub file: Option<PathBuf>,
    /// The labels, including the stack's.
    pub labels: BTreeMap<String, String>,
    /// The driver that expands the contents as a template. Empty if they are no template.
    pub template_driver: String,
}

/// Reads and merges Compose files. Later files override earlier ones.
///
/// # Errors
/// The errors in the files, sorted by position.
pub fn read(files: &[Source], environment: &Environment) -> Result<Merged, ComposeErrors> {
    let (gathered, report) = gather::gather(
        &FileSystem::default(),
        files,
        environment,
        &Options::default(),
    );
    let (gathered, warnings) = report.conclude(gathered)?;
    Ok(Merged {
        top: gathered.top,
        warnings,
    })
}

/// Reads Compose files and builds the requests for a stack.
///
/// # Errors
/// The errors in the files, sorted by position.
pub fn load(
    files: &[Source],
    environment: &Environment,
    stack: &str,
) -> Result<Project, ComposeErrors> {
    let options = Options {
        name: Some(stack.to_owned()),
        ..Options::default()
    };
    load_with(files, environment, &options).map(|loaded| loaded.project)
}

/// Like [`load`], but with the meaning that Docker Compose gives to the files, and with the name that it would find.
///
/// # Errors
/// The errors in the files, sorted by position.
pub fn load_as_compose(
    files: &[Source],
    environment: &Environment,
) -> Result<Project, ComposeErrors> {
    let options = Options {
        dialect: Dialect::Compose,
        ..Options::default()
    };
    load_with(files, environment, &options).map(|loaded| loaded.project)
}

/// Everything that the command line needs of some files.
pub struct Loaded {
    /// The objects that the files define.
    pub project: Project,
    /// For each active service, by its name in the file: what the file says beyond its spec.
    pub origins: BTreeMap<String, Origin>,
    /// The services that are not active, each with its profiles.
    pub inactive: BTreeMap<String, Vec<String>>,
    /// The values of the secrets (`true`) and configs that have no file, by their names in the cluster.
    pub values: BTreeMap<(bool, String), String>,
    top: Node,
    dialect: Dialect,
}

impl Loaded {
    /// The merged files as YAML.
    pub fn to_yaml(&self) -> String {
        match self.dialect {
            Dialect::Stack => render::file(&self.top),
            Dialect::Compose => render::project(&self.top),
        }
    }

    /// Forgets all services but these.
    pub fn keep_only(&mut self, names: &[String]) {
        // Both lists are sorted by name.
        let mut kept = self.origins.keys().map(|name| names.contains(name));
        self.project.services.retain(|_| kept.next() == Some(true));
        self.origins.retain(|name, _| names.contains(name));
        if let Some(Node {
            value: node::Value::Map(services),
            ..
        }) = self.top.get_mut("services")
        {
            services.retain(|service| names.contains(&service.key));
        }
    }

    /// The merged files as JSON.
    pub fn to_json(&self) -> serde_json::Value {
        render::json(&self.top)
    }
}

/// Like [`load`], in any dialect.
pub fn load_with(
    files: &[Source],
    environment: &Environment,
    options: &Options,
) -> Result<Loaded, ComposeErrors> {
    load_from(&FileSystem::default(), files, environment, options)
}

/// Like [`load_with`]. The files that these name come from `system`.
pub fn load_from(
    system: &FileSystem,
    files: &[Source],
    environment: &Environment,
    options: &Options,
) -> Result<Loaded, ComposeErrors> {
    let (gathered, mut report) = gather::gather(system, files, environment, options);
    let loaded = gathered.map(|gathered| {
        let mut later = report.fresh();
        let loaded = convert::convert(gathered, options.dialect, &mut later);
        report.absorb(later);
        loaded
    });
    let (mut loaded, warnings) = report.conclude(loaded)?;
    loaded.project.warnings = warnings;
    Ok(loaded)
}

/// Prints the merged files as YAML: in long forms, with variables replaced, and with the keys in docker's order.
/// Ignored keys and `env_file` (its variables are under `environment`) are left out.
#[must_use]
pub fn render_config(merged: &Merged) -> String {
    render::file(&merged.top)
}
