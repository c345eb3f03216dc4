//! Demoted nodes: which orders count, which tasks run where, and which nodes can open a secret.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use shoal_membership::{NodeId, Profile};
use shoal_scheduler::{
    file::SealedKeys,
    gossip::{Rumour, seal_message},
    observed::{Record, Topic},
    order::{NewFile, Order, OrderError, WriteConcern},
    peer::{Input, JoinDenied},
    spec::{Availability, FileKind, FileSpec, NodeSpec},
    task::FileId,
};
use shoal_sim::{Outcome, World};

const SECOND: Duration = Duration::from_secs(1);
const SECRET: FileId = FileId(7);
const TOKEN: &str = "0011223344556677";

pub(super) fn order(world: &mut World, by: usize, order: Order) -> Result<(), OrderError> {
    let ticket = world.order_with(by, order, WriteConcern::One);
    match world.outcome(by, ticket) {
        Some(Outcome::Ordered(result)) => result.map(|_| ()),
        other => panic!("the order got no answer: {other:?}"),
    }
}

/// An order that gives a node this role and this label. An empty role keeps the current one.
pub(super) fn node_update(
    world: &mut World,
    by: usize,
    of: usize,
    role: &str,
    label: Option<&str>,
) -> Order {
    let node = world.machines[of].id();
    let peer = world.machines[by].peer.as_mut().expect("it runs");
    let known = &peer.view().nodes[&node];
    let mut spec = NodeSpec {
        role: role.into(),
        ..known.spec.clone()
    };
    spec.labels
        .extend(label.map(|label| (label.to_owned(), "yes".to_owned())));
    Order::UpdateNode {
        node,
        version: known.version,
        spec,
    }
}

fn set_availability(world: &mut World, of: usize, availability: Availability) {
    let mut change = node_update(world, 0, of, NodeSpec::WORKER, None);
    if let Order::UpdateNode { spec, .. } = &mut change {
        spec.availability = availability;
    }
    order(world, 0, change).expect("the order is accepted");
}

pub(super) fn demote(world: &mut World, by: usize, of: usize) -> Result<(), OrderError> {
    let demotion = node_update(world, by, of, NodeSpec::WORKER, None);
    order(world, by, demotion)
}

pub(super) fn promote(world: &mut World, by: usize, of: usize) -> Result<(), OrderError> {
    let promotion = node_update(world, by, of, NodeSpec::MANAGER, None);
    order(world, by, promotion)
}

fn service(name: &str, replicas: u64, constraint: Option<&str>, secrets: &Value) -> Order {
    let spec = json!({
        "Name": name,
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": ["serve"], "Secrets": secrets},
            "Placement": {"Constraints": constraint.into_iter().collect::<Vec<_>>()},
        },
        "Mode": {"Replicated": {"Replicas": replicas}},
    });
    Order::CreateService {
        spec_json: spec.to_string(),
    }
}

fn create(world: &mut World, by: usize, name: &str) -> Result<(), OrderError> {
    order(world, by, service(name, 1, None, &json!([])))
}

fn knows(world: &mut World, index: usize, name: &str) -> bool {
    let peer = world.machines[index].peer.as_mut().expect("it runs");
    let view = peer.view();
    let mut services = view.services.values();
    services.any(|one| one.spec.name == name)
}

fn demoted(world: &World, index: usize) -> BTreeSet<usize> {
    let peer = world.machines[index].peer.as_ref().expect("it runs");
    let trust = peer.registry().trust();
    let is_demoted = |at: &usize| trust.is_demoted(&world.machines[*at].id());
    (0..world.machines.len()).filter(is_demoted).collect()
}

fn agree_of(world: &mut World, all: &[usize]) {
    let agree = |world: &World| world.all_see(all, all) && world.registries_agree();
    assert!(world.run_until(SECOND * 300, agree), "registries differ");
}

pub(super) fn agree(world: &mut World) {
    let all: Vec<usize> = (0..world.machines.len()).collect();
    agree_of(world, &all);
    let views: BTreeSet<_> = all.iter().map(|index| demoted(world, *index)).collect();
    assert_eq!(
        views.len(),
        1,
        "the nodes disagree about which ones are demoted"
    );
}

