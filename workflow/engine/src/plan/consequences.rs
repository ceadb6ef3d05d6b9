//! Derives the consequences of a migration or modification from the records of its dry run.
//!
//! Only the instance itself is described. The caller may not be allowed to see the instances that it calls or signals.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_feel::temporal::LocalDateTime;
use tidemill_model::{Element, PropertyText};
use tidemill_record::value::{
    CompensationSubscriptionValue, ConditionalSubscriptionValue, IncidentValue, MappingInstruction,
    ProcessInstanceModificationValue, ProcessInstanceValue, ProcessMessageSubscriptionValue,
    SignalSubscriptionValue, TimerValue, Value,
};
use tidemill_record::{
    BpmnElementType, CompensationSubscriptionIntent, ConditionalSubscriptionIntent, IncidentIntent, Intent,
    List, PlanWarningType as Warning, ProcessInstanceIntent, ProcessMessageSubscriptionIntent, RecordType,
    RecordView, SignalSubscriptionIntent, TimerIntent, ValueType, records,
};

use super::blocked_joins;
use crate::behavior::incidents::truncated;
use crate::definition::Definition;
use crate::state::State;

/// The instance of a dry run.
pub struct Subject<'a> {
    /// Its key.
    pub key: i64,
    /// Its definition before the operation.
    pub source: &'a Definition,
    /// Its definition after the operation.
    pub target: &'a Definition,
    /// The mappings of a migration.
    pub mappings: List<'a, MappingInstruction<'a>>,
}

/// The effects of a migration or modification on a process instance.
#[derive(Default)]
pub struct Consequences {
    /// The number of activations that a modification requests, by element ID.
    pub activated: BTreeMap<String, i32>,
    /// The number of element instances that a modification terminates, by element ID.
    pub terminated: BTreeMap<String, i32>,
    /// The first message for each type of warning and element ID.
    pub warnings: BTreeMap<(Warning, String), String>,
}

