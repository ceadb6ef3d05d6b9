//! Triggers or deletes a tree of compensation subscriptions, a limited number at a time.
//!
//! The subscription of a completed scope is the parent of those of its activities. A walk visits parents first. Its stack is the
//! cursor of the PROCESS_INSTANCE_BATCH command that continues it.

use tidemill_model::{ElementIndex, ElementType};
use tidemill_record::value::ProcessInstanceBatchValue;
use tidemill_record::{
    CompensationSubscriptionIntent as Intent, List, ListBuffer, ProcessInstanceBatchIntent, ValueType,
};

use super::{compensations, transitions};
use crate::context::Context;
use crate::instance::Instance;
use crate::state::Relation;

/// The subscriptions that a level of the walk visits. The numbers are in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The subscriptions in a scope, including nested scopes.
    InScope = 0,
    /// Like `InScope`, but only for the activity that the throw event names.
    Named = 1,
    /// The subscriptions of the named activity in the completed inner flows of an ad-hoc sub-process.
    NamedInFlows = 2,
    /// The subscription of an inner flow, if all subscriptions inside the flow are triggered.
    EmptiedFlow = 3,
    /// The subscriptions that a throw event has triggered.
    Thrown = 4,
    /// All subscriptions of the process instance.
    All = 5,
}

/// A level of the walk: the selected subscriptions of an element instance, from a key on.
#[derive(Clone, Copy, Debug)]
struct Frame {
    selection: Selection,
    owner: i64,
    from: i64,
}

/// A walk through the subscriptions of a process instance.
#[derive(Debug)]
pub struct Walk {
    process_instance_key: i64,
    stack: Vec<Frame>,
    visit_count: usize,
}

impl Walk {
    /// A walk through one selection.
    pub fn new(selection: Selection, owner: &Instance<'_>) -> Self {
        let stack = vec![Frame { selection, owner: owner.key, from: 0 }];
        Self { process_instance_key: owner.process_instance_key, stack, visit_count: 0 }
    }

    /// The walk through everything that a throw event compensates.
    pub fn of_throw_event(context: &Context<'_, '_, '_>, thrower: &Instance<'_>) -> Self {
        let row = |key| context.state.element(key).expect("the scopes of an active event exist");
        let element = |key| thrower.definition.element(ElementIndex(row(key).element_index as u32));
        let scope = thrower.flow_scope_key;
        let reaches_parent = matches!(
            element(scope).element_type,
            ElementType::EventSubProcess | ElementType::AdHocSubProcessInnerInstance
        );
        let mut walk = Self::resume(thrower.process_instance_key, List::EMPTY);
        let is_named = named_activity(thrower).is_some();
        for scope in reaches_parent.then(|| row(scope).flow_scope_key).into_iter().chain([scope]) {
            if is_named && element(scope).ad_hoc.is_some() {
                walk.enter(Selection::NamedInFlows, scope);
            }
            walk.enter(if is_named { Selection::Named } else { Selection::InScope }, scope);
        }
        walk
    }

    /// The walk with the cursor of a command.
    pub fn resume(process_instance_key: i64, cursor: List<'_, i64>) -> Self {
        use Selection::{All, EmptiedFlow, InScope, Named, NamedInFlows, Thrown};
        let mut numbers = cursor.iter();
        let frames = std::iter::from_fn(|| {
            let selection =
                *[InScope, Named, NamedInFlows, EmptiedFlow, Thrown, All].get(numbers.next()? as usize)?;
            Some(Frame { selection, owner: numbers.next()?, from: numbers.next()? })
        });
        Self { process_instance_key, stack: frames.collect(), visit_count: 0 }
    }

    fn enter(&mut self, selection: Selection, owner: i64) {
        self.stack.push(Frame { selection, owner, from: 0 });
    }

