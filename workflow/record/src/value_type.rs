//! The value types of records, with the names and numbers of Zeebe's record protocol (`io.camunda:zeebe-protocol`
//! 8.9.0-rc2).

/// Declares [`ValueType`] and the table of its names.
macro_rules! value_types {
    ($($(#[$doc:meta])* $variant:ident = $number:literal $name:literal,)+) => {
        /// The type of a record's value. The number is part of stored records and of messages.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
        #[repr(u8)]
        #[allow(missing_docs, reason = "the names are the protocol's own")]
        pub enum ValueType { $($(#[$doc])* $variant = $number),+ }

        const TABLE: &[(ValueType, &str)] = &[$((ValueType::$variant, $name)),+];
    };
}

value_types! {
    Job = 0 "JOB",
    Deployment = 4 "DEPLOYMENT",
    ProcessInstance = 5 "PROCESS_INSTANCE",
    Incident = 6 "INCIDENT",
    Message = 10 "MESSAGE",
    MessageSubscription = 11 "MESSAGE_SUBSCRIPTION",
    ProcessMessageSubscription = 12 "PROCESS_MESSAGE_SUBSCRIPTION",
    JobBatch = 14 "JOB_BATCH",
    Timer = 15 "TIMER",
    MessageStartEventSubscription = 16 "MESSAGE_START_EVENT_SUBSCRIPTION",
    Variable = 17 "VARIABLE",
    VariableDocument = 18 "VARIABLE_DOCUMENT",
    ProcessInstanceCreation = 19 "PROCESS_INSTANCE_CREATION",
    Error = 20 "ERROR",
    ProcessInstanceResult = 21 "PROCESS_INSTANCE_RESULT",
    Process = 22 "PROCESS",
    DeploymentDistribution = 23 "DEPLOYMENT_DISTRIBUTION",
    ProcessEvent = 24 "PROCESS_EVENT",
    Decision = 25 "DECISION",
    DecisionRequirements = 26 "DECISION_REQUIREMENTS",
    DecisionEvaluation = 27 "DECISION_EVALUATION",
    ProcessInstanceModification = 28 "PROCESS_INSTANCE_MODIFICATION",
    Escalation = 29 "ESCALATION",
    SignalSubscription = 30 "SIGNAL_SUBSCRIPTION",
    Signal = 31 "SIGNAL",
    ResourceDeletion = 32 "RESOURCE_DELETION",
    CommandDistribution = 33 "COMMAND_DISTRIBUTION",
    ProcessInstanceBatch = 34 "PROCESS_INSTANCE_BATCH",
    MessageBatch = 35 "MESSAGE_BATCH",
    Form = 36 "FORM",
    UserTask = 37 "USER_TASK",
    ProcessInstanceMigration = 38 "PROCESS_INSTANCE_MIGRATION",
    CompensationSubscription = 39 "COMPENSATION_SUBSCRIPTION",
    MessageCorrelation = 40 "MESSAGE_CORRELATION",
    User = 41 "USER",
    Clock = 42 "CLOCK",
    Authorization = 43 "AUTHORIZATION",
    Resource = 44 "RESOURCE",
    Tenant = 45 "TENANT",
    Group = 46 "GROUP",
    MappingRule = 47 "MAPPING_RULE",
    IdentitySetup = 48 "IDENTITY_SETUP",
    Role = 49 "ROLE",
    BatchOperationCreation = 50 "BATCH_OPERATION_CREATION",
    BatchOperationExecution = 51 "BATCH_OPERATION_EXECUTION",
    BatchOperationChunk = 52 "BATCH_OPERATION_CHUNK",
    AdHocSubProcessInstruction = 53 "AD_HOC_SUB_PROCESS_INSTRUCTION",
    BatchOperationLifecycleManagement = 54 "BATCH_OPERATION_LIFECYCLE_MANAGEMENT",
    BatchOperationPartitionLifecycle = 55 "BATCH_OPERATION_PARTITION_LIFECYCLE",
    AsyncRequest = 56 "ASYNC_REQUEST",
    UsageMetric = 57 "USAGE_METRIC",
    MultiInstance = 58 "MULTI_INSTANCE",
    RuntimeInstruction = 59 "RUNTIME_INSTRUCTION",
    BatchOperationInitialization = 60 "BATCH_OPERATION_INITIALIZATION",
    ClusterVariable = 61 "CLUSTER_VARIABLE",
    HistoryDeletion = 62 "HISTORY_DELETION",
    ConditionalSubscription = 63 "CONDITIONAL_SUBSCRIPTION",
    ConditionalEvaluation = 64 "CONDITIONAL_EVALUATION",
    GlobalListenerBatch = 65 "GLOBAL_LISTENER_BATCH",
    Expression = 66 "EXPRESSION",
    JobMetricsBatch = 67 "JOB_METRICS_BATCH",
    GlobalListener = 68 "GLOBAL_LISTENER",
    /// Camunda 8.10 has this name. The number is not part of its protocol.
    ProcessInstanceBusinessId = 235 "PROCESS_INSTANCE_BUSINESS_ID",
    /// Not part of Zeebe's protocol: users, roles, groups, tenants and console sessions.
    Identity = 230 "IDENTITY",
    /// Not part of Zeebe's protocol: named entries of cluster-wide state.
    Metadata = 231 "METADATA",
    /// Not part of Zeebe's protocol: an element instance that nothing can wake.
    DeadEnd = 232 "DEAD_END",
    /// Not part of Zeebe's protocol: the limits and retry settings of job types.
    JobPolicy = 233 "JOB_POLICY",
    /// Not part of Zeebe's protocol: the accounting of job limits.
    JobPermit = 234 "JOB_PERMIT",
    /// Not part of Zeebe's protocol: a request that must create at most one process instance.
    IdempotencyKey = 236 "IDEMPOTENCY_KEY",
    /// Not part of Zeebe's protocol: the deletion of all process data, between tests.
    Purge = 248 "PURGE",
    /// Not part of Zeebe's protocol: one item of a long list changed.
    VariableItem = 249 "VARIABLE_ITEM",
    /// Not part of Zeebe's protocol: the catalog of topics.
    Topic = 250 "TOPIC",
    /// Not part of Zeebe's protocol: the brokers of the cluster, and the replicas of partitions that moved.
    Cluster = 251 "CLUSTER",
    /// Not part of Zeebe's protocol: work that waits for the resumption of a suspended process instance.
    Deferral = 240 "DEFERRAL",
    /// Not part of Zeebe's protocol: the work of a partition while its topic gains partitions.
    TopicGrowth = 242 "TOPIC_GROWTH",
    Scale = 253 "SCALE",
    Checkpoint = 254 "CHECKPOINT",
}

/// The types by their numbers. Each record that is read asks for its own.
static BY_NUMBER: [Option<ValueType>; 256] = {
    let mut types = [None; 256];
    let mut index = 0;
    while index < TABLE.len() {
        types[TABLE[index].0 as usize] = Some(TABLE[index].0);
        index += 1;
    }
    types
};

impl ValueType {
    /// The protocol's name, as exporters print it.
    pub fn name(self) -> &'static str {
        TABLE.iter().find(|(value_type, _)| *value_type == self).map_or("UNKNOWN", |(_, name)| name)
    }

    /// The type with this number.
    pub fn from_number(number: u8) -> Option<Self> {
        BY_NUMBER[usize::from(number)]
    }

    /// The type with this name, as exporters print it.
    pub fn from_name(name: &str) -> Option<Self> {
        TABLE.iter().find(|(_, other)| *other == name).map(|(value_type, _)| *value_type)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_are_unique() {
        for (value_type, name) in TABLE {
            assert_eq!(ValueType::from_name(name), Some(*value_type));
            assert_eq!(ValueType::from_number(*value_type as u8), Some(*value_type));
            assert_eq!(value_type.name(), *name);
        }
        assert_eq!(ValueType::from_number(255), None);
    }
}
