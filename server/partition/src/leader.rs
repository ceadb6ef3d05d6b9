//! The leader's work: turns commands and internal work, such as due timers, into log entries.

use tidemill_core::ids::{BrokerId, Index, Position};
use tidemill_core::time::Now;
use tidemill_engine::positions::RECOVERY_DELAY_NS;
use tidemill_engine::{Arrival, Blocked, Command, Effects, Engine, Gate, Pending, Processed};
use tidemill_journal::LogPosition;
use tidemill_journal::count_with_jump;
use tidemill_raft::{Change, ConfigurationChange, EntryKind, EntryMeta, ProposeError, Transition};
use tidemill_record::frame::encoded;
use tidemill_record::value::{ClusterValue, JobValue};
use tidemill_record::{ClusterIntent, JobIntent, SliceOut, ValueType};

use crate::blocked_work::needs_loading;
use crate::consensus::steps_text;
use crate::membership::{MemberStep, ReplicaState, changed};
use crate::state_machine::is_out_of_space;
use crate::{Partition, Refusal};

/// The maximum number of undelivered jobs that are yielded per turn.
const YIELDED_IN_TURN_MAX: usize = 64;
/// The maximum number of held inputs that are processed per turn.
const HELD_IN_TURN_MAX: usize = 16;

const CLOSED: Refusal = Refusal { message: "the topic is being deleted", transient: false };

/// A command that the partition issues itself, so no client waits for a response.
fn internal_command<'a>(
    value_type: ValueType,
    intent: impl Into<tidemill_record::Intent>,
    key: i64,
    value: &'a [u8],
) -> Command<'a> {
    Command { value_type, intent: intent.into(), key, operation_reference: -1, request_id: -1, value }
}

impl Partition {
    /// Processes a command into one entry. `sent_ns` is when the gateway sent it, or -1 if that is unknown.
    ///
    /// # Panics
    /// If this replica is not serving. Check [`Partition::unavailable`] and [`Partition::has_room`] first.
    pub fn process(&mut self, command: &Command<'_>, now: Now, sent_ns: i64, scratch: &mut [u8]) {
        assert!(self.is_serving(), "only a serving leader processes commands");
        self.state.note_arrival(sent_ns, now.monotonic_ns);
        if now.monotonic_ns < self.closed_until_ns {
            self.state.refuse_overloaded(command.request_id, CLOSED, self.log.committed());
        } else if !self.pace(command, now) {
            self.process_admitted(command, &Arrival::at(now.wall.ms(), sent_ns), now, scratch);
        }
    }

    /// Processes a command that pacing has let pass, or makes it wait. It does not overtake one for the same entity.
    pub(crate) fn process_admitted(
        &mut self,
        command: &Command<'_>,
        arrival: &Arrival,
        now: Now,
        scratch: &mut [u8],
    ) {
        if !self.spill.waiting.is_empty()
            && let Some(gate) =
                command.subject().map(Gate::Entity).filter(|gate| self.state.engine.holds_at(*gate))
        {
            self.hold(gate, command, arrival);
        } else if let Some(blocked) =
            self.attempt(command, arrival, self.steps_max_for(command), now, scratch)
        {
            self.postpone(command, arrival, blocked);
        }
    }

    /// Processes a command with a limit of its cost, unless it is blocked.
    pub(crate) fn attempt(
        &mut self,
        command: &Command<'_>,
        arrival: &Arrival,
        steps_max: Option<u64>,
        now: Now,
        scratch: &mut [u8],
    ) -> Option<Blocked> {
        self.state.engine.set_preemption(steps_max);
        let appended = self.append(now, arrival.sent_ns, scratch, |engine, index, now_ms, out, effects| {
            engine.process_arrived(index, (command, arrival), now_ms, out, effects)
        });
        appended.err()
    }

