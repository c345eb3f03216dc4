//! Publishes the records of this node: its tasks, the slots that it refuses, its status, the members that it can't
//! reach, the ports on which it can't listen, the containers that people run by hand, and the data that it moves. Each
//! record replaces the last one on its topic.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use shoal_membership::codec;

use super::{Outbox, crash_loops::CrashLoops};
use crate::{
    observed::{
        DataReport, GUESTS_MAX, Guest, MOVES_MAX, MoveReport, PORTS_MAX, Phase, PortTrouble,
        RECORD_BYTES_MAX, REFUSALS_MAX, Record, Refusal, Status, Topic,
    },
    peer::{
        Knowledge,
        knowledge::{Contact, Nodes, Revisions},
    },
    task::{REPORTED_MAX, ServiceId, TaskReport},
};

/// The minimum time between two publications. A changed status does not wait.
const PACE: Duration = Duration::from_millis(20);

/// The topics whose records must be published again.
#[derive(Debug, Default)]
pub(crate) struct Publisher {
    sequence: u64,
    tasks: bool,
    refusals: bool,
    status: bool,
    apart: bool,
    ports: bool,
    guests: bool,
    moves: bool,
    claims: bool,
    data: bool,
    last: Option<Duration>,
    /// Topics on which this node has more to report than one record can hold. Other nodes don't see everything then.
    is_beyond: BTreeSet<Topic>,
    crash_loops: CrashLoops,
}

impl Publisher {
    pub(crate) fn all() -> Self {
        Self {
            sequence: 0,
            tasks: true,
            refusals: true,
            status: true,
            // Without a record, other nodes assume that this node can reach all members.
            apart: false,
            // Without a record, other nodes assume that this node can listen on all published ports.
            ports: false,
            // Without a record, other nodes assume that there are none of these.
            guests: false,
            moves: false,
            claims: false,
            data: false,
            last: None,
            is_beyond: BTreeSet::new(),
            crash_loops: CrashLoops::default(),
        }
    }

    /// The state of a node that has published everything in this incarnation.
    pub(crate) fn after(sequence: u64) -> Self {
        Self {
            sequence,
            ..Self::default()
        }
    }

    pub(crate) fn status_changed(&mut self) {
        self.status = true;
        self.last = None;
    }

    pub(crate) fn zones_changed(&mut self) {
        (self.tasks, self.refusals) = (true, true);
    }

    pub(crate) fn claims_changed(&mut self) {
        self.claims = true;
    }

    pub(crate) fn apart_changed(&mut self) {
        self.apart = true;
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        let is_due = self.tasks
            || self.refusals
            || self.status
            || self.apart
            || self.ports
            || self.guests
            || self.moves
            || self.claims
            || self.data;
        let earliest = self
            .last
            .map_or(Duration::ZERO, |at| at.saturating_add(PACE));
        is_due.then_some(earliest).or(self.crash_loops.deadline())
    }
}

impl Outbox {
    /// Makes all records due again, because the node has a new incarnation.
    pub(crate) fn republish_all(&mut self, nodes: &Nodes, contact: &Contact) {
        self.publisher = Publisher {
            sequence: self.publisher.sequence,
            is_beyond: std::mem::take(&mut self.publisher.is_beyond),
            apart: !contact.apart.said().is_empty(),
            ports: !nodes.ports.is_empty(),
            guests: !nodes.guests.is_empty(),
            moves: !nodes.moves.is_empty(),
            claims: !nodes.claims.is_empty(),
            data: nodes.observed.get(&nodes.me(), Topic::DATA).is_some()
                || nodes.data != DataReport::default(),
            ..Publisher::all()
        };
    }

