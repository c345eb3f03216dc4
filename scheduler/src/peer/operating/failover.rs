//! Turns automatic restores on when the cluster has grown enough for the protection that an owner has asked for.
//!
//! With fewer than three managers, `compose up` gives volumes `restore_after: never`. The node with the data later changes
//! that, as the next `up` would. The tasks restart once, because they need a lease from their start.

use std::time::Duration;

use serde_json::Value;
use shoal_membership::NodeId;

use crate::{
    app::Protection,
    order::{AppOptions, AppOrder, Order},
    peer::{
        Knowledge, Outbox, knowledge::desired::service::Service,
        outbox::write_requests::WriteRequest,
    },
    placement,
    spec::Mount,
    task::Slot,
};

const MANAGERS_MIN: usize = 3;
/// The cluster must have been able for this long.
const STEADY: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Failover {
    based_on: u64,
    due_at: Option<Duration>,
    /// Whether this run has seen too few managers. An upgrade alone must restart no app.
    has_grown: bool,
}

impl Failover {
    /// Returns when to call this again at the latest (monotonic).
    pub(super) fn poll(&mut self, known: &Knowledge, out: &mut Outbox) -> Option<Duration> {
        let (desired, now) = (&known.desired, known.clock.now.monotonic);
        let revision = desired.catalog.revision + known.nodes.presence.revision;
        let is_due = self.due_at.is_some_and(|at| at <= now);
        if std::mem::replace(&mut self.based_on, revision) == revision && !is_due {
            return self.due_at;
        }
        let orders = self.orders(known);
        self.due_at =
            (!orders.is_empty()).then(|| self.due_at.filter(|_| !is_due).unwrap_or(now + STEADY));
        for order in orders.into_iter().filter(|_| is_due) {
            tracing::info!(app = %order.app, "the cluster has enough managers: turning on the automatic restores of an app");
            out.request_write(desired, WriteRequest::Protect(Box::new(order)));
        }
        self.due_at
    }

    fn orders(&mut self, known: &Knowledge) -> Vec<AppOrder> {
        let desired = &known.desired;
        if desired.catalog.apps().is_empty() || desired.registry.grants().is_locked() {
            return Vec::new();
        }
        let mut managers = Vec::from_iter(desired.promoted());
        self.has_grown |= managers.len() < MANAGERS_MIN;
        managers.retain(|node| *node == known.me() || known.nodes.presence.is_alive(node));
        let apps = desired.catalog.apps().iter().filter(|(_, record)| {
            managers.len() >= MANAGERS_MIN
                && record.operation.is_none()
                && (record.orders > 0 || self.has_grown)
        });
        apps.filter_map(|(app, record)| order_for(known, app, &record.protection, &managers))
            .collect()
    }
}

fn order_for(
    known: &Knowledge,
    app: &str,
    wish: &Protection,
    managers: &[NodeId],
) -> Option<AppOrder> {
    let mut manual = wish.labels(true);
    let wait = manual
        .insert(Protection::RESTORE_LABEL.to_owned(), "never".to_owned())
        .filter(|wait| wait != "never" && !wish.0.contains_key(Protection::MIRROR))?;
    // Other settings come from the Compose file.
    let is_manual = |mount: &Mount| {
        mount.is_local_data()
            && mount
                .volume_labels()
                .iter()
                .filter(|(label, _)| label.starts_with("shoal."))
                .eq(&manual)
    };
    let services = Vec::from_iter(known.desired.services_of(app));
    let groups = placement::groups(&Vec::from_iter(services.iter().map(|one| &*one.spec)));
    let (mut common, mut movable) = (managers.to_vec(), Vec::new());
    for (index, service) in services.iter().enumerate().filter(|(_, one)| {
        !one.spec.is_per_zone() && one.spec.container().mounts.iter().any(is_manual)
    }) {
        let group = groups
            .iter()
            .find(|group| group.contains(&index))
            .cloned()
            .unwrap_or(vec![index]);
        let suits = |node: &NodeId| {
            group.iter().all(|member| {
                placement::meets_constraints(
                    &services[*member].spec,
                    *node,
                    &known.placement_node(node),
                )
            })
        };
        if managers.iter().filter(|node| suits(node)).count() > 1 {
            common.retain(suits);
            movable.push(*service);
        }
    }
    let home = known
        .desired
        .catalog
        .home(&(movable.first()?.record.id, Slot::Number(1)))?;
    if common.len() < 2
        || home.node != known.me().to_string()
        || movable.iter().any(|one| !one.conflicts.is_empty())
    {
        return None;
    }
    let update = |service: &Service| {
        let mut spec: Value = serde_json::from_str(&service.spec_json).ok()?;
        for (index, _) in service
            .spec
            .container()
            .mounts
            .iter()
            .enumerate()
            .filter(|(_, mount)| is_manual(mount))
        {
            *spec.pointer_mut(&format!(
                "/TaskTemplate/ContainerSpec/Mounts/{index}/VolumeOptions/Labels/{}",
                Protection::RESTORE_LABEL
            ))? = wait.as_str().into();
        }
        Some(Order::UpdateService {
            service: service.record.id,
            version: service.version,
            spec_json: Some(spec.to_string()),
        })
    };
    Some(AppOrder {
        app: app.to_owned(),
        changes: movable.into_iter().map(update).collect::<Option<_>>()?,
        options: AppOptions {
            no_snapshot: true,
            ..AppOptions::default()
        },
    })
}
