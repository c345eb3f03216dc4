//! Situations with two services of one stack.

use shoal_scheduler_types::spec::MountType;

use super::*;
use crate::{
    Version, explain, plan,
    samples::{change_node, home, input, node_id, run, service, service_id},
};

#[derive(Debug, PartialEq)]
pub(crate) enum Expected {
    Together,
    Apart,
    On([Option<u64>; 2]),
}

/// Two services with these mounts. A source that ends with `:ro` is read-only.
fn pair(sources: [&str; 2], change: impl FnOnce(&mut Input)) -> Input {
    let specs = ["app_a", "app_b"]
        .into_iter()
        .zip(sources)
        .map(|(name, source)| {
            let mut spec = ServiceSpec {
                name: name.into(),
                ..service(1)
            };
            spec.labels
                .insert(ServiceSpec::STACK_LABEL.into(), "app".into());
            spec.task_template.container_spec.mounts.push(Mount {
                kind: if source.starts_with('/') {
                    MountType::Bind
                } else {
                    MountType::Volume
                },
                source: source.trim_end_matches(":ro").into(),
                read_only: source.ends_with(":ro"),
                ..Mount::default()
            });
            spec
        });
    let mut input = input(5, specs);
    change(&mut input);
    input
}

fn spec(input: &mut Input, number: u64) -> &mut ServiceSpec {
    Arc::make_mut(input.services.get_mut(&service_id(number)).unwrap())
}

fn pin(input: &mut Input, number: u64, node: u64) {
    spec(input, number)
        .task_template
        .placement
        .constraints
        .push(format!("node.id=={}", node_id(node)));
}

fn house(input: &mut Input, number: u64, node: u64) {
    input.homes.insert((service_id(number), ONLY), home(node));
}

pub(crate) fn situations() -> Vec<(&'static str, Input, Expected)> {
    use Expected::{Apart, On, Together};
    let shared = |change: fn(&mut Input)| pair(["data:ro", "data"], change);
    let joins = |input: &mut Input| {
        spec(input, 1).labels.insert(
            ServiceSpec::EXTRAS_LABEL.into(),
            r#"{"Joins":{"Network":"a"}}"#.into(),
        );
    };
    let need_memory = |input: &mut Input| {
        (0..5).for_each(|number| {
            change_node(input, number, |node| {
                node.facts.memory_bytes = if number == 3 { 200 } else { 150 }
            })
        });
        (0..2).for_each(|number| {
            spec(input, number)
                .task_template
                .resources
                .reservations
                .memory_bytes = 100
        });
    };
    let run_apart = |input: &mut Input| {
        (0..2).for_each(|number| run(input, node_id(number), (service_id(number), ONLY)))
    };
    let has_moved = |input: &mut Input| {
        input.homes.insert(
            (service_id(0), ONLY),
            Home {
                volume: String::new(),
                ..home(1)
            },
        );
        house(input, 1, 2);
    };
    vec![
        ("a volume", shared(|_| ()), Together),
        (
            "nested folders",
            pair(["/srv/a", "/srv/a/b:ro"], |_| ()),
            Together,
        ),
        ("a namespace", pair(["one", "other"], joins), Together),
        ("only readers", pair(["data:ro"; 2], |_| ()), Apart),
        (
            "a part of every machine",
            pair(["/var/run/docker.sock"; 2], |_| ()),
            Apart,
        ),
        ("similar paths", pair(["/srv/a", "/srv/ab"], |_| ()), Apart),
        (
            "an older version",
            shared(|input| input.version = Version::lowest([2]).unwrap()),
            Apart,
        ),
        (
            "one constraint",
            shared(|input| pin(input, 1, 4)),
            On([Some(4); 2]),
        ),
        (
            "no common node",
            shared(|input| (0..2).for_each(|number| pin(input, number, number))),
            On([Some(0), Some(1)]),
        ),
        ("reservations add up", shared(need_memory), On([Some(3); 2])),
        (
            "one member runs",
            shared(|input| run(input, node_id(2), (service_id(1), ONLY))),
            On([Some(2); 2]),
        ),
        (
            "the data has left its first home",
            shared(has_moved),
            On([Some(2); 2]),
        ),
        (
            "the home is down",
            shared(|input| house(input, 1, 9)),
            On([None; 2]),
        ),
        (
            "volumes on two nodes",
            pair(["data"; 2], |input| {
                (0..2).for_each(|number| house(input, number, number))
            }),
            On([Some(0), Some(1)]),
        ),
        (
            "folders on two nodes",
            pair(["/srv/a"; 2], run_apart),
            On([Some(0), Some(1)]),
        ),
    ]
}

#[test]
fn services_that_belong_together_get_one_node() {
    for (title, input, expected) in situations() {
        let plan = plan(&input);
        let owners = [0, 1].map(|number| plan.owner(service_id(number), ONLY));
        match expected {
            Expected::On(nodes) => {
                assert_eq!(owners, nodes.map(|node| node.map(node_id)), "{title}")
            }
            _ => assert_eq!(
                owners[0].unwrap() == owners[1].unwrap(),
                expected == Expected::Together,
                "{title}"
            ),
        }
        assert_eq!(
            explain(&input, &plan, service_id(1), ONLY)
                .unwrap()
                .service_name,
            "app_b"
        );
    }
}
