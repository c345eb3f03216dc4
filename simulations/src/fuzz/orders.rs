//! Random orders to random running agents, and their outcomes.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use shoal_scheduler::{
    order::{NewFile, Order, WriteConcern},
    peer::Ticket,
    placement::keepers,
    registry::{Key, kind},
    spec::{Availability, FileKind, FileSpec, NodeSpec},
    task::FileId,
    view::{ClusterView, NodeView, ServiceView},
};

use super::{
    apps::about_an_app,
    features::{Feature, Features},
    roles::about_a_role,
};
use crate::{
    Outcome, World,
    runtime::{CRASHES, ENDS, MISSING},
};

/// Number of different names of services.
const SERVICES: u32 = 8;
/// The services from this number on are singletons.
const FIRST_SINGLETON: u32 = 6;
/// Number of different names of secrets.
const SECRETS: u32 = 3;
/// Number of different names of jobs. One of the jobs is global.
const JOBS: u32 = 3;
/// Number of different releases of each service.
const RELEASES: u32 = 3;
/// The maximum number of replicas of a service.
const REPLICAS_MAX: u64 = 8;

/// The orders of a run.
#[derive(Debug, Default)]
pub(super) struct Orders {
    pub(super) given: u32,
    /// Orders without an answer: the machine that got the order, its ticket, and the entry.
    waiting: Vec<(usize, Ticket, Key)>,
}

impl Orders {
    /// Gives a random order to a running agent. Returns false if none runs.
    pub(super) fn give(
        &mut self,
        world: &mut World,
        features: &Features,
        rng: &mut ChaCha8Rng,
    ) -> bool {
        let running = world.running();
        let chosen = running.get(rng.random_range(0..running.len().max(1)));
        let Some(index) = chosen.copied() else {
            return false;
        };
        // With a hostile member, give no role orders: some node must be able to remove it. If a node is demoted before
        // others have heard of its admissions, the machines that it admitted stay outside until they join again.
        let may_demote = world.hacked_machine().is_none() && world.admissions_are_known();
        if features.contains(&Feature::Projects)
            && rng.random_bool(0.4)
            && super::projects::order_any(world, index, rng)
        {
            self.given += 1;
            return true;
        }
        let Some(peer) = &mut world.machines[index].peer else {
            return false;
        };
        let view = peer.view();
        let has = |feature| features.contains(&feature);
        let names = if has(Feature::Singletons) {
            SERVICES
        } else {
            FIRST_SINGLETON
        };
        let (order, key) = match rng.random_range(0..21) {
            0 | 1 => about_a_node(&view, rng),
            20 if may_demote && has(Feature::Roles) => about_a_role(&view, rng),
            2 if has(Feature::Secrets) => about_a_secret(&view, rng),
            3 | 4 if has(Feature::Jobs) => about_a_job(&view, has(Feature::Zones), rng),
            5..12 => about_an_app(&view, rng).unwrap_or_else(|| about_a_service(&view, names, rng)),
            _ => about_a_service(&view, names, rng),
        };
        let concern = match rng.random_range(0..10) {
            0 => WriteConcern::Local,
            1 => WriteConcern::Majority,
            _ => WriteConcern::One,
        };
        tracing::info!(machine = index + 1, %key, ?concern, "order");
        let ticket = world.order_with(index, keeping_zone(world, order), concern);
        self.waiting.push((index, ticket, key));
        self.given += 1;
        true
    }

    /// Drains a random node, or activates it if it was not active.
    pub(super) fn move_tasks(&mut self, world: &mut World, rng: &mut ChaCha8Rng) {
        let running = world.running();
        let Some(index) = running.get(rng.random_range(0..running.len().max(1))) else {
            return;
        };
        let index = *index;
        let Some(peer) = &mut world.machines[index].peer else {
            return;
        };
        let view = peer.view();
        let nodes: Vec<&NodeView> = view.nodes.values().collect();
        let node = nodes[rng.random_range(0..nodes.len())];
        let availability = match node.spec.availability {
            Availability::Active => Availability::Drain,
            _ => Availability::Active,
        };
        let order = set_availability(node, availability);
        world.order(index, keeping_zone(world, order));
    }

    /// Takes the next acknowledged order. Returns its machine and its entry.
    pub(super) fn hear(&mut self, world: &mut World) -> Option<(usize, Key)> {
        if !world.has_outcomes() {
            return None;
        }
        while let Some((machine, ticket, outcome)) = world.next_outcome() {
            let at = self
                .waiting
                .iter()
                .position(|(index, waiting, _)| (*index, *waiting) == (machine, ticket));
            let Some(at) = at else { continue };
            let (machine, _, key) = self.waiting.swap_remove(at);
            if matches!(outcome, Outcome::Ordered(Ok(_))) {
                return Some((machine, key));
            }
        }
        None
    }
}

/// The rules know the zones of machines. A node that has just lost its store does not, and its order would remove them.
fn keeping_zone(world: &World, mut order: Order) -> Order {
    if let Order::UpdateNode { node, spec, .. } = &mut order
        && let Some(machine) = world.machines.iter().find(|one| one.id() == *node)
    {
        spec.labels.extend(machine.labels.clone());
    }
    order
}

