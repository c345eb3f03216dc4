//! `[[faults]]` and `[[services]]` of a plan: what happens to the cluster, and when.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use shoal_scheduler::spec::ServiceSpec;

use super::{
    extras::{ServiceExtras, Tasks, UpdatePlan},
    sections::{Cluster, LatencyPlan, LossPlan},
    units::{Share, Time},
};

/// The maximum number of repetitions of a fault.
const REPETITIONS_MAX: u32 = 1_000_000;

/// `[[services]]`: a service that is deployed.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "ServiceKeys")]
pub struct ServicePlan {
    /// The name. No other service of the plan may have it.
    pub name: String,
    /// The time of the deployment, counted from the end of the warm-up. Default: 0 s.
    pub at: Time,
    /// The number of replicas. Without this and `replicas_per_node`, the service is global.
    pub replicas: Option<u64>,
    /// The number of replicas for each node of the cluster. The product is rounded up.
    pub replicas_per_node: Option<f64>,
    /// The number of the machine that gets the order, from 1. Default: 1.
    pub through: usize,
}

/// A service as the plan's file has it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub(super) struct ServiceKeys {
    pub(super) name: String,
    #[serde(default)]
    at: Time,
    replicas: Option<u64>,
    replicas_per_node: Option<f64>,
    #[serde(default = "one")]
    through: usize,
    #[serde(default)]
    pub(super) labels: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) constraints: Vec<String>,
    #[serde(default)]
    pub(super) updates: Vec<UpdatePlan>,
    #[serde(default)]
    pub(super) tasks: Tasks,
}

impl From<ServiceKeys> for ServicePlan {
    fn from(keys: ServiceKeys) -> Self {
        Self {
            name: keys.name,
            at: keys.at,
            replicas: keys.replicas,
            replicas_per_node: keys.replicas_per_node,
            through: keys.through,
        }
    }
}

const fn one() -> usize {
    1
}

impl ServicePlan {
    /// The service's spec in Docker's format, for a cluster with this number of nodes.
    pub(crate) fn spec(&self, extras: &ServiceExtras, nodes: usize) -> serde_json::Value {
        let mode = match (self.replicas, self.replicas_per_node) {
            (None, None) if extras.tasks == Tasks::Finish => json!({"GlobalJob": {}}),
            (None, None) => json!({"Global": {}}),
            _ if extras.tasks == Tasks::Finish => {
                json!({"ReplicatedJob": {"MaxConcurrent": self.tasks(nodes), "TotalCompletions": self.tasks(nodes)}})
            }
            _ => json!({"Replicated": {"Replicas": self.tasks(nodes)}}),
        };
        let command = match extras.tasks {
            Tasks::Serve => "serve",
            Tasks::Crash => crate::runtime::CRASHES,
            Tasks::Finish => crate::runtime::ENDS,
        };
        let mut spec = json!({
            "Name": self.name,
            "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": [command]}},
            "Mode": mode,
        });
        if !extras.labels.is_empty() {
            spec["Labels"] = json!(extras.labels);
        }
        if !extras.constraints.is_empty() {
            spec["TaskTemplate"]["Placement"]["Constraints"] = json!(extras.constraints);
        }
        spec
    }

    /// Checks that the service is ordered within the run, and that the cluster accepts it.
    pub(super) fn check_order(
        &self,
        extras: &ServiceExtras,
        nodes: usize,
        duration: Time,
    ) -> Result<(), String> {
        if self.at.0 >= duration.0 {
            return Err(
                "at: the run ends before this deployment: make it earlier, or the duration longer"
                    .to_owned(),
            );
        }
        let spec = ServiceSpec::deserialize(self.spec(extras, nodes))
            .map_err(|error| error.to_string())?;
        if extras
            .updates
            .iter()
            .any(|update| update.at.0 <= self.at.0 || update.at.0 >= duration.0)
        {
            return Err(
                "updates: each must come after the deployment, and before the end of the run"
                    .to_owned(),
            );
        }
        spec.validate()
            .and_then(|()| spec.check_labels(None))
            .map_err(|error| error.to_string())
    }

    /// The number of the service's tasks in a cluster with this number of nodes.
    #[must_use]
    pub fn tasks(&self, nodes: usize) -> u64 {
        let per_node = self.replicas_per_node;
        let per_node = per_node.map(|each| (each * nodes as f64).ceil() as u64);
        self.replicas.or(per_node).unwrap_or(nodes as u64)
    }
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// A power cut. If `lasts` is set, the machine is switched on again after this time.
    Crash,
    /// The agent is killed (SIGKILL), and its tasks keep running. If `lasts` is set, the agent starts again after this
    /// time.
    Kill,
    /// The agent hands its tasks over and stops, as when its machine shuts down. If `lasts` is set, the agent starts
    /// again after this time.
    Leave,
    /// For `lasts`, the machine is frozen.
    Pause,
    /// For `lasts`, the machine takes the time `work` to handle each event.
    Slow,
    /// For `lasts`, the named machines and the other machines can't reach each other.
    Partition,
    /// For `lasts`, each named machine is cut off from all other machines.
    Isolate,
    /// For `lasts`, each named machine hears all other machines, but no machine hears it.
    Mute,
    /// For `lasts`, all machines hear each named machine, but it hears none.
    Deaf,
    /// For `lasts`, all packets to and from the machine wait. Its timers go on. This is the anomaly of Lifeguard's paper.
    Stall,
    /// Like `machine-links`, but only for what the named machines send.
    Uplinks,
    /// For `lasts`, all links have this `loss`, this `latency`, or both.
    Links,
    /// For `lasts`, all links of the named machines have this `loss`, this `latency`, or both. This applies in both
    /// directions.
    MachineLinks,
    /// The machine's address changes.
    Move,
    /// A machine that is not a member joins.
    Join,
    /// A power cut, after which the machine's disk is empty. It joins as a new node after `lasts`.
    Wipe,
    /// The machine is removed from the cluster by force.
    Remove,
    /// For `lasts`, the disk is full.
    FullDisk,
    /// The next write finds the store damaged.
    Damage,
    /// The wall clock jumps ahead by `by`.
    ClockJump,
}

