//! What alarms are about. Each subject has at most one alarm, and gets its own messages.

use serde::{Deserialize, Serialize};
use shoal_membership::NodeId;

use crate::task::ServiceId;

/// Alarms are shown in this order. Agents store these, so keep the names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    /// The node with this id is down.
    Node(String),
    /// A disk of the node with this id is nearly full.
    Disk(String),
    /// The container engine of the node with this id does not answer.
    Engine(String),
    /// This node and another one hold different states of the cluster, and syncs don't change that.
    State,
    /// A container that is no task may write to the service's data.
    OtherWriter(ServiceId),
    /// The service does not stay up, can't start, or can't be reached.
    Service(ServiceId),
    /// No machine of this zone holds this floating address.
    Address(String, std::net::IpAddr),
    /// Visitors of this URL see an error.
    Site(String),
    /// The certificate of this URL is near its end, or some of its tasks don't answer.
    SiteWarning(String),
    /// The copies of the slot with this name keep failing, or are late.
    Copies(String),
    /// A copy of the slot with this name is damaged.
    CopyDamage(String),
    /// A failover of the slot with this name would lack room.
    Room(String),
    /// The app of the slot with this name has failed the drill of its copy.
    Drill(String),
    /// The image of the service with this name can't be copied.
    Image(String),
    /// Scheduled backups fail.
    Backups,
    /// The last backup is damaged.
    BackupDamage,
    /// The app with this name has failed the drill of its backup.
    BackupDrill(String),
    /// The slot with this name has got older data, at this time in seconds since 1970.
    Restore(String, u64),
}

impl Subject {
    /// The node that is down.
    #[must_use]
    pub fn dead_node(&self) -> Option<NodeId> {
        match self {
            Self::Node(id) => id.parse().ok(),
            _ => None,
        }
    }

    /// The name of the slot whose copies it is about.
    #[must_use]
    pub fn slot(&self) -> Option<&str> {
        match self {
            Self::Copies(slot)
            | Self::CopyDamage(slot)
            | Self::Room(slot)
            | Self::Drill(slot)
            | Self::Restore(slot, _) => Some(slot),
            _ => None,
        }
    }

    /// Whether it tells of one event, so that its end is no news.
    #[must_use]
    pub const fn is_event(&self) -> bool {
        matches!(self, Self::Restore(..))
    }

    /// A word for programs: what has happened when the alarm begins, or when it ends.
    #[must_use]
    pub const fn kind(&self, begins: bool) -> &'static str {
        let [beginning, end] = match self {
            Self::Node(_) => ["node-down", "node-up"],
            Self::Service(_) | Self::OtherWriter(_) => ["service-failing", "service-recovered"],
            Self::Address(..) => ["address-down", "address-up"],
            Self::Site(_) => ["site-broken", "site-recovered"],
            Self::SiteWarning(_) => ["site-warning", "site-recovered"],
            Self::Engine(_) => ["engine-down", "engine-up"],
            Self::State => ["state-differs", "state-agrees"],
            Self::Disk(_) => ["disk-full", "disk-recovered"],
            Self::Copies(_)
            | Self::CopyDamage(_)
            | Self::Room(_)
            | Self::Drill(_)
            | Self::Image(_) => ["copies-failing", "copies-recovered"],
            Self::Backups | Self::BackupDamage | Self::BackupDrill(_) => {
                ["backups-failing", "backups-recovered"]
            }
            Self::Restore(..) => ["data-restored"; 2],
        };
        if begins { beginning } else { end }
    }
}
