//! Finds containers that are not tasks, but use the networks or volumes of services.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::Ipv4Addr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bollard::{
    Docker,
    models::{ContainerSummary, Volume},
    query_parameters::ListContainersOptionsBuilder,
};
use shoal_net::directory::LocalNetwork;
use shoal_scheduler::{
    spec::{Folder, ServiceSpec},
    task::{NetworkId, TaskId},
    volume::SERVICE_LABEL,
};
use tokio::time::Instant;

use super::{error::EngineError, labels};

/// How long a network is kept for a container that is about to be created.
const PROMISED_FOR: Duration = Duration::from_secs(60);
/// With these labels, Docker Compose and Docker Swarm mark the volumes and containers of a project or stack.
const PROJECT_LABELS: [&str; 2] = ["com.docker.compose.project", ServiceSpec::STACK_LABEL];

/// Networks that are kept for containers that are about to be created, each with the time until which it is kept.
#[derive(Default)]
pub(super) struct Promises(Mutex<BTreeMap<NetworkId, Instant>>);

impl Promises {
    fn held(&self) -> MutexGuard<'_, BTreeMap<NetworkId, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a network for a minute from now.
    pub(super) fn add(&self, network: NetworkId) {
        self.held().insert(network, Instant::now() + PROMISED_FOR);
    }

    pub(super) fn withdraw(&self, network: NetworkId) {
        self.held().remove(&network);
    }

    /// The networks that are still kept.
    pub(super) fn all(&self) -> BTreeSet<NetworkId> {
        let mut held = self.held();
        held.retain(|_, until| Instant::now() < *until);
        held.keys().copied().collect()
    }
}

/// Names of the containers on a network, except those of this agent's tasks. With `all`, stopped containers are
/// included. `None` if the engine does not answer.
pub(super) async fn other_containers(
    docker: &Docker,
    owner: &str,
    network: &str,
    all: bool,
) -> Option<Vec<String>> {
    let options = ListContainersOptionsBuilder::default()
        .all(all)
        .filters(&HashMap::from([("network", vec![network])]))
        .build();
    let found = docker.list_containers(Some(options)).await.ok()?;
    let is_task =
        |labels: &HashMap<String, String>| labels.get(labels::OWNER).is_some_and(|of| of == owner);
    let others = found
        .into_iter()
        .filter(|container| !container.labels.as_ref().is_some_and(is_task));
    Some(others.map(name_of).collect())
}

/// A name that always means this container. One of Compose's names passes from task to task, so the id stands for it.
pub(super) fn name_of(container: ContainerSummary) -> String {
    if container
        .labels
        .is_some_and(|all| all.contains_key(labels::TASK) && all.contains_key(labels::NUMBER))
    {
        return format!("{:.12}", container.id.unwrap_or_default());
    }
    let names = container.names.unwrap_or_default();
    let name = names
        .first()
        .map(|name| name.trim_start_matches('/').to_owned());
    name.or(container.id).unwrap_or_default()
}

/// Whether a container mounts a volume, and only for reading.
pub(super) fn only_reads(container: &ContainerSummary, volume: &str) -> bool {
    let mounts = container.mounts.iter().flatten();
    let mut mounts = mounts
        .filter(|mount| mount.name.as_deref() == Some(volume))
        .peekable();
    // An anchor is mounted read-only, but its data is written through other mounts.
    let is_anchor = |target: &String| target.starts_with(Folder::ANCHORS);
    mounts.peek().is_some()
        && mounts.all(|mount| {
            mount.rw == Some(false) && !mount.destination.as_ref().is_some_and(is_anchor)
        })
}

/// Finds a running container that writes to a volume, and belongs to the Compose project or Swarm stack that created the
/// volume. Returns its name.
pub(super) async fn writer_of_project(
    docker: &Docker,
    volume: &Volume,
) -> Result<Option<String>, EngineError> {
    // Shoal's own volumes have the label of their stack, too.
    let is_foreign = !volume.labels.contains_key(SERVICE_LABEL);
    let mut known = PROJECT_LABELS.into_iter();
    let project = known.find_map(|label| volume.labels.get_key_value(label));
    let Some((label, project)) = project.filter(|_| is_foreign) else {
        return Ok(None);
    };
    let options = ListContainersOptionsBuilder::default()
        .filters(&HashMap::from([("volume", vec![volume.name.clone()])]))
        .build();
    let users = docker.list_containers(Some(options)).await;
    let users = users.map_err(|error| EngineError::of(&error))?;
    let is_writer = |user: &ContainerSummary| {
        let is_of_project = user
            .labels
            .as_ref()
            .is_some_and(|all| all.get(label) == Some(project) && !all.contains_key(labels::OWNER));
        is_of_project && !only_reads(user, &volume.name)
    };
    Ok(users.into_iter().find(is_writer).map(name_of))
}

