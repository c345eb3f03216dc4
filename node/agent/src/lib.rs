//! The agent: the daemon of one node.
//!
//! One Tokio task owns the [`Peer`](shoal_scheduler::peer::Peer) and passes all inputs to it. Everything slow (disk,
//! network, runtimes, planning) runs outside that task, and its results come back as inputs. No lock is held across an
//! await, and nothing here decides anything about the cluster.

mod answers;
mod assembling;
mod balancing;
mod ended;
mod fleet;
mod floating;
mod frontend;
mod joining;
mod logs;
mod one_run;
mod owner;
mod persistence;
mod planner;
mod run;
mod sites;
mod start;
mod system;
mod tasks;
mod waiting_view;
mod watching;

pub use run::run;
