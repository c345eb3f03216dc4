//! A script that worked with a released version still works: its commands, options, variables and routes exist.

use std::{collections::BTreeSet, path::Path, process::Command, time::Duration};

use shoal_tests::{Cluster, Said, released_binary, shoal_binary, within};

/// The name and the Git tree of each release.
fn releases() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("../../earlier.tree")
        .lines()
        .filter_map(|line| line.split_once(' '))
}

fn run(program: &Path, arguments: &[&str]) -> Said {
    Command::new(program)
        .args(arguments)
        .output()
        .expect("the program starts")
        .into()
}

/// What a help text offers: options, their possible values, and variables.
fn offers(help: &str) -> BTreeSet<&str> {
    let lines = help
        .lines()
        .filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let options = lines.flat_map(|line| {
        line.split_whitespace()
            .take_while(|word| word.starts_with('-'))
    });
    let lists = ["[env:", " values:"]
        .into_iter()
        .flat_map(|start| help.split(start).skip(1));
    let listed = lists
        .filter_map(|rest| rest.split([']', '=']).next())
        .flat_map(str::split_whitespace);
    options
        .chain(listed)
        .filter_map(|word| word.split([',', '[', '.']).next())
        .collect()
}

/// Adds what a command and its subcommands have lost. Returns how many things they offered.
fn compare(released: &Path, command: &[&str], lost: &mut Vec<String>) -> usize {
    let arguments = [command, &["-h"]].concat();
    let (before, now) = (
        run(released, &arguments).out,
        run(&shoal_binary(), &arguments).out,
    );
    lost.extend(
        offers(&before)
            .difference(&offers(&now))
            .map(|one| format!("{} {one}", command.join(" "))),
    );
    // Commands may stand under several headings.
    let listed = before.split("\n\n").map(str::lines).flat_map(|mut lines| {
        let heading = lines.next().unwrap_or_default();
        let has_commands = heading == "Commands:" || (command.is_empty() && heading != "Options:");
        lines.filter_map(move |line| line.strip_prefix("  ").filter(|_| has_commands))
    });
    let names = listed
        .filter_map(|line| line.split(' ').next())
        .filter(|name| !["", "help"].contains(name));
    offers(&before).len()
        + names
            .map(|name| compare(released, &[command, &[name]].concat(), lost))
            .sum::<usize>()
}

#[test]
fn no_command_option_or_variable_of_a_release_is_gone() {
    for (name, _) in releases() {
        let Some(released) = released_binary(name) else {
            continue;
        };
        let mut lost = Vec::new();
        assert!(
            compare(&released, &[], &mut lost) > 300,
            "the help of {name} was not understood"
        );
        assert!(lost.is_empty(), "{name}: {lost:#?}");
    }
}

#[test]
fn no_route_of_a_release_is_gone() {
    for (name, tree) in releases() {
        let Some(released) = released_binary(name) else {
            continue;
        };
        let mut cluster = Cluster::of(1);
        let old = cluster.add_node();
        cluster[old].binary = released;
        cluster[old].start(&[]);
        let found = run(
            Path::new("git"),
            &[
                "-C",
                "..",
                "grep",
                "-hoE",
                r#""/[a-z_][a-z0-9/{}*_-]*""#,
                tree,
                "--",
                ":(glob)node/src/api/*.rs",
                ":(glob)node/api/src/*rout*.rs",
                "node/api/src/logs/mod.rs",
                "node/api/src/watching/overview.rs",
            ],
        );
        let paths = found
            .ok()
            .lines()
            .map(|path| path.replace(['"', '{', '}', '*'], ""));
        // The first never ends, and the second would change the answers to all others.
        let paths = paths.filter(|path| {
            !["events", "overview/", "leave"]
                .iter()
                .any(|word| path.contains(word))
        });
        let paths: BTreeSet<String> = paths
            .flat_map(|path| [format!("/shoal/v1{path}"), path])
            .collect();
        let mut served = 0;
        for (method, path) in paths
            .iter()
            .flat_map(|path| ["GET", "POST", "DELETE"].map(|method| (method, path)))
        {
            let serves = |at: usize| {
                !format!("{:?}", cluster[at].request(method, path, None)).contains("page not found")
            };
            if serves(old) {
                served += 1;
                assert!(serves(0), "{name}: {method} {path}");
            }
        }
        assert!(
            (50..paths.len() * 2).contains(&served),
            "{name} serves {served} routes"
        );
    }
}

const SHARED: &str = "-d --entrypoint sleep --hostname h --init -t --read-only --limit-pids 9 --restart-window 1m \
    --replicas-max-per-node 2 --endpoint-mode dnsrr --update-max-failure-ratio 0.5 --update-order start-first \
    --rollback-parallelism 2 --rollback-delay 1s --rollback-failure-action continue --rollback-monitor 2s \
    --rollback-max-failure-ratio 0.25 --rollback-order start-first --no-resolve-image";

#[test]
fn the_options_of_the_first_release_give_the_same_specs() {
    let Some(released) = released_binary("format-1") else {
        return;
    };
    let cluster = Cluster::of(1);
    let file = cluster.folder().join("env");
    std::fs::write(&file, "# a comment\n\n  A='1 2'\r\nB=file\nPATH\n").unwrap();
    let script = [
        "network create -d overlay -o a=b --subnet 10.9.0.0/16 --ip-range 10.9.1.0/24 --gateway 10.9.0.1 net",
        &format!(
            "service create {SHARED} --name web --replicas 0 --env-file {} -e B=2 --container-label a=b --group 7 \
            --placement-pref spread=node.labels.a --host db:10.0.0.1 --sysctl net.a=1 --health-start-interval 1s app",
            file.display()
        ),
        "service update -d --init=false --no-healthcheck --container-label-rm a --container-label-add c=d --group-rm 7 \
            --group-add 8 --host-rm db:10.0.0.1 --host-add db:10.0.0.2 --placement-pref-rm spread=node.labels.a \
            --placement-pref-add spread=node.labels.b web",
        &format!("service update {SHARED} web"),
        "service update -d --rollback web",
        "service rollback -d --no-resolve-image web",
        "service scale -d --no-resolve-image web=0",
        "service rm web",
        "network rm net",
    ];
    let [before, now] = [released, shoal_binary()].map(|program| {
        script.map(|line| {
            let (words, host) = (
                Vec::from_iter(line.split_whitespace()),
                cluster[0].docker_host(),
            );
            // As in Swarm, the end of the last update changes the version that a client may just have read.
            within(Duration::from_secs(60), line, || {
                let said = run(
                    &program,
                    &[&words[..2], &["--host", &host], &words[2..]].concat(),
                );
                match said.err.contains("out of sequence") {
                    true => Err(said.err),
                    false => Ok(said),
                }
            })
            .ok();
            let [service, network] = ["/services/web", "/networks/net"]
                .map(|path| cluster[0].get(path).unwrap_or_default());
            format!(
                "{} {} {}",
                service["Spec"], network["IPAM"], network["Options"]
            )
        })
    });
    assert!(
        before[1].contains("A='1 2'") && before[1].contains("10.9.0.1"),
        "{before:?}"
    );
    for (before, now) in before.iter().zip(&now) {
        assert_eq!(before, now);
    }
}
