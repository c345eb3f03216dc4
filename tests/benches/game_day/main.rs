//! The game day: PostgreSQL, a web app and a worker go through one failure after the other, with `--copies 2` and no other
//! setting. Needs root, a lab, loop devices and Debian's `postgresql`, and takes half an hour.
//!
//! `cargo bench -p shoal-tests --bench game_day [-- WORD...]` runs the events with one of these words in their names.
//! With `--mirror` among the words, the app gets that option instead, and the day begins with ten power cuts.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results, and fails by panicking"
)]

mod ledger;

use std::{
    process::Command,
    thread,
    time::{Duration, Instant},
};

use ledger::Ledger;
use shoal_tests::{Lab, within};

const ALL: [usize; 3] = [1, 2, 3];
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/game_day");
const PATIENCE: Duration = Duration::from_secs(900);

/// A name, and what happens. The function gets the machine with the data, and then the others.
type Event = (&'static str, fn(&mut Day, [usize; 3]));

const EVENTS: [Event; 11] = [
    ("power cut, 55 s after a copy", |day, [home, ..]| {
        day.switch_off("kill", home)
    }),
    ("that machine returns", |day, _| {
        day.switch_all_on();
        wait(30);
    }),
    ("reboot, which takes 90 s", |day, [home, ..]| {
        day.lab.run(&["halt", &home.to_string(), "rebooting"]).ok();
        wait(90);
        day.boot(home);
    }),
    ("shutdown", |day, [home, ..]| day.switch_off("halt", home)),
    (
        "blackout; the data's machine boots last, after 120 s",
        |day, [home, second, third]| {
            day.at_once("kill");
            for (seconds, machine) in [(10, second), (10, third), (100, home)] {
                wait(seconds);
                day.boot(machine);
            }
        },
    ),
    (
        "switch off for 90 s, and the data's port for 120 s",
        |day, [home, second, third]| {
            day.at_once("cut");
            for (seconds, machine) in [(90, second), (0, third), (30, home)] {
                wait(seconds);
                day.tell("mend", machine);
            }
        },
    ),
    (
        "the two other machines dead; a person acts after 30 s",
        |day, [home, second, third]| {
            day.switch_off("kill", second);
            day.switch_off("kill", third);
            wait(30);
            day.by_person(home, "shoal recover shop --force");
        },
    ),
    ("engine dead", |day, [home, ..]| {
        day.tell("stop", home);
        day.wait_until_left(home);
        day.tell("restart", home);
    }),
    ("disk full", |day, [home, ..]| {
        day.on(home, "! cat /dev/zero >/srv/filler");
        day.wait_until_left(home);
        day.on(home, "rm /srv/filler");
    }),
    ("disk read-only", |day, [home, ..]| {
        day.tell("spoil", home);
        day.wait_until_left(home);
        day.switch_off("halt", home);
    }),
    (
        "an update deletes rows; a person undoes it after 20 s",
        |day, _| {
            day.on(1, "VERSION=2 shoal compose -f /srv/compose.yaml up -d");
            wait(20);
            day.by_person(2, "shoal compose -p shop undo");
        },
    ),
];

struct Day {
    lab: Lab,
    ledger: Ledger,
    off: Vec<usize>,
    /// What a person has typed in this event.
    typed: Option<String>,
    is_mirrored: bool,
}

fn wait(seconds: u64) {
    thread::sleep(Duration::from_secs(seconds));
}

impl Day {
    fn begin(is_mirrored: bool) -> Option<Self> {
        let (disks, option) = if is_mirrored {
            ("4G", "--mirror")
        } else {
            ("2G", "--copies 2")
        };
        let lab = Lab::up_with(3, "LAB_DISKS", disks)?;
        let (image, address) = (lab.file("shop.tar", ""), lab.address(200));
        assert!(
            Command::new(format!("{FOLDER}/image"))
                .arg(&image)
                .status()
                .unwrap()
                .success()
        );
        lab.run(&["import", "shop:1", image.to_str()?]).ok();
        let day = Self {
            lab,
            ledger: Ledger::start(format!("{address}:8080").parse().ok()?),
            off: Vec::new(),
            typed: None,
            is_mirrored,
        };
        day.on(1, &format!("cd /srv; cp {FOLDER}/compose.yaml .; shoal address add {address}; shoal compose up -d {option}"));
        day.ledger.wait_for_writes();
        Some(day)
    }

    fn on(&self, machine: usize, script: &str) -> String {
        self.lab
            .run(&["run", &machine.to_string(), "sh", "-ec", script])
            .ok()
            .to_owned()
    }

    fn by_person(&mut self, machine: usize, command: &str) {
        self.on(machine, command);
        self.typed = Some(format!("`{command}`"));
    }

    fn tell(&self, command: &str, machine: usize) {
        self.lab.run(&[command, &machine.to_string()]).ok();
    }

    fn at_once(&self, command: &str) {
        thread::scope(|scope| {
            for machine in ALL {
                scope.spawn(move || self.tell(command, machine));
            }
        });
    }

    fn switch_off(&mut self, command: &str, machine: usize) {
        self.tell(command, machine);
        self.off.push(machine);
    }

    fn boot(&self, machine: usize) {
        self.tell("mend", machine);
        self.tell("boot", machine);
    }

    fn switch_all_on(&mut self) {
        for machine in std::mem::take(&mut self.off) {
            self.boot(machine);
        }
        self.lab.wait_for_voters();
    }

    /// The machine with the database, and the times of its copies in seconds since 1970.
    fn data(&self) -> (usize, Vec<i64>) {
        let machine = ALL
            .into_iter()
            .find(|machine| !self.off.contains(machine))
            .unwrap();
        let (_, protection) = self.lab.ask(machine, "GET", "/shoal/v1/protection", None);
        let volume = protection["Volumes"]
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["Name"] == "shop_data")
            .unwrap();
        let times = volume["Copies"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|copy| copy["TakenAt"].as_i64());
        (
            volume["Node"].as_str().unwrap()[1..].parse().unwrap(),
            times.collect(),
        )
    }

    fn wait_until_left(&self, home: usize) {
        within(PATIENCE, "the data leaves", || {
            wait(1);
            (self.data().0 != home)
                .then_some(())
                .ok_or_else(String::new)
        });
        self.ledger.wait_for_writes();
    }

    /// Waits until there are two copies that lack the writes of so many seconds, or a few more.
    fn wait_for_copies(&self, ages: std::ops::Range<i64>) {
        within(PATIENCE, "two copies", || {
            wait(1);
            let (times, now) = (self.data().1, jiff::Timestamp::now().as_second());
            (times.len() == 2 && times.iter().all(|at| ages.contains(&(now - at))))
                .then_some(())
                .ok_or(format!("{times:?}"))
        });
    }

    /// Waits until the data has all its protection. Copies must have one of these ages.
    fn wait_for_protection(&self, ages: std::ops::Range<i64>) {
        if !self.is_mirrored {
            return self.wait_for_copies(ages);
        }
        within(PATIENCE, "three replicas", || {
            wait(1);
            let status = self.on(1, "shoal status || true");
            status
                .contains("mirrored on 3 of 3")
                .then_some(())
                .ok_or(status)
        });
        // A voter that has just booted grants no lease.
        wait(10);
    }

    fn print_power_cuts(&mut self) {
        let (mut outages, mut lost) = (Vec::new(), 0);
        for _ in 0..10 {
            self.wait_for_protection(0..60);
            let (home, began) = (self.data().0, Instant::now());
            self.switch_off("kill", home);
            let balance = self.ledger.balance(began);
            outages.push(balance.outage);
            lost += balance.lost + balance.unmatched;
            self.switch_all_on();
        }
        outages.sort();
        println!(
            "Ten power cuts lost {lost} writes. The median outage was {:.1?}: {outages:.1?}\n",
            (outages[4] + outages[5]) / 2
        );
    }

    fn print_pauses(&self) {
        const SECONDS: u32 = 180;
        // The first two copies come sooner than the later ones.
        wait(60);
        self.wait_for_copies(10..40);
        let events = self.on(1, &format!(
            "docker -H $ENGINE events --until $(($(date +%s) + {SECONDS})) -f event=pause -f event=unpause -f label=com.docker.swarm.service.name=shop_db --format '{{{{.TimeNano}}}}'"
        ));
        let times = Vec::from_iter(
            events
                .lines()
                .map(|time| Duration::from_nanos(time.parse().unwrap())),
        );
        let paused: Duration = times.chunks_exact(2).map(|pair| pair[1] - pair[0]).sum();
        let percent = paused.as_secs_f64() * 100.0 / f64::from(SECONDS);
        println!(
            "In {SECONDS} s without a failure, the database was paused {} times, for {percent:.2} % of the time.\n",
            times.len() / 2
        );
    }
}

