//! Groups the services into apps, and says how each is.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use shoal_api_types::{
    apps::{edit::Edit, project::Revision},
    objects::{AppStatus, Site},
    protection::{Protection, VolumeStatus},
};
use shoal_membership::NodeId;
use shoal_scheduler::{
    capacity::{Cluster, Part},
    recovery::{DataOverview, Drill, DrillSource, MirrorState},
    spec::{Protocol, PublishMode, ServiceSpec},
    task::{ServiceId, TaskState},
    view::{ClusterView, ServiceView, TaskView},
};

use crate::monitor::{failures::node_name, words::span};

const URLS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct App<'a> {
    pub(super) services: Vec<&'a ServiceView>,
    pub(super) tasks: Vec<&'a TaskView>,
    pub(super) volumes: Vec<&'a VolumeStatus>,
    /// The mirrors, by the names of their volumes.
    pub(super) mirrors: BTreeMap<&'a str, &'a MirrorState>,
    /// Whether another app keeps its data on its machine.
    pub(super) is_tied: bool,
    /// The services whose tasks are frozen for lack of a lease. Their reports still call them running.
    frozen: BTreeSet<ServiceId>,
    /// How many folders and volumes its copies and backups leave out.
    left_out: usize,
    pub(super) parts: Vec<&'a Part>,
    pub(super) drills: Vec<&'a Drill>,
    /// The time between two copies, if it is longer than its setting.
    pub(super) slowed_to: Option<Duration>,
    /// For each part of its data: see [`CopiedData::copied_within`](shoal_scheduler::recovery::CopiedData::copied_within).
    pub(super) copied_within: Vec<Option<Duration>>,
}

pub(super) type Apps<'a> = BTreeMap<&'a str, App<'a>>;

