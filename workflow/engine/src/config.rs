//! The configuration of an engine.

use std::ops::Range;

use tidemill_base::ids::PartitionId;
use tidemill_feel::Zone;
use tidemill_record::slots;

use crate::limits;
use crate::work_limits::WorkLimits;

/// The configuration of an engine.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// Id of the partition, unique over all topics.
    pub partition_id: PartitionId,
    /// The first partition of the topic.
    pub first_partition: PartitionId,
    /// The number of partitions that the topic was created with.
    pub partition_count: u32,
    /// The maximal number of commands in a batch.
    pub max_commands_in_batch: usize,
    /// The other limits that divide work.
    pub work: WorkLimits,
    /// The maximal size of a message to a client, bytes.
    pub max_message_bytes: usize,
    /// The size of the cache of compiled processes and decisions, bytes.
    pub compiled_bytes_max: usize,
    /// The size above which deployments and models are large, bytes: see [`crate::Engine::defer_compilation`].
    pub inline_model_bytes_max: usize,
    /// The time zone for `now()`, `today()`, cron expressions and durations of days. Events contain the evaluated
    /// times, so replicas can have different time zones.
    pub zone: Zone,
    /// Whether the cluster was restored or forcibly recovered. A new partition then does not start with the first key and
    /// position, because the lost part of the catalog may have had a partition with its number.
    pub is_restored: bool,
    /// When the process started on an existing data directory, epoch ms. That may be an old copy, so new keys pass all that were
    /// generated before this time.
    pub restarted_ms: Option<i64>,
    /// Whether a due timer that follows another one is delayed even if it is not a cycle. The delay limits the rate of a loop
    /// through a timer, so only an owner that limits the number of records itself may turn it off.
    pub delays_single_timers: bool,
    /// A random number for the jobs of the REST connector. Events contain it, so each replica and each start has its own.
    pub nonce: u64,
    /// Whether two active root instances of a process must not have the same business id.
    pub has_unique_business_ids: bool,
    /// Whether the events of polls contain the variables of their jobs.
    pub logs_job_variables: bool,
    /// How long an idempotency key is stored, ms.
    pub idempotency_ms: i64,
    /// Whether deployments with invalid webhooks or with clashing webhook addresses are rejected.
    pub checks_webhooks: bool,
    /// Whether deployments are rejected if a new model would not run as it is drawn.
    pub rejects_faults: bool,
    /// Whether messages without a time to live wait for subscriptions in transit. [`crate::Engine::set_arrived_until`] sets it.
    pub awaits_subscriptions: bool,
    /// Whether subscriptions of other partitions are known to be delayed. [`crate::Engine::set_arrived_until`] sets it.
    pub has_delayed_subscriptions: bool,
    /// Whether partition 1 is unavailable. [`crate::Engine::watch_workers`] sets it.
    pub is_scheduler_silent: bool,
    /// False if no named limit has hosts. [`crate::Engine::watch_workers`] sets it.
    pub may_have_host_limits: bool,
    /// The fingerprints of the steps that have ended the process twice. Their instances are quarantined.
    pub fatal_steps: Vec<u64>,
    /// The global task listeners of the configuration file, as an encoded `GlobalListenerBatchValue`. Events contain the
    /// listeners that they use, so replicas can have different ones.
    pub global_listeners: Vec<u8>,
    /// For tests: the number of commands that an instance counts as having processed when its first batch ends. This makes
    /// small instances behave like expensive ones, or like loops.
    pub assumed_commands: u64,
    /// For tests: processing panics for a command whose value contains these bytes.
    pub failing_on: Option<&'static [u8]>,
    /// For tests: commands that another partition repeats are executed twice.
    #[cfg(feature = "sabotage")]
    pub repeats: bool,
    /// A planted fault: an event does not ask the partitions of its rivals.
    #[cfg(feature = "sabotage")]
    pub skips_rivals: bool,
}

/// The part of an [`EngineConfig`] that can change while the engine runs.
#[derive(Clone, Copy, Debug)]
pub struct OnlineConfig {
    /// See [`EngineConfig::zone`].
    pub zone: Zone,
    /// See [`EngineConfig::has_unique_business_ids`].
    pub has_unique_business_ids: bool,
    /// See [`EngineConfig::idempotency_ms`].
    pub idempotency_ms: i64,
}

impl EngineConfig {
    /// The defaults for the only partition of the first topic.
    pub fn single() -> Self {
        Self::new(PartitionId::FIRST, 1)
    }

    /// The defaults for a partition of the first topic.
    pub fn new(partition_id: PartitionId, partition_count: u32) -> Self {
        Self::in_topic(partition_id, PartitionId::FIRST, partition_count)
    }

    /// The defaults for a partition of a topic with `partition_count` partitions from `first_partition` on.
    pub fn in_topic(partition_id: PartitionId, first_partition: PartitionId, partition_count: u32) -> Self {
        Self {
            partition_id,
            first_partition,
            partition_count,
            max_commands_in_batch: limits::COMMANDS_IN_BATCH,
            work: WorkLimits::DEFAULT,
            max_message_bytes: limits::MESSAGE_BYTES,
            compiled_bytes_max: limits::COMPILED_BYTES,
            inline_model_bytes_max: limits::INLINE_MODEL_BYTES,
            zone: Zone::UTC,
            is_restored: false,
            restarted_ms: None,
            delays_single_timers: true,
            nonce: 0,
            has_unique_business_ids: false,
            logs_job_variables: false,
            idempotency_ms: limits::IDEMPOTENCY_MS,
            checks_webhooks: false,
            rejects_faults: false,
            awaits_subscriptions: false,
            has_delayed_subscriptions: false,
            is_scheduler_silent: false,
            may_have_host_limits: true,
            fatal_steps: Vec::new(),
            global_listeners: Vec::new(),
            assumed_commands: 0,
            failing_on: None,
            #[cfg(feature = "sabotage")]
            repeats: false,
            #[cfg(feature = "sabotage")]
            skips_rivals: false,
        }
    }

    /// The partitions that the topic was created with. The state has those that were added later.
    pub fn initial_partitions(&self) -> Range<u32> {
        let first = self.first_partition.get();
        first..first + self.partition_count
    }

    /// The message slot of a correlation key.
    pub fn slot_of(&self, correlation_key: &str) -> u32 {
        slots::slot_of(slots::correlation_hash(correlation_key), self.partition_count)
    }
}
