//! Orders about networks.

use std::collections::BTreeSet;

use ipnet::Ipv4Net;
use rand::RngExt;

use super::draft::Draft;
use crate::{
    addressing::{Layout, overlap},
    order::OrderError,
    payload::{NetworkRecord, json},
    peer::{
        Outbox,
        knowledge::{Clock, Desired},
    },
    registry::{Key, kind},
    spec::{NetworkSpec, PREDEFINED_NETWORKS, ServiceSpec},
    task::NetworkId,
};

pub(super) fn draft_network(
    desired: &Desired,
    clock: &Clock,
    out: &mut Outbox,
    mut spec: NetworkSpec,
) -> Result<Draft, OrderError> {
    spec.validate()?;
    if spec.is_lan() {
        super::features::require(
            desired,
            ServiceSpec::EXTRAS_LEVEL,
            &format!("the driver {}", spec.driver),
        )?;
    }
    let key = Key::of(kind::NETWORK, spec.name.clone());
    if desired.registry.read(&key).is_some() {
        return Err(OrderError::NetworkTaken(spec.name));
    }
    if spec.driver.is_empty() {
        "overlay".clone_into(&mut spec.driver);
    }
    let id = NetworkId(u128::from_le_bytes(out.rng.random()));
    let created_at = u64::try_from(clock.now.wall.as_millis()).unwrap_or(u64::MAX);
    let subnet = match spec.subnet() {
        None if !spec.is_lan() => desired.free_subnet(id),
        _ => None,
    };
    let warning = warning(desired, spec.subnet().or(subnet)).filter(|_| !spec.is_lan());
    let record = NetworkRecord {
        id,
        created_at,
        spec,
        subnet,
    };
    let mut draft = Draft::one(key, json(&record), id.to_string());
    draft.warnings.extend(warning);
    Ok(draft)
}

/// The warning if containers on a new network may have no addresses of their own that are the same on all machines.
/// `subnet` is the network's subnet, if it has one.
fn warning(desired: &Desired, subnet: Option<Ipv4Net>) -> Option<String> {
    let why = match subnet {
        None => "the cluster's address pools have no free subnet".to_owned(),
        Some(subnet) => {
            let subnets = desired.subnets();
            let other = subnets.iter().find(|(_, other)| overlap(other, &subnet));
            match other.and_then(|(id, _)| desired.catalog.networks().get(id)) {
                Some(other) => format!("network {} already uses {subnet}", other.spec.name),
                None => match Layout::of(subnet) {
                    Some(layout) => return too_many_machines(desired, subnet, &layout),
                    None => format!("{subnet} has fewer than 256 addresses"),
                },
            }
        }
    };
    Some(format!(
        "{why}: containers on different machines will reach each other on this network only by name"
    ))
}

/// The warning if a subnet has fewer shares than the cluster has machines.
fn too_many_machines(desired: &Desired, subnet: Ipv4Net, layout: &Layout) -> Option<String> {
    let (machines, shares) = (desired.by_admission().len(), layout.shares());
    let is_enough = usize::try_from(shares).is_ok_and(|shares| machines <= shares);
    (!is_enough).then(|| {
        format!(
            "{subnet} has separate addresses for {shares} machines, but the cluster has {machines}: containers on \
             different machines may get the same address, and then only one of them is reached there. Choose a larger \
             subnet"
        )
    })
}

pub(super) fn draft_network_removal(desired: &Desired, id: NetworkId) -> Result<Draft, OrderError> {
    let found = desired.catalog.networks().get(&id);
    let found = found.ok_or_else(|| OrderError::NotFound {
        kind: "network",
        id: id.to_string(),
    })?;
    let (name, id_text) = (found.spec.name.clone(), id.to_string());
    let services = desired.catalog.services().values();
    let users = services.filter(|service| {
        let mut networks = service.spec.task_template.networks.iter();
        networks.any(|network| network.target == name || network.target == id_text)
    });
    let users: BTreeSet<&str> = users.map(|service| service.spec.name.as_str()).collect();
    match users.is_empty() {
        true => Ok(Draft::one(Key::of(kind::NETWORK, name), None, id_text)),
        false => Err(OrderError::NetworkInUse {
            network: name,
            services: Vec::from_iter(users).join(", "),
        }),
    }
}

