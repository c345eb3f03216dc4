//! The released type of alarms' subjects. It can't grow, so one of its subjects stands for several of today's.

use serde::{Deserialize, Serialize};
use shoal_scheduler::{condition, task::ServiceId};

/// What an alarm is about. Alarms are shown in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    /// The node with this id is down.
    Node(String),
    /// A disk of the node with this id is nearly full.
    Disk(String),
    /// The container engine of the node with this id does not answer.
    Engine(String),
    /// The service does not stay up, can't start, or can't be reached.
    Service(ServiceId),
    /// No machine of this zone holds this floating address.
    Address(String, std::net::IpAddr),
    /// Visitors of this URL see an error.
    Site(String),
    /// The certificate of this URL is near its end, or some of its tasks don't answer.
    SiteWarning(String),
    /// The copies of the slot with this name keep failing, or are damaged.
    Copies(String),
    /// The image of the service with this name can't be copied.
    Image(String),
    /// Scheduled backups fail, or the last backup is damaged.
    Backups,
    /// The slot with this name has got older data, at this time in seconds since 1970.
    Restore(String, u64),
}

impl From<Subject> for condition::Subject {
    fn from(subject: Subject) -> Self {
        match subject {
            Subject::Node(id) => Self::Node(id),
            Subject::Disk(id) => Self::Disk(id),
            Subject::Engine(id) => Self::Engine(id),
            Subject::Service(id) => Self::Service(id),
            Subject::Address(zone, address) => Self::Address(zone, address),
            Subject::Site(url) => Self::Site(url),
            Subject::SiteWarning(url) => Self::SiteWarning(url),
            Subject::Copies(slot) => Self::Copies(slot),
            Subject::Image(name) => Self::Image(name),
            Subject::Backups => Self::Backups,
            Subject::Restore(slot, at) => Self::Restore(slot, at),
        }
    }
}

impl Subject {
    /// `None`: no release had such an alarm.
    pub(crate) fn of(subject: &condition::Subject) -> Option<Self> {
        use condition::Subject as Now;
        Some(match subject.clone() {
            Now::Node(id) => Self::Node(id),
            Now::Disk(id) => Self::Disk(id),
            Now::Engine(id) => Self::Engine(id),
            Now::Service(id) | Now::OtherWriter(id) => Self::Service(id),
            Now::Address(zone, address) => Self::Address(zone, address),
            Now::Site(url) => Self::Site(url),
            Now::SiteWarning(url) => Self::SiteWarning(url),
            Now::Copies(slot) | Now::CopyDamage(slot) | Now::Room(slot) | Now::Drill(slot) => {
                Self::Copies(slot)
            }
            Now::Image(name) => Self::Image(name),
            Now::Backups | Now::BackupDamage | Now::BackupDrill(_) => Self::Backups,
            Now::Restore(slot, at) => Self::Restore(slot, at),
            Now::State => return None,
        })
    }
}
