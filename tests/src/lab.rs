//! Several machines with a Docker engine each, made by `tests/lab`.

use std::{
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram},
    },
    path::PathBuf,
    process::Command,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use serde_json::Value;

use crate::{Said, http, shoal_binary, within};

/// The image that every engine of a lab has. It contains busybox.
pub const LAB_IMAGE: &str = "shoal-lab:1";

/// The number of labs that this process has made.
static LABS: AtomicU32 = AtomicU32::new(0);

/// Several machines, usually in one cluster. Dropping the lab ends them.
#[derive(Debug)]
pub struct Lab {
    /// The folder with the files of all machines. The script `tests/lab` creates and removes it.
    folder: PathBuf,
    /// The first three bytes of the machines' IPv4 addresses, for example `192.168.20`.
    net: String,
    /// Keeps the labs of other test programs from taking the same addresses.
    _claim: UnixDatagram,
    size: usize,
    with_agents: bool,
    /// A host name is this text and a number, for example `pi-1`.
    name: &'static str,
}

impl Lab {
    /// Starts `size` machines, each with an engine and an agent. If this computer can't run them, returns `None` and
    /// prints the reason.
    ///
    /// # Panics
    /// If the lab does not start although `tests/lab check` found that it can.
    #[must_use]
    pub fn up(size: usize) -> Option<Self> {
        Self::make(size, true, "m", &[])
    }

    /// Like [`Lab::up`], with a variable for `tests/lab up`, such as `LAB_NEWEST` or `SHOAL`.
    #[must_use]
    pub fn up_with(size: usize, name: &str, value: &str) -> Option<Self> {
        Self::make(size, true, "m", &[(name, value)])
    }

    /// Like [`Lab::up_with`], with several variables.
    #[must_use]
    pub fn up_with_all(size: usize, settings: &[(&str, &str)]) -> Option<Self> {
        Self::make(size, true, "m", settings)
    }

    /// Machines without agents. The first is a head office, and each next three are a shop behind a NAT of this kind.
    #[must_use]
    pub fn shops(size: usize, nat: &str, has_engines: bool) -> Option<Self> {
        Self::make(
            size,
            false,
            "m",
            &[
                ("LAB_SHOPS", nat),
                ("LAB_ENGINES", if has_engines { "yes" } else { "no" }),
            ],
        )
    }

    /// Like [`Lab::up`], but without agents.
    ///
    /// # Panics
    /// If the lab does not start although `tests/lab check` found that it can.
    #[must_use]
    pub fn engines(size: usize) -> Option<Self> {
        Self::make(size, false, "m", &[])
    }

    /// Like [`Lab::engines`], but with the host names `pi-1`, `pi-2` and so on, as in the documentation.
    ///
    /// # Panics
    /// If the lab does not start although `tests/lab check` found that it can.
    #[must_use]
    pub fn before_installation(size: usize) -> Option<Self> {
        Self::make(size, false, "pi-", &[])
    }

    fn make(
        size: usize,
        with_agents: bool,
        name: &'static str,
        settings: &[(&str, &str)],
    ) -> Option<Self> {
        // Several labs may run at the same time, so each gets a network of its own.
        let (process, more) = (std::process::id(), LABS.fetch_add(1, Ordering::Relaxed));
        let free = (0..200).find_map(|step| {
            let net = format!("192.168.{}", (process + more + step) % 200 + 20);
            let name = SocketAddr::from_abstract_name(format!("shoal-lab-{net}")).ok()?;
            Some((net, UnixDatagram::bind_addr(&name).ok()?))
        });
        let (net, _claim) = free.expect("a network for a lab is free");
        let lab = Self {
            net,
            _claim,
            size,
            with_agents,
            name,
            folder: std::env::temp_dir().join(format!("shoal-lab-{process}-{more}")),
        };
        let run = |arguments: &[&str]| {
            Said::from(
                lab.command(arguments)
                    .envs(settings.iter().copied())
                    .output()
                    .expect("tests/lab is executable"),
            )
        };
        let check = run(&["check"]);
        if check.status != 0 {
            println!(
                "skipped, because this machine can't run a lab: {}",
                check.err.trim()
            );
            return None;
        }
        run(&["up", &size.to_string()]).ok();
        Some(lab)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let script = crate::binary::in_source_tree("tests/lab");
        let mut command = Command::new(script);
        command
            .args(arguments)
            .env("LAB_DIR", &self.folder)
            .env("LAB_NET", &self.net)
            .env("LAB_NAME", self.name)
            .env("LAB_OWNER", std::process::id().to_string())
            .env("LAB_AGENTS", if self.with_agents { "yes" } else { "no" })
            .env("SHOAL", shoal_binary());
        command
    }

