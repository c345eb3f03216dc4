//! Containers see the addresses of the clients of a published port. A client may connect to any machine, and the
//! container may run on any machine.

use std::{collections::BTreeSet, net::AddrParseError, time::Duration};

use shoal_tests::{LAB_IMAGE, Lab, page, within};

use super::{ALL, Turn};

const DEPLOYED: Duration = Duration::from_secs(60);
const SEEN: Duration = Duration::from_secs(30);

/// A service on two networks. The first is internal, so answers to clients outside leave through the second.
fn stack() -> String {
    format!(
        r#"
services:
  who:
    image: {LAB_IMAGE}
    command:
      - sh
      - -c
      - |
        mkdir -p /www/cgi-bin
        printf '#!/bin/sh\nprintf "\\r\\n"; echo $$MACHINE $$REMOTE_ADDR\n' >/www/cgi-bin/who
        chmod +x /www/cgi-bin/who
        exec httpd -f -p 80 -h /www
    environment: ["MACHINE={{{{.Node.Hostname}}}}"]
    ports: ["8091:80"]
    networks: [a_closed, b_open]
    stop_grace_period: 1s
    deploy: {{replicas: 2, placement: {{max_replicas_per_node: 1, constraints: ["node.hostname!=m3"]}}}}
networks:
  a_closed: {{internal: true}}
  b_open: {{}}
"#
    )
}

/// Sends a request to a machine. Returns the machine of the task that answered, and the client address that the task
/// saw.
fn ask(lab: &Lab, machine: usize) -> Result<(String, String), String> {
    let address = format!("{}:8091", lab.address(machine)).parse();
    let address = address.map_err(|error: AddrParseError| error.to_string())?;
    parse_answer(&page(address, "/cgi-bin/who")?)
}

/// Like [`ask`], but the client is one of the machines.
fn ask_from(lab: &Lab, client: usize, machine: usize) -> Result<(String, String), String> {
    // Not wget: it looks up the port's name, which fails in a statically linked program.
    let asking = format!(
        "printf 'GET /cgi-bin/who HTTP/1.0\\r\\n\\r\\n' | busybox nc -w 3 {} 8091",
        lab.address(machine)
    );
    let said = lab.run(&["run", &client.to_string(), "sh", "-c", &asking]);
    parse_answer(said.out.trim().rsplit("\r\n").next().unwrap_or_default())
}

/// Reads the machine of a task, and the address of the client that the task saw.
pub(crate) fn parse_answer(answer: &str) -> Result<(String, String), String> {
    let (machine, address) = answer
        .split_once(' ')
        .ok_or_else(|| format!("{answer:?}"))?;
    let address = address.trim_matches(['[', ']']);
    let address = address.strip_prefix("::ffff:").unwrap_or(address);
    Ok((machine.to_owned(), address.to_owned()))
}

/// Counts the machine's routing rules and firewall tables that lead answers back to its agent.
fn rules(lab: &Lab, machine: usize) -> (usize, usize) {
    let machine = machine.to_string();
    let routes = lab.run(&["run", &machine, "ip", "rule"]);
    let tables = lab.run(&["run", &machine, "nft", "list", "tables"]);
    (
        routes.ok().matches("fwmark").count(),
        tables.ok().matches("_sources").count(),
    )
}

#[test]
fn containers_see_the_addresses_of_clients_of_a_published_port() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    lab.deploy(1, "seeing", &stack());
    lab.wait_until_settled("seeing_who", 2, &ALL, DEPLOYED);
    let own = lab.address(254);
    let seen = |machine: usize, address: &str| (format!("m{machine}"), address.to_owned());
    // An idle task on the same machine is preferred. So machines 1 and 2 ask their own task, and machine 3 asks both.
    for (machine, tasks) in [(1, &[1][..]), (2, &[2]), (3, &[1, 2])] {
        let expected: BTreeSet<_> = tasks.iter().map(|task| seen(*task, &own)).collect();
        // This works as soon as the rules exist.
        within(
            SEEN,
            &format!("the answers through machine {machine}"),
            || {
                let told = (0..4).map(|_| ask(lab, machine));
                let told: BTreeSet<_> = told.collect::<Result<_, _>>()?;
                match told == expected {
                    true => Ok(()),
                    false => Err(format!("{told:?}")),
                }
            },
        );
    }
    // A machine can be a client like any other. But its own tasks see the address of their bridge instead.
    let first = lab.address(1);
    within(SEEN, "the other machine's task", || {
        match ask_from(lab, 1, 2)? {
            told if told == seen(2, &first) => Ok(()),
            told => Err(format!("{told:?}")),
        }
    });
    let (machine, bridge) = ask_from(lab, 1, 1).expect("an answer");
    assert_eq!(machine, "m1");
    assert!(![first, own.clone()].contains(&bridge), "{bridge}");

    // If another program deletes the rules, clients still get answers.
    assert_eq!(rules(lab, 1), (2, 1));
    let tables = lab.run(&["run", "1", "nft", "list", "tables"]);
    let table = tables.ok().lines().find(|line| line.contains("_sources"));
    let table = table.unwrap().split_whitespace().last().unwrap().to_owned();
    lab.run(&["run", "1", "nft", "delete", "table", "ip", &table])
        .ok();
    for _ in 0..8 {
        ask(lab, 1).expect("an answer without the rules");
    }
    // The next run of a killed agent replaces the rules that are left.
    lab.run(&["crash", "1"]).ok();
    lab.run(&["agent", "1"]).ok();
    within(SEEN, "the client's address again", || match ask(lab, 1)? {
        told if told == seen(1, &own) => Ok(()),
        told => Err(format!("{told:?}")),
    });
    assert_eq!(rules(lab, 1), (2, 1));
    lab.docker(2, &["stack", "rm", "seeing"]).ok();
    within(SEEN, "the port is closed", || match ask(lab, 3) {
        Err(error) if error.contains("refused") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    within(SEEN, "the rules are removed", || match rules(lab, 1) {
        (0, 0) => Ok(()),
        left => Err(format!("{left:?}")),
    });
}
