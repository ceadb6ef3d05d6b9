//! All limits of the engine. Relations between them are checked at compile time.

/// The default for the maximal number of commands in a batch, as in Zeebe.
pub const COMMANDS_IN_BATCH: usize = 100;
/// The default for the maximal size of a message to a client, bytes.
pub const MESSAGE_BYTES: usize = 4 << 20;
/// The default size of the cache of compiled processes and decisions, bytes.
pub const COMPILED_BYTES: usize = 256 << 20;
/// A deployment has the budget of one evaluation for each started block of this size, bytes.
pub const DEPLOYED_BYTES_PER_BUDGET: usize = 256 << 10;
/// The default size of the largest deployment or model that a partition compiles on its shard, bytes. Work on a shard
/// never has more than one budget.
pub const INLINE_MODEL_BYTES: usize = DEPLOYED_BYTES_PER_BUDGET;
/// The length after which a warning of a deployment is abbreviated, characters.
pub const WARNING_CHARS_MAX: usize = 500;
/// The maximal number of records in a batch.
pub const RECORDS_IN_BATCH_MAX: usize = 20_000;
/// The number of records after which a batch starts no further command.
pub const RECORDS_IN_BATCH_SOFT: usize = 4_000;
/// The size of a batch after which it starts no further command, bytes.
pub const BATCH_BYTES_SOFT: usize = 8 << 20;
/// The number of evaluation steps after which a batch or a sweep starts no further command, about 10 ms.
pub const STEPS_IN_BATCH_SOFT: u64 = 300_000;
/// The number of evaluation steps that count as one command towards [`EXPENSIVE_COMMANDS`]. A batch that runs out
/// of steps throttles its instance.
pub const STEPS_PER_COMMAND: u64 = STEPS_IN_BATCH_SOFT / EXPENSIVE_COMMANDS;
/// The approximate duration of an evaluation step, ns.
pub const NS_PER_STEP: u64 = tidemill_feel::budget::STEP as u64;
/// The number of bytes of records that take as long to write and replicate as one evaluation step.
pub const RECORD_BYTES_PER_STEP: u64 = 8;
/// The number of steps that compiling one byte of a deployed resource counts as.
pub const STEPS_PER_COMPILED_BYTE: usize = 1;
/// The maximal number of due timers, jobs, messages and subscriptions in one sweep.
pub const DUE_IN_SWEEP_MAX: usize = 50;
/// The maximal number of messages that expire in one sweep.
pub const EXPIRED_IN_SWEEP_MAX: usize = 1_000;
/// The maximal number of jobs in one activation.
pub const JOBS_IN_ACTIVATION_MAX: usize = 1_000;
/// The maximal number of jobs that one activation passes over, because they belong to processes that its client may not
/// see. The next activation continues there.
pub const JOBS_PASSED_OVER_MAX: usize = 1_000;
/// The size of a job in a client's message without its texts and documents, bytes: numbers, tags and lengths.
pub const JOB_FIELDS_BYTES: usize = 200;
/// The number of leftover commands at which the partition refuses new commands. One root process instance counts with
/// [`LONG_QUEUE_COMMANDS`] at most, because its share of the memory bounds the rest.
pub const PENDING_COMMANDS_MAX: usize = 1 << 20;
/// The number of leftover commands of one root process instance above which its queue is long.
pub const LONG_QUEUE_COMMANDS: usize = 1_024;
/// The maximal number of leftover commands that a new leader indexes at a time.
pub const LEFTOVERS_INDEXED_MAX: usize = 1_024;
/// The size of the records that the follow-up commands of a batch may write while the memory is exhausted, bytes. Small
/// steps continue, because they let instances end.
pub const FOLLOW_UP_BYTES_WITHOUT_MEMORY: usize = 32 << 10;
/// The number of consecutive commands without a wait state after which an instance is expensive, and is throttled.
pub const EXPENSIVE_COMMANDS: u64 = 6_400;
/// An instance with a long queue is throttled only after this many commands, because many tokens share them.
pub const LONG_QUEUE_THROTTLED_COMMANDS: u64 = 10 * EXPENSIVE_COMMANDS;
/// Inputs overtake the steps of an expensive instance once one of its scopes has repeated a step this often.
pub const LOOPING_REPETITIONS: u32 = 100;
/// Work counts as a loop once it has passed from one instance to another this often.
pub const LOOPING_HOPS: u32 = 64;
/// An instance counts as looping after this many commands without a stored event, even if no loop was detected.
pub const LOOPING_COMMANDS: u64 = 5_000_000;
/// After this many repetitions, the tokens of an expensive instance no longer advance in lockstep. Otherwise, many short loops
/// would look like one that never ends.
pub const DEPTH_FIRST_REPETITIONS: u32 = 3;
/// The total size of the commands that wait, bytes. Further ones are refused.
pub const HELD_BYTES_MAX: usize = 32 << 20;
/// The accounted overhead of a held command, bytes.
pub const HELD_COMMAND_BYTES: usize = 512;
/// The time after which a held command is refused, ms. It is below the gateway's request timeout.
pub const HELD_MS_MAX: i64 = 10_000;
/// A message with this time to live does not wait for an expensive instance, which will find it in the buffer, ms.
pub const BUFFERED_MESSAGE_MS_MIN: i64 = 600_000;
/// How long an expired message is stored for a resumed instance that may subscribe to it again, ms.
pub const KEPT_MESSAGE_MS: i64 = 30 * 24 * 3_600_000;
/// A timer that has been due for this long fires before the next input of its element, ms.
pub const LATE_TIMER_MS: i64 = 100;
/// The number of element instances that are searched for events before an index or a conservative assumption is used.
pub const RELATED_ELEMENTS_MAX: usize = 64;
/// The number of element instances inside the element of an event for whose messages it asks other partitions.
pub const RIVAL_ELEMENTS_MAX: usize = 1_000;
/// While the leader is congested, an instance is throttled once its leftover commands have written this many records.
pub const CONGESTED_RECORDS_MAX: u32 = 1_500;
/// An instance is also throttled while more than this many of its timers fire within [`TIMER_SHARE_MS`].
pub const TIMERS_PER_INSTANCE_MAX: u32 = 256;
/// The per-instance timer limit while the leader is congested. A loop with a single timer fires at most ten times per second.
pub const CONGESTED_TIMERS_PER_INSTANCE_MAX: u32 = 16;
/// The period for which the timers of an instance are counted, ms.
pub const TIMER_SHARE_MS: i64 = 1_000;
/// A batch counts at least one command for this many bytes of its records, so an instance is expensive after 16 MiB.
pub const BYTES_PER_COMMAND: usize = (16 << 20) / EXPENSIVE_COMMANDS as usize;
/// A loop without a wait state gets an incident when it has written this many bytes of records ...
pub const LOOP_WINDOW_BYTES: usize = 128 << 20;
/// ... in at least this many iterations.
pub const LOOP_ITERATIONS_MIN: u32 = 10;
/// The maximal number of leftover commands that a resumed instance searches for its steps.
pub const LEFTOVERS_SEARCHED_MAX: usize = 64;
/// The maximal number of leftover commands of its call hierarchy that a migration searches for those of its instance.
pub const LEFTOVERS_IN_MIGRATION_MAX: usize = 20_000;
/// The maximal number of clients that wait for results.
pub const AWAITED_RESULTS_MAX: usize = 100_000;
/// The maximal size of the JSON answer to a query, bytes.
pub const ANSWER_BYTES_MAX: usize = MESSAGE_BYTES;
/// The maximal number of elements or incidents in one answer.
pub const LISTED_MAX: usize = 1_000;
/// The maximal number of variables in one answer.
pub const VARIABLES_LISTED_MAX: usize = 10_000;
/// The maximal number of element instances of a process instance that are searched: for incidents, or for those that a
/// modification names by their elements.
pub const ELEMENTS_SEARCHED_MAX: usize = 20_000;
/// The number of rows that one sweep visits in the scan for instances that got stuck under an earlier release.
pub const DEAD_END_SCAN_SLICE: usize = 256;
/// The maximal number of rows of such a scan that each new leader visits again. The end of a longer one is recorded.
pub const DEAD_END_SCAN_REPEATED_MAX: usize = 1_024;
/// The maximal number of gateways that are followed upstream to find the one that blocks a stuck instance.
pub const STUCK_JOINS_FOLLOWED_MAX: usize = 16;
/// The maximal number of wait states that an answer lists for an element instance.
pub const WAITS_LISTED_MAX: usize = 100;
/// The size of the resources that are compiled for one answer, bytes. The last resource may exceed it.
pub const COMPILED_FOR_ANSWER_BYTES: usize = 64 << 10;
/// The number of bytes of a resource that can be searched for a text in the time that it takes to compile one byte.
pub const SEARCHED_PER_COMPILED_BYTE: usize = 64;
/// The maximal size of each of the six lists in the plan of a migration or modification, bytes.
pub const PLAN_LIST_BYTES_MAX: usize = 256 << 10;
/// The maximal number of elements that a plan visits in search of joins that cannot fire.
pub const PLAN_JOIN_STEPS_MAX: usize = 1_000_000;
/// The number of items in a chunk of a batch operation. Only the last chunk may have fewer.
pub const BATCH_CHUNK_ITEMS: usize = 1_000;
/// The maximal number of items of a batch operation on a partition.
pub const BATCH_ITEMS_MAX: i64 = 1_000_000;
/// The number of items of all batch operations above which the oldest ones that have ended are removed.
pub const BATCH_ITEMS_KEPT_MAX: i64 = 4_000_000;
/// The maximal number of batch operations. The oldest ones that have ended are removed.
pub const BATCH_OPERATIONS_MAX: usize = 1_000;
/// The maximal number of batch operations that have not ended.
pub const BATCH_OPERATIONS_ACTIVE_MAX: usize = 100;
/// The number of rows of a removed batch operation that are removed in an entry.
pub const BATCH_ROWS_REMOVED: i64 = 1_000;
/// How long a batch operation can wait for its begin, ms. Then it is removed.
pub const BATCH_PLAN_KEPT_MS: i64 = 3_600_000;
/// The maximal number of items of a batch operation in one sweep.
pub const BATCH_ITEMS_IN_SWEEP_MAX: i64 = 50;
/// The number of records after which a sweep starts no further item of a batch operation. A record costs 1.5 us.
pub const BATCH_RECORDS_IN_SWEEP_SOFT: usize = 500;
/// The time between two sweeps of a batch operation, ms. Other work has most of the core.
pub const BATCH_REST_MS: i64 = 5;
/// The number of executed items from which on a partition judges the percentage of failures.
pub const BATCH_JUDGED_ITEMS_MIN: i64 = 10;
/// The maximal number of resolved incidents that a batch operation watches at the same time.
pub const BATCH_WATCHED_MAX: i64 = 10_000;
/// The maximal number of failed items of a batch operation whose messages are stored.
pub const BATCH_FAILURE_TEXTS_MAX: i64 = 10_000;
/// The maximal number of items that are searched for one answer.
pub const BATCH_ITEMS_SEARCHED_MAX: i64 = 20_000;
/// The maximal number of open job streams.
pub const STREAMS_MAX: usize = 10_000;
/// The maximal number of job types whose workers a leader remembers.
pub const WORKER_TYPES_MAX: usize = 10_000;
/// The maximal number of worker names that it remembers for one job type.
pub const WORKERS_PER_TYPE_MAX: usize = 16;
/// The maximal number of jobs that are pushed in one entry after streams got new credit.
pub const PUSHED_PER_ENTRY_MAX: usize = 64;
/// How long a subscription command to another partition can be unanswered before it is sent again, ms.
pub const RESEND_INTERVAL_MS: i64 = 10_000;
/// The resend interval just after a leader change, which can lose commands. It then grows to [`RESEND_INTERVAL_MS`].
pub const RESEND_INTERVAL_MS_MIN: i64 = 250;
/// The resend interval while a topic grows, because partitions drop commands that they are not ready for.
pub const RESEND_INTERVAL_GROWING_MS: i64 = 500;
/// The number of rows that one step of a growth scans, and after which a chunk starts no further slot or resource.
pub const GROWTH_ITEMS_SOFT: usize = 200;
/// The maximal number of rows in a chunk. A larger slot is split.
pub const GROWTH_ITEMS_MAX: usize = 1_000;
/// The size after which a chunk starts no further slot or resource, bytes.
pub const GROWTH_BYTES_SOFT: usize = 128 << 10;
/// The maximal size of a chunk with more than one row, bytes.
pub const GROWTH_BYTES_MAX: usize = 1 << 20;
/// The number of retained messages at which a partition refuses a message without a time to live that it would have to retain.
pub const RETAINED_MESSAGES_MAX: usize = 20_000;
/// The maximal number of process instances that messages of a partition will start when their business ids are free.
pub const PENDING_STARTS_MAX: usize = 20_000;

