//! A project's data is copied and restored as a whole, and its services start in their order.

use super::*;

fn spec_in_shop(world: &World, name: &str, volume: &str, depends_on: &str) -> Value {
    let mut spec = spec(name, &[("together", "true"), ("pause_share", "1%")]);
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] = json!(volume);
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"]["Labels"]["com.docker.stack.namespace"] =
        json!("shop");
    spec["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.feature==compose"]);
    spec["TaskTemplate"]["ContainerSpec"]["Image"] = json!(name);
    spec["Labels"] = json!({
        "com.docker.stack.namespace": "shop",
        "shoal.depends_on": depends_on,
        shoal_scheduler::spec::ServiceSpec::FIRST_HOME_LABEL: world.machines[0].id().to_string(),
    });
    spec
}

fn add(world: &mut World, name: &str, volume: &str, depends_on: &str) {
    let spec_json = spec_in_shop(world, name, volume, depends_on).to_string();
    ordered(world, 0, Order::CreateService { spec_json });
}

fn shop(seed: u64) -> World {
    let mut world = World::cluster(4, Profile::Lan, seed);
    world.runtime.copy = SECOND / 10..=SECOND * 2;
    for machine in 0..4 {
        world.change_facts(machine, |facts| facts.runtimes.push("docker".into()));
    }
    pass(&mut world, SECOND * 5);
    add(&mut world, DB, "data", "");
    add(&mut world, "web", "uploads", "db:service_healthy");
    pass(&mut world, SECOND * 60);
    world
}

#[test]
fn a_project_returns_from_one_moment_and_in_its_order() {
    for seed in 0..6 {
        let mut world = shop(seed);
        for _ in 0..200 {
            write(&mut world, 0, "data");
            write(&mut world, 0, "uploads");
            pass(&mut world, SECOND / 10);
        }
        world.cut_power(0);
        assert!(until(&mut world, SECOND * 40, |world| world
            .runs_exactly("web", 1)));
        let new = world.running_tasks("web")[0].0;
        assert_eq!(places(&world), [new], "seed {seed}");
        let [rows, uploads] =
            ["data", "uploads"].map(|name| world.machines[new].contents[name].writes.len());
        assert!(
            rows > 50 && rows == uploads,
            "seed {seed}: {rows} {uploads}"
        );
    }
}

#[test]
fn a_new_service_without_a_copy_does_not_keep_the_others_from_theirs() {
    for seed in 0..4 {
        let mut world = shop(seed);
        add(&mut world, "cache", "cache", "");
        pass(&mut world, SECOND * 3);
        assert_eq!(
            world.machines[1]
                .peer
                .as_ref()
                .unwrap()
                .data_overview()
                .copied[0]
                .name,
            "db.1"
        );
        world.cut_power(0);
        restored(&mut world, SECOND * 40);
    }
}

#[test]
fn a_service_that_leaves_the_others_runs_on_its_new_machine_without_their_restart() {
    let mut world = shop(1);
    let mut db = spec_in_shop(&world, DB, "data", "");
    db["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"]["Labels"]["shoal.together"] =
        json!("false");
    let mut web = spec_in_shop(&world, "web", "uploads", "");
    web["TaskTemplate"]["ForceUpdate"] = json!(1);
    for spec in [web, db] {
        let order = update(&mut world, 0, &spec);
        ordered(&mut world, 0, order);
        pass(&mut world, SECOND * 30);
    }
    let web = world.running_tasks("web");
    let order = crate::volume_moves::move_to(&mut world, 0, Some(1));
    ordered(&mut world, 0, order);
    let end = world.now() + SECOND * 60;
    while world.next_event(end).is_some() {}
    assert_eq!((places(&world), web.len()), (vec![1], 1));
    assert_eq!(world.running_tasks("web"), web);
}

