//! The progress of a batch operation, merged from all partitions.

use serde::Deserialize;
use tidemill_api::batches::{BatchOperationResponse, Pace};
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::commands::BatchPace;
use tidemill_dispatch::{RequestContext, query, query_page, topics};
use tidemill_record::partition_of_key;
use tidemill_record::query::{GetBatch, ListBatches};

use super::WATCH_SECONDS_DEFAULT;
use crate::key::Key;
use crate::problem::{ApiResult, Problem};
use crate::v2::non_empty;

/// A batch operation on one partition, in the record format.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Part {
    state: String,
    pub(super) operation: Operation,
    lifecycle: Lifecycle,
    progress: Counts,
    #[serde(skip)]
    partition: u32,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Operation {
    pub(super) batch_operation_key: i64,
    pub(super) batch_operation_type: String,
    entity_filter: String,
    actor_type: String,
    actor_id: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Lifecycle {
    revision: i64,
    items_per_second: i32,
    canary_items: i32,
    canary_partition: i32,
    failed_percent_max: i32,
    watch_ms: i64,
    reason: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    total: i64,
    next: i64,
    failed: i64,
    skipped: i64,
    watched: i64,
    started_ms: i64,
    ended_ms: i64,
}

impl Part {
    fn has_ended(&self) -> bool {
        let Counts { total, next, watched, ended_ms, .. } = self.progress;
        ended_ms > 0 || (self.state != "CREATED" && next == total && watched == total)
    }
}

/// A batch operation on all partitions of its topic.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    parts: Vec<Part>,
}

pub(super) fn not_found(key: i64) -> Problem {
    Problem::new(404, "NOT_FOUND", format!("Batch operation with key '{key}' not found"))
}

impl Progress {
    /// Queries all partitions.
    pub(super) async fn of(context: &RequestContext, key: i64) -> ApiResult<Self> {
        let principal = &context.principal;
        // The first partition of a topic creates its operations.
        let topic = topics::of_key(principal, key)
            .filter(|topic| i64::from(topic.first_partition) == partition_of_key(key))
            .filter(|topic| context.options.topic.as_ref().is_none_or(|name| *name == topic.name));
        let mut parts = Vec::new();
        for partition in topic.iter().flat_map(|topic| topic.partitions()) {
            // A partition may have removed it already.
            let part: Option<Part> = query(principal, partition, &GetBatch { key }).await?.parse_as()?;
            parts.extend(part.map(|part| Part { partition: partition.get(), ..part }));
        }
        Some(Self { parts }).filter(Self::is_retained).ok_or_else(|| not_found(key))
    }

    /// All batch operations of some partitions.
    pub(super) async fn all(principal: &Principal, partitions: &[PartitionId]) -> ApiResult<Vec<Self>> {
        let mut all = std::collections::BTreeMap::new();
        for partition in partitions {
            let mut next = Some(-1);
            while let Some(from) = next {
                let reply = query_page(principal, *partition, &ListBatches {}, from).await?;
                for part in reply.parse_as::<Vec<Part>>()?.unwrap_or_default() {
                    let key = part.operation.batch_operation_key;
                    let progress = all.entry(key).or_insert_with(|| Self { parts: Vec::new() });
                    progress.parts.push(Part { partition: partition.get(), ..part });
                }
                next = reply.next;
            }
        }
        Ok(all.into_values().filter(Self::is_retained).collect())
    }

    /// Whether the creating partition still has it. The others remove it later.
    fn is_retained(&self) -> bool {
        self.parts
            .iter()
            .any(|part| i64::from(part.partition) == partition_of_key(part.operation.batch_operation_key))
    }

    /// The part whose change is the newest.
    fn newest(&self) -> &Part {
        self.parts.iter().max_by_key(|part| part.lifecycle.revision).expect("it has parts")
    }

    pub(super) fn operation(&self) -> &Operation {
        &self.parts[0].operation
    }

