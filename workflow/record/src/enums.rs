//! The enumerations in record headers and values. Their numbers are part of the encoding, their names are what
//! exporters print.

use crate::{Field, Input, Malformed, Out, ValueType};

macro_rules! named_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$mark:meta])? $variant:ident = $number:literal $text:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
        #[repr(u8)]
        #[allow(missing_docs, reason = "the names are the protocol's own")]
        pub enum $name { $($(#[$mark])? $variant = $number),+ }

        impl $name {
            /// The name that exporters print.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $text),+ }
            }

            /// The variant with this number.
            pub fn from_number(number: u8) -> Option<Self> {
                match number { $($number => Some(Self::$variant),)+ _ => None }
            }

            /// The variant with this name.
            pub fn from_name(name: &str) -> Option<Self> {
                match name { $($text => Some(Self::$variant),)+ _ => None }
            }
        }

        enum_field!($name, concat!("the name of a ", stringify!($name)));
    };
}

/// Implements [`Field`] for an enumeration that is encoded by number and shown in JSON by name.
macro_rules! enum_field {
    ($name:ident, $expected:expr) => {
        impl<'a> Field<'a> for $name {
            const EXPECTED: &'static str = $expected;

            fn put<O: Out>(&self, out: &mut O) {
                out.put(&[*self as u8]);
            }

            fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
                let number = input.take(1)?[0];
                Self::from_number(number).ok_or(input.malformed(Self::EXPECTED))
            }

            fn print(&self, out: &mut String) {
                out.push('"');
                out.push_str(self.name());
                out.push('"');
            }

            fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
                json.as_str().and_then(Self::from_name).map(|variant| out.push(variant as u8)).is_some()
            }
        }
    };
}

named_enum! {
    /// The record type.
    RecordType { Event = 0 "EVENT", Command = 1 "COMMAND", CommandRejection = 2 "COMMAND_REJECTION" }
}

named_enum! {
    /// The specific cause of a rejection. It is sent in responses, and is not stored in the log.
    RejectionCause {
        Other = 0 "OTHER", FormDataChanged = 1 "FORM_DATA_CHANGED", FormRuleViolated = 2 "FORM_RULE_VIOLATED",
        UserExcluded = 3 "USER_EXCLUDED", IdempotencyKeyReused = 4 "IDEMPOTENCY_KEY_REUSED",
    }
}

named_enum! {
    /// Why a command was rejected; `NullVal` on all other records.
    RejectionType {
        InvalidArgument = 0 "INVALID_ARGUMENT", NotFound = 1 "NOT_FOUND", AlreadyExists = 2 "ALREADY_EXISTS",
        InvalidState = 3 "INVALID_STATE", ProcessingError = 4 "PROCESSING_ERROR",
        ExceededBatchRecordSize = 5 "EXCEEDED_BATCH_RECORD_SIZE", Unauthorized = 6 "UNAUTHORIZED",
        Forbidden = 7 "FORBIDDEN", NullVal = 255 "NULL_VAL",
    }
}

named_enum! {
    /// The type of a BPMN element.
    BpmnElementType {
        Unspecified = 0 "UNSPECIFIED", Process = 1 "PROCESS", SubProcess = 2 "SUB_PROCESS",
        EventSubProcess = 3 "EVENT_SUB_PROCESS", StartEvent = 4 "START_EVENT",
        IntermediateCatchEvent = 5 "INTERMEDIATE_CATCH_EVENT", IntermediateThrowEvent = 6 "INTERMEDIATE_THROW_EVENT",
        BoundaryEvent = 7 "BOUNDARY_EVENT", EndEvent = 8 "END_EVENT", ServiceTask = 9 "SERVICE_TASK",
        ReceiveTask = 10 "RECEIVE_TASK", UserTask = 11 "USER_TASK", ManualTask = 12 "MANUAL_TASK", Task = 13 "TASK",
        ExclusiveGateway = 14 "EXCLUSIVE_GATEWAY", ParallelGateway = 15 "PARALLEL_GATEWAY",
        EventBasedGateway = 16 "EVENT_BASED_GATEWAY", InclusiveGateway = 17 "INCLUSIVE_GATEWAY",
        SequenceFlow = 18 "SEQUENCE_FLOW", MultiInstanceBody = 19 "MULTI_INSTANCE_BODY",
        CallActivity = 20 "CALL_ACTIVITY", BusinessRuleTask = 21 "BUSINESS_RULE_TASK",
        ScriptTask = 22 "SCRIPT_TASK", SendTask = 23 "SEND_TASK", AdHocSubProcess = 24 "AD_HOC_SUB_PROCESS",
        AdHocSubProcessInnerInstance = 25 "AD_HOC_SUB_PROCESS_INNER_INSTANCE",
    }
}

