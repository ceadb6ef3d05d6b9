//! The strict mappings of all record types, which are derived from the declarations of the values.

use serde_json::{Map, Value, json};
use tidemill_record::print::shape_of;
use tidemill_record::{Shape, ValueType};

use self::Kind::{Date, Integer, Keyword, Long, Stored, Text, Variable};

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
    Date,
    /// Kept in the document, but not indexed. This keeps users' variables out of the mapping.
    Stored,
}

/// Groups of fields. Each lists the paths of the fields of one kind, separated by spaces.
type Fields = &'static [(Kind, &'static str)];

const HEADER: Fields = &[
    (Keyword, "intent recordType rejectionType valueType brokerVersion"),
    (Text, "rejectionReason"),
    (Long, "position sourceRecordPosition key sequence operationReference"),
    (Integer, "partitionId recordVersion"),
    (Date, "timestamp"),
    (Stored, "authorizations"),
];

/// The fields whose mapping does not follow from their type, mostly to agree with Zeebe's exporter. An existing index
/// cannot change the mapping of a field.
#[rustfmt::skip]
const EXCEPTIONS: &[(ValueType, Fields)] = &[
    (ValueType::BatchOperationCreation, &[(Long, "priority retries"), (Text, "entityFilter")]),
    (ValueType::BatchOperationExecution, &[(Text, "errorMessage")]),
    (ValueType::BatchOperationLifecycleManagement, &[(Text, "reason")]),
    (ValueType::Cluster, &[(Text, "brokers former preferredZones replicationFactors zones")]),
    (ValueType::ClusterVariable, &[(Variable, "value")]),
    (ValueType::CommandDistribution, &[(Keyword, "intent"), (Stored, "commandValue")]),
    (ValueType::ConditionalSubscription, &[(Text, "condition")]),
    (ValueType::Decision, &[(Long, "version")]),
    (ValueType::DecisionEvaluation, &[
        (Long, "decisionVersion evaluatedDecisions.decisionVersion evaluatedDecisions.matchedRules.ruleIndex"),
    ]),
    (ValueType::DecisionRequirements, &[(Long, "decisionRequirementsVersion"), (Text, "resourceName")]),
    (ValueType::Deployment, &[
        (Long, "decisionRequirementsMetadata.decisionRequirementsVersion decisionsMetadata.version"),
        (Long, "formMetadata.version processesMetadata.version resourceMetadata.version"),
        (Text, "decisionRequirementsMetadata.resourceName formMetadata.resourceName processesMetadata.resourceName"),
        (Text, "resourceMetadata.resourceName resources.resourceName"),
    ]),
    (ValueType::Error, &[(Text, "exceptionMessage stacktrace")]),
    (ValueType::Form, &[(Long, "version"), (Text, "resourceName")]),
    (ValueType::Incident, &[(Text, "errorMessage")]),
    (ValueType::Job, &[
        (Long, "retries"),
        (Text, "changedAttributes elementId errorCode errorMessage result.corrections.candidateGroupsList"),
        (Text, "result.corrections.candidateUsersList result.deniedReason"),
    ]),
    (ValueType::JobBatch, &[
        (Date, "jobs.deadline"),
        (Long, "jobs.retries"),
        (Text, "jobs.changedAttributes jobs.elementId jobs.errorCode jobs.errorMessage"),
        (Text, "jobs.result.corrections.candidateGroupsList jobs.result.corrections.candidateUsersList"),
        (Text, "jobs.result.deniedReason"),
    ]),
    (ValueType::Message, &[(Text, "correlationKey")]),
    (ValueType::MessageCorrelation, &[(Text, "correlationKey")]),
    (ValueType::MessageStartEventSubscription, &[(Text, "correlationKey")]),
    (ValueType::MessageSubscription, &[(Text, "correlationKey")]),
    (ValueType::Process, &[(Long, "version"), (Text, "resourceName")]),
    (ValueType::ProcessInstanceBusinessId, &[(Text, "correlationKey")]),
    (ValueType::ProcessMessageSubscription, &[(Text, "elementId")]),
    (ValueType::Resource, &[(Long, "version"), (Text, "resourceName")]),
    (ValueType::Timer, &[(Text, "errorMessage")]),
    (ValueType::Topic, &[(Text, "placement")]),
    (ValueType::UserTask, &[(Text, "action candidateGroupsList candidateUsersList changedAttributes deniedReason elementId")]),
    (ValueType::Variable, &[(Variable, "value")]),
    (ValueType::VariableItem, &[(Variable, "value")]),
];

