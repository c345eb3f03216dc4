//! The released type of alarms' subjects. It can't grow, so it lacks those of later alarms.

use serde::{Deserialize, Serialize};
use shoal_scheduler::task::ServiceId;

use super::alarms;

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

impl From<Subject> for alarms::Subject {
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

impl alarms::Subject {
    pub(super) fn released(&self) -> Option<Subject> {
        Some(match self.clone() {
            Self::Node(id) => Subject::Node(id),
            Self::Disk(id) => Subject::Disk(id),
            Self::Engine(id) => Subject::Engine(id),
            Self::Service(id) => Subject::Service(id),
            Self::Address(zone, address) => Subject::Address(zone, address),
            Self::Site(url) => Subject::Site(url),
            Self::SiteWarning(url) => Subject::SiteWarning(url),
            Self::Copies(slot) => Subject::Copies(slot),
            Self::Image(name) => Subject::Image(name),
            Self::Backups => Subject::Backups,
            Self::Restore(slot, at) => Subject::Restore(slot, at),
            Self::State => return None,
        })
    }
}
