//! Machines behind NAT. Their routers use a different port for each connection, so no other machine knows an address at
//! which it can reach them. Before one of them joins, it is a cluster of its own on the same LAN.
//!
//! Each test has a lab of its own, because nodes keep their relays and old connections for a while after a NAT is gone.

use std::time::Duration;

use shoal_tests::{LAB_IMAGE, Lab, always_for, within};

use super::{ALL, network::Asker};

const DEPLOYED: Duration = Duration::from_secs(60);
const SOON: Duration = Duration::from_secs(60);
const ANSWERED: Duration = Duration::from_secs(20);
const STEADY: Duration = Duration::from_secs(30);
/// Longer than an answer on a working path takes, and shorter than the timeout of a broken path.
const AT_ONCE: Duration = Duration::from_secs(1);
/// The beginning of all addresses in a subnet that two clusters use at the same time. Shoal never chooses this subnet by
/// itself, so no other network of the lab has it.
const SUBNET: &str = "100.77.";

/// Machines behind routers with NAT. Dropping this removes the routers.
pub(super) struct Behind<'a> {
    lab: &'a Lab,
    machines: Vec<usize>,
}

impl<'a> Behind<'a> {
    pub(super) fn routers(lab: &'a Lab, machines: &[usize]) -> Self {
        let mut behind = Self {
            lab,
            machines: Vec::new(),
        };
        for machine in machines {
            lab.run(&["nat", &machine.to_string()]).ok();
            behind.machines.push(*machine);
        }
        behind
    }

    /// Removes the router of a machine.
    fn open(&mut self, machine: usize) {
        self.machines.retain(|one| *one != machine);
        self.lab.run(&["open", &machine.to_string()]).ok();
    }
}

impl Drop for Behind<'_> {
    fn drop(&mut self) {
        for machine in &self.machines {
            // A router that can't be removed ends with the lab.
            let _ = self.lab.run(&["open", &machine.to_string()]);
        }
    }
}

/// A service on each of these machines that answers with the machine's name, published on port 8100 plus the machine's
/// number.
fn stack(machines: &[usize]) -> String {
    let services = machines.iter().map(|machine| {
        format!(
            r#"
  on{machine}:
    image: {LAB_IMAGE}
    command: ["sh", "-c", "echo m{machine} > /www/index.html; httpd -f -p 80 -h /www"]
    stop_grace_period: 1s
    ports: ["810{machine}:80"]
    deploy: {{placement: {{constraints: ["node.hostname==m{machine}"]}}}}"#
        )
    });
    format!("services:{}\n", services.collect::<String>())
}

/// Asks the service of machine `on` through the published port of machine `from`.
fn get(lab: &Lab, from: usize, on: usize) -> Result<String, String> {
    let asked = format!(
        "printf 'GET / HTTP/1.0\\r\\n\\r\\n' | busybox nc -w 5 {} 810{on}",
        lab.address(from)
    );
    let said = lab.run(&["run", &from.to_string(), "sh", "-c", &asked]);
    let said = said.checked()?;
    let body = said.split("\r\n\r\n").nth(1).unwrap_or_default().trim();
    match body == format!("m{on}") {
        true => Ok(body.to_owned()),
        false => Err(format!("from {from} to {on}: {said:?}")),
    }
}

pub(crate) fn sees_all_ready(lab: &Lab) -> Result<(), String> {
    ALL.iter().try_for_each(|machine| {
        let said = lab.docker(
            *machine,
            &["node", "ls", "--format", "{{.Hostname}} {{.Status}}"],
        );
        let ready = said
            .checked()?
            .lines()
            .filter(|line| line.ends_with(" Ready"));
        match ready.count() == ALL.len() {
            true => Ok(()),
            false => Err(format!("{machine} sees {}", said.out)),
        }
    })
}

/// Runs `shoal` on a machine, and returns its output.
fn shoal(lab: &Lab, machine: usize, words: &[&str]) -> String {
    let machine = machine.to_string();
    let said = lab.run(&[&["run", machine.as_str(), "shoal"], words].concat());
    said.ok();
    format!("{}\n{}", said.out, said.err)
}

fn remove(lab: &Lab, stack: &str) {
    lab.docker(1, &["stack", "rm", stack]).ok();
    within(SOON, "no containers are left", || {
        for machine in ALL {
            let left = lab.containers(machine)?;
            if left.iter().any(|name| name.starts_with(stack)) {
                return Err(format!("{left:?}"));
            }
        }
        Ok(())
    });
}

