//! Deletions. `tests/history/lifecycle.py` tests them on a broker.

use std::path::Path;

use serde_json::json;
use tidemill_core::ids::PartitionId;
use tidemill_sinks::OpenSink;

use crate::recent::Events;
use crate::streams::{Folder, Log, history, search, tiny};

const STREAM: &str = "one_task";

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

/// The bytes of all files, and the content of every Zstandard frame in them.
fn readable_bytes(folder: &Path) -> Vec<u8> {
    let mut all = Vec::new();
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let bytes = if path.is_dir() { readable_bytes(&path) } else { std::fs::read(&path).unwrap() };
        for start in (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&[0x28, 0xb5, 0x2f, 0xfd])) {
            std::io::copy(&mut zstd::Decoder::new(&bytes[start..]).unwrap().single_frame(), &mut all).ok();
        }
        all.extend(bytes);
    }
    all
}

#[test]
fn a_shared_value_is_stored_once_and_erased_with_its_last_instance() {
    let (folder, mut events) =
        (Folder::new("erased-values"), Events { log: Log::new(PartitionId::FIRST), key: 0 });
    let (history, mut keys) = (tiny(&folder.0), Vec::new());
    // Neighbors share a value, also across blocks and segments. Short values are in rollups too.
    let marker = |number: usize| format!("secret {} end", number / 3);
    let value = |number: usize| {
        json!(marker(number).repeat(if (number / 3).is_multiple_of(2) { 100 } else { 1 })).to_string()
    };
    for number in 0..90 {
        events.start(1 + number as u64, &value(number));
        events.element("ELEMENT_COMPLETED");
        keys.push((events.key, number));
    }
    let mut store = history.open(PartitionId::FIRST).unwrap();
    events.log.feed(&mut store);
    let text = String::from_utf8_lossy(&readable_bytes(&folder.0.join("1/ended"))).into_owned();
    assert_eq!(text.matches(&value(0)).count(), 1);
    std::fs::write(folder.0.join("1/open.db.damaged"), marker(0)).unwrap();
    for round in 0..3 {
        for (key, _) in keys.extract_if(.., |(_, number)| *number % 3 == round && *number % 15 < 9) {
            events.log.append_deletion("PROCESS_INSTANCE", key);
        }
        events.log.feed(&mut store);
        let found = search(&history, "variables", json!({}))["items"].take();
        assert!(
            found
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["value"].as_str().unwrap())
                .eq(keys.iter().map(|it| value(it.1)))
        );
    }
    let text = String::from_utf8_lossy(&readable_bytes(&folder.0)).into_owned();
    (0..90).for_each(|number| assert_eq!(text.contains(&marker(number)), number % 15 >= 9, "{number}"));
}

#[test]
fn an_erased_instance_stays_hidden_while_the_log_is_read_again() {
    let (folder, mut events) =
        (Folder::new("erased-rebuilt"), Events { log: Log::new(PartitionId::FIRST), key: 0 });
    for number in 1..=2 {
        events.start(number, "1");
        events.element("ELEMENT_COMPLETED");
    }
    events.log.append_deletion("PROCESS_INSTANCE", events.key);
    let end = events.log.entries.len() as u64;
    for batch in events.log.batches(tidemill_sinks::SinkPosition::START, 1) {
        // It restarts after each entry.
        let history = tiny(&folder.0);
        let mut store = history.open(PartitionId::FIRST).unwrap();
        if store.acknowledged().index == 0 {
            store.start_reading(end);
        }
        store.deliver(&batch).and_then(|()| store.flush()).unwrap();
        let (count, is_done) = (
            search(&history, "variables", json!({}))["items"].as_array().unwrap().len(),
            batch.position().index == end,
        );
        assert_eq!((count, history.incomplete().is_empty()), (usize::from(is_done), is_done));
    }
}
