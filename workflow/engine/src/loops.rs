//! Detects loops that never reach a wait state.
//!
//! The work of a throttled instance is divided into windows of [`LOOP_WINDOW_BYTES`] of records. An instance is in a loop if
//! one scope has taken the same sequence flow throughout a window, and takes it again afterwards. A multi-instance activity is
//! finite however large it is, and does not count, because each item has its own scope.

use hashbrown::{HashMap, HashSet};
use tidemill_record::value::{DeferralValue, ProcessInstanceValue, Value};
use tidemill_record::{
    BpmnElementType, DeferralIntent, ProcessInstanceIntent, ProcessMessageSubscriptionIntent, RecordView,
    ValueType, records,
};

use crate::limits::{LOOP_ITERATIONS_MIN, LOOP_WINDOW_BYTES, LOOPING_COMMANDS, LOOPING_REPETITIONS};

/// The number of flows that one window tracks. A loop that starts later is found in the next window.
const TRACKED_FLOWS_MAX: usize = 256;

#[derive(Debug)]
struct Repetition {
    is_flow: bool,
    count: u32,
    /// The offsets of the first and the last time in the window, bytes.
    first: usize,
    last: usize,
}

/// The current window of one root process instance.
#[derive(Debug, Default)]
pub struct LoopWindow {
    bytes: usize,
    /// By the scope's key and the ID of the sequence flow.
    flows: HashMap<(i64, Box<str>), Repetition>,
    /// The flows that were repeated throughout the previous window.
    suspects: HashSet<(i64, Box<str>)>,
    repeated_flow: Option<Box<str>>,
    /// The highest number of times that a scope has taken one flow or started one event sub-process in a window.
    pub repetition_count: u32,
    /// The cost of the commands since the instance last consumed a message or an event of a suspension.
    pub cost: u64,
}

/// The end of a wait state within one queue.
#[derive(Clone, Copy, PartialEq)]
enum Consumed {
    /// A message, or an event of a suspension. Their number is finite.
    StoredEvent,
    /// An overdue timer. A loop can create any number of them.
    Timer,
}

fn consumed(record: &RecordView<'_>) -> Option<Consumed> {
    match record.header.value_type {
        ValueType::ProcessMessageSubscription
            if record.header.intent == ProcessMessageSubscriptionIntent::Correlated.into() =>
        {
            Some(Consumed::StoredEvent)
        }
        ValueType::Deferral if record.header.intent == DeferralIntent::Released.into() => {
            let value = DeferralValue::take(record.body).ok()?;
            if value.was_suspended || value.value_type == ValueType::SignalSubscription {
                Some(Consumed::StoredEvent)
            } else {
                (value.value_type == ValueType::Timer).then_some(Consumed::Timer)
            }
        }
        _ => None,
    }
}

impl LoopWindow {
    /// An empty window after commands with this cost.
    pub fn after(cost: u64) -> Self {
        Self { cost, ..Self::default() }
    }

