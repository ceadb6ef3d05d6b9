//! A gap in the log can end between the creation of an instance and its activation.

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
