//! Measures what each machine uses while nothing happens.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use shoal_tests::Lab;

use crate::{
    cluster,
    home::{CONTROL, MACHINES, group_of},
};

const HEAD: &str = "| machine | processor | of that, the agent | written | sent | peak memory | peak of the agent | peak of the apps |\n|---|---|---|---|---|---|---|---|";
const MEMORY_EVERY: Duration = Duration::from_millis(250);
/// The agent's answers count as its processor time, so the questions are rare.
const COPIES_EVERY: Duration = Duration::from_secs(3);

/// Watches for this time, and returns a table.
pub(crate) fn measure(lab: &Lab, time: Duration) -> String {
    let mut meters = MACHINES.map(|machine| Meter::start(lab, machine));
    let (began, mut oldest) = (Instant::now(), None);
    thread::scope(|scope| {
        scope.spawn(|| {
            while began.elapsed() + COPIES_EVERY < time {
                thread::sleep(COPIES_EVERY);
                oldest = cluster::oldest_copy(lab).max(oldest.take());
            }
        });
        while began.elapsed() < time {
            meters.iter_mut().for_each(Meter::sample_memory);
            thread::sleep(MEMORY_EVERY);
        }
    });
    let time = began.elapsed();
    let rows = meters.map(|meter| meter.row(lab)).join("\n");
    let age = oldest.map_or("unknown".to_owned(), |(age, service)| {
        format!("{age} s (`{service}`)")
    });
    format!(
        "In {} quiet seconds, the greatest age of a copy was {age}.\n\n{HEAD}\n{rows}",
        time.as_secs()
    )
}

/// Does some work, and returns the peak memory of these machines' agents meanwhile, in words.
pub(crate) fn agents_during(lab: &Lab, machines: &[usize], work: impl FnOnce() + Send) -> String {
    let mut meters = Vec::from_iter(machines.iter().map(|machine| Meter::start(lab, *machine)));
    thread::scope(|scope| {
        let work = scope.spawn(work);
        while !work.is_finished() {
            meters.iter_mut().for_each(Meter::sample_memory);
            thread::sleep(MEMORY_EVERY);
        }
    });
    Vec::from_iter(
        meters
            .iter()
            .map(|one| format!("{} MiB on m{}", one.peaks[1] >> 20, one.machine)),
    )
    .join(", ")
}

struct Meter {
    machine: usize,
    group: String,
    first: [u64; 4],
    /// In bytes: of the machine, of the agent with its children, and of the containers.
    peaks: [u64; 3],
}

impl Meter {
    fn start(lab: &Lab, machine: usize) -> Self {
        let group = group_of(lab, machine);
        Self {
            machine,
            first: counters(lab, machine, &group),
            group,
            peaks: [0; 3],
        }
    }

    fn sample_memory(&mut self) {
        let [all, agent, system] =
            ["", "agent", "system"].map(|part| resident_bytes(&format!("{}/{part}", self.group)));
        let now = [all, agent, all.saturating_sub(agent + system)];
        self.peaks = std::array::from_fn(|index| self.peaks[index].max(now[index]));
    }

    fn row(&self, lab: &Lab) -> String {
        let last = counters(lab, self.machine, &self.group);
        let [all, agent, written, sent] =
            std::array::from_fn(|index| (last[index] - self.first[index]) as f64);
        let name = match self.machine {
            CONTROL => "Compose".to_owned(),
            machine => format!("Shoal, m{machine}"),
        };
        let peaks = self
            .peaks
            .map(|bytes| format!("{} MiB", bytes >> 20))
            .join(" | ");
        format!(
            "| {name} | {:.0} s | {:.0} s | {:.0} MB | {:.1} MB | {peaks} |",
            all / 1e9,
            agent / 1e9,
            written / 1e6,
            sent / 1e6
        )
    }
}

/// The processor time of the machine and of its agent in nanoseconds, and the bytes written and sent.
fn counters(lab: &Lab, machine: usize, group: &str) -> [u64; 4] {
    let [all, agent] = ["", "agent"].map(|part| {
        fs::read_to_string(format!(
            "/sys/fs/cgroup/cpuacct/{group}/{part}/cpuacct.usage"
        ))
        .unwrap()
    });
    let traffic = lab.run(&["traffic", &machine.to_string()]);
    let (written, sent) = traffic.ok().split_once(' ').unwrap();
    [all.trim(), agent.trim(), written, sent].map(|number| number.parse().unwrap())
}

/// Anonymous memory and mapped files, without the rest of the page cache.
fn resident_bytes(group: &str) -> u64 {
    let stat = fs::read_to_string(format!("/sys/fs/cgroup/memory/{group}/memory.stat")).unwrap();
    stat.lines()
        .filter_map(|line| line.split_once(' '))
        .filter(|(name, _)| matches!(*name, "total_rss" | "total_mapped_file"))
        .map(|(_, bytes)| bytes.parse::<u64>().unwrap())
        .sum()
}
