//! Coverage marks: a test or the fuzzer sees by them that a run has come into a rare situation.

/// Notes a situation, perhaps under a condition. That is evaluated only while somebody counts marks, so it must change nothing.
///
/// `simulations/src/marks.rs` lists the names.
macro_rules! mark {
    ($name:literal) => {
        tracing::debug!(target: "mark", $name)
    };
    ($name:literal, $condition:expr) => {
        if tracing::event_enabled!(target: "mark", tracing::Level::DEBUG) && $condition {
            tracing::debug!(target: "mark", $name);
        }
    };
}

pub(crate) use mark;
