//! Watches one engine: waits until it is available, finds the containers of earlier runs,
//! and passes on its events.

use std::{collections::HashMap, sync::Arc, time::Duration};

use bollard::{
    Docker,
    models::{ContainerSummary, ContainerSummaryStateEnum as ListedState, EventMessage},
    query_parameters::{
        EventsOptionsBuilder, InspectContainerOptions, ListContainersOptionsBuilder,
    },
};
use futures_util::{Stream, StreamExt};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};

use super::{
    EngineFacts, EngineNews,
    engine::NoEngine,
    error::short,
    halting,
    labels::{self, ContainerOwner},
    leftovers,
    observed::{Observed, address, gone, observe},
    other_containers::guests,
    used_ranges,
    watcher::{self, FoundContainer},
    watchers::Shared,
};
use crate::{Assignment, Change, FoundTask};

/// The pause between attempts to reach an engine that may be starting. After a boot, all apps wait for it.
const RETRY_MIN: Duration = Duration::from_millis(250);
/// The same, for an engine that is down.
const RETRY_MAX: Duration = Duration::from_secs(5);
/// Pause before unused networks are removed. Another task may need them soon.
const UNUSED_FOR: Duration = Duration::from_secs(10);
/// Pause before the containers that people run by hand are listed. People often start several at once.
const GUESTS_PAUSE: Duration = Duration::from_millis(200);
/// The events of this many seconds before the connection are requested as well, so that none is missed.
const OVERLAP_S: i64 = 3;

/// What the agent knows about a lost engine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Told {
    Nothing,
    Silent,
    Down,
}

impl Told {
    /// What the agent should know about an engine that can't be reached since this moment.
    fn due(shared: &Shared, since: Instant) -> Self {
        let silence = since.elapsed();
        if silence >= shared.timeouts.absence || shared.engine.is_given_up() {
            Self::Down
        } else if silence >= shared.timeouts.notice {
            Self::Silent
        } else {
            Self::Nothing
        }
    }

    /// The news for the agent, with the reason if an engine is expected here.
    fn news(self, shared: &Shared, reason: Option<&NoEngine>) -> Option<EngineNews> {
        let reason = reason.filter(|_| shared.should_have_engine());
        let trouble = reason.map_or(String::new(), |error| short(&error.to_string()));
        match self {
            Self::Down => Some(EngineNews::Down { trouble }),
            Self::Silent if !trouble.is_empty() => Some(EngineNews::Silent { trouble }),
            Self::Silent | Self::Nothing => None,
        }
    }
}

/// Connects to the engine, and again whenever it is lost, until the runtime is dropped.
pub(super) async fn run(shared: Arc<Shared>, news: mpsc::Sender<EngineNews>) {
    let mut down_since: Option<Instant> = None;
    let mut told = Told::Nothing;
    let mut last_error: Option<NoEngine> = None;
    loop {
        let greeted = tokio::select! {
            greeted = shared.engine.greet(shared.timeouts.greeting) => greeted,
            // Other nodes get this node's tasks now. So the engine must be reported as lost, even if it returns in a
            // moment. Otherwise this node would not take its share of the tasks back.
            no = shared.engine.given_up(), if told != Told::Down => Err(no),
        };
        match greeted {
            Ok((docker, facts)) => {
                (down_since, told) = (None, Told::Nothing);
                last_error = None;
                let socket = shared.engine.socket().display();
                let (version, architecture) = (&facts.version, &facts.architecture);
                tracing::info!(%socket, %version, %architecture, "connected to the container engine");
                for warning in &facts.warnings {
                    tracing::warn!("{warning}");
                }
                if facts.is_in_a_swarm {
                    tracing::warn!(
                        "this engine is also a node of a Docker Swarm; Shoal does not touch Swarm's tasks"
                    );
                }
                attend(&shared, docker, facts, &news).await;
                shared.engine.set(None);
                // The containers may have ended with the engine.
                shared.look();
                tracing::warn!(%socket, "lost the container engine; waiting for it");
            }
            Err(error) => {
                let is_new = last_error.as_ref() != Some(&error);
                if is_new {
                    // Many machines have no engine and need none.
                    match shared.should_have_engine() {
                        true => tracing::warn!("{error}"),
                        false => tracing::debug!("{error}"),
                    }
                    last_error = Some(error);
                }
            }
        }
        let since = *down_since.get_or_insert_with(Instant::now);
        let due = Told::due(&shared, since);
        if due > told {
            told = due;
            if let Some(change) = due.news(&shared, last_error.as_ref()) {
                // This fails only if the agent is stopping.
                let _ = news.send(change).await;
            }
        }
        let is_down = told == Told::Down;
        sleep(if is_down { RETRY_MAX } else { RETRY_MIN }).await;
    }
}

