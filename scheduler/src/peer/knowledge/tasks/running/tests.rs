//! Tests for the slots that count for placement.

use std::{sync::Arc, time::Duration};

use super::*;
use crate::{
    observed::{Record, Topic},
    peer::{
        knowledge::{plan::Placing, tasks::reports::Reports},
        samples::{at, knowledge, meet, put, ran_since, secret},
    },
    placement::{Input, Owners, Plan},
    task::{ServiceId, Slot},
};
use shoal_membership::codec;

const SLOTS: [SlotKey; 2] = [
    (ServiceId(1), Slot::Number(1)),
    (ServiceId(1), Slot::Number(2)),
];

fn node(number: u8) -> NodeId {
    secret(number).node_id()
}

fn report(known: &mut Knowledge, number: u8, slots: &[SlotKey]) {
    let slots = slots.iter().map(|(service, slot)| RunningSlot {
        service: *service,
        slot: *slot,
        moves: 0,
    });
    let reports = Reports {
        slots: Arc::new(slots.collect()),
        ..Reports::default()
    };
    known.tasks.set_reports(node(number), reports);
    known.running_slots_changed(node(number));
}

fn confirm(known: &mut Knowledge, by: u8, of: u8, slots: &[SlotKey]) {
    let slots = slots.iter().map(|(service, slot)| Confirmation {
        node: node(of),
        service: *service,
        slot: *slot,
    });
    let body = codec::encode(&slots.collect::<Vec<_>>());
    let (cluster, by) = (known.desired.registry.cluster(), secret(by));
    let sequence = known.nodes.observed.last_sequence(&by.node_id(), 1);
    let version = (1, sequence.unwrap_or_default() + 1);
    let record = Record::sign(&by, &cluster, Topic::CONFIRMED, version, body);
    assert!(known.nodes.observed.apply(record));
    known.confirmations_changed(by.node_id());
}

fn counted(known: &mut Knowledge, number: u8) -> Vec<SlotKey> {
    known.count_running_slots();
    let counted = known.tasks.running_now.counted().get(&node(number));
    let slots = counted.into_iter().flat_map(|slots| slots.iter());
    let slots: Vec<SlotKey> = slots.map(RunningSlot::key).collect();
    for slot in SLOTS {
        let is_confirmed = known.is_confirmed_to_run(&slot, &node(number));
        assert_eq!(is_confirmed, slots.contains(&slot));
    }
    slots
}

#[test]
fn a_reported_slot_counts_if_another_manager_confirms_it() {
    let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
    report(&mut known, 2, &SLOTS);
    assert_eq!(counted(&mut known, 2), []);
    confirm(&mut known, 2, 2, &SLOTS);
    assert_eq!(counted(&mut known, 2), [], "it confirms itself");
    confirm(&mut known, 9, 2, &SLOTS);
    assert_eq!(counted(&mut known, 2), [], "a stranger confirms it");
    confirm(&mut known, 3, 2, &SLOTS[1..]);
    assert_eq!(counted(&mut known, 2), SLOTS[1..]);
    confirm(&mut known, 1, 2, &SLOTS[..1]);
    assert_eq!(counted(&mut known, 2), SLOTS);
    report(&mut known, 2, &SLOTS[1..]);
    assert_eq!(counted(&mut known, 2), SLOTS[1..], "it stopped a task");
    confirm(&mut known, 3, 2, &[]);
    assert_eq!(counted(&mut known, 2), []);
}

#[test]
fn a_demoted_node_is_believed_only_about_slots_that_a_manager_confirms() {
    let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
    let believed = |known: &mut Knowledge| {
        known.count_running_slots();
        SLOTS.map(|slot| known.is_believed_to_run(&node(2), &slot))
    };
    report(&mut known, 2, &SLOTS);
    assert_eq!(believed(&mut known), [true, true]);
    let (key, payload) = known.desired.registry.demotion_of(node(2), 7);
    put(&mut known, key, Some(payload));
    assert_eq!(believed(&mut known), [false, false]);
    confirm(&mut known, 3, 2, &SLOTS[1..]);
    assert_eq!(believed(&mut known), [false, true]);
}

