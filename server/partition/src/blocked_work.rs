//! Work that the engine cannot do yet. A command waits in the engine's table, at a gate that pacing (`pacing/`), the end of a
//! pause (`fairness.rs`), loaded rows (`spill/`) or a compilation (`compiler.rs`) opens.

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::time::Now;
use tidemill_engine::state::State;
use tidemill_engine::table::WantedRows;
use tidemill_engine::{Arrival, Blocked, Command, Gate, HeldCommand};
use tidemill_record::frame::RefusalFrame;

use crate::Partition;
use crate::compiler::Source;
use crate::spill::Work;

/// The number of entries for which a follower prefetches rows when it has to wait for spilled ones.
const ENTRIES_AHEAD_MAX: u64 = 64;

/// Whether work waits for rows or for a compilation.
pub(crate) fn needs_loading(blocked: &Blocked) -> bool {
    matches!(blocked, Blocked::Rows(_) | Blocked::Model(_) | Blocked::Parsing)
}

impl Partition {
    /// Starts to load what the work with this number needs. An unreadable model stops the broker.
    fn wait(&mut self, number: u64, blocked: Blocked) {
        match blocked {
            Blocked::Rows(rows) => self.spill.wait(&mut self.state.engine, number, &rows),
            Blocked::Model(model) => {
                if let Some(failure) = model.failure {
                    let reason = format!("partition {}: {failure}", self.id);
                    self.consensus.schedule_exit(Fatal::new(ExitCode::Replay, reason));
                }
                self.await_compilation(number, Source::Model(model.key));
            }
            Blocked::Parsing => {
                let first = self.state.engine.held_at(Gate::Parser).next().expect("the deployment is held");
                self.await_compilation(number, Source::Deployment(first.id));
            }
            Blocked::Steps | Blocked::Preempted => unreachable!("such work has nothing to load"),
        }
    }

    pub(crate) fn refuse(&mut self, refusal: &RefusalFrame<'_>) {
        self.state.push_refusal(refusal, self.log.committed());
    }

    /// Makes a command wait at a gate. Returns `false` if it was refused.
    pub(crate) fn hold(&mut self, gate: Gate, command: &Command<'_>, arrival: &Arrival) -> bool {
        self.state.engine.hold(gate, command, arrival).inspect_err(|refusal| self.refuse(refusal)).is_ok()
    }

    /// Removes the first command at a gate. Returns it unless admission control refuses it now.
    pub(crate) fn readmit(&mut self, gate: Gate, now: Now) -> Option<HeldCommand> {
        let held = self.state.engine.release_first(gate)?;
        let Some(refusal) = self.refusal(&held.command(), now) else { return Some(held) };
        self.state.refuse_overloaded(held.command().request_id, refusal, self.log.committed());
        None
    }

    /// Whether a command waits at an open gate, and may be taken from it.
    pub(crate) fn can_dequeue(&self, gate: Gate) -> bool {
        self.state.engine.holds_at(gate) && self.has_room() && self.unavailable().is_none()
    }

    /// Reads the state. If spilled rows are needed, starts to load them and returns `None`.
    pub fn try_read_state<R>(&mut self, read: impl FnOnce(&State) -> R) -> Option<R> {
        let rows = match self.state.engine.look(read) {
            Ok(found) => return Some(found),
            Err(rows) => rows,
        };
        if self.spill.waiting.has_room() {
            let number = self.spill.waiting.add(Work::Prefetch);
            self.spill.wait(&mut self.state.engine, number, &rows);
        }
        None
    }

