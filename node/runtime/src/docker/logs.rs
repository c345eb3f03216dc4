//! Reads the logs of containers from their engine.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bollard::{
    Docker,
    container::LogOutput,
    query_parameters::{InspectContainerOptions, LogsOptions, LogsOptionsBuilder},
};
use futures_util::StreamExt;
use jiff::Timestamp;
use shoal_scheduler::task::TaskId;
use tokio::{sync::mpsc, time::sleep};

use super::{engine::Engine, error::EngineError, terminal_lines::by_line, watchers::Shared};
use crate::{LogLine, LogLines, LogOptions, LogStream, NoLog, log_position::LogPosition};

/// How many lines are read ahead for a slow client.
const LINES_AHEAD: usize = 64;
/// The maximum number of last lines that are collected in memory.
const TAIL_MAX: u64 = 1_000;
/// Pause before a followed log is read again.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum size of a part of a line, in bytes. Engines split lines at the same size.
const PIECE_MAX: usize = 16 * 1024;

impl Shared {
    /// The container with a task's log, and options that leave out the lines of the container's other tasks. The oldest task
    /// that is still known has all earlier lines.
    pub(super) fn log_of(
        &self,
        task: TaskId,
        mut options: LogOptions,
    ) -> Option<(String, LogOptions)> {
        let tasks = self.tasks();
        let own = tasks.get(&task)?;
        let is_known = |at: &Duration| {
            tasks
                .values()
                .any(|other| other.passed_on.as_ref().is_some_and(|(_, end)| end == at))
        };
        options.since = options.since.max(own.inherited_at.filter(is_known));
        let Some((container, end)) = own.passed_on.clone() else {
            return Some((own.container.clone()?, options));
        };
        (options.follow, options.until) = (
            false,
            Some(options.until.map_or(end, |until| until.min(end))),
        );
        Some((container, options))
    }
}

/// Reads the log of a container. With `follow`, reading continues after a restart of the engine if the container still
/// exists.
pub(super) fn stream(engine: &Arc<Engine>, container: String, options: LogOptions) -> LogLines {
    let (sender, receiver) = mpsc::channel(LINES_AHEAD);
    let reader = Reader {
        engine: engine.clone(),
        container,
        options,
        place: LogPosition::default(),
        lines: sender.clone(),
    };
    tokio::spawn(async move {
        tokio::select! {
            () = reader.read() => {}
            () = sender.closed() => {}
        }
    });
    LogLines::new(receiver)
}

struct Reader {
    engine: Arc<Engine>,
    container: String,
    options: LogOptions,
    place: LogPosition,
    lines: mpsc::Sender<Result<LogLine, NoLog>>,
}

/// Why reading stopped.
enum End {
    /// The engine reported the end of the log.
    LogEnded,
    /// The client is gone.
    NoReader,
    /// The engine returned an error.
    EngineError(EngineError),
}

impl Reader {
    async fn read(mut self) {
        loop {
            let docker = match self.engine.now() {
                Some(docker) => docker,
                None if self.options.follow => self.engine.up().await,
                None => return self.fail("the container engine is not available").await,
            };
            match self.read_once(&docker).await {
                End::NoReader => return,
                End::LogEnded if !self.options.follow || self.has_ended(&docker).await => return,
                // The container was removed, and its log with it.
                End::EngineError(EngineError::NotFound(_)) => return,
                End::LogEnded => {}
                End::EngineError(EngineError::Unreachable) if self.options.follow => {}
                End::EngineError(trouble) => return self.fail(trouble.message()).await,
            }
            sleep(PAUSE).await;
        }
    }

    async fn fail(&self, words: &str) {
        let what = format!(
            "the log of container {:.12} can't be read: {words}",
            self.container
        );
        // If the client is gone, nobody needs the reason.
        let _ = self.lines.send(Err(NoLog(what))).await;
    }

    async fn read_once(&mut self, docker: &Docker) -> End {
        let mut options = self.options;
        if let Some(since) = self.place.since() {
            (options.since, options.tail) = (Some(since), None);
        }
        // The engine would count the lines after `until`, too.
        let has_end = options.until.is_some() && !options.follow;
        let tail = options.tail.take_if(|tail| has_end && *tail <= TAIL_MAX);
        let mut last = VecDeque::new();
        let mut known = self.place.known();
        let asked = Some(engine_options(&options));
        let mut output = std::pin::pin!(by_line(docker.logs(&self.container, asked)));
        while let Some(piece) = output.next().await {
            let piece = match piece {
                Ok(piece) => piece,
                Err(error) => return End::EngineError(EngineError::of(&error)),
            };
            let Some(line) = line(piece) else { continue };
            for piece in split(line) {
                if !options.wants(&piece) || known.take(piece.at) {
                    continue;
                }
                self.place.record(piece.at);
                if let Some(tail) = tail {
                    last.push_back(piece);
                    if last.len() as u64 > tail {
                        last.pop_front();
                    }
                } else if self.lines.send(Ok(piece)).await.is_err() {
                    return End::NoReader;
                }
            }
        }
        for piece in last {
            if self.lines.send(Ok(piece)).await.is_err() {
                return End::NoReader;
            }
        }
        End::LogEnded
    }

