//! Settles the claim of a request for jobs as soon as its outcome is known. Its poll may be blocked by a client that does
//! not read.

use std::sync::Arc;

use tidemill_record::value::JobBatchValue;

use super::availability::{Claim, Finding, PollGroup};
use super::long_poll::FIRST_JOB;
use super::{Failure, Outcome, Reply};
use crate::ErrorCode;

#[derive(Debug)]
pub(crate) struct OpenClaim {
    pub(crate) group: Arc<PollGroup>,
    pub(crate) claim: Claim,
}

impl OpenClaim {
    pub(crate) fn settle(&self, outcome: &Outcome, now_ms: u64) {
        let finding = match outcome {
            Ok(Reply::Event(event)) => event
                .value()
                .map_or(Some(Finding::Unavailable), |batch| self.on_batch(&batch, event.value.len())),
            Err(Failure::Failed(error)) if error.code == ErrorCode::InvalidArgument => {
                Some(Finding::Remaining(1))
            }
            _ => Some(Finding::Unavailable),
        };
        if let Some(finding) = finding {
            self.group.lock().settle(&self.claim, finding, now_ms);
        }
    }

    /// Returns `None` if the poll keeps the claim to continue its scan. Other polls would only repeat the start of it.
    fn on_batch(&self, batch: &JobBatchValue<'_>, bytes: usize) -> Option<Finding> {
        let count = batch.job_keys.len();
        if let Some(job_bytes) = bytes.checked_div(count) {
            self.group.lock().note_job_bytes(job_bytes);
        }
        if batch.truncated && (batch.from_key, batch.from_priority) != FIRST_JOB {
            (count > 0).then_some(Finding::Remaining(1))
        } else if batch.is_reserved() {
            Some(Finding::Remaining(1))
        } else if batch.is_drained || count == 0 && !batch.truncated {
            Some(Finding::Drained)
        } else if batch.truncated && self.claim.share_bytes > 0 {
            Some(Finding::ExceedsShare)
        } else {
            Some(Finding::Remaining(if batch.truncated || count >= self.claim.count { 2 * count } else { 1 }))
        }
    }
}