/// The maximal number of global cluster variables, and of those of a tenant.
pub const CLUSTER_VARIABLES_MAX: usize = 1_000;

/// The maximal total size of their names, values and metadata as JSON, bytes.
pub const CLUSTER_VARIABLE_BYTES_MAX: usize = 1_000_000;

/// The number of unacknowledged distributions at which a partition refuses to change cluster variables and listeners.
pub const SETTING_DISTRIBUTIONS_MAX: usize = 1_000;

/// The maximal number of instances that retained messages start when no subscription is left for them.
pub const STARTED_BY_RETAINED_MAX: usize = 100;
/// Signals of other partitions that a partition remembers, to broadcast each one once.
pub const RECEIVED_SIGNALS_MAX: usize = 10_000;
/// The minimal duration of timers that are created without a client's command, ms. Without it a process that restarts
/// itself could fill the log.
pub const AUTOMATIC_TIMER_MS_MIN: i64 = 100;
/// How long a timer start event is postponed when there is no capacity for new instances, ms.
pub const POSTPONED_START_MS: i64 = 1_000;
/// The maximal capacity of a scratch buffer that is kept for reuse, bytes.
pub const SCRATCH_BYTES_RETAINED: usize = 1 << 20;
/// The maximal length of the text of an incident or rejection, characters.
pub const MESSAGE_TEXT_CHARS_MAX: usize = 10_000;
/// The maximal number of subscriptions that a SIGNAL BROADCAST command triggers. A further command continues with the
/// rest.
pub const SIGNALLED_PER_COMMAND_MAX: usize = 500;
/// The maximal number of conditional subscriptions of a process instance that one command evaluates. A further command
/// continues with the rest.
pub const CONDITIONS_PER_COMMAND_MAX: usize = 200;
/// The maximal number of process instances that one evaluation of conditional start events starts.
pub const STARTED_BY_EVALUATION_MAX: usize = 1_000;
/// The maximal number of calling process instances that one command ends. A further command continues.
pub const CALLERS_ENDED_PER_COMMAND: usize = 8;
/// The maximal number of children that a PROCESS_INSTANCE_BATCH TERMINATE command terminates. A further command
/// continues with the rest.
pub const CHILDREN_IN_TERMINATE_BATCH: usize = 1_000;
/// The maximal number of deferrals that one command releases after a resumption. A further command continues with the rest.
pub const RELEASED_PER_COMMAND_MAX: usize = 200;
/// The maximal number of compensation subscriptions that one command triggers or deletes.
pub const COMPENSATIONS_PER_COMMAND_MAX: usize = 200;
/// The number of earlier process ids that a migrated instance remembers.
pub const FORMER_PROCESS_IDS_MAX: usize = 16;
/// The time after which the failed cycle of a timer start event is evaluated again, ms.
pub const FAILED_CYCLE_RETRY_MS: i64 = 10_000;
/// The maximal number of runtime instructions of a process instance.
pub const RUNTIME_INSTRUCTIONS_MAX: usize = 100;
/// The maximal number of enclosing scopes that are visited.
pub const SCOPE_WALK_MAX: usize = 1_000;
/// The maximal depth of calls between process instances, as in Zeebe.
pub const CALL_DEPTH_MAX: usize = 1_000;
/// The maximal number of element instances of a process instance whose cold rows come back together.
pub const SCOPES_WANTED_MAX: usize = 64;
/// The same for a query, which may show the whole instance.
pub const SCOPES_WANTED_BY_QUERY_MAX: usize = 2_000;
/// The number of ranges of cold rows after which no more are wanted back at once.
pub const RANGES_WANTED_SOFT: usize = 256;
/// The size of cold rows after which no more are prefetched, bytes.
pub const BYTES_WANTED_SOFT: usize = 4 << 20;
/// The most rows that a purge deletes from a partition. The shard does nothing else meanwhile.
pub const PURGED_ROWS_MAX: usize = 500_000;
/// The largest total size of these rows, in bytes. They must fit into memory twice.
pub const PURGED_BYTES_MAX: usize = 64 << 20;
/// The maximal size of an input collection in the log, bytes. A larger one is only cached.
pub const COLLECTION_BYTES_STORED_MAX: usize = (16 << 20) - 1_024;
/// The maximal number of cached input collections.
pub const COLLECTIONS_RETAINED: usize = 16;
/// The maximal size of cached input collections, bytes. A single larger one is still cached.
pub const COLLECTION_BYTES_RETAINED: usize = 16 << 20;
/// The maximal size of a list that is written completely when an item changes, bytes. For longer lists only the item is
/// written.
pub const LIST_BYTES_WRITTEN_WHOLE: usize = 4 << 10;
/// The maximal number of instances that one command of a multi-instance body activates.
pub const INSTANCES_IN_ACTIVATE_BATCH: usize = 500;
/// The maximum number of elements that one request, job result or expression activates in an ad-hoc sub-process.
pub const AD_HOC_ACTIVATIONS_MAX: usize = 1_000;
/// The maximum number of active inner flows of an ad-hoc sub-process. One command must be able to cancel all of them.
pub const AD_HOC_FLOWS_MAX: usize = 10_000;
/// The maximum size of the output collection of an ad-hoc sub-process, in bytes.
pub const AD_HOC_OUTPUT_BYTES_MAX: usize = MESSAGE_BYTES;
/// The maximal partition id. Keys contain it in 13 bits, including the sign.
pub const PARTITION_ID_MAX: u32 = 4_095;
/// The maximal number of changes to the set of brokers. All of them are stored, because they determine where partitions
/// were created.
pub const ROSTERS_MAX: usize = 1024;
/// The maximal number of topics besides the default one. Each range of added partitions counts as another topic.
pub const TOPICS_MAX: usize = 256;
/// The maximal length of a topic's name, bytes.
pub const TOPIC_NAME_BYTES_MAX: usize = 64;
/// The maximal length of a tenant id, characters, as in Zeebe.
pub const TENANT_ID_CHARS_MAX: usize = 31;
/// The maximum number of job policies of a topic.
pub const JOB_POLICIES_MAX: usize = 256;
/// The maximum size of the job policies of a topic, bytes.
pub const TOPIC_JOB_POLICIES_BYTES_MAX: usize = 64 << 10;
/// The same for all topics. They share the metadata store with the cluster's configuration.
pub const JOB_POLICIES_BYTES_MAX: usize = 1 << 20;
/// The maximum length of a job type that has a policy, bytes.
pub const JOB_POLICY_TYPE_BYTES_MAX: usize = 256;
/// The maximum length of a setting of a job policy, bytes.
pub const JOB_SETTING_BYTES_MAX: usize = 1_024;
/// The highest concurrency, rate or burst.
pub const JOB_LIMIT_MAX: i64 = 1_000_000_000;
/// The maximum length of the key that a policy gives to a job, bytes.
pub const JOB_KEY_BYTES_MAX: usize = 256;
/// The number of jobs, accounts or buckets that one step of the permit protocol visits.
pub const PERMIT_ITEMS_MAX: usize = 256;
/// The number of rows of a retired limit that one step deletes.
pub const PERMIT_ROWS_REMOVED_MAX: i64 = 2_000;
/// How long a message about permits can be unacknowledged before it is sent again, ms.
pub const PERMIT_RESEND_INTERVAL_MS: i64 = 250;
/// How long a partition keeps permits that others wait for after a worker has passed over their jobs, ms.
pub const DECLINED_PERMIT_MS: i64 = 100;
/// How long a partition keeps shared permits that others wait for, ms. It doubles while workers come too late.
pub const PERMIT_LEASE_MS: i64 = 1_000;
/// How often that time doubles at most.
pub const PERMIT_LEASE_DOUBLINGS_MAX: i64 = 5;
/// How long a partition keeps the stock of a key or a host without using it, ms.
pub const PERMIT_STOCK_MS: i64 = 10_000;
/// The number of permits that a partition keeps in stock for one queue.
pub const PERMIT_STOCK_MAX: i64 = 8_192;
/// How long a new job of a limited key waits for the reports of older ones from other partitions, ms.
pub const KEY_ORDER_DELAY_MS: i64 = 50;
/// How long a grant can be unacknowledged before its partition loses its unsent permits, ms. It is longer than an election.
pub const PERMIT_STALL_MS: i64 = 5_000;
/// How long a corrected host key applies to new jobs, ms. It is short because a secret can change.
pub const HOST_ALIAS_MS: i64 = 2_000;
/// The number of hosts in all named limits.
pub const LIMITED_HOSTS_MAX: usize = 256;
/// The number of corrected host keys that a partition remembers.
pub const HOST_ALIASES_MAX: usize = 1_024;
/// The default time for which an idempotency key is stored, ms.
pub const IDEMPOTENCY_MS: i64 = 24 * 3_600_000;
/// The time between the expiry of the oldest idempotency key and its deletion, so that keys are deleted in batches, ms.
pub const IDEMPOTENCY_EXPIRY_DELAY_MS: i64 = 1_000;
/// The maximum number of idempotency keys that one sweep deletes.
pub const IDEMPOTENCY_KEYS_EXPIRED_MAX: i64 = 1_024;
/// The maximum size of an awaited result that is stored with an idempotency key, bytes.
pub const IDEMPOTENT_RESULT_BYTES_MAX: usize = 256 << 10;

