//! The configuration and the stored state with which a peer starts.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use shoal_membership::{Addresses, ClusterId, NodeId, Profile, SecretKey};

use crate::{
    lease::{Granted, Kept},
    observed::Verifier,
    placement::LoadCaps,
    registry::SignedBytes,
    spec::ServiceSpec,
    task::TaskReport,
    view::NodeFacts,
};

/// The times that a peer uses. Each has a default, or one for each of the profiles `lan` and `edge`.
#[derive(Clone, Debug)]
pub struct Timing {
    /// For this time after its start, a node lets members own slots even if it has not heard from them yet. It also
    /// waits this long for a first sync before it starts or stops tasks. `lan` 5 s, `edge` 30 s.
    pub boot_grace: Duration,
    /// How long the others wait for a node that has announced a short absence. 30 s.
    pub away_limit: Duration,
    /// How long a node waits before it takes over a slot that another living node runs. The time doubles with each
    /// takeover within ten minutes, at most five times. `lan` 10 s, `edge` 60 s. With 0, the new task starts at once,
    /// and the other node still keeps its task until the new one runs.
    pub hold_down: Duration,
    /// How long two root digests must differ before a sync starts. A random time up to this length is added. After an
    /// order, the next plan also waits for this time, because more orders may follow. `lan` 150 ms, `edge` 1 s.
    pub sync_delay: Duration,
    /// The average time between two comparisons of the member list with a random peer. While no member changes, it
    /// grows up to seven times this. `lan` 5 s, `edge` 20 s.
    pub member_sync_interval: Duration,
    /// How long a node waits for the answer to a question. `lan` 5 s, `edge` 20 s.
    pub question_timeout: Duration,
    /// How long a write waits for confirmations by other nodes. 5 s.
    pub write_timeout: Duration,
    /// How long a leaving node waits for others to take over its tasks. 90 s: slow machines need that long to fetch an
    /// image and start a container. The node doesn't wait for tasks that no other node can run. `TimeoutStopSec` in
    /// `shoal.service` must be longer than this plus the time in which tasks stop.
    pub leave_limit: Duration,
    /// The average time between the first two attempts to reach a member that is down. The time doubles with each
    /// attempt, at most five times. `lan` 1 s, `edge` 3 s.
    pub announce_delay: Duration,
    /// How long a member must be silent to be evicted. Only the uptime of the node that evicts it counts. 30 days.
    pub forget_after: Duration,
    /// The minimum age at which a tombstone is purged. 1 h.
    pub tombstone_age: Duration,
}

impl Timing {
    /// After a member has changed, a node compares its member list with a peer's within this time.
    pub const MEMBER_SYNC_AFTER_CHANGE: Duration = Duration::from_secs(1);

    /// The default times of a profile.
    #[must_use]
    pub fn of(profile: Profile) -> Self {
        let seconds = Duration::from_secs;
        let edge = profile == Profile::Edge;
        let either = |lan: Duration, slow: Duration| if edge { slow } else { lan };
        Self {
            boot_grace: either(seconds(5), seconds(30)),
            away_limit: seconds(30),
            hold_down: either(seconds(10), seconds(60)),
            sync_delay: either(Duration::from_millis(150), seconds(1)),
            member_sync_interval: either(seconds(5), seconds(20)),
            question_timeout: either(seconds(5), seconds(20)),
            write_timeout: seconds(5),
            leave_limit: seconds(90),
            announce_delay: either(seconds(1), seconds(3)),
            forget_after: seconds(30 * 86_400),
            tombstone_age: seconds(3600),
        }
    }

    /// How long a node waits for news that may be on its way. By then, a sync has begun if a rumour was lost.
    pub(crate) fn wait_for_news(&self) -> Duration {
        self.sync_delay.saturating_mul(2)
    }
}

/// The identity and the settings of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The node's secret key.
    pub secret: SecretKey,
    /// The cluster to which the node belongs.
    pub cluster: ClusterId,
    /// The addresses at which other nodes reach this one.
    pub addresses: Addresses,
    /// Properties of the machine.
    pub facts: NodeFacts,
    /// The node's first labels. They are ignored if the registry already has a spec of this node.
    pub labels: BTreeMap<String, String>,
    /// The kind of network.
    pub profile: Profile,
    /// The times that this node uses. Normally [`Timing::of`] the profile.
    pub timing: Timing,
    /// The settings of the failure detector. `None`: the defaults of the profile.
    pub swim: Option<shoal_membership::Config>,
    /// Whether peers compare and sync their states. Without this, changes only spread as rumours, and a lost rumour is
    /// never repeated. Turn it off only in experiments.
    pub anti_entropy: bool,
    /// Whether placement limits the load of a node. All nodes of a cluster must agree on this. Turn it off only
    /// in experiments.
    pub load_caps: LoadCaps,
    /// The seed of all random choices.
    pub seed: u64,
    /// Checks the signatures of records. The agent uses [`PlainVerifier`](crate::observed::PlainVerifier).
    pub verifier: Arc<dyn Verifier>,
    /// Only for the founder of the cluster: the cluster's id was made from this random number and the founder's key.
    pub founder_nonce: Option<[u8; 16]>,
}

/// The state of earlier runs that a peer starts with.
#[derive(Clone, Debug, Default)]
pub struct Memory {
    /// The generation of this node's writes, and the number of the last one. For a new store: a random generation,
    /// and 0.
    pub author: (u64, u64),
    /// An incarnation that is at least as high as all that this node has used.
    pub incarnation: u64,
    /// All writes on the disk.
    pub writes: Vec<SignedBytes>,
    /// The known members and their last known addresses.
    pub members: Vec<(NodeId, Addresses)>,
    /// How long this node has not heard from each silent member. Only its own uptime counts.
    pub silences: BTreeMap<NodeId, Duration>,
    /// The tasks that the runtimes still have, running or ended.
    pub tasks: Vec<Adopted>,
    /// The state of this node as a voter for leases. The driver must have made it with
    /// [`next_run`](Kept::next_run), and it must be on the disk. The default can't vote.
    pub voter: Kept,
    /// The leases that this node has granted in its last run: see `Effect::HandOver`.
    pub granted: Option<Granted>,
    /// How many times in a row the machine has booted within an hour after its previous boot. 0: before its last boot,
    /// more than an hour had passed.
    pub reboots: u32,
}

/// A task that was started by an earlier run of the agent.
#[derive(Clone, Debug)]
pub struct Adopted {
    /// The last known report of the task.
    pub report: TaskReport,
    /// The spec with which the task was started.
    pub spec: Arc<ServiceSpec>,
}

/// What a driver must store in one file with the state from [`Effect::Keep`](super::Effect::Keep).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MoreVotes {
    /// The node's state as a voter of its zone.
    pub zone: Vec<u8>,
    /// Its records of mirrored volumes.
    pub records: Vec<u8>,
}

impl MoreVotes {
    /// Those of a node without records.
    #[must_use]
    pub const fn of_zone(zone: Vec<u8>) -> Self {
        Self {
            zone,
            records: Vec::new(),
        }
    }
}
