//! The simulated world: machines, the network between them, and the time. `steps` has the event loop.

mod app_jobs;
mod effects;
mod fences;
mod folders;
pub(crate) mod hacked;
mod joining;
mod memory;
mod mirrors;
pub(crate) mod observing;
mod orders;
pub(crate) mod plans;
mod power;
mod prepared;
mod rivals;
mod sickness;
mod snapshots;
mod steps;
mod tasks;
mod thief;
mod trace;
mod traffic;
mod transport;
mod turns;
mod volumes;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rustc_hash::FxHashMap;
use shoal_membership::{ClusterId, NodeId, Profile, PublicKey, SecretKey};
use shoal_scheduler::{
    order::{OrderError, Receipt},
    peer::{JoinDenied, Ticket, Welcome},
};

pub use self::traffic::Traffic;
use crate::{
    Links, Machine, Protocol, Runtime, dials::Dials, event::Event, queue::Queue, reach::Reach,
    signatures::SharedVerifier,
};

/// How an order or a join ended.
#[derive(Debug)]
pub enum Outcome {
    /// An order.
    Ordered(Result<Receipt, OrderError>),
    /// A join.
    Joined(Result<Welcome, JoinDenied>),
}

/// An agent now considers a member alive, or no longer does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Notice {
    /// When this happened.
    pub at: Duration,
    /// The machine of the agent.
    pub by: usize,
    /// The machine of the member.
    pub about: usize,
    /// Whether the agent considers the member alive now.
    pub is_alive: bool,
}

/// Machines, the network between them, and the time.
#[derive(Debug)]
pub struct World {
    /// The machines.
    pub machines: Vec<Machine>,
    /// The network.
    pub links: Links,
    /// How the runtimes of all machines behave.
    pub runtime: Runtime,
    /// Parameters of the protocols.
    pub protocol: Protocol,
    /// Whether a restarted agent first has to open its connections, which takes time. If false, it is connected at
    /// once. Only measurements set this to true. False by default.
    pub dials: bool,
    /// Whether [`Self::notices`] are recorded. False by default.
    pub takes_notes: bool,
    /// Each change in which members the agents consider alive, the oldest first. Readers remove the notices that they
    /// have read.
    pub notices: Vec<Notice>,
    /// A running hash of all events and effects. Equal runs have equal hashes.
    pub trace: u64,
    /// The data that agents have sent so far, and the number of events.
    pub traffic: Traffic,
    /// The bytes that a task of the service with each name uses: see [`Self::measure_memory`].
    pub memory_of: BTreeMap<String, u64>,
    now: Duration,
    events: Queue<Event>,
    events_now: u64,
    next_order: u64,
    seed: u64,
    profile: Profile,
    cluster: ClusterId,
    indexes: FxHashMap<NodeId, usize>,
    /// The ids that machines had before they were wiped.
    pub(crate) former_ids: BTreeMap<NodeId, usize>,
    /// Unanswered questions. The key is the asked machine, with its ticket for the question. The value is the asking
    /// machine, the number of its agent's run, and the asking machine's ticket for the question.
    questions: BTreeMap<(usize, Ticket), (usize, u64, Ticket)>,
    outcomes: BTreeMap<(usize, Ticket), Outcome>,
    /// Unanswered requests to join. The key is the asked machine with its ticket. The value is the machine that wants
    /// to join.
    joining: BTreeMap<(usize, Ticket), usize>,
    /// Refused machines that have shown the proof of their admission. The key is the machine that refused, with its
    /// ticket. The value is the refused machine.
    vouching: BTreeMap<(usize, Ticket), usize>,
    /// The attacker with the old disks of removed machines.
    pub(crate) thief: thief::Thief,
    /// The hostile member, if there is one.
    pub(crate) hacked: Option<Box<hacked::Hacked>>,
    /// When a refused machine may next learn that it is refused. The key is the refused machine and the machine that
    /// refuses it.
    strangers: BTreeMap<(usize, usize), Duration>,
    pub(crate) audit: crate::audit::Audit,
    rivalry: rivals::Rivalry,
    reach: Reach,
    connections: Dials,
    transport: transport::Transport,
    removed: Vec<usize>,
    stopped: Vec<usize>,
    pub(crate) plans: plans::Plans,
    verifier: Arc<SharedVerifier>,
    /// Whether one planner makes the plans of all machines. This is faster, but can't find bugs that depend on the
    /// history of a machine's own planner.
    shares_plans: bool,
    /// The keys of a prepared cluster. While a node still shares this map, its packets need no search in it.
    prepared_keys: imbl::OrdMap<NodeId, PublicKey>,
}

