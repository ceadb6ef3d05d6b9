//! Splits a stream of rows or entries into chunks, and uploads those that are not in the store yet.
//!
//! Chunking is content-defined: the hash of an item decides whether a chunk ends after it. Two similar streams
//! therefore share most of their chunks, even if rows were inserted or removed.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Mutex, PoisonError};

use tidemill_core::background::give_way;
use tidemill_core::background::locked;

use crate::inventory::{Inventory, clear_flag};
use crate::key::content_hash;
use crate::limits::{CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, CHUNK_EXTRA_BYTES_MEAN, SENDER_COUNT};
use crate::manifest::Chunk;
use crate::{BackupError, Store};

/// Progress counters and the cancellation flag of a backup or restore.
#[derive(Debug, Default)]
pub struct Progress {
    /// Bytes of snapshots and logs that were read.
    pub read_bytes: AtomicU64,
    /// Bytes of the objects that were uploaded.
    pub sent_bytes: AtomicU64,
    /// Set this to cancel the operation.
    pub is_cancelled: AtomicBool,
    /// The chunks that the store had when this backup first needed them.
    pub(crate) stored_chunks: std::sync::OnceLock<Inventory>,
}

impl Progress {
    /// The chunks in the store. One listing serves the whole backup.
    pub(crate) fn stored_chunks(&self, store: &Store) -> Result<&Inventory, BackupError> {
        if let Some(inventory) = self.stored_chunks.get() {
            return Ok(inventory);
        }
        let inventory = Inventory::of_chunks(store)?;
        Ok(self.stored_chunks.get_or_init(|| inventory))
    }

    pub(crate) fn check(&self) -> Result<(), BackupError> {
        if self.is_cancelled.load(Ordering::Relaxed) { Err(BackupError::Cancelled) } else { Ok(()) }
    }
}

/// Buffers items until it reaches a chunk boundary.
#[derive(Default)]
struct Chunker {
    buffer: Vec<u8>,
}

impl Chunker {
    /// Appends an item with its hash, and returns a chunk if the item ends one.
    fn push(&mut self, parts: &[&[u8]], hash: u64) -> Option<Vec<u8>> {
        let before = self.buffer.len();
        parts.iter().for_each(|part| self.buffer.extend_from_slice(part));
        let length = self.buffer.len();
        let is_end = hash % CHUNK_EXTRA_BYTES_MEAN as u64 <= (length - before) as u64;
        (length >= CHUNK_BYTES_MAX || (length >= CHUNK_BYTES_MIN && is_end))
            .then(|| std::mem::take(&mut self.buffer))
    }

    /// Returns the final, partial chunk.
    fn finish(&mut self) -> Option<Vec<u8>> {
        Some(std::mem::take(&mut self.buffer)).filter(|rest| !rest.is_empty())
    }
}

/// Queues chunks for a small pool of upload threads.
pub(crate) struct Sender<'s> {
    queue: SyncSender<(usize, Vec<u8>)>,
    count: usize,
    chunker: Chunker,
    failed: &'s Mutex<Option<BackupError>>,
}

impl Sender<'_> {
    /// Adds an item to the current chunk, and sends the chunk if it ends there. [`send_all`] sends the last one.
    pub(crate) fn push(&mut self, parts: &[&[u8]], hash: u64) -> Result<(), BackupError> {
        self.chunker.push(parts, hash).map_or(Ok(()), |chunk| self.send(chunk))
    }

    /// Queues a chunk. Blocks while all upload threads are busy.
    pub(crate) fn send(&mut self, chunk: Vec<u8>) -> Result<(), BackupError> {
        self.count += 1;
        match self.queue.send((self.count - 1, chunk)) {
            Ok(()) => Ok(()),
            // An upload thread has closed the queue after an error.
            Err(_) => Err(take_error(self.failed).unwrap_or(BackupError::Cancelled)),
        }
    }
}

fn take_error(failed: &Mutex<Option<BackupError>>) -> Option<BackupError> {
    locked(failed).take()
}

