//! What the threads of a primary share: the roster, and the frames that each replica has not carried out yet.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::Shutdown,
    os::unix::net::UnixStream,
    sync::Arc,
    time::{Duration, Instant},
};

use shoal_membership::{NodeId, codec};
use shoal_scheduler::mirror::{Record, Roster};

use crate::{Service, frame::Kind, image::PIECE};

/// Writes wait while a replica is this many bytes behind.
pub(super) const BACKLOG_MAX: usize = 8 << 20;
/// The same for a current replica. Each flush waits behind these bytes.
const CURRENT_BACKLOG_MAX: usize = 1 << 20;

pub(super) type Frame = Arc<Vec<u8>>;

pub(super) struct State {
    pub(super) roster: Roster,
    pub(super) sessions: BTreeMap<NodeId, Session>,
    /// The listed replicas that are not equal yet, while the term is [opening](shoal_scheduler::mirror::Claim::keeping).
    pub(super) awaited: BTreeSet<NodeId>,
    /// How many pieces the scrub has repaired on each machine.
    pub(super) repaired: BTreeMap<NodeId, u64>,
    /// The offsets of the regions in which the scrub has found no majority.
    pub(super) disputed: BTreeSet<u64>,
    /// The agent's last order, and when it last asked.
    pub(super) service: Service,
    pub(super) asked_at: Instant,
    pub(super) refusals: BTreeMap<NodeId, String>,
    /// The record on this machine's disk.
    pub(super) header: Record,
    pub(super) proposal: Record,
    pub(super) has_unflushed: bool,
    /// When the first write since the latest record came.
    pub(super) written_at: Option<Instant>,
}

/// The ordered stream of frames to one replica.
pub(super) struct Session {
    pub(super) id: u64,
    /// The frames after the first `done` ones.
    pub(super) backlog: VecDeque<Frame>,
    pub(super) backlog_bytes: usize,
    pub(super) done: u64,
    /// The counts of frames up to the last flush, and up to the last header.
    pub(super) flush_at: u64,
    pub(super) header_at: u64,
    /// The bytes of all frames so far.
    pub(super) total_bytes: u64,
    pub(super) heard_at: Instant,
    /// The room on the replica's disk. `None`: it has not answered yet, and gets no writes.
    pub(super) room: Option<u64>,
    /// The last answer to a question.
    pub(super) answer: Option<(Kind, u64, Vec<u8>)>,
    /// The pages of tags with which the replica has begun. Empty: its version knows none.
    pub(super) tags: BTreeMap<usize, Vec<u64>>,
    /// While this is set, writes only set the bits of their pieces.
    pub(super) missed: Option<Vec<u64>>,
    pub(super) connection: Option<UnixStream>,
}

impl Session {
    pub(super) fn new(id: u64) -> Self {
        Self {
            id,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            done: 0,
            flush_at: 0,
            header_at: 0,
            total_bytes: 0,
            heard_at: Instant::now(),
            room: None,
            answer: None,
            tags: BTreeMap::new(),
            missed: Some(Vec::new()),
            connection: None,
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.missed.is_none()
            && self.backlog_bytes
                >= if self.header_at > 0 {
                    CURRENT_BACKLOG_MAX
                } else {
                    BACKLOG_MAX
                }
    }

    /// Returns the count of frames up to this one.
    pub(super) fn push(&mut self, frame: impl Into<Frame>) -> u64 {
        let frame = frame.into();
        self.backlog_bytes += frame.len();
        self.total_bytes += frame.len() as u64;
        self.backlog.push_back(frame);
        self.done + self.backlog.len() as u64
    }

    /// The replica must have been sent all that the image has in the regions with tags.
    pub(super) fn send_tags(
        &mut self,
        tags: &crate::tags::Tags,
        pages: impl IntoIterator<Item = usize>,
    ) {
        if !self.tags.is_empty() {
            for page in pages {
                self.push(Kind::Tags.frame(page as u64, &tags.page(page)));
            }
        }
    }

    pub(super) fn note_write(&mut self, offset: u64, length: usize, frame: &Frame) {
        let Some(missed) = &mut self.missed else {
            self.push(frame.clone());
            return;
        };
        for piece in offset / PIECE..(offset + length as u64).div_ceil(PIECE) {
            let word = crate::index(piece / 64);
            missed.resize(missed.len().max(word + 1), 0);
            missed[word] |= 1 << (piece % 64);
        }
    }

    pub(super) fn note_done(&mut self, count: u64, room: u64) {
        while self.done < count
            && let Some(frame) = self.backlog.pop_front()
        {
            self.backlog_bytes -= frame.len();
            self.done += 1;
        }
        (self.heard_at, self.room) = (Instant::now(), Some(room));
    }

    pub(super) fn disconnect(&mut self) {
        if let Some(connection) = self.connection.take() {
            // This fails if the other side was faster.
            let _ = connection.shutdown(Shutdown::Both);
        }
    }
}

impl State {
    /// The sessions of the replicas for which flushes wait.
    pub(super) fn listed(&mut self) -> impl Iterator<Item = &mut Session> {
        let current = &self.roster.latest().current;
        self.sessions
            .iter_mut()
            .filter(|(node, _)| current.contains(node) && !self.awaited.contains(node))
            .map(|(_, session)| session)
    }

    /// Changes the roster, and sends a new record to the replicas in it.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Roster)) {
        let before = self.roster.latest().stamp;
        change(&mut self.roster);
        if self.roster.latest().stamp != before {
            self.send_header();
        }
    }

    pub(super) fn send_header(&mut self) {
        let frame = Frame::new(Kind::Header.frame(0, &codec::encode(self.roster.latest())));
        self.listed()
            .for_each(|session| session.header_at = session.push(frame.clone()));
        self.written_at = None;
    }

    /// Ends sessions, and drops their replicas.
    pub(super) fn end(&mut self, is_over: impl Fn(&NodeId, &Session) -> bool) {
        let over = Vec::from_iter(
            self.sessions
                .iter()
                .filter(|(node, session)| is_over(node, session))
                .map(|(node, _)| *node),
        );
        over.into_iter().for_each(|node| self.drop_replica(node));
    }

    pub(super) fn drop_replica(&mut self, node: NodeId) {
        self.sessions
            .remove(&node)
            .iter_mut()
            .for_each(Session::disconnect);
        self.awaited.remove(&node);
        self.change(|roster| roster.remove(node));
    }

    /// Whether the agent carries frames now. Otherwise, a replica's silence says nothing about it.
    pub(super) fn has_agent(&self) -> bool {
        self.asked_at.elapsed() < Duration::from_secs(2)
    }
}
