//! Builds the view of the cluster for users and programs. This happens on request, if something has changed.

pub(super) mod addresses;
mod copies;
mod mirrors;
pub(super) mod other_zones;
pub(super) mod recovery;
pub(super) mod upkeep;
pub(super) mod warnings;
pub(super) mod whole;
pub(super) mod zones;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use shoal_membership::{NodeId, PublicKey};

use super::{
    Knowledge,
    knowledge::desired::{catalog::Node, files::File, service::Service},
    orders::volume::moving,
};
use crate::{
    observed::PortTrouble,
    payload::NetworkRecord,
    peer::knowledge::{Clock, Desired, Placing},
    spec::{FileKind, NodeSpec, PortConfig, Protocol},
    task::{FileId, NetworkId, ServiceId, Slot, TaskState},
    view::{
        Clients, FileView, HeldBack, JobView, NetworkView, NodeStatus, NodeView, PendingSlot,
        ServiceView, TaskKey, TaskView, harmless,
    },
};

pub(super) fn node_view(known: &Knowledge, id: &NodeId, node: &Node) -> NodeView {
    let key = known.desired.registry.trust().key_of(id);
    let is_demoted = known.desired.registry.trust().is_demoted(id);
    let role = match is_demoted {
        true => NodeSpec::WORKER,
        false => NodeSpec::MANAGER,
    };
    let facts = node.facts.harmless();
    let mut port_troubles = known.nodes.port_troubles_of(&known.clock, id);
    let data = known.nodes.data_of(&known.clock, id);
    if data.has_bad_disk && !port_troubles.iter().any(PortTrouble::is_of_disk) {
        port_troubles.push(PortTrouble {
            port: 0,
            protocol: Protocol::Tcp,
            words: data.sickness,
            site: String::new(),
            network: None,
        });
    }
    for trouble in &mut port_troubles {
        trouble.words = harmless(&trouble.words);
        trouble.site = harmless(&trouble.site);
    }
    let mut guests = known.nodes.guests_of(&known.clock, id);
    for guest in &mut guests {
        guest.name = harmless(&guest.name);
    }
    NodeView {
        id: *id,
        key: key.copied().unwrap_or(PublicKey::from_bytes([0; 32])),
        hostname: facts.hostname.clone(),
        spec: NodeSpec {
            role: role.into(),
            ..node.spec.clone()
        },
        is_demoted,
        placed: BTreeSet::new(),
        version: node.version,
        status: known.nodes.status_of(&known.clock, id),
        has_left: known.nodes.has_left(&known.clock, id),
        addresses: known.nodes.addresses_of(id).to_vec(),
        apart_from: BTreeSet::new(),
        facts,
        port_troubles,
        guests,
        draws_at: known.draws_at(id),
        created_at: known.clock.shown(node.admitted_at),
        updated_at: known.clock.shown(node.updated_at),
    }
}

pub(super) fn task_views(known: &Knowledge) -> BTreeMap<TaskKey, TaskView> {
    let me = known.me();
    let own = known.tasks.own.all().map(|task| TaskView {
        node: me,
        report: known.clock.shown_task(&Arc::new(task.report.clone()), None),
        node_is_alive: true,
        heard_at: Duration::ZERO,
        clients: Clients::OfService,
    });
    let others = known.tasks.reports.iter().flat_map(|(node, reports)| {
        let now = known.clock.now.monotonic;
        let node_is_alive = known
            .nodes
            .presence
            .speaks_for(node, reports.incarnation, now)
            || known.nodes.status_of(&known.clock, node) == NodeStatus::Away;
        reports.all().map(move |report| TaskView {
            node: *node,
            report: known
                .clock
                .shown_task(report, reports.running_since(report)),
            node_is_alive,
            heard_at: reports.heard_at.of(report.id),
            clients: Clients::OfService,
        })
    });
    let services = known.desired.catalog.services();
    let exists = |service: &ServiceId| services.contains_key(service);
    own.chain(others)
        .filter(|task| exists(&task.report.service))
        .map(|task| (task.key(), with_state_of_container(task)))
        .collect()
}

/// For users and their clients, a halted task is a stopped one.
fn with_state_of_container(mut task: TaskView) -> TaskView {
    if task.report.is_halted() {
        let report = Arc::make_mut(&mut task.report);
        (report.state, report.desired) = (TaskState::Shutdown, TaskState::Shutdown);
        "its container was stopped through Docker's API".clone_into(&mut report.message);
    }
    task
}

