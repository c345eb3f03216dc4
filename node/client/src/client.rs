//! The client of an agent's API: HTTP/1.1 on a unix socket, with one connection per request.
//!
//! It uses paths without an API version. Every answer has a deadline and a size limit, except logs and events, which
//! may never end. The client never retries: the agent may have carried out a write although its answer was lost.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Full};
use hyper::{
    Method, Request, Response, StatusCode, body::Incoming, client::conn::http1,
    http::request::Builder, upgrade::Upgraded,
};
use hyper_util::rt::TokioIo;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use shoal_api_types::{
    error_code,
    error_code::ErrorCode,
    objects::{Created, Warnings},
};
use shoal_options::{size, socket_address::SocketAddress};
use tokio::{net::UnixStream, time::timeout};

use super::{error::CliError, unreachable};

/// Longest time until the agent accepts a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest time until a whole answer has arrived, unless a command waits longer. The agent may wait several seconds for
/// other nodes to store a write.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// The largest answer that is read, in bytes. An answer with 1,000 nodes and 30,000 tasks fits.
const ANSWER_BYTES_MAX: usize = 256 << 20;
/// The largest error body that is read, in bytes.
const ERROR_BYTES_MAX: usize = 64 << 10;

/// A client of one agent.
pub struct AgentClient {
    address: SocketAddress,
    answer_timeout: Duration,
}

/// An answer with an error status.
pub struct ErrorAnswer {
    /// HTTP status.
    pub status: u16,
    /// The code of the error, if it has one.
    pub code: Option<ErrorCode>,
    /// The agent's error message, for people.
    pub message: String,
}

/// An answer with a success status (2xx).
struct Answer {
    body: Bytes,
    /// The values of `Shoal-Warning` headers: answers to some writes have no body for warnings.
    warnings: Vec<String>,
}

/// The answer to a write that succeeded.
#[derive(Debug)]
pub struct Written {
    /// The body; null if it is empty.
    pub body: Value,
    /// Warnings for the user, for example that fewer nodes than requested have stored the write.
    pub warnings: Vec<String>,
}

impl Written {
    /// The body as one of the API's objects.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, CliError> {
        T::deserialize(&self.body).map_err(|error| {
            CliError::failed(format!(
                "the agent's answer can't be read ({error}): it may have another version"
            ))
        })
    }

    /// The id of what was created.
    pub fn id(&self) -> Result<String, CliError> {
        Ok(self.read::<Created>()?.id)
    }
}

/// What stands before the words of an agent in an error.
pub const REFUSAL_PREFIX: &str = "Error response from shoal: ";

impl From<ErrorAnswer> for CliError {
    fn from(refusal: ErrorAnswer) -> Self {
        // The agent's text is Docker's and names Docker's commands.
        if refusal.code == Some(ErrorCode::InNoCluster) {
            return Self::failed(
                "this machine is not in a cluster. To join one: `shoal join TOKEN`. To create one: \
                 docker --host unix:///run/shoal/shoal.sock swarm init",
            );
        }
        Self::Failed(format!("{REFUSAL_PREFIX}{}", refusal.message))
    }
}

impl AgentClient {
    /// A client of the agent at this socket. It connects anew for each request.
    pub fn new(address: SocketAddress) -> Self {
        Self {
            address,
            answer_timeout: ANSWER_TIMEOUT,
        }
    }

    /// A client of the same agent that waits longer for answers.
    pub fn patient(&self, answer_timeout: Duration) -> Self {
        Self {
            address: self.address.clone(),
            answer_timeout,
        }
    }

    /// The agent's socket.
    pub fn address(&self) -> &SocketAddress {
        &self.address
    }

    /// Requests an object or a list.
    pub async fn get<T: DeserializeOwned>(&self, path: impl AsRef<str>) -> Result<T, CliError> {
        let path = path.as_ref();
        let body = self.get_bytes(path).await?;
        self.decode(path, &body)
    }

    /// Requests an object. Returns `None` if the agent answers 404.
    pub async fn find<T: DeserializeOwned>(
        &self,
        path: impl AsRef<str>,
    ) -> Result<Option<T>, CliError> {
        let path = path.as_ref();
        match self.ask(Method::GET, path, None, None).await? {
            Ok(answer) => self.decode(path, &answer.body).map(Some),
            Err(refusal) if refusal.status == 404 => Ok(None),
            Err(refusal) => Err(refusal.into()),
        }
    }

