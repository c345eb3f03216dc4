//! A demoted node can't give orders, but can still report about itself. All nodes come to agree on which nodes are
//! demoted.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

/// The nodes exchange everything until nothing is new. If that takes more rounds than this, the test fails.
const ROUNDS_MAX: usize = 40;

/// Signs and applies these writes. Returns them for sending.
fn publish(by: &mut Registry, writes: Vec<(Key, Vec<u8>)>) -> Vec<SignedBytes> {
    let mut sent = Vec::new();
    for (key, payload) in writes {
        let signed = by.prepare(key, Some(payload), Duration::from_secs(9));
        by.apply(signed.clone());
        sent.push(signed.to_bytes());
    }
    sent
}

/// Demotes a node and endorses the writes of that node that `by` holds. Returns all writes for sending.
fn demote(by: &mut Registry, node: NodeId, number: u64) -> Vec<SignedBytes> {
    let held = by.unendorsed_by_promoted(node);
    let me = by.author().node;
    let others = held.iter().filter(|signed| signed.write.author.node != me);
    let mut writes = endorse(me, &others.map(|signed| signed.hash).collect());
    writes.push(by.demotion_of(node, number));
    publish(by, writes)
}

fn promote(by: &mut Registry, node: NodeId) -> Vec<SignedBytes> {
    let writes = by.promotions_of(node);
    publish(by, writes)
}

fn resign(node: &mut Registry) -> Vec<SignedBytes> {
    let writes = node.resignations();
    publish(node, writes)
}

fn id(number: u8) -> NodeId {
    secret(number).node_id()
}

#[test]
fn only_orders_from_before_the_demotion_count() {
    let mut all = registries(3);
    let early = write(&mut all[2], "early", Some("one"));
    all[0].receive(vec![early]);
    let demotion = demote(&mut all[0], id(3), 1);
    assert_eq!(all[1].receive(demotion).refused_count, 0);
    assert!(all[1].trust().is_demoted(&id(3)));
    // The third node has not heard of its demotion yet.
    let late = write(&mut all[2], "late", Some("two"));
    let (key, admission) = admission(9);
    let admission = all[2].prepare(key, admission, Duration::from_secs(2));
    let removal = Key::system(kind::REVOCATION, format!("{}.{}", id(2), id(3)));
    let removal = all[2].prepare(removal, json(&Revocation::default()), Duration::ZERO);
    let endorsement = endorse(id(3), &[7].into()).remove(0);
    let endorsement = all[2].prepare(endorsement.0, Some(endorsement.1), Duration::ZERO);
    for member in &mut all[..2] {
        let orders = [&admission, &removal, &endorsement].map(|signed| signed.to_bytes());
        let received = member.receive([vec![late.clone()], orders.to_vec()].concat());
        assert_eq!((received.refused_count, received.unendorsed.len()), (4, 4));
        assert!(payload(member, "late").is_none());
    }
    // The first node holds an earlier order. The order reaches the second node only after the demotion.
    let everything = dump(&all[0]);
    all[1].receive(everything);
    assert_eq!(payload(&all[1], "early").unwrap(), b"one");
}

/// Entries that node 3 writes, and whether it may after its demotion.
fn cases(me: NodeId) -> Vec<(Key, Option<Vec<u8>>, bool)> {
    let text = || Some(b"{}".to_vec());
    let home = format!("{{\"Node\":\"{me}\",\"Volume\":\"db\",\"Epoch\":0}}");
    vec![
        (Key::system(kind::FACTS, me.to_string()), text(), true),
        (Key::system(kind::JOB, format!("s.1.{me}")), text(), true),
        (Key::system(kind::JOB, format!("s.2.{me}")), None, false),
        (
            Key::system(kind::VOLUME_HOME, "s.1"),
            Some(home.clone().into()),
            false,
        ),
        (
            Key::system(kind::VOLUME_HOME, format!("s.1.{me}")),
            Some(home.into()),
            false,
        ),
        (Key::system(kind::VOLUME_HOME, "s.2"), None, false),
        (Key::system(kind::EVICTION, me.to_string()), None, true),
        (Key::system(kind::EVICTION, me.to_string()), text(), false),
        (Key::system(kind::EVICTION, id(2).to_string()), None, false),
        (Key::system(kind::UPDATE, "s.1.completed"), text(), false),
        (Key::of(kind::SEALED, "s"), text(), false),
        (Key::of(kind::NODE, me.to_string()), text(), false),
        (Key::of(kind::SERVICE, "web"), text(), false),
        (Key::of("of-a-later-version", "x"), text(), false),
    ]
}

