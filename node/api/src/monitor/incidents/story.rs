//! What has become of the apps of one machine since it went down.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_membership::NodeId;
use shoal_scheduler::{
    condition::{self, Alarms, Remedy, Subject},
    recovery::{Obstacle, Step},
    task::ServiceId,
    view::CopiesView,
};

use super::AFTERMATH;
use crate::monitor::{
    apps::Facts,
    failures::node_name,
    words::{bound, listed},
};

/// A replica may take over before this node has noticed the death.
const NOTICE_MAX: Duration = Duration::from_secs(20);

/// The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    LacksRoom,
    NeedsUser,
    Waits,
    AwaitsRestore,
    AwaitsReboot,
    Starts,
    Runs,
}

pub(super) struct Story {
    node: NodeId,
    /// When this node has noticed the death (wall time since 1970).
    pub(super) since: Duration,
    pub(super) is_down: bool,
    /// When the machine or one of its apps has last changed its state.
    changed_at: Duration,
    apps: BTreeMap<String, Stage>,
    /// The services whose data it had, also the stopped ones.
    housed: BTreeSet<ServiceId>,
    /// The apps that were expected to be restored.
    expected: BTreeSet<String>,
    /// The services whose data had not changed since its last copy.
    idle: BTreeSet<ServiceId>,
    /// The restored apps, each with its new machine and the seconds of writes that it may lack.
    restored: BTreeMap<String, (String, u64)>,
    /// The apps whose data has been on the machine since its return.
    pub(super) were_back: BTreeSet<String>,
    /// The services whose copies may have needed the machine.
    pub(super) copied: BTreeSet<ServiceId>,
    /// How it has ended for the apps, if any was to be restored.
    pub(super) recovery: Option<String>,
}

impl Story {
    pub(super) fn begin(facts: &Facts<'_>, node: NodeId) -> Self {
        let view = facts.view;
        let housed = view
            .homes
            .iter()
            .filter(|(_, home)| **home == node)
            .map(|(slot, _)| slot.0);
        let tasks = view
            .tasks
            .values()
            .filter(|task| task.node == node && !task.report.state.is_terminal());
        let hit = housed
            .clone()
            .chain(tasks.map(|task| task.report.service))
            .filter(|id| {
                view.services.get(id).is_some_and(|one| {
                    one.spec.mode.slots() > 0 && !(one.spec.is_per_zone() && view.is_distant(node))
                })
            });
        Self {
            node,
            is_down: true,
            housed: housed.collect(),
            apps: hit
                .filter_map(|id| Some((facts.view.app_of(id)?.to_owned(), Stage::Starts)))
                .collect(),
            idle: view
                .copies
                .iter()
                .filter(|one| one.home == Some(node) && facts.is_idle(one))
                .map(|one| one.service)
                .collect(),
            copied: BTreeSet::new(),
            ..Self::of_absence(facts)
        }
    }

    /// That of this node after its own return. The others have told it.
    pub(super) fn of_absence(facts: &Facts<'_>) -> Self {
        Self {
            node: facts.view.this_node,
            since: facts.now,
            is_down: false,
            changed_at: facts.now,
            apps: BTreeMap::new(),
            housed: BTreeSet::new(),
            idle: BTreeSet::new(),
            expected: BTreeSet::new(),
            restored: BTreeMap::new(),
            were_back: BTreeSet::new(),
            copied: facts.view.copies.iter().map(|one| one.service).collect(),
            recovery: None,
        }
    }

    pub(super) fn is_fresh(&self, now: Duration) -> bool {
        now.abs_diff(self.changed_at) < AFTERMATH
    }

    /// Whether it says all that there is to say about an app that does not run.
    pub(super) fn explains(&self, app: &str, now: Duration) -> bool {
        self.apps
            .get(app)
            .is_some_and(|stage| *stage < Stage::Starts || self.is_fresh(now))
    }

    /// Whether all services of an app run again. `None`: the story is not about this app.
    pub(super) fn has_back(&self, app: &str) -> Option<bool> {
        self.apps.get(app).map(|stage| *stage == Stage::Runs)
    }

