//! Restores what the services of a backup need: the labels of nodes, networks, secrets and configs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::super::{
    error::CliError, format::words::harmless, json_fields::JsonFields, query::Target,
    restoring::Machine, session::Session, values::WriteArgs,
};
use crate::storage::Contents;

const CONTAINER: &str = "/TaskTemplate/ContainerSpec";

/// Restores the labels of nodes by hostname, because constraints may need them. Existing labels keep their values.
pub(super) async fn label_nodes(
    session: &Session,
    machines: &[Machine],
    contents: &Contents,
) -> Result<(), CliError> {
    for machine in machines {
        let mut spec = machine.object["Spec"].clone();
        for (label, value) in contents
            .node_labels
            .get(&machine.name)
            .into_iter()
            .flatten()
        {
            if spec["Labels"][label].is_null() {
                spec["Labels"][label] = json!(value);
            }
        }
        if spec != machine.object["Spec"] {
            let target = Target::update("/nodes", &machine.object, WriteArgs::default());
            session.client.post(&target, Some(&spec)).await?;
        }
    }
    Ok(())
}

/// Creates the networks that are missing, and lets the services name their networks instead of the old ids.
pub(super) async fn create_networks(
    session: &mut Session,
    contents: &mut Contents,
    takes_all: bool,
) -> Result<(), CliError> {
    let mut used = BTreeSet::new();
    let lists = contents
        .services
        .iter_mut()
        .filter_map(|spec| spec.pointer_mut("/TaskTemplate/Networks")?.as_array_mut());
    for network in lists.flatten() {
        if let Some(spec) = contents.networks.get(network.text("/Target")) {
            network["Target"] = spec["Name"].clone();
        }
        used.insert(network.text("/Target").to_owned());
    }
    let existing: Vec<Value> = session.client.get("/networks").await?;
    for spec in contents.networks.values() {
        let name = spec.text("/Name");
        if (takes_all || used.contains(name))
            && !existing
                .iter()
                .any(|one| one["Name"] == name && one["Scope"] == "swarm")
        {
            session
                .out
                .note(&format!("Creating network {}", harmless(name)))?;
            let mut spec = spec.clone();
            spec["Driver"] = json!("overlay");
            session.client.post("/networks/create", Some(&spec)).await?;
        }
    }
    Ok(())
}

/// Creates the secrets or configs that are missing, and gives the services their new ids. `kind`: `Secret` or `Config`.
pub(super) async fn create_files(
    session: &mut Session,
    kind: &str,
    files: &[Value],
    services: &mut [Value],
    takes_all: bool,
) -> Result<(), CliError> {
    let (word, name_field) = (kind.to_lowercase(), format!("/{kind}Name"));
    let lists = services.iter_mut().filter_map(|spec| {
        spec.pointer_mut(&format!("{CONTAINER}/{kind}s"))?
            .as_array_mut()
    });
    let mut references: Vec<&mut Value> = lists.flatten().collect();
    let existing: Vec<Value> = session.client.get(format!("/{word}s")).await?;
    let mut ids: BTreeMap<String, Value> = existing
        .iter()
        .map(|one| (one.text("/Spec/Name").to_owned(), one["ID"].clone()))
        .collect();
    for spec in files {
        let name = spec.text("/Name");
        if !takes_all && references.iter().all(|one| one.text(&name_field) != name) {
            continue;
        }
        if ids.contains_key(name) {
            session.out.note(&format!(
                "Keeping {word} {}, which exists: its value may differ from that in the backup",
                harmless(name)
            ))?;
            continue;
        }
        session
            .out
            .note(&format!("Creating {word} {}", harmless(name)))?;
        let written = session
            .client
            .post(format!("/{word}s/create"), Some(spec))
            .await?;
        ids.insert(name.to_owned(), written.body["ID"].clone());
    }
    for reference in &mut references {
        if let Some(id) = ids.get(reference.text(&name_field)) {
            reference[format!("{kind}ID")] = id.clone();
        }
    }
    Ok(())
}