#[test]
fn long_pauses_make_copies_rarer_and_users_are_told() {
    let mut world = shop(1);
    let count = |world: &World| {
        world
            .machines
            .iter()
            .map(|one| one.snapshots.len())
            .sum::<usize>()
            / 2
    };
    let long_pause = || Finding::Paused("db.1".to_owned(), SECOND * 2);
    find(&mut world, 0, long_pause());
    // A round may be under way.
    pass(&mut world, SECOND * 2);
    let before = count(&world);
    write(&mut world, 0, "data");
    let is_on_time = until(&mut world, SECOND * 12, |world| count(world) > before);
    assert!(is_on_time, "one long pause changes nothing");
    for _ in 0..100 {
        find(&mut world, 0, long_pause());
        write(&mut world, 0, "data");
        pass(&mut world, SECOND * 9);
    }
    assert_eq!(count(&world) - before, 5);
    assert_warns(&mut world, 2, "copied only every 3m20s");
    find(&mut world, 0, Finding::CopyWanted("db.1".to_owned()));
    pass(&mut world, SECOND * 3);
    assert_eq!(count(&world) - before, 6);
}

#[test]
fn the_first_copy_waits_until_the_task_is_healthy() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    world.runtime.start = SECOND * 100..=SECOND * 100;
    ordered(
        &mut world,
        0,
        Order::CreateService {
            spec_json: spec(DB, &[]).to_string(),
        },
    );
    pass(&mut world, SECOND * 10);
    let (key, _) = view(&mut world, 0).tasks.clone().pop_first().unwrap();
    let home = world
        .machines
        .iter()
        .position(|one| one.id() == key.node)
        .unwrap();
    let started = shoal_scheduler::peer::TaskChange {
        task: view(&mut world, 0).tasks[&key].report.id,
        state: shoal_scheduler::task::TaskState::Starting,
        at: None,
        remark: String::new(),
        error: String::new(),
        pid: None,
        exit_code: None,
        container: String::new(),
        ports: Vec::new(),
        addresses: Vec::new(),
    };
    world.machines[home]
        .contents
        .entry("data".to_owned())
        .or_default();
    world.input(home, shoal_scheduler::peer::Input::Task(started));
    pass(&mut world, SECOND * 80);
    assert_eq!(copies(&mut world, 0).kept, []);
    pass(&mut world, SECOND * 30);
    assert_eq!(copies(&mut world, 0).kept.len(), 2);
}

#[test]
fn a_round_that_ends_late_is_not_repeated_while_its_records_are_being_stored() {
    let mut world = with(&[DB], &[], 3, 1);
    let count = |world: &World| [1, 2].map(|at| world.machines[at].snapshots.len());
    let before = count(&world);
    world.runtime.copy = SECOND * 12..=SECOND * 12;
    world.machines[0].disk.delay = SECOND / 2..=SECOND / 2;
    write(&mut world, 0, "data");
    pass(&mut world, SECOND * 120);
    assert_eq!(count(&world), before.map(|count| count + 1));
}

/// Creates an app of one service that has a folder of the first machine. Returns the cluster's answer.
fn add_with_folder(world: &mut World, name: &str, path: &str) -> String {
    let (mut spec, node) = (spec(name, &[]), world.machines[0].id().to_string());
    let container = &mut spec["TaskTemplate"]["ContainerSpec"];
    let (mut anchor, target) = (container["Mounts"][0].take(), format!("/.shoal/{name}"));
    (anchor["Source"], anchor["Target"]) = (json!(name), json!(target));
    container["Mounts"] = json!([anchor, {"Type": "bind", "Source": path, "Target": "/photos"}]);
    container["Image"] = json!(name);
    spec["TaskTemplate"]["Placement"]["Constraints"] = json!(["node.feature==compose"]);
    let extras =
        json!({"Folders": [{"Path": path, "Node": node, "Anchor": target, "Moves": true}]});
    spec["Labels"] = json!({"com.docker.stack.namespace": name, "shoal.first-home": node, "shoal.container": extras.to_string()});
    let ticket = world.order(
        0,
        Order::CreateService {
            spec_json: spec.to_string(),
        },
    );
    let answer = format!("{:?}", world.outcome(0, ticket));
    world.run_for(SECOND * 60);
    answer
}

