//! Finds the services of an app, and the machine for its drill.

use std::{cmp::Reverse, sync::Arc};

use shoal_membership::NodeId;
use shoal_scheduler::{
    app,
    capacity::{Cluster, Part, USUAL_MEMORY, size_text},
    recovery::{DrillSource, Step},
    spec::ServiceSpec,
    task::{TaskId, TaskState},
    view::{ClusterView, NodeStatus, ServiceView, harmless},
};

use super::Halt;
use crate::machine::{Machine, inquiries::Inquiry};

pub(super) struct App {
    pub(super) name: String,
    pub(super) source: DrillSource,
    /// There is at least one.
    pub(super) services: Vec<ServiceView>,
    pub(super) standby: NodeId,
    pub(super) view: Arc<ClusterView>,
    cluster: Cluster,
}

/// The name of the app whose drill starts a service. `None`: no drill does.
pub(super) fn name_of(spec: &ServiceSpec) -> Option<&str> {
    let is_left_out = spec.is_one_off()
        || spec.schedule().is_some()
        || spec.served_volume().is_some()
        || spec.container().is_process();
    (!is_left_out && (spec.mode.slots() > 0 || spec.mode.is_global()))
        .then(|| app::name_of(spec).unwrap_or(&spec.name))
}

impl App {
    pub(super) async fn find(
        machine: &Machine,
        name: &str,
        source: DrillSource,
    ) -> Result<Self, Halt> {
        let (view, name) = (machine.view.borrow().clone(), harmless(name));
        let services = Vec::from_iter(
            view.services
                .values()
                .filter(|one| name_of(&one.spec) == Some(&name))
                .cloned(),
        );
        if services.is_empty() {
            return Err(Halt::Refused(format!(
                "there is no running app {name:.100}: see shoal status"
            )));
        }
        let cluster = machine.inquire(Inquiry::Capacity).await.unwrap_or_default();
        let mut app = Self {
            name,
            source,
            services,
            standby: view.this_node,
            view,
            cluster,
        };
        app.standby = app.choose_standby()?;
        Ok(app)
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        self.cluster
            .parts
            .iter()
            .filter(|part| self.services.iter().any(|one| one.id == part.slots[0].0))
    }

    /// The app's heir. If it has none, another manager with a copy can at least try the data.
    fn choose_standby(&self) -> Result<NodeId, Halt> {
        let name = &self.name;
        let Some(part) = self
            .parts()
            .min_by_key(|part| (!part.has_data(), part.keepers.is_empty()))
        else {
            return Err(Halt::Refused(format!(
                "{name} has no data, so there is nothing to drill"
            )));
        };
        let heir = self
            .cluster
            .failover(part.at)
            .fate_of(part)
            .and_then(|fate| fate.heir);
        let needs_copy = self.source == DrillSource::Copy && part.has_data();
        let able = self.view.nodes.values().filter(|node| {
            let has_copy = part.keepers.contains(&node.id) && part.at != Some(node.id);
            node.status == NodeStatus::Ready && !node.is_demoted && (has_copy || !needs_copy)
        });
        let best = able.map(|node| node.id).min_by_key(|node| {
            (
                Some(*node) != heir,
                !part.targets.contains(node),
                Reverse(self.cluster.room_on(*node)),
            )
        });
        best.ok_or_else(|| {
            let advice = match self.services.iter().any(|one| one.spec.copies().is_some()) {
                true => "The first one takes a while: see shoal volume ls",
                false => "Give it some with shoal compose up -d --copies 2, or add --backup",
            };
            Halt::Refused(format!(
                "no other machine that is up has a copy of {name}. {advice}"
            ))
        })
    }

    pub(super) fn check_room(&self, machine: &Machine) -> Result<(), Halt> {
        let is_unmeasured = |id| {
            self.parts()
                .flat_map(|part| &part.slots)
                .all(|slot| slot.0 != id)
        };
        let unmeasured = self
            .services
            .iter()
            .filter(|one| is_unmeasured(one.id))
            .map(|_| USUAL_MEMORY);
        let needed = self
            .parts()
            .map(|part| part.footprint.memory)
            .chain(unmeasured)
            .fold(0, u64::saturating_add);
        let (room, me) = (self.cluster.room_on(machine.me()), machine.own_name());
        if needed <= room {
            return Ok(());
        }
        let [needed, room] = [needed, room].map(size_text);
        Err(Halt::Refused(format!(
            "no room for the drill: {} uses {needed} of memory, and {me} has room for {room}",
            self.name
        )))
    }

    /// Says so if a failover would not bring the app to this machine.
    pub(super) fn doubt(&self, machine: &Machine) -> Option<String> {
        let (me, name) = (machine.me(), &self.name);
        let is_barred = self
            .parts()
            .any(|part| part.at != Some(me) && !part.targets.contains(&me));
        is_barred.then(|| {
            format!(
                "{} may not take {name} over: see shoal status",
                machine.own_name()
            )
        })
    }

    /// Each service with the id under which the drill gets its secrets.
    pub(super) fn tasks(&self) -> impl Iterator<Item = (&ServiceView, TaskId)> {
        self.services.iter().map(|one| (one, TaskId(one.id.0)))
    }

    /// Whether a service is meant to end: it is a job, or its real task has completed.
    pub(super) fn may_end(&self, service: &ServiceView) -> bool {
        let tasks = self
            .view
            .tasks
            .values()
            .map(|task| &task.report)
            .filter(|task| task.service == service.id);
        service.spec.mode.is_job()
            || tasks
                .max_by_key(|task| task.created_at)
                .is_some_and(|task| task.state == TaskState::Complete)
    }

    /// A failover needs the memory, the disk and the standby.
    pub(super) async fn until_machine_fails(&self, machine: &Machine) {
        let has_died = |now: &ClusterView| {
            let mut ready = self
                .view
                .nodes
                .values()
                .filter(|node| node.status == NodeStatus::Ready);
            ready.any(|node| {
                now.nodes
                    .get(&node.id)
                    .is_some_and(|node| node.status == NodeStatus::Down && !now.is_distant(node.id))
            })
        };
        let is_urgent = |step| matches!(step, Step::LastCopy | Step::Restore | Step::TakeOver);
        let mut views = machine.view.clone();
        while !(has_died(&views.borrow_and_update())
            || machine
                .overview
                .borrow()
                .copied
                .iter()
                .any(|data| is_urgent(data.step)))
        {
            if views.changed().await.is_err() {
                return;
            }
        }
    }
}
