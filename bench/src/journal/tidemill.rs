//! Tidemill's journal, with one entry per record, as for a client command.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tidemill_core::ids::Term;
use tidemill_core::io::{BackendChoice, Completion, Io, Token, open_io};
use tidemill_journal::{AppendError, Identity, Journal, Options};

use super::load::{Meter, Payloads, Round};
use super::{Subject, Work};

/// Settings of the journal that differ between subjects.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup {
    pub(crate) name: &'static str,
    pub(crate) backend: BackendChoice,
    pub(crate) depth: usize,
    pub(crate) overlap_bytes: usize,
    /// Whether all records in flight go out in one write, as with the other libraries.
    pub(crate) is_one_write: bool,
}

/// Records that were sent together and are not all durable yet.
struct Burst {
    sent: Instant,
    first_index: u64,
    last_index: u64,
}

pub(crate) struct TidemillJournal {
    name: &'static str,
    io: Box<dyn Io>,
    journal: Journal,
    work: Work,
    payloads: Payloads,
    completions: Vec<Completion>,
    /// Records that did not fit into the journal yet: time of sending and count.
    unsent: VecDeque<(Instant, usize)>,
    bursts: VecDeque<Burst>,
    /// Number of sleeps in this round, and the sum of operations in flight during them.
    sleeps: (u64, u64),
}

/// Appends an entry. Returns `false` if the journal is full until the next completion.
#[inline]
pub(super) fn try_append(journal: &mut Journal, payload: &[u8]) -> io::Result<bool> {
    match journal.append(Term::new(1), journal.next_position(), payload, 1) {
        Ok(_) => Ok(true),
        Err(AppendError::Full) => Ok(false),
        Err(error) => Err(io::Error::other(error)),
    }
}

impl TidemillJournal {
    pub(crate) fn new(work: &Work, setup: Setup) -> io::Result<Self> {
        let (mut io, _) = open_io(setup.backend, 32).map_err(io::Error::other)?;
        let mut options = Options::new(Identity { cluster: 1, partition: 1 }, Token::new(1, 0));
        options.method = work.method;
        options.depth = setup.depth;
        options.overlap_bytes = setup.overlap_bytes;
        options.direct = work.direct;
        if setup.is_one_write {
            options.batch_bytes = options.batch_bytes.max(work.in_flight * (work.record_bytes + 64));
        }
        // Full-size, recycled segments, as in steady state.
        options.segment_bytes_min = options.segment_bytes_max;
        let directory: PathBuf = work.directory.join(setup.name);
        let (journal, _) = Journal::open(&mut *io, &directory, options).map_err(io::Error::other)?;
        let mut subject = Self {
            name: setup.name,
            io,
            journal,
            work: work.clone(),
            payloads: Payloads::new(work.record_bytes, work.in_flight),
            completions: Vec::with_capacity(64),
            unsent: VecDeque::with_capacity(16),
            bursts: VecDeque::with_capacity(work.in_flight + 1),
            sleeps: (0, 0),
        };
        if work.total_bytes.is_none() {
            subject.prepare_recycling()?;
        }
        Ok(subject)
    }

    /// Fills segments without measuring, so that later segments are recycled ones.
    fn prepare_recycling(&mut self) -> io::Result<()> {
        let mut meter = Meter::start(Duration::from_secs(60));
        let payload = vec![0x11; 64 * 1024];
        while self.journal.status().segment_count < 3 && !meter.is_over() {
            while try_append(&mut self.journal, &payload)? {}
            while !self.journal.is_idle() {
                self.step(&mut meter)?;
            }
            self.journal.compact(self.journal.durable_index());
        }
        // Background operations finish first.
        while self.io.in_flight() > 0 {
            self.step(&mut meter)?;
        }
        Ok(())
    }

    /// Gives old segments back, unless all that is written has to stay.
    fn compact(&mut self) {
        if self.work.total_bytes.is_none() {
            self.journal.compact(self.journal.durable_index());
        }
    }

    /// Appends waiting records while the journal has room.
    fn send(&mut self) -> io::Result<()> {
        while let Some((sent, count)) = self.unsent.front().copied() {
            let first_index = self.journal.last_index().get() + 1;
            let mut appended = 0;
            while appended < count && self.append_next()? {
                appended += 1;
            }
            if appended > 0 {
                let last_index = first_index + appended as u64 - 1;
                self.bursts.push_back(Burst { sent, first_index, last_index });
            }
            if appended < count {
                self.unsent[0].1 -= appended;
                break;
            }
            self.unsent.pop_front();
        }
        Ok(())
    }

    fn append_next(&mut self) -> io::Result<bool> {
        if !try_append(&mut self.journal, self.payloads.next())? {
            self.payloads.put_back();
            return Ok(false);
        }
        self.journal.submit_ahead(&mut *self.io, 0).map_err(io::Error::other)?;
        Ok(true)
    }

    /// Submits, waits for completions and acknowledges records. Returns the number of records that became durable.
    fn step(&mut self, meter: &mut Meter) -> io::Result<usize> {
        self.journal.submit(&mut *self.io, 0).map_err(io::Error::other)?;
        if self.io.in_flight() == 0 {
            return Ok(0);
        }
        self.sleeps = (self.sleeps.0 + 1, self.sleeps.1 + self.io.in_flight() as u64);
        self.io.wait(None, &mut self.completions).map_err(io::Error::other)?;
        for completion in self.completions.drain(..) {
            self.journal.on_completion(&mut *self.io, completion).map_err(io::Error::other)?;
        }
        // Waiting blocks go out before new records are encoded.
        if !self.journal.is_idle() {
            self.journal.submit(&mut *self.io, 0).map_err(io::Error::other)?;
            self.io.issue().map_err(io::Error::other)?;
        }
        let durable = self.journal.durable_index().get();
        let mut count = 0;
        while let Some(burst) = self.bursts.front_mut().filter(|burst| burst.first_index <= durable) {
            let last = burst.last_index.min(durable);
            let part = (last + 1 - burst.first_index) as usize;
            meter.acknowledged(burst.sent, part);
            count += part;
            burst.first_index = last + 1;
            if last == burst.last_index {
                self.bursts.pop_front();
            }
        }
        Ok(count)
    }
}

impl Subject for TidemillJournal {
    fn name(&self) -> String {
        self.name.to_owned()
    }

    fn round(&mut self, time: Duration) -> io::Result<Round> {
        let mut meter = self.work.meter(time);
        let before = self.journal.status().clone();
        self.sleeps = (0, 0);
        let mut segment_count = self.journal.status().segment_count;
        self.unsent.clear();
        self.unsent.push_back((Instant::now(), self.work.in_flight));
        while !meter.is_over() {
            self.send()?;
            let count = self.step(&mut meter)?;
            if count > 0 {
                self.unsent.push_back((Instant::now(), count));
            }
            if self.journal.status().segment_count > segment_count {
                segment_count = self.journal.status().segment_count;
                self.compact();
            }
        }
        while !self.journal.is_idle() {
            self.step(&mut meter)?;
        }
        assert!(self.bursts.is_empty(), "all that was sent is acknowledged");
        self.compact();
        let status = self.journal.status();
        let mut round = meter.finish(self.work.record_bytes, status.written_bytes - before.written_bytes);
        let concurrency = self.sleeps.1 as f64 / self.sleeps.0.max(1) as f64;
        round.writes = Some((status.block_count - before.block_count, concurrency));
        Ok(round)
    }
}
