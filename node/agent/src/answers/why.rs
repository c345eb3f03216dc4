//! `GET /shoal/v1/why`: explains why a slot is on its node.

mod verdict;

use std::time::Duration;

use serde_json::{Value, json};
use shoal_api_types::objects::{Candidate, NamedNode, Why};
use shoal_membership::NodeId;
use shoal_scheduler::{
    order::OrderError,
    placement::{self, Explanation, NodeExplanation, Plan},
    sites,
    task::{ServiceId, Slot, TaskState},
    view::{self, ClusterView, NodeStatus, TaskView},
};

use self::verdict::{Role, verdict};

/// For one slot, at most this many pairs of nodes that can't reach each other are named.
const PAIRS_MAX: usize = 4;
/// The maximum number of slots that are explained at once. Each takes as long as making a few plans.
pub(crate) const SLOTS_MAX: usize = 32;

/// What the peer knows about a service, beyond the view.
#[derive(Clone, Copy, Default)]
pub(crate) struct Known<'a> {
    /// Who has its lease, if this node knows more about that than the reports say.
    pub(crate) lease: Option<&'a str>,
    /// For each slot, if it has copies: what would follow the death of its node.
    pub(crate) prospects: &'a [Option<String>],
}

/// Explains these slots of a service. `asked`: the only slot, if the client asked for a single one. If there are
/// more slots than can be explained at once, the last explanation has the number of the others (`NotShown`).
///
/// # Errors
/// If the service lacks one of these slots.
pub(crate) fn answer(
    view: &ClusterView,
    input: &placement::Input,
    plan: &Plan,
    service: ServiceId,
    slots: &[Slot],
    asked: Option<Slot>,
    Known { lease, prospects }: Known<'_>,
) -> Result<Value, OrderError> {
    let explained = slots
        .iter()
        .take(SLOTS_MAX)
        .map(|slot| {
            placement::explain(input, plan, service, *slot)
                .as_ref()
                .map(|one| object(one, view, lease))
        })
        .collect::<Option<Vec<Why>>>();
    let mut all = explained.ok_or_else(|| {
        let known = view.services.get(&service);
        let name = known.map_or_else(|| service.to_string(), |known| known.spec.name.clone());
        let id = asked.map_or(name.clone(), |slot| format!("{name}.{slot}"));
        OrderError::NotFound { kind: "slot", id }
    })?;
    for (why, prospect) in all.iter_mut().zip(prospects) {
        if why.without_next.is_some() && prospect.is_some() {
            why.without_next.clone_from(prospect);
        }
    }
    if let Some(last) = all.last_mut()
        && slots.len() > SLOTS_MAX
    {
        last.not_shown = slots.len() - SLOTS_MAX;
    }
    Ok(match asked {
        Some(_) => json!(all[0]),
        None => json!(all),
    })
}

/// The tasks of this slot on living nodes.
fn tasks_of<'a>(one: &Explanation, view: &'a ClusterView) -> Vec<&'a TaskView> {
    let tasks = view.tasks.values().filter(|task| {
        let report = &task.report;
        let is_of_slot = report.service == one.service && report.slot.to_string() == one.slot;
        is_of_slot && task.node_is_alive
    });
    tasks.collect()
}