const NONCE: [u8; 16] = [7; 16];

impl World {
    /// A world of machines that are off.
    #[must_use]
    pub fn new(machines: usize, profile: Profile, seed: u64) -> Self {
        shoal_membership::identity::remember_own_signatures();
        let machines: Vec<Machine> = (0..machines)
            .map(|index| Machine::new(index, seed))
            .collect();
        let founder = machines.first().map(|machine| machine.secret.public());
        let founder = founder.unwrap_or_else(|| SecretKey::from_seed(&[0; 32]).public());
        Self {
            indexes: machines
                .iter()
                .enumerate()
                .map(|(index, one)| (one.id(), index))
                .collect(),
            former_ids: BTreeMap::new(),
            links: Links::new(machines.len(), seed),
            machines,
            runtime: Runtime::default(),
            protocol: Protocol::of(profile),
            dials: false,
            takes_notes: false,
            notices: Vec::new(),
            trace: 0,
            traffic: Traffic::default(),
            memory_of: BTreeMap::new(),
            now: Duration::ZERO,
            events: Queue::default(),
            events_now: 0,
            next_order: 0,
            seed,
            profile,
            cluster: ClusterId::founded_by(&founder, &NONCE),
            questions: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            joining: BTreeMap::new(),
            vouching: BTreeMap::new(),
            thief: thief::Thief::default(),
            hacked: None,
            strangers: BTreeMap::new(),
            audit: crate::audit::Audit::default(),
            rivalry: rivals::Rivalry::default(),
            reach: Reach::default(),
            connections: Dials::default(),
            transport: transport::Transport::default(),
            removed: Vec::new(),
            stopped: Vec::new(),
            plans: plans::Plans::default(),
            verifier: Arc::default(),
            shares_plans: false,
            prepared_keys: imbl::OrdMap::new(),
        }
    }

    /// Makes a cluster of this many machines. The first founds it, and the others join it.
    #[must_use]
    pub fn cluster(machines: usize, profile: Profile, seed: u64) -> Self {
        let mut world = Self::new(machines, profile, seed);
        world.found();
        world
    }

    /// Makes a cluster of all machines, which must be off. The first founds it, and the others join it.
    pub fn found(&mut self) {
        self.found_with(self.machines.len());
    }

    /// Makes a cluster of the first `members` machines. The others stay outside. Then waits up to a minute until all
    /// members see one another.
    pub fn found_with(&mut self, members: usize) {
        self.boot(0);
        self.run_for(Duration::from_millis(100));
        self.make_token(0, joining::TOKEN, None);
        for index in 1..members {
            self.join(index, 0);
        }
        let everybody: Vec<usize> = (0..members).collect();
        let limit = self.now + Duration::from_secs(60);
        while self.now < limit && !self.all_see(&everybody, &everybody) {
            self.run_for(Duration::from_millis(50));
        }
    }

    /// The virtual time since the world was made.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.now
    }

    /// The machines that have learnt of their removal, in order. A machine that was removed twice appears twice.
    #[must_use]
    pub fn removed(&self) -> &[usize] {
        &self.removed
    }

    /// The machines whose agents have stopped because they were told to, in order.
    #[must_use]
    pub fn stopped(&self) -> &[usize] {
        &self.stopped
    }
}
