//! Rounds between two folders. Needs rsync. `SEEDS=1000` tries more seeds.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod excluding;
mod pair;
mod trees;

use std::{fs, io, os::unix::fs::MetadataExt};

use pair::{Pair, differences};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use shoal_standby::{Error, Pass};

fn seeds(usual: u64) -> impl Iterator<Item = ChaCha8Rng> {
    (0..std::env::var("SEEDS").map_or(usual, |text| text.parse().unwrap())).map(|seed| {
        #[allow(clippy::print_stdout, reason = "a failure must name its seed")]
        {
            println!("seed {seed}");
        }
        ChaCha8Rng::seed_from_u64(seed)
    })
}

/// It has a folder `outside`, which no round may change.
fn with_outside() -> Pair {
    let pair = Pair::new();
    pair.sh("mkdir ../outside; echo secret >../outside/a; cp -a ../outside ../untouched");
    pair
}

fn assert_outside_untouched(pair: &Pair) {
    assert_eq!(
        differences(
            &pair.top.path().join("outside"),
            &pair.top.path().join("untouched")
        ),
        ""
    );
    assert_eq!(
        fs::read_dir(pair.top.path().join("keeper"))
            .unwrap()
            .count(),
        1
    );
}

#[test]
fn a_standby_equals_the_last_whole_round_of_a_random_tree() {
    for mut rng in seeds(12) {
        let mut pair = with_outside();
        let [home, outside, last] =
            ["home", "outside", "last"].map(|name| pair.top.path().join(name));
        if rng.random_bool(0.3) {
            pair.clock = pair::now;
        }
        for round in 0..10 {
            pair.limit = if round > 0 && rng.random_bool(0.3) {
                1 << rng.random_range(6..21)
            } else {
                usize::MAX
            };
            pair.is_read = round < 9 && rng.random_bool(0.3);
            let passes = [
                Pass::Ahead,
                if rng.random() {
                    Pass::Whole
                } else {
                    Pass::Paused(pair.top.path().to_owned())
                },
            ];
            match pair.round_with(&passes, || {
                (0..rng.random_range(0..20))
                    .for_each(|_| drop(trees::change(&home, &outside, &mut rng)))
            }) {
                Ok(()) => pair.sh("rm -rf ../last; cp -a . ../last"),
                Err(error) => assert!(
                    pair.limit < usize::MAX && matches!(error, Error::Disconnected),
                    "{error}"
                ),
            }
            if !pair.is_read {
                pair.assert_has(&last);
            }
            match rng.random_range(0..8) {
                0 => pair.sh("rm ../keeper/standby/index"),
                1 => pair.baseline = Default::default(),
                _ => {}
            }
        }
        assert_outside_untouched(&pair);
    }
}

/// To show a fault, this needs root, and Debian's values of `fs.protected_regular` and `fs.protected_symlinks`.
#[test]
fn files_and_links_of_another_user_in_a_sticky_folder_are_copied() {
    let mut pair = Pair::new();
    pair.sh("mkdir -m 1777 sessions; seq 9999 >sessions/a; ln -s a sessions/link");
    pair.sh("[ $(id -u) != 0 ] || chown -h 33 sessions/*");
    pair.round().unwrap();
    pair.sh("printf X | dd of=sessions/a conv=notrunc,nocreat status=none");
    pair.round().unwrap();
    pair.assert_has(&pair.home());
}

#[test]
fn a_round_costs_what_has_changed() {
    let mut pair = Pair::new();
    pair.sh("mkdir old; head -c 32M /dev/urandom >old/db; echo x | dd of=map bs=1M seek=1000000 status=none");
    pair.round().unwrap();
    assert!(pair.copy().join("map").metadata().unwrap().blocks() < 100);
    let scattered = "for i in $(seq 0 31); do dd if=/dev/urandom of=$(echo */db) bs=8k count=1 seek=$((i * 128)) conv=notrunc status=none; done";
    for (script, changed) in [
        ("rm map", 0),
        (scattered, 256 << 10),
        ("mv old new", 0),
        ("rm ../keeper/standby/index", 0),
        (scattered, 256 << 10),
    ] {
        pair.sh(script);
        pair.round().unwrap();
        assert!(
            pair.sent.len() < changed + 2_000,
            "{script}: {}",
            pair.sent.len()
        );
        pair.assert_has(&pair.home());
        pair.baseline = Default::default();
    }
    pair.round().unwrap();
    assert_eq!(
        (pair.outcome.has_changes, pair.outcome.bytes_read),
        (false, 0)
    );
}

