//! Instances that a gap in the log cuts through.

use serde_json::json;
use tidemill_core::ids::PartitionId;
use tidemill_record::compose_key;
use tidemill_sinks::{BackfillSource, Failure, Gap, OpenSink, SinkPosition, TakeRecord};

use crate::streams::{Folder, Log, history, search};

/// One instance, with the events that have created it.
struct State([i64; 1], Vec<(Vec<u8>, SinkPosition)>);

impl BackfillSource for State {
    fn deployed(&self, _: TakeRecord<'_>) {}

    fn instances(&self) -> &[i64] {
        &self.0
    }

    fn instance(&mut self, _: i64, take: TakeRecord<'_>) -> Result<(), Failure> {
        self.1.iter().for_each(|(record, _)| take(record));
        Ok(())
    }
}

#[test]
fn an_instance_keeps_its_variables_wherever_the_gap_ends_and_the_snapshot_is() {
    for (gap_end, snapshot) in [(1, 2), (1, 3), (2, 2), (2, 3), (3, 3)] {
        let (folder, mut log, key) =
            (Folder::new("starting"), Log::new(PartitionId::FIRST), compose_key(1, 7));
        for (offset, name) in [(1, "a"), (2, "b")] {
            let value = json!({"name": name, "value": "1", "scopeKey": key, "processInstanceKey": key});
            log.append_event("VARIABLE", "CREATED", key + offset, value);
        }
        let process = json!({"processInstanceKey": key, "bpmnElementType": "PROCESS", "elementId": "p"});
        log.append_event("PROCESS_INSTANCE", "ELEMENT_ACTIVATING", key, process);
        let (history, later) = (history(&folder.0), log.entries.split_off(snapshot));
        let mut store = history.open(PartitionId::FIRST).unwrap();
        store
            .skip(Gap { first_position: 1, last_position: gap_end as i64 }, log.entries[gap_end - 1].1)
            .unwrap();
        log.feed(&mut store);
        store.backfill(&mut State([key], log.entries.clone())).unwrap();
        log.entries.extend(later);
        log.feed(&mut store);
        let totals = ["process-instances", "variables"]
            .map(|it| search(&history, it, json!({}))["page"]["totalItems"].take());
        assert_eq!(totals, [1, 2], "{gap_end} {snapshot}");
    }
}

#[test]
fn an_instance_that_ends_before_the_backfill_has_no_open_steps() {
    let (folder, mut log, key) = (Folder::new("ending"), Log::new(PartitionId::FIRST), compose_key(1, 7));
    let element = |kind| json!({"processInstanceKey": key, "bpmnElementType": kind, "elementId": kind});
    let job = json!({"processInstanceKey": key, "elementInstanceKey": key + 1, "type": "work"});
    log.append_event("PROCESS_INSTANCE", "ELEMENT_ACTIVATING", key, element("PROCESS"));
    log.append_event("PROCESS_INSTANCE", "ELEMENT_ACTIVATING", key + 1, element("SERVICE_TASK"));
    log.append_event("JOB", "CREATED", key + 2, job.clone());
    let history = history(&folder.0);
    let mut store = history.open(PartitionId::FIRST).unwrap();
    log.feed(&mut store);
    log.append_event("JOB", "COMPLETED", key + 2, job.clone());
    log.append_event("PROCESS_INSTANCE", "ELEMENT_COMPLETED", key + 1, element("SERVICE_TASK"));
    store.skip(Gap { first_position: 4, last_position: 5 }, log.entries[4].1).unwrap();
    log.append_event("JOB", "CREATED", key + 3, job.clone());
    log.append_event("JOB", "COMPLETED", key + 3, job);
    log.append_event("PROCESS_INSTANCE", "ELEMENT_COMPLETED", key, element("PROCESS"));
    log.feed(&mut store);
    store.backfill(&mut State([0], Vec::new())).unwrap();
    let count = |(entity, state)| {
        search(&history, entity, json!({"filter": {"state": state}}))["page"]["totalItems"].take()
    };
    let searches = [
        ("process-instances", "COMPLETED"),
        ("jobs", "COMPLETED"),
        ("jobs", "CREATED"),
        ("element-instances", "ACTIVE"),
    ];
    assert_eq!(searches.map(count), [1, 1, 0, 0]);
}
