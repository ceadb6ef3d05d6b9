//! The state of a partition: its tables and queries of them. Only appliers write to it.
//!
//! Keys contain 128-bit hashes of texts. Collisions within a partition are practically impossible.

mod batch_operations;
mod business_ids;
mod catalog;
mod changes;
mod cluster_variables;
mod compensations;
mod conditions;
mod counters;
mod dead_ends;
mod decisions;
mod elements;
mod forms;
mod growth;
mod idempotency;
mod identity;
mod job_limits;
mod job_order;
mod job_scheduler;
mod jobs;
mod list_items;
mod messages;
mod pending;
mod processes;
mod purge;
mod related;
mod resources;
mod rows;
mod signals;
mod states;
mod suspension;
mod user_tasks;
mod validate;
mod variables;

pub use batch_operations::BatchItem;
pub use business_ids::{PendingStartRow, business_id_hash};
pub use catalog::FIRST_ROSTER;
pub use changes::StateSavepoint;
pub use cluster_variables::{ClusterVariableRow, cluster_variable_key};
pub use compensations::Relation;
pub use conditions::{ConditionId, condition_owner, condition_variable_hash};
pub use counters::{Counter, ShownTime, starts_later};
pub use elements::Trigger;
pub use growth::{SlotItem, SlotLocation, first_position, target_of};
pub use idempotency::{IdempotencyQueueRow, idempotency_entry};
pub use identity::{IdentitySummaryRow, identity_row_bytes, session_bytes};
pub use job_limits::{
    AccountId, AccountRow, BucketRow, INVALID_HASH, LimitRow, LinkRow, LoanRow, NO_RATES, NULL_HASH,
    PENDING_RENEWAL, PolicyRow, Rank, WHOLE_LIMIT,
};
pub use job_order::{JobHold, KeyTurn};
pub use job_scheduler::{CreditRow, LenderRow, LineEntry, PlaceId, PlaceRow, PoolRow, RuleRow};
pub use jobs::{JobPosition, prioritized_type, timer_owner};
pub use list_items::{ListSize, SIZE_INDEX};
pub use messages::{instance_slot, kept_until, retention_slot, texts_hash};
pub use related::Search;
pub use resources::resource_hashes;
pub(crate) use rows::number_row;
pub use rows::{
    BatchFailureRow, BatchLifecycleRow, BatchProgressRow, BytesRow, ElementRow, FormerProcessesRow,
    GrowthSourceRow, JobRow, LabelsRow, LatestDecisionRow, LatestFormRow, LatestProcessRow,
    MessageSubscriptionRow, MultiInstanceRow, NumberRow, ProcessMessageSubscriptionRow, StartSubscriptionRow,
    StartingMessageRow, TriggerRow, VariableRow,
};
pub use signals::signal_owner;
pub use states::{BatchState, ElementState, JobState, SubscriptionState};
pub use user_tasks::TaskTransitionRow;
pub use variables::VariableCollector;

use crate::table::{ChangedRows, Ordered, Table, tables};

