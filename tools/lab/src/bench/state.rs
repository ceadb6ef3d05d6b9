//! Many waiting instances in one engine: what they cost in memory, how fast others go on beside them, how long a
//! snapshot holds the engine up, and how fast the state is there again. All times are processor time, so that other
//! programs on the machine count little.

pub mod command;
mod slices;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use serde_json::{Value as Json, json};
use tidemill_core::histogram::{Histogram, HistogramSnapshot};
use tidemill_core::platform::process_cpu_ns;
use tidemill_engine::StateLoader;
use tidemill_engine::state::State;
use tidemill_engine::table::{Registry, TableId};

use crate::bench::cold_file::ColdFile;
use crate::bench::lone_engine::{LoneEngine, completion, creation, task};
pub use slices::Pauses;

/// The job type of instances that are completed; the others wait for a worker that never comes.
const WORKED: &str = "worked";
/// Two engines take turns after so many instances, because a machine changes its speed within seconds.
const TURN_COUNT: u64 = 1_000;

/// What the instances wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitsFor {
    /// A worker.
    Job,
    /// A worker, with a timer at the task.
    JobOrTimer,
    /// A message.
    Message,
}

impl WaitsFor {
    /// The element that waits, and what else belongs to the process.
    fn elements(self) -> String {
        match self {
            Self::Job => task("nobody"),
            Self::JobOrTimer => {
                let late = r#"<boundaryEvent id="late" attachedToRef="wait"><outgoing>c</outgoing>
                    <timerEventDefinition><timeDuration>P300D</timeDuration></timerEventDefinition></boundaryEvent>
                    <sequenceFlow id="c" sourceRef="late" targetRef="end"/>"#;
                task("nobody") + late
            }
            Self::Message => r#"<intermediateCatchEvent id="wait"><messageEventDefinition messageRef="m"/>
                </intermediateCatchEvent>"#
                .to_owned(),
        }
    }
}

/// What is measured.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Numbers of waiting instances, ascending.
    pub counts: Vec<u64>,
    /// What they wait for.
    pub waits_for: WaitsFor,
    /// Bytes of the variables of each.
    pub variable_bytes: usize,
    /// Instances that are worked beside the waiting ones to measure the speed.
    pub worked_count: u64,
    /// Variables beyond so many bytes are in a file in this directory instead of in memory.
    pub cold: Option<(PathBuf, usize)>,
}

/// The figures with one number of waiting instances.
#[derive(Clone, Debug)]
pub struct Measured {
    /// Waiting instances.
    pub waiting_count: u64,
    /// Memory of the tables for each waiting instance, bytes.
    pub bytes_each: f64,
    /// Memory of the process for each waiting instance, bytes.
    pub resident_each: f64,
    /// Of other instances.
    pub speed: Speed,
    /// Of the same instances in an engine where none waits, meanwhile.
    pub speed_alone: Speed,
    /// Bytes of a snapshot.
    pub snapshot_bytes: u64,
    /// The longest slices of snapshots and checkpoints.
    pub pauses: Pauses,
    /// Time until a snapshot in memory is a state again, seconds.
    pub load_s: f64,
    /// The tables that have rows, the largest first.
    pub tables: Vec<TableUse>,
}

/// How fast instances with one task are begun and completed.
#[derive(Clone, Debug)]
pub struct Speed {
    /// Processor time for each, microseconds.
    pub instance_us: f64,
    /// The times of their commands.
    pub commands: HistogramSnapshot,
}

impl Speed {
    /// The 99th percentile of a command, microseconds.
    fn command_p99_us(&self) -> f64 {
        self.commands.percentile_ns(0.99) as f64 / 1e3
    }
}

/// What a table takes.
#[derive(Clone, Copy, Debug)]
pub struct TableUse {
    /// Its name.
    pub name: &'static str,
    /// Its memory, bytes.
    pub bytes: usize,
    /// Its rows.
    pub row_count: usize,
}

/// Variables of about `bytes` bytes, as MessagePack: `{key: number, text: noise}`.
fn variables(number: u64, bytes: usize, noise: &[u8]) -> Vec<u8> {
    let text_bytes = bytes.saturating_sub(24).max(1);
    let mut document = b"\x82\xa3key\xcf".to_vec();
    document.extend_from_slice(&number.to_be_bytes());
    document.extend_from_slice(b"\xa4text\xda");
    document.extend_from_slice(&(text_bytes as u16).to_be_bytes());
    let from = (number as usize).wrapping_mul(61) % (noise.len() - text_bytes);
    document.extend_from_slice(&noise[from..][..text_bytes]);
    document
}