/// Removes networks that are no longer used. Runs until the runtime is dropped.
pub(super) async fn clear_networks(shared: Arc<Shared>) {
    loop {
        shared.unused.notified().await;
        sleep(UNUSED_FOR).await;
        let docker = shared.engine.up().await;
        let promised = &shared.networks.promised;
        for network in promised.all() {
            if shared
                .network_source
                .find(&network.to_string())
                .await
                .is_none()
            {
                promised.withdraw(network);
            }
        }
        // If a network is promised now, it may be unused in the next round.
        let has_promises = !promised.all().is_empty();
        let cleared = shared
            .networks
            .clear(&docker, &shared.owner, || shared.needed())
            .await;
        if let Err(trouble) = &cleared {
            let error = trouble.message();
            tracing::debug!(%error, "can't remove unused networks from the engine");
        }
        if has_promises || cleared.is_err() {
            shared.unused.notify_one();
        }
    }
}

/// Keeps the list of containers that people run by hand on the networks of services up to date. Runs until the runtime
/// is dropped.
pub(super) async fn follow_guests(shared: Arc<Shared>) {
    let mut late = super::late_guests::LateGuests::default();
    loop {
        shared.guests_changed.notified().await;
        sleep(GUESTS_PAUSE).await;
        let docker = shared.engine.up().await;
        let known = shared.networks.watch().borrow().clone();
        match guests(&docker, &known.networks).await {
            Ok(guests) => {
                shared.networks.set_guests(guests);
                let known = shared.networks.watch().borrow().clone();
                late.update(&docker, &known, &shared.networks.late_guests)
                    .await;
            }
            Err(trouble) => {
                let error = trouble.message();
                tracing::debug!(%error, "can't list the containers on shared networks");
            }
        }
        // The last container may have left a network.
        shared.unused.notify_one();
    }
}

/// Takes over the containers of earlier runs. Then passes on the engine's events until the connection is lost.
async fn attend(
    shared: &Arc<Shared>,
    docker: Docker,
    mut facts: EngineFacts,
    news: &mpsc::Sender<EngineNews>,
) {
    let began = jiff::Timestamp::now().as_second();
    // If the engine does not answer, the next request below fails, too.
    let used = used_ranges::find(&docker, &shared.owner).await;
    facts.used_ranges = used.unwrap_or_default();
    shared.facts.send_replace(facts.clone());
    super::log_limit::forget(shared);
    if let Err(trouble) = shared.networks.learn(&docker, &shared.owner).await {
        let error = trouble.message();
        tracing::warn!(%error, "can't list the engine's networks");
        return;
    }
    shared.unused.notify_one();
    let Some(found) = take_over_containers(shared, &docker).await else {
        return;
    };
    let adopted = found.iter().map(|(launch, _, change)| FoundTask {
        launch: launch.launch.clone(),
        change: change.clone(),
    });
    let up = EngineNews::Up {
        facts: facts.clone(),
        adopted: adopted.collect(),
    };
    // The agent may remove an adopted task at once, so the task's watcher must exist before `up` is sent. The watchers
    // report nothing until `engine.set` below.
    for (launch, found, change) in found {
        shared.watch(launch, Some(found), Some(change));
    }
    shared.ends.finish_check(|task| shared.knows(task));
    shared
        .holders
        .retain(|container| shared.has_container(container));
    if news.send(up).await.is_err() {
        return;
    }
    shared.engine.set(Some(docker.clone()));
    shared.strays_changed.notify_one();
    shared.look();
    shared.guests_changed.notify_one();
    // Don't wait for this: it may take as long as the old tasks need to stop.
    let clearing = leftovers::clear(shared.clone(), docker.clone());
    tokio::spawn(shared.end.clone().run_until_cancelled_owned(clearing));
    let since = (began - OVERLAP_S).to_string();
    let kinds = HashMap::from([("type", vec!["container", "network"])]);
    let options = EventsOptionsBuilder::default()
        .since(&since)
        .filters(&kinds)
        .build();
    let events = docker.events(Some(options));
    tokio::select! {
        () = listen(shared, &docker, events) => {}
        () = used_ranges::follow(facts, news, || shared.networks.look_at_routes()) => {}
    }
}

