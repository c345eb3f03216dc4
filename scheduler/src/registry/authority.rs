//! Decides which node may write which entry.
//!
//! Any member that was not demoted may write users' orders: it signs on behalf of the user who gave the order. Most
//! facts about a machine can be written only by that machine. Facts have keys of their own, so a fact never restores an
//! entry that a user has removed.
//!
//! The decision depends on the write alone, so all nodes apply the same rule to every write that they receive. If it
//! depended on what a node happens to know, nodes could hold different entries for good.

use shoal_membership::NodeId;

use super::{Key, Write, kind};
use crate::payload::VolumeHome;

/// What a write is about. This decides which nodes may write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The node that signs, and its tasks. Any member may write this, even a demoted one.
    Author,
    /// A node other than the author. Only that node may write this, so the write is refused.
    Another,
    /// The cluster. Any member that was not demoted may write this.
    Cluster,
}

/// The subject of a write by this author.
///
/// | kind | who may write it | what a hostile member gains |
/// |---|---|---|
/// | `facts` | the node in its name | nothing |
/// | `purge` | the node in its name, unless demoted, since it also names writes of other nodes | it removes entries, as with tombstones |
/// | `revocation`, `endorsement` | the member in its name that signs it, unless demoted | removals in its own name, which any member may order |
/// | `demotion`, `promotion` | the member in its name that signs it: see `demotion.rs` | the same as with removals |
/// | `resignation` | the demoted node in its name | nothing |
/// | `job` | the node in its name. Any member that is not demoted may remove it | runs are repeated, as if a user had ordered the job again |
/// | `volume-home` | the node that it names as home, unless demoted. If the key ends with that node's id: any member that is not demoted. Any such member may remove it | a slot's home, until the node that runs the slot claims it back |
/// | `volume-copy` | any member that is not demoted, since the home writes it for the keeper | data of its choice after a restore |
/// | `zone-data` | the node in its name. A demoted node's entries count only in its own zone | the homes and copies of that zone |
/// | `eviction` | any member that is not demoted, since the evicted node is away. That node may remove it, too | the node is off the roster until it is back |
/// | `update` | any member that is not demoted, since all see the same tasks | it pauses, ends or rolls back an update |
/// | `app` | any member that is not demoted, since any of them may finish an operation | in a locked cluster, it delays or drops an app's changes, and changes its history and the options of its next `up` |
/// | `sealed` | any member that is not demoted, since no node can tell who can open the secret | nodes lose a secret's key, as if the secret were removed |
/// | `voters` | any member that is not demoted, since any of them may replace voters | it grants leases alone, so singletons may run twice |
/// | `member`, `token-use` | the member that admits a machine, unless demoted | machines of its choice, as with a token |
/// | `act`, `witness` | the member in its name that signs it, unless demoted | grants of its choice, until the cluster is locked: see `may.rs` |
/// | all others | any member that is not demoted | anything that users may order |
///
/// Kinds that this version doesn't know count as users' orders. Later versions may judge them differently.
#[must_use]
pub fn subject(author: NodeId, key: &Key, payload: Option<&[u8]>) -> Subject {
    let name = key.name.as_str();
    // An id in another spelling is not the author's.
    let is_author = |node: &str| node == author.to_string();
    let (is_own, if_own) = match (key.kind.as_str(), payload) {
        (kind::FACTS, _) => (is_author(name), Subject::Author),
        (kind::PURGE, _) => (is_author(name), Subject::Cluster),
        (kind::REVOCATION, _) => (is_author(last_part(name)), Subject::Cluster),
        (kind::JOB | kind::ZONE_DATA, Some(_)) => (is_author(last_part(name)), Subject::Author),
        (kind::RESIGNATION, _) => {
            let node = name.split('.').next().unwrap_or_default();
            (is_author(node), Subject::Author)
        }
        // A volume home decides where a service runs, and so which node can open its secrets.
        (kind::VOLUME_HOME, Some(payload)) => {
            let home = serde_json::from_slice::<VolumeHome>(payload);
            let is_proper = home.is_ok_and(|home| match name.split('.').nth(2) {
                Some(node) => node == home.node,
                None => is_author(&home.node),
            });
            (is_proper, Subject::Cluster)
        }
        // The author was evicted and is back.
        (kind::EVICTION, None) if is_author(name) => return Subject::Author,
        // Endorsements, demotions and promotions by another node than the one in their name are
        // invalid: see `is_proper`.
        _ => return Subject::Cluster,
    };
    match is_own {
        true => if_own,
        false => Subject::Another,
    }
}

/// Whether demoted nodes may write some entries of this kind. Their version vectors may contain any numbers, and later
/// writes of other nodes take these numbers over. So such an entry does not show what a third node has written.
pub(super) fn is_open_to_demoted(key: &Key) -> bool {
    matches!(
        key.kind.as_str(),
        kind::FACTS
            | kind::JOB
            | kind::ZONE_DATA
            | kind::RESIGNATION
            | kind::EVICTION
            | kind::DEMOTION
            | kind::PROMOTION
    )
}

/// The part after the last dot, or nothing if there is no dot.
fn last_part(name: &str) -> &str {
    name.rsplit_once('.').map_or("", |(_, last)| last)
}

impl Write {
    /// What this write is about: see [`subject`].
    #[must_use]
    pub fn subject(&self) -> Subject {
        subject(self.author.node, &self.key, self.payload.as_deref())
    }
}
