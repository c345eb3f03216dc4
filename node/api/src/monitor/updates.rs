//! Tells the update of an app in the timeline by its beginning and its outcome. Its single steps would read as successes and losses.

use std::{collections::BTreeSet, time::Duration};

use shoal_scheduler::{condition::Subject, task::ServiceId};

use super::{apps::Facts, timeline::Entry};

/// The services of an app complete their own updates within this time after its update.
const AFTERMATH: Duration = Duration::from_secs(60);

/// The apps that are being updated.
#[derive(Default)]
pub(super) struct Updating(BTreeSet<String>);

impl Updating {
    /// The entries for the updates that have begun or ended since the last call.
    pub(super) fn follow(&mut self, facts: &Facts<'_>) -> Vec<Entry> {
        let mut texts = Vec::new();
        for (app, state) in &facts.overview.updates {
            if state.trial.is_some() {
                let is_new = self.0.insert(app.clone());
                texts.extend(is_new.then(|| format!("{app} is being updated to newer images")));
            } else if self.0.remove(app) {
                let failure = state.last.as_ref().and_then(|last| last.failure.clone());
                texts.push(failure.unwrap_or_else(|| format!("The update of {app} is over")));
            }
        }
        let entries = texts.iter().map(|text| Entry::new("update", text, None));
        entries.collect()
    }

    /// Whether what happens to a service now is a step of its app's update.
    pub(super) fn covers(&self, facts: &Facts<'_>, service: ServiceId) -> bool {
        (facts.view.app_of(service)).is_some_and(|app| self.0.contains(app))
    }

    /// The same for the progress of a service's own update.
    pub(super) fn covers_progress(&self, facts: &Facts<'_>, service: ServiceId) -> bool {
        let state = (facts.view.app_of(service)).and_then(|app| facts.overview.updates.get(app));
        let ended_at = state.and_then(|state| Some(Duration::from_secs(state.last.as_ref()?.at)));
        self.covers(facts, service) || ended_at.is_some_and(|at| facts.now.abs_diff(at) < AFTERMATH)
    }

    /// The same for an entry about an alarm. A crash of the new version stays in the timeline.
    pub(super) fn covers_entry(&self, facts: &Facts<'_>, entry: &Entry) -> bool {
        let service = entry.alarm().and_then(|subject| match &subject {
            Subject::Service(id) if entry.kind == subject.kind(false) => Some(*id),
            Subject::Restore(slot, _) => Some(facts.copies_of(slot)?.service),
            _ => None,
        });
        service.is_some_and(|service| self.covers(facts, service))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_api_types::protection::DataState;
    use shoal_samples::{service, typed, view};
    use shoal_scheduler::{app::Updates, recovery::DataOverview};

    use super::*;

    #[test]
    fn a_failed_update_is_told_once_with_its_outcome_and_without_its_steps() {
        let view = view("n", &[service(1, r#"{"Name": "notes"}"#)]);
        let mut updating = Updating::default();
        let mut look = |state: &serde_json::Value, now| {
            let mut overview = DataOverview::default();
            let state: Updates = typed(state.clone());
            overview.updates.insert("notes".into(), state);
            let facts = Facts {
                view: &view,
                overview: &overview,
                data: &DataState::default(),
                sites: &[],
                now: Duration::from_secs(now),
            };
            let texts = Vec::from_iter(updating.follow(&facts).into_iter().map(|one| one.text));
            (texts, updating.covers_progress(&facts, ServiceId(1)))
        };
        let (texts, is_covered) = look(&json!({"Trial": {}}), 100);
        assert_eq!((texts.len(), is_covered), (1, true));
        let failed = json!({"Last": {"At": 130, "Failure": "it crashes"}});
        assert_eq!(look(&failed, 131), (vec!["it crashes".to_owned()], true));
        assert_eq!(look(&failed, 200), (vec![], false));
    }
}
