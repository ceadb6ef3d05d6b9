//! Detects a stalled disk. A leader with a stalled or full disk transfers its leadership.
//!
//! ```text
//! a write is pending for 2 s ─▶ slow ─▶ leader, and a follower has stored the pending entries ─▶ transfer
//!                                └──── no write is pending for 1 s during 5 s ─▶ no longer slow
//! ```
//!
//! Each replica monitors its own disk, not the commit index. The followers commit without the leader's disk until the
//! unwritten entries fill the leader's memory, and only then do commits stop.
//!
//! Time is measured in ticks, so that a suspended process does not mistake its suspension for a stall.
//!
//! Leadership must not flap when all disks are slow, or the replicas share one. A follower therefore takes over only if
//! its disk keeps up, and a replica that was elected with a slow disk remains the leader for a while.

use tidemill_core::ids::Index;
use tidemill_raft::NodeId;

use super::Consensus;

/// A disk is slow once a write has been pending this long.
const SLOW_NS: u64 = 2_000_000_000;
/// It has recovered once no write has been pending for half of [`SLOW_NS`] during this time.
const RECOVERY_NS: u64 = 5_000_000_000;
/// The interval between two transfer attempts. The leader accepts no commands during an attempt.
const RETRY_NS: u64 = 5_000_000_000;
/// The minimum tenure of a leader that was elected with a slow disk, since the other disks seem to be no better.
const TENURE_MIN_NS: u64 = 60_000_000_000;

/// Tracks how long writes are pending. They complete in order and have increasing numbers.
#[derive(Clone, Copy, Debug, Default)]
struct Wait {
    /// The last write that was requested when this wait started. The wait ends when it completes.
    until: u64,
    ticks: u64,
    /// The last write that was requested at least half of [`SLOW_NS`] ago, and its successor in that role.
    earlier: u64,
    next_earlier: u64,
}

impl Wait {
    /// Counts a tick. The writes up to `requested` were requested, and those up to `done` have completed.
    fn tick(&mut self, requested: u64, done: u64, half_ticks: u64) {
        // Truncated entries will never complete.
        if done >= self.until.min(requested) {
            *self = Self { until: requested, ticks: 0, earlier: requested, next_earlier: requested };
            return;
        }
        self.ticks += 1;
        if self.ticks.is_multiple_of(half_ticks) {
            (self.earlier, self.next_earlier) = (self.next_earlier, requested);
        }
    }
}

/// The stall detector for this replica's disk.
#[derive(Debug, Default)]
pub struct DiskStall {
    log: Wait,
    vote: Wait,
    is_slow: bool,
    /// Ticks since a write was last pending for half of [`SLOW_NS`].
    calm_ticks: u64,
    /// Ticks until leadership may be transferred.
    stay_ticks: u64,
    /// Ticks until a leader with a full disk retries the transfer.
    full_retry_ticks: u64,
}

impl DiskStall {
    /// Counts a tick. `log` and `vote` are the last requested and completed writes of the log and the hard state.
    fn tick(&mut self, log: (u64, u64), vote: (u64, u64), leads: bool, tick_ns: u64) {
        let half_ticks = (SLOW_NS / 2 / tick_ns).max(1);
        self.log.tick(log.0, log.1, half_ticks);
        self.vote.tick(vote.0, vote.1, half_ticks);
        let waited = self.log.ticks.max(self.vote.ticks);
        self.calm_ticks = if waited >= half_ticks { 0 } else { self.calm_ticks + 1 };
        let recovers = self.is_slow && self.calm_ticks * tick_ns < RECOVERY_NS;
        self.is_slow = recovers || waited >= 2 * half_ticks;
        self.stay_ticks = match (self.is_slow, leads) {
            (false, _) => 0,
            (true, false) => TENURE_MIN_NS / tick_ns,
            (true, true) => self.stay_ticks.saturating_sub(1),
        };
    }

    /// The index that a follower must have stored to take over, or `None` if leadership is not to be transferred.
    fn transfer_index(&self, tick_ns: u64) -> Option<u64> {
        let hangs = self.log.ticks * tick_ns >= SLOW_NS;
        (self.is_slow && hangs && self.stay_ticks == 0).then_some(self.log.earlier)
    }
}

impl Consensus {
    /// Whether this replica's writes are stalled, or were recently.
    pub(crate) fn is_disk_slow(&self) -> bool {
        self.disk_stall.is_slow
    }

