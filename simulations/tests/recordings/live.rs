//! A simulated cluster that is recorded as a real one is. Its nodes and services have other ids than those of a replay.

use std::time::Duration;

use serde_json::{Value, json};
use shoal_membership::{NodeId, Now, Profile};
use shoal_scheduler::{
    order::Order,
    peer::Input,
    recording::{self, Agent, Journal, Page, Recorder, Request},
    task::{Slot, TaskId},
};
use shoal_sim::{
    World,
    replay::{Ending, Happening, Replay},
};

const STEP: Duration = Duration::from_millis(20);
const STEPS_BETWEEN_REQUESTS: u32 = 25;

/// The cluster, the journals of its agents, and a recorder at the first node.
pub(crate) struct Live {
    pub(crate) world: World,
    /// Each with the time at which its agent has started.
    pub(crate) journals: Vec<(Journal, Duration)>,
    recorder: Option<(Recorder, Duration)>,
    steps: u32,
    tasks: Vec<TaskId>,
    /// The tasks that have started since the recording began: time, slot and node.
    pub(crate) starts: Vec<(Duration, String, String)>,
}

impl Live {
    /// A cluster of five nodes with the service `web`, and a sixth machine that may join.
    pub(crate) fn new() -> Self {
        let mut world = World::new(6, Profile::Lan, 99);
        (1..6).for_each(|node| world.wipe(node));
        world.found_with(5);
        let closed = |_| (Journal::new(Agent::default()), Duration::ZERO);
        let mut live = Self {
            world,
            journals: (0..6).map(closed).collect(),
            recorder: None,
            steps: 0,
            tasks: Vec::new(),
            starts: Vec::new(),
        };
        live.deploy(0, &service("web", 7));
        live.run(3);
        live
    }

    pub(crate) fn deploy(&mut self, node: usize, spec: &Value) {
        let (spec_json, view) = (spec.to_string(), self.view(node));
        let known = view
            .services
            .values()
            .find(|one| one.spec.name == spec["Name"]);
        let order = match known {
            None => Order::CreateService { spec_json },
            Some(known) => Order::UpdateService {
                service: known.id,
                version: known.version,
                spec_json: Some(spec_json),
            },
        };
        self.world.order(node, order);
    }

    pub(crate) fn view(
        &mut self,
        node: usize,
    ) -> std::sync::Arc<shoal_scheduler::view::ClusterView> {
        self.world.machines[node].peer.as_mut().unwrap().view()
    }

    /// Starts an agent again, or lets a new machine join.
    pub(crate) fn boot(&mut self, node: usize) {
        let machine = &self.world.machines[node];
        let agent = Agent {
            run: machine.life,
            had_tasks: machine.tasks.values().any(|task| task.is_running),
            ..Agent::default()
        };
        self.journals[node] = (Journal::new(agent), self.world.now());
        self.world.boot(node);
        self.world.ask_to_join(node, 0);
    }

    pub(crate) fn record(&mut self, bytes_max: u64) {
        let request = Request {
            wants_state: true,
            ..Request::default()
        };
        let wall = Duration::from_secs(1_800_000_000);
        let recorder = Recorder::begin(self.page(0, request), wall, bytes_max);
        self.recorder = Some((recorder, self.world.now()));
        self.world.takes_notes = true;
        self.starts.clear();
    }

    /// The clocks of a machine. No two machines have booted at the same time.
    pub(crate) fn now(&self, node: usize) -> Now {
        Now {
            monotonic: self.world.now() - self.journals[node].1,
            wall: Duration::ZERO,
            boot: self.world.now() + Duration::from_secs(1_000 * node as u64),
        }
    }

    pub(crate) fn page(&mut self, node: usize, request: Request) -> Page {
        let (view, now) = (self.view(node), self.now(node));
        let page = self.journals[node].0.answer(request, &view, now);
        serde_json::from_value(json!(page)).unwrap()
    }

    /// Shows an input to a node's journal, but not to its peer. Returns the beacons that the journal wants to send.
    pub(crate) fn show(&mut self, node: usize, input: &Input) -> Vec<(NodeId, Vec<u8>)> {
        let (peer, now) = (self.world.machines[node].peer.as_ref(), self.now(node));
        self.journals[node].0.watch_input(input, peer.unwrap(), now)
    }

    pub(crate) fn add_page(&mut self, page: Page) {
        let (recorder, began) = self.recorder.as_mut().unwrap();
        if page.node == self.world.machines[0].id() {
            recorder.learn_members(&page);
        }
        recorder.add_page(page, self.world.now() - *began);
    }

    pub(crate) fn recorder(&mut self) -> &mut Recorder {
        &mut self.recorder.as_mut().unwrap().0
    }

