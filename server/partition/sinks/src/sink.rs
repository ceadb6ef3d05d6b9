//! The traits that a sink implements, and its configuration.

use std::sync::Arc;
use std::time::Duration;

use tidemill_core::ContextError;
use tidemill_core::ids::PartitionId;
use tidemill_journal::JournalHandle;

use crate::{BackfillSource, Batch, Gap, SinkPosition};

/// An error of a sink. The operation is retried with exponential backoff.
pub type Failure = ContextError;

/// Consumes the records of one partition.
///
/// After a failure the sink is dropped and reopened, and resumes after its acknowledged position.
pub trait Sink: Send {
    /// The position up to which the target has the records. A sink that is opened continues here.
    fn acknowledged(&self) -> SinkPosition;

    /// The position at which it would continue after a crash. The log after it is retained.
    fn persisted(&self) -> SinkPosition {
        self.acknowledged()
    }

    /// The number of records that it has written to its dead-letter file since the last call.
    fn take_dead_letter_count(&mut self) -> u64 {
        0
    }

    /// Consumes a batch of records. They need not be durable before [`Sink::flush`].
    ///
    /// # Errors
    /// The target is unavailable.
    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure>;

    /// Makes the delivered records durable, together with the position of the last batch.
    ///
    /// # Errors
    /// The target is unavailable.
    fn flush(&mut self) -> Result<(), Failure>;

    /// Acknowledges the delivered records. If they are not durable yet, [`Sink::persisted`] and [`Sink::needs_flush`] must
    /// say so, and [`Sink::maintain`] must make them durable.
    ///
    /// # Errors
    /// The target is unavailable.
    fn publish(&mut self) -> Result<(), Failure> {
        self.flush()
    }

    /// Does a short slice of other work, between batches and while the log is idle. Returns whether more is due.
    ///
    /// # Errors
    /// The target is unavailable.
    fn maintain(&mut self) -> Result<bool, Failure> {
        Ok(false)
    }

    /// Whether [`Sink::flush`] has work to do although all delivered records are acknowledged.
    fn needs_flush(&self) -> bool {
        false
    }

    /// Durably records that the sink has missed `gap` and resumes at `next`.
    ///
    /// # Errors
    /// The target is unavailable.
    fn skip(&mut self, gap: Gap, next: SinkPosition) -> Result<(), Failure>;

    /// Resets the sink to the start of the log, because the log has diverged from the one that it was reading.
    ///
    /// # Errors
    /// The target is unavailable.
    fn restart(&mut self) -> Result<(), Failure>;

    /// Called before each attempt to read the log from its start, with the index of its last committed entry.
    fn start_reading(&mut self, _last_index: u64) {}

    /// Whether [`Sink::repair`] should be called now.
    fn needs_repair(&self) -> bool {
        false
    }

    /// Whether it expects a repair to restore the records that it has missed. The replica is not healthy meanwhile.
    fn is_recovering(&self) -> bool {
        false
    }

    /// Restores the records that the sink has lost or missed. The log from `first_index` on is retained meanwhile.
    /// Returns whether the sink must be reopened, which may change its position.
    fn repair(&mut self, _first_index: u64) -> bool {
        false
    }

    /// Sets whether the operator accepts gaps. If so, the sink must not expect a repair.
    fn accept_gaps(&mut self, _accepts: bool) {}

    /// Whether the sink has missed records and needs a backfill from the partition's state.
    fn needs_backfill(&self) -> bool {
        false
    }

    /// Backfills the sink from the partition's state as of the last delivered record.
    ///
    /// # Errors
    /// The target is unavailable.
    fn backfill(&mut self, _state: &mut dyn BackfillSource) -> Result<(), Failure> {
        Ok(())
    }

    /// The same as [`JournalSink::copy`]. It is called only if [`OpenSink::reads_journal`] is true.
    ///
    /// # Errors
    /// The target is unavailable.
    fn poll(&mut self, _is_last: bool) -> Result<Option<String>, Failure> {
        Ok(None)
    }
}

/// A sink that reads the journal itself, because it needs whole entries instead of records. The runner provides its
/// thread, retains the log after its position, and handles pauses and retries.
pub trait JournalSink: Send {
    /// The log up to here is no longer needed. The target decides it, so it can move in either direction.
    fn position(&self) -> SinkPosition;

