//! Limits for work that continues without a client.
//!
//! - A root process instance gets an incident if its leftover commands take more than its share of the memory, or are in an
//!   endless loop (`loops.rs`). Its leftover commands wait until the incident is resolved. The incident is in the log, so they
//!   also wait after a restart.
//! - While the broker's memory is exhausted, leftover commands and timers wait, except for terminations.
//!
//! Only the leader decides. Its decisions are ordinary records or none, so replicas need not know the limits.

use tidemill_dmn::DecisionEvaluator;
use tidemill_feel::Evaluator;
use tidemill_record::value::{IncidentValue, ProcessInstanceValue, Value};
use tidemill_record::{ErrorType, IncidentIntent, RecordView, ValueType};

use super::Engine;
use crate::backlog::{Pause, SWEEP};
use crate::behavior::incidents;
use crate::context::CommandHeader;
use crate::effects::Effects;
use crate::failure::Failure;
use crate::instance::Instance;
use crate::limits::{LOOP_WINDOW_BYTES, RECORDS_IN_BATCH_MAX};
use crate::log::Log;
use crate::state::{ElementRow, ElementState, NumberRow};
use crate::table::Registry;

/// The type of the incident. The protocol has none for these limits, and no other incident has this one.
const INCIDENT_TYPE: ErrorType = ErrorType::Unknown;

/// How much memory the tables of a partition may still take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimits {
    /// The bytes that are left. At 0 the memory is exhausted.
    pub free_bytes: usize,
    /// The bytes that the leftover commands of one root process instance may add before it gets an incident.
    pub instance_bytes_max: usize,
}

impl MemoryLimits {
    /// No limits.
    pub const NONE: Self = Self { free_bytes: usize::MAX, instance_bytes_max: usize::MAX };
}

impl Engine {
    /// Sets the limits for the next entries.
    pub fn set_memory_limits(&mut self, limits: MemoryLimits) {
        self.memory_limits = limits;
        if !self.is_memory_exhausted() {
            self.backlog.resume_waiting_for_memory();
        } else if self.held_timer_count() > 0 {
            self.backlog.release_timers();
        }
    }

    /// Frees memory that the tables and buffers have allocated and no longer use.
    pub fn release_unused_memory(&mut self) {
        (self.current, self.buffers, self.document_order) = Default::default();
        (self.evaluator, self.decision_evaluator) = (Evaluator::new(), DecisionEvaluator::new());
        self.state.release_unused_memory();
    }

    pub(super) fn is_memory_exhausted(&self) -> bool {
        self.memory_limits.free_bytes == 0
    }

    /// Whether leftover commands wait for a commit. A small entry can remove large rows, which stay in the undo log
    /// until then.
    pub fn is_undo_log_full(&self) -> bool {
        self.state.undo.unreleased_bytes() > self.memory_limits.instance_bytes_max / 2
    }

    /// The memory of rows and indexes without the undo log, bytes.
    pub(super) fn table_bytes(&self) -> isize {
        (self.state.memory().used - self.state.undo.memory().used).cast_signed()
    }

    /// Why the next leftover command of a root process instance has to wait, if it has to. Writes the incident of an
    /// instance that has exceeded its share.
    pub(super) fn check_memory(
        &mut self,
        (position, root): (i64, i64),
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Option<Pause> {
        if root == SWEEP || self.backlog.queue(root)?.is_urgent() {
            return None;
        }
        let row = if root >= 0 { self.state.element(root) } else { None };
        match row {
            Some(row) if row.element_state() == ElementState::Terminating => return None,
            Some(row) => {
                match (self.incident_type_of(root), self.exceeded_limit(root)) {
                    // An element instance has one incident at a time.
                    (Some(INCIDENT_TYPE), _) | (Some(_), Some(_)) => return Some(Pause::Incident),
                    (None, Some(message)) => {
                        self.create_pause_incident(root, &row, message, log, effects);
                        return Some(Pause::Incident);
                    }
                    _ => {}
                }
            }
            // The instance has ended. Its commands are rejected, which frees their memory.
            None if root >= 0 && self.pending_key(position) != root => return None,
            _ => {}
        }
        let terminates =
            self.backlog.queue(root)?.commands().next()?.subject.is_some_and(|subject| subject.terminates);
        (self.is_memory_exhausted() && !terminates).then_some(Pause::Memory)
    }

    fn pending_key(&self, position: i64) -> i64 {
        self.state.pending_command(position).expect("an indexed command exists").header.key
    }

    fn incident_type_of(&self, element_instance_key: i64) -> Option<ErrorType> {
        let NumberRow { number } = self.state.element_incidents.row(&element_instance_key)?;
        self.state.incidents.row::<IncidentValue<'_>>(&number).map(|incident| incident.error_type)
    }

    /// The message for the incident of an instance that has to be paused.
    fn exceeded_limit(&self, root: i64) -> Option<String> {
        let queue = self.backlog.queue(root)?;
        if queue.growth() > self.memory_limits.instance_bytes_max {
            return Some(format!(
                "The process instance is paused, because it has taken more than {} MiB without waiting. That is the most \
                 that one instance may take of the broker's memory (--memory) at once. Cancel the instance, or resolve \
                 this incident to let it take as much again.",
                self.memory_limits.instance_bytes_max >> 20
            ));
        }
        queue.repeated_flow().map(|flow| {
            format!(
                "The process instance is paused, because it has written {} MiB of records while a loop through the sequence \
                 flow '{}' has not reached a wait state. Change the variables that end the loop and resolve this incident, \
                 or cancel the instance.",
                LOOP_WINDOW_BYTES >> 20,
                incidents::truncated(flow)
            )
        })
    }

    /// Raises an incident, because the records of the current leftover command do not fit into an entry. Returns false if the
    /// command has no active root process instance.
    pub(super) fn raise_oversized_step(
        &mut self,
        root: i64,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> bool {
        let is_urgent = self.backlog.queue(root).is_some_and(|queue| queue.is_urgent());
        let row = self
            .state
            .element(root)
            .filter(|row| row.element_state() != ElementState::Terminating && !is_urgent);
        let Some(row) = row else { return false };
        let (record, _) = RecordView::read(&self.current).expect("the engine copies complete records");
        let element = ProcessInstanceValue::take(record.body)
            .ok()
            .filter(|_| record.header.value_type == ValueType::ProcessInstance);
        let place = element
            .map(|value| format!(" at '{}'", incidents::truncated(value.element_id)))
            .unwrap_or_default();
        let message = format!(
            "The process instance is paused, because its next step{place} writes more than one log entry can hold. An entry \
             has at most {RECORDS_IN_BATCH_MAX} records, and each variable needs one. Make the variables smaller or terminate \
             the element, and resolve this incident."
        );
        if self.incident_type_of(root).is_none() {
            self.create_pause_incident(root, &row, message, log, effects);
        }
        true
    }

    fn create_pause_incident(
        &mut self,
        root: i64,
        row: &ElementRow,
        message: String,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) {
        // With the leftover command as its source, a replay would take the event as the result of that command.
        (log.source_position, log.operation_reference) = (-1, -1);
        let header = CommandHeader::internal(ValueType::Incident, IncidentIntent::Created);
        let mut context = self.context_for(log, effects, header);
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        let instance = Instance::from_row(&definition, root, row);
        incidents::raise(&mut context, &instance, Err(Failure::new(INCIDENT_TYPE, message)));
    }
}