#[test]
fn a_demoted_node_may_still_report_about_itself() {
    let mut all = registries(3);
    demote(&mut all[0], id(3), 1);
    for (key, payload, may) in cases(id(3)) {
        let name = key.to_string();
        let signed = all[2].prepare(key, payload, Duration::ZERO).to_bytes();
        for (member, refused_count) in [(0, usize::from(!may)), (1, 0)] {
            let received = all[member].clone().receive(vec![signed.clone()]);
            assert_eq!(received.refused_count, refused_count, "{name} at {member}");
        }
    }
}

#[test]
fn a_demoted_node_can_not_make_others_believe_that_they_have_an_old_disk() {
    let mut all = registries(3);
    demote(&mut all[0], id(3), 1);
    let key = Key::system(kind::JOB, format!("s.1.{}", id(3)));
    let honest = all[2].prepare(key.clone(), Some(b"{}".to_vec()), Duration::ZERO);
    let mut lie = honest.write.clone();
    lie.clock.insert(all[0].author(), u64::MAX);
    let lie = Signed::sign(lie, &secret(3)).to_bytes();
    for member in &mut all[..2] {
        assert_eq!(member.receive(vec![lie.clone()]).new.len(), 1);
    }
    // The removal contains the false number, too.
    let removal = all[1].prepare(key, None, Duration::ZERO).to_bytes();
    assert_eq!(all[0].receive(vec![removal]).new.len(), 1);
    assert!(all[0].heard_newer_self(), "it must not use this number");
    assert!(!all[0].has_lost_writes());
}

#[test]
fn a_demoted_node_cannot_promote_itself() {
    let mut all = registries(3);
    let demotion = demote(&mut all[0], id(3), 1);
    all[2].receive(demotion);
    let promotion = promote(&mut all[2], id(3));
    assert_eq!(promotion.len(), 1);
    assert_eq!(all[0].receive(promotion).refused_count, 1);
    assert!(all[0].trust().is_demoted(&id(3)));
    let promotion = promote(&mut all[0], id(3));
    let everything = dump(&all[0]);
    all[1].receive(everything);
    assert_eq!(all[2].receive(promotion).refused_count, 0);
    let order = write(&mut all[2], "a", Some("again"));
    for member in &mut all[..2] {
        assert!(!member.trust().is_demoted(&id(3)));
        assert_eq!(member.receive(vec![order.clone()]).refused_count, 0);
    }
}

#[test]
fn demotions_and_promotions_after_a_resignation_do_not_count() {
    let mut all = registries(4);
    // The third node may demote others until it hears of its own demotion.
    let honest = demote(&mut all[2], id(2), 5);
    for node in [3, 4] {
        let demotion = demote(&mut all[0], id(node), 1);
        all[2].receive(demotion);
    }
    let resignation = resign(&mut all[2]);
    all[0].receive(resignation);
    assert_eq!(all[0].receive(honest).refused_count, 0);
    let thief = &mut all[2];
    let forged = [demote(thief, id(1), 7), promote(thief, id(4))].concat();
    let before = all[0].digests().root();
    let received = all[0].receive(forged.clone());
    assert_eq!(received.refused_count, forged.len());
    assert_eq!(all[0].digests().root(), before);
    // A second resignation can't add more demotions and promotions.
    let listed = forged
        .iter()
        .map(|bytes| bytes.clone().open().unwrap().hash);
    let payload: Vec<u8> = listed.flat_map(|hash| hash.to_le_bytes()).collect();
    let digest = first_u128(&blake3::hash(&payload));
    let name = format!("{}.{}.{:016x}.{digest:032x}", id(3), id(1), 1);
    let second = publish(
        &mut all[2],
        vec![(Key::system(kind::RESIGNATION, name), payload)],
    );
    assert_eq!(all[0].receive(second).refused_count, 0);
    assert_eq!(all[0].receive(forged.clone()).refused_count, forged.len());
}