impl<'a> App<'a> {
    pub(super) fn all(
        view: &'a ClusterView,
        protection: &'a Protection,
        recovery: &'a DataOverview,
        cluster: &'a Cluster,
    ) -> Apps<'a> {
        let (mut apps, mut names) = (Apps::new(), BTreeMap::new());
        for service in view.services.values().filter(|one| !one.spec.is_one_off()) {
            let name = service.spec.stack().unwrap_or(&service.spec.name);
            let app = apps.entry(name).or_default();
            app.services.push(service);
            app.parts.extend(
                cluster
                    .parts
                    .iter()
                    .filter(|part| part.slots[0].0 == service.id),
            );
            app.drills.extend(
                recovery
                    .drills
                    .iter()
                    .filter(|drill| drill.service == service.id),
            );
            let copied = recovery
                .copied
                .iter()
                .filter(|data| data.services.contains(&service.id));
            app.frozen.extend(
                copied
                    .clone()
                    .any(|data| data.is_frozen)
                    .then_some(service.id),
            );
            app.copied_within
                .extend(copied.clone().map(|data| data.copied_within));
            app.slowed_to = copied
                .map(|data| data.slowed_to)
                .fold(app.slowed_to, Option::max);
            names.insert(&service.spec.name, name);
        }
        let mut add = |service: &String, change: &dyn Fn(&mut Self)| {
            names
                .get(service)
                .and_then(|name| apps.get_mut(name))
                .map(change)
        };
        for task in view.tasks.values().filter(|task| task.node_is_alive) {
            view.services
                .get(&task.report.service)
                .and_then(|one| add(&one.spec.name, &|app| app.tasks.push(task)));
        }
        for volume in &protection.volumes {
            add(&volume.service, &|app| {
                app.volumes.push(volume);
                app.is_tied |= recovery
                    .copied
                    .iter()
                    .any(|one| one.is_tied && one.volumes.contains(&volume.name));
                app.mirrors
                    .extend(Some(volume.name.as_str()).zip(recovery.mirror_of(&volume.name)));
            });
        }
        for one in &protection.left_out {
            add(&one.service, &|app| app.left_out += 1);
        }
        apps
    }

    /// The nodes of the running tasks of a service.
    pub(super) fn nodes_of(&self, service: &ServiceView) -> impl Iterator<Item = NodeId> {
        let running = self.tasks.iter().filter(|task| {
            task.report.service == service.id && task.report.state == TaskState::Running
        });
        running.map(|task| task.node)
    }

    /// How many tasks run, and how many should. A service that has done its work needs none.
    fn counts(&self) -> (u64, u64) {
        let lasting = self.services.iter().filter(|service| {
            let last = self
                .tasks
                .iter()
                .filter(|task| task.report.service == service.id)
                .max_by_key(|task| task.report.created_at);
            !service.spec.mode.is_job()
                && last.is_none_or(|task| task.report.state != TaskState::Complete)
        });
        lasting.fold((0, 0), |(running, desired), one| {
            let tasks = self
                .nodes_of(one)
                .filter(|_| !self.frozen.contains(&one.id));
            (
                running + one.desired_tasks.min(tasks.count() as u64),
                desired + one.desired_tasks,
            )
        })
    }

    fn urls(&self, view: &ClusterView, sites: &[Site]) -> Vec<String> {
        let own = sites.iter().filter(|site| {
            self.services
                .iter()
                .any(|one| one.spec.name == site.service)
        });
        let mut urls = Vec::from_iter(own.map(|site| site.url.clone()));
        let address_of = |node| Some(view.nodes.get(&node)?.addresses.first()?.ip());
        for (service, port) in self
            .services
            .iter()
            .filter(|one| {
                !one.spec.is_per_zone() || self.nodes_of(one).any(|node| !view.is_distant(node))
            })
            .flat_map(|one| one.ports.iter().map(move |port| (one, port)))
            .take(URLS_MAX)
        {
            let address = service.spec.extras().addresses_of(port).pop().or_else(|| {
                match port.publish_mode {
                    PublishMode::Host => address_of(self.nodes_of(service).next()?),
                    PublishMode::Ingress => view
                        .spec
                        .floating_addresses(view.zone_of(view.this_node))
                        .pop_first()
                        .or(address_of(view.this_node)),
                }
            });
            let scheme = match (port.protocol, port.target_port) {
                (Protocol::Tcp, 443 | 8443 | 9443) => "https".to_owned(),
                // SSH, mail, DNS, MQTT and databases.
                (Protocol::Udp | Protocol::Sctp, _)
                | (_, 22 | 25 | 53 | 1883 | 3306 | 5432 | 6379 | 27017) => {
                    port.protocol.to_string()
                }
                _ => "http".to_owned(),
            };
            urls.extend(address.filter(|_| port.published_port > 0).map(|address| {
                format!(
                    "{scheme}://{}",
                    SocketAddr::new(address, port.published_port)
                )
            }));
        }
        urls
    }

    /// That of its least protected volume.
    fn protection(&self, now: u64) -> String {
        let left_out = (self.left_out > 0).then(|| format!("{} left out", self.left_out));
        let Some(weakest) = self
            .volumes
            .iter()
            .min_by_key(|one| one.good_copies().count())
        else {
            return left_out.map_or("no data".to_owned(), |words| format!("none, {words}"));
        };
        let copies = match (weakest.good_copies().count(), weakest.copies_wanted) {
            (_, 0) => "no copies".to_owned(),
            (good, wanted) => format!("{good} of {wanted} copies"),
        };
        let saved = self
            .volumes
            .iter()
            .map(|one| one.backed_up_at.filter(|_| !one.is_backup_damaged))
            .min()
            .flatten();
        let backup = saved.map_or("no backup".to_owned(), |at| {
            format!("backup {} ago", span(now.saturating_sub(at)))
        });
        let mirrors = Vec::from_iter(
            self.volumes
                .iter()
                .filter_map(|one| self.mirrors.get(one.name.as_str())),
        );
        let mirror = mirrors.first().map(|first| {
            format!(
                "{}{first}",
                if mirrors.len() < self.volumes.len() {
                    "partly "
                } else {
                    ""
                }
            )
        });
        Vec::from_iter(mirror.into_iter().chain([copies, backup]).chain(left_out)).join(", ")
    }

    /// When it has last passed its drills.
    fn drills(&self, now: u64) -> impl Iterator<Item = String> {
        self.drills.iter().map(move |drill| {
            let kind = if drill.source == DrillSource::Backup {
                "backup drill"
            } else {
                "drill"
            };
            let passed = drill
                .passed_at
                .map(|at| format!("passed {} ago", span(now.saturating_sub(at))));
            match (&drill.failure, passed) {
                (None, Some(passed)) => format!(", {kind} {passed}"),
                (_, Some(passed)) => format!(", {kind} failed (last {passed})"),
                (_, None) => format!(", {kind} failed"),
            }
        })
    }
}