/// Begins and completes so many instances in each engine.
fn work_in_turn(engines: [&mut LoneEngine; 2], count: u64, noise: &[u8]) -> [Speed; 2] {
    assert!(count > 0, "there is something to measure");
    let mut engines = engines.map(|engine| (engine, Histogram::new(), 0));
    for first in (0..count).step_by(TURN_COUNT as usize) {
        for (engine, commands, time_ns) in &mut engines {
            *time_ns += work(engine, first..count.min(first + TURN_COUNT), noise, commands);
        }
    }
    engines.map(|(_, commands, time_ns)| Speed {
        instance_us: time_ns as f64 / 1e3 / count as f64,
        commands: commands.snapshot(),
    })
}

/// Begins and completes instances, and notes the times of their commands. Returns the time of all, ns.
fn work(alone: &mut LoneEngine, numbers: Range<u64>, noise: &[u8], commands: &Histogram) -> u64 {
    let completion = completion(b"\x81\xa1b\x02");
    let begin = process_cpu_ns();
    for number in numbers {
        let creation = creation(WORKED, &variables(number, 100, noise));
        let started = process_cpu_ns();
        alone.add_credit();
        alone.create(&creation);
        let created = process_cpu_ns();
        alone.complete(alone.pushed_job(), &completion);
        commands.record(created - started);
        commands.record(process_cpu_ns() - created);
    }
    process_cpu_ns() - begin
}

/// The memory that this process occupies, bytes.
fn resident_bytes() -> f64 {
    tidemill_core::platform::resident_memory_bytes().unwrap_or_default() as f64
}

fn tables(state: &State) -> Vec<TableUse> {
    let table = |(id, name): &(TableId, &'static str)| {
        let table = state.store(*id).expect("declared");
        TableUse { name, bytes: table.memory().used, row_count: table.row_count() }
    };
    let mut tables: Vec<_> = State::TABLES.iter().map(table).filter(|table| table.row_count > 0).collect();
    tables.sort_by_key(|table| std::cmp::Reverse(table.bytes));
    tables
}

/// Measures each of `settings.counts` in one engine that is filled further and further.
///
/// # Errors
/// There is no file for what is not in memory.
pub fn run(settings: &Settings) -> io::Result<Vec<Measured>> {
    assert!(settings.counts.is_sorted(), "an engine is only filled");
    let noise = tidemill_bench::journal::text_noise(1 << 20);
    let processes = [("waiting", settings.waits_for.elements()), (WORKED, task(WORKED))];
    let [mut alone, mut other] = [(); 2].map(|()| LoneEngine::new(&processes, WORKED));
    let cold = settings.cold.as_ref().map(|(directory, bytes)| ColdFile::create(directory, *bytes));
    alone.cold_file = cold.transpose()?;
    let (empty, resident_empty) = (alone.engine.memory_bytes(), resident_bytes());
    let mut number = 0;
    let measure = |count: &u64| {
        while number < *count {
            number += 1;
            alone.create(&creation("waiting", &variables(number, settings.variable_bytes, &noise)));
            alone.check_answer();
        }
        let each = |bytes: f64| bytes / *count as f64;
        let bytes_each = each(alone.engine.memory_bytes() as f64 - empty as f64);
        let resident_each = each(resident_bytes() - resident_empty);
        let tables = tables(alone.engine.state());
        let elements =
            tables.iter().find(|table| table.name == "elements").map_or(0, |table| table.row_count);
        assert!(elements as u64 >= *count, "every instance waits");
        let [speed, speed_alone] = work_in_turn([&mut alone, &mut other], settings.worked_count, &noise);
        let digest = alone.engine.digest();
        let (slices, pauses) = slices::measure(&mut alone);
        let snapshot_bytes = slices.iter().map(|slice| slice.len() as u64).sum();
        let begin = process_cpu_ns();
        let mut loading = StateLoader::default();
        // Each slice makes room for the next rows.
        slices.into_iter().for_each(|slice| loading.take(&slice).expect("its own slices"));
        let state = loading.finish().expect("its own slices");
        let load_s = (process_cpu_ns() - begin) as f64 / 1e9;
        assert_eq!(state.digest(), digest, "the state is the same again");
        Measured {
            waiting_count: *count,
            bytes_each,
            resident_each,
            speed,
            speed_alone,
            snapshot_bytes,
            pauses,
            load_s,
            tables,
        }
    };
    Ok(settings.counts.iter().map(measure).collect())
}

