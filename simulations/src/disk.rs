//! A machine's disk. Persisted data survives a crash. Some of the pending requests may still reach the disk, the oldest
//! first.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::RangeInclusive,
    time::Duration,
};

use rand::{Rng, RngExt};
use shoal_membership::{Addresses, NodeId};
use shoal_scheduler::{
    lease::{Kept, VoterId, Voters},
    peer::{Batch, Memory, MoreVotes, Ticket},
    registry::{Actor, Key, SignedBytes, kind},
};

/// All siblings of each entry. Disks that were made from one prepared state share the map.
pub(crate) type Entries = imbl::OrdMap<Key, Vec<SignedBytes>>;

/// The simulated disk of a machine, with the data on it.
#[derive(Clone, Debug)]
pub struct Disk {
    entries: Entries,
    /// The generation of this machine's writes, and the number of the last one.
    author: (u64, u64),
    incarnation: u64,
    members: imbl::OrdMap<NodeId, Addresses>,
    silences: BTreeMap<NodeId, Duration>,
    /// The state of the voter for leases. It is in a file of its own, which a damaged store does not affect.
    voter: Kept,
    /// The rest of that file.
    pub(crate) more_votes: MoreVotes,
    /// The replicas of mirrored images.
    pub(crate) replicas: BTreeMap<String, crate::replica::Replica>,
    /// A new state of the voter that has not reached the disk yet.
    next_voter: std::collections::VecDeque<(Ticket, Kept, MoreVotes)>,
    /// Requests that have not reached the disk yet, in order.
    pending: VecDeque<(Ticket, Batch)>,
    /// How long a request takes.
    pub delay: RangeInclusive<Duration>,
    /// Share of power cuts during a write, 0 to 1, that damage the store. 0 by default. Real disks cause such damage if
    /// they confirm a write before the data is safe.
    pub torn_share: f64,
    /// Whether every write fails, as on a full disk.
    pub is_full: bool,
    /// Whether the store is damaged. The agent finds out at its next write.
    pub is_damaged: bool,
    /// Requests that reached the disk.
    pub writes: u64,
    /// Requests that the full disk refused.
    pub refused: u64,
}

impl Disk {
    /// The default for how long a request takes: 2 ms.
    pub const DELAY: RangeInclusive<Duration> = Duration::from_millis(2)..=Duration::from_millis(2);

    /// An empty disk, with the generation of the store that will be on it.
    #[must_use]
    pub fn new(generation: u64) -> Self {
        Self {
            author: (generation, 0),
            entries: Entries::default(),
            incarnation: 0,
            members: imbl::OrdMap::new(),
            silences: BTreeMap::new(),
            voter: Kept::new(generation),
            more_votes: MoreVotes::default(),
            replicas: BTreeMap::new(),
            next_voter: Default::default(),
            pending: VecDeque::new(),
            delay: Self::DELAY,
            torn_share: 0.0,
            is_full: false,
            is_damaged: false,
            writes: 0,
            refused: 0,
        }
    }

    /// Adds a request to the pending requests.
    pub(crate) fn request(&mut self, ticket: Ticket, batch: Batch) {
        self.pending.push_back((ticket, batch));
    }

    /// Takes the first pending request, writes its batch and returns the result.
    pub(crate) fn finish(&mut self) -> Option<(Ticket, Result<(), String>)> {
        let (ticket, batch) = self.pending.pop_front()?;
        let result = match self.is_damaged {
            true => Err("the store is damaged".to_owned()),
            false => self.persist(batch),
        };
        Some((ticket, result))
    }

    /// Ends all pending requests when the agent or the whole machine stops. A random number of them still reach the
    /// disk, and no result is reported. Returns whether a power cut has damaged the store.
    pub(crate) fn interrupt(&mut self, is_power_cut: bool, rng: &mut impl Rng) -> bool {
        if let Some((_, kept, more)) = std::mem::take(&mut self.next_voter).pop_front()
            && rng.random_bool(0.5)
        {
            let _ = self.replace_voter(kept, more);
        }
        if self.pending.is_empty() {
            return false;
        }
        let reached = rng.random_range(0..=self.pending.len());
        for (_, batch) in std::mem::take(&mut self.pending).into_iter().take(reached) {
            // A full disk refuses all of them.
            let _ = self.persist(batch);
        }
        let is_torn = is_power_cut && self.torn_share > 0.0 && rng.random_bool(self.torn_share);
        if is_torn {
            self.lose_entries();
        }
        is_torn
    }

    fn use_space(&mut self) -> Result<(), String> {
        if self.is_full {
            self.refused += 1;
            return Err("no space left on device".into());
        }
        self.writes += 1;
        Ok(())
    }

    /// Writes a batch to the disk.
    ///
    /// # Errors
    /// If the disk is full. Then nothing is written.
    fn persist(&mut self, batch: Batch) -> Result<(), String> {
        self.use_space()?;
        for (key, siblings) in batch.entries {
            if siblings.is_empty() {
                self.entries.remove(&key);
            } else {
                let bytes = siblings.iter().map(|signed| signed.to_bytes()).collect();
                self.entries.insert(key, bytes);
            }
        }
        self.author = batch.author;
        self.incarnation = self.incarnation.max(batch.incarnation);
        Ok(())
    }

