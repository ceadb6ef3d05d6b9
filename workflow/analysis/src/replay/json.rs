//! Reads the JSON records that Zeebe's exporters, the file sink and `tidemill records` write.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use tidemill_record::json_reader::put_json_value;
use tidemill_record::{Intent, RecordHeader, RecordType, RecordView, RejectionType, ValueType};

use super::recorder::is_needed;

/// Marks the records of a version whose exporters can omit the variables of completed jobs.
pub(super) const FLAG_MAY_OMIT_RESULTS: u16 = 1 << 15;

/// The fields of values that a replay does not need, and that are large or have other types in some versions.
const UNUSED_FIELDS: [&str; 6] = [
    "evaluatedDecisions",
    "customHeaders",
    "elementInstancePath",
    "processDefinitionPath",
    "callingElementPath",
    "checksum",
];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<'l> {
    /// The record, in a hit of Elasticsearch or OpenSearch.
    #[serde(borrow, rename = "_source")]
    hit: Option<&'l RawValue>,
    partition_id: Option<u32>,
    position: Option<i64>,
    key: Option<i64>,
    timestamp: Option<i64>,
    record_type: Option<&'l str>,
    value_type: Option<&'l str>,
    intent: Option<&'l str>,
    #[serde(borrow)]
    broker_version: Option<Cow<'l, str>>,
    value: Option<&'l RawValue>,
}

/// A record with its partition.
#[derive(Debug)]
pub struct Decoded<'d> {
    /// The partition.
    pub partition: u32,
    /// The position.
    pub position: i64,
    /// The record, if it is an event that a replay needs.
    pub event: Option<RecordView<'d>>,
}

/// Converts a line to a record, whose value is encoded in `buffer`.
///
/// # Errors
/// The line is not a record.
pub fn decode<'d>(line: &str, buffer: &'d mut Vec<u8>) -> Result<Decoded<'d>, String> {
    let parse = |text| serde_json::from_str::<Line<'_>>(text).map_err(|error| error.to_string());
    let line = parse(line).and_then(|line| line.hit.map_or(Ok(line), |hit| parse(hit.get())))?;
    let missing = |name: &str| format!("it has no field '{name}'");
    let partition = line.partition_id.ok_or_else(|| missing("partitionId"))?;
    let position = line.position.ok_or_else(|| missing("position"))?;
    let is_event = line.record_type.ok_or_else(|| missing("recordType"))? == RecordType::Event.name();
    let value_type = ValueType::from_name(line.value_type.ok_or_else(|| missing("valueType"))?);
    let intent = line.intent.ok_or_else(|| missing("intent"))?;
    let kind = value_type.and_then(|value_type| Some((value_type, Intent::from_name(value_type, intent)?)));
    let Some((value_type, intent)) =
        kind.filter(|(value_type, intent)| is_event && is_needed(*value_type, *intent))
    else {
        return Ok(Decoded { partition, position, event: None });
    };
    buffer.clear();
    put_json_value(value_type, &fields(value_type, line.value.ok_or_else(|| missing("value"))?)?, buffer)?;
    let version: Vec<u32> =
        line.broker_version.iter().flat_map(|it| it.split('.').take(2)).flat_map(str::parse).collect();
    let header = RecordHeader {
        position,
        key: line.key.ok_or_else(|| missing("key"))?,
        source_position: -1,
        timestamp: line
            .timestamp
            .filter(|it| (0..1 << 47).contains(it))
            .ok_or_else(|| missing("timestamp"))?,
        operation_reference: -1,
        value_type,
        intent,
        record_type: RecordType::Event,
        rejection_type: RejectionType::NullVal,
        record_version: 1,
        flags: if version[..] >= [8, 10][..] { FLAG_MAY_OMIT_RESULTS } else { 0 },
    };
    Ok(Decoded {
        partition,
        position,
        event: Some(RecordView { header, rejection_reason: "", body: buffer }),
    })
}

fn fields(value_type: ValueType, value: &RawValue) -> Result<Value, String> {
    let mut fields: BTreeMap<Cow<'_, str>, &RawValue> =
        serde_json::from_str(value.get()).map_err(|error| error.to_string())?;
    fields.retain(|name, _| !UNUSED_FIELDS.contains(&&**name));
    if value_type == ValueType::DecisionEvaluation {
        fields.retain(|name, _| name.ends_with("Key"));
    }
    let convert = |(name, json): (Cow<'_, str>, &RawValue)| {
        let value = match &*name {
            // As text, the variables keep their order and the digits of their numbers.
            "variables" if json.get().starts_with('{') => json.get().into(),
            "result" => job_result(serde_json::from_str(json.get())?),
            _ => serde_json::from_str(json.get())?,
        };
        Ok((name.into_owned(), value))
    };
    fields.into_iter().map(convert).collect::<serde_json::Result<_>>().map_err(|error| error.to_string())
}

/// Accepts the names that some versions of Zeebe use.
fn job_result(mut result: Value) -> Value {
    let Some(fields) = result.as_object_mut() else { return result };
    fields.retain(|name, value| name != "type" || value == "AD_HOC_SUB_PROCESS");
    for (theirs, ours) in [
        ("completionConditionFulfilled", "isCompletionConditionFulfilled"),
        ("cancelRemainingInstances", "isCancelRemainingInstances"),
    ] {
        let renamed = fields.remove(theirs).map(|value| (ours.to_owned(), value));
        fields.extend(renamed);
    }
    result
}
