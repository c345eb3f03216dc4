//! `/info`: this node and its cluster, for `docker info` and `docker node ls`.

use axum::{extract::State, response::Response};
use bollard::models::{
    ClusterInfo, LocalNodeState, ObjectVersion, PeerNode, SwarmInfo, SwarmSpec, SwarmSpecCaConfig,
    SwarmSpecDispatcher, SwarmSpecEncryptionConfig, SwarmSpecOrchestration, SwarmSpecRaft,
    SystemInfo,
};
use shoal_host::architecture::kernel_word;
use shoal_scheduler::{
    spec::UnusedSettings,
    task::TaskState,
    view::{ClusterView, NodeFacts, NodeView},
};

use crate::{
    backend::handle::{AgentHandle, NodeState},
    http::{body::json, date::rfc3339, error::ApiError},
};

/// The maximum number of managers in the list. Clients only display them.
const MANAGERS_SHOWN_MAX: usize = 50;

/// `GET /info`
pub(crate) async fn info(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let agent = &handle.agent;
    let unknown = NodeFacts::default();
    let this = view.nodes.get(&view.this_node);
    let facts = this.map_or(&unknown, |node| &node.facts);
    let (running, stopped) = local_tasks(&view);
    let own = SystemInfo {
        id: Some(view.this_node.to_string()),
        containers: Some(running + stopped),
        containers_running: Some(running),
        containers_paused: Some(0),
        containers_stopped: Some(stopped),
        images: Some(0),
        driver: Some(facts.runtimes.first().cloned().unwrap_or_default()),
        docker_root_dir: Some(agent.data_dir.display().to_string()),
        system_time: Some(jiff::Timestamp::now().to_string()),
        kernel_version: Some(agent.kernel_version.clone()),
        operating_system: Some(agent.operating_system.clone()),
        os_type: Some("linux".into()),
        architecture: Some(kernel_word(&facts.architecture).to_owned()),
        ncpu: Some(facts.nano_cpus / 1_000_000_000),
        mem_total: Some(facts.memory_bytes),
        name: Some(agent.hostname.clone()),
        labels: Some(Vec::new()),
        experimental_build: Some(false),
        server_version: Some(agent.version.clone()),
        swarm: Some(swarm(&view, this, *handle.state.borrow())),
        live_restore_enabled: Some(true),
        warnings: Some(warnings(&view)),
        ..SystemInfo::default()
    };
    match handle.engine.info().await {
        Some(engine) => json(&merged(own, engine)),
        None => json(&own),
    }
}

/// The warnings about the cluster and this node's disk, and the settings that have no effect.
fn warnings(view: &ClusterView) -> Vec<String> {
    let unused = view.spec.without_effect();
    let unused = (!unused.is_empty()).then(|| {
        format!(
            "these settings of the swarm have no effect in Shoal: {}",
            unused.join(", ")
        )
    });
    let this = view.nodes.get(&view.this_node);
    let disk = this.and_then(|node| Some(format!("{}: {}", node.hostname, node.disk_trouble()?)));
    let warnings = view.warnings.iter().cloned();
    warnings.chain(disk).chain(unused).collect()
}

const BESIDE_A_SWARM: &str = "the Docker engine of this machine is also in a Docker Swarm, which has its own services. If \
     you don't need that Swarm, leave it: docker -H unix:///var/run/docker.sock swarm leave --force";

/// The engine's own info, but with this node's name and cluster, and with the warnings of both.
fn merged(own: SystemInfo, engine: SystemInfo) -> SystemInfo {
    let swarm = engine.swarm.as_ref();
    let state = swarm.and_then(|swarm| swarm.local_node_state);
    let is_in_a_swarm = !matches!(
        state,
        None | Some(LocalNodeState::EMPTY | LocalNodeState::INACTIVE)
    );
    let beside = is_in_a_swarm.then(|| BESIDE_A_SWARM.to_owned());
    let warnings = engine.warnings.iter().flatten().chain(&beside);
    let warnings = own.warnings.iter().flatten().chain(warnings);
    SystemInfo {
        name: own.name,
        swarm: own.swarm,
        warnings: Some(warnings.cloned().collect()),
        ..engine
    }
}

/// Counts the tasks of this node: those that start or run, and those that have ended.
fn local_tasks(view: &ClusterView) -> (i64, i64) {
    let local = view
        .tasks
        .values()
        .filter(|task| task.node == view.this_node);
    local.fold((0, 0), |(running, stopped), task| match task.report.state {
        TaskState::Starting | TaskState::Running => (running + 1, stopped),
        state if state.is_terminal() => (running, stopped + 1),
        _ => (running, stopped),
    })
}

