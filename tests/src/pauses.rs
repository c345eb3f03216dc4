//! Watches the pauses that agents make for snapshots. Engines don't know of them, but an agent has a file for each paused container.

use std::{
    mem::MaybeUninit,
    path::PathBuf,
    sync::mpsc::{self, Receiver},
    time::{Duration, Instant},
};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

/// The pauses on some machines since this was made.
#[derive(Debug)]
pub struct Pauses {
    /// Whether a pause begins or ends, and when.
    changes: Receiver<(bool, Instant)>,
    seen: Vec<(bool, Instant)>,
}

impl Pauses {
    /// [`Lab::pause_notes`](crate::Lab::pause_notes) gives the folders.
    ///
    /// # Panics
    /// If a folder can't be watched.
    #[must_use]
    pub fn watch(folders: &[PathBuf]) -> Self {
        let watcher = inotify::init(CreateFlags::CLOEXEC).expect("inotify");
        for folder in folders {
            std::fs::create_dir_all(folder).expect("the agent's folder");
            inotify::add_watch(&watcher, folder, WatchFlags::CREATE | WatchFlags::DELETE)
                .expect("the folder can be watched");
        }
        let (sender, changes) = mpsc::channel();
        std::thread::spawn(move || {
            let mut buffer = [MaybeUninit::uninit(); 4_096];
            let mut reader = inotify::Reader::new(watcher, &mut buffer);
            while let Ok(event) = reader.next() {
                let change = (event.events().contains(ReadFlags::CREATE), Instant::now());
                if event.file_name().is_some() && sender.send(change).is_err() {
                    return;
                }
            }
        });
        let seen = Vec::new();
        Self { changes, seen }
    }

    /// What has happened so far, such as `begin begin end end` for two pauses that overlap.
    pub fn order(&mut self) -> String {
        self.seen.extend(self.changes.try_iter());
        let words = (self.seen.iter()).map(|(begins, _)| if *begins { "begin" } else { "end" });
        Vec::from_iter(words).join(" ")
    }

    /// The lengths of the pauses so far, if they are of one container.
    pub fn lengths(&mut self) -> Vec<Duration> {
        self.seen.extend(self.changes.try_iter());
        let whole = self.seen.windows(2).filter(|pair| pair[0].0 && !pair[1].0);
        whole.map(|pair| pair[1].1 - pair[0].1).collect()
    }
}
