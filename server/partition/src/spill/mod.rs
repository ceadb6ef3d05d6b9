//! Writes the rows of waiting instances to spill files, evicts them from memory, and reloads them on demand.
//!
//! ```text
//! over the budget ─▶ collect a batch of rows ─▶ write a segment ─▶ free their memory, if it is needed
//! an entry misses rows ─▶ roll it back and queue its command ─▶ read the rows ─▶ process the command again
//! ```
//!
//! Checkpoints refer to these files (`snapshot/checkpoint.rs`). A sparse or corrupt file is *compacted*: its rows are
//! reloaded, and ordinary eviction writes them to a new file.
//!
//! Fault model: failed reads and writes, corruption at rest, and a full disk.
//! - Rows stay in memory unless both copies were written.
//! - Reloaded rows must match the hash in memory. If neither copy does, the process exits, and the next start verifies
//!   its checkpoints in full.

mod backpressure;
mod blocking;
mod budget;
mod copies;
mod erasure;
mod files;
mod reads;
mod waiting;

use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::{
    AlignedBuffer, BLOCK_BYTES, Completion, Durability, File, Io, Operation, Outcome, Token,
};
use tidemill_core::io::{IoError, WriteBuffer};
use tidemill_engine::table::{
    ColdBatch, ColdSearch, DamagedRows, Registry, SEGMENT_BYTES, SearchFor, SegmentId, WantedRows,
    split_address,
};
use tidemill_engine::{Engine, Spilling};
use tidemill_journal::Options;

use crate::snapshot::{Helper, Task};

pub(crate) use blocking::BlockingSpill;
pub(crate) use files::{Health, ROWS_SUFFIX, SpillFile, file_number};
pub use files::{SpillFiles, SpillSettings};
pub(crate) use waiting::{WaitingWork, Work};

use backpressure::Backpressure;
use budget::RowBudget;
use copies::{CopyScheduler, RowStats};
use erasure::Erasure;
use files::COPY_COUNT;
use reads::{Purpose, Read, Reads};

/// How long eviction pauses after a failed write, ns.
const RETRY_NS: u64 = 10_000_000_000;
/// How long eviction pauses after a scan has found no rows to evict, ns.
const IDLE_PAUSE_NS: u64 = 20_000_000;
/// The interval between checks for files that can be compacted or deleted, ns.
pub(crate) const FILE_CHECK_NS: u64 = 100_000_000;
/// The number of attempts to read rows, alternating between the copies.
pub(crate) const READ_ATTEMPTS: usize = 3 * COPY_COUNT;
/// Eviction is suspended while some work has missed rows this many times, so that it cannot starve.
const STARVATION_ROUNDS: u32 = 2;
/// Loaded rows are also copied for an open snapshot. Large reads wait while it has this much to write, bytes.
const SAVED_BYTES_SOFT: usize = 4 << 20;
/// The local values of the tokens of writes, one per copy. Those of reads are larger.
const WRITES: std::ops::RangeInclusive<u64> = 1..=COPY_COUNT as u64;

type Creation = Task<Result<(u32, Vec<File>), IoError>>;

/// A batch that is being written.
struct Write {
    segment: SegmentId,
    search_for: SearchFor,
    /// Whether a received snapshot has replaced the state since the write started.
    is_stale: bool,
    /// Copies that are still being written.
    pending_count: usize,
    error: Option<IoError>,
}

/// The spilled rows of one partition, and the work that is waiting for them to be reloaded.
pub(crate) struct Spill {
    partition: PartitionId,
    settings: SpillSettings,
    token_base: Token,
    helper: Helper,
    pub(crate) files: SpillFiles,
    creation: Option<Creation>,
    /// The file that is being compacted.
    compacted: Option<u32>,
    erasure: Erasure,
    next_file_check_ns: u64,
    budget: RowBudget,
    backpressure: Backpressure,
    is_eviction_behind: bool,
    /// The memory of the tables that can spill, as of the last [`Self::drive`]. Summing it visits all of them.
    hot_bytes: usize,
    copies: CopyScheduler,
    batch: ColdBatch,
    buffer: WriteBuffer,
    write: Option<Write>,
    reads: Reads,
    pub(crate) waiting: WaitingWork,
    not_before_ns: u64,
    is_disk_full: bool,
    thawed_row_count: u64,
}