tables! {
    /// The state of one partition.
    pub struct State {
        /// Counters by [`Counter`] number.
        1 => counters: Table<u8> = Table::new;
        /// Leftover commands of batches by position, as encoded records.
        2 => pending: Table<i64> = Table::ordered;
        /// Deployed processes: `ProcessValue`.
        3 => processes: Table<i64> = Table::ordered;
        /// Latest versions by hash of the process id.
        4 => latest_processes: Table<u128> = Table::new;
        /// Keys of processes by process id and version.
        5 => process_versions: Table<(u128, i64)> = Table::new;
        /// Element instances.
        6 => elements: Table<i64> = Table::spilling;
        /// Pairs of parent and child element instance.
        7 => children: Ordered<(i64, i64)> = Ordered::spilling;
        /// Taken sequence flows that wait at a join: scope, index of the gateway, index of the flow.
        8 => taken_flows: Table<(i64, u32, u32)> = Table::ordered;
        /// Variables by scope and name.
        9 => variables: Table<(i64, u128)> = Table::ordered_spilling;
        /// Event triggers by scope and event key.
        10 => triggers: Table<(i64, i64)> = Table::ordered;
        /// Jobs.
        11 => jobs: Table<i64> = Table::spilling;
        /// Activatable jobs by the hash of their type; those with a priority by its [`prioritized_type`].
        12 => activatable: Ordered<(u128, i64)> = Ordered::new;
        /// Activated jobs by deadline.
        13 => deadlines: Ordered<(i64, i64)> = Ordered::new;
        /// Failed jobs by the end of their back-off.
        14 => backoffs: Ordered<(i64, i64)> = Ordered::new;
        /// Timers: `TimerValue`.
        15 => timers: Table<i64> = Table::spilling;
        /// Timers by due date.
        16 => due_timers: Ordered<(i64, i64)> = Ordered::new;
        /// Timers by owner: an element instance, or a process with a start event.
        17 => element_timers: Ordered<(i64, i64)> = Ordered::spilling;
        /// Messages: `MessageValue`.
        18 => messages: Table<i64> = Table::new;
        /// Messages by name and correlation key.
        19 => messages_by_name: Ordered<(u128, i64)> = Ordered::new;
        /// Messages by deadline.
        20 => message_deadlines: Ordered<(i64, i64)> = Ordered::new;
        /// Messages by name, correlation key and id.
        21 => message_ids: Table<u128> = Table::new;
        /// Pairs of a message and the hash of a process id to which it was correlated.
        22 => correlated: Ordered<(i64, u128)> = Ordered::new;
        /// Message subscriptions on the partition of the message, by element instance and message name.
        23 => message_subscriptions: Table<(i64, u128)> = Table::ordered_spilling;
        /// These subscriptions by hash of name and correlation key.
        24 => subscriptions_by_name: Ordered<(u128, i64)> = Ordered::new;
        /// Message subscriptions on the partition of the process instance, by element instance and message name.
        25 => process_subscriptions: Table<(i64, u128)> = Table::ordered_spilling;
        /// Incidents: `IncidentValue`.
        26 => incidents: Table<i64> = Table::ordered;
        /// Incidents by element instance.
        27 => element_incidents: Table<i64> = Table::new;
        /// Incidents by job.
        28 => job_incidents: Table<i64> = Table::new;
        /// Banned process instances.
        29 => banned: Ordered<i64> = Ordered::new;
        /// Commands that are being distributed: `CommandDistributionValue`.
        30 => distributions: Table<i64> = Table::ordered;
        /// Distributions and the partitions that have not acknowledged them.
        31 => pending_distributions: Ordered<(i64, i64)> = Ordered::new;
        /// Unacknowledged subscription commands to other partitions: time of sending, element instance, message name,
        /// kind.
        32 => pending_subscriptions: Ordered<(i64, i64, u128, u8)> = Ordered::new;
        /// Signals of other partitions that were broadcast here, by distribution key.
        33 => received_signals: Ordered<i64> = Ordered::new;
        /// The time at which a subscription command was last sent, to find its entry in `pending_subscriptions`.
        34 => subscription_send_times: Table<(i64, u128, u8)> = Table::new;
        /// Deployed decision requirements: `DecisionRequirementsValue`.
        35 => requirements: Table<i64> = Table::ordered;
        /// Latest versions of decision requirements by hash of the id.
        36 => latest_requirements: Table<u128> = Table::new;
        /// Deployed decisions: `DecisionValue`.
        37 => decisions: Table<i64> = Table::new;
        /// Latest versions of decisions by hash of the id.
        38 => latest_decisions: Table<u128> = Table::new;
        /// Keys of decisions by requirements graph and hash of the id.
        39 => decisions_of_requirements: Table<(i64, u128)> = Table::ordered;
        /// Keys of decisions by deployment and hash of the id.
        40 => decisions_of_deployment: Table<(i64, u128)> = Table::new;
        /// Keys of the latest decisions by hash of id and version tag.
        41 => tagged_decisions: Table<u128> = Table::new;
        /// Partition ranges except the initial one of the default topic, by first partition, only on partition 1:
        /// `TopicValue`.
        42 => topics: Table<i64> = Table::ordered;
        /// Placements of moved partitions by partition id, and lists of brokers by change number, only on partition 1:
        /// `ClusterValue`. Change numbers are larger than all partition ids.
        43 => cluster: Table<i64> = Table::ordered;
        /// Keys of decisions by hash of the id and version.
        44 => decision_versions: Table<(u128, i64)> = Table::new;
        /// Keys of requirements graphs by hash of the id and version.
        45 => requirements_versions: Table<(u128, i64)> = Table::new;
        /// The number of running instances of each definition. There is no row for 0.
        46 => running: Table<i64> = Table::new;
        /// Processes that will be deleted with their last instance.
        47 => deleting: Ordered<i64> = Ordered::new;
        /// Subscriptions of message start events by process and message name.
        48 => message_starts: Table<(i64, u128)> = Table::ordered;
        /// These subscriptions by hash of the message name.
        49 => message_starts_by_name: Ordered<(u128, i64)> = Ordered::new;
        /// Process instances that were started by a message with a correlation key.
        50 => started_by: Table<i64> = Table::ordered;
        /// Hashes of process id and correlation key of these instances. Only one instance can be active for each.
        51 => started_with: Ordered<u128> = Ordered::new;
        /// Signal subscriptions: `SignalSubscriptionValue`.
        52 => signal_subscriptions: Table<i64> = Table::new;
        /// Signal subscriptions by hash of the signal name.
        53 => signal_names: Ordered<(u128, i64)> = Ordered::new;
        /// Signal subscriptions by owner: an element instance, or a process with a signal start event.
        54 => signal_owners: Ordered<(i64, i64)> = Ordered::new;
        /// Deployed forms: `FormValue`.
        55 => forms: Table<i64> = Table::ordered;
        /// Latest versions of forms by hash of the id.
        56 => latest_forms: Table<u128> = Table::new;
        /// Keys of forms by hash of the id and version.
        57 => form_versions: Table<(u128, i64)> = Table::new;
        /// Counters of active multi-instance bodies and their instances.
        58 => multi_instances: Table<i64> = Table::new;
        /// Keys of processes by deployment and hash of the id.
        59 => processes_of_deployment: Table<(i64, u128)> = Table::new;
        /// Keys of the latest processes by hash of id and version tag.
        60 => tagged_processes: Table<u128> = Table::new;
        /// Completed activities that can be compensated: `CompensationSubscriptionValue`.
        61 => compensations: Table<i64> = Table::new;
        /// Compensation subscriptions by process instance.
        62 => compensations_of: Ordered<(i64, i64)> = Ordered::new;
        /// Compensation subscriptions by their relations: the key of an element instance, a [`Relation`], the subscription.
        69 => compensation_relations: Ordered<(i64, i64, i64)> = Ordered::new;
        /// The number of execution listeners that were called, by element instance. There is no row for 0.
        63 => listener_indexes: Table<i64> = Table::new;
        /// Keys of forms by deployment and hash of the id.
        64 => forms_of_deployment: Table<(i64, u128)> = Table::new;
        /// Keys of the latest forms by hash of id and version tag.
        65 => tagged_forms: Table<u128> = Table::new;
        /// User tasks of the engine: `UserTaskValue`.
        66 => user_tasks: Table<i64> = Table::spilling;
        /// Keys of user tasks by element instance.
        67 => user_task_of: Table<i64> = Table::spilling;
        /// Items of list variables that have changed since the variable was written: scope, variable name, index.
        68 => list_items: Table<(i64, u128, u32)> = Table::ordered;
        /// Expired messages that are retained for a process: hash of name, correlation key and process id, and the
        /// message.
        80 => retained_messages: Ordered<(u128, i64)> = Ordered::new;
        /// Retained messages by message key.
        81 => retentions_by_message: Ordered<(i64, u128)> = Ordered::new;
        /// Messages whose clients wait for a process instance to receive them: `MessageCorrelationValue`.
        82 => message_correlations: Table<i64> = Table::ordered;
        /// Tags and business ids of the process instances that have some.
        83 => labels: Table<i64> = Table::spilling;
        /// Active root instances that have a business id, by the hash of process id and business id.
        135 => business_ids: Ordered<(u128, i64)> = Ordered::new;
        /// Instances that a message will start if it gets its business id, by message key and hash of the process id.
        136 => pending_starts: Table<(i64, u128)> = Table::ordered;
        /// The instance keys that business ids are reserved for, by the hash of process id and business id.
        137 => granted_claims: Table<u128> = Table::new;
        /// Claims that wait for a business id, by that hash and instance key: `BusinessIdValue`.
        138 => queued_claims: Table<(u128, i64)> = Table::ordered;
        /// Cluster variables by scope and hash of the name.
        139 => cluster_variables: Table<(u8, u128)> = Table::ordered;
        /// The keys of their last changes, including deletions, while an older change may still arrive.
        140 => cluster_variable_changes: Table<(u8, u128)> = Table::ordered;
        /// For each scope, the key below which all changes have arrived.
        141 => cluster_variable_watermarks: Table<u8> = Table::new;
        /// Batch operations: `BatchOperationCreationValue`.
        90 => batch_operations: Table<i64> = Table::ordered;
        /// Their last changes, with their states.
        91 => batch_lifecycles: Table<i64> = Table::new;
        /// Their progress on this partition.
        92 => batch_progress: Table<i64> = Table::new;
        /// Batch operations that may have something to do.
        93 => active_batches: Ordered<i64> = Ordered::new;
        /// Chunks of their items by operation and first index: `BatchOperationChunkValue`.
        94 => batch_items: Table<(i64, i64)> = Table::ordered;
        /// Their sweeps: operation, index of the first item, time.
        95 => batch_runs: Ordered<(i64, i64, i64)> = Ordered::new;
        /// Items that have failed or were skipped, by operation and index.
        96 => batch_failures: Table<(i64, i64)> = Table::ordered;
        /// Element instances that are watched for new incidents, by operation and index of the item.
        97 => batch_watched: Table<(i64, i64)> = Table::ordered;
        /// Active ad-hoc sub-processes and multi-instance bodies whose completion condition is fulfilled.
        105 => fulfilled_scopes: Ordered<i64> = Ordered::new;
        /// Transitions of user tasks that wait for task listeners, by element instance.
        115 => task_transitions: Table<i64> = Table::spilling;
        /// The global listeners from the API, in a single row: `GlobalListenerBatchValue`.
        116 => global_listeners: Table<u8> = Table::new;
        /// Activatable jobs whose priority is not 0: hash of the type, negated priority, key.
        125 => prioritized: Ordered<(u128, i64, i64)> = Ordered::new;
        /// RPA scripts and generic resources: `ResourceValue`.
        126 => resources: Table<i64> = Table::ordered;
        /// Keys of these resources by each of their [`resource_hashes`].
        127 => resource_index: Ordered<(u128, i64)> = Ordered::new;
        /// The highest version of a resource so far, by hash of the id. It is removed with the last version.
        128 => resource_versions: Table<u128> = Table::new;
        /// Conditional subscriptions by owner and key: `ConditionalSubscriptionValue`.
        145 => conditional_subscriptions: Table<(i64, i64)> = Table::ordered_spilling;
        /// These subscriptions by each scope around them and each of their variables: scope, hash of the name, owner, key.
        146 => condition_variables: Ordered<(i64, i64, i64, i64)> = Ordered::spilling;
        /// The subscriptions of conditional start events: process definition, key.
        147 => conditional_starts: Ordered<(i64, i64)> = Ordered::new;
        /// Suspended process instances.
        155 => suspended: Ordered<i64> = Ordered::new;
        /// Work that waits for a resumption, by process instance and key of the deferral: `DeferralValue`.
        156 => deferrals: Table<(i64, i64)> = Table::ordered;
        /// Input collections that release 0.3 stored during a suspension, by multi-instance body: `DeferralValue`.
        157 => frozen_collections: Table<i64> = Table::new;
        /// Runtime instructions: the process instance, and the hash of the element id after which it is terminated.
        158 => runtime_instructions: Ordered<(i64, u128)> = Ordered::new;
        /// Process instances that a runtime instruction is terminating.
        159 => interrupted_instances: Ordered<i64> = Ordered::new;
        /// Processes and forms whose history will be deleted when they have drained.
        160 => deleting_history: Ordered<i64> = Ordered::new;
        /// The deferrals that have a time, in the order of their release: process instance, time, rank, key.
        164 => deferral_order: Ordered<(i64, i64, i64, i64)> = Ordered::new;
        /// Input collections by multi-instance body: `MultiInstanceValue`.
        165 => input_collections: Table<i64> = Table::spilling;
        /// The process ids that instances had before their migrations: [`FormerProcessesRow`].
        166 => former_processes: Table<i64> = Table::spilling;
        /// The next deferral of each process instance that is not suspended, by root process instance, time, rank and key. The
        /// `NumberRow` is the process instance.
        167 => deferral_heads: Table<(i64, i64, i64, i64)> = Table::ordered;
        /// The latest `TimerValue` of each cycle of a start event, by the hashes of the process ID and the cycle's text.
        168 => start_schedules: Table<(u128, i64)> = Table::ordered;
        /// The time that a resumed root process instance has reached: `DeferralValue`.
        169 => lags: Table<i64> = Table::new;
        /// The identity directory by the revision that wrote each row, only on partition 1: `IdentityRowValue`.
        170 => identity_rows: Table<i64> = Table::ordered;
        /// The revisions of these rows by hash of the name.
        171 => identity_revisions: Table<u128> = Table::new;
        /// A single [`IdentitySummaryRow`].
        172 => identity_summary: Table<u8> = Table::new;
        /// Console sessions by hash of the id: `IdentityValue`.
        173 => sessions: Table<u128> = Table::new;
        /// Console sessions by expiry.
        174 => session_expiries: Ordered<(i64, u128)> = Ordered::new;
        /// The partitions of the topic and the progress of its last growth, in a single row: `GrowthValue`. It is empty if the
        /// topic has never grown.
        180 => growth: Table<u8> = Table::new;
        /// What an added partition has received, by sending partition.
        181 => growth_sources: Table<i64> = Table::new;
        /// The contents of the slots that this partition is handing over: handover position, and [`SlotItem`].
        182 => leaving: Ordered<(i64, u8, i64, u128)> = Ordered::new;
        /// The first partitions of added ranges that are not active yet, only on partition 1.
        183 => growing_topics: Ordered<i64> = Ordered::new;
        /// The metadata store by hash of the name, only on partition 1: `MetadataValue`.
        190 => metadata: Table<u128> = Table::ordered;
        /// Element instances that nothing can wake: `DeadEndValue`.
        191 => dead_ends: Table<i64> = Table::new;
        /// The number of dead ends among the children of an element instance. There is no row for 0.
        192 => dead_end_counts: Table<i64> = Table::new;
        /// The process instances among the dead ends.
        193 => stuck_instances: Ordered<i64> = Ordered::new;
        /// The job policies of the topic by hash of the job type: `JobPolicy`.
        200 => job_policies: Table<u128> = Table::ordered;
        /// Their limits by id, and retired ones whose rows are being deleted: [`LimitRow`].
        201 => job_limits: Table<i64> = Table::ordered;
        /// The limits that have a step to take.
        202 => unsettled_limits: Ordered<i64> = Ordered::new;
        /// The permits of this partition: [`AccountRow`].
        203 => permit_accounts: Table<AccountId> = Table::ordered;
        /// The accounts by the time of their next report.
        204 => due_accounts: Ordered<(i64, i64, i64)> = Ordered::new;
        /// The activated jobs that count towards a concurrency, with their accounts.
        205 => permit_holders: Ordered<(i64, i64, i64)> = Ordered::new;
        /// Activatable jobs that have a key: account, negated priority, job.
        206 => keyed_jobs: Ordered<(i64, i64, i64, i64)> = Ordered::new;
        /// The keys that have a permitted job, in the order of their turns.
        207 => key_turns: Ordered<KeyTurn> = Ordered::new;
        /// The lent permits of release 0.4 by account and partition: [`LoanRow`].
        208 => permit_loans: Table<(i64, i64, i64)> = Table::ordered;
        /// The loans that have a grant to send: partition, account.
        209 => unsent_loans: Ordered<(i64, i64, i64)> = Ordered::new;
        /// The token buckets of release 0.4: [`BucketRow`].
        210 => permit_buckets: Table<AccountId> = Table::ordered;
        /// The buckets by the time of their next refill.
        211 => due_buckets: Ordered<(i64, i64, i64)> = Ordered::new;
        /// The messages about permits by partition: [`LinkRow`].
        212 => permit_links: Table<i64> = Table::ordered;
        /// Idempotency keys by their numbers, which are below all other keys: `IdempotencyValue`.
        220 => idempotency_keys: Table<i64> = Table::spilling;
        /// The [`idempotency_entry`] of each key.
        221 => idempotency_index: Ordered<u64> = Ordered::new;
        /// A single [`IdempotencyQueueRow`].
        222 => idempotency_queue: Table<u8> = Table::new;
        /// The running instances and correlations whose outcome an idempotency key awaits, and the number of that key.
        223 => awaited_results: Ordered<(i64, i64)> = Ordered::new;
        /// Deferred signals that no event has received yet, by root process instance, name hash and rank: `DeferralValue`.
        230 => kept_signals: Table<(i64, i64, i64)> = Table::ordered;
        /// The messages that are kept for resumed process instances.
        231 => kept_messages: Ordered<i64> = Ordered::new;
        /// Deleted forms that open user tasks may still use: `FormValue`.
        232 => draining_forms: Table<i64> = Table::ordered;
        /// For each of them, by the key of its deletion and its own: the number of open user tasks that were created before.
        233 => form_drains: Table<(i64, i64)> = Table::ordered;
        /// The limits of all topics by id, only on partition 1: [`LenderRow`].
        240 => permit_lenders: Table<i64> = Table::ordered;
        /// The lenders whose rows are being deleted.
        241 => dropped_lenders: Ordered<i64> = Ordered::new;
        /// Their rules by lender and selector: [`RuleRow`].
        242 => permit_rules: Table<(i64, i64)> = Table::ordered;
        /// The pools in use: [`PoolRow`].
        243 => permit_pools: Table<i64> = Table::new;
        /// The pools by the time at which they are served again.
        244 => due_pools: Ordered<(i64, i64)> = Ordered::new;
        /// The lent permits by lender, queue and partition: [`CreditRow`].
        245 => permit_credits: Table<(i64, i64, i64)> = Table::ordered;
        /// The credits that have a grant to send: partition, lender, queue.
        246 => unsent_credits: Ordered<(i64, i64, i64)> = Ordered::new;
        /// The places of queues and lanes: [`PlaceRow`].
        247 => permit_places: Table<PlaceId> = Table::new;
        /// An index of `permit_places` by line.
        248 => permit_lines: Ordered<LineEntry> = Ordered::new;
        /// The canceled connector jobs that hold their permits until their calls are aborted.
        249 => lingering_jobs: Table<i64> = Table::new;
        /// An index of `lingering_jobs` by deadline.
        250 => due_lingering: Ordered<(i64, i64)> = Ordered::new;
        /// The host keys that the connector has reported, by the keys that the engine had guessed.
        251 => host_aliases: Table<i64> = Table::ordered;
        /// The last error of the key expression of each limit, as text.
        252 => key_errors: Table<i64> = Table::new;
        beside
        /// Element instances that the current entry has changed. Their rows in `elements` are old until it ends, so
        /// [`State::element`] and its neighbours are the way to them.
        changed_elements: ChangedRows<i64, ElementRow>;
        /// Whether history was deleted since [`crate::Spilling::take_erasure`]. It is not stored.
        has_erasure: bool;
    }
}
