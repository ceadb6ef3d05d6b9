//! A replica with a simulated driver: a disk that loses unflushed writes in a crash, a state machine that only computes
//! a digest, and chunked snapshots.

use tidemill_core::ids::Index;
use tidemill_raft::message::{Body, Message};
use tidemill_raft::{
    Alarm, Boot, Chain, Configuration, ConfigurationChange, EntryId, HardState, HardStateWrite, Log,
    LogOperation, NodeId, Options, PendingEntry, Raft, Role, SnapshotEvent,
};

use super::checks::Checks;
use super::disk::{Disk, Entry, Envelope, Snapshot, damages_of};
use super::rng::mix;

#[derive(Debug)]
pub struct Node {
    pub id: NodeId,
    pub raft: Option<Raft>,
    pub disk: Disk,
    /// The entries after the snapshot, flushed or not.
    pub journal: Vec<Entry>,
    pub writes: Vec<(Index, u64)>,
    pub hard_state_write: Option<HardStateWrite>,
    pub state: Snapshot,
    pub outbox: Vec<Envelope>,
    pub lost_peers: Vec<NodeId>,
    pub options: Options,
    pub incarnation: u64,
}

impl Node {
    pub fn new(options: Options, configuration: Configuration) -> Self {
        let state = Snapshot { last_included: EntryId::default(), configuration, digest: 0 };
        let disk = Disk {
            hard_state: HardState::default(),
            commit: Index::ZERO,
            changes: (Index::ZERO, Index::ZERO),
            journal: Vec::new(),
            snapshot: state,
            suspect_tail: None,
        };
        let mut node = Self {
            id: options.id,
            raft: None,
            disk,
            journal: Vec::new(),
            writes: Vec::new(),
            hard_state_write: None,
            state,
            outbox: Vec::new(),
            lost_peers: Vec::new(),
            incarnation: 0,
            options,
        };
        node.start(false);
        node
    }

    /// Starts the replica from its disk.
    pub fn start(&mut self, amnesia: bool) {
        assert!(self.raft.is_none(), "the node is already running");
        self.journal.clone_from(&self.disk.journal);
        self.state = self.disk.snapshot;
        let mut log = Log::new(self.state.last_included, 1 << 12);
        let mut term = self.state.last_included.term;
        for entry in &self.journal {
            let mut meta = entry.meta;
            if entry.damaged {
                // The metadata of a corrupt entry is unknown, so it gets its predecessor's term.
                (meta.term, meta.chain, meta.chain_before) = (term, Chain::default(), Chain::default());
            }
            term = meta.term;
            log.push(&meta);
        }
        let corrupt_ranges = damages_of(&self.journal);
        let mut boot = Boot::new(self.disk.hard_state, log, self.state.configuration);
        (boot.suspect_tail, boot.corrupt_ranges, boot.amnesia) =
            (self.disk.suspect_tail, &corrupt_ranges, amnesia);
        boot.commit = self.disk.commit;
        self.options.seed = mix(self.options.seed);
        boot.incarnation = self.incarnation;
        let mut raft = Raft::new(self.options.clone(), boot);
        self.hard_state_write = raft.output().hard_state.take();
        self.raft = Some(raft);
    }

    /// Crashes the replica. `kept` unflushed entries, and optionally the pending hard state, reach the disk anyway.
    pub fn crash(&mut self, kept: usize, keep_hard_state: bool) {
        self.raft = None;
        if keep_hard_state && let Some(write) = self.hard_state_write {
            self.disk.hard_state = write.state;
        }
        let flushed = self.disk.journal.len();
        let continues = self.journal.len() > flushed
            && (flushed == 0
                || self.journal[flushed - 1].meta.chain == self.disk.journal[flushed - 1].meta.chain);
        if continues {
            self.disk.journal.extend(self.journal[flushed..].iter().take(kept));
        }
        self.writes.clear();
        self.hard_state_write = None;
        self.outbox.clear();
        self.lost_peers.clear();
    }

    pub fn is_healthy(&self) -> bool {
        self.is_intact() && self.raft.as_ref().is_some_and(|raft| raft.suspect_tail().is_none())
    }

