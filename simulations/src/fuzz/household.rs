//! A cluster whose machines can run out of memory. Each machine dies in turn, while an app may leak and a worker may lie.
//!
//! The rules compare with what the machines really have and run, and with what was forecast before the death.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::{
    RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{
    capacity::{Cluster, Sample},
    order::Order,
    spec::{NodeSpec, ServiceSpec},
    task::{ServiceId, TaskId},
};

use super::{Violation, roles::change_role};
use crate::World;

const MIB: u64 = 1 << 20;
const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// In seconds: longer than the wait before a restore and all starts, and than a round of copies.
const SETTLE: u64 = 70;
/// The first machine has room for all apps, even after a leak.
const FIRST_SIZE: u64 = 8_192;

struct Household {
    world: World,
    rng: ChaCha8Rng,
    managers: usize,
    /// Whether the last machine is a worker that reports any figures about all services.
    has_liar: bool,
    names: BTreeMap<ServiceId, String>,
}

pub(super) fn run(seed: u64) -> Result<(), Violation> {
    let mut house = Household::new(seed);
    house.deploy()?;
    house.leak()?;
    if house.rng.random_bool(0.5) {
        house.rebalance()?;
    }
    let mut order = Vec::from_iter(0..house.managers);
    order.shuffle(&mut house.rng);
    order
        .into_iter()
        .try_for_each(|machine| house.lose(machine))
}

impl Household {
    fn new(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (managers, has_liar) = (rng.random_range(3..=4), rng.random_bool(0.3));
        let mut world = World::new(managers + usize::from(has_liar), Profile::Lan, seed);
        for index in 0..world.machines.len() {
            let size = match (1..managers).contains(&index) {
                true => 512 << rng.random_range(0..3),
                false => FIRST_SIZE,
            };
            world.machines[index].resize(index, 4_000_000_000, (size * MIB).cast_signed());
            world.set_engine(index, true);
        }
        world.runtime.copy = Duration::from_millis(100)..=Duration::from_secs(3);
        world.runtime.start = Duration::from_millis(100)..=Duration::from_secs(5);
        world.found();
        world.run_for(SAMPLE_EVERY);
        if let Some(view) = world.machines[0]
            .peer
            .as_mut()
            .filter(|_| has_liar)
            .map(|peer| peer.view())
        {
            world.order(
                0,
                change_role(
                    &view.nodes[&world.machines[managers].id()],
                    NodeSpec::WORKER,
                ),
            );
        }
        Self {
            world,
            rng,
            managers,
            has_liar,
            names: BTreeMap::new(),
        }
    }

    /// `wrong`: how a rule is broken, if it is.
    fn check(&self, rule: &'static str, wrong: Option<String>) -> Result<(), Violation> {
        wrong.map_or(Ok(()), |what| {
            Err(Violation {
                rule,
                what,
                at: self.world.now(),
            })
        })
    }

    fn pass(&mut self, seconds: u64) -> Result<(), Violation> {
        for _ in 0..seconds / SAMPLE_EVERY.as_secs() {
            self.world.run_for(SAMPLE_EVERY);
            for index in 0..self.managers {
                let killed = self
                    .world
                    .measure_memory(index)
                    .map(|name| format!("n{} has killed {name}", index + 1));
                self.check("no machine runs out of memory", killed)?;
            }
            if self.has_liar {
                let (mut lie, mut any) = (Sample::default(), || {
                    u64::MAX >> self.rng.random_range(0..64)
                });
                (lie.system, lie.memory) =
                    (any(), self.names.keys().map(|id| (*id, any())).collect());
                self.world.report_sample(self.managers, lie);
            }
        }
        Ok(())
    }

    /// The tasks that run, each with its service and its machine.
    fn tasks(&self) -> BTreeSet<(String, usize, TaskId)> {
        let of = |name: &String| {
            Vec::from_iter(
                self.world
                    .running_tasks(name)
                    .into_iter()
                    .map(|(at, id)| (name.clone(), at, id)),
            )
        };
        self.world.memory_of.keys().flat_map(of).collect()
    }

    fn place_of(&self, service: &str) -> Option<usize> {
        self.world.running_tasks(service).first().map(|(at, _)| *at)
    }

    fn model_on(&self, machine: usize) -> Cluster {
        self.world.machines[machine]
            .peer
            .as_ref()
            .map(|peer| peer.capacity())
            .unwrap_or_default()
    }

