//! The apps that run from the beginning of a run to its end, and random orders about them.

use std::{collections::BTreeSet, net::Ipv4Addr, time::Duration};

use rand::{RngExt, seq::IteratorRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use shoal_scheduler::{
    order::Order,
    registry::{Key, kind},
    spec::{NodeSpec, floating},
    task::Slot,
    view::ClusterView,
};

use super::{Feature, Run, Violation, roles::change_role};
use crate::{Outcome, lan::Lan, zone_secret};

const ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 168, 1, 200);
/// Only these apps run in containers.
const IMAGE: &str = "app:1";
/// A person needs this long for a command.
const TYPING: Duration = Duration::from_secs(1);

fn spec(name: &str, is_per_zone: bool) -> Value {
    let mut spec = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Command": ["serve"]}},
        "Mode": {"Replicated": {"Replicas": 1}},
        "UpdateConfig": {"Parallelism": 1, "FailureAction": "continue"},
    });
    if is_per_zone {
        spec["Labels"]["shoal.per"] = json!("zone");
        spec["TaskTemplate"]["Placement"]["Constraints"] =
            json!(["node.labels.shoal.zone!=default"]);
    }
    spec
}

impl Run<'_> {
    /// Sets the cluster up as its features say. Returns whether it has apps.
    pub(super) fn deploy(&mut self, rng: &mut ChaCha8Rng) -> Result<bool, Violation> {
        let specs = self.specs(rng);
        if self.has(Feature::Zones) {
            self.rest_where(|rule| rule.name() == "nodes agree on members and registry")?;
        }
        if self.has(Feature::Workers) {
            let first = rng.random_range(1..self.world.machines.len());
            for machine in self.world.running().into_iter().filter(|one| *one >= first) {
                let node = self.world.machines[machine].id();
                self.command(|view| change_role(&view.nodes[&node], NodeSpec::WORKER))?;
            }
        }
        if self.has(Feature::Floating) {
            let labels = BTreeSet::from_iter(
                self.world
                    .machines
                    .iter()
                    .map(|one| format!("{}{}", floating::LABEL, one.zone())),
            );
            self.command(|view| {
                let mut spec = view.spec.clone();
                spec.labels
                    .extend(labels.into_iter().map(|label| (label, ADDRESS.to_string())));
                Order::UpdateCluster {
                    version: view.spec_version,
                    spec,
                }
            })?;
            self.lan = Some(Lan::new(&self.world, ADDRESS.into()));
        }
        if self.has(Feature::Zones) && self.has(Feature::Secrets) {
            let zones = self
                .world
                .machines
                .iter()
                .map(|one| Some(one.zone().to_owned()));
            for zone in BTreeSet::from_iter(zones.chain([None])) {
                self.command(|view| zone_secret::create(zone.as_deref(), view.this_node))?;
            }
        }
        for spec in &specs {
            self.command(|_| Order::CreateService {
                spec_json: spec.to_string(),
            })?;
        }
        Ok(!specs.is_empty())
    }

    fn specs(&self, rng: &mut ChaCha8Rng) -> Vec<Value> {
        let (mut all, is_per_zone) = (Vec::new(), self.has(Feature::Zones));
        if self.has(Feature::Drills) || is_per_zone {
            let mut web = spec("web", is_per_zone);
            web["Mode"]["Replicated"]["Replicas"] = json!(rng.random_range(1..=4));
            if is_per_zone && self.has(Feature::Secrets) {
                web["TaskTemplate"]["ContainerSpec"]["Secrets"] = json!([{"SecretID": zone_secret::ID.to_string(), "SecretName": zone_secret::NAME}]);
            }
            all.push(web);
            if self.has(Feature::Singletons) {
                let mut bot = spec("bot", is_per_zone);
                bot["Labels"]["shoal.singleton"] = json!("true");
                all.push(bot);
            }
        }
        let mut copies = json!({"shoal.copies": rng.random_range(1..=2).to_string(), "shoal.every": "20s", "shoal.restore_after": "20s"});
        if self.has(Feature::Mirror)
            && self.world.running().len() >= shoal_scheduler::mirror::REPLICAS
        {
            copies["shoal.mirror"] = json!("true");
        }
        for (feature, volume, mut labels) in [
            (Feature::Volumes, "files", json!({})),
            (Feature::Copies, "db", copies),
        ] {
            labels["com.docker.stack.namespace"] = json!(volume);
            // A second service of the stack may write to the same volume.
            let writers = usize::from(self.has(feature)) * rng.random_range(1..=2);
            let is_apart = self.has(Feature::TwoVolumes) && labels.get("shoal.mirror").is_some();
            for name in ["main", "helper"]
                .into_iter()
                .take(if is_apart { 2 } else { writers })
            {
                let source = if is_apart && name == "helper" {
                    "uploads"
                } else {
                    "data"
                };
                let mut spec = spec(&format!("{volume}_{name}"), is_per_zone);
                spec["Labels"]["com.docker.stack.namespace"] = json!(volume);
                spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = json!([{"Type": "volume", "Source": format!("{volume}_{source}"), "Target": "/data", "VolumeOptions": {"Labels": labels}}]);
                if self.has(Feature::Dependencies) && name == "helper" {
                    spec["Labels"]["shoal.depends_on"] = json!("main:optional");
                }
                all.push(spec);
            }
        }
        all
    }

    /// Gives an order on the first machine, which must accept it.
    fn command(&mut self, order: impl FnOnce(&ClusterView) -> Order) -> Result<(), Violation> {
        self.pass(TYPING)?;
        let peer = self.world.machines[0]
            .peer
            .as_mut()
            .expect("no fault has happened yet");
        let order = order(&peer.view());
        let ticket = self.world.order(0, order);
        match self.world.take_outcome(0, ticket) {
            Some(Outcome::Ordered(Err(error))) => {
                Err(self.violation("a valid order is accepted", error.to_string()))
            }
            _ => Ok(()),
        }
    }
}

