//! Repairs corrupt entries with copies from any peer. The chain value identifies an entry, so no leader or term is
//! needed. A range is repaired backward, because each entry contains the chain value of its predecessor.
//!
//! A replica cannot apply the membership changes in or after a corrupt range, so its configuration may lack the
//! replicas that have the entries. It therefore also asks any replica that sends it a message, such as a vote request.
//!
//! All peers may have compacted an entry. After enough unanswered requests, the replica reports to its leader that its
//! log ends before that entry, and the leader sends entries or a snapshot as it would to any lagging follower. The
//! replica keeps its entries after the snapshot, because a quorum may depend on them. Without a leader, it borrows a
//! snapshot from any peer: it may be the only replica with the end of the log, in which case no leader can be elected
//! until it is repaired.
//!
//! An uncommitted entry may also have no other copy because its leader was deposed before replicating it. It is then
//! impossible to tell whether the new leader has the same entry, so that leader cannot append after it either. The
//! replica discards the corrupt entries and all later ones, which become a suspect tail (`recovery.rs`).

use tidemill_core::ids::Index;

use crate::entry::{EntryId, EntryMeta};
use crate::ids::{Chain, NodeId};
use crate::message::{Append, Body};
use crate::options::{CorruptRange, SuspectTail};
use crate::output::{LogOperation, Role};
use crate::raft::Raft;

/// How often each peer is asked for an entry before it is considered unavailable. This allows for lost messages.
const REQUESTS_PER_PEER_MAX: usize = 4;

impl Raft {
    /// The corrupt ranges that have not been repaired yet.
    pub fn corrupt_ranges(&self) -> &[CorruptRange] {
        &self.recovery.corrupt_ranges
    }

    pub(crate) fn has_corrupt_entries(&self) -> bool {
        !self.recovery.corrupt_ranges.is_empty()
    }

    pub(crate) fn is_corrupt_at(&self, index: Index) -> bool {
        self.corrupt_range_at(index).is_some()
    }

    fn corrupt_range_at(&self, index: Index) -> Option<&CorruptRange> {
        self.recovery.corrupt_ranges.iter().find(|corrupt| corrupt.first <= index && index <= corrupt.last)
    }

    /// The chain value at `index`, if it is known. Within a corrupt range, only that of the last entry is known.
    pub(crate) fn known_chain(&self, index: Index) -> Option<Chain> {
        match self.corrupt_range_at(index) {
            Some(corrupt) => (corrupt.last == index).then_some(corrupt.chain_of_last),
            None => self.log.chain(index),
        }
    }

    /// Whether an append starts or ends inside a corrupt range, where it cannot be matched until the range is repaired.
    pub(crate) fn splits_corrupt_range(&self, append: &Append) -> bool {
        let (previous, last) = (append.previous_index, append.last_index());
        let inside = |index: Index| self.corrupt_range_at(index).is_some_and(|corrupt| corrupt.last != index);
        inside(previous) || inside(last)
    }

    /// The index at which a conflict at `index` starts. If the last entry of a corrupt range differs, any of them may.
    pub(crate) fn start_of_conflict(&self, index: Index) -> Index {
        self.corrupt_range_at(index).map_or(index, |corrupt| corrupt.first)
    }

    pub(crate) fn drop_corrupt_ranges_after(&mut self, last: Index) {
        let count = self.recovery.corrupt_ranges.len();
        self.recovery.corrupt_ranges.retain(|corrupt| corrupt.last <= last);
        if self.recovery.corrupt_ranges.len() < count {
            self.recovery.repair_request_count = 0;
        }
    }

    /// Drops the corrupt entries up to `index`, which a snapshot now covers.
    pub(crate) fn drop_corrupt_ranges_up_to(&mut self, index: Index) {
        self.recovery.corrupt_ranges.retain_mut(|corrupt| {
            corrupt.first = corrupt.first.max(index.next());
            corrupt.first <= corrupt.last
        });
        self.recovery.repair_request_count = 0;
    }