    /// Appends an entry for internal work. Returns `None` if all such work has to wait for rows or a model.
    fn append_internal(
        &mut self,
        now: Now,
        scratch: &mut [u8],
        process: impl FnOnce(&mut Engine, u64, i64, &mut SliceOut<'_>, &mut Effects) -> Processed,
    ) -> Option<u32> {
        self.state.engine.set_preemption(self.fairness.steps_max());
        self.state.engine.set_congested(self.is_congested());
        let round_count = self.spill.waiting.own_round_count();
        match self.after_rounds(round_count, |partition| partition.append(now, -1, scratch, process)) {
            Err(blocked) if needs_loading(&blocked) => {
                self.postpone_internal(blocked);
                None
            }
            written => Some(written.unwrap_or(0)),
        }
    }

    /// Runs internal work. A leader processes leftover commands and due timers, and pushes jobs to streams with credit.
    /// A follower applies committed entries. Returns `true` if more work is ready.
    pub fn work(&mut self, now: Now, scratch: &mut [u8]) -> bool {
        self.finish_compilation();
        let is_behind = self.catch_up() || self.consensus.waits_for_disk() && !self.log.is_reading();
        self.fairness.advance(self.spill.is_eviction_behind(), now.monotonic_ns);
        self.refuse_timed_out(now);
        if !self.can_append() {
            return is_behind;
        }
        if self.is_recovering() {
            if self.membership.is_forced() {
                self.run_forced_recovery(now, scratch);
            } else if self.leads_after_loss() {
                self.recover_after_loss(now, scratch);
            }
            return is_behind;
        }
        if self.state.engine.needs_initial_recovery() {
            // Partition 1 has already waited for the clock, before it could create this partition.
            self.append_recovery(now, scratch);
            return true;
        }
        self.run_loaded(now, scratch);
        if now.monotonic_ns < self.closed_until_ns {
            return is_behind;
        }
        self.yield_undelivered(now, scratch);
        if !self.fairness.prefers_leftovers {
            self.run_deferred(now, scratch);
        }
        self.process_leftover(now, scratch);
        self.run_deferred(now, scratch);
        self.update_pacing(now.monotonic_ns);
        // Work that has waited for rows must continue before they are evicted again.
        let is_resumed = self.spill.waiting.own_round_count() > 0;
        if is_resumed || now.monotonic_ns >= self.pacing.sink_throttle.jobs_open_ns() {
            self.push_jobs(now, scratch);
            self.run_activations(now, scratch);
        }
        if self.pacing.sink_throttle.admit_timers(now.monotonic_ns) || is_resumed {
            self.sweep(now, scratch);
        }
        self.run_creations(now, scratch);
        if self.spill.waiting.has_own() {
            return is_behind;
        }
        // All internal work has run without waiting for rows.
        self.spill.waiting.note_own_progress();
        let throttle = &self.pacing.sink_throttle;
        let has_more = self.state.is_sweep_due(now) && now.monotonic_ns >= throttle.timers_open_ns()
            || self.state.engine.has_jobs_to_push() && now.monotonic_ns >= throttle.jobs_open_ns()
            || !self.state.undelivered.is_empty();
        is_behind || self.can_append() && (has_more || self.next_leftover(now).is_some())
    }

    fn next_leftover(&self, now: Now) -> Option<Pending> {
        let waits_for_sink = self.state.may_wait_for_sink(now.monotonic_ns) && self.is_congested();
        self.state.next_leftover(self.fairness.is_paused() || waits_for_sink, now.monotonic_ns)
    }

    fn can_run_internal_work(&self) -> bool {
        self.can_append() && !self.spill.waiting.has_own()
    }

    /// Processes one batch of leftover commands, and the held inputs that have their turns before it.
    fn process_leftover(&mut self, now: Now, scratch: &mut [u8]) {
        for _ in 0..HELD_IN_TURN_MAX {
            let Some(leftover) = self.next_leftover(now).filter(|_| self.can_run_internal_work()) else {
                return;
            };
            let bytes_before = self.state.entry_bytes;
            let is_throttled =
                leftover.is_throttled && (self.is_congested() || !self.state.engine.is_awaited(leftover));
            let written = self.append_internal(now, scratch, |engine, index, now_ms, out, effects| {
                engine.process_pending(index, leftover, now_ms, out, effects)
            });
            if let Some(written) = written.filter(|_| is_throttled) {
                self.state.throttle(written, self.state.entry_bytes - bytes_before, now.monotonic_ns);
            }
            if !leftover.is_input() {
                return;
            }
        }
    }

    /// Processes the timers, job timeouts and message expirations that are due.
    fn sweep(&mut self, now: Now, scratch: &mut [u8]) {
        let is_due = self.state.is_sweep_due(now);
        if !is_due && !self.state.engine.has_unprocessed_due() {
            self.pacing.note_caught_up(now.wall.ms());
        }
        if !is_due || !self.can_run_internal_work() {
            return;
        }
        self.pacing.note_sweep(self.state.engine.next_due_ms().unwrap_or(0), now.wall.ms());
        let holds_starts = is_out_of_space(&self.pressure(now));
        self.state.engine.postpone_starts(holds_starts);
        let held_count = self.state.engine.held_timer_count();
        let written = self.append_internal(now, scratch, |engine, index, now_ms, out, effects| {
            engine.process_due(index, now_ms, out, effects)
        });
        // A sweep that has held timers has made progress without records, and other timers may be behind those.
        if let Some(written) = written.filter(|_| self.state.engine.held_timer_count() <= held_count) {
            self.state.note_sweep(written, now.monotonic_ns);
        }
    }

    /// Pushes waiting jobs to streams that have credit.
    fn push_jobs(&mut self, now: Now, scratch: &mut [u8]) {
        if self.state.engine.has_jobs_to_push() && self.can_run_internal_work() {
            self.append_internal(now, scratch, |engine, index, now_ms, out, effects| {
                engine.push_jobs(index, now_ms, out, effects)
            });
        }
    }

    /// Yields jobs whose activation may not have reached its client.
    fn yield_undelivered(&mut self, now: Now, scratch: &mut [u8]) {
        for _ in 0..YIELDED_IN_TURN_MAX {
            if self.state.undelivered.is_empty() || !self.can_append() {
                return;
            }
            let Some(key) = self.state.take_undelivered() else { continue };
            let value = encoded(&JobValue::default());
            self.process(&internal_command(ValueType::Job, JobIntent::Yield, key, &value), now, -1, scratch);
        }
    }

    /// Processes an entry into `scratch`, compacts it, appends it to the journal and proposes it. Its effects wait
    /// for the commit. Returns the number of records.
    fn append(
        &mut self,
        now: Now,
        sent_ns: i64,
        scratch: &mut [u8],
        process: impl FnOnce(&mut Engine, u64, i64, &mut SliceOut<'_>, &mut Effects) -> Processed,
    ) -> Result<u32, Blocked> {
        let index = self.log.last_index() + 1;
        let mut out = SliceOut::new(scratch);
        self.state.engine.defer_pushes(now.monotonic_ns < self.pacing.sink_throttle.jobs_open_ns());
        let processed = self.state.process(index, now.wall.ms(), &mut out, process);
        self.fairness.charge(self.state.engine.entry_steps(), out.bytes().len(), now.monotonic_ns);
        let processed = match processed {
            Processed::Entry(entry) => entry,
            Processed::Blocked(blocked) => return Err(blocked),
            Processed::Unchanged | Processed::Refused(_) => return Ok(0),
        };
        let (term, record_count) = (self.consensus.term(), processed.record_count);
        let first = Position::new(processed.first_position).expect("positions start at 1");
        if let Some(records) = &mut self.records {
            records.note(out.bytes());
        }
        self.pacing.note_entry(out.bytes(), record_count, now.monotonic_ns);
        let length = out.bytes().len();
        let (records, spare) = scratch.split_at_mut(length);
        let payload = self.compactor.compact(records, spare);
        let stored_count = count_with_jump(record_count, processed.skipped_positions());
        let meta = self.log.append(term, first, payload, stored_count, EntryKind::Normal);
        assert_eq!(meta.index.get(), index, "the entry has the index that it was processed for");
        self.consensus.raft.propose(&meta).expect("the proposal was checked before the append");
        self.cache_last(meta.index);
        self.note_applied(index);
        self.state.hold_effects(index, sent_ns, now.monotonic_ns);
        Ok(record_count)
    }

    /// Appends an entry without records, such as a configuration change. Returns `None` if the buffers are full.
    pub(crate) fn append_without_records(&mut self, payload: &[u8], kind: EntryKind) -> Option<EntryMeta> {
        if !self.log.journal().can_begin_entry() {
            return None;
        }
        let (before, first) = (self.log.last_index(), self.log.journal().next_position());
        let meta = self.log.append(self.consensus.term(), first, payload, 0, kind);
        self.cache_last(meta.index);
        if self.state.applied() == before {
            self.note_applied(meta.index.get());
        }
        Some(meta)
    }

    /// Appends an empty entry that marks the cut of a backup, and returns the new end of the log. Returns `None` if the
    /// partition is unavailable or cannot append.
    pub fn mark_log(&mut self) -> Option<LogPosition> {
        if self.unavailable().is_some() || !self.can_append() {
            return None;
        }
        let meta = self.append_without_records(&[], EntryKind::Normal)?;
        self.consensus.raft.propose(&meta).expect("the proposal was checked before the append");
        Some(self.log.journal().log_end())
    }

    /// Caches the entry that was just appended, for replication.
    fn cache_last(&mut self, index: Index) {
        if !self.consensus.is_alone() {
            self.log.cache_last(index, self.retain_from());
        }
    }
}

/// Membership changes.
impl Partition {
    /// Proposes a configuration change, which takes effect when it is committed and applied. A change of more than one
    /// voter goes through a joint configuration, which the leader exits automatically.
    ///
    /// # Errors
    /// This replica is not the leader, another change is in progress, or the journal's buffers are full.
    pub fn propose_change(&mut self, changes: &[Change]) -> Result<(), ProposeError> {
        let change = ConfigurationChange::new(Transition::Auto, changes);
        let mut change = change.expect("a change has at most one step per member");
        // After a simple change, the previous voters may have committed entries that half of the new ones do not have,
        // and a failover would lose them. All such entries precede the entry that ends a joint configuration.
        let (before, after) = (self.configuration().voters, changed(*self.configuration(), &change).voters);
        if !self.settings.consensus.zones.is_empty() && after != before && after.len().is_multiple_of(2) {
            change.transition = Transition::JointImplicit;
        }
        self.append_change(&change)
    }

    pub(crate) fn append_change(&mut self, change: &ConfigurationChange) -> Result<(), ProposeError> {
        let mut payload = Vec::new();
        change.encode(&mut payload);
        self.consensus.raft.check_change(change, payload.len() as u32)?;
        let Some(meta) = self.append_without_records(&payload, EntryKind::Configuration) else {
            return Err(ProposeError::WindowFull { entries: self.log.uncommitted_count(), bytes: 0 });
        };
        self.membership.push_change(meta.index.get(), *change);
        self.membership.note_failover_entry(&mut self.consensus.raft);
        self.consensus.raft.propose_change(&meta, change).expect("checked above");
        Ok(())
    }

    /// Moves the group one step toward its desired members, if this replica is the leader. Called once per tick.
    pub(crate) fn reconcile_members(&mut self, now_ns: u64) {
        let is_joint = self.consensus.raft.configuration().is_joint();
        let is_seed = self.is_member() && self.membership.join.is_seed();
        if is_seed && self.membership.has_voting_majority(&self.consensus.raft) {
            tracing::info!(partition = self.id.get(), "a majority of the replicas has the restored data");
            self.membership.join.enter(ReplicaState::Member, &mut self.hard_state);
        }
        // While the disk says `Forced`, a restart would repeat the recovery, so no other replica may get entries yet.
        let is_forced = self.hard_state.status().state == ReplicaState::Forced;
        if !self.is_serving() || is_forced || is_joint {
            return;
        }
        if let Some(survivors) = self.consensus.raft.survivors() {
            return self.propose_failover(*survivors);
        }
        match self.membership.next_step(&self.consensus.raft) {
            MemberStep::None => {}
            MemberStep::Change(changes) => {
                if self.propose_change(&changes).is_ok() {
                    tracing::info!(
                        partition = self.id.get(),
                        "changing the partition's membership: {}",
                        steps_text(&changes)
                    );
                }
            }
            MemberStep::HandOver(next_leader) => {
                let broker = next_leader.broker().map(BrokerId::get);
                tracing::info!(
                    partition = self.id.get(),
                    broker,
                    "this replica is leaving the group; transferring leadership"
                );
                self.transfer_leadership(next_leader, now_ns);
            }
        }
    }

    /// Performs a forced recovery (see `recovery/mod.rs`). One entry makes this replica the only member, and another
    /// advances the key counter. Once both are committed, the partition accepts commands. After a restore, it first
    /// waits for a majority of its replicas.
    fn run_forced_recovery(&mut self, now: Now, scratch: &mut [u8]) {
        assert!(self.is_serving() && self.membership.is_forced(), "only a forced leader recovers");
        if self.forced_at > self.consensus.term_start {
            if self.log.committed().min(self.state.applied()) >= self.forced_at {
                if self.settings.engine.is_restored {
                    tracing::info!(
                        partition = self.id.get(),
                        "recovery is complete; the partition accepts commands"
                    );
                } else {
                    tracing::warn!(
                        partition = self.id.get(),
                        "forced recovery is complete; the partition continues with this replica's data"
                    );
                }
                self.membership.join.finish_forced(&mut self.hard_state);
                let hints = self.commit_hints();
                self.hard_state.write_hints(hints, true);
            }
            return;
        }
        if self.recovery_due_ns == 0 {
            self.recovery_due_ns = now.monotonic_ns + RECOVERY_DELAY_NS;
        }
        if now.monotonic_ns < self.recovery_due_ns {
            return;
        }
        let alone = ConfigurationChange::new(Transition::Forced, &[Change::Voter(self.consensus.raft.id())]);
        if self.append_change(&alone.expect("one step")).is_err() {
            return;
        }
        self.append_recovery(now, scratch);
        self.forced_at = self.log.last_index();
    }

    /// Skips keys and positions once, after the same delay as a forced recovery.
    #[cold]
    fn recover_after_loss(&mut self, now: Now, scratch: &mut [u8]) {
        if self.log.committed() < self.log.last_index() {
            return;
        }
        if self.recovery_due_ns == 0 {
            self.recovery_due_ns = now.monotonic_ns + RECOVERY_DELAY_NS;
        } else if now.monotonic_ns >= self.recovery_due_ns {
            self.append_recovery(now, scratch);
        }
    }

    /// Appends the entry that skips the keys and positions that lost entries may have used.
    #[cold]
    fn append_recovery(&mut self, now: Now, scratch: &mut [u8]) {
        let value = encoded(&ClusterValue::default());
        let command = internal_command(ValueType::Cluster, ClusterIntent::Recover, -1, &value);
        self.process(&command, now, -1, scratch);
    }
}
