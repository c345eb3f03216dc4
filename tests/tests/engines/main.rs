//! Tests with containers on several machines, each with a real engine, controlled by the docker client.
//!
//! All tests share two labs, because machines with engines take a long time to start. Each test has a stack of its own.

mod addresses;
mod anywhere;
mod attaching;
mod bad_input;
mod blog;
mod browser;
mod compose;
mod demoted;
mod devices;
mod docker_py;
mod engine_requests;
mod firewall;
mod flags;
mod floating;
mod follower;
mod healing;
mod hostile;
mod images;
mod import;
mod internal;
mod load;
mod logs;
mod machine;
mod mounted_socket;
mod nat;
mod network;
mod packets;
mod page;
mod plain;
mod programs;
mod proxies;
mod publishing;
mod recipes;
mod recorded;
mod registry;
mod shared_images;
mod shared_volumes;
mod site_states;
mod sites;
mod six;
mod sources;
mod stack_files;
mod task_addresses;
mod tenants;
mod top;
mod tunnel;
mod twin;
mod updating;
mod volume_copies;
mod volume_moves;
mod volumes;
mod zones;

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use shoal_tests::Lab;

/// Exclusive use of a lab: tests kill its machines, so only one test at a time may use it. `None` while the lab starts.
/// The labs end with this process.
struct Turn(Option<Lab>);

/// The labs, and the places for labs that are not started yet.
struct Labs {
    idle: Vec<Lab>,
    /// How many more labs may start.
    places: usize,
}

/// The tests mostly wait, so they use two labs at the same time.
static LABS: Mutex<Labs> = Mutex::new(Labs {
    idle: Vec::new(),
    places: 2,
});
/// Notified when a test has ended.
static RETURNED: Condvar = Condvar::new();
const ALL: [usize; 3] = [1, 2, 3];
/// The numbers of lines of each machine's log that a failed test shows. The few last ones come first, because reports
/// often show only the beginning of a failure.
const LOG_LINES: [usize; 2] = [12, 150];

fn labs() -> MutexGuard<'static, Labs> {
    LABS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Turn {
    /// Waits until a lab is free. Returns `None` if this machine can't run a lab.
    fn take() -> Option<Self> {
        let is_busy = |labs: &mut Labs| labs.idle.is_empty() && labs.places == 0;
        let mut labs = RETURNED
            .wait_while(labs(), is_busy)
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(lab) = labs.idle.pop() {
            return Some(Self(Some(lab)));
        }
        labs.places -= 1;
        drop(labs);
        let mut turn = Self(None);
        turn.0 = Some(Lab::up(ALL.len())?);
        Some(turn)
    }

    fn lab(&self) -> &Lab {
        self.0.as_ref().expect("a turn has a lab")
    }
}

/// Whether a lab has no services. Those that a test leaves would take the next test's ports and keep its networks.
fn is_empty(lab: &Lab) -> bool {
    lab.docker(1, &["service", "ls", "--quiet"])
        .checked()
        .is_ok_and(str::is_empty)
}

impl Drop for Turn {
    #[expect(
        clippy::print_stderr,
        reason = "the test harness captures it, and shows it if the test fails"
    )]
    fn drop(&mut self) {
        let lab = match self.0.take() {
            Some(lab) if !std::thread::panicking() && is_empty(&lab) => {
                labs().idle.push(lab);
                return RETURNED.notify_one();
            }
            lab => lab,
        };
        let ends = LOG_LINES.map(|count| ALL.map(|machine| (count, machine)));
        for (count, machine) in ends
            .into_iter()
            .flatten()
            .filter(|_| std::thread::panicking())
        {
            let log = lab
                .as_ref()
                .map(|lab| lab.agent_log(machine))
                .unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = &lines[lines.len().saturating_sub(count)..];
            eprintln!("--- the end of m{machine}'s log\n{}", end.join("\n"));
        }
        // Other tests could fail in this lab, so they get a new one.
        drop(lab);
        labs().places += 1;
        RETURNED.notify_one();
    }
}
