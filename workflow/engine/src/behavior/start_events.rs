//! Message, signal, conditional and timer start events. Only those of the latest version are active.

use std::collections::{BTreeMap, VecDeque};

use tidemill_model::graph::TimerKind;
use tidemill_model::{ElementIndex, EventType};
use tidemill_record::message_pack::EMPTY_DOCUMENT;
use tidemill_record::value::{
    BusinessIdValue, MessageStartEventSubscriptionValue, MessageValue, TimerValue, Value,
};
use tidemill_record::{
    Document, MessageStartEventSubscriptionIntent as Intent, RejectionType, TimerIntent, ValueType,
    partition_of_key,
};

use super::cycles::{Occurrence, schedule_keys, timer_text};
use super::messages::{self, Subscriber};
use super::variables::Owner;
use super::{
    business_id_claims, business_ids, conditions, correlation_clients, events, signals, timers, transitions,
};
use crate::context::{Context, Outcome};
use crate::definition::Definition;
use crate::expression;
use crate::failure::Failure;
use crate::growth;
use crate::instance::{Caller, Instance};
use crate::state::{SlotLocation, StartSubscriptionRow, StartingMessageRow, texts_hash};
use crate::table::text_hash_wide;

/// A placeholder instance for the evaluation of start events.
pub fn start_instance(definition: &Definition) -> Instance<'_> {
    let element = definition.process.root();
    let caller = Caller::NONE;
    Instance { definition, element, key: -1, process_instance_key: -1, flow_scope_key: -1, caller }
}

/// The start events of a type in reverse document order.
fn start_events_of_type(definition: &Definition, wanted: EventType) -> impl Iterator<Item = ElementIndex> {
    let starts = definition.process.root().start_events.iter().rev().copied();
    starts.filter(move |start| definition.element(*start).event_type == wanted)
}

/// Another version of a process becomes the latest.
#[derive(Clone, Copy, Debug)]
pub struct VersionChange {
    /// Key of the previous latest version; -1 for none.
    pub from: i64,
    /// Key of the new latest version; -1 for none.
    pub to: i64,
}

/// Errors of start events that could not be activated. Validation at deployment leaves few causes: a date out of range,
/// or an expression whose result depends on the time.
pub type StartEventErrors = Vec<String>;

/// Cancels the timers of the old version and creates those of the new one, on the partition where that was deployed. A start
/// event whose timer is unchanged continues its schedule.
pub fn change_timers(context: &mut Context<'_, '_, '_>, change: VersionChange) -> StartEventErrors {
    let is_here = |key: &i64| partition_of_key(*key) == i64::from(context.config.partition_id);
    let [from, to] = [change.from, change.to].map(|key| Some(key).filter(is_here));
    let definition = to.and_then(|key| context.definition(key));
    let definition = definition.filter(|it| start_events_of_type(it, EventType::Timer).next().is_some());
    let schedules = from
        .zip(definition.as_ref())
        .map(|(key, next)| continued_schedules(context, key, next))
        .unwrap_or_default();
    timers::cancel_all(context, change.from, |_| true);
    let Some(definition) = definition else { return StartEventErrors::new() };
    let owner = start_instance(&definition);
    let errors = start_events_of_type(&definition, EventType::Timer).filter_map(|start| {
        let unchanged = schedules.get(&start).copied();
        let next = unchanged.map(Ok).unwrap_or_else(|| match timers::evaluate(context, &owner, start)? {
            // The deletion of a version starts no instance.
            timer if change.to < change.from => {
                let event = definition.element(start);
                match schedule_keys(&definition, event)
                    .iter()
                    .find_map(|key| context.state.start_schedules.row(key))
                {
                    Some(stored) => Occurrence::of(&stored).resumed(context, event, &timer),
                    None => Occurrence::first_in_future(context, &timer),
                }
            }
            timer => Occurrence::first(context, &timer).map(Some),
        });
        let created =
            next.map(|next| next.into_iter().for_each(|next| timers::create(context, &owner, start, next)));
        describe_failure(&definition, start, created)
    });
    errors.collect()
}

