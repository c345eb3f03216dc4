//! Which services move, how, and which can't.

use std::collections::BTreeSet;

use shoal_api_types::objects::{Node, Service, Task, spec};
use shoal_client::error::CliError;
use shoal_scheduler::spec::Availability;
use shoal_scheduler::spec::{FileReference, PREDEFINED_NETWORKS, ServiceSpec};

use super::{
    parked, secrets,
    step::Step,
    swarm::{self, Swarm},
    translating::translate,
    used_data,
};
use crate::{format::words::harmless, session::Session};

/// The label of a service of Shoal that is being taken over. Its value is the id of the Swarm's service.
pub(super) const UNFINISHED: &str = "importing-from-swarm";

pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// The nodes of Shoal.
    pub(super) nodes: Vec<Node>,
    is_back: bool,
}

impl Plan {
    /// `names`: those of services or stacks. Empty: all services.
    pub(super) async fn of(
        session: &Session,
        swarm: &Swarm,
        names: &[String],
        is_back: bool,
    ) -> Result<Self, CliError> {
        let nodes: Vec<Node> = session.client.get("/nodes").await?;
        let own: Vec<Service> = session.client.get("/services").await?;
        let all: Vec<Service> = swarm.get("/services").await?;
        let is_named = |service: &Service, name: &String| {
            service.spec.name == *name || service.spec.stack() == Some(name)
        };
        if let Some(name) = names
            .iter()
            .find(|name| !all.iter().any(|service| is_named(service, name)))
        {
            return Err(CliError::failed(format!(
                "the Swarm has no service or stack {name}"
            )));
        }
        let mut plan = Self {
            steps: Vec::new(),
            nodes,
            is_back,
        };
        for service in all
            .iter()
            .filter(|service| service.spec.name != secrets::READER)
        {
            if names.is_empty() || names.iter().any(|name| is_named(service, name)) {
                let in_shoal = own.iter().find(|one| one.spec.name == service.spec.name);
                let mut step = plan
                    .step(session, swarm, service, in_shoal.cloned())
                    .await?;
                if is_back && step.will_move() {
                    let of_swarm: Vec<&str> =
                        all.iter().map(|one| one.spec.name.as_str()).collect();
                    step.obstacle =
                        used_data::obstacle(session, &step.spec, &step.places, &of_swarm).await?;
                }
                plan.steps.push(step);
            }
        }
        // The services of a stack move together, those with data first.
        plan.steps.sort_by_key(|step| {
            (
                step.spec.stack().map(str::to_owned),
                !step.has_homes(),
                step.spec.name.clone(),
            )
        });
        Ok(plan)
    }

    async fn step(
        &self,
        session: &Session,
        swarm: &Swarm,
        service: &Service,
        in_shoal: Option<Service>,
    ) -> Result<Step, CliError> {
        let (id, stopped) = (service.id.clone(), parked::unpark(service.spec.json()));
        let (is_parked, tasks) = (stopped.is_some(), swarm.tasks(&id).await?);
        let (mut original, mut places) = match stopped {
            Some(stopped) => stopped,
            None => (
                parked::unlabelled(service.spec.json()),
                swarm::places(&tasks, &swarm.nodes),
            ),
        };
        // Ports that the Swarm has chosen stay the same.
        if !is_parked && !service.endpoint.ports.is_empty() {
            original["EndpointSpec"]["Ports"] = serde_json::json!(service.endpoint.ports);
        }
        if let Some(own) = in_shoal.as_ref().filter(|_| self.is_back && is_parked) {
            let tasks: Vec<Task> = session.client.get(swarm::tasks_of(&own.id)).await?;
            places.extend(swarm::places(&tasks, &self.nodes));
        }
        let (for_shoal, unfit) = translate(swarm, &original).await?;
        let spec = serde_json::from_value::<ServiceSpec>(for_shoal.clone());
        let (spec, wrong) = match spec {
            Ok(spec) => (
                spec.clone(),
                spec.validate().err().map(|error| error.to_string()),
            ),
            Err(error) => (
                ServiceSpec {
                    name: spec::name(&original).to_owned(),
                    ..Default::default()
                },
                Some(error.to_string()),
            ),
        };
        places.retain(|slot, _| {
            slot.parse::<u64>()
                .ok()
                .is_none_or(|slot| slot <= spec.mode.slots())
        });
        let is_unfinished = in_shoal
            .as_ref()
            .is_some_and(|own| own.spec.labels.get(UNFINISHED) == Some(&id));
        let remark = match (self.is_back, is_parked, &in_shoal) {
            (false, ..) if parked::is_returning(service.spec.json()) => {
                Some("is on its way back to the Swarm: finish that with --back")
            }
            _ if is_unfinished => None,
            (true, false, _) => Some("is on the Swarm"),
            (false, true, Some(_)) => Some("is on Shoal"),
            (false, true, None) => Some(
                "is stopped on the Swarm, and Shoal no longer has it. To start it on the Swarm, use --back",
            ),
            (false, false, _) if spec.mode.is_job() => {
                Some("is a job, and would run again: create it on Shoal when you need it")
            }
            (false, false, None)
                if spec.mode.slots() > 0
                    && !tasks.is_empty()
                    && !tasks.iter().any(|task| task.status.state == "running") =>
            {
                Some(
                    "has no running task on the Swarm: try again when one runs, or create it on Shoal",
                )
            }
            _ => None,
        };
        let is_taken = !self.is_back && !is_unfinished && in_shoal.is_some();
        let mut step = Step {
            id,
            original,
            for_shoal,
            spec,
            places,
            in_shoal,
            remark,
            obstacle: None,
        };
        let taken = is_taken
            .then(|| "both the Swarm and Shoal have a service of this name: remove one".to_owned());
        step.obstacle = taken
            .or(unfit)
            .or(wrong)
            .or_else(|| self.missing_machine(swarm, &step))
            .filter(|_| remark.is_none());
        Ok(step)
    }

