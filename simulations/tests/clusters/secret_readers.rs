//! Machines and people that constraints, a role or the lock exclude can't open a secret or the stored files of an app.

use std::collections::BTreeSet;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{
    order::{NewFile, Order},
    placement::KEEPERS,
    spec::{FileKind, FileSpec},
    task::FileId,
};
use shoal_sim::World;

use crate::{
    ordering::ordered,
    people::{add, signed},
    volume_moves::SECOND,
};

const ID: FileId = FileId(77);
const REVISION: &str = "blog--site.files-1-00af";

/// Creates the secret on a machine, which alone has its key at first.
fn create(world: &mut World, machine: usize, name: &str, labels: &[(&str, String)]) {
    let labels = labels
        .iter()
        .map(|(name, value)| ((*name).to_owned(), value.clone()));
    let new = NewFile {
        kind: FileKind::Secret,
        id: ID,
        spec: FileSpec {
            name: name.into(),
            labels: labels.collect(),
            ..FileSpec::default()
        },
        contents: vec![1; 100].into(),
        digest: String::new(),
        sealed: vec![(world.machines[machine].id(), vec![1])],
    };
    ordered(world, machine, Order::CreateFile(Box::new(new)));
}

/// The machines with its key after some seconds, as machine 0 knows them.
fn readers_after(world: &mut World, seconds: u32) -> BTreeSet<usize> {
    world.run_for(SECOND * seconds);
    let [held, _] = &world.machines[0].peer.as_ref().expect("an agent").readers()[&ID];
    let all = 0..world.machines.len();
    all.filter(|one| held.contains(&world.machines[*one].id()))
        .collect()
}

#[test]
fn an_unused_secret_is_kept_only_by_managers_that_meet_its_constraints() {
    for (constraint, level, expected) in [
        ("!=", 7, &[0, 1][..]),
        ("!=", 6, &[0, 1, 2]),
        ("==x", 7, &[0, 1, 2]),
    ] {
        let mut world = World::cluster(3, Profile::Lan, 1);
        world.change_facts(1, |facts| facts.feature_level = level);
        world.run_for(SECOND * 5);
        let lists = json!([[format!("node.id{constraint}{}", world.machines[2].id())]]);
        create(
            &mut world,
            0,
            "db",
            &[(FileSpec::CONSTRAINTS_LABEL, lists.to_string())],
        );
        assert_eq!(
            Vec::from_iter(readers_after(&mut world, 5)),
            expected,
            "{constraint} {level}"
        );
    }
}

#[test]
fn after_the_lock_only_the_machine_that_took_stored_files_can_open_them() {
    for seed in 0..4 {
        let mut world = World::cluster(6, Profile::Lan, seed);
        ordered(&mut world, 0, add(0));
        create(&mut world, 4, REVISION, &[]);
        let keepers = readers_after(&mut world, 90);
        assert_eq!(keepers.len(), KEEPERS);
        // A checkout changes the labels.
        let view = world.machines[1].peer.as_mut().expect("an agent").view();
        let (version, mut spec) = (view.secrets[&ID].version, view.secrets[&ID].spec.clone());
        spec.labels.insert("folder".into(), String::new());
        ordered(
            &mut world,
            1,
            Order::UpdateFile {
                file: ID,
                version,
                spec,
            },
        );
        world.cut_power(4);
        world.run_for(SECOND * 30);
        assert!(signed(&mut world, 0, Some(0), Order::SetLock(true)));
        assert_eq!(readers_after(&mut world, 90), keepers, "seed {seed}");
        world.boot(4);
        assert_eq!(readers_after(&mut world, 120), [4].into(), "seed {seed}");
        assert!(signed(&mut world, 0, Some(0), Order::SetLock(false)));
        assert!(
            readers_after(&mut world, 10).is_superset(&keepers),
            "seed {seed}"
        );
    }
}

#[test]
fn a_person_who_may_not_write_secrets_can_not_mount_stored_files() {
    let mut world = World::cluster(3, Profile::Lan, 1);
    let Order::AddPerson(mut limited) = add(4) else {
        unreachable!("the order adds a person");
    };
    limited.role = "operator".into();
    limited.rules.retain(|rule| rule != "write:secrets");
    ordered(&mut world, 0, add(3));
    ordered(&mut world, 0, Order::AddPerson(limited));
    create(&mut world, 0, REVISION, &[]);
    let mounting = |secrets| {
        let container = json!({"Image": "scratch", "Command": ["serve"], "Secrets": secrets});
        let spec = json!({"Name": "blog--peek", "TaskTemplate": {"ContainerSpec": container}});
        Order::CreateService {
            spec_json: spec.to_string(),
        }
    };
    let by_name = json!([{"SecretName": REVISION}]);
    let by_id = json!([{"SecretID": ID.to_string(), "SecretName": "blog--other"}]);
    assert!(!signed(&mut world, 0, Some(4), mounting(&by_name)));
    assert!(!signed(&mut world, 0, Some(4), mounting(&by_id)));
    assert!(signed(&mut world, 0, Some(3), mounting(&by_id)));
}
