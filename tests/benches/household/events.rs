//! What happens to the household. Each event hits both sides at the same time.

use std::{
    thread,
    time::{Duration, Instant},
};

use shoal_tests::{
    Lab, page,
    site::{ALL, Act, Site, with_each},
};

use crate::{
    apps::EATER,
    cluster, costs,
    deaths::cut_power,
    home::{FIRST, Home, MACHINES, until},
    side::Side,
};

/// How long a machine is off during a reboot.
const BOOT_TIME: Duration = Duration::from_secs(5);

/// The key of the only event that must be asked for.
pub(crate) const AN_HOUR: &str = "hour";

pub(crate) struct Event {
    /// The word that selects it.
    pub(crate) key: &'static str,
    pub(crate) name: &'static str,
    /// Whether Compose gets a row.
    pub(crate) has_control: bool,
    pub(crate) happen: fn(&mut Home, &mut Course),
}

/// What an event adds to its rows.
#[derive(Default)]
pub(crate) struct Course {
    pub(crate) network_returned: Option<Instant>,
    pub(crate) forecast: Option<String>,
    /// Whether the event ends a fault, so that apps that were down may return.
    pub(crate) is_repair: bool,
    /// How much of the patience with the apps is used up.
    pub(crate) waited: Duration,
    /// For Shoal's row.
    pub(crate) remarks: Vec<String>,
    pub(crate) remark_for_both: Option<&'static str>,
}

const fn event(key: &'static str, name: &'static str, happen: fn(&mut Home, &mut Course)) -> Event {
    Event {
        key,
        name,
        has_control: true,
        happen,
    }
}

/// An event for which Compose gets no row.
pub(crate) const fn alone(
    key: &'static str,
    name: &'static str,
    happen: fn(&mut Home, &mut Course),
) -> Event {
    Event {
        has_control: false,
        ..event(key, name, happen)
    }
}

/// The power cuts come last, because they may leave the data on other machines.
pub(crate) const EVENTS: [Event; 18] = [
    event("quiet", "quiet time", |home, _| {
        home.record(costs::measure(&home.lab, home.form.quiet))
    }),
    event(AN_HOUR, "a quiet hour", rest_for_an_hour),
    event("network-10", "network gone for 10 s", break_network::<10>),
    event("network-30", "network gone for 30 s", break_network::<30>),
    event(
        "network-180",
        "network gone for 180 s",
        break_network::<180>,
    ),
    alone("upgrade", "upgrade of the agents", upgrade),
    event("memory", "an app eats memory", |home, course| {
        eat(home, course, "memory")
    }),
    event("processor", "an app eats the processors", |home, course| {
        eat(home, course, "processor")
    }),
    event("disk", "an app eats the disk", |home, course| {
        eat(home, course, "disk")
    }),
    event("second-disk", "boot without the second disk", lose_disk),
    event("reboots", "reboots in turn", reboot_in_turn),
    event("power", "power cut of the first machine", |home, course| {
        cut_power(home, course, &FIRST)
    }),
    event("power", "that machine returns", restore_power),
    alone("spread", "rebalance", |home, _| {
        eprintln!("{}", home.lab.shell(1, "shoal rebalance").ok())
    }),
    alone("spread", "power cut of m2", |home, course| {
        cut_power(home, course, &[2])
    }),
    alone("spread", "m2 returns", boot),
    alone("spread", "power cut of m3", |home, course| {
        cut_power(home, course, &[3])
    }),
    alone("spread", "m3 returns", boot),
];

/// Measures until the copies are an hour old, and then a quiet time of their second hour.
fn rest_for_an_hour(home: &mut Home, _: &mut Course) {
    let rest = Duration::from_hours(1).saturating_sub(home.protected_at.elapsed());
    for time in [rest, home.form.quiet] {
        home.record(costs::measure(&home.lab, time));
    }
}

