//! The log of a replica: the journal, a cache of recent entries, and the commit index.
//!
//! ```text
//!   base            first in memory           committed     durable   last
//!    ▼                   ▼                        ▼            ▼        ▼
//!    ──── disk only ─────████████ disk and memory ████████████▓▓▓▓▓▓▓▓▓▓
//! ```
//!
//! The log does not interpret entries. Raft decides which ones are stored, truncated and committed.

mod catch_up_reads;
mod entry_cache;
mod entry_id;
mod reads;

pub(crate) use entry_id::{entry_id, log_position_after, meta_of};

use std::borrow::Cow;
use std::task::{Poll, ready};

use tidemill_core::exit::Fatal;
use tidemill_core::ids::{Index, PartitionId, Position, Term};
use tidemill_core::io::{Io, IoError};
use tidemill_journal::{
    ENTRY_HEADER_BYTES, EntryHeader, Journal, JournalFatal, LogPosition, ReadError, Rebuilt,
};
use tidemill_raft::{Chain, EntryKind, EntryMeta};
use tidemill_record::compact::{self, Expander};

use crate::snapshot::{Helper, Task};
use entry_cache::EntryCache;
use reads::LogReads;

/// The log of one replica.
pub(crate) struct ReplicaLog {
    partition: PartitionId,
    journal: Journal,
    committed: u64,
    /// The last snapshot that was loaded or installed, or the position before entry 1. Compaction does not advance it.
    base: LogPosition,
    cache: EntryCache,
    expander: Expander,
    catch_up_reads: catch_up_reads::CatchUpReads,
    /// Wakes the shard; `None` before its first turn.
    waker: Option<tidemill_core::io::Waker>,
    /// Reads the entries for followers that may still change: uncommitted and repaired ones.
    follower_reads: LogReads,
    /// Reads unapplied entries that are not cached.
    apply_reads: LogReads,
    /// The task that rewrites a corrupt segment.
    rebuild: Option<Task<Result<Rebuilt, IoError>>>,
    helper: Helper,
}

pub(crate) fn fatal(error: &JournalFatal) -> Fatal {
    Fatal::new(error.exit_code(), error)
}

/// The records of a cached entry, which may be compact.
fn stored_records(entry: &[u8]) -> &[u8] {
    let header = EntryHeader::read(entry);
    if header.record_count == 0 { &[] } else { &entry[ENTRY_HEADER_BYTES..header.length as usize] }
}

/// How much larger the records of an entry are when they are expanded.
pub(crate) fn saved_bytes(payload: &[u8], record_count: u32) -> usize {
    if record_count == 0 { 0 } else { compact::expanded_bytes(payload).saturating_sub(payload.len()) }
}

impl ReplicaLog {
    pub(crate) fn new(
        partition: PartitionId,
        journal: Journal,
        committed: u64,
        base: LogPosition,
        helper: Helper,
    ) -> Self {
        Self {
            partition,
            journal,
            committed,
            base,
            cache: EntryCache::default(),
            expander: Expander::default(),
            catch_up_reads: Default::default(),
            waker: None,
            follower_reads: LogReads::default(),
            apply_reads: LogReads::default(),
            rebuild: None,
            helper,
        }
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.journal
    }

    /// The journal, for I/O and compaction. Use the methods of this log to append and truncate.
    pub(crate) fn journal_mut(&mut self) -> &mut Journal {
        &mut self.journal
    }

    pub(crate) fn into_journal(self) -> Journal {
        self.journal
    }

    pub(crate) fn last_index(&self) -> u64 {
        self.journal.last_index().get()
    }

    pub(crate) fn base_index(&self) -> u64 {
        self.base.index
    }

    pub(crate) fn committed(&self) -> u64 {
        self.committed
    }

    pub(crate) fn uncommitted_count(&self) -> u64 {
        self.last_index() - self.committed
    }

    /// The highest index that is both committed and durable locally, which is all that the next startup may rely on.
    /// Beyond it, a slow disk may still hold entries that have since been replaced.
    pub(crate) fn stored_commit(&self) -> u64 {
        self.committed.min(self.journal.durable_index().get())
    }

