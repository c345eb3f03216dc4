//! Updates go from zone to zone.

use shoal_scheduler::{update::Stage, view::UpdateStatus};

use super::*;

/// Five shops, and the next version of their till. Shop 3 gets it first.
fn prepared(seed: u64) -> (World, Value) {
    let (mut world, mut spec) = (fleet(5, seed), till());
    spec["Labels"] =
        json!({"shoal.per": "zone", "shoal.first_zones": "shop-3", "shoal.zones_at_once": "2"});
    demote_all(&mut world);
    deploy(&mut world, &spec).unwrap();
    world.run_for(MINUTE);
    spec["TaskTemplate"]["ForceUpdate"] = 1.into();
    (world, spec)
}

fn touched(world: &World) -> Vec<usize> {
    (1..=5)
        .filter(|shop| {
            boxes(*shop)
                .iter()
                .flat_map(|one| world.machines[*one].tasks.values())
                .any(|task| task.spec.task_template.force_update == 1)
        })
        .collect()
}

fn status(world: &mut World) -> UpdateStatus {
    view(world, 0)
        .services
        .values()
        .next()
        .unwrap()
        .update
        .clone()
        .unwrap()
}

#[test]
fn chosen_zones_come_first_then_a_few_and_an_offline_one_is_named() {
    let (mut world, spec) = prepared(1);
    cut(&mut world, 2);
    world.run_for(MINUTE);
    deploy(&mut world, &spec).unwrap();
    for (next, all) in [(3, &[3][..]), (1, &[1, 3, 4]), (5, &[1, 3, 4, 5])] {
        assert!(world.run_until(MINUTE, |world| touched(world).contains(&next)));
        world.run_for(SECOND * 3);
        assert_eq!(touched(&world), all);
    }
    world.run_for(MINUTE * 2);
    assert_eq!(
        status(&mut world).message,
        "update in progress; zones offline: shop-2"
    );
    world.links.mend();
    world.run_for(MINUTE * 2);
    assert_eq!(
        (status(&mut world).stage, touched(&world).len()),
        (Stage::Completed, 5)
    );
}

#[test]
fn a_failure_in_the_first_zone_reaches_no_other_not_even_by_a_failover() {
    for (action, stage) in [
        ("pause", Stage::Paused),
        ("rollback", Stage::RollbackCompleted),
    ] {
        let (mut world, mut spec) = prepared(2);
        spec["TaskTemplate"]["ContainerSpec"]["Command"][0] = "crashes".into();
        spec["UpdateConfig"] = json!({"Parallelism": 1, "FailureAction": action});
        cut(&mut world, 3);
        deploy(&mut world, &spec).unwrap();
        world.run_for(MINUTE);
        world.cut_power(tills(&world, 1)[0].0);
        world.run_for(MINUTE);
        assert_eq!((touched(&world).len(), tills(&world, 1).len()), (0, 1));
        world.links.mend();
        world.run_for(MINUTE * 3);
        assert_eq!(
            (status(&mut world).stage, touched(&world)),
            (stage, vec![3])
        );
    }
}
