//! Searches for an order of events in which two machines run the same singleton, or a mirror loses a write (`mirror.rs`).
//!
//! Each scene has a few voters and machines that run the real code of `lease`, and a limited number of faults. The
//! clocks of the machines are as slow as they may be, and those of the voters as fast. `state.rs` says what can happen.

mod mirror;
mod scene;
mod state;

use std::{env, fmt::Debug, hash::Hash, process::ExitCode};

use mirror::MirrorScene;
use scene::{RULES, Scene};
use shoal_membership::bugs::PlantedBug;
use stateright::{Checker, CheckerBuilder, HasDiscoveries, Model};

/// A scene fails if its search has not ended after this many states.
const STATES_MAX: usize = 200_000_000;

const fn scene(
    name: &'static str,
    voters: &'static [u8],
    next: &'static [u8],
    steps: u32,
    losses: u8,
) -> Scene {
    Scene {
        losses: Some(losses),
        name,
        voters,
        next,
        steps,
        faults: 0,
        is_founded_anew: false,
        holders_vote: false,
        is_of_data: false,
        has_cuts: false,
        bug: None,
    }
}

/// All scenes. The first set of voters votes alone from the start.
static SCENES: [Scene; 10] = [
    Scene {
        faults: 1,
        losses: None,
        ..scene("one voter", &[0], &[], 4, 0)
    },
    scene("one voter is replaced by another", &[0], &[1], 3, 1),
    scene("three voters", &[0, 1, 2], &[], 2, 3),
    Scene {
        holders_vote: true,
        ..scene("two machines that both vote", &[0, 1], &[], 3, 3)
    },
    Scene {
        holders_vote: true,
        ..scene(
            "the second of two machines begins to vote",
            &[0],
            &[0, 1],
            2,
            0,
        )
    },
    Scene {
        is_founded_anew: true,
        ..scene("a zone has lost its voter", &[0], &[1], 4, 2)
    },
    Scene {
        is_founded_anew: true,
        ..scene(
            "a zone has lost two of three voters",
            &[0, 1, 2],
            &[2],
            3,
            1,
        )
    },
    Scene {
        is_of_data: true,
        has_cuts: true,
        faults: 1,
        ..scene("data with three voters", &[0, 1, 2], &[], 7, 0)
    },
    Scene {
        is_of_data: true,
        has_cuts: true,
        ..scene("data whose three voters become one", &[0, 1, 2], &[2], 6, 0)
    },
    Scene {
        is_of_data: true,
        faults: 1,
        losses: None,
        ..scene("data with one voter", &[0], &[], 4, 0)
    },
];

/// Known bugs, each with the number of the scene that must find it.
static BUGS: [(PlantedBug, usize); 6] = [
    (PlantedBug::LapsedLeaseRenewed, 7),
    (PlantedBug::LeasesForgotten, 7),
    (PlantedBug::LeasesForgotten, 0),
    (PlantedBug::VotersSettledAtOnce, 1),
    (PlantedBug::LeaseOutlived, 0),
    (PlantedBug::LeasesForgotten, 5),
];

const fn mirror(
    name: &'static str,
    voters: &'static [u8],
    next: &'static [u8],
    [claims, changes]: [u8; 2],
) -> MirrorScene {
    MirrorScene {
        name,
        voters,
        next,
        claims,
        changes,
        bug: None,
    }
}

static MIRRORS: [MirrorScene; 3] = [
    mirror("a mirror with three voters", &[0, 1, 2], &[], [2, 2]),
    mirror("a mirror whose voter is replaced", &[0], &[1], [2, 2]),
    mirror(
        "a mirror whose three voters become one",
        &[0, 1, 2],
        &[2],
        [1, 1],
    ),
];
static MIRROR_BUGS: [(PlantedBug, usize); 3] = [
    (PlantedBug::StaleReplicaTakesOver, 0),
    (PlantedBug::DropNotAwaited, 0),
    (PlantedBug::RecordsNotHandedOver, 1),
];

fn main() -> ExitCode {
    let more = match env::args().nth(1).as_deref() {
        None | Some("small") => 0,
        Some("deeper") => 1,
        // Scripts may pass a time limit, which no scene needs.
        Some(seconds) if seconds.parse::<u64>().is_ok() => 0,
        Some(_) => {
            eprintln!("usage: tests/model/run [deeper]");
            return ExitCode::FAILURE;
        }
    };
    let mut is_well = true;
    for (bug, scene) in MIRROR_BUGS {
        is_well &= is_found(
            bug,
            MIRRORS[scene].name,
            MirrorScene {
                bug: Some(bug),
                ..MIRRORS[scene].clone()
            },
        );
    }
    for scene in &MIRRORS {
        is_well &= is_right(
            scene.name,
            MirrorScene {
                changes: scene.changes + more,
                ..scene.clone()
            },
        );
    }
    for (bug, scene) in BUGS {
        is_well &= is_found(
            bug,
            SCENES[scene].name,
            Scene {
                bug: Some(bug),
                ..SCENES[scene].clone()
            },
        );
    }
    for scene in &SCENES {
        is_well &= is_right(
            scene.name,
            Scene {
                steps: scene.steps + u32::from(more),
                ..scene.clone()
            },
        );
    }
    ExitCode::from(u8::from(!is_well))
}

trait Searchable:
    Model<State: Clone + Debug + Hash + PartialEq + Send + Sync, Action: Clone + Debug + PartialEq>
    + Send
    + Sync
    + 'static
{
}
impl Searchable for Scene {}
impl Searchable for MirrorScene {}

fn is_rule(name: &str) -> bool {
    RULES.contains(&name) || name == mirror::RULE
}

fn search<M: Searchable>(scene: M) -> CheckerBuilder<M> {
    scene
        .checker()
        .target_state_count(STATES_MAX)
        .finish_when(HasDiscoveries::AnyFailures)
}

/// Searches a scene depth first, which needs little memory. Returns whether no state breaks a rule.
fn is_right(name: &str, scene: impl Searchable) -> bool {
    let result = search(scene).spawn_dfs().join();
    let mut is_right = result.state_count() < STATES_MAX;
    println!(
        "{name}: {} states, up to {} events, {}",
        result.unique_state_count(),
        result.max_depth(),
        if is_right { "complete" } else { "NOT complete" }
    );
    for (name, path) in result.discoveries() {
        if is_rule(name) {
            println!("BROKEN: {name}: {path}");
            is_right = false;
        } else {
            println!("  it happens that {name}");
        }
    }
    is_right
}

/// Searches breadth first, so that the example is short. Returns whether the bug breaks a rule.
fn is_found(bug: PlantedBug, name: &str, scene: impl Searchable) -> bool {
    let found = search(scene).spawn_bfs().join().discoveries();
    let broken = found
        .iter()
        .find_map(|(name, path)| is_rule(name).then_some(path));
    match broken {
        Some(path) => println!("{bug:?} is found in \"{name}\": {path}"),
        None => println!("NOT FOUND: {bug:?} in \"{name}\""),
    }
    broken.is_some()
}
