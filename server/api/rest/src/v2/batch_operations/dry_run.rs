//! Previews a batch migration or modification by the dry runs of a sample of its items.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;
use tidemill_dispatch::RequestContext;
use tidemill_dispatch::commands::DryRun;
use tokio::time::timeout;
use utoipa::ToSchema;

use crate::key::Key;
use crate::v2::plan::InstancePlan;

/// The maximal number of items that are tried, and the time for all of them.
const SAMPLE_MAX: usize = 1_000;
const SAMPLE_TIME_MAX: Duration = Duration::from_secs(3);
/// The maximal length of each list in the summary.
const LISTED_MAX: usize = 100;

/// The dry runs of a sample of the items. Not part of Camunda's API.
#[derive(Debug, Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct BatchDryRun {
    /// The number of items that were tried.
    checked_items_count: usize,
    /// The number of tried items that would fail.
    rejected_items_count: usize,
    /// The errors of the items that would fail.
    rejections: Vec<BatchFinding>,
    warnings: Vec<BatchFinding>,
    /// Active elements that need a mapping.
    unmapped_element_ids: BTreeSet<String>,
    /// Events without a mapping.
    unmapped_event_ids: BTreeSet<String>,
}

/// An error or a warning, with the message and the key of the first item that has it.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct BatchFinding {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    warning_type: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    element_id: Option<String>,
    message: String,
    process_instance_key: Key,
    items_count: usize,
    /// The key by which findings are grouped.
    #[serde(skip)]
    group: String,
}

impl BatchDryRun {
    /// Tries evenly spaced items of an operation that has not started.
    pub(super) async fn of(operation_key: i64, items: &[(i64, i64)]) -> Self {
        // The caller may change all selected items. Its own context would record each of them as the target of the audit entry.
        let context = RequestContext::unrestricted();
        let mut summary = Self::default();
        let sample = async {
            for (key, _) in items.iter().step_by(items.len().div_ceil(SAMPLE_MAX).max(1)) {
                let command = DryRun::BatchItem { operation_key, process_instance_key: *key };
                // An error means that the item would be skipped, or that it cannot be checked now.
                if let Ok(plan) = InstancePlan::of(command, &context).await {
                    summary.add(*key, plan);
                }
            }
        };
        // The summary has the number of items that were checked in time.
        let _ = timeout(SAMPLE_TIME_MAX, sample).await;
        summary
    }

    fn add(&mut self, key: i64, plan: InstancePlan) {
        for (all, ids) in [
            (&mut self.unmapped_element_ids, plan.unmapped_element_ids),
            (&mut self.unmapped_event_ids, plan.unmapped_event_ids),
        ] {
            let capacity = LISTED_MAX - all.len();
            let new: Vec<String> = ids.into_iter().filter(|id| !all.contains(id)).take(capacity).collect();
            all.extend(new);
        }
        if let Some(rejection) = plan.rejection {
            return self.reject(key, rejection.detail);
        }
        self.checked_items_count += 1;
        for warning in plan.warnings {
            let finding = BatchFinding {
                group: format!("{} {}", warning.warning_type, warning.element_id),
                warning_type: Some(warning.warning_type),
                element_id: Some(warning.element_id),
                message: warning.message,
                process_instance_key: Key(key),
                items_count: 1,
            };
            count(&mut self.warnings, finding);
        }
    }

    fn reject(&mut self, key: i64, message: String) {
        self.checked_items_count += 1;
        self.rejected_items_count += 1;
        let group = message.replace(&key.to_string(), "");
        let finding = BatchFinding {
            warning_type: None,
            element_id: None,
            message,
            process_instance_key: Key(key),
            items_count: 1,
            group,
        };
        count(&mut self.rejections, finding);
    }
}

fn count(findings: &mut Vec<BatchFinding>, finding: BatchFinding) {
    if let Some(first) = findings.iter_mut().find(|it| it.group == finding.group) {
        first.items_count += 1;
    } else if findings.len() < LISTED_MAX {
        findings.push(finding);
    }
}