/// Passes on events until the connection is lost.
async fn listen(
    shared: &Arc<Shared>,
    docker: &Docker,
    mut events: impl Stream<Item = Result<EventMessage, bollard::errors::Error>> + Unpin,
) {
    loop {
        match timeout(shared.timeouts.silence, events.next()).await {
            Ok(Some(Ok(event))) => pass_on(shared, event),
            Ok(Some(Err(error))) => {
                tracing::debug!(%error, "the engine's event stream has failed");
                return;
            }
            Ok(None) => return,
            Err(_) => {
                let answer = timeout(shared.timeouts.ping, docker.ping()).await;
                if !matches!(answer, Ok(Ok(_))) {
                    tracing::warn!("the container engine no longer answers");
                    return;
                }
            }
        }
    }
}

fn pass_on(shared: &Shared, event: EventMessage) {
    let actor = event.actor.unwrap_or_default();
    let (id, labels) = (actor.id.unwrap_or_default(), actor.attributes);
    let Some(first) = labels.as_ref().and_then(labels::task) else {
        let container = labels.as_ref().and_then(|labels| labels.get("container"));
        match event.action.as_deref() {
            // The first two are events of a network. A container is listed only after it has started, which may take
            // a while after it was connected. A container that ends may still be listed when it is disconnected.
            Some("connect" | "disconnect" | "start" | "destroy")
                if !container.is_some_and(|container| shared.has_container(container)) =>
            {
                shared.guests_changed.notify_one();
            }
            _ => {}
        }
        return;
    };
    // Each health check causes three `exec_` events. They say nothing about the container.
    let action = event.action.unwrap_or_default();
    if action.starts_with("exec_") {
        return;
    }
    let holder = shared.holder_of(&id);
    if let Some(task) = holder {
        let signal = labels.as_ref().and_then(|all| all.get("signal"));
        shared.note_event(task, &action, signal.map(String::as_str));
    }
    let is_held = holder.and_then(|task| shared.change(task, |task| task.has_ended)) == Some(false);
    match action.as_str() {
        "start" if !is_held => shared.strays_changed.notify_one(),
        "destroy" => shared.end_troubles_of(&id),
        _ => {}
    }
    for task in shared.tasks().values().filter(|task| task.first == first) {
        task.watched.look.notify_one();
    }
}

/// Takes over the containers of earlier runs that have no watcher yet, and removes leftovers. `None` if the engine does
/// not list its containers.
async fn take_over_containers(
    shared: &Arc<Shared>,
    docker: &Docker,
) -> Option<Vec<(Assignment, FoundContainer, Change)>> {
    let label = format!("{}={}", labels::OWNER, shared.owner);
    let options = ListContainersOptionsBuilder::default()
        .all(true)
        .filters(&HashMap::from([("label", vec![label])]))
        .build();
    let mut containers = match docker.list_containers(Some(options)).await {
        Ok(containers) => containers,
        Err(error) => {
            tracing::warn!(%error, "can't list the engine's containers");
            return None;
        }
    };
    // Of a container and its clones, the recorded one belongs to the task, or else the oldest. The newest is listed first.
    containers.reverse();
    containers.sort_by_cached_key(|one| {
        (
            one.id
                .as_ref()
                .and_then(|id| shared.holders.read(id))
                .is_none(),
            one.created,
        )
    });
    let mut found: Vec<(Assignment, FoundContainer, Change)> = Vec::new();
    for container in containers {
        let first = container.labels.as_ref().and_then(labels::task);
        if found.iter().any(|(_, other, _)| Some(other.first) == first) {
            continue;
        }
        found.extend(take_over(shared, docker, container).await);
    }
    Some(found)
}

