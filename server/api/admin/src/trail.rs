//! The records of one process instance, in order. They are read from the log, so they need no extra writes.
//!
//! ```text
//! GET /v2/process-instances/KEY/records?after=CURSOR&limit=N&valueType=VARIABLE,INCIDENT
//!   {"items":[{"position":..,"timestamp":..,"valueType":..,"intent":..,"key":..,"value":{..}}, ..],
//!    "page":{"endCursor":"..","hasMore":false,"isComplete":true}}
//! ```
//!
//! Items have the format of `/records` with `key_text=true`. The log is searched by time for the instance's start. From
//! there, only entries that contain its key are decoded. Each request has a time limit; the next one continues.

use std::collections::HashSet;

use memchr::memmem::Finder;
use serde_json::{Value as Json, json};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_history::{Masks, RemovedMasks, Span};
use tidemill_journal::{JournalHandle, ReadError, Reader};
use tidemill_record::compact;
use tidemill_record::pattern::matches;
use tidemill_record::print::print_record_keys;
use tidemill_record::{KeyForm, Out, ValueType, masks, records};
use tidemill_search::RecordsQuery;
use tidemill_search::limits::{SEARCH_PART_BYTES_MAX, SEARCH_TIME_MAX};

/// Margin at both ends of the scan, for clock skew between leaders.
const CLOCK_SLACK_MS: i64 = 1_000;
/// Entries between two deadline checks.
const ENTRIES_BETWEEN_CHECKS: u32 = 256;

/// The instance whose records are read, and what the caller may see of them.
pub(crate) struct Instance<'a> {
    pub(crate) partition: PartitionId,
    /// When the instance started and ended.
    pub(crate) span: Span,
    /// Variables that are hidden from all callers.
    pub(crate) masks: &'a Masks,
    pub(crate) removed_masks: &'a RemovedMasks,
    /// Patterns of the processes that the caller is limited to.
    pub(crate) processes: Option<&'a [String]>,
    pub(crate) clock: &'a Clock,
}

/// Reads a page of records.
///
/// # Errors
/// The log cannot be read.
pub(crate) fn read(
    journal: &JournalHandle,
    query: &RecordsQuery,
    context: &Instance<'_>,
) -> Result<Json, ReadError> {
    let end_ns = context.clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64;
    let mut reader = journal.reader();
    let is_complete = seek(journal, &mut reader, query.after, context.span.started)?;
    let (mut items, mut bytes, mut has_more) = (Vec::new(), 0, false);
    let mut end = query.after.unwrap_or(0);
    let needles = needles(query.instance);
    let mut expander = compact::Expander::default();
    for entry_count in 1_u32.. {
        let Some(entry) = reader.next()? else { break };
        let Some(next_position) = entry.header.next_position() else { continue };
        let plain = expander.expand(entry.records());
        let of_entry = match needles.iter().any(|needle| needle.find(plain).is_some()) {
            true => read_entry(plain, query, context),
            false => Vec::new(),
        };
        let has_ended = of_entry.iter().any(|item| is_end(item, query.instance));
        let wanted = |item: &Json| {
            let name = item["valueType"].as_str();
            query.value_types.is_empty() || query.value_types.iter().any(|it| name == Some(it.name()))
        };
        for item in of_entry.into_iter().filter(wanted) {
            bytes += item.to_string().len();
            items.push(item);
        }
        end = next_position - 1;
        let is_late = context.span.ended > 0
            && entry_count.is_multiple_of(ENTRIES_BETWEEN_CHECKS)
            && compact::first_timestamp(entry.records())
                .is_some_and(|time| time > context.span.ended + CLOCK_SLACK_MS);
        if has_ended || is_late {
            break;
        }
        let is_out_of_time =
            entry_count.is_multiple_of(ENTRIES_BETWEEN_CHECKS) && context.clock.monotonic_ns() > end_ns;
        if items.len() >= query.limit || bytes > SEARCH_PART_BYTES_MAX || is_out_of_time {
            has_more = true;
            break;
        }
    }
    let page = tidemill_api::operations::TrailPage { end_cursor: end.to_string(), has_more, is_complete };
    Ok(json!({ "items": items, "page": page }))
}

/// The byte patterns of an instance's key, as encoded in values and in headers.
fn needles(instance: i64) -> [Finder<'static>; 2] {
    let mut in_value = Vec::new();
    in_value.put_signed(instance);
    [Finder::new(&in_value).into_owned(), Finder::new(&instance.to_le_bytes()).into_owned()]
}

