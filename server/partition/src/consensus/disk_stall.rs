//! Detects a stalled disk. A leader with a stalled or full disk hands leadership over.
//!
//! ```text
//! a write has waited for 2 s ─▶ slow ─▶ leads, and a follower has stored what waits here ─▶ hands over
//!                                └──── for 5 s no write has waited for 1 s ─▶ no longer slow
//! ```
//!
//! Each replica watches its own disk, not the commit index. The followers commit without the leader's disk until the
//! entries that wait for it fill the leader's memory. Then nothing is committed any more.
//!
//! Time is counted in ticks: while the process stands still, the clock goes on and the ticks do not.
//!
//! Leadership must not move in circles when all disks are slow, or are the same one. So a follower takes over only when
//! its disk keeps up, and a replica that became leader with a slow disk stays leader for a while.

use tidemill_core::ids::Index;
use tidemill_raft::NodeId;

use super::Consensus;

/// A disk is slow when a write has waited for so long.
const SLOW_NS: u64 = 2_000_000_000;
/// It is no longer slow when no write has waited half as long for this time.
const WELL_NS: u64 = 5_000_000_000;
/// Time between two attempts to hand over. During an attempt the leader takes no commands.
const RETRY_NS: u64 = 5_000_000_000;
/// A replica that became leader with a slow disk does not hand over before: the other disks seem to be no better.
const OFFICE_NS: u64 = 60_000_000_000;

/// Writes of one kind that reach the disk in order, identified by growing numbers.
#[derive(Clone, Copy, Debug, Default)]
struct Wait {
    /// The last write that was requested when this wait began. The wait ends when it is done.
    until: u64,
    ticks: u64,
    /// The last write that was requested at least half a limit ago, and the one that takes its place next.
    earlier: u64,
    next_earlier: u64,
}

impl Wait {
    /// Another tick has passed. Writes up to `wanted` are requested, and those up to `done` are done.
    fn tick(&mut self, wanted: u64, done: u64, half_ticks: u64) {
        // Entries that were cut off the log are not waited for.
        if done >= self.until.min(wanted) {
            *self = Self { until: wanted, ticks: 0, earlier: wanted, next_earlier: wanted };
            return;
        }
        self.ticks += 1;
        if self.ticks.is_multiple_of(half_ticks) {
            (self.earlier, self.next_earlier) = (self.next_earlier, wanted);
        }
    }
}

/// How long writes of this replica wait for its disk.
#[derive(Debug, Default)]
pub struct DiskStall {
    log: Wait,
    vote: Wait,
    is_slow: bool,
    /// Ticks since a write last waited for half the limit.
    calm_ticks: u64,
    /// Ticks before which leadership is not handed over.
    stay_ticks: u64,
    /// Ticks until a leader with a full disk tries again to hand over.
    full_retry_ticks: u64,
}

impl DiskStall {
    /// Another tick of `tick_ns`, with the writes that are wanted and done of the log and of the vote.
    fn tick(&mut self, log: (u64, u64), vote: (u64, u64), leads: bool, tick_ns: u64) {
        let half_ticks = (SLOW_NS / 2 / tick_ns).max(1);
        self.log.tick(log.0, log.1, half_ticks);
        self.vote.tick(vote.0, vote.1, half_ticks);
        let waited = self.log.ticks.max(self.vote.ticks);
        self.calm_ticks = if waited >= half_ticks { 0 } else { self.calm_ticks + 1 };
        let recovers = self.is_slow && self.calm_ticks * tick_ns < WELL_NS;
        self.is_slow = recovers || waited >= 2 * half_ticks;
        self.stay_ticks = match (self.is_slow, leads) {
            (false, _) => 0,
            (true, false) => OFFICE_NS / tick_ns,
            (true, true) => self.stay_ticks.saturating_sub(1),
        };
    }

    /// The entry that a follower must have to take over: all but the latest ones. `None` when this replica stays
    /// leader.
    fn handed_over_behind(&self, tick_ns: u64) -> Option<u64> {
        let hangs = self.log.ticks * tick_ns >= SLOW_NS;
        (self.is_slow && hangs && self.stay_ticks == 0).then_some(self.log.earlier)
    }
}

impl Consensus {
    /// Whether writes of this replica wait for long, or did so a moment ago.
    pub(crate) fn is_disk_slow(&self) -> bool {
        self.disk_stall.is_slow
    }

