//! Snapshots of a mounted image. Copies read them while the app runs, so its pause does not grow with its data.
//!
//! A snapshot lasts as long as the agent's connection. On that, the agent asks for one step after the other.

mod blocks;

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use blocks::Blocks;
pub(crate) use blocks::Origin;
use rustix::fs::{Mode, OFlags};

use crate::{Error, Place, control, device, filesystem, image};

const SOCKET: &str = "snapshot.sock";
/// It has a folder with the mounts of each snapshot.
const FOLDER: &str = "snapshots";
const MOUNT_TIME_MAX: Duration = Duration::from_secs(120);

/// The agent's handle. Dropping it deletes the snapshot. Its methods block, and each is called once, in their order.
#[derive(Debug)]
pub struct Snapshot(UnixStream);

impl Snapshot {
    /// Connects to a helper.
    ///
    /// # Errors
    /// If that is not the primary, or is of an earlier version. The other methods fail if the helper or its disk does.
    pub fn prepare(place: &Place) -> io::Result<Self> {
        place.connect(SOCKET).map(Self)
    }

    /// Flushes the image, and takes the snapshot. The app must be paused, or the times of its files may lag behind their contents.
    pub fn take(&self, limit: Duration) -> io::Result<()> {
        self.step(limit).map(drop)
    }

    /// Returns the folder with what [`Place::mount_point`] had.
    pub fn mount(&self) -> io::Result<PathBuf> {
        self.step(MOUNT_TIME_MAX)
    }

    /// Fails if any read has failed. ext4 does not tell each reader.
    pub fn check(&self) -> io::Result<()> {
        self.step(MOUNT_TIME_MAX).map(drop)
    }

    fn step(&self, limit: Duration) -> io::Result<PathBuf> {
        (&self.0).write_all(b"\n")?;
        match control::receive_within::<Result<_, String>>(&self.0, limit) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("the disks need more than {} s", limit.as_secs()),
            )),
            answer => answer?.map_err(io::Error::other),
        }
    }
}

/// Answers agents on new threads.
pub(crate) fn serve(place: &Place, origin: Arc<Origin>) -> io::Result<()> {
    let (agents, place) = (place.listen(SOCKET)?, place.clone());
    thread::spawn(move || {
        for (number, agent) in agents.incoming().flatten().enumerate() {
            let (place, origin) = (place.clone(), origin.clone());
            // If there is no thread, the agent sees the connection end.
            let _ = thread::Builder::new().spawn(move || {
                let folder = place.run.join(FOLDER).join(number.to_string());
                if let Err(error) = answer(&agent, &place, &origin, &folder) {
                    let _ = control::send(&agent, &Err::<(), _>(error.to_string()));
                }
            });
        }
    });
    Ok(())
}

struct Taken<'a>(Arc<Blocks>, &'a Path);

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        filesystem::unmount_snapshot(self.1);
        self.0.end();
    }
}

fn answer(
    mut agent: &UnixStream,
    place: &Place,
    origin: &Origin,
    folder: &Path,
) -> Result<(), Error> {
    let own = Place::new(place.disk.clone(), folder.to_owned());
    let next_step = |mut agent| {
        control::send(agent, &Ok::<_, ()>(own.mount_point()))
            .and_then(|()| agent.read_exact(&mut [0]))
    };
    agent.read_exact(&mut [0])?;
    let store = rustix::fs::open(
        &place.disk,
        OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC,
        Mode::RUSR,
    )
    .map_err(io::Error::from)?;
    filesystem::flush(&place.mount_point())?;
    let taken = Taken(
        origin.snapshot(File::open(place.disk.join(image::FILE))?, store.into())?,
        folder,
    );
    next_step(agent)?;
    fs::create_dir_all(own.mount_point())?;
    device::serve(taken.0.clone(), &filesystem::device_file(&own))?;
    filesystem::mount_snapshot(&own)?;
    next_step(agent)?;
    taken.0.check()?;
    Ok(next_step(agent)?)
}

/// Removes the mounts of the snapshots that a helper has left.
pub(crate) fn clean_up(place: &Place) {
    for entry in fs::read_dir(place.run.join(FOLDER))
        .into_iter()
        .flatten()
        .flatten()
    {
        filesystem::unmount_snapshot(&entry.path());
    }
}
