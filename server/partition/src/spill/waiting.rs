//! Work that waits for rows or for a compilation. Commands for the same entity keep their order.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidemill_core::time::{Now, Timestamp};
use tidemill_engine::{Command, ParsedDeployment};
use tidemill_record::{Intent, ValueType};

use crate::state_machine::PendingQuery;

/// The limit on waiting commands and queries. Beyond it, backpressure is applied to clients.
const WAITING_COUNT_MAX: usize = 256;
/// The limit on their total size.
const WAITING_BYTES_MAX: usize = 32 << 20;

/// An owned copy of a command that is waiting.
pub(crate) struct WaitingCommand {
    value_type: ValueType,
    intent: Intent,
    key: i64,
    operation_reference: i64,
    pub(crate) request_id: i64,
    value: Vec<u8>,
    /// When it left the gateway, -1 when that is unknown.
    pub(crate) sent_ns: i64,
    /// The wall time at which it would have been processed without waiting.
    arrived_at: Timestamp,
    /// The resources of a large deployment, once they are parsed.
    pub(crate) parsed: Option<Arc<ParsedDeployment>>,
}

impl WaitingCommand {
    pub(crate) fn new(command: &Command<'_>, now: Now, sent_ns: i64) -> Self {
        let Command { value_type, intent, key, operation_reference, request_id, value } = *command;
        Self {
            value_type,
            intent,
            key,
            operation_reference,
            request_id,
            value: value.to_vec(),
            sent_ns,
            arrived_at: now.wall,
            parsed: None,
        }
    }

    /// The time at which to process it. The shard gives a command from another partition at least its sender's
    /// timestamp, which can be ahead of the local clock. Point-in-time recovery relies on that order.
    pub(crate) fn processing_time(&self, now: Now) -> Now {
        if self.request_id < 0 { Now { wall: now.wall.max(self.arrived_at), ..now } } else { now }
    }

    pub(crate) fn command(&self) -> Command<'_> {
        Command {
            value_type: self.value_type,
            intent: self.intent,
            key: self.key,
            operation_reference: self.operation_reference,
            request_id: self.request_id,
            value: &self.value,
        }
    }
}

pub(crate) enum Work {
    Command(WaitingCommand),
    Query(PendingQuery),
    /// Only loads the rows. The caller that needs them retries by itself.
    Prefetch,
    /// The partition's own work: leftover commands, sweeps, job pushes, and applying the leader's entries.
    Own,
}

impl Work {
    fn byte_count(&self) -> usize {
        match self {
            Self::Command(command) => command.value.len(),
            Self::Query(_) | Self::Prefetch | Self::Own => 0,
        }
    }
}

/// Identifies work across the rounds in which it misses rows. The partition's own work gets a new number in each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaiterId {
    Number(u64),
    Own { generation: u64 },
}

struct Waiter {
    work: Work,
    /// The key of the entity that the work refers to.
    subject: Option<i64>,
    /// The preceding work for the same entity, which must finish first.
    predecessor: Option<u64>,
    read_count: usize,
    /// How often it has missed rows.
    round_count: u32,
}

