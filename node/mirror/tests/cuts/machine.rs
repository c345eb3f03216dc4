//! A machine with a disk and a real helper. A thread stands for its agent, and one register for most voters.

use std::{
    env, fs,
    io::{self, Read, Write},
    net::Shutdown,
    os::unix::net::UnixStream,
    process::{Child, Command},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_mirror::{Order, Place, Service, Status, device};
use shoal_scheduler::{
    lease::Voters,
    mirror::{Claim, Register},
};

use crate::{
    disk::{SIZE, VolatileDisk},
    shell::{sh, try_sh, until},
};

pub(crate) static VOTERS: Mutex<Option<Register>> = Mutex::new(None);
pub(crate) static MACHINES: [Machine; 3] = [Machine::new(0), Machine::new(1), Machine::new(2)];
/// Each change breaks all connections, as a restart of the agents does.
pub(crate) static AGENT_RUN: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Machine {
    pub(crate) number: u8,
    pub(crate) is_plugged: AtomicBool,
    pub(crate) service: Mutex<Option<Service>>,
    running: Mutex<Option<(Arc<VolatileDisk>, Child)>>,
}

impl Machine {
    const fn new(number: u8) -> Self {
        Self {
            number,
            is_plugged: AtomicBool::new(false),
            service: Mutex::new(None),
            running: Mutex::new(None),
        }
    }

    pub(crate) const fn id(&self) -> NodeId {
        NodeId::from_bytes([self.number; 16])
    }

    pub(crate) fn place(&self) -> Place {
        let folder = env::current_dir().unwrap().join(self.number.to_string());
        Place::new(folder.join("disk/replica"), folder)
    }

    pub(crate) fn status(&self) -> Status {
        self.place().ask(None).unwrap_or_default()
    }

    pub(crate) fn install(&'static self) {
        let n = self.number;
        sh(&format!(
            "mkdir -p {n}/disk; truncate -s {SIZE} {n}/platter; mke2fs -qt ext4 -N 4096 -J size=8 {n}/platter"
        ));
        let helpers = self.place().listen(Place::AGENT).unwrap();
        thread::spawn(move || {
            helpers
                .incoming()
                .flatten()
                .for_each(|helper| drop(thread::spawn(move || self.carry(helper))))
        });
        thread::spawn(|| {
            loop {
                self.supervise();
                thread::sleep(Duration::from_millis(40));
            }
        });
    }

    fn carry(&self, mut helper: UnixStream) -> io::Result<()> {
        let (mut id, run) = ([0; 16], AGENT_RUN.load(SeqCst));
        helper.read_exact(&mut id)?;
        let other = &MACHINES[usize::from(id[0])];
        let replica = other.place().connect(Place::REPLICA)?;
        let pour = |mut from: &UnixStream, mut to: &UnixStream| {
            let mut bytes = vec![0; 64 << 10];
            while let Ok(length @ 1..) = from.read(&mut bytes)
                && self.is_plugged.load(SeqCst)
                && other.is_plugged.load(SeqCst)
                && AGENT_RUN.load(SeqCst) == run
                && to.write_all(&bytes[..length]).is_ok()
            {}
            from.shutdown(Shutdown::Both)
                .and(to.shutdown(Shutdown::Both))
        };
        thread::scope(|scope| {
            scope.spawn(|| pour(&replica, &helper));
            pour(&helper, &replica)
        })
    }

    fn supervise(&self) -> Option<()> {
        let mut service = self.service.lock().unwrap();
        let status = self
            .place()
            .ask(Some(&Order::Serve(Box::new(service.clone()?))))
            .ok()?
            .image;
        let proposal = status.proposal.filter(|_| !status.is_opening)?;
        let mut voters = VOTERS.lock().unwrap();
        let voters = voters.as_mut().filter(|_| self.is_plugged.load(SeqCst))?;
        voters.merge(&Register::storing(proposal.clone()));
        service
            .as_mut()
            .filter(|_| voters.promised == proposal.stamp.term)?
            .stored = proposal.stamp;
        Some(())
    }

    /// Does nothing if it runs.
    pub(crate) fn boot(&self, seed: u64) {
        let n = self.number;
        self.running.lock().unwrap().get_or_insert_with(|| {
            let disk = Arc::new(VolatileDisk::new(&format!("{n}/platter"), seed));
            device::serve(disk.clone(), format!("{n}/drive").as_ref()).unwrap();
            sh(&format!("stat {n}/drive; mount -t ext4 -o loop,noatime {n}/drive {n}/disk; losetup --direct-io=on $(findmnt -no SOURCE $PWD/{n}/disk)"));
            (disk, Command::new("/proc/self/exe").env("HELPER_OF", n.to_string()).spawn().unwrap())
        });
        until(|| {
            assert_eq!(self.place().take_last_words(), None);
            self.place().ask(None).is_ok()
        });
        self.is_plugged.store(true, SeqCst);
    }

    pub(crate) fn switch_off(&self) {
        self.is_plugged.store(false, SeqCst);
        if let Some((disk, helper)) = &mut *self.running.lock().unwrap() {
            disk.switch_off();
            helper.kill().unwrap();
        }
    }

    /// Removes what is left after [`Self::switch_off`]. Returns how many writes were dropped, torn and kept.
    pub(crate) fn clear(&self) -> [u64; 3] {
        let (n, Some((disk, mut helper))) = (self.number, self.running.lock().unwrap().take())
        else {
            return [0; 3];
        };
        helper.wait().unwrap();
        *self.service.lock().unwrap() = None;
        // Only a primary has all of these.
        let _ = try_sh(&format!(
            "umount -lc $PWD/{n}/mount $PWD/{n}/device $PWD/{n}/disk $PWD/{n}/drive"
        ));
        let _ = fs::remove_file(format!("{n}/last-words"));
        disk.lose_cache()
    }

    /// Gets a term, if the replica is current.
    pub(crate) fn claim(&self) -> Option<Claim> {
        let (header, mut voters) = (
            self.place().ask(None).ok()?.image.header,
            VOTERS.lock().unwrap(),
        );
        let voters = voters.get_or_insert_default();
        let term = voters.promised.next(&Voters::default(), 0);
        let claim = match voters.record.exists() {
            true => Claim::continuing(self.id(), term, &header, &voters.record)?,
            false => Claim::starting_empty(self.id(), term, &header, &voters.record),
        };
        voters.merge(&Register::promising(term));
        Some(claim)
    }

    pub(crate) fn promote(&self, claim: Claim) {
        let mut service = Service::default();
        (service.claim, service.size, service.patience) =
            (Some(claim), 512 << 20, Duration::from_secs(300));
        service.replicas = MACHINES
            .iter()
            .map(Self::id)
            .filter(|id| *id != self.id())
            .collect();
        *self.service.lock().unwrap() = Some(service);
        until(|| {
            assert_eq!(self.place().take_last_words(), None);
            self.status().is_mounted
        });
    }
}
