//! Moves one service from the Swarm to Shoal, or back. Each step can be repeated.

use std::time::Duration;

use serde_json::Value;
use shoal_api_types::objects::{Container, Containers, Node, Service, Task, spec};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_options::values::WriteArgs;
use tokio::time::{Instant, sleep};

use super::{
    needs,
    parked::{constrained, is_returning, labelled, park, unpark},
    plan::{Plan, UNFINISHED},
    step::Step,
    swarm::{self, Places, Swarm, WAIT_MAX, may_run, runs},
    used_data,
};
use crate::{
    format::words::harmless,
    pinning,
    session::Session,
    wait,
    wait::{EarlierUpdates, Wait},
};

/// A constraint that no node meets. Users see it if the command is interrupted.
const NOT_YET: &str = "node.id==run-shoal-import-again";

/// Moves a service to Shoal. If it does not start there, the Swarm gets it back.
pub(super) async fn take_over(
    session: &mut Session,
    swarm: &Swarm,
    plan: &Plan,
    step: &Step,
) -> Result<(), CliError> {
    let name = &step.spec.name;
    session
        .out
        .note(&format!("Moving service {name} to Shoal"))?;
    let mut spec = step.for_shoal.clone();
    needs::set_file_ids(session, &mut spec).await?;
    pinning::pin(session, vec![(&mut spec, None)]).await?;
    match start_on_shoal(session, swarm, plan, step, &spec).await {
        Err(CliError::Failed(why)) => {
            give_back(session, swarm, step)
                .await
                .map_err(|error| CliError::failed(format!("{why}\n{error}")))?;
            Err(CliError::failed(format!(
                "{why}\nService {name} stays on the Swarm. Services that have moved before it stay on Shoal."
            )))
        }
        other => other,
    }
}

async fn start_on_shoal(
    session: &mut Session,
    swarm: &Swarm,
    plan: &Plan,
    step: &Step,
    spec: &Value,
) -> Result<(), CliError> {
    let mut marked = spec.clone();
    marked["Labels"][UNFINISHED] = step.id.as_str().into();
    if step.stops_first() {
        // Shoal checks the spec, and learns where the data is, while the Swarm still runs the service.
        if step.in_shoal.is_none() {
            put(session, &constrained(&marked, [NOT_YET.to_owned()])).await?;
        }
        for (slot, node) in step.places.iter().filter(|_| step.has_homes()) {
            let target = Target::new("/shoal/v1/volumes/adopt")
                .with("service", &step.spec.name)
                .with("slot", slot)
                .with("node", node);
            session
                .client
                .post(target.with("force", true), None)
                .await?;
        }
        stop_on_swarm(session, swarm, step).await?;
    }
    let id = put(session, &in_place(&marked, step, &step.places, &plan.nodes)).await?;
    let on_interrupt =
        "The import is not complete. Run the command again to go on, or with --back to undo it."
            .to_owned();
    let wait = Wait {
        services: vec![id],
        earlier: EarlierUpdates::of(&[]),
        settle: Duration::from_secs(2),
        limit: WAIT_MAX,
        quiet: false,
        rollback_ordered: false,
        on_interrupt,
    };
    wait::run(session, &wait).await?;
    stop_on_swarm(session, swarm, step).await?;
    put(session, spec).await?;
    // A rollback must not return to a spec of the import.
    put(session, spec).await.map(drop)
}

/// A spec whose tasks can start only on these machines, if that matters.
fn in_place(spec: &Value, step: &Step, places: &Places, nodes: &[Node]) -> Value {
    let names = nodes.iter().map(|node| node.description.hostname.as_str());
    let others = names.filter(|name| {
        step.stays_in_place() && !places.is_empty() && !places.values().any(|place| place == name)
    });
    constrained(spec, others.map(|name| format!("node.hostname!={name}")))
}

/// Creates or updates a service of Shoal. Returns its id.
async fn put(session: &Session, spec: &Value) -> Result<String, CliError> {
    let mut attempts = 0;
    loop {
        let Some(known) = find(session, spec::name(spec)).await? else {
            return session
                .client
                .post("/services/create", Some(spec))
                .await?
                .id();
        };
        match session
            .client
            .post(
                Target::update("/services", &known, WriteArgs::default()),
                Some(spec),
            )
            .await
        {
            Err(error) if attempts < 5 && error.to_string().contains("out of sequence") => {
                attempts += 1
            }
            other => return other.map(|_| known.id.clone()),
        }
    }
}

async fn find(session: &Session, name: &str) -> Result<Option<Service>, CliError> {
    let found: Option<Service> = session
        .client
        .find(Target::new("/services").segment(name))
        .await?;
    Ok(found.filter(|found| found.spec.name == name))
}

async fn stop_on_swarm(session: &Session, swarm: &Swarm, step: &Step) -> Result<(), CliError> {
    swarm
        .update(&step.id, &park(&step.original, &step.places))
        .await?;
    // The Swarm never hears that the tasks of a dead machine have ended. The plan has checked that no such machine has data.
    let is_up = |task: &Task| {
        swarm
            .nodes
            .iter()
            .any(|node| node.id == task.node_id && node.status.state == "ready")
    };
    let have_stopped = |tasks: &[Task]| !tasks.iter().any(|task| may_run(task) && is_up(task));
    swarm
        .wait(
            &step.id,
            &format!("stopped service {}", step.spec.name),
            have_stopped,
        )
        .await?;
    if !step.stops_first() {
        return Ok(());
    }
    // At a repeated update, the Swarm forgets the tasks that are still stopping. Only the engines know their containers.
    wait_for_containers(session, step, "the Swarm", |container| {
        is_of_swarm(step, container)
    })
    .await
}

