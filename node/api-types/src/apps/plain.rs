//! The apps that Docker Compose runs by itself on the cluster's machines.

use std::path::{Path, PathBuf};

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
            Vec::from_iter(all.map(|path| path.strip_prefix(folder).unwrap_or(path).to_owned()))
        };
        let named = (!folder.ends_with(name)).then(|| format!(" -p {}", quoted(name)));
        let options =
            named.unwrap_or_default() + &file_options(&paths(FILES_LABEL), &paths(VARIABLES_LABEL));
        Some(Self {
            name: name.clone(),
            machine: machine.to_owned(),
            folder: folder.display().to_string(),
            command: format!("sudo shoal compose{options} up -d"),
        })
    }
}

/// The options with which Compose reads these files, if it is typed in the project's folder. Paths start at that folder.
#[doc(hidden)]
#[must_use]
pub fn file_options(files: &[PathBuf], variables: &[PathBuf]) -> String {
    let mut options = String::new();
    let mut add = |option, value: &Path| {
        options += &format!(" {option} {}", quoted(&value.to_string_lossy()));
    };
    let is_usual = |file: &PathBuf| {
        USUAL_FILES.contains(&file.to_string_lossy().replace(".override.", ".").as_str())
    };
    if !files.iter().all(is_usual) {
        files.iter().for_each(|file| add("-f", file));
    }
    if (files.first()).is_some_and(|file| file.parent() != Some(Path::new(""))) {
        add("--project-directory", Path::new("."));
    }
    if variables != [Path::new(".env")] {
        variables.iter().for_each(|file| add("--env-file", file));
    }
    options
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
            (
                FILES_LABEL,
                "/etc/shop.yml",
                " -f /etc/shop.yml --project-directory .",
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
