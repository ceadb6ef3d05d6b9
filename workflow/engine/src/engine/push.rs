//! Pushes waiting jobs after streams got new credit: in the order of their policy, or else in that of their keys.

use tidemill_record::{JobBatchIntent, SliceOut, ValueType};

use super::Engine;
use crate::behavior::push;
use crate::command::{Blocked, Processed};
use crate::context::{CommandHeader, Context};
use crate::effects::Effects;
use crate::job_limits;
use crate::limits::PUSHED_PER_ENTRY_MAX;
use crate::table::{WantedRows, text_hash_wide};

impl Engine {
    /// Whether [`Self::push_jobs`] may have jobs to push.
    pub fn has_jobs_to_push(&self) -> bool {
        self.streams.type_to_push().is_some()
    }

    /// Notices that other workers or partition 1 have stayed away. Call it on the leader a few times per second.
    pub fn watch_workers(&mut self, now_ms: i64, may_have_host_limits: bool) {
        let deadlines = &self.state.deadlines;
        self.streams.review_doubts(now_ms, |key, deadline| deadlines.contains(&(deadline, key)));
        self.config.may_have_host_limits = may_have_host_limits;
        self.config.is_scheduler_silent = job_limits::is_scheduler_silent(&self.state, now_ms);
    }

    /// Leaves all pushes to [`Self::push_jobs`], so that the caller controls their rate.
    pub fn defer_pushes(&mut self, defers: bool) {
        self.streams.defers_pushes = defers;
    }

    /// Pushes activatable jobs of one type in one entry.
    pub fn push_jobs(
        &mut self,
        entry_index: u64,
        now_ms: i64,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        let mut processed = self.attempt(None, out, effects, |engine, out, effects| {
            engine.push_in_entry(entry_index, now_ms, out, effects)
        });
        if let Processed::Blocked(Blocked::Rows(rows)) = &mut processed {
            self.want_jobs_to_push(rows);
        }
        processed
    }

    fn push_in_entry(
        &mut self,
        entry_index: u64,
        now_ms: i64,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        let mut log = self.begin_entry(entry_index, now_ms, out);
        (log.source_position, log.operation_reference) = (-1, -1);
        self.streams.command_begins();
        let Some(job_type) = self.streams.type_to_push().map(str::to_owned) else {
            return self.end_entry(&log);
        };
        let header = CommandHeader::internal(ValueType::JobBatch, JobBatchIntent::Activate);
        let mut context = self.context_for(&mut log, effects, header);
        push_waiting(&mut context, &job_type);
        let processed = self.end_entry(&log);
        self.streams.end_turn(&job_type);
        processed
    }
}

impl Engine {
    /// Adds the rows that the next jobs need to those that were missing. Jobs that were passed over are looked at again.
    fn want_jobs_to_push(&mut self, rows: &mut Vec<WantedRows>) {
        let Some(job_type) = self.streams.type_to_push().map(str::to_owned) else { return };
        self.streams.job_returned(&job_type);
        let job_type = text_hash_wide(&job_type);
        self.want_more(rows, |wanted| {
            if !wanted.add_permitted_jobs(job_type, PUSHED_PER_ENTRY_MAX) {
                wanted.add_jobs(job_type, i64::MIN, PUSHED_PER_ENTRY_MAX);
            }
        });
    }
}

fn push_waiting(context: &mut Context<'_, '_, '_>, job_type: &str) {
    let (hash, policy) = (text_hash_wide(job_type), context.state.job_gate(job_type));
    let resumed = context.streams.next_job_key(job_type);
    if let Some(policy) = policy.filter(|_| resumed.is_none()) {
        let keys = context.state.next_jobs(&policy, hash, context.config.work.pushes_per_entry);
        if keys.is_empty() {
            job_limits::note_worker(context, &policy);
            return context.streams.no_jobs_left(job_type);
        }
        let is_complete = keys
            .into_iter()
            .all(|key| push::with_job(context, key, |context, job| push::push(context, key, job)));
        if is_complete || !context.streams.has_credit(job_type) {
            return;
        }
    }
    let mut from = resumed.unwrap_or(i64::MIN);
    for _ in 0..context.config.work.pushes_per_entry {
        let has_permits = policy.is_none_or(|policy| context.state.free_permits(&policy) > 0);
        let Some(key) = context.state.activatable_from(hash, from).filter(|_| has_permits) else {
            return context.streams.no_jobs_left(job_type);
        };
        from = key + 1;
        let is_passed_over = push::with_job(context, key, |context, job| {
            if policy.is_some_and(|policy| context.state.job_hold(&policy, job.policy_key()).is_some()) {
                return true;
            }
            let is_passed_over = job.job_type == job_type && !push::push(context, key, job);
            if let Some(policy) = policy.filter(|_| is_passed_over && context.streams.has_credit(job_type)) {
                job_limits::decline(context, &policy, job.policy_key());
            }
            is_passed_over
        });
        if is_passed_over {
            if !context.streams.has_credit(job_type) {
                return;
            }
            context.streams.passed_over(job_type, from);
        }
    }
}
