//! Applies the plan's deployments and faults to the simulated cluster.

use std::collections::BTreeSet;

use rand::{Rng, RngExt};
use shoal_scheduler::{
    order::{Order, WriteConcern},
    peer::Peer,
};
use shoal_scheduler::{
    placement,
    spec::{ServiceSpec, zone},
};

use super::{Watch, link_faults};
use crate::{
    World,
    plan::{FaultKind, FaultPlan, Plan, PowerChange, ServicePlan, Which},
};

/// A fault that has happened and has not ended.
#[derive(Debug)]
pub(super) struct ActiveFault<'a> {
    pub(super) fault: &'a FaultPlan,
    /// The machines that it has hit. Empty for a fault of all links.
    pub(super) machines: Vec<usize>,
}

/// Orders a service of the plan.
pub(super) fn deploy(world: &mut World, plan: &Plan, service: &ServicePlan, watch: &mut Watch) {
    let nodes = plan.cluster.nodes;
    let expected = expected_tasks(world, plan, service);
    watch.dissemination.ordered(world, &service.name, expected);
    if plan.extras_of(service).tasks != crate::plan::extras::Tasks::Finish {
        watch.availability.ordered(&service.name, expected);
    }
    if world.has_rival() {
        return world.deploy_on_rival(&service.name, expected);
    }
    let order = Order::CreateService {
        spec_json: plan.spec_of(service).to_string(),
    };
    // Like a user, try the next node if this one is off.
    let mut candidates = (0..nodes).map(|step| (service.through - 1 + step) % nodes);
    let through = candidates.find(|node| world.machines[*node].has_agent());
    world.order_with(through.unwrap_or_default(), order, WriteConcern::One);
}

/// Switches a machine off or on, as the plan's trace of machines says.
pub(super) fn change_power(world: &mut World, change: PowerChange, watch: &mut Watch) {
    if change.is_up && !world.machines[change.machine].has_agent() {
        world.boot(change.machine);
        watch.detection.record_recovery(
            world,
            change.machine,
            FaultKind::Crash,
            std::iter::empty(),
        );
    } else if !change.is_up {
        watch
            .detection
            .record_fault(world, change.machine, FaultKind::Crash);
        world.thaw(change.machine);
        world.cut_power(change.machine);
        watch.stability.record_faults(&[change.machine]);
        watch.availability.record_fault(world, change.machine);
    }
}

/// Makes a fault happen. Returns the machines that it has hit.
pub(super) fn strike(
    world: &mut World,
    plan: &Plan,
    place: usize,
    number: u32,
    rng: &mut impl Rng,
    watch: &mut Watch,
) -> Vec<usize> {
    use FaultKind as Kind;
    let (fault, zone) = (&plan.faults[place], plan.extras().fault_zones.get(&place));
    let struck = match fault.kind {
        Kind::Links => Vec::new(),
        Kind::Join => outside(world, plan, &fault.machines, number),
        _ if zone.is_some() => plan
            .sites()
            .filter(|site| Some(&site.name) == zone)
            .flat_map(|site| site.machines)
            .collect(),
        _ => chosen(world, &fault.machines, number, rng),
    };
    link_faults::apply(world, fault, &struck);
    if !matches!(fault.kind, Kind::Join | Kind::Links) {
        watch.stability.record_faults(&struck);
    }
    if fault.kind == Kind::Partition {
        watch.detection.record_partition(&struck);
        return struck;
    }
    for machine in &struck {
        watch.detection.record_fault(world, *machine, fault.kind);
        strike_one(world, fault, *machine, rng);
        watch.availability.record_fault(world, *machine);
    }
    struck
}

