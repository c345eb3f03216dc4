//! The causes of conditions, each with its sentence, and with the time after which it is an alarm.

use std::{net::IpAddr, time::Duration};

use super::Remedy;
use crate::{
    spec::{Protocol, zone},
    view::{harmless, utc},
};

/// A disk is nearly full if more than this is used, and little room is left.
pub const NEARLY_FULL_PERCENT: u64 = 90;
/// The plans for the deaths of all machines are made this often. Room must lack in two of them.
pub const ROOM_PLANNED_EVERY: Duration = Duration::from_secs(15);

/// Of the causes of one subject, the first in this order speaks. All names are those for people.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Cause {
    /// No machine of its zone can be reached.
    Offline {
        zone: String,
        machine: String,
    },
    Down {
        machine: String,
    },
    EngineDown {
        machine: String,
    },
    DiskFull {
        machine: String,
        folder: String,
    },
    DiskFault {
        machine: String,
        words: String,
    },
    Disagreement {
        words: String,
    },
    OtherWriter {
        words: String,
    },
    /// An earlier release has stopped the service for a restore, and has not finished.
    StoppedForRestore {
        words: String,
    },
    WaitsInZone {
        service: String,
        zone: String,
        reason: String,
    },
    KeepsFailing(Crash),
    Waits {
        slot: String,
        reason: String,
    },
    /// The slot runs, but its next task can't start.
    Stuck {
        slot: String,
        reason: String,
    },
    CutOff {
        service: String,
        machine: String,
        words: String,
    },
    PortClosed {
        service: String,
        port: u16,
        protocol: Protocol,
    },
    /// The task goes on, but not well.
    Ails {
        service: String,
        machine: String,
        words: String,
    },
    /// Too seldom for an alarm so far.
    HasFailed(Crash),
    SiteBroken {
        url: String,
        words: String,
        awaits_certificate: bool,
    },
    SiteAtRisk {
        url: String,
        words: String,
    },
    AddressFree {
        zone: String,
        address: IpAddr,
        why: String,
    },
    /// `every`: the time between two copies.
    CopiesFail {
        slot: String,
        words: String,
        every: Duration,
    },
    CopiesLate {
        app: String,
    },
    CopyDamaged {
        slot: String,
        words: String,
    },
    NoRoom {
        machine: String,
        apps: String,
    },
    ImageUncopied {
        service: String,
        words: String,
    },
    BackupsFail {
        words: String,
    },
    BackupDamaged,
    DrillFailed {
        app: String,
        machine: String,
        why: String,
        is_of_backup: bool,
    },
    Restored {
        slot: String,
        machine: String,
        loss: Loss,
    },
    /// Nothing is known to be wrong, but the subject has not shown yet that it works. This only keeps an alarm open.
    Unproven,
}

/// How a task has ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Crash {
    pub service: String,
    pub machine: String,
    pub reason: String,
    pub exit_code: Option<i32>,
    pub is_refused: bool,
    pub is_job: bool,
}

/// What a restore has cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    NoneOfMirror,
    None,
    /// The writes after this wall time since 1970.
    Since(Duration),
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

impl Cause {
    /// How long it must last to raise an alarm. `None`: it never does.
    #[must_use]
    pub fn grace(&self) -> Option<Duration> {
        Some(match self {
            Self::HasFailed(_) | Self::Unproven => return None,
            Self::NoRoom { .. } => ROOM_PLANNED_EVERY,
            Self::SiteBroken {
                awaits_certificate: true,
                ..
            } => seconds(90),
            // Tasks start and addresses move within this time.
            Self::SiteBroken { .. } | Self::SiteAtRisk { .. } | Self::AddressFree { .. } => {
                seconds(30)
            }
            // A zone counts as offline after 40 s of silence.
            Self::Offline { .. } => seconds(45),
            Self::WaitsInZone { .. } | Self::CopiesLate { .. } => seconds(60),
            // The second attempt comes after the interval or a minute, and takes some time.
            Self::CopiesFail { every, .. } => seconds(60).min(*every) + seconds(30),
            Self::ImageUncopied { .. } => seconds(90),
            _ => Duration::ZERO,
        })
    }

    /// How long it must be gone before its alarm ends, and the alarm's sentence meanwhile if that changes.
    pub(super) fn aftermath(&self) -> (Duration, Option<String>) {
        match self {
            // So an uplink that comes and goes causes one alarm.
            Self::Offline { zone, machine } => (
                seconds(120),
                Some(format!(
                    "Zone {zone} was offline until a moment ago: {machine} can be reached again"
                )),
            ),
            // A new task counts as answering until its first check has failed.
            Self::SiteBroken { .. } | Self::SiteAtRisk { .. } => (seconds(15), None),
            _ => (Duration::ZERO, None),
        }
    }

