//! Runs one recording in a sandbox.
//!
//! The inputs arrive in their recorded order and at their recorded times. An input whose target does not exist yet waits for
//! it. A timer that is due when the recorded one was due fires when that one fired. Other timers follow the clock.

use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use tidemill_record::frame::encoded;
use tidemill_record::value::*;
use tidemill_record::{ClusterVariableIntent, TimerIntent, ValueType};

use super::deployment::Deployment;
use super::details::Observer;
use super::recorder::Recorder;
use super::recording::{ClusterVariables, Message, Opened, Place, Recording, Start, Target};
use crate::limits::REPLAYED_TIMERS_MAX;
use crate::sandbox::{Rejection, Request};

/// How much the due dates of the same timer can differ between brokers, ms.
const TOLERANCE_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug)]
pub(super) enum Shift {
    EarlierTimer,
    LaterTimer,
    /// The input has waited for its target, and a later one has overtaken it.
    Overtaken,
}

/// The execution of a recording.
pub(super) struct Replayed {
    pub recording: Box<Recording>,
    /// The first element instance whose input came at another point than it did.
    pub shift: Option<(usize, Shift)>,
}

struct Driver<'d> {
    deployment: &'d mut Deployment,
    recorded: &'d Recording,
    recorder: Recorder,
    observer: Observer,
    key: i64,
    cluster_variables: ClusterVariables,
    /// The number of targets that have been examined.
    seen_count: usize,
    /// The inputs that wait for their targets, and those that can be applied.
    waiting: HashMap<Place, Vec<usize>>,
    ready: BTreeSet<usize>,
    /// The timers that follow the clock: their places, and the pending ones by due date.
    free_timers: HashSet<Place>,
    due: BTreeSet<(i64, Place)>,
    fired_count: usize,
    shift: Option<(usize, Shift)>,
    /// The latest input that was applied.
    applied: usize,
    message_count: i64,
}

/// `is_padded` moves all records to other positions.
pub(super) fn replay(
    deployment: &mut Deployment,
    recorded: &Recording,
    is_padded: bool,
) -> Result<Replayed, Rejection> {
    deployment.sandbox.rewind();
    deployment.sandbox.now_ms = recorded.start_ms;
    let mut driver = Driver {
        observer: Observer::new(Arc::clone(&deployment.resources)),
        deployment,
        recorded,
        recorder: Recorder::of_replay(),
        key: -1,
        cluster_variables: Arc::default(),
        seen_count: 0,
        waiting: HashMap::new(),
        ready: BTreeSet::new(),
        free_timers: HashSet::new(),
        due: BTreeSet::new(),
        fired_count: 0,
        shift: None,
        applied: 0,
        message_count: 0,
    };
    if is_padded {
        driver.offer(-1, &trigger())?;
    }
    let mut messages = publications(recorded, driver.deployment).into_iter().peekable();
    let mut publish = |driver: &mut Driver<'_>, before: Option<usize>| {
        std::iter::from_fn(|| messages.next_if(|(at, _)| *at == before)).try_for_each(|(_, message)| {
            let time_to_live = if message.is_buffered { u32::MAX.into() } else { 0 };
            let value = encoded(&MessageValue { time_to_live, ..message.request.decoded() });
            driver.offer(-1, &Request { value, ..message.request })
        })
    };
    publish(&mut driver, None)?;
    driver.start()?;
    for (index, input) in recorded.inputs.iter().enumerate() {
        driver.fire_timers(|due_ms, _| due_ms <= input.time_ms)?;
        driver.advance(input.time_ms);
        driver.set_cluster_variables(&input.cluster_variables)?;
        publish(&mut driver, Some(index))?;
        match driver.replayed().at(input.place) {
            Some(_) => _ = driver.ready.insert(index),
            None => driver.waiting.entry(input.place).or_default().push(index),
        }
        driver.settle()?;
    }
    // An instance that has ended can end later now, but only the timers that it has waited for are known to fire.
    driver.fire_timers(|due_ms, had_fired| due_ms <= recorded.end_ms || had_fired && recorded.has_ended())?;
    driver.observer.finish(&mut driver.recorder);
    let recording = driver.recorder.recordings.remove(&driver.key).expect("it was started");
    Ok(Replayed { recording, shift: driver.shift })
}

