//! Reads spilled rows. Reads of nearby rows are coalesced.

use std::ops::Range;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Io, Operation, Token};
use tidemill_engine::Spilling;
use tidemill_engine::table::{SegmentRange, WantedRows, split_address};

use super::files::SpillFiles;

/// The largest gap between rows whose reads are coalesced.
const GAP_BYTES_MAX: u64 = 16 << 10;
/// The maximum size of a read, unless a single row is larger.
const READ_BYTES_MAX: u64 = 1 << 20;
/// Shorter reads get no backpressure, so that ordinary instances do not wait for large ones.
const LARGE_READ_BYTES: usize = 64 << 10;
/// No large read starts while this many bytes are in flight.
const IN_FLIGHT_BYTES_SOFT: usize = 4 << 20;
/// The local token values of reads start here, and wrap around after `TOKEN_COUNT`.
const TOKEN_FIRST: u64 = 16;
const TOKEN_COUNT: u64 = 1 << 15;

/// What a read is for.
pub(super) enum Purpose {
    /// Rows, each with its range in the read. Without a waiter, they are read for compaction.
    Rows { rows: Vec<(WantedRows, Range<usize>)>, waiter: Option<u64> },
    /// The open snapshot.
    Snapshot(SegmentRange),
}

/// A read that is queued or in flight.
pub(super) struct Read {
    token: u64,
    /// The address of the first page.
    pub(super) start: u64,
    /// The copies of the file, which may be deleted in the meantime. Attempts alternate between them.
    copies: Vec<File>,
    pub(super) length: usize,
    pub(super) purpose: Purpose,
    pub(super) attempt_count: usize,
    is_in_flight: bool,
}

/// All reads of a partition.
#[derive(Default)]
pub(super) struct Reads {
    reads: Vec<Read>,
    count: u64,
    /// The number of reads in flight whose results will be discarded.
    stale_count: usize,
}

impl Reads {
    pub(super) fn is_at_rest(&self) -> bool {
        self.stale_count == 0 && self.reads.iter().all(|read| !read.is_in_flight)
    }

    /// Whether a segment is being read for a snapshot or for compaction.
    pub(super) fn has_segment(&self) -> bool {
        self.reads.iter().any(|read| !matches!(read.purpose, Purpose::Rows { waiter: Some(_), .. }))
    }

    fn add(&mut self, files: &SpillFiles, start: u64, end: u64, purpose: Purpose) {
        let first = start / BLOCK_BYTES as u64 * BLOCK_BYTES as u64;
        self.count += 1;
        let token = TOKEN_FIRST + self.count % TOKEN_COUNT;
        assert!(self.reads.iter().all(|read| read.token != token), "the token is still in use");
        let copies = files.locate(first).0.to_vec();
        assert!(!copies.is_empty(), "a file stays open while it has rows");
        self.reads.push(Read {
            token,
            start: first,
            length: ((end - first) as usize).next_multiple_of(BLOCK_BYTES),
            copies,
            purpose,
            attempt_count: 1,
            is_in_flight: false,
        });
    }

    pub(super) fn add_segment(&mut self, files: &SpillFiles, range: SegmentRange) {
        self.add(files, range.start, range.start + range.length as u64, Purpose::Snapshot(range));
    }

    /// Queues reads for `rows`, which must be sorted by address. Returns the number of reads.
    pub(super) fn add_rows(
        &mut self,
        files: &SpillFiles,
        spilling: &Spilling<'_>,
        rows: &[WantedRows],
        waiter: Option<u64>,
    ) -> usize {
        let before = self.reads.len();
        let mut group: Vec<(WantedRows, Range<u64>)> = Vec::new();
        for row in rows {
            let range = spilling.place_of(row);
            if let (Some((_, first)), Some((_, last))) = (group.first(), group.last()) {
                let is_near = range.start >= last.start && range.start <= last.end + GAP_BYTES_MAX;
                if !is_near || range.end - first.start > READ_BYTES_MAX {
                    self.add_coalesced(files, &mut group, waiter);
                }
            }
            group.push((*row, range));
        }
        self.add_coalesced(files, &mut group, waiter);
        self.reads.len() - before
    }

    fn add_coalesced(
        &mut self,
        files: &SpillFiles,
        group: &mut Vec<(WantedRows, Range<u64>)>,
        waiter: Option<u64>,
    ) {
        let (Some((_, first)), Some((_, last))) = (group.first(), group.last()) else { return };
        let (start, end) = (first.start, last.end);
        let offset = start / BLOCK_BYTES as u64 * BLOCK_BYTES as u64;
        let within = |range: &Range<u64>| (range.start - offset) as usize..(range.end - offset) as usize;
        let rows = group.drain(..).map(|(row, range)| (row, within(&range))).collect();
        self.add(files, start, end, Purpose::Rows { rows, waiter });
    }

    /// Submits reads while the disk accepts them. `admits` decides on large reads, by the number of their waiter.
    pub(super) fn submit(&mut self, io: &mut dyn Io, token_base: Token, admits: impl Fn(u64) -> bool) {
        let mut bytes: usize =
            self.reads.iter().filter(|read| read.is_in_flight).map(|read| read.length).sum();
        for read in self.reads.iter_mut().filter(|read| !read.is_in_flight) {
            if io.in_flight() + 2 >= io.depth_max() {
                return;
            }
            if let Purpose::Rows { waiter: Some(waiter), .. } = read.purpose
                && read.length >= LARGE_READ_BYTES
                && (bytes >= IN_FLIGHT_BYTES_SOFT || !admits(waiter))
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
            assert!(io.submit(Token(token_base.0 | read.token), operation).is_ok(), "the queue has capacity");
            read.is_in_flight = true;
        }
    }

    /// Removes the completed read with this token. Returns `None` if the read was cancelled.
    pub(super) fn take(&mut self, token: u64) -> Option<Read> {
        let Some(at) = self.reads.iter().position(|read| read.token == token) else {
            assert!(self.stale_count > 0, "completion of an unknown read");
            self.stale_count -= 1;
            return None;
        };
        Some(self.reads.swap_remove(at))
    }

    pub(super) fn retry(&mut self, read: Read) {
        self.reads.push(Read { is_in_flight: false, ..read });
    }

    /// Cancels all reads. The results of those in flight are discarded.
    pub(super) fn cancel_all(&mut self) {
        self.stale_count += self.reads.iter().filter(|read| read.is_in_flight).count();
        self.reads.clear();
    }
}