    pub(crate) fn run(&mut self, seconds: u32) {
        for _ in 0..seconds * 50 {
            self.world.run_for(STEP);
            self.note_starts();
            (0..6).for_each(|node| self.tick(node));
            self.steps += 1;
            if self.steps.is_multiple_of(STEPS_BETWEEN_REQUESTS) {
                (0..6).for_each(|node| self.ask(node));
            }
        }
    }

    fn is_awake(&self, node: usize) -> bool {
        let machine = &self.world.machines[node];
        machine.peer.is_some() && machine.frozen_until <= self.world.now()
    }

    fn tick(&mut self, from: usize) {
        if !self.is_awake(from) {
            return;
        }
        let (view, now) = (self.view(from), self.now(from));
        let journal = &mut self.journals[from].0;
        journal.watch_view(&view, now);
        if journal
            .next_deadline()
            .is_none_or(|due| due > now.monotonic)
        {
            return;
        }
        for (to, bytes) in journal.tick(&view, now, |_| Some(Duration::from_millis(2))) {
            let to = self
                .world
                .machines
                .iter()
                .position(|one| one.id() == to)
                .unwrap();
            let [arrives, _] = self
                .world
                .links
                .datagram(from, to, bytes.len(), self.world.now());
            if arrives.is_some() && self.is_awake(to) {
                let (theirs, now) = (self.view(to), self.now(to));
                assert!(
                    self.journals[to]
                        .0
                        .take_beacon(view.this_node, &bytes, &theirs, now)
                );
            }
        }
    }

    pub(crate) fn ask(&mut self, node: usize) {
        if self.recorder.is_none() {
            return;
        }
        let (id, links) = (self.world.machines[node].id(), &self.world.links);
        let is_cut = links.is_cut(0, node) || links.is_cut(node, 0);
        if !self.is_awake(0) || !self.is_awake(node) || is_cut {
            return self.recorder().add_failure(id);
        }
        let request = self.recorder().request(id);
        let page = self.page(node, request);
        self.add_page(page);
    }

    fn note_starts(&mut self) {
        let began = self
            .recorder
            .as_ref()
            .map_or(Duration::ZERO, |(_, began)| *began);
        for (node, machine) in self.world.machines.iter().enumerate() {
            for task in machine.tasks.values() {
                if let (false, Slot::Number(number)) =
                    (self.tasks.contains(&task.report.id), task.report.slot)
                {
                    self.tasks.push(task.report.id);
                    let slot = format!("{}.{number}", task.spec.name);
                    self.starts
                        .push((self.world.now() - began, slot, name(node)));
                }
            }
        }
    }

    /// The deaths that nodes have found since the recording began: time, finder and dead node.
    pub(crate) fn deaths(&self) -> Vec<(Duration, String, String)> {
        let began = self.recorder.as_ref().unwrap().1;
        let deaths = self.world.notices.iter().filter(|notice| !notice.is_alive);
        deaths
            .map(|one| (one.at - began, name(one.by), name(one.about)))
            .collect()
    }

    /// Ends the recording, and returns its file.
    pub(crate) fn file(&mut self) -> String {
        let (recorder, began) = self.recorder.take().unwrap();
        String::from_utf8(recorder.end(self.world.now() - began)).unwrap()
    }
}

fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

pub(crate) fn service(name: &str, replicas: u64) -> Value {
    json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["sleep"]}},
        "Mode": {"Replicated": {"Replicas": replicas}},
    })
}

/// What a replay has reported.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Replayed {
    pub(crate) causes: Vec<String>,
    pub(crate) deaths: Vec<(Duration, String, String)>,
    pub(crate) starts: Vec<(Duration, String, String)>,
    pub(crate) stays: Vec<String>,
    pub(crate) ending: Ending,
}

pub(crate) fn prepare(file: &str, changes: &[&str]) -> Result<Replay, String> {
    let changes: Result<Vec<_>, _> = changes.iter().map(|text| text.parse()).collect();
    let recording = recording::read(file.as_bytes()).map_err(|error| error.to_string())?;
    Replay::new(&recording, &changes?)
}

pub(crate) fn replay(file: &str, changes: &[&str]) -> Replayed {
    let mut all = Replayed::default();
    let ending = prepare(file, changes)
        .unwrap()
        .run(1, &mut |at, happening| match happening {
            Happening::Cause(text) => all.causes.push(text),
            Happening::Down { by, node } => all.deaths.push((at, by, node)),
            Happening::Start { slot, on, .. } => all.starts.push((at, slot, on)),
            Happening::Stays { slot, .. } => all.stays.push(slot),
            Happening::Up { .. } => {}
        });
    Replayed { ending, ..all }
}

/// A recording of 30 s in which nothing happens.
pub(crate) fn quiet_file() -> &'static str {
    static FILE: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    FILE.get_or_init(|| {
        let mut live = Live::new();
        live.record(1 << 20);
        live.run(30);
        live.file()
    })
}
