//! Formats records as the JSON lines of Zeebe's exporters.

use tidemill_base::ids::PartitionId;

use crate::value::{self, Value};
use crate::{
    DEFAULT_TENANT, Field, Intent, KeyForm, Malformed, RECORD_FORMAT_VERSION, RecordView, ValueType,
};

/// Evaluates `$use` with the value struct of a value type, or `$otherwise` for types that this broker does not use.
macro_rules! with_value {
    ($value_type:expr, $view:ident => $use:expr, $otherwise:expr) => {
        crate::print::with_value!(@match $value_type, $view => $use, $otherwise;
            Job: JobValue, JobBatch: JobBatchValue, Deployment: DeploymentValue,
            DeploymentDistribution: DeploymentDistributionValue, Process: ProcessValue,
            ProcessInstance: ProcessInstanceValue, ProcessInstanceCreation: ProcessInstanceCreationValue,
            ProcessInstanceModification: ProcessInstanceModificationValue,
            AdHocSubProcessInstruction: AdHocSubProcessInstructionValue,
            ProcessInstanceMigration: ProcessInstanceMigrationValue, ProcessInstanceResult: ProcessInstanceResultValue,
            ProcessInstanceBatch: ProcessInstanceBatchValue, ProcessEvent: ProcessEventValue, Incident: IncidentValue,
            Message: MessageValue, ProcessInstanceBusinessId: BusinessIdValue, ClusterVariable: ClusterVariableValue,
            Clock: ClockValue, Identity: IdentityValue, Metadata: MetadataValue, JobPolicy: JobPolicyValue,
            JobPermit: JobPermitValue, IdempotencyKey: IdempotencyValue, DeadEnd: DeadEndValue, Purge: PurgeValue,
            MultiInstance: MultiInstanceValue, Deferral: DeferralValue, RuntimeInstruction: RuntimeInstructionValue,
            HistoryDeletion: HistoryDeletionValue, BatchOperationCreation: BatchOperationCreationValue,
            BatchOperationChunk: BatchOperationChunkValue, BatchOperationExecution: BatchOperationExecutionValue,
            BatchOperationLifecycleManagement: BatchOperationLifecycleValue, MessageCorrelation: MessageCorrelationValue,
            MessageBatch: MessageBatchValue, MessageSubscription: MessageSubscriptionValue,
            ProcessMessageSubscription: ProcessMessageSubscriptionValue,
            MessageStartEventSubscription: MessageStartEventSubscriptionValue, Timer: TimerValue, Variable: VariableValue,
            VariableItem: VariableItemValue, VariableDocument: VariableDocumentValue,
            CommandDistribution: CommandDistributionValue, Decision: DecisionValue,
            DecisionRequirements: DecisionRequirementsValue, Resource: ResourceValue, Form: FormValue,
            DecisionEvaluation: DecisionEvaluationValue, ConditionalSubscription: ConditionalSubscriptionValue,
            ConditionalEvaluation: ConditionalEvaluationValue, SignalSubscription: SignalSubscriptionValue,
            Signal: SignalValue, Escalation: EscalationValue, CompensationSubscription: CompensationSubscriptionValue,
            GlobalListener: GlobalListenerValue, GlobalListenerBatch: GlobalListenerBatchValue, UserTask: UserTaskValue,
            ResourceDeletion: ResourceDeletionValue, Cluster: ClusterValue, TopicGrowth: GrowthValue, Topic: TopicValue,
            Error: ErrorValue,
        )
    };
    (@match $value_type:expr, $view:ident => $use:expr, $otherwise:expr; $($variant:ident: $value:ident,)*) => {
        match $value_type {
            $(ValueType::$variant => {
                type $view<'v> = value::$value<'v>;
                $use
            })*
            _ => $otherwise,
        }
    };
}
pub(crate) use with_value;

/// The printed fields of a value type; `None` if this broker does not write it.
pub fn shape_of(value_type: ValueType) -> Option<crate::Shape> {
    with_value!(value_type, View => Some(<View<'_> as Value<'_>>::SHAPE), None)
}

