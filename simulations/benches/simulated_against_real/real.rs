//! The measurements with real processes: agents on the loopback interface, whose tasks are processes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    time::Duration,
};

use serde_json::json;
use shoal_tests::Cluster;

use crate::{
    Options, REPLICAS_PER_NODE, SETTLE, WINDOW,
    inputs::{self, Inputs, Starts},
    quantity::{Quantity, Values},
    witnesses::{Moment, Stamps, logged, look, now},
};

/// A measurement that takes longer has failed. It is reported, and not counted.
const LIMIT: Duration = Duration::from_secs(60);

/// Measures all cluster sizes one after the other. Also returns the inputs for the simulator.
pub(crate) fn measure(options: &Options) -> std::io::Result<(Values, Inputs)> {
    let (mut values, mut starts, mut agents) = (Values::default(), BTreeMap::new(), Vec::new());
    let orders = inputs::measure_orders();
    let loopback = inputs::measure_loopback()?;
    for &nodes in &options.nodes {
        let mut bench = Bench {
            cluster: Cluster::of(nodes),
            nodes,
            values: &mut values,
            starts: &mut starts,
            agents: &mut agents,
        };
        bench.measure_idle(options.runs);
        for run in 0..options.runs {
            bench.repeat(run);
        }
    }
    let inputs = Inputs {
        order: inputs::spread(&orders),
        loopback: inputs::spread(&loopback),
        starts: starts
            .into_iter()
            .map(|(key, took): (_, Vec<f64>)| (key, inputs::spread(&took)))
            .collect(),
        agent: inputs::spread(&agents),
    };
    Ok((values, inputs))
}

struct Bench<'a> {
    cluster: Cluster,
    nodes: usize,
    values: &'a mut Values,
    /// The seconds that the processes of tasks took to start.
    starts: &'a mut BTreeMap<(usize, Starts), Vec<f64>>,
    /// The seconds that agents took to start.
    agents: &'a mut Vec<f64>,
}

impl Bench<'_> {
    /// Counts packets and bytes of an idle cluster with a service, in this many time windows.
    fn measure_idle(&mut self, windows: u64) {
        let service = "idle";
        let stamps = Stamps::new(self.cluster.folder(), service);
        self.deploy(service, &stamps);
        std::thread::sleep(SETTLE);
        for _ in 0..windows {
            let before = loopback_sent();
            std::thread::sleep(WINDOW);
            let after = loopback_sent();
            let each = |before: u64, after: u64| {
                after.saturating_sub(before) as f64 / WINDOW.as_secs_f64() / self.nodes as f64
            };
            let (bytes, packets) = (each(before.0, after.0), each(before.1, after.1));
            self.values.add(self.nodes, Quantity::Bytes, bytes);
            self.values.add(self.nodes, Quantity::Packets, packets);
        }
        self.cluster[0].shoal(&["service", "rm", service]).ok();
    }

    /// Measures a deployment, a power cut, and a node that leaves and comes back.
    fn repeat(&mut self, run: u64) {
        let service = format!("web{run}");
        let stamps = Stamps::new(self.cluster.folder(), &service);
        self.deploy(&service, &stamps);
        std::thread::sleep(Duration::from_millis(1_000 + run * 137 % 500));
        let others = self.nodes - 1;
        let place = |run: u64| 1 + usize::try_from(run).unwrap_or(0) % others;
        self.measure_cut(place(run), &stamps);
        self.cluster.wait_until_all_ready();
        self.wait_until_settled(&service);
        self.measure_return(place(run + 1), &stamps);
        self.cluster.wait_until_all_ready();
        self.cluster[0].shoal(&["service", "rm", &service]).ok();
        self.wait_until_settled("");
    }

    fn add(&mut self, quantity: Quantity, took: Option<f64>) {
        let nodes = self.nodes;
        match took {
            Some(took) => self.values.add(nodes, quantity, took),
            None => crate::note(&format!(
                "{nodes} nodes: {} took over {LIMIT:?}: not counted",
                quantity.words()
            )),
        }
    }

    fn deploy(&mut self, service: &str, stamps: &Stamps) {
        let replicas = self.nodes * REPLICAS_PER_NODE;
        let spec = json!({
            "Name": service,
            "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": stamps.command()}},
            "Mode": {"Replicated": {"Replicas": replicas}},
        });
        let start = now();
        let answer = self.cluster[0].request("POST", "/services/create", Some(&spec));
        if !matches!(answer, Ok((201, _))) {
            crate::note(&format!("the service was refused: {answer:?}"));
        }
        let running = look(LIMIT, || {
            let all = stamps.since(start);
            let slots: BTreeSet<&String> = all.iter().map(|stamp| &stamp.slot).collect();
            (slots.len() == replicas).then(|| latest(all.iter().map(|stamp| stamp.at)))
        });
        let decided = self.decided(start);
        let acting = decided.values().copied();
        let acting = (decided.len() >= replicas).then(|| latest(acting));
        if service != "idle" {
            self.add(Quantity::OrderToKnown, acting.map(|at| at - start));
            self.add(Quantity::OrderToRunning, running.map(|at| at - start));
        }
        self.note_starts(stamps, start, Starts::Many);
    }

    /// The times at which agents decided to start tasks, by task, from `since` on.
    fn decided(&self, since: Moment) -> BTreeMap<String, Moment> {
        (0..self.nodes)
            .flat_map(|at| logged(&self.cluster[at], &["starting a task"], since))
            .filter_map(|(at, line)| {
                let (_, rest) = line.split_once("task=")?;
                Some((rest.split_whitespace().next()?.to_owned(), at))
            })
            .collect()
    }

    /// Records how long each process took from its agent's decision until its first line.
    fn note_starts(&mut self, stamps: &Stamps, since: Moment, starts: Starts) {
        let decided = self.decided(since);
        let stamps = stamps.since(since);
        let took = stamps
            .iter()
            .filter_map(|stamp| Some(stamp.at - decided.get(&stamp.task)?));
        let all = self.starts.entry((self.nodes, starts)).or_default();
        all.extend(took);
    }

    fn measure_cut(&mut self, victim: usize, stamps: &Stamps) {
        let id = self.cluster[victim].id();
        let lost: BTreeSet<String> = slots_on(stamps, &id);
        let start = now();
        self.cluster[victim].cut_power();
        let others: Vec<usize> = (0..self.nodes).filter(|at| *at != victim).collect();
        let noticed = look(LIMIT, || {
            let says = |at: &usize| {
                let said = logged(&self.cluster[*at], &["node is down", &id], start);
                said.first().map(|(at, _)| *at)
            };
            let times = others.iter().map(says).collect::<Option<Vec<Moment>>>();
            if times.is_none() {
                std::thread::sleep(Duration::from_millis(50));
            }
            times
        });
        let first = noticed.as_ref().map(|times| earliest(times));
        let all = noticed.map(|times| latest(times.into_iter()));
        self.add(Quantity::CutToFirst, first.map(|at| at - start));
        self.add(Quantity::CutToAll, all.map(|at| at - start));
        if !lost.is_empty() {
            let replaced = look(LIMIT, || began(stamps, &lost, start, |node| node != id));
            self.add(Quantity::CutToReplaced, replaced.map(|at| at - start));
        }
        self.note_starts(stamps, start, Starts::Few);
        std::thread::sleep(crate::OFF);
        let start = self.start_agent(victim);
        look(LIMIT, || got_share(stamps, &id, lost.len(), start));
    }

    fn measure_return(&mut self, node: usize, stamps: &Stamps) {
        let id = self.cluster[node].id();
        let share = slots_on(stamps, &id);
        let start = now();
        self.cluster[node].signal(nix::sys::signal::Signal::SIGINT);
        self.cluster[node].wait_end(LIMIT);
        look(LIMIT, || began(stamps, &share, start, |node| node != id));
        std::thread::sleep(crate::OFF);
        let start = self.start_agent(node);
        if !share.is_empty() {
            let back = look(LIMIT, || got_share(stamps, &id, share.len(), start));
            self.add(Quantity::ReturnToShare, back.map(|at| at - start));
        }
        self.note_starts(stamps, start, Starts::Few);
    }

    /// Starts an agent, and records how long its process takes to start. Returns the time of the call.
    fn start_agent(&mut self, at: usize) -> Moment {
        let start = now();
        self.cluster[at].launch(&[]);
        let started = look(LIMIT, || {
            logged(&self.cluster[at], &["agent started"], start).pop()
        });
        self.agents.extend(started.map(|(at, _)| at - start));
        start
    }

    /// Waits until as many tasks run as this service has. An empty name means no tasks.
    fn wait_until_settled(&self, service: &str) {
        let wanted = match service {
            "" => 0,
            _ => self.nodes * REPLICAS_PER_NODE,
        };
        let settled = look(LIMIT, || {
            std::thread::sleep(Duration::from_millis(200));
            (self.cluster.processes().len() == wanted).then_some(())
        });
        if settled.is_none() {
            crate::note(&format!("{service}: there are not {wanted} processes"));
        }
    }
}

