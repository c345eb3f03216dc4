//! Other programs that tests use: curl, and servers in the background.

use std::{
    io::{BufRead, BufReader},
    net::TcpListener,
    os::unix::process::CommandExt,
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::LazyLock,
};

use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};

use crate::Said;

/// Whether all these programs are installed. If not, prints that the test is skipped.
#[must_use]
pub fn has_programs(names: &[&str]) -> bool {
    let is_there = |name: &str| {
        Command::new("sh")
            .args(["-c", &format!("command -v {name}")])
            .output()
            .is_ok_and(|found| found.status.success())
    };
    let missing = names.iter().find(|name| !is_there(name));
    missing
        .inspect(|name| println!("skipped, because {name} is not installed"))
        .is_none()
}

/// Runs curl, without a proxy and with a time limit.
///
/// # Panics
/// If curl can't be started.
#[must_use]
pub fn curl(arguments: &[&str]) -> Said {
    let output = Command::new("curl")
        .args(["-sS", "--noproxy", "*", "--max-time", "120"])
        .args(arguments)
        .output();
    output.expect("curl starts").into()
}

/// A TCP port of this address that is free now.
///
/// # Panics
/// If there is none.
#[must_use]
pub fn free_port(ip: std::net::IpAddr) -> std::net::SocketAddr {
    TcpListener::bind((ip, 0))
        .and_then(|listener| listener.local_addr())
        .expect("a free port")
}

/// A program in the background. Dropping it kills the program and its children.
#[derive(Debug)]
pub struct Background(Child);

impl Background {
    /// Starts a program.
    ///
    /// # Panics
    /// If it can't be started.
    pub fn start(command: &mut Command) -> Self {
        Self(
            command
                .process_group(0)
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .spawn()
                .expect("the program starts"),
        )
    }

    /// Its process id.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Waits for the first line of its output that contains these words. Later output is dropped.
    ///
    /// # Panics
    /// If the program ends before that.
    pub fn line_with(&mut self, words: &str) -> String {
        let mut lines = BufReader::new(self.0.stdout.take().expect("a pipe"))
            .lines()
            .map_while(Result::ok);
        let line = lines
            .find(|line| line.contains(words))
            .unwrap_or_else(|| panic!("the program has ended without printing {words}"));
        std::thread::spawn(move || lines.count());
        line
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = (
            killpg(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGKILL),
            self.0.wait(),
        );
    }
}

/// The path of the real Docker Compose, which `tests/install` installs. If it is missing, prints that the test is skipped.
#[must_use]
pub fn docker_compose() -> Option<&'static str> {
    static PATH: LazyLock<PathBuf> =
        LazyLock::new(|| crate::binary::in_source_tree("target/compose/bin/docker-compose"));
    PATH.to_str().filter(|path| has_programs(&[path]))
}
