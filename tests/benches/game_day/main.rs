//! The game day: PostgreSQL, a web app and a worker go through one failure after the other, with `--copies 2` and no other
//! setting. Needs root, a lab, loop devices and Debian's `postgresql`, and takes half an hour.
//!
//! `cargo bench -p shoal-tests --bench game_day [-- WORD...]` runs the events with one of these words in their names.
//! With `--mirror` among the words, the app gets that option instead, and the day begins with ten power cuts.
//! `--emulated=PACKAGE` runs only the events, on the machines of `tests/machines`. Give the full path of a `.deb` file.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results, and fails by panicking"
)]

mod customer;
mod emulated;

use std::{
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use customer::Customer;
use emulated::Emulated;
use shoal_tests::{
    Lab,
    site::{ALL, Act, Site, with_all},
    within,
};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/game_day");
const PATIENCE: Duration = Duration::from_secs(900);

/// A name, and what happens. The function gets the machine with the data, and then the others.
type Event = (&'static str, fn(&mut Day, [usize; 3]));

const EVENTS: [Event; 11] = [
    ("power cut, 55 s after a copy", |day, [home, ..]| {
        day.switch_off(Act::CutPower, home)
    }),
    ("that machine returns", |day, _| {
        day.switch_all_on();
        day.wait(30);
    }),
    ("reboot, which takes 90 s", |day, [home, ..]| {
        day.site.act(Act::BeginReboot, home);
        day.wait(90);
        day.site.act(Act::Boot, home);
    }),
    ("shutdown", |day, [home, ..]| {
        day.switch_off(Act::ShutDown, home)
    }),
    (
        "blackout; the data's machine boots last, after 120 s",
        |day, [home, second, third]| {
            with_all(|machine| day.site.act(Act::CutPower, machine));
            for (seconds, machine) in [(10, second), (10, third), (100, home)] {
                day.wait(seconds);
                day.site.act(Act::Boot, machine);
            }
        },
    ),
    (
        "switch off for 90 s, and the data's port for 120 s",
        |day, [home, second, third]| {
            with_all(|machine| day.site.act(Act::Unplug, machine));
            for (seconds, machine) in [(90, second), (0, third), (30, home)] {
                day.wait(seconds);
                day.site.act(Act::PlugIn, machine);
            }
        },
    ),
    (
        "the two other machines dead; a person acts after 30 s",
        |day, [home, second, third]| {
            day.switch_off(Act::CutPower, second);
            day.switch_off(Act::CutPower, third);
            day.wait(30);
            day.by_person(home, "shoal recover shop --force");
        },
    ),
    ("engine dead", |day, [home, ..]| {
        day.site.act(Act::StopEngine, home);
        day.wait_until_left(home);
        day.site.act(Act::StartEngine, home);
    }),
    ("disk full", |day, [home, ..]| {
        day.on(
            home,
            "fallocate -l 9G /srv/filler || ! cat /dev/zero >>/srv/filler",
        );
        day.wait_until_left(home);
        day.on(home, "rm /srv/filler");
    }),
    ("disk read-only", |day, [home, ..]| {
        day.site.act(Act::SpoilDisk, home);
        day.wait_until_left(home);
        day.switch_off(Act::ShutDown, home);
    }),
    (
        "an update deletes rows; a person undoes it after 20 s",
        |day, _| {
            day.on(1, "VERSION=2 shoal compose -f /srv/compose.yaml up -d");
            day.wait(20);
            day.by_person(2, "shoal compose -p shop undo");
        },
    ),
];

struct Day {
    site: Box<dyn Site>,
    customer: Customer,
    off: Vec<usize>,
    /// What a person has typed in this event.
    typed: Option<String>,
    is_mirrored: bool,
}

impl Day {
    fn begin(site: Box<dyn Site>, is_mirrored: bool) -> Self {
        let option = if is_mirrored {
            "--mirror"
        } else {
            "--copies 2"
        };
        let (image, address) = (tempfile::NamedTempFile::new().unwrap(), site.free_address());
        assert!(
            Command::new(format!("{FOLDER}/image"))
                .arg(image.path())
                .status()
                .unwrap()
                .success()
        );
        site.import("shop:1", image.path());
        let file = include_str!("compose.yaml");
        site.shell(1, &format!("cd /srv; cat >compose.yaml <<'END'\n{file}END\nshoal address add {address}; shoal compose up -d {option}")).ok();
        let customer = Customer::start((address, 8080).into(), site.sluggishness());
        customer.wait_for_writes();
        Self {
            site,
            customer,
            off: Vec::new(),
            typed: None,
            is_mirrored,
        }
    }

    /// Waits by the machines' clocks.
    fn wait(&self, seconds: u64) {
        thread::sleep(Duration::from_secs(seconds) * self.site.slowdown());
    }

    fn until(&self, what: &str, look: impl Fn() -> Result<(), String>) {
        within(PATIENCE, what, || {
            look().inspect_err(|_| thread::sleep(Duration::from_secs(1) * self.site.sluggishness()))
        });
    }

    fn on(&self, machine: usize, script: &str) -> String {
        self.site.shell(machine, script).ok().to_owned()
    }

    fn by_person(&mut self, machine: usize, command: &str) {
        self.on(machine, command);
        self.typed = Some(format!("`{command}`"));
    }

    fn switch_off(&mut self, how: Act, machine: usize) {
        self.site.act(how, machine);
        self.off.push(machine);
    }

    fn switch_all_on(&mut self) {
        for machine in std::mem::take(&mut self.off) {
            self.site.act(Act::Boot, machine);
        }
        for machine in ALL {
            self.until("three voters", || {
                let said = self.site.shell(machine, "shoal voters ls");
                (said.out.matches(" yes ").count() == 3 && said.err.is_empty())
                    .then_some(())
                    .ok_or(format!("{said:?}"))
            });
        }
    }

    /// The machine with the database, and the times of its copies in seconds since 1970.
    fn data(&self) -> (usize, Vec<i64>) {
        let machine = ALL
            .into_iter()
            .find(|machine| {
                !self.off.contains(machine)
                    && self
                        .site
                        .shell(*machine, "test -S /run/shoal/shoal.sock")
                        .status
                        == 0
            })
            .unwrap();
        let protection: serde_json::Value = self
            .on(
                machine,
                "curl -sSf --unix-socket /run/shoal/shoal.sock http://shoal/shoal/v1/protection",
            )
            .parse()
            .unwrap();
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
            volume["Node"]
                .as_str()
                .unwrap()
                .trim_start_matches(|c: char| !c.is_numeric())
                .parse()
                .unwrap(),
            times.collect(),
        )
    }

    fn wait_until_left(&self, home: usize) {
        self.until("the data leaves", || {
            (self.data().0 != home)
                .then_some(())
                .ok_or_else(String::new)
        });
        self.customer.wait_for_writes();
    }

    /// Waits until there are two copies that lack the writes of so many seconds, or a few more.
    fn wait_for_copies(&self, ages: std::ops::Range<i64>) {
        self.until("two copies", || {
            let (times, now) = (
                self.data().1,
                self.on(1, "date +%s").parse::<i64>().unwrap(),
            );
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
        self.until("three replicas", || {
            let status = self.on(1, "shoal status || true");
            status
                .contains("mirrored on 3 of 3")
                .then_some(())
                .ok_or(status)
        });
        // A voter that has just booted grants no lease.
        self.wait(10);
    }

    fn print_power_cuts(&mut self) {
        let (mut outages, mut lost) = (Vec::new(), 0);
        for _ in 0..10 {
            self.wait_for_protection(0..60);
            let (home, began) = (self.data().0, Instant::now());
            self.switch_off(Act::CutPower, home);
            let balance = self.customer.balance(began);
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

    fn print_pauses(&self, notes: PathBuf) {
        const SECONDS: u32 = 180;
        // The first two copies come sooner than the later ones.
        self.wait(60);
        self.wait_for_copies(10..40);
        let mut pauses = shoal_tests::Pauses::watch(&[notes]);
        self.wait(SECONDS.into());
        let lengths = pauses.lengths();
        let paused: Duration = lengths.iter().sum();
        let percent = paused.as_secs_f64() * 100.0 / f64::from(SECONDS);
        println!(
            "In {SECONDS} s without a failure, the database was paused {} times, for {percent:.2} % of the time.\n",
            lengths.len()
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
    let is_mirrored = std::env::args().any(|word| word == "--mirror");
    let package =
        std::env::args().find_map(|word| word.strip_prefix("--emulated=").map(PathBuf::from));
    let mut pause_notes = PathBuf::new();
    let site: Box<dyn Site> = if let Some(package) = &package {
        Box::new(Emulated::up(package))
    } else if let Some(lab) = Lab::up_with(3, "LAB_DISKS", if is_mirrored { "4G" } else { "2G" }) {
        pause_notes = lab.pause_notes(1);
        Box::new(lab)
    } else {
        return;
    };
    let mut day = Day::begin(site, is_mirrored);
    match package {
        None if is_mirrored && is_wanted("ten") => day.print_power_cuts(),
        None if is_wanted("pauses") => day.print_pauses(pause_notes),
        _ => {}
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
        let balance = day.customer.balance(began);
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
            (balance.outage / day.site.slowdown()).as_secs_f64(),
            balance.lost
        );
    }
}
