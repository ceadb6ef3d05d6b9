//! Entries that need cold rows.
//!
//! Reading a cold row ends the processing of the whole entry, as a panic would. Nothing of it remains, and the caller is
//! told which rows have to come back. Then it processes the same again. What the log says does thus not depend on which
//! rows are cold.
//!
//! All rows that the entry is likely to need are wanted together (`wanted_rows.rs`).

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tidemill_feel::budget::Preempted;
use tidemill_record::frame::QueryFrame;
use tidemill_record::query::Query;
use tidemill_record::{SliceOut, records};

use super::Engine;
use super::due::UnprocessedDue;
use super::wanted_rows::Wanted;
use crate::backlog::Task;
use crate::command::Processed;
use crate::definition::MissingModel;
use crate::effects::{Effects, EffectsSavepoint};
use crate::limits::SCOPES_WANTED_BY_QUERY_MAX;
use crate::state::{State, StateSavepoint};
use crate::table::{MissingRows, WantedRows};

/// Everything outside of the current entry that processing it can change.
pub(super) struct EntrySavepoint {
    effects: EffectsSavepoint,
    state: StateSavepoint,
    definition_count: u64,
    document_capacity: usize,
    unprocessed_due: UnprocessedDue,
    resend: (i64, (i64, i64, u128, u8)),
    /// The queue or the lane that has the turn.
    resumed: Option<Task>,
}

impl Engine {
    /// The rows that the last entry has missed. It has to be processed again when they are back.
    pub fn take_missing(&mut self) -> Vec<WantedRows> {
        std::mem::take(&mut self.missing)
    }

    /// Reads the state.
    ///
    /// # Errors
    /// These rows have to come back into memory before.
    pub fn look<R>(&self, read: impl FnOnce(&State) -> R) -> Result<R, Vec<WantedRows>> {
        catch_unwind(AssertUnwindSafe(|| read(&self.state))).map_err(|panic| {
            match panic.downcast::<MissingRows>() {
                Ok(missing) => Wanted::new(&self.state, missing.range).into_rows(),
                Err(panic) => resume_unwind(panic),
            }
        })
    }