impl Spill {
    /// Continues with the files of a state that was loaded.
    pub(crate) fn new(
        partition: PartitionId,
        settings: SpillSettings,
        token_base: Token,
        helper: Helper,
        files: SpillFiles,
    ) -> Self {
        Self {
            partition,
            budget: RowBudget::new(settings.hot_bytes_max),
            settings,
            token_base,
            helper,
            files,
            creation: None,
            compacted: None,
            erasure: Erasure::default(),
            next_file_check_ns: 0,
            backpressure: Backpressure::Off,
            is_eviction_behind: false,
            hot_bytes: 0,
            copies: CopyScheduler::default(),
            batch: ColdBatch::default(),
            buffer: Arc::new(AlignedBuffer::new(BLOCK_BYTES)),
            write: None,
            reads: Reads::default(),
            waiting: WaitingWork::default(),
            not_before_ns: 0,
            is_disk_full: false,
            thawed_row_count: 0,
        }
    }

    pub(crate) fn thawed_row_count(&self) -> u64 {
        self.thawed_row_count
    }

    /// Whether the rows in memory are above their hard limit, and eviction can reduce them.
    pub(crate) fn is_eviction_behind(&self) -> bool {
        self.is_eviction_behind
    }

    pub(crate) fn set_hot_bytes_max(&mut self, bytes: usize) {
        self.budget.set_share(bytes);
    }

    /// Prevents the eviction of the rows that are now in memory, as far as the memory budget allows.
    pub(crate) fn keep_hot_rows(&mut self) {
        self.budget.reserve(self.hot_bytes);
    }

    pub(crate) fn set_disk_full(&mut self, full: bool) {
        self.is_disk_full = full;
    }

    /// Whether the token belongs to a spill operation.
    pub(crate) fn owns(&self, token: Token) -> bool {
        token.0 >> Options::TOKEN_BITS == self.token_base.0 >> Options::TOKEN_BITS
    }

