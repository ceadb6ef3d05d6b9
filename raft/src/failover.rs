//! Failover: half of the voters start the next generation without the other half, and keep every committed entry.
//!
//! Raft only needs any two quorums to intersect. If the *survivors* are at least half of the voters, together they
//! intersect every majority, so they can act as one more quorum:
//!
//! 1. On an operator's order, a survivor counts the unanimous votes and acknowledgments of the survivors as a quorum.
//!    Voters need no order, and the usual rules for their logs and disks apply. The order is not stored, and expires.
//! 2. The leader appends a [`Transition::Failover`](crate::Transition::Failover) entry, which makes the survivors the
//!    only members. Whoever leads, this entry commits only when every intact survivor has stored it.
//! 3. A survivor enters the next generation when it applies the entry. One that has only stored it follows the others
//!    there. Any other replica is superseded, as after a forced recovery.
//!
//! Up to step 3 the group is an ordinary one, so a crash or the return of the other half needs no cleanup.
//!
//! The two halves do not intersect each other. The operator must not give the order to both.

use tidemill_core::ids::{Index, Term};

use crate::generation::{generation_of, next_generation};
use crate::ids::NodeId;
use crate::member_set::MemberSet;
use crate::progress::Progress;
use crate::raft::Raft;

/// An order expires after this many election timeouts unless it is repeated.
const ORDER_TIMEOUT_COUNT: u32 = 8;

/// The failover state of one replica.
#[derive(Debug, Default)]
pub(crate) struct Failover {
    /// The survivors of the current order, and the ticks until it expires.
    order: Option<(MemberSet, u32)>,
    /// The last failover entry in the log that is not applied, and the voters that it names.
    entry: Option<(Index, MemberSet)>,
}

impl Raft {
    /// Lets `survivors` act as a quorum, or renews that order. It is ignored while the group has an ordinary leader.
    ///
    /// The caller must have checked that they are at least half of each set of voters, in the applied configuration and
    /// after each later change in the log. The order ends when the log may change, because that invalidates the check.
    pub fn order_failover(&mut self, survivors: MemberSet) {
        let is_needed = self.failover.order.is_some() || !self.has_recent_leader();
        if is_needed && survivors.contains(self.id) && self.may_vote() && self.may_campaign() {
            let ticks = self.options.election_ticks.saturating_mul(ORDER_TIMEOUT_COUNT);
            self.failover.order = Some((survivors, ticks));
        }
    }

    /// Ends the order, if there is one.
    pub fn cancel_failover(&mut self) {
        self.failover.order = None;
    }

    /// The survivors of the current order.
    pub fn survivors(&self) -> Option<&MemberSet> {
        self.failover.order.as_ref().map(|(survivors, _)| survivors)
    }

    /// Sets the last unapplied failover entry of the log and its voters. Call it before the next input when that changes.
    pub fn set_failover_entry(&mut self, entry: Option<(Index, MemberSet)>) {
        self.failover.entry = entry;
    }

    /// Enters the generation after that of `term`, in which a failover entry that names this replica was written. Call
    /// it when that entry is applied, also during the replay at a start.
    pub fn complete_failover(&mut self, term: Term) {
        if self.hard_state.term < next_generation(term) {
            self.become_follower(next_generation(term), NodeId::NONE);
        }
        self.cancel_failover();
        self.finish_input();
    }

    pub(crate) fn tick_failover(&mut self) {
        match &mut self.failover.order {
            Some((_, ticks)) if *ticks > 0 => *ticks -= 1,
            order => *order = None,
        }
    }

    /// Whether there is an order, and all of its survivors meet `condition`.
    pub(crate) fn all_survivors(&self, condition: impl Fn(&Progress) -> bool) -> bool {
        let meets = |id| self.progress_index(id).is_some_and(|at| condition(&self.progress[at]));
        self.survivors().is_some_and(|survivors| survivors.iter().all(meets))
    }

    /// The index that may be committed, if a majority has stored the log up to `by_majority`.
    pub(crate) fn committable(&self, by_majority: u64) -> u64 {
        let stored_by_all = |members: &MemberSet| {
            // A survivor that has lost its disk since has no log to protect, and gets no snapshot while it is a voter.
            let all = members.iter().map(|id| self.progress_index(id).map(|at| &self.progress[at]));
            let intact = all.filter(|member| member.is_none_or(|it| !it.amnesiac));
            intact.map(|member| member.map_or(0, |it| it.matched.get())).min().unwrap_or(0)
        };
        let survivors = self.survivors().filter(|_| self.all_survivors(|member| !member.amnesiac));
        let by_quorum = by_majority.max(survivors.map_or(0, stored_by_all));
        match self.current_failover_entry() {
            Some((index, voters)) => by_quorum.min(stored_by_all(voters).max(index.get() - 1)),
            None => by_quorum,
        }
    }

    /// Whether an entry in the log takes this replica to the generation of `term`.
    pub(crate) fn survives_into(&self, term: Term) -> bool {
        generation_of(term) == generation_of(self.hard_state.term) + 1
            && self.current_failover_entry().is_some_and(|(_, voters)| voters.contains(self.id))
    }

    /// The unapplied failover entry, if it ends the current generation.
    fn current_failover_entry(&self) -> Option<&(Index, MemberSet)> {
        let is_current = |term| generation_of(term) == generation_of(self.hard_state.term);
        self.failover.entry.as_ref().filter(|(index, _)| self.log.term(*index).is_some_and(is_current))
    }
}