/// The apps that have services, and the projects of which only the files are left.
pub(super) fn describe(
    view: &ClusterView,
    apps: &Apps<'_>,
    sites: &[Site],
    now: u64,
) -> Vec<AppStatus> {
    let mut stored = BTreeMap::<String, BTreeSet<Revision>>::new();
    for revision in view
        .secrets
        .values()
        .filter_map(|one| Revision::parse(&one.spec.name))
    {
        stored
            .entry(revision.stem.clone())
            .or_default()
            .insert(revision);
    }
    let (mut all, edits) = (Vec::new(), Edit::current(view));
    let with_files = |name: &str, revisions: BTreeSet<Revision>| {
        let mut status = AppStatus::default();
        (status.name, status.kind, status.state) =
            (name.to_owned(), "compose".to_owned(), "down".to_owned());
        status.revision = revisions
            .last()
            .map(ToString::to_string)
            .unwrap_or_default();
        status
            .warnings
            .extend(Revision::conflict(name, revisions.iter().rev()));
        status
    };
    for (name, app) in apps {
        let mut status = with_files(
            name,
            stored.remove(&Revision::stem_of(name)).unwrap_or_default(),
        );
        let has_label = |label| {
            app.services
                .iter()
                .any(|one| one.spec.labels.contains_key(label))
        };
        if !has_label(ServiceSpec::DIALECT_LABEL) {
            status.kind = if has_label(ServiceSpec::STACK_LABEL) {
                "stack"
            } else {
                "service"
            }
            .to_owned();
        }
        (status.running, status.desired) = app.counts();
        status.state = match status.desired {
            0 if !app.services.iter().any(|one| {
                one.spec.schedule().is_some()
                    && !shoal_api_types::apps::stopped::is_stopped(&one.spec)
            }) =>
            {
                "stopped"
            }
            _ if !app.frozen.is_empty() => "frozen",
            desired if status.running < desired => "incomplete",
            _ => "running",
        }
        .to_owned();
        (status.urls, status.protection) = (app.urls(view, sites), app.protection(now));
        status.is_protected = app.left_out == 0 && app.volumes.iter().all(|one| one.is_protected());
        status.protection.extend(app.drills(now));
        let nodes = app.services.iter().flat_map(|one| app.nodes_of(one));
        status.machines = BTreeSet::from_iter(nodes.map(|node| node_name(view, node)))
            .into_iter()
            .collect();
        status.memory = app
            .parts
            .iter()
            .map(|part| part.footprint.memory)
            .fold(0, u64::saturating_add);
        status.warnings.extend(
            edits
                .iter()
                .filter(|(edit, _)| edit.source.project == *name && edit.source.is_mounted(view))
                .filter_map(|(edit, _)| edit.trouble.clone()),
        );
        all.push(status);
    }
    all.extend(
        stored
            .into_iter()
            .map(|(name, revisions)| with_files(&name, revisions)),
    );
    all
}
