//! What the death of one machine would cost, by the plan for it, the age of copies and the measured starts.

use std::collections::{BTreeMap, BTreeSet};

use shoal_api_types::objects::{Comeback, Voters};
use shoal_scheduler::{
    capacity::{Cluster, Failover, Kind, Part},
    placement,
    recovery::DrillSource,
    spec::{Availability, ServiceSpec},
    view::{ClusterView, NodeStatus, NodeView},
};

use super::apps::{App, Apps};
use crate::monitor::{
    failures::node_name,
    words::{bound, listed, span},
};

/// The seconds for noticing a death, getting a lease and putting a standby in place.
const HANDOVER: u64 = 10;
/// The bytes per second with which a machine is taken to fetch a copy that it lacks.
const FETCH_RATE: u64 = 10 << 20;

/// The worst comes first. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    AllData,
    LastCopy,
    SinceBackup(u64),
    ManualRestore,
    Majority,
    OnlyMachine,
    NoRoom,
    FailedDrill,
    Restore { after: u64, writes: u64 },
    TakeOver,
    Restart,
}

impl Loss {
    /// The wait before its restore, and the writes that it loses. `None`: the app does not come back by itself.
    const fn cost(self) -> Option<(u64, u64)> {
        match self {
            Self::Restore { after, writes } => Some((after, writes)),
            Self::TakeOver | Self::Restart => Some((0, 0)),
            _ => None,
        }
    }

    /// Apps that differ only in their times share a line.
    const fn kind(self) -> Self {
        match self {
            Self::Restore { after, .. } => Self::Restore { after, writes: 0 },
            other => other,
        }
    }

    fn words(self, back: &str, writes: u64) -> String {
        match self {
            Self::AllData => "down, and the data has no copy or backup".to_owned(),
            Self::LastCopy => "down, because no other machine that is up has a copy".to_owned(),
            Self::SinceBackup(age) => format!(
                "down until you restore a backup, which is {} old",
                span(age)
            ),
            Self::ManualRestore => "down until you restore a copy with shoal recover".to_owned(),
            Self::Majority => "down, because too few machines would be left".to_owned(),
            Self::OnlyMachine => "down, because no other machine may take over".to_owned(),
            Self::NoRoom => "down, because no other machine has room".to_owned(),
            Self::FailedDrill => "may stay down, because its last drill has failed".to_owned(),
            Self::Restore { .. } => format!("{back}, losing at most {} of writes", bound(writes)),
            Self::TakeOver => format!("{back}, with all flushed writes"),
            Self::Restart => back.to_owned(),
        }
    }
}

pub(super) struct Death<'a> {
    plan: Failover,
    view: &'a ClusterView,
    node: &'a NodeView,
    now: u64,
    has_majority: bool,
    voters: &'a Voters,
}

/// Whether the loss of the majority would end the leases of the node with this id. Of two voters, each keeps its own.
fn needs_majority(voters: &Voters, id: &str) -> bool {
    voters.enough && (voters.voters.len() > 2 || voters.voters.iter().all(|one| one.id != id))
}

impl<'a> Death<'a> {
    pub(super) fn of(
        view: &'a ClusterView,
        node: &'a NodeView,
        cluster: &Cluster,
        voters: &'a Voters,
        now: u64,
    ) -> Self {
        let left = voters
            .voters
            .iter()
            .filter(|one| one.can_vote && one.id != node.id.to_string());
        let has_majority = left.count() * 2 > voters.voters.len();
        Self {
            plan: cluster.failover(Some(node.id)),
            view,
            node,
            now,
            has_majority,
            voters,
        }
    }

    /// The lines for users, the worst first, and the figures behind them.
    pub(super) fn forecast(&self, apps: &Apps<'_>) -> (Vec<String>, Vec<Comeback>) {
        let mut groups = BTreeMap::<_, Vec<Comeback>>::new();
        for (name, app) in apps.iter().filter(|_| self.node.status != NodeStatus::Down) {
            let Some(loss) = [
                self.data(app),
                self.displaced_data(app),
                self.tasks(app),
                self.room(app),
            ]
            .into_iter()
            .flatten()
            .min() else {
                continue;
            };
            let (mut one, mut heirs) = (Comeback::default(), BTreeSet::new());
            one.app = (*name).to_owned();
            if let Some((wait, writes)) = loss.cost() {
                (one.after, one.lost_writes) = (wait.saturating_add(self.start(app)), writes);
                heirs.extend(
                    self.parts(app)
                        .filter_map(|part| self.plan.fate_of(part)?.heir)
                        .map(|heir| node_name(self.view, heir)),
                );
            }
            groups.entry((loss.kind(), heirs)).or_default().push(one);
        }
        let lines = groups.iter().map(|((loss, heirs), all)| {
            let (after, writes) = all.iter().fold((0, 0), |(after, writes), one| {
                (one.after.max(after), one.lost_writes.max(writes))
            });
            let place = match heirs.is_empty() {
                true => "another machine".to_owned(),
                false => Vec::from_iter(heirs.iter().cloned()).join(" and "),
            };
            let back = format!("back after {} on {place}", bound(after));
            format!(
                "{}: {}",
                listed(all.iter().map(|one| one.app.as_str())),
                loss.words(&back, writes)
            )
        });
        (
            lines.collect(),
            groups
                .into_values()
                .flatten()
                .filter(|one| one.after > 0)
                .collect(),
        )
    }

