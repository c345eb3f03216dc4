//! The primary: writes to its own image, sends each write to the replicas, and lets flushes wait for them.
//!
//! Each replica has a session, which begins with a resync (`resync.rs`) and outlasts connections (`link.rs`).

mod link;
mod resync;
mod scrub;
mod state;
mod tagging;

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use shoal_membership::{
    NodeId,
    bugs::{self, PlantedBug},
};
use shoal_scheduler::mirror::{Claim, Roster, Term};
use state::{Frame, Session, State};

use crate::{
    Error, Place, Service, Status, device::Disk, frame::Kind, header, image::Image, locked, needs,
};

/// A replica is dropped if it is silent for this long, or delays one request for twice as long.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// The record is renewed this long after a write. A copy of a disk that is older than this can't pass as current.
const RENEWED_AFTER: Duration = Duration::from_secs(10);
/// The opening of a term waits this long for a silent replica once another one is equal, and this long in all.
const OPENING_PATIENCE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];
const PING_AFTER: Duration = Duration::from_secs(1);
const PACE: Duration = Duration::from_millis(100);
/// Writes are sent when a flush follows, or when they have this many bytes.
const BATCH_BYTES: usize = 128 << 10;

pub(crate) struct Primary {
    place: Place,
    image: Image,
    state: Mutex<State>,
    /// Held from a write until all sessions have it. Counts the bytes since regions were last tagged. Comes before `state`.
    writing: Mutex<u64>,
    began_at: Instant,
    /// Signals that there are frames to send.
    pushed: Condvar,
    /// Signals answers of replicas and voters.
    answered: Condvar,
    answers_early: bool,
}

impl Primary {
    /// The image must have the claim's record as its header.
    pub(crate) fn start(place: Place, image: Image, claim: &Claim, service: Service) -> Arc<Self> {
        let state = State {
            roster: Roster::new(claim),
            sessions: BTreeMap::new(),
            awaited: claim
                .first
                .current
                .iter()
                .copied()
                .filter(|node| Some(*node) != claim.first.primary)
                .collect(),
            repaired: BTreeMap::new(),
            disputed: Default::default(),
            service,
            asked_at: Instant::now(),
            refusals: BTreeMap::new(),
            header: claim.first.clone(),
            proposal: claim.first.clone(),
            has_unflushed: false,
            written_at: None,
        };
        let primary = Arc::new(Self {
            place,
            image,
            state: state.into(),
            writing: Mutex::default(),
            began_at: Instant::now(),
            pushed: Condvar::new(),
            answered: Condvar::new(),
            answers_early: bugs::is_planted(PlantedBug::FlushAnsweredEarly),
        });
        for work in [tagging::run, scrub::run] {
            let own = primary.clone();
            thread::spawn(move || work(&own));
        }
        let own = primary.clone();
        thread::spawn(move || {
            let mut links = BTreeMap::new();
            loop {
                own.tend_sessions(&mut links);
                own.propose();
                thread::sleep(PACE);
            }
        });
        primary
    }

    /// Takes the agent's order, if it has one, and fills in the answer.
    pub(crate) fn asked(
        &self,
        service: Option<&Service>,
        Status {
            image: status,
            repaired,
            ..
        }: &mut Status,
    ) {
        let mut state = locked(&self.state);
        if !state.has_agent() {
            state
                .sessions
                .values_mut()
                .for_each(|session| session.heard_at = Instant::now());
        }
        state.asked_at = Instant::now();
        if let Some(service) = service {
            state.service = service.clone();
            state.change(|roster| {
                roster.note_stored(service.stored);
                service
                    .volumes
                    .iter()
                    .for_each(|volumes| roster.list(volumes));
            });
            self.answered.notify_all();
        }
        (status.header, status.proposal) = (state.header.clone(), Some(state.proposal.clone()));
        status.refusals = state.refusals.clone().into_iter().collect();
        status.is_opening = !state.awaited.is_empty();
        *repaired = state.repaired.clone().into_iter().collect();
        if !state.disputed.is_empty() {
            status.trouble.get_or_insert_with(|| "the replicas differ, and no two of them agree: check the disks and the app's data".to_owned());
        }
    }

    pub(crate) fn term(&self) -> Term {
        locked(&self.state).header.stamp.term
    }

    pub(crate) fn is_binding(&self) -> bool {
        let state = locked(&self.state);
        state.roster.is_binding() && state.awaited.is_empty()
    }

    /// Drops the replicas for which the app must wait no longer.
    fn limit_opening(&self, state: &mut State) {
        let [is_late, is_over] = OPENING_PATIENCE.map(|limit| self.began_at.elapsed() > limit);
        let has_second = state.listed().next().is_some();
        for node in state.awaited.clone() {
            let is_silent = state
                .sessions
                .get(&node)
                .is_none_or(|session| session.room.is_none());
            if is_over || (is_late && is_silent && has_second) {
                state.drop_replica(node);
            }
        }
    }

