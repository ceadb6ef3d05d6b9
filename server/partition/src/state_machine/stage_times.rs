//! The time at which each entry reached each stage, for the histograms and for the age of waiting entries.

use std::collections::VecDeque;

use tidemill_core::stages::{Stage, StageHistograms};

#[derive(Clone, Copy, Debug)]
struct Entry {
    index: u64,
    /// -1 when no gateway sent it.
    sent_ns: i64,
    /// When it reached the write buffer, later when it was committed; monotonic.
    reached_ns: u64,
    is_durable: bool,
}

/// Entries that are not answered yet, in order; bounded by the pipeline's window.
#[derive(Debug, Default)]
pub struct StageTimes {
    /// The first of them may be durable here, and wait for other replicas.
    uncommitted: VecDeque<Entry>,
    /// How many of them are durable here.
    durable_count: usize,
    /// When the last command was processed: the next one of the same turn began then.
    processed_ns: u64,
    /// When something was committed last.
    committed_ns: u64,
    unanswered: VecDeque<Entry>,
    /// The sum of the times that commands have waited for the shard.
    pub queued_ns: u64,
}

impl StageTimes {
    /// The shard has taken a command in the turn that began at `turn_ns`. Later waits, such as for the disk, do not count.
    pub fn arrived(&mut self, sent_ns: i64, turn_ns: u64) {
        if let Ok(sent) = u64::try_from(sent_ns) {
            self.queued_ns =
                self.queued_ns.saturating_add(turn_ns.max(self.processed_ns).saturating_sub(sent));
        }
    }

    /// An entry went into the write buffer; its shard's turn began at `turn_ns`.
    pub fn appended(&mut self, index: u64, sent_ns: i64, turn_ns: u64, stages: &StageHistograms) {
        let (begun_ns, now_ns) = (turn_ns.max(self.processed_ns), stages.now_ns(turn_ns));
        self.processed_ns = now_ns;
        if let Ok(sent) = u64::try_from(sent_ns) {
            stages.reached(Stage::Queued, sent, begun_ns);
            stages.reached(Stage::Appended, begun_ns, now_ns);
        }
        self.uncommitted.push_back(Entry { index, sent_ns, reached_ns: now_ns, is_durable: false });
    }

    /// Everything up to an index is durable here.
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

    /// Everything up to an index is durable on a majority.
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

    /// The effects of everything up to an index have left.
    pub fn answered(&mut self, index: u64, now_ns: u64, stages: &StageHistograms) {
        while let Some(entry) = self.unanswered.pop_front_if(|entry| entry.index <= index) {
            stages.reached(Stage::Answered, entry.reached_ns, now_ns);
            stages.finished(entry.sent_ns as u64, now_ns);
        }
    }

    /// Leadership is lost: no client waits here for uncommitted entries any more.
    pub fn forget_uncommitted(&mut self) {
        self.uncommitted.clear();
        self.durable_count = 0;
    }

    /// How long entries have waited without any of them being committed, nanoseconds.
    pub fn stalled_ns(&self, now_ns: u64) -> u64 {
        self.oldest_reached_ns().map_or(0, |reached| now_ns.saturating_sub(reached.max(self.committed_ns)))
    }

    /// Whether the oldest uncommitted entry is durable here, and waits for other replicas.
    pub fn waits_for_others(&self) -> bool {
        self.uncommitted.front().is_some_and(|entry| entry.is_durable)
    }

    /// When the oldest entry that is not committed went into the write buffer, monotonic ns.
    pub fn oldest_reached_ns(&self) -> Option<u64> {
        self.uncommitted.front().map(|entry| entry.reached_ns)
    }
}
