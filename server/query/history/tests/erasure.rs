//! Deletions that race with other work. `tests/history/lifecycle.py` tests the ordinary ones on a broker.

use std::path::Path;

use serde_json::json;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::History;
use tidemill_sinks::OpenSink;

use crate::streams::{Folder, Log, START_MS, history, search, settings};

const STREAM: &str = "one_task";

fn count(history: &History, entity: &str) -> usize {
    search(history, entity, json!({}))["items"].as_array().unwrap().len()
}

fn key(log: &Log, entity: &str, field: &str) -> i64 {
    let folder = Folder::new(&format!("key-of-{entity}"));
    let history = history(&folder.0);
    log.feed(&mut history.open(PartitionId::FIRST).unwrap());
    search(&history, entity, json!({}))["items"][0][field].as_str().unwrap().parse().unwrap()
}

#[test]
fn an_instance_that_ends_after_the_deletion_of_its_definition_is_erased_too() {
    let (folder, mut log) = (Folder::new("erased-later"), Log::new(PartitionId::FIRST));
    log.append(STREAM);
    let definition = key(&log, "process-definitions", "processDefinitionKey");
    // The deletion comes just before the instance's last event.
    let rest = log.entries.split_off(log.entries.len() - 3);
    log.append_deletion("RESOURCE", definition);
    let history = history(&folder.0);
    let mut store = history.open(PartitionId::FIRST).unwrap();
    log.feed(&mut store);
    assert_eq!(history.contents(PartitionId::FIRST).unwrap()["open.db/instance"].len(), 1);
    log.append_entries(rest);
    log.feed(&mut store);
    assert!(
        history
            .contents(PartitionId::FIRST)
            .unwrap()
            .iter()
            .all(|(table, rows)| !table.starts_with("ended") || rows.is_empty())
    );
}

#[test]
fn an_erasure_that_a_copy_delays_is_completed_without_another_write() {
    let (folder, mut log) = (Folder::new("erased-twice"), Log::new(PartitionId::FIRST));
    log.append(STREAM);
    let (clock, time) = Clock::simulated(Timestamp(START_MS));
    let history = History::new(settings(&folder.0), clock);
    let mut store = history.open(PartitionId::FIRST).unwrap();
    log.feed(&mut store);
    std::fs::write(folder.0.join("1/open.db.damaged"), "old variables").unwrap();
    let copy = history.export(PartitionId::FIRST).unwrap();
    log.append_deletion("PROCESS_INSTANCE", key(&log, "process-instances", "processInstanceKey"));
    log.feed(&mut store);
    let log_bytes = |folder: &Path| folder.join("1/open.db-wal").metadata().unwrap().len();
    assert!(count(&history, "process-instances") == 0 && !folder.0.join("1/open.db.damaged").exists());
    let before = log_bytes(&folder.0);
    drop(copy);
    time.advance_ns(1_000_000_000);
    assert!(store.needs_repair() && !store.repair(1));
    time.advance_ns(1_000_000_000);
    assert!(!store.needs_repair() && log_bytes(&folder.0) < before);
}
