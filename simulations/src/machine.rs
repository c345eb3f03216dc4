//! A simulated machine: its disk, its tasks, and its peer while the agent runs.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use rand::SeedableRng;
use rand_xoshiro::SplitMix64;
use shoal_membership::{Addresses, ClusterId, NodeId, Now, Profile, SecretKey};
use shoal_scheduler::{
    lease::Granted,
    peer::{Config, Peer, Ticket, Timing},
    placement::{LoadCaps, PLACEMENT_VERSION, Planner},
    recovery::{FileState, Holding, KeptRound},
    registry::Signed,
    spec::{ServiceSpec, zone},
    task::TaskId,
    view::NodeFacts,
};

use crate::{
    Clock, Disk, SimTask, backups::Backups, event::Event, signatures::SharedVerifier, streams,
};

/// A machine.
#[derive(Debug)]
pub struct Machine {
    /// Its key.
    pub secret: SecretKey,
    /// Its disk.
    pub disk: Disk,
    /// Earlier copies of the disk.
    pub(crate) backups: Backups,
    /// The peer of the agent. `None` while the agent does not run.
    pub peer: Option<Peer>,
    /// The agent of a rival, which runs in place of a peer.
    pub(crate) rival: Option<Box<dyn crate::rivals::Agent>>,
    /// Its tasks.
    pub tasks: BTreeMap<TaskId, SimTask>,
    /// Its volumes, each with the service for which it was created.
    pub volumes: BTreeMap<String, Arc<ServiceSpec>>,
    /// The data in its volumes.
    pub contents: BTreeMap<String, Contents>,
    /// The copy of volumes that the agent makes now.
    pub(crate) copying: Option<Ticket>,
    /// The snapshots that it keeps, by their names.
    pub snapshots: BTreeMap<String, BTreeMap<String, Contents>>,
    /// The last snapshot with data that a restore has replaced.
    pub(crate) set_aside: Option<String>,
    /// The newest round of each slot's data that it keeps, and the machine that has made it.
    pub(crate) rounds: BTreeMap<String, (usize, KeptRound)>,
    /// Whether rounds for it fail, although its disk works.
    pub refuses_rounds: bool,
    /// Whether its rounds need a longer pause than they may have, while tasks write.
    pub pauses_too_long: bool,
    /// How many rounds have failed for that reason.
    pub long_pauses: u32,
    /// The volumes whose data has last arrived by a move.
    pub(crate) moved_here: BTreeSet<String>,
    /// The work with snapshots that the agent does now, each with the data from when it began.
    pub(crate) snapshot_jobs: BTreeMap<Ticket, BTreeMap<String, Contents>>,
    /// The jobs for operations that are under way, each with the life of the agent that has begun it.
    pub(crate) app_jobs: Vec<(u64, Ticket)>,
    /// The helpers of mirrored images, and the run of the agent that looks after them.
    pub(crate) helpers: BTreeMap<String, crate::replica::Helper>,
    pub(crate) supervised_in: u64,
    /// The leases that the agent's last run has granted. The next run can use them until the next power cut.
    pub(crate) granted: Option<Granted>,
    /// The number of the agent's current run. It goes up with each start and stop, so that no event for an earlier run
    /// arrives.
    pub life: u64,
    /// The number of quick reboots in a row that the agent learns of at its start: see `reboots` in
    /// [`Memory`](shoal_scheduler::peer::Memory). Only tests set it. In random runs it stays 0, because they have more
    /// power cuts than real machines.
    pub reboots: u32,
    /// The number of power cuts. Events of tasks from before a power cut are dropped.
    pub power_cuts: u64,
    /// The labels with which the agent starts.
    pub labels: BTreeMap<String, String>,
    /// Whether it joins with a token for workers of its zone.
    pub joins_as_worker: bool,
    /// The properties with which the agent starts. If this is `None`, it has 4 cores and 8 GiB.
    pub(crate) facts: Option<Box<NodeFacts>>,
    /// After how long the agent evicts a silent member. If this is `None`, the time in [`Protocol::timing`] counts.
    pub forget_after: Option<Duration>,
    /// How long the agent keeps a tombstone at least. If this is `None`, the time in [`Protocol::timing`] counts.
    pub tombstone_age: Option<Duration>,
    /// The end of the current freeze. Until then, arriving events wait.
    pub frozen_until: Duration,
    /// Its clocks.
    pub clock: Clock,
    /// How long the machine needs for each event. Meanwhile, other events wait. 0 by default.
    pub work: Duration,
    /// How long a placement plan takes, in addition to [`Self::work`]. 1 ms by default.
    pub planning: Duration,
    pub(crate) busy_until: Duration,
    /// Events that arrived while the machine was busy or frozen, in order.
    pub(crate) waiting: VecDeque<Event>,
    /// Whether the machine is behind a NAT, so that no other machine can dial it.
    pub(crate) is_behind_nat: bool,
    /// Whether its disk is full, and its agent notices that.
    pub(crate) has_sick_disk: bool,
    /// Whether the machine's current key was admitted to the cluster. The machine that founds the cluster is a member
    /// from the start.
    pub(crate) is_member: bool,
    /// Whether the agent has learnt of its removal and is about to stop.
    pub(crate) is_removed: bool,
    /// Whether somebody has ordered the machine's removal, even if most nodes don't know of it yet.
    pub(crate) is_condemned: bool,
    /// Writes that no other node held when this machine was removed from the cluster. The machine keeps them for its
    /// owner, even after it has joined again with a new key.
    pub left_behind: Vec<Arc<Signed>>,
    /// How many keys the machine had before the current one.
    pub(crate) keys: u64,
    /// How often its address has changed.
    pub(crate) moves: u32,
    /// The images that the machine has pulled.
    pub(crate) images: BTreeSet<String>,
    pub(crate) rng: SplitMix64,
    pub(crate) planner: Planner,
    pub(crate) next_wake: Option<Duration>,
    id: NodeId,
    /// The id with which the machine was a member of a prepared cluster.
    pub(crate) prepared_id: Option<NodeId>,
}

