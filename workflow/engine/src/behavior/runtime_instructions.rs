//! Runtime instructions, which terminate a process instance after one of its elements has ended.

use tidemill_model::ElementType;
use tidemill_record::value::{ProcessInstanceCreationValue, RuntimeInstructionValue};
use tidemill_record::{RuntimeInstructionIntent, ValueType};

use super::transitions;
use crate::context::Context;
use crate::definition::Definition;
use crate::instance::{Instance, with_row};
use crate::limits::RUNTIME_INSTRUCTIONS_MAX;
use crate::state::ElementState;
use crate::table::text_hash_wide;

/// Checks the instructions of a new process instance. Returns the first error.
pub(crate) fn check(definition: &Definition, value: &ProcessInstanceCreationValue<'_>) -> Result<(), String> {
    let count = value.runtime_instructions.len();
    if count > RUNTIME_INSTRUCTIONS_MAX {
        return Err(format!(
            "there are {count} of them, and at most {RUNTIME_INSTRUCTIONS_MAX} are allowed."
        ));
    }
    for id in value.runtime_instructions.iter().map(|instruction| instruction.after_element_id) {
        match definition.process.find(id).map(|element| element.element_type) {
            None => return Err(format!("no element found with id '{id}'.")),
            Some(kind @ (ElementType::Process | ElementType::SequenceFlow | ElementType::Unspecified)) => {
                return Err(format!("the element with id '{id}' has the unsupported element type '{kind}'."));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Writes RUNTIME_INSTRUCTION CREATED for each instruction of a new process instance.
pub fn create(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    value: &ProcessInstanceCreationValue<'_>,
) {
    for instruction in value.runtime_instructions.iter() {
        write(context, process_instance_key, instruction.after_element_id, RuntimeInstructionIntent::Created);
    }
}

/// Terminates the process instance if an instruction names an element instance that has just ended.
#[inline]
pub fn element_ended(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if !context.state.runtime_instructions.is_empty() {
        interrupt_if_instructed(context, instance);
    }
}

fn interrupt_if_instructed(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let (key, id) = (instance.process_instance_key, &instance.element.id);
    // A multi-instance activity ends with its body.
    if instance.definition.element(instance.element.scope).element_type == ElementType::MultiInstanceBody
        || !context.state.runtime_instructions.contains(&(key, text_hash_wide(id)))
        || context.state.is_interrupted(key)
    {
        return;
    }
    if let Some(root) =
        context.state.element(key).filter(|row| row.element_state() != ElementState::Terminating)
    {
        write(context, key, id, RuntimeInstructionIntent::Interrupted);
        with_row(context, key, &root, transitions::request_termination);
    }
}

fn write(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    element_id: &str,
    intent: RuntimeInstructionIntent,
) {
    let value = RuntimeInstructionValue { process_instance_key, element_id, ..Default::default() };
    context.event(process_instance_key, ValueType::RuntimeInstruction, intent, &value);
}
