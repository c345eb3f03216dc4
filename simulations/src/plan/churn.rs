//! `[churn]` of a plan: a trace of machines that go off and on, such as one recorded on real machines.

use std::time::Duration;

use serde::Deserialize;

use super::units::Time;

/// The maximum number of lines in a trace.
pub(super) const LINES_MAX: usize = 1_000_000;

/// `[churn]`: a trace of machines that go off and on.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChurnPlan {
    /// The file with the trace, relative to the plan's folder. `shoal-sim` copies its text into `trace`.
    pub file: Option<String>,
    /// Lines of the form `SECONDS, MACHINE, down` or `SECONDS, MACHINE, up`. Machines count from 1.
    /// Times count from the end of the warm-up and ascend. Empty lines and lines that begin with `#` are skipped.
    #[serde(default)]
    pub trace: Trace,
}

/// A machine that is switched off or on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PowerChange {
    /// The time since the end of the warm-up.
    pub at: Duration,
    /// The number of the machine, from 0.
    pub machine: usize,
    /// Whether the machine is switched on.
    pub is_up: bool,
}

/// The lines of a trace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace(pub Vec<PowerChange>);

impl std::str::FromStr for Trace {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut changes: Vec<PowerChange> = Vec::new();
        for (number, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if changes.len() >= LINES_MAX {
                return Err(format!("the trace has more than {LINES_MAX} lines"));
            }
            let wrong = |what: &str| format!("line {} of the trace ({line:?}): {what}", number + 1);
            let change = parse_line(line).map_err(|what| wrong(&what))?;
            if changes.last().is_some_and(|last| last.at > change.at) {
                return Err(wrong("its time is before that of the line above"));
            }
            changes.push(change);
        }
        Ok(Self(changes))
    }
}

fn parse_line(line: &str) -> Result<PowerChange, String> {
    let fields: Vec<&str> = line.split(',').map(str::trim).collect();
    let [seconds, machine, what] = fields[..] else {
        return Err("it must have the form SECONDS, MACHINE, up or down".to_owned());
    };
    let Time(at) = format!("{seconds} s").parse()?;
    let machine: usize = machine
        .parse()
        .map_err(|_| format!("{machine:?} is not the number of a machine"))?;
    let machine = machine
        .checked_sub(1)
        .ok_or("the numbers of machines begin with 1")?;
    let is_up = match what {
        "up" => true,
        "down" => false,
        other => return Err(format!("{other:?} is neither up nor down")),
    };
    Ok(PowerChange { at, machine, is_up })
}

impl<'de> Deserialize<'de> for Trace {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl ChurnPlan {
    /// Checks that the trace fits this number of machines.
    ///
    /// # Errors
    /// If the trace names a machine that does not exist.
    pub(super) fn check(&self, machines: usize) -> Result<(), String> {
        let strange = self
            .trace
            .0
            .iter()
            .find(|change| change.machine >= machines);
        match strange {
            Some(change) => Err(format!(
                "churn: the trace names machine {}, but there are only {machines} machines",
                change.machine + 1
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_is_read_and_errors_name_the_line_and_the_reason() {
        let trace: Trace = "# t, machine, what\n1.5, 2, down\n\n30, 2, up\n"
            .parse()
            .unwrap();
        let back = PowerChange {
            at: Duration::from_secs(30),
            machine: 1,
            is_up: true,
        };
        assert_eq!(trace.0.len(), 2);
        assert_eq!(trace.0[1], back);
        let wrong = |text: &str| text.parse::<Trace>().unwrap_err();
        assert!(wrong("1, 2, down\n0.5, 2, up").contains("line 2"));
        assert!(wrong("1, 0, down").contains("begin with 1"));
        assert!(wrong("1, 2, sideways").contains("neither up nor down"));
        assert!(wrong("1; 2; down").contains("SECONDS"));
        assert!(wrong("x, 2, down").contains("line 1"));
    }
}