/// The start events of `next` that continue a schedule of the version `key`, with the next occurrence if one remains. An event
/// continues the one with its ID and timer, or else a removed one with its timer. Failed cycles and dates that an expression
/// recomputes are not continued.
fn continued_schedules(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    next: &Definition,
) -> BTreeMap<ElementIndex, Option<Occurrence>> {
    let (mut schedules, mut unmatched) = (BTreeMap::new(), BTreeMap::<&str, VecDeque<_>>::new());
    let mut starts: BTreeMap<(&str, &str), ElementIndex> = start_events_of_type(next, EventType::Timer)
        .map(|start| ((timer_text(next.element(start)), &*next.element(start).id), start))
        .collect();
    let Some(definition) = context.definition(key) else { return schedules };
    let timers = context.state.scheduled_timers(key).filter_map(|(_, key)| context.state.timer(key));
    let timers: BTreeMap<&str, TimerValue<'_>> =
        timers.map(|timer| (timer.target_element_id, timer)).collect();
    for event in start_events_of_type(&definition, EventType::Timer).map(|start| definition.element(start)) {
        let timer = timers.get(&*event.id);
        let is_kept = event.timer.as_ref().is_some_and(|it| {
            it.kind == TimerKind::Cycle || it.kind == TimerKind::Date && it.parsed.is_some()
        });
        if is_kept && timer.is_none_or(|timer| timer.error_message.is_empty()) {
            let occurrence = timer.map(Occurrence::of);
            match starts.remove(&(timer_text(event), &*event.id)) {
                Some(start) => _ = schedules.insert(start, occurrence),
                None => unmatched.entry(timer_text(event)).or_default().push_back(occurrence),
            }
        }
    }
    for start in start_events_of_type(next, EventType::Timer) {
        if !schedules.contains_key(&start) {
            let renamed = unmatched.get_mut(timer_text(next.element(start))).and_then(VecDeque::pop_front);
            schedules.extend(renamed.map(|occurrence| (start, occurrence)));
        }
    }
    schedules
}

/// Replaces the message, signal and conditional subscriptions of the old version by those of the new one.
pub fn change_subscriptions(context: &mut Context<'_, '_, '_>, change: VersionChange) -> StartEventErrors {
    close(context, change.from);
    open(context, change.to)
}

fn describe_failure(
    definition: &Definition,
    start: ElementIndex,
    outcome: Result<(), Failure>,
) -> Option<String> {
    let failure = outcome.err()?;
    Some(format!("- Element: {}\n    - ERROR: {}", definition.element(start).id, failure.message))
}

/// Triggers a timer start event: creates a process instance, and the next timer if it repeats. The timer of a
/// failed cycle only retries the latter.
pub fn on_timer(context: &mut Context<'_, '_, '_>, key: i64, timer: &TimerValue<'_>, body: &[u8]) -> Outcome {
    if context.postpones_starts {
        timers::postpone(context, key, timer);
        return Ok(());
    }
    let definition = context.definition(timer.process_definition_key);
    let definition = definition.expect("the definition of a timer exists");
    let mut owner = start_instance(&definition);
    if timer.error_message.is_empty() {
        let event = timers::event_of(&owner, timer).index;
        let process_instance_key = context.next_key();
        let triggered = TimerValue { process_instance_key, ..*timer };
        context.event(key, ValueType::Timer, TimerIntent::Triggered, &triggered);
        start(context, &definition, event, process_instance_key, EMPTY_DOCUMENT);
        owner.process_instance_key = process_instance_key;
    } else {
        timers::cancel(context, key);
    }
    timers::repeat(context, &owner, timer)
        .or_else(|failure| context.reject(RejectionType::ProcessingError, &failure.message, body))
}

/// Creates the message, signal and conditional subscriptions of a version.
fn open(context: &mut Context<'_, '_, '_>, process_definition_key: i64) -> StartEventErrors {
    let Some(definition) = context.definition(process_definition_key) else { return StartEventErrors::new() };
    let starts = definition.process.root().start_events.iter().rev().copied();
    let outcomes = starts.filter_map(|start| {
        let outcome = match definition.element(start).event_type {
            EventType::Message => open_message(context, &definition, start),
            EventType::Signal => open_signal(context, &definition, start),
            EventType::Conditional => {
                conditions::open(context, &start_instance(&definition), definition.element(start));
                Ok(())
            }
            _ => Ok(()),
        };
        describe_failure(&definition, start, outcome)
    });
    outcomes.collect()
}

/// SIGNAL_SUBSCRIPTION CREATED
fn open_signal(
    context: &mut Context<'_, '_, '_>,
    definition: &Definition,
    start: ElementIndex,
) -> Result<(), Failure> {
    let name = definition.program(start).signal.as_ref().expect("a signal event has a signal");
    let name = expression::text(context, name, -1)?;
    signals::open(context, &start_instance(definition), start, &name);
    Ok(())
}

