//! The apps that Docker Compose runs by itself on the cluster's machines.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::PROJECT_LABEL;
use crate::objects::Container;

/// Only Docker Compose gives a container this label.
pub const HASH_LABEL: &str = "com.docker.compose.config-hash";
/// Docker Compose's label with the folder of the project.
pub const FOLDER_LABEL: &str = "com.docker.compose.project.working_dir";
/// Docker Compose's label that says `True` for a command of `run`.
pub const ONE_OFF_LABEL: &str = "com.docker.compose.oneoff";
const FILES_LABEL: &str = "com.docker.compose.project.config_files";
const VARIABLES_LABEL: &str = "com.docker.compose.project.environment_file";
const TASK_LABEL: &str = "com.docker.swarm.task.id";
/// Compose finds these files and their overrides without an option.
const USUAL_FILES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yaml",
    "docker-compose.yml",
];

/// Whether Docker Compose has created a container. Tasks inherit its labels from the images that it has built.
pub fn is_of_compose(has_label: impl Fn(&str) -> bool) -> bool {
    has_label(HASH_LABEL) && !has_label(TASK_LABEL)
}

/// An item of the answer of `GET /shoal/v1/status/compose`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct PlainApp {
    pub name: String,
    pub machine: String,
    pub folder: String,
    /// Takes the app over, if it is typed in that folder on that machine.
    pub command: String,
}

impl PlainApp {
    /// The app of a container on the machine with this name. `None`: Docker Compose has not created the container.
    pub fn of(container: &Container, machine: &str) -> Option<Self> {
        let labels = &container.labels;
        let label = |name| labels.get(name).map_or("", String::as_str);
        let name = labels
            .get(PROJECT_LABEL)
            .filter(|_| is_of_compose(|name| labels.contains_key(name)))?;
        let folder = Path::new(label(FOLDER_LABEL));
        let paths = |name| {
            let all = label(name).split_terminator(',').map(Path::new);
            Vec::from_iter(all.map(|path| {
                let short = path.strip_prefix(folder).unwrap_or(path);
                short.to_string_lossy()
            }))
        };
        let (files, variables) = (paths(FILES_LABEL), paths(VARIABLES_LABEL));
        let mut command = "sudo shoal compose".to_owned();
        let mut add = |option, value: &str| command += &format!(" {option} {}", quoted(value));
        if !folder.ends_with(name) {
            add("-p", name);
        }
        if !files
            .iter()
            .all(|file| USUAL_FILES.contains(&file.replace(".override.", ".").as_str()))
        {
            files.iter().for_each(|file| add("-f", file));
        }
        if variables != [".env"] {
            variables.iter().for_each(|file| add("--env-file", file));
        }
        Some(Self {
            name: name.clone(),
            machine: machine.to_owned(),
            folder: folder.display().to_string(),
            command: command + " up -d",
        })
    }
}

/// A word for a shell. Whoever builds an image can choose its labels.
fn quoted(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-./".contains(letter);
    match word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(labels: &[(&str, &str)]) -> Option<String> {
        let usual = [
            (HASH_LABEL, "1"),
            (PROJECT_LABEL, "shop"),
            (FOLDER_LABEL, "/srv/shop"),
        ];
        let labels = usual.iter().chain(labels);
        let container = Container {
            labels: labels
                .map(|(name, value)| ((*name).into(), (*value).into()))
                .collect(),
            ..Container::default()
        };
        PlainApp::of(&container, "pi").map(|app| app.command)
    }

    #[test]
    fn the_command_has_the_options_that_compose_got() {
        for (label, value, options) in [
            (
                FILES_LABEL,
                "/srv/shop/compose.yaml,/srv/shop/compose.override.yaml",
                "",
            ),
            (
                FILES_LABEL,
                "/srv/shop/compose.yaml,/etc/a;b.yml",
                " -f compose.yaml -f '/etc/a;b.yml'",
            ),
            (PROJECT_LABEL, "store", " -p store"),
            (VARIABLES_LABEL, "/srv/shop/.env", ""),
            (
                VARIABLES_LABEL,
                "/srv/shop/real.env",
                " --env-file real.env",
            ),
        ] {
            assert_eq!(
                command(&[(label, value)]),
                Some(format!("sudo shoal compose{options} up -d"))
            );
        }
    }

    #[test]
    fn a_task_is_no_app_of_docker_compose() {
        assert_eq!(command(&[(TASK_LABEL, "1")]), None);
    }
}
