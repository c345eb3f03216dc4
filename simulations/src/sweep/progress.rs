//! Shows the progress of a sweep on stderr: a bar on a terminal, otherwise a line every few seconds.

use std::{
    io::{IsTerminal, Write},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::{Duration, Instant},
};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

const LINE_EVERY: Duration = Duration::from_secs(5);
const BAR: &str = "{elapsed_precise} [{bar:30}] {pos}/{len} runs, {per_sec}, {eta} left{msg}";

/// Receives the progress of a sweep, from all threads.
pub trait Progress: Sync {
    /// The sweep begins with this number of runs, of which `there` were already stored.
    fn begin(&self, _all: u64, _there: u64) {}
    /// So many of the stored runs have failed.
    fn failed_before(&self, _count: u64) {}
    /// A run was stored.
    fn kept(&self, _has_failed: bool) {}
    /// Called several times in a second.
    fn tick(&self) {}
    /// The sweep has ended.
    fn end(&self) {}
}

/// Shows nothing.
#[derive(Clone, Copy, Debug)]
pub struct Silent;

impl Progress for Silent {}

/// Shows the progress on stderr.
#[derive(Debug)]
pub struct OnStderr {
    bar: ProgressBar,
    is_terminal: bool,
    started: Instant,
    all: AtomicU64,
    there: AtomicU64,
    new: AtomicU64,
    failed: AtomicU64,
    lines: AtomicU64,
    is_over: AtomicBool,
}

impl OnStderr {
    /// A new display, which measures the time from now on.
    #[must_use]
    pub fn new() -> Self {
        let is_terminal = std::io::stderr().is_terminal();
        let bar = ProgressBar::with_draw_target(Some(0), ProgressDrawTarget::hidden());
        // The template is a valid constant. If it were not, the default bar would be shown.
        if let Ok(style) = ProgressStyle::with_template(BAR) {
            bar.set_style(style.progress_chars("=> "));
        }
        Self {
            bar,
            is_terminal,
            started: Instant::now(),
            all: AtomicU64::new(0),
            there: AtomicU64::new(0),
            new: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            lines: AtomicU64::new(0),
            is_over: AtomicBool::new(false),
        }
    }

    fn line(&self) {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let (all, there, new) = (get(&self.all), get(&self.there), get(&self.new));
        let rate = new as f64 / self.started.elapsed().as_secs_f64().max(1e-9);
        let left = all.saturating_sub(there + new);
        let rest = match new {
            0 => String::new(),
            _ => format!(", {:.0} s left", left as f64 / rate),
        };
        let done = there + new;
        let failed = get(&self.failed);
        // Ignore an error: the reader of stderr may be gone.
        let _ = writeln!(
            std::io::stderr(),
            "{done} of {all} runs; {rate:.1} a second{rest}; {failed} failed"
        );
    }
}

impl Default for OnStderr {
    fn default() -> Self {
        Self::new()
    }
}

impl Progress for OnStderr {
    fn begin(&self, all: u64, there: u64) {
        self.all.store(all, Ordering::Relaxed);
        self.there.store(there, Ordering::Relaxed);
        if self.is_terminal {
            self.bar.set_length(all);
            self.bar.set_position(there);
            self.bar.reset_eta();
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
    }

    fn failed_before(&self, count: u64) {
        self.failed.store(count, Ordering::Relaxed);
        if count > 0 {
            self.bar.set_message(format!("; {count} failed"));
        }
    }

    fn kept(&self, has_failed: bool) {
        self.new.fetch_add(1, Ordering::Relaxed);
        if has_failed {
            let failed = self.failed.fetch_add(1, Ordering::Relaxed) + 1;
            self.bar.set_message(format!("; {failed} failed"));
        }
        self.bar.inc(1);
    }

    fn tick(&self) {
        if self.is_terminal {
            self.bar.tick();
            return;
        }
        let due = self.started.elapsed().as_secs() / LINE_EVERY.as_secs();
        if self.lines.swap(due, Ordering::Relaxed) < due {
            self.line();
        }
    }

    fn end(&self) {
        if !self.is_over.swap(true, Ordering::Relaxed) {
            self.bar.finish_and_clear();
            self.line();
        }
    }
}
