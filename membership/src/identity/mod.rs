//! Keys, the ids of nodes and clusters (which are hashes of keys), and the types of all other ids.

mod base36;
mod cluster_id;
mod key;
mod node_id;
mod object_id;
mod own_signatures;

pub use base36::{Base36, ParseIdError};
pub use cluster_id::ClusterId;
pub use key::{BadKey, BadSignature, PublicKey, SecretKey, Signature};
pub use node_id::NodeId;
pub use object_id::{FileId, NetworkId, ServiceId, TaskId};
pub use own_signatures::remember_own_signatures;
