//! Reads all replicas slowly, and lets two disks outvote one.

use std::{thread, time::Duration};

use rand::{TryRng, rngs::SysRng};

use super::{Primary, SILENCE_MAX, link::Link};
use crate::{
    frame::Kind,
    image::{DIGEST_BYTES, PIECE, PIECE_BYTES, REGION, UNREADABLE, digest_of},
    locked,
};

/// The rest after each piece with data makes 1 MiB per second.
const PIECE_TIME: Duration = Duration::from_micros(62_500);
const REGION_TIME: Duration = Duration::from_millis(10);
/// The rest before the first pass and while no replica is current, and that between two passes.
const SHORT_REST: Duration = Duration::from_secs(20);
const LONG_REST: Duration = Duration::from_secs(20 * 3_600);

pub(super) fn run(primary: &Primary) {
    // A machine that reboots each day would otherwise never reach the end.
    let start = u64::from(SysRng.try_next_u32().unwrap_or(0));
    thread::sleep(SHORT_REST);
    loop {
        let regions = primary.image.size().div_ceil(REGION);
        for number in start..start + regions {
            while scrub(primary, number % regions * REGION)
                .map(thread::sleep)
                .is_none()
            {
                thread::sleep(SHORT_REST);
            }
        }
        thread::sleep(LONG_REST);
    }
}

/// The current replicas, each with its session.
fn current(primary: &Primary) -> Vec<(Link<'_>, u64)> {
    let state = locked(&primary.state);
    let listed = state.sessions.iter().filter(|(node, session)| {
        state.roster.latest().current.contains(node)
            && state.awaited.is_empty()
            && !session.tags.is_empty()
    });
    listed
        .map(|(node, session)| {
            (
                Link {
                    primary,
                    node: *node,
                },
                session.id,
            )
        })
        .collect()
}

/// The digests of a region: first the primary's, and then those of the replicas.
fn digests(primary: &Primary, links: &[(Link<'_>, u64)], region: u64) -> Option<Vec<Vec<u8>>> {
    let answers = Vec::from_iter(
        links
            .iter()
            .map(|(link, _)| link.ask(Kind::Digests, region, SILENCE_MAX)),
    );
    let all = [primary.image.digests(region).ok()]
        .into_iter()
        .chain(answers.into_iter().map(|answer| answer()))
        .collect::<Option<Vec<_>>>()?;
    let are_current = links
        .iter()
        .all(|(link, id)| link.with(|session| session.id) == Some(*id));
    (are_current && !links.is_empty() && all.iter().all(|one| one.len() == all[0].len()))
        .then_some(all)
}

/// The index of a disk whose piece is right: another one agrees with it, or no other one can be read.
fn winner(votes: &[&[u8]]) -> Option<usize> {
    let readable = || votes.iter().filter(|one| **one != UNREADABLE);
    votes
        .iter()
        .position(|own| readable().filter(|one| *one == own).count() * 2 > readable().count())
}

/// Returns the time to rest.
fn scrub(primary: &Primary, region: u64) -> Option<Duration> {
    let links = current(primary);
    let all = digests(primary, &links, region)?;
    locked(&primary.state).disputed.remove(&region);
    if all.iter().any(|one| *one != all[0]) {
        // The app may have written in between.
        let _still = locked(&primary.writing);
        let all = digests(primary, &links, region)?;
        for at in 0..all[0].len() / DIGEST_BYTES {
            let votes = Vec::from_iter(
                all.iter()
                    .map(|one| &one[at * DIGEST_BYTES..][..DIGEST_BYTES]),
            );
            match winner(&votes) {
                Some(_) if votes.iter().all(|one| *one == votes[0]) => {}
                Some(right) => repair(primary, &links, region + at as u64 * PIECE, &votes, right)?,
                None => drop(locked(&primary.state).disputed.insert(region)),
            }
        }
    }
    Some(
        REGION_TIME
            + PIECE_TIME
                * all[0]
                    .chunks(DIGEST_BYTES)
                    .filter(|one| *one != [0; DIGEST_BYTES])
                    .count() as u32,
    )
}

fn repair(
    primary: &Primary,
    links: &[(Link<'_>, u64)],
    offset: u64,
    votes: &[&[u8]],
    right: usize,
) -> Option<()> {
    let mut piece = vec![0; PIECE_BYTES];
    match right.checked_sub(1) {
        Some(replica) => piece = links[replica].0.ask(Kind::Read, offset, SILENCE_MAX)()?,
        None => primary.image.read(offset, &mut piece).ok()?,
    }
    (digest_of(&piece) == votes[right]).then_some(())?;
    primary.write_everywhere(offset, &piece);
    let mut state = locked(&primary.state);
    let nodes = state
        .header
        .primary
        .into_iter()
        .chain(links.iter().map(|(link, _)| link.node));
    for (node, _) in nodes.zip(votes).filter(|(_, vote)| **vote != votes[right]) {
        *state.repaired.entry(node).or_default() += 1;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_is_right_only_if_most_readable_disks_have_it() {
        let (good, junk, other, bad) = (&[1; 16][..], &[2; 16][..], &[3; 16][..], &UNREADABLE[..]);
        assert_eq!(winner(&[junk, good, good]), Some(1));
        assert_eq!(winner(&[bad, bad, good]), Some(2));
        for undecided in [
            &[good, junk][..],
            &[good, junk, other],
            &[good, junk, bad],
            &[bad, bad],
        ] {
            assert_eq!(winner(undecided), None);
        }
    }
}