/// Makes machine 2, which must be in no cluster, a cluster of its own. Both clusters then have a network with the same
/// subnet. Afterwards, machine 2 is in no cluster again.
fn two_clusters_on_one_lan_use_the_same_subnet(lab: &Lab) {
    lab.docker(2, &["swarm", "init"]).ok();
    let network =
        format!("networks: {{default: {{ipam: {{config: [{{subnet: {SUBNET}0.0/16}}]}}}}}}\n");
    lab.deploy(1, "first", &(stack(&[1, 3]) + &network));
    lab.deploy(2, "second", &(stack(&[2]) + &network));
    let first = Asker::of(lab, "first_on1");
    let second = Asker::of(lab, "second_on2");
    let on3 = first.wait_for_answer("tasks.on3", 80, "m3");
    let on2 = second.wait_for_answer("on2", 80, "m2");
    for address in [on3, on2] {
        assert!(address.to_string().starts_with(SUBNET), "{address}");
    }
    // In the other cluster, the same address does not lead to the same container.
    assert_ne!(first.get(on2, 80).as_deref(), Ok("m2"));
    assert_ne!(second.get(on3, 80).as_deref(), Ok("m3"));
    lab.docker(2, &["swarm", "leave", "--force"]).ok();
    remove(lab, "first");
}

#[test]
fn a_machine_behind_nat_joins_and_connections_work_in_both_directions() {
    let Some(lab) = &Lab::up(ALL.len()) else {
        return;
    };
    let id = lab.docker(1, &["node", "inspect", "m2", "--format", "{{.ID}}"]);
    let former = id.ok().trim().to_owned();
    // Only stdout: a warning about a slow peer must not become part of the token.
    let token = lab.run(&["run", "1", "shoal", "token", "create"]);
    lab.docker(2, &["swarm", "leave"]).ok();
    two_clusters_on_one_lan_use_the_same_subnet(lab);
    let mut behind = Behind::routers(lab, &[2]);
    lab.run(&["agent", "2", "--join", token.ok()]).ok();
    within(SOON, "the machine behind NAT has joined", || {
        sees_all_ready(lab)
    });
    lab.docker(1, &["node", "rm", "--force", &former]).ok();

    lab.deploy(1, "natted", &stack(&[1, 2]));
    lab.wait_until_settled("natted_on1", 1, &[1], DEPLOYED);
    lab.wait_until_settled("natted_on2", 1, &[2], DEPLOYED);
    for (from, on) in [(1, 2), (3, 2), (2, 1)] {
        within(ANSWERED, "an answer through the NAT", || get(lab, from, on));
    }
    assert!(!shoal(lab, 1, &["node", "ls"]).contains("can't reach"));
    behind.open(2);
    remove(lab, "natted");
    within(SOON, "all nodes are ready without the router", || {
        sees_all_ready(lab)
    });
}

#[test]
fn two_machines_behind_different_nats_work_together_through_the_third() {
    let Some(lab) = &Lab::up(ALL.len()) else {
        return;
    };
    lab.deploy(1, "apart", &stack(&[2, 3]));
    let before =
        [2, 3].map(|on| lab.wait_until_settled(&format!("apart_on{on}"), 1, &[on], DEPLOYED));
    let mut behind = Behind::routers(lab, &[2, 3]);
    for machine in ["2", "3"] {
        lab.run(&["agent", machine]).ok();
    }
    within(SOON, "all nodes see each other as ready", || {
        sees_all_ready(lab)
    });

    let pair = "m2 and m3 can't reach each other; traffic between them goes by way of m1";
    for machine in ALL {
        within(SOON, "the output names the pair", || {
            for words in [&["node", "ls"][..], &["why", "apart_on2"]] {
                let said = shoal(lab, machine, words);
                if !said.contains(pair) {
                    return Err(format!("{words:?} on {machine}: {said}"));
                }
            }
            Ok(())
        });
    }
    for (from, on) in [(3, 2), (2, 3), (1, 2)] {
        within(ANSWERED, "an answer through the third machine", || {
            get(lab, from, on)
        });
        let asked = std::time::Instant::now();
        get(lab, from, on).expect("a second answer");
        assert!(asked.elapsed() < AT_ONCE, "{:?}", asked.elapsed());
    }
    always_for(
        STEADY,
        "all nodes see each other as ready, and reach each other's tasks",
        || {
            sees_all_ready(lab)?;
            get(lab, 3, 2).and(get(lab, 2, 3)).map(drop)
        },
    );
    let after =
        [2, 3].map(|on| lab.wait_until_settled(&format!("apart_on{on}"), 1, &[on], DEPLOYED));
    assert_eq!(after, before, "no task was restarted");

    behind.open(3);
    within(SOON * 2, "the output no longer names the pair", || {
        let mut said = ALL
            .iter()
            .map(|machine| shoal(lab, *machine, &["node", "ls"]));
        said.find(|said| said.contains("can't reach"))
            .map_or(Ok(()), Err)
    });
    within(ANSWERED, "an answer on the direct path", || get(lab, 3, 2));
    behind.open(2);
    remove(lab, "apart");
    within(SOON, "all nodes see each other as ready", || {
        sees_all_ready(lab)
    });
}