    /// Whether the replica is running without amnesia or corrupt ranges. It may still have a suspect tail.
    pub fn is_intact(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| !raft.is_amnesiac() && raft.corrupt_ranges().is_empty())
    }

    pub fn is_leader(&self) -> bool {
        self.raft.as_ref().is_some_and(|raft| raft.leadership().role == Role::Leader)
    }

    /// Returns the replica after validating it, so that its state is checked between any two calls.
    fn raft(&mut self) -> &mut Raft {
        let raft = self.raft.as_mut().expect("the node is running");
        raft.validate().unwrap_or_else(|violation| panic!("replica {}: {violation}", self.id));
        raft
    }

    /// Calls `act` on the replica and processes the output.
    pub fn input(&mut self, checks: &mut Checks, act: impl FnOnce(&mut Raft)) {
        act(self.raft());
        self.pump(None, checks);
    }

    pub fn receive(&mut self, envelope: &Envelope, checks: &mut Checks) {
        let metas: Vec<_> = envelope.entries.iter().map(|entry| entry.meta).collect();
        self.raft().step(&envelope.message, &metas);
        self.pump(Some(envelope), checks);
    }

    fn pump(&mut self, envelope: Option<&Envelope>, checks: &mut Checks) {
        for round in 0.. {
            assert!(round < 100, "the output never drains");
            let mut output = std::mem::take(self.raft().output());
            for operation in output.log.drain(..) {
                self.operate(operation, envelope);
            }
            if let Some(write) = output.hard_state {
                self.hard_state_write = Some(write);
            }
            for message in output.messages.drain(..) {
                let filled = self.fill(message);
                self.outbox.push(filled);
            }
            for event in &output.snapshots {
                self.on_snapshot(*event, envelope, checks);
            }
            for alarm in output.alarms.drain(..) {
                checks.note(alarm);
                if let Alarm::PeerLostDisk { peer } = alarm {
                    self.lost_peers.push(peer);
                }
            }
            let reads = std::mem::take(&mut output.reads);
            checks.reads(self.id, &reads);
            checks.observe(self);
            if self.raft().suspect_tail().is_none() {
                self.disk.suspect_tail = None;
            }
            let busy = !output.snapshots.is_empty();
            output.clear();
            match self.raft().pending_entry() {
                Some(PendingEntry::TermStart) => self.append(0, None),
                Some(PendingEntry::LeaveJoint) => self.append(0, Some(ConfigurationChange::LEAVE)),
                None if busy => {}
                None => return,
            }
        }
    }

    fn offset(&self, index: Index) -> usize {
        index.distance_from(self.disk.snapshot.last_included.index) as usize - 1
    }

    pub fn entry(&self, index: Index) -> Option<&Entry> {
        let before = index.get().checked_sub(self.disk.snapshot.last_included.index.get() + 1)?;
        self.journal.get(before as usize)
    }

    fn operate(&mut self, operation: LogOperation, envelope: Option<&Envelope>) {
        match operation {
            LogOperation::Truncate { last } => {
                let keep = last.distance_from(self.disk.snapshot.last_included.index) as usize;
                self.journal.truncate(keep);
            }
            LogOperation::Store { first, last } => {
                for entry in &envelope.expect("entries come with a message").entries {
                    if entry.meta.index >= first && entry.meta.index <= last {
                        assert_eq!(self.offset(entry.meta.index), self.journal.len(), "gap in the log");
                        self.journal.push(*entry);
                    }
                }
            }
            LogOperation::Repair { index, chain } => {
                let received = &envelope.expect("the entry comes with a message").entries;
                let is_it = |entry: &&Entry| (entry.meta.index, entry.meta.chain) == (index, chain);
                let entry = *received.iter().find(is_it).expect("the message has the repaired entry");
                let at = self.offset(index);
                self.journal[at] = entry;
                if let Some(slot) = self.disk.journal.get_mut(at) {
                    *slot = entry;
                }
            }
        }
    }

    fn fill(&self, message: Message) -> Envelope {
        let mut entries = Vec::new();
        let mut snapshot = None;
        match message.body {
            Body::Append(append) => {
                let range = append.previous_index.get() + 1..=append.last_index().get();
                entries.extend(range.map(|index| *self.entry(Index::new(index)).expect("in the log")));
                assert!(entries.iter().all(|entry| !entry.damaged), "corrupt entries must not be sent");
            }
            Body::RepairReply { index, .. } => entries.extend(self.entry(index).copied()),
            Body::Snapshot(_) => snapshot = Some(self.disk.snapshot),
            _ => {}
        }
        Envelope { message, entries, snapshot }
    }

    fn on_snapshot(&mut self, event: SnapshotEvent, envelope: Option<&Envelope>, checks: &mut Checks) {
        match event {
            SnapshotEvent::Requested { to } => {
                let last_included = self.disk.snapshot.last_included;
                self.raft().send_snapshot(to, last_included, 350);
            }
            SnapshotEvent::Install { last_included } => {
                let snapshot =
                    envelope.and_then(|envelope| envelope.snapshot).expect("a snapshot comes with a message");
                if snapshot.last_included != last_included {
                    // The sender has taken a newer snapshot in the meantime, so the received chunks are useless.
                    self.raft().snapshot_refused();
                    return;
                }
                let keeps_log = self.raft().continues_after(last_included);
                let is_kept = |index: Index| keeps_log && index > last_included.index;
                self.journal.retain(|entry| is_kept(entry.meta.index));
                self.disk.journal.retain(|entry| is_kept(entry.meta.index));
                self.writes.retain(|(index, _)| is_kept(*index));
                checks.count(if keeps_log { "snapshots within logs" } else { "snapshots beyond logs" });
                (self.disk.snapshot, self.state) = (snapshot, snapshot);
                self.raft().snapshot_installed(last_included, &snapshot.configuration);
            }
            SnapshotEvent::Write { .. } | SnapshotEvent::Finished { .. } => {}
        }
    }

    /// Appends an entry on the leader.
    pub fn append(&mut self, payload: u64, change: Option<ConfigurationChange>) {
        let raft = self.raft.as_mut().expect("the node is running");
        let log = raft.log();
        let entry = Entry::sealed(
            log.last().next(),
            raft.hard_state().term,
            log.chain(log.last()).unwrap(),
            payload,
            change,
        );
        self.journal.push(entry);
        match &change {
            Some(change) => raft.propose_change(&entry.meta, change),
            None => raft.propose(&entry.meta),
        }
        .expect("the proposal was checked");
    }

    pub fn propose(
        &mut self,
        payload: u64,
        change: Option<ConfigurationChange>,
        checks: &mut Checks,
    ) -> bool {
        let raft = self.raft();
        let allowed = match &change {
            Some(change) => raft.check_change(change, 100),
            None => raft.check_proposal(100),
        };
        if allowed.is_ok() {
            self.append(payload, change);
            self.pump(None, checks);
        }
        allowed.is_ok()
    }

    /// Applies up to `count` committed entries.
    pub fn apply(&mut self, count: usize, checks: &mut Checks) {
        for _ in 0..count {
            let next = self.state.last_included.index.next();
            let commit = self.raft().log().commit();
            let Some(entry) = self.entry(next).copied().filter(|entry| next <= commit && !entry.damaged)
            else {
                return;
            };
            self.state.last_included =
                EntryId { index: next, term: entry.meta.term, chain: entry.meta.chain };
            self.state.digest = mix(self.state.digest ^ entry.payload ^ entry.meta.index.get());
            checks.applied(self.id, next, self.state.digest);
            if let Some(change) = &entry.change
                && let Ok(configuration) = self.raft().apply_change(change)
            {
                self.state.configuration = configuration;
                self.disk.changes = (self.disk.changes.1.min(next), next);
            }
            self.input(checks, |raft| raft.applied(next));
        }
    }

    /// Starts a flush.
    pub fn start_write(&mut self) {
        let raft = self.raft.as_ref().expect("the node is running");
        let write = (raft.log().last(), raft.log_epoch());
        if raft.log().last() > raft.log().durable() && self.writes.last() != Some(&write) {
            self.writes.push(write);
        }
    }

    /// Completes the oldest flush.
    pub fn finish_write(&mut self, checks: &mut Checks) {
        if self.writes.is_empty() {
            return;
        }
        let (index, epoch) = self.writes.remove(0);
        if epoch == self.raft().log_epoch() {
            self.disk.commit = self.raft().log().commit().min(index);
            let flushed = index.distance_from(self.disk.snapshot.last_included.index) as usize;
            let (disk, journal) = (&mut self.disk.journal, &self.journal[..flushed]);
            let is_same = |(old, new): &(&Entry, &Entry)| {
                (old.meta.chain, old.damaged) == (new.meta.chain, new.damaged)
            };
            let same = disk.iter().zip(journal).take_while(is_same).count();
            disk.truncate(same);
            disk.extend_from_slice(&journal[same..]);
        }
        self.input(checks, |raft| raft.log_durable(index, epoch));
    }

    pub fn finish_hard_state_write(&mut self, checks: &mut Checks) {
        if let Some(write) = self.hard_state_write.take() {
            self.disk.hard_state = write.state;
            self.input(checks, |raft| raft.hard_state_durable(write.version));
        }
    }

    /// Takes a snapshot at the applied index and compacts the log.
    pub fn compact(&mut self) {
        let (last_included, old) = (self.state.last_included, self.disk.snapshot.last_included.index);
        let raft = self.raft.as_mut().expect("the node is running");
        if last_included.index <= old
            || raft.log().durable() < last_included.index
            || !raft.corrupt_ranges().is_empty()
        {
            return;
        }
        let sending = raft.progress().iter().any(|member| member.pending_snapshot > Index::ZERO);
        if sending && raft.leadership().role == Role::Leader {
            return;
        }
        raft.compacted(last_included);
        let removed = last_included.index.distance_from(old) as usize;
        self.journal.drain(..removed);
        self.disk.journal.drain(..removed.min(self.disk.journal.len()));
        self.disk.snapshot = self.state;
    }
}
