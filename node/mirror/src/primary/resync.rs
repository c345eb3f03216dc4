//! Makes a replica current while the app goes on: compares the regions with other tags, and sends the pieces that differ beside the new writes.
//!
//! The replica collects them in a stage. While it applies a large one, it takes no frames. So that the app need not wait,
//! its writes are only noted then, and follow in a smaller stage.

use shoal_membership::codec;

use super::{link::Link, state::BACKLOG_MAX};
use crate::{
    frame::Kind,
    image::{DIGEST_BYTES, PIECE, PIECE_BYTES, REGION},
    tags::{self, PAGE_TAGS},
};

/// The app may have to wait until a stage of this size is applied.
const SMALL_STAGE_BYTES: u64 = 16 << 20;
/// An app may write so fast that the stages get no smaller.
const STAGES_MAX: u32 = 5;

pub(super) fn run(link: Link<'_>) -> Option<()> {
    link.wait(|session| session.room.is_some())?;
    for count in 1.. {
        let (missed, bytes_before) = link.with(|session| {
            session.push(Kind::Stage.frame(0, &[]));
            (
                session.missed.take().unwrap_or_default(),
                session.total_bytes,
            )
        })?;
        if count == 1 {
            (0..)
                .map(|index| index * REGION)
                .take_while(|region| *region < link.primary.image.size())
                .try_for_each(|region| compare(link, region))?;
        } else {
            let pieces =
                (0..missed.len() * 64).filter(|piece| missed[piece / 64] >> (piece % 64) & 1 == 1);
            pieces
                .into_iter()
                .try_for_each(|piece| send(link, piece as u64 * PIECE))?;
        }
        let (end, is_last) = link.with_state(|state| {
            let session = state.sessions.get_mut(&link.node)?;
            let is_last =
                session.total_bytes - bytes_before <= SMALL_STAGE_BYTES || count == STAGES_MAX;
            session.missed = (!is_last).then(Vec::new);
            Some((
                session.push(Kind::Commit.frame(
                    link.primary.image.size(),
                    &codec::encode(state.roster.latest()),
                )),
                is_last,
            ))
        })?;
        link.wait(|session| session.done >= end)?;
        if is_last {
            break;
        }
    }
    link.with_state(|state| {
        state.refusals.remove(&link.node);
        state.change(|roster| roster.add(link.node));
        if state.awaited.remove(&link.node) {
            // Another replica may have been dropped since the commit.
            state.send_header();
        }
        let tags = link.primary.image.tags();
        state
            .sessions
            .get_mut(&link.node)?
            .send_tags(&tags, tags.pages());
        Some(())
    })
}

fn compare(link: Link<'_>, region: u64) -> Option<()> {
    let number = crate::index(region / REGION);
    let own = link.primary.image.tags().of(number);
    if own != tags::NONE
        && link.with(|session| {
            session
                .tags
                .get(&(number / PAGE_TAGS))?
                .get(number % PAGE_TAGS)
                .copied()
        })? == Some(own)
    {
        return Some(());
    }
    let answer = link.ask(Kind::Digests, region, std::time::Duration::MAX);
    let (ours, theirs) = (or_end(link, link.primary.image.digests(region))?, answer()?);
    let mut theirs = theirs.chunks(DIGEST_BYTES);
    let mut different = (0..)
        .zip(ours.chunks(DIGEST_BYTES))
        .filter(|(_, ours)| theirs.next() != Some(ours));
    different.try_for_each(|(index, _)| send(link, region + index * PIECE))
}

fn send(link: Link<'_>, offset: u64) -> Option<()> {
    let mut piece = vec![0; PIECE_BYTES];
    // An app that keeps the backlog full must not starve the resync.
    let done = link.with(|session| session.done)?;
    link.wait(|session| {
        session.backlog_bytes < BACKLOG_MAX / 4
            || (session.done > done && session.backlog_bytes < BACKLOG_MAX + BACKLOG_MAX / 4)
    })?;
    let sent = link.with(|session| {
        link.primary.image.read(offset, &mut piece).map(|()| {
            session.push(Kind::Write.frame(offset, &piece));
        })
    })?;
    or_end(link, sent)
}

/// A bad sector ends only the session, because the app may never need it.
fn or_end<T>(link: Link<'_>, read: std::io::Result<T>) -> Option<T> {
    if let Err(error) = &read {
        link.with_state(|state| {
            state.end(|node, _| *node == link.node);
            state
                .refusals
                .insert(link.node, format!("the home can't read its image: {error}"))
        });
    }
    read.ok()
}
