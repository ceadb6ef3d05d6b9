//! Work that has to wait for spilled rows (`spill/`) or for a compilation (`compiler.rs`).

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::time::Now;
use tidemill_engine::Command;
use tidemill_engine::state::State;
use tidemill_engine::table::WantedRows;

use crate::Partition;
use crate::compiler::Source;
use crate::fairness::OVERLOADED;
use crate::spill::{WaitingCommand, Work};

/// The number of entries for which a follower prefetches rows when it has to wait for spilled ones.
const ENTRIES_AHEAD_MAX: u64 = 64;

/// The reason why work cannot run yet.
pub(crate) enum Missing {
    Rows(Vec<WantedRows>),
    /// The large model with this key is not compiled.
    Model(i64),
    /// The command is a large deployment that is not parsed.
    Parsing,
}

impl Partition {
    /// The reason why the engine has abandoned the last entry, unless it was preempted. An unreadable model stops the broker.
    pub(crate) fn take_missing(&mut self) -> Option<Missing> {
        let (rows, model) = (self.state.engine.take_missing(), self.state.engine.take_missing_model());
        if let Some(failure) = model.as_ref().and_then(|model| model.failure.as_ref()) {
            let reason = format!("partition {}: {failure}", self.id);
            self.consensus.schedule_exit(Fatal::new(ExitCode::Replay, reason));
        }
        model.map(|model| Missing::Model(model.key)).or((!rows.is_empty()).then_some(Missing::Rows(rows)))
    }

    fn wait(&mut self, number: u64, missing: Missing) {
        match missing {
            Missing::Rows(rows) => self.spill.wait(&mut self.state.engine, number, &rows),
            Missing::Model(key) => self.await_compilation(number, Source::Model(key)),
            Missing::Parsing => self.await_compilation(number, Source::Deployment(number)),
        }
    }

    /// Whether earlier work for the same entity is waiting, which this command must not overtake.
    pub(crate) fn has_earlier_work_for(&self, command: &Command<'_>) -> bool {
        let waiting = &self.spill.waiting;
        !waiting.is_empty() && command.subject().is_some_and(|subject| waiting.has_subject(subject))
    }

    /// Reads the state. If spilled rows are needed, starts to load them and returns `None`.
    pub fn try_read_state<R>(&mut self, read: impl FnOnce(&State) -> R) -> Option<R> {
        let rows = match self.state.engine.look(read) {
            Ok(found) => return Some(found),
            Err(rows) => rows,
        };
        if self.spill.waiting.has_room() {
            let number = self.spill.waiting.add(Work::Prefetch, None);
            self.spill.wait(&mut self.state.engine, number, &rows);
        }
        None
    }

    /// Queues a command until nothing is missing, and the earlier commands for its entity are processed.
    pub(crate) fn postpone(
        &mut self,
        command: &Command<'_>,
        now: Now,
        sent_ns: i64,
        missing: Option<Missing>,
    ) {
        let is_refused = if self.state.engine.is_large_deployment(command) {
            // Another partition repeats its deployment until it is acknowledged, so a copy may already be waiting.
            !self.has_capacity_for_compilation() || self.has_earlier_work_for(command)
        } else {
            command.request_id >= 0
                && matches!(missing, Some(Missing::Model(_)))
                && !self.has_capacity_for_compilation()
        };
        if is_refused {
            return self.state.refuse_overloaded(command.request_id, OVERLOADED, self.log.committed());
        }
        let work = Work::Command(WaitingCommand::new(command, now, sent_ns));
        let number = self.spill.waiting.add(work, command.subject());
        if let Some(missing) = missing {
            self.wait(number, missing);
        }
    }

    /// Suspends internal work, which is the work that no command triggers.
    pub(crate) fn postpone_internal(&mut self, missing: Missing) {
        let number = self.spill.waiting.add(Work::Own, None);
        self.wait(number, missing);
    }

    /// Extends `missing` with the rows that the committed entries after `index` are likely to need.
    pub(crate) fn rows_ahead(&self, index: u64, missing: Vec<WantedRows>) -> Vec<WantedRows> {
        let last = self.log.committed().min(index + ENTRIES_AHEAD_MAX);
        let entries = (index + 1..=last).map_while(|next| self.log.cached_records(next));
        self.state.engine.rows_ahead(missing, entries)
    }

    /// Queues the queries that need spilled rows or an uncompiled model.
    pub(crate) fn postpone_queries(&mut self) {
        while let Some((query, missing)) = self.state.take_blocked_query() {
            if matches!(missing, Missing::Model(_)) && !self.has_capacity_for_compilation() {
                self.state.refuse_overloaded(query.frame().request_id, OVERLOADED, self.log.committed());
                continue;
            }
            let number = self.spill.waiting.add(Work::Query(query), None);
            self.wait(number, missing);
        }
    }

    /// Retries the waiting work that is ready.
    pub(crate) fn run_waiting(&mut self, now: Now, scratch: &mut [u8]) {
        while self.can_append()
            && let Some((number, work)) = self.spill.waiting.take_ready()
        {
            let missing =
                self.after_rounds(self.spill.waiting.round_count(number), |partition| match &work {
                    Work::Command(waiting) => {
                        let now = waiting.processing_time(now);
                        partition.state.engine.set_parsed_deployment(waiting.parsed.clone());
                        let result = partition.process_now(&waiting.command(), now, waiting.sent_ns, scratch);
                        partition.state.engine.set_parsed_deployment(None);
                        result.err()
                    }
                    Work::Query(query) => partition.state.execute_query(query, partition.log.last_index()),
                    Work::Prefetch | Work::Own => None,
                });
            match missing {
                None => self.spill.waiting.done(number, &work),
                Some(missing) => {
                    self.spill.waiting.put_back(number, work);
                    self.wait(number, missing);
                }
            }
        }
    }

    /// Refuses all waiting work, because this replica stops processing. None of it is in the log, so clients can retry.
    pub(crate) fn refuse_waiting(&mut self) {
        self.refuse_deferred();
        self.refuse_paced();
        let committed = self.log.committed();
        for request_id in self.state.engine.take_held_requests() {
            self.state.refuse_request(request_id, committed);
        }
        for work in self.spill.waiting.take_all() {
            match work {
                Work::Command(waiting) => self.state.refuse_request(waiting.request_id, committed),
                Work::Query(query) => self.state.refuse_query(&query, committed),
                Work::Prefetch | Work::Own => {}
            }
        }
    }
}
