//! Prepared clusters: large clusters that seem to have been running for a long time, without the N² messages of their
//! start.
//!
//! A temporary peer reads and verifies all writes, receives all reports, and makes a plan. All nodes start from a
//! [`Snapshot`] of what this peer knows, each with its own identity. From then on, each node is the shipped peer with a
//! state of its own.

use std::time::Duration;

use shoal_membership::{Addresses, Member, MemberRecord, Profile, PublicKey, codec};
use shoal_scheduler::spec::NodeSpec;
use shoal_scheduler::{
    gossip::{Query, Rumour, seal_message},
    observed::{Phase, Record, Refusal, Status, Topic},
    payload::TokenRecord,
    peer::{Config, Effect, Input, Memory, Peer, Snapshot, Ticket},
    registry::{Admission, Key, Registry, SignedBytes, kind},
    task::TaskReport,
};

use super::{NONCE, World, joining::TOKEN};
use crate::{disk::Entries, machine::Birth};

/// The store generation of all machines.
const GENERATION: u64 = 1;
/// The incarnation of all machines.
const INCARNATION: u64 = 1;
/// The machines start within this time, so that their timers don't all expire at the same moment.
/// This must not exceed the shortest period of a node's timers. Otherwise, timers that expire meanwhile would be late.
const START: Duration = Duration::from_millis(200);
/// The maximum number of records in one rumour, so that it stays within its size limit.
const RECORDS_AT_ONCE: usize = 10_000;

impl World {
    /// Makes a cluster of this many machines that all know one another. It has no services.
    #[must_use]
    pub fn prepared(machines: usize, profile: Profile, seed: u64) -> Self {
        let mut world = Self::new(machines, profile, seed);
        world.prepare(machines);
        world
    }

    /// Makes a cluster of the first `count` machines, as if it had been running for a long time. The machines must be
    /// off. The other machines stay outside.
    pub fn prepare(&mut self, count: usize) {
        let world = self;
        world.shares_plans = true;
        let (writes, counters) = world.first_writes(count);
        let snapshot = world.first_snapshot(&writes, count);
        let entries = entries_of(writes);
        let members: imbl::OrdMap<_, _> = world
            .members(count)
            .map(|(index, machine)| (machine.id(), Addresses::from(machine.address(index))))
            .collect();
        for (index, counter) in counters.into_iter().enumerate() {
            let memory = Memory {
                author: (GENERATION, counter),
                incarnation: INCARNATION - 1,
                ..Memory::default()
            };
            let config = world.config_of(index);
            let now = world.machines[index].now(world.now);
            let machine = &mut world.machines[index];
            machine.life += 1;
            machine.is_member = true;
            machine.prepared_id = Some(machine.id());
            machine
                .disk
                .prepare(memory.author, entries.clone(), members.clone());
            machine.peer = Some(Peer::awake(config, &memory, &snapshot, now));
            world.carry_out(index);
            world.now += START / u32::try_from(count).unwrap_or(u32::MAX).max(1);
        }
    }

    fn members(&self, count: usize) -> impl Iterator<Item = (usize, &crate::Machine)> {
        self.machines.iter().enumerate().take(count)
    }

    fn config_of(&self, index: usize) -> Config {
        let birth = Birth {
            cluster: self.cluster,
            founder_nonce: (index == 0).then_some(NONCE),
            profile: self.profile,
            protocol: &self.protocol,
            verifier: &self.verifier,
            seed: self.seed,
        };
        self.machines[index].config(index, &birth, 1)
    }

    /// The first writes of a cluster of `count` machines, and how many of them each machine has signed.
    fn first_writes(&self, count: usize) -> (Vec<SignedBytes>, Vec<u64>) {
        let (mut writes, mut counters) = (Vec::new(), Vec::new());
        for (index, machine) in self.members(count) {
            let secret = machine.secret.clone();
            let mut author = Registry::new(self.cluster, secret, GENERATION, 0);
            let wall = machine.now(Duration::ZERO).wall;
            let mut write = |key, payload: Vec<u8>| {
                writes.push(author.prepare(key, Some(payload), wall).to_bytes());
            };
            if index == 0 {
                self.admit_all(&mut write, count);
            }
            let facts = serde_json::to_vec(&machine.facts(index)).unwrap_or_default();
            write(Key::system(kind::FACTS, machine.id().to_string()), facts);
            if !machine.labels.is_empty() {
                let spec = NodeSpec {
                    role: NodeSpec::MANAGER.into(),
                    labels: machine.labels.clone(),
                    ..NodeSpec::default()
                };
                write(
                    Key::of(kind::NODE, machine.id().to_string()),
                    serde_json::to_vec(&spec).unwrap_or_default(),
                );
            }
            counters.push(author.counter());
        }
        (writes, counters)
    }

