//! Checks that the Swarm can have a service's volumes back: they have the newest data, and no other service writes to them.

use shoal_api_types::objects::Volume;
use shoal_client::error::CliError;
use shoal_scheduler::{spec::ServiceSpec, volume::name_on_engine};

use super::swarm::Places;
use crate::session::Session;

/// Why the Swarm must not start a service at these places. `of_swarm`: the names of all services of the Swarm.
pub(super) async fn obstacle(
    session: &Session,
    spec: &ServiceSpec,
    places: &Places,
    of_swarm: &[&str],
) -> Result<Option<String>, CliError> {
    let known: Vec<Volume> = session.client.get("/shoal/v1/volumes").await?;
    Ok(volumes(spec, places).into_iter().find_map(|(name, node)| {
        let named = || known.iter().filter(|volume| volume.name == name);
        let there = named().find(|volume| volume.node == *node)?;
        let user = there.service.as_str();
        if there.is_copy {
            let newest = named().find(|volume| !volume.is_copy).map_or("another machine", |volume| volume.node.as_str());
            return Some(format!("volume {name} on {node} is outdated, because its data has moved to {newest}. Create the service on the Swarm by hand, with a constraint for that machine"));
        }
        // Services that have shared a volume on the Swarm share it on Shoal, too.
        let is_other = !there.is_left && user != spec.name && !of_swarm.contains(&user);
        is_other.then(|| format!("service {user} of Shoal uses its volume {name}: remove that service first"))
    }))
}

/// Warnings about outdated copies of a service's volumes. The Swarm does not know which machine has the data.
pub(super) async fn outdated_copies(
    session: &Session,
    spec: &ServiceSpec,
    places: &Places,
) -> Result<Vec<String>, CliError> {
    let (known, volumes): (Vec<Volume>, _) = (
        session.client.get("/shoal/v1/volumes").await?,
        volumes(spec, places),
    );
    let copies = known
        .iter()
        .filter(|one| one.is_copy && volumes.iter().any(|(name, _)| one.name == *name));
    let warnings = copies.map(|copy| {
        let (name, node) = (copy.name.as_str(), copy.node.as_str());
        format!("Warning: {node} has an outdated copy of volume {name}, and the Swarm's next task may use it. On {node}, type: shoal volume rm {name}")
    });
    Ok(warnings.collect())
}

/// The names of a service's volumes, each with its machine.
fn volumes<'a>(spec: &ServiceSpec, places: &'a Places) -> Vec<(String, &'a String)> {
    let mounts = spec
        .container()
        .mounts
        .iter()
        .filter(|mount| mount.is_local_volume());
    let volumes = mounts.flat_map(|mount| {
        places
            .iter()
            .map(|(slot, node)| (name_on_engine(&mount.source, &spec.name, slot, node), node))
    });
    volumes.collect()
}
