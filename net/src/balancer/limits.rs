//! How much the proxy carries at a time. Memory and file descriptors set the defaults.

/// File descriptors that are reserved for the rest of the agent.
const FILES_KEPT: usize = 384;
/// File descriptors to plan for each connection or flow: two for the client and its task, and one for another node's client.
const FILES_EACH: usize = 3;
/// Bytes of the machine's memory to plan for each connection.
const MEMORY_EACH: u64 = 64 << 10;
const CONNECTIONS_DEFAULT: usize = 65_536;
const FLOWS_MAX: usize = 4_096;
/// A stalled connection takes as much memory as so many idle ones.
const STALLED_COST: usize = 64;
const STALLED_MIN: usize = 256;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Limits {
    /// Connections from clients. Those from other nodes have the same limit. One service may have half.
    pub(super) connections: usize,
    pub(super) flows: usize,
    /// Connections through other nodes whose readers are behind.
    pub(super) stalled: usize,
}

impl Limits {
    pub(super) fn of(chosen: Option<usize>, files: usize, memory: Option<u64>) -> Self {
        let room = (files.saturating_sub(FILES_KEPT) / FILES_EACH).max(32);
        let flows = (room / 2).min(FLOWS_MAX);
        let fitting = memory
            .and_then(|bytes| usize::try_from(bytes / MEMORY_EACH).ok())
            .unwrap_or(0);
        let connections = chosen.unwrap_or(
            fitting
                .clamp(FLOWS_MAX, CONNECTIONS_DEFAULT)
                .min(room - flows),
        );
        if connections > room - flows {
            tracing::warn!(target: crate::BALANCER_LOG, connections, files, "the agent may run out of open files before it has SHOAL_MAX_CONNECTIONS: raise its limit to three for each");
        }
        Self {
            connections,
            flows,
            stalled: (connections / STALLED_COST).max(STALLED_MIN),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_follows_memory_and_open_files() {
        let connections =
            |chosen, files, gib: u64| Limits::of(chosen, files, Some(gib << 30)).connections;
        assert_eq!(connections(None, 524_288, 8), 65_536);
        assert_eq!(connections(None, 524_288, 1), 16_384);
        assert_eq!(connections(None, 1_024, 8), 107);
        assert_eq!(connections(Some(50_000), 524_288, 1), 50_000);
    }
}
