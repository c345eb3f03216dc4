//! Tests of fences: a task that needs a lease ends before its lease, even if the agent or a part of the fence is dead
//! or frozen.

use std::{fs, time::Duration};

use nix::{
    sys::signal::{Signal, kill},
    time::{ClockId, clock_gettime},
    unistd::Pid,
};
use shoal::runtime::{Fence, LogOptions};
use shoal_scheduler::task::TaskId;

use crate::{
    limits::is_skipped,
    machine::{Machine, exit_of, is_alive, read_all, shell, text, until},
};

/// Long enough to start a task on a busy machine.
const SHORT: Duration = Duration::from_secs(5);
const LONG: Duration = Duration::from_secs(600);

const NOT_RENEWED: &str = "task: killed, because this node could not renew the service's lease";
const FENCE_DIED: &str = "task: killed, because a process that guards the service's lease died";

fn uptime() -> Duration {
    clock_gettime(ClockId::CLOCK_BOOTTIME).unwrap().into()
}

fn lease(length: Duration) -> Fence {
    Fence {
        lease: 42,
        until: uptime() + length,
    }
}

/// Waits until a process is dead, and fails if it is seen alive after this uptime. The test itself may be late.
async fn expect_death_before(pid: Pid, limit: Duration) {
    until("the task is dead", || {
        let (now, lives) = (uptime(), is_alive(pid));
        assert!(
            !lives || now < limit,
            "still alive {:?} after its lease",
            now - limit
        );
        !lives
    })
    .await;
}

/// The arguments of a process, with a space after each.
fn arguments(pid: Pid) -> String {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&line).replace('\0', " ")
}

fn all_processes() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.map(Pid::from_raw)
}

/// The two processes of a task's fence, as far as they run. The first one listens to the agent.
fn fence_of(task: TaskId) -> Vec<Pid> {
    let is_there = |pid: &Pid| {
        fs::read_link(format!("/proc/{pid}/cwd"))
            .is_ok_and(|folder| folder.ends_with(task.to_string()))
    };
    let mut fence: Vec<Pid> = all_processes().filter(is_there).collect();
    fence.retain(|pid| arguments(*pid).contains("__fence"));
    fence.sort_by_key(|pid| arguments(*pid).ends_with(" second "));
    fence
}

async fn fence_with_two_processes(task: TaskId) -> [Pid; 2] {
    until("the fence has two processes", || fence_of(task).len() == 2).await;
    fence_of(task).try_into().unwrap()
}

#[tokio::test]
async fn a_task_ends_before_its_lease_although_the_agent_is_dead() {
    let mut machine = Machine::new();
    let fence = lease(SHORT);
    let stubborn = "trap '' TERM; while :; do sleep 0.05; done";
    let task = machine.start_fenced(shell(stubborn), fence);
    let pid = Pid::from_raw(machine.running(task).await.pid as i32);
    machine.stop_agent();
    assert!(is_alive(pid));
    expect_death_before(pid, fence.until).await;
    until("its parent and its fence have ended", || {
        machine.processes(task).is_empty() && fence_of(task).is_empty()
    })
    .await;
    let adopted = machine.start_agent().await;
    let (code, error, stopped) = exit_of(adopted[0].change.clone());
    assert_eq!((code, stopped), (137, true));
    assert!(error.starts_with(NOT_RENEWED), "{error}");
}

#[tokio::test]
async fn a_fence_finds_processes_that_have_left_their_task() {
    if is_skipped(
        "a_fence_finds_processes_that_have_left_their_task",
        &["pids"],
    ) {
        return;
    }
    let mut machine = Machine::new();
    let mark = format!("sleep 1{}", std::process::id());
    // This process has a session of its own, and no environment by which it could be recognised.
    let line = format!("env -i setsid {mark} & sleep 1000");
    let task = machine.start_fenced(shell(&line), lease(SHORT));
    let live = machine.running(task).await;
    let is_there = || all_processes().any(|pid| arguments(pid).trim_end() == mark);
    until("the process has started", is_there).await;
    machine.stop_agent();
    kill(machine.parent_of(&live), Signal::SIGKILL).unwrap();
    until("the process is dead", || !is_there()).await;
}

#[tokio::test]
async fn a_renewed_lease_keeps_its_task_alive() {
    let mut machine = Machine::new();
    let fence = lease(SHORT);
    let task = machine.start_fenced(shell("sleep 1000"), fence);
    let pid = Pid::from_raw(machine.running(task).await.pid as i32);
    let renewed = fence.until + Duration::from_secs(2);
    machine.runtime().extend(task, renewed);
    until("the first lease has ended", || uptime() > fence.until).await;
    assert!(is_alive(pid));
    let (_, error, _) = machine.exit(task).await;
    assert!(error.starts_with(NOT_RENEWED), "{error}");
    assert!(uptime() > fence.until + Duration::from_secs(1));
}

#[tokio::test]
async fn if_a_process_of_the_fence_dies_the_task_dies_at_once() {
    let mut machine = Machine::new();
    for index in [0, 1] {
        let task = machine.start_fenced(shell("sleep 1000"), lease(LONG));
        machine.running(task).await;
        let fence = fence_with_two_processes(task).await;
        kill(fence[index], Signal::SIGKILL).unwrap();
        let (code, error, stopped) = machine.exit(task).await;
        assert_eq!((code, stopped), (137, true));
        assert!(error.starts_with(FENCE_DIED), "{error}");
        until("the fence has ended", || fence_of(task).is_empty()).await;
    }
}

#[tokio::test]
async fn if_the_whole_fence_dies_the_agent_kills_the_task() {
    let mut machine = Machine::new();
    let fence = lease(LONG);
    let task = machine.start_fenced(shell("sleep 1000"), fence);
    machine.running(task).await;
    let processes = fence_with_two_processes(task).await;
    for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
        for pid in processes {
            kill(pid, signal).unwrap();
        }
    }
    machine.runtime().extend(task, fence.until + SHORT);
    let (_, error, _) = machine.exit(task).await;
    assert!(error.starts_with(FENCE_DIED), "{error}");
}

#[tokio::test]
async fn a_frozen_process_of_the_fence_does_not_save_the_task() {
    let mut machine = Machine::new();
    for index in [0, 1] {
        let fence = lease(SHORT);
        let task = machine.start_fenced(shell("sleep 1000"), fence);
        let pid = Pid::from_raw(machine.running(task).await.pid as i32);
        let frozen = fence_with_two_processes(task).await[index];
        kill(frozen, Signal::SIGSTOP).unwrap();
        expect_death_before(pid, fence.until).await;
        kill(frozen, Signal::SIGKILL).unwrap();
        let (_, error, _) = machine.exit(task).await;
        assert!(error.starts_with(NOT_RENEWED), "{error}");
    }
}

#[tokio::test]
async fn a_fence_ends_with_its_task() {
    let mut machine = Machine::new();
    let task = machine.start_fenced(shell("echo $SHOAL_LEASE; exit 3"), lease(LONG));
    let error = "task: non-zero exit (3)".to_owned();
    assert_eq!(machine.exit(task).await, (3, error, false));
    let log = read_all(machine.runtime().logs(task, LogOptions::default())).await;
    assert_eq!(text(&log), "42");
    until("the fence has ended", || fence_of(task).is_empty()).await;
}

#[tokio::test]
async fn a_task_does_not_start_after_its_lease() {
    let mut machine = Machine::new();
    let task = machine.start_fenced(shell("sleep 1000"), lease(Duration::ZERO));
    let reason = machine.refusal(task).await;
    assert!(reason.contains("the lease has already ended"), "{reason}");
}