/// The machines that a fault hits. For the fault `join`, all variants except `Listed` select from the machines that are
/// not members, in order.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(
    untagged,
    expecting = "the number of machines, a share such as \"10 %\", a list of machines from 1, or \"each\""
)]
pub enum Which {
    /// This number of machines, chosen at random from the running ones for each repetition.
    Count(usize),
    /// This share of all machines, chosen at random from the running ones for each repetition.
    Share(Share),
    /// The machines with these numbers, from 1.
    Listed(Vec<usize>),
    /// One machine for each repetition, in order, beginning with the first.
    Each(Each),
}

/// The word `each`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Each {
    /// `each`.
    Each,
}

/// `[[faults]]`: a fault, perhaps with repetitions.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "FaultKeys")]
pub struct FaultPlan {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The time of the fault, counted from the end of the warm-up. Default: 0 s.
    pub at: Time,
    /// The machines that the fault hits. Default: one random machine.
    pub machines: Which,
    /// How long the fault lasts. Without this setting, it lasts until the end of the run. `pause`, `stall` and `wipe` need this
    /// setting.
    pub lasts: Option<Time>,
    /// How often the fault is repeated after the first time. Needs `every`. Default: 0.
    pub repeat: u32,
    /// The time between two repetitions.
    pub every: Option<Time>,
    /// The fault and each repetition are late by a random time up to this. Otherwise they could always hit the same
    /// point in the regular timers of the nodes. Default: 0 s.
    pub jitter: Time,
    /// Only for `slow`: how long the machine needs for each event.
    pub work: Option<Time>,
    /// Only for `clock-jump`: how far the clock jumps.
    pub by: Option<Time>,
    /// Only for `links`, `machine-links` and `uplinks`: the loss.
    pub loss: Option<LossPlan>,
    /// Only for `links`, `machine-links` and `uplinks`: the latency.
    pub latency: Option<LatencyPlan>,
}

/// A fault as the plan's file has it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub(super) struct FaultKeys {
    kind: FaultKind,
    #[serde(default)]
    at: Time,
    #[serde(default = "any_one")]
    machines: Which,
    pub(super) zone: Option<String>,
    lasts: Option<Time>,
    #[serde(default)]
    repeat: u32,
    every: Option<Time>,
    #[serde(default)]
    jitter: Time,
    work: Option<Time>,
    by: Option<Time>,
    loss: Option<LossPlan>,
    latency: Option<LatencyPlan>,
}

