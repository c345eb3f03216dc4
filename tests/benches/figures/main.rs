//! Measures real processes: the time from the creation of a service until all its tasks run, the time from a power cut
//! until all replicas run elsewhere, the gap while a single replica moves, and the resources that an idle agent uses.
//!
//!     cargo build --release && cargo bench -p shoal-tests --bench figures -- [--cuts N] [--idle SECONDS]
//!
//! The bytes on the network are those of the loopback interface, with IP and UDP headers. They are only right if
//! no other program uses the interface, as in `unshare -n sh -c 'ip link set lo up; exec ...'`.
//!
//! With `--containers`, it measures only idle agents on machines with a container engine: first without containers, and
//! then with 100 containers on one network. This needs root and everything that `tests/lab check` asks for.
//! With `--volumes`, it measures moves of containers and their volumes on such machines. With `--copies`, it measures
//! their copies, and a shared volume. With `--pauses`, it measures how long a snapshot of many files pauses their task.
//! With `--mirror`, it measures the pauses, a move and a power cut of a large mirrored app.
//! With `--status`, it compares `shoal status` with `shoal service ls`.

#![allow(
    missing_docs,
    clippy::print_stdout,
    reason = "a benchmark prints its results"
)]

mod copies;
mod idle;
mod mirror;
mod pauses;
mod status;
mod volumes;

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use serde_json::json;
use shoal_tests::{Cluster, LAB_IMAGE, Lab, Running, within};

use idle::Average;

const NODES: usize = 5;
const REPLICAS: usize = 10;
const SERVICES: usize = 10;
/// The number of machines with a container engine, and of the containers on them.
const MACHINES: usize = 3;
const CONTAINERS: usize = 100;
const SOON: Duration = Duration::from_secs(60);
/// How long a machine stays off after its tasks run elsewhere. If it were back within five seconds, the other nodes would
/// take its death for a mistake, and check its next death for up to a second longer.
const OFF: Duration = Duration::from_secs(6);
/// Time limit for the start of all containers.
const STARTED: Duration = Duration::from_secs(300);
/// Time limit for a new cluster until all its nodes vote on leases.
const VOTING: Duration = Duration::from_secs(180);

fn main() {
    let cuts = option("--cuts").unwrap_or(10);
    let idle = Duration::from_secs(option("--idle").unwrap_or(60));
    println!("| what | figure |\n|---|---|");
    if std::env::args().any(|argument| argument == "--containers") {
        return idle_with_containers(idle);
    }
    if std::env::args().any(|argument| argument == "--volumes") {
        return volumes::measure();
    }
    if std::env::args().any(|argument| argument == "--copies") {
        return copies::measure(idle);
    }
    if std::env::args().any(|argument| argument == "--pauses") {
        return pauses::measure();
    }
    if std::env::args().any(|argument| argument == "--mirror") {
        return mirror::measure();
    }
    if std::env::args().any(|argument| argument == "--status") {
        return status::measure();
    }
    deploying_and_healing(cuts);
    moving(cuts);
    idle_with_processes(idle);
}

/// The number after an option. Ignores the options that `cargo bench` adds.
fn option(name: &str) -> Option<u64> {
    let arguments: Vec<String> = std::env::args().collect();
    let at = arguments.iter().position(|argument| argument == name)?;
    arguments.get(at + 1)?.parse().ok()
}

/// Creates a service through the API, without waiting for its tasks.
fn create_service(cluster: &Cluster, name: &str, replicas: usize, command: &[&str]) {
    let spec = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": command}},
        "Mode": {"Replicated": {"Replicas": replicas}},
    });
    let answer = cluster[0].request("POST", "/services/create", Some(&spec));
    let is_created = matches!(answer, Ok((201, _)));
    assert!(is_created, "the service was refused: {answer:?}");
}

/// Waits until each slot of a service has exactly one process. Returns the time since `start`, and the processes.
fn wait_until_runs(cluster: &Cluster, start: Instant, service: &str) -> (Duration, Vec<Running>) {
    let running = within(SOON, "all tasks run", || {
        cluster.runs_once(service, REPLICAS)
    });
    (start.elapsed(), running)
}

fn deploying_and_healing(cuts: u64) {
    let mut cluster = Cluster::of(NODES);
    let (mut deploying, mut healing) = (Vec::new(), Vec::new());
    for cut in 0..cuts {
        let service = format!("web{cut}");
        let start = Instant::now();
        create_service(&cluster, &service, REPLICAS, &["sleep", "100000"]);
        let (deployed, running) = wait_until_runs(&cluster, start, &service);
        deploying.push(deployed);
        let runs_some = |at: &usize| running.iter().any(|task| task.node == cluster[*at].id());
        let Some(victim) = (1..NODES).find(runs_some) else {
            continue;
        };
        let start = Instant::now();
        cluster[victim].cut_power();
        healing.push(wait_until_runs(&cluster, start, &service).0);
        cluster[0].shoal(&["service", "rm", &service]).ok();
        std::thread::sleep(OFF);
        cluster[victim].start(&[]);
        cluster.wait_until_all_ready();
    }
    let what = format!(
        "from the creation of a service until its {REPLICAS} processes run, {NODES} agents"
    );
    print_times(&what, &mut deploying);
    let what = format!("from a power cut until all {REPLICAS} run again");
    print_times(&what, &mut healing);
}

