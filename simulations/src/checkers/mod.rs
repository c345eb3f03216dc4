//! The rules that must hold in every run. Each file has one rule and the reason for it, except `forgotten` and
//! `demand`, which help other rules. `audit.rs` lists the exemptions.
//!
//! Safety rules are checked after every event, whatever the faults. Liveness rules are checked after the faults have
//! stopped and the cluster has had time to recover: see [`crate::fuzz`].

mod absence;
mod acknowledged;
mod agreement;
mod alarms;
mod alone;
mod bounded;
mod can_run;
mod cleared;
mod conditions;
mod copied;
mod data;
mod demand;
mod demoted;
mod dots;
mod forgetful;
mod forgotten;
mod fsynced;
mod healthy;
mod incarnations;
mod invariants;
mod jobs;
mod kept_running;
mod limits;
mod lives;
mod mirrored;
mod once;
mod operations;
mod own_secrets;
mod placement;
mod quiet;
mod removed;
mod reports;
mod revoked;
mod secrets;
mod seen;
mod shunned;
mod shut_out;
mod siblings;
mod signed_reports;
mod singletons;
mod undisturbed;
mod updates;

use shoal_membership::NodeId;
use shoal_scheduler::registry::Key;

pub(crate) use self::quiet::QUIET;
use crate::World;

/// An event that a checker has to know about and can't see in the world.
#[derive(Clone, Debug)]
pub enum Happening {
    /// A user was told that the last write of this entry is safe.
    Acknowledged {
        /// The machine that acknowledged the write.
        machine: usize,
        /// The entry.
        key: Key,
    },
    /// A machine lost what was on its disk, or was hacked.
    DiskLost {
        /// The machine.
        machine: usize,
    },
    /// A machine's disk was set back to an earlier state.
    DiskSetBack {
        /// The machine.
        machine: usize,
    },
    /// Somebody ordered the removal of a member.
    Removed {
        /// The machine of the removed member.
        machine: usize,
        /// The id of the removed member.
        node: NodeId,
    },
    /// From now on there are no more faults, except for a hostile member's lies. The only further orders remove that
    /// member, replace lost voters, and drain or activate a node.
    Quiet,
    /// The cluster has come to rest. From now on until the end of the run, nothing should happen.
    Still,
}

/// A rule that every run must keep.
pub trait Checker {
    /// The name of the rule in reports.
    fn name(&self) -> &'static str;

    /// Records an event that the checker can't see in the world.
    fn heard(&mut self, _world: &World, _happening: &Happening) {}

    /// Checks the rule after an event on this machine.
    ///
    /// # Errors
    /// Says how the rule is broken.
    fn after_event(&mut self, _world: &World, _machine: usize) -> Result<(), String> {
        Ok(())
    }

    /// Checks the state of the cluster some time after the faults have stopped.
    ///
    /// # Errors
    /// Says what is still wrong. The caller may try again later.
    fn at_rest(&self, _world: &World) -> Result<(), String> {
        Ok(())
    }

    /// Whether the liveness part of this rule must also hold while a hostile member is still in the cluster.
    fn withstands_lies(&self) -> bool {
        false
    }

    /// Whether it must also hold while a single fault lasts. Such rules compare what users see with what machines do.
    fn holds_in_drills(&self) -> bool {
        false
    }
}

/// All rules for runs without a hostile member. If several rules are broken at the same moment, the first in this list
/// is reported.
#[must_use]
pub fn all() -> Vec<Box<dyn Checker + Send>> {
    vec![
        Box::new(healthy::HealthyKept::default()),
        Box::new(agreement::Agreement),
        Box::new(alone::Alone::default()),
        Box::new(acknowledged::Acknowledged::default()),
        Box::new(demoted::Demoted::default()),
        Box::new(dots::Dots::default()),
        Box::new(fsynced::Fsynced::default()),
        Box::new(incarnations::Incarnations::default()),
        Box::new(kept_running::KeptRunning::default()),
        Box::new(limits::Limits),
        Box::new(invariants::Invariants),
        Box::new(lives::Lives::default()),
        Box::new(placement::SamePlan),
        Box::new(operations::Operations),
        Box::new(once::Once::default()),
        Box::new(jobs::Jobs),
        Box::new(own_secrets::OwnSecrets::default()),
        Box::new(secrets::Secrets),
        Box::new(quiet::Quiet::default()),
        Box::new(removed::Removed::default()),
        Box::new(reports::Reports),
        Box::new(revoked::Revoked::default()),
        Box::new(shut_out::ShutOut::default()),
        Box::new(siblings::Siblings::default()),
        Box::new(singletons::Singletons::default()),
        Box::new(updates::Updates::default()),
        Box::new(undisturbed::Undisturbed::default()),
        Box::new(can_run::CanRun),
        Box::new(alarms::Alarms),
        Box::new(data::Data::default()),
        Box::new(copied::Copied),
        Box::new(mirrored::Mirrored::default()),
        Box::new(cleared::Cleared::default()),
        Box::new(conditions::Conditions),
    ]
}

/// All rules for runs with a hostile member: the usual ones, and those that only a hostile member could break.
#[must_use]
pub fn beside_a_liar() -> Vec<Box<dyn Checker + Send>> {
    let mut rules: Vec<Box<dyn Checker + Send>> = vec![
        Box::new(signed_reports::SignedReports::default()),
        Box::new(seen::Seen),
        Box::new(shunned::Shunned::default()),
        Box::new(bounded::Bounded::default()),
    ];
    rules.extend(all());
    rules
}