/// The event that triggers a timer or a subscription.
#[derive(Clone, Copy)]
enum Trigger<'a> {
    Timer { due_ms: i64 },
    Message(&'a str),
    Signal(&'a str),
    Condition(&'a str),
}

#[derive(Clone, Copy)]
enum Change {
    Opened,
    Closed,
    Migrated,
}

/// A timer or another subscription of an element instance.
#[derive(Clone, Copy)]
struct Subscription<'a> {
    owner_key: i64,
    event_id: &'a str,
    trigger: Trigger<'a>,
}

impl Consequences {
    /// Reads the records of an accepted command and its follow-ups. `state` is the state after them.
    pub fn new(state: &State, subject: &Subject<'_>, entry: &[u8]) -> Self {
        let events: Vec<RecordView<'_>> = records(entry)
            .flatten()
            .filter(|record| record.header.record_type == RecordType::Event)
            .collect();
        let is_last = |it: &RecordView<'_>| {
            matches!(
                it.header.value_type,
                ValueType::ProcessInstanceMigration | ValueType::ProcessInstanceModification
            )
        };
        let of_command = &events[..events.iter().position(is_last).map_or(0, |at| at + 1)];
        let elements = || events.iter().filter_map(|event| element_of(event, subject.key));
        let touched: BTreeSet<i64> =
            elements().flat_map(|(key, value)| [key, value.flow_scope_key]).collect();

        let mut found = Self::default();
        found.add_tokens(subject, of_command);
        let is_termination = |it: &RecordView<'_>| {
            is(it, ValueType::ProcessInstance, ProcessInstanceIntent::ElementTerminating)
        };
        if events.iter().any(|event| event.header.key == subject.key && is_termination(event)) {
            let message = "No token remains, so the whole process instance is terminated.".to_owned();
            found.warnings.clear();
            found.warn(Warning::InstanceTerminated, &subject.target.process.id, message);
            return found;
        }
        let is_own = |key: i64| {
            key >= 0 && touched.contains(&key)
                || state.element(key).is_some_and(|row| row.process_instance_key == subject.key)
        };
        found.add_subscriptions(subject, &events, is_own);
        found.add_compensations(subject, of_command);
        found.add_incidents(subject, &events);
        for (join, from) in
            blocked_joins::find(state, subject.target, touched.iter().copied().filter(|key| *key >= 0))
        {
            let message = format!(
                "A token would wait forever at the gateway '{}', because none can arrive from '{}'.",
                join.id, from.id
            );
            found.warn(Warning::JoinBlocked, &join.id, message);
        }
        let surplus = blocked_joins::surplus_tokens(state, subject.target, touched.iter().copied());
        for tokens in surplus.chunk_by(|(a, _), (b, _)| a.index == b.index) {
            let join = tokens[0].0;
            let flows: BTreeSet<&str> = tokens.iter().map(|(_, flow)| &*flow.id).collect();
            let message = format!(
                "Tokens already wait at the gateway '{}', so it would not wait for the next ones on the same flows. \
                 Terminate '{}' to remove them.",
                join.id,
                Vec::from_iter(flows).join("' and '")
            );
            found.warn(Warning::SurplusToken, &join.id, message);
        }
        found
    }

    fn warn(&mut self, warning: Warning, element_id: &str, message: String) {
        self.warnings
            .entry((warning, element_id.to_owned()))
            .or_insert_with(|| truncated(&message).into_owned());
    }

    /// Adds what a modification activates and terminates, and warns of scopes that end although no instruction names them.
    fn add_tokens(&mut self, subject: &Subject<'_>, events: &[RecordView<'_>]) {
        let modified =
            events.last().filter(|it| it.header.value_type == ValueType::ProcessInstanceModification);
        let Some(Ok(modified)) = modified.map(|it| ProcessInstanceModificationValue::take(it.body)) else {
            return;
        };
        for instruction in modified.activate_instructions.iter() {
            *self.activated.entry(instruction.element_id.to_owned()).or_default() += 1;
        }
        let deleted = events
            .iter()
            .filter(|it| is(it, ValueType::ProcessInstance, ProcessInstanceIntent::SequenceFlowDeleted));
        for (_, flow) in deleted.filter_map(|event| element_of(event, subject.key)) {
            *self.terminated.entry(flow.element_id.to_owned()).or_default() += 1;
        }
        let named: BTreeSet<i64> = modified.terminate_instructions.iter().map(|it| it.0).collect();
        let mut terminated = BTreeSet::new();
        let terminations = events
            .iter()
            .filter(|it| is(it, ValueType::ProcessInstance, ProcessInstanceIntent::ElementTerminating));
        for (key, value) in terminations.filter_map(|event| element_of(event, subject.key)) {
            use BpmnElementType::{AdHocSubProcessInnerInstance, MultiInstanceBody, Process};
            terminated.insert(key);
            if matches!(value.bpmn_element_type, Process | AdHocSubProcessInnerInstance) {
                continue;
            }
            if value.bpmn_element_type != MultiInstanceBody {
                *self.terminated.entry(value.element_id.to_owned()).or_default() += 1;
            }
            // A scope that is terminated with its children precedes them. One that has become empty follows them.
            if !named.contains(&key) && !terminated.contains(&value.flow_scope_key) {
                let message = match value.bpmn_element_type {
                    MultiInstanceBody => {
                        "The multi-instance activity '{}' is terminated, including any items that have not started."
                    }
                    _ => "No token remains in '{}', so it is terminated too.",
                };
                // The body follows its last instance, and its message says more.
                let key = (Warning::ScopeTerminated, value.element_id.to_owned());
                self.warnings.insert(key, message.replace("{}", value.element_id));
            }
        }
    }

    /// Warns of the net changes: a subscription that is opened and closed again within the run does not count.
    fn add_subscriptions(
        &mut self,
        subject: &Subject<'_>,
        events: &[RecordView<'_>],
        is_own: impl Fn(i64) -> bool,
    ) {
        let sources: BTreeMap<&str, &str> =
            subject.mappings.iter().map(|it| (it.target_element_id, it.source_element_id)).collect();
        let (mut opened, mut closed) = (BTreeMap::new(), Vec::new());
        for event in events {
            let Some((change, subscription)) = subscription_of(event).filter(|(_, it)| is_own(it.owner_key))
            else {
                continue;
            };
            match change {
                Change::Opened => _ = opened.insert(event.header.key, subscription),
                Change::Closed if opened.remove(&event.header.key).is_none() => closed.push(subscription),
                Change::Closed => {}
                Change::Migrated => {
                    let source =
                        sources.get(subscription.event_id).and_then(|id| subject.source.process.find(id));
                    if let Some((source, target)) =
                        source.zip(subject.target.process.find(subscription.event_id))
                    {
                        self.check_migrated(subscription.trigger, source, target);
                    }
                }
            }
        }
        let due_dates = |list: &mut dyn Iterator<Item = &Subscription<'_>>| -> BTreeMap<String, i64> {
            list.filter_map(|it| match it.trigger {
                Trigger::Timer { due_ms } => Some((it.event_id.to_owned(), due_ms)),
                _ => None,
            })
            .collect()
        };
        let (old_timers, new_timers) = (due_dates(&mut closed.iter()), due_dates(&mut opened.values()));
        for Subscription { event_id: id, trigger, .. } in closed {
            let (warning, message) = match (trigger, new_timers.get(id)) {
                (Trigger::Timer { .. }, Some(due_ms)) => (
                    Warning::TimerRestarted,
                    format!(
                        "The timer '{id}' restarts, and is due at {} instead of {trigger}.",
                        time(*due_ms)
                    ),
                ),
                (Trigger::Timer { .. }, None) => (
                    Warning::TimerCanceled,
                    format!("The timer '{id}', which was due at {trigger}, is canceled."),
                ),
                _ => (
                    Warning::SubscriptionClosed,
                    format!("The subscription of '{id}' to {trigger} is closed."),
                ),
            };
            self.warn(warning, id, message);
        }
        for Subscription { event_id: id, trigger, .. } in opened.into_values() {
            match trigger {
                Trigger::Timer { .. } if old_timers.contains_key(id) => {}
                Trigger::Timer { .. } => {
                    self.warn(
                        Warning::TimerStarted,
                        id,
                        format!("The timer '{id}' starts, and is due at {trigger}."),
                    );
                }
                _ => self.warn(
                    Warning::SubscriptionOpened,
                    id,
                    format!("A subscription of '{id}' to {trigger} is opened."),
                ),
            }
        }
    }

    /// Warns if a mapped event keeps a trigger that differs from the one in the target definition.
    fn check_migrated(&mut self, trigger: Trigger<'_>, source: &Element, target: &Element) {
        let id = &target.id;
        let differs = |select: fn(&Element) -> Option<&PropertyText>| {
            select(target).filter(|new| select(source).is_some_and(|old| old.source() != new.source()))
        };
        // The subscription may stem from a still earlier definition, so a literal name is compared with the subscription.
        let other_name = |name: &str, select: fn(&Element) -> Option<&PropertyText>| match select(target) {
            Some(new) if new.static_value().is_some_and(|it| **it != *name) => Some(new),
            Some(new) if new.is_expression() => differs(select),
            _ => None,
        };
        let new = match trigger {
            Trigger::Timer { .. } => differs(|it| Some(&it.timer.as_ref()?.text)),
            Trigger::Message(name) => other_name(name, |it| Some(&it.message.as_ref()?.name)),
            Trigger::Signal(name) => other_name(name, |it| Some(&it.signal.as_ref()?.name)),
            Trigger::Condition(old) => {
                target.conditional.as_ref().map(|it| &it.condition).filter(|it| **it.source() != *old)
            }
        };
        match (trigger, new.map(PropertyText::source)) {
            (Trigger::Timer { .. }, Some(new)) => {
                let message =
                    format!("The timer '{id}' stays due at {trigger}, although the target defines '{new}'.");
                self.warn(Warning::TimerOutdated, id, message);
            }
            (_, Some(new)) => {
                let message = format!(
                    "The event '{id}' keeps waiting for {trigger}, although the target defines '{new}'."
                );
                self.warn(Warning::SubscriptionOutdated, id, message);
            }
            (_, None) => {
                if let Some(new) =
                    differs(|it| it.message.as_ref()?.correlation_key.as_ref()).map(PropertyText::source)
                {
                    let message = format!(
                        "The event '{id}' keeps its correlation key, although the target defines '{new}'."
                    );
                    self.warn(Warning::SubscriptionOutdated, id, message);
                }
            }
        }
    }

    fn add_compensations(&mut self, subject: &Subject<'_>, events: &[RecordView<'_>]) {
        let deleted = events.iter().filter(|it| {
            is(it, ValueType::CompensationSubscription, CompensationSubscriptionIntent::Deleted)
        });
        for value in deleted.filter_map(|it| CompensationSubscriptionValue::take(it.body).ok()) {
            if value.process_instance_key == subject.key && !value.compensation_handler_id.is_empty() {
                let id = value.compensable_activity_id;
                self.warn(
                    Warning::CompensationDropped,
                    id,
                    format!("The completed activity '{id}' can no longer be compensated."),
                );
            }
        }
    }

    fn add_incidents(&mut self, subject: &Subject<'_>, events: &[RecordView<'_>]) {
        let created = events.iter().filter(|it| is(it, ValueType::Incident, IncidentIntent::Created));
        for value in created.filter_map(|it| IncidentValue::take(it.body).ok()) {
            if value.process_instance_key == subject.key {
                let (id, error) = (value.element_id, value.error_message);
                self.warn(Warning::IncidentRaised, id, format!("An incident is raised at '{id}': {error}"));
            }
        }
    }
}

