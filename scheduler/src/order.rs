//! Orders, which are changes that a user asks for, and their results. An order becomes one or more writes of the
//! registry.

mod app;
mod error;

use std::{collections::BTreeSet, time::Duration};

pub use app::{AppOptions, AppOrder};
use bytes::Bytes;
pub use error::OrderError;
use shoal_membership::NodeId;

use crate::{
    access::{Grant, GrantId, Quota},
    file::SealedKeys,
    payload::TokenRecord,
    registry::{JoinTerms, Unsigned},
    spec::{ClusterSpec, FileKind, FileSpec, NetworkSpec, NodeSpec},
    task::{FileId, NetworkId, ServiceId, Slot},
};

/// A change that a user asks for.
#[derive(Clone, Debug, PartialEq)]
pub enum Order {
    /// Create a service. Its name must be free.
    CreateService {
        /// Docker's `ServiceSpec`.
        spec_json: String,
    },
    /// Replace a service's spec.
    UpdateService {
        /// The service to change.
        service: ServiceId,
        /// The version that the change is based on. If the service has got another spec since, the order is refused.
        version: u64,
        /// The whole new spec. `None`: return to the spec before the last update.
        spec_json: Option<String>,
    },
    /// Carry out this `UpdateService`, and keep the service's conflicting changes. A plain update discards them.
    KeepConflicts(Box<Order>),
    /// Remove a service and its tasks.
    RemoveService {
        /// The service to remove.
        service: ServiceId,
    },
    /// Create a network that services share. Its name must be free.
    CreateNetwork {
        /// The network to create.
        spec: NetworkSpec,
    },
    /// Remove a network that no service uses.
    RemoveNetwork {
        /// The network to remove.
        network: NetworkId,
    },
    /// Create a secret or a config. Its name must be free.
    CreateFile(Box<NewFile>),
    /// Change the labels of a secret or a config.
    UpdateFile {
        /// The secret or config to change.
        file: FileId,
        /// The version that the change is based on. If the file has another version now, the order is refused.
        version: u64,
        /// The whole new spec.
        spec: FileSpec,
    },
    /// Remove a secret or a config that no service uses.
    RemoveFile {
        /// The secret or config to remove.
        file: FileId,
    },
    /// Change the labels, role or availability of a node.
    UpdateNode {
        /// The node to change.
        node: NodeId,
        /// The version that the change is based on. If the node has another version now, the order is refused.
        version: u64,
        /// The whole new spec.
        spec: NodeSpec,
    },
    /// Remove a node from the cluster and revoke its key. Refused while the node is up, unless `force` is set.
    RemoveNode {
        /// The node to remove.
        node: NodeId,
        /// Remove it even if it is up.
        force: bool,
    },
    /// Remove a node that was stolen. After that, its writes count only if the node that takes this order already holds
    /// them, or if a user accepts them.
    RemoveStolenNode {
        /// The stolen node.
        node: NodeId,
    },
    /// Accept or drop writes that this node holds back because they may come from a thief.
    SettleHeldBack {
        /// Hashes of the writes. Empty: all of them.
        writes: BTreeSet<u128>,
        /// Whether the writes are accepted.
        is_accepted: bool,
    },
    /// Create a join token.
    CreateToken {
        /// How long it is valid. `None`: it never expires.
        ttl: Option<Duration>,
        /// How many nodes may use it. `None`: any number.
        uses: Option<u32>,
        /// Whether it is a standing token. `RotateTokens` removes all of these, and so does the removal or demotion of
        /// a node.
        is_standing: bool,
    },
    /// Remove all standing join tokens.
    RotateTokens,
    /// Change the settings of the cluster.
    UpdateCluster {
        /// The version that the change is based on. If the cluster's spec has another version now, the order is
        /// refused.
        version: u64,
        /// The whole new spec.
        spec: ClusterSpec,
    },
    /// Make the node that takes this order the only voter for leases. Refused while most voters can vote. Voters that
    /// can't vote must be off. Otherwise, singletons may run twice.
    StartVoters {
        /// Whether the user has confirmed that these voters are off.
        force: bool,
    },
    /// Change how long leases last. Refused if the voters are too slow for that.
    UpdateVoters {
        /// The new length.
        length: Duration,
    },
    /// Remove a join token.
    RemoveToken {
        /// The id of the token.
        id: String,
    },
    /// Let a slot start without the local volume that it is bound to. Refused while a task of the slot runs
    /// with that volume, unless `force` is set.
    ReleaseVolume {
        /// The service of the slot.
        service: ServiceId,
        /// The slot.
        slot: Slot,
        /// Release the volume even if a task runs with it.
        force: bool,
    },
    /// Let a slot run on a node with the local volumes that exist there, such as those of a removed service.
    AdoptVolume {
        /// The service of the slot.
        service: ServiceId,
        /// The slot.
        slot: Slot,
        /// The node with the volumes.
        node: NodeId,
        /// Do it even if the slot runs with its own data, or if the node is down or may have no such volume.
        force: bool,
    },
    /// Move a slot with its data to another node. Slots that share its volumes move along.
    MoveVolume {
        /// The service of the slot.
        service: ServiceId,
        /// The slot.
        slot: Slot,
        /// The node that gets the data. `None`: cancel an earlier order.
        node: Option<NodeId>,
        /// The maximum rate while the tasks still run, in bytes per second. 0: no limit.
        rate_max: u64,
    },
    /// Make a node the home of a slot, because a user has restored the slot's volumes there.
    RecordRestore {
        /// The service of the slot.
        service: ServiceId,
        /// The slot.
        slot: Slot,
        /// The node with the volumes.
        node: NodeId,
        /// Their names on the node's engine.
        volumes: Vec<String>,
        /// When the snapshot was taken (wall time since 1970).
        taken_at: Duration,
    },
    /// Forget a snapshot that is about to be deleted. Refused if it is the newest copy of a slot that gets copies.
    ForgetSnapshot {
        /// The driver's name for the snapshot.
        snapshot: String,
    },
    /// Forget a local volume after its data was removed. Refused if an existing slot uses the volume.
    ForgetVolume {
        /// The node that had it.
        node: NodeId,
        /// Its name on the node's engine.
        volume: String,
    },
    /// Give a key rights.
    AddPerson(Box<Grant>),
    /// End all grants of the person with this name. What the person has ordered stays.
    RemovePerson(String),
    /// Set the quota of a namespace. `None`: remove it.
    SetQuota(String, Option<Quota>),
    /// From now on, take only orders that a person has signed. `false`: end that.
    SetLock(bool),
    /// Store the public half of a join token with this id. The driver turns a person's `CreateToken` into this.
    AddToken(String, TokenRecord),
    /// Carry out this order for the person with this grant. If the person's key can sign, nothing is written, and the answer
    /// is [`OrderError::NeedsSignature`].
    By(GrantId, Box<Order>),
    /// Carry out a drafted order, with the person's signature.
    Signed(Box<Drafted>, String),
}

