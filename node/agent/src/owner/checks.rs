//! Regular checks, and the view that the API shows.

use std::collections::BTreeSet;

use shoal_api::{NodeState, Reach};
use shoal_membership::NodeId;
use shoal_scheduler::peer::Input;

use super::{
    super::{ended::Ended, tasks::adopted_task},
    Owner, status,
};
use crate::tasks::local_engine;

impl Owner {
    /// Tells the peer which members are out of reach, and whether the clock was set. Also checks whether this node now
    /// knows its cluster, so that the API can answer, and updates the status that systemd shows.
    pub(super) fn check_surroundings(&mut self) {
        let view = self.view.borrow().clone();
        self.endpoint.set_distant(|node| view.is_distant(node));
        self.peer.count_uplink_bytes(self.endpoint.uplink_bytes());
        self.floating.follow(&self.peer);
        let now = Reach {
            is_removed: matches!(self.ending, Some(Ended::Removed { .. })),
            addresses: self.endpoint.addresses_in_use(),
            failures: self.endpoint.out_of_reach(),
            suspicions: self.reach.borrow().suspicions,
        };
        self.log_missed_nodes(&now);
        let missed: BTreeSet<NodeId> = now.failures.keys().copied().collect();
        let before = self.reach.send_replace(now);
        if !missed.iter().eq(before.failures.keys()) {
            self.input(Input::OutOfReach(missed));
        }
        if let Some(set) = self.clock.take_change() {
            tracing::info!("this machine's clock was set: correcting the start times of its tasks");
            self.input(set);
        }
        self.view_due |= *self.state.borrow() != self.state_now();
        if self.systemd.is_there() && !self.is_stopping() {
            self.systemd.status(status::of(&self.view.borrow()));
        }
    }

    /// Tells the peer that the container engine appeared, disappeared or changed.
    pub(super) fn report_engine(&mut self, changed: local_engine::EngineChange) {
        let wall = self.clock.now().wall;
        for found in changed.adopted {
            self.input(Input::Adopt(Box::new(adopted_task(found, wall))));
        }
        self.input(Input::Facts(Box::new(changed.facts)));
    }

    pub(super) fn publish_view(&mut self) {
        self.view_due = false;
        let view = self.peer.view();
        self.journal.watch_view(&view, self.clock.now());
        let root = self.peer.registry().digests().root();
        if std::mem::replace(&mut self.data_root, root) != root {
            self.storage
                .set_data(shoal_api_types::protection::DataState::of(&self.peer));
        }
        self.floating.follow(&self.peer);
        self.storage.set_overview(self.peer.data_overview());
        self.view.send_replace(view);
        self.storage.set_apps(self.peer.apps().clone());
        // After the view, because callers that waited for the state read the view next.
        let now = self.state_now();
        self.state
            .send_if_modified(|told| std::mem::replace(told, now) != now);
        if now == NodeState::Active {
            self.systemd.ready();
        }
    }

    fn state_now(&self) -> NodeState {
        match self.peer.knows_cluster() {
            true => NodeState::Active,
            false => NodeState::Learning,
        }
    }
}