fn swarm(view: &ClusterView, this: Option<&NodeView>, state: NodeState) -> SwarmInfo {
    if state == NodeState::Inactive {
        return SwarmInfo {
            node_id: Some(String::new()),
            node_addr: Some(String::new()),
            local_node_state: Some(LocalNodeState::INACTIVE),
            control_available: Some(false),
            error: Some(String::new()),
            ..SwarmInfo::default()
        };
    }
    let local = match state {
        NodeState::Active => LocalNodeState::ACTIVE,
        _ => LocalNodeState::PENDING,
    };
    let address = this.and_then(|node| node.addresses.first());
    let is_manager = this.is_none_or(|node| !node.is_demoted);
    let managers = || view.nodes.values().filter(|node| !node.is_demoted);
    let count = |number| i64::try_from(number).unwrap_or(i64::MAX);
    SwarmInfo {
        node_id: Some(view.this_node.to_string()),
        node_addr: Some(
            address
                .map(|address| address.ip().to_string())
                .unwrap_or_default(),
        ),
        local_node_state: Some(local),
        control_available: Some(is_manager),
        error: Some(String::new()),
        remote_managers: Some(managers().take(MANAGERS_SHOWN_MAX).map(peer).collect()),
        // Docker's workers leave these fields out.
        nodes: is_manager.then(|| count(view.nodes.len())),
        managers: is_manager.then(|| count(managers().count())),
        cluster: is_manager.then(|| cluster(view)),
    }
}

/// The cluster in Docker's format.
pub(crate) fn cluster(view: &ClusterView) -> ClusterInfo {
    ClusterInfo {
        id: Some(view.cluster.to_string()),
        version: Some(ObjectVersion {
            index: Some(view.spec_version),
        }),
        created_at: Some(rfc3339(view.created_at)),
        updated_at: Some(rfc3339(view.created_at)),
        spec: Some(spec(view)),
        tls_info: None,
        root_rotation_in_progress: Some(false),
        data_path_port: Some(view.spec.data_path_port),
        default_addr_pool: Some(&view.spec.default_addr_pool)
            .filter(|pool| !pool.is_empty())
            .cloned(),
        subnet_size: Some(view.spec.subnet_size),
    }
}

fn peer(node: &NodeView) -> PeerNode {
    PeerNode {
        node_id: Some(node.id.to_string()),
        addr: Some(
            node.addresses
                .first()
                .map(ToString::to_string)
                .unwrap_or_default(),
        ),
    }
}

/// The cluster's settings. Shoal has no Raft, dispatcher or CA. Clients print settings of these parts anyway, so the
/// answer has what users have written, or zeros.
fn spec(view: &ClusterView) -> SwarmSpec {
    let spec = &view.spec;
    let number = |settings: &UnusedSettings, name: &str| settings.get(name).copied().unwrap_or(0);
    let count = |settings: &UnusedSettings, name: &str| {
        let number = u64::try_from(number(settings, name));
        Some(number.unwrap_or_default())
    };
    SwarmSpec {
        name: Some("default".into()),
        labels: Some(spec.labels.clone().into_iter().collect()),
        orchestration: Some(SwarmSpecOrchestration {
            task_history_retention_limit: i64::try_from(spec.task_history()).ok(),
        }),
        raft: Some(SwarmSpecRaft {
            snapshot_interval: count(&spec.raft, "SnapshotInterval"),
            keep_old_snapshots: count(&spec.raft, "KeepOldSnapshots"),
            log_entries_for_slow_followers: count(&spec.raft, "LogEntriesForSlowFollowers"),
            election_tick: Some(number(&spec.raft, "ElectionTick")),
            heartbeat_tick: Some(number(&spec.raft, "HeartbeatTick")),
        }),
        dispatcher: Some(SwarmSpecDispatcher {
            heartbeat_period: Some(number(&spec.dispatcher, "HeartbeatPeriod")),
        }),
        ca_config: Some(SwarmSpecCaConfig {
            node_cert_expiry: Some(number(&spec.ca_config, "NodeCertExpiry")),
            force_rotate: count(&spec.ca_config, "ForceRotate"),
            ..SwarmSpecCaConfig::default()
        }),
        encryption_config: Some(SwarmSpecEncryptionConfig {
            auto_lock_managers: Some(false),
        }),
        task_defaults: Some(Default::default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_info_of_the_engine_gets_the_name_and_cluster_and_warnings_of_this_node() {
        let own = SystemInfo {
            name: Some("pi".into()),
            warnings: Some(vec!["clocks are apart".into()]),
            swarm: Some(SwarmInfo {
                node_id: Some("n".into()),
                ..SwarmInfo::default()
            }),
            images: Some(0),
            ..SystemInfo::default()
        };
        let engine = SystemInfo {
            name: Some("other".into()),
            images: Some(7),
            warnings: Some(vec!["no swap limit".into()]),
            swarm: Some(SwarmInfo::default()),
            ..SystemInfo::default()
        };
        let shown = merged(own, engine);
        assert_eq!((shown.name.as_deref(), shown.images), (Some("pi"), Some(7)));
        assert_eq!(shown.swarm.unwrap().node_id.as_deref(), Some("n"));
        assert_eq!(
            shown.warnings.unwrap(),
            ["clocks are apart", "no swap limit"]
        );
    }
}
