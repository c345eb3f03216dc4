//! Why a helper can't do its work.

use std::io;

/// The texts are for users, and speak of the helper's machine.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Reading or writing has failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The disk lacks room.
    #[error("its disk has {} MiB free, but the image needs {} MiB", free >> 20, needed >> 20)]
    NoRoom {
        /// In bytes.
        free: u64,
        /// In bytes.
        needed: u64,
    },
    /// The machine lacks a part.
    #[error("it lacks {0}")]
    Lacks(&'static str),
    /// A program has failed.
    #[error("{program} has failed: {said}")]
    Program {
        /// Its name.
        program: String,
        /// Its last error message.
        said: String,
    },
    /// The image is nearly full, and a replica has no room for a larger one.
    #[error("a machine with a replica lacks {} MiB of room", .0 >> 20)]
    NoRoomElsewhere(u64),
    /// ext4 has found damage.
    #[error("the file system in the image has become read-only")]
    ReadOnly,
    /// A later term has begun.
    #[error("another machine has taken over")]
    Superseded,
    /// A flush has waited for too long.
    #[error("a flush has reached neither the replicas nor most voters")]
    CutOff,
    /// The replica may have lost unflushed writes.
    #[error("it has restarted")]
    UnknownSession,
    /// A message breaks the protocol.
    #[error(
        "it has got a message that it can't read: use the same version of Shoal on all machines"
    )]
    Protocol,
}
