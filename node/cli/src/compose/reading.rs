//! Finds and reads the files of a project: in a folder, or in the cluster.

use std::{
    collections::BTreeSet,
    io::Read,
    path::{Path, PathBuf},
};

use clap::Args;
use shoal_api_types::apps::project::{OpenedProject, ProjectEdit, ProjectFiles};
use shoal_client::error::CliError;
use shoal_compose::{Dialect, Environment, FileSystem, Options, Source, discovery};

use super::project::{Project, key};
use crate::{revisions, session::Session, stack};

/// The folders of projects that the page creates are in this one.
const NEW_PROJECTS: &str = "/srv/shoal";
/// These variables describe a shell. Stored files keep the values of the shell that has deployed them.
const OF_SHELL: [&str; 11] = [
    "GID", "HOME", "HOSTNAME", "LANG", "LOGNAME", "PATH", "PWD", "SHELL", "TERM", "UID", "USER",
];
const EDIT_BYTES_MAX: u64 = 4 << 20;
const NO_FILE: &str = "there is no compose.yaml or docker-compose.yml in this folder or above it: name a file with -f, or an app of `shoal compose ls` with -p";
const NOT_STORED: &str =
    "It gets them with `up` in the app's folder. To list the apps: shoal compose ls -a";

/// The options that choose a project.
#[derive(Args, Debug)]
pub(super) struct ProjectArgs {
    /// Compose file, or '-' for stdin; if repeated, later files override earlier ones [default: compose.yaml or
    /// docker-compose.yml, and its override]
    #[arg(short, long, value_name = "FILE")]
    file: Vec<PathBuf>,
    /// Name of the project and its stack [default: the name in the file, or of its folder]
    #[arg(short, long, value_name = "NAME")]
    project_name: Option<String>,
    /// Also use the services with this profile
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// File with variables [default: .env]
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Folder at which relative paths start [default: that of the first file]
    #[arg(long, value_name = "FOLDER")]
    project_directory: Option<PathBuf>,
    /// Use the files that the cluster keeps [default: if there is no Compose file here]
    #[arg(long, conflicts_with_all = ["file", "env_file"])]
    stored: bool,
    /// Use this revision of the files that the cluster keeps; `history` lists them
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["file", "env_file"])]
    pub(super) revision: Option<String>,
    /// Read changes to the stored files as JSON, as the page sends them
    #[arg(long, hide = true, requires = "stored")]
    edit_from_stdin: bool,
    /// Only show what would change
    #[arg(long, global = true)]
    pub(super) dry_run: bool,
}

impl ProjectArgs {
    pub(super) fn given_name(&self) -> Option<String> {
        self.project_name.clone().or_else(|| {
            std::env::var("COMPOSE_PROJECT_NAME")
                .ok()
                .filter(|name| !name.is_empty())
        })
    }

    /// The project's name. With `-p`, no file is needed.
    pub(super) fn name(&self) -> Result<String, CliError> {
        match self.given_name() {
            Some(name) => Ok(name),
            None => Ok(self
                .read_folder(&[])?
                .ok_or_else(|| CliError::failed(NO_FILE))?
                .loaded
                .project
                .name),
        }
    }

    /// The folder of the project, if its files rather than an option have told its name.
    pub(super) fn own_folder(&self) -> Option<PathBuf> {
        self.given_name()
            .is_none()
            .then(|| Some(self.read_folder(&[]).ok()??.folder().to_owned()))?
    }

    /// The services that `stop` and its like leave alone, because the user has named neither them nor their profiles. Like Compose,
    /// they know no profiles if `-p` comes without a file.
    pub(super) fn inactive(&self, named: &[String]) -> BTreeSet<String> {
        let has_files = self.given_name().is_none() || !self.file.is_empty();
        let project = (has_files && named.is_empty()).then(|| self.read_folder(&[]).ok()?);
        let project = project.flatten().into_iter();
        project
            .flat_map(|one| one.loaded.inactive.into_keys())
            .collect()
    }

    /// Reads the files, and prints their warnings. `services`: those that the user has named.
    pub(super) async fn load(
        &self,
        session: &mut Session,
        services: &[String],
    ) -> Result<Project, CliError> {
        let project = self.read(session, services).await?;
        for warning in &project.loaded.project.warnings {
            session.out.note(&warning.to_string())?;
        }
        Ok(project)
    }

    /// Reads the files. If the user has only named a project, they may be missing.
    pub(super) async fn read_if_needed(
        &self,
        session: &Session,
        services: &[String],
    ) -> Result<(String, Option<Project>), CliError> {
        match (self.read(session, services).await, self.given_name()) {
            (Ok(project), _) => Ok((project.name().to_owned(), Some(project))),
            (Err(_), Some(name)) if self.file.is_empty() => Ok((name, None)),
            (Err(error), _) => Err(error),
        }
    }