/// Prints a value as JSON.
///
/// # Errors
/// The value is malformed.
pub fn print_value_keys(
    value_type: ValueType,
    body: &[u8],
    form: KeyForm,
    out: &mut String,
) -> Result<(), Malformed> {
    if value_type == ValueType::CommandDistribution {
        return print_distribution(body, form, out);
    }
    with_value!(
        value_type,
        View => Value::print_keys(&<View<'_> as Value>::take(body)?, form, out),
        out.push_str("{}")
    );
    Ok(())
}

/// Validates an encoded value. The gateway checks all values from clients with it.
///
/// # Errors
/// [`Malformed`] when the bytes do not encode such a value.
pub fn check_value(value_type: ValueType, body: &[u8]) -> Result<(), Malformed> {
    if value_type == ValueType::CommandDistribution {
        let distribution = value::CommandDistributionValue::take(body)?;
        // A distribution never contains another distribution.
        if distribution.value_type != value_type && !distribution.command_value.is_empty() {
            return check_value(distribution.value_type, distribution.command_value);
        }
        let nested = distribution.value_type == value_type;
        return if nested {
            Err(crate::Input::new(body).malformed("a command's value type"))
        } else {
            Ok(())
        };
    }
    with_value!(value_type, View => <View<'_> as Value>::take(body).map(drop), Ok(()))
}

/// Appends a distribution with the value of the command that it contains.
fn print_distribution(body: &[u8], form: KeyForm, out: &mut String) -> Result<(), Malformed> {
    let distribution = value::CommandDistributionValue::take(body)?;
    distribution.print_keys(form, out);
    assert_eq!(out.pop(), Some('}'), "a value ends as an object");
    out.push_str(",\"intent\":");
    crate::escape_json(Intent(distribution.intent as u8).name(distribution.value_type), out);
    out.push_str(",\"commandValue\":");
    if distribution.command_value.is_empty() {
        out.push_str("null");
    } else {
        print_value_keys(distribution.value_type, distribution.command_value, form, out)?;
    }
    out.push('}');
    Ok(())
}

/// Appends the JSON of a record of `partition_id`, without a line end.
///
/// # Errors
/// [`Malformed`] when the value's bytes do not match the header.
pub fn print_record(
    partition_id: PartitionId,
    record: &RecordView<'_>,
    out: &mut String,
) -> Result<(), Malformed> {
    print_record_keys(partition_id, record, KeyForm::Numbers, out)
}

/// Like [`print_record`], with keys in the given form.
///
/// # Errors
/// See [`print_record`].
pub fn print_record_keys(
    partition_id: PartitionId,
    record: &RecordView<'_>,
    form: KeyForm,
    out: &mut String,
) -> Result<(), Malformed> {
    let header = &record.header;
    out.push_str("{\"partitionId\":");
    i64::from(partition_id).print(out);
    out.push_str(",\"value\":");
    print_value_keys(header.value_type, record.body, form, out)?;
    if form == KeyForm::NumbersAndTexts {
        out.push_str(",\"keyText\":\"");
        header.key.print(out);
        out.push('"');
    }
    let numbers = [
        (",\"key\":", header.key),
        (",\"timestamp\":", header.timestamp),
        (",\"position\":", header.position),
        (",\"sourceRecordPosition\":", header.source_position),
        (",\"operationReference\":", header.operation_reference),
        (",\"recordVersion\":", i64::from(header.record_version)),
    ];
    for (name, number) in numbers {
        out.push_str(name);
        number.print(out);
    }
    let names = [
        (",\"valueType\":", header.value_type.name()),
        (",\"intent\":", header.intent.name(header.value_type)),
        (",\"recordType\":", header.record_type.name()),
        (",\"rejectionType\":", header.rejection_type.name()),
        (",\"rejectionReason\":", record.rejection_reason),
        (",\"brokerVersion\":", RECORD_FORMAT_VERSION),
    ];
    for (name, text) in names {
        out.push_str(name);
        crate::escape_json(text, out);
    }
    out.push_str(",\"authorizations\":{\"authorized_tenants\":[");
    crate::escape_json(DEFAULT_TENANT, out);
    out.push_str("]}}");
    Ok(())
}