    /// Copies new entries to the target if it is time to. It is called ten times per second even if the log is idle,
    /// and with `is_last` before the sink stops. If the sink cannot continue without help, it returns the reason.
    ///
    /// # Errors
    /// The target is unavailable.
    fn copy(&mut self, is_last: bool) -> Result<Option<String>, Failure>;
}

impl<S: JournalSink> Sink for S {
    fn acknowledged(&self) -> SinkPosition {
        self.position()
    }

    fn poll(&mut self, is_last: bool) -> Result<Option<String>, Failure> {
        self.copy(is_last)
    }

    fn deliver(&mut self, _batch: &Batch) -> Result<(), Failure> {
        unreachable!("the sink reads the journal itself")
    }

    fn flush(&mut self) -> Result<(), Failure> {
        unreachable!("the sink reads the journal itself")
    }

    fn skip(&mut self, _gap: Gap, _next: SinkPosition) -> Result<(), Failure> {
        unreachable!("the sink reads the journal itself")
    }

    fn restart(&mut self) -> Result<(), Failure> {
        unreachable!("the sink reads the journal itself")
    }
}

/// A replica's role for a sink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// Run the sink. It is reopened when the term changes. A sink that runs on every replica always has term 0.
    Run {
        /// The term in which this broker leads the partition.
        term: u64,
    },
    /// Retain the log after the leader's position, or the whole log if that is unknown, in order to take over.
    Standby(Option<SinkPosition>),
    /// Nothing: the sink does not cover this partition.
    Excluded,
}

/// Opens the same sink for each partition.
pub trait OpenSink: Send + Sync {
    /// Called when the broker starts to follow the log of a partition, before anything else.
    fn attach(&self, _partition: PartitionId, _journal: &JournalHandle) {}

    /// Called before each step. By default, the sink runs on every replica.
    fn duty(&self, _partition: PartitionId) -> Duty {
        Duty::Run { term: 0 }
    }

    /// Reads the records after `position` from another replica, because the local log has lost them. Returns `None` if
    /// no replica has them.
    ///
    /// # Errors
    /// A replica that may have them is unavailable.
    fn fetch(&self, _partition: PartitionId, _place: SinkPosition) -> Result<Option<Batch>, Failure> {
        Ok(None)
    }

    /// Whether [`Self::open`] returns a [`JournalSink`].
    fn reads_journal(&self) -> bool {
        false
    }

    /// Opens the sink at its last persisted position.
    ///
    /// # Errors
    /// The target is unavailable.
    fn open(&self, partition: PartitionId) -> Result<Box<dyn Sink>, Failure>;

    /// Called when the partition has moved to another broker. The sink's data is not deleted.
    fn close(&self, _partition: PartitionId) {}

    /// Checks that an operator may remove the sink.
    ///
    /// # Errors
    /// The reason why it must keep running.
    fn check_removal(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Deletes the sink's data for a partition.
    ///
    /// # Errors
    /// Some of the data cannot be deleted.
    fn remove(&self, partition: PartitionId) -> Result<(), Failure>;

    /// The index of the first snapshot at or after `index` that can be used for a backfill.
    fn next_state(&self, _partition: PartitionId, _index: u64) -> Option<u64> {
        None
    }

    /// Passes the partition's state at `position` to the callback. Returns `false` if that snapshot no longer exists.
    ///
    /// # Errors
    /// The snapshot cannot be read, or the callback fails.
    fn with_state(
        &self,
        _partition: PartitionId,
        _place: SinkPosition,
        _take: &mut dyn FnMut(&mut dyn BackfillSource) -> Result<(), Failure>,
    ) -> Result<bool, Failure> {
        Ok(false)
    }
}

/// The policy for a sink whose lag exceeds its log retention limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLag {
    /// The log is compacted, and the sink records the gap.
    Skip,
    /// Backpressure: the partition refuses new instances, and the sink misses no records.
    Refuse,
}

/// The configuration of a sink.
#[derive(Clone)]
pub struct Setup {
    /// The name that operators use.
    pub name: Arc<str>,
    /// Opens the sink for each partition.
    pub sink: Arc<dyn OpenSink>,
    /// The maximum size of the log that each partition retains for the sink.
    pub log_bytes: u64,
    /// What happens when the lag exceeds `log_bytes`.
    pub on_lag: OnLag,
    /// Delivered records are published after this time at the latest.
    pub flush_after: Duration,
}