const _: () = assert!(RECORDS_IN_BATCH_SOFT < RECORDS_IN_BATCH_MAX);
// The `camunda` context has each variable of both scopes twice.
const _: () = assert!(4 * (CLUSTER_VARIABLE_BYTES_MAX + 8 * CLUSTER_VARIABLES_MAX) < ANSWER_BYTES_MAX);
const _: () = assert!(
    tidemill_model::limits::STATIC_BUSINESS_ID_CHARS_MAX == tidemill_record::limits::BUSINESS_ID_CHARS_MAX
);
const _: () = assert!(JOB_FIELDS_BYTES * JOBS_IN_ACTIVATION_MAX < MESSAGE_BYTES);
const _: () = assert!(DUE_IN_SWEEP_MAX <= COMMANDS_IN_BATCH);
const _: () = assert!(EXPIRED_IN_SWEEP_MAX * 4 < RECORDS_IN_BATCH_MAX);
const _: () = assert!(CHILDREN_IN_TERMINATE_BATCH < RECORDS_IN_BATCH_SOFT);
const _: () = assert!(AD_HOC_FLOWS_MAX + 3 * AD_HOC_ACTIVATIONS_MAX < RECORDS_IN_BATCH_MAX);
const _: () = assert!(LISTED_MAX <= ELEMENTS_SEARCHED_MAX);
const _: () = assert!(BATCH_BYTES_SOFT > MESSAGE_BYTES);

/// The maximum size of a row of the identity directory, bytes.
pub const IDENTITY_ROW_BYTES_MAX: i64 = 512 << 10;
/// The maximum size of all these rows, bytes.
pub const IDENTITY_BYTES_MAX: i64 = 64 << 20;
/// The maximum size of a console session, bytes.
pub const SESSION_BYTES_MAX: usize = 64 << 10;
/// A smaller session counts with this size, so that [`SESSIONS_BYTES_MAX`] also limits the number of sessions.
pub const SESSION_BYTES_CHARGED_MIN: usize = 3 << 10;
/// The size of all sessions above which those that expire first are evicted, bytes.
pub const SESSIONS_BYTES_MAX: i64 = 10_000 * SESSION_BYTES_CHARGED_MIN as i64;
/// The maximum number of expired sessions that are deleted when a session is stored.
pub const SESSIONS_EXPIRED_PER_COMMAND_MAX: usize = 100;

/// The maximal number of global task listeners, from the API and from the configuration file each.
pub const GLOBAL_LISTENERS_MAX: usize = 100;
