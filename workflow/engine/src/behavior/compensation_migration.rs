//! Migration of compensation subscriptions, whose activities have completed. A subscription follows the compensation
//! event that the event of its activity is mapped to. Without such an event it is deleted.

use std::collections::BTreeMap;

use tidemill_model::{Element, ElementIndex, EventType};
use tidemill_record::value::CompensationSubscriptionValue;
use tidemill_record::{CompensationSubscriptionIntent as Intent, ValueType};

use super::compensations;
use super::migration::Plan;
use crate::context::Context;
use crate::state::State;

type Subscription<'s> = (i64, CompensationSubscriptionValue<'s>);

/// The migration of a subscription.
struct SubscriptionMigration {
    key: i64,
    /// The new activity; `None` to delete the subscription.
    to: Option<Target>,
}

/// An activity in the target definition, and its compensation handler; `None` for a scope that only contains activities
/// with handlers.
#[derive(Clone, Copy)]
struct Target {
    activity: ElementIndex,
    handler: Option<ElementIndex>,
}

/// Migrates all compensation subscriptions of a process instance. The active elements were migrated before.
///
/// # Errors
/// The flow scope of a completed activity would change, or a handler that is being executed has no counterpart.
pub(crate) fn migrate_all(
    context: &mut Context<'_, '_, '_>,
    plan: &Plan<'_>,
    process_instance_key: i64,
) -> Result<(), String> {
    for SubscriptionMigration { key, to } in plan_migrations(context.state, plan, process_instance_key)? {
        if context.log.overflowed() {
            break;
        }
        let value = context.state.compensation(key).expect("listed just before");
        let thrower = context.state.element(value.throw_event_instance_key);
        let id_of = |index: ElementIndex| &*plan.target.element(index).id;
        let (intent, value) = match to {
            None => (Intent::Deleted, value),
            Some(target) => {
                let value = CompensationSubscriptionValue {
                    process_definition_key: plan.target.key,
                    compensable_activity_id: id_of(target.activity),
                    compensation_handler_id: target.handler.map_or("", id_of),
                    throw_event_id: thrower.map_or("", |row| id_of(ElementIndex(row.element_index as u32))),
                    ..value
                };
                (Intent::Migrated, value)
            }
        };
        let written = context.log.event(key, ValueType::CompensationSubscription, intent, &value);
        context.apply(written);
    }
    Ok(())
}

/// Plans all migrations. An activity completes before its enclosing scope, so its subscriptions come first and
/// determine the target of that scope.
fn plan_migrations(
    state: &State,
    plan: &Plan<'_>,
    process_instance_key: i64,
) -> Result<Vec<SubscriptionMigration>, String> {
    let found: Vec<Subscription<'_>> = state.compensations_of(process_instance_key).collect();
    let mut plan_migrations = Vec::with_capacity(found.len());
    let mut targets: BTreeMap<i64, ElementIndex> = BTreeMap::new();
    let instance_key = |(_, value): &Subscription<'_>| value.compensable_activity_instance_key;
    for of_activity in found.chunk_by(|one, next| instance_key(one) == instance_key(next)) {
        let (_, activity) = &of_activity[0];
        let mut events = Vec::with_capacity(of_activity.len());
        for (_, value) in of_activity {
            let event = target_event(plan, value)?;
            if let Some(activity) = event.and_then(|event| event.attached_to) {
                check_scope(
                    state,
                    plan,
                    &mut targets,
                    value.compensable_activity_instance_key,
                    activity,
                    value,
                )?;
            }
            events.push(event);
        }
        let target = targets.get(&activity.compensable_activity_instance_key).copied();
        if let Some(target) = target {
            let scope = plan.target.element(target).scope;
            check_scope(state, plan, &mut targets, activity.compensable_activity_scope_key, scope, activity)?;
        }
        // A scope needs only one subscription.
        let mut is_found = events.iter().any(Option::is_some);
        for ((key, _), event) in of_activity.iter().zip(events) {
            let stays = event.is_some() || !std::mem::replace(&mut is_found, true);
            let handler = event.and_then(|event| event.compensation_handler);
            let to = target.filter(|_| stays).map(|activity| Target { activity, handler });
            plan_migrations.push(SubscriptionMigration { key: *key, to });
        }
    }
    Ok(plan_migrations)
}

/// Checks that an activity or scope has the same target in all of its subscriptions.
fn check_scope(
    state: &State,
    plan: &Plan<'_>,
    targets: &mut BTreeMap<i64, ElementIndex>,
    instance_key: i64,
    target: ElementIndex,
    value: &CompensationSubscriptionValue<'_>,
) -> Result<(), String> {
    let active = state.element(instance_key).map(|row| ElementIndex(row.element_index as u32));
    let expected = active.unwrap_or_else(|| *targets.entry(instance_key).or_insert(target));
    let is_process = instance_key == value.process_instance_key;
    if target == expected && is_process == (target == ElementIndex::PROCESS) {
        return Ok(());
    }
    Err(format!(
        "the flow scope of completed element with id '{}', which can be compensated, is changed: '{}' would take the \
         place of '{}'. The flow scope of an element cannot be changed during migration yet.",
        value.compensable_activity_id,
        plan.target.element(target).id,
        plan.target.element(expected).id
    ))
}

/// The compensation event of an activity in the target definition. For a handler that is being executed it is the event
/// with the same handler, unless the plan maps the event.
fn target_event<'p>(
    plan: &'p Plan<'_>,
    value: &CompensationSubscriptionValue<'_>,
) -> Result<Option<&'p Element>, String> {
    let (source, target) = (&plan.source.process, &plan.target.process);
    let activity = source.find(value.compensable_activity_id).expect("it has completed");
    let mut handlers = compensations::handlers(&plan.source, activity);
    let Some((event, handler)) = handlers.find(|(_, handler)| *handler.id == *value.compensation_handler_id)
    else {
        return Ok(None);
    };
    if let Some(id) = plan.target_of(&event.id) {
        let found = target.find(id).expect("checked before");
        if found.event_type == EventType::Compensation && found.compensation_handler.is_some() {
            return Ok(Some(found));
        }
        return Err(format!(
            "compensation event with id '{}' is mapped to an element with id '{id}', which is no compensation boundary event \
             with a handler. Catch events must be mapped to catch events of the same type.",
            event.id
        ));
    }
    if value.throw_event_instance_key < 0 {
        return Ok(None);
    }
    let handler_target = plan.target_of(&handler.id).and_then(|id| target.find(id));
    let index = handler_target.map(|handler| handler.index);
    let found = target.elements.iter().find(|event| index.is_some() && event.compensation_handler == index);
    found.map(Some).ok_or_else(|| {
        format!(
            "element with id '{}' is being compensated by compensation event with id '{}', and no mapping instruction is \
             defined for this event.",
            value.compensable_activity_id, event.id
        )
    })
}
