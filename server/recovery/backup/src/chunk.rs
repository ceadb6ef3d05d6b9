//! Cuts a stream of rows or entries into chunks, and sends those that the store does not have.
//!
//! Where a chunk ends depends on its content alone: on the hash of its last item. So two streams that are alike for the
//! most part have most chunks in common, although rows were added or removed in between.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Mutex, PoisonError};

use tidemill_core::background::give_way;

use crate::key::content_hash;
use crate::limits::{CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, CHUNK_BYTES_USUAL, SENDER_COUNT};
use crate::manifest::Chunk;
use crate::{BackupError, Store};

/// What others see of a backup that is being made, and how they end it.
#[derive(Debug, Default)]
pub struct Progress {
    /// Bytes of snapshots and logs that were read.
    pub read_bytes: AtomicU64,
    /// Bytes of the objects that were sent.
    pub sent_bytes: AtomicU64,
    /// Ends the backup soon.
    pub is_cancelled: AtomicBool,
}

impl Progress {
    pub(crate) fn check(&self) -> Result<(), BackupError> {
        if self.is_cancelled.load(Ordering::Relaxed) { Err(BackupError::Cancelled) } else { Ok(()) }
    }
}

/// Gathers items until a chunk is full.
#[derive(Default)]
pub(crate) struct Cutter {
    gathered: Vec<u8>,
}

impl Cutter {
    /// Adds an item with its hash; gives a chunk when one ends with it.
    pub(crate) fn push(&mut self, parts: &[&[u8]], hash: u64) -> Option<Vec<u8>> {
        let before = self.gathered.len();
        parts.iter().for_each(|part| self.gathered.extend_from_slice(part));
        let length = self.gathered.len();
        let is_end = hash % CHUNK_BYTES_USUAL as u64 <= (length - before) as u64;
        (length >= CHUNK_BYTES_MAX || (length >= CHUNK_BYTES_MIN && is_end))
            .then(|| std::mem::take(&mut self.gathered))
    }

    /// What is left.
    pub(crate) fn rest(&mut self) -> Option<Vec<u8>> {
        Some(std::mem::take(&mut self.gathered)).filter(|rest| !rest.is_empty())
    }
}

/// Sends chunks on threads of its own, a few at a time.
pub(crate) struct Sender<'s> {
    queue: SyncSender<(usize, Vec<u8>)>,
    count: usize,
    failed: &'s Mutex<Option<BackupError>>,
}

impl Sender<'_> {
    /// Hands a chunk over. Waits while too many are on their way.
    pub(crate) fn send(&mut self, chunk: Vec<u8>) -> Result<(), BackupError> {
        self.count += 1;
        match self.queue.send((self.count - 1, chunk)) {
            Ok(()) => Ok(()),
            // Those who send are gone, after an error.
            Err(_) => Err(taken(self.failed).unwrap_or(BackupError::Cancelled)),
        }
    }
}

fn taken(failed: &Mutex<Option<BackupError>>) -> Option<BackupError> {
    failed.lock().unwrap_or_else(PoisonError::into_inner).take()
}

/// Sends what `give` hands over; the list of chunks, in order.
pub(crate) fn send_all(
    store: &Store,
    progress: &Progress,
    give: impl FnOnce(&mut Sender<'_>) -> Result<(), BackupError>,
) -> Result<Vec<Chunk>, BackupError> {
    let (queue, waiting) = sync_channel(0);
    let (waiting, sent, failed) = (Mutex::new(Some(waiting)), Mutex::new(Vec::new()), Mutex::new(None));
    let given = std::thread::scope(|scope| {
        for _ in 0..SENDER_COUNT {
            scope.spawn(|| {
                give_way();
                while let Some((number, chunk)) = next(&waiting) {
                    match progress.check().and_then(|()| keep(store, &chunk, progress)) {
                        Ok(chunk) => {
                            sent.lock().unwrap_or_else(PoisonError::into_inner).push((number, chunk))
                        }
                        Err(error) => {
                            failed.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(error);
                            // Without anybody who waits, whoever hands over hears of it.
                            waiting.lock().unwrap_or_else(PoisonError::into_inner).take();
                            return;
                        }
                    }
                }
            });
        }
        give(&mut Sender { queue, count: 0, failed: &failed })
    });
    if let Some(error) = taken(&failed) {
        return Err(error);
    }
    given?;
    let mut sent = sent.into_inner().unwrap_or_else(PoisonError::into_inner);
    sent.sort_unstable_by_key(|(number, _)| *number);
    Ok(sent.into_iter().map(|(_, chunk)| chunk).collect())
}

/// Chunks with their numbers; nothing after an error.
type Waiting = Mutex<Option<Receiver<(usize, Vec<u8>)>>>;

fn next(waiting: &Waiting) -> Option<(usize, Vec<u8>)> {
    waiting.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.recv().ok()
}

/// Makes sure that the store has a chunk.
fn keep(store: &Store, bytes: &[u8], progress: &Progress) -> Result<Chunk, BackupError> {
    let chunk = Chunk { hash: content_hash(store.key(), bytes), bytes: bytes.len() as u64 };
    let name = chunk.object();
    if store.find(&name)?.is_none() {
        let sent = store.put(&name, bytes)?;
        progress.sent_bytes.fetch_add(sent, Ordering::Relaxed);
    }
    Ok(chunk)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use tidemill_journal::checksum;

    use super::*;

    fn cut(items: impl Iterator<Item = u32>) -> Vec<Vec<u8>> {
        let mut cutter = Cutter::default();
        let item = |number: u32| number.wrapping_mul(2_654_435_761).to_le_bytes().repeat(50);
        let mut chunks: Vec<_> =
            items.map(item).filter_map(|item| cutter.push(&[&item], checksum(&item))).collect();
        chunks.extend(cutter.rest());
        chunks
    }

    #[test]
    fn a_change_in_one_place_changes_the_chunks_there() {
        let before = cut(0..200_000);
        assert!((5..40).contains(&before.len()), "{} chunks of 40 MB", before.len());
        assert!(before.iter().all(|chunk| chunk.len() <= CHUNK_BYTES_MAX + 200));
        assert_eq!(before.concat().len(), 200_000 * 200, "all is there");
        let after = cut((0..200_000).filter(|number| *number != 77_777).chain([1_000_000]));
        let known: HashSet<&Vec<u8>> = before.iter().collect();
        let new = after.iter().filter(|chunk| !known.contains(chunk)).count();
        assert!((1..=6).contains(&new), "{new} of {} chunks are new", after.len());
    }
}
