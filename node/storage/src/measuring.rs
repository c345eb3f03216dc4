//! Tells the peer how much memory and data the tasks of this machine have, and what is left.
//!
//! Memory comes from /proc, because Raspberry Pi OS has no control group for it. A page that processes share counts once, and cached
//! files don't count.

use std::{collections::BTreeMap, fs, time::Duration};

use shoal_runtime::Process;
use shoal_scheduler::{
    capacity::{Sample, is_measured},
    recovery::Finding,
    task::{ServiceId, TaskState},
    view::ClusterView,
};
use tokio::{task::spawn_blocking, time::sleep};

use crate::{drills::Drills, files, standbys::Standbys};

/// The pause after a task has started or ended. Each further one is longer by this, up to a limit.
const PACE: Duration = Duration::from_secs(3);
const PACES_MAX: u32 = 10;

pub(crate) async fn run(drills: &Drills) {
    let machine = &*drills.machine;
    let (mut views, mut before, mut paces) = (machine.view.clone(), Vec::new(), 0);
    let mut system = u64::MAX;
    while views
        .wait_for(|view| view.services.values().any(|one| is_measured(&one.spec)))
        .await
        .is_ok()
    {
        let most = PACES_MAX.min(paces + 1);
        paces = most;
        for _ in 0..most {
            sleep(PACE).await;
            let now = processes(&machine.view.borrow());
            if now != before {
                (before, paces) = (now, 0);
                break;
            }
        }
        let was_busy = has_passing_use(drills);
        if let Some(mut sample) = sample(&drills.standbys, before.clone()).await {
            if was_busy || has_passing_use(drills) || processes(&machine.view.borrow()) != before {
                sample.system = sample.system.min(system);
            }
            system = sample.system;
            machine.tell(Finding::Measured(sample)).await;
        }
    }
}

/// Whether memory is used that must not count as that of other programs. A task that starts has its footprint already, and a drill
/// ends as soon as a machine fails.
fn has_passing_use(drills: &Drills) -> bool {
    let view = drills.machine.view.borrow().clone();
    let mut own = view
        .tasks
        .values()
        .filter(|task| task.node == view.this_node);
    own.any(|task| task.report.state == TaskState::Starting) || drills.is_under_way()
}

/// The cache that ZFS gives back under pressure. The kernel does not count it as available.
fn zfs_cache() -> u64 {
    let text = fs::read_to_string("/proc/spl/kstat/zfs/arcstats").unwrap_or_default();
    let [size, least] = ["size ", "c_min "].map(|name| {
        text.lines()
            .find_map(|line| line.strip_prefix(name)?.rsplit(' ').next()?.parse().ok())
            .unwrap_or(0)
    });
    u64::saturating_sub(size, least)
}

/// The first processes of the tasks that are measured.
fn processes(view: &ClusterView) -> Vec<(ServiceId, i32)> {
    let own = view
        .tasks
        .values()
        .filter(|task| task.node == view.this_node)
        .map(|task| &task.report);
    let measured = own.filter(|task| {
        task.state == TaskState::Running
            && view
                .services
                .get(&task.service)
                .is_some_and(|one| is_measured(&one.spec))
    });
    measured
        .filter_map(|task| {
            Some((
                task.service,
                task.pid.filter(|pid| *pid > 1)?.try_into().ok()?,
            ))
        })
        .collect()
}

async fn sample(standbys: &Standbys, tasks: Vec<(ServiceId, i32)>) -> Option<Sample> {
    let volumes = standbys.machine.engine_folder().await;
    let reading = spawn_blocking(move || {
        let mut sample = read_memory(&tasks);
        sample.disk = volumes.and_then(|folder| files::free_bytes(&folder).ok());
        sample
    });
    let mut sample = reading.await.ok()?;
    let copied = standbys.machine.overview.borrow().copied.clone();
    for data in copied {
        if let Some(bytes) = standbys.copied_bytes(&data.name) {
            sample
                .data
                .extend(data.services.iter().map(|id| (*id, bytes)));
        }
    }
    Some(sample)
}

fn read_memory(tasks: &[(ServiceId, i32)]) -> Sample {
    let (mut sample, mut children) = (Sample::default(), BTreeMap::<i32, Vec<i32>>::new());
    for process in Process::all().take_while(|_| !tasks.is_empty()) {
        children
            .entry(process.parent.as_raw())
            .or_default()
            .push(process.pid.as_raw());
    }
    let machine = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    sample.system = bytes(&machine, &["MemTotal"])
        .saturating_sub(bytes(&machine, &["MemAvailable"]) + zfs_cache());
    for (service, first) in tasks {
        let (mut open, mut sum) = (vec![*first], 0);
        while let Some(pid) = open.pop() {
            open.extend(children.remove(&pid).into_iter().flatten());
            let [resident, swapped] = of_process(pid);
            (sum, sample.system) = (
                sum + resident + swapped,
                sample.system.saturating_sub(resident),
            );
        }
        if sum > 0 {
            let most = sample.memory.entry(*service).or_default();
            *most = sum.max(*most);
        }
    }
    sample
}

/// What a process has in memory, and in the swap space.
fn of_process(pid: i32) -> [u64; 2] {
    let read = |name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
    // Without root or before Linux 5.3, shared pages count for each process.
    let text = Some(read("smaps_rollup"))
        .filter(|text| text.contains("Pss_Anon"))
        .unwrap_or_else(|| read("status"));
    [
        bytes(&text, &["Pss_Anon", "Pss_Shmem", "RssAnon", "RssShmem"]),
        bytes(&text, &["SwapPss", "VmSwap"]),
    ]
}

/// Adds up lines such as `MemTotal: 1024 kB`.
fn bytes(text: &str, names: &[&str]) -> u64 {
    let wanted = text
        .lines()
        .filter_map(|line| line.split_once(':'))
        .filter(|(name, _)| names.contains(name));
    wanted
        .filter_map(|(_, value)| value.split_whitespace().next()?.parse::<u64>().ok())
        .sum::<u64>()
        << 10
}

#[cfg(test)]
mod tests {
    use std::{
        io::Read,
        process::{Command, Stdio},
    };

    use super::*;

    #[test]
    fn a_task_has_the_memory_of_its_children() {
        let script = "dd if=/dev/zero bs=40M count=1 2>/dev/null; true";
        let mut task = Command::new("sh")
            .args(["-c", script])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut output = task.stdout.take().unwrap();
        output.read_exact(&mut [0]).unwrap();
        let sample = read_memory(&[(ServiceId(1), task.id().cast_signed())]);
        drop(output);
        task.wait().unwrap();
        assert!(
            (40..48).contains(&(sample.memory[&ServiceId(1)] >> 20)),
            "{sample:?}"
        );
    }
}