/// The data in a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The tasks that have written to it, each when it started, and again when it stopped.
    pub writes: Vec<TaskId>,
    /// If the volume is only a copy that a move has left: when its data was first used.
    pub(crate) copy_of: Option<u64>,
    /// If it is such a copy: where it comes from.
    pub(crate) origin: Origin,
    /// The state in which it was marked as a copy.
    pub(crate) marked: FileState,
    /// When it was last written to, in seconds of its machine's wall clock.
    pub(crate) changed_at: u64,
}

impl Contents {
    /// A copy that has just arrived on a machine.
    pub(crate) fn arrived(writes: Vec<TaskId>, (data, origin): (u64, Origin), at: u64) -> Self {
        Self {
            writes,
            copy_of: Some(data),
            origin,
            marked: FileState {
                fingerprint: None,
                at,
            },
            changed_at: at,
        }
    }

    pub(crate) fn state(&self) -> FileState {
        FileState {
            fingerprint: Some(self.writes.len() as u64),
            at: self.changed_at,
        }
    }

    pub(crate) fn holding(&self) -> Holding {
        let marked_as = match self.origin {
            Origin::Left => Holding::Left,
            Origin::Sent => Holding::Sent,
            Origin::Saved => Holding::Saved,
            Origin::Mirrored if self.copy_of.is_some() => return Holding::Saved,
            Origin::Mirrored => Holding::Own,
        };
        Holding::of(self.copy_of.map(|_| (marked_as, self.marked)), self.state())
    }
}

/// Where the copy in a volume comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The data has moved away from this machine.
    #[default]
    Left,
    /// A move has sent it.
    Sent,
    /// A snapshot has the same data.
    Saved,
    /// The data has gone into a mirror, which is not mounted here.
    Mirrored,
}

impl Machine {
    pub(crate) fn new(index: usize, seed: u64) -> Self {
        let secret = key_of(index, 0);
        Self {
            id: secret.node_id(),
            secret,
            disk: Disk::new(1),
            backups: Backups::default(),
            peer: None,
            rival: None,
            tasks: BTreeMap::new(),
            volumes: BTreeMap::new(),
            contents: BTreeMap::new(),
            copying: None,
            snapshots: BTreeMap::new(),
            set_aside: None,
            rounds: BTreeMap::new(),
            refuses_rounds: false,
            pauses_too_long: false,
            long_pauses: 0,
            moved_here: BTreeSet::new(),
            snapshot_jobs: BTreeMap::new(),
            app_jobs: Vec::new(),
            helpers: BTreeMap::new(),
            supervised_in: 0,
            granted: None,
            life: 0,
            reboots: 0,
            power_cuts: 0,
            joins_as_worker: false,
            labels: BTreeMap::new(),
            facts: None,
            forget_after: None,
            tombstone_age: None,
            frozen_until: Duration::ZERO,
            clock: Clock::default(),
            work: Duration::ZERO,
            planning: Duration::from_millis(1),
            busy_until: Duration::ZERO,
            waiting: VecDeque::new(),
            is_behind_nat: false,
            has_sick_disk: false,
            is_member: index == 0,
            is_removed: false,
            is_condemned: false,
            left_behind: Vec::new(),
            keys: 0,
            moves: 0,
            images: BTreeSet::new(),
            rng: SplitMix64::seed_from_u64(streams::machine(seed, index)),
            planner: Planner::default(),
            next_wake: None,
            prepared_id: None,
        }
    }

