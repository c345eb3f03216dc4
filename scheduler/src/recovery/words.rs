//! Tells users what the rule does, and the way out that loses least.
//!
//! The texts don't change with time alone, because views are built only after a change.

use std::time::Duration;

use super::{Home, Obstacle, Remedy, Silence, Situation, Standby, Step};
use crate::{
    spec::quantity::short_text,
    view::{harmless, utc},
};

impl Situation {
    /// The state of the home, and what follows.
    pub(crate) fn words(&self) -> String {
        let home = &self.home_name;
        let state = match &self.home {
            Home::Healthy => format!("its data is on {home}"),
            Home::Sick { why, .. } => format!("its data is on {home}, where {why}"),
            Home::Silent {
                cause: Silence::Reboot,
                ..
            } => format!("waits for its data on {home}, which is rebooting"),
            Home::Silent {
                cause: Silence::Shutdown,
                ..
            } => format!("waits for its data on {home}, which was shut down"),
            Home::Silent { .. } => format!("waits for its data on {home}, which is down"),
            Home::Removed => "waits for its data, whose machine was removed".to_owned(),
        };
        harmless(&format!("{state}; {}", self.outlook()))
    }

    /// What would follow a sudden death of the home.
    pub(crate) fn prospect(mut self) -> String {
        self.home = Home::Silent {
            missed_for: Duration::ZERO,
            cause: Silence::Sudden,
        };
        harmless(&match self.step() {
            Step::TakeOver => {
                "within seconds, another machine takes over with all flushed writes".to_owned()
            }
            Step::AwaitReturn => format!(
                "after {}, the newest copy is restored on another machine. So far, that is {}",
                self.wait_text(),
                self.copy_text()
            ),
            Step::Blocked(Obstacle::NoCopy) => {
                "the task waits for it, because no machine that is up has a copy yet".to_owned()
            }
            _ => self.outlook(),
        })
    }

    fn outlook(&self) -> String {
        let (home, copy) = (&self.home_name, self.copy_text());
        let recover = Remedy::Recover {
            app: self.subject.clone(),
            force: self.lacks_voters() || self.may_still_run(),
        };
        let loss = match self.has_last_copy() {
            true => "That loses nothing".to_owned(),
            false if self.home == Home::Removed => "That loses later writes".to_owned(),
            false => format!("That loses later writes, so start {home} if you can"),
        };
        let repair = format!("Repair {home}: that loses nothing");
        let why = match (&self.standby, &self.home) {
            (Standby::Failed(why) | Standby::Missing(why), _)
            | (
                _,
                Home::Sick {
                    failure: Some(why), ..
                },
            ) => why,
            _ => "",
        };
        match self.step() {
            Step::Stay => "it stays there".to_owned(),
            Step::TakeOver => "another machine is taking over, with all flushed writes".to_owned(),
            Step::Blocked(Obstacle::NoReplica) => self.without_replica(&recover),
            Step::AwaitHealth | Step::AwaitReturn if self.replicas.is_some() => {
                "if that lasts, another machine takes over with all flushed writes".to_owned()
            }
            Step::Blocked(Obstacle::NoStandby) if self.replicas.is_some() => {
                format!("no replica can take over: {why}. Solve that, or bring {home} back")
            }
            Step::Blocked(Obstacle::NoMajority) if self.replicas.is_some() => format!(
                "most machines are missing, so nobody knows which replica has all writes. Start them. If they are lost, go on with the replica that is left: {recover}"
            ),
            Step::Alone => format!(
                "it can't run while most machines are missing, and is frozen if it was running. Start them. If they are off, go on alone without any loss: {recover}"
            ),
            Step::AwaitHealth if self.is_readable() => {
                "if that lasts, the data moves to another machine without any loss".to_owned()
            }
            Step::AwaitHealth => format!("if that lasts, {copy} is restored on another machine"),
            Step::AwaitReturn if self.restorable().is_none() => {
                format!("its last copy is being made, and is restored after {}", self.wait_text())
            }
            Step::AwaitReturn => format!(
                "after {}, {copy} is restored. {loss}. To restore it now: {recover}",
                self.wait_text()
            ),
            Step::LastCopy => "the data is moving to another machine without any loss".to_owned(),
            Step::Restore if matches!(self.standby, Standby::Failed(_)) => {
                format!("{why}. Solve that, or start {home}. Shoal tries again each minute")
            }
            Step::Restore => format!("another machine is restoring {copy}"),
            Step::Blocked(Obstacle::NoCopy) if self.has_lost_all() => {
                "so were the machines with its copies. Restore a backup, or an older snapshot: see shoal snapshot ls".to_owned()
            }
            Step::Blocked(Obstacle::NoCopy) if self.absent_keepers.is_empty() => {
                format!("no machine that is up has a copy. Start {home}, or restore a backup")
            }
            Step::Blocked(Obstacle::NoCopy) => format!(
                "no machine that is up has a copy. Start {home}, or else {}",
                self.absent_keepers.join(" or ")
            ),
            Step::Blocked(Obstacle::NoStandby | Obstacle::NoLastCopy) if self.is_readable() => {
                format!("the data can't move: {why}. Shoal tries again every few minutes. {repair}")
            }
            Step::Blocked(Obstacle::NoStandby | Obstacle::NoLastCopy) => {
                format!("{copy} can't be restored: {why}. Solve that, or start {home}")
            }
            Step::Blocked(Obstacle::Manual) if self.is_readable() => format!(
                "it does not move by itself. {repair}. Or shut it down, which makes a last copy, and then type: {recover}"
            ),
            Step::Blocked(Obstacle::Manual) if self.restorable().is_none() => {
                "its last copy is being made, which only you restore".to_owned()
            }
            Step::Blocked(Obstacle::Manual) if self.may_still_run() => {
                format!("only you restore {copy}. {loss}. If {home} is off: {recover}")
            }
            Step::Blocked(Obstacle::Manual) => {
                format!("only you restore {copy}. {loss}. To restore it: {recover}")
            }
            Step::Blocked(Obstacle::NoMajority) if self.is_readable() => format!(
                "the data can't move while most machines are missing. Start them. If they are off: {recover}"
            ),
            Step::Blocked(Obstacle::NoMajority) => format!(
                "most machines are missing, so only you can restore {copy}. {loss}. If the missing machines are off: {recover}"
            ),
        }
    }

    fn without_replica(&self, recover: &Remedy) -> String {
        let absent = self.replicas.iter().flat_map(|all| &all.absent);
        let names = Vec::from_iter(
            absent
                .chain((self.home != Home::Removed).then_some(&self.home_name))
                .map(String::as_str),
        )
        .join(" or ");
        let advice = if names.is_empty() {
            names
        } else {
            format!(". Bring {names} back: that loses nothing")
        };
        let last_resort = match self.copy {
            _ if self.is_readable() => String::new(),
            Some(_) => format!(". To go back to {}: {recover}", self.copy_text()),
            None => ". Otherwise, restore a backup".to_owned(),
        };
        format!("no other machine that is up has all writes{advice}{last_resort}")
    }

    fn copy_text(&self) -> String {
        let copy = self.copy.as_ref();
        copy.map(|copy| format!("the copy of {}", utc(copy.taken_at)))
            .unwrap_or_default()
    }

    fn wait_text(&self) -> String {
        short_text(self.wait())
    }
}
