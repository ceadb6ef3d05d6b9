//! Leases of jobs. Each activation with a lease replaces the job's token, so that a worker whose activation has been
//! superseded can no longer report on the job.

use tidemill_record::value::JobValue;

use crate::table::text_hash_wide;

/// The token for the next activation of a job. It depends on the previous one, so it differs even if the clock is pinned.
#[cold]
pub fn next_token(job_key: i64, job: &JobValue<'_>, now_ms: i64) -> String {
    format!("{:032x}", text_hash_wide(&format!("{job_key} {now_ms} {}", job.lease_token)))
}

/// The deadline and the [`JobValue::granted_timeout`] of a job that a worker holds from now on.
pub fn deadline(now_ms: i64, timeout_ms: i64) -> (i64, i64) {
    (now_ms.saturating_add(timeout_ms), timeout_ms)
}
