//! A replica: carries out the frames of one session in their order.
//!
//! A session outlasts connections, but not this process: after a power cut, unflushed writes may be missing.

use std::{
    io::{self, BufReader, Write},
    os::unix::net::UnixStream,
    path::PathBuf,
    sync::Mutex,
    time::{Duration, Instant},
};

use shoal_membership::bugs::{self, PlantedBug};
use shoal_scheduler::mirror::{Claim, Record, Stamp, Term};

use crate::{
    Error, filesystem,
    frame::{self, Hello, Kind},
    header,
    image::{self, Image, PIECE},
    locked, needs,
    stage::{self, Stage},
    tags,
};

/// A primary sends a frame each second.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Writes are acknowledged after this many bytes.
const UNANSWERED_MAX: usize = 256 << 10;

pub(crate) struct Replica {
    folder: PathBuf,
    state: Mutex<State>,
    /// The header, and when the last frame came. The disk never delays this lock.
    shown: Mutex<(Record, Option<Instant>)>,
    skips_flushes: bool,
}

#[derive(Default)]
struct State {
    /// Primaries of lower terms are refused.
    term: Term,
    /// Whether the image belongs to a primary in this process, or is gone.
    is_closed: bool,
    session: Option<Session>,
    /// Only the latest connection counts.
    connections: u64,
    lacks_room_for_stage: bool,
}

struct Session {
    id: u64,
    image: Image,
    done: u64,
    stage: Option<Stage>,
}

impl Replica {
    pub(crate) fn new(folder: PathBuf) -> io::Result<Self> {
        let header = header::read(&folder)?;
        let state = State {
            term: header.stamp.term,
            ..State::default()
        };
        Ok(Self {
            folder,
            state: state.into(),
            shown: (header, None).into(),
            skips_flushes: bugs::is_planted(PlantedBug::ReplicaSkipsFlush),
        })
    }

    pub(crate) fn header(&self) -> Record {
        locked(&self.shown).0.clone()
    }

    pub(crate) fn is_fed(&self) -> bool {
        locked(&self.shown)
            .1
            .is_some_and(|at| at.elapsed() < Duration::from_secs(3))
    }

    /// Whether somebody else has moved or deleted the image.
    pub(crate) fn is_gone(&self) -> bool {
        self.state.try_lock().is_ok_and(|state| {
            !state.is_closed && self.header().exists() && !self.folder.join(image::FILE).exists()
        })
    }

    fn show_header(&self) -> io::Result<()> {
        let header = header::read(&self.folder)?;
        locked(&self.shown).0 = header;
        Ok(())
    }

    /// Ends the session, and leaves a whole image.
    fn settle(&self, state: &mut State) -> Result<(), Error> {
        state.session = None;
        if self.folder.join(image::FILE).exists() {
            stage::apply(&Image::open(&self.folder)?, || {})?;
        }
        Ok(self.show_header()?)
    }

    /// Finishes what a crash has interrupted.
    pub(crate) fn recover(&self) -> Result<(), Error> {
        self.settle(&mut locked(&self.state))
    }

    /// Takes no more frames, if the header has this stamp.
    pub(crate) fn close(&self, header: Stamp) -> Result<bool, Error> {
        let mut state = locked(&self.state);
        if self.header().stamp == header {
            self.settle(&mut state)?;
            state.is_closed = self.header().stamp == header;
        }
        Ok(state.is_closed)
    }

    /// Gives the image to a primary. `None`: the claim is void.
    pub(crate) fn promote(&self, claim: &Claim, size: u64) -> Result<Option<Image>, Error> {
        if !self.close(claim.header)? {
            return Ok(None);
        }
        if claim.starts_empty {
            needs::check_machine()?;
            image::discard(&self.folder, claim.first.abandons(&self.header()))?;
            needs::check_room(&self.folder, size)?;
        }
        let image = Image::open(&self.folder)?;
        if claim.starts_empty {
            filesystem::format(&image, size)?;
        }
        header::write(&self.folder, &claim.first)?;
        Ok(Some(image))
    }

    /// Serves a connection until it breaks. `on_hello` gets the primary's term.
    pub(crate) fn serve(
        &self,
        mut stream: &UnixStream,
        on_hello: impl FnOnce(Term),
    ) -> io::Result<()> {
        stream.set_read_timeout(Some(SILENCE_MAX))?;
        stream.set_write_timeout(Some(Duration::from_secs(1)))?;
        let (mut frames, mut data, mut unanswered) =
            (BufReader::with_capacity(64 << 10, stream), Vec::new(), 0);
        let (kind, id) = frame::read(&mut frames, &mut data)?;
        let hello = serde_json::from_slice::<Hello>(&data)
            .ok()
            .filter(|hello| kind == Kind::Hello && hello.size.is_multiple_of(PIECE));
        let greeted = hello
            .inspect(|hello| on_hello(hello.record.stamp.term))
            .ok_or(Error::Protocol)
            .and_then(|hello| self.greet(id, &hello));
        let (connection, answer) = match greeted {
            Ok(greeted) => greeted,
            Err(error) => return refuse(stream, &error),
        };
        stream.write_all(&answer)?;
        loop {
            let (kind, number) = frame::read(&mut frames, &mut data)?;
            let mut state = locked(&self.state);
            let is_latest = state.connections == connection;
            let Some(session) = state.session.as_mut().filter(|_| is_latest) else {
                return Ok(());
            };
            let mut answer = match self.carry_out(session, (kind, number, &data), stream) {
                Ok(answer) => answer,
                Err(error) => {
                    state.lacks_room_for_stage =
                        matches!(kind, Kind::Stage | Kind::Write | Kind::Commit)
                            && needs::check_room(&self.folder, 2 * image::UNFLUSHED_MAX).is_err();
                    state.session = None;
                    return refuse(stream, &error);
                }
            };
            session.done += 1;
            unanswered += data.len();
            if kind != Kind::Write || unanswered >= UNANSWERED_MAX {
                answer.extend(self.done(session.done));
                drop(state);
                stream.write_all(&answer)?;
                unanswered = 0;
            }
        }
    }