    /// Whether no I/O is in flight.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.write.is_none()
            && self.reads.is_at_rest()
            && !self.creation.as_ref().is_some_and(Task::is_busy)
            && !self.erasure.is_marking()
    }

    /// Whether rows are being copied to the files, which makes the next checkpoint smaller.
    pub(crate) fn is_copying(&self) -> bool {
        self.copies.is_scanning()
    }

    /// Switches to a new state with these files. The previous files become unused.
    pub(crate) fn adopt(&mut self, files: SpillFiles) {
        self.files.by_number.extend(files.by_number);
        (self.files.tail, self.compacted) = (None, None);
        self.copies = CopyScheduler::default();
        self.reads.cancel_all();
        self.waiting.forget_own();
        self.batch.clear();
        if let Some(write) = &mut self.write {
            write.is_stale = true;
        }
    }

    /// Reloads `rows` for the waiting work with this number.
    pub(crate) fn wait(&mut self, engine: &mut Engine, number: u64, rows: &[WantedRows]) {
        assert!(!rows.is_empty(), "work must wait for at least one row");
        let count = self.reads.add_rows(&self.files, &engine.spilling(), rows, Some(number));
        self.waiting.expect_reads(number, count);
    }

    /// Submits pending reads, compacts files, and evicts or copies rows.
    pub(crate) fn drive(&mut self, io: &mut dyn Io, engine: &mut Engine, now_ns: u64) {
        let mut spilling = engine.spilling();
        spilling.note_outdated();
        self.erasure.mark_files(&*io, &self.helper, &mut self.files, &mut spilling);
        self.budget.advance(now_ns);
        if !self.reads.has_segment()
            && !spilling.has_saved_rows()
            && let Some(range) = spilling.wanted_segment()
        {
            self.reads.add_segment(&self.files, range);
        }
        self.hot_bytes = spilling.spillable_bytes();
        self.compact(&mut spilling, now_ns);
        let is_over_limit = self.hot_bytes > self.budget.hard_limit();
        let can_evict = now_ns >= self.not_before_ns && !self.is_disk_full;
        self.is_eviction_behind = is_over_limit && can_evict;
        self.backpressure = self.backpressure.next(is_over_limit, can_evict, &self.waiting);
        let has_room = spilling.saved_bytes() < SAVED_BYTES_SOFT;
        let admits = |number| has_room && self.backpressure.admits(number, &self.waiting);
        self.reads.submit(io, self.token_base, admits);
        if let Some(search_for) = self.write_purpose(&spilling).filter(|_| self.may_write(now_ns)) {
            self.spill(io, engine, search_for, now_ns);
            self.hot_bytes = engine.spillable_bytes();
        }
    }

    /// Reloads the next segment of the file that is being compacted.
    fn compact(&mut self, spilling: &mut Spilling<'_>, now_ns: u64) {
        if self.compacted.take_if(|file| !spilling.used_files().contains_key(file)).is_some() {
            self.next_file_check_ns = 0;
        }
        if self.compacted.is_none() && self.write.is_none() && now_ns >= self.next_file_check_ns {
            self.next_file_check_ns = now_ns + FILE_CHECK_NS;
            self.compacted =
                self.files.choose_for_compaction(spilling.used_files(), self.settings.file_bytes);
            if self.compacted.is_none() && !self.is_disk_full {
                self.compacted = self.erasure.next_file(&mut self.files, spilling, now_ns);
            }
        }
        if let Some(file) = self.file_to_compact(spilling.saved_bytes()) {
            let rows = spilling.vacate_segment(file);
            self.reads.add_rows(&self.files, spilling, &rows, None);
        }
    }

    /// The file that is being compacted, if there is enough memory to reload its next segment.
    fn file_to_compact(&self, saved_bytes: usize) -> Option<u32> {
        self.compacted.filter(|_| {
            !self.reads.has_segment()
                && saved_bytes < SAVED_BYTES_SOFT
                && self.hot_bytes <= self.budget.compaction_limit()
        })
    }

    /// Whether rows should be evicted, only copied, or neither.
    fn write_purpose(&mut self, spilling: &Spilling<'_>) -> Option<SearchFor> {
        let now = row_stats(spilling, self.hot_bytes);
        self.budget.note_outdated(now.outdated_bytes);
        if now.bytes > self.budget.bytes() {
            return Some(SearchFor::Room);
        }
        self.copies
            .should_copy(now, self.budget.copied_above(self.settings.copied_above))
            .then_some(SearchFor::Copies)
    }

    fn may_write(&self, now_ns: u64) -> bool {
        self.write.is_none() && now_ns >= self.not_before_ns && !self.is_disk_full && self.may_evict()
    }

    /// Whether eviction has priority over the work that waits for rows.
    fn may_evict(&self) -> bool {
        match self.backpressure {
            Backpressure::Off => self.waiting.rounds_max() < STARVATION_ROUNDS,
            Backpressure::Finishing(_) => false,
            Backpressure::Evicting => true,
        }
    }

    /// Continues to fill the batch, and writes it when it is full or the scan has finished.
    fn spill(&mut self, io: &mut dyn Io, engine: &mut Engine, search_for: SearchFor, now_ns: u64) {
        let Some(start) = self.next_address(&*io, now_ns) else { return };
        let mut spilling = engine.spilling();
        let before = spilling.spillable_bytes();
        let found = spilling.search(&mut self.batch, search_for);
        self.copies.note_evicted(before.saturating_sub(spilling.spillable_bytes()));
        match found {
            ColdSearch::More => return,
            ColdSearch::Full => {}
            ColdSearch::Ended => self.copies.end(row_stats(&spilling, spilling.spillable_bytes())),
        }
        if self.batch.is_empty() {
            self.not_before_ns = now_ns + IDLE_PAUSE_NS;
            return;
        }
        if io.in_flight() + 1 + COPY_COUNT >= io.depth_max() {
            return;
        }
        let (segment, bytes) = (spilling.begin_segment(start, &self.batch), self.batch.bytes());
        let length = bytes.len().next_multiple_of(BLOCK_BYTES);
        let buffer = match Arc::get_mut(&mut self.buffer) {
            Some(buffer) if (length..=2 * SEGMENT_BYTES).contains(&buffer.len()) => buffer,
            _ => {
                self.buffer = Arc::new(AlignedBuffer::new(length.max(SEGMENT_BYTES)));
                Arc::get_mut(&mut self.buffer).expect("a new buffer is not shared")
            }
        };
        buffer[..bytes.len()].copy_from_slice(bytes);
        buffer[bytes.len()..length].fill(0);
        let (copies, offset) = self.files.locate(start);
        assert_eq!(copies.len(), COPY_COUNT, "the tail has all copies");
        for (local, file) in WRITES.zip(copies.iter().cloned()) {
            let (buffer, durability) = (Arc::clone(&self.buffer), Durability::Volatile);
            let operation = Operation::Write { file, offset, buffer, range: 0..length, durability };
            assert!(io.submit(Token(self.token_base.0 | local), operation).is_ok(), "the queue has capacity");
        }
        self.write =
            Some(Write { segment, search_for, is_stale: false, pending_count: COPY_COUNT, error: None });
    }

    /// The address for the next segment, or `None` while a file is being created.
    fn next_address(&mut self, io: &dyn Io, now_ns: u64) -> Option<u64> {
        if self.files.tail.is_none() {
            let creation = self.creation.get_or_insert_with(|| {
                let (files, settings) = (io.files(), self.settings.clone());
                self.helper.run(io.waker(), move || settings.create(&*files))
            });
            match creation.poll()? {
                Ok(created) => self.files.start_tail(created),
                Err(error) => self.pause_after_error(&error, now_ns),
            }
            self.creation = None;
        }
        self.files.next_address()
    }

    fn pause_after_error(&mut self, error: &dyn std::fmt::Display, now_ns: u64) {
        self.not_before_ns = now_ns + RETRY_NS;
        tracing::warn!(
            partition = self.partition.get(),
            "cannot evict rows, so they stay in memory for now: {error}"
        );
    }

    /// Handles a completion for which [`Self::owns`] returns true.
    ///
    /// # Errors
    /// Rows cannot be read from either copy, so the process must exit.
    pub(crate) fn on_completion(
        &mut self,
        engine: &mut Engine,
        completion: Completion,
        now_ns: u64,
    ) -> Result<(), Fatal> {
        let local = completion.token.0 - self.token_base.0;
        if WRITES.contains(&local) {
            self.on_written(engine, completion.result, now_ns);
            return Ok(());
        }
        let Some(mut read) = self.reads.take(local) else { return Ok(()) };
        let outcome = read_bytes(&completion, read.length)
            .and_then(|bytes| deliver(engine, &read, bytes).map_err(|error| error.to_string()));
        match outcome {
            Ok(row_count) => {
                if let Purpose::Rows { waiter: Some(waiter), rows } = &read.purpose {
                    self.budget.note_needed(rows.iter().map(|(_, range)| range.len()).sum());
                    self.thawed_row_count += row_count as u64;
                    self.waiting.on_read(*waiter);
                }
                Ok(())
            }
            Err(error) if read.attempt_count < READ_ATTEMPTS => {
                tracing::warn!(
                    partition = self.partition.get(),
                    "cannot read from the spill file: {error}; retrying"
                );
                self.files.report(split_address(read.start).0, Health::Degraded);
                read.attempt_count += 1;
                self.reads.retry(read);
                Ok(())
            }
            Err(error) => Err(Fatal::new(
                ExitCode::IoFailure,
                format!(
                    "partition {}: cannot read from either copy of a spill file: {error}; the next start verifies the \
                     snapshots and recovers from an intact one or from another replica",
                    self.partition
                ),
            )),
        }
    }

    fn on_written(&mut self, engine: &mut Engine, result: Result<Outcome, IoError>, now_ns: u64) {
        let write = self.write.as_mut().expect("a write is in flight");
        (write.pending_count, write.error) = (write.pending_count - 1, write.error.take().or(result.err()));
        let Some(Write { segment, search_for, is_stale, error, .. }) =
            self.write.take_if(|write| write.pending_count == 0)
        else {
            return;
        };
        if !is_stale {
            match error {
                None => {
                    let length = self.batch.bytes().len().next_multiple_of(BLOCK_BYTES);
                    self.files.note_appended(length, self.settings.file_bytes);
                    engine.spilling().freeze(segment, &self.batch, search_for);
                }
                Some(error) => {
                    self.files.tail = None;
                    engine.spilling().give_up(segment);
                    self.pause_after_error(&error, now_ns);
                }
            }
        }
        self.batch.clear();
    }

    /// When [`Self::drive`] must be called next, monotonic ns.
    pub(crate) fn next_deadline_ns(&self, engine: &Engine) -> Option<u64> {
        let needs_write = self.hot_bytes > self.budget.bytes() || self.copies.is_scanning();
        // A file creation or write needs no deadline, because its completion wakes the shard.
        let can_continue = self.write.is_none() && self.creation.is_none();
        let spills = needs_write && self.may_evict() && can_continue && !self.is_disk_full;
        // Reads that wait for eviction must not also wait for the end of its pause.
        let deadline_ns = if self.backpressure == Backpressure::Evicting { 0 } else { self.not_before_ns };
        let is_ready =
            self.waiting.has_ready() || self.file_to_compact(engine.state().saved_bytes()).is_some();
        if is_ready { Some(0) } else { spills.then_some(deadline_ns) }
    }
}

