//! The log of a replica: the journal on its disk, the latest entries in memory, and up to where all of it is committed.
//!
//! ```text
//!   base            first in memory           committed     durable   last
//!    ▼                   ▼                        ▼            ▼        ▼
//!    ──── disk only ─────████████ disk and memory ████████████▓▓▓▓▓▓▓▓▓▓
//! ```
//!
//! The log knows nothing of what entries mean. Consensus decides what is stored, cut off and committed.

mod entry_cache;
mod entry_id;
mod reads;

pub(crate) use entry_id::{entry_id, log_position_after, meta_of};

use std::borrow::Cow;

use tidemill_core::exit::Fatal;
use tidemill_core::ids::{Index, Position, Term};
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
    partition: u32,
    journal: Journal,
    committed: u64,
    /// Where the log begins: before its first entry, or behind the snapshot that it continues.
    base: LogPosition,
    cache: EntryCache,
    expander: Expander,
    /// Reads entries for replicas that lag.
    follower_reads: LogReads,
    /// Reads entries that are to be applied and have left the cache.
    apply_reads: LogReads,
    /// A damaged segment that is being written anew.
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
        partition: u32,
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
            follower_reads: LogReads::default(),
            apply_reads: LogReads::default(),
            rebuild: None,
            helper,
        }
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.journal
    }

    /// The journal, for its writes and for compaction. Entries are appended and cut off by methods of this log.
    pub(crate) fn journal_mut(&mut self) -> &mut Journal {
        &mut self.journal
    }

    pub(crate) fn into_journal(self) -> Journal {
        self.journal
    }

    pub(crate) fn last_index(&self) -> u64 {
        self.journal.last_index().get()
    }

    pub(crate) fn committed(&self) -> u64 {
        self.committed
    }

    pub(crate) fn uncommitted_count(&self) -> u64 {
        self.last_index() - self.committed
    }

    /// What is committed and on the own disk: the most that the next start may rely on. The log of a follower whose
    /// disk lags may still hold entries behind it that were replaced since.
    pub(crate) fn stored_commit(&self) -> u64 {
        self.committed.min(self.journal.durable_index().get())
    }

    /// Consensus has committed everything up to `index`.
    pub(crate) fn commit(&mut self, index: u64) {
        assert!(self.committed < index && index <= self.last_index(), "committed entries are in the log");
        self.committed = index;
        self.journal.set_committed(Index::new(index));
    }

    /// Appends an entry of this replica's own; there has to be room.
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
            Err(error) => panic!("there was room, and a batch is smaller than an entry may be: {error}"),
        };
        self.journal.count_saved_bytes(saved_bytes(content, record_count));
        let chain = Chain::new(self.journal.last_chain());
        let length = (ENTRY_HEADER_BYTES + content.len()) as u32;
        EntryMeta { index, term, chain_before, chain, length, kind }
    }

    /// Keeps the entry that was appended last in memory, for the other replicas. Entries from `wanted_from` on do not
    /// make way for it.
    pub(crate) fn cache_last(&mut self, index: Index, wanted_from: u64) {
        let entry = self.journal.last_entry();
        assert!(entry.header.index == index.get(), "the last entry is the one that was just appended");
        self.cache.push(&entry.header, entry.payload(), wanted_from);
    }

    /// Appends an entry of the leader's, which consensus has checked.
    pub(crate) fn append_received(&mut self, header: &EntryHeader, body: &[u8], wanted_from: u64) {
        self.journal.append_raw(header, body).expect("consensus checked it, and there is room");
        self.journal.count_saved_bytes(saved_bytes(body, header.record_count));
        self.cache.push(header, body, wanted_from);
    }

    /// Cuts off all entries behind `last`.
    ///
    /// # Errors
    /// The entry `last` cannot be read: the process ends.
    pub(crate) fn truncate_after(&mut self, last: u64) -> Result<(), Fatal> {
        assert!(self.committed <= last, "what is committed stays");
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
        self.close_readers();
        Ok(())
    }

    /// A snapshot now stands for everything up to `position`. Without `keeps_log` the log begins anew behind it.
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
        self.close_readers();
    }

    /// An entry as it stands, or will stand, in the journal; `None` when memory no longer holds it.
    pub(crate) fn cached(&self, index: u64) -> Option<&[u8]> {
        self.cache.entry(index)
    }

    /// The memory of recent entries, bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.cache.memory_bytes()
    }

    pub(crate) fn is_cached(&self, index: u64) -> bool {
        self.cache.holds(index)
    }

    /// Entries `first..=last` from memory, each padded, as two slices that follow each other.
    pub(crate) fn cached_range(&self, first: u64, last: u64) -> Option<(&[u8], &[u8])> {
        self.cache.range(first, last)
    }

    /// The plain records of an entry, if it is in memory.
    pub(crate) fn cached_records(&self, index: u64) -> Option<Cow<'_, [u8]>> {
        self.cache.entry(index).map(|bytes| compact::expand(stored_records(bytes)))
    }

    /// The plain records of an entry, from memory or from the disk. `None` when it is not durable yet, or damaged.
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

    /// Appends entries from `first` on to `bytes`, up to `last` or to where memory goes on. Gives the last one; `None`
    /// when one is not durable yet.
    ///
    /// # Errors
    /// The entry that cannot be read.
    pub(crate) fn read_for_follower(
        &mut self,
        first: u64,
        last: u64,
        bytes: &mut Vec<u8>,
    ) -> Result<Option<u64>, (u64, ReadError)> {
        let mut index = first;
        loop {
            let entry = self.follower_reads.entry(&self.journal, index).map_err(|error| (index, error))?;
            let Some(entry) = entry else { return Ok(None) };
            entry.write_to(bytes);
            if index == last || self.cache.holds(index + 1) {
                return Ok(Some(index));
            }
            index += 1;
        }
    }

    /// Closes readers that nobody has used since the last call.
    pub(crate) fn close_idle_readers(&mut self) {
        self.follower_reads.forget(false);
        self.apply_reads.forget(false);
    }

    fn close_readers(&mut self) {
        self.follower_reads.forget(true);
        self.apply_reads.forget(true);
    }

    /// Another replica has sent an entry that is damaged here.
    pub(crate) fn repair(&mut self, entry: &[u8]) {
        self.journal.repair(entry);
    }

    /// Whether a damaged segment is being written anew by the helper thread.
    pub(crate) fn is_rebuilding(&self) -> bool {
        self.rebuild.is_some()
    }

    /// Has the helper thread write repaired entries back into their segment.
    pub(crate) fn drive_rebuild(&mut self, io: &dyn Io) {
        if self.rebuild.is_none() {
            let Some(work) = self.journal.take_rebuild() else { return };
            self.rebuild = Some(self.helper.run(io.waker(), move || work.run()));
        }
        let Some(done) = self.rebuild.as_ref().expect("just begun").poll() else { return };
        self.rebuild = None;
        if let Err(error) = &done {
            tracing::error!(
                partition = self.partition,
                "cannot rewrite a corrupt segment: {error}; its entries stay in memory until the next restart"
            );
        }
        self.journal.on_rebuilt(done.ok());
        self.close_readers();
    }
}
