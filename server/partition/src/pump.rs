//! Drains Raft's output in order, like etcd's `Ready` loop: writes the hard state, updates the log, applies committed
//! entries, serves reads, transfers snapshots, and appends the entries that Raft itself requests.

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::Index;
use tidemill_engine::limits::STEPS_IN_BATCH_SOFT;
use tidemill_engine::{ApplyError, Blocked, MissingModel, Reading};
use tidemill_journal::ENTRY_HEADER_BYTES;
use tidemill_raft::{Alarm, ConfigurationChange, EntryKind, LogOperation, PendingEntry};

use crate::Partition;
use crate::consensus::alarm_text;
use crate::log::entry_id;
use crate::membership::{ReplicaState, take_configuration};
use crate::snapshot::Installed;

/// The bytes of entries that are applied before yielding to the shard's other partitions.
const APPLIED_BYTES_PER_CALL: usize = 1 << 20;
/// The number of entries that are applied before yielding to the shard's other partitions.
const APPLIED_ENTRIES_PER_CALL: usize = 512;

impl Partition {
    /// Handles Raft's output until there is none left. Messages stay queued until [`Partition::send`].
    pub(crate) fn pump(&mut self, now_ns: u64) {
        self.pump_with(&[], now_ns);
    }

    /// Like [`Self::pump`], with the payload of the message that Raft has just stepped.
    pub(crate) fn pump_with(&mut self, payload: &[u8], now_ns: u64) {
        loop {
            let output = self.consensus.raft.output();
            let (hard_state, leadership) = (output.hard_state.take(), output.leadership.take());
            let commit = output.commit.take();
            if let Some(write) = hard_state {
                let hints = self.commit_hints();
                self.hard_state.write(write, hints);
            }
            if leadership.is_some_and(|leadership| self.consensus.note_leadership(leadership)) {
                self.step_down();
            }
            self.change_log(payload);
            if let Some(index) = commit {
                self.on_commit(index.get(), now_ns);
            }
            let (is_serving, indices) = (self.is_serving(), (self.log.last_index(), self.log.committed()));
            self.state.answer_queries(&mut self.consensus.raft, is_serving, indices);
            self.postpone_queries();
            self.report_alarms();
            let is_leader = self.consensus.is_leader();
            let confirmed_ms =
                if self.consensus.is_alone() { i64::MAX } else { self.state.confirmed_ms(is_leader) };
            self.log.journal().set_confirmed_ms(confirmed_ms);
            self.snapshots.on_events(&mut self.consensus.raft, is_leader, payload);
            // The end of amnesia is stored only once the entry that added this member is durable here. Otherwise a
            // restart could use an earlier configuration, in which it may be the only voter.
            if self.consensus.raft.is_amnesiac()
                || self.membership.configured_at() <= self.log.stored_commit()
            {
                self.membership.join.note_amnesia(&mut self.hard_state, &self.consensus.raft);
            }
            let appended = self.append_requested_entry();
            if self.consensus.raft.output().needs_no_action() && !appended {
                return;
            }
        }
    }

    /// Rolls the tables back to the commit index. The log keeps its uncommitted entries, which may still be committed.
    fn step_down(&mut self) {
        let committed = self.log.committed();
        self.state.lose_leadership(committed);
        self.refuse_waiting();
        self.consistency.forget_after(committed);
        self.consensus.drop_waiting_messages();
        self.snapshots.snapshots.stop_all_sending();
    }

    /// Executes Raft's log operations, using the received entries in `payload`.
    fn change_log(&mut self, payload: &[u8]) {
        let mut at = 0;
        while let Some(operation) = self.consensus.raft.output().log.get(at).copied() {
            at += 1;
            match operation {
                LogOperation::Truncate { last } => self.truncate_after(last.get()),
                LogOperation::Store { first, last } => self.store((first, last), payload),
                LogOperation::Repair { index, .. } => self.repair(index, payload),
            }
            self.membership.note_failover_entry(&mut self.consensus.raft);
        }
        self.consensus.raft.output().log.clear();
    }

    fn truncate_after(&mut self, last: u64) {
        assert!(self.state.applied() <= last, "applied entries are never truncated");
        match self.log.truncate_after(last) {
            Ok(()) => self.membership.truncate_after(last),
            Err(fatal) => self.consensus.schedule_exit(fatal),
        }
    }