/// A container that belongs to no task.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FoundGuest {
    /// The first half of the container's id.
    pub(super) id: TaskId,
    pub(super) name: String,
    pub(super) addresses: BTreeMap<NetworkId, Ipv4Addr>,
    pub(super) addresses6: BTreeMap<NetworkId, std::net::Ipv6Addr>,
}

/// The running containers on these networks that belong to no task of any agent.
pub(super) async fn guests(
    docker: &Docker,
    networks: &BTreeMap<NetworkId, LocalNetwork>,
) -> Result<Vec<FoundGuest>, EngineError> {
    if networks.is_empty() {
        return Ok(Vec::new());
    }
    let names = networks.values().map(|network| network.name.clone());
    let names: Vec<String> = names.collect();
    let options = ListContainersOptionsBuilder::default()
        .filters(&HashMap::from([("network", names)]))
        .build();
    let found = docker.list_containers(Some(options)).await;
    let found = found.map_err(|error| EngineError::of(&error))?;
    let guests = found.into_iter();
    Ok(guests.filter_map(|one| guest(one, networks)).collect())
}

/// Reads a guest from the engine's list. Returns `None` if the container belongs to a task, or if it is on none of
/// these networks.
fn guest(
    container: ContainerSummary,
    networks: &BTreeMap<NetworkId, LocalNetwork>,
) -> Option<FoundGuest> {
    let is_task = |labels: &HashMap<String, String>| labels.contains_key(labels::OWNER);
    if container.labels.as_ref().is_some_and(is_task) {
        return None;
    }
    let id = container.id?;
    let there = container.network_settings?.networks?;
    let addresses = networks.values().filter_map(|network| {
        let address = there.get(&network.name)?.ip_address.as_ref()?;
        Some((network.id, address.parse().ok()?))
    });
    let addresses: BTreeMap<NetworkId, Ipv4Addr> = addresses.collect();
    let names = container.names.unwrap_or_default();
    let name = names.first().map(|name| name.trim_start_matches('/'));
    (!addresses.is_empty()).then_some(FoundGuest {
        id: TaskId(u128::from_str_radix(id.get(..32)?, 16).ok()?),
        name: name.unwrap_or_default().to_owned(),
        addresses,
        addresses6: networks
            .values()
            .filter_map(|network| {
                Some((
                    network.id,
                    there
                        .get(&network.name)?
                        .global_ipv6_address
                        .as_ref()?
                        .parse()
                        .ok()?,
                ))
            })
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_net::directory::Range;

    use super::*;

    #[test]
    fn a_container_without_the_labels_of_a_task_is_a_guest() {
        let network = LocalNetwork {
            id: NetworkId(1),
            name: "back.1".into(),
            engine_id: String::new(),
            bridge: "sh0".into(),
            range: Range::of("10.5.0.0/16".parse().unwrap()),
            is_shared: true,
            trouble: String::new(),
            range6: None,
            is_internal: false,
        };
        let networks = [(network.id, network)].into();
        let found = |label: &str, network: &str| {
            let text = json!({
                "Id": "0123456789abcdef0123456789abcdef".repeat(2),
                "Names": ["/shell"],
                "Labels": {label: "x"},
                "NetworkSettings": {"Networks": {network: {"IPAddress": "10.5.3.2"}}},
            });
            guest(serde_json::from_value(text).unwrap(), &networks)
        };
        let shell = FoundGuest {
            addresses6: BTreeMap::new(),
            id: TaskId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef),
            name: "shell".into(),
            addresses: [(NetworkId(1), Ipv4Addr::new(10, 5, 3, 2))].into(),
        };
        assert_eq!(found("a", "back.1"), Some(shell));
        assert_eq!(found("a", "bridge"), None);
        assert_eq!(found(labels::OWNER, "back.1"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_network_is_kept_for_a_minute_after_the_last_promise() {
        let promises = Promises::default();
        promises.add(NetworkId(1));
        tokio::time::advance(PROMISED_FOR / 2).await;
        promises.add(NetworkId(2));
        assert_eq!(promises.all(), [NetworkId(1), NetworkId(2)].into());
        tokio::time::advance(PROMISED_FOR / 2).await;
        assert_eq!(promises.all(), [NetworkId(2)].into());
        promises.add(NetworkId(2));
        tokio::time::advance(PROMISED_FOR / 2).await;
        assert_eq!(promises.all(), [NetworkId(2)].into());
    }
}