#[test]
fn a_demoted_node_refuses_orders_names_the_managers_and_can_still_be_read() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    create(&mut world, 2, "web").unwrap();
    demote(&mut world, 0, 2).unwrap();
    agree(&mut world);
    let refused = create(&mut world, 2, "mine").unwrap_err().to_string();
    assert!(
        refused.starts_with("This node is not a swarm manager. Worker nodes can't")
            && refused.contains("Managers that answer: "),
        "{refused}"
    );
    assert!(knows(&mut world, 2, "web"));
    assert!(promote(&mut world, 2, 2).is_err(), "it promoted itself");
    promote(&mut world, 1, 2).unwrap();
    agree(&mut world);
    create(&mut world, 2, "again").unwrap();
}

#[test]
fn the_last_manager_can_not_be_demoted() {
    let mut world = World::cluster(2, Profile::Lan, 1);
    assert!(matches!(
        demote(&mut world, 0, 0),
        Err(OrderError::Unsupported(_))
    ));
    demote(&mut world, 1, 0).unwrap();
    agree(&mut world);
    assert_eq!(demote(&mut world, 1, 1), Err(OrderError::LastManager));
}

#[test]
fn orders_at_a_node_that_was_demoted_while_cut_off_do_not_count() {
    for seed in 0..5 {
        let mut world = World::cluster(4, Profile::Lan, seed);
        create(&mut world, 3, "old").unwrap();
        world.links.partition(&[3], &[0, 1, 2]);
        demote(&mut world, 0, 3).unwrap();
        create(&mut world, 3, "new").unwrap();
        world.links.mend();
        agree(&mut world);
        for index in 0..4 {
            assert!(knows(&mut world, index, "old"), "seed {seed}, {index}");
            assert!(!knows(&mut world, index, "new"), "seed {seed}, {index}");
        }
    }
}

#[test]
fn two_nodes_that_demote_each_other_during_a_partition_stay_in_one_cluster() {
    for (count, seed) in [(2, 1), (2, 2), (3, 3), (4, 4), (5, 5)] {
        let mut world = World::cluster(count, Profile::Lan, seed);
        let left: Vec<usize> = (0..count).filter(|at| at % 2 == 0).collect();
        let right: Vec<usize> = (0..count).filter(|at| at % 2 == 1).collect();
        world.links.partition(&left, &right);
        world.run_for(SECOND * 10);
        create(&mut world, 0, "left").unwrap();
        create(&mut world, 1, "right").unwrap();
        demote(&mut world, 0, 1).unwrap();
        demote(&mut world, 1, 0).unwrap();
        world.links.mend();
        agree(&mut world);
        let expected: BTreeSet<usize> = match count {
            2 => demoted(&world, 0),
            _ => [0, 1].into(),
        };
        assert_eq!(demoted(&world, 0), expected);
        let manager = (0..count).find(|at| !expected.contains(at));
        create(&mut world, manager.expect("one manager is left"), "after").unwrap();
        agree(&mut world);
        assert!(knows(&mut world, 0, "after"));
    }
}

fn remove(world: &mut World, by: usize, of: usize) {
    let node = world.machines[of].id();
    order(world, by, Order::RemoveNode { node, force: true }).expect("the order is accepted");
}

#[test]
fn a_node_gives_up_a_promotion_by_a_manager_that_was_being_removed() {
    for seed in 0..3 {
        let mut world = World::cluster(3, Profile::Lan, seed);
        demote(&mut world, 0, 2).unwrap();
        agree(&mut world);
        world.links.partition(&[0], &[1, 2]);
        remove(&mut world, 0, 1);
        promote(&mut world, 1, 2).unwrap();
        world.run_for(SECOND * 5);
        create(&mut world, 2, "web").unwrap();
        world.cut_power(1);
        world.links.mend();
        agree_of(&mut world, &[0, 2]);
        assert_eq!(demoted(&world, 2), [2].into(), "seed {seed}");
    }
}

#[test]
fn users_hear_of_registries_that_differ_for_minutes() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    demote(&mut world, 0, 2).unwrap();
    agree(&mut world);
    world.links.partition(&[1], &[0, 2]);
    create(&mut world, 1, "web").unwrap();
    demote(&mut world, 0, 1).unwrap();
    world.run_for(SECOND * 5);
    // Without a manager, nobody can tell the two workers whether the service counts.
    world.cut_power(0);
    world.links.mend();
    let warnings = |world: &mut World| {
        let peer = world.machines[2].peer.as_ref().unwrap();
        peer.data_overview().disagreement.unwrap_or_default()
    };
    for (minutes, is_told) in [(2, false), (3, true)] {
        world.run_for(SECOND * 60 * minutes);
        assert_eq!(
            warnings(&mut world).contains("n3 has not agreed with n2"),
            is_told
        );
    }
    world.boot(0);
    agree(&mut world);
    world.run_for(SECOND * 5);
    assert_eq!(warnings(&mut world), "");
}

