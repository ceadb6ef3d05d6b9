//! The state of every entity according to the committed records. Detects violations: a key for two entities, a second
//! end of an instance, a job activated while another worker has it, a timer that fires twice or early.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_core::ids::{Key, PartitionId};
use tidemill_record::value::{
    ErrorValue, IncidentValue, JobBatchValue, JobValue, MessageSubscriptionValue, MessageValue,
    ProcessInstanceCreationValue, ProcessInstanceValue, ProcessMessageSubscriptionValue, TimerValue,
    TopicValue, Value,
};
use tidemill_record::{
    BpmnElementType, ErrorIntent, IncidentIntent, JobBatchIntent, JobIntent, MessageIntent,
    MessageSubscriptionIntent, ProcessInstanceCreationIntent, ProcessInstanceIntent, ProcessIntent,
    ProcessMessageSubscriptionIntent, RecordType, RecordView, TimerIntent, TopicIntent, ValueType,
    VariableIntent, packed_to_json, partition_of_key,
};

use super::messages::{Correlations, operation_of};
use super::models::Model;
use super::policies::Policies;
use super::races::Races;

/// State of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstanceState {
    /// The instance is running.
    Active,
    /// The instance has completed.
    Completed,
    /// The instance was cancelled.
    Terminated,
}

/// A process instance.
#[derive(Clone, Debug)]
pub struct Instance {
    /// The client's number of the creating command, or -1.
    pub operation: i64,
    /// The process model.
    pub model: Option<Model>,
    /// State of the instance.
    pub state: InstanceState,
    /// Whether its processing has failed, so that it makes no progress.
    pub is_quarantined: bool,
}

/// State of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    /// Workers can activate it.
    Activatable,
    /// A worker has it.
    Activated,
    /// It waits for retries or a back-off.
    Waiting,
    /// Done.
    Completed,
    /// Its element has ended without it.
    Canceled,
    /// It has ended with an error.
    ErrorThrown,
}

/// A job.
#[derive(Clone, Debug)]
pub struct Job {
    /// State of the job.
    pub state: JobState,
    /// Key of the instance.
    pub instance: i64,
    /// Number of activations.
    pub activation_count: u32,
    /// Number of failures.
    pub failure_count: u32,
    /// Number of retry updates.
    pub retries_update_count: u32,
}

/// An open incident.
#[derive(Clone, Copy, Debug)]
pub struct Incident {
    /// The job without retries, or -1 for an incident of an element.
    pub job_key: i64,
    /// Key of the instance.
    pub instance: i64,
    /// Key of the scope for its variables.
    pub scope: i64,
}

/// State of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TimerState {
    Created { due_ms: i64 },
    Triggered,
    Canceled,
}

/// The state according to all committed records.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Value type and partition of the entity with each key.
    keys: BTreeMap<i64, (ValueType, PartitionId)>,
    /// Keys that clusters generated before the last restore.
    earlier_keys: BTreeSet<i64>,
    /// Keys of elements whose activation is in the log as a command, and has not been processed.
    pending_elements: BTreeSet<i64>,
    /// By key.
    pub instances: BTreeMap<i64, Instance>,
    /// The instance that each client operation created.
    pub created: BTreeMap<i64, i64>,
    /// Instances that have not ended.
    pub active: BTreeSet<i64>,
    /// By key.
    pub jobs: BTreeMap<i64, Job>,
    /// Open incidents by key.
    pub incidents: BTreeMap<i64, Incident>,
    /// Keys of resolved incidents.
    pub resolved: BTreeSet<i64>,
    timers: BTreeMap<i64, TimerState>,
    instance_of_timer: BTreeMap<i64, i64>,
    /// Published messages by key.
    pub messages: BTreeMap<i64, i64>,
    correlated: BTreeSet<(i64, String)>,
    subscriptions_done: BTreeSet<(i64, String)>,
    subscriptions_open: BTreeSet<(i64, String)>,
    /// Keys of deployed processes, with their partition.
    pub processes: BTreeSet<(PartitionId, i64)>,
    /// Keys of commands that set variables.
    pub documents: BTreeSet<i64>,
    /// Instances whose processing has failed.
    pub failures: Vec<String>,
    /// The deliveries of messages.
    pub correlations: Correlations,
    /// The events that instances have taken. Only a scenario that checks them has this.
    pub races: Option<Races>,
    /// The job policies, and what they limit.
    pub policies: Policies,
    /// Name and partition of new events that are steps of a change of the cluster or its topics.
    pub change_events: Vec<(String, PartitionId)>,
    /// New records as JSON, if the trace is printed.
    pub printed: Option<Vec<String>>,
    /// The partitions of deleted topics.
    pub deleted: BTreeSet<PartitionId>,
    /// Number of records.
    pub record_count: u64,
    /// Detected violations.
    pub violations: Vec<String>,
}

