//! Instructions that the hot paths take, counted by valgrind. Unlike times they are the same on a busy machine, and
//! nearly the same on another one: valgrind shows programs a processor of its own.
//!
//! A program that walks a path so many times is run twice. The difference is what the path takes: all that happens once
//! is in both counts.

pub mod command;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use tidemill_record::value::{JobValue, ProcessInstanceValue, Value};

use crate::bench::engine::Worked;
use tidemill_bench::journal::append_records;

/// Walks a path so many times.
pub type Walk = fn(u64);

/// How often a path is walked in the two counted runs. The first one is beyond all growth of buffers and tables.
const COUNTS: [u64; 2] = [300, 800];

/// A path may take this share more than was committed. The C library and the order of hash tables change less than 1 %.
/// A function that has changed is built without knowing what of it runs often, until the profile is renewed.
pub const MARGIN: f64 = 0.1;

/// The paths by name.
pub const PATHS: [(&str, Walk); 5] = [
    ("engine", engine),
    ("apply", apply),
    ("record", record),
    ("journal", append_records),
    ("gateway", super::gateway_call::walk),
];

/// An instance with one task is created and completed.
fn engine(count: u64) {
    let mut worked = Worked::default();
    (0..count).for_each(|_| worked.work(|_, _| {}));
}

/// The entries of such an instance are processed here and applied by a replica.
fn apply(count: u64) {
    let (mut leader, mut follower) = (Worked::default(), Worked::default().alone);
    for _ in 0..count {
        leader.work(|alone, _| {
            follower.entry_index += 1;
            follower.engine.apply(follower.entry_index, alone.entry()).expect("the leader's own records");
            follower.engine.release(follower.entry_index);
        });
    }
    assert_eq!(follower.engine.digest(), leader.alone.engine.digest(), "both end with the same state");
}

/// The values of an element instance and of a job are encoded and decoded.
fn record(count: u64) {
    let mut bytes = Vec::new();
    for number in 0..count as i64 {
        let key = (1 << 51) + number;
        let element = ProcessInstanceValue {
            bpmn_process_id: "order",
            version: 1,
            process_definition_key: key,
            process_instance_key: key,
            element_id: "check-credit",
            flow_scope_key: key,
            ..Default::default()
        };
        let job = JobValue { job_type: "check-credit", element_instance_key: key, ..Default::default() };
        bytes.clear();
        element.put(&mut bytes);
        assert_eq!(ProcessInstanceValue::take(&bytes), Ok(element), "it is what was encoded");
        bytes.clear();
        job.put(&mut bytes);
        assert_eq!(JobValue::take(&bytes), Ok(job), "it is what was encoded");
    }
}

/// Counts the instructions of walking a path once. `program` walks it so many times when it is called with these
/// arguments and the number behind them.
///
/// # Errors
/// valgrind or the program failed; the error is its text.
pub fn count(program: &Path, arguments: &[&str]) -> io::Result<f64> {
    let [few, many] = COUNTS.map(|times| instructions_of(program, arguments, times));
    let difference = many?
        .checked_sub(few?)
        .ok_or_else(|| io::Error::other("the longer run executed fewer instructions than the shorter one"))?;
    Ok(difference as f64 / (COUNTS[1] - COUNTS[0]) as f64)
}

fn instructions_of(program: &Path, arguments: &[&str], times: u64) -> io::Result<u64> {
    let output = Command::new("valgrind")
        .args(["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"])
        .arg(program)
        .args(arguments)
        .arg(times.to_string())
        .stdin(Stdio::null())
        .output()
        .map_err(|error| io::Error::other(format!("valgrind: {error}")))?;
    let text = String::from_utf8_lossy(&output.stderr);
    let counted = text.lines().find_map(total_in).filter(|_| output.status.success());
    counted
        .ok_or_else(|| io::Error::other(format!("valgrind exited with {}: {}", output.status, text.trim())))
}

/// The number in `==123== I   refs:      1,234,567`.
fn total_in(line: &str) -> Option<u64> {
    let (label, number) = line.split_once("refs:")?;
    label.trim_end().ends_with('I').then(|| number.trim().replace(',', "").parse().ok())?
}

/// Counts by path.
pub type Counted = BTreeMap<String, f64>;

/// Compares counts with the committed ones: a line for each path, and whether none is beyond [`MARGIN`].
pub fn compared(counted: &Counted, committed: &Counted) -> (String, bool) {
    let (mut text, mut is_good) = (String::new(), true);
    for (path, count) in counted {
        let Some(before) = committed.get(path) else {
            text +=
                &format!("{path:<10} {count:>10.0} instructions; not in the baseline, add it with --renew\n");
            continue;
        };
        let share = count / before - 1.0;
        is_good &= share <= MARGIN;
        let verdict = match share {
            _ if share > MARGIN => "TOO MANY; if the change is intended, add --renew",
            _ if share < -MARGIN => "fewer; update the baseline with --renew",
            _ => "as before",
        };
        text += &format!("{path:<10} {count:>10.0} instructions, committed {before:>10.0}: {verdict}\n");
    }
    (text, is_good)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_can_be_walked() {
        PATHS.iter().for_each(|(_, walk)| walk(3));
    }

    #[test]
    fn the_total_is_found_in_what_valgrind_prints() {
        assert_eq!(total_in("==7== I   refs:      1,234,567"), Some(1_234_567));
        assert_eq!(total_in("==7== I refs:        12"), Some(12));
        assert_eq!(total_in("==7== D   refs:      1,234,567  (3 rd + 4 wr)"), None);
        assert_eq!(total_in("==7== Command: tidemill"), None);
    }

    #[test]
    fn counts_beyond_the_margin_are_told() {
        let counts = |engine: f64| Counted::from([("engine".to_owned(), engine)]);
        assert!(compared(&counts(109.0), &counts(100.0)).1);
        let (text, is_good) = compared(&counts(111.0), &counts(100.0));
        assert!(!is_good && text.contains("TOO MANY"), "{text}");
        let (text, is_good) = compared(&counts(89.0), &counts(100.0));
        assert!(is_good && text.contains("renew"), "{text}");
        let (text, is_good) = compared(&counts(1.0), &Counted::new());
        assert!(is_good && text.contains("not in the baseline"), "{text}");
    }
}
