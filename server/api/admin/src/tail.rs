//! The log tail: a sample of the newest records, and the number skipped.
//!
//! Each poll reads a bounded suffix of the log, so its cost does not depend on the load.

use std::collections::VecDeque;
use std::fmt::Write;

use tidemill_core::ids::PartitionId;
use tidemill_journal::{JournalHandle, ReadError};
use tidemill_record::compact;
use tidemill_record::print::print_record_keys;
use tidemill_record::{KeyForm, RecordView};
use tidemill_rest::{TailPosition, TailRequest};

/// Records per response.
const RECORD_COUNT_MAX: usize = 50;
/// Entries read per partition and poll.
const ENTRY_COUNT_MAX: u64 = 512;
/// Entries read by the first poll.
const FIRST_ENTRY_COUNT: u64 = 64;

/// The result of one poll.
pub(super) struct Tail<'a> {
    request: &'a TailRequest,
    /// JSON fragments that identify the requested process and instance.
    wanted: Vec<String>,
    /// The newest records that match: time, partition and bytes.
    records: VecDeque<(i64, PartitionId, Vec<u8>)>,
    /// Buffer for the current record's JSON.
    scratch: String,
    left_out: u64,
    unread: i64,
    positions: Vec<TailPosition>,
}

impl<'a> Tail<'a> {
    pub(super) fn new(request: &'a TailRequest) -> Self {
        let process =
            request.process.as_ref().map(|id| format!("\"bpmnProcessId\":{}", serde_json::json!(id)));
        let instance = request.instance.map(|key| format!("\"processInstanceKeyText\":\"{key}\""));
        Self {
            request,
            wanted: process.into_iter().chain(instance).collect(),
            records: VecDeque::new(),
            scratch: String::new(),
            left_out: 0,
            unread: 0,
            positions: Vec::new(),
        }
    }

    /// Scans the end of a partition's log.
    pub(super) fn read(&mut self, partition: PartitionId, journal: &JournalHandle) -> Result<(), ReadError> {
        let end = journal.readable_index() + 1;
        let place = self.request.positions.iter().find(|place| place.partition == partition);
        let wanted = place.map_or(end.saturating_sub(FIRST_ENTRY_COUNT), |place| place.next_index.min(end));
        let first = wanted.max(end.saturating_sub(ENTRY_COUNT_MAX)).max(journal.first_index());
        let mut next_position = place.map(|place| place.next_position);
        let mut reader = journal.reader();
        reader.seek_index(first)?;
        while let Some(entry) = reader.next()? {
            let records = compact::expand(entry.records());
            let mut rest = &*records;
            self.unread +=
                next_position.map_or(0, |expected| (entry.header.first_position - expected).max(0));
            next_position = entry.header.next_position();
            while let Ok((record, length)) = RecordView::read(rest) {
                self.look(partition, &record, &rest[..length]);
                rest = &rest[length..];
            }
        }
        let next_position = next_position.unwrap_or(0);
        self.positions.push(TailPosition { partition, next_index: reader.next_index(), next_position });
        Ok(())
    }

    fn look(&mut self, partition: PartitionId, record: &RecordView<'_>, bytes: &[u8]) {
        let header = &record.header;
        let is_type = self.request.value_type.is_none_or(|wanted| wanted == header.value_type);
        let is_intent =
            self.request.intent.as_ref().is_none_or(|wanted| wanted == header.intent.name(header.value_type));
        if !is_type || !is_intent {
            return;
        }
        if !self.wanted.is_empty() {
            self.scratch.clear();
            let is_printed = print(partition, record, &mut self.scratch);
            if !is_printed || !self.wanted.iter().all(|part| self.scratch.contains(part)) {
                return;
            }
        }
        // Partitions are scanned sequentially; keep the newest records overall.
        let place = self.records.partition_point(|(time, ..)| *time <= header.timestamp);
        self.records.insert(place, (header.timestamp, partition, bytes.to_vec()));
        if self.records.len() > RECORD_COUNT_MAX {
            self.records.pop_front();
            self.left_out += 1;
        }
    }

