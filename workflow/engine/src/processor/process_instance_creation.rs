//! PROCESS_INSTANCE_CREATION CREATE and CREATE_WITH_AWAITING_RESULT.

use std::sync::Arc;

use tidemill_record::value::ProcessInstanceCreationValue;
use tidemill_record::{Document, ProcessInstanceCreationIntent, RejectionType, ValueType};

use super::{decode, start_instructions};
use crate::behavior::submissions::LimitedInput;
use crate::behavior::variables;
use crate::behavior::variables::Owner;
use crate::behavior::{business_ids, deletions, idempotency, results, runtime_instructions, transitions};
use crate::context::{Context, Outcome, Rejected};
use crate::definition::Definition;
use crate::instance::{Caller, Instance};
use crate::log::WrittenRecord;
use crate::state::State;

/// A property of the none start event: the variable that receives the name of the user who creates the instance.
const STARTED_BY_VARIABLE: &str = "io.tidemill:startedByVariable";

/// Processes CREATE. The client gets the answer immediately.
pub fn create(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceCreationValue<'_> = decode(context, body)?;
    if let Some((_, written)) = create_instance(context, value, body)? {
        context.respond(written);
    }
    Ok(())
}

/// Processes CREATE_WITH_AWAITING_RESULT. The client gets the answer when the instance completes.
pub fn create_with_awaiting_result(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceCreationValue<'_> = decode(context, body)?;
    if context.awaiting.is_full() {
        let reason = "Expected to await the result of a process instance, but too many creators wait already";
        return context.reject(RejectionType::InvalidState, reason, body);
    }
    if let Some((process_instance_key, _)) = create_instance(context, value, body)? {
        results::add_client(context, process_instance_key, &value);
    }
    Ok(())
}

/// Returns the key of the instance and the event, unless the request repeats an earlier one.
fn create_instance(
    context: &mut Context<'_, '_, '_>,
    value: ProcessInstanceCreationValue<'_>,
    body: &[u8],
) -> Result<Option<(i64, WrittenRecord)>, Rejected> {
    let definition = find_definition(context, &value);
    let Some(idempotency_keys) = idempotency::check(context, &value, definition.as_deref())? else {
        return Ok(None);
    };
    let definition = definition.ok_or_else(|| reject_missing(context, &value, body))?;
    check(context, &definition, &value, body)?;
    let starter_variable = starter_variable(&definition);
    if value.is_form_submission {
        let form_key = start_form(context, &definition, body)?;
        let input = LimitedInput {
            variables: value.variables,
            form_key,
            task: None,
            replaced: starter_variable.as_slice(),
        };
        if let Err(rejection) = input.check(context) {
            context.reject_with(&rejection, body)?;
        }
    }
    // The client cannot forge this variable, because it is replaced.
    let starter = Some(value.started_by).filter(|name| !name.is_empty());
    let extended = starter_variable.map(|name| value.variables.with_text(name, starter));
    let value = ProcessInstanceCreationValue {
        variables: extended.as_deref().map_or(value.variables, Document),
        ..value
    };
    business_ids::check_unique(context, &definition.process.id, value.business_id, body)?;
    let process_instance_key = context.next_key();
    if !value.business_id.is_empty() {
        business_ids::assign_at_start(
            context,
            &business_ids::assignment(&definition, process_instance_key, value.business_id),
        );
    }
    let owner = Owner { definition: &definition, process_instance_key };
    variables::merge_local(context, &owner, process_instance_key, value.variables.0);
    let instance = Instance {
        definition: &definition,
        element: definition.process.root(),
        key: process_instance_key,
        process_instance_key,
        flow_scope_key: -1,
        caller: Caller::NONE,
    };
    runtime_instructions::create(context, process_instance_key, &value);
    if value.start_instructions.is_empty() {
        transitions::request_activation(context, &instance);
    } else {
        start_instructions::apply(context, &instance, &value)?;
    }
    let created = ProcessInstanceCreationValue {
        bpmn_process_id: &definition.process.id,
        version: definition.version,
        process_definition_key: definition.key,
        process_instance_key,
        redirected_to: 0,
        request_digest: "",
        ..value
    };
    idempotency::store(context, &idempotency_keys, &created);
    let key = context.next_key();
    let intent = ProcessInstanceCreationIntent::Created.into();
    let has_labels = !created.tags.is_empty() || !created.business_id.is_empty();
    let version = match (created.traceparent, has_labels) {
        ("", false) => 1,
        ("", true) => 2,
        _ => 3,
    };
    let value_type = ValueType::ProcessInstanceCreation;
    let written = context.log.versioned_event(version, key, value_type, intent, &created);
    context.apply(written);
    Ok(Some((process_instance_key, written)))
}

