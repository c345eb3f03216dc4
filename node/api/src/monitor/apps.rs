//! What the alarms about whole apps are made of.

use std::time::Duration;

use shoal_api_types::protection::DataState;
use shoal_scheduler::{
    recovery::{CopiedData, DataOverview},
    sites::SiteState,
    task::TaskState,
    view::{ClusterView, CopiesView, NodeStatus, ServiceView},
};

/// A copy is late if it is older than two intervals and this time.
const GRACE: Duration = Duration::from_secs(60);

/// The cluster at one moment.
pub(super) struct Facts<'a> {
    pub(super) view: &'a ClusterView,
    pub(super) overview: &'a DataOverview,
    pub(super) data: &'a DataState,
    pub(super) sites: &'a [SiteState],
    /// Wall time since 1970.
    pub(super) now: Duration,
}

impl Facts<'_> {
    pub(super) fn copies_of(&self, slot: &str) -> Option<&CopiesView> {
        self.view
            .copies
            .iter()
            .find(|one| self.view.slot_of(one).as_deref() == Some(slot))
    }

    pub(super) fn copied(&self, copies: &CopiesView) -> Option<&CopiedData> {
        self.overview.copied.iter().find(|data| {
            data.services.contains(&copies.service) && data.home.parse().ok() == copies.home
        })
    }

    pub(super) fn are_all_up(&self) -> bool {
        let mut near = self
            .view
            .nodes
            .values()
            .filter(|node| !node.has_left && !self.view.is_distant(node.id));
        near.all(|node| node.status == NodeStatus::Ready)
    }

    /// Whether the data had not changed since its newest copy when its home last looked.
    pub(super) fn is_idle(&self, copies: &CopiesView) -> bool {
        let repository = copies
            .kept
            .first()
            .and_then(|newest| self.data.repositories.get(&newest.id));
        let report = copies.home.and_then(|home| self.data.reports.get(&home));
        repository
            .zip(report)
            .is_some_and(|(name, report)| report.unchanged.contains(name))
    }

    /// The time between two copies.
    pub(super) fn interval(&self, copies: &CopiesView) -> Option<Duration> {
        let settings = self.view.services.get(&copies.service)?.spec.copies();
        let slowed = self.copied(copies).and_then(|data| data.slowed_to);
        slowed.or(settings.map(|settings| settings.every))
    }

    /// Whether the data changes, and even its newest copy is much older than it should be.
    pub(super) fn is_late(&self, copies: &CopiesView) -> bool {
        let every = self.interval(copies);
        let age = copies
            .kept
            .first()
            .map(|newest| self.now.saturating_sub(newest.taken_at));
        !self.is_idle(copies)
            && age
                .zip(every)
                .is_some_and(|(age, every)| age > every.saturating_mul(2).saturating_add(GRACE))
    }

    /// Whether a service has all its tasks, or has done its work.
    pub(super) fn runs(&self, service: &ServiceView) -> bool {
        let own = self
            .view
            .tasks
            .values()
            .filter(|task| task.node_is_alive && task.report.service == service.id);
        let good = own
            .filter(|task| matches!(task.report.state, TaskState::Running | TaskState::Complete));
        service.job.is_some() || good.count() as u64 >= service.desired_tasks
    }
}
