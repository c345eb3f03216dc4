//! The one place where decisions read Shoal's own words, apart from [`crate::data_refusal`].
//!
//! The reports of nodes and Docker's API have only a text for these facts, and every release reads it. So these phrases are part of the
//! protocol, and must stay. All other sentences can be reworded freely.

use crate::spec::Extras;

/// The beginning of the remark on a task whose image is on its way.
pub const FETCHING: &str = "fetching image";
/// The beginning of the reason why a slot waits while its data moves.
pub const MOVING: &str = "moving to ";
/// The beginning of all sentences about a certificate that is in use.
pub const CERTIFICATE_FAULT: &str = "its certificate";
/// The beginning of the advice with which a slot would lose its data.
pub const WITHOUT_DATA: &str = ". To start without";
/// In the state of an update that some zones have not got.
pub const ZONES_OFFLINE: &str = "; zones offline";
/// The beginning of all sentences about a firewall that drops the traffic between tasks.
pub const FIREWALL: &str = "its firewall drops ";
/// The beginning of the remark on a task that has started on data that may be outdated.
pub const OLD_DATA: &str = "old data: ";
/// The beginning of the advice that undoes an order.
pub const TO_UNDO: &str = ". To undo that:";

/// What a task or a slot waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wait {
    Lease,
    /// A secret or a config.
    File,
    /// Its data is on its way to another node.
    Move,
    /// Such as another service, a pull, or a suitable node.
    Other,
}

impl Wait {
    /// `reason`: that of a pending slot, or the message of a task.
    #[must_use]
    pub fn of(reason: &str) -> Self {
        let reason = without_state(reason);
        let begins_with = |all: &[&str]| all.iter().any(|words| reason.starts_with(words));
        // These go on with names that users have chosen.
        let others = [
            "waits for service ",
            "waits because ",
            "waits for its data",
            "waits until a task of ",
        ];
        if begins_with(&[MOVING]) {
            Self::Move
        } else if begins_with(&["secret ", "config ", "waits until the nodes agree"]) {
            Self::File
        } else if !begins_with(&others) && (reason.contains(" voters") || reason.contains(" lease"))
        {
            Self::Lease
        } else {
            Self::Other
        }
    }
}

/// The reason why a task waits, for the owner of an app, who knows of no leases.
#[must_use]
pub fn for_owners(reason: &str) -> &str {
    match without_state(reason) {
        words if !words.starts_with("waits ") || Wait::of(words) != Wait::Lease => reason,
        // Only this command helps.
        words if words.starts_with("waits until the cluster has voters") => reason,
        words if words.contains(" voters, which don't answer") => {
            "waits because most machines are missing: see shoal status"
        }
        _ => "waits until most machines agree that it runs nowhere else",
    }
}

/// The message of a task that has not started, without the state at its beginning.
#[must_use]
pub fn without_state(message: &str) -> &str {
    message.strip_prefix("preparing; ").unwrap_or(message)
}

/// The remarks in the message of a task that users should see in a list: what it waits for, limits that are not enforced, and old data.
pub fn remarks_for_lists(message: &str) -> impl Iterator<Item = &str> {
    // The first part names the state.
    message.split("; ").skip(1).filter(|remark| {
        let starts = ["waits ", "secret ", "config ", OLD_DATA, FETCHING];
        remark.contains("limit") || starts.iter().any(|start| remark.starts_with(start))
    })
}

/// Whether a task with this message waits for a service.
#[must_use]
pub fn waits_for_service(message: &str, service: &str) -> bool {
    message.contains(&format!("waits for service {service} "))
}

/// The reason why a slot waits, without the advice to drop its data.
#[must_use]
pub fn without_release(reason: &str) -> &str {
    (reason.split_once(WITHOUT_DATA)).map_or(reason, |(kept, _)| kept)
}

/// What a warning about an order says in a plan, where nothing has happened yet.
#[must_use]
pub fn as_planned(warning: &str) -> String {
    match warning.split_once(TO_UNDO) {
        Some((fact, _)) => fact.replacen(" now has ", " would have ", 1),
        None => warning.to_owned(),
    }
}

/// Whether the message of a task says that its health check fails.
#[must_use]
pub fn is_unhealthy(message: &str) -> bool {
    message.contains(Extras::UNHEALTHY)
}

/// Whether the message of a task says that its image is on its way.
#[must_use]
pub fn is_fetching(message: &str) -> bool {
    message.contains(FETCHING)
}

#[must_use]
pub fn is_about_certificate_in_use(trouble: &str) -> bool {
    trouble.starts_with(CERTIFICATE_FAULT)
}

#[must_use]
pub fn is_about_firewall(trouble: &str) -> bool {
    trouble.starts_with(FIREWALL)
}

/// Whether the trouble that a machine reports names that machine already.
#[must_use]
pub fn begins_with_name(trouble: &str, machine: &str) -> bool {
    trouble.starts_with(&format!("{machine} "))
}

/// `failure`: what a machine has found when it read a copy.
#[must_use]
pub fn reports_damage(failure: &str) -> bool {
    failure.ends_with(": damaged")
}

/// `message`: that of an update.
#[must_use]
pub fn has_offline_zones(message: &str) -> bool {
    message.contains(ZONES_OFFLINE)
}

#[cfg(test)]
mod tests {
    use super::{Wait, for_owners};

    #[test]
    fn an_owner_reads_of_no_lease_but_keeps_all_other_reasons() {
        for reason in [
            "preparing; waits for the service's lease",
            "waits until m2 gives back the lease, or can't renew it",
            "waits for 2 of 3 voters, which don't answer: m2, m3",
            "waits for the mirror of db: most voters must agree that this machine has all writes",
        ] {
            assert_eq!(Wait::of(for_owners(reason)), Wait::Other, "{reason}");
        }
        for reason in [
            "task: non-zero exit (1): no DHCP lease",
            "waits for its data on m1, which is down; To restore it now: shoal recover leases",
        ] {
            assert_eq!(for_owners(reason), reason);
        }
    }

    #[test]
    fn the_name_of_an_awaited_service_is_not_taken_for_a_lease() {
        let reasons = [
            "preparing; waits for the service's lease",
            "waits for service leases_db",
        ];
        assert_eq!(reasons.map(Wait::of), [Wait::Lease, Wait::Other]);
    }
}
