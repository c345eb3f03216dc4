//! The agent's data directory: the node's key, its cluster with the members, and the registry.
//!
//! Runtimes store their tasks themselves. All functions here block: call them on a thread that
//! may wait. Nothing is written while nothing changes, because writes wear out SD cards.
//!
//! A damaged registry or `cluster.json` is renamed and never used again. Other nodes, if there are any, then send its
//! content. A damaged key is an error. Key and cluster have files of their own, so that they survive a damaged
//! registry.
//!
//! ```text
//! DATA-DIR/lock                    locked by the agent that uses this directory
//! DATA-DIR/node.key                the seed of the node's key in hexadecimal, readable by its owner only
//! DATA-DIR/cluster.json            the cluster, its members, admissions and removals
//! DATA-DIR/registry.redb           all signed writes, and the counter of this node's own writes
//! DATA-DIR/voter                   this node's promises as a voter for the leases of singletons
//! DATA-DIR/standing-token          the join token that `docker swarm join-token` shows, readable by its owner only
//! DATA-DIR/advertise               the address or interface that a user gave with `join` or `init`
//! DATA-DIR/boots                   the number of this machine's early reboots in a row
//! DATA-DIR/inactive                exists if the node left its cluster and is in no other
//! DATA-DIR/only-on-this-node.json  changes that only this node had when it was removed
//! DATA-DIR/*.damaged-N             damaged files
//! DATA-DIR/format-1/               the files from before a migration
//! DATA-DIR/set-aside-N/            the files of a cluster that this node left
//! ```

mod advertised;
mod boots;
mod cluster_file;
mod damaged;
mod database;
mod error;
mod failure;
mod file;
mod format_1;
mod identity;
mod inactive;
mod key_file;
mod left_behind;
mod lock;
mod quiet;
mod record;
mod set_aside;
mod voter_file;

pub use advertised::{advertised, keep_advertised};
pub use boots::count_boots;
pub use cluster_file::{ClusterFileError, KnownCluster, KnownMember};
pub use database::{Opened, REGISTRY_FILE, Store};
pub use error::{FormatError, StoreError};
pub use format_1::migrate;
pub use identity::{Identity, IdentityError, is_in_cluster};
pub use inactive::{is_inactive, set_active, set_inactive};
pub use key_file::KeyFileError;
pub use left_behind::{LEFT_BEHIND_FILE, leave_behind};
pub use lock::{DirectoryLock, LockError};
pub(crate) use set_aside::REPLICAS;
pub use set_aside::{STANDING_TOKEN_FILE, WORKER_TOKEN_FILE, set_aside, set_cluster_aside};
pub use shoal_host::disk_error::DiskError;
pub use voter_file::{
    found_voters, load_all_votes, load_more_votes, load_votes, save_all_votes, save_more_votes,
    save_votes,
};

#[cfg(test)]
mod tests;
