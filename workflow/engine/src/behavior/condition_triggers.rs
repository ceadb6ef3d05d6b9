//! Evaluation of conditional subscriptions.
//!
//! A command collects causes: new subscriptions, and changes of variables that a subscription refers to. When the command
//! ends, each affected subscription is evaluated once, from the outside in. A true condition triggers its event at once, so
//! that an interruption precedes the steps that the command has requested.
//!
//! An event continues with follow-up commands. A condition that triggers itself is therefore throttled like any other
//! loop. A TRIGGER command continues an evaluation that does not fit into one command. In a suspended process instance,
//! conditions are evaluated as usual, and a deferred TRIGGER command stands for each true result.

use tidemill_model::{Element, ElementType, PropertyText};
use tidemill_record::message_pack::EMPTY_DOCUMENT;
use tidemill_record::value::{ConditionCause, ConditionalSubscriptionValue, IncidentValue, Value};
use tidemill_record::{ConditionalSubscriptionIntent as Intent, List, ValueType};

use super::variables::Owner;
use super::{events, incidents};
use crate::bpmn;
use crate::context::Context;
use crate::expression::{self, Property};
use crate::failure::Failure;
use crate::instance::Instance;
use crate::state::{ConditionId, ElementState, MultiInstanceRow, NumberRow, State};

const FIRST: ConditionId = (i64::MIN, i64::MIN);

/// The evaluation of the subscriptions of one process instance.
#[derive(Clone, Copy, Debug)]
pub struct Evaluation<'a> {
    /// The process instance.
    pub process_instance_key: i64,
    /// The causes. Those of other process instances are ignored.
    pub causes: List<'a, ConditionCause<'a>>,
    /// The next subscription to evaluate.
    pub from: ConditionId,
    /// In a TRIGGER command: subscriptions from this key on are newer than the causes.
    pub end_key: Option<i64>,
}

/// Records that a variable was created or updated.
#[inline]
pub fn variable_changed(
    context: &mut Context<'_, '_, '_>,
    owner: &Owner<'_>,
    scope_key: i64,
    name: &str,
    is_created: bool,
) {
    if owner.definition.has_conditions && next_on(context.state, scope_key, name, FIRST).is_some() {
        let process_instance_key = owner.process_instance_key;
        let cause = ConditionCause {
            process_instance_key,
            scope_key,
            variable_name: name,
            is_created,
            subscription_key: -1,
        };
        context.buffers.condition_causes.push(&cause);
    }
}

/// Records that a subscription was created.
pub fn subscription_opened(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    subscription_key: i64,
) {
    context.buffers.condition_causes.push(&ConditionCause {
        process_instance_key: instance.process_instance_key,
        scope_key: instance.key,
        subscription_key,
        ..ConditionCause::default()
    });
}

/// Has the failed conditions of an element instance evaluated again. Returns false if there are none. `failed_in` is the
/// variable scope of its incident, which can be an item of a multi-instance activity.
pub fn retry_failed(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, failed_in: i64) -> bool {
    let is_item = body_of(context.state, failed_in) == Some(instance.key);
    let scope = Instance { key: if is_item { failed_in } else { instance.key }, ..*instance };
    let failed = context.state.conditions_of(instance.key).filter(|(_, value)| value.has_failed);
    let keys: Vec<i64> = failed.map(|(key, _)| key).collect();
    keys.iter().for_each(|key| subscription_opened(context, &scope, *key));
    !keys.is_empty()
}

/// Evaluates the subscriptions that the current command has affected.
pub fn evaluate_affected(context: &mut Context<'_, '_, '_>) {
    while !context.buffers.condition_causes.is_empty() && !context.log.overflowed() {
        let empty = context.buffers.take_list();
        let list = std::mem::replace(&mut context.buffers.condition_causes, empty);
        let causes: List<'_, ConditionCause<'_>> = list.as_list();
        let mut last = i64::MIN;
        while let Some(key) =
            causes.iter().map(|cause| cause.process_instance_key).filter(|key| *key > last).min()
        {
            evaluate(context, Evaluation { process_instance_key: key, causes, from: FIRST, end_key: None });
            last = key;
        }
        context.buffers.give_list(list);
    }
}

