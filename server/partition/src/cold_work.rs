//! Work that has to wait for rows which are not in memory (`spill/`).

use tidemill_core::time::Now;
use tidemill_engine::Command;
use tidemill_engine::state::State;
use tidemill_engine::table::WantedRows;

use crate::Partition;
use crate::spill::{WaitingCommand, Work};

/// A follower looks so many entries ahead when it has to wait for rows.
const ENTRIES_AHEAD_MAX: u64 = 64;

impl Partition {
    /// Whether a command has to wait behind others for the same entity.
    pub(crate) fn waits_behind(&self, command: &Command<'_>) -> bool {
        let waiting = &self.spill.waiting;
        !waiting.is_empty() && command.subject().is_some_and(|subject| waiting.has_subject(subject))
    }

    /// Reads the state. `None` if some of it is not in memory, but will be there soon.
    pub fn look<R>(&mut self, read: impl FnOnce(&State) -> R) -> Option<R> {
        let rows = match self.state.engine.look(read) {
            Ok(found) => return Some(found),
            Err(rows) => rows,
        };
        if self.spill.waiting.has_room() {
            let number = self.spill.waiting.add(Work::Look, None);
            self.spill.wait(&mut self.state.engine, number, &rows);
        }
        None
    }

    /// A command waits, for these rows or behind another one.
    pub(crate) fn postpone(&mut self, command: &Command<'_>, sent_ns: i64, rows: &[WantedRows]) {
        let work = Work::Command(WaitingCommand::new(command, sent_ns));
        let number = self.spill.waiting.add(work, command.subject());
        if !rows.is_empty() {
            self.spill.wait(&mut self.state.engine, number, rows);
        }
    }

    /// What the partition was about to do by itself waits for rows, if it has missed some.
    pub(crate) fn postpone_own(&mut self, rows: &[WantedRows]) -> bool {
        if !rows.is_empty() {
            let number = self.spill.waiting.add(Work::Own, None);
            self.spill.wait(&mut self.state.engine, number, rows);
        }
        !rows.is_empty()
    }

    /// Adds what committed entries behind entry `index` are likely to need to the rows that it has missed.
    pub(crate) fn rows_ahead(&self, index: u64, missing: Vec<WantedRows>) -> Vec<WantedRows> {
        let last = self.log.committed().min(index + ENTRIES_AHEAD_MAX);
        let entries = (index + 1..=last).map_while(|next| self.log.cached_records(next));
        self.state.engine.rows_ahead(missing, entries)
    }

    /// Queries that have missed rows wait for them.
    pub(crate) fn postpone_queries(&mut self) {
        while let Some((query, rows)) = self.state.take_lacking_query() {
            let number = self.spill.waiting.add(Work::Query(query), None);
            self.spill.wait(&mut self.state.engine, number, &rows);
        }
    }

    /// Goes on with what has got its rows.
    pub(crate) fn run_waiting(&mut self, now: Now, scratch: &mut [u8]) {
        while self.can_append()
            && let Some((number, work)) = self.spill.waiting.take_ready()
        {
            let missing = match &work {
                Work::Command(waiting) => {
                    self.process_now(&waiting.command(), now, waiting.sent_ns, scratch).err()
                }
                Work::Query(query) => self.state.answer(query, self.log.last_index()),
                Work::Look | Work::Own => None,
            };
            match missing {
                None => self.spill.waiting.done(number, &work),
                Some(rows) => {
                    self.spill.waiting.put_back(number, work);
                    self.spill.wait(&mut self.state.engine, number, &rows);
                }
            }
        }
    }

    /// This replica does not process any more what waits: nothing of it is in the log, so that clients may try again.
    pub(crate) fn refuse_waiting(&mut self) {
        self.refuse_deferred();
        let committed = self.log.committed();
        for work in self.spill.waiting.take_all() {
            match work {
                Work::Command(waiting) => self.state.refuse_request(waiting.request_id, committed),
                Work::Query(query) => self.state.refuse_query(&query, committed),
                Work::Look | Work::Own => {}
            }
        }
    }
}