    /// Processes an entry. If it misses a cold row or a model, or is preempted, it has no records and no effect.
    #[inline]
    pub(super) fn attempt(
        &mut self,
        resumed: Option<Task>,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
        process: impl FnOnce(&mut Self, &mut SliceOut<'_>, &mut Effects) -> Processed,
    ) -> Processed {
        assert!(
            self.missing.is_empty() && self.missing_model.is_none(),
            "missing rows and models are taken before the next entry"
        );
        let savepoint = self.entry_savepoint(resumed, effects);
        let processed = match catch_unwind(AssertUnwindSafe(|| process(self, out, effects))) {
            Ok(processed) => processed,
            Err(cause)
                if cause.is::<MissingRows>() || cause.is::<MissingModel>() || cause.is::<Preempted>() =>
            {
                self.abandon(&*cause, &savepoint, out, effects)
            }
            Err(panic) => resume_unwind(panic),
        };
        tidemill_base::running_step::replace(0);
        processed
    }

    #[inline]
    pub(super) fn entry_savepoint(&self, resumed: Option<Task>, effects: &Effects) -> EntrySavepoint {
        EntrySavepoint {
            effects: effects.savepoint(),
            state: self.state.savepoint(),
            definition_count: self.definitions.count(),
            document_capacity: self.document_order.capacity(),
            unprocessed_due: self.unprocessed_due,
            resend: (self.resend_at_ms, self.resend_from),
            resumed,
        }
    }

    /// Undoes an entry, except for its records and the models that it has compiled.
    pub(super) fn roll_back_entry(&mut self, savepoint: &EntrySavepoint, effects: &mut Effects) {
        self.state.return_to(savepoint.state);
        self.counters = None;
        effects.roll_back_to(savepoint.effects);
        self.queue.clear();
        self.streams.entry_failed();
        self.awaiting.entry_failed();
        self.document_order.restore_capacity(savepoint.document_capacity);
        self.input_collections.clear();
        self.unprocessed_due = savepoint.unprocessed_due;
        (self.resend_at_ms, self.resend_from) = savepoint.resend;
    }

    /// Rolls the entry back. `cause` is the payload with which it has unwound.
    #[cold]
    fn abandon(
        &mut self,
        cause: &(dyn Any + Send),
        savepoint: &EntrySavepoint,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        self.roll_back_entry(savepoint, effects);
        self.definitions.remove_since(savepoint.definition_count);
        self.missing_model = cause.downcast_ref::<MissingModel>().cloned();
        match (cause.downcast_ref::<MissingRows>(), savepoint.resumed) {
            _ if self.missing_model.is_some() => {}
            (Some(missing), resumed) => self.missing = self.rows_for_entry(missing, resumed, out.bytes()),
            (None, Some(task)) => self.backlog.throttle(task),
            (None, None) => self.preemption.has_abandoned = true,
        }
        out.truncate(0);
        let first_position = self.next_position();
        Processed { record_count: 0, first_position, last_position: first_position - 1, timestamp: 0 }
    }

    /// What is missing, and what else the entry is likely to need. `written` are its records so far.
    fn rows_for_entry(
        &self,
        missing: &MissingRows,
        resumed: Option<Task>,
        written: &[u8],
    ) -> Vec<WantedRows> {
        let mut wanted = Wanted::new(&self.state, missing.range);
        let queue = if let Some(Task::Queue(root)) = resumed { Some(root) } else { None };
        let positions = queue
            .into_iter()
            .flat_map(|root| self.backlog.positions(root))
            .take(self.config.max_commands_in_batch);
        for record in positions
            .filter_map(|position| self.state.pending_command(position))
            .chain(records(written).flatten())
        {
            if wanted.is_full() {
                break;
            }
            wanted.add_record(&record);
        }
        wanted.into_rows()
    }

    /// The same for an entry that is applied.
    pub(super) fn rows_for_replay(&self, missing: &MissingRows, entry: &[u8]) -> Vec<WantedRows> {
        self.rows_for_entry(missing, None, entry)
    }

    /// The rows to load for a query of an element instance or its process instance, of jobs, or of timers.
    pub(super) fn rows_for_query(&self, missing: &MissingRows, frame: &QueryFrame<'_>) -> Vec<WantedRows> {
        let (mut wanted, key) = (Wanted::new(&self.state, missing.range), frame.key);
        if let Some(Query::GetJobHolds(query)) = Query::decode(frame) {
            query.job_keys.into_iter().for_each(|key| wanted.add_key(key));
        } else if key < 0 {
            wanted.add_due((i64::MIN, i64::MIN), i64::MAX);
        }
        wanted.add_element(key);
        wanted.add_instance(key, SCOPES_WANTED_BY_QUERY_MAX);
        wanted.into_rows()
    }

    /// Adds what later entries are likely to need to the rows that one has missed, so that a replay waits less often.
    pub fn rows_ahead(
        &self,
        missing: Vec<WantedRows>,
        entries: impl Iterator<Item = impl AsRef<[u8]>>,
    ) -> Vec<WantedRows> {
        let mut wanted = Wanted::with(&self.state, missing);
        for entry in entries {
            for record in records(entry.as_ref()).flatten() {
                if wanted.is_full() {
                    return wanted.into_rows();
                }
                wanted.add_record(&record);
            }
        }
        wanted.into_rows()
    }

    /// Adds the rows that due work other than commands is likely to need.
    pub(super) fn want_more(&mut self, add: impl FnOnce(&mut Wanted<'_>)) {
        let missing = std::mem::take(&mut self.missing);
        let mut wanted = Wanted::with(&self.state, missing);
        add(&mut wanted);
        self.missing = wanted.into_rows();
    }
}
