//! Conservative static analysis of the signals, messages and jobs that a process and its called processes may use.

use std::collections::BTreeSet;

use tidemill_model::graph::{Binding, TimerKind};
use tidemill_model::{Element, ElementIndex, ElementType, Process};

use super::{Definition, Definitions};
use crate::state::State;

/// The number of versions of called processes that one question examines.
const VERSIONS_MAX: usize = 256;

/// The elements through which an instance interacts with others.
#[derive(Debug)]
pub struct Reach {
    throws_signals: bool,
    uses_messages: bool,
    may_repeat_events: bool,
    /// The signal events that a running instance can wait for.
    signal_events: Box<[ElementIndex]>,
    calls: Box<[ElementIndex]>,
}

impl Reach {
    pub(super) fn new(process: &Process) -> Self {
        let all = |is_wanted: &dyn Fn(&Element) -> bool| {
            process.elements.iter().filter(|it| is_wanted(it)).map(|it| it.index).collect()
        };
        let throws = |it: &Element| {
            matches!(it.element_type, ElementType::IntermediateThrowEvent | ElementType::EndEvent)
        };
        let starts =
            |it: &Element| it.element_type == ElementType::StartEvent && it.scope == ElementIndex::PROCESS;
        let repeats = |it: &Element| {
            it.incoming.len() > 1
                && !matches!(it.element_type, ElementType::ParallelGateway | ElementType::EndEvent)
                || it.called_element.is_some()
                || it.link.is_some()
                || it.multi_instance.is_some()
                || it.ad_hoc.is_some()
                || it
                    .subscriptions
                    .iter()
                    .chain(&it.catchers)
                    .any(|event| !process.element(*event).interrupting)
        };
        let mut names = process.elements.iter().filter_map(|it| {
            it.message.as_ref().map(|message| &message.name).or(it.signal.as_ref().map(|signal| &signal.name))
        });
        let mut seen = BTreeSet::new();
        Self {
            may_repeat_events: process.elements.iter().any(repeats)
                || names.any(|name| name.static_value().is_none_or(|name| !seen.insert(name))),
            throws_signals: process.elements.iter().any(|it| it.signal.is_some() && throws(it)),
            uses_messages: process.elements.iter().any(|it| it.message.is_some()),
            signal_events: all(&|it| it.signal.is_some() && !throws(it) && !starts(it)),
            calls: all(&|it| it.called_element.is_some()),
        }
    }
}

/// Something that a running instance may do.
#[derive(Clone, Copy, Debug)]
pub enum Ability<'a> {
    /// Throw any signal.
    ThrowSignal,
    /// Wait for the signal with this name, or for any signal.
    CatchSignal(Option<&'a str>),
    /// Wait for the message with this name, or keep it from starting an instance.
    TakeMessage(&'a str),
    /// Create or cancel a job of this type.
    HaveJob(&'a str),
}

impl Definition {
    /// Whether an instance may wait for a message or a signal that it has waited for before. This is true of every caller,
    /// because the called process can change.
    pub fn may_repeat_events(&self) -> bool {
        self.reach.may_repeat_events
    }

    fn has(&self, ability: Ability<'_>) -> bool {
        match ability {
            Ability::ThrowSignal => self.reach.throws_signals,
            Ability::CatchSignal(name) => self.reach.signal_events.iter().any(|event| {
                let own = self.program(*event).signal.as_ref().and_then(|name| name.static_text());
                own.zip(name).is_none_or(|(own, name)| own == name)
            }),
            Ability::TakeMessage(name) => self.may_take(false, name),
            Ability::HaveJob(job_type) => self.may_have_jobs(job_type),
        }
    }
}

impl Definitions {
    /// Whether the steps of an instance may lead to a message subscription, also in another instance. A definition that is not
    /// cached may do so.
    pub fn may_cause_subscription(&self, definition_key: i64) -> bool {
        self.peek(definition_key)
            .is_none_or(|it| it.reach.uses_messages || it.reach.throws_signals || !it.reach.calls.is_empty())
    }

    /// Whether a token at an element of a definition may reach a buffered message or an overdue timer before it waits or leaves
    /// its scope. With `only_inside`, the question is about the tokens inside the element.
    pub fn may_reach_past_event(
        &mut self,
        state: &State,
        start: (i64, ElementIndex),
        only_inside: bool,
    ) -> bool {
        let (mut open, mut seen) = (vec![start], BTreeSet::from([start]));
        while let Some(at @ (key, index)) = open.pop() {
            let Some(definition) = self.get(state, key) else { continue };
            let (element, is_outside) = (definition.element(index), only_inside && at == start);
            let may_be_past = |event: &Element| {
                event.message.is_some()
                    || event.timer.as_ref().is_some_and(|timer| timer.kind != TimerKind::Duration)
            };
            if !is_outside
                && element.subscriptions.iter().any(|event| may_be_past(definition.element(*event)))
            {
                return true;
            }
            let mut called = None;
            if let Some(call) = &element.called_element {
                let Some(id) =
                    call.process_id.static_value().filter(|_| matches!(call.binding, Binding::Latest))
                else {
                    return true;
                };
                called = state
                    .latest_process(id)
                    .map(|latest| (latest.process_definition_key, ElementIndex::PROCESS));
            }
            let waits = element.task_definition.is_some()
                || element.user_task.is_some()
                || element.subscriptions.contains(&index) && element.conditional.is_none();
            let after = element
                .outgoing
                .iter()
                .map(|flow| definition.process.flow(*flow).target)
                .chain(element.link_target);
            let inside = element.children.iter().copied().filter(|child| {
                let child = definition.element(*child);
                child.incoming.is_empty() && child.element_type != ElementType::EventSubProcess
            });
            let next = after.filter(|_| !waits && !is_outside).chain(inside).map(|index| (key, index));
            open.extend(next.chain(called).filter(|next| seen.insert(*next)));
        }
        false
    }

    /// Whether an instance of a definition, or an instance that it calls, may do something.
    pub fn may(&mut self, state: &State, definition_key: i64, ability: Ability<'_>) -> bool {
        let (mut called_keys, mut version_count) = (Vec::new(), 0);
        for at in 0_usize.. {
            let Some(&key) = at.checked_sub(1).map_or(Some(&definition_key), |at| called_keys.get(at)) else {
                break;
            };
            let Some(definition) = self.get(state, key) else { continue };
            if definition.has(ability) {
                return true;
            }
            for call in
                definition.reach.calls.iter().filter_map(|at| definition.element(*at).called_element.as_ref())
            {
                let Some(id) = call.process_id.static_value() else { return true };
                let Some(latest) = state.latest_process(id) else { continue };
                version_count += latest.version as usize;
                if version_count > VERSIONS_MAX {
                    return true;
                }
                for key in (1..=latest.version).filter_map(|version| state.process_version(id, version)) {
                    let is_bound =
                        key == latest.process_definition_key || !matches!(call.binding, Binding::Latest);
                    if (is_bound || state.running.contains(&key)) && !called_keys.contains(&key) {
                        called_keys.push(key);
                    }
                }
            }
        }
        false
    }
}
