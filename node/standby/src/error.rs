//! Why a round or a check has failed.

use std::io;

/// The texts are for users.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file can't be read or written.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The other side has gone.
    #[error("the connection broke")]
    Disconnected,
    /// The keeper has given up, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The caller has ended the work.
    #[error("the round was stopped")]
    Stopped,
    /// The keeper must leave room for its own work.
    #[error("the disk with the standby is full")]
    NoRoom,
    /// The files are not those of a round.
    #[error("the standby is damaged, or somebody has changed it")]
    Bad,
    /// A round would empty the standby.
    #[error("`exclude` leaves out all files: narrow its patterns, or remove a CACHEDIR.TAG")]
    AllLeftOut,
    /// The index has to be made again from the files.
    #[error("the index of the standby can't be used: {0}")]
    Index(String),
    /// A message breaks the protocol.
    #[error(
        "a message about a standby is not valid: use the same version of Shoal on all machines"
    )]
    Protocol,
}

impl From<rustix::io::Errno> for Error {
    fn from(error: rustix::io::Errno) -> Self {
        Self::Io(error.into())
    }
}
