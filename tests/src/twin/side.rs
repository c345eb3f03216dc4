//! One of the two copies of an app: types the steps there, and looks at what its owner and its clients see.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Instant,
};

use crate::{Api, Said};
use serde_json::Value;

use super::{
    client::Client,
    history::{Facts, Typed},
    home::Home,
    judge::{Aspect, Sight},
    parts::App,
};

const PASSWORD: &str = "correct-horse";
/// Time limit for a step, in seconds.
const STEP_TIME_MAX: u32 = 600;

pub(crate) struct Side<'a> {
    home: &'a Home,
    name: String,
    /// Whether it is the side on the spare machine.
    is_control: bool,
    pub(crate) client: Client,
    /// Whether an engine has called a container unhealthy since the last step began.
    pub(crate) was_unhealthy: AtomicBool,
    /// Whether the app's health check never passes.
    pub(crate) fails_checks: bool,
    /// So many stops without the last write were judged already.
    pub(crate) known_kills: AtomicUsize,
}

/// What an app's ledger tells.
#[derive(Default)]
pub(crate) struct Ledger {
    pub(crate) lost: Vec<(u64, Instant)>,
    /// How often a run has not saved its last line before the next one began.
    pub(crate) kills: usize,
    pub(crate) last_start: String,
    /// Whether its container runs on the machine with the app's folder.
    pub(crate) is_at_home: bool,
}

impl<'a> Side<'a> {
    pub(crate) fn new(home: &'a Home, name: &str, app: &App, port: u16, is_control: bool) -> Self {
        let machines = machines_of(home, is_control);
        let addresses = machines.map(|one| format!("{}:{port}", home.lab.address(one)).parse());
        let side = Self {
            home,
            name: name.to_owned(),
            is_control,
            client: Client::new(addresses.flatten().collect()),
            was_unhealthy: AtomicBool::new(false),
            fails_checks: app.has("failing-check"),
            known_kills: 0.into(),
        };
        fs::create_dir_all(side.folder().join("conf")).expect("a folder in the lab");
        for (file, text) in [
            (
                "compose.yaml",
                app.file(&home.registry.image_of(name), port),
            ),
            (".env", format!("WORD=word-0\nPASSWORD={PASSWORD}\n")),
            ("conf/setting", "0\n".to_owned()),
        ] {
            fs::write(side.folder().join(file), text).expect("a file in the lab");
        }
        side
    }

    fn first_machine(&self) -> usize {
        *machines_of(self.home, self.is_control).start()
    }

    fn folder(&self) -> PathBuf {
        let agent = self.home.lab.agent_folder(self.first_machine());
        agent.with_file_name("srv").join(&self.name)
    }

    fn has_shoal(&self, facts: &Facts) -> bool {
        !self.is_control && facts.hold("shoal")
    }

    /// `number`: that of the step in its history.
    pub(crate) fn take(&self, typed: Typed, number: usize, facts: &Facts) -> Said {
        let step = typed.step();
        match step.shoal.filter(|_| !self.is_control) {
            Some(script) => self.sh(typed.machine, script, number, facts),
            None => self.sh(typed.machine, step.compose, number, facts),
        }
    }

    pub(crate) fn sh(&self, machine: usize, script: &str, number: usize, facts: &Facts) -> Said {
        let (name, compose) = (&self.name, self.home.compose);
        let (machine, setting) = match (self.has_shoal(facts), machine) {
            (true, 1) => (1, format!("cd /srv/{name}; C='shoal compose'")),
            (true, other) => (other, format!("cd /; C='shoal compose -p {name}'")),
            (false, _) => {
                let setting = format!("cd /srv/{name}; C=plain DOCKER_HOST=$ENGINE");
                (self.first_machine(), setting)
            }
        };
        let lab = crate::binary::in_source_tree("tests/lab");
        // Each step presses Ctrl-C at another moment.
        let delay = 0.2 + (number % 8) as f64 * 0.35;
        let script = format!(
            "{}\n{setting} APP={name} N={number} DELAY={delay} COMPOSE={compose:?} LAB={lab:?}\n{script}",
            include_str!("prelude.sh")
        );
        let (machine, limit) = (machine.to_string(), STEP_TIME_MAX.to_string());
        (self.home.lab).run(&["run", &machine, "timeout", &limit, "sh", "-ec", &script])
    }

