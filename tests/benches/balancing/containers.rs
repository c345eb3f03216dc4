//! Compares ways between containers: Shoal's tunnel and its proxy, Docker Swarm's overlay network, and wireguard-go. All
//! containers run on the same engines.
//!
//! The machines are network namespaces of this one, as `tests/lab` makes them. Needs root and everything that
//! `tests/lab check` asks for.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use shoal_tests::{LAB_IMAGE, Lab};

use super::{
    clients::{MANY, Way},
    program::{Program, command, web_server},
};

const DEPLOYED: Duration = Duration::from_secs(60);
/// The ports at which the servers listen in their container: iperf3 and nginx.
const OWN: [u16; 2] = [5_201, 80];
/// Shoal publishes them under these numbers.
pub(crate) const PUBLISHED: [u16; 2] = [5_301, 5_302];
/// The name of Shoal's stack, and of Swarm's network.
const PAIR: &str = "pair";

/// A container that sleeps. The programs of the benchmark run in its network.
pub(crate) struct Container {
    pid: i32,
    address: IpAddr,
}

impl Container {
    fn of(lab: &Lab, machine: usize, name: &str) -> Self {
        let format = "{{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let said = lab.engine(machine, &["inspect", name, "--format", format]);
        let (pid, address) = said.ok().split_once(' ').expect("two words");
        Self {
            pid: pid.parse().expect("a process id"),
            address: address.parse().expect("an address"),
        }
    }

    /// Starts both servers. They end when the result is dropped.
    pub(crate) fn serve(&self, lab: &Lab) -> [Program; 2] {
        let [bulk, web] = OWN;
        let pid_file = lab.file(&format!("web-{}.pid", self.pid), "");
        let text = web_server(&web.to_string(), &pid_file.to_string_lossy());
        let conf = lab.file(&format!("web-{}.conf", self.pid), &text);
        let mut iperf3 = command(Some(self.pid), "iperf3");
        iperf3.args(["-s", "-p", &bulk.to_string()]);
        let mut nginx = command(Some(self.pid), "nginx");
        nginx.arg("-c").arg(conf);
        [iperf3, nginx].map(Program::start)
    }

    /// The way from this container to two ports of an address.
    fn way_to(&self, name: &'static str, address: IpAddr, ports: [u16; 2]) -> Way {
        let [bulk, web] = ports.map(|port| SocketAddr::new(address, port));
        Way {
            name,
            container: Some(self.pid),
            bulk,
            web,
            workers: Vec::new(),
        }
    }
}

/// Deploys a client on the first machine, and a server on the second one.
pub(crate) fn deploy(lab: &Lab) -> [Container; 3] {
    let [bulk, web] = OWN;
    let [published_bulk, published_web] = PUBLISHED;
    let stack = format!(
        r#"
services:
  client:
    image: {LAB_IMAGE}
    stop_grace_period: 1s
    deploy: {{placement: {{constraints: ["node.hostname==m1"]}}}}
  neighbour:
    image: {LAB_IMAGE}
    deploy: {{placement: {{constraints: ["node.hostname==m2"]}}}}
  server:
    image: {LAB_IMAGE}
    stop_grace_period: 1s
    ports: ["{published_bulk}:{bulk}", "{published_web}:{web}"]
    deploy: {{placement: {{constraints: ["node.hostname==m2"]}}}}
"#
    );
    lab.deploy(1, PAIR, &stack);
    ["client", "server", "neighbour"].map(|service| {
        let service = format!("{PAIR}_{service}");
        let found = lab.wait_until_settled(&service, 1, &[1, 2], DEPLOYED);
        let (machine, name) = &found[0];
        Container::of(lab, *machine, name)
    })
}

/// The options with which an engine uses this address in a swarm.
fn at(address: &str) -> [&str; 4] {
    ["--advertise-addr", address, "--listen-addr", address]
}

/// Puts the engines into a swarm, and starts a client on the first machine and a server on the second one.
fn join_swarm(lab: &Lab) -> [Container; 2] {
    let [first, second] = [1, 2].map(|machine| lab.address(machine));
    let init = [&["swarm", "init"][..], &at(&first)].concat();
    lab.engine(1, &init).ok();
    let token = lab.engine(1, &["swarm", "join-token", "-q", "worker"]);
    let manager = format!("{first}:2377");
    let to = ["--token", token.ok(), &manager];
    let join = [&["swarm", "join"][..], &at(&second), &to].concat();
    lab.engine(2, &join).ok();
    let create = ["network", "create", "-d", "overlay", "--attachable", PAIR];
    lab.engine(1, &create).ok();
    [(1, "client"), (2, "server")].map(|(machine, name)| {
        let run = ["run", "-d", "--name", name, "--network", PAIR, LAB_IMAGE];
        lab.engine(machine, &run).ok();
        Container::of(lab, machine, name)
    })
}