fn about_a_node(view: &ClusterView, rng: &mut ChaCha8Rng) -> (Order, Key) {
    let nodes = Vec::from_iter(view.nodes.values());
    let node = nodes[rng.random_range(0..nodes.len())];
    let availability = match rng.random_range(0..5) {
        0 => Availability::Drain,
        1 => Availability::Pause,
        _ => Availability::Active,
    };
    (
        set_availability(node, availability),
        Key::of(kind::NODE, node.id.to_string()),
    )
}

fn set_availability(node: &NodeView, availability: Availability) -> Order {
    let spec = NodeSpec {
        availability,
        labels: node.spec.labels.clone(),
        ..NodeSpec::default()
    };
    Order::UpdateNode {
        node: node.id,
        version: node.version,
        spec,
    }
}

fn about_a_secret(view: &ClusterView, rng: &mut ChaCha8Rng) -> (Order, Key) {
    let name = format!("k{}", rng.random_range(0..SECRETS));
    let key = Key::of(kind::SECRET, name.clone());
    if let Some(known) = view.secrets.values().find(|one| one.spec.name == name) {
        return (Order::RemoveFile { file: known.id }, key);
    }
    let id = FileId(u128::from_le_bytes(rng.random()));
    let mut readers = keepers(id, view.nodes.keys().copied());
    readers.push(view.this_node);
    let sealed = readers.iter().map(|node| (*node, node.as_bytes().to_vec()));
    let new = NewFile {
        kind: FileKind::Secret,
        id,
        spec: FileSpec {
            name,
            ..FileSpec::default()
        },
        contents: vec![0; rng.random_range(1..1_000)].into(),
        digest: String::new(),
        sealed: sealed.collect(),
    };
    (Order::CreateFile(Box::new(new)), key)
}

fn about_a_job(view: &ClusterView, has_zones: bool, rng: &mut ChaCha8Rng) -> (Order, Key) {
    let name = format!("j{}", rng.random_range(0..JOBS));
    let key = Key::of(kind::SERVICE, name.clone());
    let mut services = view.services.values();
    let known = services.find(|one| one.spec.name == name);
    let is_global = name.ends_with('0');
    let mode = match is_global {
        true => json!({"GlobalJob": {}}),
        false => json!({"ReplicatedJob": {
            "MaxConcurrent": rng.random_range(1..=3),
            "TotalCompletions": rng.random_range(1..=7),
        }}),
    };
    let mut spec = json!({
        "Name": name,
        "TaskTemplate": {
            "ContainerSpec": {"Image": "scratch", "Command": [ENDS]},
            "RestartPolicy": {"Condition": "on-failure", "Delay": 1_000_000_000},
        },
        "Mode": mode,
    });
    if has_zones && rng.random_bool(0.7) {
        spec["Labels"]["shoal.per"] = json!("zone");
    }
    let spec_json = spec.to_string();
    let order = match known.map(|one| (one.id, one.version)) {
        None => Order::CreateService { spec_json },
        Some((service, _)) if rng.random_bool(0.2) => Order::RemoveService { service },
        Some((service, version)) => Order::UpdateService {
            service,
            version,
            spec_json: Some(spec_json),
        },
    };
    (order, key)
}

/// The secrets for a new spec: usually none, sometimes a random one.
fn some_secret(view: &ClusterView, rng: &mut ChaCha8Rng) -> Vec<serde_json::Value> {
    let secrets = Vec::from_iter(
        view.secrets
            .values()
            .filter(|one| !one.spec.name.starts_with(crate::zone_secret::NAME)),
    );
    if secrets.is_empty() || !rng.random_bool(0.3) {
        return Vec::new();
    }
    let secret = secrets[rng.random_range(0..secrets.len())];
    vec![json!({
        "SecretID": secret.id.to_string(),
        "SecretName": secret.spec.name,
        "File": {"Name": "s", "UID": "0", "GID": "0", "Mode": 292},
    })]
}

fn about_a_service(view: &ClusterView, names: u32, rng: &mut ChaCha8Rng) -> (Order, Key) {
    let name = format!("s{}", rng.random_range(0..names));
    let mut services = view.services.values();
    let current = services.find(|one| one.spec.name == name);
    let known = current.map(|one| (one.id, one.version));
    // After a partition, the update to a failing spec may look complete. So the command counts, too.
    let serves = |one: &ServiceView| one.spec.container().command == ["serve"];
    let is_over = |one: &ServiceView| {
        let update = one.update.as_ref();
        update.is_none_or(|update| update.stage.is_over())
    };
    let works = current.is_some_and(|one| is_over(one) && serves(one));
    let fails = current.is_some_and(|one| !serves(one));
    // Roll back by hand to the previous spec, if the previous spec works.
    let goes_back = rng.random_bool(0.1)
        && current.is_some_and(|one| {
            let previous = one.previous_spec_json.as_deref();
            previous.is_some_and(|previous| previous.contains("\"serve\""))
        });
    let secrets = some_secret(view, rng);
    let spec_json = spec(&name, works, fails, &secrets, rng);
    let order = match known {
        None => Order::CreateService { spec_json },
        Some((service, _)) if rng.random_bool(0.2) => Order::RemoveService { service },
        Some((service, version)) => Order::UpdateService {
            service,
            version,
            spec_json: (!goes_back).then_some(spec_json),
        },
    };
    (order, Key::of(kind::SERVICE, name))
}