    pub(super) fn json(self) -> String {
        let mut json = String::from("{\"records\":[");
        for (_, partition, bytes) in &self.records {
            let before = json.len();
            json.push_str(if json.ends_with('[') { "" } else { "," });
            let (record, _) = RecordView::read(bytes).expect("it was read before");
            if !print(*partition, &record, &mut json) {
                json.truncate(before);
            }
        }
        let cursor: Vec<String> = self.positions.iter().map(ToString::to_string).collect();
        let (left_out, unread) = (self.left_out, self.unread);
        write!(json, "],\"leftOut\":{left_out},\"unread\":{unread},\"cursor\":\"{}\"}}", cursor.join(","))
            .expect("memory takes all");
        json
    }
}

/// Appends a record's JSON. Returns `false` if its value cannot be decoded.
fn print(partition: PartitionId, record: &RecordView<'_>, json: &mut String) -> bool {
    print_record_keys(partition, record, KeyForm::NumbersAndTexts, json).is_ok()
}

#[cfg(test)]
mod tests {

    use serde_json::Value as Json;
    use tidemill_core::io::sim::SimDisk;
    use tidemill_record::value::{JobValue, Value};
    use tidemill_record::{
        Intent, JobIntent, RecordHeader, RecordType, RejectionType, ValueType, put_record,
    };

    use super::*;
    use crate::tests::write_journal;

    /// A log with `count` entries of one job each; every tenth belongs to instance 7.
    fn log(count: u64) -> JournalHandle {
        write_journal(&SimDisk::new(1), count, |number, position| {
            let header = RecordHeader {
                position,
                key: position,
                source_position: -1,
                timestamp: number as i64,
                operation_reference: -1,
                value_type: ValueType::Job,
                intent: Intent::from(JobIntent::Created),
                record_type: RecordType::Event,
                rejection_type: RejectionType::NullVal,
                record_version: 1,
                flags: 0,
            };
            let process_instance_key = if number % 10 == 0 { 7 } else { 8 };
            let value = JobValue { process_instance_key, bpmn_process_id: "order", ..JobValue::default() };
            let mut bytes = Vec::new();
            put_record(&mut bytes, &header, "", |out| value.put(out));
            (bytes, 1)
        })
    }

    fn look(journal: &JournalHandle, request: &TailRequest) -> Json {
        let mut tail = Tail::new(request);
        tail.read(PartitionId::new(1).unwrap(), journal).expect("it is readable");
        serde_json::from_str(&tail.json()).expect("it is JSON")
    }

    fn place(next_index: u64, next_position: i64) -> TailRequest {
        let positions =
            vec![TailPosition { partition: PartitionId::new(1).unwrap(), next_index, next_position }];
        TailRequest { positions, ..TailRequest::default() }
    }

    #[test]
    fn a_poll_is_bounded_and_counts_skipped_records() {
        let journal = log(2_000);
        let all = look(&journal, &place(1, 1));
        assert_eq!(all["records"].as_array().map(Vec::len), Some(RECORD_COUNT_MAX));
        let (left_out, unread) = (all["leftOut"].as_u64().unwrap(), all["unread"].as_u64().unwrap());
        assert_eq!(left_out + unread + RECORD_COUNT_MAX as u64, 2_000, "each record is counted once");
        assert_eq!(all["records"][RECORD_COUNT_MAX - 1]["timestamp"], 1_999, "the newest one is the last");
        let cursor = all["cursor"].as_str().unwrap().to_owned();
        assert_eq!(cursor, "1:2001:2001");
        let nothing = look(&journal, &place(2_001, 2_001));
        assert_eq!(nothing["records"], Json::Array(Vec::new()));
        assert_eq!(nothing["cursor"], cursor);
    }

    #[test]
    fn filters_hold_for_type_intent_process_and_instance() {
        let journal = log(100);
        let count = |change: fn(&mut TailRequest)| {
            let mut request = place(1, 1);
            change(&mut request);
            look(&journal, &request)["records"].as_array().map_or(0, Vec::len)
        };
        assert_eq!(count(|request| request.instance = Some(7)), 10);
        assert_eq!(count(|request| request.process = Some("order".into())), 50);
        assert_eq!(count(|request| request.process = Some("orde".into())), 0);
        assert_eq!(count(|request| request.value_type = Some(ValueType::Incident)), 0);
        assert_eq!(count(|request| request.intent = Some("COMPLETED".into())), 0);
    }
}
