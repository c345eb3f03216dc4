//! Failures of updates and rounds. Each gets one message, and none when it is over.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use shoal_scheduler::{
    condition::Subject,
    maintenance::{Maintenance, Round, Setting},
    view::{ClusterView, harmless},
};

use super::apps::Facts;

/// An older failure is no news for a new recipient.
const NEWS_FOR: Duration = Duration::from_secs(86_400);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Event {
    /// The update of this app has failed, at this time in seconds since 1970.
    Update(String, u64),
    /// This registry can't be asked, although an app is to be updated from it.
    Registry(String),
    /// The round with this id has stopped.
    Round(u64),
    /// The scheduled reboot of the node with this id has failed.
    Reboot(String),
}

/// What a message is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Topic {
    Alarm(Subject),
    Event(Event),
}

impl Topic {
    pub(super) const fn subject(&self) -> Option<&Subject> {
        match self {
            Self::Alarm(subject) => Some(subject),
            Self::Event(_) => None,
        }
    }

    /// Whether its end is no news.
    pub(super) fn is_event(&self) -> bool {
        self.subject().is_none_or(Subject::is_event)
    }

    /// Whether it is the failure of an update that still counts as news. `now`: the wall time since 1970.
    pub(super) fn is_recent_update(&self, now: Duration) -> bool {
        matches!(self, Self::Event(Event::Update(_, at)) if now.abs_diff(Duration::from_secs(*at)) < NEWS_FOR)
    }

    /// See [`Subject::kind`].
    pub(super) fn kind(&self, begins: bool) -> &'static str {
        match self {
            Self::Alarm(subject) => subject.kind(begins),
            Self::Event(Event::Update(..) | Event::Registry(_)) => "update-failed",
            Self::Event(Event::Round(_) | Event::Reboot(_)) => "maintenance-failed",
        }
    }
}

pub(super) fn current(
    Facts {
        view,
        overview,
        now,
        ..
    }: &Facts<'_>,
) -> BTreeMap<Event, String> {
    let mut all = BTreeMap::new();
    for (app, state) in &overview.updates {
        let last = state
            .last
            .as_ref()
            .filter(|last| now.abs_diff(Duration::from_secs(last.at)) < NEWS_FOR);
        all.extend(last.and_then(|last| {
            Some((
                Event::Update(app.clone(), last.at),
                harmless(last.failure.as_ref()?),
            ))
        }));
        if Setting::Updates.window(&view.spec, app).is_some() {
            all.extend(state.unanswered.iter().map(|(host, why)| {
                (
                    Event::Registry(host.clone()),
                    harmless(&format!(
                        "{host} can't be asked for newer images, because {why}"
                    )),
                )
            }));
        }
    }
    let state = &overview.maintenance;
    all.extend(
        Round::of(&view.spec)
            .and_then(|round| Some((Event::Round(round.id), state.failure(view, &round)?))),
    );
    all.extend(
        state
            .failed_reboots(view)
            .map(|(node, words)| (Event::Reboot(node.to_string()), words)),
    );
    all
}

/// Says that the round has stopped, if it has.
pub(crate) fn stopped_round(view: &ClusterView, state: &Maintenance) -> Option<String> {
    let why = state.failure(view, &Round::of(&view.spec)?)?;
    Some(format!(
        "{why}. Order it again, or type: shoal machine cancel"
    ))
}