    /// An empty machine that hides this machine from checkers while this machine is hacked. It has the same identity,
    /// but no agent and no tasks.
    pub(crate) fn husk(&self, index: usize, seed: u64) -> Self {
        Self {
            id: self.id,
            secret: self.secret.clone(),
            life: self.life,
            power_cuts: self.power_cuts,
            is_behind_nat: self.is_behind_nat,
            joins_as_worker: self.joins_as_worker,
            labels: self.labels.clone(),
            is_member: self.is_member,
            is_condemned: self.is_condemned,
            keys: self.keys,
            moves: self.moves,
            ..Self::new(index, seed)
        }
    }

    /// Whether an agent runs, Shoal's or a rival's.
    #[must_use]
    pub fn has_agent(&self) -> bool {
        self.peer.is_some() || self.rival.is_some()
    }

    /// Its node id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    pub(crate) fn now(&self, time: Duration) -> Now {
        self.clock.at(time)
    }

    /// The machine's address.
    #[must_use]
    pub fn address(&self, index: usize) -> SocketAddr {
        let host = u32::try_from(index).unwrap_or(u32::MAX >> 8);
        let host = host
            .wrapping_add(self.moves << 16)
            .wrapping_add(0x0a00_0001);
        SocketAddr::from((Ipv4Addr::from(host), 7900))
    }

    /// Repairs a disk that is full or slow, and makes a slow machine fast again.
    pub(crate) fn mend(&mut self) {
        (self.disk.is_full, self.disk.delay) = (false, Disk::DELAY);
        self.work = Duration::ZERO;
    }

    /// Empties the machine's disk, deletes its tasks and volumes, and gives it a new key. Only [`Self::left_behind`]
    /// remains.
    pub(crate) fn wipe(&mut self, index: usize) {
        self.keys += 1;
        self.secret = key_of(index, self.keys);
        self.id = self.secret.node_id();
        let (delay, torn_share) = (self.disk.delay.clone(), self.disk.torn_share);
        self.disk = Disk::new(self.keys << 32 | 1);
        (self.disk.delay, self.disk.torn_share) = (delay, torn_share);
        self.backups = Backups::default();
        self.tasks.clear();
        self.volumes.clear();
        self.contents.clear();
        self.snapshots.clear();
        self.set_aside = None;
        self.rounds.clear();
        self.moved_here.clear();
        self.images.clear();
        (self.is_member, self.is_removed, self.is_condemned) = (false, false, false);
    }

    pub(crate) fn has_lost_engine(&self) -> bool {
        self.facts
            .as_ref()
            .is_some_and(|facts| facts.has_lost_engine())
    }

    /// The zone in its settings.
    pub(crate) fn zone(&self) -> &str {
        self.labels
            .get(zone::LABEL)
            .map_or(zone::DEFAULT, String::as_str)
    }

    /// Whether tasks of this service compete for the same slots on both machines.
    pub(crate) fn shares_slots(&self, other: &Self, spec: &ServiceSpec) -> bool {
        self.area(spec) == other.area(spec)
    }

    /// Its zone, if the service runs in each zone.
    pub(crate) fn area(&self, spec: &ServiceSpec) -> Option<&str> {
        spec.is_per_zone().then(|| self.zone())
    }

    /// What the agent knows of this machine.
    pub(crate) fn facts(&self, index: usize) -> NodeFacts {
        let own = self.facts.as_deref();
        own.map_or_else(|| facts_of(index), Clone::clone)
    }

    /// Gives the machine with this index other processors and another memory.
    pub(crate) fn resize(&mut self, index: usize, nano_cpus: i64, memory_bytes: i64) {
        self.facts = Some(Box::new(NodeFacts {
            nano_cpus,
            memory_bytes,
            ..self.facts(index)
        }));
    }

    /// The agent's configuration for the run with this number.
    pub(crate) fn config(&self, index: usize, birth: &Birth<'_>, life: u64) -> Config {
        let mut timing = birth.protocol.timing.clone();
        timing.forget_after = self.forget_after.unwrap_or(timing.forget_after);
        timing.tombstone_age = self.tombstone_age.unwrap_or(timing.tombstone_age);
        Config {
            secret: self.secret.clone(),
            cluster: birth.cluster,
            addresses: Addresses::from(self.address(index)),
            facts: self.facts(index),
            labels: self.labels.clone(),
            profile: birth.profile,
            timing,
            swim: birth.protocol.swim.clone(),
            anti_entropy: birth.protocol.anti_entropy,
            load_caps: birth.protocol.load_caps,
            verifier: birth.verifier.clone(),
            seed: birth.seed ^ (index as u64) << 32 ^ life << 16,
            founder_nonce: birth.founder_nonce,
        }
    }

    /// Starts the agent with the data on the disk and the tasks of its earlier runs.
    pub(crate) fn start_agent(&mut self, index: usize, birth: &Birth<'_>, time: Duration) {
        self.life += 1;
        let config = self.config(index, birth, self.life);
        self.disk.begin_run(self.id, birth.founder_nonce.is_some());
        let mut memory = self.disk.memory();
        let now = self.now(time);
        let found = self.tasks.values().map(|task| task.adopted(now.wall));
        memory.tasks = found.collect();
        memory.granted = self.granted.take();
        memory.reboots = self.reboots;
        self.peer = Some(Peer::with_more_votes(
            config,
            memory,
            &self.disk.more_votes,
            now,
        ));
    }
}