/// One slot as JSON.
fn object(one: &Explanation, view: &ClusterView, lease: Option<&str>) -> Why {
    let named = |id: &Option<String>| {
        let node = one
            .nodes
            .iter()
            .find(|node| Some(&node.node) == id.as_ref());
        id.as_ref().map(|id| NamedNode {
            id: id.clone(),
            hostname: node.map(|node| node.hostname.clone()),
        })
    };
    let lease = lease.map(str::to_owned);
    let lease = lease.or_else(|| lease_of(view, one.service));
    let tasks = tasks_of(one, view);
    let owner = one.nodes.iter().find(|node| node.is_owner);
    let node = |node: &NodeExplanation| {
        let id: Option<NodeId> = node.node.parse().ok();
        let known = id.and_then(|id| view.nodes.get(&id));
        let own = tasks
            .iter()
            .filter(|task| Some(task.node) == id)
            .map(|task| &*task.report);
        let role = Role {
            owner: owner.map(|owner| owner.hostname.as_str()),
            has_no_next: one.without_next.is_some(),
            is_next: one.next.as_ref() == Some(&node.node),
            runs_it: own.clone().any(|task| task.state == TaskState::Running),
            // The summary says why a task waits for its lease.
            task: own
                .max_by_key(|task| task.created_at)
                .filter(|_| lease.is_none()),
            draws_at: known.map_or(Duration::ZERO, |known| known.draws_at),
        };
        node_object(node, &role)
    };
    let nodes = one.nodes.iter().map(node).chain(down(one, view)).collect();
    Why {
        service: one.service_name.clone(),
        service_id: one.service.to_string(),
        slot: one.slot.clone(),
        owner: named(&one.owner),
        next: named(&one.next),
        without_next: one.without_next.clone(),
        priority: one.priority,
        rung: one.rung,
        summary: summary(one, view, lease.as_deref()),
        lease,
        nodes,
        ..Default::default()
    }
}

/// What nodes can't do for a service: the ports on which they can't listen, and the networks whose addresses they can't
/// have. Also what is wrong with the service's websites.
fn troubles(view: &ClusterView, service: ServiceId) -> Vec<String> {
    let Some(service) = view.services.get(&service) else {
        return Vec::new();
    };
    let nodes = view.nodes.values();
    let closed = nodes.flat_map(|node| {
        let troubles = view::port_troubles(node, service);
        let troubles = troubles.chain(view::range_troubles(view, node, service));
        troubles.map(|trouble| format!("node {}: {trouble}", node.hostname))
    });
    closed.chain(sites::troubles(view, service)).collect()
}

/// Who has the lease of a singleton, or why its task waits for the lease.
fn lease_of(view: &ClusterView, service: ServiceId) -> Option<String> {
    let spec = &view.services.get(&service)?.spec;
    let tasks = view.tasks.values().filter(|task| {
        let is_live = task.node_is_alive && !task.report.state.is_terminal();
        task.report.service == service && is_live && spec.is_singleton()
    });
    let name = |task: &TaskView| {
        let node = view.nodes.get(&task.node);
        node.map_or_else(|| task.node.to_string(), |node| node.hostname.clone())
    };
    // If one task has the lease, there is no need to say why another one waits.
    let task = tasks.min_by_key(|task| task.report.lease == 0)?;
    Some(match task.report.lease {
        0 => format!("{}: {}", name(task), task.report.message),
        number => format!("{} has lease {number}", name(task)),
    })
}

fn summary(one: &Explanation, view: &ClusterView, lease: Option<&str>) -> Vec<String> {
    // Unlike placement, the view knows of copies, moves and delays.
    let shown = view
        .pending
        .iter()
        .find(|slot| slot.service == one.service && slot.slot.to_string() == one.slot);
    let reason = shown.map(|slot| &slot.reason).or(one.pending.as_ref());
    let waits = reason
        .into_iter()
        .map(|reason| format!("pending: {reason}"));
    let copies = view
        .copies
        .iter()
        .filter(|copies| copies.service == one.service && copies.slot.to_string() == one.slot);
    let of_copies = copies
        .flat_map(|copies| &copies.troubles)
        .map(|trouble| format!("copies: {trouble}"));
    let bound = one.bound.iter().map(|reason| format!("bound: {reason}"));
    let lease = lease.map(|lease| format!("lease: {lease}"));
    let further = apart(one, view)
        .into_iter()
        .chain(troubles(view, one.service))
        .chain(lease);
    waits.chain(bound).chain(of_copies).chain(further).collect()
}

/// Pairs of nodes that can't reach each other, if one of the two owns the slot.
fn apart(one: &Explanation, view: &ClusterView) -> Vec<String> {
    let owner: Option<NodeId> = one.owner.as_ref().and_then(|owner| owner.parse().ok());
    let pairs = view.pairs_apart();
    let pairs = pairs.filter(|pair| owner.is_some_and(|owner| pair.nodes.contains(&owner)));
    pairs
        .take(PAIRS_MAX)
        .map(|pair| view.describe_pair(&pair))
        .collect()
}

