//! Reads of cold rows. Rows that lie near each other are read together.

use std::ops::Range;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Io, Operation, Token};
use tidemill_engine::Spilling;
use tidemill_engine::table::{SegmentRange, WantedRows, split_address};

use super::files::SpillFiles;

/// Rows with at most so many bytes between them are read at once.
const GAP_BYTES_MAX: u64 = 16 << 10;
/// A read is at most as long, unless one row is longer.
const READ_BYTES_MAX: u64 = 1 << 20;
/// Shorter reads get no backpressure, so that ordinary instances do not wait for large ones.
const LARGE_READ_BYTES: usize = 64 << 10;
/// No large read starts while reads of this size are under way, bytes.
const UNDER_WAY_BYTES_SOFT: usize = 4 << 20;
/// The local values of the tokens of reads begin here, and are used again after so many.
const TOKEN_FIRST: u64 = 16;
const TOKEN_COUNT: u64 = 1 << 15;

/// What a read is for.
pub(super) enum Purpose {
    /// Rows, each with its range in the read. Without a waiter, they are read for compaction.
    Rows { rows: Vec<(WantedRows, Range<usize>)>, waiter: Option<u64> },
    /// The open snapshot.
    Snapshot(SegmentRange),
}

/// A read, under way or not.
pub(super) struct Read {
    token: u64,
    /// The address of the first page.
    pub(super) start: u64,
    /// The copies of the file, which may be deleted in the meantime. Attempts alternate between them.
    copies: Vec<File>,
    pub(super) length: usize,
    pub(super) purpose: Purpose,
    pub(super) attempt_count: usize,
    is_under_way: bool,
}

/// All reads of a partition.
#[derive(Default)]
pub(super) struct Reads {
    reads: Vec<Read>,
    count: u64,
    /// Reads under way whose rows nobody needs any more.
    stale_count: usize,
}

impl Reads {
    pub(super) fn is_at_rest(&self) -> bool {
        self.stale_count == 0 && self.reads.iter().all(|read| !read.is_under_way)
    }

    /// Whether a segment is being read for a snapshot or for compaction.
    pub(super) fn has_segment(&self) -> bool {
        self.reads.iter().any(|read| !matches!(read.purpose, Purpose::Rows { waiter: Some(_), .. }))
    }

    fn add(&mut self, files: &SpillFiles, start: u64, end: u64, purpose: Purpose) {
        let first = start / BLOCK_BYTES as u64 * BLOCK_BYTES as u64;
        self.count += 1;
        let token = TOKEN_FIRST + self.count % TOKEN_COUNT;
        assert!(self.reads.iter().all(|read| read.token != token), "the reads under way are bounded");
        let copies = files.locate(first).0.to_vec();
        assert!(!copies.is_empty(), "a file stays open while it has rows");
        self.reads.push(Read {
            token,
            start: first,
            length: ((end - first) as usize).next_multiple_of(BLOCK_BYTES),
            copies,
            purpose,
            attempt_count: 1,
            is_under_way: false,
        });
    }

    pub(super) fn add_segment(&mut self, files: &SpillFiles, range: SegmentRange) {
        self.add(files, range.start, range.start + range.length as u64, Purpose::Snapshot(range));
    }

    /// Reads rows, which are in the order of their places. Gives the number of reads.
    pub(super) fn add_rows(
        &mut self,
        files: &SpillFiles,
        spilling: &Spilling<'_>,
        rows: &[WantedRows],
        waiter: Option<u64>,
    ) -> usize {
        let before = self.reads.len();
        let mut together: Vec<(WantedRows, Range<u64>)> = Vec::new();
        for row in rows {
            let range = spilling.place_of(row);
            if let (Some((_, first)), Some((_, last))) = (together.first(), together.last()) {
                let is_near = range.start >= last.start && range.start <= last.end + GAP_BYTES_MAX;
                if !is_near || range.end - first.start > READ_BYTES_MAX {
                    self.add_together(files, &mut together, waiter);
                }
            }
            together.push((*row, range));
        }
        self.add_together(files, &mut together, waiter);
        self.reads.len() - before
    }

    fn add_together(
        &mut self,
        files: &SpillFiles,
        together: &mut Vec<(WantedRows, Range<u64>)>,
        waiter: Option<u64>,
    ) {
        let (Some((_, first)), Some((_, last))) = (together.first(), together.last()) else { return };
        let (start, end) = (first.start, last.end);
        let offset = start / BLOCK_BYTES as u64 * BLOCK_BYTES as u64;
        let within = |range: &Range<u64>| (range.start - offset) as usize..(range.end - offset) as usize;
        let rows = together.drain(..).map(|(row, range)| (row, within(&range))).collect();
        self.add(files, start, end, Purpose::Rows { rows, waiter });
    }

    /// Submits reads while the disk accepts them. `admits` decides on large reads, by the number of their waiter.
    pub(super) fn submit(&mut self, io: &mut dyn Io, token_base: Token, admits: impl Fn(u64) -> bool) {
        let mut bytes: usize =
            self.reads.iter().filter(|read| read.is_under_way).map(|read| read.length).sum();
        for read in self.reads.iter_mut().filter(|read| !read.is_under_way) {
            if io.in_flight() + 2 >= io.depth_max() {
                return;
            }
            if let Purpose::Rows { waiter: Some(waiter), .. } = read.purpose
                && read.length >= LARGE_READ_BYTES
                && (bytes >= UNDER_WAY_BYTES_SOFT || !admits(waiter))
            {
                continue;
            }
            bytes += read.length;
            let operation = Operation::Read {
                file: read.copies[(read.attempt_count - 1) % read.copies.len()].clone(),
                offset: split_address(read.start).1.into(),
                buffer: AlignedBuffer::new(read.length),
                length: read.length,
            };
            assert!(io.submit(Token(token_base.0 | read.token), operation).is_ok(), "room was checked above");
            read.is_under_way = true;
        }
    }

    /// The read with this token has ended; `None` if nobody needs its rows any more.
    pub(super) fn take(&mut self, token: u64) -> Option<Read> {
        let Some(at) = self.reads.iter().position(|read| read.token == token) else {
            assert!(self.stale_count > 0, "a read that was not begun has ended");
            self.stale_count -= 1;
            return None;
        };
        Some(self.reads.swap_remove(at))
    }

    /// Reads the same once more.
    pub(super) fn again(&mut self, read: Read) {
        self.reads.push(Read { is_under_way: false, ..read });
    }

    /// Nobody needs any of the rows.
    pub(super) fn forget(&mut self) {
        self.stale_count += self.reads.iter().filter(|read| read.is_under_way).count();
        self.reads.clear();
    }
}
