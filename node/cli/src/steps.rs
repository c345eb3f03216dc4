//! Keeps a command that waits from being silent. After five seconds without output, it says what it waits for.
//!
//! A terminal gets one line that counts up, and vanishes with the next output. A log gets a line now and then.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use shoal_scheduler::view::harmless;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

const SILENCE_MAX: Duration = Duration::from_secs(5);
/// A log gets the same reminder again after this time.
const REPEAT_AFTER: Duration = Duration::from_secs(20);
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The stream for all but data, which a command shares with the reminders of its steps.
#[derive(Clone)]
pub(crate) struct Notes(Arc<Mutex<Stream>>);

struct Stream {
    writer: Box<dyn Write + Send>,
    /// When the command itself has last written anything.
    written_at: Instant,
    /// What each open step waits for. The newest one speaks.
    steps: BTreeMap<u64, String>,
    /// The last reminder since then, and its time.
    reminded: Option<(String, Instant)>,
    /// Whether a reminder is on the terminal's last line.
    is_drawn: bool,
}

impl Notes {
    pub(crate) fn to(writer: Box<dyn Write + Send>) -> Self {
        Self(Arc::new(Mutex::new(Stream {
            writer,
            written_at: Instant::now(),
            steps: BTreeMap::new(),
            reminded: None,
            is_drawn: false,
        })))
    }

    fn stream(&self) -> MutexGuard<'_, Stream> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends the silence, also with no text.
    pub(crate) fn write(&self, text: &[u8]) -> io::Result<()> {
        let mut stream = self.stream();
        stream.erase()?;
        (stream.written_at, stream.reminded) = (Instant::now(), None);
        stream.writer.write_all(text)?;
        stream.writer.flush()
    }

    /// `redraws`: whether the stream is a terminal. `None`: the user wants no progress.
    pub(crate) fn step(&self, text: &str, redraws: Option<bool>) -> Step {
        let mut stream = self.stream();
        let number = (stream.steps.last_key_value()).map_or(0, |(last, _)| last + 1);
        stream.steps.insert(number, harmless(text));
        let notes = self.clone();
        let remind = |redraws| async move {
            loop {
                sleep(LOOK_EVERY).await;
                // The command's next output reports a broken stream.
                let _ = notes.stream().remind(number, redraws);
            }
        };
        Step {
            notes: self.clone(),
            number,
            reminding: redraws.map(|redraws| tokio::spawn(remind(redraws))),
        }
    }
}

impl Stream {
    fn erase(&mut self) -> io::Result<()> {
        match std::mem::take(&mut self.is_drawn) {
            true => self.writer.write_all(b"\r\x1b[K"),
            false => Ok(()),
        }
    }

    fn remind(&mut self, number: u64, redraws: bool) -> io::Result<()> {
        let silence = self.written_at.elapsed();
        let newest = self.steps.last_key_value();
        let Some((_, text)) = newest.filter(|(last, _)| **last == number && silence >= SILENCE_MAX)
        else {
            return Ok(());
        };
        let is_early = self.reminded.as_ref().is_some_and(|(last, at)| {
            at.elapsed()
                < if last == text {
                    REPEAT_AFTER
                } else {
                    SILENCE_MAX
                }
        });
        let line = format!("{text} ({} s)", silence.as_secs());
        if redraws {
            self.is_drawn = true;
            // A wrapped line could not be erased.
            write!(self.writer, "\r\x1b[K\x1b[?7l{line}\x1b[?7h")?;
        } else if !is_early {
            self.reminded = Some((text.clone(), Instant::now()));
            writeln!(self.writer, "{line}")?;
        }
        self.writer.flush()
    }
}

/// Something that a command waits for, until this is dropped.
#[must_use]
pub(crate) struct Step {
    notes: Notes,
    number: u64,
    reminding: Option<JoinHandle<()>>,
}

impl Step {
    /// Replaces its words. Returns whether they are new.
    pub(crate) fn set(&self, text: &str) -> bool {
        let text = harmless(text);
        self.notes.stream().steps.insert(self.number, text.clone()) != Some(text)
    }

    /// Replaces its words, and prints them at once if they are new.
    pub(crate) fn tell(&self, text: &str) -> io::Result<()> {
        match self.set(text) && self.reminding.is_some() {
            true => (self.notes).write(format!("{}\n", harmless(text)).as_bytes()),
            false => Ok(()),
        }
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        self.reminding.iter().for_each(JoinHandle::abort);
        let mut stream = self.notes.stream();
        stream.steps.remove(&self.number);
        if stream.steps.is_empty() {
            let _ = stream.erase().and_then(|()| stream.writer.flush());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Default)]
    struct Written(Arc<Mutex<Vec<u8>>>);

    impl Write for Written {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// What a command prints that waits for so many seconds, and for the last ten of them in a further step.
    async fn printed(seconds: u64, redraws: Option<bool>) -> String {
        let written = Written::default();
        let notes = Notes::to(Box::new(written.clone()));
        let outer = notes.step("Updating", redraws);
        sleep(Duration::from_secs(seconds.saturating_sub(10)) + LOOK_EVERY / 2).await;
        let inner = notes.step("Fetching\x1b", redraws);
        sleep(Duration::from_secs(seconds.min(10))).await;
        drop((inner, outer));
        sleep(REPEAT_AFTER * 2).await;
        String::from_utf8(written.0.lock().unwrap().clone()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_log_gets_the_newest_step_now_and_then_unless_the_wait_is_short_or_quiet() {
        let fetching = harmless("Fetching\x1b");
        assert_eq!(
            printed(42, Some(false)).await,
            format!("Updating (5 s)\nUpdating (25 s)\n{fetching} (32 s)\n")
        );
        assert_eq!(printed(4, Some(false)).await, "");
        assert_eq!(printed(42, None).await, "");
    }

    #[tokio::test(start_paused = true)]
    async fn a_terminal_gets_one_line_that_counts_and_vanishes() {
        let text = printed(20, Some(true)).await;
        assert!(text.contains("Updating (6 s)") && text.contains("Updating (7 s)"));
        assert!(
            !text.contains('\n') && text.ends_with("\r\x1b[K"),
            "{text:?}"
        );
    }
}
