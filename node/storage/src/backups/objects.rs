//! The objects of a backup: everything except volumes and images.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use serde_json::{Value, json};
use shoal_api_types::{apps::PAGE_LABEL, contents::Contents, protection::schedule_secret};
use shoal_host::wall_time;
use shoal_scheduler::{
    order::Order,
    sites::SiteSecret,
    spec::{ClusterSpec, FileSpec},
    view::{ClusterView, FileView, People},
    volume::{CopyFailure, KEY_LABEL, SCHEDULE_LABEL},
};
use tokio::time::timeout;

use super::secrets;
use crate::{machine::Machine, vault};

const ORDER_TIME_MAX: Duration = Duration::from_secs(20);

fn with_data(file: &FileView, data: Value) -> Value {
    let mut spec = json!(file.spec);
    spec["Data"] = data;
    spec
}

/// `seals`: whether machines must not be able to read the secrets in the backup.
pub(super) async fn collect(machine: &Machine, view: &ClusterView, seals: bool) -> Contents {
    // These patterns have no `..`, so a new kind of object does not compile until backups handle it.
    let ClusterView {
        cluster,
        nodes,
        services,
        networks,
        secrets,
        configs,
        spec,
        people: People { grants, quotas },
        // Volumes are stored by their homes.
        homes: _,
        // These belong to the present machines.
        created_at: _,
        this_node: _,
        tokens: _,
        copies: _,
        held_back: _,
        // Nodes work these out.
        tasks: _,
        pending: _,
        pending_since: _,
        spec_version: _,
        partitions: _,
        desired_root: _,
        warnings: _,
    } = view;
    let mut contents = Contents {
        taken_at: wall_time::now().as_secs(),
        cluster: cluster.to_string(),
        settings: spec.clone(),
        services: services
            .values()
            .filter_map(|one| serde_json::from_str(&one.spec_json).ok())
            .collect(),
        networks: networks
            .iter()
            .map(|(id, one)| (id.to_string(), json!(one.spec)))
            .collect(),
        node_names: nodes
            .values()
            .map(|node| (node.id.to_string(), node.hostname.clone()))
            .collect(),
        node_labels: nodes
            .values()
            .map(|node| (node.hostname.clone(), node.spec.labels.clone()))
            .collect(),
        workers: nodes
            .values()
            .filter(|node| node.is_demoted)
            .map(|node| node.hostname.clone())
            .collect(),
        people: grants.live().map(|(_, grant, _)| grant.clone()).collect(),
        quotas: quotas
            .iter()
            .map(|(name, (quota, _))| (name.clone(), *quota))
            .collect(),
        is_locked: grants.is_locked(),
        ..Contents::default()
    };
    for config in configs.values() {
        match &config.contents {
            Some(data) => contents
                .configs
                .push(with_data(config, BASE64.encode(data.bytes()).into())),
            None => contents.missing.push(format!(
                "config {}: this node has not got it yet",
                config.spec.name
            )),
        }
    }
    contents.configs.extend(protections(machine, view));
    // Only this cluster needs the key for copies, and the sessions of browsers.
    for secret in secrets.values().filter(|secret| {
        !secret.spec.labels.contains_key(KEY_LABEL) && !secret.spec.labels.contains_key(PAGE_LABEL)
    }) {
        match secrets::fetch(machine, view, secret, seals).await {
            Ok(data) if schedule_secret(view) == Some(secret) => {
                contents.schedule = Some(with_data(secret, data))
            }
            _ if secret.spec.labels.contains_key(SCHEDULE_LABEL) => {}
            Ok(data) => contents.secrets.push(with_data(secret, data)),
            Err(failure) => contents
                .missing
                .push(format!("secret {}: {}", secret.spec.name, failure.reason)),
        }
    }
    contents
}

/// The protection of each app, as the config from which a cluster imports it. An app's history needs this cluster's snapshots.
fn protections(machine: &Machine, view: &ClusterView) -> Vec<Value> {
    let apps = machine.apps();
    let named = apps
        .iter()
        .map(|(app, record)| (format!("{app}.copies"), &record.protection.0));
    let missing = named.filter(|(name, options)| {
        !options.is_empty() && view.configs.values().all(|one| one.spec.name != *name)
    });
    let specs = missing.map(|(name, options)| FileSpec {
        name,
        labels: options.clone(),
        ..FileSpec::default()
    });
    let data = BASE64.encode("The labels are the options of shoal compose up --copies.\n");
    specs
        .filter(|spec| spec.validate().is_ok())
        .map(|spec| json!({"Name": spec.name, "Labels": spec.labels, "Data": data}))
        .collect()
}

/// Gives an order, and waits until the view shows its effect.
async fn carry_out(
    machine: &Machine,
    what: &str,
    order: Order,
    is_done: impl Fn(&ClusterView) -> bool,
) -> Result<(), CopyFailure> {
    (machine.order)(order);
    match timeout(
        ORDER_TIME_MAX,
        machine.view.clone().wait_for(|view| is_done(view)),
    )
    .await
    {
        Ok(Ok(_)) => Ok(()),
        _ => Err(CopyFailure::lasting(format!(
            "the agent can't store {what}"
        ))),
    }
}

/// Restores the settings that the cluster has not changed itself. Docker's API can't set all of them.
pub(crate) async fn restore_settings(
    machine: &Machine,
    spec: ClusterSpec,
) -> Result<(), CopyFailure> {
    let view = machine.view.borrow().clone();
    let spec = view.spec.completed_by(&spec);
    if view.spec == spec {
        return Ok(());
    }
    let version = view.spec_version;
    carry_out(
        machine,
        "the settings of the cluster",
        Order::UpdateCluster { version, spec },
        |view| view.spec_version != version,
    )
    .await
}

/// Restores a certificate or key of websites as a secret of the machines, so that they can renew it.
pub(crate) async fn restore_site_secret(
    machine: &Machine,
    spec: FileSpec,
    data: &str,
) -> Result<(), CopyFailure> {
    let (view, what) = (
        machine.view.borrow().clone(),
        format!("secret {}", spec.name),
    );
    let value = BASE64
        .decode(data)
        .ok()
        .filter(|_| SiteSecret::of(&spec.labels).is_some());
    let value = value
        .ok_or_else(|| CopyFailure::lasting(format!("{what} is no valid secret of websites")))?;
    let name = |_| spec.name.trim_end_matches(".auto").to_owned();
    let order = vault::order_for_managers(&view, name, spec.labels.clone(), value.into())
        .await
        .map_err(CopyFailure::lasting)?;
    let stored = carry_out(machine, &what, order, |now| {
        now.secrets
            .values()
            .any(|one| one.spec.labels == spec.labels)
    })
    .await;
    match SiteSecret::of(&spec.labels) {
        // Nodes delete a replaced certificate at once, and order a missing one.
        Some(SiteSecret::Certificate { .. }) => Ok(()),
        _ => stored,
    }
}