impl From<FaultKeys> for FaultPlan {
    fn from(keys: FaultKeys) -> Self {
        Self {
            kind: keys.kind,
            at: keys.at,
            machines: keys.machines,
            lasts: keys.lasts,
            repeat: keys.repeat,
            every: keys.every,
            jitter: keys.jitter,
            work: keys.work,
            by: keys.by,
            loss: keys.loss,
            latency: keys.latency,
        }
    }
}

const fn any_one() -> Which {
    Which::Count(1)
}

impl FaultPlan {
    /// Checks that the settings fit the kind of fault, the cluster, and the duration of the run.
    ///
    /// # Errors
    /// If a setting is missing, out of range, or does not fit the kind.
    pub fn check(&self, cluster: &Cluster, duration: Time) -> Result<(), String> {
        use FaultKind as Kind;
        let kind = self.kind;
        if self.at.0 >= duration.0 {
            return Err("at: the run ends before this fault: make the fault earlier, or the duration longer".to_owned());
        }
        if self.at.0 + self.jitter.0 >= duration.0 {
            return Err("jitter: the run may end before this fault: make the jitter smaller, or the duration longer".to_owned());
        }
        if self.repeat > 0 && self.every.is_none() {
            return Err(
                "`repeat` needs the setting `every`, the time between two repetitions".to_owned(),
            );
        }
        if self.repeat > 0 && self.every.is_some_and(|every| self.jitter.0 > every.0) {
            return Err("jitter: must not be longer than `every`".to_owned());
        }
        if self.repeat > REPETITIONS_MAX {
            return Err(format!("repeat must be at most {REPETITIONS_MAX}"));
        }
        let lasts = matches!(kind, Kind::Pause | Kind::Stall | Kind::Wipe);
        if lasts && self.lasts.is_none() {
            return Err(
                format!("the fault `{kind:?}` needs the setting `lasts`, its duration")
                    .to_lowercase(),
            );
        }
        if (kind == Kind::Slow) != self.work.is_some() {
            return Err(
                "the fault `slow` needs the setting `work`, the time for each event; no other fault may have it"
                    .to_owned(),
            );
        }
        if (kind == Kind::ClockJump) != self.by.is_some() {
            return Err(
                "the fault `clock-jump` needs the setting `by`, how far the clock jumps; no other fault may have it"
                    .to_owned(),
            );
        }
        let has_links = self.loss.is_some() || self.latency.is_some();
        if matches!(kind, Kind::Links | Kind::MachineLinks | Kind::Uplinks) != has_links {
            return Err(
                "the faults `links`, `machine-links` and `uplinks` need `loss` or `latency`; no other fault may have them"
                    .to_owned(),
            );
        }
        if kind == Kind::Links && self.machines != any_one() {
            return Err(
                "the fault `links` affects all machines: remove `machines`, or use `machine-links`"
                    .to_owned(),
            );
        }
        let pool = if kind == Kind::Join {
            cluster.outside
        } else {
            cluster.nodes + cluster.outside
        };
        if pool == 0 {
            return Err("no machine can join: set cluster.outside".to_owned());
        }
        self.machines.check(cluster.nodes + cluster.outside, pool)
    }
}

impl Which {
    /// Checks this choice among all `machines`. A number or a share refers to the `pool` of machines that the fault can hit.
    fn check(&self, machines: usize, pool: usize) -> Result<(), String> {
        match self {
            Self::Count(0) => Err("machines: must be at least 1".to_owned()),
            Self::Count(count) if *count > pool => Err(format!(
                "machines: {count} are too many: this fault can hit only {pool} machines"
            )),
            Self::Share(share) if share.0 > 0.0 && share.0 * (pool as f64) < 0.5 => Err(format!(
                "machines: this share of {pool} machines rounds to no machine: use a larger share, or a number"
            )),
            Self::Listed(listed) if listed.is_empty() => {
                Err("machines: the list is empty: name at least one machine".to_owned())
            }
            Self::Listed(listed) => {
                match listed.iter().find(|one| !(1..=machines).contains(*one)) {
                    Some(one) => Err(format!(
                        "machines: there is no machine {one}, only 1 to {machines}"
                    )),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}
