//! Follows the view of the cluster. Keeps the timeline, the alarms and some counters up to date.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use shoal_api_types::{
    protection::{DataState, Protection, schedule_secret},
    restoring,
};
use shoal_host::wall_time;
use shoal_membership::NodeId;
use shoal_runtime::BoxFuture;
use shoal_scheduler::{
    floating::AddressView,
    recovery::DataOverview,
    registry::Key,
    sites::{self, CertificateFacts, SiteState},
    task::{ServiceId, TaskState},
    view::{ClusterView, Trouble, ZoneView},
};
use shoal_storage::Storage;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{sleep, timeout},
};

use super::{
    ZonesReply,
    alarms::{self, Alarms, Subject},
    apps::Facts,
    changes::{self, Change, Places},
    data_alarms::DataAlarms,
    failures::node_name,
    incidents::{Incidents, Told},
    promises::{Breaches, Promises},
    site_alarms::SiteAlarms,
    timeline::{Entry, Timeline},
    zone_alarms::ZoneAlarms,
};

/// The minimum pause between two views. It grows by this much for every thousand tasks.
const PACE: Duration = Duration::from_millis(100);
/// The alarm of a service can begin or end without any change of the view, because time has passed.
const RECOVERY_CHECK_EVERY: Duration = Duration::from_secs(2);

/// Certificates expire, backups become overdue, and events become old, only because time passes.
const CLOCK_CHECK_EVERY: Duration = Duration::from_secs(60);

/// The alarms, and what this node has counted since its agent started.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// Deaths of other nodes.
    pub(crate) deaths: u64,
    /// Restarts of this node's tasks.
    pub restarts: BTreeMap<ServiceId, u64>,
    /// What is wrong now, without the alarms that the released `Subject` cannot name.
    pub alarms: BTreeMap<super::Subject, String>,
    /// All that is wrong now.
    pub(crate) current: Alarms,
    pub(crate) sites: Vec<SiteState>,
    /// `None`: no recorder has looked yet.
    told: Option<Told>,
    pub(super) breaches: Breaches,
}

impl Observations {
    /// The alarms as people get them.
    pub(crate) fn told(&self) -> Told {
        self.told.clone().unwrap_or_else(|| Told {
            sent: self.current.clone(),
            shown: self.current.clone(),
            ..Told::default()
        })
    }
}

/// The parts that find alarms, with what they remember.
#[derive(Default)]
struct Watchers {
    zones: ZoneAlarms,
    data: DataAlarms,
    sites: SiteAlarms,
    promises: Promises,
    incidents: Incidents,
}

impl Watchers {
    /// After how long the alarms may change even if the view does not.
    fn pause(&self, facts: &Facts<'_>, alarms: &Alarms) -> Duration {
        let view = facts.view;
        let is_waiting = view
            .troubles(Duration::MAX)
            .iter()
            .any(|one| matches!(one, Trouble::Waits(..)))
            || view
                .services
                .values()
                .any(|one| restoring::is_stopped(&one.spec))
            || alarms
                .keys()
                .any(|subject| matches!(subject, Subject::Service(_)))
            || self.data.is_waiting()
            || self.sites.is_waiting()
            || self.promises.is_waiting()
            || self.incidents.is_waiting(facts.now)
            || (self.zones.is_waiting() && view.uses_zones());
        if is_waiting {
            RECOVERY_CHECK_EVERY
        } else if !view.copies.is_empty() {
            super::promises::PLAN_EVERY
        } else if !facts.sites.is_empty() || schedule_secret(view).is_some() {
            CLOCK_CHECK_EVERY
        } else {
            Duration::MAX
        }
    }
}

/// The node that took an order, and the name of the person who gave it.
type Author = (NodeId, Option<String>);

/// Follows the view.
pub struct Recorder {
    pub view: watch::Receiver<Arc<ClusterView>>,
    pub timeline: Timeline,
    pub data: watch::Receiver<Arc<DataState>>,
    pub certificates: watch::Receiver<BTreeMap<String, CertificateFacts>>,
    pub addresses: watch::Receiver<Vec<AddressView>>,
    pub observations: watch::Sender<Observations>,
    /// Finds out which node wrote an entry of the registry.
    pub author: Box<dyn Fn(Key) -> BoxFuture<'static, Option<Author>> + Send + Sync>,
}