    /// The first corrupt entry, if no peer can repair it and it is known to be committed. The leader may still
    /// overwrite an uncommitted one.
    pub(crate) fn first_irreparable(&self) -> Option<Index> {
        self.first_unanswered_repair().filter(|first| *first <= self.log.commit)
    }

    fn first_unanswered_repair(&self) -> Option<Index> {
        let corrupt_ranges = &self.recovery.corrupt_ranges;
        let request_count_max = REQUESTS_PER_PEER_MAX * self.repair_peers().count() * corrupt_ranges.len();
        let is_exhausted = self.recovery.repair_request_count >= request_count_max;
        corrupt_ranges.iter().map(|corrupt| corrupt.first).min().filter(|_| is_exhausted)
    }

    /// The suspect tail that would result from discarding the corrupt entries, or `None` if they should not be
    /// discarded. The driver must persist it before calling [`Raft::discard_corrupt_tail`].
    pub fn irreparable_tail(&self) -> Option<SuspectTail> {
        let first = self.first_unanswered_repair()?;
        let has_leader = self.role == Role::Follower && self.has_recent_leader() && !self.is_installing();
        let own = SuspectTail { last_term: self.log.last_term(), last_index: self.log.last() };
        (has_leader && first > self.log.commit).then(|| self.with_suspect_tail(own))
    }

    /// Discards the corrupt entries and all later ones, so that the leader can replace them.
    pub fn discard_corrupt_tail(&mut self) {
        let suspect_tail = self.irreparable_tail().expect("the driver checked irreparable_tail");
        let first = self.first_unanswered_repair().expect("implied by irreparable_tail");
        self.note_suspect_tail(suspect_tail);
        self.truncate(Index::new(first.get() - 1));
        self.finish_input();
    }

    /// Whether any entry up to `index` is missing, uncommitted or corrupt here, so that a snapshot would help.
    pub fn lacks_entries_up_to(&self, index: Index) -> bool {
        index > self.log.commit || self.recovery.corrupt_ranges.iter().any(|corrupt| corrupt.first <= index)
    }

    /// Whether the log continues the snapshot whose last entry is `snapshot`, as far as this replica can tell. If not,
    /// the log ends before that entry or conflicts with it, and must be discarded.
    pub fn continues_after(&self, snapshot: EntryId) -> bool {
        if snapshot.index <= self.log.commit || snapshot.index > self.log.last() {
            return snapshot.index <= self.log.commit;
        }
        match (self.known_chain(snapshot.index), self.corrupt_range_at(snapshot.index)) {
            (Some(chain), _) => chain == snapshot.chain,
            (None, None) => self.log.term(snapshot.index) == Some(snapshot.term),
            // The entry after the corrupt range has a known term, and terms never decrease.
            (None, Some(corrupt)) => self.log.term(corrupt.last.next()) >= Some(snapshot.term),
        }
    }