    /// Publishes the records that are due.
    pub(crate) fn poll_publishing(&mut self, known: &mut Knowledge) {
        let now = known.clock.now.monotonic;
        if self.publisher.deadline().is_none_or(|at| at > now) {
            return;
        }
        self.publisher.last = Some(now);
        self.publisher.tasks |= self
            .publisher
            .crash_loops
            .deadline()
            .is_some_and(|at| at <= now);
        if std::mem::take(&mut self.publisher.status) {
            let phase = known
                .life
                .stopping
                .as_ref()
                .map_or(Phase::Here, |stopping| stopping.phase);
            let status = Status {
                phase,
                started_at: known.clock.started_at,
                draws: known.placing.is_drawing,
                voter: known.leased.store,
                leaves_cluster: known.life.leaves_cluster,
                draws_at: known.draws_at(&known.me()),
            };
            self.publish(known, Topic::STATUS, codec::encode(&status));
        }
        if std::mem::take(&mut self.publisher.tasks) {
            let tasks: Vec<TaskReport> = known
                .tasks
                .own
                .all()
                .map(|task| task.report.clone())
                .collect();
            // Live tasks have priority, then the tasks that ended last.
            let rank = |task: &TaskReport| (task.state.is_terminal(), Reverse(task.state_at));
            let damped = self.publisher.crash_loops.damped(known);
            let topics = [Topic::TASKS, Topic::ZONE_TASKS];
            for (topic, list) in by_audience(known, topics, [damped, tasks], |task| task.service) {
                let body = self.within_limits(topic, list, REPORTED_MAX, rank);
                self.publish_news(known, topic, body);
            }
        }
        if std::mem::take(&mut self.publisher.refusals) {
            let refusals = known.tasks.own_refusals();
            let rank = |refusal: &Refusal| (refusal.service, refusal.slot);
            for (topic, list) in by_audience(
                known,
                [Topic::REFUSALS, Topic::ZONE_REFUSALS],
                [refusals.clone(), refusals],
                |one| one.service,
            ) {
                let body = self.within_limits(topic, list, REFUSALS_MAX, rank);
                self.publish_news(known, topic, body);
            }
        }
        if std::mem::take(&mut self.publisher.apart) {
            let apart = codec::encode(&known.contact.apart.said().to_vec());
            self.publish(known, Topic::APART, apart);
        }
        if std::mem::take(&mut self.publisher.ports) {
            self.publish(known, Topic::PORTS, codec::encode(&known.nodes.ports));
        }
        if std::mem::take(&mut self.publisher.guests) {
            self.publish(known, Topic::GUESTS, codec::encode(&known.nodes.guests));
        }
        if std::mem::take(&mut self.publisher.claims) {
            self.publish(known, Topic::FLOATING, codec::encode(&known.nodes.claims));
        }
        if std::mem::take(&mut self.publisher.data) {
            self.publish(known, Topic::DATA, codec::encode(&known.nodes.data));
        }
        if std::mem::take(&mut self.publisher.moves) {
            self.publish(known, Topic::MOVES, codec::encode(&known.nodes.moves));
        }
    }

    /// Encodes a list, shortened to the size that other nodes accept. Tasks that are left out still run.
    fn within_limits<T: bincode::Encode, R: Ord>(
        &mut self,
        topic: Topic,
        mut list: Vec<T>,
        limit: usize,
        rank: impl Fn(&T) -> R,
    ) -> Vec<u8> {
        let all = list.len();
        let mut body = codec::encode(&list);
        let is_beyond = all > limit || body.len() > RECORD_BYTES_MAX;
        if !is_beyond {
            self.publisher.is_beyond.remove(&topic);
            return body;
        }
        list.sort_by_key(rank);
        list.truncate(limit);
        body = codec::encode(&list);
        while body.len() > RECORD_BYTES_MAX {
            list.truncate(list.len() / 2);
            body = codec::encode(&list);
        }
        if self.publisher.is_beyond.insert(topic) {
            let what = if matches!(topic, Topic::TASKS | Topic::ZONE_TASKS) {
                "runs more tasks than it can report: other nodes may start some of them again"
            } else {
                "refuses more slots than it can report: other nodes may still expect it to run some of them"
            };
            tracing::warn!(number = all, reported = list.len(), "this node {what}");
        }
        body
    }

    /// Like [`Self::publish`], but spares the uplinks a record that says nothing new.
    pub(crate) fn publish_news(&mut self, known: &mut Knowledge, topic: Topic, body: Vec<u8>) {
        if !known.desired.catalog.uses_zones()
            || published(known, topic).is_none_or(|last| last.body != body)
        {
            self.publish(known, topic, body);
        }
    }

    /// Publishes a record of this node.
    pub(crate) fn publish(&mut self, known: &mut Knowledge, topic: Topic, body: Vec<u8>) {
        self.publisher.sequence += 1;
        let version = (
            known.nodes.membership.me().incarnation,
            self.publisher.sequence,
        );
        let cluster = known.desired.registry.cluster();
        let record = Record::sign(&known.config.secret, &cluster, topic, version, body);
        if known.nodes.observed.apply(record.clone()) {
            if topic == Topic::TASKS {
                self.tell_managers_in_flood(known, &record);
            }
            self.rumours.tell_record(record);
        }
    }
}