fn row_stats(spilling: &Spilling<'_>, bytes: usize) -> RowStats {
    let (_, outdated_bytes) = spilling.file_use();
    RowStats { bytes, outdated_bytes, snapshot_count: spilling.snapshot_count() }
}

/// The bytes of a completed read. A short read is an error.
fn read_bytes(completion: &Completion, length: usize) -> Result<&[u8], String> {
    match (&completion.result, &completion.buffer) {
        (Ok(Outcome::Bytes(count)), Some(buffer)) if *count == length => Ok(&buffer[..length]),
        (Ok(_), _) => Err("the file is truncated".to_owned()),
        (Err(error), _) => Err(error.to_string()),
    }
}

/// Passes the bytes of a read to the tables or the open snapshot. Returns the number of rows that were reloaded.
fn deliver(engine: &mut Engine, read: &Read, bytes: &[u8]) -> Result<usize, DamagedRows> {
    let mut spilling = engine.spilling();
    match &read.purpose {
        Purpose::Rows { rows, .. } => {
            // Continue after a corrupt part, because the other copy may be corrupt in a later one.
            let mut total = Ok(0);
            for (rows, range) in rows {
                let count = spilling.thaw(rows, &bytes[range.clone()]);
                total = total.and_then(|total| Ok(total + count?));
            }
            total
        }
        // The snapshot may have been dropped in the meantime.
        Purpose::Snapshot(range) if spilling.wanted_segment() != Some(*range) => Ok(0),
        Purpose::Snapshot(range) => spilling.give_segment(range.segment, &bytes[..range.length]).map(|()| 0),
    }
}