    /// Called once per tick with the last requested and completed writes of the log and the hard state. A leader with a
    /// stalled disk transfers leadership to a follower whose disk keeps up.
    pub(crate) fn watch_disk(&mut self, log: (u64, u64), hard_state: (u64, u64)) {
        let was_slow = self.disk_stall.is_slow;
        let (partition, leads) = (self.partition, self.is_leader);
        self.disk_stall.tick(log, hard_state, leads, self.tick_ns);
        let is_slow = self.disk_stall.is_slow;
        if is_slow != was_slow {
            if is_slow {
                tracing::warn!(
                    partition = partition.get(),
                    leads,
                    "the disk is slow: a write has been pending for 2 s"
                );
            } else {
                tracing::info!(partition = partition.get(), leads, "the disk is no longer slow");
            }
            self.raft.disk_slow(is_slow);
        }
        let Some(required) = self.disk_stall.transfer_index(self.tick_ns).filter(|_| leads) else { return };
        if self.raft.transfer_to_follower_with(Index::new(required.min(log.0))) {
            self.disk_stall.stay_ticks = RETRY_NS / self.tick_ns;
            tracing::warn!(
                partition = partition.get(),
                "the disk is slow: transferring leadership to another replica"
            );
        }
    }

    /// Called once per tick. A leader with a full disk or a wrong clock transfers leadership to a follower that has
    /// neither. If there is none, it remains the leader and serves the commands that it can.
    pub(crate) fn watch_fitness(&mut self, is_full: bool, unfit: &[NodeId]) {
        let own = self.raft.id();
        let is_unfit = |id| id == own && is_full || unfit.contains(&id);
        self.raft.set_full_disks(is_unfit);
        let retry_ticks = &mut self.disk_stall.full_retry_ticks;
        *retry_ticks = retry_ticks.saturating_sub(1);
        if is_unfit(own)
            && self.is_leader
            && *retry_ticks == 0
            && self.raft.transfer_to_follower_with(Index::ZERO)
        {
            *retry_ticks = RETRY_NS / self.tick_ns;
            let reason = if is_full { "the disk is nearly full" } else { "the clock is wrong" };
            tracing::warn!(partition = self.partition.get(), "{reason}: transferring leadership");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK_NS: u64 = 25_000_000;
    const SECOND_TICKS: u64 = 1_000_000_000 / TICK_NS;

    /// Appends one entry per tick, while the disk trails by `lag` entries.
    fn pass(watch: &mut DiskStall, at: &mut u64, ticks: u64, lag: u64, leads: bool) {
        for _ in 0..ticks {
            *at += 1;
            watch.tick((*at, at.saturating_sub(lag)), (1, 1), leads, TICK_NS);
        }
    }

    #[test]
    fn a_disk_is_slow_if_writes_are_delayed_despite_progress() {
        let (mut watch, mut at) = (DiskStall::default(), 1000);
        pass(&mut watch, &mut at, 10 * SECOND_TICKS, SECOND_TICKS / 2, true);
        assert!(!watch.is_slow, "a delay of half a second is not a stall");
        pass(&mut watch, &mut at, 5 * SECOND_TICKS, 3 * SECOND_TICKS, true);
        assert!(watch.is_slow);
        pass(&mut watch, &mut at, 4 * SECOND_TICKS, 0, true);
        assert!(watch.is_slow && watch.transfer_index(TICK_NS).is_none(), "no write is pending now");
        pass(&mut watch, &mut at, 2 * SECOND_TICKS, 0, true);
        assert!(!watch.is_slow);
    }

    #[test]
    fn a_stalled_vote_marks_the_disk_as_slow() {
        let mut watch = DiskStall::default();
        (0..=2 * SECOND_TICKS).for_each(|_| watch.tick((7, 7), (4, 3), false, TICK_NS));
        assert!(watch.is_slow && watch.transfer_index(TICK_NS).is_none());
    }

    #[test]
    fn the_transfer_target_needs_all_but_the_latest_entries() {
        let (mut watch, mut at) = (DiskStall::default(), 0);
        let hung = |watch: &mut DiskStall, at: &mut u64, ticks: u64| {
            for _ in 0..ticks {
                *at += 1;
                watch.tick((*at, 0), (1, 1), true, TICK_NS);
            }
        };
        hung(&mut watch, &mut at, 2 * SECOND_TICKS);
        assert_eq!(watch.transfer_index(TICK_NS), None);
        for _ in 0..10 * SECOND_TICKS {
            hung(&mut watch, &mut at, 1);
            let required = watch.transfer_index(TICK_NS).expect("the write is stalled");
            assert!((SECOND_TICKS..=2 * SECOND_TICKS).contains(&(at - required)), "{required} of {at}");
        }
    }

    #[test]
    fn a_leader_elected_with_a_slow_disk_has_a_minimum_tenure() {
        let (mut watch, mut at) = (DiskStall::default(), 1000);
        pass(&mut watch, &mut at, 5 * SECOND_TICKS, 3 * SECOND_TICKS, false);
        assert!(watch.is_slow);
        for _ in 0..TENURE_MIN_NS / TICK_NS - 1 {
            pass(&mut watch, &mut at, 1, 3 * SECOND_TICKS, true);
            assert_eq!(watch.transfer_index(TICK_NS), None);
        }
        let mut handed_over = false;
        for _ in 0..4 * SECOND_TICKS {
            pass(&mut watch, &mut at, 1, 3 * SECOND_TICKS, true);
            handed_over |= watch.transfer_index(TICK_NS).is_some();
        }
        assert!(handed_over, "the minimum tenure ends");
    }
}
