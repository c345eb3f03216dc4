//! Cuts the power of the data path under PostgreSQL, MariaDB and SQLite. Needs root, and these three programs.
//! A standby gets cuts on the same kind of disk. `ONLY=standby` or `ONLY=mirror` leaves the others out.
//!
//! `cargo test -p shoal-mirror --test cuts` makes one cut of each kind, and checks that planted bugs are found. With
//! `SEEDS=0..20`, it makes 25 cuts for each of these seeds instead. Without `CAP_SYS_RESOURCE`, only the image grows,
//! and not the file system in it.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test prints its results, and fails by panicking"
)]

mod disk;
mod ledger;
mod machine;
mod run;
mod shell;
mod standby;

use std::{
    env,
    fs::File,
    process::{Command, exit},
};

use run::Cut;
use shoal_membership::bugs::{self, PlantedBug};

const CUTS_PER_SEED: usize = 25;
/// Each with the kind of cut that finds it. `None`: it is a bug of standbys.
const BUGS: [(PlantedBug, Option<Cut>); 4] = [
    (PlantedBug::ReplicaSkipsFlush, Some(Cut::All)),
    (PlantedBug::FlushAnsweredEarly, Some(Cut::All)),
    (PlantedBug::StaleReplicaTakesOver, Some(Cut::AfterReplica)),
    (PlantedBug::StandbySkipsFlush, None),
];

fn number(variable: &str) -> Option<usize> {
    env::var(variable).ok()?.parse().ok()
}

fn main() {
    let bug = number("CUT_BUG").map(|index| BUGS[index]);
    bugs::plant(bug.map(|(bug, _)| bug));
    if let Some(serves) = number("KEEPER") {
        return standby::keep(serves == 1);
    }
    if let Some(machine) = number("HELPER_OF") {
        shoal_mirror::run(&machine::MACHINES[machine].place());
    }
    if let Some((seed, count)) = number("CUT_SEED").zip(number("CUT_COUNT")) {
        // The helper says why.
        std::mem::forget(File::open("/proc/self/ns/mnt"));
        if number("CUT_STANDBY") == Some(1) {
            return standby::run(seed as u64, count);
        }
        return run::run(
            seed as u64,
            Cut::ALL
                .into_iter()
                .cycle()
                .take(count)
                .map(|cut| bug.and_then(|(_, cut)| cut).unwrap_or(cut)),
        );
    }
    if env::args()
        .skip(1)
        .any(|word| word == "--list" || !(word.starts_with('-') || "power_cuts".contains(&word)))
    {
        return;
    }
    if shoal_mirror::needs::check_machine().is_err()
        || shell::try_sh(
            "ls /usr/lib/postgresql/*/bin/initdb; which mariadbd mariadb sqlite3; unshare -m true",
        )
        .is_err()
    {
        return println!(
            "skipped: power cuts need root, FUSE, loop devices, PostgreSQL, MariaDB and SQLite"
        );
    }
    let seeds = env::var("SEEDS").ok().map(|text| {
        text.split_once("..")
            .map(|(from, to)| from.parse().unwrap()..to.parse().unwrap())
            .unwrap()
    });
    let mut is_right = true;
    let is_wanted = |is_standby: bool| {
        env::var("ONLY")
            .ok()
            .is_none_or(|only| (only == "standby") == is_standby)
    };
    let runs = seeds
        .clone()
        .unwrap_or(0..1)
        .flat_map(|seed| [(seed, false), (seed, true)]);
    for (seed, is_standby) in runs.filter(|run| is_wanted(run.1)) {
        let result = in_namespaces(
            (seed, is_standby),
            if seeds.is_some() || is_standby {
                CUTS_PER_SEED
            } else {
                Cut::ALL.len()
            },
            None,
        );
        is_right &= result.is_ok();
        print!(
            "{}",
            result.unwrap_or_else(|said| format!("seed {seed} FAILED: {said}"))
        );
    }
    for (index, (bug, cut)) in BUGS
        .iter()
        .enumerate()
        .filter(|(_, (_, cut))| seeds.is_none() && is_wanted(cut.is_none()))
    {
        let said = in_namespaces((0, cut.is_none()), 2 * CUTS_PER_SEED, Some(index))
            .unwrap_or_else(|said| said);
        let finding = said.lines().find(|line| line.contains("DAMAGE"));
        is_right &= finding.is_some();
        println!(
            "{bug:?} {}",
            finding.map_or(format!("is NOT FOUND: {said}"), |line| format!(
                "is found: {line:.100}"
            ))
        );
    }
    exit(i32::from(!is_right));
}

/// All mounts and processes of a run end with it.
fn in_namespaces(
    (seed, is_standby): (usize, bool),
    count: usize,
    bug: Option<usize>,
) -> Result<String, String> {
    let (folder, mut command) = (tempfile::tempdir().unwrap(), Command::new("unshare"));
    command
        .args([
            "-mnipf",
            "--mount-proc",
            "--kill-child",
            "sh",
            "-c",
            "\"$0\"; exit $?",
        ])
        .arg(env::current_exe().unwrap())
        .current_dir(&folder);
    let settings = [
        ("CUT_SEED", seed),
        ("CUT_COUNT", count),
        ("CUT_STANDBY", is_standby.into()),
    ]
    .into_iter()
    .chain(Some("CUT_BUG").zip(bug));
    let output = command
        .envs(settings.map(|(name, value)| (name, value.to_string())))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() {
        Ok(said)
    } else {
        Err(said)
    }
}
