//! The events of a simulation, each of which happens on one machine.

use shoal_scheduler::{
    peer::{Input, Ticket, VolumeCopy, Welcome},
    task::{TaskId, TaskState},
    volume::SnapshotJob,
};

/// A kind of event.
#[derive(Debug)]
pub(crate) enum EventKind {
    Wake,
    Arrive(Input),
    /// The first pending disk request is carried out.
    Disk,
    /// The new state of the voter reaches the disk.
    Keep,
    /// A task starts to run, or ends.
    Runtime(TaskId, TaskState),
    /// A task's fence checks whether the task's lease ends now. This needs no agent, so nothing delays it.
    Fence(TaskId),
    /// A task that will start later is ready, or is rejected.
    Prepared(TaskId, TaskState),
    /// A copy of volumes to another machine ends.
    Copied(Box<VolumeCopy>),
    /// The work with snapshots that has this ticket ends.
    Snapshot(Ticket, Box<SnapshotJob>),
    /// A job for the operation of an app ends.
    AppJob(Ticket),
    /// The agent looks after its mirrored images.
    Mirrors,
    /// A machine that asked to join learns that it was admitted.
    Welcome(Box<Welcome>),
    /// The machine with this number refused a connection of this machine, because it does not know this machine's key
    /// or knows that the key was removed.
    TurnedAway(usize),
    /// A message from the rival's agent on the machine with this number.
    Rival(usize, crate::rivals::Message),
    /// A machine that was busy or frozen may take the first of its waiting events.
    Turn,
    /// The timers of all machines' connections are due.
    Transport,
}

/// An event on a machine. It is dropped if the agent has started or stopped since the event was planned. There are two
/// exceptions: only a power cut drops [`EventKind::Runtime`] and [`EventKind::Fence`], and nothing drops
/// [`EventKind::Turn`].
#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) machine: usize,
    /// The number of the agent's run when the event was planned. For events that only a power cut drops, the number of
    /// power cuts.
    pub(crate) life: u64,
    pub(crate) kind: EventKind,
}
