//! Applies the history's masks to responses that come from the log or from the engine's state.

use serde::Deserialize;
use serde_json::Result;
use serde_json::value::RawValue;
use tidemill_cluster::ClusterSettings;
use tidemill_core::ids::PartitionId;
use tidemill_record::ValueType;
use tidemill_record::masks::{self, MASKED_VALUE, replace_member};

use crate::visibility::HIDDEN_NAME;

/// A variable that is left out keeps its record, because readers continue after the last position that they have received.
fn record(settings: &ClusterSettings, json: &str) -> Result<String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Header {
        value_type: String,
        partition_id: u32,
        position: i64,
    }
    let Header { value_type: name, partition_id, position } = serde_json::from_str(json)?;
    let partition =
        PartitionId::new(partition_id).ok_or_else(|| serde::de::Error::custom("invalid partition"))?;
    let value_type =
        ValueType::from_name(&name).ok_or_else(|| serde::de::Error::custom("unknown value type"))?;
    if let Some(masked) = masks::apply(&settings.masks_at(partition, position), value_type, json)? {
        return Ok(masked);
    }
    replace_member(json, "value", |variable| {
        let variable = replace_member(variable, "name", |_| serde_json::to_string(HIDDEN_NAME))?;
        replace_member(&variable, "value", |_| serde_json::to_string(MASKED_VALUE))
    })
}

/// Replaces each item of a list that is a member of a JSON object.
pub(crate) fn replace_items(
    json: &str,
    list: &str,
    replace: impl Fn(&str) -> Result<String>,
) -> Result<String> {
    replace_member(json, list, |items| {
        let items =
            serde_json::from_str::<Vec<&RawValue>>(items)?.into_iter().map(|item| replace(item.get()));
        Ok(format!("[{}]", items.collect::<Result<Vec<_>>>()?.join(",")))
    })
}

/// The response of `/records`.
pub(super) fn record_lines(settings: &ClusterSettings, lines: String) -> Result<String> {
    if !settings.has_masks() {
        Ok(lines)
    } else {
        lines.lines().map(|line| Ok(record(settings, line)? + "\n")).collect()
    }
}

/// The response of `/records/tail`.
pub(super) fn record_tail(settings: &ClusterSettings, json: String) -> Result<String> {
    if !settings.has_masks() {
        Ok(json)
    } else {
        replace_items(&json, "records", |item| record(settings, item))
    }
}
