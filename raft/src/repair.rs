//! Repair of single damaged entries by any replica that has them. The chain value identifies an entry, so neither
//! leader nor term is needed. A range is repaired from its end, because each entry knows the chain value of the one
//! before it.
//!
//! A replica cannot apply the membership changes in or behind a damaged range, so its configuration may lack the replicas
//! that have the entries. It therefore also asks every replica from which it receives a message, such as a vote request.
//!
//! Logs are compacted behind snapshots, so it can happen that no replica has an entry any more. After asking in vain,
//! the damaged replica tells its leader that its log ends before that entry. The leader then sends it the log or a
//! snapshot, as to any replica that lags. Its own log behind the snapshot stays, since a quorum may need it. Without a
//! leader the replica borrows a snapshot from any other one. It may be the only one with the end of the log, and then
//! no leader can be elected before it is repaired.
//!
//! An uncommitted entry can be missing everywhere for another reason: its leader was replaced before it had sent the
//! entry to others. Nobody can tell whether the new leader's log has the same entry, so that leader cannot send what
//! follows it either. The damaged entries are given up with all entries behind them, which become a suspect tail
//! (`recovery.rs`).

use tidemill_core::ids::Index;

use crate::entry::{EntryId, EntryMeta};
use crate::ids::{Chain, NodeId};
use crate::message::{Append, Body};
use crate::options::{Damage, SuspectTail};
use crate::output::{LogOperation, Role};
use crate::raft::Raft;

/// Each member is asked so often for an entry before the entry counts as gone. Messages get lost.
const REQUESTS_OF_EACH_MAX: usize = 4;

impl Raft {
    /// Ranges that are not repaired yet.
    pub fn damages(&self) -> &[Damage] {
        &self.recovery.damages
    }

    pub(crate) fn is_damaged(&self) -> bool {
        !self.recovery.damages.is_empty()
    }

    pub(crate) fn is_damaged_at(&self, index: Index) -> bool {
        self.damage_at(index).is_some()
    }

    fn damage_at(&self, index: Index) -> Option<&Damage> {
        self.recovery.damages.iter().find(|damage| damage.first <= index && index <= damage.last)
    }

    /// The chain value at `index`, where it is known and the entry is not damaged.
    pub(crate) fn known_chain(&self, index: Index) -> Option<Chain> {
        match self.damage_at(index) {
            Some(damage) => (damage.last == index).then_some(damage.chain_of_last),
            None => self.log.chain(index),
        }
    }

    /// Whether an append begins or ends among damaged entries. It cannot be told whether it fits before they are
    /// repaired.
    pub(crate) fn touches_damage(&self, append: &Append) -> bool {
        let (previous, last) = (append.previous_index, append.last_index());
        let inside = |index: Index| self.damage_at(index).is_some_and(|damage| damage.last != index);
        inside(previous) || inside(last)
    }

    /// Where a conflict at `index` begins. When the last entry of a damaged range differs, all of the range may differ.
    pub(crate) fn start_of_damage(&self, index: Index) -> Index {
        self.damage_at(index).map_or(index, |damage| damage.first)
    }

    pub(crate) fn forget_damage_behind(&mut self, last: Index) {
        let count = self.recovery.damages.len();
        self.recovery.damages.retain(|damage| damage.last <= last);
        if self.recovery.damages.len() < count {
            self.recovery.repair_request_count = 0;
        }
    }

    /// A snapshot stands for all up to `index`.
    pub(crate) fn forget_damage_up_to(&mut self, index: Index) {
        self.recovery.damages.retain_mut(|damage| {
            damage.first = damage.first.max(index.next());
            damage.first <= damage.last
        });
        self.recovery.repair_request_count = 0;
    }

    /// The first damaged entry, when no replica can repair it. An entry that is not known to be committed is left out:
    /// the leader may still replace it.
    pub(crate) fn first_irreparable(&self) -> Option<Index> {
        self.first_unanswered_repair().filter(|first| *first <= self.log.commit)
    }

    fn first_unanswered_repair(&self) -> Option<Index> {
        let damages = &self.recovery.damages;
        let request_count_max = REQUESTS_OF_EACH_MAX * self.repair_peers().count() * damages.len();
        let in_vain = self.recovery.repair_request_count >= request_count_max;
        damages.iter().map(|damage| damage.first).min().filter(|_| in_vain)
    }

    /// The suspect tail that remains when this replica gives up its damaged entries; `None` while it has no reason to
    /// do so. The driver stores it for the next start, then calls [`Raft::discard_damaged_tail`].
    pub fn irreparable_tail(&self) -> Option<SuspectTail> {
        let first = self.first_unanswered_repair()?;
        let is_fed = self.role == Role::Follower && self.has_recent_leader() && !self.is_installing();
        let own = SuspectTail { last_term: self.log.last_term(), last_index: self.log.last() };
        (is_fed && first > self.log.commit).then(|| self.with_suspect_tail(own))
    }