    /// The running containers of the app that a socket lists.
    fn containers(&self, api: &Api) -> Vec<Value> {
        let filter = format!(
            "%7B%22label%22%3A%5B%22com.docker.compose.project%3D{}%22%5D%7D",
            self.name
        );
        let listed = api.request("GET", &format!("/containers/json?filters={filter}"), None);
        let listed = listed.ok().and_then(|(_, all)| all.as_array().cloned());
        listed.unwrap_or_default()
    }

    fn in_engines(&self) -> Vec<Value> {
        let engines = machines_of(self.home, self.is_control);
        Vec::from_iter(engines.flat_map(|one| self.containers(&self.home.lab.engine_api(one))))
    }

    /// Notes what a proxy that goes by the engine's health would see now.
    pub(crate) fn watch_health(&self) {
        let mut all = self.in_engines().into_iter();
        let is_unhealthy = all.any(|one| field(&one["Status"]).contains("(unhealthy)"));
        self.was_unhealthy.fetch_or(is_unhealthy, Ordering::Relaxed);
    }

    /// Everything that can be seen without a command of Docker or Shoal.
    pub(crate) fn look(&self, facts: &Facts) -> (Sight, Option<Ledger>) {
        let (mut sight, engines) = (Sight::new(), self.in_engines());
        let describe = |all: &[Value]| {
            let lines = all.iter().map(|one| {
                let service = &one["Labels"]["com.docker.compose.service"];
                format!("{} {}", field(service), field(&one["Status"]))
            });
            services(lines, facts)
        };
        sight.insert(Aspect::Engines, describe(&engines));
        let listed = match self.has_shoal(facts) {
            true => (machines_of(self.home, false))
                .flat_map(|one| self.containers(&self.home.lab.api(one)))
                .collect(),
            false => engines.clone(),
        };
        sight.insert(Aspect::Socket, describe(&listed));
        let leaks = engines
            .iter()
            .any(|one| one["Labels"].to_string().contains(PASSWORD));
        sight.insert(Aspect::PasswordInLabels, leaks.to_string());
        let at_home = self.containers(&self.home.lab.engine_api(self.first_machine()));
        let is_at_home =
            (at_home.iter()).any(|one| one["Labels"]["com.docker.compose.service"] == "db");
        let acknowledged = self.client.acknowledged();
        let answer = self.client.ask("");
        let mut lines = answer.as_deref().unwrap_or("no answer").lines();
        sight.insert(Aspect::Answer, lines.next().unwrap_or_default().to_owned());
        sight.insert(Aspect::Config, lines.next().unwrap_or_default().to_owned());
        let ledger = answer.as_deref().map(|text| Ledger {
            is_at_home,
            ..read(text, &acknowledged)
        });
        if facts.hold("folder") {
            // Only its machine sees what is mounted on the folder.
            let machine = self.first_machine().to_string();
            let file = format!("/srv/{}/data/ledger", self.name);
            let text = self.home.lab.run(&["run", &machine, "cat", &file]).out;
            let lost = ledger.as_ref().map_or(0, |one| one.lost.len());
            let is_current = read(&text, &acknowledged).lost.len() <= lost;
            let words = if is_current { "current" } else { "outdated" };
            sight.insert(Aspect::Folder, words.to_owned());
        }
        (sight, ledger)
    }

    pub(crate) fn ps(&self, facts: &Facts) -> String {
        let script = "c ps --format '{{.Service}} {{.Status}}'";
        let said = self.sh(1, script, 0, facts);
        let running = said.out.lines().filter(|line| line.contains(" Up"));
        services(running.map(str::to_owned), facts)
    }

