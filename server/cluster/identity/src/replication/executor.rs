//! The timers, blocking work and tasks of the replication.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use tidemill_core::time::Clock;

use super::joined;

pub(crate) enum Executor {
    Tokio,
    /// The simulator polls all futures repeatedly on its own thread, so they need no wakeups.
    Simulated(Clock),
}

impl Executor {
    pub(super) async fn sleep(&self, time: Duration) {
        let Self::Simulated(clock) = self else { return tokio::time::sleep(time).await };
        let end_ns = clock.monotonic_ns() + time.as_nanos() as u64;
        poll_fn(|_| if clock.monotonic_ns() >= end_ns { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    pub(super) async fn timeout<T>(&self, time: Duration, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            output = future => Some(output),
            () = self.sleep(time) => None,
        }
    }

    pub(super) async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        match self {
            Self::Tokio => joined(tokio::task::spawn_blocking(work)).await,
            Self::Simulated(_) => work(),
        }
    }

    /// Runs a future to its end, even if the caller is cancelled. The simulator cancels callers only by a crash.
    pub(super) async fn complete<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> T {
        match self {
            Self::Tokio => joined(tokio::spawn(task)).await,
            Self::Simulated(_) => task.await,
        }
    }
}
