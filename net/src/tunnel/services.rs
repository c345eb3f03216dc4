//! Keeps the translations of service addresses, and ends those that lead to a task that is gone.
//!
//! UDP flows and unanswered attempts to connect move on as soon as a task takes no more clients. An open connection stays
//! while its task lives. A node that counts as dead may only have lost its agent, so its connections get some time. Then
//! their next packet reaches another task, whose reset makes the client connect again.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::IpAddr,
    time::Duration,
};

use tokio::{task::spawn_blocking, time::Instant};

use super::{
    plan::{Plan, Targets},
    rules::{self, Table},
};
use crate::packet_filter::conntrack::forgetting::{Entry, forget};
use crate::packet_filter::inventory::Item;

/// After a restart, the rules of the last run stay for at most so long, while the reports of other nodes arrive.
const LEARNING_MAX: Duration = Duration::from_secs(10);
const GRACE: Duration = Duration::from_secs(20);

pub(super) struct Services {
    table: Table,
    learning_until: Option<Instant>,
    targets: Targets,
    /// Each service with each task that has served it, and when the grace of a lost task ends.
    served: BTreeMap<(IpAddr, IpAddr), Option<Instant>>,
}

impl Services {
    pub(super) fn new(name: &str, is_restart: bool) -> Self {
        Self {
            table: Table::new(format!("{name}_services")),
            learning_until: is_restart.then(|| Instant::now() + LEARNING_MAX),
            targets: Targets::new(),
            served: BTreeMap::new(),
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        let ends = self.served.values().chain([&self.learning_until]).flatten();
        ends.copied().filter(|end| *end > Instant::now()).min()
    }

    pub(super) async fn update(&mut self, plan: &Plan) -> io::Result<()> {
        let is_learning = self.learning_until.is_some_and(|end| Instant::now() < end);
        if is_learning && !plan.is_complete && self.table.chains.is_none() {
            return Ok(());
        }
        self.table.set(rules::services(&plan.networks)).await?;
        let targets = Targets::from_iter(plan.networks.iter().flat_map(|one| one.targets.clone()));
        let lost = self.lost(plan, &targets, Instant::now());
        if is_learning || (lost.is_empty() && targets == self.targets) {
            return Ok(());
        }
        self.targets.clone_from(&targets);
        let is_stale = move |entry: &Entry| match entry.is_connected {
            true => lost.contains(&(entry.asked, entry.reached)),
            false => targets
                .get(&entry.asked)
                .is_some_and(|tasks| !tasks.contains(&entry.reached)),
        };
        spawn_blocking(|| forget(is_stale)).await?
    }

    /// The tasks whose grace has just ended, with their services. While a service has no other task, clients may as well wait.
    pub(super) fn lost(
        &mut self,
        plan: &Plan,
        targets: &Targets,
        now: Instant,
    ) -> BTreeSet<(IpAddr, IpAddr)> {
        self.served.extend(
            targets
                .iter()
                .flat_map(|(service, tasks)| tasks.iter().map(|task| ((*service, *task), None))),
        );
        let mut lost = BTreeSet::new();
        self.served.retain(|&(service, task), end| {
            let Some(others) = targets.get(&service) else {
                return false;
            };
            let is_alive = plan.networks.iter().any(|one| one.alive.contains(&task));
            *end = (!is_alive).then(|| end.unwrap_or(now + GRACE));
            let is_lost = end.is_some_and(|end| end <= now) && !others.is_empty();
            lost.extend(is_lost.then_some((service, task)));
            !is_lost
        });
        lost
    }

    pub(super) fn item(&self) -> Option<Item> {
        self.table.item()
    }

    pub(super) fn forget(&mut self) {
        self.table.chains = None;
    }

    pub(super) async fn remove(&mut self) {
        self.served.clear();
        self.learning_until = None;
        self.table.remove().await;
    }
}
