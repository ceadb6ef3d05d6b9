//! PROCESS_INSTANCE: the events of element instances, and those of sequence flows.
//!
//! The processor that writes such an event has its element instance at hand and applies it. Replicas and replays find the
//! element instance by the value of the record.

use tidemill_record::value::ProcessInstanceValue;
use tidemill_record::{ProcessInstanceIntent as Element, RecordHeader, ValueType};

use super::{
    ApplierContext, element_activated, element_activating, element_completed, element_completing,
    element_terminated, element_terminating, migrated, sequence_flow_deleted, sequence_flow_taken,
    suspension,
};
use crate::definition::Definitions;
use crate::instance::Instance;
use crate::state::State;

/// An applier of an event of this element instance.
pub type ElementApplier = fn(&mut State, &mut Definitions, &Instance<'_>);

/// The applier for the intent and the record version of an event.
pub fn applier(intent: Element, record_version: u16) -> Option<ElementApplier> {
    Some(match (intent, record_version) {
        (Element::ElementActivating, 1) => element_activating::apply,
        (Element::ElementActivating, 2) => element_activating::apply_v2,
        (Element::ElementActivated, 1) => element_activated::apply,
        (Element::ElementCompleting, 1) => element_completing::apply,
        (Element::ElementCompleted, 1) => element_completed::apply,
        (Element::ElementTerminating, 1) => element_terminating::apply,
        (Element::ElementTerminated, 1) => element_terminated::apply,
        (Element::ElementMigrated, 1) => migrated::apply_element,
        (Element::ElementMigrated, 2) => migrated::apply_process,
        (Element::SequenceFlowTaken, 1) => sequence_flow_taken::apply,
        (Element::SequenceFlowTaken, 2) => sequence_flow_taken::apply_v2,
        (Element::SequenceFlowDeleted, 1) => sequence_flow_deleted::apply,
        (Element::Suspended, 1) => suspension::apply_suspended,
        (Element::Resumed, 1) => suspension::apply_resumed,
        _ => return None,
    })
}

/// The applier for a record, if it is such an event.
pub fn applier_of(header: &RecordHeader) -> Option<ElementApplier> {
    let is_element = header.value_type == ValueType::ProcessInstance;
    applier(Element::from_intent(header.intent).filter(|_| is_element)?, header.record_version)
}

/// Applies the event of a record.
pub fn apply_record(context: &mut ApplierContext<'_, '_>) {
    let apply = applier_of(&context.record.header).expect("the caller has found it before");
    let value = context.value();
    apply_value(context, apply, &value);
}

/// Applies the event of a record whose value the caller has decoded.
pub fn apply_value(
    context: &mut ApplierContext<'_, '_>,
    apply: ElementApplier,
    value: &ProcessInstanceValue<'_>,
) {
    let definition = context.definitions.get(context.state, value.process_definition_key);
    let definition = definition.expect("the definition of an instance exists");
    let index = definition.find(value).expect("the process contains the element of the instance");
    let instance = Instance::from_value(&definition, index, context.key(), value);
    apply(context.state, context.definitions, &instance);
}
