//! Sends independent requests to the store at the same time.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::BackupError;
use crate::limits::READER_COUNT;

/// Returns the results of `work` in the order of `items`. After an error, no more items are started.
pub(crate) fn map<T: Sync, R: Send>(
    items: &[T],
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
            |_| std::thread::Builder::new().name("backup-read".to_owned()).spawn_scoped(scope, run).ok();
        let threads: Vec<_> = (1..items.len().min(READER_COUNT)).filter_map(spawn).collect();
        let mut done = run()?;
        for thread in threads {
            done.extend(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        done.sort_unstable_by_key(|(at, _)| *at);
        Ok(done.into_iter().map(|(_, result)| result).collect())
    })
}
