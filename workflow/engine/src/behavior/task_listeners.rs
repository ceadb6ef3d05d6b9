//! Transitions of user tasks that wait for task listeners.
//!
//! ```text
//! start ─▶ job ─▶ (CORRECTED) ─▶ job ─▶ ... ─▶ finish: CREATED, ASSIGNED, UPDATED, COMPLETED or CANCELED
//!                                  └─▶ deny: the task is as it was
//! ```
//!
//! The events of such a transition have record version 2. A transition without listeners does not use this module. The
//! client whose request started a transition waits until it ends. Only a cancellation can interrupt a transition.

use tidemill_record::frame::{AnswerFrame, FrameKind};
use tidemill_record::value::{UserTaskValue, Value, VariableDocumentValue};
use tidemill_record::{
    Document, List, ListBuffer, RejectionType, UserTaskIntent as Intent, ValueType, VariableDocumentIntent,
};

use super::{
    global_listeners, incidents, task_completion, task_listener_jobs, transitions, user_tasks, variables,
};
use crate::awaiting_clients::AwaitingClient;
use crate::context::{Context, Rejection};
use crate::instance::Instance;
use crate::log::WrittenRecord;
use crate::state::{State, TaskTransitionRow};

/// The record version of the events.
pub const VERSION: u16 = 2;

/// A transition that has listeners and has not started yet.
pub struct Listeners {
    intent: Intent,
    global: ListBuffer,
}

/// The listeners of the transition that starts with this intent; `None` if there are none.
pub fn find(context: &Context<'_, '_, '_>, instance: &Instance<'_>, intent: Intent) -> Option<Listeners> {
    let global = global_listeners::for_event(context, task_listener_jobs::event_of(intent));
    let in_model =
        task_listener_jobs::of_model(instance.definition, instance.element, intent).next().is_some();
    (in_model || !global.is_empty()).then_some(Listeners { intent, global })
}

/// The listeners for the creation of a task. The assignee of the model is assigned in a transition of its own, so
/// `assigning` listeners count too.
pub fn find_for_creation(
    context: &Context<'_, '_, '_>,
    instance: &Instance<'_>,
    assignee: &str,
) -> Option<Listeners> {
    find(context, instance, Intent::Creating).or_else(|| {
        let is_assigned = !assignee.is_empty() && find(context, instance, Intent::Assigning).is_some();
        is_assigned.then(|| Listeners { intent: Intent::Creating, global: ListBuffer::default() })
    })
}

/// Writes the event that starts a transition. `task` is the task as it will be. The caller then calls [`proceed`].
pub fn start(context: &mut Context<'_, '_, '_>, listeners: &Listeners, task: &UserTaskValue<'_>) {
    write(
        context,
        listeners.intent,
        &UserTaskValue { global_listeners: listeners.global.as_list(), ..*task },
    );
}

fn write(context: &mut Context<'_, '_, '_>, intent: Intent, task: &UserTaskValue<'_>) -> WrittenRecord {
    let written =
        context.log.versioned_event(VERSION, task.user_task_key, ValueType::UserTask, intent.into(), task);
    context.apply(written);
    written
}

/// Lets the client of the current command wait for the end of the transition. The caller has checked the limit.
pub fn await_end(context: &mut Context<'_, '_, '_>, user_task_key: i64) {
    let request_id = context.header.request_id;
    if request_id >= 0 {
        let client = AwaitingClient { request_id, ..Default::default() };
        context.awaiting.insert(user_task_key, client);
    }
}

/// Calls `act` with a copy of the transition, so that the state can change meanwhile.
fn with_transition<'e, 'b, 'm>(
    context: &mut Context<'e, 'b, 'm>,
    element_instance_key: i64,
    act: impl FnOnce(&mut Context<'e, 'b, 'm>, &TaskTransitionRow<'_>),
) {
    // Events that exceed the buffer are not applied, and the command will be undone.
    if context.log.overflowed() {
        return;
    }
    let row = context.state.task_transitions.get(&element_instance_key).expect("the task is in a transition");
    let row = context.buffers.copy(row);
    act(context, &TaskTransitionRow::take(&row).expect("rows contain valid values"));
    context.buffers.give(row);
}

