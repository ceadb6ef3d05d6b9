//! Works on several objects or partitions at the same time.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::BackupError;
use crate::limits::READER_COUNT;

/// Runs [`in_parallel`] with the number of threads for small requests.
pub(crate) fn map<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Result<R, BackupError> + Sync,
) -> Result<Vec<R>, BackupError> {
    in_parallel(items, ("backup-read", READER_COUNT), work)
}

/// Returns the results of `work` in the order of `items`.
///
/// # Errors
/// An error of `work`. No more items are started after it.
pub fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    (thread_name, thread_count): (&str, usize),
    work: impl Fn(&T) -> Result<R, BackupError> + Sync,
) -> Result<Vec<R>, BackupError> {
    let next = AtomicUsize::new(0);
    let run = || -> Result<Vec<(usize, R)>, BackupError> {
        let mut done = Vec::new();
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(at) else { return Ok(done) };
            done.push((at, work(item).inspect_err(|_| next.store(items.len(), Ordering::Relaxed))?));
        }
    };
    std::thread::scope(|scope| {
        // This thread does the work of those that cannot be started.
        let spawn =
            |_| std::thread::Builder::new().name(thread_name.to_owned()).spawn_scoped(scope, run).ok();
        let threads: Vec<_> = (1..items.len().min(thread_count)).filter_map(spawn).collect();
        let mut done = run()?;
        for thread in threads {
            done.extend(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        done.sort_unstable_by_key(|(at, _)| *at);
        Ok(done.into_iter().map(|(_, result)| result).collect())
    })
}