    fn missing_machine(&self, swarm: &Swarm, step: &Step) -> Option<String> {
        let mut clusters = [(&swarm.nodes, "the Swarm"), (&self.nodes, "Shoal")];
        if self.is_back {
            clusters.reverse();
        }
        let [(old_nodes, old_cluster), (nodes, cluster)] = clusters;
        let has_lost = |name: &&String| {
            let mut named = old_nodes
                .iter()
                .filter(|node| node.description.hostname == **name)
                .peekable();
            named.peek().is_some() && named.all(|node| node.status.state != "ready")
        };
        // The old task may still write there.
        if let Some(name) = step
            .places
            .values()
            .filter(|_| step.stops_first())
            .find(has_lost)
        {
            return Some(format!(
                "{old_cluster} can't stop its task, because it does not reach {name}"
            ));
        }
        let is_there = |name: &String| {
            let mut named = nodes
                .iter()
                .filter(|node| node.description.hostname == *name);
            named.any(|node| {
                node.status.state == "ready" && node.spec.availability == Availability::Active
            })
        };
        if let Some(name) = step
            .places
            .values()
            .find(|name| step.stays_in_place() && !is_there(name))
        {
            return Some(format!(
                "its data or ports are on {name}, and {cluster} has no active node of this name"
            ));
        }
        let has_no_places = step.has_homes() && step.places.is_empty();
        has_no_places.then(|| {
            "it has no task, so Shoal can't find its volumes: start it on the Swarm first"
                .to_owned()
        })
    }

    pub(super) fn show(&self, session: &mut Session) -> Result<(), CliError> {
        let way = if self.is_back {
            ("Shoal", "the Swarm")
        } else {
            ("the Swarm", "Shoal")
        };
        for step in &self.steps {
            let words = match (&step.obstacle, step.remark) {
                (Some(obstacle), _) => format!("can't move: {obstacle}"),
                (None, Some(remark)) => remark.to_owned(),
                (None, None) => step.words(way),
            };
            session
                .out
                .line(&harmless(&format!("{}: {words}", step.spec.name)))?;
        }
        let due: Vec<&Step> = self.steps.iter().filter(|step| step.will_move()).collect();
        let needed = copied(&due).filter(|_| !self.is_back);
        needed
            .iter()
            .try_for_each(|words| session.out.line(words))?;
        if due
            .iter()
            .any(|step| !step.spec.task_template.networks.is_empty())
        {
            session.out.note(
                "Services on one network can't reach each other until all of them have moved.",
            )?;
        }
        match self.is_back && !due.is_empty() {
            true => session
                .out
                .note("Settings that were changed on Shoal are lost. Volumes keep their data."),
            false => Ok(()),
        }
    }
}

/// The names of the networks, secrets and configs of these services.
pub(super) fn needed<'a>(steps: &[&'a Step]) -> [BTreeSet<&'a str>; 3] {
    let networks = steps
        .iter()
        .flat_map(|step| &step.spec.task_template.networks)
        .map(|network| network.target.as_str());
    let containers = || steps.iter().map(|step| step.spec.container());
    [
        networks
            .filter(|name| !PREDEFINED_NETWORKS.contains(name))
            .collect(),
        containers()
            .flat_map(|container| &container.secrets)
            .map(FileReference::name)
            .collect(),
        containers()
            .flat_map(|container| &container.configs)
            .map(FileReference::name)
            .collect(),
    ]
}

/// What is copied, for people. `None`: no service moves.
fn copied(steps: &[&Step]) -> Option<String> {
    let kinds = ["network", "secret", "config"]
        .into_iter()
        .zip(needed(steps));
    let all: String = kinds
        .flat_map(|(kind, names)| {
            names
                .into_iter()
                .map(move |name| format!("{kind} {name}, "))
        })
        .collect();
    (!steps.is_empty()).then(|| format!("Shoal also gets: {all}the labels of the nodes"))
}