/// Uploads the chunks that `produce` queues, and returns their descriptions in order.
pub(crate) fn send_all(
    store: &Store,
    progress: &Progress,
    produce: impl FnOnce(&mut Sender<'_>) -> Result<(), BackupError>,
) -> Result<Vec<Chunk>, BackupError> {
    let stored = progress.stored_chunks(store)?;
    let (queue, receiver) = sync_channel(0);
    let (receiver, sent, failed) = (Mutex::new(Some(receiver)), Mutex::new(Vec::new()), Mutex::new(None));
    let produced = std::thread::scope(|scope| {
        for _ in 0..SENDER_COUNT {
            scope.spawn(|| {
                give_way();
                while let Some((number, chunk)) = next(&receiver) {
                    match progress.check().and_then(|()| upload_chunk(store, stored, &chunk, progress)) {
                        Ok(chunk) => locked(&sent).push((number, chunk)),
                        Err(error) => {
                            locked(&failed).get_or_insert(error);
                            // Dropping the receiver makes the producer's next `send` fail.
                            locked(&receiver).take();
                            return;
                        }
                    }
                }
            });
        }
        let mut sender = Sender { queue, count: 0, chunker: Chunker::default(), failed: &failed };
        produce(&mut sender)?;
        sender.chunker.finish().map_or(Ok(()), |rest| sender.send(rest))
    });
    if let Some(error) = take_error(&failed) {
        return Err(error);
    }
    produced?;
    let mut sent = sent.into_inner().unwrap_or_else(PoisonError::into_inner);
    sent.sort_unstable_by_key(|(number, _)| *number);
    Ok(sent.into_iter().map(|(_, chunk)| chunk).collect())
}

/// The queue of numbered chunks; `None` after an error.
type ChunkQueue = Mutex<Option<Receiver<(usize, Vec<u8>)>>>;

fn next(receiver: &ChunkQueue) -> Option<(usize, Vec<u8>)> {
    locked(receiver).as_ref()?.recv().ok()
}

/// Uploads a chunk unless the store already has it intact.
fn upload_chunk(
    store: &Store,
    stored: &Inventory,
    bytes: &[u8],
    progress: &Progress,
) -> Result<Chunk, BackupError> {
    let chunk = Chunk { hash: content_hash(store.key(), bytes), bytes: bytes.len() as u64 };
    let name = chunk.object();
    let is_flagged = stored.is_flagged(&name);
    // This backup may have uploaded it since the listing.
    if is_flagged || (!stored.has(&name) && store.find(&name)?.is_none_or(|object| object.bytes == 0)) {
        let sent = store.put(&name, bytes)?;
        progress.sent_bytes.fetch_add(sent, Ordering::Relaxed);
    }
    if is_flagged {
        clear_flag(store, &name)?;
    }
    Ok(chunk)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use tidemill_journal::checksum;

    use super::*;

    fn cut(items: impl Iterator<Item = u32>) -> Vec<Vec<u8>> {
        let mut chunker = Chunker::default();
        let item = |number: u32| number.wrapping_mul(2_654_435_761).to_le_bytes().repeat(50);
        let mut chunks: Vec<_> =
            items.map(item).filter_map(|item| chunker.push(&[&item], checksum(&item))).collect();
        chunks.extend(chunker.finish());
        chunks
    }

    #[test]
    fn a_local_change_affects_only_nearby_chunks() {
        let before = cut(0..200_000);
        assert!((5..40).contains(&before.len()), "{} chunks of 40 MB", before.len());
        assert!(before.iter().all(|chunk| chunk.len() <= CHUNK_BYTES_MAX + 200));
        assert_eq!(before.concat().len(), 200_000 * 200, "no bytes are lost");
        let after = cut((0..200_000).filter(|number| *number != 77_777).chain([1_000_000]));
        let known: HashSet<&Vec<u8>> = before.iter().collect();
        let new = after.iter().filter(|chunk| !known.contains(chunk)).count();
        assert!((1..=6).contains(&new), "{new} of {} chunks are new", after.len());
    }
}
