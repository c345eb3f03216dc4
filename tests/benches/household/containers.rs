//! Finds the main processes of the apps' containers, to notice each kind of restart.

use std::collections::BTreeSet;
use std::time::Instant;

use shoal_tests::{Lab, site::Site};

const LIST: &str = r#"export DOCKER_HOST=$ENGINE
ids=$(timeout 30 docker ps -q -f label=com.docker.compose.service)
[ -z "$ids" ] || timeout 30 docker inspect -f '{{.Name}} {{.State.Pid}}' $ids"#;

/// The name of each running or paused container, with the id and the start time of its process.
pub(crate) struct Containers(BTreeSet<(String, u32, u64)>);

impl Containers {
    /// `None`: an engine does not answer.
    pub(crate) fn on(lab: &Lab, machines: &[usize]) -> Option<Self> {
        let mut all = BTreeSet::new();
        for machine in machines {
            // A container may be removed between the two commands.
            let said = (0..2)
                .map(|_| lab.shell(*machine, LIST))
                .find(|said| said.status == 0)?;
            all.extend(said.out.lines().filter_map(|line| {
                let (name, pid) = line.split_once(' ')?;
                Some((name.to_owned(), pid.parse().ok()?, start_time(pid)?))
            }));
        }
        Some(Self(all))
    }

    /// How many containers have a new process, and how many have none any more, in words.
    pub(crate) fn restarts_since(&self, before: &Self) -> String {
        let restarted = self.0.difference(&before.0).count();
        let gone = before
            .0
            .iter()
            .filter(|old| self.0.iter().all(|new| new.0 != old.0));
        match gone.count() {
            0 => restarted.to_string(),
            stopped => format!("{restarted}; {stopped} stopped"),
        }
    }
}

/// Field 22 of proc_pid_stat(5). The second field is a name that may contain spaces.
fn start_time(pid: &str) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()
}

/// When each container on these machines was started, by its name.
pub(crate) fn starts(lab: &Lab, machines: &[usize]) -> Vec<(String, Instant)> {
    let script = "docker -H $ENGINE ps -aq | xargs -r docker -H $ENGINE inspect -f '{{.Name}} {{.State.StartedAt}}'";
    let said = String::from_iter(machines.iter().map(|machine| {
        lab.run(&["run", &machine.to_string(), "sh", "-c", script])
            .out
    }));
    Vec::from_iter(said.lines().filter_map(|line| {
        let (name, at) = line.strip_prefix('/')?.split_once(' ')?;
        let age = jiff::Timestamp::now().duration_since(at.parse().ok()?);
        Some((
            name.to_owned(),
            Instant::now().checked_sub(age.unsigned_abs())?,
        ))
    }))
}
