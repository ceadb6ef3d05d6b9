//! Crashes a journal repeatedly on a simulated disk and checks it after each start.
//!
//! No acknowledged entry may be lost, and all entries must be those that were appended, in the same order.
#![allow(dead_code)]

use std::path::Path;

use tidemill_core::ids::{Index, Term};
use tidemill_core::io::sim::{SimDisk, SimIo};
use tidemill_core::io::{Completion, DurableMethod, Io, Token};
use tidemill_core::random::Random;
use tidemill_journal::{AppendError, Identity, Journal, Options};

const DIRECTORY: &str = "/data/journal";

/// Events of the runs. Tests assert on them, to prove that the interesting cases occurred.
#[derive(Debug, Default, Clone, Copy)]
pub struct Counts {
    pub crashes: u64,
    pub torn_tails: u64,
    pub appended: u64,
    pub acknowledged: u64,
    pub lost_unacknowledged: u64,
    pub segments: u64,
    pub recycled: u64,
    pub operations: u64,
}

/// The parameters of a scenario, drawn from the seed.
pub struct Plan {
    pub options: Options,
    pub entries: u64,
    pub compacts: bool,
}

impl Plan {
    pub fn new(random: &mut Random) -> Self {
        let mut options = Options::new(Identity { cluster: 1, partition: 2 }, Token::new(3, 0));
        options.segment_bytes_min = (32 * 1024) << random.below(2);
        options.segment_bytes_max = 64 * 1024;
        options.batch_bytes = 4096 << random.below(3);
        options.depth = 1 + random.below(4) as usize;
        options.overlap_bytes = 1 << (random.below(2) * random.below(14));
        options.method = [DurableMethod::RwfDsync, DurableMethod::OpenDsync, DurableMethod::LinkedSync]
            [random.below(3) as usize];
        Self { options, entries: 10 + random.below(60), compacts: random.below(2) == 0 }
    }
}

/// The expected log: entries that were appended and may still exist.
#[derive(Default)]
struct Model {
    /// Term and length of entry `index`, at `index - 1`.
    entries: Vec<(u64, usize)>,
    acknowledged: u64,
}

fn records_of(index: u64, term: u64, bytes: usize) -> Vec<u8> {
    (0..bytes).map(|at| (index * 31 + term * 101 + at as u64 * 7) as u8).collect()
}

/// A journal on a simulated disk, through several crashes and restarts.
struct Scenario {
    random: Random,
    plan: Plan,
    disk: SimDisk,
    model: Model,
    counts: Counts,
}

impl Scenario {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let plan = Plan::new(&mut random);
        let disk = SimDisk::new(random.next_u64());
        Self { random, plan, disk, model: Model::default(), counts: Counts::default() }
    }

    /// Runs until the crash at operation `crash_at`; `None` when the run ends before that.
    fn crashed_at(seed: u64, crash_at: u64) -> Result<Option<Self>, String> {
        let mut scenario = Self::new(seed);
        scenario.disk.crash_at(crash_at);
        if scenario.run(1)? {
            return Ok(None);
        }
        scenario.counts.crashes += 1;
        Ok(Some(scenario))
    }

    /// Restores the power, and runs to the end without a further crash.
    fn finish_after_power_loss(mut self, seed: u64) -> Result<Counts, String> {
        self.disk.restart(seed);
        if self.run(2)? { Ok(self.counts) } else { Err("the last run crashed by itself".to_owned()) }
    }

    /// Opens the journal, checks it, and appends entries of `term`. Returns `false` after a crash.
    fn run(&mut self, term: u64) -> Result<bool, String> {
        let mut io = self.disk.io(16);
        let opened = Journal::open(&mut io, Path::new(DIRECTORY), self.plan.options.clone());
        let (mut journal, report) = match opened {
            Ok(opened) => opened,
            Err(_) if self.disk.is_crashed() => return Ok(false),
            Err(error) => return Err(format!("the journal does not open: {error}")),
        };
        self.counts.torn_tails += u64::from(report.torn_bytes > 0);
        if let Err(error) = self.check(&journal) {
            return if self.disk.is_crashed() { Ok(false) } else { Err(error) };
        }
        let finished = self.append_entries(&mut io, &mut journal, term)?;
        self.counts.segments += journal.status().segment_count;
        self.counts.recycled += journal.status().recycled_count;
        Ok(finished)
    }

    /// Compares the journal with the model.
    fn check(&mut self, journal: &Journal) -> Result<(), String> {
        let model = &mut self.model;
        let last = journal.last_index().get();
        if last < model.acknowledged {
            return Err(format!("acknowledged up to {}, found up to {last}", model.acknowledged));
        }
        if last > model.entries.len() as u64 {
            return Err(format!("appended up to {}, found up to {last}", model.entries.len()));
        }
        self.counts.lost_unacknowledged += model.entries.len() as u64 - last;
        model.entries.truncate(last as usize);
        model.acknowledged = last;
        let mut reader = journal.handle().reader();
        let first = journal.first_index().get();
        let mut index = first;
        loop {
            let entry = match reader.next() {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(error) => return Err(format!("entry {index}: {error}")),
            };
            let (term, bytes) = model.entries[index as usize - 1];
            let expected = records_of(index, term, bytes);
            if entry.header.index != index || entry.header.term != term || entry.payload() != expected {
                return Err(format!("entry {index} is not what was appended in term {term}"));
            }
            index += 1;
        }
        if index != last + 1 && !self.disk.is_crashed() {
            return Err(format!("entries {first}..={last} expected, read up to {}", index - 1));
        }
        Ok(())
    }

    /// Appends the planned number of entries and waits until they are durable. Returns `false` after a crash.
    fn append_entries(&mut self, io: &mut SimIo, journal: &mut Journal, term: u64) -> Result<bool, String> {
        let mut completions = Vec::new();
        let mut left = self.plan.entries;
        loop {
            let burst = self.random.below(4).min(left);
            for _ in 0..burst {
                match self.append(journal, term) {
                    Ok(()) => left -= 1,
                    Err(AppendError::Full) => break,
                    Err(error) => return Err(error.to_string()),
                }
                if journal.submit_ahead(io, 0).is_err() {
                    assert!(self.disk.is_crashed(), "only a crash fails an operation here");
                    return Ok(false);
                }
            }
            let before = self.model.acknowledged;
            if self.plan.compacts && self.random.below(10) == 0 {
                journal.compact(Index::new(self.model.acknowledged));
            }
            let submitted = journal.submit(io, 0).is_ok();
            if !submitted || (io.in_flight() > 0 && self.complete(io, journal, &mut completions).is_err()) {
                assert!(self.disk.is_crashed(), "only a crash fails an operation here");
                return Ok(false);
            }
            self.counts.acknowledged += self.model.acknowledged - before;
            if left == 0 && journal.is_idle() && io.in_flight() == 0 {
                return Ok(true);
            }
        }
    }

    /// Appends one entry of random length, in one of three ways.
    fn append(&mut self, journal: &mut Journal, term: u64) -> Result<(), AppendError> {
        let random = &mut self.random;
        let bytes = if random.below(8) == 0 { random.below(9000) } else { random.below(600) } as usize;
        let index = journal.last_index().get() + 1;
        let position = journal.next_position();
        let (records, count) = (records_of(index, term, bytes), random.below(3) as u32);
        let appended = if index.is_multiple_of(3) {
            journal.append(Term::new(term), position, &records, count)
        } else {
            let half = if index % 3 == 1 { records.len() / 2 } else { 0 };
            let (first, rest) = records.split_at(half);
            journal.begin_entry(Term::new(term), position).and_then(|mut writer| {
                writer.put(first);
                writer.finish_with(rest, count)
            })
        };
        assert_eq!(appended?.get(), index, "indices are consecutive");
        assert_eq!(self.model.entries.len() as u64 + 1, index, "the model follows the journal");
        self.model.entries.push((term, bytes));
        self.counts.appended += 1;
        Ok(())
    }

    /// Waits for completions and hands them to the journal.
    fn complete(
        &mut self,
        io: &mut SimIo,
        journal: &mut Journal,
        completions: &mut Vec<Completion>,
    ) -> Result<(), ()> {
        io.wait(None, completions).map_err(drop)?;
        for completion in completions.drain(..) {
            if let Some(index) = journal.on_completion(io, completion).map_err(drop)? {
                assert!(index.get() > self.model.acknowledged, "the durable index grows");
                self.model.acknowledged = index.get();
            }
        }
        journal.submit(io, 0).map_err(drop)
    }
}