    /// How often the engine has restarted the service that crashes. `None`: it has no such container, or that was stopped.
    pub(crate) fn crashes(&self) -> Option<u64> {
        let engine = self.home.lab.engine_api(self.first_machine());
        // After a ^C, Compose may leave a container its temporary name.
        let mut all = self.containers(&engine).into_iter();
        let crash = all.find(|one| one["Labels"]["com.docker.compose.service"] == "crash")?;
        let path = format!("/containers/{}/json", field(&crash["Id"]));
        let (_, found) = engine.request("GET", &path, None).ok()?;
        found["RestartCount"]
            .as_u64()
            .filter(|_| found["State"]["Running"] == true)
    }

    /// Whether an engine without Shoal has tried to start the sidecar before the container whose network it uses.
    pub(crate) fn has_dropped_sidecar(&self, facts: &Facts) -> bool {
        let engine = self.home.lab.engine_api(self.first_machine());
        let path = format!("/containers/{}-side-1/json", self.name);
        let has_error = |(_, found): (_, Value)| !field(&found["State"]["Error"]).is_empty();
        !self.has_shoal(facts) && engine.request("GET", &path, None).is_ok_and(has_error)
    }

    /// The alarms that name the app.
    pub(crate) fn alarms(&self) -> Vec<String> {
        let status = self
            .home
            .lab
            .api(1)
            .request("GET", "/shoal/v1/status", None);
        let all = status
            .map(|(_, status)| status["Alarms"].clone())
            .unwrap_or_default();
        let all = all.as_array().into_iter().flatten().map(field);
        Vec::from_iter(
            all.filter(|one| one.contains(&self.name))
                .map(str::to_owned),
        )
    }
}

fn machines_of(home: &Home, is_control: bool) -> std::ops::RangeInclusive<usize> {
    match is_control {
        true => home.spare()..=home.spare(),
        false => 1..=home.lab.size(),
    }
}

fn field(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Turns lines such as `db Up 3 seconds (healthy)` into `db (healthy), web`.
fn services(lines: impl Iterator<Item = String>, facts: &Facts) -> String {
    let mut all = BTreeMap::<String, Vec<String>>::new();
    for line in lines {
        let name = line.split(' ').next().unwrap_or_default();
        let health = match line.split_once('(').map(|(_, rest)| rest) {
            // The two sides would agree only a whole interval later.
            Some("health: starting)" | "healthy)") if facts.hold("slow-check") => {
                " (not unhealthy)".to_owned()
            }
            Some(health) => format!(" ({health}"),
            None => String::new(),
        };
        all.entry(name.to_owned())
            .or_default()
            .push(format!("{name}{health}"));
    }
    // It runs only now and then.
    all.remove("crash");
    Vec::from_iter(all.into_values().flatten()).join(", ")
}

fn read(text: &str, acknowledged: &[(u64, Instant)]) -> Ledger {
    let numbers = BTreeSet::from_iter(text.lines().filter_map(|line| line.parse::<u64>().ok()));
    let lost = acknowledged
        .iter()
        .filter(|(one, _)| !numbers.contains(one));
    let (mut ledger, mut open) = (Ledger::default(), None);
    ledger.lost.extend(lost);
    for (word, run) in text.lines().filter_map(|line| line.split_once(' ')) {
        match word {
            "start" => {
                ledger.kills += usize::from(open.replace(run).is_some());
                run.clone_into(&mut ledger.last_start);
            }
            "end" if open == Some(run) => open = None,
            _ => {}
        }
    }
    ledger
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ledger_tells_of_lost_writes_and_of_runs_that_did_not_end_first() {
        let acknowledged = [1, 2, 3].map(|number| (number, Instant::now()));
        let whole = read("start a\n1\n2\nend a\nstart b\n3\n", &acknowledged);
        assert_eq!((whole.lost.len(), whole.kills), (0, 0));
        let two_writers = read("start a\n1\nstart b\nend a\n3\n", &acknowledged);
        assert_eq!((two_writers.lost[0].0, two_writers.kills), (2, 1));
        assert_eq!(two_writers.last_start, "b");
    }
}
