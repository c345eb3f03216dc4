//! Measures how long a floating address is unreachable after a power cut, beside keepalived on the same machines. Needs root.
//!
//! `cargo bench -p shoal-tests --bench floating [-- ROUNDS]`

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results, and fails by panicking"
)]

use std::{
    net::SocketAddr,
    sync::{
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use shoal_tests::{LAB_IMAGE, Lab, get, has_programs};

const ALL: [usize; 3] = [1, 2, 3];
const ASK_EVERY: Duration = Duration::from_millis(100);
const REST: Duration = Duration::from_secs(8);

fn on(lab: &Lab, machine: usize, script: &str) {
    lab.run(&["run", &machine.to_string(), "sh", "-ec", script])
        .ok();
}

/// The longest time without an answer while a fault happens. No request waits for an earlier one.
fn gap(address: SocketAddr, fault: impl FnOnce()) -> Duration {
    let ((answered, times), is_over) = (mpsc::channel(), AtomicBool::new(false));
    let end = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                scope.spawn(|| get(address).map(|_| answered.send(Instant::now())));
                thread::sleep(ASK_EVERY);
            }
        });
        thread::sleep(ASK_EVERY * 10);
        fault();
        thread::sleep(REST);
        is_over.store(true, Ordering::Relaxed);
        Instant::now()
    });
    let mut times = Vec::from_iter(times.try_iter().filter(|time| *time < end).chain([end]));
    times.sort();
    times
        .windows(2)
        .map(|two| two[1] - two[0])
        .max()
        .expect("an answer")
}

/// With keepalived's default timers.
fn start_keepalived(lab: &Lab, machine: usize, address: &str) {
    let text = format!(
        "vrrp_instance lab {{\ninterface eth0\nvirtual_router_id 1\npriority {}\nvirtual_ipaddress {{\n{address}\n}}\n}}\n",
        100 + machine
    );
    on(
        lab,
        machine,
        &format!(
            "keepalived --vrrp -f {} >/dev/null 2>&1",
            lab.file(&format!("keepalived-{machine}.conf"), &text)
                .display()
        ),
    );
}

fn main() {
    let rounds: usize = std::env::args()
        .find_map(|word| word.parse().ok())
        .unwrap_or(5);
    let Some(lab) = &has_programs(&["keepalived"])
        .then(|| Lab::up(ALL.len()))
        .flatten()
    else {
        return;
    };
    let addresses = [lab.address(200), lab.address(201)];
    on(
        lab,
        1,
        &format!(
            "shoal address add {}; shoal service create --name web --mode global -p 8080:80 {LAB_IMAGE} sh -c 'hostname >/index.html; httpd -f'",
            addresses[0]
        ),
    );
    ALL.into_iter()
        .for_each(|machine| start_keepalived(lab, machine, &addresses[1]));
    let mut gaps = [Vec::new(), Vec::new()];
    for system in (0..2).cycle().take(2 * rounds) {
        lab.wait_until_settled("web", ALL.len(), &ALL, REST * 15);
        thread::sleep(REST);
        let (address, mut living) = (&addresses[system], ALL.to_vec());
        while living.len() > 1 {
            let holder = lab.holder(address, &living);
            living.retain(|one| *one != holder);
            gaps[system].push(gap(format!("{address}:8080").parse().unwrap(), || {
                for action in ["cut", "kill"] {
                    lab.run(&[action, &holder.to_string()]).ok();
                }
            }));
        }
        for machine in ALL.into_iter().filter(|one| !living.contains(one)) {
            lab.run(&["boot", &machine.to_string()]).ok();
            // A real machine loses its addresses with its power.
            on(
                lab,
                machine,
                &format!("ip address flush to {}", addresses[1]),
            );
            lab.run(&["mend", &machine.to_string()]).ok();
            start_keepalived(lab, machine, &addresses[1]);
        }
    }
    println!("| seconds without an answer | median | shortest | longest |\n|---|---|---|---|");
    for (name, mut gaps) in ["Shoal", "keepalived"].into_iter().zip(gaps) {
        gaps.sort();
        let [median, shortest, longest] = [
            (gaps[rounds - 1] + gaps[rounds]) / 2,
            gaps[0],
            gaps[2 * rounds - 1],
        ]
        .map(|time| time.as_secs_f64());
        println!("| {name} | {median:.1} | {shortest:.1} | {longest:.1} |");
    }
}
