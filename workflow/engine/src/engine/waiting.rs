//! The interface of the table of waiting commands (`backlog/held.rs`). The caller decides when those at a gate continue.

use std::sync::Arc;

use tidemill_record::frame::RefusalFrame;

use super::Engine;
use crate::backlog::{Arrival, Gate, Held, HeldCommand, Place};
use crate::command::Command;
use crate::deployment::ParsedDeployment;

impl Engine {
    /// Makes a command wait behind the others at a gate.
    ///
    /// # Errors
    /// There is no room for it.
    pub fn hold(
        &mut self,
        gate: Gate,
        command: &Command<'_>,
        arrival: &Arrival,
    ) -> Result<(), RefusalFrame<'static>> {
        let ticket = self.backlog.next_ticket();
        self.backlog.hold_command(Place::Gate(gate), command, ticket, arrival)
    }

    /// The commands at a gate, in the order of their arrival there.
    pub fn held_at(&self, gate: Gate) -> impl ExactSizeIterator<Item = &HeldCommand> {
        self.backlog.held.at_gate(gate)
    }

    /// Whether a command waits at a gate.
    #[inline]
    pub fn holds_at(&self, gate: Gate) -> bool {
        !self.backlog.held.is_empty() && self.held_at(gate).next().is_some()
    }

    /// Removes the first command at a gate.
    pub fn release_first(&mut self, gate: Gate) -> Option<HeldCommand> {
        let first = self.held_at(gate).next()?.clone();
        self.backlog.release(Place::Gate(gate), Held::Command(first.id));
        Some(first)
    }

    /// Stores the result of [`Self::deployment_parser`] with the command that has this ID, if that still waits.
    pub fn supply_parsed(&mut self, id: u64, parsed: ParsedDeployment) {
        if let Some(command) = self.backlog.held.command_mut(id) {
            command.arrival.parsed = Some(Arc::new(parsed));
        }
    }

    /// When [`Self::take_timed_out`] has a result, epoch ms.
    pub fn next_timeout_ms(&self) -> Option<i64> {
        self.backlog.held.next_timeout().map(|(at_ms, _)| at_ms)
    }

    /// Removes a command that has waited too long, so that it is not processed after its client has given up. The
    /// gateway must not repeat it, because it would then follow later requests.
    #[inline]
    pub fn take_timed_out(&mut self, now_ms: i64) -> Option<RefusalFrame<'static>> {
        let (_, id) = self.backlog.held.next_timeout().filter(|(at_ms, _)| *at_ms <= now_ms)?;
        Some(RefusalFrame { transient: false, ..self.backlog.refuse(id) })
    }

    /// Removes all held inputs, because this replica stops processing. Returns the IDs of the requests, which can be repeated.
    pub fn take_held_requests(&mut self) -> Vec<i64> {
        self.backlog.release_timers();
        let ids = Vec::from_iter(self.backlog.held.commands().map(|it| it.id));
        ids.into_iter().map(|id| self.backlog.refuse(id).request_id).collect()
    }

    /// All commands that are held, the oldest first.
    pub fn held_commands(&self) -> impl Iterator<Item = Command<'_>> {
        self.backlog.held.commands().map(HeldCommand::command)
    }
}
