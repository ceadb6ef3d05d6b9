//! Rows of instances that wait are copied to a file for a quick start, leave memory when it is needed, and come back on use.
//!
//! ```text
//! too many in memory ─▶ a batch of them   ─▶ segment written ─▶ their memory is free, if it is needed
//! an entry misses rows ─▶ nothing of it remains, its command waits ─▶ rows read ─▶ processed again
//! ```
//!
//! Snapshots and log have everything that is in the file. The next start uses it with a checkpoint (`snapshot/checkpoint.rs`)
//! or removes it.
//!
//! Fault model: reads and writes fail, bytes change at rest, the disk is full.
//! - Rows whose write failed stay in memory.
//! - A row comes back only with the bytes that its hash in memory is of. When it cannot be read, the process ends without the
//!   checkpoint, and the next start has all rows from snapshot and log.

mod allowance;
mod backpressure;
mod cold_file;
mod copies;
mod reads;
mod waiting;

use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::{
    AlignedBuffer, BLOCK_BYTES, Completion, Durability, File, Io, Operation, Outcome, Token,
};
use tidemill_core::io::{IoError, WriteBuffer};
use tidemill_engine::table::{
    ColdBatch, ColdSearch, DamagedRows, SEGMENT_BYTES, SearchFor, SegmentId, WantedRows,
};
use tidemill_engine::{Engine, Spilling};
use tidemill_journal::Options;

use crate::snapshot::{Helper, Task};

pub use cold_file::ColdFileSettings;
pub(crate) use cold_file::{BlockingSpill, ROWS_SUFFIX, open_rows};
pub(crate) use waiting::{WaitingCommand, WaitingWork, Work};

use allowance::Allowance;
use backpressure::Backpressure;
use copies::{Copies, RowUse};
use reads::{Purpose, Read, Reads};

/// After a failed write no rows leave memory for so long, ns.
const RETRY_NS: u64 = 10_000_000_000;
/// When no row in memory may leave it, the next look is after so long, ns.
const REST_NS: u64 = 20_000_000;
/// A read is tried so often before the process ends.
const READ_ATTEMPTS: u32 = 3;
/// An entry that has missed rows so often has priority over rows that leave memory.
const ROUNDS_PATIENT: u32 = 2;
/// Loaded rows are also copied for an open snapshot. Large reads wait while it has this much to write, bytes.
const SAVED_BYTES_SOFT: usize = 4 << 20;
/// The local value of the token of a write. Those of reads are larger.
const WRITE: u64 = 1;

enum ColdFile {
    Absent,
    Creating(Task<Result<File, IoError>>),
    Open(File),
}

/// A batch that is being written.
struct Write {
    segment: SegmentId,
    search_for: SearchFor,
    /// Whether it was for a state that a snapshot has replaced.
    is_stale: bool,
}

/// The rows of one partition that are not in memory, and the work that waits for some of them.
pub(crate) struct Spill {
    partition: u32,
    settings: ColdFileSettings,
    token_base: Token,
    helper: Helper,
    file: ColdFile,
    allowance: Allowance,
    backpressure: Backpressure,
    is_eviction_behind: bool,
    copies: Copies,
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
    /// Of a state whose cold rows are in `file`, if it has some.
    pub(crate) fn new(
        partition: u32,
        settings: ColdFileSettings,
        token_base: Token,
        helper: Helper,
        file: Option<File>,
    ) -> Self {
        Self {
            partition,
            allowance: Allowance::new(settings.hot_bytes_max),
            settings,
            token_base,
            helper,
            file: file.map_or(ColdFile::Absent, ColdFile::Open),
            backpressure: Backpressure::Off,
            is_eviction_behind: false,
            copies: Copies::default(),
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
        self.allowance.set_share(bytes);
    }

    pub(crate) fn set_disk_full(&mut self, full: bool) {
        self.is_disk_full = full;
    }

    /// Whether a completion is ours.
    pub(crate) fn owns(&self, token: Token) -> bool {
        token.0 >> Options::TOKEN_BITS == self.token_base.0 >> Options::TOKEN_BITS
    }

    /// Whether no operation is under way.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.write.is_none() && self.reads.is_at_rest()
    }

    /// The file of rows, unless many more are about to be copied there.
    pub(crate) fn file_for_checkpoint(&self) -> Option<&File> {
        self.open_file().filter(|_| !self.copies.are_looked_for())
    }

    /// The file of rows, if there is one.
    pub(crate) fn open_file(&self) -> Option<&File> {
        match &self.file {
            ColdFile::Open(file) => Some(file),
            ColdFile::Absent | ColdFile::Creating(_) => None,
        }
    }

    /// The state was replaced by one whose cold rows are in `file`.
    pub(crate) fn adopt(&mut self, file: Option<File>) {
        self.file = file.map_or(ColdFile::Absent, ColdFile::Open);
        self.copies = Copies::default();
        self.reads.forget();
        self.waiting.forget_own();
        self.batch.clear();
        if let Some(write) = &mut self.write {
            write.is_stale = true;
        }
    }

