//! Counts the reads and compilations that work waits for.

use std::collections::BTreeMap;

use tidemill_engine::Gate;

use crate::state_machine::PendingQuery;

/// The limit on work that waits for loading. Beyond it, backpressure is applied to clients.
const WAITING_COUNT_MAX: usize = 256;

pub(crate) enum Work {
    /// The first of the commands that the engine holds at this gate.
    Commands(Gate),
    Query(PendingQuery),
    /// Only loads the rows. The caller that needs them retries by itself.
    Prefetch,
    /// The partition's own work: leftover commands, sweeps, job pushes, and applying the leader's entries.
    Own,
}

/// Identifies work across the rounds in which it misses rows. The partition's own work gets a new number in each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaiterId {
    Number(u64),
    Own { generation: u64 },
}

struct Waiter {
    work: Work,
    read_count: usize,
    /// How often it has missed rows.
    round_count: u32,
}

/// All waiting work, numbered in order of arrival.
#[derive(Default)]
pub(crate) struct WaitingWork {
    waiters: BTreeMap<u64, Waiter>,
    count: u64,
    /// How often the partition's own work has missed rows since it last made progress. It is retried in a later event
    /// loop iteration, and its rows must not be evicted before then.
    own_round_count: u32,
    /// Changes whenever the partition's own work makes progress.
    own_generation: u64,
}

