//! A folder and its standby, with rsync as the judge.

use std::{
    fs,
    io::{self, Write},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex},
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use shoal_standby::{
    Baseline, Error, Exclusions, Keeper, Link, Outcome, Pass, Round, Sender, Standby, Volume,
};

pub(crate) struct Pair {
    pub(crate) top: tempfile::TempDir,
    pub(crate) standby: Standby,
    pub(crate) baseline: Baseline,
    pub(crate) aliases: Vec<u8>,
    /// What the last round has sent, and what its last pass has found.
    pub(crate) sent: Vec<u8>,
    pub(crate) outcome: Outcome,
    pub(crate) clock: fn() -> Duration,
    /// The connection breaks after so many bytes.
    pub(crate) limit: usize,
    /// Whether somebody reads the standby, so that rounds wait in its journal.
    pub(crate) is_read: bool,
    pub(crate) exclusions: Exclusions,
    rounds: u64,
}

#[allow(clippy::disallowed_methods, reason = "files have the real time")]
pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

struct Tap(UnixStream, Arc<Mutex<Vec<u8>>>, usize);

impl Write for Tap {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut sent = self.1.lock().unwrap();
        let length = self
            .0
            .write(&bytes[..bytes.len().min(self.2 - sent.len())])?;
        sent.extend(&bytes[..length]);
        if sent.len() == self.2 {
            self.0.shutdown(std::net::Shutdown::Write)?;
        }
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Reading;

impl Keeper for Reading {
    fn check_sender(&self) -> Result<(), Error> {
        Ok(())
    }

    fn apply(&self) -> Result<(), Error> {
        Ok(())
    }
}

/// What rsync would change, in either direction.
pub(crate) fn differences(one: &Path, other: &Path) -> String {
    let said = [[one, other], [other, one]].map(|folders| {
        let output = Command::new("rsync")
            .args([
                "-niaHAXc",
                "--delete",
                "--numeric-ids",
                "--modify-window=-1",
            ])
            .args(folders.map(|folder| folder.join("")))
            .output()
            .unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    });
    said.concat()
}

impl Pair {
    /// Its clock runs ahead, so that all files count as quiet.
    pub(crate) fn new() -> Self {
        let top = tempfile::tempdir().unwrap();
        fs::create_dir(top.path().join("home")).unwrap();
        Self {
            standby: Standby::at(top.path().join("keeper/standby")),
            top,
            baseline: Baseline::default(),
            aliases: Vec::new(),
            sent: Vec::new(),
            outcome: Outcome::default(),
            clock: || now() + Duration::from_secs(60),
            limit: usize::MAX,
            is_read: false,
            exclusions: Exclusions::default(),
            rounds: 0,
        }
    }

    pub(crate) fn home(&self) -> PathBuf {
        self.top.path().join("home")
    }

    pub(crate) fn copy(&self) -> PathBuf {
        self.standby.files().join("data")
    }

    /// Runs a script in the home, in which `$0` is the copy.
    pub(crate) fn sh(&self, script: &str) {
        assert!(
            Command::new("sh")
                .args(["-ec", script])
                .arg(self.copy())
                .current_dir(self.home())
                .status()
                .unwrap()
                .success(),
            "{script}"
        );
    }

    pub(crate) fn round(&mut self) -> Result<(), Error> {
        self.round_with(&[Pass::Whole], || {})
    }

    /// Calls `change` before each pass.
    pub(crate) fn round_with(
        &mut self,
        passes: &[Pass],
        mut change: impl FnMut(),
    ) -> Result<(), Error> {
        if !self.standby.is_ready() {
            self.standby.prepare().unwrap();
        }
        let ((ours, theirs), standby, is_read, sent) = (
            UnixStream::pair().unwrap(),
            self.standby.clone(),
            self.is_read,
            Arc::default(),
        );
        let keeper = thread::spawn(move || {
            standby.receive(
                &mut &theirs,
                &mut &theirs,
                if is_read { &Reading } else { &standby },
            )
        });
        let link = Link::open(
            Box::new(ours.try_clone().unwrap()),
            Box::new(Tap(ours, Arc::clone(&sent), self.limit)),
            std::mem::take(&mut self.baseline),
        );
        let mut sender = Sender {
            volumes: vec![
                Volume::new("data".to_owned(), self.home(), Default::default())
                    .without(self.exclusions.clone()),
            ],
            links: vec![link],
            aliases: shoal_standby::Aliases::from_bytes(&self.aliases),
            clock: self.clock,
        };
        for pass in passes {
            change();
            // With the true time, the sender itself would distrust a file that has changed in this tick of the kernel.
            thread::sleep(Duration::from_millis(11));
            match sender.pass(pass, &|_| true) {
                Err(Error::AllLeftOut) => {
                    drop(sender);
                    return keeper.join().unwrap().and(Err(Error::AllLeftOut));
                }
                passed => self.outcome = passed.unwrap(),
            }
        }
        let (mut link, mut round) = (sender.links.remove(0), Round::default());
        self.rounds += 1;
        round.number = self.rounds;
        link.commit(round);
        let closed = link.close();
        keeper.join().unwrap()?;
        self.sent.clone_from(&sent.lock().unwrap());
        closed.map(|baseline| self.baseline = baseline)
    }

    /// Checks that the standby is whole, and equal to a folder.
    #[track_caller]
    pub(crate) fn assert_has(&self, folder: &Path) {
        self.standby.apply().unwrap();
        assert_eq!(differences(folder, &self.copy()), "");
        assert!(self.standby.check().unwrap().is_some());
        assert!(
            self.standby
                .scrub(&Default::default(), u64::MAX)
                .unwrap()
                .is_none()
        );
    }
}
