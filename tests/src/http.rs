//! A minimal client of the API. It makes a new connection for each request.

use std::{
    io::{Read, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::Value;

/// An agent that takes longer to answer has a bug.
const PATIENCE: Duration = Duration::from_secs(20);

/// The API of an agent. Other threads can use it while the test kills and starts the agent.
#[derive(Clone, Debug)]
pub struct Api(pub(crate) PathBuf);

impl Api {
    /// Sends any request. Returns the status and the body.
    ///
    /// # Errors
    /// Why there is no answer.
    pub fn request(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), String> {
        ask(&self.0, method, path, body)
    }
}

/// Sends a request. Returns the status and the JSON body, which is null if the body is empty.
pub(crate) fn ask(
    socket: &Path,
    method: &str,
    path: &str,
    body: Option<&Value>,
) -> Result<(u16, Value), String> {
    let body = body.map(Value::to_string).unwrap_or_default();
    let (status, text) = ask_text(socket, method, path, &body)?;
    let body = match text.is_empty() {
        true => Value::Null,
        false => serde_json::from_str(&text)
            // An engine sends a long answer in chunks. Every other line is then the length of one.
            .or_else(|_| {
                serde_json::from_str(&String::from_iter(text.split("\r\n").skip(1).step_by(2)))
            })
            .map_err(|error| format!("{error}: {text}"))?,
    };
    Ok((status, body))
}

/// Sends a request with any body. Returns the status and the body as text.
pub(crate) fn ask_text(
    socket: &Path,
    method: &str,
    path: &str,
    body: &str,
) -> Result<(u16, String), String> {
    let text = exchange(socket, method, path, body).map_err(|error| error.to_string())?;
    let (head, rest) = text
        .split_once("\r\n\r\n")
        .ok_or_else(|| format!("no complete answer, only {text:?}"))?;
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|code| code.parse().ok())
        .ok_or_else(|| format!("no status in {head:?}"))?;
    Ok((status, rest.to_owned()))
}

fn exchange(socket: &Path, method: &str, path: &str, body: &str) -> std::io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    let length = body.len();
    // A server that refuses a request may close the connection before it has read the whole body. Then its
    // answer counts, not the error.
    let written = write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: shoal\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer);
    if answer.is_empty() {
        written?;
        read?;
    }
    Ok(String::from_utf8_lossy(&answer).into_owned())
}
