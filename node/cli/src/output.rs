//! The output of a command: one stream for data, and one for everything else.
//!
//! Commands never write to the process's streams themselves, so that tests can read their output.

use std::{
    io::{self, IsTerminal, Write},
    sync::{Mutex, MutexGuard, PoisonError},
};

use shoal_client::error::CliError;

use crate::steps::{Notes, Step};

/// The two output streams of a command.
pub(crate) struct Output {
    data: Mutex<Box<dyn Write + Send>>,
    notes: Notes,
    /// Whether notes go to a terminal, where lines can be redrawn.
    pub(crate) redraws: bool,
    /// Whether data goes to a terminal, and the user has not turned colours off.
    pub(crate) has_colours: bool,
    /// Whether data counts as notes, because the data stream belongs to another program.
    pub(crate) is_aside: bool,
    /// Whether the user wants no progress.
    pub(crate) is_quiet: bool,
}

impl Output {
    /// The streams of this process.
    pub(crate) fn process() -> Self {
        Self {
            data: Mutex::new(Box::new(io::BufWriter::new(io::stdout()))),
            notes: Notes::to(Box::new(io::stderr())),
            is_aside: false,
            is_quiet: false,
            redraws: io::stderr().is_terminal(),
            has_colours: io::stdout().is_terminal()
                && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
                && std::env::var_os("TERM").is_some_and(|name| name != "dumb"),
        }
    }

    /// An output that writes to these streams.
    #[cfg(test)]
    pub(crate) fn to(data: Box<dyn Write + Send>, notes: Box<dyn Write + Send>) -> Self {
        Self {
            data: Mutex::new(data),
            notes: Notes::to(notes),
            is_aside: false,
            is_quiet: false,
            redraws: false,
            has_colours: false,
        }
    }

    fn data_stream(&self) -> MutexGuard<'_, Box<dyn Write + Send>> {
        self.data.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes data, without a newline.
    pub(crate) fn data(&mut self, text: impl AsRef<[u8]>) -> Result<(), CliError> {
        match (self.is_aside, self.is_quiet) {
            (true, true) => Ok(()),
            (true, false) => self.raw_note(text),
            (false, _) => {
                self.notes.write(&[])?;
                Ok(self.data_stream().write_all(text.as_ref())?)
            }
        }
    }

    /// Writes a line of progress, unless the user wants none.
    pub(crate) fn progress(&mut self, text: &str) -> Result<(), CliError> {
        if self.is_quiet {
            Ok(())
        } else {
            self.note(text)
        }
    }

    /// Begins a wait. Its words are shown only if it takes long.
    pub(crate) fn step(&self, text: &str) -> Step {
        // The next output reports a broken stream.
        let _ = self.data_stream().flush();
        (self.notes).step(text, (!self.is_quiet).then_some(self.redraws))
    }

    /// Writes a line of data.
    pub(crate) fn line(&mut self, text: &str) -> Result<(), CliError> {
        self.data(text)?;
        self.data("\n")
    }

    /// Flushes the data stream. Each note begins with this, so that data and notes appear in order.
    pub(crate) fn flush(&mut self) -> Result<(), CliError> {
        Ok(self.data_stream().flush()?)
    }

    /// Writes an error, a warning or progress, without a newline.
    pub(crate) fn raw_note(&mut self, text: impl AsRef<[u8]>) -> Result<(), CliError> {
        self.flush()?;
        Ok(self.notes.write(text.as_ref())?)
    }

    /// Writes an error, a warning or progress as a line.
    pub(crate) fn note(&mut self, text: &str) -> Result<(), CliError> {
        self.raw_note(format!("{text}\n"))
    }
}
