//! Results of process instances for waiting clients.

use tidemill_record::frame::{AnswerFrame, FrameKind};
use tidemill_record::value::{ProcessInstanceCreationValue, ProcessInstanceResultValue, Value};
use tidemill_record::{
    Document, Intent, List, ListBuffer, ProcessInstanceCreationIntent, ProcessInstanceResultIntent,
    RejectionType, ValueType,
};

use super::idempotency;
use crate::awaiting_clients::AwaitingClient;
use crate::context::Context;
use crate::instance::Instance;
use crate::state::LabelsRow;

/// The request of the waiting client and its encoded result, which is read before the process instance ends.
pub type Prepared = Option<(i64, Vec<u8>)>;

/// Lets the current request wait for the result of an instance. It replaces an earlier request with the same idempotency key.
pub fn add_client(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    request: &ProcessInstanceCreationValue<'_>,
) {
    let request_id = context.header.request_id;
    if request_id < 0 {
        return;
    }
    if let Some(earlier) = context.awaiting.remove(process_instance_key) {
        let message = "Expected to await the result of the process instance, but a repetition of the request awaits it now";
        send_failure(context, earlier.request_id, process_instance_key, message);
    }
    let (mut fetch_variables, mut labels) = (ListBuffer::default(), Vec::new());
    fetch_variables.extend(request.fetch_variables.iter());
    if !request.tags.is_empty() || !request.business_id.is_empty() {
        LabelsRow { tags: request.tags, business_id: request.business_id, ..LabelsRow::default() }
            .put(&mut labels);
    }
    let client = AwaitingClient { request_id, fetch_variables, value: labels, ..Default::default() };
    context.awaiting.insert(process_instance_key, client);
}

/// Reads the result if a client waits for it, and stores it if the client may repeat its request.
pub fn prepare(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> Prepared {
    if !context.state.awaited_results.is_empty() {
        idempotency::resolve(context, instance.key, |context, names| {
            Some(encode(context, instance, names, &[]))
        });
    }
    if context.awaiting.is_empty() {
        return None;
    }
    let awaiting = context.awaiting.remove(instance.process_instance_key)?;
    Some((
        awaiting.request_id,
        encode(context, instance, awaiting.fetch_variables.as_list(), &awaiting.value),
    ))
}

/// Encodes the result. `requested_labels` are those of the request; if they are empty, those of the instance are used.
fn encode(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    names: List<'_, &str>,
    requested_labels: &[u8],
) -> Vec<u8> {
    let (mut variables, mut bytes) = (context.buffers.take(), context.buffers.take());
    context.state.collect_variables(
        instance.key,
        names,
        true,
        &mut context.buffers.collection,
        &mut variables,
    );
    let labels = context.state.labels_of(instance.process_instance_key);
    // A business id may have been assigned while the client was waiting.
    let is_stored = labels.assignment_key > 0 || requested_labels.is_empty();
    let LabelsRow { tags, business_id, .. } =
        if is_stored { labels } else { LabelsRow::take(requested_labels).expect("it was put there") };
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
    value.put(&mut bytes);
    context.buffers.give(variables);
    bytes
}

/// Sends the result to the client.
pub fn answer(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, prepared: Prepared) {
    if let Some((request_id, result)) = prepared {
        send_result(context, request_id, instance.process_instance_key, &result);
        context.buffers.give(result);
    }
}

/// Responds to a request with an encoded result.
pub fn send_result(
    context: &mut Context<'_, '_, '_>,
    request_id: i64,
    process_instance_key: i64,
    result: &[u8],
) {
    let frame = AnswerFrame {
        request_id,
        partition_id: context.config.partition_id.into(),
        value_type: ValueType::ProcessInstanceResult,
        intent: i32::from(Intent::from(ProcessInstanceResultIntent::Completed).0),
        key: process_instance_key,
        value: result,
        ..AnswerFrame::default()
    };
    send(context, &frame);
}

/// Tells the waiting client, and repetitions of its request, that there is no result because the instance was cancelled.
pub fn cancel(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    idempotency::resolve(context, instance.key, |_, _| None);
    if let Some(awaiting) = context.awaiting.remove(instance.process_instance_key) {
        send_cancellation(context, awaiting.request_id, instance.process_instance_key);
    }
}

/// Responds to a request whose instance was cancelled.
pub fn send_cancellation(context: &mut Context<'_, '_, '_>, request_id: i64, process_instance_key: i64) {
    let message = "Expected to await the result of the process instance, but it was cancelled";
    send_failure(context, request_id, process_instance_key, message);
}

fn send_failure(
    context: &mut Context<'_, '_, '_>,
    request_id: i64,
    process_instance_key: i64,
    message: &str,
) {
    let frame = AnswerFrame {
        request_id,
        partition_id: context.config.partition_id.into(),
        rejection_type: RejectionType::InvalidState,
        message,
        value_type: ValueType::ProcessInstanceCreation,
        intent: i32::from(Intent::from(ProcessInstanceCreationIntent::CreateWithAwaitingResult).0),
        key: process_instance_key,
        value: &[],
        ..AnswerFrame::default()
    };
    send(context, &frame);
}

fn send(context: &mut Context<'_, '_, '_>, frame: &AnswerFrame<'_>) {
    if frame.request_id >= 0 {
        context.effects.frame(FrameKind::Answer, frame);
    }
}