    /// Drops the damaged entries and all behind them, for the leader to replace.
    pub fn discard_damaged_tail(&mut self) {
        let suspect_tail = self.irreparable_tail().expect("the driver asked before");
        let first = self.first_unanswered_repair().expect("they are hopeless");
        self.note_suspect_tail(suspect_tail);
        self.truncate(Index::new(first.get() - 1));
        self.settle();
    }

    /// Whether a snapshot of all up to `index` holds anything that is not here.
    pub fn lacks_entries_up_to(&self, index: Index) -> bool {
        index > self.log.commit || self.recovery.damages.iter().any(|damage| damage.first <= index)
    }

    /// Whether the log continues the snapshot whose last entry is `snapshot`, as far as this replica can tell. If not,
    /// the log ends before that entry or holds another one there, and nothing behind it counts.
    pub fn continues_after(&self, snapshot: EntryId) -> bool {
        if snapshot.index <= self.log.commit || snapshot.index > self.log.last() {
            return snapshot.index <= self.log.commit;
        }
        match (self.known_chain(snapshot.index), self.damage_at(snapshot.index)) {
            (Some(chain), _) => chain == snapshot.chain,
            (None, None) => self.log.term(snapshot.index) == Some(snapshot.term),
            // The entry behind the damage has a known term, and terms never go down.
            (None, Some(damage)) => self.log.term(damage.last.next()) >= Some(snapshot.term),
        }
    }

    /// The replicas that are asked for damaged entries, including this one.
    fn repair_peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        let unknown = self.recovery.unknown_peers.iter().filter(|id| self.progress_index(*id).is_none());
        self.progress.iter().map(|member| member.id).chain(unknown)
    }

    /// Remembers the sender of a message as a source of repairs.
    pub(crate) fn note_repair_peer(&mut self, id: NodeId) {
        let is_new = |id| self.progress_index(id).is_none() && !self.recovery.unknown_peers.contains(id);
        if self.is_damaged() && id.is_some() && is_new(id) && self.recovery.unknown_peers.insert(id) {
            self.recovery.repair_request_count = 0;
        }
    }

    pub(crate) fn tick_repairs(&mut self) {
        if !self.is_damaged() || self.is_installing() {
            return;
        }
        self.tick_incoming();
        self.recovery.repair_ticks += 1;
        let peer_count = self.repair_peers().count();
        if self.recovery.repair_ticks < self.options.heartbeat_ticks || peer_count == 0 {
            return;
        }
        self.recovery.repair_ticks = 0;
        // For each range, all peers are asked in turn. Those that have the entry respond.
        let which = self.recovery.repair_request_count / peer_count % self.recovery.damages.len();
        let damage = self.recovery.damages[which];
        self.recovery.repair_peer = (self.recovery.repair_peer + 1) % peer_count;
        let to = self.repair_peers().nth(self.recovery.repair_peer).expect("the index is below the count");
        self.recovery.repair_request_count = self.recovery.repair_request_count.saturating_add(1);
        if to != self.id {
            self.ask_for(to, damage);
        }
    }

    fn ask_for(&mut self, to: NodeId, damage: Damage) {
        let is_stuck = !self.has_recent_leader() && self.first_irreparable().is_some();
        let wants_snapshot = is_stuck && self.live_incoming_snapshot().is_none();
        self.send(
            to,
            Body::RepairRequest { index: damage.last, chain: damage.chain_of_last, wants_snapshot },
        );
    }

    /// Repairs committed entries from an append: the leader has the same ones.
    pub(crate) fn repair_from_append(&mut self, append: &Append, entries: &[EntryMeta]) {
        if !self.is_damaged() || append.last_chain.is_none() {
            return;
        }
        let commit = self.log.commit;
        for entry in entries.iter().filter(|entry| entry.index <= commit) {
            let damages = &mut self.recovery.damages;
            let Some(at) = damages.iter().position(|damage| damage.first == entry.index) else { continue };
            let is_last = damages[at].last == entry.index;
            if is_last && damages[at].chain_of_last != entry.chain {
                continue;
            }
            if is_last {
                damages.swap_remove(at);
            } else {
                damages[at].first = entry.index.next();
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
        // Where the chain value is forgotten, the asking replica checks the entry by itself.
        let fits = self.log.chain(index).is_none_or(|own| own == chain);
        if in_log && fits && !self.is_damaged_at(index) {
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
        let wanted = |damage: &Damage| damage.last == index && damage.chain_of_last == chain;
        let Some(at) = self.recovery.damages.iter().position(wanted) else { return };
        // No repair during an installation: entries before the snapshot's last one must not be applied any more.
        if entry.index != index || entry.chain != chain || self.is_installing() {
            return;
        }
        self.restore(entry);
        let damage = &mut self.recovery.damages[at];
        if damage.first == index {
            self.recovery.damages.swap_remove(at);
            return;
        }
        damage.last = Index::new(index.get() - 1);
        damage.chain_of_last = entry.chain_before;
        // The same replica probably has the entry before as well.
        let damage = *damage;
        self.ask_for(from, damage);
    }
}
