//! Clients that send requests to web servers all the time, and record which requests fail.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use crate::within;

/// A request fails if the server does not respond for this time.
const PATIENCE: Duration = Duration::from_secs(5);
/// The time limit for [`Load::wait_for_requests`].
const MORE: Duration = Duration::from_secs(60);

/// A request that failed.
#[derive(Clone, Debug)]
pub struct Failure {
    /// When the request began.
    pub at: Instant,
    /// The reason.
    pub error: String,
}

/// Running clients. Dropping this ends them.
#[derive(Debug)]
pub struct Load {
    stop: Arc<AtomicBool>,
    made: Arc<AtomicUsize>,
    failures: Arc<Mutex<Vec<Failure>>>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    /// Starts `clients` threads. Together they send up to `per_second` requests a second. Each thread sends its
    /// requests to the addresses in turn.
    #[must_use]
    pub fn start(addresses: &[SocketAddr], clients: usize, per_second: usize) -> Self {
        let mut load = Self {
            stop: Arc::default(),
            made: Arc::default(),
            failures: Arc::default(),
            clients: Vec::new(),
        };
        let pause = Duration::from_secs(1) * u32::try_from(clients).unwrap_or(1)
            / u32::try_from(per_second.max(1)).unwrap_or(1);
        for number in 0..clients {
            let addresses = addresses.to_vec();
            let (stop, made) = (load.stop.clone(), load.made.clone());
            let failures = load.failures.clone();
            load.clients.push(std::thread::spawn(move || {
                for address in addresses.iter().cycle().skip(number) {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let at = Instant::now();
                    if let Err(error) = get(*address) {
                        let mut failures = failures.lock().unwrap_or_else(PoisonError::into_inner);
                        failures.push(Failure { at, error });
                    }
                    made.fetch_add(1, Ordering::Relaxed);
                    std::thread::sleep(pause.saturating_sub(at.elapsed()));
                }
            }));
        }
        load
    }

    /// The number of requests made so far.
    #[must_use]
    pub fn made(&self) -> usize {
        self.made.load(Ordering::Relaxed)
    }

    /// Waits until the clients have made `number` more requests.
    ///
    /// # Panics
    /// If that takes longer than a minute.
    pub fn wait_for_requests(&self, number: usize) {
        let begun = self.made();
        within(MORE, "more requests", || match self.made() - begun {
            made if made >= number => Ok(()),
            made => Err(format!("{made} of {number}")),
        });
    }

    /// All requests that failed so far.
    #[must_use]
    pub fn failures(&self) -> Vec<Failure> {
        let failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.clone()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            // If a client panicked, the test fails because requests are missing.
            let _ = client.join();
        }
    }
}

/// The page at the root of a web server.
///
/// # Errors
/// If the server does not respond for five seconds, or the status is not 200.
pub fn get(address: SocketAddr) -> Result<String, String> {
    page(address, "/")
}

/// The page at a path of a web server.
///
/// # Errors
/// If the server does not respond for five seconds, or the status is not 200.
pub fn page(address: SocketAddr, path: &str) -> Result<String, String> {
    page_within(PATIENCE, address, path)
}

/// Like [`page`], for a server that may be silent for this long.
///
/// # Errors
/// The same.
pub fn page_within(patience: Duration, address: SocketAddr, path: &str) -> Result<String, String> {
    let said = |error: std::io::Error| format!("{address}: {error}");
    let mut stream = TcpStream::connect_timeout(&address, PATIENCE).map_err(said)?;
    stream.set_read_timeout(Some(patience)).map_err(said)?;
    stream
        .write_all(format!("GET {path} HTTP/1.0\r\nHost: web\r\n\r\n").as_bytes())
        .map_err(said)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).map_err(said)?;
    match answer.split_once("\r\n\r\n") {
        Some((head, body)) if head.contains(" 200 ") => Ok(body.trim().to_owned()),
        _ => Err(format!("{address}: {answer:?}")),
    }
}
