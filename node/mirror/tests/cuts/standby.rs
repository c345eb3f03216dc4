//! Cuts the power of a keeper while it takes rounds. Its standby must then be one whole round, and no older than the last
//! one that it has acknowledged.

use std::{
    fs,
    os::unix::net::UnixStream,
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use shoal_standby::{Link, Pass, Round, Sender, Standby, Volume};

use crate::{
    disk::{SIZE, VolatileDisk},
    shell::{sh, try_sh},
};

const ROUNDS_PER_CUT: u64 = 3;

/// The keeper's process. It serves one connection on its standard input, or only applies its journal and prints its round.
pub(crate) fn keep(serves: bool) {
    let standby = Standby::at(std::env::current_dir().unwrap().join("disk/standby"));
    if serves {
        if !standby.is_ready() {
            standby.prepare().unwrap();
        }
        return standby
            .receive(&mut std::io::stdin(), &mut std::io::stdout(), &standby)
            .unwrap();
    }
    standby.apply().unwrap();
    standby.scrub(&Default::default(), u64::MAX).unwrap();
    println!("{}", standby.check().unwrap().unwrap().number);
}

fn start_keeper() -> (Child, UnixStream) {
    let (ours, theirs) = UnixStream::pair().unwrap();
    let [input, output] = [(); 2].map(|()| std::os::fd::OwnedFd::from(theirs.try_clone().unwrap()));
    (
        Command::new("/proc/self/exe")
            .env("KEEPER", "1")
            .stdin(input)
            .stdout(output)
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
        ours,
    )
}

/// Changes the home, and keeps its state as `rounds/NUMBER`.
fn change(number: u64, rng: &mut ChaCha8Rng) {
    let mut script = String::from("cd home; set +e;");
    for _ in 0..12 {
        let [one, other] = [(); 2].map(|()| {
            format!(
                "{}{}",
                ["", "0/", "1/"][rng.random_range(0..3)],
                rng.random_range(0..5)
            )
        });
        script += &match rng.random_range(0..10) {
            0 => format!("rm -rf {one}; mkdir -p {one};"),
            1 => format!("mv -T {one} {other};"),
            2 => format!("ln -fT {one} {other};"),
            3 => format!("rm -rf {one}; ln -s /nowhere/{number} {one};"),
            4 => format!("truncate -s {} {one};", rng.random_range(0..300_000)),
            5 => format!("rm -rf {one}; echo {number} >{one};"),
            _ => format!(
                "dd if=/dev/urandom of={one} bs=3000 count={} seek={} conv=notrunc;",
                rng.random_range(1..40),
                rng.random_range(0..100)
            ),
        };
    }
    sh(&format!("{script} sleep 0.011; cp -a . ../rounds/{number}"));
}

/// Returns whether the keeper has acknowledged it.
fn send(number: u64) -> bool {
    let (mut keeper, stream) = start_keeper();
    let links = vec![Link::open(
        Box::new(stream.try_clone().unwrap()),
        Box::new(stream),
        Default::default(),
    )];
    // All files count as quiet.
    let mut sender = Sender {
        volumes: vec![Volume::new(
            "data".to_owned(),
            "home".into(),
            Default::default(),
        )],
        links,
        aliases: Default::default(),
        clock: || Duration::from_secs(1 << 40),
    };
    sender.pass(&Pass::Whole, &|_| true).unwrap();
    let (mut link, mut round) = (sender.links.remove(0), Round::default());
    round.number = number;
    link.commit(round);
    let is_stored = link.close().is_ok();
    keeper.wait().unwrap();
    is_stored
}

fn boot(seed: u64) -> Arc<VolatileDisk> {
    let disk = Arc::new(VolatileDisk::new("platter", seed));
    shoal_mirror::device::serve(disk.clone(), "drive".as_ref()).unwrap();
    sh("stat drive; mount -t ext4 -o loop,noatime drive disk");
    disk
}

pub(crate) fn run(seed: u64, cuts: usize) {
    let (mut rng, mut number, mut damage) = (ChaCha8Rng::seed_from_u64(seed), 1, [0; 3]);
    sh(&format!(
        "mkdir -p disk rounds home/0 home/1; truncate -s {SIZE} platter; mke2fs -qt ext4 -N 4096 -J size=8 platter"
    ));
    let (mut disk, mut acknowledged, program) =
        (boot(seed), number, fs::read_link("/proc/self/exe").unwrap());
    change(number, &mut rng);
    assert!(send(number));
    for _ in 0..cuts {
        disk.fail_at_flush(rng.random_range(1..25 * ROUNDS_PER_CUT));
        loop {
            number += 1;
            change(number, &mut rng);
            if !send(number) {
                break;
            }
            acknowledged = number;
        }
        assert!(!disk.has_power(), "round {number} has failed without a cut");
        sh("umount -lc $PWD/disk $PWD/drive");
        damage
            .iter_mut()
            .zip(disk.lose_cache())
            .for_each(|(sum, count)| *sum += count);
        disk = boot(rng.random());
        let found: u64 = try_sh(&format!("KEEPER=0 {program:?}"))
            .expect("DAMAGE")
            .parse()
            .unwrap();
        assert!(
            found >= acknowledged,
            "DAMAGE: round {acknowledged} is lost"
        );
        assert_eq!(
            sh(&format!(
                "rsync -niaHc --delete --modify-window=-1 rounds/{found}/ disk/standby/files/data"
            )),
            "",
            "DAMAGE"
        );
    }
    let [dropped, torn, kept] = damage;
    println!(
        "seed {seed}: {cuts} cuts in {number} rounds left only whole ones; the disk dropped {dropped} writes, tore {torn} and shuffled {kept}"
    );
}