    pub(super) async fn read(
        &self,
        session: &Session,
        services: &[String],
    ) -> Result<Project, CliError> {
        if !self.stored
            && self.revision.is_none()
            && let Some(project) = self.read_folder(services)?
        {
            return Ok(project);
        }
        let name = self.name()?;
        if !self.env_file.is_empty() {
            return Err(CliError::usage(format!(
                "--env-file needs the app's files in a folder: shoal compose -p {name} checkout"
            )));
        }
        let edit = self.edit_from_stdin.then(|| {
            serde_json::from_reader::<_, ProjectEdit>(std::io::stdin().lock().take(EDIT_BYTES_MAX))
        });
        let (base, files) = match edit
            .transpose()
            .map_err(|_| CliError::usage("the edit can't be read"))?
        {
            Some(edit) => (edit.base.clone(), edited(session, &name, edit).await?),
            None => {
                let opened = open(session, &name, self.revision.as_deref()).await?;
                (
                    opened
                        .history
                        .first()
                        .map(|newest| newest.0.clone())
                        .unwrap_or_default(),
                    opened.files,
                )
            }
        };
        Ok(Project {
            base: Some(base),
            ..self.read_stored(name, files, services)?
        })
    }

    fn read_stored(
        &self,
        name: String,
        mut files: ProjectFiles,
        services: &[String],
    ) -> Result<Project, CliError> {
        let mut shell = Environment::current().map_err(CliError::Failed)?;
        // No file of this machine is read anyway.
        shell.variables.retain(|name, _| {
            name != shoal_compose::CONFINED && !OF_SHELL.contains(&name.as_str())
        });
        shell.variables = files
            .variables
            .clone()
            .into_iter()
            .chain(shell.variables)
            .collect();
        shell.base_dir = shell.absolute(&files.folder);
        let system = FileSystem::of(
            files
                .texts
                .iter()
                .map(|(path, text)| (shell.absolute(path), text.clone()))
                .collect(),
        );
        let env_files = Vec::from_iter(files.env_files.iter().map(|path| shell.absolute(path)));
        let environment = shell
            .enter_in(&system, &shell.base_dir, &env_files, Dialect::Compose)
            .map_err(CliError::Failed)?;
        let sources = Vec::from_iter(files.compose_files.iter().map(|path| Source {
            name: path.display().to_string(),
            bytes: files.texts.get(path).cloned().unwrap_or_default().into(),
        }));
        if !self.profile.is_empty() {
            files.profiles.clone_from(&self.profile);
        }
        parse(
            &system,
            &sources,
            (&shell, environment),
            files,
            (Some(name), services),
        )
    }

    /// `None`: there is no Compose file.
    fn read_folder(&self, services: &[String]) -> Result<Option<Project>, CliError> {
        let (shell, system) = (
            Environment::current().map_err(CliError::Failed)?,
            FileSystem::default(),
        );
        let mut env_files = self.env_file.clone();
        if let Some(listed) = shell
            .variables
            .get("COMPOSE_ENV_FILES")
            .filter(|_| env_files.is_empty())
        {
            env_files.extend(listed.split_terminator(',').map(PathBuf::from));
        }
        let enter = |outer: &Environment, paths: &[PathBuf]| {
            let folder = self
                .project_directory
                .as_deref()
                .or(paths.first().and_then(|file| file.parent()))
                .unwrap_or(Path::new(""));
            outer
                .enter_in(
                    &system,
                    &shell.absolute(folder),
                    &env_files,
                    Dialect::Compose,
                )
                .map_err(CliError::Failed)
        };
        // The `.env` of the first folder may name files in another folder, which has a `.env` of its own.
        let first = enter(&shell, &self.file)?;
        let paths = if self.file.is_empty() {
            discovery::files(&first)
        } else {
            self.file.clone()
        };
        if paths.is_empty() {
            return Ok(None);
        }
        let environment = enter(&first, &paths)?;
        let shown = Vec::from_iter(paths.iter().map(|file| {
            file.strip_prefix(&shell.base_dir)
                .unwrap_or(file)
                .to_owned()
        }));
        let (sources, mut files) = (
            stack::open(&shown).map_err(CliError::Failed)?,
            ProjectFiles::default(),
        );
        let key = |path: &PathBuf| match path.as_os_str() == "-" {
            true => PathBuf::from("stdin.yaml"),
            false => key(&environment.base_dir, &shell.absolute(path)),
        };
        (files.compose_files, files.env_files) = (
            paths.iter().map(key).collect(),
            env_files.iter().map(key).collect(),
        );
        files.texts = paths
            .iter()
            .map(key)
            .zip(
                sources
                    .iter()
                    .map(|one| String::from_utf8_lossy(&one.bytes).into_owned()),
            )
            .collect();
        (files.folder, files.profiles) = (environment.base_dir.clone(), self.profile.clone());
        let outer = if first.base_dir == environment.base_dir || !env_files.is_empty() {
            &shell
        } else {
            &first
        };
        parse(
            &system,
            &sources,
            (outer, environment),
            files,
            (self.project_name.clone(), services),
        )
        .map(Some)
    }
}