    fn store(&mut self, range: (Index, Index), payload: &[u8]) {
        if self.consensus.has_failed() {
            return;
        }
        let retain_from = self.retain_from();
        for (header, body) in self.consensus.received.range(range, payload) {
            self.log.append_received(header, body, retain_from);
            if header.record_count == 0
                && let Some(change) = ConfigurationChange::decode(body)
            {
                self.membership.push_change(header.index, change);
            }
        }
    }

    /// Replaces a corrupt entry with the received copy in `payload`.
    fn repair(&mut self, index: Index, payload: &[u8]) {
        let (header, entry) = self.consensus.received.entry(index, payload);
        self.log.repair(entry);
        if header.record_count == 0
            && index.get() > self.state.applied()
            && let Some(change) = ConfigurationChange::decode(&entry[ENTRY_HEADER_BYTES..])
        {
            self.membership.restore_change(index.get(), change);
        }
        if self.consensus.raft.corrupt_ranges().is_empty() {
            tracing::info!(partition = self.id.get(), "the log was repaired from the other replicas");
        }
    }

    /// The first entry that the cache should retain, because it is unapplied or other replicas may need it.
    pub(crate) fn retain_from(&self) -> u64 {
        self.state.applied().min(self.log.committed()) + 1
    }

    /// Advances the applied index, and computes the table checksums if a consistency check is due.
    pub(crate) fn note_applied(&mut self, index: u64) {
        self.state.set_applied(index);
        if self.consistency.compares(index) && !self.consensus.is_alone() {
            self.consistency.note_applied(index, &self.state.engine);
        }
    }

    fn on_commit(&mut self, index: u64, now_ns: u64) {
        // After a disk failure, the journal may no longer match Raft's view of the log.
        if index <= self.log.committed() || self.consensus.has_failed() {
            return;
        }
        self.log.commit(index);
        self.state.note_committed(index, now_ns);
        self.apply_some();
        self.settle_applied();
    }

    /// Applies a batch of committed entries. Returns `true` if more can be applied immediately.
    pub(crate) fn catch_up(&mut self) -> bool {
        if !self.apply_some() {
            return false;
        }
        self.settle_applied();
        self.state.applied() < self.log.committed() && !self.consensus.has_failed()
    }

    /// Applies committed entries up to the limits of one call. Returns `false` if it applied none.
    fn apply_some(&mut self) -> bool {
        let (mut bytes_left, before) = (APPLIED_BYTES_PER_CALL, self.state.applied());
        let start = Reading::now();
        for _ in 0..APPLIED_ENTRIES_PER_CALL {
            let is_done = self.state.applied() >= self.log.committed() || self.spill.waiting.has_own();
            if is_done || bytes_left == 0 || self.consensus.has_failed() {
                break;
            }
            match self.after_rounds(self.spill.waiting.own_round_count(), Self::apply_next) {
                // Applying an entry can compile a model, which takes as long as many entries.
                Ok(Some(_)) if start.steps_since() >= STEPS_IN_BATCH_SOFT => break,
                Ok(Some(bytes)) => bytes_left = bytes_left.saturating_sub(bytes),
                Ok(None) => break,
                Err((code, reason)) => {
                    let index = self.state.applied() + 1;
                    let reason = format!("partition {}: entry {index}: {reason}", self.id);
                    self.consensus.schedule_exit(Fatal::new(code, reason));
                }
            }
        }
        self.state.applied() > before
    }

    /// Returns the entry's length, or `None` if it must wait for a write, a repair, spilled rows or a compilation.
    fn apply_next(&mut self) -> Result<Option<usize>, (ExitCode, String)> {
        let index = self.state.applied() + 1;
        let is_damaged = self.consensus.is_damaged_at(index);
        let entry = self.log.records_to_apply(index, is_damaged);
        let entry = entry.map_err(|error| (error.exit_code(), error.to_string()))?;
        let Some(records) = entry else { return Ok(None) };
        let length = tidemill_journal::ENTRY_HEADER_BYTES + records.len();
        match self.state.apply(index, records) {
            Ok(()) => self.spill.waiting.note_own_progress(),
            Err(ApplyError::Missing(rows)) => {
                let rows = self.rows_ahead(index, rows);
                self.postpone_internal(Blocked::Rows(rows));
                return Ok(None);
            }
            Err(ApplyError::MissingModel(key)) => {
                self.postpone_internal(Blocked::Model(MissingModel { key, failure: None }));
                return Ok(None);
            }
            Err(error) => return Err((ExitCode::Replay, error.to_string())),
        }
        self.note_applied(index);
        Ok(Some(length))
    }

