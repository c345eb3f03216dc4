//! Measures the simulator itself: virtual seconds per second of CPU time, events, and memory, for different cluster
//! sizes.
//!
//!     cargo bench -p shoal-sim --bench scale -- [--steady SECONDS] [--replicas N] [--joined] [--until-running] NODES...
//!
//! With `--joined`, the nodes join one after another; otherwise they know one another from the start.
//! First the cluster is idle. Then services are deployed (by default one replica for every two nodes; 0: none),
//! the cluster is idle again, and a machine loses its power. With `--until-running`, the run ends as soon as all
//! replicas run. Times are CPU times of this process, so other programs hardly affect them.

#![allow(
    missing_docs,
    clippy::print_stdout,
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a bench measures time and prints it"
)]

use std::{collections::BTreeSet, time::Duration};

use shoal_membership::Profile;
use shoal_scheduler::order::Order;
use shoal_sim::{Traffic, World};

/// The same allocator as in `shoal-sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The maximum number of replicas that a service may have.
const SERVICE_REPLICAS: usize = 100_000;

/// The memory of this process in bytes, from `/proc/self/status`.
fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
    kib.unwrap_or(0) * 1024
}

/// The CPU time of this process in seconds, in user mode and in the kernel.
fn cpu_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let fields = after_name.split_whitespace().skip(11).take(2);
    let ticks: f64 = fields.filter_map(|field| field.parse::<f64>().ok()).sum();
    ticks / 100.0
}

struct Arguments {
    steady: Duration,
    replicas: Option<usize>,
    joined: bool,
    until_running: bool,
    sizes: Vec<usize>,
}

fn arguments() -> Arguments {
    let mut read = Arguments {
        steady: Duration::from_secs(60),
        replicas: None,
        joined: false,
        until_running: false,
        sizes: Vec::new(),
    };
    let mut given = std::env::args().skip(1);
    while let Some(argument) = given.next() {
        let mut number = || given.next().and_then(|number| number.parse::<usize>().ok());
        match argument.as_str() {
            "--steady" => read.steady = Duration::from_secs(number().unwrap_or(60) as u64),
            "--replicas" => read.replicas = number(),
            "--joined" => read.joined = true,
            "--until-running" => read.until_running = true,
            size => read.sizes.extend(size.parse::<usize>().ok()),
        }
    }
    if read.sizes.is_empty() {
        read.sizes = vec![10, 100, 1_000];
    }
    read
}

/// Lets time pass, and prints the speed and the memory.
fn measure(what: &str, world: &mut World, duration: Duration) {
    let (start, before) = (cpu_seconds(), world.traffic);
    world.run_for(duration);
    let took = (cpu_seconds() - start).max(0.01);
    let events = world.traffic.events - before.events;
    let nodes = world.machines.len() as f64;
    println!(
        "  {what}: {:.2} virtual seconds per second; {:.0} events per second, {:.1} per node and virtual \
         second; {:.0} KiB per node",
        duration.as_secs_f64() / took,
        events as f64 / took,
        events as f64 / nodes / duration.as_secs_f64(),
        resident_bytes() as f64 / nodes / 1024.0,
    );
}

/// A moment from which the costs of a phase are counted.
struct Start {
    cpu: f64,
    at: Duration,
    traffic: Traffic,
}

impl Start {
    fn now(world: &World) -> Self {
        Self {
            cpu: cpu_seconds(),
            at: world.now(),
            traffic: world.traffic,
        }
    }

    /// Lets time pass until the condition holds, and prints the costs since this moment. Returns false if the condition
    /// does not hold within two minutes.
    fn wait(&self, what: &str, world: &mut World, holds: impl Fn(&World) -> bool) -> bool {
        let mut shown_at = cpu_seconds();
        while !holds(world) {
            if world.now() > self.at + Duration::from_secs(120) {
                println!("  {what}: not within two minutes");
                return false;
            }
            world.run_for(Duration::from_millis(20));
            if cpu_seconds() > shown_at + 60.0 {
                shown_at = cpu_seconds();
                self.print(&format!("(waiting until {what})"), world);
            }
        }
        self.print(what, world);
        true
    }