/// Seeks to the first candidate entry. Returns `false` if the log before it was compacted.
fn seek(
    journal: &JournalHandle,
    reader: &mut Reader,
    after: Option<i64>,
    started_ms: i64,
) -> Result<bool, ReadError> {
    let sought = match after {
        Some(position) => reader.seek_position(position + 1),
        None => {
            let index = index_at(journal, reader, started_ms - CLOCK_SLACK_MS)?;
            reader.seek_index(index)
        }
    };
    match sought {
        Ok(()) if after.is_some() => Ok(true),
        Ok(()) => {
            let is_first = reader.next_index() == journal.first_index() && journal.first_index() > 1;
            Ok(started_ms > 0 && !is_first)
        }
        Err(ReadError::Compacted { first_index, .. }) => reader.seek_index(first_index).map(|()| false),
        Err(error) => Err(error),
    }
}

/// The first entry at or after this time; the first of all if the time is unknown.
fn index_at(journal: &JournalHandle, reader: &mut Reader, time_ms: i64) -> Result<u64, ReadError> {
    let (mut low, mut high) = (journal.first_index(), journal.readable_index() + 1);
    while low < high && time_ms > 0 {
        let middle = low + (high - low) / 2;
        let time = match time_from(reader, middle) {
            // Compacted in the meantime.
            Err(ReadError::Compacted { first_index, .. }) => {
                low = first_index.max(middle + 1);
                continue;
            }
            time => time?,
        };
        if time.is_some_and(|time| time < time_ms) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low.min(high).max(journal.first_index()))
}

/// The time of the first record at or after an entry.
fn time_from(reader: &mut Reader, index: u64) -> Result<Option<i64>, ReadError> {
    reader.seek_index(index)?;
    while let Some(entry) = reader.next()? {
        if let Some(time) = compact::first_timestamp(entry.records()) {
            return Ok(Some(time));
        }
    }
    Ok(None)
}

/// An entry's records of one instance, with the surrounding commands and events that name no other instance.
fn read_entry(bytes: &[u8], query: &RecordsQuery, context: &Instance<'_>) -> Vec<Json> {
    let (mut items, mut names_it) = (Vec::new(), false);
    for record in records(bytes).map_while(Result::ok) {
        let mut text = String::new();
        if print_record_keys(context.partition, &record, KeyForm::NumbersAndTexts, &mut text).is_err() {
            continue;
        }
        let masks = context.removed_masks.at(context.partition, record.header.position, context.masks);
        let masked = (!masks.is_empty()).then(|| {
            masks::apply(&masks, record.header.value_type, &text).expect("records are printed as JSON")
        });
        let is_left_out = masked == Some(None);
        let mut item: Json =
            serde_json::from_str(&masked.flatten().unwrap_or(text)).expect("records are printed as JSON");
        let whose = whose(&mut item, query.instance);
        names_it |= whose == Whose::Its;
        if whose != Whose::Others && !is_left_out {
            items.push((whose, item));
        }
    }
    // The byte match may be a false positive.
    if !names_it {
        return Vec::new();
    }
    if let Some(patterns) = context.processes {
        restrict(&mut items, patterns);
    }
    items.into_iter().map(|(_, item)| item).collect()
}

