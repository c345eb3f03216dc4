//! Applies the faults of a plan that cut links or make them worse.
//!
//! Several faults may affect one link. So when one ends, all links are reset, and the other faults are applied again.

use crate::{
    World,
    links::Link,
    plan::{FaultKind as Kind, FaultPlan, LatencyPlan, Plan},
};

/// Applies a fault to the links of these machines. Other kinds of faults change nothing here.
pub(super) fn apply(world: &mut World, fault: &FaultPlan, machines: &[usize]) {
    let all: Vec<usize> = (0..world.machines.len()).collect();
    let links = &mut world.links;
    let pairs = machines
        .iter()
        .flat_map(|machine| all.iter().map(move |other| (*machine, *other)));
    let worsen = |link: &mut Link| disturb(link, fault);
    match fault.kind {
        Kind::Partition => {
            let others = all.iter().copied().filter(|one| !machines.contains(one));
            links.partition(machines, &others.collect::<Vec<_>>());
        }
        Kind::Isolate => links.partition(machines, &all),
        Kind::Mute => pairs.for_each(|(machine, to)| links.cut_one_way(machine, to)),
        Kind::Deaf => pairs.for_each(|(machine, from)| links.cut_one_way(from, machine)),
        Kind::Uplinks => pairs.for_each(|(machine, to)| links.change(machine, to, worsen)),
        Kind::MachineLinks => pairs.for_each(|(machine, other)| {
            links.change(machine, other, worsen);
            links.change(other, machine, worsen);
        }),
        Kind::Links => links.change_all(worsen),
        _ => {}
    }
}

/// Makes all links as they are without faults.
pub(super) fn reset(world: &mut World, plan: &Plan) {
    world.links.mend();
    world.links.reset();
    // Reading the plan has refused invalid links.
    world.links.link = plan.links.build().unwrap_or_default();
}

/// Gives the link the loss or the latency of the fault. Its other settings stay.
fn disturb(link: &mut Link, fault: &FaultPlan) {
    if let Some(loss) = &fault.loss {
        link.loss = loss.build();
    }
    // Reading the plan has refused every invalid latency.
    if let Some(Ok(latency)) = fault.latency.as_ref().map(LatencyPlan::build) {
        link.latency = latency;
    }
}