impl Recorder {
    /// Runs until the view's channel closes. The node must know its cluster already.
    pub async fn run(self) {
        self.run_with(watch::Sender::default().subscribe(), mpsc::channel(1).0)
            .await;
    }

    /// Like [`Self::run`], and also raises alarms about other writers of the tasks' data, and about the slots of other zones.
    pub async fn run_with(
        self,
        overview: watch::Receiver<DataOverview>,
        zones: mpsc::Sender<ZonesReply>,
    ) {
        self.follow(overview, None, zones).await;
    }

    /// Like [`Self::run_with`], and also raises alarms about apps for which a failover would lack room.
    pub async fn run_beside(self, storage: Option<Storage>, zones: mpsc::Sender<ZonesReply>) {
        let overview = storage
            .as_ref()
            .map_or_else(|| watch::Sender::default().subscribe(), Storage::overview);
        self.follow(overview, storage, zones).await;
    }

    async fn follow(
        mut self,
        overviews: watch::Receiver<DataOverview>,
        storage: Option<Storage>,
        zones: mpsc::Sender<ZonesReply>,
    ) {
        let mut before = self.view.borrow_and_update().clone();
        self.timeline.load(before.cluster).await;
        let (mut places, mut alarms, mut of) = (
            Places::default(),
            self.earlier_alarms(),
            Watchers::default(),
        );
        loop {
            let (view, now) = (self.view.borrow_and_update().clone(), wall_time::now());
            let overview = overviews.borrow().clone();
            let data = self.data.borrow().clone();
            let sites = sites::states(&view, &self.certificates.borrow_and_update(), now);
            let facts = Facts {
                view: &view,
                overview: &overview,
                data: &data,
                sites: &sites,
                now,
            };
            let mut failed_before = alarms.clone();
            failed_before.retain(|subject, _| !of.promises.breaches.contains_key(subject));
            let mut current = of.promises.current(&facts, storage.as_ref(), &alarms).await;
            current.extend(alarms::current(&view, &alarms, now));
            if view.uses_zones() {
                current.extend(
                    of.zones
                        .current(&view, &states_of(&zones).await, &alarms, now),
                );
            }
            current.extend(
                overview
                    .other_writers
                    .iter()
                    .map(|(service, words)| (Subject::Service(*service), words.clone())),
            );
            current.extend((overview.disagreement.clone()).map(|words| (Subject::State, words)));
            let mut protection = Protection::of(&view, &data, None, now.as_secs());
            super::data_alarms::drop_consequences(
                &mut protection,
                &view,
                &overview.copied,
                &current,
            );
            let failing = of.data.current(&view, &protection, &failed_before, now);
            of.promises
                .breaches
                .retain(|subject, _| !failing.contains_key(subject));
            current.extend(failing);
            current.extend(
                of.sites
                    .current(&sites, &self.addresses.borrow(), &alarms, now),
            );
            let (told, limit) = (
                of.incidents.tell(&facts, &current),
                of.pause(&facts, &current),
            );
            self.observations.send_modify(|observed| {
                (observed.sites, observed.told) = (sites, Some(told));
                observed.breaches.clone_from(&of.promises.breaches);
            });
            let mut entries = alarm_entries(&view, &alarms, &current);
            self.count(&before, &view, &entries, &current);
            for change in changes::between(&before, &view)
                .into_iter()
                .chain(places.moves(&view))
            {
                entries.push(self.entry(&view, change).await);
            }
            self.timeline.add(view.cluster, entries).await;
            sleep(PACE * u32::try_from(1 + view.tasks.len() / 1_000).unwrap_or(1)).await;
            (before, alarms) = (view, current);
            tokio::select! {
                changed = timeout(limit, self.view.changed()) => if let Ok(Err(_)) = changed { return },
                Ok(()) = self.certificates.changed() => {}
            }
        }
    }

    /// The alarms that had not ended when the agent stopped.
    fn earlier_alarms(&self) -> Alarms {
        let mut alarms = Alarms::new();
        for entry in self.timeline.entries.borrow().iter() {
            match &entry.alarm() {
                Some(subject) if entry.kind == subject.kind(true) => {
                    alarms.insert(subject.clone(), entry.text.clone())
                }
                Some(subject) => alarms.remove(subject),
                None => None,
            };
        }
        alarms
    }

