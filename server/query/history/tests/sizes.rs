//! Results depend neither on the sizes of blocks, segments and buffers, nor on the progress of the background work.

use serde_json::json;
use tidemill_core::ids::PartitionId;
use tidemill_sinks::OpenSink;

use crate::crashes::{assert_same, log};
use crate::files::paths;
use crate::recent::assert_same_responses;
use crate::streams::{Folder, history, search, settle, tiny};

/// The reference keeps everything in memory, so it uses no column, index or rollup.
#[test]
fn an_archive_with_deletions_equals_the_rows_in_memory() {
    let (folders, mut log) = (["in-memory", "tiny-archive"].map(Folder::new), log());
    let (reference, archived) = (history(&folders[0].0), tiny(&folders[1].0));
    let mut stores = [&reference, &archived].map(|history| history.open(PartitionId::FIRST).unwrap());
    log.feed(&mut stores[1]);
    log.batches(stores[0].acknowledged(), 50).for_each(|batch| stores[0].deliver(&batch).unwrap());
    stores[0].publish().unwrap();
    assert!(paths(&folders[0], "seg").is_empty() && paths(&folders[1], "group").len() >= 4);
    assert!(assert_same_responses(&archived, &reference, 0) > 300);

    for (kind, entity, field, filter, step) in [
        ("PROCESS_INSTANCE", "process-instances", "processInstanceKey", json!({"state": "COMPLETED"}), 9),
        ("DECISION_INSTANCE", "decision-instances", "decisionEvaluationKey", json!({}), 3),
        ("RESOURCE", "process-definitions", "processDefinitionKey", json!({}), 25),
        ("RESOURCE", "decision-requirements", "decisionRequirementsKey", json!({}), 4),
    ] {
        let found =
            search(&reference, entity, json!({"filter": filter, "page": {"limit": 1000}}))["items"].take();
        assert_ne!(found, json!([]));
        for item in found.as_array().unwrap().iter().step_by(step) {
            log.append_deletion(kind, item[field].as_str().unwrap().parse().unwrap());
        }
    }
    for store in &mut stores {
        log.batches(store.acknowledged(), 7)
            .for_each(|batch| store.deliver(&batch).and_then(|()| store.publish()).unwrap());
    }
    assert_same_responses(&archived, &reference, 1);
    // The erasure is interrupted after each of its jobs.
    let [mut of_reference, mut store] = stores;
    store.flush().unwrap();
    for _ in 0..5 {
        store.maintain().unwrap();
        drop(store);
        store = archived.open(PartitionId::FIRST).unwrap();
    }
    settle(&mut store);
    assert_same_responses(&archived, &reference, 2);
    settle(&mut of_reference);
    assert_same(&folders[0].0, &folders[1].0);
}

#[test]
fn publishing_and_searching_change_no_file() {
    let (folder, mut log) = (Folder::new("read-only"), log());
    let (history, rest) = (history(&folder.0), log.entries.split_off(log.entries.len() / 2));
    let mut store = history.open(PartitionId::FIRST).unwrap();
    log.feed(&mut store);
    let read = || {
        ["open.db", "definitions.db", "ended/000000.seg"]
            .map(|name| std::fs::read(folder.0.join("1").join(name)).unwrap())
    };
    let (before, mut totals) = (read(), Vec::new());
    log.entries.extend(rest);
    for batch in log.batches(store.acknowledged(), 100) {
        store.deliver(&batch).and_then(|()| store.publish()).unwrap();
        totals.push(search(&history, "incidents", json!({}))["page"]["totalItems"].as_u64());
    }
    assert!(read() == before && totals.first() < totals.last());
}

#[test]
fn a_pattern_opens_no_segment_in_which_its_column_is_empty() {
    let folder = Folder::new("empty-column");
    let history = tiny(&folder.0);
    log().feed(&mut history.open(PartitionId::FIRST).unwrap());
    let steps = |entity: &str, field: &str| {
        let before = history.step_count();
        assert_eq!(
            search(&history, entity, json!({"filter": {field: {"$like": "*absent*"}}}))["items"],
            json!([])
        );
        history.step_count() - before
    };
    // Opening a segment costs 200 steps.
    assert!(steps("process-instances", "businessId") < 1_000 && steps("jobs", "type") > 5_000);
}
