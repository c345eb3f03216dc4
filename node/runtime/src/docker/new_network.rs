//! Creates networks of services on this engine.

use std::collections::HashMap;

use bollard::{
    Docker,
    models::{Ipam, IpamConfig, NetworkCreateRequest},
};
use ipnet::Ipv4Net;
use nix::ifaddrs::getifaddrs;
use shoal_net::directory::{LocalNetwork, Range, Range6};
use shoal_scheduler::{addressing::overlap, spec::ServiceSpec, task::NetworkId, view::NetworkView};

use super::{
    error::{EngineError, short},
    labels, ranges,
};

/// The label with a network's id.
pub(super) const NETWORK: &str = "shoal.network";
/// The label with this machine's share of the network's range. Only a network whose range is the same on all machines has
/// it. Some engines don't report the share itself.
pub(super) const SHARE: &str = "shoal.share";
/// The label that says why this machine can't have the range that the network has on other machines.
pub(super) const TROUBLE: &str = "shoal.trouble";
/// The engine's option for the name of a bridge.
pub(super) const BRIDGE_NAME: &str = "com.docker.network.bridge.name";
/// The beginning of the names of all bridges that this program creates.
pub(super) const BRIDGE: &str = "sh";
/// How many address ranges are tried before the engine's error is reported.
const TRIES_MAX: usize = 16;
const ROUTES: &str = "/proc/net/route";

/// The ranges that a new network can have here, the best first.
struct Choice {
    /// The range that is the same on all machines, if this machine can have it.
    shared: Option<Range>,
    /// Ranges that are valid on this machine only.
    alone: Vec<Range>,
    /// Why this machine can't have the range that is the same on all machines.
    reason: String,
}

impl Choice {
    fn of(wanted: &NetworkView, asked: Option<Range>, used: &[Ipv4Net], seed: u64) -> Self {
        let shared = ranges::with_share(wanted, asked);
        // A range that a user has chosen may be part of a wider one that this machine uses, for example for a VPN. But it
        // must not contain the machine's own address, its router or its whole LAN. This machine answers for all addresses
        // of a network, so it would lose its connection to them.
        let collides = |range: &Range, used: &Ipv4Net| match asked {
            Some(_) => range.subnet.contains(used),
            None => overlap(used, &range.subnet),
        };
        let best = shared.or(asked);
        let collision = best.and_then(|best| used.iter().find(|used| collides(&best, used)));
        let alone = match asked.filter(|_| shared.is_none() && collision.is_none()) {
            Some(range) => vec![range],
            None => ranges::free(seed, used).take(TRIES_MAX).collect(),
        };
        Self {
            shared: shared.filter(|_| collision.is_none()),
            alone,
            reason: collision.map_or_else(String::new, |used| {
                format!("this machine already uses {used}")
            }),
        }
    }
}

/// Creates a network.
pub(super) async fn create(
    docker: &Docker,
    owner: &str,
    wanted: &NetworkView,
) -> Result<LocalNetwork, EngineError> {
    let (asked, asked6) = ranges::asked_for(&wanted.spec).map_err(EngineError::Refused)?;
    let used = used(docker).await?;
    let seed = hash(owner, wanted.id);
    let mut choice = Choice::of(wanted, asked, &used, seed);
    let range6 = |is_shared: bool| {
        let own = || asked6.unwrap_or_else(|| ranges::unique6(seed));
        let shared = wanted.subnet6.filter(|_| is_shared && asked6.is_none());
        let range6 = shared.map_or_else(own, Range6::of);
        wanted.spec.enable_ipv6.then_some(range6)
    };
    let shared = choice.shared.map(|range| (range, true));
    let alone = choice.alone.iter().map(|range| (*range, false));
    let name = &wanted.spec.name;
    let mut last = EngineError::Refused(format!("network {name}: no address range is free"));
    for (range, is_shared) in shared.into_iter().chain(alone) {
        let mut network = LocalNetwork {
            id: wanted.id,
            engine_id: String::new(),
            name: name_on_engine(owner, wanted),
            bridge: format!("{BRIDGE}{:012x}", seed >> 16),
            range,
            is_shared,
            trouble: match is_shared {
                true => String::new(),
                false => trouble(wanted, &choice.reason),
            },
            range6: range6(is_shared),
            is_internal: wanted.spec.internal,
        };
        match docker
            .create_network(request(&network, owner, wanted))
            .await
        {
            Ok(made) => {
                network.engine_id = made.id;
                let (name, subnet) = (&network.name, range.subnet);
                tracing::info!(network = %name, %subnet, "created a network");
                if !network.trouble.is_empty() {
                    tracing::warn!("{}", network.trouble);
                }
                return Ok(network);
            }
            Err(error) => last = EngineError::of(&error),
        }
        // Try the next range if another program has just taken this one, or if the engine does not list the network
        // that uses it.
        if !last.is_range_taken() {
            break;
        }
        if is_shared {
            last.message().clone_into(&mut choice.reason);
        }
    }
    Err(match last {
        EngineError::Unreachable => EngineError::Unreachable,
        other => EngineError::Refused(short(&format!("network {name}: {}", other.message()))),
    })
}

