//! How fast an engine is alone: process instances with one task, created, pushed to a worker and completed in memory on
//! one core. Beside it stands what applying the same entries takes, as a replica and a start do, and the least that
//! any engine with these records can take.

use std::collections::HashMap;
use std::time::Instant;

use serde_json::{Map, json};
use tidemill_core::histogram::{Histogram, HistogramSnapshot};
use tidemill_core::platform::process_cpu_ns;
use tidemill_record::{HEADER_BYTES, RawRecord};

use crate::bench::lone_engine::{LoneEngine, completion, creation, task};
use tidemill_bench::report::{Figure, Group, Latency, Report, Row, median};

const PROCESS: &str = "one_task";
/// Entries of an instance: its creation, and the completion of its job.
const ENTRY_COUNT: usize = 2;
/// `{"a": 1, "text": "hello"}`
const VARIABLES: &[u8] = b"\x82\xa1a\x01\xa4text\xa5hello";
/// `{"b": 2}`
const RESULT: &[u8] = b"\x81\xa1b\x02";
/// What the raw limit keeps of a record.
const RAW_ROW_BYTES: usize = 64;

/// The times of one kind of work.
#[derive(Clone, Debug)]
struct Timed {
    /// Processor time of an instance, microseconds: the median of the rounds.
    cpu_us: f64,
    /// The times of single instances.
    latency: HistogramSnapshot,
}

/// The figures.
#[derive(Clone, Debug)]
pub struct Measured {
    /// Create and complete an instance.
    process: Timed,
    /// Apply its entries.
    apply: Timed,
    /// Copy its records and keep a row for each of them.
    raw: Timed,
    /// Records of an instance.
    record_count: f64,
    /// Bytes of its records.
    byte_count: f64,
}

/// An engine that works on instances with one task.
pub struct Worked {
    /// The engine.
    pub alone: LoneEngine,
    creation: Vec<u8>,
    completion: Vec<u8>,
}

impl Default for Worked {
    fn default() -> Self {
        let alone = LoneEngine::new(&[(PROCESS, task(PROCESS))], PROCESS);
        Self { alone, creation: creation(PROCESS, VARIABLES), completion: completion(RESULT) }
    }
}

impl Worked {
    /// Creates an instance and completes its job. `entry` is called after each of the two commands with the number of
    /// records.
    pub fn work(&mut self, mut entry: impl FnMut(&LoneEngine, u32)) {
        self.alone.add_credit();
        let record_count = self.alone.create(&self.creation);
        entry(&self.alone, record_count);
        let job = self.alone.pushed_job();
        let record_count = self.alone.complete(job, &self.completion);
        entry(&self.alone, record_count);
    }
}

/// Entries of a round, one after the other.
#[derive(Default)]
struct Entries {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Entries {
    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        starts.zip(&self.ends).map(|(start, end)| &self.bytes[start..*end])
    }
}

/// Does `work` once for each of `count` instances and records each time. Returns the processor time of one in
/// microseconds.
fn time_us(count: u64, latency: &Histogram, mut work: impl FnMut()) -> f64 {
    let begin = process_cpu_ns();
    for _ in 0..count {
        let started = Instant::now();
        work();
        latency.record(started.elapsed().as_nanos() as u64);
    }
    (process_cpu_ns() - begin) as f64 / 1e3 / count as f64
}

/// Copies the records and puts a row for each into a table, from which the next one of the same entry takes it.
fn copy_raw(entry: &[u8], out: &mut Vec<u8>, rows: &mut HashMap<i64, [u8; RAW_ROW_BYTES]>) {
    out.clear();
    let (mut rest, mut number) = (entry, 0);
    while let Some((record, behind)) = RawRecord::split_first(rest) {
        let bytes = &rest[..rest.len() - behind.len()];
        out.extend_from_slice(bytes);
        let mut row = [0; RAW_ROW_BYTES];
        let kept = record.body().len().min(RAW_ROW_BYTES);
        row[..kept].copy_from_slice(&bytes[HEADER_BYTES..][..kept]);
        if number % 2 == 0 {
            rows.insert(number, row)
        } else {
            rows.remove(&(number - 1))
        };
        (rest, number) = (behind, number + 1);
    }
    assert_eq!(out.len(), entry.len(), "all records are copied");
}