fn starter_variable(definition: &Definition) -> Option<&str> {
    let properties = &definition.element(definition.process.root().start_event?).properties;
    let (_, name) = properties.iter().rfind(|(property, _)| &**property == STARTED_BY_VARIABLE)?;
    Some(&**name).filter(|name| !name.is_empty())
}

/// The key of the start form. Earlier versions of a process are rejected, because they may lack a later approval.
fn start_form(
    context: &mut Context<'_, '_, '_>,
    definition: &Definition,
    body: &[u8],
) -> Result<i64, Rejected> {
    let id = &definition.process.id;
    let start = definition.process.root().start_event.map(|start| definition.element(start));
    let form_id = start.and_then(|start| start.user_task.as_ref()?.form_id.as_ref());
    let form_key = form_id.and_then(|id| context.state.latest_form(id.source())).map(|form| form.form_key);
    let is_latest =
        context.state.latest_process(id).is_some_and(|it| it.process_definition_key == definition.key);
    let obstacle = match form_key {
        _ if !is_latest => "a newer version has been deployed",
        Some(key @ 0..) => return Ok(key),
        _ => "its start event links to no deployed form",
    };
    let reason = format!("Expected to start process '{id}' with its form, but {obstacle}");
    Err(context.reject(RejectionType::InvalidState, &reason, body).expect_err("a rejection was written"))
}

/// Finds the definition by key, by id and version, or the latest version by id.
fn find_definition(
    context: &mut Context<'_, '_, '_>,
    value: &ProcessInstanceCreationValue<'_>,
) -> Option<Arc<Definition>> {
    context.definition(requested_definition(context.state, value)?)
}

/// The key of the definition that a request selects, if that can have new instances.
pub fn requested_definition(state: &State, value: &ProcessInstanceCreationValue<'_>) -> Option<i64> {
    let key = match value.bpmn_process_id {
        "" => value.process_definition_key,
        id if value.version >= 0 => state.process_version(id, value.version)?,
        id => state.latest_process(id)?.process_definition_key,
    };
    state.is_available(key).then_some(key)
}

/// Rejects a request whose definition was not found.
fn reject_missing(
    context: &mut Context<'_, '_, '_>,
    value: &ProcessInstanceCreationValue<'_>,
    body: &[u8],
) -> Rejected {
    let id = value.bpmn_process_id;
    if id.is_empty() && value.process_definition_key < 0 {
        let reason = "Expected at least a bpmnProcessId or a key greater than -1, but none given";
        return context
            .reject(RejectionType::InvalidArgument, reason, body)
            .expect_err("a rejection was written");
    }
    let draining = deletions::draining_error(context.state, "create an instance of", |process| match id {
        "" => process.process_definition_key == value.process_definition_key,
        _ => process.bpmn_process_id == id && (value.version < 0 || process.version == value.version),
    });
    if let Some(reason) = draining {
        return context
            .reject(RejectionType::InvalidState, &reason, body)
            .expect_err("a rejection was written");
    }
    let what = if id.is_empty() {
        format!("key '{}'", value.process_definition_key)
    } else if value.version >= 0 {
        format!("process ID '{id}' and version '{}'", value.version)
    } else {
        format!("process ID '{id}'")
    };
    let reason = format!("Expected to find process definition with {what}, but none found");
    context.reject(RejectionType::NotFound, &reason, body).expect_err("a rejection was written")
}

fn check(
    context: &mut Context<'_, '_, '_>,
    definition: &Definition,
    value: &ProcessInstanceCreationValue<'_>,
    body: &[u8],
) -> Outcome {
    if !value.variables.is_well_formed() {
        let reason = "Expected to create an instance with variables, but they are no document";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    if value.start_instructions.is_empty() && definition.process.root().start_event.is_none() {
        let reason =
            "Expected to create instance of process with none start event, but there is no such event";
        return context.reject(RejectionType::InvalidState, reason, body);
    }
    if let Err(error) = runtime_instructions::check(definition, value) {
        let reason = format!("Expected to create instance of process with runtime instructions but {error}");
        return context.reject(RejectionType::InvalidArgument, &reason, body);
    }
    let Err(error) = start_instructions::check(definition, value) else { return Ok(()) };
    let reason = format!("Expected to create instance of process with start instructions but {error}");
    context.reject(RejectionType::InvalidArgument, &reason, body)
}
