//! The input: Compose files, the environment, and files of variables.
//!
//! The variables come from the process and, as for `docker compose`, from the file `.env` next to the first Compose
//! file. Relative paths start at the folder of that file.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

pub(crate) use super::file_system::FILE_BYTES_MAX;
use super::{
    Dialect, dotenv,
    file_system::{FileSystem, limited, without_dots},
};

/// If this variable is set, the files come from somebody else, and may name no other file of this machine.
pub const CONFINED: &str = "SHOAL_COMPOSE_CONFINED";

/// The maximum size of the variables of all files, in bytes.
const VARIABLES_BYTES_MAX: usize = 16 << 20;

/// A Compose file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The name that messages use.
    pub name: String,
    /// The contents of the file. Files over 1 MiB are refused.
    pub bytes: Vec<u8>,
}

impl Source {
    /// Reads a file, or standard input for `-`. Stops one byte after the limit of 1 MiB, so that [`super::read`]
    /// refuses a larger file.
    ///
    /// # Errors
    /// The error of the operating system.
    pub fn open(path: &Path) -> io::Result<Self> {
        let bytes = match path.as_os_str() == "-" {
            true => limited(io::stdin().lock())?,
            false => limited(fs::File::open(path)?)?,
        };
        Ok(Self {
            name: path.display().to_string(),
            bytes,
        })
    }
}

/// The variables and the base path that Compose files refer to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    /// Variables, for `${NAME}` and for entries of `environment` whose value is missing or empty.
    pub variables: BTreeMap<String, String>,
    /// The absolute path at which relative paths start: the folder of the first file.
    pub base_dir: PathBuf,
}

impl Environment {
    /// The variables of this process and of `.env`, and the folder of the first file. For a file name without a folder,
    /// and for standard input, that is the current folder. Variables that are not UTF-8 are left out.
    ///
    /// # Errors
    /// A message for the user, if the current folder does not exist or `.env` can't be read.
    pub fn of_process(first_file: &Path) -> Result<Self, String> {
        let folder = match first_file.parent() {
            Some(parent) if first_file.as_os_str() != "-" => parent,
            _ => Path::new(""),
        };
        Self::current()?.enter(folder, &[], Dialect::Stack)
    }

    /// The variables of this process, and the current folder.
    pub fn current() -> Result<Self, String> {
        let variables: BTreeMap<String, String> = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        let base_dir = std::env::current_dir()
            .map_err(|error| format!("can't find the current folder: {error}"))?;
        Ok(Self {
            variables,
            base_dir,
        })
    }

    /// The environment of a project in this folder. It also has the variables of these files, or else of the folder's `.env`.
    /// A folder with that name is ignored: it may be a virtual environment of Python.
    pub fn enter(
        &self,
        folder: &Path,
        files: &[PathBuf],
        dialect: Dialect,
    ) -> Result<Self, String> {
        self.enter_in(&FileSystem::default(), folder, files, dialect)
    }

    /// Like [`Self::enter`], with the files of `system`.
    pub fn enter_in(
        &self,
        system: &FileSystem,
        folder: &Path,
        files: &[PathBuf],
        dialect: Dialect,
    ) -> Result<Self, String> {
        let usual = Some(folder.join(".env")).filter(|path| files.is_empty() && system.has(path));
        let mut variables = BTreeMap::new();
        for path in files.iter().chain(&usual) {
            let name = path.display();
            let text = system
                .read(path)
                .map_err(|why| format!("can't read {name}: {why}"))?;
            let added = dotenv::parse(&text, &[&self.variables], dialect, &mut variables);
            added.map_err(|fault| format!("{name}:{}: {}", fault.line, fault.message))?;
            if bytes_of(&variables) > VARIABLES_BYTES_MAX {
                return Err(format!(
                    "{name}: the variables have more than {VARIABLES_BYTES_MAX} bytes"
                ));
            }
        }
        variables.extend(self.variables.clone());
        Ok(Self {
            variables,
            base_dir: self.absolute(folder),
        })
    }

    /// Refuses a file that the author of the Compose file may not read.
    pub(crate) fn check_readable(&self, path: &Path) -> Result<(), String> {
        match self.variables.contains_key(CONFINED) && path != self.absolute(".env") {
            true => Err(
                "a file that was sent from elsewhere can't use the files of this machine"
                    .to_owned(),
            ),
            false => Ok(()),
        }
    }

    /// Reads a file that a Compose file names. The error lacks the path.
    pub fn read(&self, path: &Path) -> Result<String, String> {
        self.read_in(&FileSystem::default(), path)
    }

    pub(crate) fn read_in(&self, system: &FileSystem, path: &Path) -> Result<String, String> {
        self.check_readable(path)?;
        system.read(path)
    }

    /// Makes a path from a Compose file absolute, and removes `.` and `..` without looking at symbolic links.
    pub fn absolute(&self, path: impl AsRef<Path>) -> PathBuf {
        without_dots(&self.base_dir.join(path))
    }

    /// Makes a path from a Compose file absolute, and replaces `~` at its start by the home folder.
    pub fn expanded(&self, path: &str) -> PathBuf {
        match (path.strip_prefix('~'), self.variables.get("HOME")) {
            (Some(rest), Some(home)) => self.absolute(format!("{home}{rest}")),
            _ => self.absolute(path),
        }
    }
}

/// The size of all names and values.
pub(super) fn bytes_of(variables: &BTreeMap<String, String>) -> usize {
    variables
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum()
}

/// Reads a file of `NAME=value` lines as docker does. Lines that start with `#` are comments. Quotes and dollar signs
/// have no special meaning. A name without `=` has no value.
///
/// # Errors
/// A message that says what is wrong, without the path.
pub(crate) fn literal_variables(text: &str) -> Result<Vec<(String, Option<String>)>, String> {
    let mut out = Vec::new();
    for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, value) = match line.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (line.trim_end(), None),
        };
        if name.is_empty() || name.contains(char::is_whitespace) || line.contains('\0') {
            return Err(format!(
                "line {}: {name:?} cannot be the name of a variable",
                index + 1
            ));
        }
        out.push((name.to_owned(), value));
    }
    Ok(out)
}
