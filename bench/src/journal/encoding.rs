//! The CPU cost of a record in the journal: append, seal, submit and complete, on an `Io` that accepts all writes and
//! stores nothing. There is neither disk access nor sleep.

use std::hint::black_box;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidemill_core::ids::Term;
use tidemill_core::io::{
    AlignedBuffer, Backend, BackendChoice, BackendError, Completion, Files, Io, IoError, Operation, Outcome,
    Socket, Token, Waited, Waker, open_io,
};
use tidemill_journal::{Identity, Journal, Options};

use super::load::{Payloads, fill_frames, frames_bytes};
use crate::report::{Figure, Group, Load, Report, Row, median};

/// Size of the records in a round, about.
const ROUND_BYTES: usize = 64 * 1024 * 1024;

/// Completes writes and zero fills at once; passes other operations on.
struct Discarding {
    inner: Box<dyn Io>,
    finished: Vec<Completion>,
}

impl Io for Discarding {
    fn backend(&self) -> Backend {
        self.inner.backend()
    }

    fn files(&self) -> Arc<dyn Files> {
        self.inner.files()
    }

    fn submit(&mut self, token: Token, operation: Operation) -> Result<(), Operation> {
        let bytes = match &operation {
            Operation::Write { range, .. } => range.len(),
            Operation::Zero { length, .. } => *length,
            _ => return self.inner.submit(token, operation),
        };
        let result = Ok(Outcome::Bytes(bytes));
        self.finished.push(Completion { token, result, buffer: None });
        Ok(())
    }

    fn depth_max(&self) -> usize {
        self.inner.depth_max()
    }

    fn in_flight(&self) -> usize {
        self.finished.len() + self.inner.in_flight()
    }

    fn wait(
        &mut self,
        timeout: Option<Duration>,
        completions: &mut Vec<Completion>,
    ) -> Result<Waited, BackendError> {
        if self.finished.is_empty() {
            return self.inner.wait(timeout, completions);
        }
        let completion_count = self.finished.len();
        completions.append(&mut self.finished);
        Ok(Waited { completion_count, woken: false })
    }

    fn socket(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        self.inner.socket(address)
    }

    fn waker(&self) -> Waker {
        self.inner.waker()
    }

    fn register_buffer(&mut self, buffer: &mut AlignedBuffer) -> bool {
        self.inner.register_buffer(buffer)
    }

    fn unregister_buffer(&mut self, buffer: &mut AlignedBuffer) {
        self.inner.unregister_buffer(buffer);
    }
}

/// Measures the processor time of a record for each size, in batches as records in flight make them.
///
/// # Errors
/// The journal failed; the error is its text.
pub fn measure_encoding(
    directory: &Path,
    record_sizes: &[usize],
    in_flight: &[usize],
    rounds: usize,
) -> io::Result<Report> {
    let mut groups = Vec::new();
    for &record_bytes in record_sizes {
        for &count in in_flight {
            let directory = directory.join(format!("encoding-bench-{}", std::process::id()));
            let journal_ns = measure(&directory, record_bytes, count, rounds);
            let _ = std::fs::remove_dir_all(&directory);
            let row = |name: &str, ns: f64| Row {
                cpu_us: Some(ns / 1e3),
                bytes: Some(record_bytes as f64),
                ..Row::new(name, 1e9 / ns)
            };
            let framing_ns = measure_framing(record_bytes, count, rounds);
            let limit = Row { is_limit: true, ..row("raw: copied, with a checksum", framing_ns) };
            let rows = vec![row("journal", journal_ns?), limit];
            let load = Some(Load::InFlight(count));
            groups.push(Group::new(format!("{record_bytes} B"), load, Figure::Rate, rows));
        }
    }
    Ok(Report {
        subject: "journal",
        about: "CPU cost of encoding a record for the journal, without disk writes.".to_owned(),
        groups,
        ..Report::default()
    })
}

