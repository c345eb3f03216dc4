//! After a node's removal, its old writes stay. Its new ones count only if a member endorses them.

use super::*;

/// Removes a node and endorses the writes of that node that `by` holds. Returns all writes for sending.
pub(super) fn remove(by: &mut Registry, removed: &Registry) -> Vec<SignedBytes> {
    let (me, node) = (by.author().node, removed.author().node);
    let hashes = by
        .unendorsed_without(node)
        .iter()
        .map(|signed| signed.hash)
        .collect();
    let mut writes = endorse(me, &hashes);
    let payload = json(&Revocation::default()).unwrap();
    writes.push((
        Key::system(kind::REVOCATION, format!("{node}.{me}")),
        payload,
    ));
    publish(by, writes)
}

pub(super) fn publish(by: &mut Registry, writes: Vec<(Key, Vec<u8>)>) -> Vec<SignedBytes> {
    let mut sent = Vec::new();
    for (key, payload) in writes {
        let signed = by.prepare(key, Some(payload), Duration::from_secs(9));
        by.apply(signed.clone());
        sent.push(signed.to_bytes());
    }
    sent
}

/// Endorses writes that another node refused.
fn endorse_refused(holder: &mut Registry, refused: &[WriteId]) -> Vec<SignedBytes> {
    let held = refused.iter().filter_map(|id| holder.held(id));
    let hashes = held.map(|signed| signed.hash).collect();
    let writes = endorse(holder.author().node, &hashes);
    publish(holder, writes)
}

#[test]
fn a_removed_node_with_an_old_disk_cannot_admit_members() {
    let mut all = registries(3);
    write(&mut all[2], "a", Some("never sent"));
    let mut old_disk = all[2].clone();
    let removed = all[2].clone();
    let removal = remove(&mut all[0], &removed);
    all[1].receive(removal);
    // The old disk admits a new key. The write has a number that the node had already used before its removal.
    let (key, payload) = admission(9);
    let admission = old_disk
        .prepare(key, payload, Duration::from_secs(2))
        .to_bytes();
    for member in &mut all[..2] {
        let received = member.receive(vec![admission.clone()]);
        assert_eq!((received.refused_count, received.unendorsed.len()), (1, 1));
        assert!(member.trust().key_of(&secret(9).node_id()).is_none());
    }
}

#[test]
fn writes_of_a_removed_node_that_a_member_holds_reach_all_others() {
    let mut all = registries(3);
    let early = write(&mut all[2], "early", Some("one"));
    all[0].receive(vec![early.clone()]);
    // The second node can't reach the first, and accepts another write.
    let late = write(&mut all[2], "late", Some("two"));
    all[1].receive(vec![early, late.clone()]);
    let removed = all[2].clone();
    let removal = remove(&mut all[0], &removed);
    all[1].receive(removal);
    assert_eq!(payload(&all[1], "late").unwrap(), b"two");
    let refused = all[0].receive(vec![late.clone()]).unendorsed;
    assert_eq!(refused.len(), 1, "no member has endorsed the write yet");
    let endorsed = endorse_refused(&mut all[1], &refused);
    all[0].receive([endorsed, vec![late]].concat());
    assert_eq!(payload(&all[0], "late").unwrap(), b"two");
    assert_eq!(all[0].digests().root(), all[1].digests().root());
    // A new member gets everything at once.
    let mut newcomer = Registry::new(cluster(), secret(2), 7, 0);
    newcomer.receive(dump(&all[0]));
    assert_eq!(newcomer.digests().root(), all[0].digests().root());
}

#[test]
fn writes_of_a_removed_node_still_count_after_a_restart() {
    let mut all = registries(3);
    let held = write(&mut all[2], "a", Some("held"));
    all[1].receive(vec![held]);
    let removed = all[2].clone();
    let removal = remove(&mut all[0], &removed);
    all[1].receive(removal);
    let mut again = Registry::new(cluster(), secret(2), 1, all[1].counter());
    assert_eq!(again.restore(dump(&all[1])).refused_count, 0);
    assert_eq!(payload(&again, "a").unwrap(), b"held");
}

#[test]
fn removed_nodes_cannot_endorse_each_other() {
    let mut all = registries(4);
    // Two nodes sign writes that they want to send after their removal.
    let later: Vec<_> = (2..4)
        .map(|at| {
            all[at]
                .clone()
                .prepare(Key::of("thing", "a"), None, Duration::ZERO)
        })
        .collect();
    let hashes = later.iter().map(|signed| signed.hash).collect();
    for at in 2..4 {
        let writes = endorse(all[at].author().node, &hashes);
        let endorsements = publish(&mut all[at], writes);
        assert_eq!(all[0].receive(endorsements).refused_count, 0);
    }
    for at in 2..4 {
        let removed = all[at].clone();
        remove(&mut all[0], &removed);
    }
    for signed in later {
        assert_eq!(
            all[0].receive(vec![signed.to_bytes()]).unendorsed,
            [signed.id()]
        );
    }
}

