//! Where a helper has its files, and how the agent talks to it: one line of JSON in each direction.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, BufRead, BufReader, Read, Write},
    os::{
        fd::AsRawFd,
        unix::net::{UnixListener, UnixStream},
    },
    path::PathBuf,
    time::Duration,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use shoal_membership::NodeId;
use shoal_scheduler::mirror::{Claim, ImageStatus, Stamp};

use crate::{header, image};

const LINE_BYTES_MAX: u64 = 1 << 20;
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// The folders of one image on this machine.
#[derive(Clone, Debug)]
pub struct Place {
    pub(crate) disk: PathBuf,
    pub(crate) run: PathBuf,
}

/// What the agent wants. The helper follows the last order that it has got. See [`Duty`](shoal_scheduler::mirror::Duty).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Order {
    /// Be a replica. A primary unmounts the image, and exits.
    Follow,
    /// A primary exits at once.
    Abort,
    /// Be the primary.
    Serve(Box<Service>),
    /// Remove the replica if its header has this stamp, and exit.
    Remove {
        /// The stamp.
        header: Stamp,
        /// Whether it must be set aside.
        is_abandoned: bool,
    },
}

/// The work of a primary. See [`Serving`](shoal_scheduler::mirror::Serving).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Service {
    /// Makes a replica the primary.
    pub claim: Option<Claim>,
    /// The last proposal that most voters have stored.
    pub stored: Stamp,
    /// The other nodes that should have replicas.
    pub replicas: BTreeSet<NodeId>,
    /// A new list of volumes for the record.
    pub volumes: Option<BTreeMap<String, u64>>,
    /// The least size of the image, in bytes.
    pub size: u64,
    /// How long a flush may wait.
    pub patience: Duration,
}

/// The helper's answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Status {
    /// Only the agent knows which volumes are attached.
    pub image: ImageStatus,
    /// Whether the image is at [`Place::mount_point`].
    pub is_mounted: bool,
    /// How many pieces of each replica the scrub has repaired in this term.
    pub repaired: Vec<(NodeId, u64)>,
}

impl Place {
    /// The socket on which the agent listens. A primary sends the 16 bytes of a node's id. The agent then connects it to
    /// [`Self::REPLICA`] on that node.
    pub const AGENT: &str = "agent.sock";
    /// The socket on which the helper waits for a primary.
    pub const REPLICA: &str = "replica.sock";
    pub(crate) const CONTROL: &str = "control.sock";

    /// `disk` has the replica. `run` has sockets and mounts, must exist, and must be closed to other users.
    #[must_use]
    pub const fn new(disk: PathBuf, run: PathBuf) -> Self {
        Self { disk, run }
    }

    /// Where a primary mounts the image.
    #[must_use]
    pub fn mount_point(&self) -> PathBuf {
        self.run.join("mount")
    }

    /// The path of a socket has at most 107 bytes, and that of the folder may be longer.
    fn at_socket<T>(
        &self,
        name: &str,
        work: impl FnOnce(String) -> io::Result<T>,
    ) -> io::Result<T> {
        let folder = File::open(&self.run)?;
        work(format!("/proc/self/fd/{}/{name}", folder.as_raw_fd()))
    }

    /// Listens on a socket, in place of an earlier process.
    ///
    /// # Errors
    /// If the socket can't be created.
    pub fn listen(&self, socket: &str) -> io::Result<UnixListener> {
        image::remove(&self.run.join(socket))?;
        self.at_socket(socket, UnixListener::bind)
    }

    /// Connects to a socket.
    ///
    /// # Errors
    /// If no process listens there.
    pub fn connect(&self, socket: &str) -> io::Result<UnixStream> {
        self.at_socket(socket, UnixStream::connect)
    }

    /// Gives the helper an order, or only asks it. This blocks. A primary drops replicas only while it is asked several
    /// times a second, because without the agent all of them are silent.
    ///
    /// # Errors
    /// If it does not run, or does not answer in time.
    pub fn ask(&self, order: Option<&Order>) -> io::Result<Status> {
        let stream = self.connect(Self::CONTROL)?;
        send(&stream, &order)?;
        receive(&stream)
    }

    /// The status while no helper runs.
    #[must_use]
    pub fn status_on_disk(&self) -> Status {
        let mut status = Status::default();
        status.image.header = header::read(&self.disk).unwrap_or_default();
        let paths = fs::read_dir(&self.disk)
            .into_iter()
            .flatten()
            .flatten()
            .filter(|entry| {
                entry
                    .file_name()
                    .to_string_lossy()
                    .starts_with(image::SET_ASIDE)
            });
        status.image.set_aside = paths
            .map(|entry| entry.path().display().to_string())
            .collect();
        status.image.set_aside.sort();
        status
    }

    /// Whether there is a replica, or the beginning of one.
    #[must_use]
    pub fn has_image(&self) -> bool {
        self.disk.join(image::FILE).exists()
    }

    /// Ends the helper. The kernel then fails all requests to its device.
    pub(crate) fn fail(&self, error: &crate::Error) -> ! {
        let words = serde_json::json!([error.to_string(), matches!(error, crate::Error::Io(_))]);
        // If this fails, the agent only sees that the helper is gone.
        let _ = fs::write(self.last_words(), words.to_string());
        std::process::exit(1)
    }

    fn last_words(&self) -> PathBuf {
        self.run.join("last-words")
    }

    /// Why the last helper has failed, and whether that was its disk. Only the first caller hears of it.
    #[must_use]
    pub fn take_last_words(&self) -> Option<(String, bool)> {
        let json = fs::read(self.last_words()).ok()?;
        fs::remove_file(self.last_words()).ok()?;
        serde_json::from_slice(&json).ok()
    }
}

pub(crate) fn send(mut stream: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    stream.set_write_timeout(Some(ANSWER_TIME_MAX))?;
    stream.write_all((serde_json::to_string(message)? + "\n").as_bytes())
}

pub(crate) fn receive<T: DeserializeOwned>(stream: &UnixStream) -> io::Result<T> {
    receive_within(stream, ANSWER_TIME_MAX)
}

pub(crate) fn receive_within<T: DeserializeOwned>(
    stream: &UnixStream,
    limit: Duration,
) -> io::Result<T> {
    let mut line = String::new();
    stream.set_read_timeout(Some(limit))?;
    BufReader::new(stream.take(LINE_BYTES_MAX)).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}
