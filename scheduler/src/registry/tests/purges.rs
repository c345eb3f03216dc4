//! A node whose disk was restored from a backup doesn't bring removed entries back.

use super::*;

/// Two registries, after the first has purged its removal of `a`. The second has the state from before that removal.
fn purged(without_kept: bool) -> (Registry, Registry, Vec<SignedBytes>) {
    let [mut first, mut old] = <[Registry; 2]>::try_from(registries(2)).unwrap();
    let writes = ["stays", "a"].map(|name| write(&mut first, name, Some("one")));
    old.merge(writes.to_vec());
    write(&mut first, "a", None);
    let (key, mut payload) = first.purge_of(&first.own_tombstones()).unwrap();
    if without_kept {
        let record: crate::payload::PurgeRecord = serde_json::from_slice(&payload).unwrap();
        payload = json(&record).unwrap();
    }
    let sent = removing::publish(&mut first, vec![(key.clone(), payload)]);
    first.settle(&[key].into());
    assert_eq!(first.tombstones().count(), 0);
    (first, old, sent)
}

#[test]
fn a_purge_alone_drops_what_an_old_disk_has_brought_back() {
    let (mut first, mut old, purge) = purged(false);
    assert_eq!(first.merge(dump(&old)).purged, 1);
    old.merge(purge);
    assert_eq!(old.digests().root(), first.digests().root());
    let mut empty = registries(2).remove(1);
    empty.merge(dump(&first));
    assert_eq!(payload(&empty, "stays").unwrap(), b"one");
}

#[test]
fn the_purge_of_an_earlier_version_is_renewed_once() {
    let (first, mut old, _) = purged(true);
    let mut second = registries(2).remove(1);
    second.merge(dump(&first));
    assert_eq!(payload(&second, "stays").unwrap(), b"one");
    assert!(second.has_purge_to_renew());
    let renewed = second.purge_of(&BTreeSet::new()).unwrap();
    removing::publish(&mut second, vec![renewed]);
    assert!(!second.has_purge_to_renew());
    old.merge(dump(&second));
    assert_eq!(payload(&old, "a"), None);
    assert_eq!(old.digests().root(), second.digests().root());
}

#[test]
fn the_purge_of_a_removed_node_is_renewed_except_for_dots_that_are_yet_to_come() {
    for (last, is_renewed) in [(0, true), (1, false)] {
        let [mut first, mut thief] = <[Registry; 2]>::try_from(registries(2)).unwrap();
        let dot = write(&mut first, "a", Some("one"))
            .open()
            .unwrap()
            .write
            .dot();
        let Actor { node, generation } = first.author();
        // The removal takes at most two further dots.
        let record = serde_json::json!({"LastDots": [[node.to_string(), generation, dot + last * 9]], "Kept": [[dot]]});
        let key = Key::system(kind::PURGE, thief.author().node.to_string());
        first.merge(removing::publish(
            &mut thief,
            vec![(key, json(&record).unwrap())],
        ));
        assert!(!first.has_purge_to_renew());
        removing::remove(&mut first, &thief);
        assert_eq!(first.has_purge_to_renew(), is_renewed);
        let renewed = first.purge_of(&BTreeSet::new()).unwrap();
        removing::publish(&mut first, vec![renewed]);
        assert!(!first.has_purge_to_renew());
        let later = write(&mut first, "b", Some("two")).open().unwrap();
        assert!(!first.is_purged(&later));
    }
}

proptest! {
    #[test]
    fn a_purge_with_any_numbers_leaves_members_and_facts(
        last: u64,
        kept in proptest::collection::vec(proptest::collection::vec(any::<u64>(), 0..4), 0..3),
    ) {
        let mut all = registries(2);
        let Actor { node, generation } = all[0].author();
        let facts = Key::system(kind::FACTS, node.to_string());
        removing::publish(&mut all[0], vec![(facts, b"{}".to_vec())]);
        let record = serde_json::json!({"LastDots": [[node.to_string(), generation, last], ["x", 0, 0]], "Kept": kept});
        let key = Key::system(kind::PURGE, all[1].author().node.to_string());
        let purge = removing::publish(&mut all[1], vec![(key, json(&record).unwrap())]);
        all[0].merge(purge);
        prop_assert_eq!(all[0].entries().count(), 4);
    }
}

#[test]
fn a_restored_disk_does_not_bring_purged_entries_back() {
    let mut all = registries(2);
    let old = write(&mut all[0], "a", Some("one"));
    let mut image = all[1].clone();
    image.receive(vec![old.clone()]);
    let removal = write(&mut all[0], "a", None).open().unwrap();
    write(&mut all[0], "b", Some("stays"));
    let (by, last) = (all[0].author().node, removal.write.clock);
    let horizon = last
        .iter()
        .map(|(actor, dot)| (*actor, [(by, *dot)].into()));
    all[0].purge([(by, removal.hash)].into());
    all[0].refuse_up_to(horizon.collect());
    let received = all[0].receive(vec![old]);
    assert_eq!((received.refused_count, received.purged), (1, 1));

    let differs =
        |bucket: &usize| all[0].digests().buckets()[*bucket] != image.digests().buckets()[*bucket];
    let differing = (0..BUCKETS).filter(differs);
    let theirs: Vec<(u8, Vec<(u64, u64)>)> = differing
        .map(|bucket| (bucket as u8, all[0].digests().leaves(bucket)))
        .collect();
    assert!(
        !image.has_all_of(&[], &theirs),
        "the old disk lacks an entry"
    );
    let given = image.receive(dump(&all[0])).given;
    assert!(image.has_all_of(&given, &theirs));
    let outdated = image.outdated(&last, &given, &theirs);
    assert_eq!(outdated.len(), 1);
    image.drop_outdated(&outdated);
    assert_eq!(image.digests().root(), all[0].digests().root());
    assert_eq!(payload(&image, "b").unwrap(), b"stays");
}

#[test]
fn a_node_that_drops_a_refused_write_accepts_the_older_write_that_the_others_hold() {
    let mut all = registries(2);
    let old = write(&mut all[0], "a", Some("one"));
    all[1].receive(vec![old.clone()]);
    let later = write(&mut all[1], "a", Some("two")).open().unwrap();
    let author = all[0].author();
    let last = BTreeMap::from([(author.node, u64::MAX)]);
    all[1].refuse_up_to([(author, last)].into());
    assert_eq!(
        all[1].receive(vec![old.clone()]).refused_count,
        0,
        "it is covered"
    );
    // The others refuse the later write, because its author had been demoted.
    all[1].let_go(&[later.id()]);
    assert_eq!(payload(&all[1], "a"), None);
    assert_eq!(all[1].receive(vec![old]).refused_count, 0);
    assert_eq!(payload(&all[1], "a").unwrap(), b"one");
}