#[test]
fn an_interrupted_round_goes_on_where_it_was() {
    let mut pair = Pair::new();
    pair.round().unwrap();
    pair.sh("head -c 30M /dev/urandom >film");
    pair.limit = 12 << 20;
    for is_whole in [false, false, true] {
        assert_eq!(pair.round().is_ok(), is_whole);
        assert_eq!(pair.copy().join("film").exists(), is_whole);
    }
    pair.assert_has(&pair.home());
}

#[test]
fn edits_and_damage_are_found_and_the_next_round_repairs_them() {
    let rot = "printf X | dd of=$0/db bs=1 seek=5000 conv=notrunc status=none; touch -r db $0/db";
    for script in [
        "echo >>$0/db",
        "rm $0/db",
        "touch $0/more",
        "chmod 600 $0/db",
        "rm -r $0/sub; ln -s $PWD/../outside $0/sub",
        rot,
    ] {
        for has_round_between in [false, true] {
            let mut pair = with_outside();
            pair.sh("mkdir sub; seq 9999 >db; seq 9999 >sub/a");
            pair.round().unwrap();
            pair.sh(script);
            if has_round_between {
                pair.sh("echo more | tee -a db >>sub/a");
                assert!(matches!(pair.round(), Ok(()) | Err(Error::Bad)));
            }
            let found = if script == rot {
                pair.standby.scrub(&Default::default(), u64::MAX).err()
            } else {
                pair.standby.check().err()
            };
            assert!(
                matches!(found, Some(Error::Bad)) && pair.standby.is_bad(),
                "{script}"
            );
            pair.round().unwrap();
            pair.assert_has(&pair.home());
            assert_outside_untouched(&pair);
        }
    }
}

#[test]
fn a_damaged_journal_is_not_applied() {
    let mut pair = Pair::new();
    pair.round().unwrap();
    pair.is_read = true;
    pair.sh("seq 9999 >db");
    pair.round().unwrap();
    pair.sh("printf X | dd of=$(echo ../keeper/standby/journal/*) bs=1 seek=5000 conv=notrunc status=none");
    assert!(matches!(pair.standby.apply(), Err(Error::Bad)) && !pair.copy().join("db").exists());
}

#[test]
fn damaged_messages_write_nothing_outside() {
    let mut pair = with_outside();
    pair.sh("mkdir -p dir/.a/.b; ln -s $PWD/../outside dis; ln -s $PWD/../outside/a f; echo x | tee dir/a dir/.a/.b/a >g; ln g h");
    pair.round().unwrap();
    for mut rng in seeds(300) {
        let mut bytes = pair.sent.clone();
        for _ in 0..rng.random_range(1..4) {
            let at = rng.random_range(0..bytes.len());
            bytes[at] = [rng.random(), bytes[at] ^ 1, b'.', b'/', 0xfd][rng.random_range(0..5)];
        }
        pair.standby.delete().unwrap();
        pair.standby.prepare().unwrap();
        // A panic shows as damage of the index.
        assert!(!matches!(
            pair.standby
                .receive(&mut &bytes[..], &mut io::sink(), &pair.standby),
            Err(Error::Index(_))
        ));
    }
    assert_outside_untouched(&pair);
}

#[test]
fn files_of_an_uncertain_pass_are_compared_again_and_not_sent_again() {
    let mut pair = Pair::new();
    pair.sh("yes | head -c 1000000 >db");
    pair.round_with(&[Pass::Uncertain], || {}).unwrap();
    for read in [1_000_000, 0] {
        pair.round().unwrap();
        assert_eq!(
            (pair.outcome.bytes_read, pair.sent.len() < 2_000),
            (read, true)
        );
    }
}

#[test]
fn a_new_home_reads_no_unchanged_file_and_sends_no_renamed_one() {
    let mut pair = Pair::new();
    pair.sh("mkdir old; yes | head -c 1000000 >old/film");
    pair.round().unwrap();
    pair.aliases = pair.standby.aliases().unwrap().to_bytes();
    pair.sh("cd ..; cp -a $0 second; mv home former; mv $0 home; mv second $0");
    pair.baseline = Default::default();
    pair.round().unwrap();
    assert_eq!(pair.outcome.bytes_read, 0);
    pair.sh("mv old new");
    pair.round().unwrap();
    assert!(pair.sent.len() < 2_000, "{}", pair.sent.len());
    pair.assert_has(&pair.home());
}