    /// The replicas to ask for corrupt entries, including this one.
    fn repair_peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        let unknown = self.recovery.unknown_peers.iter().filter(|id| self.progress_index(*id).is_none());
        self.progress.iter().map(|member| member.id).chain(unknown)
    }

    /// Remembers the sender of a message as a source of repairs.
    pub(crate) fn note_repair_peer(&mut self, id: NodeId) {
        let is_new = |id| self.progress_index(id).is_none() && !self.recovery.unknown_peers.contains(id);
        if self.has_corrupt_entries() && id.is_some() && is_new(id) && self.recovery.unknown_peers.insert(id)
        {
            self.recovery.repair_request_count = 0;
        }
    }

    pub(crate) fn tick_repairs(&mut self) {
        if !self.has_corrupt_entries() || self.is_installing() {
            return;
        }
        self.tick_incoming();
        self.recovery.repair_ticks += 1;
        let peer_count = self.repair_peers().count();
        if self.recovery.repair_ticks < self.options.heartbeat_ticks || peer_count == 0 {
            return;
        }
        self.recovery.repair_ticks = 0;
        // For each range, the peers are asked round-robin. Those that have the entry respond.
        let which = self.recovery.repair_request_count / peer_count % self.recovery.corrupt_ranges.len();
        let corrupt = self.recovery.corrupt_ranges[which];
        self.recovery.repair_peer = (self.recovery.repair_peer + 1) % peer_count;
        let to = self.repair_peers().nth(self.recovery.repair_peer).expect("the index is below the count");
        self.recovery.repair_request_count = self.recovery.repair_request_count.saturating_add(1);
        if to != self.id {
            self.request_repair(to, corrupt);
        }
    }

    fn request_repair(&mut self, to: NodeId, corrupt: CorruptRange) {
        let is_stuck = !self.has_recent_leader() && self.first_irreparable().is_some();
        let wants_snapshot = is_stuck && self.live_incoming_snapshot().is_none();
        self.send(
            to,
            Body::RepairRequest { index: corrupt.last, chain: corrupt.chain_of_last, wants_snapshot },
        );
    }

    /// Repairs committed entries with the copies in an append, since the leader's committed entries are the same.
    pub(crate) fn repair_from_append(&mut self, append: &Append, entries: &[EntryMeta]) {
        if !self.has_corrupt_entries() || append.last_chain.is_none() {
            return;
        }
        let commit = self.log.commit;
        for entry in entries.iter().filter(|entry| entry.index <= commit) {
            let corrupt_ranges = &mut self.recovery.corrupt_ranges;
            let Some(at) = corrupt_ranges.iter().position(|corrupt| corrupt.first == entry.index) else {
                continue;
            };
            let is_last = corrupt_ranges[at].last == entry.index;
            if is_last && corrupt_ranges[at].chain_of_last != entry.chain {
                continue;
            }
            if is_last {
                corrupt_ranges.swap_remove(at);
            } else {
                corrupt_ranges[at].first = entry.index.next();
            }
            self.restore(entry);
        }
    }

    fn restore(&mut self, entry: &EntryMeta) {
        self.recovery.repair_request_count = 0;
        self.log.repair(entry);
        self.output.log.push(LogOperation::Repair { index: entry.index, chain: entry.chain });
    }

    pub(crate) fn on_repair_request(
        &mut self,
        from: NodeId,
        index: Index,
        chain: Chain,
        wants_snapshot: bool,
    ) {
        let in_log = index > self.log.base().index && index <= self.log.durable;
        // If the chain value is not cached, the requester verifies the entry itself.
        let may_match = self.log.chain(index).is_none_or(|own| own == chain);
        if in_log && may_match && !self.is_corrupt_at(index) {
            self.send(from, Body::RepairReply { index, chain });
        } else if wants_snapshot {
            self.offer_snapshot_without_leader(from);
        }
    }

    pub(crate) fn on_repair_reply(
        &mut self,
        from: NodeId,
        index: Index,
        chain: Chain,
        entries: &[EntryMeta],
    ) {
        let [entry] = entries else { return };
        let is_requested = |corrupt: &CorruptRange| corrupt.last == index && corrupt.chain_of_last == chain;
        let Some(at) = self.recovery.corrupt_ranges.iter().position(is_requested) else { return };
        // Do not repair during a snapshot installation: entries that the snapshot covers must no longer be applied.
        if entry.index != index || entry.chain != chain || self.is_installing() {
            return;
        }
        self.restore(entry);
        let corrupt = &mut self.recovery.corrupt_ranges[at];
        if corrupt.first == index {
            self.recovery.corrupt_ranges.swap_remove(at);
            return;
        }
        corrupt.last = Index::new(index.get() - 1);
        corrupt.chain_of_last = entry.chain_before;
        // The same peer probably has the previous entry too.
        let corrupt = *corrupt;
        self.request_repair(from, corrupt);
    }
}