/// All waiting work, numbered in order of arrival.
#[derive(Default)]
pub(crate) struct WaitingWork {
    waiters: BTreeMap<u64, Waiter>,
    count: u64,
    byte_count: usize,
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
        self.waiters.len() < WAITING_COUNT_MAX && self.byte_count < WAITING_BYTES_MAX
    }

    /// Whether the work with these numbers uses less than half of the capacity.
    pub(crate) fn is_below_half(&self, numbers: impl Iterator<Item = u64>) -> bool {
        let waiters = numbers.filter_map(|number| self.waiters.get(&number));
        let (count, bytes) =
            waiters.fold((0, 0), |(count, bytes), waiter| (count + 1, bytes + waiter.work.byte_count()));
        count < WAITING_COUNT_MAX / 2 && bytes < WAITING_BYTES_MAX / 2
    }

    pub(crate) fn contains(&self, number: u64) -> bool {
        self.waiters.contains_key(&number)
    }

    pub(crate) fn command_mut(&mut self, number: u64) -> Option<&mut WaitingCommand> {
        match &mut self.waiters.get_mut(&number)?.work {
            Work::Command(command) => Some(command),
            _ => None,
        }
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

    /// Whether any work for this entity is waiting.
    pub(crate) fn has_subject(&self, subject: i64) -> bool {
        self.last_for(Some(subject)).is_some()
    }

    fn last_for(&self, subject: Option<i64>) -> Option<u64> {
        subject?;
        self.waiters.iter().rev().find(|(_, waiter)| waiter.subject == subject).map(|(number, _)| *number)
    }

    /// Queues work after any earlier work for the entity `subject`. Returns its number.
    pub(crate) fn add(&mut self, work: Work, subject: Option<i64>) -> u64 {
        self.count += 1;
        self.byte_count += work.byte_count();
        let predecessor = self.last_for(subject);
        self.own_round_count += u32::from(matches!(work, Work::Own));
        self.waiters.insert(self.count, Waiter { work, subject, predecessor, read_count: 0, round_count: 1 });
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

    fn is_ready(&self, waiter: &Waiter) -> bool {
        waiter.read_count == 0 && waiter.predecessor.is_none_or(|before| !self.waiters.contains_key(&before))
    }

    pub(crate) fn has_ready(&self) -> bool {
        self.waiters.values().any(|waiter| self.is_ready(waiter))
    }

    /// Takes the oldest work that is ready. Later work for the same entity waits until it is [`Self::done`].
    pub(crate) fn take_ready(&mut self) -> Option<(u64, Work)> {
        let number =
            self.waiters.iter().find(|(_, waiter)| self.is_ready(waiter)).map(|(number, _)| *number)?;
        let waiter = self.waiters.get_mut(&number).expect("just found");
        Some((number, std::mem::replace(&mut waiter.work, Work::Own)))
    }

    /// Removes work that was taken and has finished.
    pub(crate) fn done(&mut self, number: u64, work: &Work) {
        self.byte_count -= work.byte_count();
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
        self.byte_count = 0;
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
    use tidemill_record::JobIntent;

    fn command(key: i64) -> Work {
        let (value_type, intent) = (ValueType::Job, JobIntent::Complete.into());
        let command =
            Command { value_type, intent, key, operation_reference: -1, request_id: key, value: b"value" };
        Work::Command(WaitingCommand::new(&command, Now { wall: Timestamp(0), monotonic_ns: 0 }, -1))
    }

    fn take_key(waiting: &mut WaitingWork) -> Option<i64> {
        let (number, work) = waiting.take_ready()?;
        waiting.done(number, &work);
        let Work::Command(command) = work else { panic!("only commands wait") };
        Some(command.command().key)
    }

    #[test]
    fn commands_for_an_entity_keep_their_order() {
        let mut waiting = WaitingWork::default();
        let first = waiting.add(command(1), Some(7));
        waiting.expect_reads(first, 2);
        assert!(waiting.has_subject(7) && !waiting.has_subject(8));
        waiting.add(command(2), Some(7));
        let other = waiting.add(command(3), Some(8));
        waiting.expect_reads(other, 1);
        assert_eq!((take_key(&mut waiting), waiting.has_ready()), (None, false));
        waiting.on_read(other);
        assert_eq!(take_key(&mut waiting), Some(3));
        waiting.on_read(first);
        assert_eq!(take_key(&mut waiting), None, "one read is missing");
        waiting.on_read(first);
        let (number, work) = waiting.take_ready().expect("its rows are loaded");
        waiting.put_back(number, work);
        waiting.expect_reads(number, 1);
        assert_eq!((waiting.rounds_max(), take_key(&mut waiting)), (2, None), "it has missed another row");
        waiting.on_read(first);
        assert_eq!([take_key(&mut waiting), take_key(&mut waiting)], [Some(1), Some(2)]);
        assert!(waiting.is_empty() && waiting.byte_count == 0);
    }

    #[test]
    fn own_work_keeps_its_rows_until_it_makes_progress() {
        let mut waiting = WaitingWork::default();
        for round in 1..=3 {
            let number = waiting.add(Work::Own, None);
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
        let numbers: Vec<u64> = (0..200).map(|key| waiting.add(command(key), None)).collect();
        let is_below_half =
            |waiting: &WaitingWork, count| waiting.is_below_half(numbers.iter().copied().take(count));
        assert_eq!([0, 127, 128].map(|count| is_below_half(&waiting, count)), [true, true, false]);
        assert_eq!(take_key(&mut waiting), Some(0));
        assert!(is_below_half(&waiting, 128), "finished work does not count");
    }

    #[test]
    fn waiting_work_is_bounded() {
        let mut waiting = WaitingWork::default();
        for key in 0..WAITING_COUNT_MAX {
            assert!(waiting.has_room());
            waiting.add(command(key as i64), None);
        }
        assert!(!waiting.has_room());
        assert_eq!(waiting.take_all().count(), WAITING_COUNT_MAX);
        assert!(waiting.has_room());
    }
}