named_enum! {
    /// The type of event that an element catches or throws.
    BpmnEventType {
        Unspecified = 0 "UNSPECIFIED", None = 1 "NONE", Message = 2 "MESSAGE", Timer = 3 "TIMER",
        Signal = 4 "SIGNAL", Error = 5 "ERROR", Escalation = 6 "ESCALATION", Link = 7 "LINK",
        Terminate = 8 "TERMINATE", Compensation = 9 "COMPENSATION", Conditional = 10 "CONDITIONAL",
    }
}

named_enum! {
    /// Why an incident was raised.
    ErrorType {
        Unknown = 0 "UNKNOWN", IoMappingError = 1 "IO_MAPPING_ERROR", JobNoRetries = 2 "JOB_NO_RETRIES",
        ConditionError = 3 "CONDITION_ERROR", ExtractValueError = 4 "EXTRACT_VALUE_ERROR",
        CalledElementError = 5 "CALLED_ELEMENT_ERROR", UnhandledErrorEvent = 6 "UNHANDLED_ERROR_EVENT",
        MessageSizeExceeded = 7 "MESSAGE_SIZE_EXCEEDED", CalledDecisionError = 8 "CALLED_DECISION_ERROR",
        DecisionEvaluationError = 9 "DECISION_EVALUATION_ERROR", FormNotFound = 10 "FORM_NOT_FOUND",
        ExecutionListenerNoRetries = 11 "EXECUTION_LISTENER_NO_RETRIES",
        TaskListenerNoRetries = 12 "TASK_LISTENER_NO_RETRIES",
        AdHocSubProcessNoRetries = 13 "AD_HOC_SUB_PROCESS_NO_RETRIES", ResourceNotFound = 14 "RESOURCE_NOT_FOUND",
    }
}

named_enum! {
    /// What a job was created for.
    JobKind {
        BpmnElement = 0 "BPMN_ELEMENT", ExecutionListener = 1 "EXECUTION_LISTENER",
        TaskListener = 2 "TASK_LISTENER", AdHocSubProcess = 3 "AD_HOC_SUB_PROCESS",
    }
}

named_enum! {
    /// What the result of a job is meant for.
    JobResultType { UserTask = 0 "USER_TASK", AdHocSubProcess = 1 "AD_HOC_SUB_PROCESS" }
}

named_enum! {
    /// The listener event that a job handles.
    JobListenerEventType {
        Unspecified = 0 "UNSPECIFIED", Start = 1 "START", End = 2 "END", Creating = 3 "CREATING",
        Assigning = 4 "ASSIGNING", Updating = 5 "UPDATING", Completing = 6 "COMPLETING", Canceling = 7 "CANCELING",
        BeforeAll = 8 "BEFORE_ALL", Cancel = 9 "CANCEL",
    }
}

named_enum! {
    /// Who can read a cluster variable.
    ClusterVariableScope { Global = 0 "GLOBAL", Tenant = 1 "TENANT" }
}

named_enum! {
    /// What a batch operation does with each item.
    BatchOperationType {
        CancelProcessInstance = 0 "CANCEL_PROCESS_INSTANCE", ResolveIncident = 1 "RESOLVE_INCIDENT",
        MigrateProcessInstance = 2 "MIGRATE_PROCESS_INSTANCE",
        ModifyProcessInstance = 3 "MODIFY_PROCESS_INSTANCE",
        DeleteProcessInstance = 4 "DELETE_PROCESS_INSTANCE", DeleteDecisionInstance = 5 "DELETE_DECISION_INSTANCE",
        SuspendProcessInstance = 8 "SUSPEND_PROCESS_INSTANCE", ResumeProcessInstance = 9 "RESUME_PROCESS_INSTANCE",
        UpdateJob = 10 "UPDATE_JOB",
    }
}

impl BatchOperationType {
    /// The type of its items, if it deletes them from the history.
    pub fn deleted(self) -> Option<HistoryDeletionType> {
        match self {
            Self::DeleteProcessInstance => Some(HistoryDeletionType::ProcessInstance),
            Self::DeleteDecisionInstance => Some(HistoryDeletionType::DecisionInstance),
            _ => None,
        }
    }
}

named_enum! {
    /// The target of a history deletion. A resource is a process definition, a decision requirements graph or a form.
    HistoryDeletionType {
        ProcessInstance = 0 "PROCESS_INSTANCE", Resource = 1 "RESOURCE", DecisionInstance = 2 "DECISION_INSTANCE",
    }
}

named_enum! {
    /// The outcome for an item of a batch operation.
    BatchOperationItemState { Completed = 0 "COMPLETED", Failed = 1 "FAILED", Skipped = 2 "SKIPPED" }
}

named_enum! {
    /// Whether variables are set in the given scope only or propagated to the scopes that define them.
    VariableDocumentUpdateSemantic { Local = 0 "LOCAL", Propagate = 1 "PROPAGATE" }
}

