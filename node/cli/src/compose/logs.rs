//! `shoal compose logs`: the output of several services, each line after the name of its replica.

use std::{collections::BTreeMap, future::pending, time::Duration};

use bytes::{Bytes, BytesMut};
use clap::Args;
use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;
use shoal_api_types::objects::Task;
use shoal_client::{error::CliError, query::Target};
use tokio::{signal::ctrl_c, time::sleep};

use super::{Selection, cluster::Deployed};
use crate::{
    format::moment,
    service::{detail, next_frame},
    session::Session,
};

/// The last lines of a task arrive within this time after its end.
pub(super) const LAST_LINES: Duration = Duration::from_secs(1);
/// The output of a terminal is printed after this many bytes, even without a line break.
const LINE_BYTES_MAX: usize = 16 << 10;

#[derive(Args, Debug, Default)]
pub(super) struct LogsArgs {
    /// Keep printing new lines
    #[arg(short, long)]
    follow: bool,
    /// Number of lines from the end of each task's log [default: all]
    #[arg(short = 'n', long)]
    tail: Option<String>,
    /// Only show lines since this time: 2026-11-22T10:00:00Z, or 42m for 42 minutes ago
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only show lines before this time
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Only show the lines of this replica
    #[arg(long)]
    index: Option<u64>,
    /// Show the time of each line
    #[arg(short, long)]
    timestamps: bool,
    /// Only show the lines, without the names of services
    #[arg(long)]
    no_log_prefix: bool,
    /// Don't use colours (the default)
    #[arg(long)]
    no_color: bool,
    #[command(flatten)]
    only: Selection,
}

pub(super) async fn run(
    session: &mut Session,
    project: &str,
    args: &LogsArgs,
) -> Result<(), CliError> {
    let services = Deployed::named(session, project, &args.only.services).await?;
    show(session, &Vec::from_iter(&services), args).await
}

impl LogsArgs {
    pub(super) fn following(since: jiff::Timestamp, timestamps: bool, no_log_prefix: bool) -> Self {
        Self {
            follow: true,
            since: Some(since.to_string()),
            timestamps,
            no_log_prefix,
            ..Self::default()
        }
    }
}

/// Follows the logs until `end` returns, or until ^C.
pub(super) async fn until<T>(
    session: &mut Session,
    services: &[&Deployed],
    args: &LogsArgs,
    end: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    let ending = async {
        let result = end.await;
        sleep(LAST_LINES).await;
        result
    };
    let showing = async {
        show(session, services, args).await?;
        pending().await
    };
    tokio::select! {
        _ = ctrl_c() => Err(CliError::Interrupted(String::new())),
        result = ending => result,
        result = showing => result,
    }
}

async fn show(
    session: &mut Session,
    services: &[&Deployed],
    args: &LogsArgs,
) -> Result<(), CliError> {
    let time = |text: &Option<String>| {
        text.as_ref()
            .map(|text| moment::since_1970(text, (session.now)()))
            .transpose()
            .map_err(CliError::Usage)
    };
    let (since, until) = (time(&args.since)?, time(&args.until)?);
    let (mut bodies, mut printers) = (Vec::new(), Vec::new());
    let width = services
        .iter()
        .map(|one| one.name.len() + 3)
        .max()
        .unwrap_or(0);
    for service in services.iter().filter(|one| {
        one.spec
            .task_template
            .log_driver
            .as_ref()
            .is_none_or(|log| log.name != "none")
    }) {
        let target = Target::new("/services")
            .segment(service.id())
            .then("/logs")
            .with("stdout", 1)
            .with("stderr", 1)
            .with("details", !service.spec.container().tty)
            .with("follow", args.follow)
            .with("timestamps", args.timestamps)
            .maybe("since", since.as_ref())
            .maybe("until", until.as_ref())
            .maybe("tail", args.tail.as_ref());
        let (index, body) = (printers.len(), session.client.stream(&target).await?);
        bodies.push(body.into_data_stream().map(move |data| (index, data)));
        printers.push(Printer {
            service,
            args,
            width,
            buffer: BytesMut::new(),
            slots: BTreeMap::new(),
        });
    }
    let mut all = stream::select_all(bodies);
    while let Some((index, data)) = all.next().await {
        let data =
            data.map_err(|error| CliError::failed(format!("the log ended early: {error}")))?;
        printers[index].add(session, &data).await?;
    }
    for printer in printers
        .iter()
        .filter(|one| one.service.spec.container().tty && !one.buffer.is_empty())
    {
        printer.print(session, 1, &printer.buffer)?;
    }
    Ok(())
}

/// Prints the log of one service.
struct Printer<'a> {
    service: &'a Deployed,
    args: &'a LogsArgs,
    width: usize,
    buffer: BytesMut,
    /// The slots of tasks, by their ids.
    slots: BTreeMap<String, u64>,
}

impl Printer<'_> {
    async fn add(&mut self, session: &mut Session, data: &Bytes) -> Result<(), CliError> {
        self.buffer.extend_from_slice(data);
        if self.service.spec.container().tty {
            while let Some(end) = self
                .buffer
                .iter()
                .enumerate()
                .position(|(at, byte)| *byte == b'\n' || at == LINE_BYTES_MAX)
            {
                let line = self.buffer.split_to(end + 1);
                self.print(session, 1, &line)?;
            }
            return session.out.flush();
        }
        while let Some((stream, line)) = next_frame(&mut self.buffer)? {
            let details_at = usize::from(self.args.timestamps);
            let mut parts = Vec::from_iter(line.splitn(details_at + 2, |byte| *byte == b' '));
            if stream > 2 || parts.len() <= details_at {
                session.out.note(&format!(
                    "warning: {}",
                    String::from_utf8_lossy(&line).trim()
                ))?;
                continue;
            }
            let task = detail(
                &String::from_utf8_lossy(parts.remove(details_at)),
                "com.docker.swarm.task.id",
            )
            .unwrap_or_default();
            if !self.slots.contains_key(&task) {
                let found: Option<Task> = session
                    .client
                    .find(Target::new("/tasks").segment(&task))
                    .await?;
                self.slots.insert(
                    task.clone(),
                    found.unwrap_or_default().slot.unwrap_or(0).max(1),
                );
            }
            self.print(session, self.slots[&task], &parts.join(&b' '))?;
        }
        session.out.flush()
    }

    fn print(&self, session: &mut Session, slot: u64, line: &[u8]) -> Result<(), CliError> {
        if self.args.index.is_some_and(|index| index != slot) {
            return Ok(());
        }
        if !self.args.no_log_prefix {
            session.out.data(format!(
                "{:<1$} | ",
                format!("{}-{slot}", self.service.name),
                self.width
            ))?;
        }
        session.out.data(line.strip_suffix(b"\n").unwrap_or(line))?;
        session.out.data("\n")
    }
}
