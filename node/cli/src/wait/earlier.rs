//! Updates that had succeeded or failed before a command changed anything.
//!
//! A service shows the outcome of its last update until the next update starts. A command must not mistake an old
//! outcome for the result of its own change. Otherwise, a service that was rolled back last week would make each later
//! deployment of its stack fail.

use std::collections::BTreeSet;

use shoal_api_types::objects::Service;

/// The outcomes of earlier updates: id of the service, start of the update, state.
#[derive(Default)]
pub(crate) struct EarlierUpdates(BTreeSet<[String; 3]>);

impl EarlierUpdates {
    /// Reads services as they were before the command.
    pub(crate) fn of<'a>(services: impl IntoIterator<Item = &'a Service>) -> Self {
        let services = services.into_iter().filter(|service| {
            // An update that is in progress may still fail while this command waits for it.
            !matches!(service.update_status.state.as_str(), "" | "updating")
        });
        Self(services.map(outcome).collect())
    }

    /// Whether this service still shows one of these outcomes.
    pub(super) fn have(&self, service: &Service) -> bool {
        self.0.contains(&outcome(service))
    }
}

fn outcome(service: &Service) -> [String; 3] {
    let state = match service.update_status.state.as_str() {
        // An update has already failed when its rollback starts, so both states are the same outcome.
        "rollback_started" => "rollback_completed",
        state => state,
    };
    let started = service.update_status.started_at.as_str();
    [service.id.as_str(), started, state].map(str::to_owned)
}