/// Evaluates a limited number of subscriptions, and writes a TRIGGER command for the rest.
pub fn evaluate(context: &mut Context<'_, '_, '_>, mut evaluation: Evaluation<'_>) {
    let mut count = 0;
    while let Some(id) = evaluation.next(context.state) {
        let bytes = context.state.conditional_subscriptions.get(&id).expect("an indexed subscription exists");
        let bytes = context.buffers.copy(bytes);
        let value = ConditionalSubscriptionValue::take(&bytes).expect("rows contain valid values");
        let has_full_budget = count == 0 && evaluation.end_key.is_some();
        let is_full = count == context.config.work.conditions_per_command
            || context.log.end() >= context.config.work.batch_bytes;
        let is_done = (has_full_budget || !is_full)
            && evaluation
                .affected_scope(context.state, id.1, &value)
                .is_none_or(|scope_key| evaluate_one(context, id.1, &value, scope_key, has_full_budget));
        if !is_done {
            let end_key = evaluation.end_key.unwrap_or_else(|| context.keys.upper_bound());
            let rest = ConditionalSubscriptionValue { causes: evaluation.causes, end_key, ..value };
            context.command(id.1, ValueType::ConditionalSubscription, Intent::Trigger, &rest);
            return context.buffers.give(bytes);
        }
        context.buffers.give(bytes);
        evaluation.from = (id.0, id.1 + 1);
        count += 1;
    }
}

impl<'a> Evaluation<'a> {
    fn own_causes(self) -> impl Iterator<Item = ConditionCause<'a>> {
        self.causes.iter().filter(move |cause| cause.process_instance_key == self.process_instance_key)
    }

    /// The next subscription that a cause may affect.
    fn next(self, state: &State) -> Option<ConditionId> {
        let candidates = self.own_causes().filter_map(|cause| match cause.subscription_key {
            ..0 => next_on(state, cause.scope_key, cause.variable_name, self.from),
            key => std::iter::once(cause.scope_key)
                .chain(body_of(state, cause.scope_key))
                .map(|owner| (owner, key))
                .find(|id| *id >= self.from && state.conditional_subscriptions.contains(id)),
        });
        candidates.min()
    }

    /// The scope in which to evaluate a subscription, if that is new or its filter accepts a change. This is its owner, or
    /// the instance of a multi-instance activity whose local variable has changed.
    fn affected_scope(
        self,
        state: &State,
        key: i64,
        value: &ConditionalSubscriptionValue<'_>,
    ) -> Option<i64> {
        if self.end_key.is_some_and(|end_key| key >= end_key) {
            return None;
        }
        let accepts = |cause: &ConditionCause<'_>| {
            let (name, event) = (cause.variable_name, if cause.is_created { "create" } else { "update" });
            value.variable_names.iter().any(|other| other == name)
                && (value.variable_events.is_empty()
                    || value.variable_events.iter().any(|other| other == event))
        };
        let is_visible = |cause: &ConditionCause<'_>| {
            state
                .variable(value.scope_key, cause.variable_name)
                .is_some_and(|(scope_key, _)| scope_key == cause.scope_key)
        };
        let local = self.own_causes().find(|cause| {
            (cause.subscription_key == key || accepts(cause))
                && body_of(state, cause.scope_key) == Some(value.scope_key)
        });
        if let Some(cause) = local {
            return Some(cause.scope_key);
        }
        self.own_causes()
            .any(|cause| cause.subscription_key == key || (accepts(&cause) && is_visible(&cause)))
            .then(|| failed_item(state, value).unwrap_or(value.scope_key))
    }
}

/// The instance of a multi-instance activity for which a condition has failed, while the incident is open.
fn failed_item(state: &State, value: &ConditionalSubscriptionValue<'_>) -> Option<i64> {
    if !value.has_failed {
        return None;
    }
    let NumberRow { number: incident_key } = state.element_incidents.row(&value.scope_key)?;
    let incident: IncidentValue<'_> = state.incidents.row(&incident_key)?;
    Some(incident.variable_scope_key).filter(|item| body_of(state, *item) == Some(value.scope_key))
}

/// The body of an active instance of a multi-instance activity; `None` for other element instances.
fn body_of(state: &State, key: i64) -> Option<i64> {
    let row: MultiInstanceRow = state.multi_instances.row(&key)?;
    // The local variables of a completing instance are its results.
    let element = state.element(key).filter(|element| element.element_state() != ElementState::Completing)?;
    (row.counter > 0).then_some(element.flow_scope_key)
}

/// The first subscription from `from` on that may refer to a variable of a scope. The boundary events of a multi-instance
/// activity belong to its body, but also refer to the variables of its instances.
fn next_on(state: &State, scope_key: i64, name: &str, from: ConditionId) -> Option<ConditionId> {
    body_of(state, scope_key)
        .and_then(|body| state.next_condition_on(body, name, from).filter(|id| id.0 == body))
        .or_else(|| state.next_condition_on(scope_key, name, from))
}

