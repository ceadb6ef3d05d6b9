//! Batch operations, and the dry runs of migrations and modifications.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tidemill_core::{Omissible, responses};
use utoipa::ToSchema;

use crate::key::Key;

/// The rate limit and stop conditions. Not part of Camunda's API.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Pace {
    /// The maximum number of items per second.
    pub items_per_second: Option<i32>,
    /// The number of items to process first, as a canary. The rest are processed only if these succeed.
    pub canary_items: Option<i32>,
    /// The operation is suspended when more than this percentage of items fails.
    pub stop_above_failed_percent: Option<i32>,
    /// How long to watch each resolved incident. A recurrence counts as a failure.
    pub watch_seconds: Option<i32>,
}

responses! {
    #![serde(deny_unknown_fields, rename_all = "camelCase")]
    /// A source element and its target.
    Mapping { source_element_id: String, target_element_id: String }
}

responses! {
    #![serde(default, rename_all = "camelCase")]
    /// Without a new pace, the operation resumes at the previous one.
    ResumptionRequest {} + { pace: Option<Pace> }
    /// The operation that was created.
    BatchCreationResponse { batch_operation_key: Key, batch_operation_type: String } + {
        /// Only with `planOnly`.
        plan: Option<Plan>,
        /// The consequences of a migration or modification. Only with `planOnly`.
        dry_run: Option<BatchDryRun>,
        /// Partitions whose history is lagging. Their most recent items may be missing. Not part of Camunda's API.
        incomplete_partitions: Vec<u32>,
    }
    /// A batch operation. `operationsSkippedCount` and the fields after it are not part of Camunda's API.
    BatchOperationResponse {
        batch_operation_key: Key,
        state: String,
        batch_operation_type: String,
        start_date: Option<String>,
        end_date: Option<String>,
        actor_type: Option<String>,
        actor_id: Option<String>,
        operations_total_count: i64,
        operations_failed_count: i64,
        operations_completed_count: i64,
        errors: Vec<serde_json::Value>,
        /// The number of items that were skipped because they had changed in the meantime.
        operations_skipped_count: i64,
        pace: Pace,
        /// Whether the canary items are being processed while the others wait.
        is_trying: bool,
        /// The reason, if the broker suspended the operation automatically.
        suspension_reason: Option<String>,
        /// The filter that selected the items.
        #[schema(value_type = Object)]
        filter: serde_json::Value,
    }
    BatchItem {
        operation_type: String,
        batch_operation_key: Key,
        item_key: Key,
        process_instance_key: Key,
        root_process_instance_key: Option<Key>,
        state: String,
        processed_date: Option<String>,
        error_message: Option<String>,
    }

    /// A preview of the items that a batch operation would process.
    Plan {
        items_count: usize,
        /// The items, grouped by process and, for incidents, by element and cause. The largest groups come first.
        groups: Vec<GroupResponse>,
        /// The number of items that belong to none of the listed groups.
        other_items_count: usize,
        examples: Vec<Example>,
    }
    GroupResponse {
        items_count: usize,
        process_definition_id: String,
        process_definition_key: Key,
        element_id: Option<String>,
        error_type: Option<String>,
        /// The message with `*` for its variable parts, for use as `{"$like": ...}`.
        error_message_pattern: Option<String>,
    }
    Example { item_key: Key, process_instance_key: Key }
    /// The dry runs of a sample of the items. Not part of Camunda's API.
    BatchDryRun {
        checked_items_count: usize,
        /// The number of checked items that would fail.
        rejected_items_count: usize,
        rejections: Vec<BatchFinding>,
        warnings: Vec<BatchFinding>,
        /// Active elements that need a mapping.
        unmapped_element_ids: BTreeSet<String>,
        unmapped_event_ids: BTreeSet<String>,
    }
    /// An error or a warning, with the message and the key of the first item that has it.
    BatchFinding { message: String, process_instance_key: Key, items_count: usize }
        + { r#type: Option<String>, element_id: Option<String> }

    /// The result of a dry run of a migration or modification. Not part of Camunda's API.
    InstancePlan {
        /// The error with which the operation would fail; null if it would succeed.
        rejection: Option<PlanRejection>,
        warnings: Vec<PlanWarning>,
        /// The explicit and the automatic mappings of a migration.
        mapping_instructions: Vec<Mapping>,
        /// Active elements that need a mapping before the instance can be migrated.
        unmapped_element_ids: Vec<String>,
        /// Events without a mapping, whose timers and subscriptions the migration does not keep.
        unmapped_event_ids: Vec<String>,
        activated_elements: Vec<PlanTokens>,
        terminated_elements: Vec<PlanTokens>,
        /// Whether a list was too long and is incomplete.
        is_truncated: bool,
    }
    PlanRejection { status: u16, title: String, detail: String }
    /// A consequence that may be unintended. `type` is, for example, `TIMER_RESTARTED`.
    PlanWarning { r#type: String, element_id: String, message: String }
    PlanTokens { element_id: String, count: i32 }
}
