//! Entries that need cold rows.
//!
//! Reading a cold row ends the processing of the whole entry, as a panic would. Nothing of it remains, and the caller is
//! told which rows have to come back. Then it processes the same again. What the log says does thus not depend on which
//! rows are cold.
//!
//! All rows that the entry is likely to need are wanted together (`wanted_rows.rs`).

use tidemill_record::frame::QueryFrame;
use tidemill_record::query::Query;
use tidemill_record::{SliceOut, records};

use super::Engine;
use super::due::UnprocessedDue;
use super::resend::Resending;
use super::wanted_rows::Wanted;
use crate::backlog::Task;
use crate::command::{Blocked, Processed};
use crate::effects::{Effects, EffectsSavepoint};
use crate::limits::SCOPES_WANTED_BY_QUERY_MAX;
use crate::state::{State, StateSavepoint};
use crate::table::{MissingRows, WantedRows};
use crate::unwind::{Unwound, catch};

/// Everything outside of the current entry that processing it can change.
pub(super) struct EntrySavepoint {
    effects: EffectsSavepoint,
    state: StateSavepoint,
    definition_count: u64,
    document_capacity: usize,
    unprocessed_due: UnprocessedDue,
    resending: Resending,
    /// The queue or the lane that has the turn.
    resumed: Option<Task>,
}

impl Engine {
    /// Reads the state.
    ///
    /// # Errors
    /// These rows have to come back into memory before.
    pub fn look<R>(&self, read: impl FnOnce(&State) -> R) -> Result<R, Vec<WantedRows>> {
        catch(|| read(&self.state)).map_err(|unwound| match unwound {
            Unwound::Rows(missing) => Wanted::new(&self.state, missing.range).into_rows(),
            other => other.resume(),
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
        let savepoint = self.entry_savepoint(resumed, effects);
        let processed = catch(|| process(self, out, effects))
            .unwrap_or_else(|cause| Processed::Blocked(self.abandon(cause, &savepoint, out, effects)));
        self.definitions.deployment = None;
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
            unprocessed_due: self.sweeps.unprocessed,
            resending: self.resending,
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
        self.sweeps.unprocessed = savepoint.unprocessed_due;
        self.resending = savepoint.resending;
    }

    /// Rolls the entry back.
    #[cold]
    fn abandon(
        &mut self,
        cause: Unwound,
        savepoint: &EntrySavepoint,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Blocked {
        if let Unwound::RowTooLarge | Unwound::Panic(_) = cause {
            cause.resume();
        }
        self.roll_back_entry(savepoint, effects);
        self.definitions.remove_since(savepoint.definition_count);
        let blocked = match cause {
            Unwound::Rows(missing) => {
                Blocked::Rows(self.rows_for_entry(&missing, savepoint.resumed, out.bytes()))
            }
            Unwound::Model(model) => Blocked::Model(model),
            _ => {
                savepoint.resumed.inspect(|task| self.backlog.throttle(*task));
                Blocked::Preempted
            }
        };
        out.truncate(0);
        blocked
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
    pub(super) fn want_more(&self, rows: &mut Vec<WantedRows>, add: impl FnOnce(&mut Wanted<'_>)) {
        let mut wanted = Wanted::with(&self.state, std::mem::take(rows));
        add(&mut wanted);
        *rows = wanted.into_rows();
    }
}