/// Why this machine can't have the range of a network, and what to do. Empty if `reason` is empty.
fn trouble(wanted: &NetworkView, reason: &str) -> String {
    let subnet = wanted.subnet.filter(|_| !reason.is_empty());
    subnet.map_or_else(String::new, |subnet| {
        let (name, reason) = (&wanted.spec.name, short(reason));
        let instead = match wanted.spec.subnet() {
            Some(_) => "create the network again with another subnet",
            None => "remove the network and create it again, so that it gets a free range",
        };
        format!(
            "the range {subnet} of network {name} is not free here ({reason}), so containers here and on other machines \
             reach each other only by name: free the range, or {instead}"
        )
    })
}

fn request(network: &LocalNetwork, owner: &str, wanted: &NetworkView) -> NetworkCreateRequest {
    let mut own = vec![
        (labels::OWNER, owner.to_owned()),
        (NETWORK, network.id.to_string()),
    ];
    let range = network.range;
    if network.is_shared {
        own.push((SHARE, range.containers.to_string()));
    }
    if !network.trouble.is_empty() {
        own.push((TROUBLE, network.trouble.clone()));
    }
    let own = own
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    // `docker stack rm` on a Swarm of the same engine removes all networks with the label of the stack.
    let mut labels = wanted.spec.labels.clone();
    labels.remove(ServiceSpec::STACK_LABEL);
    let config = |subnet: String, containers: String, gateway: String| IpamConfig {
        subnet: Some(subnet),
        ip_range: Some(containers),
        gateway: Some(gateway),
        ..IpamConfig::default()
    };
    let mut configs = vec![config(
        range.subnet.to_string(),
        range.containers.to_string(),
        range.gateway.to_string(),
    )];
    configs.extend(network.range6.map(|six| {
        config(
            six.subnet.to_string(),
            six.containers(&range).to_string(),
            six.gateway.to_string(),
        )
    }));
    NetworkCreateRequest {
        name: network.name.clone(),
        driver: Some("bridge".to_owned()),
        internal: Some(network.is_internal),
        enable_ipv6: Some(network.range6.is_some()),
        // This is only information for people. Shoal's API refuses to attach other containers to networks that are not
        // attachable, as Swarm does.
        attachable: Some(wanted.spec.attachable),
        ipam: Some(Ipam {
            driver: Some("default".to_owned()),
            config: Some(configs),
            options: None,
        }),
        options: Some(HashMap::from([(
            BRIDGE_NAME.to_owned(),
            network.bridge.clone(),
        )])),
        labels: Some(labels.into_iter().chain(own).collect()),
        ..NetworkCreateRequest::default()
    }
}

/// Address ranges that this machine or its engine already uses.
async fn used(docker: &Docker) -> Result<Vec<Ipv4Net>, EngineError> {
    let mut used = subnets(docker, |_| true).await?;
    // The tunnel keeps the route of a removed network for a moment.
    used.extend(routed(|interface| !interface.starts_with(BRIDGE)));
    used.extend(single_addresses());
    Ok(used)
}

/// The addresses of this machine itself and of its router.
fn single_addresses() -> impl Iterator<Item = Ipv4Net> {
    let all = getifaddrs().into_iter().flatten();
    let own = all.filter_map(|one| Some(one.address?.as_sockaddr_in()?.ip()));
    let router = ranges::default_gateway(&routes());
    own.chain(router).map(Ipv4Net::from)
}

/// The IPv4 ranges of the engine's networks. `counts` gets the labels of a network.
pub(super) async fn subnets(
    docker: &Docker,
    counts: impl Fn(Option<&HashMap<String, String>>) -> bool,
) -> Result<Vec<Ipv4Net>, EngineError> {
    let listed = docker.list_networks(None).await;
    let listed = listed.map_err(|error| EngineError::of(&error))?;
    let configs = listed
        .into_iter()
        .filter(|network| counts(network.labels.as_ref()))
        .filter_map(|network| network.ipam?.config);
    let subnets = configs.flatten().filter_map(|config| config.subnet);
    Ok(subnets.filter_map(|subnet| subnet.parse().ok()).collect())
}

/// The ranges to which this machine has a route.
pub(super) fn routed(counts: impl Fn(&str) -> bool) -> Vec<Ipv4Net> {
    let main = routes();
    let mut all =
        ranges::routed_by_rules(&std::fs::read_to_string("/proc/net/fib_trie").unwrap_or_default());
    // Some admins copy the main table.
    let copied = ranges::routed(&main, |_| true);
    all.retain(|range| !copied.contains(range));
    all.extend(ranges::routed(&main, counts));
    all
}

