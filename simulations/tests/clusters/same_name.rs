//! Two secrets with the same name that were made during a partition: each service keeps its own.

use std::time::Duration;

use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{
    order::{NewFile, Order},
    spec::{FileKind, FileSpec},
    task::FileId,
};
use shoal_sim::World;

use crate::ordering::ordered;

const SECOND: Duration = Duration::from_secs(1);
/// For each side of the partition: the machine that gets the orders, the service and its secret.
const SIDES: [(usize, &str, FileId); 2] = [(0, "left", FileId(77)), (2, "right", FileId(78))];

fn make(world: &mut World, index: usize, kind: FileKind, id: FileId) {
    let nodes = world.machines.iter().map(|one| one.id());
    let sealed = nodes.map(|node| (node, node.as_bytes().to_vec()));
    let new = NewFile {
        kind,
        id,
        spec: FileSpec {
            name: "db".into(),
            ..FileSpec::default()
        },
        contents: vec![1; 100].into(),
        digest: String::new(),
        sealed: sealed.collect(),
    };
    ordered(world, index, Order::CreateFile(Box::new(new)));
}

fn serve(world: &mut World, index: usize, name: &str, secret: FileId, replicas: u64) {
    let spec_json = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {
            "Image": "scratch",
            "Command": ["serve"],
            "Secrets": [{"SecretID": secret.to_string(), "SecretName": "db"}],
        }},
        "Mode": {"Replicated": {"Replicas": replicas}},
    })
    .to_string();
    let view = world.machines[index]
        .peer
        .as_mut()
        .expect("an agent")
        .view();
    let known = view.services.values().find(|one| one.spec.name == name);
    let order = match known {
        None => Order::CreateService { spec_json },
        Some(known) => Order::UpdateService {
            service: known.id,
            version: known.version,
            spec_json: Some(spec_json),
        },
    };
    ordered(world, index, order);
}

/// The secrets that the tasks of a service got.
fn got(world: &World, service: &str) -> Vec<FileId> {
    let tasks = world.machines.iter().flat_map(|one| one.tasks.values());
    let of_it = tasks.filter(|task| task.report.service_name == service);
    of_it.flat_map(|task| task.files.clone()).collect()
}

fn secrets(world: &mut World, index: usize) -> Vec<FileId> {
    let view = world.machines[index]
        .peer
        .as_mut()
        .expect("an agent")
        .view();
    view.secrets.keys().copied().collect()
}

/// A cluster after a partition in which both sides made a secret with the same name, and a service that uses it.
fn merged(seed: u64) -> World {
    let mut world = World::cluster(4, Profile::Lan, seed);
    world.links.partition(&[0, 1], &[2, 3]);
    world.run_for(SECOND * 30);
    for (index, service, secret) in SIDES {
        make(&mut world, index, FileKind::Secret, secret);
        serve(&mut world, index, service, secret, 2);
    }
    world.run_for(SECOND * 10);
    world.links.mend();
    assert!(world.run_until(SECOND * 60, World::registries_agree));
    world.run_for(SECOND * 5);
    world
}

#[test]
fn each_service_keeps_its_own_secret_and_both_are_listed() {
    for seed in 0..5 {
        let mut world = merged(seed);
        for index in 0..4 {
            assert_eq!(secrets(&mut world, index), [FileId(77), FileId(78)]);
            let view = world.machines[index]
                .peer
                .as_mut()
                .expect("an agent")
                .view();
            let is_expected = |one: &String| one.contains("more than one secret has the name db");
            assert!(view.warnings.iter().any(is_expected), "{:?}", view.warnings);
        }
        for (_, service, secret) in SIDES {
            serve(&mut world, 1, service, secret, 6);
            let runs = world.run_until(SECOND * 60, |world| world.runs_exactly(service, 6));
            assert!(runs, "{service}: {:?}", world.running_tasks(service));
            let got = got(&world, service);
            assert!(
                got.len() >= 6 && got.iter().all(|one| *one == secret),
                "{got:?}"
            );
        }
    }
}

#[test]
fn one_of_the_two_secrets_can_be_removed_and_the_other_stays() {
    for (side, (_, service, secret)) in SIDES.into_iter().enumerate() {
        let mut world = merged(7);
        let (_, other, kept) = SIDES[1 - side];
        let view = world.machines[0].peer.as_mut().expect("an agent").view();
        let mut services = view.services.values();
        let unused = services
            .find(|one| one.spec.name == service)
            .expect(service);
        ordered(&mut world, 0, Order::RemoveService { service: unused.id });
        // New labels for one secret don't affect the other.
        let version = view.secrets[&secret].version;
        let spec = FileSpec {
            name: "db".into(),
            labels: [("side".to_owned(), service.to_owned())].into(),
            ..FileSpec::default()
        };
        let update = Order::UpdateFile {
            file: secret,
            version,
            spec: spec.clone(),
        };
        ordered(&mut world, 1, update);
        world.run_for(SECOND * 5);
        assert_eq!(secrets(&mut world, 3), [FileId(77), FileId(78)]);
        let view = world.machines[3].peer.as_mut().expect("an agent").view();
        assert_eq!(view.secrets[&secret].spec, spec);
        assert!(view.secrets[&kept].spec.labels.is_empty());
        ordered(&mut world, 2, Order::RemoveFile { file: secret });
        world.run_for(SECOND * 5);
        assert_eq!(secrets(&mut world, 3), [kept]);
        serve(&mut world, 1, other, kept, 5);
        assert!(world.run_until(SECOND * 60, |world| world.runs_exactly(other, 5)));
        assert!(got(&world, other).iter().all(|one| *one == kept));
    }
}