impl WaitingWork {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.waiters.len() < WAITING_COUNT_MAX
    }

    /// Whether the work with these numbers uses less than half of the capacity.
    pub(crate) fn is_below_half(&self, numbers: impl Iterator<Item = u64>) -> bool {
        numbers.filter(|number| self.contains(*number)).count() < WAITING_COUNT_MAX / 2
    }

    pub(crate) fn contains(&self, number: u64) -> bool {
        self.waiters.contains_key(&number)
    }

    /// How often the work with this number has waited.
    pub(crate) fn round_count(&self, number: u64) -> u32 {
        self.waiters[&number].round_count
    }

    /// How often the partition's own work has waited since it last made progress.
    pub(crate) fn own_round_count(&self) -> u32 {
        self.own_round_count
    }

    pub(crate) fn has_own(&self) -> bool {
        self.waiters.values().any(|waiter| matches!(waiter.work, Work::Own))
    }

    /// The number that the next work gets.
    pub(crate) fn next_number(&self) -> u64 {
        self.count + 1
    }

    /// Adds work, and returns its number.
    pub(crate) fn add(&mut self, work: Work) -> u64 {
        self.count += 1;
        self.own_round_count += u32::from(matches!(work, Work::Own));
        self.waiters.insert(self.count, Waiter { work, read_count: 0, round_count: 1 });
        self.count
    }

    pub(crate) fn note_own_progress(&mut self) {
        self.own_round_count = 0;
        self.own_generation += 1;
    }

    pub(super) fn id_of(&self, number: u64) -> Option<WaiterId> {
        Some(match self.waiters.get(&number)?.work {
            Work::Own => WaiterId::Own { generation: self.own_generation },
            _ => WaiterId::Number(number),
        })
    }

    pub(super) fn oldest(&self) -> Option<WaiterId> {
        self.id_of(*self.waiters.keys().next()?)
    }

    pub(super) fn is_unfinished(&self, id: WaiterId) -> bool {
        match id {
            WaiterId::Number(number) => self.waiters.contains_key(&number),
            WaiterId::Own { generation } => generation == self.own_generation && self.own_round_count > 0,
        }
    }

    /// Makes work wait for this many more reads or compilations.
    pub(crate) fn expect_reads(&mut self, number: u64, count: usize) {
        self.waiters.get_mut(&number).expect("it was added").read_count += count;
    }

    /// Records a finished read or compilation. Own work retries by itself, so it is removed after the last one.
    pub(crate) fn on_read(&mut self, number: u64) {
        let Some(waiter) = self.waiters.get_mut(&number) else { return };
        assert!(waiter.read_count > 0, "a read completes only once");
        waiter.read_count -= 1;
        if waiter.read_count == 0 && matches!(waiter.work, Work::Own) {
            self.waiters.remove(&number);
        }
    }

    pub(crate) fn has_ready(&self) -> bool {
        self.waiters.values().any(|waiter| waiter.read_count == 0)
    }

    /// Takes the oldest work that is ready. [`Self::done`] or [`Self::put_back`] has to follow.
    pub(crate) fn take_ready(&mut self) -> Option<(u64, Work)> {
        let (number, waiter) = self.waiters.iter_mut().find(|(_, waiter)| waiter.read_count == 0)?;
        Some((*number, std::mem::replace(&mut waiter.work, Work::Own)))
    }

    /// Removes work that was taken and has finished.
    pub(crate) fn done(&mut self, number: u64) {
        self.waiters.remove(&number).expect("it was taken");
    }

    /// Requeues work that was taken and has missed more rows.
    pub(crate) fn put_back(&mut self, number: u64, work: Work) {
        let waiter = self.waiters.get_mut(&number).expect("it was taken");
        waiter.work = work;
        waiter.round_count += 1;
    }

    /// The highest number of times that any work has missed rows.
    pub(super) fn rounds_max(&self) -> u32 {
        let rounds = self.waiters.values().map(|waiter| waiter.round_count);
        rounds.fold(self.own_round_count, u32::max)
    }

    /// Removes and returns all work, which the caller must refuse.
    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = Work> + use<> {
        self.own_round_count = 0;
        std::mem::take(&mut self.waiters).into_values().map(|waiter| waiter.work)
    }

    /// Drops the partition's own work, because a received snapshot covers the entries that it would have applied.
    pub(super) fn forget_own(&mut self) {
        self.own_round_count = 0;
        self.waiters.retain(|_, waiter| !matches!(waiter.work, Work::Own));
        assert!(self.waiters.is_empty(), "only a follower is sent a snapshot");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take_number(waiting: &mut WaitingWork) -> Option<u64> {
        waiting.take_ready().map(|(number, _)| number).inspect(|number| waiting.done(*number))
    }

    #[test]
    fn work_is_ready_after_its_last_read() {
        let mut waiting = WaitingWork::default();
        let [first, other] = [7, 8].map(|key| waiting.add(Work::Commands(Gate::Entity(key))));
        waiting.expect_reads(first, 2);
        waiting.expect_reads(other, 1);
        assert_eq!((take_number(&mut waiting), waiting.has_ready()), (None, false));
        waiting.on_read(other);
        assert_eq!(take_number(&mut waiting), Some(other));
        waiting.on_read(first);
        assert_eq!(take_number(&mut waiting), None, "one read is missing");
        waiting.on_read(first);
        let (number, work) = waiting.take_ready().expect("its rows are loaded");
        waiting.put_back(number, work);
        waiting.expect_reads(number, 1);
        assert_eq!((waiting.rounds_max(), take_number(&mut waiting)), (2, None), "it has missed another row");
        waiting.on_read(first);
        assert_eq!(take_number(&mut waiting), Some(first));
        assert!(waiting.is_empty());
    }

    #[test]
    fn own_work_keeps_its_rows_until_it_makes_progress() {
        let mut waiting = WaitingWork::default();
        for round in 1..=3 {
            let number = waiting.add(Work::Own);
            waiting.expect_reads(number, 1);
            assert!(waiting.has_own() && waiting.rounds_max() == round);
            waiting.on_read(number);
            assert!(!waiting.has_own() && waiting.rounds_max() == round, "it has made no progress yet");
        }
        waiting.note_own_progress();
        assert_eq!(waiting.rounds_max(), 0);
    }

    #[test]
    fn a_share_of_the_capacity_counts_only_its_own_work() {
        let mut waiting = WaitingWork::default();
        let numbers: Vec<u64> = (0..200).map(|_| waiting.add(Work::Prefetch)).collect();
        let is_below_half =
            |waiting: &WaitingWork, count| waiting.is_below_half(numbers.iter().copied().take(count));
        assert_eq!([0, 127, 128].map(|count| is_below_half(&waiting, count)), [true, true, false]);
        assert_eq!(take_number(&mut waiting), Some(1));
        assert!(is_below_half(&waiting, 128), "finished work does not count");
    }

    #[test]
    fn waiting_work_is_bounded() {
        let mut waiting = WaitingWork::default();
        for _ in 0..WAITING_COUNT_MAX {
            assert!(waiting.has_room());
            waiting.add(Work::Prefetch);
        }
        assert!(!waiting.has_room());
        assert_eq!(waiting.take_all().count(), WAITING_COUNT_MAX);
        assert!(waiting.has_room());
    }
}
