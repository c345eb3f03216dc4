//! Compares the published test vectors with the results of this program.
//!
//! `SHOAL_WRITE_VECTORS=1 cargo test -p shoal-placement vectors` writes new vectors.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::{Value, json};
use shoal_scheduler_types::{
    spec::{Availability, Mode, Preference, ServiceSpec, SpreadOver},
    task::Slot,
};

use super::{
    Input, Weight,
    logarithm::negative_log2,
    plan,
    rung::{load_cap, rung},
    samples::{
        change_node, first_version, home, input, node_id, run, run_all, run_moved, service,
        service_id, with_host_port, with_volume,
    },
    score::{node_hash, pair_hash, score_of, slot_hash},
};

/// Compares the vectors with the file of this name, or writes the file if the environment variable is set.
fn check(name: &str, vectors: &Value) {
    let path = format!("../vectors/{name}");
    if std::env::var_os("SHOAL_WRITE_VECTORS").is_some() {
        let text = serde_json::to_string_pretty(vectors).unwrap();
        std::fs::write(&path, text + "\n").unwrap();
    }
    let text = std::fs::read_to_string(&path).unwrap();
    let published: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(
        &published, vectors,
        "{name} differs from the results of this program"
    );
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// 64-bit numbers are written as hexadecimal text, since JSON readers lose the last digits of large numbers.
fn hex_of(number: u64) -> String {
    format!("{number:016x}")
}

#[test]
fn hashes_and_scores() {
    let weights = ["1", "0.01", "2.5", "100"].into_iter().cycle();
    let vectors: Vec<Value> = (0..12_u64)
        .zip(weights)
        .map(|(number, weight)| {
            let (service, node) = (service_id(number * 7), node_id(number));
            let slot = number * number;
            let (of_slot, of_node) = (slot_hash(service, slot), node_hash(node));
            let pair = pair_hash(of_slot, of_node);
            json!({
                "service": hex(&service.0.to_be_bytes()),
                "slot": slot,
                "node": hex(node.as_bytes()),
                "weight": weight,
                "slot_hash": hex_of(of_slot),
                "node_hash": hex_of(of_node),
                "pair_hash": hex_of(pair),
                "score": hex_of(score_of(Weight::parse(weight).unwrap(), pair)),
            })
        })
        .collect();
    check("hash.json", &vectors.into());
}

#[test]
fn logarithms() {
    let edges = [0, 1, 2, 3, u64::MAX, u64::MAX - 2, 1 << 63, (1 << 63) - 1];
    let powers = (0..64).map(|bits| (1_u64 << bits) | (1 << bits >> 1));
    let mixed = (0..64).map(|number| pair_hash(number, 0));
    let vectors: Vec<Value> = edges
        .into_iter()
        .chain(powers)
        .chain(mixed)
        .map(|hash| json!({"hash": hex_of(hash), "negative_log2": hex_of(negative_log2(hash))}))
        .collect();
    check("logarithm.json", &vectors.into());
}

#[test]
fn rungs_and_caps() {
    let rungs = [
        (0, 0),
        (0, 3),
        (1, 3),
        (5, 5),
        (10, 11),
        (60, 10),
        (60, 9),
        (30_000, 1000),
    ];
    let rungs: Vec<Value> = rungs
        .into_iter()
        .map(|(slots, nodes)| {
            json!({"slots": slots, "active_nodes": nodes, "rung": rung(slots, nodes)})
        })
        .collect();
    let caps = [
        (1, 10, 1010, 2),
        (4, 1000, 3000, 3),
        (4, 3000, 5000, 3),
        (38, 500, 999_500, 1000),
    ];
    let caps: Vec<Value> = caps
        .into_iter()
        .map(|(rung, thousandths, total, nodes)| {
            let text = format!("{}.{:03}", thousandths / 1000, thousandths % 1000);
            let weight = Weight::parse(&text).unwrap();
            json!({
                "rung": rung,
                "weight_thousandths": thousandths,
                "total_thousandths": total,
                "active_nodes": nodes,
                "load_cap": load_cap(rung, weight, total, nodes),
            })
        })
        .collect();
    check("caps.json", &json!({"rungs": rungs, "load_caps": caps}));
}

fn spread_over_zones(replicas: u64) -> ServiceSpec {
    let mut spec = service(replicas);
    spec.task_template.placement.preferences = vec![Preference {
        spread: SpreadOver {
            spread_descriptor: "node.labels.zone".into(),
        },
    }];
    spec
}

/// An input with weights, zones, a host port, a global service, a volume, a paused node and a refusal.
fn mixed() -> Input {
    let mut large = service(4);
    large.task_template.resources.reservations.nano_cpus = 2_000_000_000;
    large
        .labels
        .insert(ServiceSpec::PRIORITY_LABEL.into(), "5".into());
    let mut bound = service(5);
    bound.task_template.placement.constraints = vec!["node.labels.zone!=a".into()];
    let everywhere = ServiceSpec {
        mode: Mode::everywhere(),
        ..service(1)
    };
    let mut cluster = input(
        6,
        [
            service(7),
            spread_over_zones(8),
            with_host_port(service(2)),
            everywhere,
            with_volume(service(1)),
            large,
            bound,
        ],
    );
    for (number, (zone, weight)) in (0..).zip([("a", "1"), ("a", "2"), ("b", "0.5")]) {
        change_node(&mut cluster, number, |node| {
            node.labels.insert("zone".into(), zone.into());
            node.labels.insert("shoal.weight".into(), weight.into());
        });
    }
    change_node(&mut cluster, 5, |node| {
        node.availability = Availability::Pause;
    });
    let slot = (service_id(0), Slot::Number(3));
    run(&mut cluster, node_id(5), slot);
    let home_key = (service_id(4), Slot::Number(1));
    cluster.homes.insert(home_key, home(3));
    let refusal = (service_id(2), Slot::Number(1), node_id(4));
    cluster.refusals.insert(refusal, "port taken".into());
    cluster
}

fn place(service: shoal_scheduler_types::task::ServiceId, slot: Slot) -> (String, String) {
    let slot = match slot {
        Slot::Number(number) => number.to_string(),
        Slot::Node(node) => hex(node.as_bytes()),
    };
    (hex(&service.0.to_be_bytes()), slot)
}

fn whole_plan(title: &str, input: &Input) -> Value {
    let nodes: Vec<Value> = input
        .nodes
        .iter()
        .map(|(id, node)| {
            json!({
                "id": hex(id.as_bytes()),
                "hostname": node.hostname,
                "labels": node.labels,
                "availability": node.availability,
                "facts": node.facts,
            })
        })
        .collect();
    let services: Vec<Value> = input
        .services
        .iter()
        .map(|(id, spec)| json!({"id": hex(&id.0.to_be_bytes()), "spec": Arc::as_ref(spec)}))
        .collect();
    let triples = |keys: Vec<_>| -> Vec<Value> {
        keys.into_iter()
            .map(|(service, slot, node): (_, _, shoal_membership::NodeId)| {
                let (service, slot) = place(service, slot);
                json!([service, slot, hex(node.as_bytes())])
            })
            .collect()
    };
    let homes = input
        .homes
        .iter()
        .map(|((service, slot), home)| (*service, *slot, home.node));
    let running = input.running.iter().flat_map(|(node, slots)| {
        let slots = slots.iter();
        slots.map(|running| (running.service, running.slot, *node))
    });
    let running: BTreeSet<_> = running.collect();
    let plan = plan(input);
    let mut whole = json!({
        "title": title,
        "version": input.version.number(),
        "nodes": nodes,
        "services": services,
        "refusals": triples(input.refusals.keys().copied().collect()),
        "keeps": triples(running.into_iter().collect()),
        "homes_on_the_roster": triples(homes.collect()),
        "rung": plan.rung,
        "owners": triples(plan.iter().collect()),
        "pending": plan.pending.iter().map(|pending| {
            let (service, slot) = place(pending.service, pending.slot);
            json!([service, slot, pending.reason])
        }).collect::<Vec<_>>(),
    });
    if input.version.keeps_running_slots() {
        let newcomers = input.newcomers.iter();
        whole["newcomers"] = newcomers.map(|node| hex(node.as_bytes())).collect();
        let running = input.running.iter().flat_map(|(node, slots)| {
            let moved = slots.iter().filter(|running| running.moves > 0);
            moved.map(|running| {
                let (service, slot) = place(running.service, running.slot);
                json!([service, slot, hex(node.as_bytes()), running.moves])
            })
        });
        whole["moves"] = running.collect();
    }
    whole
}

#[test]
fn whole_plans_of_version_1() {
    let full = input(2, [with_host_port(service(3)), service(9)]);
    let plans = [
        (
            "equal nodes, nothing special",
            input(5, vec![service(3); 6]),
        ),
        (
            "forty nodes: short lists do not hold all of them",
            input(40, vec![service(9); 8]),
        ),
        ("what fits nowhere is pending", full),
        ("a bit of everything", mixed()),
    ];
    let plans = plans.map(|(title, input)| whole_plan(title, &first_version(input)));
    check("plans.json", &json!(plans));
}

/// A cluster whose tasks all run. Then a service is added, and another one gets more replicas.
fn running() -> Input {
    let mut cluster = input(
        4,
        [service(3), service(2), spread_over_zones(4), service(1)],
    );
    let zones = (0..).zip(["a", "a", "b", "b"]);
    for (number, zone) in zones {
        change_node(&mut cluster, number, |node| {
            node.labels.insert("zone".into(), zone.into());
        });
    }
    let plan = plan(&cluster);
    run_all(&mut cluster, &plan);
    cluster.services.insert(service_id(4), service(3).into());
    cluster.services.insert(service_id(1), service(6).into());
    cluster
}

#[test]
fn whole_plans_of_version_2() {
    let grown = running();
    let mut run_twice = running();
    run_twice.running.clear();
    for node in 0..4 {
        let [first, second] = [1, 2].map(|slot| (service_id(0), Slot::Number(slot)));
        run(&mut run_twice, node_id(node), first);
        run_moved(&mut run_twice, node_id(node), second, 4 - node);
    }
    let mut joined = running();
    let plan = plan(&joined);
    run_all(&mut joined, &plan);
    joined
        .nodes
        .insert(node_id(4), super::samples::node(4).into());
    let mut draws = joined.clone();
    draws.newcomers.insert(node_id(4));
    let plans = [
        ("nothing runs yet", input(5, vec![service(3); 6])),
        ("running slots stay where they are", grown),
        ("several nodes run the same slots", run_twice),
        ("a node without running slots gets none", joined),
        ("a newcomer draws its share", draws),
        ("a bit of everything", mixed()),
    ];
    let plans = plans.map(|(title, input)| {
        whole_plan(
            title,
            &Input {
                version: super::Version::lowest([2]).unwrap(),
                ..input
            },
        )
    });
    check("plans-2.json", &json!(plans));
}

#[test]
fn whole_plans_of_version_3() {
    let plans = super::grouping::tests::situations()
        .into_iter()
        .map(|(title, input, _)| {
            whole_plan(
                title,
                &Input {
                    version: super::Version::lowest([3, input.version.number()]).unwrap(),
                    ..input
                },
            )
        });
    check("plans-3.json", &plans.collect());
}

#[test]
fn whole_plans_of_version_4() {
    let [first, second] = [0, 1].map(|number| (service_id(number), Slot::Number(1)));
    let mut prefers = with_host_port(service(1));
    prefers
        .labels
        .insert(super::PREFERRED_LABEL.into(), node_id(2).to_string());
    let new = input(4, [prefers, with_host_port(service(1))]);
    let mut running = new.clone();
    run(&mut running, node_id(0), first);
    let (mut taken, mut refused) = (running.clone(), running.clone());
    run(&mut taken, node_id(2), second);
    refused
        .refusals
        .insert((first.0, first.1, node_id(2)), "no image".into());
    let plans = [
        ("a new slot goes to its preferred node", new, 2),
        ("so does one that runs elsewhere", running, 2),
        ("but it displaces no task", taken, 0),
        ("and stays if that node refuses it", refused, 0),
    ];
    let plans = plans.map(|(title, input, owner)| {
        assert_eq!(
            plan(&input).owner(first.0, first.1),
            Some(node_id(owner)),
            "{title}"
        );
        whole_plan(title, &input)
    });
    check("plans-4.json", &json!(plans));
}