    /// Starts projects from the first machine. Most have a database, and many a server without data.
    fn deploy(&mut self) -> Result<(), Violation> {
        self.pass(10)?;
        let (copies, home) = (
            self.rng.random_range(1..=2).to_string(),
            self.world.machines[0].id().to_string(),
        );
        for number in 0..self.rng.random_range(3..9) {
            let shapes: [&[&str]; 4] = [&["db"], &["db", "web"], &["db", "web"], &["api", "web"]];
            let shape = shapes[self.rng.random_range(0..if number == 0 { 4 } else { 3 })];
            for part in shape {
                let (app, name) = (format!("app{number}"), format!("app{number}_{part}"));
                let mut spec = json!({"Name": name, "Mode": {"Replicated": {"Replicas": 1}}});
                spec["Labels"] =
                    json!({ServiceSpec::STACK_LABEL: app, ServiceSpec::CONTAINER_NAME_LABEL: ""});
                spec["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.feature==compose"]);
                spec["TaskTemplate"]["ContainerSpec"] =
                    json!({"Image": "app", "Command": ["serve"]});
                if *part == "db" {
                    let labels = json!({ServiceSpec::STACK_LABEL: app, "shoal.copies": copies, "shoal.every": "20s", "shoal.restore_after": "20s"});
                    let mount = json!({"Type": "volume", "Source": name, "Target": "/data", "VolumeOptions": {"Labels": labels}});
                    spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = json!([mount]);
                    spec["Labels"][ServiceSpec::FIRST_HOME_LABEL] = json!(home);
                }
                // An app without data may start anywhere, and nobody knows its size before.
                let most = if shape[0] == "db" { 350 } else { 64 };
                self.world
                    .memory_of
                    .insert(name, self.rng.random_range(10..most) * MIB);
                self.world.order(
                    0,
                    Order::CreateService {
                        spec_json: spec.to_string(),
                    },
                );
            }
        }
        self.pass(SETTLE)?;
        let tasks = self
            .world
            .machines
            .iter()
            .flat_map(|one| one.tasks.values());
        self.names = tasks
            .map(|task| (task.report.service, task.spec.name.clone()))
            .collect();
        self.check_whole()
    }

    /// Whether a machine has much more room than some services need. Footprints are rounded up, and there is a reserve.
    fn has_ample_room(&self, machine: usize, needed: u64) -> bool {
        let size = self.world.machines[machine]
            .facts(machine)
            .memory_bytes
            .unsigned_abs();
        self.world.free_memory(machine) >= Some(needed + size / 4 + 64 * MIB)
    }

    fn check_whole(&self) -> Result<(), Violation> {
        let missing = self
            .world
            .memory_of
            .keys()
            .find(|name| !self.world.runs_exactly(name, 1));
        self.check("with all machines up, each app runs once", missing.cloned())?;
        let apart = self.world.memory_of.iter().find(|(name, bytes)| {
            let leader = ["db", "api"]
                .iter()
                .find_map(|part| self.place_of(&name.replace("web", part)));
            leader.is_some_and(|at| {
                at < self.managers
                    && self.place_of(name) != Some(at)
                    && self.has_ample_room(at, **bytes)
            })
        });
        self.check(
            "an app runs on one machine while it fits",
            apart.map(|(name, _)| name.clone()),
        )
    }

    /// Lets time pass in which no task may start or stop.
    fn keep_still(&mut self, seconds: u64) -> Result<(), Violation> {
        let before = self.tasks();
        self.pass(seconds)?;
        let changed = before
            .symmetric_difference(&self.tasks())
            .next()
            .map(|task| format!("{task:?}"));
        self.check("footprints alone move nothing", changed)
    }

    /// Lets a service of the first machine grow, perhaps until no other machine could run it.
    fn leak(&mut self) -> Result<(), Violation> {
        let own = Vec::from_iter(self.tasks().into_iter().filter(|task| task.1 == 0));
        let Some((name, ..)) = own.choose(&mut self.rng) else {
            return Ok(());
        };
        for _ in 0..self.rng.random_range(0..5) {
            self.world
                .memory_of
                .entry(name.clone())
                .and_modify(|bytes| *bytes += 400 * MIB);
            self.keep_still(15)?;
        }
        self.keep_still(30)
    }

    fn rebalance(&mut self) -> Result<(), Violation> {
        let moves = self.model_on(0).rebalance();
        for one in &moves {
            let (service, slot) = one.parts[0].slots[0];
            self.world.order(
                0,
                Order::MoveVolume {
                    service,
                    slot,
                    node: Some(one.to),
                    rate_max: 0,
                },
            );
            self.pass(20)?;
            let place = self
                .place_of(&self.names[&service])
                .map(|at| self.world.machines[at].id());
            self.check(
                "the moves of a rebalance succeed",
                (place != Some(one.to)).then(|| one.parts[0].app.clone()),
            )?;
        }
        self.pass(SETTLE)?;
        self.check_whole()
    }

    /// Cuts the power of a machine, and brings it back.
    fn lose(&mut self, dead: usize) -> Result<(), Violation> {
        let witness = (dead + 1) % self.managers;
        let (model, before) = (self.model_on(witness), self.tasks());
        let forecast = model.failover(Some(self.world.machines[dead].id()));
        tracing::info!(
            machine = dead + 1,
            ?before,
            "drill: power cut in the household"
        );
        self.world.cut_power(dead);
        self.pass(SETTLE)?;
        let after = self.tasks();
        // A service without data may follow its app.
        let stopped = before.difference(&after).find(|(name, at, _)| {
            *at != dead && (name.ends_with("db") || self.place_of(name).is_none())
        });
        self.check(
            "nothing healthy stops for lack of room",
            stopped.map(|task| format!("{task:?}")),
        )?;
        let view = self.world.machines[witness]
            .peer
            .as_mut()
            .map(|peer| peer.view());
        for part in &model.parts {
            let (id, name) = (part.slots[0].0, &self.names[&part.slots[0].0]);
            let wrong_if =
                |is_wrong: bool| (is_wrong && self.place_of(name).is_none()).then(|| name.clone());
            let was_promised = forecast
                .fate_of(part)
                .is_none_or(|fate| fate.heir.is_some());
            // The forecast may count on the room of the worker.
            self.check(
                "what was forecast to come back does",
                wrong_if(was_promised && !self.has_liar),
            )?;
            let needed = self
                .world
                .memory_of
                .iter()
                .filter(|(other, _)| other.starts_with(&part.app))
                .map(|(_, bytes)| bytes)
                .sum();
            self.check(
                "what fits, runs",
                wrong_if(
                    (0..self.managers).any(|at| at != dead && self.has_ample_room(at, needed)),
                ),
            )?;
            let says_why = view.iter().flat_map(|view| &view.pending).any(|one| {
                one.service == id && one.reason.contains(shoal_scheduler::capacity::NO_ROOM)
            });
            self.check("what waits for room says so", wrong_if(!says_why))?;
        }
        self.world.boot(dead);
        self.pass(SETTLE * 2)?;
        self.check_whole()?;
        self.keep_still(20)
    }
}