pub(super) fn held_back(desired: &Desired, clock: &Clock) -> Vec<HeldBack> {
    let aside = desired.registry.aside();
    let view = aside.map(|signed| HeldBack {
        hash: signed.hash,
        author: signed.write.author.node,
        kind: signed.write.key.kind.clone(),
        name: signed.write.key.name.clone(),
        is_removal: signed.write.payload.is_none(),
        written_at: clock.shown(signed.write.stamp.as_wall()),
    });
    view.collect()
}

pub(super) fn network_views(desired: &Desired, clock: &Clock) -> BTreeMap<NetworkId, NetworkView> {
    let networks = desired.catalog.networks().iter();
    let view = |record: &NetworkRecord| NetworkView {
        id: record.id,
        spec: record.spec.clone(),
        // `addresses.rs` fills these in.
        subnet: None,
        subnet6: None,
        share: None,
        created_at: clock.shown(Duration::from_millis(record.created_at)),
    };
    networks.map(|(id, one)| (*id, view(one))).collect()
}

pub(super) fn file_views(
    desired: &Desired,
    clock: &Clock,
    kind: FileKind,
) -> BTreeMap<FileId, FileView> {
    let files = desired.catalog.files().of(kind);
    let view = |file: &File| {
        let keys = desired.sealed_keys(file.record.id);
        FileView {
            id: file.record.id,
            spec: file.record.spec.clone(),
            version: file.version,
            contents: desired.contents_of(&file.record),
            digest: file.record.digest.clone(),
            own_key: keys.get(&desired.me()).cloned(),
            readers: keys.into_keys().collect(),
            created_at: clock.shown(Duration::from_millis(file.record.created_at)),
            updated_at: clock.shown(file.updated_at),
        }
    };
    files.map(|file| (file.record.id, view(file))).collect()
}

pub(super) fn pending_slots(known: &Knowledge) -> Vec<PendingSlot> {
    let services = known.desired.catalog.services();
    let (pending, quotas) = (known.placing.plan.pending.iter(), known.desired.quotas());
    let mut pending: Vec<_> = pending
        .filter(|slot| services.contains_key(&slot.service))
        .cloned()
        .chain(known.delayed_slots())
        .chain(quotas.pending(&known.desired))
        .collect();
    for slot in &mut pending {
        if let Some(reason) =
            moving::reason_for_pending(known, &(slot.service, slot.slot), &slot.reason)
        {
            slot.reason = reason;
        }
        // The reasons contain names and texts of other nodes.
        if slot.reason.contains(char::is_control) {
            slot.reason = harmless(&slot.reason);
        }
    }
    recovery::explain_pending(known, &mut pending);
    pending.sort_by_key(|slot| (slot.service, slot.slot));
    pending
}

pub(super) fn service_view(
    placing: &Placing,
    clock: &Clock,
    service: &Service,
    ports: Vec<PortConfig>,
) -> ServiceView {
    ServiceView {
        id: service.record.id,
        spec: service.spec.clone(),
        spec_json: service.spec_json.clone(),
        previous_spec_json: service.previous_json.clone(),
        version: service.version,
        ports,
        // `addresses.rs` fills these in.
        virtual_ips: BTreeMap::new(),
        template: service.template,
        previous_template: service.previous.as_ref().map(|previous| previous.template),
        update_id: service.update,
        job: job_view(service),
        update: service.status.clone(),
        created_at: clock.shown(Duration::from_millis(service.record.created_at)),
        recorded_at: Duration::from_millis(service.record.created_at),
        updated_at: clock.shown(service.updated_at),
        desired_tasks: desired_tasks(placing, service),
        conflicts: service.conflicts.clone(),
    }
}

fn job_view(service: &Service) -> Option<JobView> {
    service.job.as_ref().map(|job| JobView {
        iteration: service.record.job_iteration,
        completed: service.timetable.as_ref().map_or(job.completed(), |one| {
            one.slots_that_ran() * u64::from(one.has_succeeded())
        }),
        failed: job.failed,
    })
}