    /// Holds a blocked command, and starts to load the rows or the model that it needs.
    pub(crate) fn postpone(&mut self, command: &Command<'_>, arrival: &Arrival, blocked: Blocked) {
        let engine = &self.state.engine;
        let gate = match blocked {
            Blocked::Steps => return,
            Blocked::Preempted => Gate::Pause(0),
            Blocked::Parsing => Gate::Parser,
            // A command without an entity gets a unique negative key, so that no other command waits for it.
            Blocked::Rows(_) | Blocked::Model(_) => {
                Gate::Entity(command.subject().unwrap_or(-self.spill.waiting.next_number().cast_signed()))
            }
        };
        let is_refused = match blocked {
            // Another partition repeats its deployment until it is acknowledged, so a copy may already be waiting.
            Blocked::Parsing => command.key >= 0 && engine.held_commands().any(|it| it.key == command.key),
            Blocked::Model(_) => command.request_id >= 0 && !self.has_capacity_for_compilation(),
            _ => false,
        };
        let is_first = !engine.holds_at(gate);
        if is_refused {
            self.refuse(&gate.refusal(command.request_id));
        } else if self.hold(gate, command, arrival) && is_first && needs_loading(&blocked) {
            let number = self.spill.waiting.add(Work::Commands(gate));
            self.wait(number, blocked);
        }
    }

    /// Suspends internal work, which is the work that no command triggers.
    pub(crate) fn postpone_internal(&mut self, blocked: Blocked) {
        let number = self.spill.waiting.add(Work::Own);
        self.wait(number, blocked);
    }

    /// Extends `missing` with the rows that the committed entries after `index` are likely to need.
    pub(crate) fn rows_ahead(&self, index: u64, missing: Vec<WantedRows>) -> Vec<WantedRows> {
        let last = self.log.committed().min(index + ENTRIES_AHEAD_MAX);
        let entries = (index + 1..=last).map_while(|next| self.log.cached_records(next));
        self.state.engine.rows_ahead(missing, entries)
    }

    /// Queues the queries that need spilled rows or an uncompiled model.
    pub(crate) fn postpone_queries(&mut self) {
        while let Some((query, blocked)) = self.state.take_blocked_query() {
            if matches!(blocked, Blocked::Model(_)) && !self.has_capacity_for_compilation() {
                self.refuse(&Gate::Parser.refusal(query.frame().request_id));
                continue;
            }
            let number = self.spill.waiting.add(Work::Query(query));
            self.wait(number, blocked);
        }
    }

    /// Retries the work whose rows or model are loaded.
    pub(crate) fn run_loaded(&mut self, now: Now, scratch: &mut [u8]) {
        while self.can_append()
            && let Some((number, work)) = self.spill.waiting.take_ready()
        {
            let blocked =
                self.after_rounds(self.spill.waiting.round_count(number), |partition| match &work {
                    Work::Commands(gate) => partition.retry_first(*gate, now, scratch),
                    Work::Query(query) => partition.state.execute_query(query, partition.log.last_index()),
                    Work::Prefetch | Work::Own => None,
                });
            match blocked {
                None => self.spill.waiting.done(number),
                Some(blocked) => {
                    self.spill.waiting.put_back(number, work);
                    self.wait(number, blocked);
                }
            }
        }
    }

    /// Processes the first command at a gate. It keeps its place if it needs more rows or models.
    fn retry_first(&mut self, gate: Gate, now: Now, scratch: &mut [u8]) -> Option<Blocked> {
        let held = self.state.engine.held_at(gate).next()?.clone();
        let command = held.command();
        let blocked = self.attempt(&command, &held.arrival, self.steps_max_for(&command), now, scratch);
        if blocked
            .as_ref()
            .is_some_and(|it| needs_loading(it) && (gate == Gate::Parser || !matches!(it, Blocked::Parsing)))
        {
            return blocked;
        }
        self.state.engine.release_first(gate);
        if self.state.engine.holds_at(gate) {
            self.spill.waiting.add(Work::Commands(gate));
        }
        self.postpone(&command, &held.arrival, blocked?);
        None
    }

    /// Refuses the commands that have waited too long.
    pub(crate) fn refuse_timed_out(&mut self, now: Now) {
        while let Some(refusal) = self.state.engine.take_timed_out(now.wall.ms()) {
            self.refuse(&refusal);
        }
    }

    /// Refuses all waiting work, because this replica stops processing. None of it is in the log, so clients can retry.
    pub(crate) fn refuse_waiting(&mut self) {
        *self.pacing = Default::default();
        let committed = self.log.committed();
        for request_id in self.state.engine.take_held_requests() {
            self.state.refuse_request(request_id, committed);
        }
        for work in self.spill.waiting.take_all() {
            if let Work::Query(query) = work {
                self.state.refuse_query(&query, committed);
            }
        }
    }
}
