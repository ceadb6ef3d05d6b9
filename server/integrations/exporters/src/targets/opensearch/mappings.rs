//! The strict mappings of all record types. Fields that Zeebe 8.6 has are mapped as in its exporter.
//!
//! A test compares these tables with the value definitions in `tidemill_record`, and fails for a field without a mapping.

use serde_json::{Map, Value, json};
use tidemill_record::ValueType;

use self::Kind::{Boolean, Date, Integer, Keyword, Long, Object, Stored, Text, Variable};

/// Longer variable values are not indexed. With up to four bytes per character, this fits Lucene's limit for a term.
const INDEXED_CHARACTERS_MAX: u32 = 8191;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Keyword,
    /// A keyword that is indexed only if it is short enough.
    Variable,
    Text,
    Long,
    Integer,
    Boolean,
    Date,
    /// Kept in the document, but not indexed. This keeps users' variables out of the mapping.
    Stored,
    Object(Fields),
}

/// Groups of fields. Each lists the names of the fields of one kind, separated by spaces.
type Fields = &'static [(Kind, &'static str)];

const HEADER: Fields = &[
    (Keyword, "intent recordType rejectionType valueType brokerVersion"),
    (Text, "rejectionReason"),
    (Long, "position sourceRecordPosition key sequence operationReference"),
    (Integer, "partitionId recordVersion"),
    (Date, "timestamp"),
    (Stored, "authorizations"),
];

const JOB_RESULT_CORRECTIONS: Fields = &[
    (Keyword, "assignee dueDate followUpDate"),
    (Text, "candidateGroupsList candidateUsersList"),
    (Integer, "priority"),
];

const JOB_RESULT: Fields = &[
    (Keyword, "type correctedAttributes"),
    (Text, "deniedReason"),
    (Boolean, "denied isCompletionConditionFulfilled isCancelRemainingInstances"),
    (Object(JOB_RESULT_CORRECTIONS), "corrections"),
    (Object(&[(Keyword, "elementId"), (Stored, "variables")]), "activateElements"),
];

const GLOBAL_LISTENER: Fields =
    &[(Keyword, "id type eventTypes"), (Integer, "retries priority"), (Boolean, "afterNonGlobal")];

