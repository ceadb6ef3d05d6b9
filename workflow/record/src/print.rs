//! Formats records as the JSON lines of Zeebe's exporters.

use crate::value::{self, Value};
use crate::{
    DEFAULT_TENANT, Field, Intent, KeyForm, Malformed, RECORD_FORMAT_VERSION, RecordView, ValueType,
};

/// Evaluates `$use` with the value struct of a value type, or `$otherwise` for types that this broker does not use.
macro_rules! with_value {
    ($value_type:expr, $view:ident => $use:expr, $otherwise:expr) => {
        match $value_type {
            ValueType::Job => {
                type $view<'v> = value::JobValue<'v>;
                $use
            }
            ValueType::JobBatch => {
                type $view<'v> = value::JobBatchValue<'v>;
                $use
            }
            ValueType::Deployment => {
                type $view<'v> = value::DeploymentValue<'v>;
                $use
            }
            ValueType::DeploymentDistribution => {
                type $view<'v> = value::DeploymentDistributionValue<'v>;
                $use
            }
            ValueType::Process => {
                type $view<'v> = value::ProcessValue<'v>;
                $use
            }
            ValueType::ProcessInstance => {
                type $view<'v> = value::ProcessInstanceValue<'v>;
                $use
            }
            ValueType::ProcessInstanceCreation => {
                type $view<'v> = value::ProcessInstanceCreationValue<'v>;
                $use
            }
            ValueType::ProcessInstanceModification => {
                type $view<'v> = value::ProcessInstanceModificationValue<'v>;
                $use
            }
            ValueType::AdHocSubProcessInstruction => {
                type $view<'v> = value::AdHocSubProcessInstructionValue<'v>;
                $use
            }
            ValueType::ProcessInstanceMigration => {
                type $view<'v> = value::ProcessInstanceMigrationValue<'v>;
                $use
            }
            ValueType::ProcessInstanceResult => {
                type $view<'v> = value::ProcessInstanceResultValue<'v>;
                $use
            }
            ValueType::ProcessInstanceBatch => {
                type $view<'v> = value::ProcessInstanceBatchValue<'v>;
                $use
            }
            ValueType::ProcessEvent => {
                type $view<'v> = value::ProcessEventValue<'v>;
                $use
            }
            ValueType::Incident => {
                type $view<'v> = value::IncidentValue<'v>;
                $use
            }
            ValueType::Message => {
                type $view<'v> = value::MessageValue<'v>;
                $use
            }
            ValueType::ProcessInstanceBusinessId => {
                type $view<'v> = value::BusinessIdValue<'v>;
                $use
            }
            ValueType::ClusterVariable => {
                type $view<'v> = value::ClusterVariableValue<'v>;
                $use
            }
            ValueType::Clock => {
                type $view<'v> = value::ClockValue<'v>;
                $use
            }
            ValueType::Identity => {
                type $view<'v> = value::IdentityValue<'v>;
                $use
            }
            ValueType::Metadata => {
                type $view<'v> = value::MetadataValue<'v>;
                $use
            }
            ValueType::JobPolicy => {
                type $view<'v> = value::JobPolicyValue<'v>;
                $use
            }
            ValueType::JobPermit => {
                type $view<'v> = value::JobPermitValue<'v>;
                $use
            }
            ValueType::IdempotencyKey => {
                type $view<'v> = value::IdempotencyValue<'v>;
                $use
            }
            ValueType::DeadEnd => {
                type $view<'v> = value::DeadEndValue<'v>;
                $use
            }
            ValueType::Purge => {
                type $view<'v> = value::PurgeValue<'v>;
                $use
            }
            ValueType::MultiInstance => {
                type $view<'v> = value::MultiInstanceValue<'v>;
                $use
            }
            ValueType::Deferral => {
                type $view<'v> = value::DeferralValue<'v>;
                $use
            }
            ValueType::RuntimeInstruction => {
                type $view<'v> = value::RuntimeInstructionValue<'v>;
                $use
            }
            ValueType::HistoryDeletion => {
                type $view<'v> = value::HistoryDeletionValue<'v>;
                $use
            }
            ValueType::BatchOperationCreation => {
                type $view<'v> = value::BatchOperationCreationValue<'v>;
                $use
            }
            ValueType::BatchOperationChunk => {
                type $view<'v> = value::BatchOperationChunkValue<'v>;
                $use
            }
            ValueType::BatchOperationExecution => {
                type $view<'v> = value::BatchOperationExecutionValue<'v>;
                $use
            }
            ValueType::BatchOperationLifecycleManagement => {
                type $view<'v> = value::BatchOperationLifecycleValue<'v>;
                $use
            }
            ValueType::MessageCorrelation => {
                type $view<'v> = value::MessageCorrelationValue<'v>;
                $use
            }
            ValueType::MessageBatch => {
                type $view<'v> = value::MessageBatchValue<'v>;
                $use
            }
            ValueType::MessageSubscription => {
                type $view<'v> = value::MessageSubscriptionValue<'v>;
                $use
            }
            ValueType::ProcessMessageSubscription => {
                type $view<'v> = value::ProcessMessageSubscriptionValue<'v>;
                $use
            }
            ValueType::MessageStartEventSubscription => {
                type $view<'v> = value::MessageStartEventSubscriptionValue<'v>;
                $use
            }
            ValueType::Timer => {
                type $view<'v> = value::TimerValue<'v>;
                $use
            }
            ValueType::Variable => {
                type $view<'v> = value::VariableValue<'v>;
                $use
            }
            ValueType::VariableItem => {
                type $view<'v> = value::VariableItemValue<'v>;
                $use
            }
            ValueType::VariableDocument => {
                type $view<'v> = value::VariableDocumentValue<'v>;
                $use
            }
            ValueType::CommandDistribution => {
                type $view<'v> = value::CommandDistributionValue<'v>;
                $use
            }
            ValueType::Decision => {
                type $view<'v> = value::DecisionValue<'v>;
                $use
            }
            ValueType::DecisionRequirements => {
                type $view<'v> = value::DecisionRequirementsValue<'v>;
                $use
            }
            ValueType::Resource => {
                type $view<'v> = value::ResourceValue<'v>;
                $use
            }
            ValueType::Form => {
                type $view<'v> = value::FormValue<'v>;
                $use
            }
            ValueType::DecisionEvaluation => {
                type $view<'v> = value::DecisionEvaluationValue<'v>;
                $use
            }
            ValueType::ConditionalSubscription => {
                type $view<'v> = value::ConditionalSubscriptionValue<'v>;
                $use
            }
            ValueType::ConditionalEvaluation => {
                type $view<'v> = value::ConditionalEvaluationValue<'v>;
                $use
            }
            ValueType::SignalSubscription => {
                type $view<'v> = value::SignalSubscriptionValue<'v>;
                $use
            }
            ValueType::Signal => {
                type $view<'v> = value::SignalValue<'v>;
                $use
            }
            ValueType::Escalation => {
                type $view<'v> = value::EscalationValue<'v>;
                $use
            }
            ValueType::CompensationSubscription => {
                type $view<'v> = value::CompensationSubscriptionValue<'v>;
                $use
            }
            ValueType::GlobalListener => {
                type $view<'v> = value::GlobalListenerValue<'v>;
                $use
            }
            ValueType::GlobalListenerBatch => {
                type $view<'v> = value::GlobalListenerBatchValue<'v>;
                $use
            }
            ValueType::UserTask => {
                type $view<'v> = value::UserTaskValue<'v>;
                $use
            }
            ValueType::ResourceDeletion => {
                type $view<'v> = value::ResourceDeletionValue<'v>;
                $use
            }
            ValueType::Cluster => {
                type $view<'v> = value::ClusterValue<'v>;
                $use
            }
            ValueType::TopicGrowth => {
                type $view<'v> = value::GrowthValue<'v>;
                $use
            }
            ValueType::Topic => {
                type $view<'v> = value::TopicValue<'v>;
                $use
            }
            ValueType::Error => {
                type $view<'v> = value::ErrorValue<'v>;
                $use
            }
            _ => $otherwise,
        }
    };
}
pub(crate) use with_value;

fn print_value_keys(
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
pub fn print_record(partition_id: u32, record: &RecordView<'_>, out: &mut String) -> Result<(), Malformed> {
    print_record_keys(partition_id, record, KeyForm::Numbers, out)
}

/// Like [`print_record`], with keys in the given form.
///
/// # Errors
/// See [`print_record`].
pub fn print_record_keys(
    partition_id: u32,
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
