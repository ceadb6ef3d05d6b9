//! Selects the records and partitions that a sink exports.

use tidemill_cluster::Topic;
use tidemill_record::value::{self, Value};
use tidemill_record::{DEFAULT_TENANT, Intent, JobBatchIntent, RecordType, RecordView, ValueType};

use crate::definition::Common;

/// A validated filter. An empty list does not restrict anything.
#[derive(Clone, Debug)]
pub struct Filter {
    record_types: Vec<RecordType>,
    value_types: Vec<ValueType>,
    intents: Vec<(ValueType, Intent)>,
    processes: Vec<String>,
    topics: Vec<String>,
    tenants: Vec<String>,
}

/// Accepts `process-instance` for `PROCESS_INSTANCE`.
fn constant(name: &str) -> String {
    name.trim().to_ascii_uppercase().replace('-', "_")
}

/// Parses the name of a value type in a setting.
pub(crate) fn value_type(name: &str) -> Result<ValueType, String> {
    ValueType::from_name(&constant(name)).ok_or_else(|| {
        format!("'{name}' is not a value type; examples are PROCESS_INSTANCE, JOB and INCIDENT")
    })
}

fn record_type(name: &str) -> Result<RecordType, String> {
    match constant(name).as_str() {
        "REJECTION" => Some(RecordType::CommandRejection),
        other => RecordType::from_name(other),
    }
    .ok_or_else(|| format!("'{name}' is not a record type; use event, command or rejection"))
}

/// Parses `CREATED`, which matches all value types, or `JOB.CREATED`.
fn intents(name: &str) -> Result<Vec<(ValueType, Intent)>, String> {
    let (types, intent) = match name.split_once('.') {
        Some((of, intent)) => (vec![value_type(of)?], intent),
        None => ((0..=u8::MAX).filter_map(ValueType::from_number).collect(), name),
    };
    let intent = constant(intent);
    let found: Vec<_> =
        types.into_iter().filter_map(|of| Some((of, Intent::from_name(of, &intent)?))).collect();
    if found.is_empty() {
        return Err(format!("'{name}' is not an intent; examples are ELEMENT_COMPLETED and JOB.CREATED"));
    }
    Ok(found)
}

/// Lists are often written as `a, b`, and no name starts or ends with a space.
fn trimmed(names: &[String]) -> Vec<String> {
    names.iter().map(|name| name.trim().to_owned()).collect()
}

fn allows<T: PartialEq<U>, U: ?Sized>(list: &[T], item: &U) -> bool {
    list.is_empty() || list.iter().any(|allowed| allowed == item)
}

impl Filter {
    /// Validates the settings.
    pub(crate) fn new(settings: &Common) -> Result<Self, String> {
        let intents: Vec<_> = settings.intents.iter().map(|name| intents(name)).collect::<Result<_, _>>()?;
        Ok(Self {
            record_types: settings
                .record_types
                .iter()
                .map(|name| record_type(name))
                .collect::<Result<_, _>>()?,
            value_types: settings
                .value_types
                .iter()
                .map(|name| value_type(name))
                .collect::<Result<_, _>>()?,
            intents: intents.concat(),
            processes: trimmed(&settings.processes),
            topics: trimmed(&settings.topics),
            tenants: trimmed(&settings.tenants),
        })
    }

    /// The value types that are exported. If the settings name none, the filter is restricted to `defaults`.
    pub fn value_types_or(&mut self, defaults: impl Iterator<Item = ValueType>) -> &[ValueType] {
        if self.value_types.is_empty() {
            self.value_types.extend(defaults);
        }
        &self.value_types
    }

    /// Whether the partitions of a topic are exported.
    pub fn covers(&self, topic: &Topic) -> bool {
        let tenant = if topic.tenant.is_empty() { DEFAULT_TENANT } else { &topic.tenant };
        allows(&self.topics, &topic.name) && allows(&self.tenants, tenant)
    }

    /// Whether it is limited to some processes.
    pub fn selects_processes(&self) -> bool {
        !self.processes.is_empty()
    }

    /// Whether the instances of a process are exported.
    pub fn allows_process(&self, id: &str) -> bool {
        allows(&self.processes, id)
    }

    /// Whether it selects anything other than all events.
    pub fn selects_records(&self) -> bool {
        self.record_types != [RecordType::Event] || !self.value_types.is_empty() || !self.intents.is_empty()
    }

    /// Whether JOB_BATCH ACTIVATED is exported. It belongs to no single process.
    pub fn matches_activations(&self) -> bool {
        allows(&self.record_types, &RecordType::Event)
            && allows(&self.value_types, &ValueType::JobBatch)
            && allows(&self.intents, &(ValueType::JobBatch, JobBatchIntent::Activated.into()))
            && self.processes.is_empty()
    }

    /// Whether a record is exported.
    pub fn matches(&self, record: &RecordView<'_>) -> bool {
        let header = &record.header;
        allows(&self.record_types, &header.record_type)
            && allows(&self.value_types, &header.value_type)
            && allows(&self.intents, &(header.value_type, header.intent))
            && (self.processes.is_empty() || process_id(record).is_some_and(|id| allows(&self.processes, id)))
    }
}

/// The `bpmnProcessId` of a record, if its value has one.
fn process_id<'a>(record: &RecordView<'a>) -> Option<&'a str> {
    macro_rules! field_of {
        ($($value_type:ident => $value:ident),+) => {
            match record.header.value_type {
                $(ValueType::$value_type => value::$value::take(record.body).ok().map(|it| it.bpmn_process_id),)+
                _ => None,
            }
        };
    }
    field_of!(
        ConditionalSubscription => ConditionalSubscriptionValue,
        DeadEnd => DeadEndValue,
        DecisionEvaluation => DecisionEvaluationValue,
        Incident => IncidentValue,
        Job => JobValue,
        MessageStartEventSubscription => MessageStartEventSubscriptionValue,
        MessageSubscription => MessageSubscriptionValue,
        MultiInstance => MultiInstanceValue,
        Process => ProcessValue,
        ProcessInstance => ProcessInstanceValue,
        ProcessInstanceCreation => ProcessInstanceCreationValue,
        ProcessInstanceResult => ProcessInstanceResultValue,
        ProcessMessageSubscription => ProcessMessageSubscriptionValue,
        SignalSubscription => SignalSubscriptionValue,
        UserTask => UserTaskValue,
        Variable => VariableValue,
        VariableItem => VariableItemValue
    )
}
