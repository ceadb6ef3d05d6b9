//! The lower bound: the bytes that the journal would write, by the same method, through a bare ring. `raw` writes the
//! same prepared buffer each time. `raw-copied` first copies each record into the buffer. `raw-framed` also adds
//! headers and checksums, as any log must.

use std::io;
use std::time::{Duration, Instant};

use tidemill_core::io::{AlignedBuffer, DurableMethod, File, Files, OpenOptions, RealFiles};
use tidemill_core::platform::RawRing;
use tidemill_journal::{BLOCK_HEADER_BYTES, PACKED_HEADER_BYTES};

use super::load::{Meter, Payloads, Round, fill_frames, frames_bytes, random_bytes};
use super::{Subject, Work};

/// Size of the zero-filled files, which are overwritten in a cycle.
pub const FILE_BYTES: u64 = 64 * 1024 * 1024;

pub(crate) struct Raw {
    setup: Setup,
    ring: RawRing,
    file: File,
    buffer: AlignedBuffer,
    length: usize,
    offset: u64,
    work: Work,
    payloads: Payloads,
    /// Number of records per write.
    count: usize,
}

/// How the buffer is prepared before each write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filling {
    /// It is not touched.
    Prepared,
    /// Records are copied to the positions of journal entries.
    Copied,
    /// Records are copied with headers and checksums.
    Framed,
}

/// Settings of a subject that writes without a log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup {
    pub(crate) name: &'static str,
    pub(crate) filling: Filling,
    pub(crate) method: DurableMethod,
    /// Number of concurrent writes. The records in flight are divided among them.
    pub(crate) depth: usize,
    /// Number of records per write; by default the records in flight divided by the depth.
    pub(crate) count: Option<usize>,
}

impl Raw {
    pub(crate) fn new(work: &Work, setup: Setup) -> io::Result<Self> {
        let Setup { name, filling, method, depth, count } = setup;
        assert!(count.is_some() || work.in_flight.is_multiple_of(depth), "equal parts");
        let count = count.unwrap_or(work.in_flight / depth);
        assert!(count > 0 && count <= work.in_flight, "{count} records in a write");
        assert!(depth == 1 || filling == Filling::Prepared, "filled buffers are for one write at a time");
        RealFiles.create_directories(&work.directory)?;
        let path = work.directory.join(name);
        let dsync = method == DurableMethod::OpenDsync;
        let options =
            OpenOptions { write: true, create: true, direct: work.direct, dsync, ..OpenOptions::default() };
        let file = create_zero_filled(&path, options)?;
        let length = match filling {
            Filling::Framed => frames_bytes(work.record_bytes, work.in_flight),
            Filling::Prepared | Filling::Copied => block_bytes(work.record_bytes, count),
        };
        let mut buffer = AlignedBuffer::new(length);
        buffer.copy_from_slice(&random_bytes(length));
        let ring = RawRing::new().map_err(io::Error::other)?;
        let payloads = Payloads::new(work.record_bytes, work.in_flight);
        Ok(Self { setup, ring, file, buffer, length, offset: 0, work: work.clone(), payloads, count })
    }

    /// Copies each record to the position of its journal entry.
    fn copy(&mut self) {
        let stride = entry_bytes(self.work.record_bytes);
        let start = BLOCK_HEADER_BYTES + PACKED_HEADER_BYTES;
        for number in 0..self.work.in_flight {
            let record = self.payloads.get(number);
            self.buffer[start + number * stride..][..record.len()].copy_from_slice(record);
        }
    }

    fn next_offset(offset: &mut u64, length: usize) -> u64 {
        if *offset + length as u64 > FILE_BYTES {
            *offset = 0;
        }
        *offset += length as u64;
        *offset - length as u64
    }

    /// Measures a round with several concurrent writes.
    fn round_concurrent(&mut self, mut meter: Meter) -> io::Result<Round> {
        let count = self.count;
        let mut sent = vec![Instant::now(); self.setup.depth];
        let mut written = 0;
        let (offset, length) = (&mut self.offset, self.length);
        let done = self.ring.write_overlapped(
            &self.file,
            &self.buffer,
            length,
            self.setup.method,
            self.setup.depth,
            |finished| {
                if let Some(number) = finished {
                    meter.acknowledged(sent[number], count);
                    written += length as u64;
                    if meter.is_over() {
                        return None;
                    }
                    sent[number] = Instant::now();
                }
                Some(Self::next_offset(offset, length))
            },
        );
        done.map_err(io::Error::other)?;
        Ok(meter.finish(self.work.record_bytes, written))
    }
}

/// Distance between two entries in a block.
fn entry_bytes(record_bytes: usize) -> usize {
    (PACKED_HEADER_BYTES + record_bytes).next_multiple_of(8)
}

/// Size of a journal block with `count` records.
pub(crate) fn block_bytes(record_bytes: usize, count: usize) -> usize {
    (BLOCK_HEADER_BYTES + entry_bytes(record_bytes) * count).next_multiple_of(4096)
}

/// Creates a file filled with zeros and syncs it.
pub fn create_zero_filled(path: &std::path::Path, options: OpenOptions) -> io::Result<File> {
    let file = RealFiles.open(path, OpenOptions { dsync: false, ..options })?;
    RealFiles.allocate(&file, FILE_BYTES)?;
    let zeros = AlignedBuffer::new(1024 * 1024);
    for offset in (0..FILE_BYTES).step_by(zeros.len()) {
        RealFiles.write_at(&file, offset, &zeros)?;
    }
    RealFiles.sync_data(&file)?;
    Ok(RealFiles.open(path, options)?)
}

impl Subject for Raw {
    fn name(&self) -> String {
        self.setup.name.to_owned()
    }

    fn round(&mut self, time: Duration) -> io::Result<Round> {
        let mut meter = self.work.meter(time);
        if self.setup.depth > 1 {
            return self.round_concurrent(meter);
        }
        let mut written = 0;
        while !meter.is_over() {
            let sent = Instant::now();
            let offset = Self::next_offset(&mut self.offset, self.length);
            match self.setup.filling {
                Filling::Prepared => {}
                Filling::Copied => self.copy(),
                Filling::Framed => fill_frames(&mut self.buffer, offset, &self.payloads, self.work.in_flight),
            }
            self.ring
                .write(&self.file, offset, &self.buffer, self.length, self.setup.method)
                .map_err(io::Error::other)?;
            written += self.length as u64;
            meter.acknowledged(sent, self.count);
        }
        Ok(meter.finish(self.work.record_bytes, written))
    }
}