/// This node's last record on a topic, if it is of this incarnation.
fn published(known: &Knowledge, topic: Topic) -> Option<&Record> {
    let last = known.nodes.observed.get(&known.me(), topic);
    last.filter(|last| last.incarnation == known.nodes.membership.me().incarnation)
}

/// The lists for the two topics of a subject. Readers prefer the record of the zone, so once there is one, it is kept up.
fn by_audience<T: PartialEq>(
    known: &Knowledge,
    [common, of_zone]: [Topic; 2],
    [mut shared, whole]: [Vec<T>; 2],
    service_of: impl Fn(&T) -> ServiceId,
) -> Vec<(Topic, Vec<T>)> {
    let catalog = &known.desired.catalog;
    let is_per_zone = |one: &T| catalog.per_zone().contains(&service_of(one));
    let is_needed = catalog.is_fleet() && (shared != whole || whole.iter().any(is_per_zone));
    if !is_needed && published(known, of_zone).is_none() {
        return vec![(common, whole)];
    }
    if catalog.is_fleet() {
        shared.retain(|one| catalog.services().contains_key(&service_of(one)) && !is_per_zone(one));
    }
    vec![(of_zone, whole), (common, shared)]
}

/// Handles a change of this node's tasks after which the node must decide about its tasks again.
pub(crate) fn own_tasks_changed(known: &mut Knowledge, out: &mut Outbox) {
    known.revisions.own += 1;
    tell_own_tasks(known, out);
}

/// Publishes this node's tasks again. This is enough for a step that the last decisions have caused, such as the
/// start of a task.
pub(crate) fn tell_own_tasks(known: &mut Knowledge, out: &mut Outbox) {
    out.publisher.tasks = true;
    let me = known.me();
    known.revisions.tasks_changed_on(&known.desired, &me);
    known.running_slots_changed(me);
}

/// Handles a change of the slots that this node refuses.
pub(crate) fn refusals_changed(revisions: &mut Revisions, out: &mut Outbox) {
    out.publisher.refusals = true;
    revisions.nodes += 1;
}

/// Stores the published ports on which this node can't listen. If they have changed, they will be published.
pub(crate) fn ports_changed(
    nodes: &mut Nodes,
    revisions: &mut Revisions,
    out: &mut Outbox,
    mut ports: Vec<PortTrouble>,
) {
    ports.truncate(PORTS_MAX);
    if nodes.ports != ports {
        nodes.ports = ports;
        out.publisher.ports = true;
        revisions.shown += 1;
    }
}

/// Stores the containers that people run by hand on this machine's shared networks. If they have changed, they will be
/// published.
pub(crate) fn guests_changed(
    nodes: &mut Nodes,
    revisions: &mut Revisions,
    out: &mut Outbox,
    mut guests: Vec<Guest>,
) {
    guests.truncate(GUESTS_MAX);
    if nodes.guests != guests {
        nodes.guests = guests;
        out.publisher.guests = true;
        revisions.shown += 1;
    }
}

/// Stores the reports about the data that this node moves. If they have changed, they will be published.
pub(crate) fn moves_changed(
    nodes: &mut Nodes,
    revisions: &mut Revisions,
    out: &mut Outbox,
    mut moves: Vec<MoveReport>,
) {
    moves.truncate(MOVES_MAX);
    if nodes.moves != moves {
        nodes.moves = moves;
        out.publisher.moves = true;
        revisions.shown += 1;
    }
}

/// Stores the report about this node's health and data. If it has changed, it will be published, and the node decides again.
pub(crate) fn data_changed(known: &mut Knowledge, out: &mut Outbox, report: DataReport) {
    if known.nodes.data != report {
        known.nodes.data = report;
        out.publisher.data = true;
        known.revisions.own += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::samples::{at, knowledge, ran_since};

    #[test]
    fn a_node_with_too_many_tasks_reports_what_fits_and_keeps_them_all() {
        for (tasks, name_bytes) in [(3_000, 0), (600, 4_096)] {
            let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
            for id in 0..tasks {
                let mut task = ran_since(id, 1_000);
                task.report.image = "x".repeat(name_bytes);
                known.tasks.own.insert(task);
            }
            out.poll_publishing(&mut known);
            let record = known.nodes.observed.get(&known.me(), Topic::TASKS).unwrap();
            assert!(record.body.len() <= RECORD_BYTES_MAX);
            let reported: Vec<TaskReport> = codec::decode(&record.body).unwrap();
            let number = reported.len();
            assert!((100..=REPORTED_MAX).contains(&number), "{number}");
            assert_eq!(known.tasks.own.all().count(), tasks as usize);
        }
    }
}