/// Creates the job of the next listener, or finishes the transition after the last one.
pub fn proceed(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    with_transition(context, instance.key, |context, transition| {
        match task_listener_jobs::create_next(context, instance, transition) {
            Ok(true) => {}
            Ok(false) => finish(context, instance, transition),
            Err(failure) => incidents::raise(context, instance, Err(failure)),
        }
    });
}

fn finish(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, transition: &TaskTransitionRow<'_>) {
    let task = UserTaskValue { global_listeners: List::EMPTY, ..transition.task };
    let answer = match transition.started_by() {
        Intent::Creating => return finish_creation(context, instance, &task),
        Intent::Canceling => {
            write(context, Intent::Canceled, &task);
            return transitions::terminate_leaf(context, instance);
        }
        Intent::Completing => {
            let result = match task_completion::evaluate(context, instance, &task) {
                Ok(result) => result,
                Err(rejection) => {
                    reject_client_as(context, instance.key, &rejection);
                    return deny(context, instance, &rejection.reason);
                }
            };
            let task =
                UserTaskValue { variables: result.as_deref().map_or(task.variables, Document), ..task };
            let written = write(context, Intent::Completed, &task);
            task_completion::complete_element(context, instance, &task);
            written
        }
        Intent::Updating if transition.document_key >= 0 => {
            write(context, Intent::Updated, &task);
            let document = document_of(transition);
            variables::update(context, instance, &document);
            let intent = VariableDocumentIntent::Updated;
            context.event(transition.document_key, ValueType::VariableDocument, intent, &document)
        }
        Intent::Updating => write(context, Intent::Updated, &task),
        _ => write(context, Intent::Assigned, &task),
    };
    if let Some(client) = context.awaiting.remove(task.user_task_key) {
        context.respond_to(client.request_id, answer);
    }
}

/// Writes CREATED. If there are listeners for it, the assignment to the model's assignee starts.
fn finish_creation(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, task: &UserTaskValue<'_>) {
    let initial = context.state.user_task(task.user_task_key).expect("a task in a transition exists");
    let assigning =
        if initial.assignee.is_empty() { None } else { find(context, instance, Intent::Assigning) };
    let Some(listeners) = assigning else {
        write(context, Intent::Created, task);
        return;
    };
    let unassigned = UserTaskValue { assignee: "", ..*task };
    write(context, Intent::Created, &unassigned);
    let changed = changed_attributes(&unassigned, task, false);
    start(
        context,
        &listeners,
        &UserTaskValue { action: "assign", changed_attributes: changed.as_list(), ..*task },
    );
    proceed(context, instance);
}

fn document_of<'v>(transition: &TaskTransitionRow<'v>) -> VariableDocumentValue<'v> {
    VariableDocumentValue {
        scope_key: transition.task.element_instance_key,
        update_semantics: transition.update_semantics,
        variables: transition.task.variables,
        ..VariableDocumentValue::default()
    }
}

/// The names of the attributes that differ.
pub fn changed_attributes(
    before: &UserTaskValue<'_>,
    after: &UserTaskValue<'_>,
    sets_variables: bool,
) -> ListBuffer {
    let attributes = [
        ("assignee", before.assignee != after.assignee),
        ("candidateGroupsList", !before.candidate_groups.iter().eq(after.candidate_groups.iter())),
        ("candidateUsersList", !before.candidate_users.iter().eq(after.candidate_users.iter())),
        ("dueDate", before.due_date != after.due_date),
        ("followUpDate", before.follow_up_date != after.follow_up_date),
        ("priority", before.priority != after.priority),
        ("variables", sets_variables),
    ];
    let mut names = ListBuffer::default();
    attributes.iter().filter(|(_, differs)| *differs).for_each(|(name, _)| names.push(name));
    names
}

