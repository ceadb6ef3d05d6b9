//! Call activities: selecting the called process and passing variables.

use std::sync::Arc;

use tidemill_model::ElementIndex;
use tidemill_model::graph::Binding;
use tidemill_record::value::BusinessIdValue;
use tidemill_record::{ErrorType, List};

use super::variables::{self, Owner};
use super::{business_ids, deletions, transitions};
use crate::context::Context;
use crate::definition::Definition;
use crate::expression;
use crate::failure::Failure;
use crate::instance::{Caller, Instance};
use crate::limits::CALL_DEPTH_MAX;
use crate::state::State;

/// The process that a call activity calls.
///
/// # Errors
/// The process id cannot be evaluated, the process does not exist or has no none start event, or calls are nested too
/// deep.
pub fn find(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> Result<Arc<Definition>, Failure> {
    let program = instance.definition.program(instance.element.index);
    let id = program.called_process.as_ref().expect("a call activity calls a process");
    let id = expression::text(context, id, instance.key)?;
    let error = |message: String| Failure::new(ErrorType::CalledElementError, message);
    let binding = instance.element.called_element.as_ref().map_or(&Binding::Latest, |called| &called.binding);
    let key = find_by_binding(context, &id, binding, instance.definition.key).map_err(|not_found| {
        error(draining_error(context.state, &id, binding, instance.definition.key).unwrap_or(not_found))
    })?;
    let called = context.definition(key).expect("found just before");
    if called.process.root().start_event.is_none() {
        return Err(error(format!(
            "Expected process with BPMN process id '{id}' to have a none start event, but not found."
        )));
    }
    if 1 + context.state.callers(instance.process_instance_key).count() >= CALL_DEPTH_MAX {
        return Err(error(format!(
            "The call activity has reached the maximum depth of {CALL_DEPTH_MAX}. This is likely due to a recursive \
             call. Cancel the root process instance if this was unintentional. Otherwise, consider increasing the \
             maximum depth, or use process instance modification to adjust the process instance."
        )));
    }
    Ok(called)
}

/// The error if the binding would select a definition that is draining.
fn draining_error(state: &State, id: &str, binding: &Binding, process_definition_key: i64) -> Option<String> {
    let deployment_key = state.process(process_definition_key)?.deployment_key;
    deletions::draining_error(state, "call", |process| {
        process.bpmn_process_id == id
            && match binding {
                Binding::Latest => true,
                Binding::Deployment => process.deployment_key == deployment_key,
                Binding::VersionTag(tag) => process.version_tag == &**tag,
            }
    })
}

fn find_by_binding(
    context: &Context<'_, '_, '_>,
    id: &str,
    binding: &Binding,
    process_definition_key: i64,
) -> Result<i64, String> {
    match binding {
        Binding::Latest => {
            let latest = context.state.latest_process(id).map(|latest| latest.process_definition_key);
            latest.filter(|key| context.state.is_available(*key)).ok_or_else(|| {
                format!("Expected process with BPMN process id '{id}' to be deployed, but not found.")
            })
        }
        Binding::Deployment => {
            let process = context.state.process(process_definition_key).expect("the definition of an instance exists");
            context.state.process_of_deployment(process.deployment_key, id).ok_or_else(|| {
                format!(
                    "Expected to call process with BPMN process id '{id}' with binding type 'deployment', but no \
                     such process found in the deployment with key {} which contained the current process. To \
                     resolve this incident, migrate the process instance to a process definition that is deployed \
                     together with the intended process definition to call.",
                    process.deployment_key
                )
            })
        }
        Binding::VersionTag(tag) => context.state.tagged_process(id, tag).ok_or_else(|| {
            format!(
                "Expected to call process with BPMN process id '{id}' and version tag '{tag}', but no such process \
                 found. To resolve this incident, deploy a process with the given process id and version tag."
            )
        }),
    }
}

/// Starts an instance of the called process. It gets all variables that the caller can see, or only its local ones.
pub fn start(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    called: &Definition,
    business_id: &str,
) {
    let key = context.next_key();
    business_ids::assign_at_start(
        context,
        &BusinessIdValue { is_called: true, ..business_ids::assignment(called, key, business_id) },
    );
    let child = Instance {
        definition: called,
        element: called.element(ElementIndex::PROCESS),
        key,
        process_instance_key: key,
        flow_scope_key: -1,
        caller: Caller {
            process_instance_key: instance.process_instance_key,
            element_instance_key: instance.key,
        },
    };
    transitions::request_activation(context, &child);
    let all = instance.element.called_element.as_ref().is_none_or(|c| c.propagate_all_parent_variables);
    let mut document = context.buffers.take();
    let scratch = &mut context.buffers.collection;
    context.state.collect_variables(instance.key, List::EMPTY, !all, scratch, &mut document);
    variables::merge_local(context, &Owner { definition: called, process_instance_key: key }, key, &document);
    context.buffers.give(document);
}

/// Copies the variables of a completed called process into the scope of the call activity. This is only necessary if
/// the activity neither propagates nor maps them, but its end listeners or the output element of a multi-instance body
/// can read them.
pub fn expose_called_variables(context: &mut Context<'_, '_, '_>, called: &Instance<'_>) {
    let caller_key = called.caller.element_instance_key;
    let Some(row) = context.state.element(caller_key) else { return };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let activity = definition.element(ElementIndex(row.element_index as u32));
    let is_not_propagated = activity.outputs.is_empty()
        && activity.called_element.as_ref().is_some_and(|called| !called.propagate_all_child_variables);
    let scope = definition.element(activity.scope);
    let is_collected = scope.multi_instance.as_ref().is_some_and(|model| model.output_element.is_some());
    let is_read = is_collected || !activity.end_listeners.is_empty();
    if !is_not_propagated || !is_read {
        return;
    }
    let mut document = context.buffers.take();
    let scratch = &mut context.buffers.collection;
    context.state.collect_variables(called.key, List::EMPTY, true, scratch, &mut document);
    let owner = Owner { definition: &definition, process_instance_key: row.process_instance_key };
    variables::merge_local(context, &owner, caller_key, &document);
    context.buffers.give(document);
}
