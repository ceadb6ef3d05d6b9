//! Marks the element instances that nothing can wake.
//!
//! An element instance is a *dead end* if it has no job, user task, timer, subscription or incident, if no unprocessed
//! command continues it, and if all of its children are dead ends. If it contains tokens, only timers that do not repeat
//! forever count among its events. A process instance that is a dead end is *stuck*.
//!
//! Each entry ends with a check of the element instances that it has changed. A parent counts the dead ends among its
//! children, so a check does not visit them. Only a change of a mark leads to a check of the parent.

use std::sync::Arc;

use tidemill_model::{Element, ElementIndex, ElementType, EventType};
use tidemill_record::frame::encoded;
use tidemill_record::value::{DeadEndValue, Value};
use tidemill_record::{DeadEndIntent, StuckReason, ValueType};

use super::Engine;
use super::in_flight::{InFlight, has_deferral, subjects_at};
use crate::backlog::Subject;
use crate::context::CommandHeader;
use crate::definition::Definition;
use crate::effects::Effects;
use crate::limits::{RECORDS_IN_BATCH_MAX, STUCK_JOINS_FOLLOWED_MAX};
use crate::log::Log;
use crate::state::{ElementRow, State};

/// The element instances that have to be checked. They are not stored.
#[derive(Debug, Default)]
pub(super) struct DeadEndChecks {
    /// Element instances that the current entry must check although it has not changed them.
    pub noted: Vec<i64>,
    /// Element instances whose marks exceeded the size limit of their entry. The next sweep checks them.
    pub postponed: Vec<i64>,
}

/// The result of a check.
enum Verdict {
    Alive,
    /// It contains the encoded [`DeadEndValue`].
    DeadEnd(Vec<u8>),
    /// The element instance is about to be terminated or belongs to a banned instance. It keeps the mark that it has.
    Unchanged,
}

/// The fast path: whether an element instance has a job, or a child that is not a dead end.
#[inline]
fn is_busy(state: &State, key: i64, row: &ElementRow) -> bool {
    row.job_key >= 0 || (row.child_count > 0 && i64::from(row.child_count) > state.dead_end_count(key))
}

impl Engine {
    /// Notes the subject of a command that is no longer in flight, although it may not have changed anything.
    pub(super) fn note_subject(&mut self, subject: Option<Subject>) {
        self.dead_end_checks.noted.extend(subject.map(|subject| subject.key));
    }

    /// Updates the marks at the end of an entry.
    #[inline]
    pub(super) fn mark_dead_ends(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let (state, noted) = (&*self.state, &mut self.dead_end_checks.noted);
        let has_marks = !state.dead_ends.is_empty();
        for (key, row) in state.changed_element_rows() {
            let is_unaffected = |row| {
                is_busy(state, key, row)
                    && !(has_marks && (state.dead_ends.contains(&key) || state.dead_end_count(key) > 0))
            };
            if !row.is_some_and(is_unaffected) {
                noted.push(key);
            }
        }
        if has_marks && !state.pending.is_empty() {
            let leftovers = state.pending.keys().range_from(self.next_position());
            let subjects = subjects_at(state, leftovers);
            self.dead_end_checks.noted.extend(subjects.iter().map(|subject| subject.key));
        }
        if !self.dead_end_checks.noted.is_empty() {
            self.check_noted(log, effects, &InFlight::new(self));
        }
    }

