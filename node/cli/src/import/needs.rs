//! Gives Shoal what the Swarm's services need: networks, configs, secrets and the labels of nodes.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use shoal_api_types::error_code::ErrorCode;
use shoal_api_types::objects::{File, Network, Node, spec};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;

use super::{
    plan::{Plan, needed},
    secrets,
    step::Step,
    swarm::Swarm,
};
use crate::{file::Kind, session::Session};

/// Adds the labels of the Swarm's nodes to Shoal's nodes of the same names. Their own labels stay.
pub(super) async fn copy_node_labels(
    session: &mut Session,
    swarm: &Swarm,
    plan: &Plan,
) -> Result<(), CliError> {
    for own in &plan.nodes {
        let same = swarm
            .nodes
            .iter()
            .filter(|node| node.description.hostname == own.description.hostname);
        let labels: BTreeMap<_, _> = same
            .flat_map(|node| &node.spec.labels)
            .chain(&own.spec.labels)
            .collect();
        if labels.len() > own.spec.labels.len() {
            let node: Node = session.client.get(format!("/nodes/{}", own.id)).await?;
            let mut spec = node.spec.json().clone();
            spec["Labels"] = json!(labels);
            session
                .client
                .post(
                    Target::update("/nodes", &node, WriteArgs::default()),
                    Some(&spec),
                )
                .await?;
        }
    }
    Ok(())
}

/// Creates the networks, secrets and configs that Shoal lacks.
pub(super) async fn create(
    session: &mut Session,
    swarm: &Swarm,
    steps: &[&Step],
) -> Result<(), CliError> {
    let [networks, secrets, configs] = needed(steps);
    let own: Vec<Network> = session.client.get("/networks").await?;
    for name in networks {
        let network: Network = swarm.get(format!("/networks/{name}?scope=swarm")).await?;
        if !own
            .iter()
            .any(|one| one.name == name && one.scope == "swarm" && one.id != network.id)
        {
            session.out.line(&format!("Creating network {name}"))?;
            let spec = json!({"Name": name, "Driver": "overlay", "Attachable": network.attachable, "Internal": network.internal, "Labels": network.labels});
            session.client.post("/networks/create", Some(&spec)).await?;
        }
    }
    for name in configs {
        copy_file(
            session,
            Kind::Config,
            swarm
                .get::<File>(format!("/configs/{name}"))
                .await?
                .spec
                .json(),
        )
        .await?;
    }
    for spec in secrets::read(swarm, secrets).await? {
        copy_file(session, Kind::Secret, &spec).await?;
    }
    Ok(())
}

async fn find_file(session: &Session, kind: Kind, name: &str) -> Result<Option<File>, CliError> {
    let found: Option<File> = session
        .client
        .find(Target::new(kind.path()).segment(name))
        .await?;
    Ok(found.filter(|found| found.spec.name == name))
}

async fn copy_file(session: &mut Session, kind: Kind, spec: &Value) -> Result<(), CliError> {
    let (word, name) = (kind.word(), spec::name(spec));
    let Some(known) = find_file(session, kind, name).await? else {
        session.out.line(&format!("Creating {word} {name}"))?;
        return session
            .client
            .post(Target::new(kind.path()).then("/create"), Some(spec))
            .await
            .map(drop);
    };
    let target = Target::update(kind.path(), &known, WriteArgs::default()).with("dry-run", true);
    match session.client.try_post(target, Some(spec)).await? {
        Err(refusal) if refusal.code == Some(ErrorCode::OnlyLabelsChange) => {
            Err(CliError::failed(format!(
                "Shoal has a {word} {name} with another value than the Swarm's. No service was moved. To remove it: shoal {word} rm {name}"
            )))
        }
        other => other.map(drop).map_err(Into::into),
    }
}

/// Writes Shoal's ids of secrets and configs to a spec.
pub(super) async fn set_file_ids(session: &Session, spec: &mut Value) -> Result<(), CliError> {
    for kind in [Kind::Secret, Kind::Config] {
        let references = spec
            .pointer_mut(&format!("/TaskTemplate/ContainerSpec/{}", kind.field()))
            .and_then(Value::as_array_mut);
        for reference in references.into_iter().flatten() {
            let found = find_file(
                session,
                kind,
                reference[kind.name_field()].as_str().unwrap_or_default(),
            )
            .await?;
            reference[kind.id_field()] = found.map(|file| file.id).into();
        }
    }
    Ok(())
}
