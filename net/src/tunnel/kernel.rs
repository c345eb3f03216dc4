//! Leads the packets of containers into the device and out of it: routes, proxy ARP, and a way through the firewall.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs, io,
    net::{IpAddr, Ipv4Addr},
};

use ipnet::IpNet;
use nix::net::if_::if_nametoindex;

use super::{
    plan::{NetworkPlan, Plan},
    rules::{self, Table},
};
use crate::packet_filter::inventory::{Firewall, Inventory, Item};
use crate::{
    directory::Backend,
    packet_filter::{
        TUNNEL_PREFIX,
        commands::{output, run},
    },
};

/// Of two routes for the same range, that to the bridge wins.
const METRIC: u32 = 2_048;
/// The engine's rules drop what other interfaces send to a bridge, and a table of ours can't overrule them. Docker keeps
/// `DOCKER-USER` before its own rules, and since version 28 also drops in the table `raw`. Podman has neither.
const OPENINGS: [(&str, &str); 5] = [
    ("filter", "DOCKER-USER -i"),
    ("filter", "DOCKER-USER -o"),
    ("filter", "FORWARD -i"),
    ("filter", "FORWARD -o"),
    ("raw", "PREROUTING -i"),
];

/// Checks whether this machine can have the tunnel.
///
/// # Errors
/// What it lacks.
pub async fn check() -> io::Result<()> {
    let explain = |what| move |error| io::Error::other(format!("{what}: {error}"));
    let device = tun_rs::DeviceBuilder::new()
        .name(format!("{TUNNEL_PREFIX}%d"))
        .offload(true)
        .enable(false)
        .build_sync();
    let device = device.map_err(explain("can't create a TUN device"))?;
    set(&format!("ipv4/conf/{}/proxy_arp", device.name()?), 0)
        .map_err(explain("can't change /proc/sys/net"))?;
    output("ip -V").await?;
    run("nft", &["--check", "--file", "-"], &rules::sample()).await?;
    match is_barred_by_engine().await {
        true => Err(io::Error::other(
            "Docker's firewall backend `nftables` would drop its packets",
        )),
        false => Ok(()),
    }
}

/// The part of [`check`] whose result can change with each start of the container engine.
pub async fn is_barred_by_engine() -> bool {
    output("nft list table ip docker-bridges").await.is_ok()
}

fn set(setting: &str, value: u8) -> io::Result<()> {
    fs::write(format!("/proc/sys/net/{setting}"), value.to_string())
}

/// What the kernel has been told.
#[derive(Default)]
struct Applied {
    ranges: Option<BTreeSet<IpNet>>,
    /// The containers and the ports of each bridge, by the engine's id of its network.
    bridges: BTreeMap<String, (BTreeMap<Backend, Ipv4Addr>, BTreeSet<OsString>)>,
    /// The openings that each program has accepted.
    openings: BTreeMap<&'static str, Vec<(&'static str, &'static str)>>,
}

pub(super) struct Kernel {
    pub(super) device: String,
    pub(super) table: Table,
    applied: Applied,
}

impl Kernel {
    pub(super) fn new(name: &str) -> Self {
        Self {
            device: name.replace("shoal_", TUNNEL_PREFIX),
            table: Table::new(format!("{name}_tunnel")),
            applied: Applied::default(),
        }
    }

    pub(super) fn has_device(&self) -> bool {
        if_nametoindex(self.device.as_str()).is_ok()
    }

    pub(super) fn forget(&mut self) {
        (self.table.chains, self.applied) = Default::default();
    }

    pub(super) async fn filter(&mut self, plan: &Plan) -> io::Result<()> {
        self.table
            .set(rules::filter(&self.device, &plan.networks))
            .await
    }

    pub(super) async fn route(&mut self, plan: &Plan) -> io::Result<()> {
        if self.applied.openings.is_empty() {
            output(&format!("ip link set {} up", self.device)).await?;
            set(&format!("ipv4/conf/{}/forwarding", self.device), 1)?;
            self.tell_firewalld("add").await;
        }
        self.open_firewall("iptables").await;
        if plan.networks.iter().any(|one| one.network.range6.is_some()) {
            self.open_firewall("ip6tables").await;
        }
        let mut result = self
            .set_ranges(
                plan.networks
                    .iter()
                    .flat_map(|one| &one.ranges)
                    .copied()
                    .collect(),
            )
            .await;
        let before = std::mem::take(&mut self.applied.bridges);
        for one in &plan.networks {
            let id = &one.network.engine_id;
            // A container keeps its address when it starts again, but it gets a new port.
            let ports = fs::read_dir(format!("/sys/class/net/{}/brif", one.network.bridge));
            let ports = ports
                .into_iter()
                .flatten()
                .flatten()
                .map(|port| port.file_name());
            let now = (one.containers.clone(), ports.collect());
            if before.get(id) != Some(&now)
                && let Err(error) = prepare_bridge(one).await
            {
                // The engine may have removed it a moment ago.
                if if_nametoindex(one.network.bridge.as_str()).is_ok() {
                    result = Err(error);
                }
                continue;
            }
            self.applied.bridges.insert(id.clone(), now);
        }
        result
    }

