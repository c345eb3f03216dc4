//! Follows the view of the cluster. Keeps the timeline, the alarms and some counters up to date.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use shoal_api_types::{
    protection::{DataState, schedule_secret},
    restoring,
};
use shoal_host::wall_time;
use shoal_membership::NodeId;
use shoal_runtime::BoxFuture;
use shoal_scheduler::{
    condition::{Alarms, OpenAlarms, ROOM_PLANNED_EVERY, Subject},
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
    ZonesReply, all_clear,
    apps::Facts,
    changes::{self, Change, Places},
    conditions,
    failures::node_name,
    incidents::{Incidents, Told},
    room::Room,
    timeline::{Entry, Timeline},
    updates::Updating,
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
    /// What is wrong now, as far as the released `Subject` can name it.
    pub alarms: BTreeMap<super::Subject, String>,
    /// All that is wrong now.
    pub(crate) current: Alarms,
    pub(crate) sites: Vec<SiteState>,
    /// `None`: no recorder has looked yet.
    told: Option<Told>,
    /// Whether a recorder has looked, and `shoal status` shows no alarm.
    pub(super) is_well: bool,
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

/// What the recorder remembers about alarms.
#[derive(Default)]
struct Watchers {
    room: Room,
    open: OpenAlarms,
    incidents: Incidents,
}

impl Watchers {
    /// After how long the alarms may change even if the view does not.
    fn pause(&self, facts: &Facts<'_>) -> Duration {
        let view = facts.view;
        let is_waiting = view
            .troubles(Duration::MAX)
            .iter()
            .any(|one| matches!(one, Trouble::Waits(..)))
            || view
                .services
                .values()
                .any(|one| restoring::is_stopped(&one.spec))
            || (self.open.alarms().keys()).any(|subject| matches!(subject, Subject::Service(_)))
            || self.open.is_waiting()
            || self.incidents.is_waiting(facts.now);
        if is_waiting {
            RECOVERY_CHECK_EVERY
        } else if !view.copies.is_empty() {
            ROOM_PLANNED_EVERY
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
        let mut alarms = self.timeline.open_alarms(before.cluster).await;
        let (mut places, mut updating) = (Places::default(), Updating::default());
        let mut of = Watchers {
            open: OpenAlarms::resume(alarms.clone()),
            ..Watchers::default()
        };
        loop {
            let (view, now) = (self.view.borrow_and_update().clone(), wall_time::now());
            let mut overview = overviews.borrow().clone();
            // An overdue reboot explains nothing any more.
            (overview.planned.machines)
                .retain(|node| !alarms.contains_key(&Subject::Node(node.to_string())));
            let data = self.data.borrow().clone();
            let sites = sites::states(&view, &self.certificates.borrow_and_update(), now);
            let facts = Facts {
                view: &view,
                overview: &overview,
                data: &data,
                sites: &sites,
                now,
            };
            let zones = match view.uses_zones() {
                true => states_of(&zones).await,
                false => Vec::new(),
            };
            let mut all = conditions::all(&facts, &zones, &self.addresses.borrow());
            all.extend(of.room.conditions(&facts, storage.as_ref()).await);
            of.open.follow(&view, all, now);
            let current = of.open.alarms().clone();
            let (told, limit) = (of.incidents.tell(&facts, &current), of.pause(&facts));
            let is_well = told.shown.keys().all(Subject::is_event)
                && super::events::stopped_round(&view, &overview.maintenance).is_none();
            let mut entries = updating.follow(&facts);
            entries.extend(loss_entries(
                self.observations.borrow().told.as_ref(),
                &told,
                &current,
            ));
            self.observations.send_modify(|observed| {
                observed.sites.clone_from(&sites);
                (observed.told, observed.is_well) = (Some(told), is_well);
            });
            if !alarms.keys().eq(current.keys()) {
                self.timeline.store_alarms(view.cluster, &current).await;
            }
            entries.extend(alarm_entries(&view, &alarms, &current));
            entries.retain(|entry| !updating.covers_entry(&facts, entry));
            self.count(&before, &view, &entries, &current);
            for change in changes::between(&before, &facts, &updating)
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
                .filter_map(|(subject, text)| Some((super::Subject::of(subject)?, text.clone())))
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

/// An entry for each new message about what a failover has cost. No single alarm says that.
pub(super) fn loss_entries(before: Option<&Told>, told: &Told, alarms: &Alarms) -> Vec<Entry> {
    let is_known = |subject| before.is_some_and(|old| old.sent.contains_key(subject));
    let losses = told.sent.iter().filter(|(subject, _)| {
        matches!(subject, Subject::Restore(..))
            && !alarms.contains_key(*subject)
            && !is_known(*subject)
    });
    losses
        .map(|(_, text)| Entry::new("move", text, None))
        .collect()
}

/// An entry for each alarm that has begun or ended.
fn alarm_entries(view: &ClusterView, before: &Alarms, current: &Alarms) -> Vec<Entry> {
    let begun = current
        .iter()
        .filter(|(subject, _)| !before.contains_key(subject));
    let begun = begun.map(|(subject, text)| Entry::new(subject.kind(true), text, Some(subject)));
    let ended = before
        .iter()
        .filter(|(subject, _)| !current.contains_key(subject) && !subject.is_event())
        .map(|(subject, old)| {
            let text = all_clear::sentence(view, subject, old);
            Entry::new(subject.kind(false), &text, Some(subject))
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
