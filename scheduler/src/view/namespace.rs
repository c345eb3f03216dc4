//! The cluster as the people in one namespace see it.

use std::collections::BTreeSet;
use std::{collections::BTreeMap, sync::Arc};

use serde_json::Value;

use super::{ClusterView, FileView, NetworkView, NodeView, ServiceView};
use crate::{
    access::{Consumption, Quota, Renaming},
    registry::Grants,
    spec::namespace,
    task::FileId,
};

/// Who may do what.
#[derive(Clone, Debug, Default)]
pub struct People {
    /// The grants, and the lock.
    pub grants: Grants,
    /// The quota of each namespace that has one, and what its services use.
    pub quotas: BTreeMap<String, (Quota, Consumption)>,
}

impl ClusterView {
    /// Only the objects of a namespace, under their short names, and the nodes.
    #[must_use]
    pub fn of_namespace(&self, name: &str) -> Self {
        let is_inside = |full: &str| namespace::of(full) == Some(name);
        let inside = self
            .services
            .iter()
            .filter(|(_, one)| is_inside(&one.spec.name));
        let services: BTreeMap<_, _> = inside.map(|(id, one)| (*id, service(one, name))).collect();
        let networks = self
            .networks
            .iter()
            .filter(|(_, one)| is_inside(&one.spec.name));
        let has = |id| services.contains_key(&id);
        let own = self.services.values().filter(|one| has(one.id));
        let sites = BTreeSet::from_iter(own.flat_map(|one| {
            one.spec
                .sites()
                .into_iter()
                .map(|site| site.host)
                .chain([one.id.to_string()])
        }));
        let mut pending = Vec::from_iter(
            self.pending
                .iter()
                .filter(|slot| has(slot.service))
                .cloned(),
        );
        pending
            .iter_mut()
            .for_each(|slot| slot.reason = namespace::with_short_names(name, &slot.reason));
        let quota = self.people.quotas.get_key_value(name);
        Self {
            nodes: self
                .nodes
                .iter()
                .map(|(id, one)| (*id, node(one, has, &sites)))
                .collect(),
            networks: networks
                .map(|(id, one)| (*id, network(one, name)))
                .collect(),
            secrets: files(&self.secrets, name),
            configs: files(&self.configs, name),
            tasks: self
                .tasks
                .iter()
                .filter(|(_, task)| has(task.report.service))
                .map(|(key, task)| (*key, task.clone()))
                .collect(),
            pending,
            pending_since: self
                .pending_since
                .iter()
                .filter(|(slot, _)| has(slot.0))
                .map(|(slot, at)| (*slot, *at))
                .collect(),
            homes: self
                .homes
                .iter()
                .filter(|(slot, _)| has(slot.0))
                .map(|(slot, node)| (*slot, *node))
                .collect(),
            copies: self
                .copies
                .iter()
                .filter(|copies| has(copies.service))
                .cloned()
                .collect(),
            people: People {
                grants: self.people.grants.clone(),
                quotas: quota
                    .map(|(name, quota)| (name.clone(), *quota))
                    .into_iter()
                    .collect(),
            },
            services,
            cluster: self.cluster,
            created_at: self.created_at,
            this_node: self.this_node,
            spec: self.spec.clone(),
            spec_version: self.spec_version,
            desired_root: self.desired_root,
            tokens: Vec::new(),
            held_back: Vec::new(),
            partitions: Vec::new(),
            warnings: Vec::new(),
        }
    }
}

fn service(full: &ServiceView, name: &str) -> ServiceView {
    let short = |json: &Arc<str>| -> Arc<str> {
        let mut spec: Value = serde_json::from_str(json).unwrap_or_default();
        Renaming::ToShort(name).service(&mut spec);
        spec.to_string().into()
    };
    let mut service = full.clone();
    service.spec_json = short(&full.spec_json);
    service.spec = Arc::new(serde_json::from_str(&service.spec_json).unwrap_or_default());
    service.previous_spec_json = full.previous_spec_json.as_ref().map(short);
    for conflict in &mut service.conflicts {
        conflict.spec_json = conflict.spec_json.as_ref().map(short);
    }
    service
}

fn network(full: &NetworkView, name: &str) -> NetworkView {
    let mut network = full.clone();
    Renaming::ToShort(name).object(&mut network.spec.name, &mut network.spec.labels);
    network
}

fn files(all: &BTreeMap<FileId, FileView>, name: &str) -> BTreeMap<FileId, FileView> {
    let inside = all
        .iter()
        .filter(|(_, file)| namespace::of(&file.spec.name) == Some(name));
    let short = |mut file: FileView| {
        Renaming::ToShort(name).object(&mut file.spec.name, &mut file.spec.labels);
        file
    };
    inside
        .map(|(id, file)| (*id, short(file.clone())))
        .collect()
}

fn node(
    full: &NodeView,
    has: impl Fn(crate::task::ServiceId) -> bool,
    sites: &BTreeSet<String>,
) -> NodeView {
    let mut node = NodeView {
        guests: Vec::new(),
        port_troubles: full
            .port_troubles
            .iter()
            .filter(|one| sites.contains(&one.site))
            .cloned()
            .collect(),
        ..full.clone()
    };
    node.placed.retain(|service| has(*service));
    node
}
