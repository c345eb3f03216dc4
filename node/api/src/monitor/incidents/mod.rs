//! Tells the death of a machine as one story, in place of all the alarms that follow from it.
//!
//! A story takes one line, and at most three messages: the machine is down, its apps are back with this loss, and it is back. What is still
//! wrong a while later gets its own alarm. The timeline and the metrics have all alarms.

mod story;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_scheduler::{
    condition::{self, Alarms, Subject},
    recovery::Step,
    task::{ServiceId, TaskState},
    view::{CopiesView, NodeStatus},
};

use self::story::Story;
use super::{
    apps::Facts,
    events::{self, Event},
    failures::node_name,
};

/// The time that apps get to start, and copies to catch up, after each turn of a story.
const AFTERMATH: Duration = Duration::from_secs(300);
/// A restore of which this node hears so much later has happened while it was away.
const NEWS_AGE_MAX: Duration = Duration::from_secs(30);

/// The alarms as people get them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Told {
    /// Each gets a message when it begins, and when it ends.
    pub(crate) sent: Alarms,
    /// Each gets one message.
    pub(crate) events: BTreeMap<Event, String>,
    /// For `status` and the page.
    pub(crate) shown: Alarms,
    /// The names of the slots whose troubles with copies follow from a story.
    pub(crate) covered: BTreeSet<String>,
    /// The machines whose stories go on, each with the apps whose data has been on it since its return.
    pub(crate) machines: BTreeMap<NodeId, BTreeSet<String>>,
}

#[derive(Default)]
pub(super) struct Incidents {
    stories: BTreeMap<NodeId, Story>,
    /// The restores that this node knows, each with whether it is told on its own.
    restores: BTreeMap<Subject, bool>,
    sent: Alarms,
    started_at: Option<Duration>,
}

impl Incidents {
    /// Whether something changes only because time passes.
    pub(super) fn is_waiting(&self, now: Duration) -> bool {
        self.stories
            .values()
            .any(|story| story.is_fresh(now) || !story.is_down)
    }

    pub(super) fn tell(&mut self, facts: &Facts<'_>, alarms: &Alarms) -> Told {
        self.follow(facts, alarms);
        let covered = facts
            .view
            .copies
            .iter()
            .filter(|one| self.covers(facts, one));
        let mut told = Told {
            events: events::current(facts),
            covered: covered.filter_map(|one| facts.view.slot_of(one)).collect(),
            ..Told::default()
        };
        for (subject, text) in alarms {
            // An alarm that was there before has another cause.
            if self.sent.contains_key(subject) || !self.explains(facts, subject, &told.covered) {
                told.sent.insert(subject.clone(), text.clone());
            }
        }
        (self.sent, told.shown) = (told.sent.clone(), told.sent.clone());
        told.shown.extend(self.untold(facts, alarms));
        for (node, story) in &self.stories {
            let (subject, name) = (
                Subject::Node(node.to_string()),
                node_name(facts.view, *node),
            );
            let recovery = story.recovery.clone().map(|words| {
                (
                    Subject::Restore(name.clone(), story.since.as_secs()),
                    format!("After the failure of {name}: {words}"),
                )
            });
            told.sent.extend(recovery.clone());
            told.machines.insert(*node, story.were_back.clone());
            if story.is_down {
                // A machine of another zone may only be out of reach, which its alarm says.
                let cause = alarms.get(&subject).cloned();
                let line =
                    Vec::from_iter(cause.into_iter().chain(story.sentences(facts))).join(". ");
                told.sent.insert(subject.clone(), line.clone());
                told.shown.insert(subject, line);
            } else if let Some(apps) = story.laggards(facts, alarms) {
                told.shown
                    .insert(subject, format!("{name} is back. Not running yet: {apps}"));
            } else if facts
                .view
                .copies
                .iter()
                .all(|one| one.set_aside.iter().all(|aside| aside.node != *node))
            {
                told.shown.extend(recovery);
            }
        }
        told
    }

    /// The alarms of tasks that run again, but not well. No story has a line for these, and they may pass without a message.
    fn untold(&self, facts: &Facts<'_>, alarms: &Alarms) -> Alarms {
        let tasks = facts.view.tasks.values();
        let ailing = tasks.filter(|task| condition::ailment(facts.view, task).is_some());
        let ailing = ailing.map(|task| task.report.service);
        let is_back = |service: &ServiceId| {
            let app = facts.view.app_of(*service);
            let stories = self.stories.values();
            stories.filter_map(|story| story.has_back(app?)).min() == Some(true)
        };
        let subjects = ailing.filter(is_back).map(Subject::Service);
        subjects
            .filter_map(|subject| Some((subject.clone(), alarms.get(&subject)?.clone())))
            .collect()
    }