/// Measures in turn: processing, applying, copying. Each round has `instance_count` instances.
pub fn run(instance_count: u64, round_count: usize) -> Measured {
    assert!(instance_count > 0 && round_count > 0, "something to measure");
    let mut leader = Worked::default();
    let mut follower = Worked::default().alone;
    assert_eq!(follower.engine.digest(), leader.alone.engine.digest(), "both begin with the same state");
    let (mut records, mut bytes) = (0u64, 0usize);
    let (mut out, mut rows) = (Vec::new(), HashMap::new());
    let (mut rounds, mut latencies) = (Vec::new(), <[HistogramSnapshot; 3]>::default());
    for round in 0..=round_count {
        let mut entries = Entries::default();
        let histograms = [Histogram::new(), Histogram::new(), Histogram::new()];
        let [processed, applied, copied] = &histograms;
        let process_us = time_us(instance_count, processed, || {
            leader.work(|alone, record_count| {
                entries.bytes.extend_from_slice(alone.entry());
                entries.ends.push(entries.bytes.len());
                records += u64::from(record_count);
            });
        });
        bytes += entries.bytes.len();
        let mut rest = entries.iter();
        let apply_us = time_us(instance_count, applied, || {
            for entry in rest.by_ref().take(ENTRY_COUNT) {
                follower.entry_index += 1;
                follower.engine.apply(follower.entry_index, entry).expect("the leader's own records");
                follower.engine.release(follower.entry_index);
            }
        });
        let mut rest = entries.iter();
        let raw_us = time_us(instance_count, copied, || {
            rest.by_ref().take(ENTRY_COUNT).for_each(|entry| copy_raw(entry, &mut out, &mut rows));
        });
        // The first round warms up.
        if round > 0 {
            rounds.push([process_us, apply_us, raw_us]);
            for (sum, histogram) in latencies.iter_mut().zip(&histograms) {
                histogram.add_to(sum);
            }
        }
    }
    assert_eq!(follower.engine.digest(), leader.alone.engine.digest(), "both end with the same state");
    let timed = |figure: usize| Timed {
        cpu_us: median(rounds.iter().map(|round| round[figure])),
        latency: latencies[figure].clone(),
    };
    let instances = (instance_count * (round_count as u64 + 1)) as f64;
    Measured {
        process: timed(0),
        apply: timed(1),
        raw: timed(2),
        record_count: records as f64 / instances,
        byte_count: bytes as f64 / instances,
    }
}

impl Measured {
    /// The figures in the common form.
    pub fn report(&self) -> Report {
        let row = |name: &str, timed: &Timed| Row {
            latency: Latency::of(&timed.latency),
            cpu_us: Some(timed.cpu_us),
            bytes: Some(self.byte_count),
            ..Row::new(name, 1e6 / timed.cpu_us)
        };
        let rows = vec![
            row("create and complete", &self.process),
            row("apply its entries, as replicas and starts do", &self.apply),
            Row { is_limit: true, ..row("raw: copy its records, keep a row of each", &self.raw) },
        ];
        Report {
            subject: "engine",
            about: "Executes an instance with one task in memory, on one core.".to_owned(),
            groups: vec![Group::new("", None, Figure::Rate, rows)],
            notes: vec![format!("an instance has {:.0} records", self.record_count)],
            details: Map::from_iter([("records".to_owned(), json!(self.record_count))]),
            ..Report::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_of_the_measured_engine_has_its_state() {
        let measured = run(30, 2);
        // 2 commands, 3 variables and what the elements do.
        assert!(measured.record_count > 30.0 && measured.byte_count > measured.record_count * 56.0);
        let report = measured.report();
        for timed in [&measured.process, &measured.apply, &measured.raw] {
            assert_eq!(timed.latency.count(), 30 * 2, "the first round is not counted");
        }
        assert_eq!(report.groups[0].rows.len(), 3);
        assert!(report.groups[0].rows.iter().all(|row| row.per_second > 0.0 && row.latency.is_some()));
        assert_eq!(report.to_json()["records"], measured.record_count);
    }
}