/// Prints a table with a row for each way. Each of its four measurements takes this time.
pub(crate) fn compare(seconds: u64) {
    let Some(lab) = Lab::up(2) else { return };
    let ([client, server, neighbour], swarm, wireguard) =
        (deploy(&lab), join_swarm(&lab), join_wireguard(&lab));
    let _servers = [&server, &swarm[1], &wireguard[1]].map(|one| one.serve(&lab));
    let service = sh(
        &lab,
        1,
        "shoal service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' pair_server | cut -d / -f 1",
    );
    let [service, published] =
        [service, lab.address(1)].map(|text| text.parse().expect("an address"));
    let mut ways = [
        swarm[0].way_to("Swarm's VXLAN, unencrypted", swarm[1].address, OWN),
        client.way_to("Shoal's tunnel", server.address, OWN),
        client.way_to("Shoal's proxy, published port", published, PUBLISHED),
        wireguard[0].way_to("wireguard-go", wireguard[1].address, OWN),
    ];
    let is_wanted = |number| crate::option("--table").is_none_or(|only| only == number);
    if is_wanted(1) {
        restart_agents(&lab, &[("SHOAL_NO_AES", "1")], &mut ways[1..3]);
        table("with ChaCha20", &ways[..3], seconds);
    }
    restart_agents(&lab, &[], &mut ways[1..3]);
    if is_wanted(2) {
        table("two machines", &ways, seconds);
    }
    if is_wanted(3) {
        let local = [
            neighbour.way_to("the bare bridge", server.address, OWN),
            neighbour.way_to("by the service's name", service, OWN),
        ];
        table("one machine", &local, seconds);
    }
    if is_wanted(4) {
        crate::slow_link::insert(&lab);
        table("100 ms, 2 % loss", &ways, seconds);
    }
}

/// Restarts the agents with these variables. Their processor time counts for these ways.
fn restart_agents(lab: &Lab, variables: &[(&str, &str)], ways: &mut [Way]) {
    let agents = [1, 2].map(|machine| {
        let restarted = lab
            .background(&["agent", &machine.to_string()])
            .envs(variables.iter().copied())
            .status();
        assert!(restarted.is_ok_and(|status| status.success()));
        let pid = std::fs::read_to_string(lab.agent_folder(machine).with_file_name("agent.pid"));
        pid.expect("a file").trim().parse().expect("a process")
    });
    for way in ways {
        way.workers = agents.to_vec();
    }
}

pub(crate) fn sh(lab: &Lab, machine: usize, script: &str) -> String {
    lab.run(&["run", &machine.to_string(), "sh", "-ec", script])
        .ok()
        .to_owned()
}

/// A container on a plain bridge of each machine, with wireguard-go between the bridges.
fn join_wireguard(lab: &Lab) -> [Container; 2] {
    let keys = [1, 2].map(|machine| sh(lab, machine, "wg genkey | tee /run/wg.key | wg pubkey"));
    [(1, 2), (2, 1)].map(|(own, other)| { lab.engine(own, &["network", "create", "--subnet", &format!("172.29.{own}.0/24"), "plain"]).ok();
let (key, address, range) = (&keys[other - 1], lab.address(other), format!("172.29.{other}.0/24"));
let script = format!("wireguard-go wg0 >/dev/null 2>&1
            wg set wg0 private-key /run/wg.key listen-port 51820 peer {key} endpoint {address}:51820 allowed-ips {range}
            ip link set wg0 up; ip route add {range} dev wg0
            iptables -I DOCKER-USER -i wg0 -j ACCEPT; iptables -t nat -I POSTROUTING -o wg0 -j ACCEPT");
sh(lab, own, &script); lab.engine(own, &["run", "-d", "--name", "plain", "--network", "plain", LAB_IMAGE]).ok(); Container::of(lab, own, "plain") })
}

/// Measures the ways in turn, several times. Prints the medians, each with its ratio to the first way.
fn table(title: &str, ways: &[Way], seconds: u64) {
    let measure = |way: &Way| {
        let all = way.measure(seconds);
        [
            all.one * 1e3,
            all.many * 1e3,
            all.connections,
            all.requests,
            all.cost,
        ]
    };
    let rounds = Vec::from_iter(
        (0..crate::option("--rounds").unwrap_or(3))
            .map(|_| Vec::from_iter(ways.iter().map(measure))),
    );
    let median = |way: usize, column: usize| {
        let mut all = Vec::from_iter(rounds.iter().map(|round| round[way][column]));
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    };
    println!(
        "\n| {title} | Mbit/s, 1 connection | {MANY} connections | new connections/s | requests/s | the agents' processor seconds per Gbit |\n|---|---|---|---|---|---|"
    );
    for (at, way) in ways.iter().enumerate() {
        let cells = [0, 1, 2, 3].map(|column| {
            format!(
                "{:.1} ({:.2})",
                median(at, column),
                median(at, column) / median(0, column)
            )
        });
        let cost = if way.workers.is_empty() {
            String::new()
        } else {
            format!("{:.2}", median(at, 4))
        };
        println!("| {} | {} | {cost} |", way.name, cells.join(" | "));
    }
}