    fn print(&self, what: &str, world: &World) {
        let nodes = world.machines.len() as u64;
        let tasks = world.machines.iter().map(|machine| machine.tasks.len());
        println!(
            "  {what}: after {:.2?} of virtual time and {:.1} s of CPU time; {} tasks were started; \
             {} messages and {} KiB per node; {} MiB of memory",
            world.now() - self.at,
            cpu_seconds() - self.cpu,
            tasks.sum::<usize>(),
            (world.traffic.messages - self.traffic.messages) / nodes,
            (world.traffic.message_bytes - self.traffic.message_bytes) / nodes / 1024,
            resident_bytes() >> 20,
        );
    }
}

/// Whether this many slots run, each exactly once.
fn each_runs_once(world: &World, replicas: usize) -> bool {
    let tasks = world.machines.iter().flat_map(|one| one.tasks.values());
    let running = tasks.filter(|task| task.is_running);
    let slots = Vec::from_iter(running.map(|task| (task.report.service, task.report.slot)));
    slots.len() == replicas && BTreeSet::from_iter(slots).len() == replicas
}

/// Whether all nodes hold the same reports, and each node's plan counts all replicas as running.
fn has_converged(world: &World, replicas: usize) -> bool {
    let mut peers = world.machines.iter().filter_map(|one| one.peer.as_ref());
    world.reports_agree()
        && each_runs_once(world, replicas)
        && peers.all(|peer| {
            let (input, _) = peer.placement();
            let running = input.running.values().map(|slots| slots.len());
            running.sum::<usize>() == replicas
        })
}

/// Deploys services, and then cuts the power of a machine.
fn deploy(world: &mut World, replicas: usize, arguments: &Arguments) {
    let all_run = |world: &World| each_runs_once(world, replicas);
    let start = Start::now(world);
    for first in (0..replicas).step_by(SERVICE_REPLICAS) {
        let replicas = SERVICE_REPLICAS.min(replicas - first);
        let spec_json = format!(
            r#"{{"Name":"web-{first}","TaskTemplate":{{"ContainerSpec":{{"Image":"scratch","Command":["serve"]}}}},"Mode":{{"Replicated":{{"Replicas":{replicas}}}}}}}"#
        );
        world.order(0, Order::CreateService { spec_json });
    }
    let what = format!("{replicas} replicas run");
    if !start.wait(&what, world, all_run) || arguments.until_running {
        return;
    }
    let converged = |world: &World| has_converged(world, replicas);
    start.wait("all nodes know all tasks", world, converged);
    measure("settling", world, Duration::from_secs(30));
    measure("steady", world, arguments.steady);
    if let Some((machine, _)) = world.running_tasks("web-0").last() {
        let start = Start::now(world);
        world.cut_power(*machine);
        start.wait("all replicas run again after a power cut", world, all_run);
    }
}

fn main() {
    let arguments = arguments();
    for &nodes in &arguments.sizes {
        let start = cpu_seconds();
        let mut world = if arguments.joined {
            World::cluster(nodes, Profile::Lan, 1)
        } else {
            World::prepared(nodes, Profile::Lan, 1)
        };
        println!(
            "{nodes} nodes: prepared in {:.1} s; {} MiB",
            cpu_seconds() - start,
            resident_bytes() >> 20
        );
        measure("steady", &mut world, arguments.steady);
        let everybody: Vec<usize> = (0..nodes).collect();
        println!(
            "  nodes see one another: {}, registries agree: {}",
            world.all_see(&everybody[..nodes.min(10)], &everybody),
            world.registries_agree()
        );
        let replicas = arguments.replicas.unwrap_or(nodes / 2);
        if replicas > 0 {
            deploy(&mut world, replicas, &arguments);
        }
    }
}