/// Any change that a user asks for. [`Order`] can't get further variants, so these are here.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Command {
    /// Carry out an order.
    Order(Order),
    /// Carry out an order about the data that this zone has of a service for each zone.
    InZone(String, Order),
    /// Like [`Order::AddToken`], for a token whose machines join a zone, or are workers.
    AddToken {
        /// The id of the token.
        id: String,
        /// Its public half.
        record: TokenRecord,
        /// What it makes of its machines.
        terms: JoinTerms,
    },
    /// Like [`Order::By`].
    By(GrantId, Box<Command>),
    /// Change an app.
    App(Box<AppOrder>),
    /// End the operation of an app.
    Cancel {
        /// The name of the app.
        app: String,
        /// Do it even if the app stays half changed.
        force: bool,
    },
}

/// An order that waits for its person's signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drafted {
    /// Its writes.
    pub writes: Unsigned,
    /// The id for the receipt.
    pub id: String,
    /// The warnings for the receipt.
    pub warnings: Vec<String>,
}

/// A secret or a config to create. A secret's value is already encrypted here.
#[derive(Clone, Debug, PartialEq)]
pub struct NewFile {
    /// Secret or config.
    pub kind: FileKind,
    /// Its id, chosen at random.
    pub id: FileId,
    /// Its name, labels and other settings.
    pub spec: FileSpec,
    /// Its contents. Those of a secret are encrypted.
    pub contents: Bytes,
    /// A digest that identifies a secret's value without revealing it.
    pub digest: String,
    /// The key of a secret's contents, sealed to each node that keeps it.
    pub sealed: SealedKeys,
}

/// How many nodes should hold a write on disk before it is acknowledged. If that takes too long, the write is
/// acknowledged with a warning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WriteConcern {
    /// This node only.
    Local,
    /// This node and one other live node, if there is one.
    #[default]
    One,
    /// More than half of the roster: the members that were neither removed nor evicted.
    Majority,
    /// The whole roster.
    All,
}

impl WriteConcern {
    const ALL: [Self; 4] = [Self::Local, Self::One, Self::Majority, Self::All];

    /// The name in the options of commands and in requests to the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::One => "one",
            Self::Majority => "majority",
            Self::All => "all",
        }
    }

    /// The write concern with this name, if there is one.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|concern| concern.name() == name)
    }
}

/// The result of an order that was carried out. Its writes are on the disks of `holders` nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The id of the object that was created or changed. For a new token: the token itself.
    pub id: String,
    /// The number of nodes that hold the write on disk, this one included.
    pub holders: u32,
    /// Warnings for the user, such as fewer holders than asked for, or ports that no node listens on.
    pub warnings: Vec<String>,
}