#[test]
fn data_stays_with_another_app_that_uses_its_folder() {
    for (path, is_shared) in [
        ("/srv/media/photos", true),
        ("/srv/media/photos/inbox", true),
        ("/srv/media", true),
        ("/srv/media/photos2", false),
    ] {
        let mut world = shop(1);
        add_with_folder(&mut world, "gallery", "/srv/media/photos");
        let answer = add_with_folder(&mut world, "sync", path);
        assert_eq!(answer.contains("both wait for n1"), is_shared, "{answer}");
        world.cut_power(0);
        world.run_for(SECOND * 90);
        assert_eq!(
            world.running_tasks("gallery").is_empty(),
            is_shared,
            "{path}"
        );
        world.boot(0);
        world.change_facts(0, |facts| facts.runtimes.push("docker".into()));
        world.run_for(SECOND * 60);
        assert!(world.runs_exactly("gallery", 1));
        let answer = add_with_folder(&mut world, "late", "/srv/media/photos/new");
        assert_eq!(
            answer.contains("Bring it back first"),
            !is_shared,
            "{answer}"
        );
    }
}

#[test]
fn a_database_stops_after_its_app_in_a_move_and_in_a_drain() {
    use crate::volume_moves::{move_to, set_availability};
    for seed in 0..6 {
        let mut world = shop(seed);
        world.runtime.stop = SECOND * 3..=SECOND * 4;
        let order = match seed % 2 {
            0 => move_to(&mut world, 1, Some(2)),
            _ => set_availability(&mut world, 1, 0, shoal_scheduler::spec::Availability::Drain),
        };
        ordered(&mut world, 1, order);
        let has_moved = world.run_until(SECOND * 120, |world| {
            let old = || {
                world.machines[0]
                    .tasks
                    .values()
                    .filter(|task| task.is_running)
            };
            let serves = old().any(|task| task.spec.name == DB && !task.is_over);
            assert!(
                serves || old().all(|task| task.spec.name == DB),
                "seed {seed}"
            );
            old().count() == 0 && world.runs_exactly("web", 1)
        });
        assert!(has_moved, "seed {seed}");
    }
}

#[test]
fn a_death_loses_ten_seconds_although_few_rounds_are_recorded() {
    for seed in 0..4 {
        let mut world = with(&[DB], &[("every", "1m"), ("pause_share", "1%")], 3, seed);
        let mut recorded = std::collections::BTreeSet::new();
        for _ in 0..200 + 13 * seed {
            write(&mut world, 0, "data");
            pass(&mut world, SECOND);
            let newest = copies(&mut world, 1)
                .kept
                .into_iter()
                .map(|copy| copy.taken_at);
            recorded.insert(newest.max());
        }
        assert!(recorded.len() <= 6, "seed {seed}: {recorded:?}");
        let all = writes(&world, 0);
        world.cut_power(0);
        let new = restored(&mut world, SECOND * 40);
        assert!(
            writes(&world, new).starts_with(&all[..all.len() - 10]),
            "seed {seed}"
        );
    }
}

#[test]
fn a_keeper_that_fails_does_not_slow_the_rounds_of_the_other() {
    for seed in 0..4 {
        let settings = [("copies", "2"), ("every", "1m"), ("pause_share", "1%")];
        let mut world = with(&[DB], &settings, 3, seed);
        for second in 0..130 + 13 * seed {
            world.machines[2].refuses_rounds = second >= 70;
            write(&mut world, 0, "data");
            pass(&mut world, SECOND);
        }
        let all = writes(&world, 0);
        world.machines[2].refuses_rounds = false;
        world.cut_power(0);
        let new = restored(&mut world, SECOND * 40);
        assert!(
            writes(&world, new).starts_with(&all[..all.len() - 10]),
            "seed {seed}"
        );
    }
}
