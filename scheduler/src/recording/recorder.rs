//! The recorder turns the pages of all journals into the lines of one file.
//!
//! It puts all times on its own clock, so the clocks of the machines need not agree. Its driver asks the agents, and
//! writes the lines.

use std::{collections::BTreeMap, time::Duration};

use serde::Serialize;
use shoal_membership::NodeId;

use super::{
    entry::{Entry, Event, millis},
    file::{BYTES_MAX, DURATION_MAX, Header},
    page::{Note, Page, Request},
    source::Source,
};

/// The time between two [`Event::Clock`] entries. If the recorder is killed, at most this much quiet time is lost.
const CLOCK_EVERY_MS: u64 = 60_000;
/// The room that is kept for the last entry.
const LAST_LINE_BYTES: u64 = 128;

/// Makes one recording.
#[derive(Debug)]
pub struct Recorder {
    /// The node that has sent the first page.
    first_node: NodeId,
    sources: BTreeMap<NodeId, Source>,
    members: Vec<NodeId>,
    /// The nodes whose notes about orders and about other nodes count: the managers, and the local node.
    trusted: Vec<NodeId>,
    /// For each order, by its content and version: its number, and the earliest time at which a node has seen it.
    orders: BTreeMap<(String, u64), (u64, u64)>,
    /// The numbers that replace the fingerprints of task templates.
    templates: BTreeMap<u64, u64>,
    last_page_ms: u64,
    /// The time of the last [`Event::Clock`].
    last_clock_ms: u64,
    lines: Vec<u8>,
    bytes_left: u64,
    is_full: bool,
}

impl Recorder {
    /// Begins a recording with a page that has the [state](Request::wants_state) of the cluster. `wall`: the time since
    /// 1970. The recording gets at most `bytes_max` bytes.
    #[must_use]
    pub fn begin(mut page: Page, wall: Duration, bytes_max: u64) -> Self {
        let mut recorder = Self {
            first_node: page.node,
            sources: BTreeMap::new(),
            members: Vec::new(),
            trusted: Vec::new(),
            orders: BTreeMap::new(),
            templates: BTreeMap::new(),
            last_page_ms: 0,
            last_clock_ms: 0,
            lines: Vec::new(),
            bytes_left: bytes_max.min(BYTES_MAX).saturating_sub(LAST_LINE_BYTES),
            is_full: false,
        };
        recorder.write(&Header::new(wall, page.agent.is_edge));
        recorder.learn_members(&page);
        for note in std::mem::take(&mut page.state) {
            recorder.add_note(0, page.node, note);
        }
        recorder.add_page(page, Duration::ZERO);
        recorder
    }

    /// The nodes to ask.
    #[must_use]
    pub fn members(&self) -> &[NodeId] {
        &self.members
    }

    /// Updates the list of members. The page must come from the local agent, which forwards the recorder's requests.
    pub fn learn_members(&mut self, page: &Page) {
        let ids = page.members.iter().filter_map(|id| id.parse().ok());
        let before = std::mem::replace(&mut self.members, ids.collect());
        let managers = self
            .members
            .iter()
            .copied()
            .filter(|id| !page.workers.contains(&id.to_string()));
        self.trusted = managers.chain([page.node]).collect();
        for node in before {
            if !self.members.contains(&node) {
                self.add_failure(node);
            }
        }
    }

    /// The next request for a node.
    #[must_use]
    pub fn request(&self, node: NodeId) -> Request {
        let known = self.sources.get(&node);
        known.map_or_else(Request::default, |source| Request {
            run: source.run,
            next: source.next,
            ..Request::default()
        })
    }

    /// Whether a node has answered the last request, and has more notes than that page had room for.
    #[must_use]
    pub fn has_more(&self, node: NodeId) -> bool {
        let source = self.sources.get(&node);
        !self.is_full && source.is_some_and(|one| one.unread > 0 && one.answered_ms.is_some())
    }

    /// Adds a page that has arrived at this time since the beginning.
    pub fn add_page(&mut self, page: Page, now: Duration) {
        self.is_full |= now > DURATION_MAX;
        if self.is_full {
            return;
        }
        let (node, now_ms) = (page.node, millis(now));
        let mut source = self.source_of(&page, now_ms);
        if source.answered_ms.replace(now_ms).is_none() {
            self.add(now_ms, node, Event::Answers);
        }
        for (at_ms, note) in source.read(page, now_ms) {
            self.add_note(at_ms, node, note);
        }
        self.sources.insert(node, source);
        self.last_page_ms = now_ms;
        if now_ms >= self.last_clock_ms + CLOCK_EVERY_MS {
            self.last_clock_ms = now_ms;
            self.add(now_ms, node, Event::Clock);
        }
    }

