//! Containers reach each other at their own addresses, on all machines, and see each other's address.

use std::{collections::BTreeSet, time::Duration};

use shoal_tests::{LAB_IMAGE, Lab, within};

use super::{ALL, Turn, images, network::Asker, sources::parse_answer};

const DEPLOYED: Duration = Duration::from_secs(60);
const SEEN: Duration = Duration::from_secs(30);
/// A subnet that one machine uses for something else.
const TAKEN: &str = "10.66.0.0/16";

/// Three web servers that answer with their machine and the address of their client. With `dns`, also a DNS server that
/// logs the addresses of its clients.
fn stack(dns: Option<&str>) -> String {
    let names = dns.map(|image| {
        format!(
            r#"
  names:
    image: {image}
    environment: ["SLOT=1"]
    stop_grace_period: 1s
    deploy: {{placement: {{constraints: ["node.hostname==m3"]}}}}"#
        )
    });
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
    stop_grace_period: 1s
    deploy: {{replicas: 3, placement: {{max_replicas_per_node: 1}}}}{}
networks:
  default: {{attachable: true}}
"#,
        names.unwrap_or_default()
    )
}

/// A container, and its address on its only network.
struct Container {
    machine: usize,
    name: String,
    address: String,
}

impl Container {
    fn of(lab: &Lab, machine: usize, name: String) -> Self {
        let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let address = lab.engine(machine, &["inspect", &name, "--format", format]);
        let address = address.ok().to_owned();
        Self {
            machine,
            name,
            address,
        }
    }

    /// The containers of a service with this number of tasks.
    fn all_of(lab: &Lab, service: &str, tasks: usize) -> Vec<Self> {
        let found = lab.wait_until_settled(service, tasks, &ALL, DEPLOYED);
        let found = found.into_iter();
        found
            .map(|(machine, name)| Self::of(lab, machine, name))
            .collect()
    }

    /// Sends a request to a web server. Returns its machine, and the address that it saw.
    fn ask(&self, lab: &Lab, address: &str) -> Result<(String, String), String> {
        // Not wget: it looks up the port's name, which fails in a statically linked program.
        let asking = format!(
            "printf 'GET /cgi-bin/who HTTP/1.0\\r\\n\\r\\n' | busybox nc -w 3 {address} 80"
        );
        let said = lab.engine(self.machine, &["exec", &self.name, "sh", "-c", &asking]);
        parse_answer(said.out.trim().rsplit("\r\n").next().unwrap_or_default())
    }

    /// Waits until a web server at this address answers, and sees this container's own address.
    fn wait_until_seen(&self, lab: &Lab, address: &str, machine: usize) {
        let expected = (format!("m{machine}"), self.address.clone());
        let what = format!("m{} reaches m{machine} at {address}", self.machine);
        within(SEEN, &what, || match self.ask(lab, address)? {
            told if told == expected => Ok(()),
            told => Err(format!("{told:?}")),
        });
    }
}

/// Runs a web server by hand on a machine, on the network of a stack.
fn run_by_hand(lab: &Lab, machine: usize, network: &str) -> Container {
    let serve = "mkdir -p /www/cgi-bin; printf '#!/bin/sh\\nprintf \"\\\\r\\\\n\"; echo hand $REMOTE_ADDR\\n' \
        >/www/cgi-bin/who; chmod +x /www/cgi-bin/who; exec httpd -f -p 80 -h /www";
    let run = ["run", "-d", "--name", "hand", "--network", network];
    let whole = [&run[..], &[LAB_IMAGE, "sh", "-c", serve]].concat();
    lab.docker(machine, &whole).ok();
    Container::of(lab, machine, "hand".to_owned())
}

#[test]
fn containers_on_all_machines_reach_each_other_at_their_own_addresses() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let has_dns = images::import_all(lab, &["dns"]);
    let dns = images::tag("dns");
    lab.deploy(1, "known", &stack(has_dns.then_some(dns.as_str())));
    let all = Container::all_of(lab, "known_who", 3);
    let different: BTreeSet<&String> = all.iter().map(|one| &one.address).collect();
    assert_eq!(different.len(), 3, "{different:?}");
    for client in &all {
        let others = all.iter().filter(|one| one.machine != client.machine);
        for server in others {
            client.wait_until_seen(lab, &server.address, server.machine);
        }
    }
    no_user_has_the_address_of_another_machines_container(lab, &all);
    if has_dns {
        packets_arrive_with_the_address_of_their_sender(lab, &all[0]);
    }

    // A container that somebody runs by hand gets a name and an address on the network, like a task.
    let hand = run_by_hand(lab, 1, "known_default");
    let task = all.iter().find(|one| one.machine == 2).expect("a task");
    hand.wait_until_seen(lab, &task.address, 2);
    let expected = ("hand".to_owned(), task.address.clone());
    let by_name = "busybox nslookup -type=a hand 127.0.0.11";
    within(SEEN, "the container has a name and an address", || {
        let found = lab.engine(2, &["exec", &task.name, "sh", "-c", by_name]);
        if !found.out.contains(&hand.address) {
            return Err(format!("{found:?}"));
        }
        match task.ask(lab, &hand.address)? {
            told if told == expected => Ok(()),
            told => Err(format!("{told:?}")),
        }
    });
    lab.docker(1, &["rm", "-f", "hand"]).ok();
    lab.docker(2, &["stack", "rm", "known"]).ok();
}

