//! Instances that grow without waiting: they are paused, do not delay others, and can be cancelled.

use serde_json::json;
use tidemill_engine::MemoryLimits;
use tidemill_engine::limits::BYTES_WANTED_SOFT;

use crate::common::bpmn::{end, flows, multi_instance_of, node, process, start, task, task_with};
use crate::common::cold_file::ColdFile;
use crate::common::harness::{Cause, Harness};

const SHARE: usize = 256 << 10;
const LIMITED: MemoryLimits = MemoryLimits { instance_bytes_max: SHARE, ..MemoryLimits::NONE };
const EXHAUSTED: MemoryLimits = MemoryLimits { free_bytes: 0, ..MemoryLimits::NONE };

/// `fan` calls `child` for each item, `nested` calls `wide` for each item, and `wide` has a job for each item.
fn deployed() -> Harness {
    let each = multi_instance_of(r#"inputCollection="=items""#, false, "");
    let line = |id: &str, element: String| {
        process(id, &[start(), element, end("end"), flows(&["start", "it", "end"])])
    };
    let call = |called: &str, inside: &str| {
        let called = format!(r#"<zeebe:calledElement processId="{called}"/>"#);
        node(
            "callActivity",
            "it",
            "",
            &format!("<bpmn:extensionElements>{called}</bpmn:extensionElements>{inside}"),
        )
    };
    let timer =
        "<bpmn:timerEventDefinition><bpmn:timeDuration>PT1S</bpmn:timeDuration></bpmn:timerEventDefinition>";
    let mut harness = Harness::new();
    harness.deploy_bytes(&[
        line("child", task("it")),
        line("once", call("child", "")),
        line("fan", call("child", &each)),
        line("wide", task_with("it", "", "", &each)),
        line("nested", call("wide", &each)),
        line("timer", node("intermediateCatchEvent", "it", "", timer)),
    ]);
    harness
}

/// Creates an instance without processing its leftover commands.
fn begin(harness: &mut Harness, process: &str, item_count: usize, text_bytes: usize) -> i64 {
    let variables = json!({"items": vec![0; item_count], "text": "x".repeat(text_bytes)});
    let value = json!({"bpmnProcessId": process, "variables": variables});
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
    let created = harness.records.iter().rfind(|record| record["valueType"] == "PROCESS_INSTANCE_CREATION");
    created.and_then(|record| record["value"]["processInstanceKey"].as_i64()).expect("it is created")
}

fn job_count(harness: &Harness) -> usize {
    harness.keys_of("JOB", "CREATED").len()
}

fn restart(harness: &mut Harness, limits: MemoryLimits) {
    harness.check_replay();
    harness.engine = harness.replayed();
    harness.engine.set_memory_limits(limits);
    harness.cold_file = None;
}

#[test]
fn an_instance_that_outgrows_its_share_is_paused_also_after_a_restart_and_can_be_cancelled() {
    for (process, item_count, text_bytes) in [("fan", 600, 4_000), ("nested", 150, 0)] {
        let mut harness = deployed();
        let empty = harness.row_counts();
        harness.engine.set_memory_limits(LIMITED);
        let instance = begin(&mut harness, process, item_count, text_bytes);
        harness.drain();
        assert_eq!(harness.keys_of("INCIDENT", "CREATED").len(), 1, "{process}");
        assert_eq!(harness.records.last().expect("a record")["value"]["elementInstanceKey"], instance);
        let record_count = harness.records.len();
        restart(&mut harness, MemoryLimits::NONE);
        harness.drain();
        assert!(harness.engine.has_pending() && harness.records.len() == record_count, "{process}");

        let jobs = job_count(&harness);
        let other = begin(&mut harness, "wide", 200, 0);
        harness.drain();
        assert_eq!(job_count(&harness), jobs + 200, "{process}: other instances continue");
        harness.engine.set_memory_limits(EXHAUSTED);
        harness.cancel(other);
        harness.cancel(instance);
        assert_eq!(harness.row_counts(), empty, "{process}");
        harness.check_replay();
    }
}

#[test]
fn each_resolution_grants_another_share() {
    for is_cold in [false, true] {
        let mut harness = deployed();
        harness.cold_file = is_cold.then(ColdFile::default);
        harness.engine.set_memory_limits(LIMITED);
        let instance = begin(&mut harness, "fan", 250, 4_000);
        harness.drain();
        for round in 0.. {
            let Some(incident) = harness.keys_of("INCIDENT", "CREATED").get(round).copied() else { break };
            harness.resolve(incident);
        }
        assert!((2..=6).contains(&harness.keys_of("INCIDENT", "CREATED").len()));
        assert_eq!(harness.complete_jobs("it"), 250);
        assert!(harness.is_completed(instance));
        harness.check_replay();
    }
}

#[test]
fn a_cancellation_loads_spilled_rows_in_parts_and_fills_the_undo_log() {
    let mut harness = deployed();
    let instance = begin(&mut harness, "fan", 40, 400_000);
    harness.drain();
    harness.engine.release(harness.entry_index);
    let mut file = ColdFile::default();
    file.freeze(&mut harness.engine);
    harness.cold_file = Some(file);
    harness.cancel(instance);
    let loaded = harness.cold_file.take().expect("it was set").thawed_bytes_max;
    assert!((BYTES_WANTED_SOFT..2 * BYTES_WANTED_SOFT).contains(&loaded), "{loaded} bytes at once");

    let instance = begin(&mut harness, "once", 0, SHARE);
    harness.engine.set_memory_limits(LIMITED);
    harness.engine.release(harness.entry_index);
    assert!(!harness.engine.is_undo_log_full());
    harness.cancel(instance);
    assert!(harness.engine.is_undo_log_full());
}

#[test]
fn without_memory_large_steps_and_timers_wait_and_small_steps_continue() {
    let mut harness = deployed();
    harness.engine.set_memory_limits(EXHAUSTED);
    let small = begin(&mut harness, "once", 0, 10);
    let large = begin(&mut harness, "once", 0, 100_000);
    let timer = begin(&mut harness, "timer", 0, 0);
    harness.drain();
    harness.wait(2_000);
    assert_eq!(harness.complete_jobs("it"), 1);
    assert_eq!([small, large, timer].map(|key| harness.is_completed(key)), [true, false, false]);
    harness.engine.set_memory_limits(MemoryLimits::NONE);
    harness.wait(1);
    assert_eq!(harness.complete_jobs("it"), 1);
    assert!(harness.is_completed(large) && harness.is_completed(timer));
    assert!(harness.keys_of("INCIDENT", "CREATED").is_empty());
    harness.check_replay();
}

#[test]
fn a_long_queue_does_not_delay_others_and_creates_no_job_after_its_cancellation() {
    let mut harness = deployed();
    let empty = harness.row_counts();
    let instance = begin(&mut harness, "nested", 200, 0);
    while harness.engine.state().pending.len() < 3_000 {
        harness.run(Cause::Pending);
    }
    assert!(harness.engine.pending_count() < 2_000, "one instance does not make the partition refuse work");
    let (other, entries) = (begin(&mut harness, "wide", 120, 0), harness.log.len());
    let is_others_job = |record: &&serde_json::Value| {
        record["valueType"] == "JOB" && record["value"]["processInstanceKey"] == other
    };
    (0..50).for_each(|_| _ = harness.run(Cause::Pending));
    assert_eq!(harness.records.iter().filter(is_others_job).count(), 120, "{entries} entries before");
    harness.command_only("PROCESS_INSTANCE", "CANCEL", instance, &json!({"processInstanceKey": instance}));
    let jobs = job_count(&harness);
    while harness.engine.has_pending() {
        harness.run(Cause::Pending);
    }
    assert_eq!(job_count(&harness), jobs);
    harness.cancel(other);
    assert_eq!(harness.row_counts(), empty);
    harness.check_replay();
}

#[test]
fn a_deployment_is_rejected_if_the_copies_of_its_resources_do_not_fit() {
    let mut harness = Harness::new();
    let text = format!("<bpmn:documentation>{}</bpmn:documentation>", "d".repeat(50_000));
    let resources = [process("p", &[text, start()])];
    for (free_bytes, count) in [(40_000, 0), (60_000, 1)] {
        harness.engine.set_memory_limits(MemoryLimits { free_bytes, ..MemoryLimits::NONE });
        harness.deploy_bytes(&resources);
        assert_eq!(harness.keys_of("PROCESS", "CREATED").len(), count);
    }
    harness.check_replay();
}
