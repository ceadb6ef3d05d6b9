//! Commands for batch operations. The first partition of a topic creates an operation and distributes it. Each partition
//! then receives the items that it owns.

use tidemill_record::value::{
    BatchOperationChunkValue, BatchOperationCreationValue, BatchOperationLifecycleValue,
};
use tidemill_record::{
    AutoMapping, BatchOperationChunkIntent, BatchOperationCreationIntent, BatchOperationLifecycleIntent,
    BatchOperationType, ValueType,
};

use super::modification::push_mappings;
use super::{Command, Header, JobChanges, Lane, Scratch, put_value};
use crate::ApiError;
use crate::route::Route;

#[derive(Debug)]
pub struct CreateBatchOperation {
    pub operation_type: BatchOperationType,
    /// For a migration; otherwise -1.
    pub target_process_definition_key: i64,
    /// Pairs of source and target element ids, for a migration or modification.
    pub mappings: Vec<(String, String)>,
    /// For a migration.
    pub auto_mapping: AutoMapping,
    /// For jobs that have no retries left.
    pub retries: i32,
    /// For an update of jobs.
    pub job_changes: JobChanges,
    /// The filter that selected the items, as JSON.
    pub filter: String,
    pub operation_reference: Option<u64>,
    /// The type and name of the caller.
    pub actor: (&'static str, String),
}

impl From<BatchOperationType> for CreateBatchOperation {
    /// An operation without options.
    fn from(operation_type: BatchOperationType) -> Self {
        Self {
            operation_type,
            target_process_definition_key: -1,
            mappings: Vec::new(),
            auto_mapping: AutoMapping::None,
            retries: 1,
            job_changes: JobChanges::default(),
            filter: String::new(),
            operation_reference: None,
            actor: Default::default(),
        }
    }
}

impl Command for CreateBatchOperation {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        push_mappings(&mut scratch.list, &self.mappings)?;
        scratch.other_list.extend(self.job_changes.names());
        let value = BatchOperationCreationValue {
            batch_operation_type: self.operation_type,
            target_process_definition_key: self.target_process_definition_key,
            mapping_instructions: scratch.list.as_list(),
            auto_mapping: self.auto_mapping,
            retries: self.job_changes.retries.unwrap_or(self.retries),
            changed_attributes: scratch.other_list.as_list(),
            timeout: self.job_changes.timeout.unwrap_or(-1),
            priority: self.job_changes.priority.unwrap_or(0),
            entity_filter: &self.filter,
            operation_reference: self.operation_reference.map_or(-1, |reference| reference as i64),
            actor_type: self.actor.0,
            actor_id: &self.actor.1,
            ..BatchOperationCreationValue::default()
        };
        put_value(&value, &mut scratch.value);
        let intent = BatchOperationCreationIntent::Create;
        Ok(Header::without_key(ValueType::BatchOperationCreation, intent, Route::Deployment))
    }
}

#[derive(Clone, Debug, Default)]
pub struct AddBatchItems {
    pub key: i64,
    /// The number of items that the partition has received before.
    pub first_index: i64,
    /// Process instances or incidents, all of one partition.
    pub item_keys: Vec<i64>,
    /// The process instances of the items; empty if the items are process instances.
    pub process_instance_keys: Vec<i64>,
}

impl Command for AddBatchItems {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        self.item_keys.iter().for_each(|key| scratch.list.push(key));
        self.process_instance_keys.iter().for_each(|key| scratch.other_list.push(key));
        let value = BatchOperationChunkValue {
            batch_operation_key: self.key,
            first_index: self.first_index,
            item_keys: scratch.list.as_list(),
            process_instance_keys: scratch.other_list.as_list(),
        };
        put_value(&value, &mut scratch.value);
        let route = Route::Key(*self.item_keys.first().expect("a chunk has items"));
        let intent = BatchOperationChunkIntent::Create;
        Ok(Header::without_key(ValueType::BatchOperationChunk, intent, route))
    }
}

/// The rate of a batch operation, and the conditions under which it suspends itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchPace {
    /// For all partitions together; 0 for no limit.
    pub items_per_second: i32,
    /// The number of items that are tried first; 0 for none.
    pub canary_items: i32,
    pub canary_partition: i32,
    /// -1 for no limit.
    pub failed_percent_max: i32,
    /// How long a resolved incident is watched for a recurrence.
    pub watch_ms: i64,
}

#[derive(Clone, Copy, Debug)]
pub enum BatchChange {
    /// Starts or resumes the operation.
    Resume(BatchPace),
    /// Suspends it. The pace is retained for its resumption.
    Suspend(BatchPace),
    Cancel,
}

impl BatchPace {
    pub(crate) const UNLIMITED: Self = Self {
        items_per_second: 0,
        canary_items: 0,
        canary_partition: 0,
        failed_percent_max: -1,
        watch_ms: 0,
    };
}

#[derive(Debug)]
pub struct ChangeBatchOperation {
    pub key: i64,
    pub change: BatchChange,
}

impl Command for ChangeBatchOperation {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let Self { key, change } = self;
        let (intent, pace) = match change {
            BatchChange::Resume(pace) => (BatchOperationLifecycleIntent::Resume, *pace),
            BatchChange::Suspend(pace) => (BatchOperationLifecycleIntent::Suspend, *pace),
            BatchChange::Cancel => (BatchOperationLifecycleIntent::Cancel, BatchPace::UNLIMITED),
        };
        let value = BatchOperationLifecycleValue {
            batch_operation_key: *key,
            items_per_second: pace.items_per_second,
            canary_items: pace.canary_items,
            canary_partition: pace.canary_partition,
            failed_percent_max: pace.failed_percent_max,
            watch_ms: pace.watch_ms,
            ..BatchOperationLifecycleValue::default()
        };
        put_value(&value, &mut scratch.value);
        let value_type = ValueType::BatchOperationLifecycleManagement;
        Ok(Header { lane: Lane::Reserved, ..Header::without_key(value_type, intent, Route::Key(*key)) })
    }
}
