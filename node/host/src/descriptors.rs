//! The limit on open files. The agent raises this limit, because every forwarded connection needs open files. Tasks
//! that run as processes get the former limit back: some old programs fail if the limit is high.

use std::sync::OnceLock;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The usual soft limit on Linux. Used if the limit can't be read.
const ASSUMED_LIMIT: usize = 1_024;
/// The agent raises its limit to at most this number.
const LIMIT_MAX: u64 = 1 << 20;

/// The soft limit from before [`raise`]. Empty if `raise` did not change the limit.
static BEFORE: OnceLock<u64> = OnceLock::new();

/// Raises the soft limit as far as the hard limit and `LIMIT_MAX` allow.
pub fn raise() {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else {
        return;
    };
    let wanted = hard.min(LIMIT_MAX);
    if wanted <= soft {
        return;
    }
    match setrlimit(Resource::RLIMIT_NOFILE, wanted, hard) {
        // If another agent in this process has stored the limit already, that value stays.
        Ok(()) => drop(BEFORE.set(soft)),
        Err(error) => tracing::debug!(%error, "can't raise the limit on open files"),
    }
}

/// How many files this process may have open: its soft limit.
pub fn limit() -> usize {
    let limits = getrlimit(Resource::RLIMIT_NOFILE);
    let soft = limits.map_or(ASSUMED_LIMIT as u64, |(soft, _)| soft);
    usize::try_from(soft).unwrap_or(usize::MAX)
}

/// The soft limit of this process before [`raise`]. None if `raise` did not change it.
pub fn former_limit() -> Option<u64> {
    BEFORE.get().copied()
}

/// Lowers the soft limit of this process to `soft`. The processes that run tasks call this function when they start.
pub fn lower(soft: u64) {
    if let Ok((now, hard)) = getrlimit(Resource::RLIMIT_NOFILE)
        && soft < now
    {
        // If this fails, the task can open more files than it expects. That is no reason to refuse it.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, soft, hard);
    }
}
