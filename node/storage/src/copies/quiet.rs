//! Answers the quick rounds of data that has not changed, without a word to the engine or the keepers.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::Mutex,
    time::{Duration, Instant},
};

use shoal_scheduler::{recovery::RoundCost, spec::Copies, volume::SnapshotJob};

use crate::{locked, machine::Machine, standbys::session::Session};

/// The name and the directory of each.
type Volumes = Vec<(String, PathBuf)>;

/// By the names of slots.
#[derive(Default)]
pub(crate) struct Quiet(Mutex<BTreeMap<String, Seen>>);

#[derive(Clone)]
enum Seen {
    Changed(Instant),
    /// These jobs have found that all keepers have the files with this fingerprint.
    Unchanged {
        jobs: Vec<SnapshotJob>,
        volumes: Volumes,
        fingerprint: u64,
        at: Instant,
        changed_at: Option<Instant>,
    },
}

impl Seen {
    const fn changed_at(&self) -> Option<Instant> {
        match self {
            Self::Changed(at) => Some(*at),
            Self::Unchanged { changed_at, .. } => *changed_at,
        }
    }
}

impl Quiet {
    /// Notes a round that has asked the keepers. `unchanged`: the volumes and their fingerprint, if all keepers had them already.
    pub(super) fn note(&self, jobs: &[SnapshotJob], unchanged: Option<(Volumes, Option<u64>)>) {
        let (mut all, slot, at) = (locked(&self.0), &jobs[0].slot, Instant::now());
        let changed_at = all.remove(slot).and_then(|seen| seen.changed_at());
        let seen = match unchanged {
            None => Some(Seen::Changed(at)),
            Some((_, None)) => changed_at.map(Seen::Changed),
            Some((volumes, Some(fingerprint))) => Some(Seen::Unchanged {
                jobs: jobs.to_vec(),
                volumes,
                fingerprint,
                at,
                changed_at,
            }),
        };
        all.extend(seen.map(|seen| (slot.clone(), seen)));
    }

    /// Whether no round has found a change for so long.
    pub(super) fn has_lasted(&self, slot: &str, time: Duration) -> bool {
        let changed_at = locked(&self.0).get(slot).and_then(Seen::changed_at);
        changed_at.is_none_or(|at| at.elapsed() >= time)
    }

    /// The cost of a look at the files, if that shows that these jobs have nothing to do. Once in each `every`, the keepers are asked all the same.
    pub(super) async fn look(
        &self,
        machine: &Machine,
        asked: &[SnapshotJob],
        settings: &Copies,
    ) -> Option<RoundCost> {
        let seen = locked(&self.0).get(&asked[0].slot).cloned()?;
        let Seen::Unchanged {
            jobs,
            volumes,
            fingerprint,
            at,
            ..
        } = seen
        else {
            return None;
        };
        if jobs != asked || at.elapsed() >= settings.every * 3 / 4 {
            return None;
        }
        let (found, cost) = Session::survey_with_cost(machine, volumes).await.ok()?;
        (found.fingerprint == Some(fingerprint)).then_some(cost)
    }
}