/// The nodes that are down. Placement does not know them, so the explanation lacks them.
fn down(one: &Explanation, view: &ClusterView) -> Vec<Candidate> {
    let service = view.services.get(&one.service);
    let is_replicated = service.is_some_and(|service| !service.spec.mode.is_global());
    let is_listed = |id: &str| one.nodes.iter().any(|node| node.node == id);
    let nodes = view.nodes.values();
    let down = nodes.filter(|node| is_replicated && node.status == NodeStatus::Down);
    let down = down.map(|node| (node.id.to_string(), &node.hostname));
    down.filter(|(id, _)| !is_listed(id))
        .map(|(id, hostname)| Candidate {
            id,
            hostname: hostname.clone(),
            verdict: "down".to_owned(),
            ..Default::default()
        })
        .collect()
}

fn node_object(node: &NodeExplanation, role: &Role<'_>) -> Candidate {
    Candidate {
        id: node.node.clone(),
        hostname: node.hostname.clone(),
        rank: node.rank,
        score: Some(node.score),
        weight: Some(node.weight.clone()),
        load: Some(node.load),
        load_cap: Some(node.load_cap),
        verdict: verdict(node, role),
    }
}

#[cfg(test)]
mod tests {
    use std::{slice, sync::Arc};

    use shoal_samples as samples;
    use shoal_samples::{service, task, view};
    use shoal_scheduler::{
        observed::PortTrouble,
        placement::{Input, Node, RunningSlot},
        sites::SiteSecret,
        spec::{FileSpec, Protocol},
        task::{FileId, NetworkId},
        view::{FileView, NodeFacts},
    };

    use super::*;