pub(super) async fn open(
    session: &Session,
    name: &str,
    revision: Option<&str>,
) -> Result<OpenedProject, CliError> {
    let missing = match revision {
        Some(revision) => {
            format!("{name} has no revision {revision}: see shoal compose -p {name} history")
        }
        None => format!("the cluster has no files of {name}. {NOT_STORED}"),
    };
    revisions::open(session, name, revision)
        .await?
        .ok_or(CliError::Failed(missing))
}

async fn edited(
    session: &Session,
    name: &str,
    edit: ProjectEdit,
) -> Result<ProjectFiles, CliError> {
    let mut files = ProjectFiles::default();
    if edit.base.is_empty() {
        (files.folder, files.compose_files) = (
            Path::new(NEW_PROJECTS).join(name),
            vec!["compose.yaml".into()],
        );
    } else {
        files = open(session, name, edit.revision.as_deref()).await?.files;
    }
    for (path, text) in edit.texts {
        let old = files.texts.get(&path).cloned().unwrap_or_default();
        let old = BTreeSet::from_iter(old.lines());
        // Otherwise the value of an earlier shell would hide the new line.
        for (variable, _) in text
            .lines()
            .filter(|line| !old.contains(line))
            .filter_map(|line| line.split_once('='))
        {
            files.variables.remove(variable.trim());
        }
        if !text.is_empty() || path != Path::new(".env") || files.texts.contains_key(&path) {
            files.texts.insert(path, text);
        }
    }
    Ok(files)
}

/// The words of a file that may name variables of the shell: those after `$`, and those without a value. The loader can't tell, because
/// it skips inactive profiles.
fn variables_in(text: &str) -> impl Iterator<Item = &str> {
    let is_gap = |one: char| !one.is_alphanumeric() && one != '_';
    text.lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .flat_map(move |line| {
            let (mut next, comment) = (0, line.find(" #").unwrap_or(line.len()));
            line.split_inclusive(is_gap).filter_map(move |part| {
                let (start, word) = (next, part.trim_end_matches(is_gap));
                next += part.len();
                let is_bare = || {
                    let rest = line[start + word.len()..].trim_start_matches(['"', '\'', ':', ' ']);
                    start < comment
                        && (rest.is_empty()
                            || rest.starts_with([',', ']', '}', '#', '~'])
                            || rest.starts_with("null"))
                };
                (!word.is_empty()
                    && (line[..start].ends_with('$') || line[..start].ends_with("${") || is_bare()))
                .then_some(word)
            })
        })
}

/// Loads a project, and adds to `files` what that has needed. `shell`: the variables that come from no stored file.
fn parse(
    system: &FileSystem,
    sources: &[Source],
    (shell, environment): (&Environment, Environment),
    mut files: ProjectFiles,
    (name, services): (Option<String>, &[String]),
) -> Result<Project, CliError> {
    let options = Options {
        dialect: Dialect::Compose,
        name,
        profiles: files.profiles.clone(),
        services: services.to_vec(),
    };
    let loaded = shoal_compose::load_from(system, sources, &environment, &options)
        .map_err(|errors| CliError::failed(errors.to_string()))?;
    let name = &loaded.project.name;
    if discovery::normal_name(name) != *name {
        return Err(CliError::failed(format!(
            "{name:?} is not a valid name for a project: use small letters, digits, - and _"
        )));
    }
    if let Some(name) = services
        .iter()
        .find(|name| !loaded.origins.contains_key(*name))
    {
        return Err(CliError::failed(format!("no such service: {name}")));
    }
    files.texts.extend(
        system
            .texts()
            .into_iter()
            .map(|(path, text)| (key(&environment.base_dir, &path), text)),
    );
    let words = files
        .texts
        .values()
        .flat_map(|text| variables_in(text).chain(text.contains('~').then_some("HOME")));
    let mentioned = words
        .chain(["COMPOSE_PROFILES"])
        .filter(|word| *word != "_")
        .filter_map(|word| shell.variables.get_key_value(word));
    files.variables = mentioned
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    Ok(Project {
        loaded,
        environment,
        files: files.into(),
        base: None,
        travelling: Default::default(),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn variables_in_comments_and_those_with_a_value_are_not_taken_from_the_shell() {
        let text =
            "# needs $NO\n- NO=${A:-ä$B} # NO\n- 'C' # x\nD:\nNO: x\ne: [E, NO=x, F]\nG: null";
        let names = super::variables_in(text).filter(|word| word.starts_with(char::is_uppercase));
        assert_eq!(String::from_iter(names), "ABCDEFG");
    }
}