    /// Takes a restore into the story. Returns false if it has another cause.
    pub(super) fn adopts(&mut self, facts: &Facts<'_>, copies: &CopiesView, at: Duration) -> bool {
        let (Some(app), Some(restore), Some(home)) = (
            facts.view.app_of(copies.service),
            copies.restore,
            copies.home,
        ) else {
            return false;
        };
        let is_hit = self.apps.contains_key(app)
            || self.housed.contains(&copies.service)
            || (self.since.abs_diff(at) < NOTICE_MAX && restore.is_lossless());
        if !(self.is_down && is_hit && at + NOTICE_MAX > self.since) {
            return false;
        }
        let age = self.since.saturating_sub(restore.taken_at) + Duration::from_secs(1);
        // Idle data may have changed after the last look at it.
        let unseen = (facts.interval(copies)).filter(|_| self.idle.contains(&copies.service));
        let lost = match restore.is_lossless() {
            true => 0,
            false => (unseen.map_or(age, |time| age.min(time + NOTICE_MAX))).as_secs(),
        };
        self.apps.entry(app.to_owned()).or_insert(Stage::Starts);
        let (_, most) = self
            .restored
            .entry(app.to_owned())
            .or_insert((node_name(facts.view, home), lost));
        *most = lost.max(*most);
        true
    }

    pub(super) fn follow(&mut self, facts: &Facts<'_>, is_down: bool) {
        let was_down = std::mem::replace(&mut self.is_down, is_down);
        let apps = BTreeMap::from_iter(
            self.apps
                .keys()
                .filter_map(|app| Some((app.clone(), self.stage_of(facts, app)?))),
        );
        // An app that keeps crashing must not keep the story fresh.
        let has_arrival = apps
            .iter()
            .any(|(app, stage)| *stage >= Stage::Starts && self.apps[app] < Stage::Starts);
        if has_arrival || was_down != is_down {
            self.changed_at = facts.now;
        }
        self.expected.extend(
            apps.iter()
                .filter(|(_, stage)| **stage == Stage::AwaitsRestore)
                .map(|(app, _)| app.clone()),
        );
        self.expected.retain(|app| apps.contains_key(app));
        self.apps = apps;
        let here = (facts.view.copies.iter())
            .filter(|one| !is_down && one.home == Some(self.node) && one.restore.is_some());
        let here = here.filter_map(|one| facts.view.app_of(one.service));
        self.were_back.extend(here.map(str::to_owned));
        self.restored.retain(|app, _| self.apps.contains_key(app));
        if is_down
            && facts
                .view
                .nodes
                .get(&self.node)
                .is_some_and(|node| !node.is_demoted || facts.view.uses_zones())
        {
            let is_near = |one: &&CopiesView| {
                one.home
                    .is_some_and(|home| facts.view.zone_of(home) == facts.view.zone_of(self.node))
            };
            self.copied.extend(
                facts
                    .view
                    .copies
                    .iter()
                    .filter(is_near)
                    .map(|one| one.service),
            );
        }
        let is_open = |stage: &Stage| {
            is_down
                && (matches!(stage, Stage::AwaitsRestore | Stage::AwaitsReboot)
                    || (*stage == Stage::Starts && self.is_fresh(facts.now)))
        };
        let has_news = !self.restored.is_empty() || (is_down && !self.expected.is_empty());
        if self.recovery.is_none() && has_news && !self.apps.values().any(is_open) {
            self.recovery =
                Some(self.sentences(facts).join(". ")).filter(|words| !words.is_empty());
        }
    }