/// Drains the node of a service with one replica. The old task stops before the new one starts, so for a moment none
/// runs. The task keeps writing the time into a file, and the longest pause in there is the gap.
fn moving(times: u64) {
    let cluster = Cluster::of(NODES);
    let file = cluster.folder().join("times");
    // `runs_once` finds tasks by this variable. It must not find the programs that the task starts.
    let program = format!(
        "unset SHOAL_NODE_ID; while :; do date +%s%N >>{}; sleep 0.005; done",
        file.display()
    );
    create_service(&cluster, "bot", 1, &["sh", "-c", &program]);
    let mut gaps = Vec::new();
    for _ in 0..times {
        // The file must not contain earlier gaps. Empty it first, because the task may move back at any time.
        fs::write(&file, "").expect("the task's file can be emptied");
        let before = within(SOON, "the task runs", || cluster.runs_once("bot", 1));
        let home = (0..NODES).find(|at| cluster[*at].id() == before[0].node);
        let name = cluster[home.expect("a node of the cluster")]
            .hostname
            .as_str();
        let change = |availability: &str| {
            let words = ["node", "update", "--availability", availability, name];
            cluster[0].shoal(&words).ok();
        };
        change("drain");
        within(SOON, "the task runs elsewhere", || {
            let running = cluster.runs_once("bot", 1)?;
            let has_moved = running[0].node != before[0].node;
            has_moved.then_some(()).ok_or("not yet".to_owned())
        });
        let old = written(&file).len();
        within(SOON, "the new task writes the time", || {
            let is_writing = written(&file).len() > old;
            is_writing.then_some(()).ok_or("not yet".to_owned())
        });
        let seen = written(&file);
        change("active");
        let pauses = seen.windows(2).map(|two| two[1].saturating_sub(two[0]));
        gaps.push(Duration::from_nanos(pauses.max().unwrap_or(0)));
    }
    let what = "while a node is drained, no task of a service with one replica runs for";
    print_times(what, &mut gaps);
}

/// The times in the file of a task, in nanoseconds.
fn written(file: &Path) -> Vec<u64> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.lines().filter_map(|line| line.parse().ok()).collect()
}

fn idle_with_processes(time: Duration) {
    let cluster = Cluster::of(NODES);
    for number in 0..SERVICES {
        create_service(&cluster, &format!("s{number}"), 1, &["sleep", "100000"]);
    }
    for number in 0..SERVICES {
        cluster.wait_until_settled(&format!("s{number}"), 1, SOON);
    }
    wait_until_all_vote(&cluster);
    let agents: Vec<i32> = (0..NODES).filter_map(|at| cluster[at].pid()).collect();
    let average = Average::of(&agents, time);
    let figure = format!(
        "{:.1} MiB anonymous, {:.1} MiB file-backed, {:.2} % of a processor, {:.1} KB/s of traffic, {:.0} bytes written to the disk in {} s",
        average.anonymous_mib,
        average.file_mib,
        average.processor,
        average.loopback / 1e3,
        average.written,
        time.as_secs(),
    );
    let what = format!("an idle agent in a cluster of {NODES} nodes with {SERVICES} services");
    print_row(&what, &figure);
}

/// A new cluster has a single voter for leases. After about half a minute, the other nodes become voters, and all disks
/// record that. The cluster is idle only after that.
fn wait_until_all_vote(cluster: &Cluster) {
    within(VOTING, "all nodes vote on leases", || {
        (0..NODES).try_for_each(|at| {
            let found = cluster[at].get("/shoal/v1/voters")?;
            let count = found["Voters"].as_array().map_or(0, Vec::len);
            match count == NODES && found["Settled"] == true {
                true => Ok(()),
                false => Err(format!("{}: {found}", cluster[at].name)),
            }
        })
    });
}

fn idle_with_containers(time: Duration) {
    let Some(lab) = Lab::up(MACHINES) else { return };
    let pid = |machine: usize| {
        let file = lab.agent_folder(machine).with_file_name("agent.pid");
        fs::read_to_string(file).ok()?.trim().parse::<i32>().ok()
    };
    let agents: Vec<i32> = (1..=MACHINES).filter_map(pid).collect();
    let measure = |what: &str| {
        let average = Average::of(&agents, time);
        let (anonymous, file, processor) =
            (average.anonymous_mib, average.file_mib, average.processor);
        let figure = format!(
            "{anonymous:.1} MiB anonymous, {file:.1} MiB file-backed, {processor:.2} % of a processor"
        );
        print_row(what, &figure);
    };
    let what = format!("an idle agent, {MACHINES} machines with a container engine each");
    measure(&what);
    let stack = format!(
        "services:\n  idle:\n    image: {LAB_IMAGE}\n    command: [sleep, \"1000000\"]\n    \
         deploy: {{replicas: {CONTAINERS}}}\n"
    );
    lab.deploy(1, "crowd", &stack);
    within(STARTED, "all containers run", || {
        let (_, tasks) = lab.try_ask(1, "GET", "/tasks", None)?;
        let states = tasks.as_array().into_iter().flatten();
        let states = states.map(|task| &task["Status"]["State"]);
        match states.filter(|state| *state == "running").count() {
            CONTAINERS => Ok(()),
            running => Err(format!("{running} of {CONTAINERS} run")),
        }
    });
    measure(&format!(
        "the same with {CONTAINERS} containers on one network"
    ));
}

fn print_times(what: &str, times: &mut [Duration]) {
    times.sort();
    let median = times.get(times.len().saturating_sub(1) / 2);
    if let (Some(median), Some(longest)) = (median, times.last()) {
        let (median, longest) = (shown(*median), shown(*longest));
        let figure = format!("median {median}, longest of {} runs {longest}", times.len());
        print_row(what, &figure);
    }
}

fn shown(time: Duration) -> String {
    match time < Duration::from_secs(1) {
        true => format!("{} ms", time.as_millis()),
        false => format!("{:.1} s", time.as_secs_f64()),
    }
}

fn print_row(what: &str, figure: &str) {
    println!("| {what} | {figure} |");
}