    /// Checks the disk, once a tick: which writes of the log and of the hard state are wanted and done. A leader with a
    /// stalled disk hands leadership to a follower whose disk keeps up.
    pub(crate) fn watch_disk(&mut self, log: (u64, u64), hard_state: (u64, u64)) {
        let was_slow = self.disk_stall.is_slow;
        let (partition, leads) = (self.partition, self.is_leader);
        self.disk_stall.tick(log, hard_state, leads, self.tick_ns);
        let is_slow = self.disk_stall.is_slow;
        if is_slow != was_slow {
            if is_slow {
                tracing::warn!(partition, leads, "the disk is slow: a write has been pending for 2 s");
            } else {
                tracing::info!(partition, leads, "the disk is no longer slow");
            }
            self.raft.disk_slow(is_slow);
        }
        let Some(behind) = self.disk_stall.handed_over_behind(self.tick_ns).filter(|_| leads) else { return };
        if self.raft.transfer_to_follower_with(Index::new(behind.min(log.0))) {
            self.disk_stall.stay_ticks = RETRY_NS / self.tick_ns;
            tracing::warn!(partition, "the disk is slow: transferring leadership to another replica");
        }
    }

    /// Called once per tick. A leader with a full disk refuses new work, so it hands over to a follower that has
    /// space. If there is none, it stays and serves the commands that end work.
    pub(crate) fn watch_disk_space(&mut self, is_full: bool, full_peers: &[NodeId]) {
        let own = self.raft.id();
        self.raft.set_full_disks(|id| if id == own { is_full } else { full_peers.contains(&id) });
        let retry_ticks = &mut self.disk_stall.full_retry_ticks;
        *retry_ticks = retry_ticks.saturating_sub(1);
        if is_full && self.is_leader && *retry_ticks == 0 && self.raft.transfer_to_follower_with(Index::ZERO)
        {
            *retry_ticks = RETRY_NS / self.tick_ns;
            tracing::warn!(partition = self.partition, "the disk is nearly full: transferring leadership");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK_NS: u64 = 25_000_000;
    const SECOND_TICKS: u64 = 1_000_000_000 / TICK_NS;

    /// One entry a tick, of which the disk has all but the last `lag`.
    fn pass(watch: &mut DiskStall, at: &mut u64, ticks: u64, lag: u64, leads: bool) {
        for _ in 0..ticks {
            *at += 1;
            watch.tick((*at, at.saturating_sub(lag)), (1, 1), leads, TICK_NS);
        }
    }

    #[test]
    fn a_disk_is_slow_when_something_waits_however_much_it_writes() {
        let (mut watch, mut at) = (DiskStall::default(), 1000);
        pass(&mut watch, &mut at, 10 * SECOND_TICKS, SECOND_TICKS / 2, true);
        assert!(!watch.is_slow, "half a second is long, and no reason to go");
        pass(&mut watch, &mut at, 5 * SECOND_TICKS, 3 * SECOND_TICKS, true);
        assert!(watch.is_slow);
        pass(&mut watch, &mut at, 4 * SECOND_TICKS, 0, true);
        assert!(watch.is_slow && watch.handed_over_behind(TICK_NS).is_none(), "nothing waits now");
        pass(&mut watch, &mut at, 2 * SECOND_TICKS, 0, true);
        assert!(!watch.is_slow);
    }

    #[test]
    fn a_vote_that_waits_shows_a_slow_disk() {
        let mut watch = DiskStall::default();
        (0..=2 * SECOND_TICKS).for_each(|_| watch.tick((7, 7), (4, 3), false, TICK_NS));
        assert!(watch.is_slow && watch.handed_over_behind(TICK_NS).is_none());
    }

    #[test]
    fn who_takes_over_has_all_but_the_latest_entries() {
        let (mut watch, mut at) = (DiskStall::default(), 0);
        let hung = |watch: &mut DiskStall, at: &mut u64, ticks: u64| {
            for _ in 0..ticks {
                *at += 1;
                watch.tick((*at, 0), (1, 1), true, TICK_NS);
            }
        };
        hung(&mut watch, &mut at, 2 * SECOND_TICKS);
        assert_eq!(watch.handed_over_behind(TICK_NS), None);
        for _ in 0..10 * SECOND_TICKS {
            hung(&mut watch, &mut at, 1);
            let behind = watch.handed_over_behind(TICK_NS).expect("it waits for too long");
            assert!((SECOND_TICKS..=2 * SECOND_TICKS).contains(&(at - behind)), "{behind} of {at}");
        }
    }

    #[test]
    fn who_came_to_lead_with_a_slow_disk_stays() {
        let (mut watch, mut at) = (DiskStall::default(), 1000);
        pass(&mut watch, &mut at, 5 * SECOND_TICKS, 3 * SECOND_TICKS, false);
        assert!(watch.is_slow);
        for _ in 0..OFFICE_NS / TICK_NS - 1 {
            pass(&mut watch, &mut at, 1, 3 * SECOND_TICKS, true);
            assert_eq!(watch.handed_over_behind(TICK_NS), None);
        }
        let mut handed_over = false;
        for _ in 0..4 * SECOND_TICKS {
            pass(&mut watch, &mut at, 1, 3 * SECOND_TICKS, true);
            handed_over |= watch.handed_over_behind(TICK_NS).is_some();
        }
        assert!(handed_over, "but not for ever");
    }
}
