//! Queries of job policies.

use std::collections::BTreeMap;

use tidemill_record::query::response::JobPolicy;

use crate::engine::Engine;
use crate::state::{JobState, WHOLE_LIMIT};
use crate::table::text_hash_wide;

impl Engine {
    /// The policies of the topic, with the jobs that this partition has under each.
    pub(super) fn query_job_policies(&self) -> Vec<JobPolicy> {
        let state = &self.state;
        let policies = state.all_job_policies().map(|policy| {
            let job_type = text_hash_wide(policy.job_type);
            let (gate, waiting) =
                (state.job_gate_of(job_type).unwrap_or_default(), state.activatable_count(job_type));
            let held = state.held_count(&gate, waiting);
            let settings = policy.settings.iter().map(|it| (it.name.to_owned(), it.value.into())).collect();
            let active = policy
                .setting("concurrency")
                .map(|_| state.permit_account((policy.limit_id, WHOLE_LIMIT)).active);
            JobPolicy { r#type: policy.job_type.into(), settings, active, held, ready: waiting - held }
        });
        policies.collect()
    }

    pub(super) fn query_job_holds(&self, keys: &[i64]) -> BTreeMap<i64, String> {
        let keys = keys.iter().filter(|_| !self.state.job_policies.is_empty());
        keys.filter_map(|key| Some((*key, self.hold_of(*key)?.into()))).collect()
    }

    /// The name of the reason why a policy holds an activatable job.
    pub(super) fn hold_of(&self, job_key: i64) -> Option<&'static str> {
        let (_, job) = self.state.job_place(job_key).filter(|(state, _)| *state == JobState::Activatable)?;
        Some(self.state.job_hold(&self.state.job_gate(job.job_type)?, job.policy_key)?.name())
    }
}