    /// The caller must hold `writing`. The image comes first. So a piece that a resync reads has this write, or is sent before it.
    fn write_everywhere(&self, offset: u64, data: &[u8]) {
        self.or_fail(self.image.write(offset, data));
        let frame = Frame::new(Kind::Write.frame(offset, data));
        let mut state = self.wait(Session::is_full, |_| true);
        state.has_unflushed = true;
        state.written_at.get_or_insert_with(Instant::now);
        state
            .sessions
            .values_mut()
            .for_each(|session| session.note_write(offset, data.len(), &frame));
        if state
            .sessions
            .values()
            .any(|session| session.backlog_bytes >= BATCH_BYTES)
        {
            self.pushed.notify_all();
        }
    }

    fn tend_sessions(self: &Arc<Self>, links: &mut BTreeMap<NodeId, JoinHandle<()>>) {
        let mut state = locked(&self.state);
        let (wanted, has_agent) = (state.service.replicas.clone(), state.has_agent());
        state.end(|node, session| {
            !wanted.contains(node) || (has_agent && session.heard_at.elapsed() > SILENCE_MAX)
        });
        for session in state
            .sessions
            .values_mut()
            .filter(|session| has_agent && session.heard_at.elapsed() > PING_AFTER)
        {
            session.push(Kind::Ping.frame(0, &[]));
        }
        if state
            .written_at
            .is_some_and(|at| at.elapsed() > RENEWED_AFTER)
        {
            state.change(Roster::renew);
        }
        links.retain(|_, link| !link.is_finished());
        self.limit_opening(&mut state);
        for node in wanted
            .into_iter()
            .filter(|node| state.roster.is_binding() || state.awaited.contains(node))
        {
            let own = self.clone();
            links
                .entry(node)
                .or_insert_with(|| thread::spawn(move || link::run(&own, node, resync::run)));
        }
        self.pushed.notify_all();
        self.answered.notify_all();
    }

    /// Stores the latest record as the header, and offers it to the voters when all replicas in it have it.
    fn propose(&self) {
        let mut state = locked(&self.state);
        if state.header.stamp != state.roster.latest().stamp {
            let latest = state.roster.latest().clone();
            drop(state);
            self.or_fail(header::write(&self.image.folder, &latest));
            state = locked(&self.state);
            state.header = latest;
        }
        if state.header.stamp == state.roster.latest().stamp
            && state
                .listed()
                .all(|session| session.done >= session.header_at)
        {
            state.proposal = state.header.clone();
        }
    }

    /// After an error, nobody knows what the image has. So the helper ends, and another replica takes over.
    fn or_fail<T>(&self, result: io::Result<T>) -> T {
        result.unwrap_or_else(|error| self.place.fail(&error.into()))
    }

    /// Lets a request of the app wait until no session is behind, and `is_ready` holds.
    fn wait(
        &self,
        is_behind: impl Fn(&Session) -> bool,
        is_ready: impl Fn(&State) -> bool,
    ) -> MutexGuard<'_, State> {
        let (began, mut state) = (Instant::now(), locked(&self.state));
        let mut carried_since = began;
        while state.sessions.values().any(&is_behind) || !is_ready(&state) {
            if began.elapsed() > state.service.patience {
                self.place.fail(&Error::CutOff);
            } else if !state.has_agent() {
                carried_since = Instant::now();
            } else if carried_since.elapsed() > SILENCE_MAX * 2 {
                state.end(|_, session| is_behind(session));
            }
            state = self
                .answered
                .wait_timeout(state, PACE)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
        state
    }

    /// Enlarges all replicas, unless one of them lacks room.
    pub(crate) fn grow(&self, size: u64) -> Result<(), Error> {
        let needed = size.saturating_sub(self.size()) + needs::SPARE_BYTES;
        let room = locked(&self.state)
            .listed()
            .filter_map(|session| session.room)
            .min();
        if let Some(room) = room.filter(|room| *room < needed) {
            return Err(Error::NoRoomElsewhere(needed - room));
        }
        // No session may see the new size before its replica was told.
        let mut state = locked(&self.state);
        self.image.reserve(size)?;
        for session in state.sessions.values_mut() {
            session.push(Kind::Grow.frame(size, &[]));
        }
        Ok(())
    }
}

impl Disk for Primary {
    fn size(&self) -> u64 {
        self.image.size()
    }

    fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        self.or_fail(self.image.read(offset, data));
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut written = locked(&self.writing);
        *written += data.len() as u64;
        self.write_everywhere(offset, data);
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        let mut state = locked(&self.state);
        if !std::mem::take(&mut state.has_unflushed) {
            return Ok(());
        }
        state
            .listed()
            .for_each(|session| session.flush_at = session.push(Kind::Flush.frame(0, &[])));
        drop(state);
        self.pushed.notify_all();
        self.or_fail(self.image.flush());
        drop(self.wait(
            |session| session.done < session.flush_at && !self.answers_early,
            |state| state.roster.is_binding(),
        ));
        Ok(())
    }
}