    /// Adds the records of an entry.
    pub fn note(&mut self, entry: &[u8], cost: u64) {
        self.cost += cost;
        for record in records(entry).flatten() {
            // Inputs may already have overtaken a loop, so it remains one.
            if self.repetition_count < LOOPING_REPETITIONS
                && self.cost < LOOPING_COMMANDS
                && let Some(event) = consumed(&record)
            {
                *self = Self::after(if event == Consumed::Timer { self.cost } else { 0 });
            }
            if record.header.value_type != ValueType::ProcessInstance {
                continue;
            }
            let is_flow = record.header.intent == ProcessInstanceIntent::SequenceFlowTaken.into();
            if !is_flow && record.header.intent != ProcessInstanceIntent::ElementActivating.into() {
                continue;
            }
            let value = ProcessInstanceValue::take(record.body).expect("the engine wrote it");
            if !is_flow && value.bpmn_element_type != BpmnElementType::EventSubProcess {
                continue;
            }
            let flow = (value.flow_scope_key, value.element_id.into());
            if self.suspects.contains(&flow) {
                self.repeated_flow.get_or_insert(flow.1);
            } else if self.flows.len() < TRACKED_FLOWS_MAX || self.flows.contains_key(&flow) {
                let repetition = self.flows.entry(flow).or_insert(Repetition {
                    is_flow,
                    count: 0,
                    first: self.bytes,
                    last: 0,
                });
                (repetition.count, repetition.last) = (repetition.count + 1, self.bytes);
                self.repetition_count = self.repetition_count.max(repetition.count);
            }
        }
        self.bytes += entry.len();
        if self.bytes >= LOOP_WINDOW_BYTES {
            let is_loop = |it: &Repetition| {
                it.is_flow && it.count >= LOOP_ITERATIONS_MIN && it.last - it.first >= LOOP_WINDOW_BYTES / 2
            };
            self.suspects = self.flows.drain().filter(|(_, it)| is_loop(it)).map(|(flow, _)| flow).collect();
            self.bytes = 0;
        }
    }

    /// A sequence flow of the loop that has run for a whole window and still continues.
    pub fn repeated_flow(&self) -> Option<&str> {
        self.repeated_flow.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use tidemill_record::frame::encoded;
    use tidemill_record::{Intent, Out, RecordHeader, RecordType, RejectionType, put_record};

    use super::*;

    fn entry(value_type: ValueType, intent: impl Into<Intent>, value: &[u8]) -> Vec<u8> {
        let header = RecordHeader {
            position: 1,
            key: 1,
            source_position: -1,
            timestamp: 0,
            operation_reference: -1,
            value_type,
            intent: intent.into(),
            record_type: RecordType::Event,
            rejection_type: RejectionType::NullVal,
            record_version: 1,
            flags: 0,
        };
        let mut entry = Vec::new();
        put_record(&mut entry, &header, "", |out| out.put(value));
        entry
    }

    #[test]
    fn the_cost_restarts_at_an_event_of_a_suspension_but_not_at_an_overdue_timer() {
        let mut window = LoopWindow::default();
        let costs = [false, false, true, false].map(|was_suspended| {
            let value = DeferralValue { value_type: ValueType::Timer, was_suspended, ..Default::default() };
            window.note(&entry(ValueType::Deferral, DeferralIntent::Released, &encoded(&value)), 10);
            window.cost
        });
        assert_eq!(costs, [10, 20, 0, 10]);
    }

    /// Runs a window of 100 entries, and 20 more. `scope` returns the scope that takes a flow in each of them.
    fn is_loop(scope: impl Fn(i64) -> i64) -> bool {
        let mut window = LoopWindow::default();
        for number in 0..120 {
            let value = ProcessInstanceValue {
                flow_scope_key: scope(number),
                element_id: "again",
                ..Default::default()
            };
            window.bytes += LOOP_WINDOW_BYTES / 100;
            window.note(
                &entry(
                    ValueType::ProcessInstance,
                    ProcessInstanceIntent::SequenceFlowTaken,
                    &encoded(&value),
                ),
                1,
            );
        }
        assert!(window.bytes < LOOP_WINDOW_BYTES / 4, "the window has ended");
        window.repeated_flow() == Some("again")
    }

    #[test]
    fn only_a_flow_that_repeats_throughout_the_window_is_a_loop() {
        assert!(is_loop(|_| 7));
        assert!(is_loop(|number| if number % 5 == 0 { 0 } else { number }), "a loop around other scopes");
        assert!(!is_loop(|number| number), "the items of a multi-instance activity");
        assert!(!is_loop(|number| number / 20), "items with a loop that ends");
        assert!(!is_loop(|number| if number < 90 { 0 } else { number }), "a loop that has ended");
        assert!(!is_loop(|number| number % 20), "a few large iterations");
    }
}