    /// Work waits until these rows are back in memory.
    pub(crate) fn wait(&mut self, engine: &mut Engine, number: u64, rows: &[WantedRows]) {
        assert!(!rows.is_empty(), "work waits for something");
        let count = self.reads.add_rows(&engine.spilling(), rows, number);
        self.waiting.expect_reads(number, count);
    }

    /// Takes the next steps: reads what is missed, and lets rows leave memory.
    pub(crate) fn drive(&mut self, io: &mut dyn Io, engine: &mut Engine, now_ns: u64) {
        let mut spilling = engine.spilling();
        spilling.note_outdated();
        self.allowance.advance(now_ns);
        if !self.reads.has_segment()
            && !spilling.has_saved_rows()
            && let Some(range) = spilling.wanted_segment()
        {
            self.reads.add_segment(range, Purpose::Snapshot(range.segment));
        }
        let is_over_limit = spilling.spillable_bytes() > self.allowance.hard_limit();
        let can_evict = now_ns >= self.not_before_ns && !self.is_disk_full;
        self.is_eviction_behind = is_over_limit && can_evict;
        self.backpressure = self.backpressure.next(is_over_limit, can_evict, &self.waiting);
        if let ColdFile::Open(file) = &self.file {
            let has_room = spilling.saved_bytes() < SAVED_BYTES_SOFT;
            let admits = |number| has_room && self.backpressure.admits(number, &self.waiting);
            self.reads.submit(io, file, self.token_base, admits);
        }
        if let Some(search_for) = self.wanted(&spilling).filter(|_| self.may_write(now_ns)) {
            self.spill(io, engine, search_for, now_ns);
        }
    }

    /// What rows are to be written for, if there are too many in memory.
    fn wanted(&mut self, spilling: &Spilling<'_>) -> Option<SearchFor> {
        let now = row_use(spilling);
        if now.bytes > self.allowance.bytes() {
            return Some(SearchFor::Room);
        }
        self.copies.are_wanted(now, self.settings.copied_above).then_some(SearchFor::Copies)
    }

    fn may_write(&self, now_ns: u64) -> bool {
        self.write.is_none() && now_ns >= self.not_before_ns && !self.is_disk_full && self.may_evict()
    }

    /// Whether eviction has priority over the work that waits for rows.
    fn may_evict(&self) -> bool {
        match self.backpressure {
            Backpressure::Off => self.waiting.rounds_max() < ROUNDS_PATIENT,
            Backpressure::Finishing(_) => false,
            Backpressure::Evicting => true,
        }
    }

    /// Goes on with the batch, and writes it when it is full.
    fn spill(&mut self, io: &mut dyn Io, engine: &mut Engine, search_for: SearchFor, now_ns: u64) {
        let Some(file) = self.file(&*io, now_ns) else { return };
        let mut spilling = engine.spilling();
        if !self.reads.has_segment()
            && let Some(range) = spilling.sparse_segment()
        {
            self.reads.add_segment(range, Purpose::Sparse(range.segment));
        }
        let before = spilling.spillable_bytes();
        let found = spilling.search(&mut self.batch, search_for);
        self.copies.note_room(before.saturating_sub(spilling.spillable_bytes()));
        match found {
            ColdSearch::More => return,
            ColdSearch::Full => {}
            ColdSearch::Ended => self.copies.end(row_use(&spilling)),
        }
        if self.batch.is_empty() {
            self.not_before_ns = now_ns + REST_NS;
            return;
        }
        if io.in_flight() + 2 >= io.depth_max() {
            return;
        }
        let range = spilling.begin_segment(self.batch.bytes().len());
        let length = range.length.next_multiple_of(BLOCK_BYTES);
        let buffer = match Arc::get_mut(&mut self.buffer) {
            Some(buffer) if (length..=2 * SEGMENT_BYTES).contains(&buffer.len()) => buffer,
            _ => {
                self.buffer = Arc::new(AlignedBuffer::new(length.max(SEGMENT_BYTES)));
                Arc::get_mut(&mut self.buffer).expect("nobody else has it yet")
            }
        };
        buffer[..range.length].copy_from_slice(self.batch.bytes());
        let operation = Operation::Write {
            file,
            offset: range.start,
            buffer: Arc::clone(&self.buffer),
            range: 0..length,
            durability: Durability::Volatile,
        };
        assert!(io.submit(Token(self.token_base.0 | WRITE), operation).is_ok(), "room was checked above");
        self.write = Some(Write { segment: range.segment, search_for, is_stale: false });
    }

    /// The file; `None` while it is created.
    fn file(&mut self, io: &dyn Io, now_ns: u64) -> Option<File> {
        if let ColdFile::Open(file) = &self.file {
            return Some(file.clone());
        }
        if matches!(self.file, ColdFile::Absent) {
            let (files, settings) = (io.files(), self.settings.clone());
            self.file = ColdFile::Creating(self.helper.run(io.waker(), move || settings.create(&*files)));
        }
        let ColdFile::Creating(task) = &self.file else { return None };
        match task.poll()? {
            Ok(file) => {
                self.file = ColdFile::Open(file.clone());
                Some(file)
            }
            Err(error) => {
                self.file = ColdFile::Absent;
                self.rest(&error, now_ns);
                None
            }
        }
    }

