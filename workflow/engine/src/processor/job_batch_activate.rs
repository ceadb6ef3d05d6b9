//! JOB_BATCH ACTIVATE: activates jobs of a type for a worker. The number and the message size are limited.
//!
//! Only the response has the variables of the jobs, unless a reader of the log needs them. An activation without jobs has
//! no event.

use std::collections::BTreeSet;

use tidemill_record::pattern::matches;
use tidemill_record::value::{JobBatchValue, JobKey, JobValue, Value};
use tidemill_record::{Document, JobBatchIntent, List, ListBuffer, RejectionType, ValueType};

use super::decode;
use crate::behavior::job_size::{BatchSize, create_size_incident};
use crate::behavior::{leases, task_listener_jobs};
use crate::context::{Context, Outcome};
use crate::job_limits;
use crate::limits::{JOBS_IN_ACTIVATION_MAX, JOBS_PASSED_OVER_MAX};
use crate::state::{JobPosition, LabelsRow, PolicyRow, State};
use crate::table::text_hash_wide;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: JobBatchValue<'_> = decode(context, body)?;
    check(context, &value, body)?;
    let [mut keys, mut jobs, mut logged] = std::array::from_fn(|_| context.buffers.take_list());
    let Collected { too_large, continues_at, is_reserved } =
        collect(context, &value, &mut keys, &mut jobs, &mut logged);
    let activated = JobBatchValue {
        job_keys: keys.as_list(),
        jobs: logged.as_list(),
        truncated: too_large.is_some() || continues_at.is_some(),
        variables: List::EMPTY,
        process_ids: List::EMPTY,
        share_bytes: 0,
        from_key: continues_at.map_or(i64::MIN, |position| position.key),
        from_priority: continues_at
            .filter(|position| *position != JobPosition::FIRST)
            .map_or(0, |position| position.priority),
        ..value
    };
    let is_empty = keys.is_empty();
    if let Some(policy) = is_empty.then(|| context.state.job_gate(value.job_type)).flatten() {
        job_limits::note_worker(context, &policy);
    }
    let written = (!is_empty).then(|| {
        let key = context.next_key();
        context.event(key, ValueType::JobBatch, JobBatchIntent::Activated, &activated)
    });
    let is_drained = !activated.truncated && !job_limits::has_available_job(context.state, value.job_type);
    context.streams.note_poll(&value, !is_empty, is_drained, context.keys.now_ms());
    let mut response = context.buffers.take();
    let max_jobs_to_activate = if is_reserved && is_empty { 0 } else { value.max_jobs_to_activate };
    JobBatchValue { jobs: jobs.as_list(), is_drained, max_jobs_to_activate, ..activated }.put(&mut response);
    match written {
        Some(written) => context.respond_with(written, &response),
        None => context.answer_with_command(&response),
    }
    context.buffers.give(response);
    [logged, jobs, keys].into_iter().for_each(|list| context.buffers.give_list(list));
    // Without an incident, a job that exceeds the message size alone would block the activation again and again.
    if let Some(job_key) = too_large.filter(|_| is_empty && value.share_bytes <= 0) {
        create_size_incident(context, job_key);
    }
    Ok(())
}

fn check(context: &mut Context<'_, '_, '_>, value: &JobBatchValue<'_>, body: &[u8]) -> Outcome {
    let error = if value.job_type.is_empty() {
        "type to be present, but it was blank".to_owned()
    } else if value.timeout < 1 {
        format!("timeout to be greater than zero, but it was '{}'", value.timeout)
    } else {
        return Ok(());
    };
    let reason = format!("Expected to activate job batch with {error}");
    context.reject(RejectionType::InvalidArgument, &reason, body)
}

/// The outcome of collecting jobs for a batch.
#[derive(Default)]
struct Collected {
    /// The first job that did not fit.
    too_large: Option<i64>,
    /// Where the search continues, after too many jobs that the worker may not have.
    continues_at: Option<JobPosition>,
    /// Whether the next job is reserved for another worker. Later jobs wait too, because they could take its permit.
    is_reserved: bool,
}

/// The jobs that an activation considers: by descending priority, and in the order of their keys within a priority.
///
/// If the policy of the type gives keys to jobs, these take turns instead. Only a worker that may not have one of those jobs
/// then goes through the others in the usual order.
struct Candidates {
    job_type: u128,
    policy: Option<PolicyRow>,
    /// The number of jobs that the batch can still take.
    room: usize,
    /// The jobs whose keys are next in turn, the last one first; `None` once the usual order applies.
    in_turn: Option<Vec<i64>>,
    /// Whether the worker has passed over a permitted job.
    is_declined: bool,
    from: JobPosition,
    /// The jobs in the batch by the hashes of their keys. Their permits are not used yet.
    taken: BTreeSet<(i64, i64)>,
}

impl Candidates {
    fn new(state: &State, job_type: u128, from: JobPosition, count_max: usize) -> Self {
        let policy = if state.job_policies.is_empty() { None } else { state.job_gate_of(job_type) };
        let room = policy.map_or(count_max, |policy| count_max.min(state.free_permits(&policy)));
        let keyed = policy.filter(|policy| policy.key_limit_id != 0 && from == JobPosition::FIRST);
        let in_turn =
            keyed.map(|policy| state.next_jobs(&policy, job_type, room).into_iter().rev().collect());
        Self { job_type, policy, room, in_turn, is_declined: false, from, taken: BTreeSet::new() }
    }