fn is(event: &RecordView<'_>, value_type: ValueType, intent: impl Into<Intent>) -> bool {
    event.header.value_type == value_type && event.header.intent == intent.into()
}

/// The key and the value of an event of an element instance in this process instance.
fn element_of<'a>(
    event: &RecordView<'a>,
    process_instance_key: i64,
) -> Option<(i64, ProcessInstanceValue<'a>)> {
    if event.header.value_type != ValueType::ProcessInstance {
        return None;
    }
    let value = ProcessInstanceValue::take(event.body).ok()?;
    (value.process_instance_key == process_instance_key).then_some((event.header.key, value))
}

/// The subscription that an event opens, closes or migrates.
fn subscription_of<'a>(event: &RecordView<'a>) -> Option<(Change, Subscription<'a>)> {
    let (intents, owner_key, event_id, trigger): ([Intent; 3], _, _, _) = match event.header.value_type {
        ValueType::Timer => {
            use TimerIntent::{Canceled, Created, Migrated};
            let it = TimerValue::take(event.body).ok()?;
            let trigger = Trigger::Timer { due_ms: it.due_date };
            (
                [Created, Canceled, Migrated].map(Into::into),
                it.element_instance_key,
                it.target_element_id,
                trigger,
            )
        }
        ValueType::ProcessMessageSubscription => {
            use ProcessMessageSubscriptionIntent::{Creating, Deleting, Migrated};
            let it = ProcessMessageSubscriptionValue::take(event.body).ok()?;
            let trigger = Trigger::Message(it.message_name);
            ([Creating, Deleting, Migrated].map(Into::into), it.element_instance_key, it.element_id, trigger)
        }
        ValueType::SignalSubscription => {
            use SignalSubscriptionIntent::{Created, Deleted, Migrated};
            let it = SignalSubscriptionValue::take(event.body).ok()?;
            let trigger = Trigger::Signal(it.signal_name);
            (
                [Created, Deleted, Migrated].map(Into::into),
                it.catch_event_instance_key,
                it.catch_event_id,
                trigger,
            )
        }
        ValueType::ConditionalSubscription => {
            use ConditionalSubscriptionIntent::{Created, Deleted, Migrated};
            let it = ConditionalSubscriptionValue::take(event.body).ok()?;
            let trigger = Trigger::Condition(it.condition);
            (
                [Created, Deleted, Migrated].map(Into::into),
                it.element_instance_key,
                it.catch_event_id,
                trigger,
            )
        }
        _ => return None,
    };
    let at = intents.iter().position(|intent| *intent == event.header.intent)?;
    Some((
        [Change::Opened, Change::Closed, Change::Migrated][at],
        Subscription { owner_key, event_id, trigger },
    ))
}

fn time(at_ms: i64) -> String {
    LocalDateTime::from_epoch_nanos(i128::from(at_ms) * 1_000_000)
        .map_or_else(|| at_ms.to_string(), |time| format!("{time}Z"))
}

impl std::fmt::Display for Trigger<'_> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Timer { due_ms } => out.write_str(&time(*due_ms)),
            Self::Message(name) => write!(out, "the message '{name}'"),
            Self::Signal(name) => write!(out, "the signal '{name}'"),
            Self::Condition(condition) => write!(out, "the condition '{condition}'"),
        }
    }
}