    /// Writes what the founder writes: all admissions, and a join token.
    fn admit_all(&self, write: &mut impl FnMut(Key, Vec<u8>), count: usize) {
        for (index, machine) in self.members(count) {
            let admission = Admission {
                founder_nonce: (index == 0).then_some(NONCE),
                ..Admission::of(machine.secret.public())
            };
            let payload = serde_json::to_vec(&admission).unwrap_or_default();
            write(Key::system(kind::MEMBER, machine.id().to_string()), payload);
        }
        let token = TokenRecord {
            is_standing: false,
            is_expired: false,
            key: PublicKey::from_bytes([1; 32]),
            created_at: 0,
            ttl: None,
            uses: None,
        };
        let payload = serde_json::to_vec(&token).unwrap_or_default();
        write(Key::of(kind::TOKEN, TOKEN), payload);
    }

    /// What the first machine knows after it has received all writes, reports and members.
    fn first_snapshot(&mut self, writes: &[SignedBytes], count: usize) -> Snapshot {
        let memory = Memory {
            author: (GENERATION, u64::MAX >> 1),
            incarnation: INCARNATION - 1,
            writes: writes.to_vec(),
            // SWIM tells only the addresses of one zone.
            members: self
                .members(count)
                .filter(|_| self.transport.is_modelled)
                .map(|(index, machine)| (machine.id(), machine.address(index).into()))
                .collect(),
            ..Memory::default()
        };
        let now = self.machines[0].now(self.now);
        let mut peer = Peer::new(self.config_of(0), memory, now);
        let last = self.members(count).last();
        let from = last.map_or(peer.me(), |(_, machine)| machine.id());
        let records = self.first_records(now.wall, count);
        for records in records.chunks(RECORDS_AT_ONCE) {
            let rumour = Rumour {
                writes: Vec::new(),
                records: records.to_vec(),
            };
            let bytes = seal_message(&rumour);
            peer.handle(Input::Rumour { from, bytes }, now);
        }
        let question = Query::Trade {
            writes: Vec::new(),
            records: Vec::new(),
            members: codec::encode(&self.first_members(count)),
            want_writes: Vec::new(),
            want_records: Vec::new(),
        };
        let (bytes, ticket) = (seal_message(&question), Ticket(0));
        peer.handle(
            Input::Question {
                from,
                ticket,
                bytes,
            },
            now,
        );
        // Only the plan of this peer matters here. Drop all other effects.
        while let Some(effect) = peer.poll() {
            if let Effect::Plan { ticket, input } = effect {
                let plan = self.plans.plan(*input);
                peer.handle(Input::Planned { ticket, plan }, now);
            }
        }
        self.prepared_keys = peer.registry().trust().ever_admitted().clone();
        peer.snapshot()
    }

    /// The first reports of all machines.
    fn first_records(&self, started_at: Duration, count: usize) -> Vec<Record> {
        let status = Status {
            phase: Phase::Here,
            started_at,
            ..Status::default()
        };
        let bodies = [
            (Topic::STATUS, codec::encode(&status)),
            (Topic::TASKS, codec::encode(&Vec::<TaskReport>::new())),
            (Topic::REFUSALS, codec::encode(&Vec::<Refusal>::new())),
        ];
        let cluster = self.cluster;
        let of_machine = |machine: &crate::Machine| {
            let secret = machine.secret.clone();
            let bodies = (1..).zip(bodies.clone());
            bodies.map(move |(sequence, (topic, body))| {
                Record::sign(&secret, &cluster, topic, (INCARNATION, sequence), body)
            })
        };
        self.members(count)
            .flat_map(|(_, machine)| of_machine(machine))
            .collect()
    }

    fn first_members(&self, count: usize) -> Vec<MemberRecord> {
        let record = |(index, machine): (usize, &crate::Machine)| MemberRecord {
            member: Member {
                id: machine.id(),
                addresses: Addresses::from(machine.address(index)),
                incarnation: INCARNATION,
            },
            refutations: 0,
            down: false,
        };
        self.members(count).map(record).collect()
    }
}

fn entries_of(writes: Vec<SignedBytes>) -> Entries {
    let keyed = writes.into_iter().filter_map(|bytes| {
        let key = bytes.clone().open().ok()?.write.key;
        Some((key, vec![bytes]))
    });
    keyed.collect()
}
