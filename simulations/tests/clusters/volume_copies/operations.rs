//! Orders about whole apps finish or roll back by themselves.

use shoal_scheduler::{
    app::{AppRecord, Ending},
    order::{Command, Order, WriteConcern},
    peer::Peer,
};
use shoal_sim::{
    Outcome,
    project::{Project, release_of},
};

use super::*;

const SHOP: Project = Project("shop");
const DATA: &str = "shop_db";

fn send(
    world: &mut World,
    machine: usize,
    order: impl FnOnce(&mut Peer) -> Command,
) -> Result<(), String> {
    let command = order(
        world.machines[machine]
            .peer
            .as_mut()
            .expect("its agent runs"),
    );
    let ticket = world.command(machine, command, WriteConcern::One);
    match world.outcome(machine, ticket) {
        Some(Outcome::Ordered(Ok(_))) => Ok(()),
        other => Err(format!("{other:?}")),
    }
}

fn carry_out(world: &mut World, machine: usize, order: impl FnOnce(&mut Peer) -> Command) {
    assert_eq!(send(world, machine, order), Ok(()));
    pass(world, SECOND * 80);
    assert_eq!(record(world, machine).operation, None);
}

fn undo(peer: &mut Peer) -> Command {
    SHOP.undo(peer).expect("there is an earlier version")
}

fn record(world: &World, machine: usize) -> &AppRecord {
    &world.machines[machine]
        .peer
        .as_ref()
        .expect("its agent runs")
        .apps()["shop"]
}

/// The releases of all running tasks.
fn releases(world: &World) -> Vec<u64> {
    let tasks = world.machines.iter().flat_map(|one| one.tasks.values());
    tasks
        .filter(|task| task.is_running)
        .filter_map(|task| release_of(&task.spec))
        .collect()
}

/// Whether the running database has what this task has written.
fn has_write_of(world: &World, task: TaskId) -> bool {
    world.machines[world.running_tasks(DATA)[0].0].contents[DATA]
        .writes
        .contains(&task)
}

fn cluster(machines: usize) -> World {
    let mut world = World::new(3, Profile::Lan, 1);
    (0..3).for_each(|machine| world.set_engine(machine, true));
    world.found_with(machines);
    world.runtime.copy = SECOND..=SECOND * 2;
    pass(&mut world, SECOND * 30);
    world
}

fn deployed(machines: usize, last_release: u64) -> World {
    let mut world = cluster(machines);
    for release in 1..=last_release {
        carry_out(&mut world, 0, |peer| SHOP.up(peer, release, None));
    }
    assert_eq!(releases(&world), [last_release; 2]);
    world
}

/// Gives an order on the second machine. At each step in turn, that machine or the home dies for good.
fn interrupted(
    steps: usize,
    order: fn(&mut Peer) -> Command,
    check: impl Fn(&World, bool, TaskId),
) {
    for (step, victim) in (0..steps).flat_map(|step| [(step, 0), (step, 1)]) {
        let mut world = deployed(3, 2);
        let writer = world.running_tasks(DATA)[0].1;
        assert_eq!(send(&mut world, 1, order), Ok(()));
        assert!(until(&mut world, SECOND * 60, |world| record(world, 2)
            .orders
            == 3
            && record(world, 2)
                .operation
                .as_ref()
                .is_none_or(|one| one.done >= step)));
        world.cut_power(victim);
        pass(&mut world, SECOND * 300);
        let record = record(&world, 2);
        assert_eq!(
            record.for_users().operation,
            None,
            "n{} has died at step {step}",
            victim + 1
        );
        let is_done = record.outcomes[2].ending == Ending::Done;
        check(&world, is_done, writer);
        world.boot(victim);
        pass(&mut world, SECOND * 120);
        check(&world, is_done, writer);
    }
}

#[test]
fn a_deployment_changes_all_services_or_none() {
    interrupted(
        2,
        |peer| SHOP.up(peer, 3, None),
        |world, is_done, writer| {
            assert_eq!(releases(world), [2 + u64::from(is_done); 2]);
            assert_eq!(record(world, 2).versions.len(), 1 + usize::from(is_done));
            assert!(has_write_of(world, writer));
        },
    );
}