    /// `None`: the app was removed.
    fn stage_of(&self, facts: &Facts<'_>, app: &str) -> Option<Stage> {
        let (view, node) = (facts.view, self.node.to_string());
        let stages = view
            .services
            .values()
            .filter(|one| facts.view.app_of(one.id) == Some(app))
            .map(|service| {
                let data = facts
                    .overview
                    .copied
                    .iter()
                    .find(|data| data.home == node && data.services.contains(&service.id));
                let is_pending = view.pending.iter().any(|one| one.service == service.id);
                let is_coming = facts.overview.copied.iter().any(|data| {
                    data.home == node
                        && data
                            .services
                            .iter()
                            .any(|id| facts.view.app_of(*id) == Some(app))
                });
                // The plan follows a restore a moment later.
                let has_arrived = view
                    .homes
                    .iter()
                    .any(|(slot, home)| slot.0 == service.id && *home != self.node)
                    && self.restored.contains_key(app);
                match data
                    .filter(|_| self.is_down)
                    .map(|data| (data.step, data.lacks_room))
                {
                    _ if facts.runs(service) && !is_pending => Stage::Runs,
                    Some((_, true)) => Stage::LacksRoom,
                    Some((
                        Step::Blocked(
                            Obstacle::Manual | Obstacle::NoMajority | Obstacle::NoReplica,
                        ),
                        _,
                    )) => Stage::NeedsUser,
                    Some((Step::Blocked(_), _)) => Stage::Waits,
                    Some((Step::AwaitReturn, _)) if data.is_some_and(|data| data.awaits_reboot) => {
                        Stage::AwaitsReboot
                    }
                    Some((Step::AwaitReturn, _)) => Stage::AwaitsRestore,
                    Some(_) => Stage::Starts,
                    None if self.is_down && is_pending && !is_coming && !has_arrived => {
                        Stage::Waits
                    }
                    None => Stage::Starts,
                }
            });
        stages.min()
    }

    /// The apps that still have an alarm after the machine's return.
    pub(super) fn laggards(&self, facts: &Facts<'_>, alarms: &Alarms) -> Option<String> {
        let alarmed = facts
            .view
            .services
            .keys()
            .filter(|id| alarms.contains_key(&Subject::Service(**id)));
        let apps = BTreeSet::from_iter(
            alarmed
                .filter_map(|id| facts.view.app_of(*id))
                .filter(|app| self.apps.get(*app) == Some(&Stage::Starts)),
        );
        (!apps.is_empty()).then(|| listed(apps))
    }

    /// Apps without data that simply start elsewhere are left out.
    pub(super) fn sentences(&self, facts: &Facts<'_>) -> Vec<String> {
        let mut all = self.losses();
        let remedies = condition::remedies(facts.view, facts.overview);
        let recover = Remedy::Recover {
            app: "APP".to_owned(),
            force: (remedies.iter()).any(|one| matches!(one, Remedy::Recover { force: true, .. })),
        };
        let needs_user = format!("Down until it returns, or you type {recover}");
        for (stage, words) in [
            (Stage::Starts, "Not running yet"),
            (Stage::AwaitsRestore, "To be restored on other machines"),
            (Stage::AwaitsReboot, "Down until it has rebooted"),
            (Stage::LacksRoom, "Down, because no other machine has room"),
            (Stage::NeedsUser, &needs_user),
            (Stage::Waits, "Down until it returns (see shoal ps)"),
        ] {
            let apps = self.apps.iter().filter(|(app, own)| {
                **own == stage
                    && (stage != Stage::Starts
                        || self.restored.contains_key(*app)
                        || self.expected.contains(*app))
            });
            let apps = Vec::from_iter(apps.map(|(app, _)| app.as_str()));
            let advice = facts.overview.copied.iter().find(|data| {
                data.step != Step::Stay
                    && data
                        .services
                        .iter()
                        .any(|id| facts.view.app_of(*id).as_slice() == apps)
            });
            match advice {
                _ if apps.is_empty() => {}
                Some(data) => all.push(format!("{}: {}", data.name, data.words)),
                None => all.push(format!("{words}: {}", listed(apps))),
            }
        }
        all
    }

    fn losses(&self) -> Vec<String> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (app, (node, lost)) in &self.restored {
            let group = groups.entry((*lost == 0, node)).or_default();
            group.push((app.as_str(), *lost));
        }
        let sentences = groups.into_iter().map(|((_, node), group)| {
            let loss = match group.iter().map(|one| one.1).max() {
                None | Some(0) => "with all writes".to_owned(),
                Some(seconds) => format!("losing at most {} of writes", bound(seconds)),
            };
            let verb = if group.len() == 1 { "was" } else { "were" };
            format!(
                "{} {verb} restored on {node}, {loss}",
                listed(group.iter().map(|one| one.0))
            )
        });
        sentences.collect()
    }
}