fn strike_one(world: &mut World, fault: &FaultPlan, machine: usize, rng: &mut impl Rng) {
    use FaultKind as Kind;
    if matches!(fault.kind, Kind::Crash | Kind::Wipe | Kind::Pause) {
        world.thaw(machine);
    }
    match fault.kind {
        Kind::Crash => {
            world.cut_power(machine);
        }
        Kind::Kill => world.kill_agent(machine),
        Kind::Leave => world.leave(machine),
        Kind::Pause => world.freeze(machine, fault.lasts.unwrap_or_default().0),
        Kind::Slow => world.machines[machine].work = fault.work.unwrap_or_default().0,
        Kind::Stall => world
            .links
            .stall(machine, world.now() + fault.lasts.unwrap_or_default().0),
        Kind::Move => world.move_address(machine),
        Kind::Join => join(world, machine, |members| rng.random_range(0..members)),
        Kind::Wipe => world.wipe(machine),
        Kind::Remove => {
            let node = world.machines[machine].id();
            let by = world.running().into_iter().find(|one| *one != machine);
            if let Some(by) = by {
                world.order(by, Order::RemoveNode { node, force: true });
            }
        }
        Kind::FullDisk => world.machines[machine].disk.is_full = true,
        Kind::Damage => world.machines[machine].disk.is_damaged = true,
        Kind::ClockJump => {
            world.machines[machine].clock.ahead += fault.by.unwrap_or_default().0;
        }
        Kind::Partition
        | Kind::Isolate
        | Kind::Mute
        | Kind::Deaf
        | Kind::Links
        | Kind::MachineLinks
        | Kind::Uplinks => {}
    }
}

/// Whether a fault can't end yet, because the machine's agent is still handing its tasks over.
pub(super) fn is_leaving(world: &World, fault: &FaultPlan, machine: usize) -> bool {
    let peer = world.machines[machine].peer.as_ref();
    fault.kind == FaultKind::Leave && peer.is_some_and(Peer::is_stopping)
}