/// Loses the power at operation `crash_at`, starts again, and checks. `None` when the first run ends before that.
pub fn crash_once(seed: u64, crash_at: u64) -> Result<Option<Counts>, String> {
    let Some(scenario) = Scenario::crashed_at(seed, crash_at)? else { return Ok(None) };
    scenario.finish_after_power_loss(seed ^ crash_at.wrapping_mul(0x9E37_79B9)).map(Some)
}

/// Kills the process at operation `crash_at`. The next start finds entries in the page cache and reports them as durable.
/// Then the machine loses its power. `None` when the first run ends before the kill.
pub fn kill_then_lose_power(seed: u64, crash_at: u64) -> Result<Option<Counts>, String> {
    let Some(mut scenario) = Scenario::crashed_at(seed, crash_at)? else { return Ok(None) };
    scenario.disk.process_ended(seed ^ crash_at);
    {
        let mut io = scenario.disk.io(16);
        let opened = Journal::open(&mut io, Path::new(DIRECTORY), scenario.plan.options.clone());
        let (journal, _) =
            opened.map_err(|error| format!("the journal does not open after a kill: {error}"))?;
        scenario.check(&journal)?;
    }
    scenario.finish_after_power_loss(seed ^ crash_at.wrapping_mul(0x9E37_79B9)).map(Some)
}

/// Several runs, all but the last one with a power loss at a random operation or at their end.
pub fn crash_often(seed: u64, is_flushing: bool) -> Result<Counts, String> {
    let mut scenario = Scenario::new(seed);
    if !is_flushing {
        // Acknowledges unflushed writes, which the checks must detect.
        scenario.plan.options.flush =
            tidemill_journal::FlushPolicy::DelayedLosesUpTo { bytes: u64::MAX, time_ns: u64::MAX };
    }
    let run_count = 2 + scenario.random.below(4);
    for run in 1..run_count {
        scenario.disk.crash_at(scenario.disk.index() + scenario.random.below(150));
        scenario.run(run)?;
        scenario.counts.crashes += 1;
        scenario.disk.restart(scenario.random.next_u64());
    }
    if !scenario.run(run_count)? {
        return Err("the last run crashed by itself".to_owned());
    }
    scenario.counts.operations = scenario.disk.index();
    Ok(scenario.counts)
}

impl Counts {
    pub fn add(&mut self, other: Self) {
        self.crashes += other.crashes;
        self.torn_tails += other.torn_tails;
        self.appended += other.appended;
        self.acknowledged += other.acknowledged;
        self.lost_unacknowledged += other.lost_unacknowledged;
        self.segments += other.segments;
        self.recycled += other.recycled;
        self.operations += other.operations;
    }
}