/// MESSAGE_START_EVENT_SUBSCRIPTION CREATED
fn open_message(
    context: &mut Context<'_, '_, '_>,
    definition: &Definition,
    start: ElementIndex,
) -> Result<(), Failure> {
    let program = definition.program(start).message.as_ref().expect("a message event has a message");
    let name = expression::text(context, &program.0, -1)?;
    let value = MessageStartEventSubscriptionValue {
        process_definition_key: definition.key,
        bpmn_process_id: &definition.process.id,
        start_event_id: &definition.element(start).id,
        message_name: &name,
        ..MessageStartEventSubscriptionValue::default()
    };
    let key = context.next_key();
    context.event(key, ValueType::MessageStartEventSubscription, Intent::Created, &value);
    Ok(())
}

/// Deletes the message, signal and conditional subscriptions of a version.
fn close(context: &mut Context<'_, '_, '_>, process_definition_key: i64) {
    let first = |context: &Context<'_, '_, '_>| {
        let mut rows = context.state.message_starts.range_from((process_definition_key, 0));
        let ((process, _), bytes) = rows.next()?;
        (process == process_definition_key).then(|| bytes.to_vec())
    };
    while let Some(bytes) = first(context).filter(|_| !context.log.overflowed()) {
        let row = StartSubscriptionRow::take(&bytes).expect("rows contain valid values");
        let value = MessageStartEventSubscriptionValue::take(row.value).expect("rows contain valid values");
        context.event(row.key, ValueType::MessageStartEventSubscription, Intent::Deleted, &value);
    }
    signals::close_all(context, process_definition_key, |_| true);
    conditions::close_all(context, process_definition_key, |_| true);
}

/// Starts a process instance at a start event. The key of the instance is given.
pub fn start(
    context: &mut Context<'_, '_, '_>,
    definition: &Definition,
    start: ElementIndex,
    process_instance_key: i64,
    variables: &[u8],
) {
    events::triggering(
        context,
        &Owner { definition, process_instance_key },
        definition.key,
        start,
        variables,
    );
    let instance = Instance { key: process_instance_key, process_instance_key, ..start_instance(definition) };
    transitions::request_activation(context, &instance);
}

/// Starts an instance of each subscribed process that `is_selected` accepts by the hash of its id, except for those
/// with a running instance that a message with the same correlation key started.
pub fn on_message(
    context: &mut Context<'_, '_, '_>,
    message: &MessageValue<'_>,
    message_key: i64,
    is_selected: impl Fn(u128) -> bool,
) {
    let hash = text_hash_wide(message.name);
    let mut next = Some(i64::MIN);
    while let Some((_, process)) = next
        .and_then(|from| context.state.message_starts_by_name.first_from((hash, from)))
        .filter(|(other, _)| *other == hash)
    {
        next = process.checked_add(1);
        let row: StartSubscriptionRow<'_> =
            context.state.message_starts.row(&(process, hash)).expect("an indexed subscription exists");
        let bytes = context.buffers.copy(row.value);
        let key = row.key;
        let value = MessageStartEventSubscriptionValue::take(&bytes).expect("rows contain valid values");
        if is_selected(text_hash_wide(value.bpmn_process_id))
            && !is_running(context, value.bpmn_process_id, message.correlation_key)
        {
            correlate(context, key, &value, message, message_key);
        }
        context.buffers.give(bytes);
    }
}

fn is_running(context: &Context<'_, '_, '_>, bpmn_process_id: &str, correlation_key: &str) -> bool {
    !correlation_key.is_empty()
        && context.state.started_with.contains(&texts_hash(&[bpmn_process_id, correlation_key]))
}

/// Starts a process instance for a message, or first claims its business id if that has to be unique.
fn correlate(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    subscription: &MessageStartEventSubscriptionValue<'_>,
    message: &MessageValue<'_>,
    message_key: i64,
) {
    if business_id_claims::is_required(context, message) {
        return business_id_claims::request(context, subscription.bpmn_process_id, message, message_key);
    }
    start_by_message(context, key, subscription, (message, message_key), None);
}

/// Starts the instance of a granted claim. Returns false if the latest version has no start event for the message, or an
/// instance with its correlation key is running.
pub fn on_granted(context: &mut Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) -> bool {
    let Some(latest) = context.state.latest_process(claim.bpmn_process_id) else { return false };
    let row_key = (latest.process_definition_key, text_hash_wide(claim.message_name));
    let Some(row) = context.state.message_starts.row::<StartSubscriptionRow<'_>>(&row_key) else {
        return false;
    };
    if is_running(context, claim.bpmn_process_id, claim.correlation_key) {
        return false;
    }
    let (key, bytes) = (row.key, row.value.to_vec());
    let subscription = MessageStartEventSubscriptionValue::take(&bytes).expect("rows contain valid values");
    let message = MessageValue {
        name: claim.message_name,
        correlation_key: claim.correlation_key,
        variables: claim.variables,
        business_id: claim.business_id,
        ..MessageValue::default()
    };
    start_by_message(
        context,
        key,
        &subscription,
        (&message, claim.message_key),
        Some(claim.process_instance_key),
    );
    true
}

