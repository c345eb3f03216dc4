//! Proves that a new version has served nobody, so that going back to the snapshot loses no write.
//!
//! A health check proves nothing: clients may reach a container directly, and a worker fetches its own jobs. So the
//! machines count all traffic between the app's networks and the rest of the world. If a service has a way in or out that
//! they can't count, there is no proof.

use std::{collections::BTreeSet, path::Path};

use futures_util::future::join_all;
use shoal_api_types::{jobs::DataJob, protection::unkept_folders};
use shoal_membership::NodeId;
use shoal_scheduler::{
    spec::{Folder, KernelNamespace, Mount, MountType, NetworkSpec, ServiceSpec},
    task::NetworkId,
    view::{ClusterView, NetworkView, ServiceView},
};

use super::{Updater, services_of};

/// Below these paths of a machine, a container finds settings and programs, but no way to reach anybody.
const PASSIVE_TREES: [&str; 5] = ["/etc", "/lib", "/proc", "/sys", "/usr"];

/// The counters of an app's traffic.
pub(super) struct Counters<'a> {
    updater: &'a Updater,
    app: &'a str,
    /// The machines that have or had its tasks.
    pub(super) nodes: BTreeSet<NodeId>,
    networks: Vec<NetworkId>,
}

impl<'a> Counters<'a> {
    pub(super) fn of(updater: &'a Updater, app: &'a str) -> Self {
        let view = updater.view();
        let services = services_of(&view, app);
        let tasks = view.tasks.values().filter(|task| {
            task.node_is_alive && services.iter().any(|one| one.id == task.report.service)
        });
        let networks = services
            .iter()
            .flat_map(|one| networks_of(&view, &one.spec).flatten());
        Self {
            updater,
            app,
            nodes: tasks.map(|task| task.node).collect(),
            networks: Vec::from_iter(BTreeSet::from_iter(networks.map(|one| one.id))),
        }
    }

    /// Returns whether all machines count now.
    pub(super) async fn begin(&self) -> bool {
        let (app, networks) = (self.app.to_owned(), self.networks.clone());
        self.everywhere(DataJob::CountTraffic { app, networks })
            .await
    }

    /// Whether all machines have counted nothing.
    pub(super) async fn are_zero(&self) -> bool {
        let (app, networks) = (self.app.to_owned(), self.networks.clone());
        self.everywhere(DataJob::CountedTraffic { app, networks })
            .await
    }

    /// A counter that stays is harmless, and the next update replaces it.
    pub(super) async fn end(&self) {
        let (app, networks) = (self.app.to_owned(), Vec::new());
        self.everywhere(DataJob::CountTraffic { app, networks })
            .await;
    }

    async fn everywhere(&self, job: DataJob) -> bool {
        let asked = self
            .nodes
            .iter()
            .map(|node| self.updater.storage.run_data_job(*node, job.clone()));
        let answers = join_all(asked).await;
        tracing::debug!(
            app = self.app,
            ?answers,
            "machines have answered about the traffic of an update"
        );
        answers
            .iter()
            .all(|answer| answer.as_ref().is_ok_and(|count| count == 0))
    }
}

/// `None` stands for a network of the engine, such as `host`.
fn networks_of<'a>(
    view: &'a ClusterView,
    spec: &'a ServiceSpec,
) -> impl Iterator<Item = Option<&'a NetworkView>> {
    let targets = spec.task_template.networks.iter().map(|one| &one.target);
    targets.filter(|target| *target != "none").map(|target| {
        let mut networks = view.networks.values();
        networks.find(|one| one.spec.name == *target || one.id.to_string() == *target)
    })
}

fn others<'a>(
    view: &'a ClusterView,
    app: &'a [&ServiceView],
) -> impl Iterator<Item = &'a ServiceSpec> {
    let others = view
        .services
        .values()
        .filter(|other| app.iter().all(|one| one.id != other.id));
    others.map(|other| &*other.spec)
}