/// The machine's routes, as the kernel prints them. If they can't be read, the engine still does its own check.
fn routes() -> String {
    std::fs::read_to_string(ROUTES).unwrap_or_default()
}

/// A number that depends only on the agent and the network.
fn hash(owner: &str, id: NetworkId) -> u64 {
    let mut hash = blake3::Hasher::new_derive_key("shoal 2026 a network of an engine");
    hash.update(owner.as_bytes())
        .update(id.to_string().as_bytes());
    let mut bytes = [0; 8];
    hash.finalize_xof().fill(&mut bytes);
    u64::from_le_bytes(bytes)
}

/// Two agents may share an engine, and each has its own networks.
pub(super) fn name_on_engine(owner: &str, network: &NetworkView) -> String {
    format!(
        "{}.{:.6}{owner:.4}",
        network.spec.name,
        network.id.to_string()
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use shoal_scheduler::spec::NetworkSpec;

    use super::*;

    fn net(text: &str) -> Ipv4Net {
        text.parse().unwrap()
    }

    /// What a machine can choose if it already uses the range `used`, and its trouble. `asked`: the subnet that a user
    /// has chosen.
    fn choice(used: &str, asked: &str, subnet: &str) -> (Option<Ipv4Net>, bool, String) {
        let wanted = NetworkView {
            id: NetworkId(1),
            spec: NetworkSpec {
                name: "n".into(),
                ..NetworkSpec::default()
            },
            subnet: subnet.parse().ok(),
            subnet6: None,
            share: subnet.parse().ok().map(|_: Ipv4Net| net("10.5.3.0/24")),
            created_at: Duration::ZERO,
        };
        let asked = asked.parse().ok().map(Range::of);
        let choice = Choice::of(&wanted, asked, &[net(used)], 7);
        let shared = choice.shared.map(|range| range.subnet);
        let is_asked = choice
            .alone
            .iter()
            .map(|range| range.subnet)
            .eq(asked.map(|range| range.subnet));
        (shared, is_asked, trouble(&wanted, &choice.reason))
    }

    #[test]
    fn a_machine_that_uses_the_range_takes_another_one_and_says_why() {
        let (range, none) = ("10.5.0.0/16", String::new());
        let all = Some(net(range));
        assert_eq!(choice("10.6.0.0/24", "", range), (all, false, none.clone()));
        let (shared, is_asked, trouble) = choice("10.5.9.0/24", "", range);
        assert_eq!((shared, is_asked), (None, false));
        let why = "the range 10.5.0.0/16 of network n is not free here (this machine already uses 10.5.9.0/24)";
        assert!(trouble.starts_with(why), "{trouble}");
        assert!(trouble.ends_with("so that it gets a free range"));
        // A range that a user has chosen has priority over routes.
        assert_eq!(
            choice("10.0.0.0/8", range, range),
            (all, false, none.clone())
        );
        // Another network has the range that the user has chosen for this one.
        assert_eq!(choice("10.6.0.0/24", range, ""), (None, true, none));
    }

    #[test]
    fn an_engines_network_has_all_labels_but_that_of_the_stack() {
        let stack = ServiceSpec::STACK_LABEL;
        let labels = [(stack, "app"), ("a", "b")];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let wanted = NetworkView {
            id: NetworkId(1),
            spec: NetworkSpec {
                name: "n".into(),
                labels: labels.into(),
                ..NetworkSpec::default()
            },
            subnet: None,
            subnet6: None,
            share: None,
            created_at: Duration::ZERO,
        };
        let network = LocalNetwork {
            id: wanted.id,
            name: "n.1".into(),
            engine_id: String::new(),
            bridge: "sh0".into(),
            range: Range::of(net("10.5.0.0/16")),
            is_shared: false,
            trouble: String::new(),
            range6: None,
            is_internal: false,
        };
        let labels = request(&network, "o1", &wanted).labels.unwrap();
        assert_eq!(labels["a"], "b");
        assert!(!labels.contains_key(stack), "{labels:?}");
    }

    #[test]
    fn a_machine_never_gives_away_its_own_address_its_router_or_its_lan() {
        let router = "192.168.1.1/32";
        for (used, asked) in [
            ("192.168.1.0/24", "192.168.0.0/16"),
            ("192.168.1.0/24", "192.168.1.0/24"),
            (router, "192.168.1.0/25"),
            ("127.0.0.1/32", "127.0.0.0/8"),
            (router, "0.0.0.0/0"),
        ] {
            let (shared, is_asked, trouble) = choice(used, asked, asked);
            assert_eq!((shared, is_asked), (None, false));
            assert!(trouble.contains(&format!("already uses {used}")));
            // Without a range that is the same on all machines.
            let (shared, is_asked, _) = choice(used, asked, "");
            assert_eq!((shared, is_asked), (None, false));
            // A hostile member has stored this range with the network.
            assert_eq!(choice(used, "", asked).0, None);
        }
    }
}
