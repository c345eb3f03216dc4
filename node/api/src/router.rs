//! Maps the paths of the API to their handlers.

use axum::{
    Extension, Router, middleware,
    routing::{delete, get, post},
};
use tokio_util::sync::CancellationToken;

use super::{
    files::{configs, secrets},
    logs, networks, people_routes, services, tasks, volumes,
};
use crate::{
    apps::{operations, projects, records, stopping, strays, updates},
    backend::handle::AgentHandle,
    cluster::{
        held_back, info, init_join, nodes, partitions, ping, readiness, rounds, shoal, swarm,
        system_version, voters,
    },
    containers::{
        anywhere, container_list, container_networks, engine_proxy, local_names, pruning,
    },
    http::{streams, streams::StreamPermits},
    page,
    services::{distribution, planned, service_orders},
    volumes::{cluster_volumes, keeping, snapshots, volume_list, volume_moves},
    watching::{
        events, failures, journal, metrics, notifications, overview, rebalance, sites, status,
    },
};

/// The handlers, for paths without a version.
pub(super) fn routes(
    handle: AgentHandle,
    stop: CancellationToken,
    permits: StreamPermits,
) -> Router {
    let endless = logs::routes(stop.clone())
        .merge(events::routes(stop.clone()))
        .merge(overview::routes(stop.clone()));
    let routes = docker_routes()
        .merge(endless.layer(middleware::from_fn_with_state(
            permits,
            streams::hold_permit,
        )))
        .nest("/shoal/v1", shoal_routes().merge(people_routes::all()))
        .fallback(pruning::pass)
        .method_not_allowed_fallback(pruning::pass)
        .layer(middleware::from_fn_with_state(
            handle.clone(),
            strays::guard,
        ))
        .layer(middleware::from_fn_with_state(
            handle.clone(),
            anywhere::route,
        ))
        .layer(middleware::from_fn_with_state(
            handle.clone(),
            stopping::route,
        ))
        .layer(Extension(engine_proxy::Stop(stop)))
        .with_state(handle.clone());
    Router::new()
        .fallback_service(routes)
        .layer(middleware::from_fn_with_state(
            handle,
            readiness::until_known,
        ))
}

fn docker_routes() -> Router<AgentHandle> {
    Router::new()
        .route("/_ping", get(ping::ping))
        .route("/info", get(info::info))
        .route("/version", get(system_version::version))
        .route("/nodes", get(nodes::list))
        .route("/nodes/{id}", get(nodes::inspect).delete(nodes::remove))
        .route("/nodes/{id}/update", post(nodes::update))
        .route("/services", get(services::list))
        .route("/services/create", post(service_orders::create))
        .route(
            "/services/{id}",
            get(services::inspect).delete(service_orders::remove),
        )
        .route("/services/{id}/update", post(service_orders::update))
        .route("/swarm", get(swarm::inspect))
        .route("/swarm/init", post(init_join::init))
        .route("/swarm/join", post(init_join::join))
        .route("/swarm/leave", post(swarm::leave))
        .route("/swarm/update", post(swarm::update))
        .route("/swarm/unlockkey", get(swarm::unlock_key))
        .route("/swarm/unlock", post(swarm::unlock))
        .route("/tasks", get(tasks::list))
        .route("/tasks/{id}", get(tasks::inspect))
        .route("/secrets", get(secrets::list))
        .route("/secrets/create", post(secrets::create))
        .route(
            "/secrets/{id}",
            get(secrets::inspect).delete(secrets::remove),
        )
        .route("/secrets/{id}/update", post(secrets::update))
        .route("/configs", get(configs::list))
        .route("/configs/create", post(configs::create))
        .route(
            "/configs/{id}",
            get(configs::inspect).delete(configs::remove),
        )
        .route("/configs/{id}/update", post(configs::update))
        .route("/containers/create", post(container_networks::create))
        .route("/containers/json", get(local_names::list))
        .route("/containers/{id}/json", get(local_names::inspect))
        .route("/volumes", get(cluster_volumes::list))
        .route("/volumes/create", post(cluster_volumes::create))
        .route(
            "/volumes/{id}",
            get(cluster_volumes::inspect).delete(volumes::remove),
        )
        .route("/distribution/{*rest}", get(distribution::inspect))
        .route("/networks", get(networks::list))
        .route("/networks/create", post(networks::create))
        .route(
            "/networks/{id}",
            get(networks::inspect).delete(networks::remove),
        )
        .route("/networks/{id}/connect", post(container_networks::connect))
        .route(
            "/networks/{id}/disconnect",
            post(container_networks::disconnect),
        )
}

fn shoal_routes() -> Router<AgentHandle> {
    Router::new()
        .route("/apps/{id}", get(records::inspect).post(operations::order))
        .route("/apps/{id}/operation", delete(operations::cancel))
        .route("/check", post(planned::check))
        .route("/cluster", get(shoal::cluster))
        .route("/containers", get(container_list::list))
        .route("/tokens", get(shoal::tokens).post(shoal::create_token))
        .route("/tokens/{id}", delete(shoal::remove_token))
        .route("/failures", get(failures::list))
        .route("/health/{id}", get(failures::health))
        .route("/journal", get(journal::page))
        .route("/keep", post(keeping::expand))
        .route("/protection", get(volume_list::protection))
        .route("/metrics", get(metrics::all))
        .route("/overview", get(overview::once))
        .nest("/page", page::routes())
        .route("/projects/{id}/open", post(projects::open))
        .route("/edits", post(projects::watch))
        .route("/notifications/test", post(notifications::test))
        .route("/status", get(status::get))
        .route("/status/compose", get(status::plain_apps::list))
        .route("/updates", post(updates::routes::check))
        .route("/updates/{id}", post(updates::routes::begin))
        .route("/packages/{id}", post(rounds::add_piece))
        .route("/round", post(rounds::begin).delete(rounds::cancel))
        .route("/rebalance", get(rebalance::get))
        .route("/plan/nodes/{id}", post(nodes::plan))
        .route("/timeline", get(overview::timeline))
        .route("/usage", get(overview::usage))
        .route("/held-back", get(held_back::list).post(held_back::settle))
        .route("/partitions", get(partitions::list))
        .route("/plan", post(planned::plan))
        .route("/addresses", get(sites::list_addresses))
        .route("/sites", get(sites::list))
        .route("/sites/{service}", get(shoal::sites))
        .route("/recovery", get(snapshots::recovery))
        .route("/snapshots/file", post(snapshots::file))
        .route("/snapshots/jobs", post(snapshots::run))
        .route("/snapshots/restored", post(snapshots::restored))
        .route("/snapshots/forget", post(snapshots::forget))
        .route("/traffic", get(shoal::traffic))
        .route("/why/{service}", get(shoal::why))
        .route("/why/{service}/{slot}", get(shoal::why_slot))
        .route("/volumes", get(volume_list::list))
        .route(
            "/volumes/move",
            get(volume_moves::inspect)
                .post(volume_moves::order)
                .delete(volume_moves::cancel),
        )
        .route("/volumes/move/plan", get(volume_moves::plan))
        .route("/volumes/release", post(volumes::release))
        .route("/volumes/adopt", post(volumes::adopt))
        .route("/zones", get(crate::cluster::zones::zones))
        .route("/voters", get(voters::list))
        .route("/voters/start", post(voters::start))
        .route("/voters/update", post(voters::update))
}
