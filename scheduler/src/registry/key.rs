//! Keys of the registry's entries.

use std::fmt;

/// The maximum length of a namespace or a kind, in bytes.
const WORD_BYTES_MAX: usize = 64;
/// The maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 256;

/// The key of an entry: a namespace, a kind, and a name that is unique within the two.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode)]
pub struct Key {
    /// `default` for users' orders, `system` for what nodes find out or decide by themselves.
    pub namespace: String,
    /// The kind of entry: see [`kind`]. Entries of a kind that this version doesn't know are kept and passed on.
    pub kind: String,
    /// The name within the kind.
    pub name: String,
}

/// The kinds of entries that this version knows, and the names of such entries.
pub mod kind {
    /// A service. Name: the service's name.
    pub const SERVICE: &str = "service";
    /// A network that services share. Name: the network's name.
    pub const NETWORK: &str = "network";
    /// A secret, without its value. Name: the secret's name.
    pub const SECRET: &str = "secret";
    /// A config, without its contents. Name: the config's name.
    pub const CONFIG: &str = "config";
    /// A piece of the contents of a secret (encrypted) or a config. It never changes. Name: the file's id, a dot,
    /// and the number of the piece.
    pub const CONTENTS: &str = "contents";
    /// The key of a secret's contents, sealed to each node that may open it. Name: the secret's id.
    pub const SEALED: &str = "sealed";
    /// The settings of the cluster. Name: `cluster`.
    pub const CLUSTER: &str = "cluster";
    /// The settings that users chose for a node. Name: the node's id.
    pub const NODE: &str = "node";
    /// An admission: the public key of a current or former member. Name: the node's id.
    pub const MEMBER: &str = "member";
    /// Facts about a node's machine. Name: the node's id.
    pub const FACTS: &str = "facts";
    /// A removal of a node, which revokes its key. It can't be undone. Name: the removed node's id, a dot,
    /// and the id of the node that removed it.
    pub const REVOCATION: &str = "revocation";
    /// A member's list of writes by removed or demoted nodes that others should accept. Name: the member's id, a dot,
    /// and a hash of the payload.
    pub const ENDORSEMENT: &str = "endorsement";
    /// A demotion: new orders that the node signs don't count. It never changes. Name: the node's id, a dot,
    /// the id of the node that demoted it, a dot, and a random number.
    pub const DEMOTION: &str = "demotion";
    /// The end of a demotion. It never changes. Name: the demotion's name, a dot, and the id of the
    /// node that signed it.
    pub const PROMOTION: &str = "promotion";
    /// A demoted node's confirmation that it has heard of its demotion. Name: the demotion's name, a dot,
    /// and a hash of the payload.
    pub const RESIGNATION: &str = "resignation";
    /// The public half of a join token. Name: the token's id.
    pub const TOKEN: &str = "token";
    /// One use of a join token. Name: the token's id, a dot, and the id of the node that joined.
    pub const TOKEN_USE: &str = "token-use";
    /// The node that holds a slot's local volumes. Name: the id of the service that began with them, a dot, and the
    /// slot. If another node writes the entry, the name has another dot and the id of the home's node at its end.
    /// Managers do this for demoted nodes, and when a user gives a slot a volume that is left on a node.
    pub const VOLUME_HOME: &str = "volume-home";
    /// A user's order to move a slot with its data to another node. The node that has the data removes the entry when
    /// the move is over. Name: as for a volume home, without a node.
    pub const VOLUME_MOVE: &str = "volume-move";
    /// A snapshot of a slot's volumes on a node, or why there is none. Name: as for a volume home, a dot, the id of the
    /// node, a dot, and a word: see [`CopyTopic`](crate::volume::CopyTopic).
    pub const VOLUME_COPY: &str = "volume-copy";
    /// What a manager has found out about copies and backups, for users. No decision depends on it. Name: the node's id.
    pub const DATA_REPORT: &str = "data-report";
    /// The last [drill](crate::recovery::Drill) of an app. Name: its source, a dot, and the app.
    pub const DRILL: &str = "drill";
    /// The [newer images](crate::app::Updates) of an app, and its last update to them. Name: the app.
    pub const IMAGE_UPDATES: &str = "image-updates";
    /// The [gate](crate::maintenance::Gate) of a round of maintenance. Name: `gate`.
    pub const MAINTENANCE: &str = "maintenance";
    /// The outcome of an update. Name: the service's id, a dot, the update's id, a dot, and a word:
    /// see [`Finding`](crate::update::Finding).
    pub const UPDATE: &str = "update";
    /// One node's count of a job's finished runs. The numbers in it only grow. Name: the service's id, a dot,
    /// the id of the write that asked for the job, a dot, and the node's id.
    pub const JOB: &str = "job";
    /// Tombstones of one node that all nodes may drop. Name: the id of that node, which also writes the entry.
    pub const PURGE: &str = "purge";
    /// An eviction: a member was silent for too long. Name: the member's id.
    pub const EVICTION: &str = "eviction";
    /// The nodes that vote on the leases of singletons. Name: `voters`.
    pub const VOTERS: &str = "voters";
    /// A grant, the end of a grant, a lock or the end of locks. It never changes. Name: a hash of its content, a dot, and
    /// the id of the node that wrote it.
    pub const ACT: &str = "act";
    /// A node has seen an admin's grant end. It never changes. Name: the id of the end, a dot, and the node's id.
    pub const WITNESS: &str = "witness";
    /// The quota of a namespace. Name: the namespace.
    pub const QUOTA: &str = "quota";
    /// The history of an app, and its operation: see [`crate::app`]. Name: that of its stack.
    pub const APP: &str = "app";
    /// A volume home, a copy or finished runs of a service that runs in each zone, a node's footprints or maintenance, or a worker's report about data. It is never
    /// removed, and branches don't get those of other zones. Name: the zone, the kind and the name that the entry would have
    /// otherwise, and the id of the node that wrote it, with dots between them.
    pub const ZONE_DATA: &str = "zone-data";
    /// The first voters of a zone. Name: the zone.
    pub const ZONE_VOTERS: &str = "zone-voters";
}

impl Key {
    /// A key in the namespace of users' orders.
    #[must_use]
    pub fn of(kind: &str, name: impl Into<String>) -> Self {
        Self {
            namespace: "default".into(),
            kind: kind.into(),
            name: name.into(),
        }
    }

    /// A key in the namespace of what nodes find out or decide by themselves.
    #[must_use]
    pub fn system(kind: &str, name: impl Into<String>) -> Self {
        Self {
            namespace: "system".into(),
            kind: kind.into(),
            name: name.into(),
        }
    }

    /// The zone to which the entry belongs. `None`: all nodes hold it.
    #[must_use]
    pub fn zone(&self) -> Option<&str> {
        (self.kind == kind::ZONE_DATA).then(|| self.name.split('.').next())?
    }

    /// Whether no part is empty or too long.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let word = |text: &str| !text.is_empty() && text.len() <= WORD_BYTES_MAX;
        word(&self.namespace)
            && word(&self.kind)
            && !self.name.is_empty()
            && self.name.len() <= NAME_BYTES_MAX
    }

    /// A 64-bit digest of the key.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let mut hash = blake3::Hasher::new();
        for part in [&self.namespace, &self.kind, &self.name] {
            hash.update(&(part.len() as u64).to_le_bytes())
                .update(part.as_bytes());
        }
        super::first_u64(&hash.finalize())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.namespace, self.kind, self.name)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
