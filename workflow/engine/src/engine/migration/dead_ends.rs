//! Finds the dead ends that arose before all brokers ran release 0.4, and thus have no mark.
//!
//! A leader scans the tables that stay in memory for candidates: scopes with waiting tokens, multi-instance bodies and
//! banned instances. Each sweep checks a slice of them. A long scan ends with an event, so that no later leader repeats
//! it. A short one leaves no trace in the log.

use tidemill_record::DeadEndIntent;
use tidemill_record::value::{DeadEndValue, Value};

use crate::effects::Effects;
use crate::engine::Engine;
use crate::limits::{DEAD_END_SCAN_REPEATED_MAX, DEAD_END_SCAN_SLICE};
use crate::log::Log;
use crate::state::{Counter, MultiInstanceRow, State};

/// The stage at which a scan resumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// At the scope with this key.
    Tokens(i64),
    /// At this slot of the table.
    Bodies(u32),
    /// At the instance with this key.
    Banned(i64),
    /// All candidates were checked.
    End,
}

/// The progress of a scan. It is not stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct DeadEndScan {
    stage: Stage,
    visited_count: usize,
}

impl DeadEndScan {
    pub const START: Self = Self { stage: Stage::Tokens(0), visited_count: 0 };

    /// Passes the next slice of candidates to `take`. Returns the progress after it.
    pub fn next_slice(mut self, state: &State, mut take: impl FnMut(i64)) -> Self {
        let end = self.visited_count + DEAD_END_SCAN_SLICE;
        while self.visited_count < end {
            let (candidate, next) = match self.stage {
                Stage::Tokens(from) => match state.taken_flows.keys().first_from(&(from, 0, 0)) {
                    Some((scope, ..)) => (Some(scope), Stage::Tokens(scope + 1)),
                    None => (None, Stage::Bodies(0)),
                },
                Stage::Bodies(from) => match state.multi_instances.rows_from(from).next() {
                    Some((slot, key, row)) => {
                        let is_body = MultiInstanceRow::take(row).is_ok_and(|row| row.counter == 0);
                        (is_body.then_some(key), Stage::Bodies(slot + 1))
                    }
                    None => (None, Stage::Banned(0)),
                },
                Stage::Banned(from) => match state.banned.first_from(from) {
                    Some(key) => (Some(key), Stage::Banned(key + 1)),
                    None => (None, Stage::End),
                },
                Stage::End => break,
            };
            candidate.into_iter().for_each(&mut take);
            (self.stage, self.visited_count) = (next, self.visited_count + 1);
        }
        self
    }
}

impl Engine {
    /// The scan, if it can continue.
    pub(super) fn due_dead_end_scan(&self) -> Option<DeadEndScan> {
        self.migration.dead_ends.filter(|_| self.state.counter(Counter::DeadEndScan) == 0)
    }

    /// Notes the next candidates. Returns the progress.
    pub(super) fn continue_dead_end_scan(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Option<DeadEndScan> {
        let scan = self.due_dead_end_scan()?;
        if scan.stage != Stage::End {
            let next = scan.next_slice(&self.state, |key| self.dead_end_checks.noted.push(key));
            return Some(next)
                .filter(|it| it.stage != Stage::End || it.visited_count > DEAD_END_SCAN_REPEATED_MAX);
        }
        let is_recorded = self.dead_end_checks.postponed.is_empty()
            && self.write_dead_end_event(
                log,
                effects,
                (-1, DeadEndIntent::Scanned),
                &DeadEndValue::default(),
            );
        (!is_recorded).then_some(scan)
    }
}