/// Whether a service of an app can exchange data with others in a way that the counters miss.
pub(super) fn bypasses_counters(
    view: &ClusterView,
    app: &[&ServiceView],
    spec: &ServiceSpec,
) -> bool {
    let (extras, unkept) = (spec.extras(), unkept_folders(spec));
    let is_counted = |network: Option<&NetworkView>| {
        network.is_some_and(|network| {
            let mut of_others =
                others(view, app).flat_map(|other| networks_of(view, other).flatten());
            !NetworkSpec::LAN_DRIVERS.contains(&network.spec.driver.as_str())
                && of_others.all(|other| other.id != network.id)
        })
    };
    let leads_outside = |mount: &Mount| match mount.kind {
        MountType::Bind if mount.source.ends_with(".sock") => true,
        MountType::Bind if Folder::is_of_system(&mount.source) => !PASSIVE_TREES
            .iter()
            .any(|tree| Path::new(&mount.source).starts_with(tree)),
        MountType::Bind => !mount.read_only && unkept.contains(&mount),
        MountType::Volume => {
            !mount.read_only && !mount.source.is_empty() && !mount.is_local_volume()
        }
        _ => false,
    };
    // Without a network, a container is on the engine's default bridge.
    (spec.task_template.networks.is_empty()
        && !extras.joins.contains_key(&KernelNamespace::Network))
        || !networks_of(view, spec).all(is_counted)
        || ["NetworkMode", "VolumesFrom", "IpcMode", "DeviceCgroupRules"]
            .iter()
            .any(|name| extras.host_config.contains_key(*name))
        || !extras.foreign_joins.is_empty()
        || others(view, app).any(|other| {
            other
                .joined_services()
                .values()
                .any(|name| *name == spec.name)
        })
        || spec.is_privileged()
        || !spec.devices().is_empty()
        || spec.container().is_process()
        || spec.container().mounts.iter().any(leads_outside)
}

/// Whether services of other apps may write to an app's data.
pub(super) fn shares_data(view: &ClusterView, app: &[&ServiceView]) -> bool {
    app.iter().any(|own| {
        let (mounts, folders) = (&own.spec.container().mounts, own.spec.extras().folders);
        let is_own = |mount: &Mount| {
            mounts
                .iter()
                .any(|one| one.is_local_data() && one.source == mount.source)
        };
        let mut theirs = others(view, app).flat_map(|other| &other.container().mounts);
        theirs.any(|mount| {
            let mut kept = folders.iter().filter(|folder| folder.moves);
            !mount.read_only
                && (is_own(mount)
                    || kept.any(|folder| Folder::is_shared_by(folder.path.as_ref(), mount)))
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use shoal_samples::service;
    use shoal_scheduler::task::ServiceId;

    use super::*;

    /// Whether there can be a proof for the first of two services of different apps.
    fn is_isolated(own: &Value, other: &Value) -> bool {
        let spec =
            |name: &str, task: &Value| json!({"Name": name, "TaskTemplate": task}).to_string();
        let mut view = shoal_samples::view(
            "n",
            &[
                service(1, &spec("own", own)),
                service(2, &spec("other", other)),
            ],
        );
        for (id, name, driver) in [(1, "default", ""), (2, "lan", "macvlan")] {
            let (id, spec) = (
                NetworkId(id),
                NetworkSpec {
                    name: name.into(),
                    driver: driver.into(),
                    ..Default::default()
                },
            );
            let network = NetworkView {
                id,
                spec,
                subnet: None,
                subnet6: None,
                share: None,
                created_at: Default::default(),
            };
            view.networks.insert(id, network);
        }
        let own = &view.services[&ServiceId(1)];
        !bypasses_counters(&view, &[own], &own.spec) && !shares_data(&view, &[own])
    }

    fn task(network: &str, mounts: &[(&str, &str)]) -> Value {
        let mounts = Vec::from_iter(
            mounts
                .iter()
                .map(|(kind, source)| json!({"Type": kind, "Source": source, "Target": "/a"})),
        );
        json!({"Networks": [{"Target": network}], "ContainerSpec": {"Image": "a", "Mounts": mounts}})
    }

    #[test]
    fn only_the_apps_own_networks_and_data_allow_a_proof() {
        let (data, nobody) = (("volume", "data"), task("none", &[]));
        assert!(is_isolated(
            &task("default", &[data, ("bind", "/etc/localtime")]),
            &nobody
        ));
        assert!(is_isolated(&task("none", &[data]), &nobody));
        for network in ["host", "bridge", "lan"] {
            assert!(!is_isolated(&task(network, &[data]), &nobody), "{network}");
        }
        for path in ["/run/postgresql", "/srv/app.sock", "/mnt/inbox"] {
            assert!(
                !is_isolated(&task("none", &[data, ("bind", path)]), &nobody),
                "{path}"
            );
        }
        assert!(!is_isolated(
            &task("default", &[data]),
            &task("default", &[])
        ));
        assert!(!is_isolated(
            &task("default", &[data]),
            &task("none", &[data])
        ));
    }
}