#[test]
fn a_removal_takes_all_services_or_none() {
    interrupted(
        4,
        |peer| SHOP.down(peer),
        |world, is_done, _| assert_eq!(releases(world).len(), if is_done { 0 } else { 2 }),
    );
}

#[test]
fn an_undo_never_leaves_the_older_release_on_the_newer_data() {
    interrupted(5, undo, |world, is_done, writer| {
        assert_eq!(releases(world), [2 - u64::from(is_done); 2]);
        assert_eq!(has_write_of(world, writer), !is_done);
    });
}

#[test]
fn an_update_through_swarms_api_can_be_undone() {
    let mut world = deployed(3, 1);
    let first = world.running_tasks(DATA)[0].1;
    carry_out(&mut world, 1, |peer| SHOP.update(peer, 2).unwrap());
    let second = world.running_tasks(DATA)[0].1;
    assert!(releases(&world).contains(&2));
    carry_out(&mut world, 2, undo);
    assert_eq!(releases(&world), [1, 1]);
    assert!(has_write_of(&world, first) && !has_write_of(&world, second));
    carry_out(&mut world, 0, |peer| SHOP.up(peer, 3, None));
    assert_eq!(record(&world, 0).versions[0].number, 2);
}

/// `up` without `--copies`, and with a change of each container's spec.
fn up_without_copies(
    peer: &mut Peer,
    release: u64,
    change: impl Fn(&mut serde_json::Value),
) -> Command {
    let Command::App(mut order) = SHOP.up(peer, release, None) else {
        panic!("`up` is an order about an app");
    };
    order.options.protection = None;
    for one in &mut order.changes {
        if let Order::CreateService { spec_json: text }
        | Order::UpdateService {
            spec_json: Some(text),
            ..
        } = one
        {
            let mut spec: serde_json::Value = text.parse().expect("JSON");
            let container = &mut spec["TaskTemplate"]["ContainerSpec"];
            container["Mounts"][0]["VolumeOptions"]["Labels"] =
                serde_json::json!({"com.docker.stack.namespace": "shop"});
            change(container);
            *text = spec.to_string();
        }
    }
    Command::App(order)
}

#[test]
fn a_lone_machine_undoes_an_update_of_data_without_copies() {
    let mut world = cluster(1);
    let mut writers = Vec::new();
    for release in [1, 2] {
        assert_eq!(
            send(&mut world, 0, |peer| up_without_copies(
                peer,
                release,
                |_| {}
            )),
            Ok(())
        );
        pass(&mut world, SECOND * 80);
        writers.push(world.running_tasks(DATA)[0].1);
    }
    carry_out(&mut world, 0, undo);
    assert_eq!(releases(&world), [1, 1]);
    assert!(has_write_of(&world, writers[0]) && !has_write_of(&world, writers[1]));
}

#[test]
fn an_app_without_data_goes_back_to_its_former_image() {
    let mut world = cluster(1);
    let images = [1, 2].map(|number| format!("project:latest@sha256:{number:064}"));
    for image in &images {
        let change = |container: &mut serde_json::Value| {
            (container["Image"], container["Mounts"]) =
                (image.as_str().into(), serde_json::json!([]));
        };
        assert_eq!(
            send(&mut world, 0, |peer| up_without_copies(peer, 1, change)),
            Ok(())
        );
        pass(&mut world, SECOND * 80);
    }
    carry_out(&mut world, 0, undo);
    let running = world.machines[0]
        .tasks
        .values()
        .filter(|task| task.is_running);
    assert_eq!(
        Vec::from_iter(running.map(|task| &task.spec.container().image)),
        [&images[0]; 2]
    );
    assert_eq!(
        record(&world, 0).former_images.last().map(|one| &one.image),
        Some(&images[1])
    );

    // An image that has only gone with its services is still the app's version, unlike one that was undone.
    carry_out(&mut world, 0, |peer| SHOP.down(peer));
    let former = record(&world, 0).former_images.iter();
    assert_eq!(
        Vec::from_iter(former.map(|one| (&one.image, one.was_removed))),
        [(&images[1], false), (&images[0], true)]
    );
}