/// A random spec. `may_be_bad`: the spec may fail, because the current one works and can be restored. `replaces_bad`:
/// the current spec fails, so the update must neither return to it nor leave any slots with it.
fn spec(
    name: &str,
    may_be_bad: bool,
    replaces_bad: bool,
    secrets: &[serde_json::Value],
    rng: &mut ChaCha8Rng,
) -> String {
    let command = match rng.random_range(0..10) {
        0 if may_be_bad => CRASHES,
        1 if may_be_bad => MISSING,
        _ => "serve",
    };
    let is_bad = command != "serve";
    let mut mode = match rng.random_range(0..8) {
        // If no node qualifies for a global service, its update would complete without a failure.
        0 if !is_bad => json!({"Global": {}}),
        // A failing spec needs at least one replica, or nothing fails.
        _ => {
            json!({"Replicated": {"Replicas": rng.random_range(u64::from(is_bad)..=REPLICAS_MAX)}})
        }
    };
    // All releases of a service have the same parallelism, so the limit is known while one update follows another.
    let number: u32 = name.trim_start_matches('s').parse().unwrap_or(0);
    let parallelism = match number % 4 {
        3 => 0,
        few => few + 1,
    };
    let action = match rng.random_range(0..3) {
        _ if is_bad => "rollback",
        _ if replaces_bad => "continue",
        0 => "continue",
        1 => "pause",
        _ => "rollback",
    };
    let order = ["stop-first", "start-first"][rng.random_range(0..2)];
    let config = json!({
        "Parallelism": parallelism,
        "Monitor": rng.random_range(3..=5_u64) * 1_000_000_000,
        "FailureAction": action,
        "Order": order,
    });
    let mut labels = match rng.random_range(0..6) {
        0 => json!({"shoal.priority": "5"}),
        _ => json!({}),
    };
    if number >= FIRST_SINGLETON {
        labels["shoal.singleton"] = json!("true");
        mode = json!({"Replicated": {"Replicas": 1}});
    }
    json!({
        "Name": name,
        "Labels": labels,
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": "scratch",
                "Command": [command],
                "Secrets": secrets,
                "Env": [format!("RELEASE={}", rng.random_range(0..RELEASES))],
            },
            "RestartPolicy": {"Delay": rng.random_range(0..5_u64) * 1_000_000_000},
        },
        "Mode": mode,
        "UpdateConfig": config,
        "RollbackConfig": {"Parallelism": parallelism, "FailureAction": "continue"},
    })
    .to_string()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use shoal_membership::Profile;

    use super::*;

    /// The specs of many random updates of services that run this command.
    fn updates_of(command: &str) -> Vec<serde_json::Value> {
        let mut world = World::cluster(1, Profile::Lan, 1);
        for number in 0..SERVICES {
            let spec = json!({
                "Name": format!("s{number}"),
                "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": [command]}},
                "Mode": {"Replicated": {"Replicas": 1}},
            });
            let spec_json = spec.to_string();
            let ticket = world.order(0, Order::CreateService { spec_json });
            world.outcome(0, ticket);
        }
        let view = world.machines[0].peer.as_mut().map(|peer| peer.view());
        let view = view.expect("the agent runs");
        assert_eq!(view.services.len(), SERVICES as usize);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let orders = (0..1_000).map(|_| about_a_service(&view, SERVICES, &mut rng).0);
        let specs = orders.filter_map(|order| match order {
            Order::UpdateService { spec_json, .. } => spec_json,
            _ => None,
        });
        specs
            .map(|spec| serde_json::from_str(&spec).expect("a spec"))
            .collect()
    }

    #[test]
    fn a_failing_spec_is_only_ordered_for_a_service_that_works() {
        for (command, may_fail) in [("serve", true), (CRASHES, false)] {
            let updates = updates_of(command);
            let fails = |spec: &serde_json::Value| {
                spec["TaskTemplate"]["ContainerSpec"]["Command"][0] != "serve"
            };
            assert_eq!(updates.iter().any(fails), may_fail, "{command}");
        }
    }

    /// Otherwise, tasks of the failing spec could fail until the end of the run, and then no rule would hold.
    #[test]
    fn no_update_returns_to_a_failing_spec_or_leaves_slots_with_it() {
        for (command, always_continues) in [("serve", false), (CRASHES, true)] {
            let updates = updates_of(command);
            let continues =
                |spec: &serde_json::Value| spec["UpdateConfig"]["FailureAction"] == "continue";
            assert_eq!(updates.iter().all(continues), always_continues, "{command}");
        }
    }
}
