//! Multi-instance activities: one instance for each item of the input collection, parallel or sequential.

use tidemill_model::graph::MultiInstance;
use tidemill_record::message_pack::{self, NIL};
use tidemill_record::value::MultiInstanceValue;
use tidemill_record::{ErrorType, MultiInstanceIntent, ValueType};
use tidemill_record::{ProcessInstanceBatchIntent, value::ProcessInstanceBatchValue};

use super::variables::{self, Owner};
use super::{input_collections, scopes, transitions};
use crate::behavior;
use crate::context::Context;
use crate::definition::MultiInstanceProgram;
use crate::expression;
use crate::failure::Failure;
use crate::instance::{Instance, StepResult};
use crate::state::{ElementState, MultiInstanceRow};

/// The local variable with the number of an instance. It is set last.
const LOOP_COUNTER: &str = "loopCounter";

/// The next step after an instance completed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum NextStep {
    /// Other instances are active.
    Wait,
    /// Activate an instance for the next item.
    Item,
    /// Complete the body.
    Complete,
    /// The completion condition is true: terminate the other instances and complete the body.
    End,
}

/// The body of a multi-instance activity's instance.
fn body<'d>(instance: &Instance<'d>) -> Option<(Instance<'d>, &'d MultiInstance, &'d MultiInstanceProgram)> {
    let body = instance.definition.element(instance.element.scope);
    let model = body.multi_instance.as_deref()?;
    let program = instance.definition.program(body.index).multi_instance.as_deref();
    let program = program.expect("compiled with the body");
    Some((instance.sibling(body.index, instance.flow_scope_key), model, program))
}

/// Activates the first instances of a body, or completes it if there are no items.
pub fn start(context: &mut Context<'_, '_, '_>, body: &Instance<'_>, count: usize) {
    let sequential = body.element.multi_instance.as_ref().is_some_and(|model| model.sequential);
    match count {
        0 => transitions::request_completion(context, body),
        _ if sequential => activate(context, body),
        _ => {
            let value = ProcessInstanceBatchValue {
                process_instance_key: body.process_instance_key,
                batch_element_instance_key: body.key,
                index: count as i64,
                ..ProcessInstanceBatchValue::default()
            };
            let (key, intent) = (context.next_key(), ProcessInstanceBatchIntent::Activate);
            context.command(key, ValueType::ProcessInstanceBatch, intent, &value);
        }
    }
}

/// Activates another instance.
pub fn activate(context: &mut Context<'_, '_, '_>, body: &Instance<'_>) {
    let inner = body.element.children.first().expect("a multi-instance body has an activity");
    let key = context.next_key();
    let instance = Instance { flow_scope_key: body.key, ..body.sibling(*inner, key) };
    transitions::request_activation(context, &instance);
}

/// Sets the local variables of a new instance: its item, the output element, and the loop counter.
pub fn initialize_instance(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    let Some((body, model, program)) = body(instance) else { return Ok(()) };
    let owner: Owner<'_> = instance.into();
    let counter = counts(context, instance.key).counter;
    if let Some(name) = &model.input_element {
        let mut item = context.buffers.take();
        let collection = input_collections::get(context, &body, counter as usize)?;
        item.extend_from_slice(
            collection.item(counter as usize - 1).expect("the collection has enough items"),
        );
        variables::set(context, &owner, instance.key, name, &item);
        context.buffers.give(item);
    }
    let result = program.output_variable.as_deref();
    if let Some(name) = result.filter(|name| model.input_element.as_deref() != Some(*name)) {
        variables::set(context, &owner, instance.key, name, NIL);
    }
    let mut number = context.buffers.take();
    message_pack::put_integer(&mut number, i64::from(counter));
    variables::set(context, &owner, instance.key, LOOP_COUNTER, &number);
    context.buffers.give(number);
    Ok(())
}

/// Whether a local variable is the loop counter or the item of this instance. An item that is collected as the result is not.
pub fn identifies_iteration(instance: &Instance<'_>, name: &str) -> bool {
    body(instance).is_some_and(|(_, model, program)| {
        let is_item = model.input_element.as_deref() == Some(name);
        name == LOOP_COUNTER || (is_item && program.output_variable.as_deref() != Some(name))
    })
}

/// Whether [`initialize_instance`] has succeeded, or has nothing to do.
pub fn is_initialized(context: &Context<'_, '_, '_>, instance: &Instance<'_>) -> bool {
    body(instance).is_none() || context.state.local_variable(instance.key, LOOP_COUNTER).is_some()
}

fn counts(context: &Context<'_, '_, '_>, key: i64) -> MultiInstanceRow {
    context.state.multi_instances.row(&key).unwrap_or_default()
}

