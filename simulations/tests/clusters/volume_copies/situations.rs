//! Rare situations with copies and mirrors. See `../situations.rs`.

use shoal_sim::marks;

use super::{
    mirrors::{deploy, mirrored, with_mirror},
    *,
};

/// The disk fills before the node has recorded a further volume, and has room again after another node has restored the data.
#[test]
fn a_home_that_has_waited_for_the_disk_does_not_undo_a_restore() {
    let (mut world, mut wider) = (with(&[DB], &[], 3, 1), spec(DB, &[]));
    let mounts = &mut wider["TaskTemplate"]["ContainerSpec"]["Mounts"];
    let further = json!({"Type": "volume", "Source": "more", "Target": "/more"});
    mounts.as_array_mut().unwrap().push(further);
    world.machines[0].disk.is_full = true;
    let order = update(&mut world, 1, &wider);
    ordered(&mut world, 1, order);
    pass(&mut world, SECOND * 10);
    world.links.partition(&[0], &[1, 2]);
    let new = restored(&mut world, SECOND * 400);
    marks::expect("home-from-before-restore", || {
        world.links.mend();
        pass(&mut world, SECOND * 60);
        world.machines[0].disk.is_full = false;
        pass(&mut world, SECOND * 120);
    });
    let home = copies(&mut world, 0).home;
    assert_eq!(
        (places(&world), home),
        (vec![new], Some(world.machines[new].id()))
    );
}

/// On slow links, a switch is back before any node counts as dead. The home returns a little later.
#[test]
fn an_outage_that_swim_has_missed_rolls_no_data_back() {
    let mut world = World::cluster(3, Profile::Edge, 1);
    let spec_json = spec(DB, &[]).to_string();
    ordered(&mut world, 0, Order::CreateService { spec_json });
    pass(&mut world, SECOND * 120);
    let home = places(&world)[0];
    let others = [(home + 1) % 3, (home + 2) % 3];
    marks::expect("outage-missed-by-swim", || {
        world.links.partition(&others[..1], &others[1..]);
        world.links.partition(&[home], &others);
        pass(&mut world, SECOND * 16);
        world.links.mend();
        world.links.partition(&[home], &others);
        pass(&mut world, SECOND * 120);
    });
    world.links.mend();
    pass(&mut world, SECOND * 120);
    let restore = copies(&mut world, home).restore;
    assert_eq!((places(&world), restore), (vec![home], None));
}

/// Only the home may run the app, and it boots from an old image of its disk.
#[test]
fn a_stale_home_catches_up_while_its_task_has_the_lease() {
    let (mut world, mut pinned) = (with_mirror(3, 1), mirrored(true, 2));
    pinned["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.hostname==n1"]);
    deploy(&mut world, 0, &pinned);
    world.back_up();
    pinned["TaskTemplate"]["ForceUpdate"] = json!(3);
    deploy(&mut world, 0, &pinned);
    let before = writes(&world, 0);
    assert!(world.set_back(0, 0));
    world.boot(0);
    marks::expect("replica-feeds-a-stale-home", || {
        pass(&mut world, SECOND * 300)
    });
    assert_eq!(places(&world), [0]);
    assert!(writes(&world, 0).starts_with(&before));
}

/// A volume has left the mirror, and is then restored on a node whose stale replica still lists it. If this seed no longer
/// gets there, `shoal-sim fuzz --mirrors` names one that does.
#[test]
fn a_stale_replica_does_not_keep_a_volume_from_its_copies() {
    use shoal_sim::fuzz::{self, Case, Feature};
    let case = Case {
        machines: Some(3),
        ..Case::of(52)
    };
    let features = Feature::drawn(&case);
    let explored = marks::expect("stale-replica-lists-a-volume", || {
        fuzz::explore(&case, &features)
    });
    assert_eq!(explored.report.violation, None);
}

#[test]
fn a_former_home_reports_its_newer_data_although_the_new_home_is_a_worker() {
    let (mut world, newer) = with_uncopied_write(1);
    world.cut_power(0);
    let new = restored(&mut world, SECOND * 60);
    let manager = 3 - new;
    crate::demoting::demote(&mut world, manager, new).expect("a manager is left");
    world.boot(0);
    pass(&mut world, SECOND * 60);
    assert_warns(&mut world, manager, "What n1 had may be newer");
    let mut snapshots = world.machines[0].snapshots.values();
    assert!(snapshots.any(|snapshot| snapshot["data"].writes == newer));
}

/// Its disk says that it is the only member, so it can't know that it must wait.
#[test]
fn data_that_has_moved_outranks_that_of_an_old_disk_from_before_the_cluster_grew() {
    for wait in ["20s", "never"] {
        boot_old_disk_after_move(spec(DB, &[("restore_after", wait)]).to_string());
    }
}

fn boot_old_disk_after_move(spec_json: String) {
    let mut world = World::new(2, Profile::Lan, 1);
    world.found_with(1);
    world.order(0, Order::CreateService { spec_json });
    pass(&mut world, SECOND * 60);
    world.back_up();
    assert_eq!(world.join(1, 0), None);
    pass(&mut world, SECOND * 60);
    let order = crate::volume_moves::move_to(&mut world, 0, Some(1));
    ordered(&mut world, 0, order);
    assert!(until(&mut world, SECOND * 60, |world| places(world) == [1]));
    write(&mut world, 1, "data");
    let all = writes(&world, 1);
    world.links.partition(&[0], &[1]);
    assert!(world.set_back(0, 0));
    world.boot(0);
    world.run_for(SECOND * 60);
    assert!(places(&world).contains(&0));
    world.links.mend();
    world.run_for(SECOND * 120);
    let home = copies(&mut world, 0).home;
    assert_eq!(home, Some(world.machines[1].id()));
    assert!(!places(&world).contains(&0) && writes(&world, 1).starts_with(&all));
}
