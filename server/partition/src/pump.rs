//! Does what consensus asks for, in its order: writes the hard state, changes the log, applies what is committed,
//! answers reads, moves snapshots, and appends entries that consensus needs for itself.

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::Index;
use tidemill_engine::limits::STEPS_IN_BATCH_SOFT;
use tidemill_engine::{ApplyError, Reading};
use tidemill_journal::ENTRY_HEADER_BYTES;
use tidemill_raft::{Alarm, ConfigurationChange, EntryKind, LogOperation, Wanted};

use crate::Partition;
use crate::cold_work::Missing;
use crate::consensus::alarm_text;
use crate::log::entry_id;
use crate::membership::{ReplicaState, take_configuration};
use crate::snapshot::Installed;

/// Bytes of entries applied before other partitions of the shard go on.
const APPLIED_BYTES_PER_CALL: usize = 1 << 20;
/// Entries applied before other partitions of the shard go on.
const APPLIED_ENTRIES_PER_CALL: usize = 512;

impl Partition {
    /// Goes on until consensus asks for nothing more. Messages wait for [`Partition::send`].
    pub(crate) fn pump(&mut self, now_ns: u64) {
        self.pump_with(&[], now_ns);
    }

    /// The same, with the entries that came with the message that consensus was given.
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
            self.snapshots.on_events(&mut self.consensus.raft, is_leader, payload);
            // A member that restarts without the entry that admitted it would go by an earlier configuration, in which it
            // may be the only voter.
            if self.consensus.raft.is_amnesiac()
                || self.membership.configured_at() <= self.log.stored_commit()
            {
                self.membership.join.note_amnesia(&mut self.hard_state, &self.consensus.raft);
            }
            let appended = self.append_wanted();
            if self.consensus.raft.output().needs_no_action() && !appended {
                return;
            }
        }
    }

    /// Leadership is lost. The tables go back to what is committed; the log keeps its end, which may be committed yet.
    fn step_down(&mut self) {
        let committed = self.log.committed();
        self.state.lose_leadership(committed);
        self.refuse_waiting();
        self.consistency.forget_after(committed);
        self.consensus.drop_waiting_messages();
        self.snapshots.snapshots.stop_all_sending();
    }

    /// Does to the log what consensus wants, with the entries that arrived.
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
        assert!(self.state.applied() <= last, "what is applied stays");
        match self.log.truncate_after(last) {
            Ok(()) => self.membership.truncate_after(last),
            Err(fatal) => self.consensus.end_process(fatal),
        }
    }

    fn store(&mut self, range: (Index, Index), payload: &[u8]) {
        if self.consensus.has_failed() {
            return;
        }
        let wanted_from = self.wanted_from();
        for (header, body) in self.consensus.received.range(range, payload) {
            self.log.append_received(header, body, wanted_from);
            if header.record_count == 0
                && let Some(change) = ConfigurationChange::decode(body)
            {
                self.membership.push_change(header.index, change);
            }
        }
    }

    /// An entry that was damaged here came with the message.
    fn repair(&mut self, index: Index, payload: &[u8]) {
        let (header, entry) = self.consensus.received.entry(index, payload);
        self.log.repair(entry);
        if header.record_count == 0
            && index.get() > self.state.applied()
            && let Some(change) = ConfigurationChange::decode(&entry[ENTRY_HEADER_BYTES..])
        {
            self.membership.restore_change(index.get(), change);
        }
        if self.consensus.raft.damages().is_empty() {
            tracing::info!(partition = self.id, "the log was repaired from the other replicas");
        }
    }

    /// Entries from here on should stay in memory: they are not applied yet, or other replicas may need them.
    pub(crate) fn wanted_from(&self) -> u64 {
        self.state.applied().min(self.log.committed()) + 1
    }

    /// The tables are the state after entry `index` now.
    pub(crate) fn note_applied(&mut self, index: u64) {
        self.state.set_applied(index);
        if self.consistency.compares(index) && !self.consensus.is_alone() {
            self.consistency.note_applied(index, &self.state.engine);
        }
    }

    fn on_commit(&mut self, index: u64, now_ns: u64) {
        // After a failure of the disk the log may not be the one that consensus speaks of.
        if index <= self.log.committed() || self.consensus.has_failed() {
            return;
        }
        self.log.commit(index);
        self.state.note_committed(index, now_ns);
        self.apply_some();
        self.settle_applied();
    }

    /// Applies committed entries that the tables do not hold; `true` when more can be applied at once.
    pub(crate) fn catch_up(&mut self) -> bool {
        if !self.apply_some() {
            return false;
        }
        self.settle_applied();
        self.state.applied() < self.log.committed() && !self.consensus.has_failed()
    }

    /// Applies as many of them as one call may take; `false` when it was none.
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
                    self.consensus.end_process(Fatal::new(code, reason));
                }
            }
        }
        self.state.applied() > before
    }

    /// Gives the entry's length; `None` when it is neither in memory nor durable yet, or has to be repaired first.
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
                self.postpone_own(Missing::Rows(rows));
                return Ok(None);
            }
            Err(ApplyError::MissingModel(key)) => {
                self.postpone_own(Missing::Model(key));
                return Ok(None);
            }
            Err(error) => return Err((ExitCode::Replay, error.to_string())),
        }
        self.note_applied(index);
        Ok(Some(length))
    }

    /// What is applied and committed is final: for the tables, for consensus, and for the group's configuration.
    fn settle_applied(&mut self) {
        let settled = self.state.applied().min(self.log.committed());
        self.state.engine.release(settled);
        if self.membership.apply_up_to(settled, &mut self.consensus.raft) {
            // Otherwise a start could bring back a group that needs the vote of a replica that is gone since.
            let hints = self.commit_hints();
            self.hard_state.write_hints(hints, true);
        }
    }

    fn report_alarms(&mut self) {
        let (partition, mut is_given_up) = (self.id, false);
        for alarm in self.consensus.raft.output().alarms.drain(..) {
            match alarm {
                Alarm::Superseded { .. } | Alarm::Outvoted { .. } => {
                    is_given_up = true;
                    let kept = self.settings.directory.join("superseded-journal");
                    tracing::error!(
                        partition,
                        "{}; this replica moves its files to {} and its sibling directories, and rejoins with an empty log",
                        alarm_text(&alarm),
                        kept.display()
                    );
                }
                Alarm::SuspectTailDismissed { .. } => tracing::warn!(partition, "{}", alarm_text(&alarm)),
                other => tracing::error!(partition, "{}", alarm_text(&other)),
            }
        }
        if is_given_up {
            self.membership.join.enter(ReplicaState::Superseded, &mut self.hard_state);
        }
    }

    /// Appends an entry that consensus needs for itself; `false` when it needs none, or there is no room.
    fn append_wanted(&mut self) -> bool {
        match self.consensus.raft.wanted() {
            None => false,
            Some(Wanted::TermStart) => {
                let Some(meta) = self.append_bare(&[], EntryKind::Normal) else { return false };
                self.consensus.term_start = meta.index.get();
                self.consensus.raft.propose(&meta).expect("consensus wanted it");
                true
            }
            Some(Wanted::LeaveJoint) => {
                let change = ConfigurationChange::LEAVE;
                let mut payload = Vec::new();
                change.encode(&mut payload);
                let Some(meta) = self.append_bare(&payload, EntryKind::Configuration) else { return false };
                self.membership.push_change(meta.index.get(), change);
                self.consensus.raft.propose_change(&meta, &change).expect("consensus wanted it");
                true
            }
        }
    }

    /// Goes on with snapshots on their way to and from other replicas.
    pub(crate) fn drive_transfers(&mut self, now_ns: u64) {
        if self.snapshots.take_offers(&mut self.consensus.raft) {
            self.pump(now_ns);
        }
        let (raft, is_leader) = (&self.consensus.raft, self.consensus.is_leader());
        match self.snapshots.poll_installed(raft, is_leader, &self.log, now_ns) {
            None => return,
            Some(Ok(installed)) => self.adopt(installed),
            Some(Err(reason)) => {
                tracing::error!(partition = self.id, "rejected a snapshot from another broker: {reason}");
                self.consensus.raft.snapshot_refused();
            }
        }
        self.pump(now_ns);
    }

    /// A received snapshot replaces the tables, and the log up to its last entry.
    fn adopt(&mut self, Installed { meta, state, spill_files }: Installed) {
        let applied = self.state.applied();
        assert!(!self.consensus.is_leader(), "only a follower is sent a snapshot");
        assert!(applied <= self.log.committed(), "a follower's tables hold what is committed");
        let configuration = take_configuration(&meta.configuration).expect("it was read before");
        let (position, index) = (meta.log_position(), meta.index);
        self.state.adopt(state, index);
        self.spill.adopt(spill_files);
        let keeps_log = self.consensus.raft.continues_after(entry_id(position));
        self.log.continue_snapshot(position, keeps_log);
        self.membership.adopt(configuration, index, keeps_log);
        self.membership.note_failover_entry(&mut self.consensus.raft);
        self.snapshots.snapshots.log_restarts(self.log.journal());
        self.consistency.forget_after(0);
        tracing::info!(partition = self.id, index, bytes = meta.bytes, keeps_log, "snapshot installed");
        self.consensus.raft.snapshot_installed(entry_id(position), &configuration);
    }
}
