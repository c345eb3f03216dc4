//! The one rule for all alarms. An alarm begins when a cause of its subject has outlasted its grace, and ends when the
//! subject has no condition left.

use std::{collections::BTreeMap, time::Duration};

use super::{Cause, Condition, Subject};
use crate::view::ClusterView;

/// Planned work explains a condition for this long. That is less than a rebooting home gets, so the alarm precedes the restore.
const OVERDUE_AFTER: Duration = Duration::from_secs(240);
/// After planned work, tasks start and copies catch up within this time.
const SETTLED_AFTER: Duration = Duration::from_secs(90);

/// The alarms, each with a sentence for people.
pub type Alarms = BTreeMap<Subject, String>;

/// Follows the conditions. All times are wall times since 1970.
#[derive(Debug, Default)]
pub struct OpenAlarms {
    alarms: Alarms,
    /// The subjects whose causes have not lasted yet.
    rising: BTreeMap<Subject, Rising>,
    /// The last cause that could have raised each alarm, and since when its subject has had no condition.
    fading: BTreeMap<Subject, (Cause, Option<Duration>)>,
}

#[derive(Clone, Copy, Debug)]
struct Rising {
    since: Duration,
    /// When planned work has last explained it.
    planned_at: Option<Duration>,
}

impl Rising {
    fn has_outlasted(self, grace: Duration, now: Duration) -> bool {
        let lasted = now.saturating_sub(self.since);
        let is_explained = (self.planned_at).is_some_and(|at| now.abs_diff(at) < SETTLED_AFTER);
        lasted >= grace && (!is_explained || lasted >= OVERDUE_AFTER)
    }
}

impl OpenAlarms {
    /// Goes on with the alarms of an earlier run.
    #[must_use]
    pub fn resume(alarms: Alarms) -> Self {
        Self {
            alarms,
            ..Self::default()
        }
    }

    #[must_use]
    pub const fn alarms(&self) -> &Alarms {
        &self.alarms
    }

    /// Whether an alarm may begin or end although the conditions stay the same.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        !self.rising.is_empty() || self.fading.values().any(|(_, since)| since.is_some())
    }

    /// `conditions`: all that hold now.
    pub fn follow(&mut self, view: &ClusterView, conditions: Vec<Condition>, now: Duration) {
        let mut present = BTreeMap::<Subject, Vec<Condition>>::new();
        for one in conditions {
            present.entry(one.subject.clone()).or_default().push(one);
        }
        for subject in Vec::from_iter(self.alarms.keys().cloned()) {
            if !present.contains_key(&subject) {
                self.fade(view, &subject, now);
            }
        }
        let rising = std::mem::take(&mut self.rising);
        for (subject, mut all) in present {
            all.sort_by(|one, other| one.cause.cmp(&other.cause));
            let is_open = self.alarms.contains_key(&subject);
            if is_open || self.begins(&subject, &all, rising.get(&subject), now) {
                self.keep_open(subject, &all);
            }
        }
    }

    fn begins(
        &mut self,
        subject: &Subject,
        all: &[Condition],
        before: Option<&Rising>,
        now: Duration,
    ) -> bool {
        let raising = all.iter().filter(|one| one.cause.grace().is_some());
        let Some(grace) = raising.clone().filter_map(|one| one.cause.grace()).min() else {
            return false;
        };
        let rising = Rising {
            // The clock may have been set back.
            since: before.map_or(now, |before| before.since.min(now)),
            planned_at: match raising.clone().all(|one| one.is_planned) {
                true => Some(now),
                false => before.and_then(|before| before.planned_at),
            },
        };
        let begins = rising.has_outlasted(grace, now);
        self.rising
            .extend((!begins).then(|| (subject.clone(), rising)));
        begins
    }

    /// `all`: the conditions of the subject, the worst first.
    fn keep_open(&mut self, subject: Subject, all: &[Condition]) {
        let mut causes = all.iter().map(|one| &one.cause);
        // The state goes on after an event, but the event stays what it was.
        let is_told = subject.is_event() && self.alarms.contains_key(&subject);
        if let Some(sentence) = causes
            .clone()
            .find_map(Cause::sentence)
            .filter(|_| !is_told)
        {
            self.alarms.insert(subject.clone(), sentence);
        }
        let earlier = self.fading.remove(&subject).map(|(cause, _)| cause);
        let cause = causes.find(|cause| cause.grace().is_some()).cloned();
        self.fading
            .extend(cause.or(earlier).map(|cause| (subject, (cause, None))));
    }

    fn fade(&mut self, view: &ClusterView, subject: &Subject, now: Duration) {
        let is_removed = (subject.dead_node())
            .is_some_and(|node| view.nodes.get(&node).is_none_or(|node| node.has_left));
        if let Some((cause, since)) = self.fading.get_mut(subject).filter(|_| !is_removed) {
            let (time, sentence) = cause.aftermath();
            if now.abs_diff(*since.get_or_insert(now)) < time {
                self.alarms
                    .extend(sentence.map(|words| (subject.clone(), words)));
                return;
            }
        }
        self.alarms.remove(subject);
        self.fading.remove(subject);
    }
}
