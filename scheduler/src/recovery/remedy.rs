//! The orders with which a person can end a trouble. Advice is written from them, and the page makes its buttons from them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A command of `shoal`.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "Kind", rename_all_fields = "PascalCase")]
#[non_exhaustive]
pub enum Remedy {
    Recover { app: String, force: bool },
    Activate { machine: String },
    Drill { app: String, is_of_backup: bool },
}

impl Remedy {
    /// The command with its options, and its operand.
    #[must_use]
    pub fn command(&self) -> (&'static str, &str) {
        match self {
            Self::Recover { app, force: false } => ("recover", app),
            Self::Recover { app, force: true } => ("recover --force", app),
            Self::Activate { machine } => ("node update --availability active", machine),
            Self::Drill { app, is_of_backup } => (
                if *is_of_backup {
                    "drill --backup"
                } else {
                    "drill"
                },
                app,
            ),
        }
    }
}

/// As a person types it.
impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, self.command()) {
            (Self::Recover { app, force: true }, _) => write!(f, "shoal recover {app} --force"),
            (_, (command, operand)) => write!(f, "shoal {command} {operand}"),
        }
    }
}
