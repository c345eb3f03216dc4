//! One agent: a process with a folder, a socket and an address of its own.

use std::{
    env,
    fs::{self, File, OpenOptions},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::{Api, Said, SmallDisk, http, process, shoal_binary, within};

/// An agent that takes longer to answer its first request has a bug.
const START: Duration = Duration::from_secs(20);

/// An agent, running or not.
#[derive(Debug)]
pub struct Node {
    /// `n1`, `n2`... The names of the node's files begin with this.
    pub name: String,
    /// `--data-dir`
    pub data: PathBuf,
    /// `--api`
    pub socket: PathBuf,
    /// `--listen`
    pub listen: SocketAddr,
    /// `--advertise`
    pub advertise: Option<SocketAddr>,
    /// `--name`
    pub hostname: String,
    /// The socket of the agent's container engine. If `None`, the agent runs tasks as processes.
    pub engine: Option<PathBuf>,
    /// Environment variables of the agent, added to those of the test.
    pub environment: Vec<(String, String)>,
    /// The agent's program: [`shoal_binary`], or the binary of another version.
    pub binary: PathBuf,
    /// A program and its arguments that start the agent. The agent's command line is added to
    /// the arguments. If this is empty, the agent is started directly.
    pub starter: Vec<String>,
    /// The small disk with the data directory. `None`: the data directory is an ordinary folder.
    pub disk: Option<SmallDisk>,
    log: PathBuf,
    child: Option<Child>,
}

impl Node {
    /// A node whose agent is not started yet.
    pub(crate) fn new(name: &str, folder: &Path, listen: SocketAddr) -> Self {
        Self {
            name: name.to_owned(),
            data: folder.join(name),
            socket: folder.join(format!("{name}.sock")),
            listen,
            advertise: None,
            hostname: name.to_owned(),
            engine: None,
            environment: Vec::new(),
            binary: shoal_binary(),
            starter: Vec::new(),
            disk: None,
            log: folder.join(format!("{name}.log")),
            child: None,
        }
    }

    /// The command that runs this agent in the foreground.
    #[must_use]
    pub fn command(&self, more: &[&str]) -> Command {
        let mut command = match self.starter.split_first() {
            None => Command::new(&self.binary),
            Some((program, arguments)) => {
                let mut command = Command::new(program);
                command.args(arguments).arg(&self.binary);
                command
            }
        };
        command.envs(self.environment.iter().cloned());
        command.arg("agent").arg("--data-dir").arg(&self.data);
        command.args(["--listen", &self.listen.to_string()]);
        if let Some(address) = self.advertise {
            command.args(["--advertise", &address.to_string()]);
        }
        match &self.engine {
            Some(engine) => {
                let engine = format!("unix:{}", engine.display());
                command.args(["--runtime", "docker", "--docker-host", &engine])
            }
            None => command.args(["--runtime", "process"]),
        };
        command
            .args(["--api", &format!("unix:{}", self.socket.display())])
            .args(["--name", &self.hostname])
            .args(more)
            .stdin(Stdio::null());
        command
    }

    /// Starts the agent with these additional arguments. Its log goes to a file.
    ///
    /// # Panics
    /// If it runs already.
    pub fn launch(&mut self, more: &[&str]) {
        assert!(!self.is_running(), "{} runs already", self.name);
        let append = OpenOptions::new().create(true).append(true).open(&self.log);
        let log: File = append.expect("a log file in the test's folder");
        let out = log.try_clone().expect("the same file again");
        let child = self.command(more).stdout(out).stderr(log).spawn();
        self.child = Some(child.expect("the binary starts"));
    }

    /// Starts the agent and waits until its API answers.
    pub fn start(&mut self, more: &[&str]) {
        self.launch(more);
        let name = self.name.clone();
        within(START, &format!("{name} answers"), || {
            assert!(self.is_running(), "{name} ended:\n{}", self.log());
            self.get("/version").map(drop)
        });
    }

    /// Runs an agent that should end by itself soon. Returns its exit status and log.
    ///
    /// # Panics
    /// If it does not end within `limit`.
    #[must_use]
    pub fn run_to_end(&mut self, limit: Duration, more: &[&str]) -> Said {
        let before = fs::metadata(&self.log).map_or(0, |log| log.len());
        self.launch(more);
        let status = self.wait_end(limit);
        let log = fs::read(&self.log).unwrap_or_default();
        let new = log
            .get(usize::try_from(before).unwrap_or(0)..)
            .unwrap_or(&[]);
        Said {
            status,
            out: String::new(),
            err: String::from_utf8_lossy(new).into_owned(),
        }
    }

    /// Waits until the agent has ended, and returns its exit status, or -1 if a signal killed it.
    pub fn wait_end(&mut self, limit: Duration) -> i32 {
        let name = self.name.clone();
        let status = within(limit, &format!("{name} ends"), || {
            let child = self.child.as_mut().ok_or("it was not started")?;
            let ended = child.try_wait().map_err(|error| error.to_string())?;
            ended.ok_or_else(|| "it runs".to_owned())
        });
        self.child = None;
        status.code().unwrap_or(-1)
    }

    /// Whether the agent's process runs.
    pub fn is_running(&mut self) -> bool {
        let child = self.child.as_mut();
        child.is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Sends a signal to the agent, but not to its tasks.
    pub fn signal(&self, signal: Signal) {
        if let Some(pid) = self.pid() {
            process::signal(pid, signal);
        }
    }

    /// Freezes the whole machine: the agent, its tasks, and the processes that guard the tasks.
    pub fn freeze_machine(&self) {
        process::pause_all_below(&self.folders());
    }

    /// Lets a frozen machine continue.
    pub fn thaw_machine(&self) {
        for pid in process::below(&self.folders()) {
            process::signal(pid, Signal::SIGCONT);
        }
    }

    /// The agent's process id.
    #[must_use]
    pub fn pid(&self) -> Option<i32> {
        i32::try_from(self.child.as_ref()?.id()).ok()
    }

    /// Sends SIGKILL to the agent. Its tasks continue to run.
    pub fn kill_agent(&mut self) {
        if let Some(mut child) = self.child.take() {
            // If the agent has already ended, `wait` only collects its exit status.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Simulates a power cut. Kills all processes of this node, and removes its files in memory.
    pub fn cut_power(&mut self) {
        // Some processes, such as health checks, can be found only as children of the living agent.
        process::end_all_below(&self.folders());
        self.kill_agent();
        for folder in self.memory_folders() {
            // Leftovers do no harm: no test reads them.
            let _ = fs::remove_dir_all(folder);
        }
    }

    /// The folders with the files of the agent and its tasks. Each process of this node works in one of them, has its
    /// path in the command line, or descends from such a process.
    fn folders(&self) -> Vec<PathBuf> {
        let mut folders = self.memory_folders();
        folders.push(self.data.clone());
        folders
    }

    /// The folders in memory (tmpfs) with files of this node's tasks.
    #[must_use]
    pub fn memory_folders(&self) -> Vec<PathBuf> {
        let Ok(owner) = fs::read_to_string(self.data.join("engine-owner")) else {
            return Vec::new();
        };
        let user = nix::unistd::geteuid();
        let shared = [format!("/dev/shm/shoal-{user}"), "/run/shoal".to_owned()];
        let own = env::var("XDG_RUNTIME_DIR").map(|own| format!("{own}/shoal"));
        let rooms = shared.into_iter().chain(own);
        let folders = rooms.map(|room| Path::new(&room).join(owner.trim()));
        folders.filter(|folder| folder.is_dir()).collect()
    }

    /// The log of all runs of the agent.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Runs `shoal ARGUMENTS` against this agent.
    ///
    /// # Panics
    /// If the binary can't be started.
    #[must_use]
    pub fn shoal(&self, arguments: &[&str]) -> Said {
        let host = format!("unix:{}", self.socket.display());
        let output = Command::new(&self.binary)
            .env("SHOAL_HOST", host)
            .args(arguments)
            .stdin(Stdio::null())
            .output();
        output.expect("the binary starts").into()
    }

    /// Creates a service whose tasks run until they are stopped, and waits until they run.
    #[track_caller]
    pub fn create_service(&self, name: &str, replicas: usize) {
        let replicas = replicas.to_string();
        let said = self.shoal(&[
            "service",
            "create",
            "-q",
            "--wait-timeout",
            "60s",
            "--name",
            name,
            "--replicas",
            &replicas,
            "scratch",
            "sleep",
            "100000",
        ]);
        said.ok();
    }

    /// The value of `DOCKER_HOST` with which the docker client reaches this agent.
    #[must_use]
    pub fn docker_host(&self) -> String {
        format!("unix://{}", self.socket.display())
    }

    /// Sends a `GET` request that should be answered with status 200. Returns the body.
    ///
    /// # Errors
    /// The status and body if the status is not 200, or why there is no answer.
    pub fn get(&self, path: &str) -> Result<Value, String> {
        match http::ask(&self.socket, "GET", path, None)? {
            (200, body) => Ok(body),
            (status, body) => Err(format!("{}: {path}: {status} {body}", self.name)),
        }
    }

    /// Sends any request. Returns the status and the body.
    ///
    /// # Errors
    /// Why there is no answer.
    pub fn request(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), String> {
        http::ask(&self.socket, method, path, body)
    }

    /// This agent's API, for other threads.
    #[must_use]
    pub fn api(&self) -> Api {
        Api(self.socket.clone())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.cut_power();
    }
}
