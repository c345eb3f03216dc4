//! Notices HTTP/2 clients that cancel request after request ("rapid reset", CVE-2023-44487).
//!
//! Each of these requests may already have opened a connection to a task. The limit for simultaneous requests does not
//! help, because cancelled ones don't count. The HTTP library limits only those that are cancelled before it has read
//! them.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use tokio_util::sync::CancellationToken;

/// How many more requests a client may cancel than it lets finish. Browsers cancel the requests of a page that the user
/// leaves.
const CANCELLED_MAX: usize = 256;

/// Counts the cancelled requests of one connection. Each answered request makes up for a cancelled one.
#[derive(Default)]
pub(super) struct CancelledRequests {
    number: AtomicUsize,
    /// Cancelled when the connection should end.
    pub(super) too_many: CancellationToken,
}

/// A request that waits for its answer. If the client cancels the request, this is dropped.
pub(super) struct OpenRequest {
    cancelled: Arc<CancelledRequests>,
    is_answered: bool,
}

impl OpenRequest {
    pub(super) fn new(cancelled: &Arc<CancelledRequests>) -> Self {
        Self {
            cancelled: cancelled.clone(),
            is_answered: false,
        }
    }

    /// Call this when the answer is there.
    pub(super) fn end(mut self) {
        self.is_answered = true;
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let number = &self.cancelled.number;
        if self.is_answered {
            let one_less = |number: usize| number.checked_sub(1);
            // An error means that the number is 0.
            let _ = number.try_update(Ordering::Relaxed, Ordering::Relaxed, one_less);
        } else if number.fetch_add(1, Ordering::Relaxed) >= CANCELLED_MAX {
            self.cancelled.too_many.cancel();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answered_request_makes_up_for_a_cancelled_one() {
        let cancelled = Arc::new(CancelledRequests::default());
        for _ in 0..2 * CANCELLED_MAX {
            drop(OpenRequest::new(&cancelled));
            OpenRequest::new(&cancelled).end();
        }
        assert!(!cancelled.too_many.is_cancelled());
        for _ in 0..=CANCELLED_MAX {
            assert!(!cancelled.too_many.is_cancelled());
            drop(OpenRequest::new(&cancelled));
        }
        assert!(cancelled.too_many.is_cancelled());
    }
}
