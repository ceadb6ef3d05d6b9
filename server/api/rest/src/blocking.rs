//! Runs blocking work on helper threads. Each kind of work has its own limit, so that none delays the others.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use tidemill_dispatch::error::shutting_down;
use tidemill_dispatch::{ApiError, ErrorCode};
use tokio::sync::Semaphore;

/// How long work waits for a thread.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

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
}

/// The thread limit of each [`Work`], and the error when it is exhausted.
const LIMITS: [(usize, ErrorCode, &str); 7] = [
    (4, ErrorCode::Unavailable, "too many concurrent requests for records; try again later"),
    (4, ErrorCode::Unavailable, "too many concurrent administrative requests; try again later"),
    (4, ErrorCode::ResourceExhausted, "Too many concurrent searches; try again later"),
    (2, ErrorCode::ResourceExhausted, "Too many batch operations are being created; try again later"),
    (2, ErrorCode::ResourceExhausted, "Too many expressions are being evaluated; try again later"),
    (1, ErrorCode::ResourceExhausted, "Too many passwords are being changed; try again later"),
    (8, ErrorCode::ResourceExhausted, "Too many concurrent requests for documents; try again later"),
];

impl Work {
    pub(crate) const THREAD_COUNT: usize =
        LIMITS[0].0 + LIMITS[1].0 + LIMITS[2].0 + LIMITS[3].0 + LIMITS[4].0 + LIMITS[5].0 + LIMITS[6].0;
}

pub(crate) struct Helpers([Arc<Semaphore>; LIMITS.len()]);

impl Helpers {
    pub(crate) fn new(memory_bytes: u64) -> Self {
        let mut counts = LIMITS.map(|(count, ..)| count);
        // An evaluation may use about 80 MiB.
        if memory_bytes < 512 << 20 {
            counts[Work::Expression as usize] = 1;
        }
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
        let result = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            task()
        });
        result.await.map_err(|error| {
            error.try_into_panic().map_or_else(|_| shutting_down(), |panic| std::panic::resume_unwind(panic))
        })
    }
}
