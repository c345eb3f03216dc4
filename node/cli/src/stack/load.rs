//! Reads Compose files, and turns them into the plan of a stack.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Write},
    os::fd::IntoRawFd,
    path::{Path, PathBuf},
};

use serde_json::Value;
use shoal_api_types::objects::spec;
use shoal_compose as compose;
use shoal_compose::{Environment, Loaded, Options, Source};
use shoal_scheduler::spec::{FileReference, FileSpec, ServiceSpec};

use super::{dialects, files::FilePlan};

/// The objects that a stack's Compose files define.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StackPlan {
    /// Services: the name within the stack, and Docker's `ServiceSpec`, which has the full name (`stack_service`) and
    /// the stack's label.
    pub services: Vec<(String, Value)>,
    /// Networks: the name in the cluster, and Docker's `NetworkCreateRequest`. None if the network must exist already.
    pub networks: Vec<(String, Option<Value>)>,
    /// Secrets and configs.
    pub files: Vec<FilePlan>,
    /// The merged Compose files, with variables filled in, as one Compose file.
    pub config: String,
    /// Warnings: one sentence each, with file and line. Each text contains the word "warning".
    pub warnings: Vec<String>,
}

/// Reads Compose files for the stack with this name. The path `-` is stdin.
pub type LoadStack = fn(files: &[PathBuf], stack: &str) -> Result<StackPlan, String>;

/// The [`LoadStack`] of `shoal stack`.
pub fn load_stack(files: &[PathBuf], stack: &str) -> Result<StackPlan, String> {
    let (sources, first) = (
        open(files)?,
        files.first().map_or(Path::new("-"), PathBuf::as_path),
    );
    let environment = Environment::of_process(first)?;
    let options = Options {
        name: Some(stack.to_owned()),
        ..Options::default()
    };
    let loaded =
        compose::load_with(&sources, &environment, &options).map_err(|error| error.to_string())?;
    let mut plan = StackPlan::of(&loaded)?;
    plan.config = loaded.to_yaml();
    plan.warnings.extend(
        dialects::other_variables(&sources, &environment, &loaded.project).unwrap_or_default(),
    );
    Ok(plan)
}

pub(crate) fn open(files: &[PathBuf]) -> Result<Vec<Source>, String> {
    let open = |path: &PathBuf| {
        Source::open(path).map_err(|error| format!("can't read {}: {error}", path.display()))
    };
    files.iter().map(open).collect()
}

/// The value of a secret's [`FileSpec::CONSTRAINTS_LABEL`]. `None`: no constraints keep it away from any machine.
pub(crate) fn constraints_of(loaded: &Loaded, secret: &str) -> Option<String> {
    let services = loaded.project.services.iter();
    let users = services
        .map(|one| spec::of_service(&one.spec).task_template)
        .filter(|task| {
            task.container_spec
                .secrets
                .iter()
                .any(|one| one.name() == secret)
        });
    let lists = BTreeSet::from_iter(users.map(|task| {
        let mut constraints = task.placement.constraints;
        constraints.retain(|one| one != ServiceSpec::EXTRAS_CONSTRAINT);
        constraints
    }));
    (!lists.is_empty() && !lists.contains(&Vec::new()))
        .then(|| serde_json::json!(lists).to_string())
}

impl StackPlan {
    /// The plan without `config`.
    pub(crate) fn of(loaded: &Loaded) -> Result<Self, String> {
        let project = &loaded.project;
        let files = [(true, &project.secrets), (false, &project.configs)]
            .into_iter()
            .flat_map(|(is_secret, files)| {
                files.iter().map(move |file| {
                    let value = loaded.values.get(&(is_secret, file.name.clone()));
                    let constraints = is_secret.then(|| constraints_of(loaded, &file.name));
                    let label = constraints
                        .flatten()
                        .map(|json| (FileSpec::CONSTRAINTS_LABEL.to_owned(), json));
                    Ok(FilePlan {
                        is_secret,
                        name: file.name.clone(),
                        file: value
                            .map(|value| in_memory(value.as_bytes()))
                            .transpose()?
                            .or(file.file.clone()),
                        labels: file.labels.clone().into_iter().chain(label).collect(),
                        template_driver: file.template_driver.clone(),
                    })
                })
            });
        // Both lists are sorted by name.
        let services = loaded.origins.keys().zip(&project.services);
        Ok(Self {
            services: services
                .map(|(name, service)| (name.clone(), service.spec.clone()))
                .collect(),
            networks: project
                .networks
                .iter()
                .map(|one| (one.name.clone(), one.spec.clone()))
                .collect(),
            files: files.collect::<Result<_, String>>()?,
            config: String::new(),
            warnings: project.warnings.iter().map(ToString::to_string).collect(),
        })
    }
}

const DESCRIPTORS: &str = match cfg!(target_os = "linux") {
    true => "/proc/self/fd",
    false => "/dev/fd",
};

/// It is on no disk.
#[cfg(target_os = "linux")]
fn nameless_file() -> io::Result<File> {
    use nix::sys::memfd::{MFdFlags, memfd_create};
    Ok(memfd_create("value", MFdFlags::MFD_CLOEXEC)?.into())
}

#[cfg(not(target_os = "linux"))]
fn nameless_file() -> io::Result<File> {
    tempfile::tempfile()
}

/// The path of a file with this value. The file has no name, and lasts as long as this process.
pub(crate) fn in_memory(value: &[u8]) -> Result<PathBuf, String> {
    let create = || -> io::Result<PathBuf> {
        let mut file = nameless_file()?;
        file.write_all(value)?;
        Ok(format!("{DESCRIPTORS}/{}", file.into_raw_fd()).into())
    };
    create()
        .map_err(|error| format!("can't keep the value of a secret or config in memory: {error}"))
}
