//! The invariants that relate the components of a replica. The simulator checks them between the turns of a shard.
//!
//! ```text
//! snapshot, start of the log  <=  min(applied, committed)       applied, committed, durable  <=  last
//! ```
//!
//! The applied, commit and durable indexes have no fixed order among themselves. A leader applies entries before they
//! are committed, and a quorum can commit an entry before it is durable locally.
//!
//! Raft can be ahead of the partition between turns: applying a configuration change in [`Partition::work`] may advance
//! Raft's commit index or depose the leader, and the next pump handles that output.

use tidemill_core::ids::Index;
use tidemill_core::invariant::{Violation, ensure};
use tidemill_raft::{PendingEntry, Role};

use crate::Partition;

impl Partition {
    /// Checks the invariants of this replica, including Raft's. It performs no I/O, reads no tables, and allocates only
    /// if it fails. It may be called between any two turns, even after a fatal error.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn validate(&self) -> Result<(), Violation> {
        let raft = &self.consensus.raft;
        raft.validate()?;

        let (journal, raft_log) = (self.log.journal(), raft.log());
        let (applied, committed, last) = (self.state.applied(), self.log.committed(), self.log.last_index());
        let (first, durable) = (journal.first_index().get(), journal.durable_index().get());
        // The entries up to this index can no longer be rolled back.
        let finalized = applied.min(committed);
        let is_leader = self.consensus.is_leader();

        // The order of the indexes. Nothing that a rollback or a restart needs has been compacted.
        ensure!(applied <= last && committed <= last && durable <= last, applied, committed, durable, last);
        ensure!(!self.log.is_cached(last + 1), last);
        let (base, snapshot) = (self.log.base_index(), self.snapshot_status().newest_index);
        ensure!(base <= finalized && snapshot <= finalized, base, snapshot, finalized);
        ensure!(first <= finalized + 1, first, finalized);

        // The partition follows Raft, and Raft acknowledges only entries that are in the journal or a snapshot.
        ensure!(committed <= raft_log.commit().get(), committed, raft_log.commit());
        ensure!(raft_log.applied().get() == finalized, raft_log.applied(), finalized);
        ensure!(raft_log.durable().get() <= durable.max(base), raft_log.durable(), durable, base);
        let (term, stored_term) = (self.consensus.term(), self.hard_state.latest().state.term);
        ensure!(stored_term <= term, stored_term, term);
        self.membership.validate(raft, finalized, last)?;

        // Only a leader has uncommitted state or queued commands.
        let term_start = self.consensus.term_start;
        if is_leader {
            ensure!(term_start <= last, term_start, last);
        } else {
            ensure!(term_start == 0, term_start);
            ensure!(applied <= committed, applied, committed);
        }
        ensure!(self.state.oldest_uncommitted_ns().is_none() || applied > committed, applied, committed);
        self.state.pending.validate(if is_leader { last } else { committed })?;
        let held_request = self.engine().held_commands().next().map(|it| it.request_id);
        ensure!(is_leader || held_request.is_none(), held_request);
        // Digests of a state that was rolled back would report a false divergence.
        ensure!(self.consistency.last_index() <= applied, self.consistency.last_index(), applied);

        // After a fatal error, Raft's log operations are skipped, and an entry may be partially applied.
        if self.consensus.has_ever_failed() {
            return Ok(());
        }

        // Raft and the journal have the same log. The chain value of a corrupt entry is unknown.
        ensure!(raft_log.last().get() == last, raft_log.last(), last);
        if let Some(chain) = raft_log.chain(raft_log.last())
            && raft_log.last() > raft_log.base().index
            && raft.corrupt_ranges().is_empty()
        {
            ensure!(chain.get() == journal.last_chain(), chain, journal.last_chain(), last);
        }

        // A serving leader has applied all records, so that its next entry continues their positions.
        let (position, log_position) = (self.engine().next_position(), journal.next_position().get());
        ensure!(position <= log_position, position, log_position);
        if applied == last || self.is_serving() {
            ensure!(position == log_position, position, log_position, applied, last);
        }

        if raft.leadership().role == Role::Leader {
            ensure!(is_leader, term);
            ensure!(!self.membership.ignores_consensus(), self.membership.join.state());
            ensure!(
                (term_start == 0) == (raft.pending_entry() == Some(PendingEntry::TermStart)),
                term_start,
                raft.pending_entry()
            );
            // The term is unknown once the entry has been compacted.
            let start_term = raft_log.term(Index::new(term_start)).filter(|_| term_start > 0);
            ensure!(start_term.is_none_or(|start_term| start_term == term), term_start, start_term, term);
        }
        Ok(())
    }
}
