//! Measures what this machine and its tasks use, and how good its links to other nodes are. Only on request.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use shoal_api_types::objects::{Disk, TaskUsage};
use shoal_host::boot_time;
use shoal_membership::NodeId;
use shoal_net::{Endpoint, LinkStats};
use shoal_runtime::docker::EngineClient;
use shoal_scheduler::{
    task::{ServiceId, TaskId},
    view::ClusterView,
};
use tokio::{sync::Mutex, time::Instant};

pub use super::task_usage::Used;
use super::{disks::Disks, machine::Machine, task_usage};

/// All requests within this time get the same measurement.
const FRESH_FOR: Duration = Duration::from_millis(1_500);
/// An older reading is too old for rates. Then two readings are made, with this pause.
const RATES_WITHIN: Duration = Duration::from_secs(20);
const RATE_PAUSE: Duration = Duration::from_millis(300);
/// After this many seconds, a packet counts half for the loss of its link.
const LOSS_HALF_LIFE: f64 = 60.0;

/// What a machine tells others about its use.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Usage {
    /// The load average of the last minute.
    pub load: f64,
    /// The share of the processors' time that is used, from 0 to 1.
    pub(crate) processor: f64,
    pub memory_bytes: u64,
    pub(crate) memory_used_bytes: u64,
    pub disks: Vec<Disk>,
    pub(crate) uptime_seconds: u64,
    /// By the task's id.
    pub tasks: BTreeMap<String, TaskUsage>,
    /// By the id of the node at the other end.
    pub links: BTreeMap<String, Link>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Link {
    pub(crate) round_trip_seconds: f64,
    /// The share of recent packets that were lost, from 0 to 1.
    pub(crate) loss: f64,
}

impl Usage {
    /// Whether the share of the processors, the memory or a disk that is used differs by a tenth or more.
    pub fn differs_from(&self, other: &Self) -> bool {
        let shares = |usage: &Self| {
            let disks = usage
                .disks
                .iter()
                .map(|disk| disk.free_bytes as f64 / disk.bytes.max(1) as f64);
            Vec::from_iter(
                [
                    usage.processor,
                    usage.memory_used_bytes as f64 / usage.memory_bytes.max(1) as f64,
                ]
                .into_iter()
                .chain(disks),
            )
        };
        shares(self)
            .iter()
            .zip(shares(other))
            .any(|(one, other)| (one - other).abs() >= 0.1)
    }
}

/// One measurement.
#[derive(Default)]
pub struct Reading {
    at: Option<Instant>,
    machine: Machine,
    tasks: BTreeMap<TaskId, Used>,
    /// With the weighted numbers of packets that were sent and lost.
    links: BTreeMap<NodeId, (LinkStats, [f64; 2])>,
    pub usage: Usage,
    /// What the tasks of each service have used on this machine, ended ones included.
    pub services: BTreeMap<ServiceId, Used>,
}

/// Makes measurements, and keeps the last one.
pub struct Meter {
    pub disks: Disks,
    pub endpoint: Option<Endpoint>,
    engine: EngineClient,
    /// Requests wait here while one of them measures.
    last: Arc<Mutex<Arc<Reading>>>,
}

impl Meter {
    pub(super) fn new(disks: Disks, engine: EngineClient, endpoint: Option<Endpoint>) -> Self {
        Self {
            disks,
            endpoint,
            engine,
            last: Arc::default(),
        }
    }

    /// A fresh measurement. It is finished and kept even if the caller has gone, so callers can't cause more of them.
    pub async fn read(self: &Arc<Self>, view: &Arc<ClusterView>) -> Arc<Reading> {
        let (mut last, meter, view) = (
            self.last.clone().lock_owned().await,
            self.clone(),
            view.clone(),
        );
        let measuring = tokio::spawn(async move {
            let age = last.at.map_or(Duration::MAX, |at| at.elapsed());
            if age > RATES_WITHIN {
                *last = Arc::new(meter.measure(&view, &last).await);
                tokio::time::sleep(RATE_PAUSE).await;
            }
            if age > FRESH_FOR {
                *last = Arc::new(meter.measure(&view, &last).await);
            }
            last.clone()
        });
        measuring.await.unwrap_or_default()
    }

