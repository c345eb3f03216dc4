//! The programs of the benchmark: proxies, servers and clients. They can run in the network of a container.

use std::{
    os::unix::process::CommandExt,
    process::{Child, Command, Stdio},
    time::Duration,
};

/// A running proxy or server. Dropping this ends it.
pub(crate) struct Program(Child);

impl Program {
    /// Starts a program, and gives its workers a moment to start.
    pub(crate) fn start(mut command: Command) -> Self {
        let child = command
            .process_group(0)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let child = child.expect("the program starts");
        std::thread::sleep(Duration::from_secs(1));
        Self(child)
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // Kill the program's workers, too. They are in the same process group.
        let group = nix::unistd::Pid::from_raw(self.0.id().cast_signed());
        let _ = nix::sys::signal::killpg(group, nix::sys::signal::Signal::SIGKILL);
        let _ = self.0.wait();
    }
}

/// A command that runs in the network of this container, or in that of this machine. A container is given by the id of
/// its process.
pub(crate) fn command(container: Option<i32>, program: &str) -> Command {
    let Some(pid) = container else {
        return Command::new(program);
    };
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/proc/{pid}/ns/net"));
    command.arg(program);
    command
}

/// The configuration of an nginx that answers with two bytes.
pub(crate) fn web_server(listen: &str, pid_file: &str) -> String {
    format!(
        "daemon off; worker_processes 1; pid {pid_file}; error_log /dev/null;\n\
        events {{ worker_connections 32768; }}\n\
        http {{ access_log off; keepalive_requests 1000000; keepalive_timeout 600;\n\
        server {{ listen {listen} backlog=4096; location / {{ return 200 \"ok\"; }} }} }}\n"
    )
}