#[test]
fn a_service_for_managers_runs_on_no_demoted_node() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    demote(&mut world, 1, 0).unwrap();
    let nothing = json!([]);
    let managers = service("m", 9, Some("node.role == manager"), &nothing);
    order(&mut world, 1, managers).unwrap();
    let workers = service("w", 2, Some("node.role != manager"), &nothing);
    order(&mut world, 1, workers).unwrap();
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("m", 9)));
    assert!(world.running_tasks("m").iter().all(|(at, _)| *at != 0));
    // A demoted node still runs services without such a constraint.
    order(&mut world, 1, service("any", 12, None, &nothing)).unwrap();
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("any", 12)));
    assert!(world.running_tasks("any").iter().any(|(at, _)| *at == 0));
    demote(&mut world, 1, 2).unwrap();
    let has_moved = |world: &World| {
        let tasks = world.running_tasks("m");
        tasks.len() == 9 && tasks.iter().all(|(at, _)| ![0, 2].contains(at))
    };
    assert!(world.run_until(SECOND * 60, has_moved));
}

fn readers(world: &World) -> BTreeSet<NodeId> {
    let peer = world.machines[0]
        .peer
        .as_ref()
        .expect("the first agent runs");
    let [held, _] = &peer.readers()[&SECRET];
    held.clone()
}

/// Machine `liar` reports to machine 0 that it runs the tasks of machine `owner`.
fn claim_tasks_of(world: &mut World, owner: usize, liar: usize, number: u64) {
    let peer = world.machines[0].peer.as_ref().expect("it runs");
    let (id, owner) = (world.machines[liar].id(), world.machines[owner].id());
    let report = |node| peer.observed().get(node, Topic::TASKS);
    let tasks = report(&owner).expect("it has tasks");
    let incarnation = report(&id).map_or(1, |record| record.incarnation);
    let (secret, cluster) = (&world.machines[liar].secret, peer.registry().cluster());
    let version = (incarnation, u64::MAX / 2 + number);
    let record = Record::sign(secret, &cluster, Topic::TASKS, version, tasks.body.clone());
    let rumour = Rumour {
        writes: Vec::new(),
        records: vec![record],
    };
    let bytes = seal_message(&rumour);
    world.input(0, Input::Rumour { from: id, bytes });
}

#[test]
fn a_demoted_node_can_open_only_what_it_runs() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    let all: Vec<NodeId> = (0..4).map(|at| world.machines[at].id()).collect();
    let sealed: SealedKeys = all.iter().map(|id| (*id, id.as_bytes().to_vec())).collect();
    let new = NewFile {
        kind: FileKind::Secret,
        id: SECRET,
        spec: FileSpec {
            name: "db".into(),
            ..FileSpec::default()
        },
        contents: vec![0; 100].into(),
        digest: String::new(),
        sealed,
    };
    order(&mut world, 0, Order::CreateFile(Box::new(new))).unwrap();
    let secrets = json!([{"SecretID": SECRET.to_string(), "SecretName": "db"}]);
    // Any node may run the service, so all nodes can open the secret.
    order(&mut world, 0, service("web", 1, None, &secrets)).unwrap();
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("web", 1)));
    let owner = world.running_tasks("web")[0].0;
    assert_eq!(readers(&world).len(), 4);
    let idle = (1..4).find(|at| *at != owner).expect("one node is idle");
    demote(&mut world, 0, idle).unwrap();
    world.run_for(SECOND * 90);
    let without_idle = all.iter().copied().filter(|id| *id != all[idle]);
    assert_eq!(readers(&world), without_idle.clone().collect());
    // A paused node keeps the tasks that it reports. But false reports must not give it the key.
    set_availability(&mut world, idle, Availability::Pause);
    for number in 0..50 {
        claim_tasks_of(&mut world, owner, idle, number);
        world.run_for(SECOND / 10);
        assert_eq!(readers(&world), without_idle.clone().collect());
    }
    set_availability(&mut world, idle, Availability::Active);
    // When a service that needs the secret is placed on the node, the node gets the key.
    let label = node_update(&mut world, 0, idle, "", Some("shop"));
    order(&mut world, 0, label).unwrap();
    let till = service("till", 1, Some("node.labels.shop==yes"), &secrets);
    order(&mut world, 0, till).unwrap();
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("till", 1)));
    assert!(readers(&world).contains(&all[idle]));
}