pub(crate) fn break_network<const SECONDS: u64>(home: &mut Home, course: &mut Course) {
    let lab = &home.lab;
    with_each(&MACHINES, |machine| lab.act(Act::Unplug, machine));
    thread::sleep(Duration::from_secs(SECONDS));
    course.network_returned = Some(Instant::now());
    with_each(&MACHINES, |machine| lab.act(Act::PlugIn, machine));
}

/// Restarts each agent, as the installation of a package does.
fn upgrade(home: &mut Home, course: &mut Course) {
    for machine in ALL {
        home.lab.run(&["agent", &machine.to_string()]).ok();
        wait_for_cluster(home, course);
    }
}

pub(crate) fn eat(home: &Home, course: &mut Course, resource: &str) {
    let path = format!("/eat?{resource}={}", home.form.eating.as_secs());
    for side in &home.sides {
        if page(side.client(EATER).address, &path).is_err() {
            course.remarks.push(format!(
                "with {}, the app did not confirm that it eats",
                side.name
            ));
        }
    }
    let is_done = |side: &Side| page(side.client(EATER).address, "/eating").as_deref() == Ok("no");
    if !until(home.form.patience, || home.sides.iter().all(is_done)) {
        course
            .remarks
            .push("the app may still be eating".to_owned());
    }
}

fn reboot_in_turn(home: &mut Home, course: &mut Course) {
    if !home.has_second_disk {
        for machine in FIRST {
            home.lab.run(&["attach", &machine.to_string()]).ok();
        }
        (home.has_second_disk, course.is_repair) = (true, true);
        course.remark_for_both = Some("the second disk returns");
    }
    for machines in [&FIRST[..], &[2], &[3]] {
        reboot(&home.lab, machines);
        wait_for_cluster(home, course);
    }
}

/// The way back to the projects' folders stops the apps again, so it belongs to this event.
fn restore_power(home: &mut Home, course: &mut Course) {
    let lab = &home.lab;
    with_each(&FIRST, |machine| lab.act(Act::Boot, machine));
    (home.without_power, course.is_repair) = (Vec::new(), true);
    let booted = Instant::now();
    wait_for_cluster(home, course);
    if !until(home.form.patience, || {
        cluster::are_folders_on_first_machine(lab)
    }) {
        course
            .remarks
            .push("some folders are not back on the first machine".to_owned());
    }
    course.waited = booted.elapsed();
}

pub(crate) fn boot(home: &mut Home, course: &mut Course) {
    for machine in std::mem::take(&mut home.without_power) {
        home.lab.act(Act::Boot, machine);
    }
    course.is_repair = true;
    wait_for_cluster(home, course);
    if !until(home.form.patience, || cluster::has_copies(&home.lab)) {
        course.remarks.push("some copies are missing".to_owned());
    }
}

fn lose_disk(home: &mut Home, course: &mut Course) {
    // Docker leaves such an empty folder below the mount point, if it has ever started before the disk was there.
    let script = "unshare --mount sh -ec 'umount -l /srv/usb; mkdir /srv/usb/photos'";
    for machine in FIRST {
        home.lab.shell(machine, script).ok();
        home.lab.run(&["detach", &machine.to_string()]).ok();
    }
    home.has_second_disk = false;
    reboot(&home.lab, &FIRST);
    wait_for_cluster(home, course);
}

pub(crate) fn reboot(lab: &Lab, machines: &[usize]) {
    with_each(machines, |machine| {
        // Like systemd, this ends a shutdown that takes too long.
        if lab.run(&["halt", &machine.to_string(), "rebooting"]).status != 0 {
            eprintln!("  m{machine} did not shut down in time, and loses its power");
            lab.act(Act::CutPower, machine);
        }
        thread::sleep(BOOT_TIME);
        lab.act(Act::Boot, machine);
    });
}

pub(crate) fn wait_for_cluster(home: &Home, course: &mut Course) {
    let is_whole = || {
        ALL.into_iter()
            .all(|machine| cluster::has_voters(&home.lab, machine))
    };
    if !until(home.form.patience, is_whole) {
        course.remarks.push("a voter did not return".to_owned());
    }
}