/// Appends so many records of 1 KiB, in batches as 64 clients make them: the work whose instructions are counted.
///
/// # Panics
/// The journal fails.
pub fn append_records(count: u64) {
    const RECORD_BYTES: usize = 1024;
    const IN_FLIGHT: u64 = 64;
    let directory = std::env::temp_dir().join(format!("journal-append-{}", std::process::id()));
    let lone = LoneJournal::open(&directory, BackendChoice::Portable, RECORD_BYTES, IN_FLIGHT as usize);
    let mut lone = lone.expect("a journal in the folder for temporary files");
    let mut left = count;
    while left > 0 {
        let batch = left.min(IN_FLIGHT);
        lone.append(batch as usize).expect("nothing is written");
        left -= batch;
    }
    drop(lone);
    let _ = std::fs::remove_dir_all(&directory);
}

/// A journal without a disk.
struct LoneJournal {
    io: Discarding,
    journal: Journal,
    payloads: Payloads,
    completions: Vec<Completion>,
}

impl LoneJournal {
    fn open(
        directory: &Path,
        backend: BackendChoice,
        record_bytes: usize,
        in_flight: usize,
    ) -> io::Result<Self> {
        let (inner, _) = open_io(backend, 32).map_err(io::Error::other)?;
        let mut io = Discarding { inner, finished: Vec::with_capacity(32) };
        let mut options = Options::new(Identity { cluster: 1, partition: 1 }, Token::new(1, 0));
        options.segment_bytes_min = options.segment_bytes_max;
        let (journal, _) = Journal::open(&mut io, directory, options).map_err(io::Error::other)?;
        let payloads = Payloads::new(record_bytes, in_flight);
        Ok(Self { io, journal, payloads, completions: Vec::with_capacity(64) })
    }

    /// Appends records and waits until they are completed.
    fn append(&mut self, record_count: usize) -> io::Result<()> {
        let Self { io, journal, payloads, completions } = self;
        let mut left = record_count;
        while left > 0 || !journal.is_idle() {
            while left > 0 && journal.can_begin_entry() {
                let position = journal.next_position();
                let appended = journal.append(Term::new(1), position, payloads.next(), 1);
                appended.map_err(io::Error::other)?;
                left -= 1;
            }
            journal.submit(io, 0).map_err(io::Error::other)?;
            io.poll(completions).map_err(io::Error::other)?;
            for completion in completions.drain(..) {
                journal.on_completion(io, completion).map_err(io::Error::other)?;
            }
        }
        Ok(())
    }
}

fn measure(directory: &Path, record_bytes: usize, in_flight: usize, rounds: usize) -> io::Result<f64> {
    let mut lone = LoneJournal::open(directory, BackendChoice::Auto, record_bytes, in_flight)?;
    record_ns(record_bytes, in_flight, rounds, |batches| {
        (0..batches).try_for_each(|_| lone.append(in_flight))?;
        lone.journal.compact(lone.journal.durable_index());
        Ok(())
    })
}

/// The same for copies with headers and checksums, which any log needs.
fn measure_framing(record_bytes: usize, in_flight: usize, rounds: usize) -> f64 {
    let payloads = Payloads::new(record_bytes, in_flight);
    let mut buffer = vec![0; frames_bytes(record_bytes, in_flight)];
    let measured = record_ns(record_bytes, in_flight, rounds, |batches| {
        (0..batches as u64)
            .for_each(|first| fill_frames(black_box(&mut buffer), first, &payloads, in_flight));
        Ok(())
    });
    measured.expect("copies do not fail")
}

/// The time of a record in nanoseconds, as the median of the rounds. `work` handles so many batches.
fn record_ns(
    record_bytes: usize,
    in_flight: usize,
    rounds: usize,
    mut work: impl FnMut(usize) -> io::Result<()>,
) -> io::Result<f64> {
    assert!(rounds > 0 && in_flight > 0, "something to measure");
    let batches = (ROUND_BYTES / (record_bytes * in_flight)).clamp(1, 16_384);
    let mut results = Vec::with_capacity(rounds);
    for round in 0..=rounds {
        let start = Instant::now();
        work(batches)?;
        // The first round warms up.
        if round > 0 {
            results.push(start.elapsed().as_nanos() as f64 / (batches * in_flight) as f64);
        }
    }
    Ok(median(results.into_iter()))
}
