//! Replaces a history that has a gap by that of another replica.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tidemill_core::background::Backoff;

use super::Store;
use super::marks::Marks;
use crate::holes::Holes;
use crate::{Status, replication};

/// The delays between attempts. Other replicas may be down, or have the same gap.
pub(super) const COPY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(60));

impl Store {
    /// Schedules an attempt, if there is a gap.
    pub(super) fn expect_copy(&mut self) {
        (self.copy_backoff, self.copy_due_ns) = (COPY_BACKOFF, 0);
        self.gate.is_copying.store(self.wants_copy(), Ordering::Release);
    }

    fn wants_copy(&self) -> bool {
        self.marks.gap_end > 0 && !self.accepts_gaps && self.history.cluster().is_some()
    }

    pub(super) fn is_copy_due(&self) -> bool {
        self.wants_copy() && self.history.clock.monotonic_ns() >= self.copy_due_ns
    }

    /// Returns whether a copy has arrived. Then the store must be opened again. The local log starts at `first_index`.
    pub(super) fn copy(&mut self, first_index: u64) -> bool {
        let own = Status::of(
            &self.marks,
            self.archive.segments.first().and_then(|it| it.times()).map(|(first_ms, _)| first_ms),
        );
        let is_full = self.history.is_full();
        let replicas =
            self.history.cluster().map(|cluster| cluster.replicas(self.partition)).unwrap_or_default();
        let (mut better, mut is_unknown) = (Vec::new(), false);
        for replica in replicas {
            match replica.status() {
                Ok(status) => better.extend(status.map(|status| (status, replica))),
                Err(_) => is_unknown = true,
            }
        }
        // A new replica has nothing that its log does not have, so it also accepts a history with a later loss.
        let is_new = self.marks.holes == Holes::up_to(own.gap_end)
            && self.marks.resumed_index.is_some_and(|index| first_index <= index as u64 + 1);
        let is_better = |other: &Status| {
            let is_as_complete = !is_full || other.complete_since_ms <= own.complete_since_ms;
            other.adds_to(&own) && if other.preserves(&own) { is_as_complete } else { is_new }
        };
        let (mut better, others): (Vec<_>, _) = better.into_iter().partition(|(other, _)| is_better(other));
        better.sort_by_key(|(other, _)| (other.gap_end, other.complete_since_ms));
        // The local log must continue the copy.
        better.retain(|(other, _)| {
            other.place.index + 1 >= first_index && other.place.next_position > own.gap_end
        });
        // A broker that has not responded may have the only copy.
        let is_expected = !better.is_empty() || (is_unknown && self.gate.is_copying.load(Ordering::Acquire));
        for (Status { starts_ms, .. }, mut replica) in better {
            self.gate.is_copying.store(true, Ordering::Release);
            tracing::info!(partition = self.partition.get(), "copying the history from {replica}");
            let accepts = |marks: &Marks| is_better(&Status::of(marks, Some(starts_ms)));
            match replication::download(&self.files, &mut *replica, &self.archive.segments, accepts) {
                Ok(()) => return true,
                Err(error) => tracing::warn!(
                    partition = self.partition.get(),
                    "cannot copy the history from {replica}: {error}"
                ),
            }
        }
        if self.patch_from(others) {
            return true;
        }
        self.gate.is_copying.store(is_expected, Ordering::Release);
        self.copy_due_ns =
            self.history.clock.monotonic_ns() + self.copy_backoff.next_delay().as_nanos() as u64;
        false
    }
}
