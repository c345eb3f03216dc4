//! Makes faults happen to random machines and links.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use shoal_scheduler::{
    order::{Order, WriteConcern},
    task::{TaskId, TaskState},
};

use super::faults::{Fault, Struck};
use crate::{
    World,
    links::{Bursts, Latency, Loss},
};

/// If only this many agents run, no fault stops any of them.
pub(super) const RUNNING_MIN: usize = 2;
/// No further member is removed once a quarter of the machines were removed or wiped.
const REMOVED_SHARE: usize = 4;

impl Fault {
    /// Makes the fault happen to a random target. Returns `None` if nothing happened.
    pub(super) fn strike(self, world: &mut World, rng: &mut ChaCha8Rng) -> Option<Struck> {
        match self {
            Self::PowerCut
            | Self::AgentKill
            | Self::Leave
            | Self::StoreLost
            | Self::SetBack
            | Self::Wipe
            | Self::Removal => self.stop_one(world, rng),
            Self::Partition
            | Self::OneWayCut
            | Self::PartialCut
            | Self::Loss
            | Self::Bursts
            | Self::Disorder
            | Self::Latency
            | Self::ThinLinks => {
                self.disturb_links(world, rng);
                Some(Struck::Visibly)
            }
            _ => self.disturb_one(world, rng),
        }
    }

    /// Whether the fault ends a machine's membership. The machine can only join again as a new node.
    fn ends_membership(self) -> bool {
        matches!(self, Self::Wipe | Self::Removal)
    }

    /// Makes one of the faults happen that stop an agent or remove a member.
    fn stop_one(self, world: &mut World, rng: &mut ChaCha8Rng) -> Option<Struck> {
        let index = any_running(world, rng)?;
        let running = world.running().len();
        if running <= RUNNING_MIN.min(world.machines.len() - 1) {
            return None;
        }
        if self.ends_membership() && is_needed(world, index) {
            return None;
        }
        let stays = |one: usize| {
            one != index && world.machines[one].is_member && !world.machines[one].is_condemned
        };
        if self == Self::Wipe && !(0..world.machines.len()).any(stays) {
            return None;
        }
        // If a node is removed before the others know which machines it has admitted, these machines have to join
        // again.
        if self == Self::Removal && !world.admissions_are_known() {
            return None;
        }
        if self == Self::SetBack {
            return set_back(world, rng, index);
        }
        if self != Self::Removal {
            tracing::info!(machine = index + 1, "fault: {}", self.name());
        }
        let is_lost = match self {
            Self::PowerCut => world.cut_power(index),
            Self::StoreLost => {
                world.kill_agent(index);
                world.machines[index].disk.lose_entries();
                true
            }
            Self::Wipe => {
                world.wipe(index);
                true
            }
            Self::Removal => return remove(world, rng, index),
            Self::Leave => {
                world.leave(index);
                false
            }
            _ => {
                world.kill_agent(index);
                false
            }
        };
        Some(match is_lost {
            true => Struck::DiskLost(index),
            false => Struck::Visibly,
        })
    }

    fn disturb_links(self, world: &mut World, rng: &mut ChaCha8Rng) {
        tracing::info!("fault: {}", self.name());
        let all = 0..world.machines.len();
        let any = |rng: &mut ChaCha8Rng| rng.random_range(all.clone());
        let link = &mut world.links.link;
        match self {
            Self::Partition => {
                let (left, right): (Vec<usize>, Vec<usize>) =
                    all.partition(|_| rng.random_bool(0.5));
                world.links.partition(&left, &right);
            }
            Self::OneWayCut => world.links.cut_one_way(any(rng), any(rng)),
            Self::PartialCut => {
                for _ in 0..rng.random_range(1..=world.machines.len()) {
                    world.links.partition(&[any(rng)], &[any(rng)]);
                }
            }
            Self::Loss => {
                link.loss = Loss::Independent(f64::from(rng.random_range(1..3)) * 0.15);
            }
            Self::Bursts => {
                link.loss = Loss::Bursts(Bursts {
                    to_bad: 0.02,
                    to_good: 0.05,
                    loss_good: 0.0,
                    loss_bad: 0.7,
                });
            }
            Self::Disorder => (link.duplication, link.reordering) = (0.1, 0.2),
            Self::ThinLinks => link.bandwidth_bps = Some(rng.random_range(256_000..2_000_000)),
            _ => {
                let max = Duration::from_millis(rng.random_range(5..100));
                link.latency = Latency::between(Duration::from_micros(200), max);
            }
        }
    }

