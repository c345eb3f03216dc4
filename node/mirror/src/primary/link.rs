//! Carries a session over one connection after the other. Each goes on after the last frame that the replica has done.

use std::{
    io::{BufReader, BufWriter, Read, Write},
    os::unix::net::UnixStream,
    sync::{Condvar, PoisonError},
    thread,
    time::Duration,
};

use rand::{TryRng, rngs::SysRng};
use shoal_membership::NodeId;

use super::{
    PACE, Primary,
    state::{Session, State},
};
use crate::{
    Place,
    frame::{self, Hello, Kind},
    locked, tags,
};

/// The time until a replica that has refused gets a new session.
const REFUSED_FOR: Duration = Duration::from_secs(5);
const REASON_CHARS_MAX: usize = 200;

/// The handle of a session. Its methods return `None` when the session is over.
#[derive(Clone, Copy)]
pub(super) struct Link<'a> {
    pub(super) primary: &'a Primary,
    pub(super) node: NodeId,
}

/// Runs one session. No other one to the same node may begin before this returns.
pub(super) fn run(primary: &Primary, node: NodeId, resync: fn(Link<'_>) -> Option<()>) {
    let (link, Ok(id)) = (Link { primary, node }, SysRng.try_next_u64()) else {
        return;
    };
    let mut state = locked(&primary.state);
    // A resync changes a replica, so it must be stale for certain, or stay current.
    if !state.roster.is_binding() && !state.awaited.contains(&node) {
        return;
    }
    state.sessions.insert(node, Session::new(id));
    drop(state);
    thread::scope(|scope| {
        scope.spawn(|| resync(link));
        while link.with(Session::disconnect).is_some() {
            link.connect();
            thread::sleep(PACE);
        }
    });
    if locked(&primary.state).refusals.contains_key(&node) {
        thread::sleep(REFUSED_FOR);
    }
}

impl Link<'_> {
    pub(super) fn with_state<T>(self, work: impl FnOnce(&mut State) -> Option<T>) -> Option<T> {
        let mut state = locked(&self.primary.state);
        let result = state
            .sessions
            .contains_key(&self.node)
            .then(|| work(&mut state));
        self.primary.pushed.notify_all();
        result?
    }

    pub(super) fn with<T>(self, work: impl FnOnce(&mut Session) -> T) -> Option<T> {
        self.with_state(|state| state.sessions.get_mut(&self.node).map(work))
    }

    pub(super) fn wait(self, until: impl Fn(&Session) -> bool) -> Option<()> {
        self.wait_on(&self.primary.answered, |session| {
            until(session).then_some(())
        })
    }

    /// Sends a question. The result waits for its answer.
    pub(super) fn ask(
        self,
        kind: Kind,
        offset: u64,
        limit: Duration,
    ) -> impl FnOnce() -> Option<Vec<u8>> {
        let send = move || {
            self.with(|session| {
                session.answer = None;
                (session.id, session.push(kind.frame(offset, &[])))
            })
        };
        let (mut sent, began) = (send(), std::time::Instant::now());
        move || loop {
            let (id, end) = sent.filter(|_| began.elapsed() < limit)?;
            self.wait(|session| {
                began.elapsed() >= limit || session.id != id || session.done >= end
            })?;
            match self.with(|session| (session.id == id).then(|| session.answer.take()))?? {
                Some((of, at, data)) if (of, at) == (kind, offset) => return Some(data),
                // An answer may be lost with its connection.
                _ => sent = send(),
            }
        }
    }

    fn wait_on<T>(self, signal: &Condvar, result: impl Fn(&Session) -> Option<T>) -> Option<T> {
        let mut state = locked(&self.primary.state);
        loop {
            if let Some(result) = result(state.sessions.get(&self.node)?) {
                return Some(result);
            }
            state = signal.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Returns when the connection has ended.
    fn connect(self) -> Option<()> {
        let stream = self.primary.place.connect(Place::AGENT).ok()?;
        let hello = self.with_state(|state| {
            let session = state.sessions.get_mut(&self.node)?;
            session.connection = Some(stream.try_clone().ok()?);
            let hello = Hello {
                record: state.roster.latest().clone(),
                size: self.primary.image.size(),
                resumes: session.room.is_some(),
                knows_tags: true,
            };
            Some(Kind::Hello.frame(session.id, &serde_json::to_vec(&hello).ok()?))
        })?;
        (&stream)
            .write_all(&[self.node.as_bytes(), &hello[..]].concat())
            .ok()?;
        let mut answers = BufReader::new(&stream);
        while self.receive(&mut answers)? == Kind::Tags {}
        let sent = self.with(|session| session.done)?;
        thread::scope(|scope| {
            scope.spawn(|| self.send(&stream, sent));
            while self.receive(&mut answers).is_some() {}
            self.with(Session::disconnect)
        })
    }

    fn send(self, stream: &UnixStream, mut sent: u64) -> Option<()> {
        let mut stream = BufWriter::with_capacity(64 << 10, stream);
        loop {
            let (frame, is_last) = self.wait_on(&self.primary.pushed, |session| {
                let Some(index) = sent
                    .checked_sub(session.done)
                    .map(crate::index)
                    .filter(|_| session.connection.is_some())
                else {
                    return Some(None);
                };
                let frame = session.backlog.get(index)?.clone();
                Some(Some((frame, index + 1 == session.backlog.len())))
            })??;
            stream.write_all(&frame).ok()?;
            sent += 1;
            if is_last {
                stream.flush().ok()?;
            }
        }
    }

    fn receive(self, answers: &mut impl Read) -> Option<Kind> {
        let mut data = Vec::new();
        let (kind, number) = frame::read(answers, &mut data).ok()?;
        let mut state = locked(&self.primary.state);
        let session = state.sessions.get_mut(&self.node)?;
        match kind {
            Kind::Done => session.note_done(number, u64::from_le_bytes(data.try_into().ok()?)),
            Kind::Digests | Kind::Read => session.answer = Some((kind, number, data)),
            Kind::Tags if number < tags::PAGES_MAX && data.len() <= tags::PAGE_TAGS * 8 => drop(
                session
                    .tags
                    .insert(crate::index(number), tags::parse(&data)),
            ),
            _ => {
                let reason = String::from_utf8_lossy(&data)
                    .chars()
                    .take(REASON_CHARS_MAX)
                    .collect();
                state
                    .refusals
                    .extend((number == 0).then_some((self.node, reason)));
                state.end(|node, _| *node == self.node);
            }
        }
        drop(state);
        self.primary.answered.notify_all();
        Some(kind)
    }
}