/// Programs of a machine can't pretend to be a container of another machine.
fn no_user_has_the_address_of_another_machines_container(lab: &Lab, all: &[Container]) {
    if lab.run(&["run", "1", "curl", "--version"]).status != 0 {
        // The test of websites says that this machine lacks curl.
        return;
    }
    let on = |machine| all.iter().find(|one| one.machine == machine);
    let (near, far) = (on(1).expect("a task"), on(2).expect("a task"));
    let url = format!("http://{}/cgi-bin/who", near.address);
    let ask = ["curl", "-s", "-m", "3", "--interface", &far.address, &url];
    let by_user = ["run", "1", "setpriv", "--reuid=65534"];
    let said = lab.run(&[&by_user[..], &ask].concat());
    assert!(said.out.is_empty(), "{said:?}");
    let said = lab.run(&[&by_user[..], &["curl", "-s", "-m", "3", &url]].concat());
    assert!(said.out.contains("m1"), "from its own address: {said:?}");
}

fn packets_arrive_with_the_address_of_their_sender(lab: &Lab, client: &Container) {
    let server = Container::all_of(lab, "known_names", 1).remove(0);
    let ask = format!("busybox nslookup -type=a who.test {}", server.address);
    within(SEEN, "an answer to a packet", || {
        let said = lab.engine(client.machine, &["exec", &client.name, "sh", "-c", &ask]);
        match said.out.contains("192.0.2.1") {
            true => Ok(()),
            false => Err(format!("{said:?}")),
        }
    });
    let own = format!("who.test from {}", client.address);
    within(SEEN, "the client's address", || {
        let logs = lab.docker(1, &["service", "logs", "--raw", "known_names"]);
        match logs.out.contains(&own) || logs.err.contains(&own) {
            true => Ok(()),
            false => Err(format!("{logs:?}")),
        }
    });
}

#[test]
fn a_machine_that_uses_the_subnet_says_so_and_is_reached_by_name() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    let own = ["network", "create", "--subnet", "10.66.7.0/24", "own"];
    lab.engine(3, &own).ok();
    let before = lab.agent_log(3).len();
    let stack = format!(
        r#"
services:
  near: {{image: {LAB_IMAGE}, command: ["sh", "-c", "echo near >/www/index.html; exec httpd -f -p 80 -h /www"],
    stop_grace_period: 1s, deploy: {{placement: {{constraints: ["node.hostname==m3"]}}}}}}
  far: {{image: {LAB_IMAGE}, command: ["sh", "-c", "echo far >/www/index.html; exec httpd -f -p 80 -h /www"],
    stop_grace_period: 1s, deploy: {{placement: {{constraints: ["node.hostname==m1"]}}}}}}
networks: {{default: {{ipam: {{config: [{{subnet: {TAKEN}}}]}}}}}}
"#
    );
    lab.deploy(1, "taken", &stack);
    let (near, far) = (Asker::of(lab, "taken_near"), Asker::of(lab, "taken_far"));
    for name in ["far", "tasks.far"] {
        near.wait_for_answer(name, 80, "far");
    }
    for name in ["near", "tasks.near"] {
        far.wait_for_answer(name, 80, "near");
    }
    let log = lab.agent_log(3).split_off(before);
    let trouble = format!("the range {TAKEN} of network taken_default is not free here");
    assert!(log.contains(&trouble), "{log}");
    for (words, expected) in [
        (&["node", "ls"][..], format!("m3: {trouble}")),
        (&["why", "taken_near"], format!("node m3: {trouble}")),
    ] {
        within(SEEN, "another machine says so, too", || {
            let said = lab.run(&[&["run", "1", "shoal"], words].concat());
            match said.out.contains(&expected) || said.err.contains(&expected) {
                true => Ok(()),
                false => Err(format!("{said:?}")),
            }
        });
    }
    lab.docker(2, &["stack", "rm", "taken"]).ok();
    lab.engine(3, &["network", "rm", "own"]).ok();
}
