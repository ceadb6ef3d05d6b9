//! The classification of audit entries, with the names of Camunda's API.

macro_rules! named {
    ($($(#[$doc:meta])* $name:ident { $($variant:ident = $number:literal $text:literal),+ $(,)? })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "their names are those of the API")]
        pub enum $name { $($variant = $number),+ }

        impl $name {
            /// The stored numbers, which must never change, and their names in the API. 0 is reserved for "none".
            pub const NAMES: &[(i64, &str)] = &[$(($number, $text)),+];

            /// The number that is stored.
            pub fn number(self) -> i64 {
                self as i64
            }
        }
    )+};
}

named! {
    /// The type of a changed entity.
    EntityType {
        Authorization = 1 "AUTHORIZATION", Batch = 2 "BATCH", Client = 3 "CLIENT", Decision = 4 "DECISION",
        Group = 5 "GROUP", Incident = 6 "INCIDENT", Job = 7 "JOB", MappingRule = 8 "MAPPING_RULE",
        ProcessInstance = 9 "PROCESS_INSTANCE", Resource = 10 "RESOURCE", Role = 11 "ROLE", Tenant = 12 "TENANT",
        User = 13 "USER", UserTask = 14 "USER_TASK", Variable = 15 "VARIABLE",
    }
    /// The operation on an entity.
    OperationType {
        Assign = 1 "ASSIGN", Cancel = 2 "CANCEL", Complete = 3 "COMPLETE", Create = 4 "CREATE", Delete = 5 "DELETE",
        Evaluate = 6 "EVALUATE", Migrate = 7 "MIGRATE", Modify = 8 "MODIFY", Resolve = 9 "RESOLVE",
        Resume = 10 "RESUME", Suspend = 11 "SUSPEND", Unassign = 12 "UNASSIGN", Unknown = 13 "UNKNOWN",
        Update = 14 "UPDATE",
    }
    /// The category of an entry, for filtering.
    Category {
        Admin = 1 "ADMIN", DeployedResources = 2 "DEPLOYED_RESOURCES", UserTasks = 3 "USER_TASKS",
    }
    /// Whether a change succeeded.
    Outcome {
        Fail = 1 "FAIL", Success = 2 "SUCCESS",
    }
    /// The type of the caller that made a change.
    ActorType {
        Anonymous = 1 "ANONYMOUS", Client = 2 "CLIENT", Unknown = 3 "UNKNOWN", User = 4 "USER",
    }
    /// The action that a batch operation applies to each item.
    BatchType {
        AddVariable = 1 "ADD_VARIABLE", CancelProcessInstance = 2 "CANCEL_PROCESS_INSTANCE",
        DeleteDecisionDefinition = 3 "DELETE_DECISION_DEFINITION", DeleteDecisionInstance = 4 "DELETE_DECISION_INSTANCE",
        DeleteProcessDefinition = 5 "DELETE_PROCESS_DEFINITION", DeleteProcessInstance = 6 "DELETE_PROCESS_INSTANCE",
        MigrateProcessInstance = 7 "MIGRATE_PROCESS_INSTANCE", ModifyProcessInstance = 8 "MODIFY_PROCESS_INSTANCE",
        ResolveIncident = 9 "RESOLVE_INCIDENT", ResumeProcessInstance = 10 "RESUME_PROCESS_INSTANCE",
        SuspendProcessInstance = 11 "SUSPEND_PROCESS_INSTANCE", UpdateJob = 12 "UPDATE_JOB",
        UpdateVariable = 13 "UPDATE_VARIABLE",
    }
}

/// Classifies the audit entries of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditKind {
    pub(super) entity: EntityType,
    pub(super) operation: OperationType,
    pub(super) category: Category,
    pub(super) batch: Option<BatchType>,
    /// The type of the member that is assigned to the entity or removed from it.
    pub(super) member: Option<EntityType>,
}

impl AuditKind {
    /// An operation on an entity.
    pub const fn new(entity: EntityType, operation: OperationType) -> Self {
        use EntityType::*;
        let category = match entity {
            Authorization | Client | Group | MappingRule | Role | Tenant | User => Category::Admin,
            UserTask => Category::UserTasks,
            Batch | Decision | Incident | Job | ProcessInstance | Resource | Variable => {
                Category::DeployedResources
            }
        };
        Self { entity, operation, category, batch: None, member: None }
    }

    /// An operation on a broker, topic, backup or the clock. Camunda's API has no entity type for these.
    pub const fn admin(operation: OperationType) -> Self {
        Self { category: Category::Admin, ..Self::new(EntityType::Resource, operation) }
    }

    /// The creation of a batch operation.
    pub const fn batch(batch: BatchType) -> Self {
        Self { batch: Some(batch), ..Self::new(EntityType::Batch, OperationType::Create) }
    }

    /// Sets the type of the member that the second path parameter names.
    #[must_use]
    pub const fn with_member(self, member: EntityType) -> Self {
        Self { member: Some(member), ..self }
    }
}
