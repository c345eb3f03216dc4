//! Errors and warnings about Compose files, with their positions.
//!
//! Findings are collected and sorted by position, so that one run reports many errors. The number of kept findings and
//! the number of printed errors are limited.

use std::fmt;

use super::{file_system::FileSystem, node::At};

/// The maximum number of errors that a [`Report`] records. The same maximum applies to warnings. [`Report::absorb`] can
/// exceed both.
const KEPT_MAX: usize = 1_000;
/// The maximum number of errors that [`ComposeErrors`] prints.
const SHOWN_MAX: usize = 50;

/// The maximum size of everything that files stand for, in bytes. Each copy counts: aliases, `extends`, `include`,
/// `env_file` and ranges of ports.
const EXPANDED_BYTES_MAX: usize = 32 << 20;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The files are not deployed.
    Error,
    /// The files can be deployed, but the author should know something, such as that a key is ignored.
    Warning,
}

/// One finding about a Compose file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The name of the file, as it was given.
    pub file: String,
    /// The line, from 1. 0 if the finding is about the whole file.
    pub line: u32,
    /// The column, from 1. 0 if the finding is about the whole file.
    pub column: u32,
    /// The key, such as `services.web.build`. Empty if there is none.
    pub key_path: String,
    /// What is wrong and what to do.
    pub message: String,
    /// The severity.
    pub severity: Severity,
    order: (u16, u32, u32),
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:", self.file)?;
        if self.line > 0 {
            write!(out, "{}:", self.line)?;
        }
        if self.severity == Severity::Warning {
            out.write_str(" warning:")?;
        }
        if !self.key_path.is_empty() {
            write!(out, " {}:", self.key_path)?;
        }
        write!(out, " {}", self.message)
    }
}

/// The findings for refused Compose files. At least one is an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComposeErrors {
    /// Errors and warnings, sorted by position.
    pub diagnostics: Vec<Diagnostic>,
}

impl ComposeErrors {
    /// Only the errors.
    pub fn errors(&self) -> impl Iterator<Item = &Diagnostic> {
        self.diagnostics
            .iter()
            .filter(|finding| finding.severity == Severity::Error)
    }
}

impl fmt::Display for ComposeErrors {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, finding) in self.errors().take(SHOWN_MAX).enumerate() {
            if index > 0 {
                out.write_str("\n")?;
            }
            write!(out, "{finding}")?;
        }
        match self.errors().count().saturating_sub(SHOWN_MAX) {
            0 => Ok(()),
            more => write!(out, "\nand {more} more"),
        }
    }
}

impl std::error::Error for ComposeErrors {}

/// Collects findings.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// Where further files come from.
    pub(crate) system: FileSystem,
    files: Vec<String>,
    found: Vec<Diagnostic>,
    errors: usize,
    expanded_bytes: usize,
}

impl Report {
    /// A report about these files, in the order in which they are merged.
    pub(crate) fn new(system: FileSystem, files: Vec<String>) -> Self {
        Self {
            system,
            files,
            ..Self::default()
        }
    }

    /// Adds a file that another one names. Returns its index.
    pub(crate) fn add_file(&mut self, name: String) -> usize {
        self.files.push(name);
        self.files.len() - 1
    }

    /// Counts bytes that are about to be copied. Returns false if they are too many, and records that once.
    pub(crate) fn may_expand(&mut self, at: At, bytes: usize) -> bool {
        let was_full = self.is_full();
        self.expanded_bytes = self.expanded_bytes.saturating_add(bytes);
        if self.is_full() && !was_full {
            self.error(
                at,
                "",
                format!(
                    "the files expand to more than {} MiB",
                    EXPANDED_BYTES_MAX >> 20
                ),
            );
        }
        !self.is_full()
    }

    /// Whether nothing more may be expanded.
    pub(crate) fn is_full(&self) -> bool {
        self.expanded_bytes > EXPANDED_BYTES_MAX
    }

    /// Records an error.
    pub(crate) fn error(&mut self, at: At, path: &str, message: impl Into<String>) {
        self.note(Severity::Error, at, path, message.into());
    }

    /// Records a warning.
    pub(crate) fn warn(&mut self, at: At, path: &str, message: impl Into<String>) {
        self.note(Severity::Warning, at, path, message.into());
    }

    /// Whether there are errors so far.
    pub(crate) fn has_errors(&self) -> bool {
        self.errors > 0
    }

    /// The number of errors so far.
    pub(crate) fn errors(&self) -> usize {
        self.errors
    }

    /// An empty report about the same files.
    pub(crate) fn fresh(&self) -> Self {
        Self::new(self.system.clone(), self.files.clone())
    }

    /// Adds the findings of a later step. If this report has an error in a key or below it, later findings about that
    /// key are left out, because the error may have caused them.
    pub(crate) fn absorb(&mut self, later: Self) {
        let known: Vec<String> = self
            .found
            .iter()
            .filter(|finding| finding.severity == Severity::Error)
            .map(|finding| finding.key_path.clone())
            .collect();
        for finding in later.found {
            let path = &finding.key_path;
            let follows = known.iter().any(|error| {
                let rest = error.strip_prefix(path.as_str());
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
            });
            if !follows {
                self.errors += usize::from(finding.severity == Severity::Error);
                self.found.push(finding);
            }
        }
    }

    /// The result with the warnings, unless there are errors.
    pub(crate) fn conclude<T>(
        self,
        result: Option<T>,
    ) -> Result<(T, Vec<Diagnostic>), ComposeErrors> {
        match (result.filter(|_| !self.has_errors()), self.finish()) {
            (Some(result), warnings) => Ok((result, warnings)),
            (None, diagnostics) => Err(ComposeErrors { diagnostics }),
        }
    }

    /// All findings, sorted by position. A finding that occurs twice (through an alias) is reported once.
    pub(crate) fn finish(mut self) -> Vec<Diagnostic> {
        self.found.sort_by(|a, b| {
            (a.order, &a.key_path, a.severity).cmp(&(b.order, &b.key_path, b.severity))
        });
        self.found.dedup();
        self.found
    }

    fn note(&mut self, severity: Severity, at: At, path: &str, message: String) {
        let is_error = severity == Severity::Error;
        let kept = match is_error {
            true => self.errors,
            false => self.found.len() - self.errors.min(self.found.len()),
        };
        if kept >= KEPT_MAX {
            return;
        }
        self.errors += usize::from(is_error);
        let file = self.files.get(usize::from(at.file));
        self.found.push(Diagnostic {
            file: file.cloned().unwrap_or_default(),
            line: at.line,
            column: at.column,
            key_path: path.to_owned(),
            message,
            severity,
            order: (at.file, at.line, at.column),
        });
    }
}
