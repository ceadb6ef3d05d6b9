//! The capabilities of each release: formats and behavior that earlier releases cannot read or would ignore.

use super::Level;

macro_rules! capabilities {
    ($($level:ident { $($(#[$comment:meta])+ $name:ident,)+ })+) => {
        /// A format or a behavior that may be used once all brokers of a cluster support it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Capability {
            $($($(#[$comment])+ $name,)+)+
        }

        impl Capability {
            /// The first level that has it.
            #[inline]
            pub const fn level(self) -> Level {
                match self {
                    $($(Self::$name)|+ => Level::$level,)+
                }
            }
        }
    };
}

capabilities! {
    RELEASE_0_2 {
        /// The second versions of the events of instances, messages and signals, and the migration of compensation.
        SecondVersions,
        /// Tokens wait for each other at an inclusive gateway.
        InclusiveJoins,
        /// An item of a long list is changed without writing the whole list.
        ListItems,
        /// An expiring message keeps the processes that it has started busy.
        BusyMessages,
        /// A migration includes what has interrupted a scope.
        InterruptedMigration,
        /// Resources in encodings other than UTF-8.
        OtherEncodings,
        /// Batch operations.
        BatchOperations,
        /// A pinned or advanced clock.
        ClockControl,
        /// The correlation of a message while the client waits.
        MessageCorrelation,
        /// A poll continues after the jobs that it has skipped.
        JobCursors,
    }
    RELEASE_0_3 {
        /// The compact encoding of log entries.
        CompactEntries,
        /// Incremental checkpoints instead of whole snapshots.
        Checkpoints,
        /// Business IDs are assigned, inherited and kept unique.
        BusinessIds,
        /// Cluster variables.
        ClusterVariables,
        /// Suspended instances and their deferred events.
        Suspension,
        /// Instances that end after a given element.
        RuntimeInstructions,
        /// Conditional events, ad-hoc sub-processes, task listeners, linked resources and the other attributes in
        /// the engine's `deployment/level.rs`.
        ExtendedModels,
        /// Task listeners for all processes.
        GlobalListeners,
        /// Priorities of jobs, and updates of several attributes at once.
        JobUpdates,
        /// The header that tells a connector which branches its input expressions took.
        InputBranches,
        /// Messages between partitions are delivered in order.
        OrderedMessages,
        /// A client's trace context is stored with its instance.
        TraceContext,
        /// A migration converts a job-based user task.
        UserTaskMigration,
        /// A definition is deleted when its last instance has ended.
        DrainingDeletion,
        /// The deletion of history, and purges.
        HistoryDeletion,
        /// The types of batch operations after modification.
        ExtendedBatches,
        /// Topics grow and are deleted.
        TopicChanges,
        /// Zones, replication factors per topic, and growth from a single broker.
        Layouts,
        /// Users, roles and groups in the log.
        IdentityStore,
        /// Sinks.
        Sinks,
        /// Documents, and their backups.
        Documents,
        /// Backups include the history, which has no files per day.
        HistoryBackups,
        /// The audit log is copied to other brokers.
        AuditReplication,
    }
    RELEASE_0_4 {
        /// Cluster-wide settings, sinks and claims of replicas in the log of partition 1.
        MetadataStore,
        /// Partition 1 distributes the global listeners to all topics.
        DistributedListeners,
        /// A change of the cluster records its cause, and can be canceled.
        ChangeCancellation,
        /// A restore or a forced recovery is recorded, and skips positions.
        RecoveryRecords,
        /// The history's tail, saved instances and items of lists.
        HistoryTail,
        /// Commands carry their caller and the caller's permissions for tasks.
        TaskPermissions,
        /// Retry policies and limits of job types.
        JobPolicies,
        /// A job has the key of its root instance.
        JobRoots,
        /// Idempotency keys for the creation of instances, and nonces for the connector's requests.
        IdempotencyKeys,
        /// Instances that cannot continue are marked.
        DeadEnds,
        /// The deferred events of a suspended instance keep their order.
        OrderedDeferrals,
        /// The evaluation of a condition is recorded, and only its true results are deferred.
        ConditionResults,
        /// A multi-instance activity stores its input collection, and its output collection can grow.
        StoredCollections,
        /// A migration updates pending triggers, subscriptions and the former process IDs.
        MigratedEvents,
        /// A timer cycle that cannot be evaluated keeps its progress.
        FailedCycles,
        /// The resolution of an incident does not repeat the listeners that have run.
        ListenerRetries,
    }
    RELEASE_0_5 {
        /// Brokers exchange their epochs in the handshake, and the catalog has a term.
        Fencing,
        /// Timers and leases record their length, so that the clock can be set back after an error.
        ClockRepair,
        /// A subscription that is delayed on its way still gets the messages of its time.
        DelayedSubscriptions,
        /// A subscription that is migrated during a correlation records the process that the message was sent to.
        MigratedCorrelations,
        /// An instance and those that it has called catch up in one order, including signals and racing events.
        SharedDeferrals,
        /// Partition 1 schedules the job limits of all topics, including named limits and those of hosts.
        SharedLimits,
        /// A poll asks several partitions at once, and learns which ones are drained.
        ConcurrentPolls,
        /// Idempotency keys for events, and business IDs that are held as keys.
        EventIdempotency,
        /// The partition merges what a clerk submits, and checks exclusions.
        Submissions,
        /// The filters of a clerk's task list.
        TaskListFilters,
        /// A form is deleted when its last task has ended.
        DrainingForms,
        /// The deletion of a resource's history is a batch operation.
        DeletionOperations,
        /// A broadcast or a compensation continues in later entries from a fixed end, with indexed subscriptions.
        BoundedWalks,
        /// A fulfilled completion condition of a multi-instance activity is recorded.
        FulfilledConditions,
        /// A plan warns of surplus tokens.
        SurplusTokenWarnings,
        /// Timers in the spellings that only Zeebe's parser accepts.
        TimerSyntax,
        /// The history's settings belong to the cluster.
        InheritedSettings,
        /// The history's segments, lookups by key, and copies with a window.
        HistorySegments,
    }
}
