//! What the leader does about the members of its group. Each change is an entry of the log, and one change is under way
//! at a time.
//!
//! The leader brings the group to what the catalog wants by itself:
//!
//! - It makes a learner of a voter that lost its disk, and of a replica that the group lacks.
//! - It makes voters of learners that have all of the log. The same change removes voters that belong elsewhere.
//! - A leader that belongs elsewhere itself hands leadership over when all others are where they should be. The next
//!   leader then removes it.

use tidemill_raft::{Change, NodeId, Progress, ProgressState, Raft, generation_of};

use super::Membership;

/// A learner that lacks no more entries than this is made a voter.
const CAUGHT_UP_ENTRY_COUNT: u64 = 64;
/// A majority of a new group has had the entry that made it for this many ticks: long enough for news of its commit.
const SETTLED_TICK_COUNT: u32 = 8;

/// What the leader does next for its group.
pub(crate) enum MemberStep {
    /// Nothing, or a member has to catch up first.
    None,
    /// Change the group.
    Change(Vec<Change>),
    /// Hand leadership to this member, which stays in the group.
    HandOver(NodeId),
}

impl Membership {
    /// Whether the group is what the catalog wants, and a majority of it has known that for long enough.
    pub(crate) fn has_settled(&self, raft: &Raft, is_alone: bool) -> bool {
        self.is_as_wanted(raft) && (self.settled_ticks >= SETTLED_TICK_COUNT || is_alone)
    }

    /// Whether all who should vote do, and no change is under way.
    pub(crate) fn is_complete(&self, raft: &Raft) -> bool {
        let configuration = raft.configuration();
        let all_vote = self.target.iter().all(|member| configuration.voters.contains(member));
        all_vote && !configuration.is_joint() && self.changes.is_empty()
    }

    fn is_as_wanted(&self, raft: &Raft) -> bool {
        let configuration = raft.configuration();
        let is_plain = !configuration.is_joint() && configuration.learners.is_empty();
        is_plain && configuration.voters == self.target && self.changes.is_empty()
    }

    /// Counts for how long a majority of the new group has had the entry that made it. Members that do not have it
    /// could still need the votes of those that left.
    fn count_settled_tick(&mut self, raft: &Raft) {
        let configured_at = self.configured_at;
        let knows = |member: &&Progress| !member.learner && member.matched.get() >= configured_at;
        let count = raft.progress().iter().filter(knows).count();
        let is_known = self.is_as_wanted(raft) && 2 * count > self.target.len();
        self.settled_ticks = if is_known { self.settled_ticks.saturating_add(1) } else { 0 };
    }

    /// The next step of a leader that serves; asked once a tick.
    pub(crate) fn next_step(&mut self, raft: &Raft) -> MemberStep {
        self.count_settled_tick(raft);
        let changes = self.next_changes(raft);
        if !changes.is_empty() {
            return MemberStep::Change(changes);
        }
        self.next_leader(raft).map_or(MemberStep::None, MemberStep::HandOver)
    }

    /// The next change on the way from the group as it is to the one that it should be.
    fn next_changes(&self, raft: &Raft) -> Vec<Change> {
        let last = raft.log().last();
        let (configuration, progress, me) = (raft.configuration(), raft.progress(), raft.id());
        let has_lost_disk = |member: &&Progress| {
            // A learner that is told to rejoin needs an entry that was not there when it said what it lost.
            member.amnesiac && (!member.learner || last < member.rejoin_from)
        };
        if let Some(member) = progress.iter().find(has_lost_disk) {
            return vec![Change::Learner(member.id)];
        }
        if let Some(missing) = self.target.iter().find(|id| !configuration.contains(*id)) {
            return vec![Change::Learner(missing)];
        }
        if let Some(unwanted) = configuration.learners.iter().find(|id| !self.target.contains(*id)) {
            return vec![Change::Remove(unwanted)];
        }
        let is_ready = |member: &&Progress| {
            has_caught_up(member, raft) && member.learner && self.target.contains(member.id)
        };
        let ready: Vec<NodeId> = progress.iter().filter(is_ready).map(|member| member.id).collect();
        let can_vote = |id: NodeId| configuration.voters.contains(id) || ready.contains(&id);
        if !self.target.iter().all(can_vote) {
            // Two voters survive no failure, so a growing group goes from one voter to three. After a forced recovery or a
            // restore, a third replica may never come, and a second copy of the data matters more.
            let is_growing = configuration.voters.len() == 1 && generation_of(raft.hard_state().term) == 0;
            if is_growing {
                return ready.iter().filter(|_| ready.len() >= 2).map(|id| Change::Voter(*id)).collect();
            }
            return ready.first().map(|id| Change::Voter(*id)).into_iter().collect();
        }
        // The leader goes last, when a member that stays leads.
        let leaves = |id: &NodeId| !self.target.contains(*id) && *id != me;
        let removals = configuration.voters.iter().filter(leaves).map(Change::Remove);
        ready.iter().map(|id| Change::Voter(*id)).chain(removals).collect()
    }

    /// Who leads instead of a leader that does not belong to the group any more, once nothing else is left to be done.
    fn next_leader(&self, raft: &Raft) -> Option<NodeId> {
        let configuration = raft.configuration();
        let all_vote = self.target.iter().all(|id| configuration.voters.contains(id));
        if !all_vote || self.target.contains(raft.id()) || raft.is_transferring() {
            return None;
        }
        let is_fit = |member: &&Progress| self.target.contains(member.id) && has_caught_up(member, raft);
        raft.progress().iter().filter(is_fit).max_by_key(|member| member.matched).map(|member| member.id)
    }
}

/// Whether a member has nearly all of the log, as far as it was heard lately.
fn has_caught_up(member: &Progress, raft: &Raft) -> bool {
    let last = raft.log().last();
    let is_near = last.distance_from(member.matched.min(last)) <= CAUGHT_UP_ENTRY_COUNT;
    is_near && !member.amnesiac && member.state == ProgressState::Replicate && member.recently_active
}