#[test]
fn one_node_keeps_its_authority_when_all_are_demoted() {
    let mut all = registries(2);
    let first = demote(&mut all[0], id(2), 1);
    let second = demote(&mut all[1], id(1), 1);
    all[0].receive(second);
    all[1].receive(first);
    for member in &all {
        let demoted = [1, 2].map(|number| member.trust().is_demoted(&id(number)));
        assert_eq!(demoted, [false, true], "the founder keeps its authority");
    }
}

#[test]
fn a_purge_by_a_removed_or_demoted_node_is_reported_as_refused() {
    for is_removed in [false, true] {
        let mut all = registries(3);
        let key = Key::system(kind::PURGE, id(3).to_string());
        let purge = all[2].prepare(key, Some(b"{}".to_vec()), Duration::ZERO);
        assert!(all[1].receive(vec![purge.to_bytes()]).unendorsed.is_empty());
        if is_removed {
            let name = format!("{}.{}", id(3), id(1));
            let removal = json(&Revocation::default()).unwrap();
            publish(
                &mut all[0],
                vec![(Key::system(kind::REVOCATION, name), removal)],
            );
        } else {
            demote(&mut all[0], id(3), 1);
        }
        // The node that holds the purge must endorse or drop it now. Otherwise the two registries
        // would differ for good.
        let received = all[0].receive(vec![purge.to_bytes()]);
        assert_eq!(received.unendorsed, [purge.id()], "{is_removed}");
    }
}

/// Reacts to refused writes like the code in `peer/`. Returns whether the registry changed.
fn handle_refusals(holder: &mut Registry, refuser: NodeId, refused: &[WriteId]) -> bool {
    let me = holder.author().node;
    if holder.trust().is_demoted(&me) {
        let drops = !holder.trust().is_demoted(&refuser);
        return drops && !holder.let_go(refused).is_empty();
    }
    let held = refused.iter().filter_map(|id| holder.held(id));
    let lacks = |signed: &Arc<Signed>| {
        signed.write.author.node != me && !holder.trust().is_endorsed(signed)
    };
    let hashes = held.filter(lacks).map(|signed| signed.hash).collect();
    let writes = endorse(me, &hashes);
    !publish(holder, writes).is_empty()
}

fn trade(all: &mut [Registry], from: usize, to: usize) -> bool {
    let everything = dump(&all[from]);
    let received = all[to].receive(everything);
    let refuser = all[to].author().node;
    let has_new = !received.new.is_empty();
    handle_refusals(&mut all[from], refuser, &received.unendorsed) || has_new
}

/// Describes all entries except admissions, for the output of a failed test.
fn held(registry: &Registry) -> Vec<String> {
    let others = registry
        .entries()
        .filter(|(key, _)| key.kind != kind::MEMBER);
    let writes = others.flat_map(|(_, entry)| entry.siblings());
    let number = |node: NodeId| (1..9).find(|number| id(*number) == node).unwrap_or(0);
    let lines = writes.map(|one| {
        let (by, key) = (number(one.write.author.node), &one.write.key);
        let about = key
            .name
            .split('.')
            .next()
            .and_then(|name| name.parse().ok());
        let about = about.map_or(0, number);
        format!("{:04x} {by}: {} {about}", one.hash as u16, key.kind)
    });
    lines.collect()
}