/// Evaluates a subscription and triggers its event. Returns false if the evaluation has to be repeated in a command of its
/// own, because other expressions may have used up the budget.
fn evaluate_one(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    value: &ConditionalSubscriptionValue<'_>,
    scope_key: i64,
    has_full_budget: bool,
) -> bool {
    let mut is_done = true;
    with_open_event(context, value, |context, instance, event| {
        let result = holds(context, scope_key, event, value.condition);
        if result.is_err() && !has_full_budget {
            is_done = false;
            return;
        }
        let has_changed = value.has_failed != result.is_err();
        let value = &ConditionalSubscriptionValue { has_failed: result.is_err(), ..*value };
        if has_changed {
            context.event(key, ValueType::ConditionalSubscription, Intent::Evaluated, value);
        }
        match result {
            Ok(false) => {}
            Ok(true) if context.state.is_suspended(instance.process_instance_key) => {
                let satisfied = ConditionalSubscriptionValue { is_satisfied: true, ..*value };
                context.command(key, ValueType::ConditionalSubscription, Intent::Trigger, &satisfied);
            }
            Ok(true) => trigger(context, instance, event, (key, value)),
            Err(failure) => {
                let (id, cause) = (&event.id, failure.message);
                let message = format!("Expected to evaluate the condition of '{id}', but it failed: {cause}");
                let failure = Failure::new(failure.error_type, message).in_scope(scope_key);
                incidents::raise_for_event(context, instance, failure);
            }
        }
    });
    is_done
}

/// Triggers the event of a subscription whose condition was true during a suspension, unless it has ended since.
pub fn trigger_satisfied(context: &mut Context<'_, '_, '_>, id: ConditionId) {
    let Some(bytes) = context.state.conditional_subscriptions.get(&id).map(<[u8]>::to_vec) else { return };
    let value = ConditionalSubscriptionValue::take(&bytes).expect("rows contain valid values");
    with_open_event(context, &value, |context, instance, event| {
        trigger(context, instance, event, (id.1, &value))
    });
}

/// Calls `act` with the owner and the event of a subscription, if that event can still be triggered.
fn with_open_event(
    context: &mut Context<'_, '_, '_>,
    value: &ConditionalSubscriptionValue<'_>,
    act: impl FnOnce(&mut Context<'_, '_, '_>, &Instance<'_>, &Element),
) {
    let row = context.state.element(value.scope_key).expect("the owner of a subscription exists");
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, value.scope_key, &row);
    let event = definition
        .process
        .find(value.catch_event_id)
        .expect("the process contains the event of the subscription");
    let is_too_late = event.element_type == ElementType::StartEvent && row.interrupted_by >= 0;
    if !is_too_late && events::can_trigger(context, instance.key) && !is_ending(context.state, instance.key) {
        act(context, &instance, event);
    }
}

/// Whether an enclosing scope or a runtime instruction is about to terminate this element instance.
fn is_ending(state: &State, element_instance_key: i64) -> bool {
    let mut inner = state.element(element_instance_key).expect("the caller checked that the instance exists");
    while let Some(scope) = state.element(inner.flow_scope_key) {
        let is_interrupted = scope.interrupted_by >= 0 && scope.interrupted_by != inner.element_index;
        if is_interrupted || scope.element_state() != ElementState::Activated {
            return true;
        }
        inner = scope;
    }
    state.is_interrupted(inner.process_instance_key)
}

fn holds(
    context: &mut Context<'_, '_, '_>,
    scope_key: i64,
    event: &Element,
    condition: &str,
) -> Result<bool, Failure> {
    // A migrated subscription may have another condition than its event.
    let compiled =
        event.conditional.as_ref().map(|model| &model.condition).filter(|text| **text.source() == *condition);
    let property = compiled.map_or_else(|| Property::new(&PropertyText::new(condition)), Property::new);
    expression::is_true(context, &property, scope_key)
}

fn trigger(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    event: &Element,
    (key, value): (i64, &ConditionalSubscriptionValue<'_>),
) {
    context.event(key, ValueType::ConditionalSubscription, Intent::Triggered, value);
    if event.element_type == ElementType::BoundaryEvent && event.interrupting {
        // A command to terminate the activity could come after one that completes it.
        events::triggering(context, &instance.into(), instance.key, event.index, EMPTY_DOCUMENT);
        bpmn::terminate(context, instance);
    } else {
        events::trigger(context, instance, event.index, EMPTY_DOCUMENT);
    }
}
