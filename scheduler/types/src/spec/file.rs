//! Secrets and configs, as clients create them: Docker's `SecretSpec` and `ConfigSpec` without the contents.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::{DriverConfig, SpecError, json::null_default};

/// The maximum number of labels of a secret or config.
const LABELS_MAX: usize = 1_000;

/// Secret or config.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    /// A secret: nodes store and send its contents only encrypted. A task that uses it gets a file in memory.
    Secret,
    /// A config: every node can read its contents.
    Config,
}

impl FileKind {
    /// The name of the kind, as in Docker's messages.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Secret => "secret",
            Self::Config => "config",
        }
    }

    /// The maximum size of the contents in bytes. The limits are Swarm's.
    #[must_use]
    pub fn bytes_max(self) -> usize {
        match self {
            Self::Secret => 512_000 - 1,
            Self::Config => 1_024_000 - 1,
        }
    }
}

impl fmt::Display for FileKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The settings of a secret or a config.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FileSpec {
    /// Its name.
    #[serde(deserialize_with = "null_default")]
    pub name: String,
    /// Labels.
    #[serde(deserialize_with = "null_default")]
    pub labels: BTreeMap<String, String>,
    /// `golang`: the contents are a template, which is expanded for each task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub templating: Option<DriverConfig>,
    /// A plugin that stores the value. Shoal doesn't support this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub driver: Option<DriverConfig>,
}

impl FileSpec {
    /// Checks the spec before it is written.
    ///
    /// # Errors
    /// The first rule that the spec breaks.
    pub fn validate(&self) -> Result<(), SpecError> {
        let is_end = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
        let bytes = self.name.as_bytes();
        let is_fine = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
        if bytes.is_empty()
            || bytes.len() > 64
            || !bytes.iter().all(is_fine)
            || !is_end(bytes.first())
            || !is_end(bytes.last())
        {
            return Err(SpecError::FileName);
        }
        if self.labels.len() > LABELS_MAX {
            return Err(SpecError::TooManyLabels(LABELS_MAX));
        }
        if let Some(driver) = self
            .driver
            .as_ref()
            .filter(|driver| !driver.name.is_empty())
        {
            return Err(SpecError::SecretDriver(driver.name.clone()));
        }
        match self.templating.as_ref().map(|one| one.name.as_str()) {
            None | Some("" | "golang") => Ok(()),
            Some(other) => Err(SpecError::Templating(other.to_owned())),
        }
    }

    /// Whether the contents are a template that is expanded for each task.
    #[must_use]
    pub fn is_template(&self) -> bool {
        self.templating
            .as_ref()
            .is_some_and(|one| !one.name.is_empty())
    }
}

impl FileSpec {
    /// The label of a secret that all managers can open, although no service uses it.
    pub const MANAGERS_LABEL: &'static str = "shoal.for-managers";
    /// The label of a secret with newer files than the one whose id it names. The same nodes can open both.
    pub const EDIT_LABEL: &'static str = "shoal.edit-of";
    /// The label of a secret whose services all have constraints: a JSON list with the constraints of each. While no service
    /// uses the secret, only nodes that meet those of one service keep its key. Older nodes let only admins set further labels
    /// that begin with `shoal.`.
    #[doc(hidden)]
    pub const CONSTRAINTS_LABEL: &'static str = "com.docker.stack.constraints";
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: &str) -> Result<(), SpecError> {
        serde_json::from_str::<FileSpec>(text).unwrap().validate()
    }

    #[test]
    fn names_are_checked_as_in_swarm_and_drivers_are_refused() {
        assert_eq!(
            checked(r#"{"Name":"db.pass_word-1","Labels":null}"#),
            Ok(())
        );
        assert_eq!(
            checked(r#"{"Name":"a","Templating":{"Name":"golang"}}"#),
            Ok(())
        );
        for bad in ["", "-a", "a-", "a b", "a/b", &"x".repeat(65)] {
            let text = format!(r#"{{"Name":"{bad}"}}"#);
            assert_eq!(checked(&text), Err(SpecError::FileName), "{bad}");
        }
        assert_eq!(
            checked(r#"{"Name":"a","Driver":{"Name":"vault"}}"#),
            Err(SpecError::SecretDriver("vault".into()))
        );
        assert_eq!(
            checked(r#"{"Name":"a","Templating":{"Name":"jinja"}}"#),
            Err(SpecError::Templating("jinja".into()))
        );
    }
}