    fn next(&mut self, state: &State) -> Option<i64> {
        if self.room == 0 {
            return None;
        }
        if let Some(in_turn) = self.in_turn.as_mut().filter(|jobs| !jobs.is_empty() || !self.is_declined) {
            return in_turn.pop();
        }
        let position = state.next_to_poll(self.job_type, self.from)?;
        (self.in_turn, self.from) = (None, position.next());
        Some(position.key)
    }

    fn is_in_turn(&self) -> bool {
        self.in_turn.is_some()
    }

    /// Where the next activation continues. Any key but the lowest selects the usual order.
    fn continuation(&self) -> JobPosition {
        if self.is_in_turn() && self.is_declined { self.from.next() } else { self.from }
    }

    /// Whether the key of a job has a permit besides those of the jobs in the batch.
    fn is_permitted(&self, state: &State, job_key: i64, job: &JobValue<'_>) -> bool {
        let Some(policy) = self.policy.filter(|policy| policy.key_limit_id != 0 && !self.is_in_turn()) else {
            return true;
        };
        let (_, queue) = job.policy_key();
        let taken_count = self.taken.range((queue, i64::MIN)..=(queue, i64::MAX)).count();
        !self.taken.contains(&(queue, job_key))
            && state.free_key_permits(&policy, job.policy_key()) > taken_count
    }

    fn take(&mut self, job_key: i64, (_, key_hash): JobKey) {
        self.room -= 1;
        if self.policy.is_some_and(|policy| policy.key_limit_id != 0) {
            self.taken.insert((key_hash, job_key));
        }
    }
}

/// Fills the batch: `jobs` for the response, and `logged` for the event.
fn collect(
    context: &mut Context<'_, '_, '_>,
    value: &JobBatchValue<'_>,
    keys: &mut ListBuffer,
    jobs: &mut ListBuffer,
    logged: &mut ListBuffer,
) -> Collected {
    let share = if value.share_bytes > 0 { value.share_bytes as usize } else { usize::MAX };
    let bytes_max = context.config.max_message_bytes.min(share);
    let count_max = (value.max_jobs_to_activate.max(0) as usize).min(JOBS_IN_ACTIVATION_MAX);
    let (deadline, granted_timeout) = leases::deadline(context.now_ms(), value.timeout);
    let job_type = text_hash_wide(value.job_type);
    let mut variables = context.buffers.take();
    let mut candidates = Candidates::new(context.state, job_type, JobPosition::start_of(value), count_max);
    let (mut size, mut collected, mut passed_over) = (BatchSize::default(), Collected::default(), 0);
    while let Some(key) = candidates.next(context.state) {
        let job = context.state.job(key).expect("an activatable job exists").job;
        if job.job_type != value.job_type {
            continue;
        }
        let is_requested = |pattern| matches(pattern, job.bpmn_process_id);
        let (instance_key, is_suspended) =
            (job.process_instance_key, context.state.is_suspended(job.process_instance_key));
        let needs_lease = !job.lease_token.is_empty() && !value.with_lease;
        let (policy_key, is_permitted) =
            (job.policy_key(), candidates.is_permitted(context.state, key, &job));
        if is_suspended
            || !is_permitted
            || needs_lease
            || (!value.process_ids.is_empty() && !value.process_ids.iter().any(is_requested))
        {
            if is_suspended {
                crate::inbox::add_job(context, instance_key, key);
                collected.continues_at = candidates.is_in_turn().then_some(JobPosition::FIRST);
            } else if let Some(policy) = candidates.policy.filter(|_| is_permitted) {
                job_limits::decline(context, &policy, policy_key);
                candidates.is_declined = true;
            }
            passed_over += 1;
            if passed_over == JOBS_PASSED_OVER_MAX {
                collected.continues_at = Some(candidates.continuation());
                break;
            }
            continue;
        }
        if context.streams.workers.is_reserved(&job, value.worker, context.keys.now_ms()) {
            collected.is_reserved = true;
            break;
        }
        variables.clear();
        let scratch = &mut context.buffers.collection;
        context.state.collect_variables(
            job.element_instance_key,
            value.variables,
            false,
            scratch,
            &mut variables,
        );
        task_listener_jobs::add_request_variables(context.state, &job, value.variables, &mut variables);
        let (count, byte_count) = (jobs.len(), jobs.byte_count());
        let LabelsRow { tags, business_id, traceparent, .. } =
            context.state.labels_of_job(job.process_instance_key, key);
        let token = value.with_lease.then(|| leases::next_token(key, &job, context.log.timestamp));
        // The connector must learn that the limit of this host was removed.
        let is_current = candidates.policy.is_some_and(|policy| policy.key_limit_id == job.key_limit_id);
        let activated = JobValue {
            host_key: if is_current { job.host_key } else { 0 },
            lease_token: token.as_deref().unwrap_or_default(),
            deadline,
            granted_timeout,
            worker: value.worker,
            variables: Document(&variables),
            tags,
            business_id,
            traceparent,
            ..job
        };
        let root_process_instance_key = context.state.callers(instance_key).last().unwrap_or(-1);
        jobs.push(&JobValue { root_process_instance_key, ..activated });
        if size.is_over(jobs, bytes_max) {
            jobs.truncate(count, byte_count);
            collected.too_large = Some(key);
            break;
        }
        keys.push(&key);
        candidates.take(key, policy_key);
        let variables = if context.config.logs_job_variables { activated.variables } else { Document::EMPTY };
        logged.push(&JobValue { variables, ..activated });
    }
    context.buffers.give(variables);
    collected
}
