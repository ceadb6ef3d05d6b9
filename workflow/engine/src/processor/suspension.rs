//! PROCESS_INSTANCE SUSPEND and RESUME, DEFERRAL RELEASE, and the treatment of all other commands of a suspended process
//! instance. See [`crate::behavior::suspension`].

use tidemill_record::value::{
    CONNECTOR_WORKER, ConditionalSubscriptionValue, JobValue, Value, VariableDocumentValue,
};
use tidemill_record::{
    JobIntent, ProcessInstanceBatchIntent, ProcessInstanceIntent as Element, RejectionType, TimerIntent,
    UserTaskIntent, ValueType,
};

use super::{decode, instance_of_parts, job};
use crate::context::{CommandHeader, Context, Outcome, Rejected};
use crate::inbox::{self, Item, Release, lag};
use crate::instance::with_row;
use crate::job_limits::holders;
use crate::state::{ElementRow, ElementState};

/// The handling of a command for a suspended process instance.
enum Treatment {
    Process,
    Defer,
    Reject,
}

/// Terminations and bookkeeping are processed. Commands of clients and batch operations are rejected. All other commands
/// would advance the instance, so they are deferred.
fn treatment(header: &CommandHeader) -> Treatment {
    let intent = header.intent;
    match header.value_type {
        ValueType::ProcessInstance => match Element::from_intent(intent) {
            Some(
                Element::ActivateElement | Element::CompleteElement | Element::CompleteExecutionListener,
            ) => Treatment::Defer,
            _ => Treatment::Process,
        },
        ValueType::ProcessInstanceBatch
            if [ProcessInstanceBatchIntent::Terminate.into(), ProcessInstanceBatchIntent::Discard.into()]
                .contains(&intent) =>
        {
            Treatment::Process
        }
        ValueType::Job => match JobIntent::from_intent(intent) {
            Some(
                JobIntent::TimeOut | JobIntent::Yield | JobIntent::RecurAfterBackoff | JobIntent::Cancel,
            ) => Treatment::Process,
            _ => Treatment::Reject,
        },
        ValueType::Timer if intent != TimerIntent::Trigger.into() => Treatment::Process,
        ValueType::UserTask => match UserTaskIntent::from_intent(intent) {
            Some(
                UserTaskIntent::Complete
                | UserTaskIntent::Assign
                | UserTaskIntent::Claim
                | UserTaskIntent::Update,
            ) => Treatment::Reject,
            _ => Treatment::Defer,
        },
        ValueType::Deferral
        | ValueType::MessageSubscription
        | ValueType::ProcessMessageSubscription
        | ValueType::VariableDocument => Treatment::Process,
        ValueType::Incident
        | ValueType::ProcessInstanceModification
        | ValueType::ProcessInstanceMigration => Treatment::Reject,
        _ if header.request_id >= 0 => Treatment::Reject,
        _ => Treatment::Defer,
    }
}