named_enum! {
    /// The stage of a range of partitions. The initial range of a topic starts as `Active`, and an added one passes through
    /// all earlier stages in this order. A stage never decreases.
    #[derive(Default)]
    TopicStage {
        Creating = 0 "CREATING", Announcing = 1 "ANNOUNCING", Copying = 2 "COPYING", Moving = 3 "MOVING",
        Settling = 4 "SETTLING", #[default] Active = 5 "ACTIVE", Deleted = 6 "DELETED",
    }
}

named_enum! {
    /// Why the brokers of the cluster or their layout were changed. `Unknown` in the formats of releases up to 0.3.
    #[derive(Default)]
    ChangeCause {
        #[default] Unknown = 0 "UNKNOWN", Request = 1 "REQUEST", Cancellation = 2 "CANCELLATION",
        Failover = 3 "FAILOVER", AnnouncedZones = 4 "ANNOUNCED_ZONES",
    }
}

named_enum! {
    /// The work of a partition within a [`TopicStage`].
    GrowthStep {
        Done = 0 "DONE", CopySettings = 1 "COPY_SETTINGS", CopyResources = 2 "COPY_RESOURCES",
        AwaitLeftovers = 3 "AWAIT_LEFTOVERS", IndexLocks = 4 "INDEX_LOCKS", IndexMessages = 5 "INDEX_MESSAGES",
        IndexSubscriptions = 6 "INDEX_SUBSCRIPTIONS", IndexCorrelations = 7 "INDEX_CORRELATIONS",
        IndexClaims = 8 "INDEX_CLAIMS", SendSlots = 9 "SEND_SLOTS", Finish = 10 "FINISH",
    }
}

named_enum! {
    /// Selects the elements that a migration maps by ID in addition to its explicit mappings.
    AutoMapping { None = 0 "NONE", Elements = 1 "ELEMENTS", ElementsAndEvents = 2 "ELEMENTS_AND_EVENTS" }
}

named_enum! {
    /// The type of a warning in the plan of a migration or modification. The most serious ones come first.
    PlanWarningType {
        InstanceTerminated = 0 "INSTANCE_TERMINATED", JoinBlocked = 1 "JOIN_BLOCKED", IncidentRaised = 2 "INCIDENT_RAISED",
        ScopeTerminated = 3 "SCOPE_TERMINATED", CompensationDropped = 4 "COMPENSATION_DROPPED",
        TimerRestarted = 5 "TIMER_RESTARTED", TimerCanceled = 6 "TIMER_CANCELED", TimerOutdated = 7 "TIMER_OUTDATED",
        SubscriptionOutdated = 8 "SUBSCRIPTION_OUTDATED", SubscriptionClosed = 9 "SUBSCRIPTION_CLOSED",
        TimerStarted = 10 "TIMER_STARTED", SubscriptionOpened = 11 "SUBSCRIPTION_OPENED", SurplusToken = 12 "SURPLUS_TOKEN",
    }
}

named_enum! {
    /// The table that an item of JOB_PERMIT UPDATED changes. `Cleanup` deletes rows of a retired limit from all tables.
    PermitTable {
        Account = 0 "ACCOUNT", Loan = 1 "LOAN", Bucket = 2 "BUCKET", Limit = 3 "LIMIT", Link = 4 "LINK", Holder = 5 "HOLDER",
        Job = 6 "JOB", Cleanup = 7 "CLEANUP", Lender = 8 "LENDER", Rule = 9 "RULE", Pool = 10 "POOL", Credit = 11 "CREDIT",
        Place = 12 "PLACE", Linger = 13 "LINGER", Release = 14 "RELEASE", Alias = 15 "ALIAS", KeyError = 16 "KEY_ERROR",
    }
}

named_enum! {
    /// The progress of a job limit on a partition. It counts the activated jobs, waits until all other partitions have done
    /// that, and gives keys to the waiting jobs. A closing limit is retired, but has not reported its last activations yet.
    LimitPhase {
        Counting = 0 "COUNTING", Counted = 1 "COUNTED", Keying = 2 "KEYING", Active = 3 "ACTIVE", Retired = 4 "RETIRED",
        Closing = 5 "CLOSING",
    }
}

named_enum! {
    /// Who waits for the permits of a limit: only this partition, other partitions too, or nobody. In the last case, the
    /// partition may keep permits in stock.
    PermitMode { Own = 0 "OWN", Shared = 1 "SHARED", Stock = 2 "STOCK" }
}

named_enum! {
    /// The outcome of a process instance whose creator has awaited its result.
    AwaitedOutcome {
        NotAwaited = 0 "NOT_AWAITED", Running = 1 "RUNNING", Completed = 2 "COMPLETED", Canceled = 3 "CANCELED",
        TooLarge = 4 "TOO_LARGE",
    }
}

named_enum! {
    /// Why nothing can wake a process instance.
    StuckReason {
        Join = 1 "JOIN", MultiInstance = 2 "MULTI_INSTANCE", CalledProcessInstance = 3 "CALLED_PROCESS_INSTANCE",
        Banned = 4 "BANNED", IdleElement = 5 "IDLE_ELEMENT",
    }
}

enum_field!(ValueType, "the name of a value type");