impl Ledger {
    fn violate(&mut self, partition: PartitionId, record: &RecordView<'_>, what: &str) {
        let header = &record.header;
        self.violations.push(format!(
            "partition {partition} position {} {} {} key {}: {what}",
            header.position,
            header.value_type.name(),
            header.intent.name(header.value_type),
            header.key
        ));
    }

    fn expect(&mut self, holds: bool, partition: PartitionId, record: &RecordView<'_>, what: &str) {
        if !holds {
            self.violate(partition, record, what);
        }
    }

    /// Handles a committed record of a partition.
    pub fn take(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        self.record_count += 1;
        if let Some(printed) = &mut self.printed {
            let mut line = "record ".to_owned();
            tidemill_record::print::print_record(partition, record, &mut line)
                .expect("committed records can be read");
            printed.push(line);
        }
        if let Err(what) =
            self.correlations.take(partition, record).and_then(|()| self.policies.take(partition, record))
        {
            self.violate(partition, record, &what);
        }
        if let Some(races) = &mut self.races {
            races.take(record);
        }
        if record.header.record_type != RecordType::Event {
            let is_activation = record.header.value_type == ValueType::ProcessInstance
                && record.header.intent == ProcessInstanceIntent::ActivateElement.into();
            if is_activation && record.header.record_type == RecordType::Command {
                self.pending_elements.insert(record.header.key);
            }
            return;
        }
        match record.header.value_type {
            ValueType::ProcessInstance => self.on_element(partition, record),
            ValueType::ProcessInstanceCreation => self.on_creation(partition, record),
            ValueType::Cluster | ValueType::Topic | ValueType::TopicGrowth => {
                self.on_change(partition, record)
            }
            ValueType::Job => self.on_job(partition, record),
            ValueType::JobBatch => self.on_batch(partition, record),
            ValueType::Timer => self.on_timer(partition, record),
            ValueType::Incident => self.on_incident(partition, record),
            ValueType::Message => self.on_message(partition, record),
            ValueType::MessageSubscription => self.on_message_subscription(partition, record),
            ValueType::ProcessMessageSubscription => self.on_process_subscription(partition, record),
            ValueType::Variable if record.header.intent == VariableIntent::Created.into() => {
                self.name(partition, record);
            }
            ValueType::VariableDocument => drop(self.documents.insert(record.header.key)),
            ValueType::Process if record.header.intent == ProcessIntent::Created.into() => {
                let new = self.processes.insert((partition, record.header.key));
                self.expect(new, partition, record, "deployed twice");
            }
            ValueType::Error if record.header.intent == ErrorIntent::Created.into() => {
                self.on_error(partition, record);
            }
            _ => {}
        }
        // A partition continues until its brokers have heard of the deletion.
        if self.deleted.contains(&partition) {
            self.abandon_deleted();
        }
    }

    fn on_change(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        let (value_type, intent) = (record.header.value_type, record.header.intent);
        let mut step = intent.name(value_type);
        if value_type == ValueType::Topic {
            let topic = TopicValue::take(record.body).expect("committed records can be read");
            if intent == TopicIntent::Updated.into() {
                step = topic.stage.name();
            } else if intent == TopicIntent::Deleted.into() {
                self.deleted.extend(topic.partitions().filter_map(PartitionId::new));
                self.abandon_deleted();
            }
        }
        self.change_events.push((format!("{} {step}", value_type.name()).to_lowercase(), partition));
    }