    /// Requests a body without parsing it.
    pub async fn get_bytes(&self, path: impl AsRef<str>) -> Result<Bytes, CliError> {
        let answer = self.ask(Method::GET, path.as_ref(), None, None);
        Ok(answer.await??.body)
    }

    /// Sends a POST request.
    pub async fn post(
        &self,
        path: impl AsRef<str>,
        body: Option<&Value>,
    ) -> Result<Written, CliError> {
        Ok(self.try_post(path, body).await??)
    }

    /// Sends a POST request. If the agent refuses it, returns the agent's answer, so that the caller can handle some
    /// errors itself.
    pub async fn try_post(
        &self,
        path: impl AsRef<str>,
        body: Option<&Value>,
    ) -> Result<Result<Written, ErrorAnswer>, CliError> {
        self.write(Method::POST, path.as_ref(), body, None).await
    }

    /// Sends a POST request with the credentials for a registry. They are the value of the header `X-Registry-Auth`.
    pub async fn post_with(
        &self,
        path: impl AsRef<str>,
        body: &Value,
        credentials: Option<String>,
    ) -> Result<Written, CliError> {
        let written = self.write(Method::POST, path.as_ref(), Some(body), credentials);
        Ok(written.await??)
    }

    /// Sends a DELETE request.
    pub async fn delete(&self, path: impl AsRef<str>) -> Result<Written, CliError> {
        Ok(self.try_delete(path).await??)
    }

    /// Sends a DELETE request. If the agent refuses it, returns the agent's answer, like [`AgentClient::try_post`].
    pub async fn try_delete(
        &self,
        path: impl AsRef<str>,
    ) -> Result<Result<Written, ErrorAnswer>, CliError> {
        self.write(Method::DELETE, path.as_ref(), None, None).await
    }

