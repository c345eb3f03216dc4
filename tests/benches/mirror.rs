//! pgbench on a plain volume and on a mirrored one, in turns, on three machines whose disks need 5 ms for a flush. Needs
//! what the game day needs.
//!
//! `cargo bench -p shoal-tests --bench mirror`
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results, and fails by panicking"
)]

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::PathBuf,
    process::Command,
    sync::Arc,
    thread,
    time::Duration,
};

use shoal_mirror::device::{self, Disk};
use shoal_tests::{Lab, within};

const FLUSH_TIME: Duration = Duration::from_millis(5);
const ROUNDS: usize = 5;
/// pgbench's scales. Each unit has 15 MiB.
const SCALES: [u32; 2] = [2, 20];
const APP: &str = "services:
  db: {image: 'shop:1', command: db, user: postgres, stop_signal: SIGINT, volumes: ['data:/data'], ports: ['$PORT:5432'], healthcheck: {test: pg_isready -h 127.0.0.1, interval: 5s}}
volumes: {data: }";

struct SlowDisk(File);

impl Disk for SlowDisk {
    fn size(&self) -> u64 {
        self.0.metadata().unwrap().len()
    }

    fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(data, offset)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_all_at(data, offset)
    }

    fn flush(&self) -> io::Result<()> {
        thread::sleep(FLUSH_TIME);
        Ok(())
    }
}

/// The mount of a slow disk over a machine's own.
struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

fn on(lab: &Lab, machine: usize, script: &str) -> String {
    lab.run(&["run", &machine.to_string(), "sh", "-ec", script])
        .ok()
        .to_owned()
}

fn slow_down(lab: &Lab, machine: usize) -> Mounted {
    let (number, path) = (
        machine.to_string(),
        PathBuf::from(on(
            lab,
            machine,
            "losetup -nO BACK-FILE $(findmnt -nvo SOURCE /srv)",
        )),
    );
    lab.run(&["halt", &number]).ok();
    let disk = SlowDisk(File::options().read(true).write(true).open(&path).unwrap());
    fs::remove_file(&path).unwrap();
    device::serve(Arc::new(disk), &path).unwrap();
    for step in ["mend", "boot"] {
        lab.run(&[step, &number]).ok();
    }
    on(
        lab,
        machine,
        "losetup --direct-io=on $(findmnt -nvo SOURCE /srv)",
    );
    Mounted(path)
}

/// In KiB.
fn heaps_of_agents(lab: &Lab) -> [u64; 3] {
    [1, 2, 3].map(|machine| on(lab, machine, "awk '/^RssAnon/ { print $2 }' /proc/$(pgrep -o --ns $$ --nslist net -f '^[^ ]*shoal agent')/status").parse().unwrap())
}

fn main() {
    let Some(lab) = Lab::up_with(3, "LAB_DISKS", "8G") else {
        return;
    };
    let image = lab.file("shop.tar", "");
    assert!(
        Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/benches/game_day/image"
        ))
        .arg(&image)
        .status()
        .unwrap()
        .success()
    );
    lab.run(&["import", "shop:1", image.to_str().unwrap()]).ok();
    let _disks = [1, 2, 3].map(|machine| slow_down(&lab, machine));
    lab.wait_for_voters();
    on(
        &lab,
        1,
        &format!(
            "cd /srv; cp {:?} compose.yaml; PORT=5001 shoal compose -p plain up --wait",
            lab.file("app.yaml", APP)
        ),
    );
    let (before, mut growth) = (heaps_of_agents(&lab), 0);
    on(
        &lab,
        1,
        "cd /srv; PORT=5002 shoal compose -p mirrored up --wait --mirror",
    );
    let pgbench = |port: u16, options: &str| {
        on(
            &lab,
            1,
            &format!(
                "said=$(pgbench -h {} -p {port} -U postgres {options} postgres); echo \"$said\" | awk '/^tps/ {{ print $3 }}'",
                lab.address(1)
            ),
        )
    };
    let is_whole = || on(&lab, 1, "shoal status || true").contains("mirrored on 3 of 3");
    println!(
        "| scale | plain, per second | mirrored | ratio: median (range) | memory of the largest helper | largest growth of an agent |\n|---|---|---|---|---|---|"
    );
    for scale in SCALES {
        let _ = [5_001, 5_002].map(|port| pgbench(port, &format!("-iq -s {scale}")));
        within(Duration::from_secs(600), "three replicas", || {
            is_whole().then_some(()).ok_or_else(String::new)
        });
        let mut rounds = Vec::from_iter((0..ROUNDS).map(|_| {
            let [plain, mirrored] =
                [5_001, 5_002].map(|port| pgbench(port, "-nN -c 4 -T 8").parse::<f64>().unwrap());
            assert!(is_whole(), "a replica was dropped");
            for (now, before) in heaps_of_agents(&lab).into_iter().zip(before) {
                growth = now.saturating_sub(before).max(growth);
            }
            (mirrored / plain, plain, mirrored)
        }));
        rounds.sort_by(|one, other| one.0.total_cmp(&other.0));
        let peaks = on(
            &lab,
            1,
            "for helper in $(pgrep -f '^shoal __mirror'); do awk '/^VmHWM/ { print $2 }' /proc/$helper/status; done",
        );
        let (peak, (ratio, plain, mirrored)) = (
            peaks
                .lines()
                .map(|kib| kib.parse::<u64>().unwrap())
                .max()
                .unwrap(),
            rounds[ROUNDS / 2],
        );
        println!(
            "| {scale} | {plain:.0} | {mirrored:.0} | {ratio:.2} ({:.2} to {:.2}) | {} MiB | {} MiB |",
            rounds[0].0,
            rounds[ROUNDS - 1].0,
            peak.div_ceil(1 << 10),
            growth.div_ceil(1 << 10)
        );
    }
}