#[test]
fn the_slots_of_the_only_manager_need_no_confirmation() {
    let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
    for number in [1, 2] {
        report(&mut known, number, &SLOTS);
    }
    assert_eq!(counted(&mut known, 2), []);
    let (mut other, _) = knowledge(2, &[1, 2], at(0, 0));
    let (key, payload) = other.desired.registry.demotion_of(known.me(), 7);
    let demotion = other
        .desired
        .registry
        .prepare(key, Some(payload), Duration::ZERO);
    known.desired.registry.receive(vec![demotion.to_bytes()]);
    known.all_running_slots_changed();
    assert_eq!(counted(&mut known, 2), SLOTS);
    assert_eq!(counted(&mut known, 1), []);
}

/// Otherwise a paused node that is the last manager would run tasks whose slots are pending.
#[test]
fn the_slots_of_the_last_manager_that_is_up_need_no_confirmation() {
    let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
    let others = [2, 3].map(|number| meet(&mut known, number));
    known.tasks.own.insert(ran_since(1, 0));
    known.running_slots_changed(known.me());
    assert_eq!(counted(&mut known, 1), []);
    known.nodes.presence.down(others[0], Duration::ZERO);
    assert_eq!(counted(&mut known, 1), [], "one manager can confirm them");
    known.nodes.presence.down(others[1], Duration::ZERO);
    assert_eq!(counted(&mut known, 1), SLOTS[..1]);
    meet(&mut known, 2);
    assert_eq!(counted(&mut known, 1), []);
}

#[test]
fn a_manager_confirms_the_slots_that_its_plan_gives_to_their_nodes() {
    let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
    let owners = Owners {
        replicas: vec![Some(node(2)), Some(node(3))],
        ..Owners::default()
    };
    let plan = Plan {
        services: [(ServiceId(1), owners)].into(),
        ..Plan::default()
    };
    known.placing = Placing::with(Input::default(), Arc::new(plan));
    report(&mut known, 2, &SLOTS);
    let slots = |known: &Knowledge| -> Vec<SlotKey> {
        let confirmed = known.confirmations().into_iter();
        confirmed.map(|one| (one.service, one.slot)).collect()
    };
    assert_eq!(slots(&known), SLOTS[..1]);
    known.placing = Placing::default();
    assert_eq!(slots(&known), []);
    confirm(&mut known, 1, 2, &SLOTS[..1]);
    assert_eq!(slots(&known), SLOTS[..1], "it has reported this before");
    report(&mut known, 2, &[]);
    assert_eq!(slots(&known), []);
}

#[test]
fn a_restarted_manager_that_nobody_remembers_confirms_what_only_one_node_reports() {
    let (mut known, _) = knowledge(1, &[1, 2, 3], at(0, 0));
    let slots = |known: &Knowledge| -> Vec<SlotKey> {
        let confirmed = known.confirmations().into_iter();
        confirmed.map(|one| (one.service, one.slot)).collect()
    };
    report(&mut known, 2, &SLOTS);
    assert_eq!(slots(&known), [], "it is new");
    known.life.remembers_cluster = true;
    assert_eq!(slots(&known), [], "it reaches no majority");
    meet(&mut known, 2);
    assert_eq!(slots(&known), SLOTS);
    report(&mut known, 3, &SLOTS[1..]);
    assert_eq!(slots(&known), SLOTS[..1]);
    known.clock.now = at(60, 60);
    assert_eq!(slots(&known), [], "it started long ago");
    known.clock.now = at(1, 1);
    known.tasks.running_now.has_memory = true;
    assert_eq!(slots(&known), []);
    known.tasks.running_now.has_memory = false;
    let (key, payload) = known.desired.registry.demotion_of(node(2), 7);
    put(&mut known, key, Some(payload));
    assert_eq!(slots(&known), [], "the node was demoted");
}
