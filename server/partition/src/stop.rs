//! Graceful shutdown of a replica, and its restart within the process.
//!
//! A broker that stops transfers leadership first, so that clients need not wait for an election timeout:
//!
//! ```text
//! refuse new commands ─▶ commit the log and respond ─▶ transfer leadership ─▶ learn of the new leader
//! ```

use tidemill_core::exit::Fatal;
use tidemill_core::io::Io;

use crate::Partition;
use crate::membership::ReplicaState;

/// The timeout of the leadership transfer. After it, the replica stops and the others hold an election.
const HAND_OVER_NS_MAX: u64 = 2_000_000_000;
/// The part of that timeout in which the leader commits its log and delivers the responses before it chooses a target.
const DRAIN_NS_MAX: u64 = 500_000_000;
/// Replaces the start time of a transfer whose outcome has been logged.
const HAND_OVER_ENDED: u64 = u64::MAX;
/// Added to the random seed for the next start. Multiples of the golden ratio take long to repeat.
const SEED_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

impl Partition {
    /// Advances the leadership transfer before a shutdown. Call it every turn until it returns `true`, which means that
    /// another replica is the leader, that none can be, or that the transfer has timed out.
    pub fn hand_over(&mut self, now_ns: u64) -> bool {
        if self.consensus.is_alone() || self.consensus.has_failed() {
            return true;
        }
        let (partition, leads) = (self.id, self.consensus.is_leader());
        let since_ns = match self.leaving_since_ns {
            Some(since_ns) => since_ns,
            // A follower has no leadership to hand over.
            None if !leads => return true,
            None => *self.leaving_since_ns.insert(now_ns),
        };
        let waited_ns = now_ns.saturating_sub(since_ns);
        self.refuse_waiting();
        if since_ns == HAND_OVER_ENDED {
            return true;
        }
        if waited_ns >= HAND_OVER_NS_MAX {
            self.leaving_since_ns = Some(HAND_OVER_ENDED);
            tracing::warn!(
                partition = partition.get(),
                leads,
                "leadership transfer timed out during shutdown"
            );
            return true;
        }
        if !leads {
            let leader = self.consensus.raft.leadership().leader;
            if let Some(broker) = leader.broker() {
                let (broker, ms) = (broker.get(), waited_ns / 1_000_000);
                tracing::info!(partition = partition.get(), broker, ms, "leadership transferred");
                self.leaving_since_ns = Some(HAND_OVER_ENDED);
            }
            return leader.is_some();
        }
        let is_drained = self.log.uncommitted_count() == 0 && self.state.pending.is_empty();
        if (is_drained || waited_ns >= DRAIN_NS_MAX) && self.consensus.raft.hand_over() {
            self.pump(now_ns);
        }
        false
    }

    /// Prepares for shutdown. Stores which effects were released, so that the next startup does not repeat them.
    pub fn prepare_stop(&mut self) {
        self.refuse_waiting();
        let has_left = self.state.pending.is_empty();
        let is_done = self.log.journal().is_idle() && has_left && self.hard_state.is_idle();
        let (hints, known) = (self.commit_hints(), self.hard_state.latest());
        if is_done && (known.committed < hints.committed || known.settled < hints.settled) {
            self.hard_state.write_hints(hints, true);
        }
    }

    /// Whether no writes or effects are pending. Leftover commands are in the log and continue after a restart.
    pub fn is_idle(&self) -> bool {
        let is_written = self.log.journal().is_idle() || self.membership.is_superseded();
        is_written && self.state.pending.is_empty() && self.hard_state.is_idle()
    }

    /// Whether the log, the snapshots and the spill file have no operations in progress.
    pub fn is_at_rest(&self) -> bool {
        self.log.journal().is_at_rest() && self.snapshots.snapshots.is_at_rest() && self.spill.is_at_rest()
    }

    /// Drops a replica whose files will be removed. Operations that are still in flight own their buffers and files, so
    /// their completions can be ignored.
    pub fn close(self, io: &mut dyn Io) {
        self.log.into_journal().close(io);
    }

    /// Reopens a superseded replica (see `recovery/mod.rs`) within the process, as if it had lost its disk. Waits until
    /// that state is durable and no operations are in flight.
    #[cold]
    #[inline(never)]
    pub(crate) fn restart(&mut self, io: &mut dyn Io) -> Result<(), Fatal> {
        assert!(
            self.membership.is_superseded() && !self.consensus.is_leader(),
            "only a superseded replica restarts"
        );
        self.hard_state.submit(io);
        if self.log.is_rebuilding() {
            self.log.drive_rebuild(io);
        }
        let state = self.hard_state.status().state;
        let is_known = self.hard_state.is_idle() && state == ReplicaState::Superseded;
        let is_at_rest = self.is_at_rest() && self.state.pending.is_empty();
        if !is_known || !is_at_rest || self.leaving_since_ns.is_some() {
            return Ok(());
        }
        let mut settings = (*self.settings).clone();
        settings.consensus.target = *self.membership.target();
        settings.state_bytes_max = self.state.memory_bytes_max;
        settings.consensus.seed = settings.consensus.seed.wrapping_add(SEED_STEP);
        let next = Self::open(io, settings)?;
        let former = std::mem::replace(self, next);
        self.snapshots.snapshots.continue_from(&former.snapshots.snapshots);
        self.log.journal_mut().replace(former.log.into_journal(), io);
        self.set_disk_full(former.disk_full);
        (self.restart_count, self.has_lost_streams) = (former.restart_count + 1, true);
        Ok(())
    }
}