    /// Advances the commit index.
    pub(crate) fn commit(&mut self, index: u64) {
        assert!(self.committed < index && index <= self.last_index(), "committed entries are in the log");
        self.committed = index;
        self.journal.set_committed(Index::new(index));
    }

    /// Appends an entry as the leader. The caller must have checked that the journal has capacity.
    pub(crate) fn append(
        &mut self,
        term: Term,
        first: Position,
        content: &[u8],
        record_count: u32,
        kind: EntryKind,
    ) -> EntryMeta {
        let chain_before = Chain::new(self.journal.last_chain());
        let index = match self.journal.append(term, first, content, record_count) {
            Ok(index) => index,
            Err(error) => panic!("capacity was checked, and a batch is within the entry size limit: {error}"),
        };
        self.journal.count_saved_bytes(saved_bytes(content, record_count));
        let chain = Chain::new(self.journal.last_chain());
        let length = (ENTRY_HEADER_BYTES + content.len()) as u32;
        EntryMeta { index, term, chain_before, chain, length, kind }
    }

    /// Caches the last entry for replication. The cache grows instead of evicting entries from `retain_from` on.
    pub(crate) fn cache_last(&mut self, index: Index, retain_from: u64) {
        let entry = self.journal.last_entry();
        assert!(entry.header.index == index.get(), "the last entry is the one that was just appended");
        self.cache.push(&entry.header, entry.payload(), retain_from);
    }

    /// Appends an entry from the leader that Raft has accepted.
    pub(crate) fn append_received(&mut self, header: &EntryHeader, body: &[u8], retain_from: u64) {
        self.journal.append_raw(header, body).expect("Raft accepted it, and capacity was checked");
        self.journal.count_saved_bytes(saved_bytes(body, header.record_count));
        self.cache.push(header, body, retain_from);
    }

    /// Removes all entries after `last`.
    ///
    /// # Errors
    /// The entry at `last` cannot be read. The process must exit.
    pub(crate) fn truncate_after(&mut self, last: u64) -> Result<(), Fatal> {
        assert!(self.committed <= last, "committed entries are never truncated");
        let cached = self.cache.entry(last).map(|bytes| log_position_after(&EntryHeader::read(bytes)));
        let position = match cached.or_else(|| self.journal.position_in_memory(last)) {
            Some(position) => position,
            None if last == self.base.index => self.base,
            None => match self.follower_reads.entry(&self.journal, last) {
                Ok(Some(entry)) => log_position_after(&entry.header),
                Ok(None) => panic!("entry {last} is neither in memory nor durable"),
                Err(error) => {
                    let reason = format!("partition {}: entry {last}: {error}", self.partition);
                    return Err(Fatal::new(error.exit_code(), reason));
                }
            },
        };
        self.journal.truncate_after(position);
        self.cache.truncate_after(last);
        self.close_readers(true);
        Ok(())
    }

    /// Makes an installed snapshot the base of the log. Unless `keeps_log` is set, all entries are discarded.
    pub(crate) fn continue_snapshot(&mut self, position: LogPosition, keeps_log: bool) {
        if keeps_log {
            self.journal.ignore_damage(position.index);
        } else {
            self.journal.reset_to(position);
            self.cache.truncate_after(0);
        }
        self.committed = self.committed.max(position.index);
        self.journal.set_committed(Index::new(self.committed));
        self.base = position;
        self.close_readers(true);
    }

    /// An entry in the journal's format, or `None` if it is not cached.
    pub(crate) fn cached(&self, index: u64) -> Option<&[u8]> {
        self.cache.entry(index)
    }

