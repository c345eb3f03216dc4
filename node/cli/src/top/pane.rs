//! Shows the output of another command, such as `shoal why`, within `top`.

use std::collections::VecDeque;

use shoal_client::own_command;
use shoal_options::socket_address::SocketAddress;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader},
    process::Child,
    sync::mpsc,
};

use crate::format::words::harmless;

const LINES_MAX: usize = 2_000;
/// A longer line is split, at this many bytes.
const LINE_MAX: u64 = 2_000;

/// A command and its last lines. The command ends when this is dropped.
pub(super) struct Pane {
    pub(super) title: String,
    pub(super) lines: VecDeque<String>,
    /// How many rows the user has scrolled up from the end.
    pub(super) scroll_offset: std::cell::Cell<usize>,
    coming: mpsc::Receiver<String>,
    _child: Child,
}

impl Pane {
    pub(super) fn run(
        agent: &SocketAddress,
        title: String,
        arguments: &[String],
    ) -> std::io::Result<Self> {
        let (mut child, (lines, coming)) = (
            own_command::command(agent, arguments).spawn()?,
            mpsc::channel(LINES_MAX),
        );
        tokio::spawn(read(child.stdout.take(), lines.clone()));
        tokio::spawn(read(child.stderr.take(), lines));
        Ok(Self {
            title,
            lines: VecDeque::new(),
            scroll_offset: 0.into(),
            coming,
            _child: child,
        })
    }

    /// Takes the lines that have arrived. Returns whether there were any.
    pub(super) fn read_more(&mut self) -> bool {
        let count = self.coming.len();
        self.lines
            .extend((0..count).filter_map(|_| self.coming.try_recv().ok()));
        self.lines
            .drain(..self.lines.len().saturating_sub(LINES_MAX));
        count > 0
    }
}

async fn read(output: Option<impl AsyncRead + Unpin>, lines: mpsc::Sender<String>) -> Option<()> {
    let mut output = BufReader::new(output?);
    loop {
        let mut line = Vec::new();
        (&mut output)
            .take(LINE_MAX)
            .read_until(b'\n', &mut line)
            .await
            .ok()
            .filter(|length| *length > 0)?;
        lines
            .send(harmless(
                anstream::adapter::strip_str(&String::from_utf8_lossy(&line))
                    .to_string()
                    .trim_end(),
            ))
            .await
            .ok()?;
    }
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn colours_are_removed() {
        let (lines, mut coming) = super::mpsc::channel(1);
        super::read(
            Some("\x1b[1;32mINFO\x1b[0m [32m ré\x1b]0;title\x07\n".as_bytes()),
            lines,
        )
        .await;
        assert_eq!(coming.recv().await.unwrap(), "INFO [32m ré");
    }
}