/// Refuses a spec with a network that doesn't exist.
pub(super) fn check_networks(desired: &Desired, spec: &ServiceSpec) -> Result<(), OrderError> {
    let known = desired.catalog.networks();
    let exists = |target: &str| {
        PREDEFINED_NETWORKS.contains(&target)
            || known.values().any(|one| one.spec.name == target)
            || target.parse().is_ok_and(|id| known.contains_key(&id))
    };
    let mut wanted = spec.task_template.networks.iter();
    match wanted.find(|network| !exists(&network.target)) {
        Some(missing) => Err(OrderError::NotFound {
            kind: "network",
            id: missing.target.clone(),
        }),
        None => Ok(()),
    }
}

/// The writes that repeat a service's networks, unchanged. On the other side of a partition, where no service uses
/// these networks, a user may remove them. If a write and a removal are concurrent, the write wins.
pub(super) fn networks_again(desired: &Desired, spec: &ServiceSpec) -> Vec<(Key, Option<Vec<u8>>)> {
    let known = desired.catalog.networks().values();
    let is_wanted = |one: &&NetworkRecord| {
        let mut wanted = spec.task_template.networks.iter();
        wanted
            .any(|network| network.target == one.spec.name || network.target == one.id.to_string())
    };
    let keys = known.filter(is_wanted);
    let keys = keys.map(|one| Key::of(kind::NETWORK, one.spec.name.clone()));
    let written = keys.filter_map(|key| {
        let payload = desired.registry.read(&key)?.write.payload.clone();
        Some((key, payload))
    });
    written.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        peer::{
            Knowledge,
            knowledge::desired::catalog::cluster_key,
            samples::{at, knowledge, put, web_of},
        },
        spec::ClusterSpec,
    };

    #[test]
    fn the_refusal_to_remove_a_network_names_the_services_that_use_it() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
        let spec = serde_json::from_value(json!({"Name": "shared"})).unwrap();
        let draft = draft_network(&known.desired, &known.clock, &mut out, spec).unwrap();
        for (key, payload) in draft.writes {
            put(&mut known, key, payload);
        }
        let id = *known.desired.catalog.networks().keys().next().unwrap();
        assert!(draft_network_removal(&known.desired, id).is_ok());
        web_of(
            &mut known,
            r#""TaskTemplate":{"ContainerSpec":{"Image":"web:1"},"Networks":[{"Target":"shared"}]}"#,
        );
        let refusal = draft_network_removal(&known.desired, id).unwrap_err();
        let words = refusal.to_string();
        let start = "network shared is in use by web: remove each of these services first";
        assert!(words.starts_with(start), "{words}");
    }

    #[test]
    fn a_network_without_addresses_for_all_machines_causes_a_warning() {
        let members: Vec<u8> = (1..=12).collect();
        let (mut known, mut out) = knowledge(1, &members, at(0, 1_000));
        let mut create = |known: &mut Knowledge, name: &str, subnet: &str| {
            let spec = json!({"Name": name, "IPAM": {"Config": [{"Subnet": subnet}]}});
            let spec = serde_json::from_value(spec).unwrap();
            let draft = draft_network(&known.desired, &known.clock, &mut out, spec).unwrap();
            for (key, payload) in draft.writes {
                put(known, key, payload);
            }
            draft.warnings.concat()
        };
        assert_eq!(create(&mut known, "first", "10.7.0.0/16"), "");
        let taken = create(&mut known, "second", "10.7.9.0/24");
        assert!(
            taken.starts_with("network first already uses 10.7.9.0/24: "),
            "{taken}"
        );
        let small = create(&mut known, "small", "10.8.0.0/26");
        assert!(
            small.starts_with("10.8.0.0/26 has fewer than 256 addresses: "),
            "{small}"
        );
        let crowded = create(&mut known, "third", "10.9.0.0/24");
        let start = "10.9.0.0/24 has separate addresses for 11 machines, but the cluster has 12: ";
        assert!(crowded.starts_with(start), "{crowded}");
        assert_eq!(create(&mut known, "free", ""), "");

        // The cluster's only pool is used up.
        let spec = ClusterSpec {
            default_addr_pool: vec!["10.9.0.0/24".into()],
            ..ClusterSpec::default()
        };
        put(&mut known, cluster_key(), json(&spec));
        let full = create(&mut known, "more", "");
        assert!(full.contains("no free subnet"), "{full}");
    }
}