    fn parts<'b>(&self, app: &App<'b>) -> impl Iterator<Item = &'b Part> {
        app.parts
            .iter()
            .copied()
            .filter(|part| part.at == Some(self.node.id))
    }

    fn room(&self, app: &App<'_>) -> Option<Loss> {
        let losses = self
            .parts(app)
            .filter_map(|part| match self.plan.fate_of(part) {
                Some(fate) => fate.heir.is_none().then_some(Loss::NoRoom),
                None => matches!(part.kind, Kind::Copied(_) | Kind::Mirrored)
                    .then_some(Loss::OnlyMachine),
            });
        losses.min()
    }

    /// The seconds that an app needs beyond the wait. Its services without data may have to wait for the others.
    fn start(&self, app: &App<'_>) -> u64 {
        let (mut turn, mut starts) = (0, [0; 2]);
        for (part, fate) in self
            .parts(app)
            .filter_map(|part| Some((part, self.plan.fate_of(part)?)))
        {
            let missing = fate
                .heir
                .filter(|heir| !part.keepers.contains(heir))
                .map_or(0, |_| part.footprint.data);
            turn = turn.max(fate.delay.as_secs() + missing / FETCH_RATE);
            let slowest = &mut starts[usize::from(part.has_data())];
            *slowest = part.footprint.start.max(*slowest);
        }
        // A database needs longer from a copy than after a clean stop.
        let start = app
            .drills
            .iter()
            .map(|drill| drill.start)
            .fold(starts[0].saturating_add(starts[1]), u64::max);
        start.saturating_add(HANDOVER + turn)
    }

    fn data(&self, app: &App<'_>) -> Option<Loss> {
        let losses = app
            .volumes
            .iter()
            .filter(|volume| volume.node == self.node.hostname)
            .filter_map(|volume| {
                let spec = &app
                    .services
                    .iter()
                    .find(|one| one.spec.name == volume.service)?
                    .spec;
                let mirror = app.mirrors.get(volume.name.as_str());
                if mirror.is_some_and(|mirror| !mirror.replicas.is_empty()) {
                    return Some(if self.has_majority {
                        Loss::TakeOver
                    } else {
                        Loss::Majority
                    });
                }
                let Some((settings, newest)) = spec
                    .copies()
                    .zip(volume.good_copies().map(|copy| copy.taken_at).max())
                else {
                    let saved = volume.backed_up_at.filter(|_| !volume.is_backup_damaged);
                    return Some(saved.map_or(Loss::AllData, |at| {
                        Loss::SinceBackup(self.now.saturating_sub(at))
                    }));
                };
                let age = if volume.is_unchanged {
                    0
                } else {
                    self.now.saturating_sub(newest)
                };
                let after = settings
                    .restore_after
                    .filter(|_| mirror.is_none() && (self.has_majority || spec.is_per_zone()));
                let every = app.slowed_to.unwrap_or(settings.every).as_secs();
                let recorded = self
                    .parts(app)
                    .map(|part| part.footprint.lag)
                    .fold(age.max(every), u64::max);
                let quick = Option::<Vec<_>>::from_iter(app.copied_within.iter().copied());
                let quick = quick.into_iter().flatten().max();
                let writes = quick.map_or(recorded, |time| time.as_secs());
                Some(match after.map(|after| after.as_secs()) {
                    None => Loss::ManualRestore,
                    Some(after) => Loss::Restore { after, writes },
                })
            });
        let has_failed = (app.drills.iter())
            .any(|drill| drill.source == DrillSource::Copy && drill.failure.is_some());
        losses.min().map(|loss| {
            if app.is_tied {
                loss.min(Loss::OnlyMachine)
            } else if has_failed {
                loss.min(Loss::FailedDrill)
            } else {
                loss
            }
        })
    }

    /// For an app whose machine is down already, and which still needs the others to come back.
    fn displaced_data(&self, app: &App<'_>) -> Option<Loss> {
        let is_down = |name: &String| {
            let mut named = (self.view.nodes.values()).filter(|one| one.hostname == *name);
            named.all(|one| one.status == NodeStatus::Down)
        };
        let waiting = app.volumes.iter().filter(|one| is_down(&one.node));
        let losses = waiting.filter_map(|volume| {
            let service = (app.services.iter()).find(|one| one.spec.name == volume.service)?;
            let mut keepers = volume.good_copies().map(|copy| &copy.node).peekable();
            keepers.peek().filter(|_| service.desired_tasks > 0)?;
            if keepers.all(|name| *name == self.node.hostname) {
                return Some(Loss::LastCopy);
            }
            (!self.has_majority && !service.spec.is_per_zone()).then_some(Loss::Majority)
        });
        losses.min()
    }

    fn tasks(&self, app: &App<'_>) -> Option<Loss> {
        let losses = app.services.iter().filter_map(|service| {
            let spec = &service.spec;
            let counts =
                |node: &_| !spec.is_per_zone() || self.view.zone_of(*node) == self.node.spec.zone();
            app.nodes_of(service).find(counts)?;
            let is_only_here = app
                .nodes_of(service)
                .filter(counts)
                .all(|node| node == self.node.id);
            if !self.has_majority
                && (is_only_here
                    || app
                        .nodes_of(service)
                        .any(|node| needs_majority(self.voters, &node.to_string())))
                && spec.needs_lease()
                && !spec.is_per_zone()
            {
                return Some(Loss::Majority);
            }
            is_only_here.then(|| {
                if self.has_successor(spec) {
                    Loss::Restart
                } else {
                    Loss::OnlyMachine
                }
            })
        });
        losses.min()
    }

    fn has_successor(&self, spec: &ServiceSpec) -> bool {
        self.view.nodes.values().any(|other| {
            let is_near = !spec.is_per_zone()
                || self.view.zone_of(other.id) == self.view.zone_of(self.node.id);
            other.id != self.node.id
                && other.status == NodeStatus::Ready
                && other.spec.availability == Availability::Active
                && is_near
                && placement::may_run(spec, other.id, &other.for_placement(spec))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_api_types::protection::{CopyStatus, VolumeStatus};

    use super::*;

    fn death<'a>(
        view: &'a ClusterView,
        node: &'a NodeView,
        has_majority: bool,
        voters: &'a Voters,
    ) -> Death<'a> {
        Death {
            plan: Cluster::default().failover(None),
            view,
            node,
            now: 1_000,
            has_majority,
            voters,
        }
    }

    #[test]
    fn a_worker_loses_its_leases_with_one_of_two_voters() {
        let voters = |ids: &[&str]| {
            let all = Vec::from_iter(ids.iter().map(|id| json!({"ID": id})));
            serde_json::from_value(json!({"Enough": true, "Voters": all})).unwrap()
        };
        assert!(needs_majority(&voters(&["a"]), "worker"));
        assert!(needs_majority(&voters(&["a", "b"]), "worker"));
        assert!(!needs_majority(&voters(&["a", "b"]), "b"));
        assert!(needs_majority(&voters(&["a", "b", "c"]), "b"));
    }

    #[test]
    fn an_app_whose_machine_is_dead_needs_the_others_to_come_back() {
        let mut view = shoal_samples::view("n", &[shoal_samples::service(1, r#"{"Name": "db"}"#)]);
        (view.services.values_mut()).for_each(|one| one.desired_tasks = 1);
        let [mut home, mut next] = [1, 2].map(shoal_samples::node);
        (home.hostname, home.status, next.hostname) = ("m1".into(), NodeStatus::Down, "m2".into());
        view.nodes.insert(home.id, home);
        for (keeper, has_majority, expected) in [
            ("m3", true, None),
            ("m3", false, Some(Loss::Majority)),
            ("m2", true, Some(Loss::LastCopy)),
        ] {
            let volume = VolumeStatus {
                service: "db".into(),
                node: "m1".into(),
                copies: vec![CopyStatus {
                    node: keeper.into(),
                    ..CopyStatus::default()
                }],
                ..VolumeStatus::default()
            };
            let mut app = App::default();
            (app.services, app.volumes) = (view.services.values().collect(), vec![&volume]);
            let voters = Voters::default();
            let death = death(&view, &next, has_majority, &voters);
            let (lines, _) = death.forecast(&Apps::from([("db", app)]));
            let expected = expected.map(|loss| format!("db: {}", loss.words("", 0)));
            assert_eq!(lines, Vec::from_iter(expected));
        }
    }

    #[test]
    fn the_loss_of_data_depends_on_what_could_be_restored_now() {
        let mount = json!({"Type": "volume", "Source": "data", "VolumeOptions": {"Labels": {"shoal.copies": "2"}}});
        let spec = json!({"Name": "db", "TaskTemplate": {"ContainerSpec": {"Image": "db", "Mounts": [mount]}}});
        let (view, node) = (
            shoal_samples::view("n", &[shoal_samples::service(1, &spec.to_string())]),
            shoal_samples::node(1),
        );
        for (is_down, backed_up_at, has_majority, expected) in [
            (
                false,
                None,
                true,
                Loss::Restore {
                    after: 600,
                    writes: 900,
                },
            ),
            (false, None, false, Loss::ManualRestore),
            (true, Some(400), true, Loss::SinceBackup(600)),
            (true, None, true, Loss::AllData),
        ] {
            let copies = vec![CopyStatus {
                taken_at: 100,
                is_down,
                ..CopyStatus::default()
            }];
            let volume = VolumeStatus {
                service: "db".into(),
                node: node.hostname.clone(),
                copies,
                backed_up_at,
                ..VolumeStatus::default()
            };
            let mut app = App::default();
            (app.services, app.volumes) = (view.services.values().collect(), vec![&volume]);
            let voters = Voters::default();
            let death = death(&view, &node, has_majority, &voters);
            assert_eq!(death.data(&app), Some(expected));
        }
    }
}
