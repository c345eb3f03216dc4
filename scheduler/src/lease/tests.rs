//! Whole clusters of voters and holders: leases move in time, and no two machines ever run the same singleton.

#[cfg(feature = "bugs")]
use shoal_membership::bugs::{self, PlantedBug};

use super::*;
use world::World;

mod changing;
mod random;
mod world;

/// The machine that runs the task, and the number of its lease.
#[track_caller]
fn runner(world: &World) -> (usize, u64) {
    assert_eq!(world.broken, None);
    let running = world.running();
    assert_eq!(running.len(), 1, "running on {running:?}");
    (running[0], world.machines[running[0]].task.unwrap().number)
}

#[test]
fn a_dead_holder_is_replaced_within_about_ten_seconds() {
    let mut world = World::with_three_voters(5);
    world.want(3);
    world.run(2);
    let (first, number) = runner(&world);
    assert_eq!(first, 3);
    world.want(4);
    world.run(60);
    assert_eq!(runner(&world), (3, number), "it renews its lease");
    world.cut_power(3);
    world.run(11);
    let (second, later) = runner(&world);
    assert!(second == 4 && later > number);
}

#[test]
fn a_lease_that_is_given_back_moves_within_about_a_second() {
    let mut world = World::with_three_voters(5);
    world.want(3);
    world.run(2);
    world.want(4);
    world.run(5);
    assert_eq!(runner(&world).0, 3);
    world.release(3);
    world.run(2);
    assert_eq!(runner(&world).0, 4);
}

#[test]
fn only_a_side_with_a_majority_has_a_lease() {
    let mut world = World::with_three_voters(5);
    world.want(0);
    world.run(2);
    world.want(4);
    world.machines[0].is_cut_off = true;
    world.run(12);
    assert_eq!(runner(&world).0, 4);
    world.machines[1].is_cut_off = true;
    world.run(10);
    assert!(
        world.running().is_empty(),
        "one of three voters is not enough"
    );
    world.machines[0].is_cut_off = false;
    world.machines[1].is_cut_off = false;
    world.run(20);
    runner(&world);
}

#[test]
fn a_task_goes_on_while_all_voters_are_replaced() {
    let mut world = World::with_three_voters(6);
    world.want(0);
    world.run(2);
    let before = runner(&world);
    world.change_voters(&[3, 4, 5]);
    for _ in 0..30 {
        world.run(1);
        assert_eq!(runner(&world), before);
    }
    assert!(world.voters(0).votes_alone());
    for old in [1, 2] {
        world.cut_power(old);
    }
    world.run(30);
    assert_eq!(
        runner(&world),
        before,
        "the old voters are not needed any more"
    );
}

#[test]
fn a_task_outlasts_an_upgrade_of_its_agent() {
    let mut world = World::new(1, &[100, 100]);
    world.run(10);
    world.want(0);
    world.run(2);
    let before = runner(&world);
    for _ in 0..5 {
        world.restart(0);
        world.run(3);
        assert_eq!(runner(&world), before, "the only voter restarts, too");
    }
}

#[test]
fn a_restarted_voter_waits_until_its_forgotten_leases_have_ended() {
    assert_eq!(after_two_voters_forgot(), None);
}

/// Two of three voters restart while a machine that they can't reach has a lease. Returns the broken rule.
fn after_two_voters_forgot() -> Option<String> {
    let mut world = World::with_three_voters(5);
    world.want(3);
    world.run(2);
    runner(&world);
    world.machines[3].is_cut_off = true;
    world.want(4);
    for voter in [1, 2] {
        world.kill(voter);
        world.start(voter, None);
    }
    world.run(20);
    assert_eq!(world.running(), [4]);
    world.broken
}

#[test]
fn new_voters_wait_until_the_leases_of_the_old_ones_have_ended() {
    assert_eq!(after_a_quick_change(), None);
}

/// The only voter is replaced while a machine that it can't reach has a lease. Returns the broken rule.
fn after_a_quick_change() -> Option<String> {
    let mut world = World::new(1, &[100; 4]);
    world.run(10);
    world.want(2);
    world.run(2);
    runner(&world);
    world.machines[2].is_cut_off = true;
    world.want(3);
    world.change_voters(&[1]);
    world.run(20);
    assert_eq!(world.running(), [3]);
    world.broken
}

#[test]
#[cfg(feature = "bugs")]
fn known_bugs_are_found() {
    let found = |bug, scene: fn() -> Option<String>| {
        bugs::plant(Some(bug));
        let broken = scene();
        bugs::plant(None);
        broken.is_some()
    };
    assert!(found(PlantedBug::LeasesForgotten, after_two_voters_forgot));
    assert!(found(PlantedBug::VotersSettledAtOnce, after_a_quick_change));
}

#[test]
fn a_person_can_start_again_without_most_of_the_voters() {
    let mut world = World::with_three_voters(5);
    world.want(3);
    world.run(2);
    let (_, number) = runner(&world);
    world.cut_power(0);
    world.cut_power(1);
    world.run(30);
    assert!(world.running().is_empty());
    let starter = VoterId {
        node: shoal_membership::NodeId::from_bytes([4; 16]),
        store: 1,
    };
    let forced = Voters::forced_by(starter, Some(world.voters(4)));
    world.next = None;
    world.learn(4, &forced);
    world.learn(3, &forced);
    world.run(8);
    assert!(
        world.running().is_empty(),
        "earlier leases must have ended first"
    );
    world.run(4);
    let (_, later) = runner(&world);
    assert!(later > number);
    // The old voters come back. Before they do anything, they hear of the new epoch.
    for old in [0, 1] {
        world.boot(old);
        world.learn(old, &forced);
        world.want(old);
    }
    world.run(30);
    assert_eq!(runner(&world), (3, later));
}

#[test]
fn nobody_can_use_up_the_numbers_of_leases_by_renewing_one() {
    let node = shoal_membership::NodeId::from_bytes([1; 16]);
    let voters = Voters::founded_by(VoterId { node, store: 1 });
    let kept = Kept::new(1).learning(&voters).unwrap();
    let mut voter = Voter::new(node, kept, None, std::time::Duration::ZERO);
    let wanted = WantedLease {
        service: world::SERVICE,
        number: u64::MAX,
        is_held: true,
    };
    let statement = Statement {
        wanted: vec![wanted],
        ..Statement::default()
    };
    let question = VoterQuestion {
        voters,
        request: Request::Leases(statement),
    };
    let action = voter.answer(node, &question, std::time::Duration::from_secs(60));
    let reply = Reply::Unknown;
    let voter = voter.id();
    assert_eq!(action, VoterAction::Answer(VoterAnswer { voter, reply }));
}

#[test]
fn a_run_continues_only_if_its_disk_has_the_state_of_the_last_run() {
    let first = Voters::founded_by(VoterId {
        node: shoal_membership::NodeId::from_bytes([1; 16]),
        store: 1,
    });
    let old = Kept::new(1).next_run();
    let kept = old.learning(&first).unwrap();
    let now = std::time::Duration::ZERO;
    let granted = || Voter::new(first.members[0].node, kept.clone(), None, now).granted();
    assert!(granted().for_run(&kept.next_run()).is_some());
    assert!(granted().for_run(&old.next_run()).is_none());
}