fn of_kind(kind: Kind) -> Value {
    match kind {
        Keyword => json!({ "type": "keyword" }),
        Variable => json!({ "type": "keyword", "ignore_above": INDEXED_CHARACTERS_MAX }),
        Text => json!({ "type": "text" }),
        Long => json!({ "type": "long" }),
        Integer => json!({ "type": "integer" }),
        Date => json!({ "type": "date" }),
        Stored => json!({ "type": "object", "enabled": false }),
    }
}

fn of_shape(shape: Shape) -> Option<Value> {
    Some(match shape {
        Shape::Hidden => return None,
        Shape::Text => of_kind(Keyword),
        Shape::Long => of_kind(Long),
        Shape::Integer => of_kind(Integer),
        Shape::Opaque => of_kind(Stored),
        Shape::Boolean => json!({ "type": "boolean" }),
        Shape::Object(fields) => {
            object(fields.iter().filter_map(|(name, it)| Some(((*name).into(), of_shape(*it)?))).collect())
        }
    })
}

fn object(properties: Map<String, Value>) -> Value {
    json!({ "dynamic": "strict", "properties": properties })
}

fn with_fields(mut mapping: Value, fields: Fields) -> Value {
    for (kind, path) in fields.iter().flat_map(|(kind, paths)| paths.split(' ').map(move |path| (kind, path)))
    {
        *path.split('.').fold(&mut mapping, |parent, name| &mut parent["properties"][name]) = of_kind(*kind);
    }
    mapping
}

/// The value types that the broker can write.
pub fn value_types() -> impl Iterator<Item = ValueType> {
    (0..=u8::MAX).filter_map(ValueType::from_number).filter(|value_type| shape_of(*value_type).is_some())
}

/// The mapping of the fields that all records have.
pub fn of_header() -> Value {
    with_fields(object(Map::new()), HEADER)
}

/// The mapping of the field `value`. A type that the broker does not implement has no fields.
pub fn of_value(value_type: ValueType) -> Value {
    let value = shape_of(value_type).and_then(of_shape).unwrap_or_else(|| object(Map::new()));
    let exceptions = EXCEPTIONS.iter().find(|(other, _)| *other == value_type).map(|(_, fields)| *fields);
    object(Map::from_iter([("value".into(), with_fields(value, exceptions.unwrap_or_default()))]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mappings_follow_the_declarations_and_the_exceptions() {
        let job = &of_value(ValueType::Job)["properties"]["value"]["properties"];
        let types = ["processInstanceKey", "type", "elementId", "variables"].map(|name| &job[name]["type"]);
        assert_eq!(types, ["long", "keyword", "text", "object"]);
        assert_eq!(job["result"]["properties"]["denied"]["type"], "boolean");
    }

    #[test]
    fn exceptions_name_declared_fields() {
        // The intent and the command of a distribution are printed by hand.
        for (value_type, fields) in EXCEPTIONS.iter().filter(|(it, _)| *it != ValueType::CommandDistribution)
        {
            let derived = shape_of(*value_type).and_then(of_shape).unwrap();
            for path in fields.iter().flat_map(|(_, paths)| paths.split(' ')) {
                let field = path.split('.').fold(&derived, |parent, name| &parent["properties"][name]);
                assert!(field["type"].is_string(), "{value_type:?} has no field {path}");
            }
        }
    }
}