    /// Changes only what differs: while a route is missing, the kernel would answer with errors.
    async fn set_ranges(&mut self, wanted: BTreeSet<IpNet>) -> io::Result<()> {
        let known = match self.applied.ranges.take() {
            Some(known) => known,
            None => self.read_ranges().await?,
        };
        let line = |verb, range| {
            format!(
                "route {verb} {range} dev {} table local metric {METRIC}\n",
                self.device
            )
        };
        let added = wanted
            .difference(&known)
            .map(|range| line("replace", range));
        let lines: String = added
            .chain(known.difference(&wanted).map(|range| line("del", range)))
            .collect();
        if !lines.is_empty() {
            run("ip", &["-force", "-batch", "-"], &lines).await?;
        }
        self.applied.ranges = Some(wanted);
        Ok(())
    }

    async fn read_ranges(&self) -> io::Result<BTreeSet<IpNet>> {
        let listed = output(&format!(
            "ip route show table all dev {} proto boot",
            self.device
        ))
        .await?;
        let ranges = listed.lines().filter_map(|line| line.split(' ').next());
        Ok(ranges
            .filter_map(|range| {
                range
                    .parse()
                    .ok()
                    .or_else(|| range.parse::<IpAddr>().ok().map(IpNet::from))
            })
            .collect())
    }

    async fn iptables(&self, program: &str, verb: &str, (table, rule): (&str, &str)) -> bool {
        output(&format!(
            "{program} --wait -t {table} --{verb} {rule} {} -j ACCEPT",
            self.device
        ))
        .await
        .is_ok()
    }

    /// Without the program or a chain, there is nothing to open.
    async fn open_firewall(&mut self, program: &'static str) {
        if self.applied.openings.contains_key(program) {
            return;
        }
        let mut made = Vec::new();
        for opening in OPENINGS {
            if self.iptables(program, "check", opening).await
                || self.iptables(program, "insert", opening).await
            {
                made.push(opening);
            }
        }
        self.applied.openings.insert(program, made);
    }

    /// firewalld refuses what comes from a device without a zone. Docker gives its bridges one in the same way. The tunnel's
    /// own rules still keep its packets away from this machine and from other networks.
    async fn tell_firewalld(&self, verb: &str) {
        if Inventory::default().firewall().await == Firewall::Firewalld {
            // This fails if an admin has chosen another zone. The probes tell whether that one works.
            let _ = output(&format!(
                "firewall-cmd --zone=trusted --{verb}-interface={}",
                self.device
            ))
            .await;
        }
    }

    /// What should be in the kernel.
    pub(super) async fn items(&self, plan: &Plan, inventory: &mut Inventory) -> Vec<Item> {
        let (device, mut items) = (&self.device, Vec::from_iter(self.table.item()));
        items.push(Item::Enabled(format!("ipv4/conf/{device}/forwarding")));
        for (program, openings) in &self.applied.openings {
            items.extend(
                openings
                    .iter()
                    .map(|(_, rule)| Item::rule_of(program, &format!("{rule} {device} -j ACCEPT"))),
            );
        }
        items.extend(
            self.applied
                .ranges
                .iter()
                .flatten()
                .map(|range| Item::route(*range, device)),
        );
        for NetworkPlan { network, .. } in &plan.networks {
            items.push(Item::Enabled(format!(
                "ipv4/conf/{}/proxy_arp",
                network.bridge
            )));
            items.extend(
                network
                    .range6
                    .map(|_| Item::Enabled("ipv6/conf/all/proxy_ndp".to_owned())),
            );
        }
        items.extend(
            (inventory.firewall().await == Firewall::Firewalld).then(|| Item::in_a_zone(device)),
        );
        items
    }

    pub(super) async fn remove(&mut self) {
        // An error means that it is gone already.
        let _ = output(&format!("ip link delete {}", self.device)).await;
        self.table.remove().await;
        self.tell_firewalld("remove").await;
        for opening in OPENINGS {
            self.iptables("iptables", "delete", opening).await;
            self.iptables("ip6tables", "delete", opening).await;
        }
        self.forget();
    }
}

async fn prepare_bridge(plan: &NetworkPlan) -> io::Result<()> {
    let bridge = &plan.network.bridge;
    set(&format!("ipv4/neigh/{bridge}/proxy_delay"), 0)?;
    set(&format!("ipv4/conf/{bridge}/proxy_arp"), 1)?;
    if plan.network.range6.is_some() {
        set(&format!("ipv6/neigh/{bridge}/proxy_delay"), 0)?;
        // Only this setting covers unicast solicitations. It affects only addresses that have a proxy entry.
        set("ipv6/conf/all/proxy_ndp", 1)?;
    }
    // A task that connects to its own service may get itself. Its packets then leave the bridge where they came in.
    let ports = output(&format!("ip -brief link show master {bridge}")).await?;
    let ports = ports
        .lines()
        .filter_map(|line| line.split(['@', ' ']).next());
    let lines =
        Vec::from_iter(ports.map(|port| format!("link set {port} type bridge_slave hairpin on\n")));
    // This fails for a container that has just ended.
    let _ = run("ip", &["-force", "-batch", "-"], &lines.concat()).await;
    Ok(())
}