    fn disturb_one(self, world: &mut World, rng: &mut ChaCha8Rng) -> Option<Struck> {
        if self == Self::Join {
            return join_one(world, rng);
        }
        let index = any_running(world, rng)?;
        if self == Self::Move && is_needed(world, index) {
            return None;
        }
        tracing::info!(machine = index + 1, "fault: {}", self.name());
        let machine = &mut world.machines[index];
        match self {
            Self::Freeze => world.freeze(index, seconds(rng, 1, 12)),
            Self::SlowMachine => machine.work = Duration::from_millis(rng.random_range(1..=15)),
            Self::Move => world.move_address(index),
            Self::FullDisk => machine.disk.is_full = true,
            Self::SlowDisk => machine.disk.delay = Duration::ZERO..=seconds(rng, 1, 2),
            Self::StoreDamaged => {
                machine.disk.is_damaged = true;
                return Some(Struck::DiskLost(index));
            }
            Self::ClockJump => machine.clock.ahead = seconds(rng, 0, 86_400),
            Self::ClockDrift => world.drift(index, rng.random_range(-10_000..=10_000)),
            _ => fail_a_task(world, rng, index)?,
        }
        Some(Struck::Visibly)
    }
}

/// Whether this machine must stay a member and keep its address. If some machines are behind NATs, they can only
/// reconnect through machines that are not.
pub(super) fn is_needed(world: &World, index: usize) -> bool {
    let has_nat = world.machines.iter().any(|machine| machine.is_behind_nat);
    has_nat && !world.machines[index].is_behind_nat
}

fn any_running(world: &World, rng: &mut ChaCha8Rng) -> Option<usize> {
    super::outages::target(world, &world.running(), rng)
}

/// Restores a random earlier copy of this machine's disk. Returns `None` if there is no copy, or if somebody has
/// ordered the machine's removal.
fn set_back(world: &mut World, rng: &mut ChaCha8Rng, index: usize) -> Option<Struck> {
    let machine = &world.machines[index];
    let copies = machine.backups.len();
    if copies == 0 || machine.is_condemned {
        return None;
    }
    let copy = rng.random_range(0..copies);
    tracing::info!(machine = index + 1, copy, copies, "fault: set-back");
    world
        .set_back(index, copy)
        .then_some(Struck::DiskSetBack(index))
}

/// Lets a random member remove this machine, or sends that member a write that was forged with the old disk of a
/// removed machine. Only a few machines are removed, so that a cluster remains.
fn remove(world: &mut World, rng: &mut ChaCha8Rng, index: usize) -> Option<Struck> {
    let by = any_running(world, rng).filter(|by| world.accepts_orders(*by))?;
    if rng.random_bool(0.5) && world.forge(by, rng) {
        return Some(Struck::Visibly);
    }
    let machines = world.machines.iter();
    let lost = machines
        .filter(|one| one.keys > 0 || one.is_condemned)
        .count();
    if by == index || lost * REMOVED_SHARE >= world.machines.len() {
        return None;
    }
    tracing::info!(machine = index + 1, by = by + 1, "fault: removal");
    world.machines[index].is_condemned = true;
    world.copy_disk(index);
    let node = world.machines[index].id();
    let order = Order::RemoveNode { node, force: true };
    world.order_with(by, order, WriteConcern::One);
    Some(Struck::Removed(index, node))
}

/// Lets a machine outside the cluster ask a member to admit it.
fn join_one(world: &mut World, rng: &mut ChaCha8Rng) -> Option<Struck> {
    let by = any_running(world, rng).filter(|by| !world.machines[*by].is_condemned)?;
    let outside = |one: &&usize| !world.machines[**one].is_member;
    let all: Vec<usize> = (0..world.machines.len()).collect();
    let newcomer = *all.iter().find(outside)?;

    world.ask_to_join(newcomer, by)?;
    tracing::info!(machine = newcomer + 1, by = by + 1, "fault: join");
    Some(Struck::Visibly)
}

fn seconds(rng: &mut ChaCha8Rng, from: u64, to: u64) -> Duration {
    Duration::from_secs(rng.random_range(from..=to))
}

fn fail_a_task(world: &mut World, rng: &mut ChaCha8Rng, index: usize) -> Option<()> {
    let tasks = world.machines[index].tasks.values();
    let running: Vec<TaskId> = tasks
        .filter(|task| task.is_running)
        .map(|task| task.report.id)
        .collect();
    let task = *running.get(rng.random_range(0..running.len().max(1)))?;
    let error = "task: non-zero exit (1)";
    world.end_task(index, task, TaskState::Failed, error);
    Some(())
}