    /// The next subscription, or `None` if the walk or the current command is at its end.
    fn next(&mut self, context: &Context<'_, '_, '_>) -> Option<(Selection, i64)> {
        let (state, work, instance) = (&*context.state, &context.config.work, self.process_instance_key);
        let is_full = self.visit_count >= work.compensations_per_command
            || self.visit_count > 0 && context.log.end() >= work.batch_bytes;
        while let Some(frame) = self.stack.last_mut() {
            let related =
                |relation| state.related_compensations(instance, (relation, frame.owner), frame.from).next();
            let found = match frame.selection {
                Selection::InScope | Selection::Named | Selection::NamedInFlows => related(Relation::Scope),
                Selection::EmptiedFlow => related(Relation::Activity),
                Selection::Thrown => related(Relation::Thrower),
                Selection::All => state.compensations_from(instance, frame.from).next(),
            };
            match found {
                None => _ = self.stack.pop(),
                Some(_) if context.log.overflowed() || is_full => {
                    break;
                }
                Some((key, _)) => {
                    (frame.from, self.visit_count) = (key + 1, self.visit_count + 1);
                    return Some((frame.selection, key));
                }
            }
        }
        None
    }

    /// Writes the command that continues the walk. Returns false if it is complete.
    fn continue_later(
        &self,
        context: &mut Context<'_, '_, '_>,
        key: i64,
        intent: ProcessInstanceBatchIntent,
    ) -> bool {
        if self.stack.is_empty() {
            return false;
        }
        let mut cursor = ListBuffer::default();
        cursor.extend(self.stack.iter().flat_map(|frame| [frame.selection as i64, frame.owner, frame.from]));
        let value = ProcessInstanceBatchValue {
            process_instance_key: self.process_instance_key,
            batch_element_instance_key: key,
            cursor: cursor.as_list(),
            ..ProcessInstanceBatchValue::default()
        };
        context.command(key, ValueType::ProcessInstanceBatch, intent, &value);
        true
    }

    /// Triggers the subscriptions that no other event has triggered. Completes the throw event if there are none.
    pub fn trigger(mut self, context: &mut Context<'_, '_, '_>, thrower: &Instance<'_>) {
        let instance = self.process_instance_key;
        while let Some((selection, key)) = self.next(context) {
            let value = context.state.compensation(key).expect("it was just found");
            let (id, activity_key) = (value.compensable_activity_id, value.compensable_activity_instance_key);
            let activity =
                thrower.definition.process.find(id).expect("a completed activity is in the process");
            let inner_throwers = || {
                let inside =
                    context.state.related_compensations(instance, (Relation::Scope, activity_key), 0);
                inside.map(|(_, it)| it.throw_event_instance_key)
            };
            let is_selected = match selection {
                _ if value.throw_event_instance_key >= 0 => false,
                Selection::Named => named_activity(thrower) == Some(id),
                Selection::NamedInFlows => {
                    if activity.element_type == ElementType::AdHocSubProcessInnerInstance {
                        self.enter(Selection::EmptiedFlow, activity_key);
                        self.enter(Selection::Named, activity_key);
                    }
                    false
                }
                Selection::EmptiedFlow => {
                    inner_throwers().all(|key| key >= 0) && inner_throwers().any(|key| key == thrower.key)
                }
                Selection::InScope | Selection::Thrown | Selection::All => true,
            };
            if is_selected {
                compensations::trigger(context, thrower, activity, key);
                if activity.element_type.is_scope() {
                    self.enter(Selection::InScope, activity_key);
                }
            }
        }
        if !self.continue_later(context, thrower.key, ProcessInstanceBatchIntent::Compensate)
            && context.state.related_compensation(instance, (Relation::Thrower, thrower.key)).is_none()
        {
            transitions::request_completion(context, thrower);
        }
    }

    /// Deletes the subscriptions, because the element instance `owner` ends.
    pub fn delete(mut self, context: &mut Context<'_, '_, '_>, owner: i64) {
        while let Some((selection, key)) = self.next(context) {
            if selection == Selection::InScope {
                let value = context.state.compensation(key).expect("it was just found");
                self.enter(Selection::InScope, value.compensable_activity_instance_key);
            }
            compensations::write_event(context, key, Intent::Deleted);
        }
        self.continue_later(context, owner, ProcessInstanceBatchIntent::Discard);
    }
}

fn named_activity<'d>(thrower: &Instance<'d>) -> Option<&'d str> {
    thrower.element.compensation.as_ref()?.activity.as_deref()
}
