//! Lists the tasks that a drain would stop without a successor, because no other node can run them. Also lists
//! those whose data would move.

use std::{collections::BTreeSet, sync::Arc};

use shoal_membership::NodeId;
use shoal_scheduler::{
    placement::{self, Plan},
    reconcile::{DRAIN_LIMIT, SlotKey},
    spec::Availability,
    task::Slot,
    view::PendingSlot,
};

/// The maximum number of warnings.
const WARNINGS_MAX: usize = 10;

/// The warnings for a drain of this node. `input` and `plan` are from before the drain.
/// `movable`: the slots whose data another node can take.
pub(crate) fn answer(
    input: &placement::Input,
    plan: &Plan,
    node: NodeId,
    movable: &BTreeSet<SlotKey>,
) -> Vec<String> {
    let mut drained = input.clone();
    if let Some(known) = drained.nodes.get_mut(&node) {
        Arc::make_mut(known).availability = Availability::Drain;
    }
    let next = placement::plan(&drained);
    let left = next
        .pending
        .iter()
        .filter(|slot| plan.owner(slot.service, slot.slot) == Some(node));
    // A service without data of its own follows those with which it shares data.
    let (ids, specs): (Vec<_>, Vec<_>) =
        input.services.iter().map(|(id, one)| (*id, &**one)).unzip();
    let groups = placement::groups(&specs).into_iter();
    let groups = groups
        .map(|group| Vec::from_iter(group.into_iter().map(|index| (ids[index], Slot::Number(1)))));
    let following = groups.filter(|group| group.iter().any(|slot| movable.contains(slot)));
    let movable = movable | &following.flatten().collect();
    let (moved, left): (Vec<_>, Vec<_>) =
        left.partition(|slot| movable.contains(&(slot.service, slot.slot)));
    let name = |slot: &PendingSlot| {
        let service = input.services.get(&slot.service);
        format!(
            "{}.{}",
            service.map_or("?", |service| service.name.as_str()),
            slot.slot
        )
    };
    let minutes = DRAIN_LIMIT.as_secs() / 60;
    let mut warnings: Vec<String> = left
        .into_iter()
        .map(|slot| {
            format!(
                "{} stops in {minutes} minutes, because no other node can run it: {}",
                name(slot),
                slot.reason
            )
        })
        .collect();
    if warnings.len() > WARNINGS_MAX {
        // The last warning stands for at least two tasks.
        let rest = warnings.split_off(WARNINGS_MAX - 1).len();
        warnings.push(format!(
            "{rest} more tasks stop in {minutes} minutes, because no other node can run them"
        ));
    }
    if !moved.is_empty() {
        let names: Vec<String> = moved
            .iter()
            .take(WARNINGS_MAX)
            .map(|slot| name(slot))
            .collect();
        let more = if moved.len() > names.len() {
            " and more"
        } else {
            ""
        };
        warnings.push(format!(
            "the data of {}{more} moves to other nodes. Leave this machine on until that is done: see shoal volume ls",
            names.join(", ")
        ));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use shoal_scheduler::{task::ServiceId, view::NodeFacts};

    use super::*;

    /// The warnings for a drain of each of two nodes. The first one runs all tasks of `db`.
    fn warnings(replicas: u64) -> [Value; 2] {
        let machine = |hostname: &str| {
            Arc::new(placement::Node {
                hostname: hostname.into(),
                facts: NodeFacts {
                    runtimes: vec!["docker".into()],
                    ..NodeFacts::default()
                },
                ..placement::Node::default()
            })
        };
        let service = |name: &str, constraints: Value| {
            let container = json!({"Image": "a"});
            let task =
                json!({"ContainerSpec": container, "Placement": {"Constraints": constraints}});
            let mode = json!({"Replicated": {"Replicas": replicas}});
            let spec = json!({"Name": name, "TaskTemplate": task, "Mode": mode});
            Arc::new(serde_json::from_value(spec).unwrap())
        };
        let [first, second] = [1, 2].map(|number| NodeId::from_bytes([number; 16]));
        let input = placement::Input {
            nodes: [(first, machine("n1")), (second, machine("n2"))]
                .into_iter()
                .collect(),
            services: [
                (ServiceId(1), service("web", json!([]))),
                (ServiceId(2), service("db", json!(["node.hostname==n1"]))),
            ]
            .into(),
            ..placement::Input::default()
        };
        let plan = placement::plan(&input);
        [first, second].map(|node| json!(answer(&input, &plan, node, &BTreeSet::new())))
    }

    #[test]
    fn only_tasks_that_fit_on_no_other_node_are_listed() {
        let [first, second] = warnings(1);
        let words = "db.1 stops in 2 minutes, because no other node can run it: no suitable node";
        assert!(first[0].as_str().unwrap().starts_with(words), "{first}");
        assert_eq!(first[1], Value::Null);
        assert_eq!(second, json!([]));
    }

    #[test]
    fn the_last_warning_counts_the_tasks_that_are_not_listed() {
        for (replicas, last) in [(10, "db.10 stops"), (11, "2 more tasks stop")] {
            let [first, _] = warnings(replicas);
            assert_eq!(first.as_array().unwrap().len(), 10);
            assert!(first[9].as_str().unwrap().starts_with(last), "{first}");
        }
    }
}
