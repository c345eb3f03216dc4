//! The files of a project, as the cluster keeps them. Each revision is a secret.
//!
//! Its name has a random part, so two revisions that were made at the same time both stay.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
};

use serde::{Deserialize, Serialize};
use shoal_scheduler::view::{ClusterView, FileView};

/// The maximum size of the Compose files and the files of variables, in bytes.
pub const TEXT_BYTES_MAX: usize = 256 << 10;
/// How many revisions of a project are kept.
pub const REVISIONS_KEPT: u64 = 5;
/// The label of a revision that says where it was made, for people.
pub const ORIGIN_LABEL: &str = "com.docker.stack.origin";

/// The value of a revision. Paths are relative to the project's folder, unless they are outside of it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ProjectFiles {
    /// The project's folder.
    pub folder: PathBuf,
    /// The id of the node that has this folder. Empty: none has.
    pub node: String,
    /// The options `-f`, `--env-file` and `--profile`.
    pub compose_files: Vec<PathBuf>,
    pub env_files: Vec<PathBuf>,
    pub profiles: Vec<String>,
    /// The variables of the shell that the files mention.
    pub variables: BTreeMap<String, String>,
    /// The Compose files, and the files of variables.
    pub texts: BTreeMap<PathBuf, String>,
    /// Small read-only mounts, secrets and configs, each as a [bundle](crate::bundle).
    pub bundles: BTreeMap<PathBuf, String>,
    /// The bundles that did not fit.
    pub left_out: BTreeSet<PathBuf>,
}

/// Changes that somebody has made to a revision.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ProjectEdit {
    /// The revision that was the newest when the edit began. Empty: the project is new.
    pub base: String,
    /// The revision that was edited, if it is an older one.
    pub revision: Option<String>,
    pub texts: BTreeMap<PathBuf, String>,
}

/// The name of a revision's secret. Later revisions of a project sort after earlier ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Revision {
    /// The name of the project. A long one is shortened.
    pub stem: String,
    pub number: u64,
    pub random: u16,
}

impl Revision {
    pub fn new(project: &str, number: u64, random: u16) -> Self {
        Self {
            stem: Self::stem_of(project),
            number,
            random,
        }
    }

    /// Leaves room for a namespace.
    pub fn stem_of(project: &str) -> String {
        use sha2::Digest;
        let hash = sha2::Sha256::digest(project);
        match project.len() > 32 {
            true => format!(
                "{project:.23}-{:08x}",
                u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
            ),
            false => project.to_owned(),
        }
    }

    pub fn parse(secret: &str) -> Option<Self> {
        let (stem, id) = secret.rsplit_once(".files-")?;
        let (number, random) = id.split_once('-')?;
        let read = Self {
            stem: stem.to_owned(),
            number: number.parse().ok()?,
            random: u16::from_str_radix(random, 16).ok()?,
        };
        (read.secret() == secret).then_some(read)
    }

    pub fn secret(&self) -> String {
        format!("{}.files-{self}", self.stem)
    }

    /// Whether a user means it: by its number, or by its whole id.
    pub fn is_named(&self, name: &str) -> bool {
        name == self.number.to_string() || name == self.to_string()
    }

    /// Those of a project, the newest first.
    pub fn all<'a>(view: &'a ClusterView, project: &str) -> Vec<(Self, &'a FileView)> {
        let stem = Self::stem_of(project);
        let named = view
            .secrets
            .values()
            .filter(|one| one.spec.name.starts_with(&stem));
        let mut all = Vec::from_iter(named.filter_map(|one| {
            Some((
                Self::parse(&one.spec.name).filter(|read| read.stem == stem)?,
                one,
            ))
        }));
        all.sort_by(|one, other| other.0.cmp(&one.0));
        all
    }

    /// A warning if the two newest revisions were made without knowing each other.
    pub fn conflict<'a>(
        project: &str,
        mut newest_first: impl Iterator<Item = &'a Self>,
    ) -> Option<String> {
        let (one, other) = (newest_first.next()?, newest_first.next()?);
        (one.number == other.number).then(|| format!(
            "the files of {project} were changed twice at the same time, as revisions {one} and {other}. To see one: shoal compose -p {project} --revision {other} checkout. The next `up` settles it"
        ))
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:04x}", self.number, self.random)
    }
}

/// The answer of `POST /shoal/v1/projects/NAME/open`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct OpenedProject {
    pub revision: String,
    /// All revisions, the newest first, each with its time in seconds since 1970, and its origin.
    pub history: Vec<(String, u64, String)>,
    pub files: ProjectFiles,
    /// Whether some of the files are [edits](super::edit) from after the revision.
    pub has_edits: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_name_of_a_revision_is_one() {
        for project in ["shop", &"x".repeat(60)] {
            let revision = Revision::new(project, 10, 7);
            assert_eq!(Revision::parse(&revision.secret()), Some(revision));
        }
        for name in [
            "shop",
            "shop.files-1",
            "shop.files-01-0007",
            "shop.files-1-7",
            "shop.files-1-0007.v2",
        ] {
            assert_eq!(Revision::parse(name), None, "{name}");
        }
    }

    #[test]
    fn two_revisions_with_one_number_conflict_until_there_is_a_later_one() {
        let all =
            [(3, 0), (2, 9), (2, 1)].map(|(number, random)| Revision::new("shop", number, random));
        assert!(
            Revision::conflict("shop", all[1..].iter())
                .unwrap()
                .contains("2-0009 and 2-0001")
        );
        assert_eq!(Revision::conflict("shop", all.iter()), None);
    }
}