    /// The agent's run that has sent a page. If the run is new, its start is added to the recording.
    fn source_of(&mut self, page: &Page, now_ms: u64) -> Source {
        let offset_ms = i128::from(now_ms) - i128::from(page.now_ms);
        let known = self.sources.get(&page.node).copied();
        if let Some(mut source) = known.filter(|source| source.run == page.agent.run) {
            // The estimate may grow a little with each page, because clocks drift.
            source.offset_ms = offset_ms.min(source.offset_ms + 1);
            return source;
        }
        self.add_failure(page.node);
        self.add_unread(page.node);
        let source = Source {
            run: page.agent.run,
            next: 0,
            unread: 0,
            offset_ms,
            answered_ms: Some(now_ms),
        };
        let started = Event::Started {
            had_tasks: page.agent.had_tasks,
            reboots: page.agent.reboots,
        };
        let at_ms = source.time_of(page.started_ms).unwrap_or(0);
        self.add(at_ms.min(now_ms), page.node, started);
        source
    }

    /// Records that a node has not answered a request.
    pub fn add_failure(&mut self, node: NodeId) {
        let source = self.sources.get_mut(&node);
        if let Some(at_ms) = source.and_then(|source| source.answered_ms.take()) {
            self.add(at_ms, node, Event::Unanswered);
        }
    }

    /// Records that the rest of a node's journal will never be fetched.
    fn add_unread(&mut self, node: NodeId) {
        if let Some(count @ 1..) = self.sources.get(&node).map(|source| source.unread) {
            self.add(self.last_page_ms, node, Event::Gap { count });
        }
    }

    fn add_note(&mut self, at_ms: u64, node: NodeId, mut note: Note) {
        if self.is_full || (needs_trust(&note.event, node) && !self.trusted.contains(&node)) {
            return;
        }
        if let Event::Service { spec, .. } = &mut note.event {
            let new = self.templates.len() as u64 + 1;
            spec.task_template.force_update = *self.templates.entry(note.template).or_insert(new);
        }
        let mut order = 0;
        if let Some(version) = note.version {
            let new = (self.orders.len() as u64 + 1, u64::MAX);
            let key = (content(&note.event), version);
            let (number, earliest) = self.orders.entry(key).or_insert(new);
            if at_ms >= *earliest {
                return;
            }
            (order, *earliest) = (*number, at_ms);
        }
        self.write(&Entry {
            at_ms,
            node,
            order,
            event: note.event,
        });
    }

    fn add(&mut self, at_ms: u64, node: NodeId, event: Event) {
        self.add_note(at_ms, node, Note::new(Duration::ZERO, event));
    }

    fn write(&mut self, value: &impl Serialize) {
        // Entries are plain data with text keys, so they can always be written.
        let mut line = serde_json::to_vec(value).unwrap_or_default();
        line.push(b'\n');
        self.is_full |= line.len() as u64 > self.bytes_left;
        if !self.is_full {
            self.bytes_left -= line.len() as u64;
            self.lines.append(&mut line);
        }
    }

    /// Whether the recording has reached its maximum size or length. Nothing more is added then.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// The time of the last page, since the beginning.
    #[must_use]
    pub const fn last_page_at(&self) -> Duration {
        Duration::from_millis(self.last_page_ms)
    }

    /// Takes the new lines of the file.
    pub fn take_lines(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.lines)
    }

    /// Ends the recording at the time of the last page. Returns the last lines of the file.
    #[must_use]
    pub fn end(mut self, now: Duration) -> Vec<u8> {
        for node in self.sources.keys().copied().collect::<Vec<_>>() {
            self.add_unread(node);
        }
        let unheard_ms = millis(now).saturating_sub(self.last_page_ms);
        let last = match self.is_full {
            true => Event::Full,
            false => Event::End { unheard_ms },
        };
        (self.is_full, self.bytes_left) = (false, LAST_LINE_BYTES);
        self.add(self.last_page_ms, self.first_node, last);
        self.lines
    }
}

/// Whether an event is an order, or stops another node than the one that reports it. A worker may do neither.
fn needs_trust(event: &Event, node: NodeId) -> bool {
    match event {
        Event::Member { .. }
        | Event::Role { .. }
        | Event::MemberRemoved { .. }
        | Event::Service { .. }
        | Event::ServiceRemoved { .. }
        | Event::Holds { .. } => true,
        Event::Stops { id, .. } => *id != node,
        _ => false,
    }
}

/// What an order does to which object. This tells apart concurrent orders, whose versions may be equal.
fn content(event: &Event) -> String {
    match event {
        // The facts are no part of the order, and nodes may know different ones.
        Event::Member {
            id,
            availability,
            labels,
            ..
        } => format!("{id} {availability:?} {labels:?}"),
        other => serde_json::to_string(other).unwrap_or_default(),
    }
}