    /// The size of the cache, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.cache.memory_bytes()
    }

    pub(crate) fn is_cached(&self, index: u64) -> bool {
        self.cache.holds(index)
    }

    /// The cached, padded entries `first..=last`, as two consecutive slices.
    pub(crate) fn cached_range(&self, first: u64, last: u64) -> Option<(&[u8], &[u8])> {
        self.cache.range(first, last)
    }

    /// The plain records of an entry, if it is in memory.
    pub(crate) fn cached_records(&self, index: u64) -> Option<Cow<'_, [u8]>> {
        self.cache.entry(index).map(|bytes| compact::expand(stored_records(bytes)))
    }

    /// The plain records of an entry, from the cache or the disk. `None` if it is uncached and corrupt or not durable.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub(crate) fn records_to_apply(
        &mut self,
        index: u64,
        is_damaged: bool,
    ) -> Result<Option<&[u8]>, ReadError> {
        if let Some(bytes) = self.cache.entry(index) {
            return Ok(Some(self.expander.expand(stored_records(bytes))));
        }
        if is_damaged {
            return Ok(None);
        }
        let entry = self.apply_reads.entry(&self.journal, index)?;
        Ok(entry.map(|entry| self.expander.expand(entry.records())))
    }

    /// Copies entries from `first` on into `bytes`, stopping at `last` or within the cache. Returns the last
    /// index that was read, or `None` if an entry is not durable yet.
    ///
    /// # Errors
    /// The index of the unreadable entry, and the cause.
    pub(crate) fn read_for_follower(
        &mut self,
        first: u64,
        last: u64,
        bytes: &mut Vec<u8>,
    ) -> Poll<Result<Option<u64>, (u64, ReadError)>> {
        let stable_last = last.min(self.stored_commit());
        let is_stable = first <= stable_last
            && (stable_last == last || self.cache.holds(stable_last + 1))
            && (first..=stable_last).all(|index| self.journal.repaired(index).is_none());
        if let Some(waker) = self.waker.as_ref().filter(|_| is_stable) {
            let Some(entries) =
                ready!(self.catch_up_reads.poll(first..=stable_last, &self.journal, &self.helper, waker))?
            else {
                return Poll::Ready(Ok(None));
            };
            *bytes = entries;
            return Poll::Ready(Ok(Some(stable_last)));
        }
        let mut index = first;
        loop {
            let entry = self.follower_reads.entry(&self.journal, index).map_err(|error| (index, error))?;
            let Some(entry) = entry else { return Poll::Ready(Ok(None)) };
            entry.write_to(bytes);
            if index == last || self.cache.holds(index + 1) {
                return Poll::Ready(Ok(Some(index)));
            }
            index += 1;
        }
    }

    /// Whether the helper thread is reading entries for a follower.
    pub(crate) fn is_reading(&self) -> bool {
        self.catch_up_reads.is_busy()
    }

    /// Closes the readers that have not been used since the last call, or all of them with `force`.
    pub(crate) fn close_readers(&mut self, force: bool) {
        self.catch_up_reads.close_if_idle(force);
        self.follower_reads.close_if_idle(force);
        self.apply_reads.close_if_idle(force);
    }

    /// Replaces a corrupt entry with a copy from another replica.
    pub(crate) fn repair(&mut self, entry: &[u8]) {
        self.journal.repair(entry);
    }

    /// Whether the helper thread is rewriting a corrupt segment.
    pub(crate) fn is_rebuilding(&self) -> bool {
        self.rebuild.is_some()
    }

    /// Starts or polls the task that writes repaired entries back into their segment.
    pub(crate) fn drive_rebuild(&mut self, io: &dyn Io) {
        self.waker.get_or_insert_with(|| io.waker());
        if self.rebuild.is_none() {
            let Some(work) = self.journal.take_rebuild() else { return };
            self.rebuild = Some(self.helper.run(io.waker(), move || work.run()));
        }
        let Some(done) = self.rebuild.as_ref().expect("started above").poll() else { return };
        self.rebuild = None;
        if let Err(error) = &done {
            tracing::error!(
                partition = self.partition.get(),
                "cannot rewrite a corrupt segment: {error}; its entries stay in memory until the next restart"
            );
        }
        self.journal.on_rebuilt(done.ok());
        self.close_readers(true);
    }
}
