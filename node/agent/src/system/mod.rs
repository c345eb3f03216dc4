//! The agent as a process: its clocks, threads, signals and log, and facts about its machine.

pub(crate) mod alarm;
pub(crate) mod clock;
pub(crate) mod facts;
pub(crate) mod log;
pub(crate) mod own_disk;
pub(crate) mod shutdown;
pub(crate) mod signals;
pub(crate) mod thread;
pub(crate) mod tunnel;