    /// Runs one command of `tests/lab` and waits for its end.
    ///
    /// # Panics
    /// If the script can't be started.
    #[must_use]
    pub fn run(&self, arguments: &[&str]) -> Said {
        let output = self.command(arguments).output();
        output.expect("tests/lab is executable").into()
    }

    /// The socket of a machine's agent, as `--host` takes it.
    #[must_use]
    pub fn socket(&self, machine: usize) -> String {
        format!(
            "unix:{}/m{machine}/run/shoal/shoal.sock",
            self.folder.display()
        )
    }

    /// The API of a machine's agent.
    #[must_use]
    pub fn api(&self, machine: usize) -> crate::Api {
        crate::Api(self.socket(machine).trim_start_matches("unix:").into())
    }

    /// The API of a machine's engine.
    #[must_use]
    pub fn engine_api(&self, machine: usize) -> crate::Api {
        crate::Api(self.folder.join(format!("m{machine}/run/docker.sock")))
    }

    /// The number of machines.
    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }

    /// Runs the docker client against the agent of a machine. The first machine is 1.
    #[must_use]
    pub fn docker(&self, machine: usize, arguments: &[&str]) -> Said {
        let machine = machine.to_string();
        self.run(&[&["docker", machine.as_str()], arguments].concat())
    }

    /// Like [`Lab::docker`], but returns the command. The caller can then read its output while it runs.
    #[must_use]
    pub fn docker_command(&self, machine: usize, arguments: &[&str]) -> Command {
        let machine = machine.to_string();
        self.command(&[&["docker", machine.as_str()], arguments].concat())
    }

    /// Runs the docker client against the engine of a machine.
    #[must_use]
    pub fn engine(&self, machine: usize, arguments: &[&str]) -> Said {
        let machine = machine.to_string();
        self.run(&[&["engine", machine.as_str()], arguments].concat())
    }

    /// The IPv4 address of a machine. The first machine is 1.
    #[must_use]
    pub fn address(&self, machine: usize) -> String {
        format!("{}.{machine}", self.net)
    }

    /// Those of these machines whose kernels have an address.
    #[must_use]
    pub fn holders(&self, address: &str, machines: &[usize]) -> Vec<usize> {
        let has_it = |machine: &usize| {
            !self
                .run(&[
                    "run",
                    &machine.to_string(),
                    "ip",
                    "-o",
                    "address",
                    "show",
                    "to",
                    address,
                ])
                .ok()
                .is_empty()
        };
        machines.iter().copied().filter(has_it).collect()
    }

    /// Waits until exactly one of these machines has an address.
    pub fn holder(&self, address: &str, machines: &[usize]) -> usize {
        within(
            Duration::from_secs(60),
            &format!("one holder of {address}"),
            || match self.holders(address, machines)[..] {
                [one] => Ok(one),
                ref others => Err(format!("{others:?} of {machines:?}")),
            },
        )
    }

    /// The address for the lab's image registry. A test that needs the registry must start it.
    #[must_use]
    pub fn registry(&self) -> String {
        format!("{}.254:5000", self.net)
    }

    /// Like [`Lab::run`], but returns the command. The caller can then let it run in the background.
    #[must_use]
    pub fn background(&self, arguments: &[&str]) -> Command {
        self.command(arguments)
    }

    /// Like [`Lab::engine`], but returns the command. The caller can then use its stdin and stdout while it runs.
    #[must_use]
    pub fn engine_command(&self, machine: usize, arguments: &[&str]) -> Command {
        let machine = machine.to_string();
        self.command(&[&["engine", machine.as_str()], arguments].concat())
    }

    /// The data directory of a machine's agent.
    #[must_use]
    pub fn agent_folder(&self, machine: usize) -> PathBuf {
        self.folder.join(format!("m{machine}/shoal"))
    }

    /// The folder in which a machine's agent notes its [`Pauses`](crate::Pauses), until the machine's next boot.
    #[must_use]
    pub fn pause_notes(&self, machine: usize) -> PathBuf {
        let process = std::fs::read_to_string(self.folder.join(format!("m{machine}/machine.pid")));
        format!(
            "/proc/{}/root/var/lib/shoal/paused",
            process.unwrap_or_default().trim()
        )
        .into()
    }

    /// The log of a machine's agent so far.
    #[must_use]
    pub fn agent_log(&self, machine: usize) -> String {
        let path = self.folder.join(format!("m{machine}/agent.log"));
        std::fs::read_to_string(path).unwrap_or_default()
    }

    /// Sends any request to the agent of a machine. Returns the status and the body. A body that is not JSON becomes a
    /// string.
    ///
    /// # Panics
    /// If the agent does not answer.
    #[must_use]
    pub fn ask(
        &self,
        machine: usize,
        method: &str,
        path: &str,
        body: Option<&str>,
    ) -> (u16, Value) {
        self.try_ask(machine, method, path, body)
            .unwrap_or_else(|why| panic!("no answer to {method} {path}: {why}"))
    }

    /// Like [`Lab::ask`], but for an agent that may not be running.
    ///
    /// # Errors
    /// Why there is no answer.
    pub fn try_ask(
        &self,
        machine: usize,
        method: &str,
        path: &str,
        body: Option<&str>,
    ) -> Result<(u16, Value), String> {
        let socket = self.folder.join(format!("m{machine}/run/shoal/shoal.sock"));
        let (status, text) = http::ask_text(&socket, method, path, body.unwrap_or_default())?;
        let body = serde_json::from_str(&text).unwrap_or(match text.is_empty() {
            true => Value::Null,
            false => Value::String(text),
        });
        Ok((status, body))
    }

    /// Writes a file that the machines can read. It is removed with the lab.
    ///
    /// # Panics
    /// If the file can't be written.
    #[must_use]
    pub fn file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.folder.join(name);
        std::fs::write(&path, text).expect("a file in the lab's folder");
        path
    }

    /// Deploys a stack through the agent of a machine, without waiting for its tasks.
    ///
    /// # Panics
    /// If the agent refuses it.
    pub fn deploy(&self, machine: usize, stack: &str, compose: &str) {
        let file = self.file(&format!("{stack}.yml"), compose);
        let file = file.to_string_lossy();
        let arguments = [
            "stack",
            "deploy",
            "--detach",
            "--resolve-image",
            "never",
            "-c",
            &file,
            stack,
        ];
        self.docker(machine, &arguments).ok();
    }

    /// The names of the tasks whose containers run on a machine's engine, sorted.
    ///
    /// # Errors
    /// If the engine does not answer.
    pub fn containers(&self, machine: usize) -> Result<Vec<String>, String> {
        let label = "label=com.docker.swarm.task";
        let said = self.engine(
            machine,
            &[
                "ps",
                "--filter",
                label,
                "--format",
                r#"{{.Label "com.docker.swarm.task.name"}}"#,
            ],
        );
        let mut names: Vec<String> = said.checked()?.lines().map(str::to_owned).collect();
        names.sort();
        Ok(names)
    }

    /// The names of the running containers of a service on these machines, each with the number of its machine.
    ///
    /// # Errors
    /// If an engine does not answer.
    pub fn containers_of(
        &self,
        service: &str,
        machines: &[usize],
    ) -> Result<Vec<(usize, String)>, String> {
        let mut found = Vec::new();
        for machine in machines {
            let names = self.containers(*machine)?.into_iter();
            let wanted = names.filter(|name| name.rsplitn(3, '.').nth(2) == Some(service));
            found.extend(wanted.map(|name| (*machine, name)));
        }
        Ok(found)
    }

    /// Waits until each slot of a service runs exactly once on these machines' engines. Returns the containers,
    /// each with the number of its machine.
    ///
    /// # Panics
    /// If that takes longer than `limit`.
    pub fn wait_until_settled(
        &self,
        service: &str,
        slots: usize,
        machines: &[usize],
        limit: Duration,
    ) -> Vec<(usize, String)> {
        within(limit, &format!("{slots} containers of {service}"), || {
            let found = self.containers_of(service, machines)?;
            let slot_of = |name: &String| name.rsplit('.').nth(1).map(str::to_owned);
            let mut by_slot: Vec<_> = found.iter().filter_map(|(_, name)| slot_of(name)).collect();
            by_slot.sort();
            by_slot.dedup();
            match found.len() == slots && by_slot.len() == slots {
                true => Ok(found),
                false => Err(format!("{found:?}")),
            }
        })
    }

    /// Waits until all machines know that three voters have taken over. Only then do leases outlive any one machine.
    pub fn wait_for_voters(&self) {
        within(Duration::from_secs(180), "three voters", || {
            (1..=self.size).try_for_each(|machine| {
                let said = self.run(&["run", &machine.to_string(), "shoal", "voters", "ls"]);
                let able = said.checked()?.matches(" yes ").count();
                (able == 3 && said.err.is_empty())
                    .then_some(())
                    .ok_or(format!("m{machine}: {said:?}"))
            })
        });
    }

    /// The tasks of a service, also those that have ended, as `docker service ps --no-trunc` shows them.
    ///
    /// # Errors
    /// If the command fails.
    pub fn tasks(&self, machine: usize, service: &str) -> Result<Vec<Value>, String> {
        let format = r#"{"Name":"{{.Name}}","Node":"{{.Node}}","Desired":"{{.DesiredState}}","State":"{{.CurrentState}}","Error":{{json .Error}}}"#;
        self.docker(
            machine,
            &["service", "ps", "--no-trunc", "--format", format, service],
        )
        .rows()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // An error here would hide the reason why the test failed.
        let _ = self.command(&["down"]).output();
    }
}
