//! A fake agent with fixed answers, and a function that runs the command line against it.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, HeaderValue, Method, StatusCode, Uri},
};
use serde_json::Value;
use shoal_api_types::error_code;
use tokio::sync::oneshot;

use crate::{Parts, Surroundings, output::Output, start};

/// A fixed answer: method, path (with its query if the query matters), status and body.
pub(crate) type Route = (&'static str, &'static str, u16, Vec<u8>);

/// A request that the fake agent received: its line and its body.
pub(super) type Seen = (String, String);

struct Answers {
    routes: Vec<Route>,
    seen: Mutex<Vec<Seen>>,
}

/// The fake agent. It stops when it is dropped. Its answers for paths that end with `/warned` have a warning header.
/// The field `code` of a body is also sent as the header for codes of errors.
pub(crate) struct Fake {
    folder: tempfile::TempDir,
    answers: Arc<Answers>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

/// The result of a command.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) code: ExitCode,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl Fake {
    /// Starts a fake agent. Its socket exists when this function returns.
    pub(crate) fn start(routes: Vec<Route>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let answers = Arc::new(Answers {
            routes,
            seen: Mutex::default(),
        });
        let listener = std::os::unix::net::UnixListener::bind(folder.path().join("s")).unwrap();
        listener.set_nonblocking(true).unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let app = Router::new().fallback(answer).with_state(answers.clone());
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async move {
                let listener = tokio::net::UnixListener::from_std(listener).unwrap();
                tokio::select! {
                    result = async { axum::serve(listener, app).await } => result.unwrap(),
                    _ = stopped => {}
                }
            });
        });
        Self {
            folder,
            answers,
            stop: Some(stop),
            thread: Some(thread),
        }
    }

    /// The address of the fake agent's socket.
    pub(crate) fn host(&self) -> String {
        format!("unix://{}", self.folder.path().join("s").display())
    }

    /// Runs `shoal` with these arguments.
    pub(super) fn run(&self, arguments: &[&str]) -> Ended {
        run_with(&Parts::default(), &self.host(), arguments)
    }

    /// The requests that the fake agent received.
    pub(super) fn seen(&self) -> Vec<Seen> {
        self.answers.seen.lock().unwrap().clone()
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

async fn answer(
    State(answers): State<Arc<Answers>>,
    method: Method,
    uri: Uri,
    body: Bytes,
) -> (StatusCode, HeaderMap, Vec<u8>) {
    let body = String::from_utf8_lossy(&body).into_owned();
    answers
        .seen
        .lock()
        .unwrap()
        .push((format!("{method} {uri}"), body));
    let path = uri.path();
    let matching = |route: &&Route| {
        let (expected, target, ..) = route;
        *expected == method.as_str() && (*target == path || uri == **target)
    };
    // A route with a query takes precedence over a route with only the path.
    let mut found: Vec<_> = answers.routes.iter().filter(matching).collect();
    found.sort_by_key(|(_, target, ..)| !target.contains('?'));
    let mut headers = HeaderMap::new();
    if path.ends_with("/warned") {
        let warning = HeaderValue::from_static("held by 1 node");
        headers.insert("Shoal-Warning", warning);
    }
    match found.first() {
        Some((_, _, status, body)) => {
            let error: Value = serde_json::from_slice(body).unwrap_or_default();
            if let Some(code) = error["code"].as_str() {
                headers.insert(error_code::HEADER, HeaderValue::from_str(code).unwrap());
            }
            let status = StatusCode::from_u16(*status).unwrap();
            (status, headers, body.clone())
        }
        None => {
            let name = path.rsplit('/').next().unwrap_or_default();
            let body = format!("{{\"message\":\"service {name} not found\"}}");
            (StatusCode::NOT_FOUND, headers, body.into())
        }
    }
}

/// An output stream that the test can read afterwards.
#[derive(Clone, Default)]
pub(crate) struct Shared(Arc<Mutex<Vec<u8>>>);

impl Shared {
    /// Everything that was written so far.
    pub(crate) fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl Write for Shared {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Runs `shoal` as if `SHOAL_HOST` were set to `host`.
pub(super) fn run_with(parts: &Parts, host: &str, arguments: &[&str]) -> Ended {
    let (data, notes) = (Shared::default(), Shared::default());
    let code = start(
        parts,
        std::iter::once("shoal")
            .chain(arguments.iter().copied())
            .map(Into::into)
            .collect(),
        Surroundings {
            socket: Some(host.to_owned()),
            out: Output::to(Box::new(data.clone()), Box::new(notes.clone())),
            now: || "2026-11-22T10:04:45Z".parse().unwrap(),
        },
    );
    Ended {
        code,
        stdout: data.text(),
        stderr: notes.text(),
    }
}

/// The contents of a file in `testdata`.
pub(super) fn data(name: &str) -> Vec<u8> {
    let folder: PathBuf = Path::new("src").join("testdata");
    std::fs::read(folder.join(name)).unwrap()
}

/// The contents of a text file in `testdata`.
pub(super) fn text(name: &str) -> String {
    String::from_utf8(data(name)).unwrap()
}