    /// Sends any request whose answer may have warnings.
    pub async fn write(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        credentials: Option<String>,
    ) -> Result<Result<Written, ErrorAnswer>, CliError> {
        let answer = match self.ask(method, path, body, credentials).await? {
            Ok(answer) => answer,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let body: Value = match answer.body.is_empty() {
            true => Value::Null,
            false => self.decode(path, &answer.body)?,
        };
        let mut warnings = answer.warnings;
        for warning in Warnings::deserialize(&body).unwrap_or_default().warnings {
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        Ok(Ok(Written { body, warnings }))
    }

    /// Requests a body that may never end. Only the wait for the headers has a deadline.
    pub async fn stream(&self, path: impl AsRef<str>) -> Result<Incoming, CliError> {
        self.stream_of(Method::GET, path.as_ref(), None).await
    }

    /// Like [`Self::stream`], for any request.
    pub async fn stream_of(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Incoming, CliError> {
        let answer = self.within(self.send(method, path, body, None)).await?;
        if answer.status().is_success() {
            return Ok(answer.into_body());
        }
        Err(self.refusal(answer).await?.into())
    }

    /// Sends a GET request, and returns the answer as it is, whatever its status.
    pub async fn pass_on(&self, path: &str) -> Result<Response<Incoming>, CliError> {
        self.within(self.send(Method::GET, path, None, None)).await
    }

    /// Sends a POST request whose connection becomes a raw stream.
    pub async fn upgrade(&self, path: &str, body: &Value) -> Result<TokioIo<Upgraded>, CliError> {
        let request = request(Method::POST, path, true)
            .header("Connection", "Upgrade")
            .header("Upgrade", "tcp");
        let answer = self
            .within(self.exchange(request, path, Some(body)))
            .await?;
        if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(self.refusal(answer).await?.into());
        }
        hyper::upgrade::on(answer)
            .await
            .map(TokioIo::new)
            .map_err(|error| self.failed_exchange(&error))
    }

    async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        credentials: Option<String>,
    ) -> Result<Result<Answer, ErrorAnswer>, CliError> {
        self.within(async {
            let answer = self.send(method, path, body, credentials).await?;
            if !answer.status().is_success() {
                return Ok(Err(self.refusal(answer).await?));
            }
            let warnings = answer.headers().get_all("Shoal-Warning").iter();
            let warnings = warnings.map(|text| String::from_utf8_lossy(text.as_bytes()).into());
            let warnings = warnings.collect();
            let body = self.read(answer.into_body(), ANSWER_BYTES_MAX).await?;
            Ok(Ok(Answer { body, warnings }))
        })
        .await
    }

    async fn within<T>(
        &self,
        work: impl Future<Output = Result<T, CliError>>,
    ) -> Result<T, CliError> {
        timeout(self.answer_timeout, work).await.unwrap_or_else(|_| {
            Err(CliError::failed(format!(
                "the agent at {} did not answer within {} s; it may be overloaded or stuck: see \
                 its log",
                self.address,
                self.answer_timeout.as_secs()
            )))
        })
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        credentials: Option<String>,
    ) -> Result<Response<Incoming>, CliError> {
        let mut request = request(method, path, body.is_some());
        if let Some(credentials) = credentials {
            request = request.header("X-Registry-Auth", credentials);
        }
        self.exchange(request, path, body).await
    }

    async fn exchange(
        &self,
        request: Builder,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Incoming>, CliError> {
        let stream = self.connect().await?;
        let (mut sender, connection) = http1::handshake::<_, Full<Bytes>>(TokioIo::new(stream))
            .await
            .map_err(|error| self.failed_exchange(&error))?;
        // This task ends when the sender and the body are dropped.
        tokio::spawn(connection.with_upgrades());
        let bytes = body.map(Value::to_string).unwrap_or_default();
        let request = request.body(Full::from(bytes)).map_err(|error| {
            CliError::usage(format!("can't send a request for {path:?}: {error}"))
        })?;
        sender
            .send_request(request)
            .await
            .map_err(|error| self.failed_exchange(&error))
    }

    async fn connect(&self) -> Result<UnixStream, CliError> {
        match timeout(CONNECT_TIMEOUT, UnixStream::connect(self.address.path())).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => Err(unreachable::error(&self.address, &error)),
            Err(_) => Err(CliError::failed(format!(
                "the agent at {} accepts no connections: it may be stuck; restart it",
                self.address
            ))),
        }
    }

    /// The error if the other program does not speak HTTP, or the connection was lost.
    fn failed_exchange(&self, error: &hyper::Error) -> CliError {
        let address = &self.address;
        if error.is_parse() {
            return CliError::failed(format!(
                "the program that listens at {address} does not speak HTTP, so it is no Shoal agent. Choose \
                 another socket with --host or SHOAL_HOST"
            ));
        }
        CliError::failed(format!(
            "the connection to {address} was lost before the answer came ({error}); the agent may \
             have stopped: see its log, then check whether the command was carried out"
        ))
    }

    async fn read(&self, mut body: Incoming, bytes_max: usize) -> Result<Bytes, CliError> {
        let mut all = BytesMut::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| self.failed_exchange(&error))?;
            let Ok(data) = frame.into_data() else {
                continue;
            };
            if all.len() + data.len() > bytes_max {
                return Err(CliError::failed(format!(
                    "the answer from {} is larger than {}; reduce it with --filter",
                    self.address,
                    size::show(bytes_max as u64)
                )));
            }
            all.extend_from_slice(&data);
        }
        Ok(all.freeze())
    }

    async fn refusal(&self, answer: Response<Incoming>) -> Result<ErrorAnswer, CliError> {
        let status = answer.status();
        let code = answer.headers().get(error_code::HEADER);
        let code = code.and_then(|code| ErrorCode::named(code.to_str().ok()?));
        let body = self.read(answer.into_body(), ERROR_BYTES_MAX).await?;
        let message = serde_json::from_slice::<Value>(&body)
            .ok()
            .and_then(|value| Some(value.get("message")?.as_str()?.to_owned()))
            .unwrap_or_else(|| String::from_utf8_lossy(&body).trim().to_owned());
        Ok(ErrorAnswer {
            status: status.as_u16(),
            code,
            message: if message.is_empty() {
                status.to_string()
            } else {
                message
            },
        })
    }

    fn decode<T: DeserializeOwned>(&self, path: &str, body: &[u8]) -> Result<T, CliError> {
        serde_json::from_slice(body).map_err(|error| {
            CliError::failed(format!(
                "unexpected answer from {} to {path} ({error}): the program there is no Shoal \
                 agent, or has another version",
                self.address
            ))
        })
    }
}

fn request(method: Method, path: &str, has_body: bool) -> Builder {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("Host", "shoal")
        .header("User-Agent", concat!("shoal/", env!("CARGO_PKG_VERSION")));
    match has_body {
        true => request.header("Content-Type", "application/json"),
        false => request,
    }
}
