//! Runs QUIC's Tokio tasks and timers so that threads wake up less often.
//!
//! An idle node sends a few packets per second. Most of its processor time then goes to waking up, not to the packets.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Wake, Waker},
    time::{Duration, Instant},
};

use quinn::{AsyncTimer, AsyncUdpSocket, TokioRuntime};
use tokio::time::{Sleep, sleep_until};

use super::batches::{self, BatchingSocket};

/// The maximum number of polls of a QUIC task before the other Tokio tasks get a turn.
const POLLS_IN_A_ROW: usize = 2;
/// A busy connection postpones its timer with each packet, by less than this.
const SMALL_DELAY: Duration = Duration::from_millis(1);

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The Tokio runtime of the caller, for quinn.
#[derive(Debug)]
pub(super) struct Runtime;

impl quinn::Runtime for Runtime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer(Box::pin(sleep_until(at.into()))))
    }

    fn spawn(&self, task: Task) {
        let mut task = Box::pin(poll_again_if_woken(task));
        tokio::spawn(poll_fn(move |context| {
            let polled = task.as_mut().poll(context);
            batches::flush();
            polled
        }));
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        Ok(Arc::new(BatchingSocket(
            TokioRuntime.wrap_udp_socket(socket)?,
        )))
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

/// If Tokio postpones a timer, its thread still wakes up at the old time. So `reset` creates a new `Sleep` instead.
#[derive(Debug)]
struct Timer(Pin<Box<Sleep>>);

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, at: Instant) {
        match at.saturating_duration_since(self.0.deadline().into_std()) < SMALL_DELAY {
            true => Sleep::reset(self.0.as_mut(), at.into()),
            false => self.0.set(sleep_until(at.into())),
        }
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Future::poll(self.0.as_mut(), context)
    }
}

/// QUIC's tasks often wake themselves, only to find that nothing is left to do. For a task that wakes itself, Tokio wakes
/// up a second thread. This function polls such a task again at once instead.
async fn poll_again_if_woken(mut task: Task) {
    let wakes = Arc::new(Wakes(Mutex::new(State::Polling)));
    let waker = Waker::from(wakes.clone());
    poll_fn(|outer| {
        for _ in 0..POLLS_IN_A_ROW {
            *wakes.state() = State::Polling;
            if task
                .as_mut()
                .poll(&mut Context::from_waker(&waker))
                .is_ready()
            {
                return Poll::Ready(());
            }
            let mut state = wakes.state();
            if matches!(*state, State::Polling) {
                *state = State::Waiting(outer.waker().clone());
                return Poll::Pending;
            }
        }
        outer.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A waker that calls Tokio's waker only between two polls.
struct Wakes(Mutex<State>);

enum State {
    Polling,
    Waiting(Waker),
    /// The task will be polled again.
    Woken,
}

impl Wakes {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let before = std::mem::replace(&mut *self.state(), State::Woken);
        if let State::Waiting(outer) = before {
            outer.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    /// Polls a task once that wakes itself this many times. Returns whether it has ended, and whether Tokio would be woken.
    fn poll_once(mut self_wakes: usize) -> (bool, bool) {
        let task = poll_fn(move |context| {
            if self_wakes == 0 {
                return Poll::Ready(());
            }
            self_wakes -= 1;
            context.waker().wake_by_ref();
            Poll::Pending
        });
        let tokio = Arc::new(Wakes(Mutex::new(State::Polling)));
        let waker = Waker::from(tokio.clone());
        let polled =
            pin!(poll_again_if_woken(Box::pin(task))).poll(&mut Context::from_waker(&waker));
        (polled.is_ready(), matches!(*tokio.state(), State::Woken))
    }

    #[test]
    fn a_task_that_wakes_itself_once_goes_on_at_once() {
        assert_eq!(poll_once(1), (true, false));
    }

    #[test]
    fn a_busy_task_gives_the_others_a_turn() {
        assert_eq!(poll_once(POLLS_IN_A_ROW), (false, true));
    }
}
