//! Finds out which networks of a stack are missing, and creates them.

use std::collections::BTreeSet;

use serde_json::Value;
use shoal_api_types::objects::Network;
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;

use super::of_stack;
use crate::session::Session;

/// Names that every container engine knows. An external network with such a name needs no network in the cluster.
const PREDEFINED: [&str; 4] = ["host", "none", "bridge", "default"];

/// The networks that a deployment has to create: their names, and the requests for them. Fails if an external network
/// does not exist.
pub(super) async fn missing<'a>(
    session: &Session,
    stack: &str,
    networks: &'a [(String, Option<Value>)],
) -> Result<Vec<(&'a str, &'a Value)>, CliError> {
    let mut missing = Vec::new();
    if networks.is_empty() {
        return Ok(missing);
    }
    let own = in_stack(session, stack).await?;
    let own: BTreeSet<&str> = own.iter().map(|network| network.name.as_str()).collect();
    for (name, spec) in networks {
        match spec {
            Some(_) if own.contains(name.as_str()) => {}
            Some(spec) => missing.push((name.as_str(), spec)),
            None if PREDEFINED.contains(&name.as_str()) => {}
            None => must_be_there(session, name).await?,
        }
    }
    Ok(missing)
}

/// Creates a network.
pub(super) async fn create(
    session: &mut Session,
    name: &str,
    spec: &Value,
    write: WriteArgs,
) -> Result<(), CliError> {
    session.out.line(&format!("Creating network {name}"))?;
    let target = Target::new("/networks/create").concern(write);
    let answer = session.client.post(&target, Some(spec)).await;
    let answer = answer.map_err(|error| match error {
        CliError::Failed(message) => {
            CliError::failed(format!("failed to create network {name}: {message}"))
        }
        other => other,
    })?;
    session.warn(&answer)
}

async fn must_be_there(session: &Session, name: &str) -> Result<(), CliError> {
    let target = Target::new("/networks")
        .segment(name)
        .with("scope", "swarm");
    let found: Option<Value> = session.client.find(&target).await?;
    match found {
        Some(_) => Ok(()),
        None => Err(CliError::failed(format!(
            "network {name:?} is declared as external, but could not be found: create it first (shoal network create \
             {name})"
        ))),
    }
}

/// The networks that belong to a stack.
pub(super) async fn in_stack(session: &Session, stack: &str) -> Result<Vec<Network>, CliError> {
    let target = Target::new("/networks").filtered(&of_stack(stack));
    session.client.get(&target).await
}
