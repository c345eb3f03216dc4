//! Checks the argument in ARCHITECTURE.md that registries converge: for all histories of three nodes within small bounds, and for
//! random longer ones of more nodes.

mod nodes;
mod search;

use rand::{SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use self::{
    nodes::{Action, Action::*, Event},
    search::search,
};
use super::*;

/// The exchanges between all nodes must end after this many rounds.
const ROUNDS_MAX: usize = 40;

const PURGE_AND_DEMOTION: &[Event] = &[(0, Remove(0)), (0, Purge), (1, Demote(0)), (2, Restore)];
const PROMOTION_AND_REMOVAL: &[Event] = &[
    (0, Demote(2)),
    (1, Promote(2)),
    (0, Expel(1)),
    (2, Write(0)),
];
/// Longer histories, each of a few chosen events.
const SCENES: [&[Event]; 7] = [
    PURGE_AND_DEMOTION,
    PROMOTION_AND_REMOVAL,
    &[
        (0, Remove(0)),
        (0, Purge),
        (1, Expel(0)),
        (2, Restore),
        (2, Write(0)),
    ],
    &[
        (0, Remove(0)),
        (0, Purge),
        (1, Expel(0)),
        (1, Purge),
        (2, Restore),
    ],
    &[
        (0, Write(0)),
        (0, Remove(0)),
        (0, Purge),
        (1, Write(0)),
        (0, Restore),
    ],
    &[(0, Demote(1)), (1, Demote(0)), (1, Write(0)), (1, Restore)],
    &[
        (0, Write(0)),
        (1, ReportStolen(0)),
        (2, Demote(1)),
        (0, Demote(2)),
    ],
];

fn actions(nodes: usize, names: u8) -> Vec<Action> {
    let entries = (0..names).flat_map(|name| [Write(name), Remove(name)]);
    let roles = (0..nodes).flat_map(|of| [Demote(of), Promote(of), Expel(of), ReportStolen(of)]);
    entries.chain(roles).chain([Purge, Restore]).collect()
}

fn converges(events: &[Event], most: u32) {
    let covered = search(events, most).unwrap_or_else(|what| panic!("{what}"));
    println!("{covered:?}");
    assert!(
        covered.events == most && covered.agreed > covered.disputed,
        "{covered:?}"
    );
}

fn all_histories_converge(most: u32) {
    let of_node = |at| actions(3, 1).into_iter().map(move |action| (at, action));
    converges(&Vec::from_iter((0..3).flat_map(of_node)), most);
}

#[test]
fn all_histories_of_two_events_converge() {
    all_histories_converge(2);
}

#[test]
#[ignore = "takes minutes"]
fn all_histories_of_three_events_converge() {
    all_histories_converge(3);
}

#[test]
fn all_orders_of_the_events_of_a_scene_converge() {
    for scene in SCENES {
        println!("{scene:?}");
        converges(scene, u32::try_from(scene.len()).unwrap());
    }
}

#[cfg(feature = "bugs")]
#[test]
fn the_search_finds_the_faults_of_earlier_rules() {
    for (bug, scene) in [
        (PlantedBug::PurgeSparesHeldWrites, PURGE_AND_DEMOTION),
        (PlantedBug::OwnPromotionEndorsed, PROMOTION_AND_REMOVAL),
    ] {
        bugs::plant(Some(bug));
        let found = search(scene, 4);
        bugs::plant(None);
        let found = found.unwrap_err();
        assert!(found.contains("differ for good"), "{bug:?}: {found}");
    }
}

#[derive(Clone, Debug)]
enum Step {
    Event(Event),
    BackUp(usize),
    /// One node gets those of another's writes whose bits are set. That one may react to what is refused.
    Send(usize, usize, u32, bool),
    /// All nodes exchange writes until nothing changes.
    Rest,
}

const NODES: usize = 5;

fn histories(actions: Vec<Action>) -> impl Strategy<Value = Vec<Step>> {
    let node = || 0..NODES;
    let mask = prop_oneof![Just(u32::MAX), any::<u32>()];
    let ordinary = proptest::sample::select(vec![Write(0), Write(1), Remove(0), Remove(1), Purge]);
    let step = prop_oneof![
        3 => (node(), proptest::sample::select(actions)).prop_map(Step::Event),
        5 => (node(), ordinary).prop_map(Step::Event),
        1 => node().prop_map(|at| Step::Event((at, Restore))),
        1 => node().prop_map(Step::BackUp),
        8 => (node(), node(), mask, any::<bool>()).prop_map(|(a, b, c, d)| Step::Send(a, b, c, d)),
        1 => Just(Step::Rest),
    ];
    proptest::collection::vec(step, 0..80)
}

fn send(all: &mut [Registry], (from, to): (usize, usize), mask: u32, insists: bool) {
    if !nodes::can_talk(&all[from], &all[to]) {
        return;
    }
    let writes = nodes::news(&all[from], &all[to])
        .into_iter()
        .zip((0..32).cycle());
    let writes = writes.filter_map(|(write, bit)| (mask >> bit & 1 == 1).then_some(write));
    let refused = nodes::deliver(&mut all[to], writes.collect());
    if insists {
        let other = all[to].clone();
        nodes::insist(&mut all[from], &other, &refused);
    }
}

fn come_to_rest(all: &mut [Registry]) -> Result<(), String> {
    let roots = |all: &[Registry]| Vec::from_iter(all.iter().map(|one| one.digests.root()));
    let mut pairs =
        Vec::from_iter((0..NODES).flat_map(|from| (0..NODES).map(move |to| (from, to))));
    let mut rng = ChaCha8Rng::seed_from_u64(0);
    for _ in 0..ROUNDS_MAX {
        let mut is_quiet = true;
        // Agents choose their peers at random. In a fixed order, a removed node could always be the quicker one.
        pairs.shuffle(&mut rng);
        for pair in pairs.iter().copied() {
            let before = roots(all);
            send(all, pair, u32::MAX, true);
            is_quiet &= roots(all) == before;
        }
        if is_quiet {
            return nodes::check_at_rest(&Vec::from_iter(all.iter())).map(drop);
        }
    }
    // A worker between two managers that dispute a theft may follow them in turn.
    match nodes::check_at_rest(&Vec::from_iter(all.iter())) {
        Ok(false) => Ok(()),
        other => Err(format!("the exchanges never end: {other:?}")),
    }
}

/// Runs a history to its rest. Returns all writes that were made in it.
fn run(history: &[Step]) -> Result<BTreeMap<u128, SignedBytes>, String> {
    let mut all = nodes::cluster_of(u8::try_from(NODES).unwrap());
    let (mut backups, mut made) = (all.clone(), BTreeMap::new());
    for step in [Step::Rest].iter().chain(history).chain(&[Step::Rest]) {
        match *step {
            Step::Event(event @ (at, _)) => {
                let after = nodes::after(&Vec::from_iter(&all), &backups[at], event);
                all[at] = after.unwrap_or_else(|| all[at].clone());
            }
            Step::BackUp(at) => backups[at] = all[at].clone(),
            Step::Send(from, to, mask, insists) => send(&mut all, (from, to), mask, insists),
            Step::Rest => {
                come_to_rest(&mut all)?;
                // Agents purge by themselves when they agree.
                let at = made.len() % NODES;
                let after = nodes::after(&Vec::from_iter(&all), &backups[at], (at, Purge));
                all[at] = after.unwrap_or_else(|| all[at].clone());
            }
        }
        let held = all.iter().flat_map(|one| one.held_where(|_| true));
        made.extend(held.map(|signed| (signed.hash, signed.to_bytes())));
    }
    come_to_rest(&mut all).map(|()| made)
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn long_histories_converge(history in histories(actions(NODES, 3))) {
        run(&history).map_err(TestCaseError::fail)?;
    }

    #[test]
    fn among_managers_the_same_writes_give_the_same_registry_in_any_order(
        history in histories(actions(0, 3)),
        seed: u64,
    ) {
        let mut writes = Vec::from_iter(run(&history).map_err(TestCaseError::fail)?.into_values());
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let roots = nodes::cluster_of(u8::try_from(NODES).unwrap()).into_iter().map(|mut node| {
            writes.shuffle(&mut rng);
            for write in &writes {
                node.merge(vec![write.clone()]);
            }
            node.digests.root()
        });
        prop_assert_eq!(BTreeSet::from_iter(roots).len(), 1);
    }
}
