//! Which tasks get clients when slots move, and when nodes report tasks that no plan gave them.

use std::{sync::Arc, time::Duration};

use super::*;
use crate::{
    peer::{
        Ticket,
        knowledge::tasks::reports::Reports,
        planning::{placing, sealing::Sealing},
        samples::{at, knowledge, meet, secret},
    },
    placement::{Owners, Plan, RunningSlot, Version},
    task::TaskId,
};

const SERVICE: ServiceId = ServiceId(1);
const SLOT: Slot = Slot::Number(1);

/// A node that sees two others and their reports.
struct Observer {
    known: Knowledge,
}

fn node(number: u8) -> NodeId {
    secret(number).node_id()
}

fn report(id: u128, slot: Slot) -> Arc<TaskReport> {
    Arc::new(TaskReport::running(TaskId(id), SERVICE, slot))
}

impl Observer {
    fn start() -> Self {
        let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
        meet(&mut known, 2);
        meet(&mut known, 3);
        Self { known }
    }

    /// An observer that has been running for a long time.
    fn synced() -> Self {
        let mut observer = Self::start();
        observer.known.life.has_synced = true;
        observer.clients_of(2);
        observer
    }

    fn pass(&mut self, seconds: u64) {
        self.known.clock.now.monotonic += Duration::from_secs(seconds);
    }

    /// Replaces the reports of a node by one task in each of these slots.
    fn reports(&mut self, number: u8, slots: &[Slot]) {
        let tasks = (0..).zip(slots);
        let tasks = tasks.map(|(id, slot)| report(u128::from(number) * 100 + id, *slot));
        let tasks: Vec<_> = tasks.collect();
        let now = self.known.clock.now.monotonic;
        let reports = Reports {
            incarnation: 1,
            seen_running_at: tasks.iter().map(|task| (task.id, now)).collect(),
            tasks: tasks.into(),
            ..Reports::default()
        };
        self.known.tasks.set_reports(node(number), reports);
    }

    /// Makes a new plan that gives the first slots to these nodes. `kept`: the nodes are paused and keep their slots.
    fn plan(&mut self, owners: &[u8], kept: bool) {
        let owners: Vec<_> = owners.iter().map(|number| Some(node(*number))).collect();
        let kept = owners.iter().flatten().filter(|_| kept);
        let slot = RunningSlot {
            service: SERVICE,
            slot: SLOT,
            moves: 0,
        };
        let kept = kept.map(|owner| (*owner, Arc::new(vec![slot])));
        self.known.placing.input.running = kept.collect();
        // Later versions only count confirmed reports.
        self.known.placing.input.version = Version::lowest([1]).unwrap();
        let owners = Owners {
            replicas: owners,
            ..Owners::default()
        };
        let plan = Plan {
            services: [(SERVICE, owners)].into(),
            ..Plan::default()
        };
        let (known, ticket) = (&mut self.known, Ticket(1));
        known.placing.in_flight = Some(ticket);
        placing::planned(known, &mut Sealing::default(), ticket, Arc::new(plan));
    }

    /// The clients of each task of a node.
    fn clients_of(&mut self, number: u8) -> Vec<Clients> {
        let reports = self.known.tasks.reports.clone();
        let views = reports.iter().flat_map(|(node, reports)| {
            reports.tasks.iter().map(|report| TaskView {
                node: *node,
                report: report.clone(),
                node_is_alive: true,
                heard_at: Duration::ZERO,
                clients: Clients::OfService,
            })
        });
        let mut views: Vec<_> = views.collect();
        choose_clients(&mut self.known, views.iter_mut());
        let views = views.iter().filter(|task| task.node == node(number));
        views.map(|task| task.clients).collect()
    }
}

#[test]
fn a_task_outside_the_plan_gets_no_clients() {
    let mut observer = Observer::synced();
    observer.plan(&[2], false);
    observer.reports(2, &[SLOT]);
    let everywhere = [
        SLOT,
        Slot::Number(2),
        Slot::Node(node(2)),
        Slot::Node(node(3)),
    ];
    observer.reports(3, &everywhere);
    assert_eq!(observer.clients_of(2), [Clients::OfService]);
    assert_eq!(observer.clients_of(3), [Clients::None; 4]);
    // The tasks of node 3 get no clients either when the owner's task is gone.
    observer.reports(2, &[]);
    assert_eq!(observer.clients_of(3), [Clients::None; 4]);
    // A paused node keeps the tasks that it reports, but a report alone does not give a task clients.
    observer.plan(&[3], true);
    assert_eq!(observer.clients_of(3), [Clients::None; 4]);
}

#[test]
fn a_slot_that_moves_is_served_by_its_old_task_until_the_new_one_has_settled() {
    let mut observer = Observer::synced();
    observer.plan(&[2], false);
    observer.reports(2, &[SLOT]);
    observer.plan(&[3], false);
    assert_eq!(observer.clients_of(2), [Clients::OfService]);
    observer.reports(3, &[SLOT]);
    assert_eq!(
        observer.clients_of(2),
        [Clients::OfService],
        "it may not listen yet"
    );
    assert_eq!(observer.clients_of(3), [Clients::OfService]);
    observer.pass(4);
    let has_settled = |observer: &Observer| {
        let earlier = &observer.known.placing.earlier;
        earlier.has_settled(observer.known.clock.now.monotonic)
    };
    assert!(!has_settled(&observer));
    observer.pass(1);
    assert!(has_settled(&observer), "the view must be updated");
    assert_eq!(observer.clients_of(2), [Clients::OfAddress]);
    assert_eq!(observer.clients_of(3), [Clients::OfService]);
    // The new task fails while the old one is still there.
    observer.reports(3, &[]);
    assert_eq!(observer.clients_of(2), [Clients::OfService]);
    // Once the old task has ended, the next plan forgets its place.
    observer.reports(2, &[]);
    observer.plan(&[3], false);
    observer.reports(2, &[SLOT]);
    assert_eq!(observer.clients_of(2), [Clients::None]);
}

#[test]
fn a_paused_node_keeps_the_clients_of_its_planned_tasks() {
    let mut observer = Observer::synced();
    observer.plan(&[2], false);
    observer.reports(2, &[SLOT]);
    observer.plan(&[2], true);
    assert_eq!(observer.clients_of(2), [Clients::OfService]);
    observer.plan(&[2], true);
    observer.pass(60);
    assert_eq!(observer.clients_of(2), [Clients::OfService]);
}

#[test]
fn after_a_restart_unplanned_tasks_get_clients_until_the_owner_serves() {
    let mut observer = Observer::start();
    observer.plan(&[2], false);
    observer.reports(3, &[SLOT, Slot::Number(7), Slot::Node(node(2))]);
    // The first may be the old task of a slot that moves. Slot 7 doesn't exist, and the last slot belongs to another
    // node.
    let expected = [Clients::OfService, Clients::None, Clients::None];
    assert_eq!(observer.clients_of(3), expected);
    observer.known.life.has_synced = true;
    assert_eq!(observer.clients_of(3), expected);
    observer.reports(2, &[SLOT]);
    observer.pass(5);
    assert_eq!(observer.clients_of(3), [Clients::None; 3]);
    observer.reports(2, &[]);
    assert_eq!(observer.clients_of(3), [Clients::None; 3]);
}
