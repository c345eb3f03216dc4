//! Tests of records, rosters and exchanges.

use shoal_membership::NodeId;

use super::{Claim, Record, Roster, Term};
use crate::lease::{VoterId, Voters};

const A: NodeId = NodeId::from_bytes([1; 16]);
const B: NodeId = NodeId::from_bytes([2; 16]);

/// A is the primary, and B is current.
fn roster() -> Roster {
    let none = Record::default();
    let mut roster = Roster::new(&Claim::starting_empty(
        A,
        Term::default().next(&Voters::default(), 1),
        &none,
        &none,
    ));
    roster.list(&[("data".to_owned(), 0)].into());
    roster.add(B);
    roster
}

#[test]
fn an_old_copy_of_a_listed_replica_is_not_current() {
    let mut roster = roster();
    let copied = roster.latest().clone();
    assert!(copied.is_current_on(B, roster.latest()));
    roster.renew();
    assert!(!copied.is_current_on(B, roster.latest()));
}

#[test]
fn only_replicas_of_an_abandoned_history_are_set_aside() {
    let mut roster = roster();
    let of_b = roster.latest().clone();
    roster.remove(B);
    let (of_a, term) = (roster.latest(), of_b.stamp.term);
    let takeover = |voters| {
        Claim::continuing(B, term.next(voters, 2), &of_b, &of_b)
            .unwrap()
            .first
    };
    let (same, forced) = (
        Voters::default(),
        Voters::forced_by(VoterId { node: B, store: 1 }, None),
    );
    assert!(!takeover(&same).abandons(of_a));
    assert!(takeover(&forced).abandons(of_a));
    assert!(!takeover(&forced).abandons(&of_b));
    let mut restored = Claim::starting_empty(B, term.next(&same, 2), &of_b, of_a).first;
    for _ in 0..20 {
        assert!(restored.abandons(of_a) && restored.abandons(&of_b));
        restored =
            Claim::starting_empty(B, restored.stamp.term.next(&same, 3), &restored, &restored)
                .first;
    }
}

#[test]
fn replicas_whose_records_the_voters_have_forgotten_are_set_aside() {
    let mut roster = roster();
    let old = roster.latest().clone();
    let claim = |node, nonce| {
        Claim::continuing(
            node,
            old.stamp.term.next(&Voters::default(), nonce),
            &old,
            &old,
        )
        .unwrap()
    };
    let (mut rival, from_old_disk) = (Roster::new(&claim(A, 2)), claim(B, 3).first);
    for (roster, renewals) in [(&mut roster, 17), (&mut rival, 1)] {
        for _ in 0..renewals {
            assert!(!from_old_disk.abandons(roster.latest()));
            roster.renew();
        }
        assert!(from_old_disk.abandons(roster.latest()));
    }
}
