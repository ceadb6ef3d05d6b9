//! A purge leaves an engine that behaves like a new one, whatever was running and wherever its rows were.

use crate::common::cold_file::ColdFile;
use crate::common::harness::{Harness, START_MS, overtaking};
use crate::common::random_commands::{CALLS, DECISION_FILES, FILES, step};
use crate::common::random_numbers::Random;
use serde_json::{Value, json};
use tidemill_engine::limits::PURGED_BYTES_MAX;
use tidemill_engine::state::ShownTime;
use tidemill_engine::{ApplyError, Engine, EngineConfig};

fn purge(harness: &mut Harness) -> Vec<Value> {
    harness.command("PURGE", "PURGE", -1, &json!({}))
}

fn non_empty_tables(harness: &Harness) -> Vec<&'static str> {
    harness.row_counts().into_iter().filter(|(_, count)| *count > 0).map(|(name, _)| name).collect()
}

/// An engine after random commands. Follow-up commands may still be pending.
fn busy(seed: u64, cold_file: Option<ColdFile>) -> Harness {
    let mut harness = Harness::with(EngineConfig { max_commands_in_batch: 3, ..overtaking() });
    harness.cold_file = cold_file;
    harness.deploy(&FILES);
    harness.deploy(&CALLS);
    harness.deploy(&DECISION_FILES);
    harness.random_draining = Some(Random::new(seed));
    let mut random = Random::new(seed);
    (0..80).for_each(|_| step(&mut harness, &mut random));
    harness.random_draining = None;
    assert!(non_empty_tables(&harness).len() > 20, "seed {seed}");
    harness
}

#[test]
fn no_process_data_remains() {
    for seed in 1..=4 {
        let mut harness = busy(seed, (seed % 2 == 0).then(ColdFile::default));
        harness.command_only("CLOCK", "PIN", -1, &json!({ "time": START_MS }));
        let records = purge(&mut harness);
        assert_eq!(records.iter().map(|record| &record["intent"]).collect::<Vec<_>>(), ["PURGE", "PURGED"]);
        assert_eq!(non_empty_tables(&harness), Vec::<&str>::new(), "seed {seed}");
        assert_eq!(harness.engine.state().shown_time(), ShownTime::Machine);
        assert_eq!(harness.wait(86_400_000), Vec::<Value>::new(), "nothing is due");

        harness.deploy(&["one_task.bpmn"]);
        let process =
            harness.records.iter().rfind(|record| record["valueType"] == "PROCESS").expect("it is new");
        assert_eq!(process["value"]["version"], 1);
        assert!(process["key"].as_i64() > records[1]["key"].as_i64(), "keys are not reused");
        harness.create("one_task", json!({}));
        harness.check_replay();
    }
}

#[test]
fn a_replica_loads_its_cold_rows_in_few_rounds() {
    let mut harness = busy(5, None);
    purge(&mut harness);
    let (mut engine, mut file) = (Engine::new(harness.config.clone()), ColdFile::default());
    let mut round_count = 0;
    for entry in &harness.log {
        round_count = 0;
        while let Err(error) = engine.apply(entry.index, &entry.bytes) {
            let ApplyError::Missing(rows) = error else { panic!("{error}") };
            file.thaw(&mut engine, &rows);
            round_count += 1;
        }
        engine.release(entry.index);
        file.freeze(&mut engine);
    }
    assert_eq!((round_count, engine.digest()), (1, harness.engine.digest()));
}

#[test]
fn an_uncommitted_purge_can_be_undone() {
    let mut harness = busy(6, None);
    let (digest, entry_count) = (harness.engine.digest(), harness.log.len());
    purge(&mut harness);
    assert_ne!(harness.engine.digest(), digest);
    harness.undo_to(entry_count);
    assert_eq!(harness.engine.digest(), digest);
    harness.drain();
    harness.check_replay();
}

#[test]
fn a_large_state_is_rejected_and_kept() {
    let mut harness = Harness::new();
    harness.deploy(&["one_task.bpmn"]);
    let instance = harness.create("one_task", json!({}));
    let text = "x".repeat(1 << 20);
    for number in 0..=PURGED_BYTES_MAX >> 20 {
        harness.set_variables(instance, json!({ format!("v{number}"): text }), false);
        harness.records.clear();
    }
    let tables = harness.row_counts();
    let records = purge(&mut harness);
    assert_eq!(records[1]["rejectionType"], "INVALID_STATE", "{records:?}");
    assert_eq!(harness.row_counts(), tables);
}