    /// The instances and messages of deleted topics do not have to finish.
    fn abandon_deleted(&mut self) {
        self.active
            .retain(|key| Key::from_raw(*key).partition().is_none_or(|it| !self.deleted.contains(&it)));
        self.correlations.abandon(&self.deleted);
    }

    /// Whether a key belongs to a deleted topic.
    pub fn is_deleted(&self, key: i64) -> bool {
        Key::from_raw(key).partition().is_some_and(|it| self.deleted.contains(&it))
    }

    /// From now on, no key that `before` has seen may be generated. An element whose activation is pending in the restored
    /// log already has its key, and is the same element in both clusters.
    pub fn reserve_keys_of(&mut self, before: &Self) {
        let seen = before.earlier_keys.iter().chain(before.keys.keys()).chain(&before.pending_elements);
        self.earlier_keys.extend(seen.filter(|key| !self.pending_elements.contains(key)));
    }

    /// Records a new key.
    fn name(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        let key = record.header.key;
        let before = self.keys.insert(key, (record.header.value_type, partition));
        if let Some((other, where_)) = before {
            let what = format!("the key already names a {} of partition {where_}", other.name());
            self.violate(partition, record, &what);
        }
        let is_new = !self.earlier_keys.contains(&key);
        self.expect(is_new, partition, record, "a cluster before the last restore has generated this key");
        self.expect(partition_of_key(key) == i64::from(partition), partition, record, "a foreign key");
    }

    fn on_element(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        let Some(intent) = ProcessInstanceIntent::from_intent(record.header.intent) else { return };
        if intent == ProcessInstanceIntent::ElementActivating {
            self.pending_elements.remove(&record.header.key);
            self.name(partition, record);
        }
        let value = ProcessInstanceValue::take(record.body).expect("committed records can be read");
        if value.bpmn_element_type != BpmnElementType::Process {
            let of = self.instances.get(&value.process_instance_key);
            let gone = of.is_some_and(|of| of.state != InstanceState::Active);
            self.expect(!gone, partition, record, "an element of an instance that has ended");
            return;
        }
        let key = record.header.key;
        match intent {
            ProcessInstanceIntent::ElementActivating => {
                let instance = Instance {
                    operation: -1,
                    model: Model::of_id(value.bpmn_process_id),
                    state: InstanceState::Active,
                    is_quarantined: false,
                };
                self.instances.entry(key).or_insert(instance);
                self.active.insert(key);
            }
            ProcessInstanceIntent::ElementCompleted => self.end(partition, record, InstanceState::Completed),
            ProcessInstanceIntent::ElementTerminated => {
                self.end(partition, record, InstanceState::Terminated)
            }
            _ => {}
        }
    }

    fn end(&mut self, partition: PartitionId, record: &RecordView<'_>, state: InstanceState) {
        let Some(instance) = self.instances.get_mut(&record.header.key) else {
            return self.violate(partition, record, "the end of an instance that never began");
        };
        let before = std::mem::replace(&mut instance.state, state);
        self.active.remove(&record.header.key);
        self.expect(before == InstanceState::Active, partition, record, "a second end of an instance");
    }

    fn on_creation(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        if record.header.intent != ProcessInstanceCreationIntent::Created.into() {
            return;
        }
        let value = ProcessInstanceCreationValue::take(record.body).expect("committed records can be read");
        let json = packed_to_json(value.variables.0);
        let Some(operation) = number_in(&json, "\"op\":") else { return };
        let key = value.process_instance_key;
        let before = self.created.insert(operation, key);
        self.expect(before.is_none(), partition, record, "a second instance of one create");
        let Some(instance) = self.instances.get_mut(&key) else {
            // The events of the instance follow in the same entry.
            let model = Model::of_id(value.bpmn_process_id);
            let instance = Instance { operation, model, state: InstanceState::Active, is_quarantined: false };
            self.instances.insert(key, instance);
            return;
        };
        instance.operation = operation;
    }