    /// Checks children before their parents, which have lower keys.
    fn check_noted(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, in_flight: &InFlight) {
        self.dead_end_checks.noted.sort_unstable();
        self.dead_end_checks.noted.dedup();
        let mut previous_scope = -1;
        while let Some(key) = self.dead_end_checks.noted.pop() {
            let Some(row) = self.state.element(key) else { continue };
            // A compensation throw event waits for its siblings, so it is checked again between them and their scope.
            if key != previous_scope && self.state.dead_end_count(key) > 0 {
                let throw_events = self.compensation_throw_events(key, &row);
                if !throw_events.is_empty() {
                    previous_scope = key;
                    throw_events.into_iter().chain([key]).for_each(|key| self.note_in_order(key));
                    continue;
                }
            }
            let mark =
                self.state.dead_end(key).and_then(|_| self.state.dead_ends.get(&key)).map(<[u8]>::to_vec);
            let (intent, value) = match (self.check(key, &row, in_flight), mark) {
                (Verdict::Alive, Some(mark)) => (DeadEndIntent::Cleared, mark),
                (Verdict::DeadEnd(value), mark) if mark.as_ref() != Some(&value) => {
                    (DeadEndIntent::Marked, value)
                }
                _ => continue,
            };
            let value = DeadEndValue::take(&value).expect("the engine has encoded it");
            if !self.write_dead_end_event(log, effects, (key, intent), &value) {
                let DeadEndChecks { noted, postponed } = &mut self.dead_end_checks;
                return postponed.extend(noted.drain(..).chain([key]));
            }
            self.note_in_order(row.parent_key());
        }
    }

    fn note_in_order(&mut self, key: i64) {
        let noted = &mut self.dead_end_checks.noted;
        if let Err(at) = noted.binary_search(&key) {
            noted.insert(at, key);
        }
    }

    /// The compensation throw events in a scope that wait for handlers.
    fn compensation_throw_events(&mut self, scope_key: i64, scope: &ElementRow) -> Vec<i64> {
        if self.state.compensations.is_empty() {
            return Vec::new();
        }
        let Some(definition) = self.definition_of(scope) else { return Vec::new() };
        let children = &definition.element(ElementIndex(scope.element_index as u32)).children;
        if !children.iter().any(|child| definition.element(*child).event_type == EventType::Compensation) {
            return Vec::new();
        }
        let keys = self
            .state
            .compensations_of(scope.process_instance_key)
            .map(|(_, it)| it.throw_event_instance_key);
        keys.filter(|key| self.state.element(*key).is_some_and(|row| row.flow_scope_key == scope_key))
            .collect()
    }

    fn definition_of(&mut self, row: &ElementRow) -> Option<Arc<Definition>> {
        self.definitions.get(&self.state, row.process_definition_key)
    }

    fn check(&mut self, key: i64, row: &ElementRow, in_flight: &InFlight) -> Verdict {
        let state = &*self.state;
        let is_banned = !state.banned.is_empty() && state.banned.contains(&row.process_instance_key);
        if is_banned && key != row.process_instance_key {
            return Verdict::Unchanged;
        }
        // The events of a scope or a call activity cannot supply a token that is missing inside it.
        let waits_inside = row.child_count > 0 || row.active_flows > 0;
        if !is_banned
            && (is_busy(state, key, row)
                || !waits_inside && state.has_wait_state(key)
                || in_flight.has_leftover(self, key))
        {
            return Verdict::Alive;
        }
        let Some(definition) = self.definition_of(row) else { return Verdict::Unchanged };
        let (state, element) = (&*self.state, definition.element(ElementIndex(row.element_index as u32)));
        let own = DeadEndValue {
            bpmn_process_id: &definition.process.id,
            process_definition_key: definition.key,
            process_instance_key: row.process_instance_key,
            parent_key: row.parent_key(),
            element_id: &element.id,
            element_instance_key: key,
            ..DeadEndValue::default()
        };
        let mark = if is_banned {
            DeadEndValue { reason: StuckReason::Banned, ..own }
        } else if state.accepts_activations(key, row, element)
            || waits_inside && (state.element_incidents.contains(&key) || has_finite_timer(state, key))
            || handlers(state, key, row, element).any(|handler| state.dead_end(handler).is_none())
            || has_deferral(state, key, row)
        {
            return Verdict::Alive;
        } else if in_flight.has_outer_termination(self, row) {
            return Verdict::Unchanged;
        } else {
            with_reason(state, &definition, row, own)
        };
        Verdict::DeadEnd(encoded(&mark))
    }