/// Removes data of other processes from the records of one entry. An entry holds a command and all of its effects, so
/// it can span calling and called instances, and all instances that a message or a signal reaches.
fn restrict(items: &mut Vec<(Whose, Json)>, patterns: &[String]) {
    // Before a migration, the instance belonged to another process.
    items.retain(|(_, item)| {
        let id = item["value"]["bpmnProcessId"].as_str().unwrap_or_default();
        id.is_empty() || patterns.iter().any(|pattern| matches(pattern, id))
    });
    // Commands name no instance. They are kept if they address something of this one, such as a job.
    let own = items.iter().filter(|(whose, _)| *whose == Whose::Its);
    let own_keys: HashSet<i64> =
        own.filter_map(|(_, item)| item["key"].as_i64()).filter(|key| *key > 0).collect();
    items.retain(|(whose, item)| {
        *whose == Whose::Its || item["key"].as_i64().is_some_and(|key| own_keys.contains(&key))
    });
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Whose {
    Its,
    Nobodys,
    Others,
}

/// The owner of a record. In a job batch, only the instance's jobs are kept.
fn whose(item: &mut Json, instance: i64) -> Whose {
    if item["valueType"] == ValueType::JobBatch.name() {
        return keep_jobs(&mut item["value"], instance);
    }
    let named = item["value"]["processInstanceKey"].as_i64().unwrap_or(-1);
    match named == instance || item["key"] == instance {
        true => Whose::Its,
        false if named <= 0 => Whose::Nobodys,
        false => Whose::Others,
    }
}

fn keep_jobs(batch: &mut Json, instance: i64) -> Whose {
    let jobs = batch["jobs"].as_array().cloned().unwrap_or_default();
    let is_kept: Vec<bool> = jobs.iter().map(|job| job["processInstanceKey"] == instance).collect();
    if !is_kept.contains(&true) {
        return Whose::Others;
    }
    for name in ["jobs", "jobKeys", "jobKeysText"] {
        if let Some(list) = batch[name].as_array_mut() {
            let mut kept = is_kept.iter();
            list.retain(|_| *kept.next().unwrap_or(&false));
        }
    }
    Whose::Its
}

fn is_end(item: &Json, instance: i64) -> bool {
    item["valueType"] == ValueType::ProcessInstance.name()
        && item["key"] == instance
        && (item["intent"] == "ELEMENT_COMPLETED" || item["intent"] == "ELEMENT_TERMINATED")
}

#[cfg(test)]
mod tests {

    use tidemill_core::io::sim::SimDisk;
    use tidemill_record::value::{ProcessInstanceValue, Value, VariableValue};
    use tidemill_record::{
        BpmnElementType, Intent, PackedValue, ProcessInstanceIntent, RecordHeader, RecordType, RejectionType,
        VariableIntent, compose_key, put_record,
    };

    use super::*;
    use crate::tests::write_journal;

    const NAMES: [&str; 2] = ["iban", "total"];

    /// An event of an instance.
    fn event(position: i64, key: i64, value_type: ValueType, intent: Intent) -> RecordHeader {
        RecordHeader {
            position,
            key,
            source_position: position,
            timestamp: 1_000_000 + position * 1_000,
            operation_reference: -1,
            value_type,
            intent,
            record_type: RecordType::Event,
            rejection_type: RejectionType::NullVal,
            record_version: 1,
            flags: 0,
        }
    }

    /// A log in which instances sequentially start, get two variables and complete; one entry per step.
    fn journal(instance_count: u64) -> JournalHandle {
        let instance = |number: u64| ProcessInstanceValue {
            process_instance_key: compose_key(1, number + 1),
            bpmn_element_type: BpmnElementType::Process,
            ..ProcessInstanceValue::default()
        };
        write_journal(&SimDisk::new(1), instance_count + 3, |step, first_position| {
            let (mut bytes, mut count) = (Vec::new(), 0);
            for number in step.saturating_sub(3)..=step.min(instance_count - 1) {
                let (key, position) = (compose_key(1, number + 1), first_position + count);
                let is_variable = [1, 2].contains(&(step - number));
                if is_variable {
                    let header =
                        event(position, key + 1_000_000, ValueType::Variable, VariableIntent::Created.into());
                    let name = NAMES[(step - number) as usize - 1];
                    let value = PackedValue(b"\x07");
                    let value =
                        VariableValue { name, value, process_instance_key: key, ..Default::default() };
                    put_record(&mut bytes, &header, "", |out| value.put(out));
                } else {
                    let intent = match step - number {
                        0 => ProcessInstanceIntent::ElementActivating,
                        _ => ProcessInstanceIntent::ElementCompleted,
                    };
                    let header = event(position, key, ValueType::ProcessInstance, intent.into());
                    put_record(&mut bytes, &header, "", |out| instance(number).put(out));
                }
                count += 1;
            }
            (bytes, count as u32)
        })
    }

    #[test]
    fn pages_cover_all_records_of_an_instance() {
        let (journal, masks, clock) =
            (journal(2_000), Masks { masked: vec!["iban".into()], left_out: vec![] }, Clock::system());
        for number in [0_u64, 700, 1_999] {
            let instance = compose_key(1, number + 1);
            for started in [0, 1_000_000 + number as i64 * 4_000 - 5_000] {
                let span = Span { started, ended: 0 };
                let context = Instance {
                    partition: PartitionId::FIRST,
                    span,
                    masks: &masks,
                    removed_masks: &RemovedMasks::default(),
                    processes: None,
                    clock: &clock,
                };
                let (mut items, mut text) = (Vec::new(), "limit=1".to_owned());
                loop {
                    let query = RecordsQuery::parse(instance, &text).unwrap();
                    let page = read(&journal, &query, &context).unwrap();
                    items.extend(page["items"].as_array().unwrap().clone());
                    if page["page"]["hasMore"] == false {
                        break;
                    }
                    text = format!("limit=1&after={}", page["page"]["endCursor"].as_str().unwrap());
                }
                let intents: Vec<_> = items.iter().map(|item| item["intent"].as_str().unwrap()).collect();
                assert_eq!(intents, ["ELEMENT_ACTIVATING", "CREATED", "CREATED", "ELEMENT_COMPLETED"]);
                assert!(items.iter().all(|item| item["value"]["processInstanceKey"] == instance));
                let values: Vec<_> = items[1..3].iter().map(|item| item["value"]["value"].clone()).collect();
                assert_eq!(values, [json!("\"***\""), json!("7")], "one is masked");
            }
        }
    }

    #[test]
    fn errors_name_the_parameter() {
        let query = RecordsQuery::parse(1, "valueType=VARIABLE%2Cincident&limit=5&after=7").unwrap();
        assert_eq!(query.value_types, [ValueType::Variable, ValueType::Incident]);
        for (text, expected) in
            [("after=x", "after"), ("limit=0", "limit"), ("valueType=X", "'X'"), ("a=1", "[a]")]
        {
            let error = RecordsQuery::parse(1, text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