/// The fields of a job. Zeebe maps the deadline differently in jobs and in batches of jobs.
#[rustfmt::skip]
const fn job(deadline: Kind) -> [(Kind, &'static str); 9] {
    [
        (Keyword, "type bpmnProcessId worker tenantId jobKind jobListenerEventType tags businessId traceparent"),
        (Text, "elementId errorMessage errorCode changedAttributes"),
        (Long, "elementInstanceKey processInstanceKey processDefinitionKey retries retryBackoff recurringTime timeout"),
        (Long, "rootProcessInstanceKey"),
        (Integer, "processDefinitionVersion priority"),
        (Stored, "customHeaders variables"),
        (Keyword, "jobLeaseToken"),
        (Object(JOB_RESULT), "result"),
        (deadline, "deadline"),
    ]
}

const PROCESS: Fields = &[
    (Keyword, "bpmnProcessId versionTag tenantId"),
    (Text, "resourceName"),
    (Long, "version processDefinitionKey deploymentKey"),
    (Boolean, "duplicate"),
    (Stored, "resource checksum"),
];

const DECISION: Fields = &[
    (Keyword, "decisionId decisionName decisionRequirementsId versionTag tenantId"),
    (Long, "version decisionKey decisionRequirementsKey deploymentKey"),
    (Boolean, "duplicate"),
];

const DECISION_REQUIREMENTS: Fields = &[
    (Keyword, "decisionRequirementsId decisionRequirementsName namespace tenantId"),
    (Text, "resourceName"),
    (Long, "decisionRequirementsVersion decisionRequirementsKey"),
    (Boolean, "duplicate"),
    (Stored, "resource checksum"),
];

const FORM: Fields = &[
    (Keyword, "formId versionTag tenantId"),
    (Text, "resourceName"),
    (Long, "version formKey deploymentKey"),
    (Boolean, "duplicate"),
    (Stored, "resource checksum"),
];

const RESOURCE: Fields = &[
    (Keyword, "resourceId versionTag tenantId"),
    (Text, "resourceName"),
    (Long, "version resourceKey deploymentKey"),
    (Boolean, "duplicate"),
    (Stored, "resource checksum"),
];

const MATCHED_RULE: Fields = &[
    (Keyword, "ruleId"),
    (Long, "ruleIndex"),
    (Object(&[(Keyword, "outputId outputName"), (Stored, "outputValue")]), "evaluatedOutputs"),
];

const EVALUATED_DECISION: Fields = &[
    (Keyword, "decisionId decisionName decisionType tenantId"),
    (Long, "decisionKey decisionVersion"),
    (Stored, "decisionOutput"),
    (Object(&[(Keyword, "inputId inputName"), (Stored, "inputValue")]), "evaluatedInputs"),
    (Object(MATCHED_RULE), "matchedRules"),
];

const MAPPING_INSTRUCTION: Fields = &[(Keyword, "sourceElementId targetElementId")];

const VARIABLE_INSTRUCTION: Fields = &[(Keyword, "elementId"), (Stored, "variables")];

const ACTIVATE_INSTRUCTION: Fields = &[
    (Keyword, "elementId"),
    (Long, "ancestorScopeKey ancestorScopeKeys"),
    (Object(VARIABLE_INSTRUCTION), "variableInstructions"),
];

const MOVE_INSTRUCTION: Fields = &[
    (Keyword, "sourceElementId targetElementId"),
    (Long, "sourceElementInstanceKey ancestorScopeKey"),
    (Boolean, "inferAncestorScopeFromSourceHierarchy useSourceParentKeyAsAncestorScopeKey"),
    (Object(VARIABLE_INSTRUCTION), "variableInstructions"),
];

#[rustfmt::skip]
const VALUES: &[(ValueType, Fields)] = &[
    (ValueType::AdHocSubProcessInstruction, &[
        (Keyword, "tenantId"),
        (Long, "adHocSubProcessInstanceKey processInstanceKey"),
        (Boolean, "cancelRemainingInstances completionConditionFulfilled"),
        (Object(&[(Keyword, "elementId"), (Stored, "variables")]), "activateElements"),
    ]),
    (ValueType::BatchOperationChunk, &[(Long, "batchOperationKey firstIndex itemKeys processInstanceKeys")]),
    (ValueType::BatchOperationCreation, &[
        (Keyword, "changedAttributes autoMapping"),
        (Long, "timeout priority"),
        (Keyword, "batchOperationType actorType actorId tenantId"),
        (Text, "entityFilter"),
        (Long, "batchOperationKey targetProcessDefinitionKey retries operationReference"),
        (Object(MAPPING_INSTRUCTION), "mappingInstructions"),
    ]),
    (ValueType::BatchOperationExecution, &[
        (Keyword, "state"),
        (Text, "errorMessage"),
        (Long, "batchOperationKey index itemKey processInstanceKey elementInstanceKey"),
    ]),
    (ValueType::BatchOperationLifecycleManagement, &[
        (Text, "reason"),
        (Long, "batchOperationKey revision watchMs"),
        (Integer, "itemsPerSecond canaryItems canaryPartition failedPercentMax"),
    ]),
    (ValueType::Clock, &[(Long, "time offset added")]),
    (ValueType::Cluster, &[
        (Text, "brokers former zones preferredZones replicationFactors"),
        (Keyword, "cause"),
        (Long, "change"),
        (Integer, "partition firstPartition"),
    ]),
    (ValueType::ClusterVariable, &[(Keyword, "name scope tenantId"), (Variable, "value"), (Stored, "metadata")]),
    (ValueType::CommandDistribution, &[
        (Keyword, "queueId valueType intent"),
        (Integer, "partitionId"),
        (Stored, "commandValue"),
    ]),
    (ValueType::CompensationSubscription, &[
        (Keyword, "compensableActivityId throwEventId compensationHandlerId tenantId"),
        (Long, "processInstanceKey processDefinitionKey throwEventInstanceKey compensationHandlerInstanceKey"),
        (Long, "compensableActivityScopeKey compensableActivityInstanceKey"),
        (Stored, "variables"),
    ]),
    (ValueType::ConditionalEvaluation, &[
        (Keyword, "tenantId"),
        (Long, "processDefinitionKey"),
        (Stored, "variables"),
        (Object(&[(Long, "processDefinitionKey processInstanceKey")]), "startedProcessInstances"),
    ]),
    (ValueType::ConditionalSubscription, &[
        (Keyword, "bpmnProcessId catchEventId variableNames variableEvents tenantId"),
        (Text, "condition"),
        (Long, "scopeKey elementInstanceKey processInstanceKey processDefinitionKey"),
        (Boolean, "interrupting failed satisfied"),
    ]),
    (ValueType::Decision, DECISION),
    (ValueType::DecisionEvaluation, &[
        (Keyword, "decisionId decisionName decisionRequirementsId bpmnProcessId elementId tenantId"),
        (Keyword, "evaluationFailureMessage failedDecisionId"),
        (Long, "decisionVersion decisionKey decisionRequirementsKey processDefinitionKey processInstanceKey elementInstanceKey"),
        (Stored, "decisionOutput variables"),
        (Object(EVALUATED_DECISION), "evaluatedDecisions"),
    ]),
    (ValueType::DecisionRequirements, DECISION_REQUIREMENTS),
    (ValueType::Deployment, &[
        (Keyword, "tenantId"),
        (Long, "deploymentKey"),
        (Object(&[(Text, "resourceName"), (Stored, "resource")]), "resources"),
        (Object(PROCESS), "processesMetadata"),
        (Object(DECISION), "decisionsMetadata"),
        (Object(DECISION_REQUIREMENTS), "decisionRequirementsMetadata"),
        (Object(FORM), "formMetadata"),
        (Object(RESOURCE), "resourceMetadata"),
    ]),
    (ValueType::DeploymentDistribution, &[(Integer, "partitionId")]),
    (ValueType::Error, &[(Text, "exceptionMessage stacktrace"), (Long, "errorEventPosition processInstanceKey")]),
    (ValueType::Escalation, &[
        (Keyword, "escalationCode throwElementId catchElementId tenantId"),
        (Long, "processInstanceKey"),
    ]),
    (ValueType::Form, FORM),
    (ValueType::GlobalListener, GLOBAL_LISTENER),
    (ValueType::GlobalListenerBatch, &[
        (Long, "globalListenerBatchKey"),
        (Integer, "firstPartition"),
        (Object(GLOBAL_LISTENER), "listeners"),
    ]),
    (ValueType::Resource, RESOURCE),
    (ValueType::HistoryDeletion, &[(Keyword, "resourceType tenantId"), (Long, "resourceKey")]),
    (ValueType::Incident, &[
        (Keyword, "errorType bpmnProcessId elementId tenantId"),
        (Text, "errorMessage"),
        (Long, "processDefinitionKey processInstanceKey elementInstanceKey jobKey variableScopeKey"),
        (Long, "elementInstancePath processDefinitionPath"),
        (Integer, "callingElementPath"),
    ]),
    (ValueType::Job, &job(Long)),
    (ValueType::JobBatch, &[
        (Integer, "fromPriority"),
        (Boolean, "withLease"),
        (Keyword, "type worker tenantIds processIds"),
        (Long, "timeout jobKeys fromKey"),
        (Integer, "maxJobsToActivate"),
        (Boolean, "truncated"),
        (Object(&job(Date)), "jobs"),
    ]),
    (ValueType::Message, &[
        (Keyword, "name messageId tenantId businessId"),
        (Text, "correlationKey"),
        (Long, "timeToLive deadline"),
        (Stored, "variables"),
    ]),
    (ValueType::MessageBatch, &[(Long, "messageKeys")]),
    (ValueType::MessageCorrelation, &[
        (Keyword, "name tenantId businessId"),
        (Text, "correlationKey"),
        (Long, "messageKey processInstanceKey requestId"),
        (Integer, "requestStreamId"),
        (Stored, "variables"),
    ]),
    (ValueType::MessageStartEventSubscription, &[
        (Keyword, "messageName bpmnProcessId startEventId tenantId"),
        (Text, "correlationKey"),
        (Long, "processDefinitionKey processInstanceKey messageKey"),
        (Stored, "variables"),
    ]),
    (ValueType::MessageSubscription, &[
        (Keyword, "messageName bpmnProcessId tenantId businessId messageBusinessId formerProcessIds"),
        (Integer, "slot"),
        (Text, "correlationKey"),
        (Long, "processInstanceKey elementInstanceKey messageKey publishedAt"),
        (Boolean, "interrupting ordered"),
        (Stored, "variables"),
    ]),
    (ValueType::Process, PROCESS),
    (ValueType::ProcessEvent, &[
        (Keyword, "targetElementId tenantId"),
        (Long, "scopeKey processInstanceKey processDefinitionKey"),
        (Stored, "variables"),
    ]),
    (ValueType::ProcessInstance, &[
        (Keyword, "bpmnProcessId elementId bpmnElementType bpmnEventType tenantId traceparent"),
        (Long, "processDefinitionKey processInstanceKey flowScopeKey parentProcessInstanceKey parentElementInstanceKey"),
        (Integer, "version"),
    ]),
    (ValueType::ProcessInstanceBatch, &[(Keyword, "tenantId"), (Long, "processInstanceKey batchElementInstanceKey index")]),
    (ValueType::ProcessInstanceBusinessId, &[
        (Long, "replacedKey"),
        (Keyword, "businessId bpmnProcessId messageName tenantId"),
        (Text, "correlationKey"),
        (Long, "processInstanceKey processDefinitionKey messageKey"),
        (Boolean, "called late"),
        (Stored, "variables"),
    ]),
    (ValueType::ProcessInstanceCreation, &[
        (Keyword, "bpmnProcessId tenantId tags businessId traceparent startedBy idempotencyKey"),
        (Boolean, "formSubmission"),
        (Long, "processDefinitionKey processInstanceKey"),
        (Integer, "version"),
        (Stored, "variables"),
        (Object(&[(Keyword, "elementId")]), "startInstructions"),
        (Object(&[(Keyword, "afterElementId")]), "runtimeInstructions"),
    ]),
    (ValueType::ProcessInstanceMigration, &[
        (Long, "processInstanceKey targetProcessDefinitionKey"),
        (Object(MAPPING_INSTRUCTION), "mappingInstructions"),
    ]),
    (ValueType::ProcessInstanceModification, &[
        (Keyword, "tenantId"),
        (Long, "processInstanceKey ancestorScopeKeys"),
        (Object(&[(Long, "elementInstanceKey")]), "terminateInstructions"),
        (Object(ACTIVATE_INSTRUCTION), "activateInstructions"),
        (Object(MOVE_INSTRUCTION), "moveInstructions"),
    ]),
    (ValueType::ProcessInstanceResult, &[
        (Keyword, "bpmnProcessId tenantId tags businessId"),
        (Long, "processDefinitionKey processInstanceKey"),
        (Integer, "version"),
        (Stored, "variables"),
    ]),
    (ValueType::ProcessMessageSubscription, &[
        (Keyword, "messageName bpmnProcessId correlationKey tenantId businessId formerProcessIds"),
        (Text, "elementId"),
        (Long, "processInstanceKey elementInstanceKey messageKey deliverySequence publishedAt"),
        (Boolean, "interrupting ordered"),
        (Stored, "variables"),
    ]),
    (ValueType::Identity, &[(Long, "revision")]),
    (ValueType::Metadata, &[(Keyword, "name"), (Long, "revision")]),
    (ValueType::JobPolicy, &[(Integer, "firstPartition")]),
    (ValueType::JobPermit, &[(Integer, "itemCount")]),
    (ValueType::IdempotencyKey, &[(Long, "processInstanceKey processDefinitionKey")]),
    (ValueType::DeadEnd, &[
        (Keyword, "bpmnProcessId reason elementId tenantId"),
        (Long, "processDefinitionKey processInstanceKey parentElementInstanceKey elementInstanceKey calledProcessInstanceKey"),
    ]),
    (ValueType::Purge, &[(Keyword, "tenantId")]),
    (ValueType::RuntimeInstruction, &[(Keyword, "elementId tenantId"), (Long, "processInstanceKey")]),
    (ValueType::Deferral, &[
        (Keyword, "valueType tenantId"),
        (Long, "processInstanceKey targetKey occurredAt rank"),
        (Integer, "attempt"),
    ]),
    (ValueType::MultiInstance, &[(Keyword, "bpmnProcessId tenantId"), (Long, "processInstanceKey")]),
    (ValueType::ResourceDeletion, &[(Keyword, "tenantId"), (Long, "resourceKey")]),
    (ValueType::Signal, &[(Keyword, "signalName tenantId"), (Stored, "variables")]),
    (ValueType::SignalSubscription, &[
        (Keyword, "signalName bpmnProcessId catchEventId tenantId"),
        (Long, "processDefinitionKey catchEventInstanceKey"),
    ]),
    (ValueType::Timer, &[
        (Keyword, "targetElementId tenantId"),
        (Text, "errorMessage"),
        (Long, "elementInstanceKey dueDate processDefinitionKey processInstanceKey"),
        (Integer, "repetitions"),
    ]),
    (ValueType::Topic, &[
        (Keyword, "name tenantId stage"),
        (Text, "placement"),
        (Integer, "firstPartition partitionCount replicationFactor extends"),
    ]),
    (ValueType::TopicGrowth, &[(Keyword, "stage step"), (Integer, "partitionRanges")]),
    (ValueType::UserTask, &[
        (Keyword, "assignee dueDate followUpDate externalFormReference bpmnProcessId tenantId"),
        (Keyword, "completedBy caller callerGroups permitted claimable"),
        (Text, "candidateGroupsList candidateUsersList changedAttributes action elementId deniedReason"),
        (Long, "userTaskKey formKey creationTimestamp elementInstanceKey processInstanceKey processDefinitionKey"),
        (Integer, "processDefinitionVersion priority listenerIndex"),
        (Stored, "variables customHeaders"),
        (Object(GLOBAL_LISTENER), "globalListeners"),
    ]),
    (ValueType::Variable, &[
        (Keyword, "name bpmnProcessId tenantId"),
        (Variable, "value"),
        (Long, "scopeKey processInstanceKey processDefinitionKey"),
    ]),
    (ValueType::VariableDocument, &[(Keyword, "updateSemantics tenantId"), (Long, "scopeKey"), (Stored, "variables")]),
    (ValueType::VariableItem, &[
        (Keyword, "name bpmnProcessId tenantId"),
        (Variable, "value"),
        (Long, "scopeKey processInstanceKey processDefinitionKey"),
        (Integer, "index"),
    ]),
];

fn mapping(kind: Kind) -> Value {
    match kind {
        Keyword => json!({ "type": "keyword" }),
        Variable => json!({ "type": "keyword", "ignore_above": INDEXED_CHARACTERS_MAX }),
        Text => json!({ "type": "text" }),
        Long => json!({ "type": "long" }),
        Integer => json!({ "type": "integer" }),
        Boolean => json!({ "type": "boolean" }),
        Date => json!({ "type": "date" }),
        Stored => json!({ "type": "object", "enabled": false }),
        Object(fields) => {
            let fields =
                fields.iter().flat_map(|(kind, names)| names.split(' ').map(move |name| (name, *kind)));
            let properties: Map<_, _> = fields.map(|(name, kind)| (name.to_owned(), mapping(kind))).collect();
            json!({ "dynamic": "strict", "properties": properties })
        }
    }
}

/// The value types that the broker can write.
pub fn value_types() -> impl Iterator<Item = ValueType> {
    VALUES.iter().map(|(value_type, _)| *value_type)
}

/// The mapping of the fields that all records have.
pub fn of_header() -> Value {
    mapping(Object(HEADER))
}

/// The mapping of the field `value`. A type that the broker does not implement has no fields.
pub fn of_value(value_type: ValueType) -> Value {
    let fields = VALUES.iter().find(|(other, _)| *other == value_type).map(|(_, fields)| *fields);
    json!({ "dynamic": "strict", "properties": { "value": mapping(Object(fields.unwrap_or_default())) } })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::path::Path;

    use super::*;

    /// The JSON names and Rust types of the printed fields, by struct.
    type Definitions = BTreeMap<String, Vec<(String, String)>>;

    fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
        let found = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
        found.unwrap_or_else(|| panic!("cannot find '{start}' and '{end}' in: {text}")).0.trim()
    }

    /// Parses the invocations of `record_value!`. Printing a value would not reveal optional fields or the items of lists.
    fn definitions(directory: &Path) -> Definitions {
        let mut definitions = Definitions::new();
        for file in fs::read_dir(directory).unwrap() {
            let text = fs::read_to_string(file.unwrap().path()).unwrap();
            let code: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
            for invocation in code.join("\n").split("\nrecord_value! {").skip(1) {
                let fields = between(invocation, "{", "\n    }").split_terminator(';').map(str::trim);
                let fields = fields.filter(|field| !field.starts_with("hidden")).map(|field| {
                    (field.rsplit('"').nth(1).unwrap().to_owned(), between(field, ":", "=").to_owned())
                });
                definitions.insert(between(invocation, "", "{").to_owned(), fields.collect());
            }
        }
        // These fields are printed without the macro.
        let field = |name: &str, rust_type: &str| (name.to_owned(), rust_type.to_owned());
        definitions.insert("TerminateInstruction".to_owned(), vec![field("elementInstanceKey", "i64")]);
        definitions.insert("EncodedJobResult".to_owned(), definitions["JobResultValue"].clone());
        let distribution = definitions.get_mut("CommandDistributionValue").unwrap();
        distribution.extend([field("intent", "&'a str"), field("commandValue", "Document<'a>")]);
        definitions
    }

    fn check(
        path: &str,
        rust_type: &str,
        mapping: &Value,
        definitions: &Definitions,
        problems: &mut Vec<String>,
    ) {
        let item = rust_type.trim_start_matches("List<'a, ").trim_end_matches('>').trim_end_matches("<'a");
        if let Some(fields) = definitions.get(item) {
            assert!(!fields.is_empty(), "{item} has no fields");
            for (name, rust_type) in fields {
                check(
                    &format!("{path}.{name}"),
                    rust_type,
                    &mapping["properties"][name],
                    definitions,
                    problems,
                );
            }
            return;
        }
        let suitable: &[&str] = match item {
            "i64" => &["long", "date"],
            "i32" => &["integer", "long"],
            "bool" => &["boolean"],
            "Document" | "&'a [u8]" => &["object"],
            "PackedValue" => &["object", "keyword"],
            _ => &["keyword", "text"],
        };
        if !suitable.iter().any(|name| mapping["type"] == *name) {
            problems.push(format!(
                "{path} ({rust_type}) needs one of the mappings {suitable:?}, but has {mapping}"
            ));
        }
    }

    #[test]
    fn every_field_of_every_value_type_has_a_suitable_mapping() {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../workflow/record/src");
        let (definitions, mut problems) = (definitions(&sources.join("value")), Vec::new());
        let printer = fs::read_to_string(sources.join("print.rs")).unwrap();
        let arms: Vec<&str> =
            between(&printer, "match $value_type {", "_ =>").split("ValueType::").skip(1).collect();
        for arm in &arms {
            let (variant, name) = (between(arm, "", "=>"), between(arm, "value::", "<"));
            let value_type = value_types().find(|value_type| format!("{value_type:?}") == variant);
            let mapping =
                of_value(value_type.unwrap_or_else(|| panic!("the value type {variant} has no mapping")));
            check(variant, name, &mapping["properties"]["value"], &definitions, &mut problems);
        }
        assert!(problems.is_empty(), "update the tables in {}:\n{}", file!(), problems.join("\n"));
        assert_eq!(arms.len(), VALUES.len(), "a mapping is duplicated or has no value definition");
    }
}
