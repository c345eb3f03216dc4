//! The decoded entries of the registry: services, nodes, volume homes, networks, secrets and configs. Only
//! changed entries are decoded again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
    time::Duration,
};

use imbl::OrdMap;
use shoal_membership::NodeId;

pub(crate) use super::homes::{name_of_slot, slot_of_name};
use super::zones::{self, ZoneData};
use super::{
    apps,
    copies::CopyRecords,
    files::Files,
    groups::CopiedGroups,
    homes::read_home,
    service::{Service, read_service, service_of_finding},
};
use crate::spec::zone;
use crate::{
    app::Apps,
    payload::{NetworkRecord, VolumeHome},
    ports::{self, PublishedPorts},
    reconcile::SlotKey,
    registry::{Admission, Entry, Key, Registry, Signed, kind},
    spec::{ClusterSpec, NodeSpec, Protocol, ServiceSpec},
    task::{NetworkId, ServiceId, Slot},
    view::NodeFacts,
    volume,
};

/// A member of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) admitted_at: Duration,
    pub(crate) admitted_by: NodeId,
    pub(crate) spec: NodeSpec,
    pub(crate) facts: NodeFacts,
    pub(crate) version: u64,
    pub(crate) updated_at: Duration,
}

/// Which parts of the peer's state depend on the entries that changed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Touched {
    /// The services, the progress of their updates and jobs, or the homes of their volumes.
    pub(crate) services: bool,
    pub(crate) trust: bool,
    pub(crate) purges: bool,
    /// The zone of a node, or which services run in each zone.
    pub(crate) zones: bool,
}

/// The decoded entries that placement and users need.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    services: BTreeMap<ServiceId, Service>,
    ids: BTreeMap<String, ServiceId>,
    nodes: OrdMap<NodeId, Arc<Node>>,
    /// Members that were evicted from the roster because they were silent for too long. They are still members.
    evicted: BTreeMap<NodeId, Arc<Node>>,
    /// By the service's [`data_id`](crate::payload::ServiceRecord::data_id).
    homes: BTreeMap<SlotKey, VolumeHome>,
    /// The names of the services that have got their data from [`Self::find_left_data`].
    finders: Vec<String>,
    copies: CopyRecords,
    pub(super) measured: super::footprints::Measured,
    networks: BTreeMap<NetworkId, NetworkRecord>,
    apps: Arc<Apps>,
    files: Files,
    cluster: ClusterSpec,
    is_locked: bool,
    zones: Arc<BTreeMap<String, Vec<NodeId>>>,
    admitters: Vec<NodeId>,
    per_zone: BTreeSet<ServiceId>,
    zone_data: ZoneData,
    /// See [`zone::main`].
    main_zone: String,
    /// Whether all nodes have [`zone::FLEET_LEVEL`].
    has_fleet_level: bool,
    visited: Option<String>,
    /// Each round of copies needs them several times, and finding them compares all slots. Any change empties this.
    pub(in crate::peer) copied_groups: OnceLock<CopiedGroups>,
    /// Grows with each change.
    pub(crate) revision: u64,
    /// Grows when entries about nodes change.
    pub(crate) nodes_revision: u64,
}

impl Catalog {
    pub(crate) fn services(&self) -> &BTreeMap<ServiceId, Service> {
        &self.services
    }

    /// The published ports of all services, including those that were chosen automatically.
    pub(crate) fn ports(&self) -> PublishedPorts {
        ports::all(self.publishers())
    }

    /// Ports that several services publish, with the names of the services. The first service gets the port.
    pub(crate) fn contested_ports(&self) -> Vec<(u16, Protocol, Vec<&str>)> {
        let contested = ports::contested(self.publishers()).into_iter();
        let named = contested.map(|((port, protocol), services)| {
            let services = services.iter().filter_map(|id| self.services.get(id));
            let names = services.map(|service| service.spec.name.as_str());
            (port, protocol, names.collect())
        });
        named.collect()
    }

