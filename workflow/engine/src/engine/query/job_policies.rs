//! Queries of job policies.

use tidemill_record::serde_json::{Map, Value, json};

use super::QueryResult;
use crate::engine::Engine;
use crate::state::{JobState, WHOLE_LIMIT};
use crate::table::text_hash_wide;

impl Engine {
    /// The policies of the topic, with the jobs that this partition has under each.
    pub(super) fn query_job_policies(&self) -> QueryResult {
        let state = &self.state;
        let policies = state.all_job_policies().map(|policy| {
            let job_type = text_hash_wide(policy.job_type);
            let (gate, waiting) = (state.job_gate_of(job_type).unwrap_or_default(), state.activatable_count(job_type));
            let held = state.held_count(&gate, waiting);
            let settings: Map<_, _> = policy.settings.iter().map(|it| (it.name.to_owned(), it.value.into())).collect();
            let active = policy.setting("concurrency").map(|_| state.permit_account((policy.limit_id, WHOLE_LIMIT)).active);
            json!({"type": policy.job_type, "settings": settings, "active": active, "held": held, "ready": waiting - held})
        });
        QueryResult::complete(Value::from_iter(policies).to_string())
    }

    /// Why each of these jobs cannot be activated, by key. Those that no policy holds are left out.
    pub(super) fn query_job_holds<'t>(&self, keys: impl Iterator<Item = &'t str>) -> QueryResult {
        let keys = keys.filter(|_| !self.state.job_policies.is_empty());
        let holds = keys.filter_map(|key| Some((key.to_owned(), self.hold_of(key.parse().ok()?)?.into())));
        QueryResult::complete(Value::Object(holds.collect()).to_string())
    }

    /// The name of the reason why a policy holds an activatable job.
    pub(super) fn hold_of(&self, job_key: i64) -> Option<&'static str> {
        let (_, job) = self.state.job_place(job_key).filter(|(state, _)| *state == JobState::Activatable)?;
        Some(self.state.job_hold(&self.state.job_gate(job.job_type)?, job.policy_key)?.name())
    }
}
