//! Reads the content of a snapshot or checkpoint from the tables incrementally, and splits it into blocks.

use tidemill_engine::Engine;
use tidemill_engine::table::SnapshotStep;

use super::block::Kind;
use super::encoder::first_rows;

/// Bytes of rows that are read per event loop iteration. With the smallest rows, this takes 0.1 ms.
const ITERATION_BYTES: usize = 8 << 10;
/// The polling interval while spilled rows are being reloaded, ns.
const ROWS_PAUSE_NS: u64 = 100_000;

/// The section that is being read.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
enum Phase {
    #[default]
    Rows,
    /// All rows have been read. The buffered ones must be put in blocks before the parts are read.
    LastRows,
    /// The locations of a checkpoint's rows in spill files.
    Parts,
    Complete,
}

/// The content of a file that is being written.
#[derive(Default)]
pub(super) struct Content {
    /// The index of the snapshot's last entry.
    index: u64,
    is_checkpoint: bool,
    /// The target size of a block.
    block_bytes: usize,
    phase: Phase,
    /// Content that has been read. Bytes before `at` are already in blocks.
    bytes: Vec<u8>,
    at: usize,
    /// Nothing is read before this time.
    not_before_ns: u64,
}

impl Content {
    pub(super) fn new(index: u64, is_checkpoint: bool, block_bytes: usize) -> Self {
        Self { index, is_checkpoint, block_bytes, ..Self::default() }
    }

    /// When to read more for the next block, or `None` if enough is buffered.
    pub(super) fn next_deadline_ns(&self) -> Option<u64> {
        let is_reading = matches!(self.phase, Phase::Rows | Phase::Parts);
        let needs_more = is_reading && self.bytes.len() - self.at < self.block_bytes;
        needs_more.then_some(self.not_before_ns)
    }

    /// Reads one iteration's share. If the engine has invalidated the snapshot, the content is marked as complete.
    pub(super) fn read(&mut self, engine: &mut Engine, now_ns: u64) {
        if !engine.snapshot_holds(self.index) {
            self.phase = Phase::Complete;
        }
        if self.phase == Phase::Complete || now_ns < self.not_before_ns {
            return;
        }
        self.bytes.drain(..std::mem::take(&mut self.at));
        let known = self.bytes.len();
        let target_length = known + ITERATION_BYTES.min(self.block_bytes);
        let step = match self.phase {
            Phase::Parts => engine.checkpoint_parts(target_length, &mut self.bytes),
            _ => engine.snapshot_slice(target_length, &mut self.bytes),
        };
        match step {
            SnapshotStep::More => {}
            SnapshotStep::Done if self.is_checkpoint && self.phase == Phase::Rows => {
                self.phase = if self.bytes.is_empty() { Phase::Parts } else { Phase::LastRows };
            }
            SnapshotStep::Done => self.phase = Phase::Complete,
            SnapshotStep::Dropped => panic!("a valid snapshot cannot have been dropped"),
        }
        // A slice may be empty because its slots were unused. Pause only if spilled rows must be reloaded first.
        let waits = self.bytes.len() == known && engine.spilling().wanted_segment().is_some();
        self.not_before_ns = now_ns + if waits { ROWS_PAUSE_NS } else { 1 };
    }

    /// Passes the next block to `put`. Returns false if there is none.
    pub(super) fn take_block(&mut self, put: impl FnOnce(Kind, &[u8])) -> bool {
        let left = &self.bytes[self.at..];
        let has_parts = self.is_checkpoint && matches!(self.phase, Phase::Parts | Phase::Complete);
        let (kind, length) = match has_parts {
            true => (Kind::Parts, left.len()),
            false => (Kind::Rows, first_rows(left, self.block_bytes)),
        };
        assert!(length > 0 || left.is_empty(), "tables write whole rows");
        if length > 0 {
            put(kind, &left[..length]);
            self.at += length;
        }
        if self.phase == Phase::LastRows && self.at == self.bytes.len() {
            self.phase = Phase::Parts;
        }
        length > 0
    }

    pub(super) fn is_complete(&self) -> bool {
        self.phase == Phase::Complete && self.at == self.bytes.len()
    }
}