/// Defers or rejects the current command if a suspension requires that. Returns `None` if it has to be processed.
pub fn intercept(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Option<Outcome> {
    let header = context.header;
    let is_timer = header.value_type == ValueType::Timer;
    if context.state.suspended.is_empty() && !is_timer {
        return None;
    }
    // A timer must not overtake the earlier events of an instance that catches up.
    let is_held =
        |key: &i64| context.state.is_suspended(*key) || is_timer && context.state.is_catching_up(*key);
    let key = instance_of_parts(context.state, &header, body).filter(is_held)?;
    match treatment(&header) {
        Treatment::Process if header.value_type == ValueType::VariableDocument => {
            let scope_key = VariableDocumentValue::take(body).ok()?.scope_key;
            context.state.user_task_of.contains(&scope_key).then(|| reject_suspended(context, key, body))
        }
        Treatment::Process => None,
        Treatment::Reject if header.value_type == ValueType::Job => treat_job_command(context, key, body),
        Treatment::Reject => Some(reject_suspended(context, key, body)),
        Treatment::Defer if is_timer => {
            // The processor rejects the command if the timer is gone.
            context.state.timer(header.key)?;
            inbox::add_timer(context, key, header.key);
            Some(Ok(()))
        }
        // The rest of an evaluation must see the same variables as its beginning. Only its true results are deferred.
        Treatment::Defer
            if header.value_type == ValueType::ConditionalSubscription
                && ConditionalSubscriptionValue::take(body).is_ok_and(|it| !it.is_satisfied) =>
        {
            None
        }
        Treatment::Defer => {
            defer_command(context, key, body);
            Some(Ok(()))
        }
    }
}

fn defer_command(context: &mut Context<'_, '_, '_>, key: i64, body: &[u8]) {
    // A called instance that catches up returns at the time of the event that has ended it.
    let occurred_at =
        inbox::mark(context.state, key).and_then(|mark| mark.reached_at).unwrap_or(context.now_ms());
    let CommandHeader { value_type, intent, key: target, .. } = context.header;
    let entry_key = context.next_key();
    inbox::add(
        context,
        key,
        entry_key,
        occurred_at,
        Item::Command { value_type, intent, key: target, value: body },
    );
}

/// A worker that reports a result no longer needs its permit. The result of the built-in connector is kept, and its timeout can
/// be renewed, because its call would otherwise be repeated.
fn treat_job_command(context: &mut Context<'_, '_, '_>, key: i64, body: &[u8]) -> Option<Outcome> {
    let CommandHeader { key: job_key, intent, request_id, .. } = context.header;
    let is_connector = context.state.job(job_key).is_some_and(|row| row.job.worker == CONNECTOR_WORKER);
    if !job::is_final_report(intent) {
        let is_renewal = intent == JobIntent::UpdateTimeout.into()
            || intent == JobIntent::Update.into()
                && JobValue::take(body).is_ok_and(|it| it.changed_attributes.iter().eq(["timeout"]));
        return (!is_connector || !is_renewal).then(|| reject_suspended(context, key, body));
    }
    holders::release(context, job_key);
    if !is_connector {
        return Some(reject_suspended(context, key, body));
    }
    defer_command(context, key, body);
    if request_id >= 0 {
        context.answer_with_command(body);
    }
    Some(Ok(()))
}

fn reject_suspended(context: &mut Context<'_, '_, '_>, key: i64, body: &[u8]) -> Outcome {
    let reason =
        format!("Expected to process the command, but the process instance with key '{key}' is suspended");
    context.reject(RejectionType::InvalidState, &reason, body)
}

/// The process instance of a SUSPEND or RESUME command, if its state allows the command.
fn find(context: &mut Context<'_, '_, '_>, suspends: bool, body: &[u8]) -> Result<ElementRow, Rejected> {
    let key = context.header.key;
    let (rejection, problem) = match context.state.element(key).filter(|row| row.flow_scope_key < 0) {
        None => (RejectionType::NotFound, "no such process instance was found"),
        Some(row)
            if row.element_state() == ElementState::Terminating || context.state.is_interrupted(key) =>
        {
            (RejectionType::InvalidState, "it is being terminated")
        }
        Some(row) if context.state.is_suspended(key) != suspends => return Ok(row),
        Some(_) if suspends => (RejectionType::InvalidState, "it is already suspended"),
        Some(_) => (RejectionType::InvalidState, "it is not suspended"),
    };
    let verb = if suspends { "suspend" } else { "resume" };
    let reason = format!("Expected to {verb} a process instance with key '{key}', but {problem}");
    Err(context.reject(rejection, &reason, body).expect_err("a rejection was written"))
}

/// Processes SUSPEND.
pub fn suspend(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let (key, row) = (context.header.key, find(context, true, body)?);
    with_row(context, key, &row, |context, root| context.element_event(root, Element::Suspended, 1));
    lag::set_stopped(context, key, true);
    inbox::release::leave_order(context, key);
    context.answer_with_command(body);
    Ok(())
}

/// Processes RESUME.
pub fn resume(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let (key, row) = (context.header.key, find(context, false, body)?);
    with_row(context, key, &row, inbox::release::resume);
    context.answer_with_command(body);
    Ok(())
}

/// Processes RELEASE.
pub fn release(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let (key, release) = (context.header.key, Release::of(decode(context, body)?));
    let takes_next = matches!(release, Release::Next { .. } | Release::Rest);
    if takes_next && context.state.is_suspended(key) && inbox::next(context.state, key).is_none() {
        return reject_suspended(context, key, body);
    }
    inbox::release::run(context, key, release);
    Ok(())
}