    /// What is wrong, and what to do. `None`: an open alarm keeps its sentence.
    #[must_use]
    pub fn sentence(&self) -> Option<String> {
        let sentence = match self {
            Self::Offline { zone, machine } => {
                format!("Zone {zone} is offline: {machine} can't be reached")
            }
            Self::Down { machine } => format!("{machine} is down"),
            Self::EngineDown { machine } => {
                format!("{machine} can't run containers: its container engine does not answer")
            }
            Self::DiskFull { machine, folder } => format!(
                "The disk of {machine} is nearly full: over {NEARLY_FULL_PERCENT} % is used at {folder}"
            ),
            Self::DiskFault { machine, words } => format!("{machine}: {words}"),
            Self::Disagreement { words }
            | Self::OtherWriter { words }
            | Self::StoppedForRestore { words } => words.clone(),
            Self::WaitsInZone {
                service,
                zone,
                reason,
            } => format!(
                "{service} can't start in zone {zone}: {reason}. See shoal why {service}@{zone}"
            ),
            Self::KeepsFailing(crash) | Self::HasFailed(crash) => crash.sentence(),
            Self::Waits { slot, reason } => format!("{slot} can't start: {reason}"),
            Self::Stuck { slot, reason } => {
                format!("{slot} still runs, but can't be moved or updated: {reason}")
            }
            Self::CutOff {
                service,
                machine,
                words,
            } => format!("{service} is cut off on {machine}: {words:.300}"),
            Self::PortClosed {
                service,
                port,
                protocol,
            } => format!(
                "{service} can't be reached: port {port}/{protocol} is closed on all machines. An admin's `shoal status` says why"
            ),
            Self::Ails {
                service,
                machine,
                words,
            } => format!("{service} on {machine}: {words:.400}"),
            Self::SiteBroken { url, words, .. } => format!("{url} is broken: {words}"),
            Self::SiteAtRisk { url, words } => format!("{url} needs attention: {words}"),
            Self::AddressFree { zone, address, why } if zone == zone::DEFAULT => {
                format!("No machine holds {address}: {why}")
            }
            Self::AddressFree { zone, address, why } => {
                format!("No machine of zone {zone} holds {address}: {why}")
            }
            Self::CopiesFail { slot, words, .. } | Self::CopyDamaged { slot, words } => {
                format!("Copies of {slot}: {words}")
            }
            Self::CopiesLate { app } => format!(
                "The copies of {app} are late, so a failover would lose more than planned: see shoal volume ls"
            ),
            Self::NoRoom { machine, apps } => format!(
                "If {machine} dies, the other machines have no room for {apps}. Add memory, or limit what the apps use"
            ),
            Self::ImageUncopied { service, words } => format!("{service}: {words}"),
            Self::BackupsFail { words } => format!("Scheduled backups fail: {words}"),
            Self::BackupDamaged => "The repository with the last backup is damaged".to_owned(),
            Self::DrillFailed {
                app,
                machine,
                why,
                is_of_backup,
            } => format!(
                "{app} has failed its drill on {machine}: {why}. To try again: {}",
                Remedy::Drill {
                    app: app.clone(),
                    is_of_backup: *is_of_backup
                }
            ),
            Self::Restored {
                slot,
                machine,
                loss,
            } => loss.sentence(slot, machine),
            Self::Unproven => return None,
        };
        Some(harmless(&sentence))
    }
}

impl Crash {
    fn sentence(&self) -> String {
        let what = match self {
            _ if self.is_refused => "can't start",
            _ if self.is_job => "has failed",
            _ => "does not stay up",
        };
        let code = self.exit_code.map(|code| format!(" (exit code {code})"));
        let Self {
            service,
            machine,
            reason,
            ..
        } = self;
        let code = code.unwrap_or_default();
        format!("{service} {what} on {machine}: {reason}{code}")
    }
}

impl Loss {
    fn sentence(self, slot: &str, machine: &str) -> String {
        match self {
            Self::NoneOfMirror => format!(
                "{slot} has gone on with its replica on {machine}, because its machine has failed or shut down"
            ),
            Self::None => format!(
                "{slot} has moved to {machine} with all its data, because its machine was sick or shut down"
            ),
            Self::Since(at) => format!(
                "{slot} was restored on {machine} from a snapshot of {}, and lacks what was written after that",
                utc(at)
            ),
        }
    }
}
