//! What the settings of copies lead to, and the warnings about those that can never work.

use serde_json::{Value, json};
use shoal_membership::Profile;
use shoal_scheduler::{order::Order, spec::Availability};
use shoal_sim::World;

use super::{copies, pass, restored, spec, with, write, writes};
use crate::{
    ordering::ordered,
    volume_moves::{DB, SECOND, places, set_availability, update},
};

#[test]
fn all_copies_of_a_round_are_from_the_same_moment() {
    let kept = copies(&mut with(&[DB], &[("every", "5m")], 4, 1), 0).kept;
    assert_eq!(kept[0].taken_at, kept[1].taken_at);
}

#[test]
fn copies_that_could_never_be_restored_get_a_warning() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    let create = |spec: &Value| Order::CreateService {
        spec_json: spec.to_string(),
    };
    let warnings = |world: &mut World, spec: &Value| {
        let peer = world.machines[0].peer.as_mut().unwrap();
        peer.dry_run(vec![create(spec)]).unwrap().join("\n")
    };
    let tied = |constraint: &str, changed| {
        let mut spec = spec(DB, changed);
        spec["TaskTemplate"]["Placement"]["Constraints"] = json!([constraint]);
        spec
    };
    let mut everywhere = spec(DB, &[]);
    everywhere["Mode"] = json!({"Replicated": {"Replicas": 3}});
    for (spec, words) in [
        (tied("node.hostname==n2", &[]), "may run only on n2"),
        (tied("node.labels.site==edge", &[]), "no manager"),
        (everywhere, "each manager has a replica"),
        (
            spec(DB, &[("before", "dump"), ("pause", "0s")]),
            "without a pause",
        ),
    ] {
        let said = warnings(&mut world, &spec);
        assert!(said.contains(words), "{words}: {said}");
    }
    for spec in [
        tied("node.hostname!=n2", &[]),
        spec(DB, &[("before", "dump")]),
        tied("node.hostname==n2", &[("restore_after", "never")]),
    ] {
        assert_eq!(warnings(&mut world, &spec), "");
    }
    ordered(
        &mut world,
        0,
        create(&crate::volume_moves::spec("plain", &[])),
    );
    assert!(
        warnings(&mut world, &spec(DB, &[]))
            .contains("service plain writes to volume data without")
    );
}

#[test]
fn a_task_that_never_restarts_is_restored_again_after_its_first_machine_has_returned() {
    let (mut world, mut once) = (with(&[DB], &[], 3, 1), spec(DB, &[]));
    once["TaskTemplate"]["RestartPolicy"] = json!({"Condition": "none"});
    once["TaskTemplate"]["ForceUpdate"] = json!(1);
    let order = update(&mut world, 0, &once);
    ordered(&mut world, 0, order);
    pass(&mut world, SECOND * 60);
    world.cut_power(0);
    let second = restored(&mut world, SECOND * 90);
    world.boot(0);
    pass(&mut world, SECOND * 90);
    world.cut_power(second);
    pass(&mut world, SECOND * 120);
    assert_eq!(places(&world).len(), 1);
}

#[test]
fn copies_go_on_if_a_paused_machine_keeps_a_task_from_before_the_automatic_restores() {
    let mut world = with(&[DB], &[("restore_after", "never")], 3, 1);
    let order = set_availability(&mut world, 0, 0, Availability::Pause);
    ordered(&mut world, 0, order);
    let order = update(&mut world, 0, &spec(DB, &[]));
    ordered(&mut world, 0, order);
    pass(&mut world, SECOND * 30);
    write(&mut world, 0, "data");
    pass(&mut world, SECOND * 30);
    let all = writes(&world, 0);
    let mut snapshots = world.machines[1].snapshots.values();
    assert!(snapshots.any(|snapshot| snapshot["data"].writes == all));
}