/// Collects the result of a completing instance and determines the next step. Returns `None` for elements of no
/// multi-instance activity.
pub fn instance_completing(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
) -> Result<Option<NextStep>, Failure> {
    let Some((body, model, program)) = body(instance) else { return Ok(None) };
    collect_output(context, instance, &body, model, program)?;
    let (row, counts) = (context.state.element(body.key), counts(context, body.key));
    let active = row.expect("the scope of a completing instance exists").child_count - 1;
    let done = counts.completed + counts.terminated + 1;
    if let Some(condition) = &program.completion_condition {
        if context.state.fulfilled_scopes.contains(&body.key) {
            // The other instances are about to be terminated.
            return Ok(Some(if active > 0 { NextStep::Wait } else { NextStep::Complete }));
        }
        let stored = context.state.input_collections.contains(&body.key) || model.sequential;
        let count = if stored { input_collections::get(context, &body, 0)?.item_count() as i32 } else { 0 };
        let total = count.max(active + done);
        let numbers = [
            ("numberOfInstances", total),
            ("numberOfActiveInstances", if model.sequential { active } else { total - done }),
            ("numberOfCompletedInstances", counts.completed + 1),
            ("numberOfTerminatedInstances", counts.terminated),
        ];
        if expression::multi_instance::condition(context, condition, instance.key, &numbers)? {
            if !model.sequential && done < total {
                let (process_instance_key, bpmn_process_id) =
                    (body.process_instance_key, &*body.definition.process.id);
                let value =
                    MultiInstanceValue { process_instance_key, bpmn_process_id, ..Default::default() };
                context.event(
                    body.key,
                    ValueType::MultiInstance,
                    MultiInstanceIntent::ConditionFulfilled,
                    &value,
                );
            }
            return Ok(Some(NextStep::End));
        }
    }
    if !model.sequential && active > 0 {
        return Ok(Some(NextStep::Wait));
    }
    // No further instance is about to be activated. The collection of an earlier release may have grown meanwhile.
    if !model.sequential
        && context.queue.is_empty()
        && context.state.pending.is_empty()
        && context.state.first_deferral(instance.process_instance_key).is_none()
    {
        return Ok(Some(NextStep::Complete));
    }
    let count = input_collections::get(context, &body, 0)?.item_count();
    let left = done < i32::try_from(count).unwrap_or(i32::MAX);
    Ok(Some(match (left, model.sequential) {
        (false, _) => NextStep::Complete,
        (true, true) => NextStep::Item,
        // The remaining instances are being activated.
        (true, false) => NextStep::Wait,
    }))
}

/// Continues a sequential body whose current instance a client has terminated. Returns false for other elements.
pub fn skip_item(context: &mut Context<'_, '_, '_>, body: &Instance<'_>) -> bool {
    if !body.element.multi_instance.as_ref().is_some_and(|model| model.sequential) {
        return false;
    }
    let counts = counts(context, body.key);
    let done = (counts.completed + counts.terminated) as usize;
    // If the collection cannot be evaluated, the next instance gets the incident.
    let is_last =
        input_collections::get(context, body, 0).is_ok_and(|collection| collection.item_count() <= done);
    continue_body(context, body.key, if is_last { NextStep::Complete } else { NextStep::Item });
    true
}

/// Stores the result of an instance in the output collection.
fn collect_output(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    body: &Instance<'_>,
    model: &MultiInstance,
    program: &MultiInstanceProgram,
) -> StepResult {
    let (Some(name), Some(element)) = (&model.output_collection, &program.output_element) else {
        return Ok(());
    };
    let mut item = context.buffers.take();
    expression::any(context, element, instance.key, &mut item)?;
    let at = counts(context, instance.key).counter as usize - 1;
    let put = behavior::lists::set_item(context, &instance.into(), body.key, name, at, &item);
    context.buffers.give(item);
    put.map_err(|behavior::lists::NoSuchItem| {
        let message = format!(
            "Unable to update an item in output collection '{name}' at position {} because the value is no list \
             of that size.",
            at + 1
        );
        Failure::new(ErrorType::ExtractValueError, message).in_scope(body.key)
    })
}

/// Executes the next step after an instance completed.
pub fn continue_body(context: &mut Context<'_, '_, '_>, body_key: i64, next: NextStep) {
    let row = context.state.element(body_key).expect("the body of a completing instance is active");
    assert_eq!(
        row.element_state(),
        ElementState::Activated,
        "the step was determined while the body was active"
    );
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let body = Instance::from_row(&definition, body_key, &row);
    match next {
        NextStep::Wait => {}
        NextStep::Item => activate(context, &body),
        NextStep::End if scopes::terminate_children(context, &body) => {}
        NextStep::End | NextStep::Complete => transitions::request_completion(context, &body),
    }
}

/// Gives a migrated body the output collection of its new model, with the results so far.
pub fn migrate_output(context: &mut Context<'_, '_, '_>, source: &Instance<'_>, body: &Instance<'_>) {
    let name_in = |it: &Instance<'_>| it.element.multi_instance.as_ref()?.output_collection.clone();
    let is_active = |row: crate::state::ElementRow| row.element_state() != ElementState::Activating;
    let (old, new) = (name_in(source), name_in(body));
    let Some(name) =
        new.as_ref().filter(|_| old != new && context.state.element(body.key).is_some_and(is_active))
    else {
        return;
    };
    if let Some(row) = old.and_then(|old| context.state.local_variable(body.key, &old)) {
        let results = context.state.value_of(body.key, &row).into_owned();
        variables::set(context, &body.into(), body.key, name, &results);
    } else if let Ok(count) =
        input_collections::get(context, body, 0).map(|collection| collection.item_count())
    {
        initialize_output(context, body, name, count);
    }
}

/// Sets the output collection of a body to a list of nulls.
pub fn initialize_output(context: &mut Context<'_, '_, '_>, body: &Instance<'_>, name: &str, count: usize) {
    let mut results = context.buffers.take();
    message_pack::put_array_header(&mut results, count);
    (0..count).for_each(|_| results.extend_from_slice(NIL));
    variables::set(context, &body.into(), body.key, name, &results);
    context.buffers.give(results);
}
