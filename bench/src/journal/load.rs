//! Shared by all subjects: payloads, the timer of a round, and its results.

use std::time::{Duration, Instant};

use tidemill_core::histogram::{Histogram, HistogramSnapshot};
use tidemill_core::platform::process_cpu_ns;

/// The results of one round.
#[derive(Debug, Clone)]
pub struct Round {
    /// Number of acknowledged records.
    pub record_count: u64,
    /// Total size of the acknowledged records.
    pub record_bytes: u64,
    /// Bytes written to disk, or 0 if the subject does not know.
    pub written_bytes: u64,
    /// Number of writes and the average number of concurrent operations, if the subject knows them.
    pub writes: Option<(u64, f64)>,
    /// Duration in nanoseconds.
    pub elapsed_ns: u64,
    /// CPU time of the whole process during the round.
    pub cpu_ns: u64,
    /// Time from sending a record to its acknowledgement.
    pub latency: HistogramSnapshot,
}

/// Incompressible bytes, because some libraries compress. They are the same in each run.
pub(crate) fn random_bytes(bytes: usize) -> Vec<u8> {
    let mut random = tidemill_core::random::Random::new(1);
    (0..bytes).map(|_| random.next_u64() as u8).collect()
}

/// Random letters and digits, the same in each run.
pub fn text_noise(bytes: usize) -> Vec<u8> {
    const LETTERS: &[u8; 64] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    random_bytes(bytes).into_iter().map(|byte| LETTERS[usize::from(byte & 63)]).collect()
}

/// Incompressible records, a different one for each record in flight.
#[derive(Debug, Clone)]
pub struct Payloads {
    pool: Vec<u8>,
    record_bytes: usize,
    count: usize,
    /// Offset in the pool of the record that [`Payloads::next`] returns.
    at: usize,
}

impl Payloads {
    /// Creates `count` records of `record_bytes` bytes.
    pub fn new(record_bytes: usize, count: usize) -> Self {
        assert!(record_bytes > 0 && count > 0, "records to send");
        Self { pool: random_bytes(record_bytes * count), record_bytes, count, at: 0 }
    }

    /// The record with this number. Records repeat after `count`.
    pub fn get(&self, number: usize) -> &[u8] {
        // For small records the cost of a division would matter.
        let number = if number < self.count { number } else { number % self.count };
        &self.pool[number * self.record_bytes..][..self.record_bytes]
    }

    /// Undoes [`Payloads::next`], so that the same record comes again.
    pub(crate) fn put_back(&mut self) {
        self.at -= self.record_bytes;
    }

    /// The next record, in a cycle.
    pub(crate) fn next(&mut self) -> &[u8] {
        let at = if self.at == self.pool.len() { 0 } else { self.at };
        self.at = at + self.record_bytes;
        &self.pool[at..self.at]
    }
}

/// Measures one round.
pub struct Meter {
    start: Instant,
    time: Duration,
    cpu_ns: u64,
    latency: Histogram,
    record_count: u64,
    record_count_max: u64,
}

impl Meter {
    /// Starts a round of duration `time`.
    pub fn start(time: Duration) -> Self {
        let (cpu_ns, latency) = (process_cpu_ns(), Histogram::new());
        Self { start: Instant::now(), time, cpu_ns, latency, record_count: 0, record_count_max: u64::MAX }
    }

    /// Ends the round earlier, once so many records are durable.
    #[must_use]
    pub fn up_to(self, record_count_max: u64) -> Self {
        Self { record_count_max, ..self }
    }

    /// Whether the round's time is over, or enough records are durable.
    pub fn is_over(&self) -> bool {
        self.record_count >= self.record_count_max || self.start.elapsed() >= self.time
    }

    /// Counts `count` records as durable; they were sent at `sent`.
    pub fn acknowledged(&mut self, sent: Instant, count: usize) {
        let latency_ns = sent.elapsed().as_nanos() as u64;
        (0..count).for_each(|_| self.latency.record(latency_ns));
        self.record_count += count as u64;
    }

    /// Returns the results of the round. `written_bytes` is 0 if the subject does not know it.
    pub fn finish(self, record_bytes: usize, written_bytes: u64) -> Round {
        Round {
            record_count: self.record_count,
            record_bytes: self.record_count * record_bytes as u64,
            written_bytes,
            writes: None,
            elapsed_ns: self.start.elapsed().as_nanos() as u64,
            cpu_ns: process_cpu_ns() - self.cpu_ns,
            latency: self.latency.snapshot(),
        }
    }
}

/// Header of each record in subjects that write plain files: checksum, length, number.
const FRAME_HEADER_BYTES: usize = 24;

/// Writes `count` records with headers and checksums, the minimum for any log, and pads the buffer with zeros.
pub fn fill_frames(buffer: &mut [u8], first: u64, payloads: &Payloads, count: usize) {
    let mut at = 0;
    for number in 0..count as u64 {
        let record = payloads.get(number as usize);
        let end = at + FRAME_HEADER_BYTES + record.len();
        let frame = &mut buffer[at..end];
        frame[8..16].copy_from_slice(&(record.len() as u64).to_le_bytes());
        frame[16..24].copy_from_slice(&(first + number).to_le_bytes());
        frame[FRAME_HEADER_BYTES..].copy_from_slice(record);
        let sum = tidemill_journal::checksum(&frame[8..]);
        frame[..8].copy_from_slice(&sum.to_le_bytes());
        at = end;
    }
    buffer[at..].fill(0);
}

/// Buffer size for [`fill_frames`], in whole blocks.
pub fn frames_bytes(record_bytes: usize, count: usize) -> usize {
    (count * (record_bytes + FRAME_HEADER_BYTES)).next_multiple_of(4096)
}
