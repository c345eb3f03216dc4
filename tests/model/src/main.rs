//! Searches for an order of events in which two machines run the same singleton.
//!
//! Each scene has a few voters and machines that run the real code of `lease`, and a limited number of faults. The
//! clocks of the machines are as slow as they may be, and those of the voters as fast. `state.rs` says what can happen.

mod scene;
mod state;

use std::{env, process::ExitCode};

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
        bug: None,
    }
}

/// All scenes. The first set of voters votes alone from the start.
static SCENES: [Scene; 7] = [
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
];

/// Known bugs, each with the number of the scene that must find it.
static BUGS: [(PlantedBug, usize); 4] = [
    (PlantedBug::LeasesForgotten, 0),
    (PlantedBug::VotersSettledAtOnce, 1),
    (PlantedBug::LeaseOutlived, 0),
    (PlantedBug::LeasesForgotten, 5),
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
    let found = BUGS
        .iter()
        .filter(|(bug, scene)| is_found(*bug, &SCENES[*scene]))
        .count();
    let right = SCENES
        .iter()
        .filter(|scene| {
            is_right(Scene {
                steps: scene.steps + more,
                ..(*scene).clone()
            })
        })
        .count();
    ExitCode::from(u8::from((found, right) != (BUGS.len(), SCENES.len())))
}

fn search(scene: Scene) -> CheckerBuilder<Scene> {
    scene
        .checker()
        .target_state_count(STATES_MAX)
        .finish_when(HasDiscoveries::AnyFailures)
}

/// Searches a scene depth first, which needs little memory. Returns whether no state breaks a rule.
fn is_right(scene: Scene) -> bool {
    let name = scene.name;
    let result = search(scene).spawn_dfs().join();
    let mut is_right = result.state_count() < STATES_MAX;
    println!(
        "{name}: {} states, up to {} events, {}",
        result.unique_state_count(),
        result.max_depth(),
        if is_right { "complete" } else { "NOT complete" }
    );
    for (name, path) in result.discoveries() {
        if RULES.contains(&name) {
            println!("BROKEN: {name}: {path}");
            is_right = false;
        } else {
            println!("  it happens that {name}");
        }
    }
    is_right
}

/// Searches breadth first, so that the example is short. Returns whether the bug breaks a rule.
fn is_found(bug: PlantedBug, scene: &Scene) -> bool {
    let found = search(Scene {
        bug: Some(bug),
        ..scene.clone()
    })
    .spawn_bfs()
    .join()
    .discoveries();
    let broken = RULES.iter().find_map(|rule| found.get(rule));
    match broken {
        Some(path) => println!("{bug:?} is found in \"{}\": {path}", scene.name),
        None => println!("NOT FOUND: {bug:?} in \"{}\"", scene.name),
    }
    broken.is_some()
}