    fn follow(&mut self, facts: &Facts<'_>, alarms: &Alarms) {
        let (view, started_at) = (facts.view, *self.started_at.get_or_insert(facts.now));
        let dead = BTreeSet::from_iter(alarms.keys().filter_map(Subject::dead_node));
        self.stories.retain(|node, story| {
            view.nodes.get(node).is_some_and(|one| !one.has_left)
                && (story.is_down || (story.is_fresh(facts.now) && !dead.contains(node)))
        });
        for node in &dead {
            self.stories
                .entry(*node)
                .or_insert_with(|| Story::begin(facts, *node));
        }
        self.restores
            .retain(|subject, _| alarms.contains_key(subject));
        for subject in alarms.keys() {
            if let Subject::Restore(slot, at) = subject
                && !self.restores.contains_key(subject)
            {
                let (copies, at) = (facts.copies_of(slot), Duration::from_secs(*at));
                // The overview has no data of other zones.
                let is_failover = copies.is_some_and(|one| {
                    facts
                        .copied(one)
                        .map_or(slot.contains('@'), |data| data.has_failed_over)
                });
                let is_told = copies.is_some_and(|one| {
                    self.stories
                        .values_mut()
                        .any(|story| story.adopts(facts, one, at))
                });
                let was_missed = at < started_at
                    || (facts.now.saturating_sub(at) > NEWS_AGE_MAX && !slot.contains('@'));
                // A machine hands its mirrors over before it reboots.
                let is_planned = copies.is_some_and(|one| {
                    one.restore.is_some_and(|restore| restore.is_lossless())
                        && facts.overview.planned.explains(view, one.service)
                });
                if is_failover && was_missed && !is_told {
                    self.stories
                        .entry(view.this_node)
                        .or_insert_with(|| Story::of_absence(facts));
                }
                self.restores.insert(
                    subject.clone(),
                    is_failover && !is_told && !was_missed && !is_planned,
                );
            }
        }
        for (node, story) in &mut self.stories {
            story.follow(facts, dead.contains(node));
        }
    }

    /// Whether a story explains why a slot has too few copies.
    fn covers(&self, facts: &Facts<'_>, copies: &CopiesView) -> bool {
        let is_home_gone = copies
            .home
            .and_then(|home| facts.view.nodes.get(&home))
            .is_none_or(|home| home.status != NodeStatus::Ready);
        let stays = facts
            .copied(copies)
            .is_none_or(|data| data.step == Step::Stay);
        let mut stories = self
            .stories
            .values()
            .filter(|story| story.copied.contains(&copies.service));
        stories.any(|story| {
            is_home_gone
                || (stays
                    && (story.is_fresh(facts.now)
                        || !(copies.kept.is_empty() || facts.is_late(copies))))
        })
    }

    fn explains(&self, facts: &Facts<'_>, subject: &Subject, covered: &BTreeSet<String>) -> bool {
        let is_hit = |service| {
            facts.view.app_of(service).is_some_and(|app| {
                // An update tells its own story.
                let update = facts.overview.updates.get(app);
                update.is_some_and(|state| state.trial.is_some())
                    || self
                        .stories
                        .values()
                        .any(|story| story.explains(app, facts.now))
            })
        };
        match subject {
            Subject::Restore(..) => self.restores.get(subject) != Some(&true),
            Subject::Copies(slot) | Subject::Room(slot) => covered.contains(slot),
            Subject::Service(id) => is_hit(*id) && !has_own_fault(facts, *id),
            Subject::Site(url) | Subject::SiteWarning(url) => facts
                .sites
                .iter()
                .any(|site| site.url == *url && is_hit(site.service)),
            Subject::Engine(id) => id
                .parse()
                .is_ok_and(|id| self.stories.get(&id).is_some_and(|story| story.is_down)),
            _ => false,
        }
    }
}

/// Whether a machine that is up refuses a service, as after a boot without its disk. Waiting does not help then.
fn has_own_fault(facts: &Facts<'_>, service: ServiceId) -> bool {
    let is_up = |node: &NodeId| {
        facts
            .view
            .nodes
            .get(node)
            .is_some_and(|node| node.status == NodeStatus::Ready)
    };
    let own = facts
        .view
        .tasks
        .values()
        .filter(|task| task.report.service == service && is_up(&task.node));
    own.max_by_key(|task| task.report.created_at)
        .is_some_and(|task| task.report.state == TaskState::Rejected)
}