    fn on_job(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        use JobState::*;
        let Some(intent) = JobIntent::from_intent(record.header.intent) else { return };
        let value = JobValue::take(record.body).expect("committed records can be read");
        if intent == JobIntent::Created {
            self.name(partition, record);
            let job = Job {
                state: Activatable,
                instance: value.process_instance_key,
                activation_count: 0,
                failure_count: 0,
                retries_update_count: 0,
            };
            self.jobs.insert(record.header.key, job);
            return;
        }
        let Some(job) = self.jobs.get_mut(&record.header.key) else {
            return self.violate(partition, record, "a job that was never created");
        };
        let before = job.state;
        let ended = matches!(before, Completed | Canceled | ErrorThrown);
        match intent {
            JobIntent::Completed => job.state = Completed,
            JobIntent::Canceled => job.state = Canceled,
            JobIntent::ErrorThrown => job.state = ErrorThrown,
            JobIntent::TimedOut | JobIntent::Yielded => job.state = Activatable,
            JobIntent::RecurredAfterBackoff => job.state = Activatable,
            JobIntent::Failed => {
                job.failure_count += 1;
                let waits = value.retries <= 0 || value.retry_backoff > 0;
                job.state = if waits { Waiting } else { Activatable };
            }
            JobIntent::RetriesUpdated => job.retries_update_count += 1,
            _ => {}
        }
        self.expect(!ended, partition, record, "something happens to a job that has ended");
        let held = matches!(intent, JobIntent::TimedOut | JobIntent::Yielded);
        self.expect(!held || before == Activated, partition, record, "no worker had the job");
    }

    fn on_batch(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        if record.header.intent != JobBatchIntent::Activated.into() {
            return;
        }
        let value = JobBatchValue::take(record.body).expect("committed records can be read");
        for key in value.job_keys.iter() {
            let Some(job) = self.jobs.get_mut(&key) else {
                self.violate(partition, record, &format!("it has job {key}, which was never created"));
                continue;
            };
            let before = std::mem::replace(&mut job.state, JobState::Activated);
            job.activation_count += 1;
            let of_quarantined = self.instances.get(&job.instance).is_some_and(|of| of.is_quarantined);
            if before != JobState::Activatable || of_quarantined {
                let what =
                    format!("job {key} is handed out while it is {before:?}, set aside {of_quarantined}");
                self.violate(partition, record, &what);
            }
        }
    }

    fn on_timer(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        let key = record.header.key;
        match TimerIntent::from_intent(record.header.intent) {
            Some(TimerIntent::Created) => {
                self.name(partition, record);
                let value = TimerValue::take(record.body).expect("committed records can be read");
                self.timers.insert(key, TimerState::Created { due_ms: value.due_date });
                self.instance_of_timer.insert(key, value.process_instance_key);
            }
            Some(TimerIntent::Triggered) => match self.timers.insert(key, TimerState::Triggered) {
                Some(TimerState::Created { due_ms }) => {
                    let early = record.header.timestamp < due_ms;
                    self.expect(!early, partition, record, "a timer fires before it is due");
                }
                other => self.violate(partition, record, &format!("the timer was {other:?}")),
            },
            Some(TimerIntent::Canceled) => {
                let before = self.timers.insert(key, TimerState::Canceled);
                let open = matches!(before, Some(TimerState::Created { .. }));
                self.expect(open, partition, record, "the timer was not open");
            }
            _ => {}
        }
    }

    fn on_error(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        let value = ErrorValue::take(record.body).expect("committed records can be read");
        if let Some(instance) = self.instances.get_mut(&value.process_instance_key) {
            instance.is_quarantined = true;
            self.active.remove(&value.process_instance_key);
        }
        self.failures.push(format!(
            "partition {partition} position {}: {}",
            record.header.position, value.exception_message
        ));
    }

