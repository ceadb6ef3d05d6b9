//! Work on a short-lived thread, which inherits the name and the current priority of the sink's thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};

use rusqlite::Result;

use crate::database::io_error;

/// Dropping it asks the work to stop, and waits for it.
pub struct Job<T> {
    thread: Option<JoinHandle<Result<T>>>,
    /// The result of work that has run on the calling thread.
    result: Option<Result<T>>,
    is_canceled: Arc<AtomicBool>,
}

impl<T: Send + 'static> Job<T> {
    pub fn start(
        is_inline: bool,
        work: impl FnOnce(&AtomicBool) -> Result<T> + Send + 'static,
    ) -> Result<Self> {
        let mut job = Self { thread: None, result: None, is_canceled: Arc::default() };
        let is_canceled = Arc::clone(&job.is_canceled);
        if is_inline {
            job.result = Some(work(&is_canceled));
        } else {
            job.thread = Some(Builder::new().spawn(move || work(&is_canceled)).map_err(io_error)?);
        }
        Ok(job)
    }

    pub fn is_finished(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Waits for the result. A panic continues in the caller.
    pub fn wait(mut self) -> Result<T> {
        let joined = self
            .thread
            .take()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        joined.or(self.result.take()).expect("the work has run")
    }
}

impl<T> Drop for Job<T> {
    fn drop(&mut self) {
        self.is_canceled.store(true, Ordering::Relaxed);
        drop(self.thread.take().map(JoinHandle::join));
    }
}