/// The slots whose latest process runs on this node.
fn slots_on(stamps: &Stamps, node: &str) -> BTreeSet<String> {
    let places = stamps.places().into_iter();
    places
        .filter(|(_, at)| at == node)
        .map(|(slot, _)| slot)
        .collect()
}

/// The time at which the last of these slots started on a node that `is_there` accepts. Starts before `since` don't
/// count. `None` if a slot has not started on such a node.
fn began(
    stamps: &Stamps,
    slots: &BTreeSet<String>,
    since: Moment,
    is_there: impl Fn(&str) -> bool,
) -> Option<Moment> {
    let mut first: BTreeMap<String, Moment> = BTreeMap::new();
    for stamp in stamps.since(since) {
        if is_there(&stamp.node) && slots.contains(&stamp.slot) {
            first.entry(stamp.slot).or_insert(stamp.at);
        }
    }
    (first.len() == slots.len()).then(|| latest(first.into_values()))
}

/// The time at which a node that has returned at `since` runs its share. It had `before` tasks.
fn got_share(stamps: &Stamps, node: &str, before: usize, since: Moment) -> Option<Moment> {
    let own = stamps
        .since(since)
        .into_iter()
        .filter(|stamp| stamp.node == node);
    let mut times = std::iter::once(since).chain(own.map(|stamp| stamp.at));
    times.nth(crate::tasks_after_return(before))
}

fn latest(times: impl Iterator<Item = Moment>) -> Moment {
    times.fold(f64::NEG_INFINITY, f64::max)
}

fn earliest(times: &[Moment]) -> Moment {
    times.iter().copied().fold(f64::INFINITY, f64::min)
}

/// Bytes and packets that all programs have sent over the loopback interface so far.
pub(crate) fn loopback_sent() -> (u64, u64) {
    let table = fs::read_to_string("/proc/net/dev").unwrap_or_default();
    let lines = table.lines();
    let mut found = lines.filter_map(|line| line.trim().strip_prefix("lo:"));
    let line = found.next().unwrap_or_default();
    let number = |place: usize| {
        let word = line.split_whitespace().nth(place);
        word.and_then(|word| word.parse().ok()).unwrap_or(0)
    };
    (number(8), number(9))
}
