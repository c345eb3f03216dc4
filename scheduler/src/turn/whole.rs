//! Whether a zone could do without one of its machines for a moment.

use crate::{
    recovery::{DataOverview, Step},
    spec::RestartCondition,
    task::{Slot, TaskState},
    view::{ClusterView, NodeStatus, NodeView},
};

/// What this node's zone lacks of its machines, voters, apps and copies, for users. `None`: it is whole.
pub(super) fn lack(view: &ClusterView, data: &DataOverview) -> Option<String> {
    let near = |node: &&NodeView| !node.has_left && !view.is_distant(node.id);
    let nodes = Vec::from_iter(view.nodes.values().filter(near));
    let machine = nodes.iter().find_map(|node| {
        let what = match node.status {
            NodeStatus::Ready if node.facts.has_lost_engine() => "can't run containers",
            NodeStatus::Ready if data.maintenance.absent_voters.contains(&node.id) => "can't vote",
            NodeStatus::Ready => return None,
            _ => "is not ready",
        };
        Some(format!("{} {what}", node.hostname))
    });
    machine
        .or_else(|| of_tasks(view))
        .or_else(|| of_data(view, data, &nodes))
}

fn of_tasks(view: &ClusterView) -> Option<String> {
    let is_main = view.zone_of(view.this_node) == view.main_zone();
    let pending =
        view.pending.iter().map(|one| one.service).filter(|id| {
            (view.services.get(id)).is_some_and(|one| is_main || one.spec.is_per_zone())
        });
    let tasks = (view.tasks.values()).filter(|task| !view.is_distant(task.node));
    let tasks = Vec::from_iter(tasks.map(|task| &task.report));
    let starting = tasks
        .iter()
        .filter(|task| task.desired <= TaskState::Running && task.state < TaskState::Running);
    // A machine that has just booted may not have a task for its data yet.
    let housed = view.homes.iter().filter(|((id, slot), home)| {
        let must_run = view.services.get(id).is_some_and(|one| {
            one.spec.restart_policy().condition == RestartCondition::Any
                && matches!(slot, Slot::Number(number) if *number <= one.spec.mode.slots())
        });
        let mut own = tasks
            .iter()
            .filter(|task| (task.service, task.slot) == (*id, *slot));
        must_run && !view.is_distant(**home) && own.all(|task| task.state != TaskState::Running)
    });
    let missing = pending
        .chain(starting.map(|task| task.service))
        .chain(housed.map(|(slot, _)| slot.0));
    let specs = missing.filter_map(|id| Some(&view.services.get(&id)?.spec));
    let lasting = specs.filter(|spec| !spec.mode.is_job() && !spec.is_one_off());
    let first = lasting.map(|spec| &spec.name).min()?;
    Some(format!("{first} does not run"))
}

fn of_data(view: &ClusterView, data: &DataOverview, nodes: &[&NodeView]) -> Option<String> {
    data.copied.iter().find_map(|copied| {
        let home = copied
            .home
            .parse()
            .ok()
            .filter(|home| !view.is_distant(*home))?;
        let spec = &view.services.get(copied.services.first()?)?.spec;
        let keepers = nodes
            .iter()
            .filter(|node| node.id != home && (spec.is_per_zone() || !node.is_demoted));
        let wanted = spec.copies()?.count.min(keepers.count());
        let own = (view.copies.iter())
            .filter(|one| one.home == Some(home) && copied.services.contains(&one.service));
        let kept = own.map(|one| one.kept.len()).max().unwrap_or(0);
        let what = match &copied.mirror {
            _ if copied.step != Step::Stay => "is not at home",
            _ if copied.lacks_voters => "lacks most of its machines",
            Some(mirror) if mirror.disks < crate::mirror::REPLICAS.min(nodes.len()) => {
                "is on too few disks"
            }
            None if kept < wanted => "has too few copies",
            _ => return None,
        };
        Some(format!("the data of {} {what}", copied.name))
    })
}