    /// Drops the entries of a damaged store. Only admissions and similar entries about trust remain, because the agent
    /// keeps a copy of them beside the store. The next writes belong to a new generation.
    pub fn lose_entries(&mut self) {
        let is_trust = |key: &Key| key.says_whom_to_trust() && key.kind != kind::ENDORSEMENT;
        let entries = std::mem::take(&mut self.entries);
        self.entries = entries
            .into_iter()
            .filter(|(key, _)| is_trust(key))
            .collect();
        self.author = (self.author.0.wrapping_add(1), 0);
    }

    /// Begins to write a new state of the voter.
    pub(crate) fn keep(&mut self, ticket: Ticket, kept: Kept, more: MoreVotes) {
        self.next_voter.push_back((ticket, kept, more));
    }

    /// Writes the new state of the voter, and returns the result.
    pub(crate) fn finish_keeping(&mut self) -> Option<(Ticket, Result<(), String>)> {
        let (ticket, kept, more) = self.next_voter.pop_front()?;
        Some((ticket, self.replace_voter(kept, more)))
    }

    fn replace_voter(&mut self, kept: Kept, more: MoreVotes) -> Result<(), String> {
        self.use_space()?;
        (self.voter, self.more_votes) = (kept, more);
        Ok(())
    }

    /// The state of the voter.
    #[must_use]
    pub fn voter(&self) -> &Kept {
        &self.voter
    }

    /// Prepares the state of the voter for the next run of the agent. `founds`: this machine founds the cluster, if it
    /// has never run before. Works even on a full disk, where a real agent keeps the state in memory.
    pub(crate) fn begin_run(&mut self, me: NodeId, founds: bool) {
        let store = self.voter.store;
        if founds && store != 0 && self.voter.run == 0 {
            let voters = Voters::founded_by(VoterId { node: me, store });
            self.voter.voters = Some(voters);
        }
        self.voter = self.voter.next_run();
    }

    /// Restores the data of an earlier copy. Delays and other properties of the device stay as they are.
    pub(crate) fn set_back(&mut self, earlier: &Self) {
        self.entries = earlier.entries.clone();
        self.author = earlier.author;
        self.incarnation = earlier.incarnation;
        self.members = earlier.members.clone();
        self.silences = earlier.silences.clone();
        self.voter = earlier.voter.clone();
        self.more_votes.clone_from(&earlier.more_votes);
        self.replicas.clone_from(&earlier.replicas);
        self.next_voter.clear();
        self.pending.clear();
    }

    /// Whether the disk holds the write of this entry with this dot, or a write that replaced it.
    #[must_use]
    pub fn holds(&self, key: &Key, actor: Actor, dot: u64) -> bool {
        let siblings = self.entries.get(key).into_iter().flatten();
        let mut writes = siblings.filter_map(|bytes| bytes.clone().open().ok());
        writes.any(|signed| {
            signed
                .write
                .clock
                .get(&actor)
                .is_some_and(|known| *known >= dot)
        })
    }

    /// Replaces the damaged store of a running agent with a new store of this generation. Only entries about trust
    /// remain.
    pub fn replace_store(&mut self, generation: u64) {
        self.is_damaged = false;
        self.lose_entries();
        self.author = (generation, 0);
    }

    /// The addresses under which this machine's agent knows a member.
    pub(crate) fn whereabouts(&self, node: &NodeId) -> Option<&Addresses> {
        self.members.get(node)
    }

    /// Stores for how long members have been silent.
    pub fn keep_silences(&mut self, silences: BTreeMap<NodeId, Duration>) {
        self.silences = silences;
    }

    /// Stores the addresses of a member.
    pub fn keep_addresses(&mut self, node: NodeId, addresses: Addresses) {
        self.members.insert(node, addresses);
    }

    /// Stores what a new member got when it was admitted.
    pub fn welcome(&mut self, writes: Vec<SignedBytes>, members: Vec<(NodeId, Addresses)>) {
        for bytes in writes {
            if let Ok(signed) = bytes.clone().open() {
                self.entries
                    .entry(signed.write.key)
                    .or_default()
                    .push(bytes);
            }
        }
        self.members.extend(members);
    }

    /// Fills the disk with a prepared state. The machine can't vote on leases.
    pub(crate) fn prepare(
        &mut self,
        author: (u64, u64),
        entries: Entries,
        members: imbl::OrdMap<NodeId, Addresses>,
    ) {
        (self.author, self.entries, self.members) = (author, entries, members);
        self.voter = Kept::default();
    }

    /// What a peer remembers when it starts on this disk.
    #[must_use]
    pub fn memory(&self) -> Memory {
        Memory {
            author: self.author,
            incarnation: self.incarnation,
            writes: self.entries.values().flatten().cloned().collect(),
            members: self
                .members
                .iter()
                .map(|(id, at)| (*id, at.clone()))
                .collect(),
            silences: self.silences.clone(),
            tasks: Vec::new(),
            voter: self.voter.clone(),
            granted: None,
            reboots: 0,
        }
    }
}