/// Writes CORRECTED if the attributes that `corrections` names in its `changed_attributes` change the pending task.
pub fn correct(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, corrections: &UserTaskValue<'_>) {
    if corrections.changed_attributes.is_empty() {
        return;
    }
    with_transition(context, instance.key, |context, transition| {
        let corrected = user_tasks::with_changes(transition.task, corrections);
        if changed_attributes(&transition.task, &corrected, false).is_empty() {
            return;
        }
        let stored = context.state.user_task(corrected.user_task_key).expect("a task in a transition exists");
        let sets_variables = transition.task.changed_attributes.iter().any(|name| name == "variables");
        let changed = changed_attributes(&stored, &corrected, sets_variables);
        let corrected = UserTaskValue {
            changed_attributes: changed.as_list(),
            variables: Document::EMPTY,
            global_listeners: List::EMPTY,
            ..corrected
        };
        write(context, Intent::Corrected, &corrected);
    });
}

/// Ends the transition without its changes, and rejects the waiting request.
pub fn deny(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, reason: &str) {
    let reason = &*incidents::truncated(reason);
    with_transition(context, instance.key, |context, transition| {
        let (intent, noun) = match transition.started_by() {
            Intent::Assigning => (Intent::AssignmentDenied, "Assignment"),
            Intent::Updating => (Intent::UpdateDenied, "Update"),
            Intent::Completing => (Intent::CompletionDenied, "Completion"),
            other => panic!("{other:?} cannot be denied"),
        };
        let key = transition.task.user_task_key;
        let mut detail = format!("{noun} of the User Task with key '{key}' was denied by Task Listener.");
        if !reason.is_empty() {
            detail += &format!(" Reason to deny: '{reason}'");
        }
        reject_client(context, instance.key, &detail);
        let stored = context.state.user_task(key).expect("a task in a transition exists");
        let denied = UserTaskValue { action: transition.task.action, denied_reason: reason, ..stored };
        let written = context.log.versioned_event(VERSION, key, ValueType::UserTask, intent.into(), &denied);
        context.apply(written);
        if transition.document_key >= 0 {
            write_document(
                context,
                transition.document_key,
                VariableDocumentIntent::UpdateDenied,
                &document_of(transition),
            );
        }
    });
}

/// Writes VARIABLE_DOCUMENT UPDATING or UPDATE_DENIED.
pub fn write_document(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    intent: VariableDocumentIntent,
    document: &VariableDocumentValue<'_>,
) {
    let written =
        context.log.versioned_event(VERSION, key, ValueType::VariableDocument, intent.into(), document);
    context.apply(written);
}

/// Rejects the request that waits for the transition of an element instance's user task, if there is one.
pub fn reject_client(context: &mut Context<'_, '_, '_>, element_instance_key: i64, reason: &str) {
    reject_client_as(context, element_instance_key, &Rejection::new(RejectionType::InvalidState, reason));
}

fn reject_client_as(context: &mut Context<'_, '_, '_>, element_instance_key: i64, rejection: &Rejection) {
    let Some(transition) = context.state.task_transition(element_instance_key) else { return };
    let key = transition.task.user_task_key;
    let Some(client) = context.awaiting.remove(key) else { return };
    let (value_type, intent) = match transition.started_by() {
        Intent::Assigning => (ValueType::UserTask, Intent::Assign as i32),
        Intent::Completing => (ValueType::UserTask, Intent::Complete as i32),
        _ if transition.document_key >= 0 => {
            (ValueType::VariableDocument, VariableDocumentIntent::Update as i32)
        }
        _ => (ValueType::UserTask, Intent::Update as i32),
    };
    let frame = AnswerFrame {
        request_id: client.request_id,
        partition_id: context.config.partition_id.into(),
        value_type,
        intent,
        key,
        ..rejection.frame()
    };
    context.effects.frame(FrameKind::Answer, &frame);
}

/// Whether the termination of an element instance waits for `canceling` listeners.
pub fn is_canceling(state: &State, element_instance_key: i64) -> bool {
    state.task_transition(element_instance_key).is_some_and(|row| row.started_by() == Intent::Canceling)
}
