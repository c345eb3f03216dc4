//! The result of a command: its exit status and its output.

use std::process::Output;

use serde_json::Value;

/// The exit status and output of a command.
#[derive(Clone, Debug, Default)]
pub struct Said {
    /// The exit status, or -1 if a signal killed the command.
    pub status: i32,
    /// All of its stdout.
    pub out: String,
    /// All of its stderr.
    pub err: String,
}

impl From<Output> for Said {
    fn from(output: Output) -> Self {
        Self {
            status: output.status.code().unwrap_or(-1),
            out: String::from_utf8_lossy(&output.stdout).into_owned(),
            err: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

impl Said {
    /// Its stdout, trimmed.
    ///
    /// # Panics
    /// If the command failed.
    #[track_caller]
    pub fn ok(&self) -> &str {
        assert_eq!(self.status, 0, "the command failed: {self:?}");
        self.out.trim()
    }

    /// Its stdout, trimmed, as a `Result`.
    ///
    /// # Errors
    /// If the command failed.
    pub fn checked(&self) -> Result<&str, String> {
        match self.status {
            0 => Ok(self.out.trim()),
            _ => Err(format!("{self:?}")),
        }
    }

    /// Its stdout, with one JSON value on each line.
    ///
    /// # Errors
    /// If the command failed, or a line is not JSON.
    pub fn rows(&self) -> Result<Vec<Value>, String> {
        let lines = self.checked()?.lines();
        lines
            .map(|line| serde_json::from_str(line).map_err(|error| format!("{error}: {line}")))
            .collect()
    }

    /// Checks that the command was refused. The status is 1, or 3 if a retry can't help. The last line of stderr
    /// contains all of `words`. Stdout is empty, and nothing panicked.
    ///
    /// # Panics
    /// If one of these conditions does not hold.
    #[track_caller]
    pub fn refused(&self, words: &[&str]) {
        assert!(matches!(self.status, 1 | 3), "{self:?}");
        assert!(self.out.is_empty(), "{self:?}");
        assert!(!self.err.contains("panicked"), "{self:?}");
        let message = self.err.trim_end().lines().last().unwrap_or_default();
        for word in words {
            assert!(
                message.contains(word),
                "no {word:?} in {message:?}; {self:?}"
            );
        }
    }
}
