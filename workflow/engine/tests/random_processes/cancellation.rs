//! Every instance can be canceled, whatever its listeners do.

use serde_json::json;
use tidemill_record::{JobIntent, RecordType, ValueType, records};

use super::observer::Observer;
use crate::common::harness::Harness;

/// The keys of the jobs that the entries from `first` on have created.
fn new_jobs(harness: &Harness, first: usize) -> Vec<i64> {
    let headers = harness.log[first..]
        .iter()
        .flat_map(|entry| records(&entry.bytes))
        .map(|record| record.unwrap().header);
    let created = (RecordType::Event, ValueType::Job, JobIntent::Created.into());
    headers
        .filter(|header| (header.record_type, header.value_type, header.intent) == created)
        .map(|header| header.key)
        .collect()
}

/// More than the listeners that can follow each other in a termination.
const ROUND_COUNT_MAX: usize = 20;

/// Cancels the root instance and undoes that again. The workers of the listeners complete their jobs, fail them, or never
/// respond. A further cancellation must skip listeners that have failed, and a modification those that wait.
pub fn check(harness: &mut Harness, observer: &Observer) -> Result<(), String> {
    let Some(root) = observer.root() else { return Ok(()) };
    let (entry_count, sent_count) = (harness.log.len(), harness.sent.len());
    let workers = ["complete", "fail", "ignore"][entry_count % 3];
    let mut jobs: Vec<i64> = observer
        .work
        .iter()
        .filter(|(_, work)| work.value_type == ValueType::Job)
        .map(|(key, _)| *key)
        .collect();
    for _ in 0..ROUND_COUNT_MAX {
        if harness.engine.state().elements.is_empty() {
            break;
        }
        let first = harness.log.len();
        harness.cancel(root);
        for job in std::mem::take(&mut jobs) {
            match workers {
                _ if harness.engine.state().job(job).is_none() => {}
                "complete" => drop(harness.complete(job, json!({}))),
                "fail" => drop(harness.fail(job, 0, 0)),
                _ => drop(harness.modify(root, &[], &[root])),
            }
        }
        jobs = new_jobs(harness, first);
    }
    let state = harness.engine.state();
    let has_ended = state.elements.is_empty() && state.jobs.is_empty() && state.incidents.is_empty();
    harness.undo_to(entry_count);
    harness.sent.truncate(sent_count);
    if has_ended {
        Ok(())
    } else {
        Err(format!("the instance cannot be canceled if workers {workers} the jobs of listeners"))
    }
}
