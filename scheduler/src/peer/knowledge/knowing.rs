//! Decides when a node that has just started knows enough about its cluster. Until then its API delays requests about
//! the cluster, since users would believe an empty list.

use std::time::Duration;

use super::Knowledge;

/// How long a node waits for the reports of other nodes' tasks if its disk has facts about these nodes.
const PATIENCE_WITH_REGISTRY: Duration = Duration::from_secs(5);
/// How long a node waits for another node if its disk has only admissions. It can't wait for ever, since the node that
/// admitted it may be dead.
const PATIENCE_WITHOUT: Duration = Duration::from_secs(60);

impl Knowledge {
    /// Waits for the other nodes once more, because this one has stood still instead. It may not know that its data has
    /// moved.
    pub(crate) fn repeat_boot_grace(&mut self) {
        if self.life.is_settled || std::mem::replace(&mut self.life.has_stood_still, true) {
            return;
        }
        let me = self.me().to_string();
        if self
            .desired
            .catalog
            .homes()
            .any(|(_, home)| home.node == me)
        {
            self.life.boot_ends = self
                .clock
                .now
                .monotonic
                .saturating_add(self.config.timing.boot_grace);
            self.nodes.presence.boot_ends = self.life.boot_ends;
        }
    }

    /// Updates whether this node has settled: it has synced, is alone, or has waited long enough for a sync. It then
    /// stays settled until it stops.
    pub(crate) fn note_settling(&mut self) {
        let catalog = &self.desired.catalog;
        // An evicted member may be back, and know more.
        let is_alone = catalog.roster().len() == 1 && catalog.evicted().is_empty();
        let has_waited = self.clock.now.monotonic >= self.life.boot_ends;
        if has_waited && !is_alone && !self.life.has_synced && !self.life.is_settled {
            tracing::info!(
                "this node has not synced with another node since its start: using the state on its own disk"
            );
        }
        if !self.life.is_settled && (is_alone || has_waited || self.life.has_synced) {
            self.life.is_settled = true;
            // The plan from before the sync lacks what other nodes run, so this node must not act by that plan.
            self.placing.has_plan = false;
            self.placing.in_flight = None;
        }
    }

    /// Updates whether this node knows enough about its cluster. This stays true until the node stops.
    /// `is_writing`: whether writes of this node are on their way to a working disk.
    pub(crate) fn note_knowing(&mut self, is_writing: bool) {
        // Users would not find this node by its name before its facts are written.
        let awaits_name = || {
            is_writing
                && self
                    .desired
                    .catalog
                    .member(&self.me())
                    .is_some_and(|own| own.facts.hostname != self.config.facts.hostname)
        };
        self.life.knows_cluster = self.life.knows_cluster || (self.has_learned() && !awaits_name());
    }

    fn has_learned(&self) -> bool {
        let roster = self.desired.catalog.roster();
        let is_planning = !self.placing.has_plan && self.placing.is_under_way();
        // This node's own admission counts once it is on the disk.
        if is_planning || !roster.contains_key(&self.me()) {
            return false;
        }
        let patience = match self.life.remembers_cluster {
            true => PATIENCE_WITH_REGISTRY,
            false => PATIENCE_WITHOUT,
        };
        let has_waited =
            self.clock.now.monotonic >= self.clock.started_at_monotonic.saturating_add(patience);
        // If all nodes have just started, no sync counts as complete. A new node then has what their disks have.
        let has_registry =
            self.life.remembers_cluster || (self.life.is_settled && self.desired.knows_another());
        let has_traded = has_registry && self.life.has_traded;
        roster.len() == 1 || self.life.has_synced || has_traded || has_waited
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        peer::samples::{at, knowledge, put},
        registry::{Key, kind},
    };

    #[test]
    fn a_founder_knows_its_cluster_at_once_and_a_new_member_waits_for_a_peer() {
        let (founder, _) = knowledge(1, &[], at(0, 0));
        assert!(!founder.has_learned(), "its admission is not on its disk");
        let (founder, _) = knowledge(1, &[1], at(0, 0));
        assert!(founder.has_learned());

        let (mut second, _) = knowledge(2, &[1, 2], at(0, 0));
        second.clock.now = at(59, 59);
        assert!(!second.has_learned(), "no node has told it anything");
        // The node that admitted the second may be dead. The second must serve users anyway.
        second.clock.now = at(60, 60);
        assert!(second.has_learned());
    }

    #[test]
    fn a_node_that_remembers_others_waits_only_a_moment_for_them() {
        let (mut known, _) = knowledge(1, &[1, 2], at(0, 0));
        assert!(!known.desired.knows_another());
        let (mut other, _) = knowledge(2, &[1, 2], at(0, 0));
        let facts = Key::system(kind::FACTS, other.me().to_string());
        put(
            &mut other,
            facts.clone(),
            Some(br#"{"Hostname":"m2"}"#.into()),
        );
        let written = other.desired.registry.read(&facts).unwrap();
        known.desired.registry.receive(vec![written.to_bytes()]);
        known
            .desired
            .catalog
            .refresh(&known.desired.registry, &[facts].into());
        assert!(known.desired.knows_another());
        known.life.remembers_cluster = true;
        assert!(!known.has_learned());
        known.clock.now = at(5, 5);
        assert!(known.has_learned());
    }
}
