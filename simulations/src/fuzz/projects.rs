//! Random orders about whole apps, and faults at each step of their operations.

use std::time::Duration;

use rand::{
    RngExt,
    seq::{IndexedRandom, IteratorRandom},
};
use rand_chacha::ChaCha8Rng;
use shoal_scheduler::{
    app::Part,
    order::{Order, WriteConcern},
    recovery::{Obstacle, Step},
    task::Slot,
};

use super::{Run, Violation, faults::Fault, mending, outages};
use crate::{
    World,
    audit::Exemption,
    project::{Project, release_of},
};

const PROJECTS: [Project; 2] = [Project("shop"), Project("wiki")];
/// Long enough for the first copies.
const SETTLE: Duration = Duration::from_secs(40);
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Gives a random order on a machine. Returns false if that one is not possible.
pub(super) fn order_any(world: &mut World, machine: usize, rng: &mut ChaCha8Rng) -> bool {
    let (project, release) = (
        PROJECTS[rng.random_range(0..PROJECTS.len())],
        world.now().as_secs(),
    );
    // The API delays requests until then.
    let Some(peer) = world.machines[machine]
        .peer
        .as_mut()
        .filter(|peer| peer.knows_cluster())
    else {
        return false;
    };
    let view = peer.view();
    let service = view
        .services
        .values()
        .find(|one| one.spec.stack() == Some(project.0));
    let (what, command) = match (service, rng.random_range(0..12)) {
        (None, _) | (_, 0..3) => ("up", Some(project.up(peer, release, None))),
        (_, 3..6) => ("undo", project.undo(peer)),
        (_, 6) => ("update", project.update(peer, release)),
        (_, 7) => ("down", Some(project.down(peer))),
        (_, 8) => ("restore", project.restore(peer)),
        (_, 9) => ("cancel", Some(project.cancel(false))),
        (Some(one), 10) => (
            "copy-every",
            release_of(&one.spec).map(|same| project.up(peer, same, Some("20s"))),
        ),
        (Some(one), _) => (
            "move",
            Some(
                Order::MoveVolume {
                    service: one.id,
                    slot: Slot::Number(1),
                    node: view.nodes.keys().copied().choose(rng),
                    rate_max: 0,
                }
                .into(),
            ),
        ),
    };
    command
        .map(|command| {
            tracing::info!(machine = machine + 1, app = project.0, "order: {what}");
            world.command(machine, command, WriteConcern::One)
        })
        .is_some()
}

fn recover(world: &mut World, by: usize, project: Project) {
    let Some(peer) = &mut world.machines[by].peer else {
        return;
    };
    let waits = peer.data_overview().copied.iter().any(|data| {
        data.name.starts_with(project.0)
            && data.step == Step::Blocked(Obstacle::Manual)
            && data.restorable.is_some()
            && peer.roster().all(|node| node.to_string() != data.home)
    });
    if let Some(command) = waits.then(|| project.restore(peer)).flatten() {
        tracing::info!(app = project.0, "a person recovers an app");
        world.audit.exempts(Exemption::Recovery, true);
        world.command(by, command, WriteConcern::One);
    }
}

impl Run<'_> {
    /// Deploys two versions of the projects. Then a fault hits a random step of a random operation.
    pub(super) fn interrupt_operation(&mut self, rng: &mut ChaCha8Rng) -> Result<(), Violation> {
        self.world.audit.drill = None;
        let managers = Vec::from_iter(
            self.world
                .running()
                .into_iter()
                .filter(|one| self.world.accepts_orders(*one)),
        );
        let (Some(&first), Some(&origin)) = (managers.choose(rng), managers.choose(rng)) else {
            return Ok(());
        };
        for release in 1..=2 {
            for project in PROJECTS {
                if let Some(command) = self.world.machines[first]
                    .peer
                    .as_mut()
                    .map(|peer| project.up(peer, release, None))
                {
                    self.world.command(first, command, WriteConcern::One);
                }
            }
            self.pass(SETTLE)?;
        }
        order_any(&mut self.world, origin, rng);
        let (step, end) = (rng.random_range(0..4), self.world.now() + SETTLE);
        let is_before = |world: &World| {
            world.machines[origin]
                .peer
                .iter()
                .flat_map(|peer| peer.apps().values())
                .flat_map(|app| &app.operation)
                .any(|one| one.done < step)
        };
        self.pass(LOOK_EVERY)?;
        while is_before(&self.world) && self.world.now() < end {
            self.pass(LOOK_EVERY)?;
        }
        let (victim, fault) = (
            [first, origin][rng.random_range(0..2)],
            [
                Fault::PowerCut,
                Fault::Reboot,
                Fault::AgentKill,
                Fault::Partition,
            ][rng.random_range(0..4)],
        );
        tracing::info!(
            machine = victim + 1,
            step,
            "drill: {} during an operation",
            fault.name()
        );
        *self.drills.entry("operation").or_default() += 1;
        match fault {
            Fault::AgentKill => self.world.kill_agent(victim),
            Fault::Partition => outages::isolate(&mut self.world, &[victim]),
            _ => self.hit(fault, victim),
        }
        self.pass(Duration::from_secs(rng.random_range(1..100)))?;
        mending::mend_all(&mut self.world);
        self.world.forget_old_addresses();
        self.pass(SETTLE)
    }

    /// Gives up the operations whose snapshots no machine has any more, and recovers what waits for that.
    pub(super) fn tend_projects(&mut self) {
        let world = &mut self.world;
        let Some(by) = world
            .running()
            .into_iter()
            .find(|one| world.accepts_orders(*one))
        else {
            return;
        };
        for project in PROJECTS {
            recover(world, by, project);
            let is_lost = |part: &Part| {
                !world.machines.iter().any(|one| {
                    one.has_agent()
                        && part
                            .copies
                            .get(&one.id().to_string())
                            .is_some_and(|name| one.snapshots.contains_key(name))
                })
            };
            let operation = world.machines[by]
                .peer
                .as_ref()
                .and_then(|peer| peer.apps().get(project.0)?.operation.as_ref());
            if world.audit.exempts(
                Exemption::Cancel,
                operation
                    .is_some_and(|one| one.obstacle.is_some() && one.parts.iter().any(is_lost)),
            ) {
                tracing::info!(app = project.0, "a person cancels an operation");
                world.command(by, project.cancel(true), WriteConcern::One);
            }
        }
    }
}
