//! What a snapshot or a checkpoint reads out of the tables, some bytes a turn, until it is in blocks.

use tidemill_engine::Engine;
use tidemill_engine::table::SnapshotStep;

use super::block::Kind;
use super::encoder::first_rows;

/// Bytes of rows that are read out of the tables in one turn. With the smallest rows that takes 0.1 ms.
const TURN_BYTES: usize = 8 << 10;
/// Pause while rows are read that are not in memory, nanoseconds.
const ROWS_PAUSE_NS: u64 = 100_000;

/// What is read at the moment.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
enum Phase {
    #[default]
    Rows,
    /// All rows were read. Those that are left have to be in a block before something else is read.
    LastRows,
    /// The places of rows that a checkpoint does not have itself.
    Parts,
    Complete,
}

/// The content of a file that is being written.
#[derive(Default)]
pub(super) struct Content {
    /// The entry whose state it is.
    index: u64,
    is_checkpoint: bool,
    /// Bytes of a usual block.
    block_bytes: usize,
    phase: Phase,
    /// What was read and is not in a block yet.
    bytes: Vec<u8>,
    at: usize,
    /// Nothing is read before this time.
    not_before_ns: u64,
}

impl Content {
    pub(super) fn new(index: u64, is_checkpoint: bool, block_bytes: usize) -> Self {
        Self { index, is_checkpoint, block_bytes, ..Self::default() }
    }

    /// When more is to be read for the next block.
    pub(super) fn next_deadline_ns(&self) -> Option<u64> {
        let is_reading = matches!(self.phase, Phase::Rows | Phase::Parts);
        let lacks_some = is_reading && self.bytes.len() - self.at < self.block_bytes;
        lacks_some.then_some(self.not_before_ns)
    }

    /// Reads as much as one turn may. If the state is not the one of the entry any more, nothing is left to read.
    pub(super) fn read(&mut self, engine: &mut Engine, now_ns: u64) {
        if !engine.snapshot_holds(self.index) {
            self.phase = Phase::Complete;
        }
        if self.phase == Phase::Complete || now_ns < self.not_before_ns {
            return;
        }
        self.bytes.drain(..std::mem::take(&mut self.at));
        let known = self.bytes.len();
        let wanted = known + TURN_BYTES.min(self.block_bytes);
        let step = match self.phase {
            Phase::Parts => engine.checkpoint_parts(wanted, &mut self.bytes),
            _ => engine.snapshot_slice(wanted, &mut self.bytes),
        };
        match step {
            SnapshotStep::More => {}
            SnapshotStep::Done if self.is_checkpoint && self.phase == Phase::Rows => {
                self.phase = if self.bytes.is_empty() { Phase::Parts } else { Phase::LastRows };
            }
            SnapshotStep::Done => self.phase = Phase::Complete,
            SnapshotStep::Dropped => panic!("a snapshot that holds has slices"),
        }
        // After a slice of empty places the next turn goes on. Rows that are not in memory have to be read before.
        let waits = self.bytes.len() == known && engine.spilling().wanted_segment().is_some();
        self.not_before_ns = now_ns + if waits { ROWS_PAUSE_NS } else { 1 };
    }

    /// Hands the next block to `put`. Returns false when there is none.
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

    /// Whether everything is in blocks.
    pub(super) fn is_complete(&self) -> bool {
        self.phase == Phase::Complete && self.at == self.bytes.len()
    }
}
