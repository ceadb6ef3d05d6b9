//! Previews a batch migration or modification by the dry runs of a sample of its items.

use std::time::Duration;

use tidemill_api::batches::{BatchDryRun, BatchFinding, InstancePlan};
use tidemill_dispatch::RequestContext;
use tidemill_dispatch::commands::DryRun;
use tokio::time::timeout;

use crate::key::Key;
use crate::v2::plan;

/// The maximal number of items that are tried, and the time for all of them.
const SAMPLE_MAX: usize = 1_000;
const SAMPLE_TIME_MAX: Duration = Duration::from_secs(3);
/// The maximal length of each list in the summary.
const LISTED_MAX: usize = 100;

/// The summary so far, with the key by which each finding is grouped.
#[derive(Default)]
struct Summary {
    result: BatchDryRun,
    rejections: Vec<(String, BatchFinding)>,
    warnings: Vec<(String, BatchFinding)>,
}

/// Tries evenly spaced items of an operation that has not started.
pub(super) async fn sample(operation_key: i64, items: &[(i64, i64)]) -> BatchDryRun {
    // The caller may change all selected items. Its own context would record each of them as the target of the audit entry.
    let (context, mut summary) = (RequestContext::unrestricted(), Summary::default());
    let sample = async {
        for (key, _) in items.iter().step_by(items.len().div_ceil(SAMPLE_MAX).max(1)) {
            let command = DryRun::BatchItem { operation_key, process_instance_key: *key };
            // An error means that the item would be skipped, or that it cannot be checked now.
            if let Ok(plan) = plan::dry_run(command, &context).await {
                summary.add(*key, plan);
            }
        }
    };
    // The summary has the number of items that were checked in time.
    let _ = timeout(SAMPLE_TIME_MAX, sample).await;
    let [rejections, warnings] =
        [summary.rejections, summary.warnings].map(|all| all.into_iter().map(|(_, it)| it).collect());
    BatchDryRun { rejections, warnings, ..summary.result }
}

impl Summary {
    fn add(&mut self, key: i64, plan: InstancePlan) {
        for (all, ids) in [
            (&mut self.result.unmapped_element_ids, plan.unmapped_element_ids),
            (&mut self.result.unmapped_event_ids, plan.unmapped_event_ids),
        ] {
            let capacity = LISTED_MAX - all.len();
            let new: Vec<String> = ids.into_iter().filter(|id| !all.contains(id)).take(capacity).collect();
            all.extend(new);
        }
        self.result.checked_items_count += 1;
        let finding = |r#type, element_id, message| BatchFinding {
            r#type,
            element_id,
            message,
            process_instance_key: Key(key),
            items_count: 1,
        };
        if let Some(rejection) = plan.rejection {
            self.result.rejected_items_count += 1;
            let group = rejection.detail.replace(&key.to_string(), "");
            return count(&mut self.rejections, group, finding(None, None, rejection.detail));
        }
        for warning in plan.warnings {
            let group = format!("{} {}", warning.r#type, warning.element_id);
            count(
                &mut self.warnings,
                group,
                finding(Some(warning.r#type), Some(warning.element_id), warning.message),
            );
        }
    }
}

fn count(findings: &mut Vec<(String, BatchFinding)>, group: String, finding: BatchFinding) {
    if let Some((_, first)) = findings.iter_mut().find(|(known, _)| *known == group) {
        first.items_count += 1;
    } else if findings.len() < LISTED_MAX {
        findings.push((group, finding));
    }
}