#[test]
fn the_name_of_an_endorsement_must_match_its_author_and_payload() {
    let mut all = registries(2);
    let by = all[0].author().node;
    let (key, payload) = endorse(by, &[7].into()).remove(0);
    let other = endorse(by, &[8].into()).remove(0).1;
    let of_another = endorse(all[1].author().node, &[7].into()).remove(0).0;
    for (key, payload) in [
        (key.clone(), other),
        (of_another, payload.clone()),
        (key.clone(), vec![1]),
    ] {
        let signed = all[0].prepare(key, Some(payload), Duration::ZERO);
        assert_eq!(all[1].receive(vec![signed.to_bytes()]).refused_count, 1);
    }
    let signed = all[0].prepare(key, Some(payload), Duration::ZERO);
    assert_eq!(all[1].receive(vec![signed.to_bytes()]).refused_count, 0);
    assert_eq!(endorse(by, &(0..10_001).collect()).len(), 2);
}

#[test]
fn an_endorsement_is_idle_once_its_writes_are_replaced() {
    let mut all = registries(3);
    let held = write(&mut all[2], "a", Some("one"));
    all[0].receive(vec![held]);
    let removed = all[2].clone();
    remove(&mut all[0], &removed);
    let me = all[0].author().node;
    assert!(all[0].idle_endorsements(|by| by == me).is_empty());
    write(&mut all[0], "a", Some("two"));
    assert_eq!(all[0].idle_endorsements(|by| by == me).len(), 1);
}

/// Reports a node as stolen, and endorses the writes of that node that `by` holds. Returns all writes for sending.
pub(super) fn report_stolen(by: &mut Registry, stolen: NodeId) -> Vec<SignedBytes> {
    let me = by.author().node;
    let held = by.resting_on(stolen);
    let mut writes = endorse(me, &held.iter().map(|signed| signed.hash).collect());
    let payload = json(&Revocation { is_stolen: true }).unwrap();
    writes.push((
        Key::system(kind::REVOCATION, format!("{stolen}.{me}")),
        payload,
    ));
    publish(by, writes)
}

pub(super) fn aside(registry: &Registry) -> Vec<Arc<Signed>> {
    registry.aside().cloned().collect()
}

#[test]
fn unconfirmed_writes_of_a_stolen_node_are_held_back_until_a_person_accepts_them() {
    let mut all = registries(3);
    let stolen = all[2].author().node;
    let held = write(&mut all[2], "known", Some("one"));
    all[0].receive(vec![held.clone()]);
    let late = write(&mut all[2], "known", Some("two"));
    let alone = write(&mut all[2], "alone", Some("three"));
    all[1].receive(vec![held, late.clone(), alone.clone()]);
    let report = report_stolen(&mut all[0], stolen);
    all[1].receive(report);
    assert_eq!(aside(&all[1]).len(), 2);
    assert!(payload(&all[1], "alone").is_none());
    // The older write, which the held-back one had replaced, comes back from a node that holds it.
    let everything = dump(&all[0]);
    all[1].receive(everything);
    assert_eq!(payload(&all[1], "known").unwrap(), b"one");
    assert_eq!(all[0].digests().root(), all[1].digests().root());

    let kept = aside(&all[1]).into_iter().map(|signed| signed.to_bytes());
    let disk: Vec<_> = kept.chain(dump(&all[1])).collect();
    let mut again = Registry::new(cluster(), secret(2), 1, all[1].counter());
    again.restore(disk);
    assert_eq!(aside(&again).len(), 2);
    assert_eq!(again.digests().root(), all[1].digests().root());

    let hashes = aside(&again).iter().map(|signed| signed.hash).collect();
    let mut writes = endorse(again.author().node, &hashes);
    let name = format!("{stolen}.{}", again.author().node);
    let payload_of_report = json(&Revocation { is_stolen: true }).unwrap();
    writes.push((Key::system(kind::REVOCATION, name), payload_of_report));
    let accepted = publish(&mut again, writes);
    again.sort_out_stolen();
    assert_eq!(payload(&again, "known").unwrap(), b"two");
    assert!(aside(&again).is_empty());
    all[0].receive([accepted, vec![late, alone]].concat());
    assert_eq!(all[0].digests().root(), again.digests().root());
}

#[test]
fn members_stay_after_the_theft_of_the_founder_if_a_reporter_knows_them() {
    let mut all = registries(4);
    let stolen = all[0].author().node;
    let (key, payload) = admission(9);
    let fresh = all[0]
        .prepare(key, payload, Duration::from_secs(2))
        .to_bytes();
    let mut thief = Registry::new(cluster(), secret(9), 1, 0);
    let by_thief = write(&mut thief, "a", Some("mine"));
    assert_eq!(all[2].receive(vec![fresh, by_thief]).refused_count, 0);
    let report = report_stolen(&mut all[1], stolen);
    for at in 2..4 {
        all[at].receive(report.clone());
        let trust = all[at].trust();
        for number in 1..5 {
            assert!(trust.key_of(&secret(number).node_id()).is_some());
        }
        assert!(trust.key_of(&secret(9).node_id()).is_none());
        assert!(super::payload(&all[at], "a").is_none());
        assert_eq!(all[at].digests().root(), all[1].digests().root());
    }
    assert_eq!(aside(&all[2]).len(), 2);
}