/// Moves a service back to the Swarm.
pub(super) async fn give_back(
    session: &mut Session,
    swarm: &Swarm,
    step: &Step,
) -> Result<(), CliError> {
    let name = &step.spec.name;
    session
        .out
        .note(&format!("Giving service {name} back to the Swarm"))?;
    let now = swarm
        .get::<Service>(format!("/services/{}", step.id))
        .await?
        .spec;
    // Tasks that an interrupted command has started stay. The Swarm would start new ones before they have stopped.
    if step.stops_first() && !is_returning(now.json()) {
        // The places are noted before Shoal forgets them.
        if unpark(now.json()).is_some() {
            stop_on_swarm(session, swarm, step).await?;
        }
        stop_on_shoal(session, step).await?;
    }
    // The Swarm can't be told a machine for each slot. So slots with volumes start one by one, each with one more machine.
    let slots = step.spec.mode.slots();
    let first = if step.has_homes() && step.stops_first() {
        now.mode.slots().max(1).min(slots)
    } else {
        slots
    };
    for count in first..=slots {
        start_on_swarm(swarm, step, count).await?;
    }
    for (slot, node) in swarm::places(&swarm.tasks(&step.id).await?, &swarm.nodes) {
        if let Some(home) = step
            .places
            .get(&slot)
            .filter(|home| step.has_homes() && **home != node)
        {
            session.out.note(&harmless(&format!(
                "Warning: the Swarm has started {name}.{slot} on {node}, but its data is on {home}"
            )))?;
        }
    }
    for warning in used_data::outdated_copies(session, &step.spec, &step.places).await? {
        session.out.note(&harmless(&warning))?;
    }
    if !step.stops_first() {
        stop_on_shoal(session, step).await?;
    }
    swarm.update(&step.id, &step.original).await
}

/// Lets the Swarm run the first slots of a service, or all tasks of a global one.
async fn start_on_swarm(swarm: &Swarm, step: &Step, count: u64) -> Result<(), CliError> {
    let (mut spec, mut places, mut wanted) = (step.original.clone(), step.places.clone(), 1);
    if !step.spec.mode.is_global() {
        places.retain(|slot, _| slot.parse().is_ok_and(|slot: u64| slot <= count));
        (spec["Mode"]["Replicated"]["Replicas"], wanted) = (count.into(), count);
    }
    let spec = labelled(
        &in_place(&spec, step, &places, &swarm.nodes),
        &step.original,
        &step.places,
        true,
    );
    swarm.update(&step.id, &spec).await?;
    let all_run = |tasks: &[Task]| {
        tasks.iter().filter(|task| runs(task)).count() as u64 >= wanted
            && tasks.iter().all(|task| runs(task) || !may_run(task))
    };
    swarm
        .wait(
            &step.id,
            &format!("started service {}", step.spec.name),
            all_run,
        )
        .await
        .map(drop)
}

/// Removes a service of Shoal if it exists, and waits until its containers have stopped.
async fn stop_on_shoal(session: &Session, step: &Step) -> Result<(), CliError> {
    let name = &step.spec.name;
    if let Some(service) = find(session, name).await? {
        session
            .client
            .delete(format!("/services/{}", service.id))
            .await?;
    }
    // The tasks of a removed service are no longer listed. An interrupted command may have removed it.
    wait_for_containers(session, step, "Shoal", |container| {
        !is_of_swarm(step, container)
    })
    .await
}

fn is_of_swarm(step: &Step, container: &Container) -> bool {
    container.labels.get("com.docker.swarm.service.id") == Some(&step.id)
}

/// Waits until no engine runs a container of the service that `owner` must stop.
async fn wait_for_containers(
    session: &Session,
    step: &Step,
    owner: &str,
    must_stop: impl Fn(&Container) -> bool,
) -> Result<(), CliError> {
    let name = &step.spec.name;
    let filters = Filters::default().and("label", &format!("com.docker.swarm.service.name={name}"));
    let (target, end) = (
        Target::new("/shoal/v1/containers").filtered(&filters),
        Instant::now() + WAIT_MAX,
    );
    let is_about_a_place = |warning: &String| {
        step.stops_first()
            && warning
                .split(' ')
                .any(|word| step.places.values().any(|place| place == word))
    };
    let _step = session
        .out
        .step(&format!("Waiting until {owner} has stopped {name}"));
    while Instant::now() < end {
        let listed: Containers = session.client.get(&target).await?;
        if !listed.containers.iter().any(&must_stop)
            && !listed.warnings.iter().any(is_about_a_place)
        {
            return Ok(());
        }
        sleep(Duration::from_millis(100)).await;
    }
    Err(CliError::failed(format!(
        "{owner} has not stopped service {name} within ten minutes"
    )))
}