    /// The frame that says how many frames are done.
    fn done(&self, count: u64) -> Vec<u8> {
        locked(&self.shown).1 = Some(Instant::now());
        Kind::Done.frame(count, &needs::free_bytes(&self.folder).to_le_bytes())
    }

    /// Returns the number of the connection, and the frames that answer the greeting.
    fn greet(&self, id: u64, hello: &Hello) -> Result<(u64, Vec<u8>), Error> {
        let mut state = locked(&self.state);
        if state.is_closed || hello.record.stamp.term < state.term {
            return Err(Error::Superseded);
        }
        state.term = hello.record.stamp.term;
        let done = match state.session.as_ref().filter(|session| session.id == id) {
            Some(session) => session.done,
            // A late greeting must not begin a resync of a replica that is current by now.
            None if hello.resumes || hello.record.stamp < self.header().stamp => {
                return Err(Error::UnknownSession);
            }
            None => {
                let image = self.prepare(&mut state, hello)?;
                state
                    .session
                    .insert(Session {
                        id,
                        image,
                        done: 0,
                        stage: None,
                    })
                    .done
            }
        };
        state.connections += 1;
        let mut answer = Vec::new();
        if let Some(session) = state
            .session
            .as_ref()
            .filter(|_| hello.knows_tags && !hello.resumes)
        {
            let tags = session.image.tags();
            answer.extend(
                (0..tags.pages().end.max(1))
                    .flat_map(|page| Kind::Tags.frame(page as u64, &tags.page(page))),
            );
        }
        answer.extend(self.done(done));
        Ok((state.connections, answer))
    }

    fn prepare(
        &self,
        state: &mut State,
        Hello { record, size, .. }: &Hello,
    ) -> Result<Image, Error> {
        needs::check_machine()?;
        self.settle(state)?;
        if record.abandons(&self.header()) {
            image::discard(&self.folder, true)?;
        } else if record.current.len() >= 2 && std::mem::take(&mut state.lacks_room_for_stage) {
            image::drop_header(&self.folder)?;
        }
        self.show_header()?;
        let image = Image::open(&self.folder)?;
        if image.size() < *size {
            image.reserve(*size)?;
        }
        Ok(image)
    }

    /// Returns the frames that answer this one, apart from [`Kind::Done`].
    fn carry_out(
        &self,
        session: &mut Session,
        (kind, number, data): (Kind, u64, &[u8]),
        mut stream: &UnixStream,
    ) -> Result<Vec<u8>, Error> {
        let image = &session.image;
        match (kind, &mut session.stage) {
            (Kind::Write, _) if !image.has_range(number, data.len()) => {
                return Err(Error::Protocol);
            }
            (Kind::Write, Some(stage)) => stage.add(number, data)?,
            (Kind::Write, None) => image.write(number, data)?,
            (Kind::Flush, None) if self.skips_flushes => {}
            (Kind::Flush, None) => image.flush()?,
            (Kind::Grow, _) => image.reserve(number)?,
            (Kind::Header, None) => stage::finish(image, image.size(), data)?,
            (Kind::Digests, _) => return Ok(kind.frame(number, &image.digests(number)?)),
            (Kind::Tags, None) if number < tags::PAGES_MAX => {
                image.flush()?;
                image.tags().adopt(crate::index(number), data)?;
            }
            (Kind::Read, None) => {
                let mut piece = vec![0; image::PIECE_BYTES];
                image.read(number, &mut piece)?;
                return Ok(kind.frame(number, &piece));
            }
            // Without a header, there is nothing to keep usable.
            (Kind::Stage, None) => {
                session.stage = self
                    .header()
                    .exists()
                    .then(|| Stage::begin(&self.folder))
                    .transpose()?
            }
            (Kind::Commit, None) => stage::finish(image, number, data)?,
            (Kind::Commit, whole) => {
                whole
                    .take()
                    .map(|stage| stage.seal(number, data))
                    .transpose()?;
                let mut told_at = Instant::now();
                stage::apply(image, || {
                    if told_at.elapsed() > Duration::from_millis(500) {
                        // The next read notices a broken connection.
                        let _ = stream.write_all(&self.done(session.done));
                        told_at = Instant::now();
                    }
                })?;
            }
            (Kind::Ping, _) => {}
            _ => return Err(Error::Protocol),
        }
        if matches!(kind, Kind::Header | Kind::Commit) {
            self.show_header()?;
        }
        Ok(Vec::new())
    }
}

fn refuse(mut stream: &UnixStream, error: &Error) -> io::Result<()> {
    let is_passing = matches!(error, Error::UnknownSession | Error::Superseded);
    stream.write_all(&Kind::Refusal.frame(is_passing.into(), error.to_string().as_bytes()))
}
