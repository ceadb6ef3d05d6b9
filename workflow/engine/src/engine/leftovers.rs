//! Leftover commands of batches, and the lengths of their chains.
//!
//! A batch that reaches a limit leaves follow-up commands. Each of them starts a batch of its own later. Such a chain
//! of batches usually ends soon, because the instance reaches a wait state or its end. An instance that processes
//! [`THROTTLED_CHAIN_COMMANDS`] commands without a wait state is *throttled*: the partition may postpone it and process
//! other work first. Chain lengths are not stored. They restart at 0 with each leader.

use std::collections::VecDeque;

use super::Engine;
use crate::backlog::Leftover;
use crate::limits::{THROTTLED_CHAIN_COMMANDS};

/// The lengths of the chains of leftover commands, in processed commands.
#[derive(Debug, Default)]
pub(super) struct ChainLengths {
    /// Positions in ascending order, with the length of the chain up to that command.
    counts: VecDeque<(i64, u32)>,
    /// The length of the current chain before the current batch.
    current: u32,
}

impl ChainLengths {
    /// Begins a chain for a client's command or a due item.
    pub fn begin_chain(&mut self) {
        self.current = 0;
    }

    /// Continues the chain of the leftover command at this position.
    pub fn resume(&mut self, position: i64) {
        let at = self.counts.binary_search_by_key(&position, |count| count.0).ok();
        self.current = at.and_then(|at| self.counts.remove(at)).map_or(0, |count| count.1);
    }

    /// Records that the current batch of `command_count` commands leaves the command at this position.
    pub fn leave(&mut self, position: i64, command_count: usize) {
        let command_count = u32::try_from(command_count).expect("batches are bounded");
        assert!(self.counts.back().is_none_or(|last| last.0 < position), "positions increase");
        self.counts.push_back((position, self.current.saturating_add(command_count)));
    }

    /// Takes back what was done since the entry that would have had this first position: it is processed again later.
    pub fn abandon(&mut self, first_position: i64, resumed: Option<i64>) {
        while self.counts.pop_back_if(|count| count.0 >= first_position).is_some() {}
        let Some(position) = resumed.filter(|_| self.current > 0) else { return };
        if let Err(at) = self.counts.binary_search_by_key(&position, |count| count.0) {
            self.counts.insert(at, (position, self.current));
        }
    }

    /// Clears all lengths after entries were undone, because it is unknown which of the commands still exist.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    fn length_at(&self, position: i64) -> u32 {
        let at = self.counts.binary_search_by_key(&position, |count| count.0);
        at.map_or(0, |at| self.counts[at].1)
    }

    fn is_throttled(&self, position: i64) -> bool {
        self.length_at(position) >= THROTTLED_CHAIN_COMMANDS
    }
}

impl Engine {
    /// Throttles instances after fewer records or timers than usual.
    pub fn set_congested(&mut self, is_congested: bool) {
        self.backlog.is_congested = is_congested;
        self.timer_shares.is_congested = is_congested;
    }

    /// Whether there are leftover commands.
    pub fn has_pending(&self) -> bool {
        !self.state.pending.is_empty()
    }

    /// The number of leftover commands that others may have to wait for. A long queue takes turns with them, so its
    /// excess does not count.
    pub fn pending_count(&self) -> usize {
        self.state.pending.len().saturating_sub(self.backlog.excess_count())
    }

    /// The next leftover command in the order of the backlog, or, with `skips_throttled`, the next one that is not
    /// throttled. Commands of paused instances are skipped.
    pub fn next_pending(&self, skips_throttled: bool) -> Option<Pending> {
        if self.state.pending.is_empty() {
            return None;
        }
        if let Some(position) = self.backlog.unindexed(&self.state).next() {
            return Some(Pending { position, is_throttled: false });
        }
        self.backlog.next(skips_throttled)
    }

    /// The root process instance of a leftover command, if it is the command's turn. Indexes a limited number of the
    /// commands that a new leader has found in the table.
    pub(super) fn take_turn(&mut self, position: i64) -> Option<i64> {
        for unindexed in self.backlog.unindexed(&self.state).take(self.config.work.indexed_per_turn) {
            let leftover = self.classify(unindexed);
            self.backlog.push(leftover);
        }
        self.backlog.root_with_turn(position)
    }

    /// Indexes the commands that the current entry leaves, unless older ones are still to be indexed.
    pub(super) fn index_new_leftovers(&mut self, first_position: i64) {
        let mut positions = self.backlog.unindexed(&self.state).peekable();
        if positions.peek().is_none_or(|position| *position < first_position) {
            return;
        }
        // A cold row abandons the entry, so the index changes only after all rows were read.
        let leftovers: Vec<Leftover> = positions.map(|position| self.classify(position)).collect();
        leftovers.into_iter().for_each(|leftover| self.backlog.push(leftover));
    }

    fn classify(&self, position: i64) -> Leftover {
        let record = self.state.pending_command(position).expect("an ordered key has a row");
        Leftover::of(&self.state, &record, self.chain_lengths.is_throttled(position))
    }
}

/// A leftover command of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// The position of the command in the log.
    pub position: i64,
    /// Whether its instance has run for long without a wait state, or the command was preempted.
    pub is_throttled: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_is_throttled_by_its_own_batches_only() {
        let mut chain_lengths = ChainLengths::default();
        chain_lengths.begin_chain();
        chain_lengths.leave(10, 100);
        let laps = THROTTLED_CHAIN_COMMANDS.div_ceil(100);
        for lap in 1..laps {
            let position = i64::from(lap) * 10;
            assert!(!chain_lengths.is_throttled(position), "lap {lap}");
            chain_lengths.resume(position);
            chain_lengths.leave(position + 10, 100);
            chain_lengths.begin_chain();
            chain_lengths.leave(position + 11, 100);
            assert!(!chain_lengths.is_throttled(position + 11), "the other chain has just begun");
            chain_lengths.resume(position + 11);
        }
        assert!(chain_lengths.is_throttled(i64::from(laps) * 10));
        assert_eq!(chain_lengths.counts.len(), 1, "the length of a resumed chain is removed");
    }

    #[test]
    fn an_abandoned_entry_leaves_no_trace() {
        let mut chain_lengths = ChainLengths::default();
        chain_lengths.leave(4, 2);
        chain_lengths.leave(5, 3);
        chain_lengths.resume(4);
        chain_lengths.leave(8, 1);
        chain_lengths.abandon(6, Some(4));
        assert_eq!(chain_lengths.counts, [(4, 2), (5, 3)]);
        chain_lengths.resume(4);
        chain_lengths.leave(8, 1);
        assert_eq!(chain_lengths.counts, [(5, 3), (8, 3)]);
    }

    #[test]
    fn an_unknown_command_begins_a_chain() {
        let mut chain_lengths = ChainLengths::default();
        chain_lengths.resume(5);
        chain_lengths.leave(7, 3);
        chain_lengths.clear();
        assert_eq!((chain_lengths.length_at(7), chain_lengths.current), (0, 0));
    }
}
