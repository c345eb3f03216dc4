//! Each start of an agent gets an incarnation above those of all its earlier runs, unless its disk was set back or has
//! refused writes.
//!
//! Why: other nodes use the incarnation to tell this run's reports from those of earlier runs.
//! If an incarnation is used twice, they mistake the new reports for old reports and ignore them.

use std::collections::BTreeMap;

use super::{Checker, Happening};
use crate::{World, audit::Exemption};

/// One run of an agent, from its start to its end.
#[derive(Clone, Copy, Debug, Default)]
struct Life {
    number: u64,
    /// The highest incarnation of this run.
    highest: u64,
    /// How many writes the disk had accepted and refused before this run, and at its last event.
    writes: [u64; 2],
    refused: [u64; 2],
}

/// The last run that was seen, by machine and by the number of the machine's key.
#[derive(Debug, Default)]
pub(super) struct Incarnations(BTreeMap<(usize, u64), Life>);

impl Checker for Incarnations {
    fn name(&self) -> &'static str {
        "an incarnation is never used twice"
    }

    fn heard(&mut self, _world: &World, happening: &Happening) {
        // After its disk was set back, an agent does not know of its last runs until other nodes tell it.
        if let Happening::DiskSetBack { machine } = happening {
            self.0.retain(|(of, _), _| of != machine);
        }
    }

    fn after_event(&mut self, world: &World, machine: usize) -> Result<(), String> {
        let now = &world.machines[machine];
        let Some(peer) = &now.peer else {
            return Ok(());
        };
        let incarnation = peer.membership().me().incarnation;
        let last = self.0.entry((machine, now.keys)).or_default();
        let before = *last;
        last.highest = last.highest.max(incarnation);
        (last.writes[1], last.refused[1]) = (now.disk.writes, now.disk.refused);
        if before.number == now.life {
            return Ok(());
        }
        last.number = now.life;
        // What an excused run has forgotten, later runs can't know either.
        last.highest = incarnation;
        (last.writes[0], last.refused[0]) = (before.writes[1], before.refused[1]);
        // If the disk accepted no write or refused one, the agent may not remember its incarnation.
        let could_persist =
            before.writes[1] > before.writes[0] && before.refused[1] == before.refused[0];
        if incarnation <= before.highest
            && !world
                .audit
                .exempts(Exemption::IncarnationUnstored, !could_persist)
        {
            return Err(format!(
                "n{} starts with incarnation {incarnation}, though it had {} before",
                machine + 1,
                before.highest
            ));
        }
        Ok(())
    }
}
