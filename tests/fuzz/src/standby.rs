//! Gives bytes to a standby as a home's messages, and to a home as a keeper's answers.

use std::{fs, io};

use shoal_standby::{Baseline, Error, Link, Standby};

/// # Panics
/// If either side does, or if a file appears beside the standby.
pub fn run(bytes: &[u8]) {
    drop(Link::open(
        Box::new(io::Cursor::new(bytes.to_vec())),
        Box::new(io::sink()),
        Baseline::default(),
    ));
    // In memory, flushes take no time.
    let top = tempfile::tempdir_in("/dev/shm").expect("a folder can be made");
    let standby = Standby::at(top.path().join("standby"));
    standby.prepare().expect("a standby can be made");
    let received = standby.receive(&mut &bytes[..], &mut io::sink(), &standby);
    // A standby takes a panic for damage of its index.
    assert!(!matches!(received, Err(Error::Index(_))), "{received:?}");
    assert_eq!(fs::read_dir(top.path()).map(Iterator::count).ok(), Some(1));
}