    /// Finalizes the applied and committed entries: frees their undo records and applies their configuration changes.
    fn settle_applied(&mut self) {
        let settled = self.state.applied().min(self.log.committed());
        self.state.engine.release(settled);
        if self.membership.apply_up_to(settled, &mut self.consensus.raft) {
            // Otherwise, a restart could restore a configuration that needs the vote of a deleted replica.
            let hints = self.commit_hints();
            self.hard_state.write_hints(hints, true);
        }
    }

    fn report_alarms(&mut self) {
        let (partition, mut is_superseded) = (self.id, false);
        for at in 0..self.consensus.raft.output().alarms.len() {
            let alarm = self.consensus.raft.output().alarms[at];
            self.note_loss(alarm);
            match alarm {
                Alarm::Superseded { .. } | Alarm::Outvoted { .. } => {
                    is_superseded = true;
                    let superseded = self.settings.directory.join("superseded-journal");
                    tracing::error!(
                        partition = partition.get(),
                        "{}; this replica moves its files to {} and its sibling directories, and rejoins with an empty log",
                        alarm_text(&alarm),
                        superseded.display()
                    );
                }
                Alarm::SuspectTailDismissed { .. } => {
                    tracing::warn!(partition = partition.get(), "{}", alarm_text(&alarm))
                }
                other => tracing::error!(partition = partition.get(), "{}", alarm_text(&other)),
            }
        }
        self.consensus.raft.output().alarms.clear();
        if is_superseded {
            self.membership.join.enter(ReplicaState::Superseded, &mut self.hard_state);
        }
    }

    /// Appends the entry that Raft requests. Returns `false` if there is none, or if the journal's buffers are full.
    fn append_requested_entry(&mut self) -> bool {
        match self.consensus.raft.pending_entry() {
            None => false,
            Some(PendingEntry::TermStart) => {
                let Some(meta) = self.append_without_records(&[], EntryKind::Normal) else { return false };
                (self.consensus.term_start, self.recovery_due_ns) = (meta.index.get(), 0);
                self.consensus.raft.propose(&meta).expect("Raft requested this entry");
                true
            }
            Some(PendingEntry::LeaveJoint) => {
                let change = ConfigurationChange::LEAVE;
                let mut payload = Vec::new();
                change.encode(&mut payload);
                let Some(meta) = self.append_without_records(&payload, EntryKind::Configuration) else {
                    return false;
                };
                self.membership.push_change(meta.index.get(), change);
                self.consensus.raft.propose_change(&meta, &change).expect("Raft requested this entry");
                true
            }
        }
    }

    /// Advances the incoming and outgoing snapshot transfers.
    pub(crate) fn drive_transfers(&mut self, now_ns: u64) {
        if self.snapshots.take_offers(&mut self.consensus.raft) {
            self.pump(now_ns);
        }
        let (raft, is_leader) = (&self.consensus.raft, self.consensus.is_leader());
        match self.snapshots.poll_installed(raft, is_leader, &self.log, now_ns) {
            None => return,
            Some(Ok(installed)) => self.install_snapshot(installed),
            Some(Err(reason)) => {
                tracing::error!(
                    partition = self.id.get(),
                    "rejected a snapshot from another broker: {reason}"
                );
                self.consensus.raft.snapshot_refused();
            }
        }
        self.pump(now_ns);
    }

    /// Replaces the tables, and the log up to the snapshot's index, with a received snapshot.
    fn install_snapshot(&mut self, Installed { meta, state, spill_files }: Installed) {
        let applied = self.state.applied();
        assert!(!self.consensus.is_leader(), "only a follower is sent a snapshot");
        assert!(applied <= self.log.committed(), "a follower applies only committed entries");
        let configuration = take_configuration(&meta.configuration).expect("validated on receipt");
        let (position, index) = (meta.log_position(), meta.index);
        self.state.adopt(state, index);
        self.spill.adopt(spill_files);
        let keeps_log = self.consensus.raft.continues_after(entry_id(position));
        self.log.continue_snapshot(position, keeps_log);
        self.membership.adopt(configuration, index, keeps_log);
        self.membership.note_failover_entry(&mut self.consensus.raft);
        self.snapshots.snapshots.note_log_restart(self.log.journal());
        self.consistency.forget_after(0);
        tracing::info!(partition = self.id.get(), index, bytes = meta.bytes, keeps_log, "snapshot installed");
        self.consensus.raft.snapshot_installed(entry_id(position), &configuration);
    }
}