    /// The partitions that have items, with their counts.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (u32, i64)> {
        self.parts.iter().map(|part| (part.partition, part.progress.total))
    }

    /// Whether all partitions have finished.
    pub(super) fn has_ended(&self) -> bool {
        self.parts.iter().all(Part::has_ended)
    }

    /// The state, as in Camunda's API.
    pub(super) fn state(&self) -> &str {
        let is_cut = |part: &Part| part.state == "CANCELED" && part.progress.next < part.progress.total;
        match self.has_ended() {
            true if self.parts.iter().any(is_cut) => "CANCELED",
            true => "COMPLETED",
            false => &self.newest().state,
        }
    }

    /// The partition with the most remaining items.
    pub(super) fn largest_partition(&self) -> i32 {
        let rest = |part: &&Part| part.progress.total - part.progress.next;
        self.parts.iter().max_by_key(rest).map_or(0, |part| part.partition as i32)
    }

    /// The pace of its last change.
    pub(super) fn pace(&self) -> BatchPace {
        let Lifecycle { items_per_second, canary_items, failed_percent_max, watch_ms, .. } =
            self.newest().lifecycle;
        let canary_partition = if canary_items > 0 { self.largest_partition() } else { 0 };
        BatchPace { items_per_second, canary_items, canary_partition, failed_percent_max, watch_ms }
    }

    pub(super) fn response(&self) -> BatchOperationResponse {
        let sum =
            |count: fn(&Counts) -> i64| self.parts.iter().map(|part| count(&part.progress)).sum::<i64>();
        let (operation, lifecycle) = (self.operation(), &self.newest().lifecycle);
        let [failed, skipped] = [sum(|it| it.failed), sum(|it| it.skipped)];
        let started = self.parts.iter().map(|part| part.progress.started_ms).filter(|at_ms| *at_ms > 0).min();
        let ended = self.parts.iter().map(|part| part.progress.ended_ms).max();
        let number = |value: i32, none: i32| (value != none).then_some(value);
        let watch_seconds = i32::try_from(lifecycle.watch_ms / 1_000).unwrap_or(WATCH_SECONDS_DEFAULT);
        BatchOperationResponse {
            batch_operation_key: Key(operation.batch_operation_key),
            state: self.state().to_owned(),
            batch_operation_type: operation.batch_operation_type.clone(),
            start_date: started.and_then(date),
            end_date: ended.filter(|_| self.has_ended()).and_then(date),
            actor_type: non_empty(&operation.actor_type),
            actor_id: non_empty(&operation.actor_id),
            operations_total_count: sum(|it| it.total),
            operations_failed_count: failed,
            operations_completed_count: sum(|it| it.next) - failed - skipped,
            operations_skipped_count: skipped,
            errors: Vec::new(),
            pace: Pace {
                items_per_second: number(lifecycle.items_per_second, 0),
                canary_items: number(lifecycle.canary_items, 0),
                stop_above_failed_percent: number(lifecycle.failed_percent_max, -1),
                watch_seconds: number(watch_seconds, 0),
            },
            is_trying: self.state() == "ACTIVE"
                && lifecycle.canary_items > 0
                && lifecycle.canary_partition > 0,
            suspension_reason: non_empty(&lifecycle.reason),
            filter: serde_json::from_str(&operation.entity_filter).unwrap_or_default(),
        }
    }
}

/// Formats a time; `None` for 0.
pub(super) fn date(epoch_ms: i64) -> Option<String> {
    (epoch_ms > 0).then(|| tidemill_search::rfc3339(epoch_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn part(state: &str, revision: i64, [total, next, failed, ended_ms]: [i64; 4]) -> Part {
        let json = json!({
            "state": state,
            "operation": {"batchOperationKey": 5, "batchOperationType": "CANCEL_PROCESS_INSTANCE",
                "entityFilter": "{}", "actorType": "", "actorId": ""},
            "lifecycle": {"revision": revision, "itemsPerSecond": 0, "canaryItems": 0, "canaryPartition": 0,
                "failedPercentMax": -1, "watchMs": 0, "reason": ""},
            "progress": {"total": total, "next": next, "failed": failed, "skipped": 0, "watched": next,
                "startedMs": 1_000, "endedMs": ended_ms}
        });
        serde_json::from_value(json).expect("a part")
    }

    fn check(parts: &[Part], state: &str, [total, completed, failed]: [i64; 3]) {
        let response = Progress { parts: parts.to_vec() }.response();
        assert_eq!(response.state, state);
        assert_eq!(response.operations_total_count, total);
        assert_eq!(
            (response.operations_completed_count, response.operations_failed_count),
            (completed, failed)
        );
        assert_eq!(response.end_date.is_some(), ["COMPLETED", "CANCELED"].contains(&state));
        assert_eq!(response.start_date.as_deref(), Some("1970-01-01T00:00:01.000Z"));
    }

    #[test]
    fn the_state_is_that_of_all_partitions() {
        let done = part("ACTIVE", 1, [10, 10, 1, 2_000]);
        check(&[done.clone(), part("ACTIVE", 1, [10, 4, 0, 0])], "ACTIVE", [20, 13, 1]);
        check(&[done.clone(), part("SUSPENDED", 2, [10, 4, 0, 0])], "SUSPENDED", [20, 13, 1]);
        check(&[done.clone(), done.clone()], "COMPLETED", [20, 18, 2]);
        check(&[done.clone(), part("CANCELED", 2, [10, 4, 0, 3_000])], "CANCELED", [20, 13, 1]);
        check(&[done, part("CANCELED", 2, [10, 10, 0, 3_000])], "COMPLETED", [20, 19, 1]);
    }
}