    /// Writes and applies an event. Returns false if it does not fit into the entry.
    pub(super) fn write_dead_end_event(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
        (key, intent): (i64, DeadEndIntent),
        value: &DeadEndValue<'_>,
    ) -> bool {
        if log.record_count as usize >= RECORDS_IN_BATCH_MAX {
            return false;
        }
        // A replay takes an event with a source as the result of that command, which may still be a leftover.
        (log.source_position, log.operation_reference) = (-1, -1);
        let (savepoint, value_type) = (log.savepoint(), ValueType::DeadEnd);
        let header = CommandHeader { value_type, intent: intent.into(), key, request_id: -1 };
        self.context_for(log, effects, header).event(key, value_type, intent, value);
        let fits = !log.overflowed();
        if !fits {
            log.roll_back_to(savepoint);
        }
        fits
    }
}

/// Whether an element instance has a timer that does not repeat forever.
fn has_finite_timer(state: &State, key: i64) -> bool {
    let timers = std::iter::successors(state.timer_of_from(key, i64::MIN), |timer| {
        state.timer_of_from(key, timer + 1)
    });
    timers.filter_map(|timer| state.timer(timer)).any(|timer| timer.repetitions >= 0)
}

/// The handlers that an element instance waits for, if it is a compensation throw event.
pub(super) fn handlers(
    state: &State,
    key: i64,
    row: &ElementRow,
    element: &Element,
) -> impl Iterator<Item = i64> {
    (element.event_type == EventType::Compensation)
        .then(|| state.awaited_handlers(key, row))
        .into_iter()
        .flatten()
}

/// Completes the mark of a dead end. If it waits for another dead end, it inherits that one's reason.
fn with_reason<'a>(
    state: &'a State,
    definition: &'a Definition,
    row: &ElementRow,
    own: DeadEndValue<'a>,
) -> DeadEndValue<'a> {
    let (key, element) =
        (own.element_instance_key, definition.element(ElementIndex(row.element_index as u32)));
    let awaited = state.child_from(key, i64::MIN).or_else(|| handlers(state, key, row, element).next());
    match awaited.and_then(|awaited| state.dead_end(awaited)) {
        Some(called) if called.process_instance_key != own.process_instance_key => DeadEndValue {
            reason: StuckReason::CalledProcessInstance,
            called_process_instance_key: match called.reason {
                StuckReason::CalledProcessInstance => called.called_process_instance_key,
                _ => called.process_instance_key,
            },
            ..own
        },
        Some(inner) => DeadEndValue { parent_key: own.parent_key, ..inner },
        None => match blocking_join(state, definition, key).filter(|_| row.interrupted_by < 0) {
            Some(join) => DeadEndValue { reason: StuckReason::Join, element_id: &join.id, ..own },
            None if element.element_type == ElementType::MultiInstanceBody => {
                DeadEndValue { reason: StuckReason::MultiInstance, ..own }
            }
            None => DeadEndValue { reason: StuckReason::IdleElement, ..own },
        },
    }
}

/// A gateway at which tokens of a scope wait. If it waits for another such gateway, that one is the result.
fn blocking_join<'d>(state: &State, definition: &'d Definition, scope_key: i64) -> Option<&'d Element> {
    let joins = || state.waiting_flows(scope_key).map(|(gateway, _)| gateway);
    let mut join = definition.element(joins().next()?);
    for _ in 0..STUCK_JOINS_FOLLOWED_MAX {
        let is_missing =
            |flow: &ElementIndex| !state.taken_flows.contains(&(scope_key, join.index.0, flow.0));
        let upstream =
            definition.process.predecessors(join, join.incoming.iter().copied().filter(is_missing));
        let Some(earlier) = joins().find(|other| upstream.contains(*other)) else { break };
        join = definition.element(earlier);
    }
    Some(join)
}