fn main() {
    let words = Vec::from_iter(
        std::env::args()
            .skip(1)
            .filter(|word| !word.starts_with('-')),
    );
    let is_wanted = |name: &str| words.is_empty() || words.iter().any(|word| name.contains(word));
    let Some(mut day) = Day::begin(std::env::args().any(|word| word == "--mirror")) else {
        return;
    };
    if day.is_mirrored && is_wanted("ten") {
        day.print_power_cuts();
    } else if is_wanted("pauses") {
        day.print_pauses();
    }
    println!(
        "| event | outage | lost writes | rows and uploads | data | a person typed |\n|---|---|---|---|---|---|"
    );
    for (index, (name, happen)) in EVENTS
        .into_iter()
        .enumerate()
        .filter(|(_, (name, _))| is_wanted(name))
    {
        match index {
            0 => day.wait_for_protection(55..58),
            1 => {}
            _ => {
                day.switch_all_on();
                day.wait_for_protection(10..45);
            }
        }
        let (home, began) = (day.data().0, Instant::now());
        happen(&mut day, [home, home % 3 + 1, (home + 1) % 3 + 1]);
        let balance = day.ledger.balance(began);
        let matching = match balance.unmatched {
            0 => "agree".to_owned(),
            count => format!("{count} disagree"),
        };
        let place = if day.data().0 == home {
            "stays"
        } else {
            "moves"
        };
        let typed = day.typed.take().unwrap_or("nothing".to_owned());
        println!(
            "| {name} | {:.0} s | {} | {matching} | {place} | {typed} |",
            balance.outage.as_secs_f64(),
            balance.lost
        );
    }
}