    fn publishers(&self) -> Vec<ports::PublishingService<'_>> {
        let services = self.services.values();
        let publishers = services.map(|service| ports::PublishingService {
            id: service.record.id,
            created_at: service.record.created_at,
            spec: &service.spec,
            given: &service.record.given_ports,
        });
        publishers.collect()
    }

    pub(crate) fn service_named(&self, name: &str) -> Option<&Service> {
        self.services.get(self.ids.get(name)?)
    }

    /// The members that were neither removed nor evicted.
    pub(crate) fn roster(&self) -> &OrdMap<NodeId, Arc<Node>> {
        &self.nodes
    }

    /// The members that were evicted from the roster, but not removed.
    pub(crate) fn evicted(&self) -> &BTreeMap<NodeId, Arc<Node>> {
        &self.evicted
    }

    /// A member, whether it is on the roster or evicted.
    pub(crate) fn member(&self, node: &NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(node).or_else(|| self.evicted.get(node))
    }

    /// The hostname of a node. `None`: this node doesn't know it yet.
    pub(crate) fn name_of(&self, node: &NodeId) -> Option<&str> {
        let name = self.member(node).map(|node| node.facts.hostname.as_str());
        name.filter(|name| !name.is_empty())
    }

    /// The homes of all slots of services that exist.
    pub(crate) fn homes(&self) -> impl Iterator<Item = (SlotKey, &VolumeHome)> {
        self.services.iter().flat_map(move |(id, service)| {
            let data = service.record.data_id();
            let homes = self.homes.range((data, Slot::Number(0))..);
            let own = homes.take_while(move |(slot, _)| slot.0 == data);
            own.map(move |((_, slot), home)| ((*id, *slot), home))
        })
    }

    /// Whether a replicated service has this slot. If the service was made smaller, the homes of its former slots stay.
    pub(crate) fn has_slot(&self, (service, slot): &SlotKey) -> bool {
        let service = self.services.get(service);
        let slots = service.map_or(0, |service| service.spec.mode.slots());
        matches!(slot, Slot::Number(number) if *number <= slots)
    }

    /// Whether the slot of a home doesn't use its data: the slot no longer exists, or the data is of a removed service
    /// with another name, and no user has adopted it.
    pub(crate) fn is_left(&self, slot: &SlotKey, home: &VolumeHome) -> bool {
        let Some(service) = self.services.get(&slot.0) else {
            return true;
        };
        let spec = &service.spec;
        // If a service was scaled to 0, it will need its data again.
        let is_stopped = spec.mode.slots() == 0 && !spec.mode.is_global();
        let is_of_another = !home.service.is_empty() && home.service != spec.name;
        is_of_another || !(is_stopped || self.has_slot(slot))
    }

    /// Whether a slot no longer uses this volume of its home. A rollback may need the volumes of the previous spec.
    pub(crate) fn is_volume_left(&self, slot: &SlotKey, home: &VolumeHome, volume: &str) -> bool {
        let service = self.services.get(&slot.0);
        let previous = service.and_then(|service| service.previous.as_ref());
        let previous = previous.map(|previous| &previous.spec);
        let mut specs = service
            .map(|service| &service.spec)
            .into_iter()
            .chain(previous);
        let is_mounted = specs.any(|spec| volume::is_mounted(spec, volume));
        !is_mounted || self.is_left(slot, home)
    }

    pub(crate) fn home(&self, slot: &SlotKey) -> Option<&VolumeHome> {
        self.homes.get(&self.data_slot(slot))
    }

    /// The slot under which the home of this slot is recorded. It differs if the service continues with the volumes of
    /// a removed one.
    pub(crate) fn data_slot(&self, slot: &SlotKey) -> SlotKey {
        let service = self.services.get(&slot.0);
        let data = service.map_or(slot.0, |service| service.record.data_id());
        (data, slot.1)
    }

    /// The homes that removed services have left, each with the slot under which it is recorded.
    pub(crate) fn left_homes(&self) -> impl Iterator<Item = (&SlotKey, &VolumeHome)> {
        let services = self.services.values();
        let used: BTreeSet<ServiceId> = services.map(|one| one.record.data_id()).collect();
        let homes = self.homes.iter();
        homes.filter(move |(slot, _)| !used.contains(&slot.0))
    }

    /// The nodes on the roster, by zone.
    pub(crate) fn zones(&self) -> &BTreeMap<String, Vec<NodeId>> {
        &self.zones
    }

    pub(crate) fn nodes_in(&self, zone: &str) -> &[NodeId] {
        self.zones.get(zone).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn zone_of(&self, node: &NodeId) -> &str {
        self.member(node)
            .map_or(zone::DEFAULT, |node| node.spec.zone())
    }

    /// The nodes that have admitted others, and so could be dialled. The one that has admitted most comes first.
    pub(crate) fn admitters(&self) -> &[NodeId] {
        &self.admitters
    }

    /// The zone through which most nodes have joined.
    pub(crate) fn centre(&self) -> &str {
        self.admitters
            .first()
            .or(self.nodes.keys().next())
            .map_or(zone::DEFAULT, |node| self.zone_of(node))
    }

    pub(crate) fn is_head_office(&self, zone: &str) -> bool {
        zone == self.main_zone || zone == self.centre()
    }

    /// Whether there are several zones, and all nodes know branches.
    pub(crate) fn is_fleet(&self) -> bool {
        self.zones.len() > 1 && self.has_fleet_level
    }

    /// The zone whose homes, copies and runs this catalog has.
    pub(super) fn viewpoint(&self, me: &NodeId) -> &str {
        self.visited.as_deref().unwrap_or_else(|| self.zone_of(me))
    }

    /// The catalog that the nodes of another zone have.
    pub(crate) fn of_zone(&self, registry: &Registry, zone: &str) -> Self {
        let mut theirs = Self {
            visited: Some(zone.to_owned()),
            copied_groups: OnceLock::new(),
            ..self.clone()
        };
        theirs.refresh_zone_data(registry);
        theirs
    }

    /// The services that each zone runs for itself.
    pub(crate) fn per_zone(&self) -> &BTreeSet<ServiceId> {
        &self.per_zone
    }

    pub(crate) fn uses_zones(&self) -> bool {
        self.zones.len() > 1 || !self.per_zone.is_empty()
    }

    pub(crate) fn apps(&self) -> &Arc<Apps> {
        &self.apps
    }

    pub(crate) fn zone_data(&self) -> &ZoneData {
        &self.zone_data
    }

    pub(crate) fn copies(&self) -> &CopyRecords {
        &self.copies
    }

    pub(crate) fn networks(&self) -> &BTreeMap<NetworkId, NetworkRecord> {
        &self.networks
    }

    pub(crate) fn cluster_spec(&self) -> &ClusterSpec {
        &self.cluster
    }

    /// The secrets and configs.
    pub(crate) fn files(&self) -> &Files {
        &self.files
    }

    /// Decodes the changed entries. Returns what depends on them.
    pub(crate) fn refresh(&mut self, registry: &Registry, changed: &BTreeSet<Key>) -> Touched {
        self.revision += 1;
        self.copied_groups.take();
        let mut touched = Touched::default();
        let (nodes_revision, per_zone, used_zones) = (
            self.nodes_revision,
            self.per_zone.clone(),
            self.uses_zones(),
        );
        for key in changed {
            match key.kind.as_str() {
                kind::SERVICE => {
                    self.refresh_service(registry, key);
                    touched.services = true;
                }
                kind::MEMBER | kind::REVOCATION | kind::EVICTION => {
                    self.nodes_revision += 1;
                    touched.trust = true;
                }
                kind::DEMOTION | kind::PROMOTION => {
                    let node = key
                        .name
                        .split('.')
                        .next()
                        .and_then(|id| id.parse::<NodeId>().ok());
                    if let Some(node) = node.filter(|node| self.member(node).is_some()) {
                        self.refresh_node(registry, node);
                    }
                    self.nodes_revision += 1;
                }
                kind::NODE | kind::FACTS => {
                    if let Ok(node) = key.name.parse() {
                        self.refresh_node(registry, node);
                    }
                    self.nodes_revision += 1;
                }
                kind::VOLUME_HOME => {
                    self.refresh_home(registry, key);
                    touched.services = true;
                }
                kind::VOLUME_COPY => {
                    if let Some(slot) = slot_of_name(&key.name) {
                        self.copies.refresh(registry, &self.zone_data, key, slot);
                        // If the home was removed, the plan depends on whether there is a copy.
                        let home = self
                            .homes
                            .get(&slot)
                            .and_then(|home| home.node.parse().ok());
                        touched.services |= home.is_some_and(|node| self.member(&node).is_none());
                    }
                }
                kind::NETWORK => self.refresh_network(registry, key),
                kind::SECRET | kind::CONFIG => self.files.refresh(registry, key),
                kind::UPDATE | kind::JOB => {
                    let service =
                        service_of_finding(key).and_then(|id| match zones::is_zoned(id) {
                            true => self
                                .services
                                .values()
                                .find(|one| one.record.data_id() == id),
                            false => self.services.get(&id),
                        });
                    if let Some(name) = service.map(|service| service.spec.name.clone()) {
                        self.refresh_service(registry, &Key::of(kind::SERVICE, name));
                        touched.services = true;
                    }
                }
                kind::CLUSTER => {
                    let read = registry.read_as::<ClusterSpec>(&cluster_key());
                    self.cluster = read.map(|(spec, _)| spec).unwrap_or_default();
                }
                kind::QUOTA => touched.services = true,
                kind::ZONE_DATA => touched.services |= self.measured.refresh(registry, key),
                // The lock decides which rollbacks and which names of nodes count.
                kind::ACT | kind::WITNESS if registry.grants().is_locked() != self.is_locked => {
                    self.is_locked = !self.is_locked;
                    for name in Vec::from_iter(self.ids.keys().cloned()) {
                        self.refresh_service(registry, &Key::of(kind::SERVICE, name));
                    }
                    touched.services = true;
                }
                kind::PURGE => touched.purges = true,
                _ => {}
            }
        }
        self.refresh_apps(registry, changed);
        if touched.trust {
            self.refresh_roster(registry);
        }
        if touched.services || touched.trust {
            touched.services |= self.find_left_data(registry);
        }
        let have_nodes_changed = self.nodes_revision != nodes_revision;
        touched.zones = ((have_nodes_changed && self.refresh_zones()) || self.per_zone != per_zone)
            && (used_zones || self.uses_zones());
        let zone = self.viewpoint(&registry.author().node);
        if have_nodes_changed
            || changed
                .iter()
                .any(|key| zones::plain_key(key, zone).is_some())
        {
            touched.services |= self.refresh_zone_data(registry);
        }
        touched
    }

    /// Lets a project's service without data continue with that of a former service with its name. Usually its order does
    /// that, but the node that took it may not have known the project. Returns whether this concerns any service.
    fn find_left_data(&mut self, registry: &Registry) -> bool {
        let before = std::mem::take(&mut self.finders);
        for name in &before {
            self.refresh_service(registry, &Key::of(kind::SERVICE, name));
        }
        let mut found = Vec::new();
        for (slot, home) in self
            .left_homes()
            .filter(|(slot, home)| !home.is_released && !zones::is_zoned(slot.0))
        {
            if let Some(Service { record, spec, .. }) = self.service_named(&home.service)
                && spec.labels.contains_key(ServiceSpec::DIALECT_LABEL)
                && record.data_of.is_none()
                && self.homes().all(|(own, _)| own.0 != record.id)
                && home.volumes().any(|name| volume::is_mounted(spec, name))
                && home
                    .node
                    .parse()
                    .is_ok_and(|node| self.member(&node).is_some())
            {
                found.push((record.id, slot.0));
            }
        }
        for (id, data) in found {
            if let Some(service) = self.services.get_mut(&id) {
                service.record.data_of = Some(data);
                self.finders.push(service.spec.name.clone());
            }
        }
        !(before.is_empty() && self.finders.is_empty())
    }

    /// Returns whether services depend on what has changed.
    fn refresh_zone_data(&mut self, registry: &Registry) -> bool {
        let data = ZoneData::read(registry, self.viewpoint(&registry.author().node));
        let keys = BTreeSet::from_iter(data.differences(&self.zone_data).cloned());
        self.zone_data = data;
        !keys.is_empty() && self.refresh(registry, &keys).services
    }

    /// Returns whether a zone has other nodes now, or the nodes have gained or lost the level for branches.
    fn refresh_zones(&mut self) -> bool {
        let (mut zones, mut admitted) = (
            BTreeMap::<&str, Vec<NodeId>>::new(),
            BTreeMap::<NodeId, usize>::new(),
        );
        for (id, node) in &self.nodes {
            zones.entry(node.spec.zone()).or_default().push(*id);
            *admitted.entry(node.admitted_by).or_default() += 1;
        }
        self.admitters = admitted
            .keys()
            .copied()
            .filter(|node| self.nodes.contains_key(node))
            .collect();
        self.admitters
            .sort_by_key(|node| std::cmp::Reverse(admitted[node]));
        let zones = Arc::new(
            zones
                .into_iter()
                .map(|(name, nodes)| (name.to_owned(), nodes))
                .collect(),
        );
        let (was_fleet, nodes) = (self.is_fleet(), || self.nodes.values());
        self.main_zone =
            zone::main(nodes().map(|node| (node.admitted_at, node.spec.zone()))).to_owned();
        self.has_fleet_level = !nodes().any(|node| node.facts.lacks_level(zone::FLEET_LEVEL));
        std::mem::replace(&mut self.zones, zones) != self.zones || was_fleet != self.is_fleet()
    }

    fn refresh_service(&mut self, registry: &Registry, key: &Key) {
        if let Some(id) = self.ids.remove(&key.name) {
            self.services.remove(&id);
            self.per_zone.remove(&id);
        }
        let Some(entry) = registry.entry(key) else {
            return;
        };
        match entry
            .winner()
            .as_deref()
            .map(|winner| read_service(registry, &self.zone_data, entry, winner))
        {
            Some(Ok(Some(service))) => {
                self.ids.insert(key.name.clone(), service.record.id);
                self.per_zone
                    .extend(service.spec.is_per_zone().then_some(service.record.id));
                self.services.insert(service.record.id, service);
            }
            Some(Err(error)) => {
                tracing::warn!(%key, %error, "ignoring a service: its entry is not valid, or this version can't read it");
            }
            _ => {}
        }
    }

    fn refresh_apps(&mut self, registry: &Registry, changed: &BTreeSet<Key>) {
        for name in BTreeSet::from_iter(
            changed
                .iter()
                .filter_map(|key| apps::concerned_by(&self.files, key)),
        ) {
            let all = Arc::make_mut(&mut self.apps);
            match apps::read(registry, &self.files, &name) {
                Some(record) => all.insert(name, Arc::new(record)),
                None => all.remove(&name),
            };
        }
    }

    fn refresh_roster(&mut self, registry: &Registry) {
        let members: BTreeSet<NodeId> = registry
            .of_kind("system", kind::MEMBER)
            .filter_map(|(key, _, _)| key.name.parse().ok())
            .filter(|node| !registry.trust().is_revoked(node))
            .collect();
        self.evicted.retain(|node, _| members.contains(node));
        let gone = self.nodes.keys().filter(|node| !members.contains(node));
        let gone: Vec<NodeId> = gone.copied().collect();
        for node in &gone {
            self.nodes.remove(node);
        }
        for node in members {
            self.refresh_node(registry, node);
        }
    }

    fn refresh_node(&mut self, registry: &Registry, node: NodeId) {
        let name = node.to_string();
        if registry.trust().is_revoked(&node) {
            return;
        }
        let admission_key = Key::system(kind::MEMBER, name.clone());
        let Some((admission, signed)) = registry.read_as::<Admission>(&admission_key) else {
            return;
        };
        let spec_key = Key::of(kind::NODE, name.clone());
        let facts_key = Key::system(kind::FACTS, name);
        let spec = registry.read_as::<NodeSpec>(&spec_key);
        let facts = registry.read_as::<NodeFacts>(&facts_key);
        let version_of = |key| registry.entry(key).map_or(0, Entry::version);
        let stamp = |signed: &Option<Arc<Signed>>| {
            signed
                .as_ref()
                .map_or(Duration::ZERO, |signed| signed.write.stamp.as_wall())
        };
        let admitted_at = signed.write.stamp.as_wall();
        let (spec, spec_write) = spec.unzip();
        let (facts, facts_write) = facts.unzip();
        let updated_at = admitted_at.max(stamp(&spec_write)).max(stamp(&facts_write));
        // Facts change by themselves, for example while a node starts. A user's change must not fail because of that.
        let versions = [&admission_key, &spec_key].map(version_of);
        let changes = registry.trust().changes_of_authority(&node);
        let versions = versions.into_iter().chain([changes as u64]);
        let version = versions.fold(0, u64::saturating_add);
        let read = Node {
            admitted_at,
            admitted_by: signed.write.author.node,
            spec: spec.unwrap_or_else(|| {
                crate::registry::JoinTerms::of(&admission, signed.write.payload.as_deref())
                    .first_spec()
            }),
            facts: facts.unwrap_or_default(),
            version,
            updated_at,
        };
        let eviction = Key::system(kind::EVICTION, node.to_string());
        if registry.read(&eviction).is_some() {
            self.nodes.remove(&node);
            self.evicted.insert(node, Arc::new(read));
        } else {
            self.evicted.remove(&node);
            self.nodes.insert(node, Arc::new(read));
        }
    }

    fn refresh_network(&mut self, registry: &Registry, key: &Key) {
        self.networks.retain(|_, known| known.spec.name != key.name);
        let found = registry.read_as::<NetworkRecord>(key);
        // Honest authors validate the spec, hostile ones may not.
        let found =
            found.filter(|(found, _)| found.spec.name == key.name && found.spec.validate().is_ok());
        if let Some((found, _)) = found {
            self.networks.insert(found.id, found);
        }
    }

    fn refresh_home(&mut self, registry: &Registry, key: &Key) {
        let Some(slot) = slot_of_name(&key.name) else {
            return;
        };
        match read_home(registry, &self.zone_data, slot) {
            Some(home) => self.homes.insert(slot, home.after_move()),
            None => self.homes.remove(&slot),
        };
    }
}

/// The key of the entry with the cluster's settings.
pub(crate) fn cluster_key() -> Key {
    Key::of(kind::CLUSTER, "cluster")
}
