//! What the death of one machine would cost, as things are now. It does not ask whether the others have room.

use std::collections::BTreeMap;

use shoal_api_types::objects::Voters;
use shoal_scheduler::{
    placement,
    spec::{Availability, ServiceSpec},
    view::{ClusterView, NodeStatus, NodeView},
};

use super::apps::{App, Apps, span};

/// How many apps are named for one kind of loss.
const NAMED_MAX: usize = 4;

/// The worst comes first. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    AllData,
    SinceBackup(u64),
    ManualRestore,
    Majority,
    OnlyMachine,
    Restore { after: u64, writes: u64 },
    TakeOver,
    Restart,
}

impl Loss {
    fn words(self) -> String {
        match self {
            Self::AllData => "down, and the data has no copy or backup".to_owned(),
            Self::SinceBackup(age) => format!(
                "down until you restore a backup, which is {} old",
                span(age)
            ),
            Self::ManualRestore => "down until you restore a copy with shoal recover".to_owned(),
            Self::Majority => "down, because too few voters would be left".to_owned(),
            Self::OnlyMachine => "down, because no other machine may take over".to_owned(),
            Self::Restore { after, writes } => format!(
                "back after {}, without up to {} of writes",
                span(after),
                span(writes)
            ),
            Self::TakeOver => {
                "back on another machine within seconds, with all flushed writes".to_owned()
            }
            Self::Restart => "back on another machine within seconds".to_owned(),
        }
    }
}

pub(super) fn of(
    view: &ClusterView,
    node: &NodeView,
    apps: &Apps<'_>,
    voters: &Voters,
    now: u64,
) -> Vec<String> {
    let id = node.id.to_string();
    let left = voters
        .voters
        .iter()
        .filter(|one| one.can_vote && one.id != id)
        .count();
    let death = Death {
        view,
        node,
        now,
        has_majority: left * 2 > voters.voters.len(),
        voters,
    };
    let mut all = BTreeMap::<Loss, Vec<&str>>::new();
    for (name, app) in apps.iter().filter(|_| node.status != NodeStatus::Down) {
        if let Some(loss) = death.data(app).into_iter().chain(death.tasks(app)).min() {
            all.entry(loss).or_default().push(name);
        }
    }
    let lines = all
        .into_iter()
        .map(|(loss, names)| match names.split_at_checked(NAMED_MAX) {
            Some((first, rest @ [_, ..])) => format!(
                "{} and {} more: {}",
                first.join(", "),
                rest.len(),
                loss.words()
            ),
            _ => format!("{}: {}", names.join(", "), loss.words()),
        });
    lines.collect()
}

struct Death<'a> {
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

impl Death<'_> {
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
                Some(after.map_or(Loss::ManualRestore, |after| Loss::Restore {
                    after: after.as_secs(),
                    writes: age.max(settings.every.as_secs()),
                }))
            });
        losses.min().map(|loss| {
            if app.is_tied {
                loss.min(Loss::OnlyMachine)
            } else {
                loss
            }
        })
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
                && placement::may_run(
                    spec,
                    other.id,
                    &crate::volumes::keeping::for_placement(other, spec),
                )
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use shoal_api_types::protection::{CopyStatus, VolumeStatus};

    use super::*;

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
            let death = Death {
                view: &view,
                node: &node,
                now: 1_000,
                has_majority,
                voters: &Voters::default(),
            };
            assert_eq!(death.data(&app), Some(expected));
        }
    }
}