    /// Found on a machine that was cut off: its singleton waited for the lease, and `why` said that it ran.
    #[test]
    fn a_node_whose_task_still_waits_does_not_claim_to_run_it() {
        let spec = r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"web"}}}"#;
        let web = service(1, spec);
        let mut view = view("n", slice::from_ref(&web));
        let (node, slot) = (NodeId::from_bytes([1; 16]), Slot::Number(1));
        let facts = NodeFacts {
            runtimes: vec!["docker".into()],
            ..NodeFacts::default()
        };
        let machine = Node {
            facts,
            ..Node::default()
        };
        let running = RunningSlot {
            service: web.id,
            slot,
            moves: 0,
        };
        let input = Input {
            nodes: [(node, Arc::new(machine))].into_iter().collect(),
            services: [(web.id, web.spec.clone())].into(),
            running: [(node, Arc::new(vec![running]))].into_iter().collect(),
            ..Input::default()
        };
        let plan = placement::plan(&input);
        for (state, words) in [
            (
                TaskState::Running,
                "runs it now; load 1, limit for new tasks 2",
            ),
            (TaskState::Preparing, "does not run it yet"),
            (TaskState::Rejected, "does not run it yet (no secret)"),
            (TaskState::Complete, "has completed it"),
            (TaskState::Failed, "its last task has failed"),
        ] {
            let mut task = task(1, 1, 1, 1);
            let report = Arc::make_mut(&mut task.report);
            (report.state, report.error) = (state, "no secret".to_owned());
            view.tasks = [(task.key(), task)].into();
            let answer = answer(
                &view,
                &input,
                &plan,
                web.id,
                &[slot],
                Some(slot),
                Known::default(),
            );
            let answer = answer.unwrap();
            let verdict = answer["Nodes"][0]["Verdict"].as_str().unwrap();
            assert!(verdict.starts_with(words), "{verdict}");
        }
        let of = |slots: &[Slot], asked| {
            answer(&view, &input, &plan, web.id, slots, asked, Known::default())
        };
        assert_eq!(of(&[], None), Ok(json!([])), "the service is scaled to 0");
        let missing = Slot::Number(9);
        let error = of(&[missing], Some(missing)).unwrap_err();
        assert_eq!(error.to_string(), "slot web.9 not found");
        let many = of(&[slot; SLOTS_MAX + 2], None).unwrap();
        assert_eq!(many[SLOTS_MAX - 1]["NotShown"], 2);
    }

    /// Seen by a user: the machine with a database was off, and `shoal why` did not mention the machine.
    #[test]
    fn machines_that_are_down_are_listed() {
        let web = service(1, r#"{"Name":"web"}"#);
        let mut view = view("n", slice::from_ref(&web));
        let mut machine = samples::node(2);
        machine.status = NodeStatus::Down;
        view.nodes.insert(machine.id, machine);
        let input = Input {
            services: [(web.id, web.spec.clone())].into(),
            ..Input::default()
        };
        let (slot, plan) = (Slot::Number(1), placement::plan(&input));
        let answer = answer(
            &view,
            &input,
            &plan,
            web.id,
            &[slot],
            Some(slot),
            Known::default(),
        )
        .unwrap();
        assert_eq!(answer["Nodes"][0]["Hostname"], "pi");
        assert_eq!(answer["Nodes"][0]["Verdict"], "down");
    }

    #[test]
    fn a_machine_that_can_not_have_the_range_of_a_network_is_named() {
        let spec = r#"{"Name":"db","TaskTemplate":{"Networks":[{"Target":"back"}]}}"#;
        let mut view = view("back", &[service(1, spec), service(2, r#"{"Name":"web"}"#)]);
        let mut machine = samples::node(2);
        machine.port_troubles = vec![PortTrouble {
            port: 0,
            protocol: Protocol::Tcp,
            words: "the range is not free".into(),
            site: String::new(),
            network: Some(NetworkId(1)),
        }];
        view.nodes.insert(machine.id, machine);
        let expected = ["node pi: the range is not free"];
        assert_eq!(troubles(&view, ServiceId(1)), expected);
        assert!(troubles(&view, ServiceId(2)).is_empty(), "another network");
    }

    #[test]
    fn a_site_that_can_never_have_a_certificate_is_not_tried_again() {
        let spec = r#"{"Name":"photos","Labels":{"shoal.host":"photos"}}"#;
        let mut view = view("back", &[service(1, spec)]);
        let mut machine = samples::node(2);
        machine.port_troubles = vec![PortTrouble {
            port: 443,
            protocol: Protocol::Tcp,
            words: "call the site photos.lan".into(),
            site: "photos".into(),
            network: None,
        }];
        view.nodes.insert(machine.id, machine);
        let expected = ["https://photos has no certificate: call the site photos.lan"];
        assert_eq!(troubles(&view, ServiceId(1)), expected);
    }

    #[test]
    fn a_site_without_a_new_certificate_says_whether_it_has_an_old_one() {
        let spec = r#"{"Name":"blog","Labels":{"shoal.host":"a.org"}}"#;
        let mut view = view("back", &[service(1, spec)]);
        let mut machine = samples::node(2);
        machine.port_troubles = vec![PortTrouble {
            port: 443,
            protocol: Protocol::Tcp,
            words: "port 80 is closed".into(),
            site: "a.org".into(),
            network: None,
        }];
        view.nodes.insert(machine.id, machine);
        let rest = "port 80 is closed. pi tries again later, or at once if you restart its agent";
        let expected = [format!("https://a.org has no certificate: {rest}")];
        assert_eq!(troubles(&view, ServiceId(1)), expected);
        let old = SiteSecret::Certificate {
            host: "a.org".into(),
            issuer: "own".into(),
            renew_at: Duration::ZERO,
        };
        let secret = FileView {
            id: FileId(1),
            spec: FileSpec {
                labels: old.labels(),
                ..FileSpec::default()
            },
            version: 1,
            contents: None,
            digest: String::new(),
            readers: Default::default(),
            own_key: None,
            created_at: Duration::ZERO,
            updated_at: Duration::ZERO,
        };
        view.secrets.insert(secret.id, secret);
        let expected = [format!("https://a.org can't get a new certificate: {rest}")];
        assert_eq!(troubles(&view, ServiceId(1)), expected);
    }
}