/// Ends a fault. `others` are the faults that go on, the oldest first.
pub(super) fn mend(
    world: &mut World,
    plan: &Plan,
    ended: &ActiveFault<'_>,
    others: &[&ActiveFault<'_>],
    watch: &mut Watch,
) {
    link_faults::reset(world, plan);
    for other in others {
        link_faults::apply(world, other.fault, &other.machines);
    }
    let kind = ended.fault.kind;
    for &machine in &ended.machines {
        let here = others.iter().filter(|one| one.machines.contains(&machine));
        let same = here.clone().rfind(|one| one.fault.kind == kind);
        mend_one(world, kind, machine, same.map(|one| one.fault));
        let kinds = here.map(|one| one.fault.kind);
        watch.detection.record_recovery(world, machine, kind, kinds);
    }
}

/// Ends a fault on a machine. `same`: the newest fault of the same kind that the machine still has.
fn mend_one(world: &mut World, kind: FaultKind, machine: usize, same: Option<&FaultPlan>) {
    use FaultKind as Kind;
    match kind {
        Kind::Crash | Kind::Kill | Kind::Leave if !world.machines[machine].has_agent() => {
            world.boot(machine);
        }
        Kind::Slow => {
            world.machines[machine].work = same.and_then(|one| one.work).unwrap_or_default().0;
        }
        Kind::Wipe => join(world, machine, |_| 0),
        Kind::FullDisk => world.machines[machine].disk.is_full = same.is_some(),
        _ => {}
    }
}

/// Asks a running member without a NAT to admit the machine. `choose` gets the number of these members, and returns a
/// lower number.
pub(super) fn join(world: &mut World, machine: usize, choose: impl FnOnce(usize) -> usize) {
    let mut members = world.running();
    members.retain(|member| !world.machines[*member].is_behind_nat);
    if !members.is_empty() {
        world.ask_to_join(machine, members[choose(members.len())]);
    }
}

/// Chooses the machines that a fault hits.
fn chosen(world: &World, which: &Which, number: u32, rng: &mut impl Rng) -> Vec<usize> {
    let all = world.machines.len();
    let count = match which {
        Which::Listed(listed) => return listed.iter().map(|one| one - 1).collect(),
        Which::Each(_) => return vec![number as usize % all],
        Which::Count(count) => *count,
        Which::Share(share) => (share.0 * all as f64).round() as usize,
    };
    let mut running = world.running();
    let mut drawn = Vec::new();
    while drawn.len() < count && !running.is_empty() {
        drawn.push(running.swap_remove(rng.random_range(0..running.len())));
    }
    drawn.sort_unstable();
    drawn
}

/// Chooses the machines that join: those that the plan lists, or the next ones that are not members.
fn outside(world: &World, plan: &Plan, which: &Which, number: u32) -> Vec<usize> {
    let mut outside = (0..world.machines.len()).filter(|one| !world.machines[*one].is_member);
    match which {
        Which::Listed(listed) => listed.iter().map(|one| one - 1).collect(),
        Which::Each(_) => {
            // Machines of earlier repetitions may be members by now, or may still be joining.
            let next = plan.cluster.nodes + number as usize;
            outside.find(|one| *one == next).into_iter().collect()
        }
        Which::Count(count) => outside.take(*count).collect(),
        Which::Share(share) => {
            let all: Vec<usize> = outside.collect();
            let count = (share.0 * all.len() as f64).round() as usize;
            all.into_iter().take(count).collect()
        }
    }
}

/// A service without slots would look as if it were always available.
pub(super) fn check_constraints(world: &World, plan: &Plan) -> Result<(), String> {
    let nodes = plan.cluster.nodes;
    match plan
        .services
        .iter()
        .find(|one| one.tasks(nodes) > 0 && expected_tasks(world, plan, one) == 0)
    {
        Some(one) => Err(format!(
            "no node meets the constraints of service {:?}",
            one.name
        )),
        None => Ok(()),
    }
}

fn expected_tasks(world: &World, plan: &Plan, service: &ServicePlan) -> u64 {
    let spec: ServiceSpec = serde_json::from_value(plan.spec_of(service)).unwrap_or_default();
    let suitable = world
        .machines
        .iter()
        .take(plan.cluster.nodes)
        .enumerate()
        .filter(|(index, machine)| {
            let (facts, mut labels) = (machine.facts(*index), machine.labels.clone());
            labels.insert(zone::LABEL.to_owned(), zone::of(&machine.labels).to_owned());
            placement::meets_constraints(
                &spec,
                machine.id(),
                &placement::Node {
                    hostname: facts.hostname.clone(),
                    labels,
                    facts,
                    ..Default::default()
                },
            )
        });
    match (spec.mode.is_global(), spec.is_per_zone()) {
        (true, _) => suitable.count() as u64,
        (false, true) => {
            spec.mode.slots()
                * BTreeSet::from_iter(suitable.map(|(_, machine)| zone::of(&machine.labels))).len()
                    as u64
        }
        (false, false) => spec.mode.slots(),
    }
}

/// Orders an update at the first node that knows the service.
pub(super) fn update(
    world: &mut World,
    plan: &Plan,
    service: &ServicePlan,
    number: usize,
    watch: &mut Watch,
) {
    watch
        .dissemination
        .updated(world, &service.name, number as u64 + 1);
    let nodes = plan.cluster.nodes;
    let mut spec = plan.spec_of(service);
    spec["TaskTemplate"]["ForceUpdate"] = (number + 1).into();
    if plan.extras_of(service).updates[number].fails {
        spec["TaskTemplate"]["ContainerSpec"]["Command"][0] = crate::runtime::CRASHES.into();
    }
    for through in (0..nodes).map(|step| (service.through - 1 + step) % nodes) {
        let view = world.machines[through].peer.as_mut().map(Peer::view);
        if let Some(known) = view
            .iter()
            .flat_map(|view| view.services.values())
            .find(|one| one.spec.name == service.name)
        {
            world.order(
                through,
                Order::UpdateService {
                    service: known.id,
                    version: known.version,
                    spec_json: Some(spec.to_string()),
                },
            );
            return;
        }
    }
}