/// The message of a claim cannot start an instance now, so the next one with its correlation key may.
pub fn start_successor(context: &mut Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) {
    if !claim.correlation_key.is_empty() && !is_running(context, claim.bpmn_process_id, claim.correlation_key)
    {
        start_next(context, claim.bpmn_process_id, claim.correlation_key, claim.message_key);
    }
}

/// Writes MESSAGE_START_EVENT_SUBSCRIPTION CORRELATED and starts the process instance. `claimed` is the instance key that
/// the business id is reserved for.
fn start_by_message(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    subscription: &MessageStartEventSubscriptionValue<'_>,
    (message, message_key): (&MessageValue<'_>, i64),
    claimed: Option<i64>,
) {
    let process_instance_key = claimed.unwrap_or_else(|| context.next_key());
    let value = MessageStartEventSubscriptionValue {
        process_instance_key,
        correlation_key: message.correlation_key,
        message_key,
        variables: Document(message.variables.0),
        ..*subscription
    };
    context.event(key, ValueType::MessageStartEventSubscription, Intent::Correlated, &value);
    let definition = context.definition(subscription.process_definition_key);
    let definition = definition.expect("the definition of a subscription exists");
    let event = definition
        .process
        .find(subscription.start_event_id)
        .expect("the process contains the event of the subscription");
    let assignment = business_ids::assignment(&definition, process_instance_key, message.business_id);
    business_ids::assign_at_start(
        context,
        &BusinessIdValue { message_key: claimed.map_or(-1, |_| message_key), ..assignment },
    );
    start(context, &definition, event.index, process_instance_key, message.variables.0);
    correlation_clients::answer(context, message_key, process_instance_key);
}

/// The key and the encoded lock of a process instance that a message with a correlation key started.
pub fn started_by(context: &Context<'_, '_, '_>, process_instance_key: i64) -> Option<(i64, Vec<u8>)> {
    if context.state.started_by.is_empty() {
        return None;
    }
    Some((process_instance_key, context.state.started_by.get(&process_instance_key)?.to_vec()))
}

/// A process instance that a message started has ended. The oldest waiting message with the same correlation key starts
/// the next one, on the partition that now owns the slot.
pub fn instance_ended(context: &mut Context<'_, '_, '_>, started_by: Option<(i64, Vec<u8>)>) {
    let Some((process_instance_key, bytes)) = started_by else { return };
    let lock = StartingMessageRow::take(&bytes).expect("rows contain valid values");
    if let SlotLocation::At(owner) = context.state.key_location(context.config, lock.correlation_key) {
        growth::forwarding::send_unlock(context, owner, process_instance_key, &bytes);
    } else if !is_running(context, lock.bpmn_process_id, lock.correlation_key) {
        start_next(context, lock.bpmn_process_id, lock.correlation_key, i64::MIN);
    }
}

/// Starts an instance for the oldest message with a key above `after` that does not wait for its business id.
fn start_next(context: &mut Context<'_, '_, '_>, process_id: &str, correlation_key: &str, after: i64) {
    let Some(latest) = context.state.latest_process(process_id) else { return };
    let process = latest.process_definition_key;
    let rows = context.state.message_starts.range_from((process, 0));
    let found = rows.take_while(|((other, _), _)| *other == process).filter_map(|(_, bytes)| {
        let row = StartSubscriptionRow::take(bytes).expect("rows contain valid values");
        let value = MessageStartEventSubscriptionValue::take(row.value).expect("rows contain valid values");
        let accepts =
            |key, _: &MessageValue<'_>| key > after && context.state.pending_start(key, process_id).is_none();
        let message_key = messages::next_for(
            context,
            value.message_name,
            correlation_key,
            process_id,
            (Subscriber::New, None),
            accepts,
        )?;
        Some((message_key, row.key, row.value.to_vec()))
    });
    let Some((message_key, key, bytes)) = found.min() else { return };
    let subscription = MessageStartEventSubscriptionValue::take(&bytes).expect("rows contain valid values");
    let message = context.state.messages.get(&message_key).expect("found just before");
    let message = context.buffers.copy(message);
    let value = MessageValue::take(&message).expect("rows contain valid values");
    correlate(context, key, &subscription, &value, message_key);
    context.buffers.give(message);
}
