//! Three machines go through one power cut after the other. A seed chooses the cuts and their damage, but not the timing
//! of the processes.

use std::{sync::atomic::Ordering::SeqCst, thread, time::Duration};

use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use crate::{
    ledger::{DATABASES, Ledger},
    machine::{AGENT_RUN, MACHINES, Machine, VOTERS},
    shell::{sh, try_sh, until},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// Of the primary, after the agents have restarted.
    Primary,
    /// Of all machines. The primary stays off.
    All,
    /// Of a replica, and later of the primary. The stale replica tries to take over first.
    AfterReplica,
    /// Of all machines, while a replica catches up. That replica must stay usable.
    InResync,
    /// Of all machines, while the image grows.
    InGrowth,
}

impl Cut {
    pub(crate) const ALL: [Self; 5] = [
        Self::Primary,
        Self::All,
        Self::AfterReplica,
        Self::InResync,
        Self::InGrowth,
    ];
}

struct Run {
    rng: ChaCha8Rng,
    primary: &'static Machine,
    ledgers: Vec<Ledger>,
    /// How many unflushed writes were dropped, torn and kept.
    damage: [u64; 3],
}

pub(crate) fn run(seed: u64, cuts: impl Iterator<Item = Cut>) {
    let mut run = Run {
        rng: ChaCha8Rng::seed_from_u64(seed),
        primary: &MACHINES[0],
        ledgers: Vec::new(),
        damage: [0; 3],
    };
    sh("chmod 755 .; mkdir -m 777 run copy; mount -t tmpfs tmpfs /dev/shm");
    MACHINES.iter().for_each(Machine::install);
    run.primary.boot(seed);
    run.start(run.primary.claim().unwrap());
    let count = cuts.map(|cut| run.cut(cut)).count();
    until(|| MACHINES.iter().all(is_listed));
    sh("fsfreeze -f data/");
    let compared = try_sh(
        "cmp 0/disk/replica/image 1/disk/replica/image; cmp 0/disk/replica/image 2/disk/replica/image",
    );
    sh("fsfreeze -u data/");
    compared.expect("DAMAGE: current replicas differ");
    let ([dropped, torn, kept], commits) = (run.damage, commits().iter().sum::<u64>());
    let size = sh("df -m --output=size data/ | tail -n 1");
    println!(
        "seed {seed}: {count} cuts lost none of {commits} commits; disks dropped {dropped} writes, tore {torn} and shuffled {kept}; the file system has {size} MiB"
    );
}

fn commits() -> [u64; 3] {
    DATABASES
        .each_ref()
        .map(|one| one.acknowledged.load(SeqCst))
}

fn is_listed(machine: &Machine) -> bool {
    VOTERS
        .lock()
        .unwrap()
        .iter()
        .any(|voters| voters.record.current.contains(&machine.id()))
}

/// Mounts a copy of a replica, which replays its journal, and checks it.
fn check_file_system(machine: &Machine) {
    try_sh(&format!("cp --sparse=always {}/disk/replica/image /dev/shm/image; mount -o loop /dev/shm/image copy; umount copy; e2fsck -fn /dev/shm/image", machine.number)).expect("DAMAGE");
}

impl Run {
    fn start(&mut self, claim: shoal_scheduler::mirror::Claim) {
        // Replicas that are up by now stay current, and the others catch up later.
        for machine in &MACHINES {
            if self.rng.random_bool(0.7) {
                machine.boot(self.rng.random());
            }
        }
        self.primary.promote(claim);
        sh(&format!("ln -sfn {}/mount data", self.primary.number));
        let starting = DATABASES
            .each_ref()
            .map(|database| thread::spawn(|| database.start()));
        MACHINES
            .iter()
            .for_each(|machine| machine.boot(self.rng.random()));
        self.ledgers = starting.map(|thread| thread.join().unwrap()).into();
    }

    /// Lets each database commit for a while. None may get an error.
    fn work(&mut self) {
        let (before, more) = (commits(), self.rng.random_range(2..20));
        until(|| {
            assert!(
                self.ledgers.iter().all(Ledger::is_committing),
                "a commit has failed"
            );
            commits()
                .iter()
                .zip(before)
                .all(|(now, before)| *now >= before + more)
        });
    }

    fn pause(&mut self, millis_max: u64) {
        thread::sleep(Duration::from_millis(self.rng.random_range(0..millis_max)));
    }

    fn switch_off(&mut self, machines: &[&Machine]) {
        machines.iter().for_each(|machine| machine.switch_off());
        if machines
            .iter()
            .any(|machine| machine.number == self.primary.number)
        {
            self.ledgers.drain(..).for_each(Ledger::kill);
        }
        for machine in machines {
            self.damage
                .iter_mut()
                .zip(machine.clear())
                .for_each(|(sum, count)| *sum += count);
        }
    }

    fn order(&self, change: impl FnOnce(&mut shoal_mirror::Service)) {
        change(self.primary.service.lock().unwrap().as_mut().unwrap());
    }

    /// Mostly, the agent drops it at once. Otherwise, the helper notices its silence.
    fn leave_behind(&mut self, replica: &Machine) {
        self.switch_off(&[replica]);
        if self.rng.random_bool(0.85) {
            self.order(|service| service.replicas.retain(|id| *id != replica.id()));
        }
        self.work();
    }

    fn cut(&mut self, cut: Cut) {
        until(|| MACHINES.iter().all(is_listed));
        let mut others = Vec::from_iter(
            MACHINES
                .iter()
                .filter(|one| one.number != self.primary.number),
        );
        others.shuffle(&mut self.rng);
        let (first, mut victims) = (others[0], Vec::from_iter(&MACHINES));
        self.work();
        match cut {
            Cut::All => {}
            Cut::Primary => {
                AGENT_RUN.fetch_add(1, SeqCst);
                self.work();
                victims = vec![self.primary];
            }
            Cut::AfterReplica => self.leave_behind(first),
            Cut::InResync => {
                self.leave_behind(first);
                sh(&format!(
                    "dd if=/dev/urandom of=data/ballast bs=1M count={} conv=notrunc,fsync",
                    self.rng.random_range(1..24)
                ));
                first.boot(self.rng.random());
                self.order(|service| service.replicas.extend([first.id()]));
                let stage = ["stage", "stage.whole"][self.rng.random_range(0..2)];
                until(|| {
                    is_listed(first)
                        || try_sh(&format!("test -s {}/disk/replica/{stage}", first.number)).is_ok()
                });
                self.pause(40);
            }
            Cut::InGrowth => {
                let command = format!("stat -c %s {}/disk/replica/image", self.primary.number);
                let size = sh(&command);
                self.order(|service| service.size = size.parse::<u64>().unwrap() + 1);
                until(|| sh(&command) != size);
                self.pause(100);
            }
        }
        // On a busy computer, a replica may have been dropped as silent. Then only the primary can go on.
        self.switch_off(&victims);
        let heirs = others.into_iter().chain([self.primary]);
        let mut heirs = heirs.filter_map(|machine| {
            machine.boot(self.rng.random());
            check_file_system(machine);
            let claim = machine.claim();
            assert!(
                claim.is_some() || !is_listed(machine),
                "a listed replica can't take over after {cut:?}"
            );
            Some((machine, claim?))
        });
        let (primary, claim) = heirs.next().unwrap();
        self.primary = primary;
        self.start(claim);
    }
}