    async fn measure(&self, view: &ClusterView, before: &Reading) -> Reading {
        let tasks = task_usage::read(view, &self.engine).await;
        let (machine, disks, at) = (
            Machine::read(),
            self.disks.measure().await.unwrap_or_default(),
            Instant::now(),
        );
        let seconds = before
            .at
            .map_or(f64::INFINITY, |before| (at - before).as_secs_f64());
        let idle = (machine.idle_ticks - before.machine.idle_ticks)
            / (machine.ticks - before.machine.ticks).max(1.0);
        let usage = Usage {
            load: machine.load,
            processor: (1.0 - idle).clamp(0.0, 1.0),
            memory_bytes: machine.memory_bytes,
            memory_used_bytes: machine.memory_bytes.saturating_sub(machine.available_bytes),
            disks,
            uptime_seconds: boot_time::now().as_secs(),
            ..Usage::default()
        };
        let mut reading = Reading {
            at: Some(at),
            machine,
            usage,
            ..Reading::default()
        };
        let services = before
            .services
            .iter()
            .filter(|(id, _)| view.services.contains_key(id));
        reading.services = services
            .map(|(id, used)| {
                (
                    *id,
                    Used {
                        memory_bytes: 0,
                        ..*used
                    },
                )
            })
            .collect();
        for (task, (service, used)) in tasks {
            // What a task has used before the first reading may have been counted by the agent's last run.
            let earlier = before
                .tasks
                .get(&task)
                .or(used.as_ref().filter(|_| before.at.is_none()));
            reading.add_task((task, service), used, earlier, seconds);
        }
        for (node, stats) in self.endpoint.iter().flat_map(Endpoint::links) {
            reading.add_link(node, stats, before.links.get(&node), seconds);
        }
        reading
    }
}

impl Reading {
    fn add_task(
        &mut self,
        (task, service): (TaskId, ServiceId),
        used: Option<Used>,
        earlier: Option<&Used>,
        seconds: f64,
    ) {
        // If one reading fails, the next one must not count everything again.
        self.tasks
            .extend(used.or(earlier.copied()).map(|used| (task, used)));
        let Some(used) = used else { return };
        let more = used.since(&earlier.copied().unwrap_or_default());
        self.services.entry(service).or_default().add(&more);
        let rate = |at: usize| {
            more.network
                .map(|bytes| (bytes[at] as f64 / seconds).round())
        };
        let usage = TaskUsage {
            processors: more.processor_seconds / seconds,
            memory_bytes: used.memory_bytes,
            received_per_second: rate(0),
            sent_per_second: rate(1),
        };
        self.usage.tasks.insert(task.to_string(), usage);
    }

    fn add_link(
        &mut self,
        node: NodeId,
        stats: LinkStats,
        earlier: Option<&(LinkStats, [f64; 2])>,
        seconds: f64,
    ) {
        // A new connection counts from 0.
        let earlier = earlier.filter(|(earlier, _)| earlier.packets_sent <= stats.packets_sent);
        let (counts, weighted) = earlier.map_or(([0; 2], [0.0; 2]), |(old, weighted)| {
            ([old.packets_sent, old.packets_lost], *weighted)
        });
        let (now, weight) = (
            [stats.packets_sent, stats.packets_lost],
            0.5_f64.powf(seconds / LOSS_HALF_LIFE),
        );
        let [sent, lost] =
            [0, 1].map(|at| weighted[at] * weight + now[at].saturating_sub(counts[at]) as f64);
        self.links.insert(node, (stats, [sent, lost]));
        let link = Link {
            round_trip_seconds: stats.round_trip.as_secs_f64(),
            loss: (lost / sent.max(1.0)).min(1.0),
        };
        self.usage.links.insert(node.to_string(), link);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_that_fails_does_not_make_the_next_one_count_twice() {
        let ids = (TaskId(1), ServiceId(1));
        let used = |processor_seconds| {
            Some(Used {
                processor_seconds,
                ..Used::default()
            })
        };
        let mut reading = Reading::default();
        for now in [used(3.0), None, used(4.0)] {
            let earlier = reading.tasks.remove(&ids.0);
            reading.add_task(ids, now, earlier.as_ref(), 2.0);
        }
        assert_eq!(reading.services[&ids.1].processor_seconds, 4.0);
        assert_eq!(reading.usage.tasks[&ids.0.to_string()].processors, 0.5);
    }
}
