//! Machines that lose power and return, and agents that pause.

use std::time::Duration;

use nix::sys::signal::Signal;
use shoal_tests::{Cluster, Running, always_for, within};

const HEALED: Duration = Duration::from_secs(20);
const SETTLED: Duration = Duration::from_secs(60);

/// The tasks that don't run on this node.
fn not_on(node: &str, running: &[Running]) -> Vec<Running> {
    let others = running.iter().filter(|task| task.node != node);
    others.cloned().collect()
}

/// Checks that all of these tasks still run, as the same processes.
fn still_run(cluster: &Cluster, tasks: &[Running]) -> Result<(), String> {
    let now = cluster.processes();
    match tasks.iter().find(|task| !now.contains(task)) {
        None => Ok(()),
        Some(gone) => Err(format!("{gone:?} is gone; there are {now:#?}")),
    }
}

#[test]
fn tasks_of_a_dead_machine_start_elsewhere_and_its_return_moves_few_of_them_back() {
    let mut cluster = Cluster::of(5);
    cluster[0].create_service("web", 7);
    let before = cluster.runs_once("web", 7).unwrap();
    let victim = (1..5)
        .find(|at| before.iter().any(|task| task.node == cluster[*at].id()))
        .unwrap();
    let id = cluster[victim].id();
    let spared = not_on(&id, &before);
    cluster[victim].cut_power();
    let healed = cluster.wait_until_settled("web", 7, HEALED);
    still_run(&cluster, &spared).unwrap();

    cluster[victim].start(&[]);
    cluster.wait_until_all_ready();
    // A returned node takes its slots back after at least ten seconds. Until then nothing changes.
    always_for(Duration::from_secs(5), "nothing moves yet", || {
        still_run(&cluster, &healed)
    });
    let lost = before.len() - spared.len();
    let settled = cluster.wait_until_settled("web", 7, SETTLED);
    always_for(Duration::from_secs(12), "few tasks move back", || {
        let moved = cluster
            .processes()
            .into_iter()
            .filter(|task| !healed.contains(task));
        match moved.count() {
            moved if moved <= lost + 1 => Ok(()),
            moved => Err(format!(
                "{moved} tasks moved for {lost} that were lost: {settled:#?}"
            )),
        }
    });
    cluster.wait_until_settled("web", 7, SETTLED);
}

#[test]
fn two_of_five_nodes_accept_changes_and_the_others_learn_them_when_they_return() {
    let mut cluster = Cluster::of(5);
    cluster[0].create_service("web", 5);
    for at in [0, 1, 2] {
        cluster[at].cut_power();
    }
    cluster.wait_until_settled("web", 5, HEALED);
    cluster[3].create_service("new", 4);
    cluster.runs_once("new", 4).unwrap();
    cluster[4].shoal(&["service", "scale", "web=3"]).ok();
    for at in [0, 1, 2] {
        cluster[at].start(&[]);
    }
    cluster.wait_until_all_ready();
    cluster.wait_until_in_sync(HEALED);
    let expected = [("new".to_owned(), 4), ("web".to_owned(), 3)];
    for at in 0..5 {
        assert_eq!(cluster[at].services().unwrap(), expected.clone().into());
    }
    cluster.wait_until_settled("web", 3, SETTLED);
    cluster.wait_until_settled("new", 4, SETTLED);
}

#[test]
fn a_paused_agent_does_not_make_other_nodes_restart_healthy_tasks() {
    let mut cluster = Cluster::of(5);
    cluster[0].create_service("web", 5);
    let before = cluster.runs_once("web", 5).unwrap();
    let paused = cluster[2].id();
    let healthy = not_on(&paused, &before);
    cluster[2].signal(Signal::SIGSTOP);
    always_for(Duration::from_secs(10), "no healthy task ends", || {
        still_run(&cluster, &healthy)
    });
    cluster[2].signal(Signal::SIGCONT);
    cluster.wait_until_all_ready();
    always_for(Duration::from_secs(5), "no healthy task ends", || {
        still_run(&cluster, &healthy)
    });
    cluster.wait_until_settled("web", 5, SETTLED);
    still_run(&cluster, &healthy).unwrap();
}

#[test]
fn a_node_that_starts_without_the_others_runs_its_own_tasks_again() {
    let mut cluster = Cluster::of(3);
    cluster[0].create_service("web", 6);
    let id = cluster[1].id();
    let before = cluster.runs_once("web", 6).unwrap();
    let own = before.iter().filter(|task| task.node == id);
    let own: Vec<String> = own.map(|task| task.slot.clone()).collect();
    for at in 0..3 {
        cluster[at].cut_power();
    }
    cluster[1].start(&[]);
    shoal_tests::within(HEALED, "its own tasks run", || {
        let running = cluster.processes_of("web");
        let runs = |slot: &String| running.iter().any(|task| task.slot == *slot);
        match own.iter().all(runs) {
            true => Ok(()),
            false => Err(format!("{running:#?}, and its own were {own:?}")),
        }
    });
    cluster.wait_until_settled("web", 6, SETTLED);
    cluster[1].create_service("alone", 1);
    cluster[0].start(&[]);
    cluster[2].start(&[]);
    cluster.wait_until_all_ready();
    cluster.wait_until_in_sync(HEALED);
    cluster.wait_until_settled("web", 6, SETTLED);
    assert_eq!(cluster[2].services().unwrap().len(), 2);
}

/// Other tests rely on this: a process that is left would count as a task.
#[test]
fn a_power_cut_ends_a_running_health_check() {
    let mut cluster = Cluster::of(1);
    let create = ["service", "create", "-d", "--name", "web"];
    let check = [
        "--health-cmd",
        "exec sleep 60",
        "--health-interval",
        "300ms",
    ];
    cluster[0]
        .shoal(&[&create[..], &check, &["scratch", "sleep", "100000"]].concat())
        .ok();
    within(
        Duration::from_secs(20),
        "the task and its check run",
        || match cluster.processes().len() {
            2 => Ok(()),
            number => Err(number.to_string()),
        },
    );
    cluster[0].cut_power();
    assert_eq!(cluster.processes(), []);
}
