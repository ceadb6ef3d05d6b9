//! Checks job policies against the committed records. It reads their settings as texts and counts the activations itself, so it
//! shares no accounting with the engine.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_core::ids::PartitionId;
use tidemill_record::value::{
    CommandDistributionValue, ErrorValue, JobBatchValue, JobPolicy, JobPolicyValue, JobValue,
    ProcessInstanceCreationValue, ProcessValue, TopicValue, Value,
};
use tidemill_record::{
    CommandDistributionIntent, IdempotencyKeyIntent, JobIntent, JobPolicyIntent, ProcessInstanceIntent,
    RecordType, RecordView, ValueType, packed_to_json,
};

use crate::Counts;
use crate::ledger::number_in;

/// The key expression of all policies, and the number of its results.
pub const KEY: (&str, i64) = ("=modulo(op, 3)", 3);
/// The largest difference between the clocks of two machines, ms.
const CLOCK_ERROR_MS: i64 = 2;
const VALID: &str = "committed records can be read";

/// A limit for a job type or for each key.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Limit {
    id: i64,
    concurrency: Option<usize>,
    /// Activations per second, and the burst.
    rate: Option<(i64, i64)>,
}

impl Limit {
    fn of(policy: &JobPolicy<'_>, id: i64, [concurrency, rate, burst]: [&str; 3]) -> Self {
        let number = |name| {
            policy.setting(name).map(|text| text.trim_end_matches("/s").parse::<i64>().expect("a number"))
        };
        // Before feature level 0.5, a policy has no epoch, and a smaller default burst.
        let (id, burst_divisor) = if policy.epoch == 0 { (id, 10) } else { (policy.epoch, 1) };
        let rate = number(rate)
            .map(|rate| (rate, number(burst).unwrap_or((rate + burst_divisor - 1) / burst_divisor)));
        Self { id, concurrency: number(concurrency).map(|count| count as usize), rate }
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Policy {
    is_paused: bool,
    /// The limits for the type and for each key.
    limits: [Limit; 2],
}

/// The policies of one partition.
#[derive(Debug, Default)]
struct PolicyList {
    change_key: i64,
    by_type: BTreeMap<String, Policy>,
}

#[derive(Debug)]
struct ActiveJob {
    topic: PartitionId,
    job_type: String,
    instance: i64,
    /// `None` if a message has started its instance.
    key: Option<i64>,
    time_ms: i64,
    /// The limits whose rates have counted it, with its key in each.
    rates: Vec<(i64, Option<i64>)>,
}

/// The policies, activated jobs and suspended instances according to the committed records.
#[derive(Debug, Default)]
pub struct Policies {
    /// The first partition of the topic of each partition, except for the initial ones of the default topic.
    topics: BTreeMap<PartitionId, PartitionId>,
    lists: BTreeMap<PartitionId, PolicyList>,
    /// The partitions that have had a policy or a job.
    partitions: BTreeSet<PartitionId>,
    /// The last list of each topic, and whether all partitions have acknowledged it and it has policies.
    latest: BTreeMap<PartitionId, (i64, bool)>,
    /// The types that the last list of each topic pauses.
    pub paused: BTreeMap<PartitionId, Vec<String>>,
    /// Suspended instances.
    pub suspended: BTreeSet<i64>,
    /// The latest definition of each process, by partition.
    pub definitions: BTreeMap<(PartitionId, String), i64>,
    operations: BTreeMap<i64, i64>,
    active: BTreeMap<i64, ActiveJob>,
    /// The sorted times of the activations, by limit and key.
    activations: BTreeMap<(i64, Option<i64>), Vec<i64>>,
    counts: BTreeMap<&'static str, u64>,
}

impl Policies {
    fn topic_of(&self, partition: PartitionId) -> PartitionId {
        self.topics.get(&partition).copied().unwrap_or(PartitionId::FIRST)
    }

    fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    /// Adds what has happened to the counts of a run.
    pub fn add_to(&self, counts: &mut Counts) {
        self.counts.iter().for_each(|(name, count)| counts.add_named(format!("policies: {name}"), *count));
    }

    /// Handles a committed record.
    ///
    /// # Errors
    /// A violation.
    pub fn take(&mut self, partition: PartitionId, record: &RecordView<'_>) -> Result<(), String> {
        let (header, body) = (&record.header, record.body);
        // The worker of a suspended instance has stopped when it reports its result.
        let is_result = [JobIntent::Complete, JobIntent::Fail, JobIntent::ThrowError]
            .iter()
            .any(|it| header.intent == (*it).into());
        if (header.record_type, header.value_type, is_result)
            == (RecordType::CommandRejection, ValueType::Job, true)
            && self.active.get(&header.key).is_some_and(|job| self.suspended.contains(&job.instance))
        {
            self.active.remove(&header.key);
        }
        if header.record_type != RecordType::Event {
            return Ok(());
        }
        match header.value_type {
            ValueType::Topic => {
                let range = TopicValue::take(body).expect(VALID);
                let first = if range.extends > 0 { range.extends } else { range.first_partition };
                let ids = range.partitions().filter_map(PartitionId::new);
                self.topics.extend(ids.filter_map(|id| Some((id, PartitionId::new(first as u32)?))));
            }
            ValueType::Process => {
                let process = ProcessValue::take(body).expect(VALID);
                self.definitions.insert((partition, process.bpmn_process_id.to_owned()), header.key);
            }
            ValueType::ProcessInstanceCreation => {
                let created = ProcessInstanceCreationValue::take(body).expect(VALID);
                let json = packed_to_json(created.variables.0);
                self.operations
                    .extend(number_in(&json, "\"op\":").map(|number| (created.process_instance_key, number)));
            }
            ValueType::ProcessInstance => match ProcessInstanceIntent::from_intent(header.intent) {
                Some(ProcessInstanceIntent::Suspended) => {
                    self.suspended.insert(header.key);
                    self.count("suspensions");
                }
                Some(ProcessInstanceIntent::Resumed | ProcessInstanceIntent::ElementTerminated) => {
                    self.suspended.remove(&header.key);
                }
                _ => {}
            },
            ValueType::IdempotencyKey if header.intent == IdempotencyKeyIntent::Repeated.into() => {
                self.count("repetitions")
            }
            ValueType::JobPolicy if header.intent == JobPolicyIntent::Configured.into() => {
                self.on_list(partition, body)
            }
            ValueType::CommandDistribution => self.on_distribution(record),
            ValueType::Error => {
                let instance = ErrorValue::take(body).expect(VALID).process_instance_key;
                self.active.retain(|_, job| job.instance != instance);
                self.suspended.remove(&instance);
            }
            ValueType::Job => match JobIntent::from_intent(header.intent) {
                Some(JobIntent::Migrated) => self.count("migrated jobs"),
                Some(
                    JobIntent::Completed | JobIntent::Canceled | JobIntent::Failed | JobIntent::ErrorThrown,
                )
                | Some(JobIntent::TimedOut) => drop(self.active.remove(&header.key)),
                Some(JobIntent::Yielded) => self.on_return(header.key),
                _ => {}
            },
            ValueType::JobBatch => {
                let batch = JobBatchValue::take(body).expect(VALID);
                for (key, job) in batch.job_keys.iter().zip(batch.jobs.iter()) {
                    self.on_activation(partition, header.timestamp, key, &job)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A job that was never delivered does not count towards a rate.
    fn on_return(&mut self, job_key: i64) {
        let Some(job) = self.active.remove(&job_key) else { return };
        for id in job.rates {
            let times = self.activations.get_mut(&id).expect("the activation was counted");
            times.remove(times.binary_search(&job.time_ms).expect("the activation was counted"));
        }
    }

    fn on_list(&mut self, partition: PartitionId, body: &[u8]) {
        let JobPolicyValue { change_key, policies, .. } = Value::take(body).expect(VALID);
        let policy = |policy: JobPolicy<'_>| {
            let limits = [
                Limit::of(&policy, policy.limit_id, ["concurrency", "rate", "burst"]),
                Limit::of(&policy, policy.key_limit_id, ["keyConcurrency", "keyRate", "keyBurst"]),
            ];
            (policy.job_type.to_owned(), Policy { is_paused: policy.setting("paused").is_some(), limits })
        };
        self.lists
            .insert(partition, PolicyList { change_key, by_type: policies.iter().map(policy).collect() });
        self.partitions.insert(partition);
    }

    fn on_distribution(&mut self, record: &RecordView<'_>) {
        let (key, value) = (record.header.key, CommandDistributionValue::take(record.body).expect(VALID));
        if (value.value_type, value.intent) != (ValueType::JobPolicy, JobPolicyIntent::Configure as i32) {
            return;
        }
        if record.header.intent == CommandDistributionIntent::Started.into() {
            let list = JobPolicyValue::take(value.command_value).expect(VALID);
            let Some(topic) = PartitionId::new(list.first_partition as u32) else { return };
            let paused = list.policies.iter().filter(|policy| policy.setting("paused").is_some());
            self.paused.insert(topic, paused.map(|policy| policy.job_type.to_owned()).collect());
            self.latest.insert(topic, (if list.policies.is_empty() { 0 } else { key }, false));
        } else if record.header.intent == CommandDistributionIntent::Finished.into() {
            self.latest.values_mut().filter(|(latest, _)| *latest == key).for_each(|latest| latest.1 = true);
        }
    }

    fn policy(&self, partition: PartitionId, job_type: &str) -> Policy {
        self.lists.get(&partition).and_then(|list| list.by_type.get(job_type)).copied().unwrap_or_default()
    }

    fn on_activation(
        &mut self,
        partition: PartitionId,
        time_ms: i64,
        job_key: i64,
        job: &JobValue<'_>,
    ) -> Result<(), String> {
        let (topic, job_type, instance) = (self.topic_of(partition), job.job_type, job.process_instance_key);
        let key = self.operations.get(&instance).map(|operation| operation % KEY.1);
        self.partitions.insert(partition);
        let limits = self.policy(partition, job_type).limits.into_iter().zip([Some(None), key.map(Some)]);
        let rates = limits.filter_map(|(limit, key)| limit.rate.and(Some((limit.id, key?)))).collect();
        self.active.insert(
            job_key,
            ActiveJob { topic, job_type: job_type.to_owned(), instance, key, time_ms, rates },
        );
        let known_key = self.lists.get(&partition).map_or(0, |list| list.change_key);
        if self
            .latest
            .get(&topic)
            .is_some_and(|(latest, is_acknowledged)| *is_acknowledged && known_key < *latest)
        {
            return Err("the partition does not have the acknowledged policies".to_owned());
        }
        let policy = self.policy(partition, job_type);
        if policy.is_paused {
            return Err(format!("the type '{job_type}' is paused"));
        }
        for (index, key) in
            [(0, None), (1, key)].into_iter().filter(|(index, key)| *index == 0 || key.is_some())
        {
            let limit = policy.limits[index];
            self.check_rate(limit, key, time_ms)?;
            // A partition that already has the next policy may activate more.
            let mut others = self.partitions.iter().filter(|other| self.topic_of(**other) == topic);
            let is_agreed = others.all(|other| self.policy(*other, job_type).limits[index] == limit);
            let Some(count_max) = limit.concurrency.filter(|_| is_agreed) else { continue };
            let is_same = |job: &&ActiveJob| {
                (job.topic, &*job.job_type) == (topic, job_type) && (index == 0 || job.key == key)
            };
            match self.active.values().filter(is_same).count() {
                count if count > count_max => {
                    return Err(format!("{count} jobs of '{job_type}' {key:?} exceed {limit:?}"));
                }
                count if count == count_max => self.count(["limit reached", "key limit reached"][index]),
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks all windows that start or end with this activation.
    fn check_rate(&mut self, limit: Limit, key: Option<i64>, time_ms: i64) -> Result<(), String> {
        let Some((rate, burst)) = limit.rate else { return Ok(()) };
        self.count("activations under a rate");
        let times = self.activations.entry((limit.id, key)).or_default();
        let place = times.partition_point(|other| *other <= time_ms);
        times.insert(place, time_ms);
        for (other, other_ms) in times.iter().enumerate() {
            let (count, window_ms) = (other.abs_diff(place) as i64 + 1, (time_ms - other_ms).abs());
            if count > burst + (window_ms + CLOCK_ERROR_MS) * rate / 1_000 {
                return Err(format!("{count} activations of {key:?} within {window_ms} ms exceed {limit:?}"));
            }
        }
        Ok(())
    }
}