/// The messages that the replay publishes, each with the input that it precedes. They keep the order of their publication,
/// because the earliest buffered message wins a race.
fn publications<'r>(recorded: &'r Recording, deployment: &Deployment) -> Vec<(Option<usize>, &'r Message)> {
    let (mut messages, mut latest) = (Vec::new(), Some(usize::MAX));
    for message in recorded.messages.values().rev().filter(|it| it.is_buffered || it.receiver_count > 1) {
        // Before the start, such a message would start an instance itself. Its input delivers it instead.
        let starts = deployment.start_messages.contains(message.request.decoded::<MessageValue<'_>>().name);
        if !starts || message.before.is_some() {
            latest = latest.min(message.before);
            messages.push((latest.or(starts.then_some(0)), message));
        }
    }
    messages.reverse();
    messages.sort_by_key(|(before, _)| *before);
    messages
}

impl Driver<'_> {
    fn replayed(&self) -> &Recording {
        &self.recorder.recordings[&self.key]
    }

    fn advance(&mut self, time_ms: i64) {
        self.deployment.sandbox.now_ms = self.deployment.sandbox.now_ms.max(time_ms);
    }

    fn send(&mut self, key: i64, request: &Request) -> Result<(), Rejection> {
        // Only the deployments whose models read cluster variables get their commands.
        if let Some(recording) = self.recorder.recordings.get_mut(&self.key)
            && request.value_type != ValueType::ClusterVariable
        {
            recording.moments.push(recording.step_count());
        }
        self.deployment.sandbox.run(key, request, &mut |event| {
            self.recorder.push(event).expect("the engine has encoded it");
            self.observer.push(&mut self.recorder, event);
        })
    }

    /// Sends a command that can be too late in the replay. If that matters, the steps show it.
    fn offer(&mut self, key: i64, request: &Request) -> Result<(), Rejection> {
        self.send(key, request).or_else(|rejection| {
            if matches!(rejection, Rejection::Refused(_)) { Ok(()) } else { Err(rejection) }
        })
    }

    fn start(&mut self) -> Result<(), Rejection> {
        let recorded = self.recorded;
        self.set_cluster_variables(&recorded.cluster_variables)?;
        match recorded.start.as_ref().expect("incomplete recordings are not replayed") {
            Start::Command(request) => self.send(-1, request)?,
            Start::Timer(event_id) => {
                let key = self.deployment.start_timers.get(&(recorded.process_id.clone(), event_id.clone()));
                self.offer(key.copied().unwrap_or(-1), &trigger())?;
            }
        }
        let started = self
            .recorder
            .recordings
            .values()
            .filter(|it| it.process_id == recorded.process_id)
            .map(|it| it.key)
            .min();
        self.key =
            started.ok_or_else(|| Rejection::Refused("its event no longer starts the process".to_owned()))?;
        self.settle()
    }

    fn set_cluster_variables(&mut self, wanted: &ClusterVariables) -> Result<(), Rejection> {
        if Arc::ptr_eq(wanted, &self.cluster_variables) || !self.deployment.reads_cluster_variables {
            return Ok(());
        }
        let current = std::mem::replace(&mut self.cluster_variables, Arc::clone(wanted));
        let changes = [
            (&current, wanted, ClusterVariableIntent::Delete),
            (wanted, &current, ClusterVariableIntent::Create),
        ];
        for (from, other, intent) in changes {
            for (_, value) in from.iter().filter(|(id, value)| other.get(*id) != Some(*value)) {
                self.offer(
                    -1,
                    &Request {
                        value_type: ValueType::ClusterVariable,
                        intent: intent.into(),
                        value: value.clone(),
                    },
                )?;
            }
        }
        Ok(())
    }

    /// Applies the inputs whose targets exist.
    fn settle(&mut self) -> Result<(), Rejection> {
        loop {
            while let Some(opened) = self.replayed().opened.get(self.seen_count).copied() {
                self.seen_count += 1;
                self.ready.extend(self.waiting.remove(&opened.place).into_iter().flatten());
                if opened.target == Target::Timer
                    && !self.recorded.at(opened.place).is_some_and(|it| is_same_timer(it, &opened))
                {
                    self.free_timers.insert(opened.place);
                    self.due.insert((opened.due_ms, opened.place));
                }
            }
            let Some(index) = self.ready.pop_first() else { return Ok(()) };
            self.apply(index)?;
        }
    }

    /// `fires` gets the due date of a timer, and whether the recorded one has fired.
    fn fire_timers(&mut self, fires: impl Fn(i64, bool) -> bool) -> Result<(), Rejection> {
        let recorded = self.recorded;
        let fired = |place: Place| recorded.at(place).filter(|timer| timer.has_input);
        while let Some((due_ms, place)) = self.due.first().copied() {
            let Opened { key, owner, .. } = *self.replayed().at(place).expect("it was seen there");
            let is_active = self.replayed().elements[owner].is_active;
            if is_active && !fires(due_ms, fired(place).is_some()) {
                break;
            }
            self.due.pop_first();
            if !is_active {
                continue;
            }
            self.fired_count += 1;
            if self.fired_count > REPLAYED_TIMERS_MAX {
                return Err(Rejection::Refused(format!(
                    "new or changed timers fire more than {REPLAYED_TIMERS_MAX} times"
                )));
            }
            if let Some(timer) = fired(place) {
                self.shift.get_or_insert((
                    owner,
                    if timer.due_ms < due_ms { Shift::LaterTimer } else { Shift::EarlierTimer },
                ));
            }
            self.advance(due_ms);
            self.offer(key, &trigger())?;
            self.settle()?;
        }
        Ok(())
    }

    fn apply(&mut self, index: usize) -> Result<(), Rejection> {
        let (input, replayed) = (&self.recorded.inputs[index], &self.recorder.recordings[&self.key]);
        let (request, target) = (&input.request, *replayed.at(input.place).expect("the input is ready"));
        let element = &replayed.elements[target.owner];
        if !element.is_active
            || self.free_timers.contains(&input.place)
            || input.echo.is_some_and(|echo| replayed.at(echo).is_some())
        {
            return Ok(());
        }
        if index < self.applied {
            self.shift.get_or_insert((target.owner, Shift::Overtaken));
        }
        self.applied = self.applied.max(index);
        let value = match request.value_type {
            ValueType::Signal => return self.offer(-1, request),
            ValueType::ProcessInstance => {
                encoded(&ProcessInstanceValue { process_instance_key: target.key, ..Default::default() })
            }
            ValueType::VariableDocument => {
                encoded(&VariableDocumentValue { scope_key: target.key, ..request.decoded() })
            }
            ValueType::AdHocSubProcessInstruction => encoded(&AdHocSubProcessInstructionValue {
                ad_hoc_sub_process_instance_key: target.key,
                ..request.decoded()
            }),
            // The message goes directly to its subscription, because no other one has received it.
            ValueType::ProcessMessageSubscription => {
                let (state, name) =
                    (self.deployment.sandbox.engine().state(), replayed.step(target.step).name);
                let Some(row) = state.process_subscription(element.key, name) else { return Ok(()) };
                let ProcessMessageSubscriptionValue { variables, .. } = request.decoded();
                self.message_count += 1;
                let subscription = Value::take(row.value).expect("rows contain valid values");
                encoded(&ProcessMessageSubscriptionValue {
                    variables,
                    message_key: self.message_count,
                    ..subscription
                })
            }
            _ => return self.offer(target.key, request),
        };
        self.offer(target.key, &Request { value, ..*request })
    }
}

fn trigger() -> Request {
    Request::new(ValueType::Timer, TimerIntent::Trigger, &TimerValue::default())
}

fn is_same_timer(recorded: &Opened, replayed: &Opened) -> bool {
    // If the replay is behind, an equal duration ends later.
    recorded.due_ms.abs_diff(replayed.due_ms)
        <= TOLERANCE_MS + recorded.time_ms.saturating_sub(replayed.time_ms).max(0) as u64
}
