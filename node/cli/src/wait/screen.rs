//! Shows the progress of waiting. A terminal gets a table that is redrawn, and a log gets one line for each change.

use std::collections::{BTreeMap, BTreeSet};

use shoal_client::error::CliError;

use super::snapshot::{ServiceSnapshot, Snapshot};
use crate::{
    format::{table::align, words::cut},
    output::Output,
};

/// The maximum number of slots that are named for a service.
const SLOTS_SHOWN: usize = 3;
/// The maximum length of a reason, in characters.
const REASON_LENGTH: usize = 60;
/// The maximum number of services in the redrawn table. A longer table would scroll the terminal.
const SERVICES_SHOWN: usize = 20;

/// The progress display, with what it has printed so far.
pub(super) struct Screen {
    quiet: bool,
    /// Number of lines of the table on the terminal.
    lines_drawn: usize,
    /// The table on the terminal.
    last_table: String,
    /// For logs: the last line about each service, by name.
    last_lines: BTreeMap<String, String>,
    /// The causes of failures that were explained.
    explained: BTreeSet<String>,
}

impl Screen {
    /// A display that has printed nothing yet.
    pub(super) fn new(quiet: bool) -> Self {
        Self {
            quiet,
            lines_drawn: 0,
            last_table: String::new(),
            last_lines: BTreeMap::new(),
            explained: BTreeSet::new(),
        }
    }

    /// Shows this snapshot.
    pub(super) fn show(&mut self, out: &mut Output, snapshot: &Snapshot) -> Result<(), CliError> {
        if self.quiet {
            return Ok(());
        }
        if out.redraws {
            return self.redraw(out, snapshot);
        }
        for service in &snapshot.services {
            let line = format!("{}: {}", service.name, progress(service));
            if self.last_lines.get(&service.name) != Some(&line) {
                out.note(&line)?;
                self.last_lines.insert(service.name.clone(), line);
            }
        }
        Ok(())
    }

    /// Prints the explanation of a failure, once for each cause. The next table comes below it.
    pub(super) fn explain(
        &mut self,
        out: &mut Output,
        cause: String,
        text: &str,
    ) -> Result<(), CliError> {
        if !self.explained.insert(cause) {
            return Ok(());
        }
        (self.lines_drawn, self.last_table) = (0, String::new());
        out.note(&format!("\n{text}\n"))
    }

    /// Prints that all services have converged.
    pub(super) fn finish(&mut self, out: &mut Output, snapshot: &Snapshot) -> Result<(), CliError> {
        if self.quiet {
            return Ok(());
        }
        match snapshot.services.as_slice() {
            [] => Ok(()),
            [one] if one.is_scheduled => out.note(&format!(
                "To see how the runs of the job end: shoal service ps {}",
                one.name
            )),
            // The lines before have said what runs.
            all if all.iter().all(|one| one.is_of_compose) => Ok(()),
            [one] => out.note(&format!("service {} converged", one.name)),
            all => out.note(&format!("all {} services converged", all.len())),
        }
    }

    fn redraw(&mut self, out: &mut Output, snapshot: &Snapshot) -> Result<(), CliError> {
        let mut rows = vec!["SERVICE\tREPLICAS\tSTATE".to_owned()];
        let shown = snapshot.services.iter().take(SERVICES_SHOWN);
        rows.extend(shown.map(|service| {
            format!(
                "{}\t{}/{}\t{}",
                service.name,
                service.running,
                service.wanted,
                state(service)
            )
        }));
        let rest = snapshot.services.len().saturating_sub(SERVICES_SHOWN);
        if rest > 0 {
            rows.push(format!("and {rest} more"));
        }
        let text = align(&rows);
        if text == self.last_table {
            return Ok(());
        }
        // Move up over the old table, then clear to the end of the screen.
        let up = match self.lines_drawn {
            0 => String::new(),
            lines => format!("\x1b[{lines}A\r\x1b[J"),
        };
        // Without line wrapping, each row takes exactly one line, so `up` is right even in a narrow terminal.
        out.raw_note(format!("\x1b[?7l{up}{text}\x1b[?7h"))?;
        self.lines_drawn = rows.len();
        self.last_table = text;
        Ok(())
    }
}

/// What the command waits for.
pub(super) fn awaited(snapshot: &Snapshot) -> String {
    match snapshot.services.iter().find(|one| !one.is_complete()) {
        Some(one) => format!("Waiting for {}: {}", one.name, progress(one)),
        None => "Watching whether it stays up".to_owned(),
    }
}

fn progress(service: &ServiceSnapshot) -> String {
    let mut count = format!("{}/{}", service.running, service.wanted);
    if service.is_updating() {
        // The other tasks still run with the former spec.
        count.push_str(" up to date,");
    }
    match state(service).as_str() {
        "" => count,
        state if service.is_scheduled => state.to_owned(),
        state => format!("{count} {state}"),
    }
}

fn state(service: &ServiceSnapshot) -> String {
    let mut parts = Vec::new();
    if !service.update.is_empty() {
        parts.push(service.update.replace('_', " "));
    }
    for slot in service.waiting.iter().take(SLOTS_SHOWN) {
        parts.push(match slot.reason.as_str() {
            "" => format!("{} {}", slot.name, slot.state),
            reason => format!(
                "{} {}: {}",
                slot.name,
                slot.state,
                cut(reason, REASON_LENGTH)
            ),
        });
    }
    let rest = service.waiting.len().saturating_sub(SLOTS_SHOWN);
    if rest > 0 {
        parts.push(format!("{rest} more"));
    }
    if parts.is_empty() && service.running >= service.wanted {
        parts.push(
            if service.is_scheduled {
                "scheduled"
            } else {
                "running"
            }
            .into(),
        );
    }
    parts.join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;
    use crate::{tests::fake::Shared, wait::EarlierUpdates};

    #[test]
    fn a_terminal_does_not_wrap_the_rows_of_the_table() {
        let notes = Shared::default();
        let mut out = Output::to(Box::new(Shared::default()), Box::new(notes.clone()));
        out.redraws = true;
        let service = json!({"ID": "s1", "Spec": {"Name": "web"}});
        let snapshot = Snapshot::of(
            &["s1".into()],
            &[typed(service)],
            &[],
            &EarlierUpdates::default(),
        );
        Screen::new(false).show(&mut out, &snapshot).unwrap();
        let text = notes.text();
        assert!(text.starts_with("\x1b[?7l"), "{text:?}");
        assert!(text.ends_with("\x1b[?7h"), "{text:?}");
    }

    #[test]
    fn a_service_that_is_rolled_back_does_not_look_as_if_nothing_ran() {
        let notes = Shared::default();
        let mut out = Output::to(Box::new(Shared::default()), Box::new(notes.clone()));
        let update = json!({"State": "rollback_started"});
        let service = json!({"ID": "s1", "UpdateStatus": update,
                             "Spec": {"Name": "web", "Mode": {"Replicated": {"Replicas": 2}}}});
        let stopped = json!({"ServiceID": "s1", "Slot": 2, "Status": {"State": "shutdown"}});
        let earlier = EarlierUpdates::default();
        let snapshot = Snapshot::of(
            &["s1".into()],
            &[typed(service)],
            &[typed(stopped)],
            &earlier,
        );
        Screen::new(false).show(&mut out, &snapshot).unwrap();
        assert_eq!(notes.text(), "web: 0/2 up to date, rollback started\n");
    }
}