    /// Rows stay in memory for a while.
    fn rest(&mut self, error: &dyn std::fmt::Display, now_ns: u64) {
        self.not_before_ns = now_ns + RETRY_NS;
        tracing::warn!(
            partition = self.partition,
            "cannot evict rows, so they stay in memory for now: {error}"
        );
    }

    /// Takes a completion that it [`Self::owns`].
    ///
    /// # Errors
    /// Rows are lost: the process ends, and the next start has them.
    pub(crate) fn on_completion(
        &mut self,
        engine: &mut Engine,
        completion: Completion,
        now_ns: u64,
    ) -> Result<(), Fatal> {
        let local = completion.token.0 - self.token_base.0;
        if local == WRITE {
            self.on_written(engine, completion.result, now_ns);
            return Ok(());
        }
        let Some(mut read) = self.reads.take(local) else { return Ok(()) };
        let outcome = read_bytes(&completion, read.length)
            .and_then(|bytes| give(engine, &read, bytes).map_err(|error| error.to_string()));
        match outcome {
            Ok(row_count) => {
                if let Purpose::Rows { waiter, rows } = &read.purpose {
                    self.allowance.note_needed(rows.iter().map(|(_, place)| place.len()).sum());
                    self.thawed_row_count += row_count as u64;
                    self.waiting.on_read(*waiter);
                }
                Ok(())
            }
            Err(error) if read.attempt_count < READ_ATTEMPTS => {
                tracing::warn!(
                    partition = self.partition,
                    "cannot read from the spill file: {error}; retrying"
                );
                read.attempt_count += 1;
                self.reads.again(read);
                Ok(())
            }
            Err(error) => Err(Fatal::new(
                ExitCode::IoFailure,
                format!(
                    "partition {}: cannot read from the spill file: {error}; the next start rebuilds these rows from the \
                     snapshot and the log",
                    self.partition
                ),
            )),
        }
    }

    fn on_written(&mut self, engine: &mut Engine, result: Result<Outcome, IoError>, now_ns: u64) {
        let Write { segment, search_for, is_stale } = self.write.take().expect("a write was under way");
        if !is_stale {
            match result {
                Ok(_) => engine.spilling().freeze(segment, &self.batch, search_for),
                Err(error) => {
                    engine.spilling().give_up(segment);
                    self.rest(&error, now_ns);
                }
            }
        }
        self.batch.clear();
    }

    /// When a call of [`Self::drive`] is wanted, monotonic ns.
    pub(crate) fn next_deadline_ns(&self, engine: &Engine) -> Option<u64> {
        let wants_out = engine.spillable_bytes() > self.allowance.bytes() || self.copies.are_looked_for();
        // What is being created, written or read wakes the shard.
        let can_go_on = self.write.is_none() && !matches!(self.file, ColdFile::Creating(_));
        let spills = wants_out && self.may_evict() && can_go_on && !self.is_disk_full;
        // Reads that wait for eviction must not also wait for the end of its pause.
        let deadline_ns = if self.backpressure == Backpressure::Evicting { 0 } else { self.not_before_ns };
        spills.then_some(deadline_ns).into_iter().chain(self.waiting.has_ready().then_some(0)).min()
    }
}

fn row_use(spilling: &Spilling<'_>) -> RowUse {
    let (bytes, (_, outdated_bytes)) = (spilling.spillable_bytes(), spilling.file_use());
    RowUse { bytes, outdated_bytes, snapshot_count: spilling.snapshot_count() }
}

/// The bytes that a read has brought.
fn read_bytes(completion: &Completion, length: usize) -> Result<&[u8], String> {
    match (&completion.result, &completion.buffer) {
        (Ok(Outcome::Bytes(count)), Some(buffer)) if *count == length => Ok(&buffer[..length]),
        (Ok(_), _) => Err("the file is truncated".to_owned()),
        (Err(error), _) => Err(error.to_string()),
    }
}

/// Gives the rows to whom they are for. Returns how many came back because something needs them.
fn give(engine: &mut Engine, read: &Read, bytes: &[u8]) -> Result<usize, DamagedRows> {
    let mut spilling = engine.spilling();
    match &read.purpose {
        Purpose::Rows { rows, .. } => rows
            .iter()
            .try_fold(0, |sum, (rows, place)| Ok(sum + spilling.thaw(rows, &bytes[place.clone()])?)),
        Purpose::Snapshot(segment) => match spilling.wanted_segment() {
            // The snapshot may have been dropped meanwhile.
            Some(range) if range.segment == *segment => {
                spilling.give_segment(*segment, &bytes[..range.length]).map(|()| 0)
            }
            _ => Ok(0),
        },
        Purpose::Sparse(segment) => {
            spilling.thaw_segment(*segment, &bytes[..read.content_length]).map(|()| 0)
        }
    }
}