    /// Whether the container has ended or is gone. The end of the log does not prove that: an engine that shuts down
    /// ends all logs.
    async fn has_ended(&self, docker: &Docker) -> bool {
        let options = None::<InspectContainerOptions>;
        match docker.inspect_container(&self.container, options).await {
            Ok(found) => found.state.and_then(|state| state.running) != Some(true),
            Err(error) => !matches!(EngineError::of(&error), EngineError::Unreachable),
        }
    }
}

/// Converts the options for the engine. The engine takes only whole seconds, so the caller must filter the lines again.
fn engine_options(options: &LogOptions) -> LogsOptions {
    let seconds = |at: Duration| i32::try_from(at.as_secs()).unwrap_or(i32::MAX);
    let builder = LogsOptionsBuilder::default()
        .follow(options.follow)
        .stdout(options.stdout)
        .stderr(options.stderr)
        .timestamps(true)
        .since(options.since.map_or(0, seconds));
    // Add one second, because some lines of the last second may be wanted.
    let builder = match options.until {
        Some(until) => builder.until(seconds(until).saturating_add(1)),
        None => builder,
    };
    match options.tail {
        Some(tail) => builder.tail(&tail.to_string()).build(),
        None => builder.build(),
    }
}

/// Parses a line, which begins with the engine's timestamp.
fn line(piece: LogOutput) -> Option<LogLine> {
    let (stream, message) = match piece {
        LogOutput::StdErr { message } => (LogStream::Stderr, message),
        LogOutput::StdOut { message } | LogOutput::Console { message } => {
            (LogStream::Stdout, message)
        }
        LogOutput::StdIn { .. } => return None,
    };
    let end = message.iter().position(|byte| *byte == b' ')?;
    let stamp = std::str::from_utf8(&message[..end]).ok()?;
    let at = stamp.parse::<Timestamp>().ok()?.as_duration();
    let text = &message[end + 1..];
    let (text, is_partial) = match text.strip_suffix(b"\n") {
        Some(text) => (text.strip_suffix(b"\r").unwrap_or(text), false),
        None => (text, true),
    };
    Some(LogLine {
        at: Duration::try_from(at).unwrap_or_default(),
        stream,
        line: text.to_vec(),
        is_partial,
    })
}

/// Splits a line into parts of at most `PIECE_MAX` bytes.
fn split(line: LogLine) -> Vec<LogLine> {
    if line.line.len() <= PIECE_MAX {
        return vec![line];
    }
    let mut pieces: Vec<LogLine> = line
        .line
        .chunks(PIECE_MAX)
        .map(|piece| LogLine {
            line: piece.to_vec(),
            is_partial: true,
            ..line
        })
        .collect();
    if let Some(last) = pieces.last_mut() {
        last.is_partial = line.is_partial;
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    fn out(message: &[u8]) -> Option<LogLine> {
        line(LogOutput::StdOut {
            message: message.to_vec().into(),
        })
    }

    #[test]
    fn a_line_has_its_time_and_says_whether_it_continues() {
        let line = out(b"1970-01-01T00:00:01.5Z hello world\n").unwrap();
        assert_eq!(line.at, Duration::from_millis(1_500));
        assert_eq!(
            (line.line.as_slice(), line.is_partial),
            (&b"hello world"[..], false)
        );
        assert!(out(b"1970-01-01T00:00:01.5Z part").unwrap().is_partial);
        let empty = out(b"1970-01-01T00:00:01Z \n").unwrap();
        assert!(empty.line.is_empty());
        assert_eq!(out(b"no stamp\n"), None);
        assert_eq!(out(b"\xff\xfe"), None);
        let tty = out(b"1970-01-01T00:00:01Z hi\r\n").unwrap();
        assert_eq!(tty.line, b"hi");
    }

    #[test]
    fn long_lines_are_split() {
        let mut long = b"1970-01-01T00:00:01Z ".to_vec();
        long.extend(vec![b'x'; PIECE_MAX * 2 + 1]);
        long.push(b'\n');
        let pieces = split(out(&long).unwrap());
        let kinds: Vec<_> = pieces
            .iter()
            .map(|one| (one.line.len(), one.is_partial))
            .collect();
        assert_eq!(kinds, [(PIECE_MAX, true), (PIECE_MAX, true), (1, false)]);
    }
}
