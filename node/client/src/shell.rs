//! A shell in a container on any machine, for the page and for `top`.

use std::time::Duration;

use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::json;
use shoal_scheduler::view::harmless;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    time::timeout,
};

use super::{client::AgentClient, error::CliError, query::Target};

/// Prints its process id, and becomes the best shell that the container has.
const START: &str = "echo $$; command -v bash >/dev/null && exec bash; exec sh";
const START_TIME_MAX: Duration = Duration::from_secs(20);

/// What the shell reads and prints.
pub type Terminal = BufReader<TokioIo<Upgraded>>;

/// A running shell.
#[derive(Clone)]
pub struct Shell {
    container: String,
    exec: String,
    /// Its process id within the container.
    pid: u32,
}

impl Shell {
    /// Starts a shell with a terminal.
    pub async fn open(client: &AgentClient, container: &str) -> Result<(Self, Terminal), CliError> {
        let settings = json!({
            "Cmd": ["sh", "-c", START], "Env": ["TERM=xterm-256color"],
            "Tty": true, "AttachStdin": true, "AttachStdout": true, "AttachStderr": true,
        });
        let exec = create(client, container, &settings).await?;
        let start = Target::new("/exec").segment(&exec).segment("start");
        let mut terminal = BufReader::new(
            client
                .upgrade(start.as_ref(), &json!({"Tty": true}))
                .await?,
        );
        let mut first = String::new();
        // If this fails, the line is no number.
        let _ = timeout(
            START_TIME_MAX,
            (&mut terminal).take(1_000).read_line(&mut first),
        )
        .await;
        let pid = first.trim().parse().map_err(|_| {
            CliError::failed(format!(
                "can't start sh in the container. Its image may have no shell. {}",
                harmless(first.trim())
            ))
        })?;
        Ok((
            Self {
                container: container.to_owned(),
                exec,
                pid,
            },
            terminal,
        ))
    }

    /// Tells the shell the size of its terminal. This fails only if the shell has ended.
    pub async fn resize(&self, client: &AgentClient, (columns, rows): (u16, u16)) {
        let target = Target::new("/exec")
            .segment(&self.exec)
            .segment("resize")
            .with("w", columns)
            .with("h", rows);
        let _ = client.post(target, None).await;
    }

    /// Ends the shell. Docker lets it run on when its client has gone.
    pub async fn hang_up(&self, client: &AgentClient) -> Result<(), CliError> {
        let settings = json!({"Cmd": ["sh", "-c", format!("kill -HUP {}", self.pid)]});
        let start = Target::new("/exec")
            .segment(&create(client, &self.container, &settings).await?)
            .segment("start");
        client
            .post(start, Some(&json!({"Detach": true})))
            .await
            .map(drop)
    }
}

async fn create(
    client: &AgentClient,
    container: &str,
    settings: &serde_json::Value,
) -> Result<String, CliError> {
    let created = client
        .post(
            Target::new("/containers")
                .segment(container)
                .segment("exec"),
            Some(settings),
        )
        .await?;
    created.id()
}