    fn on_incident(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        let key = record.header.key;
        match IncidentIntent::from_intent(record.header.intent) {
            Some(IncidentIntent::Created) => {
                self.name(partition, record);
                let value = IncidentValue::take(record.body).expect("committed records can be read");
                let incident = Incident {
                    job_key: value.job_key,
                    instance: value.process_instance_key,
                    scope: value.variable_scope_key,
                };
                self.incidents.insert(key, incident);
            }
            Some(IncidentIntent::Resolved) => {
                let open = self.incidents.remove(&key);
                self.expect(open.is_some(), partition, record, "the incident was not open");
                // The job can be activated again. No separate record announces that.
                let job = open.and_then(|incident| self.jobs.get_mut(&incident.job_key));
                if let Some(job) = job.filter(|job| job.state == JobState::Waiting) {
                    job.state = JobState::Activatable;
                }
                self.resolved.insert(key);
            }
            _ => {}
        }
    }

    fn on_message(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        if record.header.intent != MessageIntent::Published.into() {
            return;
        }
        self.name(partition, record);
        let value = MessageValue::take(record.body).expect("committed records can be read");
        let operation = operation_of(value.variables).unwrap_or(-1);
        self.messages.insert(record.header.key, operation);
    }

    fn on_message_subscription(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        if record.header.intent != MessageSubscriptionIntent::Correlated.into() {
            return;
        }
        let value = MessageSubscriptionValue::take(record.body).expect("committed records can be read");
        let once = self.correlated.insert((value.message_key, value.bpmn_process_id.to_owned()));
        self.expect(once, partition, record, "a message correlates twice to one process");
    }

    fn on_process_subscription(&mut self, partition: PartitionId, record: &RecordView<'_>) {
        let is_created = record.header.intent == ProcessMessageSubscriptionIntent::Created.into();
        let value =
            ProcessMessageSubscriptionValue::take(record.body).expect("committed records can be read");
        // A resumed instance subscribes again.
        if record.header.intent == ProcessMessageSubscriptionIntent::Creating.into() && value.is_ordered {
            self.subscriptions_open.remove(&(value.element_instance_key, value.message_name.to_owned()));
        }
        if !is_created && record.header.intent != ProcessMessageSubscriptionIntent::Correlated.into() {
            return;
        }
        if is_created {
            let once =
                self.subscriptions_open.insert((value.element_instance_key, value.message_name.to_owned()));
            return self.expect(once, partition, record, "a subscription is opened twice");
        }
        let once = (value.element_instance_key, value.message_name.to_owned());
        let once = !value.interrupting || self.subscriptions_done.insert(once);
        self.expect(once, partition, record, "an element gets its message twice");
    }

    /// Whether a client operation is in the log.
    pub fn has_done(&self, operation: i64) -> bool {
        self.created.contains_key(&operation) || self.messages.values().any(|other| *other == operation)
    }

    /// Whether an instance has ended or never existed.
    pub fn has_ended(&self, instance: i64) -> bool {
        self.instances.get(&instance).is_none_or(|instance| instance.state != InstanceState::Active)
    }

    /// Open timers whose element has ended. There are none after a clean end.
    pub fn open_timer_count(&self) -> usize {
        let goes_on = |key: &i64| {
            let instance = self.instance_of_timer.get(key).and_then(|instance| self.instances.get(instance));
            instance.is_some_and(|instance| !instance.is_quarantined) && !self.is_deleted(*key)
        };
        let open =
            |(key, timer): &(&i64, &TimerState)| matches!(timer, TimerState::Created { .. }) && goes_on(key);
        self.timers.iter().filter(open).count()
    }

    /// Number of timers that have fired.
    pub fn fired_timer_count(&self) -> usize {
        self.timers.values().filter(|timer| **timer == TimerState::Triggered).count()
    }
}

/// The number after a marker in a text.
pub fn number_in(text: &str, mark: &str) -> Option<i64> {
    let rest = &text[text.find(mark)? + mark.len()..];
    let end = rest.find(|sign: char| !sign.is_ascii_digit() && sign != '-').unwrap_or(rest.len());
    rest[..end].parse().ok()
}