#[test]
fn all_managers_and_no_worker_can_open_the_keys_for_dns() {
    let mut world = World::cluster(6, Profile::Lan, 1);
    let managers = Vec::from_iter((0..5).map(|at| world.machines[at].id()));
    demote(&mut world, 0, 5).unwrap();
    crate::secrets::make_secret_for(&mut world, 0, &managers[..1]);
    let spec_json = json!({
        "Name": "web",
        "Labels": {"shoal.host": "*.example.org", "shoal.dns": "db"},
        "Mode": {"Global": {}},
        "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["serve"]}},
    })
    .to_string();
    order(&mut world, 0, Order::CreateService { spec_json }).unwrap();
    world.run_for(SECOND * 90);
    assert_eq!(world.running_tasks("web").len(), 6);
    let (peer, file) = (world.machines[0].peer.as_ref(), crate::secrets::SECRET);
    assert_eq!(
        peer.unwrap().readers()[&file][0],
        BTreeSet::from_iter(managers)
    );
    assert!(order(&mut world, 0, Order::RemoveFile { file }).is_err());
}

#[test]
fn a_demotion_ends_the_tokens_that_the_node_may_know_and_the_node_admits_nobody() {
    let mut world = World::new(4, Profile::Lan, 1);
    world.found_with(3);
    world.make_token(2, TOKEN, None);
    world.run_for(SECOND * 5);
    demote(&mut world, 0, 2).unwrap();
    world.run_for(SECOND * 5);
    assert_eq!(
        world.join_with(3, 2, TOKEN),
        Some(JoinDenied::NotAManager),
        "through the demoted node"
    );
    assert_eq!(
        world.join_with(3, 1, TOKEN),
        Some(JoinDenied::UnknownToken),
        "through another node"
    );
}

#[test]
fn a_removed_or_demoted_machine_can_not_join_again_with_the_token_that_it_knows() {
    for is_removal in [false, true] {
        let mut world = World::new(4, Profile::Lan, 1);
        world.found_with(2);
        world.make_token(0, TOKEN, None);
        world.run_for(SECOND * 5);
        assert_eq!(world.join_with(2, 1, TOKEN), None);
        agree_of(&mut world, &[0, 1, 2]);
        if is_removal {
            let node = world.machines[2].id();
            order(&mut world, 0, Order::RemoveStolenNode { node }).unwrap();
        } else {
            demote(&mut world, 0, 2).unwrap();
        }
        world.run_for(SECOND * 5);
        // The fourth machine stands for the third one with a new key.
        assert_eq!(world.join_with(3, 1, TOKEN), Some(JoinDenied::UnknownToken));
    }
}

#[test]
fn a_demoted_node_may_use_only_what_the_services_placed_on_it_use() {
    let mut world = World::cluster(4, Profile::Lan, 1);
    create(&mut world, 0, "web").unwrap();
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("web", 1)));
    let owner = world.running_tasks("web")[0].0;
    let idle = (1..4).find(|at| *at != owner).expect("one node is idle");
    let may_use = |world: &mut World, name: &str| {
        let node = world.machines[idle].id();
        let view = world.machines[0].peer.as_mut().expect("it runs").view();
        let mut services = view.services.values();
        let service = services.find(|one| one.spec.name == name);
        view.nodes[&node].may_use(service.expect("the service").id)
    };
    assert!(may_use(&mut world, "web"), "every manager may");
    demote(&mut world, 0, idle).unwrap();
    assert!(!may_use(&mut world, "web"));
    let label = node_update(&mut world, 0, idle, "", Some("shop"));
    order(&mut world, 0, label).unwrap();
    let till = service("till", 1, Some("node.labels.shop==yes"), &json!([]));
    order(&mut world, 0, till).unwrap();
    assert!(world.run_until(SECOND * 30, |world| world.runs_exactly("till", 1)));
    assert!(may_use(&mut world, "till"));
    assert!(!may_use(&mut world, "web"));
}