/// See [`ServiceView::desired_tasks`].
fn desired_tasks(placing: &Placing, service: &Service) -> u64 {
    let mode = &service.spec.mode;
    if !mode.is_global() {
        return mode.slots();
    }
    let owners = placing.plan.services.get(&service.record.id);
    let nodes = owners.into_iter().flat_map(|owners| &owners.everywhere);
    match &service.job {
        None => nodes.count() as u64,
        Some(job) => {
            let unfinished = nodes.filter(|node| job.next(Slot::Node(**node)).is_some());
            job.failed.saturating_add(unfinished.count() as u64)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{node_view, pending_slots, service_view};
    use crate::{
        observed::{Guest, PortTrouble},
        payload::{JobRecord, json},
        peer::{
            Knowledge,
            knowledge::desired::runs::job_key,
            samples::{at, knowledge, put, secret, web},
        },
        placement::{Owners, Plan},
        registry::{Key, kind},
        spec::Protocol,
        task::{NetworkId, ServiceId, Slot, TaskId},
        view::{NodeFacts, PendingSlot},
    };

    #[test]
    fn the_texts_of_a_node_can_not_control_a_terminal() {
        let (mut known, _) = knowledge(1, &[1], at(0, 0));
        let facts = NodeFacts {
            hostname: "shop\r\n\x1b[2Jm1".into(),
            engine_version: "28\n".into(),
            ..NodeFacts::default()
        };
        let me = known.me();
        let key = Key::system(kind::FACTS, me.to_string());
        put(&mut known, key, json(&facts));
        known.nodes.ports = vec![PortTrouble {
            port: 80,
            protocol: Protocol::Tcp,
            words: "taken\x1b[2J".into(),
            site: String::new(),
            network: None,
        }];
        known.nodes.guests = vec![Guest {
            id: TaskId(1),
            network: NetworkId(1),
            name: "shell\r".into(),
            address: None,
        }];
        let view = node_view(&known, &me, &known.desired.catalog.roster()[&me]);
        assert_eq!(view.hostname, "shop   [2Jm1");
        assert_eq!(view.facts.engine_version, "28 ");
        assert_eq!(view.port_troubles[0].words, "taken [2J");
        assert_eq!(view.guests[0].name, "shell ");
    }

    #[test]
    fn the_reason_of_a_node_that_refuses_a_slot_can_not_control_a_terminal() {
        let (mut known, _) = knowledge(1, &[1], at(0, 0));
        let pending = PendingSlot {
            service: web(&mut known, ""),
            slot: Slot::Number(1),
            reason: "refused by m1 (no\n\x1b[2J)".into(),
        };
        known.placing.plan = Arc::new(Plan {
            pending: vec![pending],
            ..Plan::default()
        });
        assert_eq!(pending_slots(&known)[0].reason, "refused by m1 (no  [2J)");
    }

    #[test]
    fn a_global_job_wants_the_runs_that_have_not_succeeded() {
        let (mut known, _) = knowledge(1, &[1], at(0, 0));
        let id = ServiceId(1);
        let spec = r#"{"Name":"each","TaskTemplate":{"ContainerSpec":{"Image":"a"}},"Mode":{"GlobalJob":{}}}"#;
        let record = format!(r#"{{"ID":"{id}","CreatedAt":0,"Spec":{spec}}}"#);
        put(
            &mut known,
            Key::of(kind::SERVICE, "each"),
            Some(record.into()),
        );
        let owners = Owners {
            everywhere: [1, 2, 3].map(|number| secret(number).node_id()).into(),
            ..Owners::default()
        };
        known.placing.plan = Arc::new(Plan {
            services: [(id, owners)].into(),
            ..Plan::default()
        });
        let counts = |known: &Knowledge| {
            let view = service_view(
                &known.placing,
                &known.clock,
                &known.desired.catalog.services()[&id],
                Vec::new(),
            );
            (view.job.map(|job| job.completed), view.desired_tasks)
        };
        assert_eq!(counts(&known), (Some(0), 3));
        let own_runs = job_key(id, known.desired.catalog.services()[&id].update, known.me());
        for (failed, expected) in [(1, (Some(0), 3)), (0, (Some(1), 2))] {
            let record = JobRecord {
                behind: [(1, 1)].into(),
                failed,
                failed_at: 0,
            };
            put(&mut known, own_runs.clone(), json(&record));
            assert_eq!(counts(&known), expected);
        }
    }
}
