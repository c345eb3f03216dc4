//! Runs the blocking work of standbys on threads of their own, and lets it use the cluster's streams.

use std::{
    io::{self, Read, Write},
    sync::{Arc, Mutex},
    time::Duration,
};

use shoal_standby::Error;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    runtime::Handle,
    sync::oneshot,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// Below that of the apps. Disks with priorities follow it.
    Low,
    /// That of the agent, because an app waits.
    High,
}

impl Priority {
    pub(super) const fn of(is_awaited: bool) -> Self {
        if is_awaited { Self::High } else { Self::Low }
    }
}

/// The work goes on if the result is dropped.
pub(super) fn run<T: Send + 'static>(
    priority: Priority,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> impl Future<Output = Result<T, Error>> {
    let (reply, result) = oneshot::channel();
    let started = std::thread::Builder::new()
        .name("standby".to_owned())
        .spawn(move || {
            if priority == Priority::Low {
                // On Linux, this concerns only the thread. It can fail only if the priority is lower already.
                let _ = rustix::process::setpriority_process(None, 10);
            }
            drop(reply.send(work()));
        });
    async {
        started?;
        result.await.unwrap_or(Err(Error::Stopped))
    }
}

/// The processor time that this thread has used.
pub(super) fn processor_time() -> Duration {
    let time = nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID.now();
    time.map(Duration::from).unwrap_or_default()
}

/// Half of a stream, for such a thread.
pub(super) struct Blocking<T> {
    stream: T,
    limits: Limits,
}

#[derive(Clone)]
struct Limits {
    runtime: Handle,
    stop: CancellationToken,
    patience: Arc<Mutex<Duration>>,
}

/// Each call fails after the time `patience`, and all do once one has, or `stop` is cancelled.
pub(super) fn blocking<R, W>(
    (input, output): (R, W),
    stop: &CancellationToken,
    patience: Arc<Mutex<Duration>>,
) -> (Blocking<R>, Blocking<W>) {
    let limits = Limits {
        runtime: Handle::current(),
        stop: stop.child_token(),
        patience,
    };
    (
        Blocking {
            stream: input,
            limits: limits.clone(),
        },
        Blocking {
            stream: output,
            limits,
        },
    )
}

impl Limits {
    fn wait(&self, call: impl Future<Output = io::Result<usize>>) -> io::Result<usize> {
        let patience = *crate::locked(&self.patience);
        // A buffer writes its rest when it is dropped, which may happen on a thread of the runtime.
        if !self.stop.is_cancelled()
            && Handle::try_current().is_err()
            && let Some(Ok(done)) = self.runtime.block_on(
                self.stop
                    .run_until_cancelled(async { timeout(patience, call).await }),
            )
        {
            return done;
        }
        self.stop.cancel();
        Err(io::ErrorKind::TimedOut.into())
    }
}

impl<T: AsyncRead + Unpin> Read for Blocking<T> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.limits.wait(self.stream.read(bytes))
    }
}

impl<T: AsyncWrite + Unpin> Write for Blocking<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.limits.wait(self.stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
