//! Leases: at most one node at a time may run a singleton.
//!
//! A node that has the lease of a service may run its task until the lease ends. If the lease is not renewed, the
//! task's fence kills the task before that. The fence is a part of the runtime, and works even if the agent is dead. A
//! lease needs the votes of a majority of at most five voters, so it exists on one side of a partition at most. The
//! idea is that of PaxosLease (Trencseni, Gazso, Reinhardt, 2012): votes need neither a disk nor clocks that show the
//! same time. This module leaves out the first of its two phases, which only helps if many nodes want a lease at once.
//! Here, such nodes give their votes back and wait for different times.
//!
//! This module does no I/O and reads no clock. All times are times since the machine's boot, including sleep
//! (`CLOCK_BOOTTIME`). [`Voter`] grants leases, [`Holder`] asks for them, [`Change`] replaces the voters, and
//! [`choose`] says which nodes should vote. A [`DataLease`] lasts longer, and its tasks are frozen instead of killed.
//!
//! # Why two nodes never have the same lease
//!
//! **With fixed voters.** Two majorities always have a voter in common, and a voter grants a service to one node at a
//! time. So it is enough that a holder stops counting on a vote before the voter gives it to another node:
//!
//! - For the voter, the lease begins when it grants the lease. For the holder, it begins earlier, when the holder asks,
//!   and lasts only nine elevenths of its length. That is enough if no clock runs more than a tenth too fast or too
//!   slow (`length.rs`).
//! - In a reboot, a voter forgets its leases. Then it grants none until all of them have ended. If only the agent was
//!   killed, its next run knows the leases, because the agent stores them before each answer ([`Granted`]).
//! - A holder gives a lease back only after its task has ended. Later it may want the lease again. An old message can't
//!   give back the new lease: each statement of a node says when it was made, and a voter ignores a statement if it
//!   has heard a later one (`table.rs`).
//! - A restarted agent does not know which leases it had. Until they have ended, it gives none back, and asks only for
//!   those whose tasks it has found running.
//!
//! **With two voters.** A new lease needs both votes. So a holder that is one of the two renews it with its own vote alone.
//! So does the next run of its agent, if that vote has lasted without a break.
//!
//! **If the voters change.** Each set has a number, and only the present set can choose the next one. The choice is
//! Paxos, with promises that are on the disk before a voter answers. So there is one set for each number. When a voter
//! has a set on its disk, it never again grants a lease by an earlier set. A new set is young at first: a lease needs a
//! majority of this set, and also a majority of the set before it. Let the sets be A, B and C.
//!
//! - A lease by A and one by the young B both need a majority of A, so they have a voter in common.
//! - B votes alone only when a majority of A has confirmed that it knows B, and the length of a lease has passed since.
//!   Each lease by A needed one of these voters, which granted it before it knew B. So it has ended.
//!   If A is a single voter that has no lease left, nobody has to wait.
//! - C can be chosen only when B votes alone. So no lease by A is left when C begins.
//!
//! A holder keeps its lease meanwhile: it asks both sets as soon as it hears of the new one.
//!
//! **If a disk is lost.** A voter is a node together with the file of its promises. With another file, it is another
//! voter, whose votes count only after the others have chosen it. An old copy of the file lacks the voter's later
//! promises. So after a reboot, a node compares its state with another node before it votes, unless it is the only
//! voter. If its state is old, it becomes another voter, too.
//!
//! **If a majority of the voters is gone for good.** Then a user must confirm that these nodes are off. This starts a
//! new epoch, whose voters first wait until all earlier leases have ended. If one of the old voters returns, it must
//! hear of the new epoch before it votes.
//!
//! # Why the numbers of leases grow
//!
//! Each lease has a number, with which a database can refuse an earlier holder. It is higher than that of every earlier
//! lease of the service:
//!
//! - A voter grants a new lease only if its number is higher than those of all ended leases that the voter had granted.
//!   Before that, it reserves the number on its disk. So it does not forget it in a restart.
//! - The voters that confirm a new set say up to which number they may have granted leases. When the new set votes
//!   alone, it starts above that.
//! - Each epoch starts with numbers that no earlier epoch can reach.
//!
//! # What can still go wrong
//!
//! - If a whole machine is frozen, its clock may stand still. Then the machine runs its task for a moment after it
//!   thaws, until the voters say that another node has the lease. For this case, a database can check the number of the
//!   lease.
//! - If users start new epochs on two sides of a partition, each side runs the task until they meet.
//! - Two machines with the same key count as one node.
//! - A hostile demoted node can use up the numbers for demoted nodes. Then these get no new leases until the voters
//!   change. All other nodes still get leases.
//! - Voters are members, and members are trusted here. A hostile one can grant a lease twice.

mod change;
mod choice;
mod data;
mod holder;
mod kept;
pub mod length;
mod messages;
mod pause;
mod table;
mod voter;
mod voters;
mod votes;

pub use change::{Change, ChangeStep};
pub use choice::{Candidate, Standing, choose};
pub(crate) use data::GRACE_MAX;
pub use data::{DataLease, DataLeases};
pub use holder::{Hold, Holder};
pub use kept::Kept;
pub use messages::{
    Ballot, Inquiry, Moment, Opinion, Proposal, Reply, Request, Statement, Verdict, VoterAnswer,
    VoterQuestion, WantedLease,
};
pub use table::Table;
pub use voter::{Granted, Voter, VoterAction};
pub use voters::{Before, Next, SetNumber, VOTERS_MAX, VoterId, Voters};
pub use votes::Vote;

#[cfg(test)]
mod tests;