    async fn entry(&self, view: &ClusterView, change: Change) -> Entry {
        let author = match change.key {
            Some(key) => (self.author)(key).await,
            None => None,
        };
        let by = author.map(|(node, person)| {
            let person = person.map(|name| format!("by {name} ")).unwrap_or_default();
            format!(" (ordered {person}on {})", node_name(view, node))
        });
        Entry::new(change.kind, &(change.text + &by.unwrap_or_default()), None)
    }

    fn count(&self, before: &ClusterView, after: &ClusterView, entries: &[Entry], alarms: &Alarms) {
        self.observations.send_modify(|counts| {
            counts.current.clone_from(alarms);
            counts.alarms = (alarms.iter())
                .filter_map(|(subject, text)| Some((subject.released()?, text.clone())))
                .collect();
            counts.deaths += entries
                .iter()
                .filter(|entry| entry.kind == "node-down")
                .count() as u64;
            counts
                .restarts
                .retain(|service, _| after.services.contains_key(service));
            for (key, task) in after
                .tasks
                .iter()
                .filter(|(key, _)| key.node == after.this_node)
            {
                let has_ended =
                    matches!(task.report.state, TaskState::Failed | TaskState::Complete);
                let is_new = before
                    .tasks
                    .get(key)
                    .is_none_or(|old| !old.report.state.is_terminal());
                if has_ended && is_new && task.report.retry_after.is_some() {
                    *counts.restarts.entry(task.report.service).or_default() += 1;
                }
            }
        });
    }
}

/// Empty if the agent is stopping.
async fn states_of(zones: &mpsc::Sender<ZonesReply>) -> Vec<ZoneView> {
    let (reply, answer) = oneshot::channel();
    drop(zones.send(reply).await);
    answer.await.unwrap_or_default().states
}

/// An entry for each alarm that has begun or ended.
fn alarm_entries(view: &ClusterView, before: &Alarms, current: &Alarms) -> Vec<Entry> {
    let begun = current
        .iter()
        .filter(|(subject, _)| !before.contains_key(subject));
    let begun =
        begun.map(|(subject, text)| Entry::new(subject.kind(true), text, Some(subject.clone())));
    let ended = before
        .iter()
        .filter(|(subject, _)| !current.contains_key(subject) && !subject.is_event())
        .map(|(subject, old)| {
            let text = subject.all_clear(view, old);
            Entry::new(subject.kind(false), &text, Some(subject.clone()))
        });
    begun.chain(ended).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets a recorder look once. Returns the last entry of the timeline in this folder, and the alarms that people see.
    async fn after_a_start(
        folder: &std::path::Path,
        disagreement: Option<&str>,
    ) -> (Entry, Vec<String>) {
        let view = watch::Sender::new(Arc::new(shoal_samples::view("n", &[])));
        let (timeline, observations) = (Timeline::new(folder), watch::Sender::default());
        let mut overview = DataOverview::default();
        overview.disagreement = disagreement.map(str::to_owned);
        let recorder = Recorder {
            view: view.subscribe(),
            timeline: timeline.clone(),
            data: watch::Sender::default().subscribe(),
            certificates: watch::Sender::default().subscribe(),
            addresses: watch::Sender::default().subscribe(),
            observations: observations.clone(),
            author: Box::new(|_| Box::pin(async { None })),
        };
        drop(view);
        (recorder.run_with(watch::Sender::new(overview).subscribe(), mpsc::channel(1).0)).await;
        let shown = observations.borrow().told().shown;
        (timeline.recent().remove(0), shown.into_values().collect())
    }

    #[tokio::test]
    async fn a_disagreement_is_an_alarm_whose_end_is_told_also_after_a_restart() {
        let (folder, words) = (tempfile::tempdir().unwrap(), "n1 has not agreed with n2");
        let (entry, shown) = after_a_start(folder.path(), Some(words)).await;
        assert_eq!((&*entry.kind, &*entry.text), ("state-differs", words));
        assert_eq!(shown, [words]);
        let (entry, shown) = after_a_start(folder.path(), None).await;
        assert_eq!((&*entry.kind, shown.len()), ("state-agrees", 0));
    }
}