/// Takes over a container of an earlier run, or removes it if it is a leftover. `None` if it was not taken over.
async fn take_over(
    shared: &Arc<Shared>,
    docker: &Docker,
    container: ContainerSummary,
) -> Option<(Assignment, FoundContainer, Change)> {
    let id = container.id?;
    let labels = container.labels.unwrap_or_default();
    let launch = match labels::read(&labels, &shared.owner, shared.node) {
        ContainerOwner::NotOurs => return None,
        ContainerOwner::Leftover => {
            let names = container.names.unwrap_or_default().join(" ");
            tracing::warn!(container = %names, "removing an old container that this node can't take over");
            watcher::remove(docker, &id).await;
            return None;
        }
        ContainerOwner::Ours(launch) => *launch,
    };
    let first = launch.task;
    if shared.tasks().values().any(|task| task.first == first) {
        return None;
    }
    let launch = shared.holders.adopt(&id, first).unwrap_or(launch);
    let options = None::<InspectContainerOptions>;
    let inspected = docker.inspect_container(&id, options).await;
    let began_at = inspected.as_ref().ok().map(super::observed::started_at);
    let observed = match &inspected {
        Ok(inspected) => {
            let memory = launch.spec.task_template.resources.limits.memory_bytes;
            let addresses = shared.networks.shared_addresses(inspected);
            Some(observe(inspected, addresses, &[], memory, false))
        }
        // The container has just disappeared, or the engine is too slow. But the list says whether it was ever started.
        Err(_) => (container.state == Some(ListedState::CREATED)).then_some(Observed::Created),
    };
    let (was_started, change) = match observed {
        Some(Observed::Created | Observed::Ended(_)) if shared.is_still_halted(&launch) => {
            (true, halting::halted(&id))
        }
        // Its successor gets what the container needs, and is halted too.
        Some(Observed::Created | Observed::Ended(_)) if shared.ends.is_halted(launch.task) => {
            shared.ends.record_stop(launch.task);
            (true, gone(true))
        }
        // The task can't start without its secrets and configs, which are not in the labels. Don't report a failure:
        // the slot gets another task.
        Some(Observed::Created) if launch.check_files().is_err() => {
            let task = launch.task;
            tracing::info!(%task, "removing a container that an earlier run of the agent did not start: its secrets may be gone");
            watcher::remove(docker, &id).await;
            return None;
        }
        Some(Observed::Created) => (false, Change::Preparing),
        Some(Observed::Live(change)) => (true, change),
        Some(Observed::Unhealthy(live)) => (true, Change::Unhealthy(live)),
        Some(Observed::Ended(end)) => {
            // If no agent ran when the engine stopped, nobody has recorded that the container ended with it.
            let started_at = shared.engine.started_at();
            // An engine that was killed notes the end only at its next start.
            let is_older =
                started_at.is_some_and(|started_at| began_at.unwrap_or(end.at) < started_at);
            let is_older = is_older && !shared.facts.borrow().keeps_containers;
            let ended_with_engine = is_older && watcher::gets_successor(&launch);
            let change = shared.ends.record_end(launch.task, end, ended_with_engine);
            (true, shared.fences.explain(launch.task, change))
        }
        // The watcher will inspect it again.
        None => (true, watcher::unknown()),
    };
    let kept = inspected
        .as_ref()
        .ok()
        .filter(|_| launch.spec.keeps_containers());
    let networks = kept
        .map(|found| shared.networks.attached_to(found))
        .unwrap_or_default();
    // Clients may come before the watcher has inspected the container again.
    let running = inspected
        .ok()
        .filter(|_| matches!(change, Change::Running(_)));
    if let Some(running) = &running {
        shared.networks.set_addresses(launch.task, Some(running));
    }
    let found = FoundContainer {
        container: id,
        first,
        networks,
        was_started,
        address: running.as_ref().and_then(address),
    };
    Some((launch, found, change))
}
