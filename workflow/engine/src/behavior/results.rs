//! Results of process instances for waiting clients.

use std::sync::Arc;

use tidemill_record::frame::{AnswerFrame, FrameKind};
use tidemill_record::value::{ProcessInstanceResultValue, Value};
use tidemill_record::{
    Document, Intent, ListBuffer, ProcessInstanceCreationIntent, ProcessInstanceResultIntent, RejectionType,
    ValueType,
};

use crate::awaiting_clients::AwaitingClient;
use crate::context::Context;
use crate::instance::Instance;
use crate::state::LabelsRow;

/// The waiting client and the result, which is read before the process instance ends.
pub type Prepared = Option<(Arc<AwaitingClient>, Vec<u8>)>;

/// Reads the result if a client waits for it.
pub fn prepare(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> Prepared {
    if context.awaiting.is_empty() {
        return None;
    }
    let awaiting = context.awaiting.remove(instance.process_instance_key)?;
    let mut variables = context.buffers.take();
    let names = awaiting.fetch_variables.as_list();
    let scratch = &mut context.buffers.collection;
    context.state.collect_variables(instance.key, names, true, scratch, &mut variables);
    let labels = context.state.labels_of(instance.process_instance_key);
    if labels.assignment_key > 0 {
        // The business id was assigned while the client was waiting.
        let mut value = Vec::new();
        labels.put(&mut value);
        let (request_id, fetch_variables) = (awaiting.request_id, ListBuffer::default());
        return Some((
            Arc::new(AwaitingClient { request_id, fetch_variables, value, ..Default::default() }),
            variables,
        ));
    }
    Some((awaiting, variables))
}

/// Sends the result to the client.
pub fn answer(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, prepared: Prepared) {
    let Some((awaiting, variables)) = prepared else { return };
    let LabelsRow { tags, business_id, .. } = LabelsRow::take(&awaiting.value).expect("it was put there");
    let value = ProcessInstanceResultValue {
        tags,
        business_id,
        bpmn_process_id: &instance.definition.process.id,
        version: instance.definition.version,
        process_definition_key: instance.definition.key,
        process_instance_key: instance.process_instance_key,
        variables: Document(&variables),
        ..ProcessInstanceResultValue::default()
    };
    let mut bytes = context.buffers.take();
    value.put(&mut bytes);
    let frame = AnswerFrame {
        request_id: awaiting.request_id,
        partition_id: context.config.partition_id as i32,
        value_type: ValueType::ProcessInstanceResult,
        intent: i32::from(Intent::from(ProcessInstanceResultIntent::Completed).0),
        key: instance.process_instance_key,
        value: &bytes,
        ..AnswerFrame::default()
    };
    context.effects.frame(FrameKind::Answer, &frame);
    context.buffers.give(bytes);
    context.buffers.give(variables);
}

/// Tells the waiting client that there is no result because the process instance was cancelled.
pub fn cancel(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let Some(awaiting) = context.awaiting.remove(instance.process_instance_key) else { return };
    let frame = AnswerFrame {
        request_id: awaiting.request_id,
        partition_id: context.config.partition_id as i32,
        rejection_type: RejectionType::InvalidState,
        message: "Expected to await the result of the process instance, but it was cancelled",
        value_type: ValueType::ProcessInstanceCreation,
        intent: i32::from(Intent::from(ProcessInstanceCreationIntent::CreateWithAwaitingResult).0),
        key: instance.process_instance_key,
        value: &[],
    };
    context.effects.frame(FrameKind::Answer, &frame);
}
