//! Runs blocking work on helper threads. Each kind of work has its own limit, so that none delays the others.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_core::background::locked;
use tidemill_dispatch::error::shutting_down;
use tidemill_dispatch::{ApiError, ErrorCode};
use tokio::sync::Semaphore;

/// How long work waits for a thread.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

const NO_THREAD: &str = "The broker cannot start a thread; try again later, or raise its limit for threads (`ulimit -u`, \
                         TasksMax or pids.max)";

/// The memory budget that permits one concurrent search. One with a full page takes about a quarter of this.
const MEMORY_BYTES_PER_SEARCH: u64 = 8 * tidemill_search::limits::SEARCH_PAGE_BYTES_MAX as u64;

/// A kind of blocking work.
#[derive(Clone, Copy)]
pub(crate) enum Work {
    Records,
    Admin,
    Search,
    Selection,
    Expression,
    Password,
    Documents,
    /// A read by key from the history.
    Lookup,
    Metrics,
}

/// The thread limit of each [`Work`] on a small host, and the error when it is exhausted.
const LIMITS: [(usize, ErrorCode, &str); 9] = [
    (4, ErrorCode::Unavailable, "too many concurrent requests for records; try again later"),
    (4, ErrorCode::Unavailable, "too many concurrent administrative requests; try again later"),
    (4, ErrorCode::ResourceExhausted, "Too many concurrent searches; try again later"),
    (2, ErrorCode::ResourceExhausted, "Too many batch operations are being created; try again later"),
    (2, ErrorCode::ResourceExhausted, "Too many expressions are being evaluated; try again later"),
    (1, ErrorCode::ResourceExhausted, "Too many passwords are being changed; try again later"),
    (8, ErrorCode::ResourceExhausted, "Too many concurrent requests for documents; try again later"),
    (4, ErrorCode::ResourceExhausted, "Too many concurrent lookups; try again later"),
    (2, ErrorCode::Unavailable, "too many concurrent requests for metrics; try again later"),
];

impl Work {
    /// The kind of a request to the history.
    pub(crate) fn of(request: &tidemill_search::Request) -> Self {
        if request.is_by_key() { Self::Lookup } else { Self::Search }
    }
}

/// The limit of each [`Work`] on a host that can run `search_threads` searches at once.
pub(crate) fn thread_counts(search_threads: usize) -> [usize; LIMITS.len()] {
    let mut counts = LIMITS.map(|(count, ..)| count);
    for work in [Work::Search, Work::Lookup, Work::Records] {
        // These threads also wait for the log or the history.
        counts[work as usize] = counts[work as usize].max(2 * search_threads);
    }
    counts
}

pub(crate) struct Helpers([Arc<Semaphore>; LIMITS.len()]);

impl Helpers {
    pub(crate) fn new(memory_bytes: u64, search_threads: usize) -> Self {
        let mut counts = thread_counts(search_threads);
        // An evaluation may use about 80 MiB.
        if memory_bytes < 512 << 20 {
            counts[Work::Expression as usize] = 1;
        }
        let searches = &mut counts[Work::Search as usize];
        *searches = (*searches).min((memory_bytes / MEMORY_BYTES_PER_SEARCH).max(2) as usize);
        Self(counts.map(|count| Arc::new(Semaphore::new(count))))
    }

    /// Runs `task` as soon as a thread for its kind is free. A panic continues in the calling request.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: Work,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let result = self.run_erased(work, Box::new(|| Box::new(task()))).await?;
        Ok(*result.downcast().expect("the task returns this type"))
    }

    /// This is not generic, because Tokio generates much code for each type of task.
    async fn run_erased(
        &self,
        work: Work,
        task: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>,
    ) -> Result<Box<dyn Any + Send>, ApiError> {
        let (_, code, busy) = LIMITS[work as usize];
        let permit = tokio::time::timeout(QUEUE_TIMEOUT, self.0[work as usize].clone().acquire_owned()).await;
        let permit = permit.map_err(|_| ApiError::new(code, busy))?;
        // If Tokio cannot start a thread, it panics but keeps the closure in its queue. Refused work must neither run later
        // nor keep its permit, so it is taken back.
        let pending = Arc::new(Mutex::new(Some((permit, task))));
        let queued = Arc::clone(&pending);
        let run = move || {
            let taken = locked(&queued).take();
            taken.map(|(_permit, task)| task())
        };
        let Ok(result) = catch_unwind(AssertUnwindSafe(|| tokio::task::spawn_blocking(run))) else {
            return Err(match locked(&pending).take() {
                Some(_) => ApiError::new(ErrorCode::ResourceExhausted, NO_THREAD),
                None => ApiError::new(ErrorCode::DeadlineExceeded, "The outcome of the request is unknown"),
            });
        };
        drop(pending);
        let result = result.await.map_err(|error| {
            error.try_into_panic().map_or_else(|_| shutting_down(), |panic| std::panic::resume_unwind(panic))
        });
        Ok(result?.expect("only refused work is taken back"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_memory_budget_limits_concurrent_searches() {
        let count = |mib: u64| Helpers::new(mib << 20, 32).0[Work::Search as usize].available_permits();
        assert_eq!([128, 256, 1024, 65_536].map(count), [2, 2, 8, 64]);
    }

    #[tokio::test]
    async fn a_lookup_runs_while_searches_hold_all_their_threads() {
        let helpers = Helpers::new(1 << 30, 1);
        let searches = &helpers.0[Work::Search as usize];
        searches.forget_permits(searches.available_permits());
        let lookup = tidemill_search::Request::parse("GET", "process-instances/1", "", b"").unwrap();
        assert_eq!(helpers.run(Work::of(&lookup), || 7).await.unwrap(), 7);
    }
}
