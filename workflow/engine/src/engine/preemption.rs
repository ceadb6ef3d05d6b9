//! Preemption of expensive batches.
//!
//! The cost of a command is unknown until it runs. The partition can therefore limit the cost of the next entry, and
//! repeat what exceeds the limit later with the full budget. Preempted work is rolled back, so the limit never changes
//! the result of a command, and replicas need not know it.
//!
//! | entry | first command exceeds the limit | follow-up exceeds the limit |
//! |---|---|---|
//! | client's command | no entry | no entry |
//! | leftover command | no entry; the command is throttled | left over and throttled |
//! | sweep, command without a client | not preempted | left over and throttled |

use tidemill_feel::budget::Reading;

use super::Engine;
use crate::limits::RECORD_BYTES_PER_STEP;
use crate::log::Log;

/// The part of an entry that is abandoned together with the entry if it exceeds the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Abandons {
    Nothing,
    FirstCommand,
    Batch,
}

/// The limit of the current entry. It is not part of the state.
#[derive(Debug)]
pub(super) struct Preemption {
    /// The maximal cost of each batch, steps.
    pub steps_max: Option<u64>,
    pub abandons: Abandons,
    /// The budget's reading and the end of the log when the current batch began.
    batch_start: (Reading, usize),
}

/// The limit of one command.
#[derive(Clone, Copy, Debug)]
pub(super) struct CommandLimit {
    pub start: Reading,
    pub steps: u64,
    /// The end of the log above which the command is preempted, bytes.
    pub end: usize,
    pub abandons_entry: bool,
}

impl Preemption {
    pub fn new() -> Self {
        let batch_start = (Reading::now(), 0);
        Self { steps_max: None, abandons: Abandons::Nothing, batch_start }
    }

    /// Begins a batch, and returns the limit of its first command.
    #[inline]
    pub fn begin_batch(&mut self, log: &Log<'_, '_>) -> Option<CommandLimit> {
        self.steps_max?;
        self.batch_start = (Reading::now(), log.end());
        self.limit(true).filter(|_| self.abandons != Abandons::Nothing)
    }

    /// The limit of a follow-up command.
    #[inline]
    pub fn follow_up_limit(&self) -> Option<CommandLimit> {
        self.limit(self.abandons == Abandons::Batch)
    }

    #[inline]
    fn limit(&self, abandons_entry: bool) -> Option<CommandLimit> {
        let (steps, (start, end)) = (self.steps_max?, self.batch_start);
        Some(CommandLimit {
            start,
            steps,
            end: end + (steps * RECORD_BYTES_PER_STEP) as usize,
            abandons_entry,
        })
    }
}

impl Engine {
    /// Limits the cost of each batch in the next entries, in steps. `None` removes the limit.
    pub fn set_preemption(&mut self, steps_max: Option<u64>) {
        self.preemption.steps_max = steps_max;
    }

    /// The steps of evaluation and compilation since the last entry began, even if it was abandoned.
    pub fn entry_steps(&self) -> u64 {
        self.entry_start.steps_since()
    }
}
