//! What a sink has to be able to do, and how one is set up.

use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tidemill_journal::JournalHandle;

use crate::{Batch, Gap, Place, Present};

/// Why a sink could not do something now. It is tried again, with growing pauses.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{0}")]
pub struct Failure(pub String);

impl Failure {
    /// A failure with the text of an error.
    pub fn of(error: impl std::fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// Takes the records of one partition.
///
/// After a failure the sink is dropped and opened anew: it goes on behind what it has acknowledged.
pub trait Sink: Send {
    /// The position up to which the target has the records. A sink that is opened continues here.
    fn acknowledged(&self) -> Place;

    /// The position at which it would continue after a crash. The log after it is retained.
    fn persisted(&self) -> Place {
        self.acknowledged()
    }

    /// The number of records that it has written to its dead-letter file since the last call.
    fn take_dead_letter_count(&mut self) -> u64 {
        0
    }

    /// Takes records. They need not be durable before [`Sink::flush`].
    ///
    /// # Errors
    /// The target does not take them now.
    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure>;

    /// Makes durable what was delivered, together with the place of the last batch.
    ///
    /// # Errors
    /// The target does not take it now.
    fn flush(&mut self) -> Result<(), Failure>;

    /// Acknowledges the delivered records for a reader that is waiting. They need not be durable before [`Sink::flush`], if
    /// [`Sink::persisted`] and [`Sink::needs_flush`] say so.
    ///
    /// # Errors
    /// The target is unavailable.
    fn publish(&mut self) -> Result<(), Failure> {
        self.flush()
    }

    /// Whether [`Sink::flush`] has work to do although all delivered records are acknowledged.
    fn needs_flush(&self) -> bool {
        false
    }

    /// Notes records that it will never see, durably, and that it goes on at `next`.
    ///
    /// # Errors
    /// The target does not take it now.
    fn skip(&mut self, gap: Gap, next: Place) -> Result<(), Failure>;

    /// Forgets everything: the log is not the one that it has followed.
    ///
    /// # Errors
    /// The target does not take it now.
    fn restart(&mut self) -> Result<(), Failure>;

    /// Whether [`Sink::repair`] should be called now.
    fn needs_repair(&self) -> bool {
        false
    }

    /// Whether it expects a repair to restore the records that it has missed. The replica is not healthy meanwhile.
    fn is_recovering(&self) -> bool {
        false
    }

    /// Restores what it has lost or missed. The log is kept from `first_index` on meanwhile. Returns whether the sink must be
    /// opened again; it may then continue at another place.
    fn repair(&mut self, _first_index: u64) -> bool {
        false
    }

    /// Sets whether the operator accepts gaps. If so, the sink must not expect a repair.
    fn accept_gaps(&mut self, _accepts: bool) {}

    /// Whether it has missed records and wants to know what exists.
    fn lacks_state(&self) -> bool {
        false
    }

    /// Takes what exists behind the last record that was delivered.
    ///
    /// # Errors
    /// The target does not take it now.
    fn take_state(&mut self, _state: &mut dyn Present) -> Result<(), Failure> {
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

/// A sink that reads the journal itself, because it needs whole entries instead of records. The runner provides its thread,
/// retains the log after its position, and handles pauses and retries.
pub trait JournalSink: Send {
    /// The log up to here is no longer needed. The target decides it, so it can move in either direction.
    fn position(&self) -> Place;

    /// Copies new entries to the target if it is time to. It is called ten times per second even if the log is idle, and
    /// with `is_last` before the sink stops. If the sink cannot continue without help, it returns the reason.
    ///
    /// # Errors
    /// The target is unavailable.
    fn copy(&mut self, is_last: bool) -> Result<Option<String>, Failure>;
}

impl<S: JournalSink> Sink for S {
    fn acknowledged(&self) -> Place {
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

    fn skip(&mut self, _gap: Gap, _next: Place) -> Result<(), Failure> {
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
    Standby(Option<Place>),
    /// Nothing: the sink does not cover this partition.
    Excluded,
}

/// Opens the same sink for each partition.
pub trait OpenSink: Send + Sync {
    /// Called when the broker starts to follow the log of a partition, before anything else.
    fn attach(&self, _partition: u32, _journal: &JournalHandle) {}

    /// Called before each step. By default, the sink runs on every replica.
    fn duty(&self, _partition: u32) -> Duty {
        Duty::Run { term: 0 }
    }

    /// Reads the records after `place` from another replica, because the local log has lost them. Returns `None` if
    /// no replica has them.
    ///
    /// # Errors
    /// A replica that may have them is unavailable.
    fn fetch(&self, _partition: u32, _place: Place) -> Result<Option<Batch>, Failure> {
        Ok(None)
    }

    /// Whether [`Self::open`] returns a [`JournalSink`].
    fn reads_journal(&self) -> bool {
        false
    }

    /// Opens it where it stopped.
    ///
    /// # Errors
    /// The target is not there.
    fn open(&self, partition: u32) -> Result<Box<dyn Sink>, Failure>;

    /// The partition has moved to another broker. Its data stays.
    fn close(&self, _partition: u32) {}

    /// Checks that an operator may remove the sink.
    ///
    /// # Errors
    /// The reason why it must keep running.
    fn check_removal(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Removes what it has kept of a partition.
    ///
    /// # Errors
    /// Something stays.
    fn remove(&self, partition: u32) -> Result<(), Failure>;

    /// The first entry from this one on behind which the state of a partition can be had.
    fn next_state(&self, _partition: u32, _index: u64) -> Option<u64> {
        None
    }

    /// Hands on the state of a partition behind an entry; `false` when it cannot be had any more.
    ///
    /// # Errors
    /// It cannot be read, or was not taken.
    fn with_state(
        &self,
        _partition: u32,
        _place: Place,
        _take: &mut dyn FnMut(&mut dyn Present) -> Result<(), Failure>,
    ) -> Result<bool, Failure> {
        Ok(false)
    }
}

/// What happens when more log waits for a sink than may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLag {
    /// The log goes on without the sink, which notes what it has missed.
    Skip,
    /// The partition takes no new instances, and the sink misses nothing.
    Refuse,
}

/// A sink and what it may cost.
#[derive(Clone)]
pub struct Setup {
    /// The name that operators use.
    pub name: Arc<str>,
    /// Opens it.
    pub sink: Arc<dyn OpenSink>,
    /// Log of a partition that may wait for it, bytes.
    pub log_bytes: u64,
    /// What happens beyond that.
    pub on_lag: OnLag,
    /// Delivered records become durable after this time at the latest.
    pub flush_after: Duration,
}