#[test]
fn all_nodes_agree_on_who_is_demoted_in_any_order_of_events() {
    for seed in 0..60 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let count = rng.random_range(2..5_u8);
        let mut all = registries(count);
        for step in 0..30 {
            let at = rng.random_range(0..all.len());
            let node = id(rng.random_range(1..=count));
            let is_demoted = all[at].trust().is_demoted(&id(at as u8 + 1));
            match rng.random_range(0..8) {
                0 | 1 if !is_demoted && node != id(at as u8 + 1) => {
                    demote(&mut all[at], node, step);
                }
                2 if !is_demoted && node != id(at as u8 + 1) => drop(promote(&mut all[at], node)),
                3 | 4 if !is_demoted => {
                    write(&mut all[at], ["a", "b"][at % 2], Some(&step.to_string()));
                }
                5 => drop(resign(&mut all[at])),
                _ => {
                    let to = rng.random_range(0..all.len());
                    trade(&mut all, at, to);
                }
            }
        }
        let members = all.len();
        let pairs = || (0..members).flat_map(move |from| (0..members).map(move |to| (from, to)));
        for _ in 0..ROUNDS_MAX {
            let mut is_quiet = true;
            for (from, to) in pairs() {
                is_quiet &= resign(&mut all[from]).is_empty();
                is_quiet &= !trade(&mut all, from, to);
            }
            if is_quiet {
                break;
            }
        }
        let roots: BTreeSet<u64> = all.iter().map(|one| one.digests().root()).collect();
        assert_eq!(
            roots.len(),
            1,
            "seed {seed}: {:#?}",
            all.iter().map(held).collect::<Vec<_>>()
        );
        let trust = all[0].trust();
        assert!(
            (1..=count).any(|number| !trust.is_demoted(&id(number))),
            "seed {seed}"
        );
    }
}

#[test]
fn a_resignation_goes_with_its_demotion() {
    let mut all = registries(3);
    let demotion = demote(&mut all[1], id(3), 1);
    all[2].merge(demotion.clone());
    resign(&mut all[2]);
    assert_eq!(all[2].of_kind("system", kind::RESIGNATION).count(), 1);
    all[2].let_go(&ids(&demotion));
    assert_eq!(all[2].digests().root(), all[0].digests().root());
}

#[test]
fn the_writes_of_a_node_go_with_its_refused_admission() {
    let mut all = registries(2);
    let (key, payload) = admission(3);
    let admitted = publish(&mut all[1], vec![(key, payload.unwrap())]);
    let mut newcomer = Registry::new(cluster(), secret(3), 1, 0);
    newcomer.merge(dump(&all[1]));
    all[1].merge(vec![write(&mut newcomer, "web", Some("one"))]);
    assert!(super::payload(&all[1], "web").is_some());
    all[1].let_go(&ids(&admitted));
    assert_eq!(all[1].digests().root(), all[0].digests().root());
}

#[test]
fn a_write_stays_endorsed_if_one_of_two_endorsements_is_removed() {
    let mut all = registries(3);
    let early = write(&mut all[2], "early", Some("one"));
    let hash = early.clone().open().unwrap().hash;
    all[0].merge(vec![early]);
    demote(&mut all[0], id(3), 1);
    let second = endorse(id(1), &[hash, 7].into());
    let key = second[0].0.clone();
    publish(&mut all[0], second);
    let removal = all[0].prepare(key, None, Duration::from_secs(10));
    all[0].apply(removal);
    let early = all[0].read(&Key::of("thing", "early")).unwrap();
    assert!(all[0].check_author(&early).is_ok());
}

/// A worker may lie, so it is believed only about writes that this node would refuse, too.
#[test]
fn a_worker_gives_up_its_void_endorsement_but_no_valid_write_if_a_relay_refuses_them() {
    let mut all = registries(3);
    let mut refused = publish(&mut all[2], endorse(id(3), &[7].into()));
    refused.push(write(&mut all[0], "valid", Some("one")));
    demote(&mut all[0], id(3), 1);
    let everything = dump(&all[0]);
    all[2].merge(everything);
    for (by, count) in [(Refuser::Worker, 0), (Refuser::Relay, 1)] {
        let given_up = all[2].remedy(&ids(&refused), by, false).give_up;
        let kinds = Vec::from_iter(given_up.iter().map(|one| &*one.write.key.kind));
        assert_eq!(kinds, [kind::ENDORSEMENT][..count]);
    }
}

fn ids(writes: &[SignedBytes]) -> Vec<WriteId> {
    Vec::from_iter(writes.iter().map(|one| one.clone().open().unwrap().id()))
}