/// Moves an app's data by an order or a constraint, cancels its move, or restarts the app. `None`: the cluster has no apps.
pub(super) fn about_an_app(view: &ClusterView, rng: &mut ChaCha8Rng) -> Option<(Order, Key)> {
    let app = view
        .services
        .values()
        .filter(|one| one.spec.container().image == IMAGE)
        .choose(rng)?;
    let (service, key) = (app.id, Key::of(kind::SERVICE, app.spec.name.clone()));
    if !app.spec.container().mounts.is_empty() && rng.random_bool(0.7) {
        let node = view
            .nodes
            .keys()
            .copied()
            .choose(rng)
            .filter(|_| rng.random_bool(0.85));
        let order = Order::MoveVolume {
            service,
            slot: Slot::Number(1),
            node,
            rate_max: 0,
        };
        return Some((order, Key::of("move", key.name)));
    }
    let mut spec: Value = app.spec_json.parse().ok()?;
    if let Some(mirror) =
        spec.pointer_mut("/TaskTemplate/ContainerSpec/Mounts/0/VolumeOptions/Labels/shoal.mirror")
        && rng.random_bool(0.4)
    {
        *mirror = json!((*mirror != "true").to_string());
    } else if app.spec.name.ends_with("_main") && !app.spec.is_per_zone() && rng.random_bool(0.5) {
        let home = view
            .nodes
            .get(view.homes.get(&(service, Slot::Number(1)))?)?;
        spec["TaskTemplate"]["Placement"]["Constraints"] = json!([format!("node.id!={}", home.id)]);
    } else {
        spec["TaskTemplate"]["ForceUpdate"] = json!(rng.random::<u16>());
    }
    Some((
        Order::UpdateService {
            service,
            version: app.version,
            spec_json: Some(spec.to_string()),
        },
        key,
    ))
}