#[test]
fn up_goes_on_with_a_copy_if_the_home_was_removed_while_the_app_was_down() {
    let mut world = deployed(3, 1);
    let writer = world.running_tasks(DATA)[0].1;
    carry_out(&mut world, 1, |peer| SHOP.down(peer));
    world.cut_power(0);
    let node = world.machines[0].id();
    carry_out(&mut world, 1, |_| {
        Order::RemoveNode { node, force: true }.into()
    });
    world.wipe(0);
    world.join(0, 1);
    pass(&mut world, SECOND * 60);
    carry_out(&mut world, 1, |peer| SHOP.up(peer, 1, None));
    assert!(has_write_of(&world, writer));
}

#[test]
fn a_second_order_is_refused_until_the_first_is_cancelled() {
    let mut world = deployed(3, 1);
    world.runtime.copy = SECOND * 600..=SECOND * 600;
    send(&mut world, 0, |peer| SHOP.up(peer, 2, None)).unwrap();
    pass(&mut world, SECOND);
    assert!(
        send(&mut world, 1, |peer| SHOP.down(peer))
            .unwrap_err()
            .contains("shoal app watch shop")
    );
    assert!(send(&mut world, 1, |peer| SHOP.update(peer, 3).unwrap()).is_err());
    world.runtime.copy = SECOND..=SECOND;
    carry_out(&mut world, 2, |_| SHOP.cancel(false));
    pass(&mut world, SECOND * 600);
    assert_eq!(releases(&world), [1, 1]);
    carry_out(&mut world, 1, |peer| SHOP.up(peer, 3, None));
    assert_eq!(releases(&world), [3, 3]);
}

#[test]
fn users_hear_of_orders_on_both_sides_of_a_partition() {
    let mut world = deployed(3, 1);
    world.links.partition(&[0, 1], &[2]);
    carry_out(&mut world, 0, |peer| SHOP.up(peer, 2, None));
    carry_out(&mut world, 2, |peer| SHOP.up(peer, 3, None));
    world.links.mend();
    pass(&mut world, SECOND * 120);
    assert_eq!(
        (releases(&world), record(&world, 2).versions.len()),
        (vec![2, 2], 1)
    );
    assert!(record(&world, 0).has_conflict);
    assert_eq!(record(&world, 0), record(&world, 2));
}

#[test]
fn a_changed_interval_restarts_nothing() {
    let mut world = deployed(3, 1);
    let tasks = world.running_tasks(DATA);
    carry_out(&mut world, 1, |peer| SHOP.up(peer, 1, Some("20s")));
    assert_eq!(
        (world.running_tasks(DATA), record(&world, 0).versions.len()),
        (tasks, 0)
    );
    assert!(
        view(&mut world, 0)
            .services
            .values()
            .all(|one| one.spec.copies().unwrap().every == SECOND * 20)
    );
}

#[test]
fn two_machines_raise_no_alarm_and_a_third_turns_failover_on() {
    let mut world = deployed(2, 1);
    pass(&mut world, SECOND * 600);
    assert_eq!(view(&mut world, 1).warnings, [""; 0]);
    assert_eq!(world.join(2, 0), None);
    pass(&mut world, SECOND * 240);
    world.cut_power(0);
    pass(&mut world, SECOND * 180);
    assert_eq!(releases(&world), [1, 1]);
}

#[test]
fn an_app_keeps_its_data_if_it_is_deployed_again_on_a_machine_that_has_not_heard_of_it() {
    let mut world = cluster(3);
    world.links.partition(&[0, 1], &[2]);
    carry_out(&mut world, 0, |peer| SHOP.up(peer, 1, None));
    let writer = world.running_tasks(DATA)[0].1;
    carry_out(&mut world, 2, |peer| SHOP.up(peer, 2, None));
    world.links.mend();
    pass(&mut world, SECOND * 180);
    assert_eq!(releases(&world), [2, 2]);
    assert!(has_write_of(&world, writer));
}
