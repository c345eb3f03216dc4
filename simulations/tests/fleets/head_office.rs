//! What the head office sees of shops of workers, and what it orders for them.

use shoal_scheduler::{
    order::{Command, NewFile, WriteConcern},
    spec::{FileKind, FileSpec},
    task::{FileId, Slot},
    view::Trouble,
};

use super::{
    data::{with_copies, workers_with},
    *,
};

#[test]
fn only_the_head_office_sees_the_tasks_and_copies_of_all_shops() {
    let mut world = workers_with(&with_copies(), 1);
    for (machine, shops) in [(0, 2), (1, 1), (4, 1)] {
        let view = view(&mut world, machine);
        assert_eq!(
            (view.copies.len(), view.tasks.len()),
            (shops, shops),
            "{machine}"
        );
    }
    cut(&mut world, 2);
    world.run_for(MINUTE);
    let troubles = view(&mut world, 0).troubles(Duration::ZERO);
    let offline =
        (0..7).filter(|one| troubles.contains(&Trouble::Offline(world.machines[*one].id())));
    assert_eq!(Vec::from_iter(offline), boxes(2));
}

#[test]
fn the_head_office_moves_the_data_of_two_shops_at_once() {
    let mut world = workers_with(&with_copies(), 1);
    let service = *view(&mut world, 0).services.keys().next().unwrap();
    let targets = [1, 2].map(|shop| {
        boxes(shop)
            .into_iter()
            .find(|one| *one != tills(&world, shop)[0].0)
            .unwrap()
    });
    for target in targets {
        let node = Some(world.machines[target].id());
        order(
            &mut world,
            Order::MoveVolume {
                service,
                slot: Slot::Number(1),
                node,
                rate_max: 0,
            },
        )
        .unwrap();
    }
    world.run_for(MINUTE);
    assert_eq!([1, 2].map(|shop| tills(&world, shop)[0].0), targets);
    let registry = world.machines[0].peer.as_ref().unwrap().registry();
    assert_eq!(
        registry
            .of_kind("default", shoal_scheduler::registry::kind::VOLUME_MOVE)
            .count(),
        0
    );
    let cancel = Order::MoveVolume {
        service,
        slot: Slot::Number(1),
        node: None,
        rate_max: 0,
    };
    let ticket = world.command(
        0,
        Command::InZone("shop-9".into(), cancel),
        WriteConcern::One,
    );
    assert!(
        matches!(world.outcome(0, ticket), Some(Outcome::Ordered(Err(error))) if error.to_string().contains("shop-9"))
    );
}

#[test]
fn a_job_runs_once_in_each_shop_also_in_one_that_was_offline() {
    let (mut world, mut spec) = (fleet(3, 1), till());
    demote_all(&mut world);
    spec["TaskTemplate"]["ContainerSpec"]["Command"][0] = "ends".into();
    spec["Mode"] = json!({"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}});
    cut(&mut world, 3);
    deploy(&mut world, &spec).unwrap();
    for completed in [2, 3] {
        world.run_for(MINUTE * 2);
        let view = view(&mut world, 0);
        assert_eq!(
            (
                view.services
                    .values()
                    .next()
                    .unwrap()
                    .job
                    .unwrap()
                    .completed,
                view.tasks.len() as u64
            ),
            (completed, completed)
        );
        world.links.mend();
    }
}

fn create_secret(world: &mut World, id: u128, name: &str) {
    let labels = (name == "pin")
        .then(|| ("shoal.per".into(), "zone".into()))
        .into_iter()
        .collect();
    let (spec, sealed) = (
        FileSpec {
            name: name.into(),
            labels,
            ..FileSpec::default()
        },
        vec![(world.machines[0].id(), vec![1])],
    );
    let new = NewFile {
        kind: FileKind::Secret,
        id: FileId(id),
        spec,
        contents: vec![1].into(),
        digest: String::new(),
        sealed,
    };
    order(world, Order::CreateFile(Box::new(new))).unwrap();
}

#[test]
fn a_shop_gets_only_its_own_secret_and_a_missing_one_stops_only_that_shop() {
    let (mut world, mut spec) = (fleet(2, 1), till());
    create_secret(&mut world, 7, "pin");
    create_secret(&mut world, 1, "pin.shop-1");
    spec["TaskTemplate"]["ContainerSpec"]["Secrets"] =
        json!([{"SecretID": FileId(7).to_string(), "SecretName": "pin"}]);
    deploy(&mut world, &spec).unwrap();
    world.run_for(MINUTE);
    assert_eq!([1, 2].map(|shop| tills(&world, shop).len()), [1, 0]);
    assert!(
        view(&mut world, 0)
            .tasks
            .values()
            .any(|task| task.report.message.contains("no value for zone shop-2"))
    );
    create_secret(&mut world, 2, "pin.shop-2");
    world.run_for(MINUTE);
    for shop in [1, 2] {
        let ((machine, task), id) = (tills(&world, shop)[0], FileId(shop as u128));
        assert!(world.machines[machine].tasks[&task].files.contains(&id));
        let readers = boxes(shop)
            .into_iter()
            .chain([0])
            .map(|one| world.machines[one].id())
            .collect();
        assert_eq!(view(&mut world, 0).secrets[&id].readers, readers);
    }
}

#[test]
fn a_token_makes_a_worker_that_a_manager_can_promote() {
    let mut world = World::new(2, shoal_membership::Profile::Lan, 1);
    world.machines[1].joins_as_worker = true;
    world.found();
    for is_manager in [false, true] {
        world.kill_agent(1);
        world.boot(1);
        world.run_for(SECOND * 10);
        world.order(
            1,
            Order::CreateService {
                spec_json: till().to_string(),
            },
        );
        world.run_for(SECOND * 10);
        assert_eq!(view(&mut world, 0).services.len(), usize::from(is_manager));
        change_node(&mut world, 1, |spec| spec.role = NodeSpec::MANAGER.into()).unwrap();
    }
}