/// The part of an agent's configuration that is the same on all machines, except for the founder's nonce.
#[derive(Debug)]
pub(crate) struct Birth<'a> {
    pub(crate) cluster: ClusterId,
    pub(crate) founder_nonce: Option<[u8; 16]>,
    pub(crate) profile: Profile,
    pub(crate) protocol: &'a Protocol,
    pub(crate) verifier: &'a Arc<SharedVerifier>,
    pub(crate) seed: u64,
}

/// The parameters of the protocols, the same for all agents. A change takes effect when an agent starts again.
#[derive(Clone, Debug)]
pub struct Protocol {
    /// Times of the scheduler.
    pub timing: Timing,
    /// The parameters of the failure detector. If this is `None`, they depend on the profile and on the size of the
    /// cluster.
    pub swim: Option<shoal_membership::Config>,
    /// Whether nodes compare their registries and fetch what they lack.
    pub anti_entropy: bool,
    /// Whether placement caps the load of a node.
    pub load_caps: LoadCaps,
}

impl Protocol {
    /// The default values of a profile, as the agent uses them.
    #[must_use]
    pub fn of(profile: Profile) -> Self {
        Self {
            timing: Timing::of(profile),
            swim: None,
            anti_entropy: true,
            load_caps: LoadCaps::On,
        }
    }
}

fn key_of(index: usize, number: u64) -> SecretKey {
    let mut seed = [0x5a; 32];
    seed[..8].copy_from_slice(&(index as u64).to_le_bytes());
    seed[8..16].copy_from_slice(&number.wrapping_add(0x5a5a_5a5a_5a5a_5a5a).to_le_bytes());
    SecretKey::from_seed(&seed)
}

pub(crate) fn facts_of(index: usize) -> NodeFacts {
    NodeFacts {
        hostname: format!("n{}", index + 1),
        architecture: "amd64".into(),
        os: "linux".into(),
        nano_cpus: 4_000_000_000,
        memory_bytes: 8 << 30,
        runtimes: vec!["process".into()],
        agent_version: String::new(),
        engine_version: "sim".into(),
        engine_trouble: String::new(),
        engine_labels: BTreeMap::new(),
        plugins: Vec::new(),
        generic_resources: BTreeMap::new(),
        used_ranges: Vec::new(),
        placement_version: PLACEMENT_VERSION,
        has_leases: true,
        has_copies: true,
        feature_level: NodeFacts::FEATURE_LEVEL,
        devices: Default::default(),
        full_disks: Vec::new(),
        notifies: Vec::new(),
    }
}