/// The figures as a table.
pub fn to_text(measured: &[Measured]) -> String {
    let mut text = format!(
        "{:>12} {:>10} {:>10} {:>12} {:>11} {:>12} {:>12} {:>12} {:>14} {:>8}",
        "waiting",
        "bytes each",
        "resident",
        "instance us",
        "command p99",
        "snapshot MB",
        "slice max us",
        "least of 3",
        "of checkpoint",
        "load s"
    );
    for row in measured {
        text += &format!(
            "\n{:>12} {:>10.0} {:>10.0} {:>12.2} {:>11.1} {:>12.1} {:>12.0} {:>12.0} {:>14} {:>8.2}",
            row.waiting_count,
            row.bytes_each,
            row.resident_each,
            row.speed.instance_us,
            row.speed.command_p99_us(),
            row.snapshot_bytes as f64 / 1e6,
            row.pauses.snapshot_us,
            row.pauses.snapshot_own_us,
            row.pauses.checkpoint_own_us.map_or("-".to_owned(), |us| format!("{us:.0}")),
            row.load_s
        );
    }
    let Some(last) = measured.last() else { return text };
    text += &format!("\n\nfor each of {} waiting instances:", last.waiting_count);
    let each = |count: usize| count as f64 / last.waiting_count.max(1) as f64;
    for table in last.tables.iter().filter(|table| each(table.bytes) >= 1.0) {
        text += &format!(
            "\n{:>20} {:>6.0} bytes, {:.1} rows",
            table.name,
            each(table.bytes),
            each(table.row_count)
        );
    }
    text
}

/// The figures as JSON.
pub fn to_json(measured: &[Measured]) -> Json {
    measured
        .iter()
        .map(|row| {
            json!({
                "waiting": row.waiting_count, "bytes_each": row.bytes_each, "resident_each": row.resident_each,
                "instance_us": row.speed.instance_us, "command_p99_us": row.speed.command_p99_us(),
                "instance_alone_us": row.speed_alone.instance_us,
                "snapshot_bytes": row.snapshot_bytes, "slice_max_us": row.pauses.snapshot_us, "load_s": row.load_s,
                "slice_own_max_us": row.pauses.snapshot_own_us, "checkpoint_slice_own_max_us": row.pauses.checkpoint_own_us,
                "table_bytes": row.tables.iter().map(|table| (table.name, table.bytes)).collect::<BTreeMap<_, _>>(),
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_wait_for_each_kind_and_come_back_from_a_snapshot() {
        for waits_for in [WaitsFor::Job, WaitsFor::JobOrTimer, WaitsFor::Message] {
            let settings = Settings {
                counts: vec![50, 200],
                waits_for,
                variable_bytes: 300,
                worked_count: 20,
                cold: None,
            };
            let measured = run(&settings).unwrap();
            assert_eq!(measured.iter().map(|row| row.waiting_count).collect::<Vec<_>>(), [50, 200]);
            let variables = measured[1].tables.iter().find(|table| table.name == "variables").unwrap();
            assert_eq!(variables.row_count, 400, "each has two variables");
            assert!(variables.bytes > 200 * 300 && measured[1].snapshot_bytes > 200 * 300);
            let waiting = match waits_for {
                WaitsFor::Job => "activatable",
                WaitsFor::JobOrTimer => "timers",
                WaitsFor::Message => "elements",
            };
            let table = measured[1].tables.iter().find(|table| table.name == waiting);
            assert!(
                table.is_some_and(|table| table.row_count >= 200),
                "{waits_for:?}: {:?}",
                measured[1].tables
            );
        }
    }

    #[test]
    fn instances_take_less_memory_with_their_variables_in_a_file() {
        let measure = |cold| {
            let waits_for = WaitsFor::Job;
            let settings =
                Settings { counts: vec![2_000], waits_for, variable_bytes: 580, worked_count: 20, cold };
            run(&settings).unwrap().remove(0)
        };
        let (hot, cold) = (measure(None), measure(Some((std::env::temp_dir(), 0))));
        assert!(hot.bytes_each > 1_200.0 && cold.bytes_each <= 700.0, "{hot:?} {cold:?}");
        let has_checkpoint = [hot, cold].map(|measured| measured.pauses.checkpoint_own_us.is_some());
        assert_eq!(has_checkpoint, [false, true]);
    }
}
