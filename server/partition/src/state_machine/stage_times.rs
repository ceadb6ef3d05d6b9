//! The time at which each entry reached each stage, for the histograms and for the age of waiting entries.

use std::collections::VecDeque;

use tidemill_core::stages::{Stage, StageHistograms};

#[derive(Clone, Copy, Debug)]
struct Entry {
    index: u64,
    /// -1 if it did not come from a gateway.
    sent_ns: i64,
    /// When it was appended or, once committed, when it was committed; monotonic ns.
    reached_ns: u64,
    is_durable: bool,
}

/// The entries whose responses have not been sent, in log order. The limit on uncommitted entries bounds them.
#[derive(Debug, Default)]
pub struct StageTimes {
    /// The first `durable_count` of them are durable locally and wait for other replicas.
    uncommitted: VecDeque<Entry>,
    durable_count: usize,
    /// When the last command finished processing, which is when the next one of the same turn started.
    processed_ns: u64,
    /// The time of the last commit.
    committed_ns: u64,
    unanswered: VecDeque<Entry>,
    /// The sum of the times that commands have waited for the shard.
    pub queued_ns: u64,
}

impl StageTimes {
    /// Records a command's queueing time up to the turn that started at `turn_ns`. Later waits do not count.
    pub fn arrived(&mut self, sent_ns: i64, turn_ns: u64) {
        if let Ok(sent) = u64::try_from(sent_ns) {
            self.queued_ns =
                self.queued_ns.saturating_add(turn_ns.max(self.processed_ns).saturating_sub(sent));
        }
    }

    /// Records that an entry was appended in the turn that started at `turn_ns`.
    pub fn appended(&mut self, index: u64, sent_ns: i64, turn_ns: u64, stages: &StageHistograms) {
        let (begun_ns, now_ns) = (turn_ns.max(self.processed_ns), stages.now_ns(turn_ns));
        self.processed_ns = now_ns;
        if let Ok(sent) = u64::try_from(sent_ns) {
            stages.reached(Stage::Queued, sent, begun_ns);
            stages.reached(Stage::Appended, begun_ns, now_ns);
        }
        self.uncommitted.push_back(Entry { index, sent_ns, reached_ns: now_ns, is_durable: false });
    }

    /// Records that the entries up to `index` are durable locally.
    pub fn durable(&mut self, index: u64, now_ns: u64, stages: &StageHistograms) {
        let waiting = self.uncommitted.iter_mut().skip(self.durable_count);
        for entry in waiting.take_while(|entry| entry.index <= index) {
            if entry.sent_ns >= 0 {
                stages.reached(Stage::Durable, entry.reached_ns, now_ns);
            }
            entry.is_durable = true;
            self.durable_count += 1;
        }
    }

    /// Records that the entries up to `index` are committed.
    pub fn committed(&mut self, index: u64, now_ns: u64, stages: &StageHistograms) {
        while let Some(mut entry) = self.uncommitted.pop_front_if(|entry| entry.index <= index) {
            self.committed_ns = now_ns;
            self.durable_count -= usize::from(entry.is_durable);
            if entry.sent_ns >= 0 {
                stages.reached(Stage::Committed, entry.reached_ns, now_ns);
                entry.reached_ns = now_ns;
                self.unanswered.push_back(entry);
            }
        }
    }

    /// Records that the effects of the entries up to `index` were released.
    pub fn answered(&mut self, index: u64, now_ns: u64, stages: &StageHistograms) {
        while let Some(entry) = self.unanswered.pop_front_if(|entry| entry.index <= index) {
            stages.reached(Stage::Answered, entry.reached_ns, now_ns);
            stages.finished(entry.sent_ns as u64, now_ns);
        }
    }

    /// Drops the uncommitted entries after a loss of leadership.
    pub fn forget_uncommitted(&mut self) {
        self.uncommitted.clear();
        self.durable_count = 0;
    }

    /// How long entries have waited without any of them being committed, nanoseconds.
    pub fn stalled_ns(&self, now_ns: u64) -> u64 {
        self.oldest_reached_ns().map_or(0, |reached| now_ns.saturating_sub(reached.max(self.committed_ns)))
    }

    /// Whether the oldest uncommitted entry is durable locally, and waits for other replicas.
    pub fn waits_for_others(&self) -> bool {
        self.uncommitted.front().is_some_and(|entry| entry.is_durable)
    }

    /// When the oldest uncommitted entry was appended, monotonic ns.
    pub fn oldest_reached_ns(&self) -> Option<u64> {
        self.uncommitted.front().map(|entry| entry.reached_ns)
    }
}
