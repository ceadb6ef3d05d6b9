//! Filters responses that cover the whole broker down to what the caller may see.
//!
//! A permission admits a caller to a route. Routes such as `/metrics` and `/cluster` describe all tenants and processes,
//! so their responses also pass through this module. Callers without restrictions get them unchanged.

use std::borrow::Cow;

use serde_json::Value;
use tidemill_cluster::Topic;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::topics;

use crate::admin::masking::replace_items;

/// Replaces a name that the caller may not see.
pub(crate) const HIDDEN_NAME: &str = "***";

/// The caller's tenants, or `None` if there is no other tenant, neither in a topic nor in the users file.
pub(crate) fn tenants(principal: &Principal) -> Option<Vec<String>> {
    let caller = principal.caller()?;
    let tenants = caller.tenant_ids()?;
    let directory = principal.directory()?;
    let has_all =
        partitions(principal).is_none() && directory.tenants().iter().all(|id| caller.may_act_for(id));
    (!has_all).then_some(tenants)
}

/// The partitions of the caller's tenants, or `None` if no topic belongs to another tenant.
fn partitions(principal: &Principal) -> Option<Vec<u32>> {
    let (own, foreign): (Vec<_>, Vec<_>) =
        topics::all().into_iter().partition(|topic| principal.may_act_for(&topic.tenant));
    (!foreign.is_empty())
        .then(|| own.iter().flat_map(Topic::partitions).map(|partition| partition.get()).collect())
}

/// Removes the entries about other tenants' partitions from all lists of a JSON document.
pub(crate) fn filter_partition_lists(principal: &Principal, json: String) -> String {
    let Some(visible) = partitions(principal) else { return json };
    let mut document: Value = serde_json::from_str(&json).expect("the broker's own routes return valid JSON");
    retain_partitions(&mut document, &visible);
    document.to_string()
}

fn retain_partitions(json: &mut Value, visible: &[u32]) {
    match json {
        Value::Array(items) => {
            items.retain(|item| {
                let partition = item["partition"].as_u64().or(item["partitionId"].as_u64());
                partition.is_none_or(|partition| visible.iter().any(|id| u64::from(*id) == partition))
            });
            items.iter_mut().for_each(|item| retain_partitions(item, visible));
        }
        Value::Object(members) => members.values_mut().for_each(|member| retain_partitions(member, visible)),
        _ => {}
    }
}

/// Hides other tenants' topics in JSON lines of records. The catalog of topics is part of the default topic's log.
pub(crate) fn filter_record_lines(principal: &Principal, lines: String) -> String {
    if !has_foreign_topics(principal, &lines) {
        return lines;
    }
    lines.lines().flat_map(|line| [redact_topic(principal, line), Cow::Borrowed("\n")]).collect()
}

/// Hides other tenants' topics in the response of `/records/tail`.
pub(crate) fn filter_record_tail(principal: &Principal, json: String) -> String {
    if !has_foreign_topics(principal, &json) {
        return json;
    }
    replace_items(&json, "records", |record| Ok(redact_topic(principal, record).into_owned()))
        .expect("the tail is a JSON object with a list of records")
}

/// Occurs in every record of a topic, and in few others.
const TOPIC_RECORD: &str = r#""valueType":"TOPIC""#;

/// Whether these records may describe a topic of another tenant, including one whose creation was rejected.
fn has_foreign_topics(principal: &Principal, records: &str) -> bool {
    principal.caller().is_some_and(|caller| caller.tenant_ids().is_some()) && records.contains(TOPIC_RECORD)
}

/// The record keeps its position, because readers continue after the last one that they have received.
fn redact_topic<'a>(principal: &Principal, record: &'a str) -> Cow<'a, str> {
    let parsed = record.contains(TOPIC_RECORD).then(|| serde_json::from_str::<Value>(record).ok()).flatten();
    let Some(mut parsed) = parsed.filter(|parsed| parsed["valueType"] == "TOPIC") else {
        return record.into();
    };
    if principal.may_act_for(parsed["value"]["tenantId"].as_str().unwrap_or_default()) {
        return record.into();
    }
    parsed["value"]["name"] = HIDDEN_NAME.into();
    parsed["value"]["tenantId"] = HIDDEN_NAME.into();
    parsed["rejectionReason"] = "".into();
    parsed.to_string().into()
}

/// Removes the series of other tenants' partitions from Prometheus text. A job type can belong to any process, so
/// callers who are limited to some processes get no series per job type, and none per process.
pub(crate) fn filter_metrics(principal: &Principal, text: String) -> String {
    let (partitions, hides_job_types) = (partitions(principal), principal.readable_processes().is_some());
    if partitions.is_none() && !hides_job_types {
        return text;
    }
    let lines = text.split_inclusive('\n');
    lines.filter(|line| is_series_visible(line, partitions.as_deref(), hides_job_types)).collect()
}

fn is_series_visible(line: &str, partitions: Option<&[u32]>, hides_job_types: bool) -> bool {
    let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) else { return true };
    let is_foreign = label(labels, "partition").zip(partitions).is_some_and(|(partition, visible)| {
        !partition.parse().is_ok_and(|partition| visible.contains(&partition))
    });
    let has_job_type = name.contains("_job") && label(labels, "type").is_some();
    !(is_foreign || (hides_job_types && (has_job_type || label(labels, "process").is_some())))
}

/// The value of a label, still escaped. `labels` is the text after the opening brace of a series.
fn label<'a>(mut labels: &'a str, expected: &str) -> Option<&'a str> {
    loop {
        let (name, rest) = labels.split_once("=\"")?;
        let mut is_escaped = false;
        let end = rest.find(|character| {
            let is_end = character == '"' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
            is_end
        })?;
        if name.trim_start_matches(',') == expected {
            return Some(&rest[..end]);
        }
        labels = &rest[end + 1..];
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn series_of_other_partitions_are_hidden() {
        for (line, expected) in [
            ("# HELP jobs Counts {partition=\"2\"}.", true),
            ("tidemill_memory_bytes 7", true),
            (r#"tidemill_http_requests_total{route="/v2/jobs/{key}"} 1"#, true),
            (r#"zeebe_health{partition="1"} 1"#, true),
            (r#"zeebe_health{partition="12"} 1"#, false),
            (r#"tidemill_waiting_jobs{type="a\",partition=\"1",partition="2"} 1"#, false),
            (r#"tidemill_waiting_jobs{type="a\\",partition="2"} 1"#, false),
        ] {
            assert_eq!(is_series_visible(line, Some(&[1]), false), expected, "{line}");
        }
    }

    #[test]
    fn job_types_are_hidden_but_element_types_are_not() {
        assert!(!is_series_visible(r#"zeebe_job_events_total{partition="1",type="pay"} 1"#, None, true));
        assert!(is_series_visible(r#"zeebe_element_instance_events_total{type="TASK"} 1"#, None, true));
    }

    #[test]
    fn nested_lists_lose_other_partitions() {
        let mut json = json!({"brokers": [{"nodeId": 0, "details": [{"partitionId": 1}, {"partitionId": 2}]}],
                              "moves": [{"partition": 2}], "replicas": [2]});
        retain_partitions(&mut json, &[1]);
        let expected = json!({"brokers": [{"nodeId": 0, "details": [{"partitionId": 1}]}], "moves": [], "replicas": [2]});
        assert_eq!(json, expected);
    }
}
