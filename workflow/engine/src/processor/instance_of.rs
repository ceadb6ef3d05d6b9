//! The process instance of a command, which is banned if processing fails.

use tidemill_record::value::{
    ConditionalSubscriptionValue, IncidentValue, JobValue, MessageSubscriptionValue,
    ProcessInstanceBatchValue, ProcessInstanceValue, ProcessMessageSubscriptionValue, TimerValue, Value,
    VariableDocumentValue,
};
use tidemill_record::{BusinessIdIntent, RecordView, ValueType};

use crate::context::CommandHeader;
use crate::state::State;

/// The process instance of a command, if there is one.
pub fn instance_of(state: &State, record: &RecordView<'_>) -> Option<i64> {
    instance_of_parts(state, &CommandHeader::of(&record.header, -1), record.body)
}

/// The process instance of a command with this header and value.
pub fn instance_of_parts(state: &State, header: &CommandHeader, body: &[u8]) -> Option<i64> {
    let by_element = |key: i64| state.element(key).map(|row| row.process_instance_key);
    let found = match header.value_type {
        ValueType::ProcessInstance => by_element(header.key)
            .or_else(|| Some(ProcessInstanceValue::take(body).ok()?.process_instance_key)),
        ValueType::ProcessInstanceBatch => {
            Some(ProcessInstanceBatchValue::take(body).ok()?.process_instance_key)
        }
        ValueType::Job => {
            let stored = state.job(header.key).map(|row| row.job.process_instance_key);
            stored.or_else(|| Some(JobValue::take(body).ok()?.process_instance_key))
        }
        ValueType::ProcessInstanceBusinessId if header.intent == BusinessIdIntent::Assign.into() => {
            by_element(header.key)
        }
        ValueType::UserTask => state.user_task(header.key).map(|task| task.process_instance_key),
        ValueType::AdHocSubProcessInstruction => by_element(header.key),
        // The timer of a start event only names the last instance that its cycle has started.
        ValueType::Timer => TimerValue::take(body)
            .ok()
            .filter(|timer| timer.element_instance_key >= 0)
            .map(|timer| timer.process_instance_key),
        ValueType::ConditionalSubscription => {
            Some(ConditionalSubscriptionValue::take(body).ok()?.process_instance_key)
        }
        ValueType::Incident => {
            let incident: IncidentValue<'_> = state.incidents.row(&header.key)?;
            Some(incident.process_instance_key)
        }
        ValueType::ProcessInstanceModification | ValueType::ProcessInstanceMigration => Some(header.key),
        ValueType::Deferral => Some(header.key),
        ValueType::VariableDocument => by_element(VariableDocumentValue::take(body).ok()?.scope_key),
        ValueType::ProcessMessageSubscription => {
            by_element(ProcessMessageSubscriptionValue::take(body).ok()?.element_instance_key)
        }
        ValueType::MessageSubscription => {
            Some(MessageSubscriptionValue::take(body).ok()?.process_instance_key)
        }
        _ => None,
    };
    found.filter(|key| *key >= 0)
}
