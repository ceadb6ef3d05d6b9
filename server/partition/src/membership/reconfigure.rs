//! The leader's reconfiguration logic. Each change is a log entry, and only one is in progress at a time.
//!
//! The leader automatically moves the group toward the members in the catalog:
//!
//! - It demotes a voter that lost its disk to a learner, and adds missing members as learners.
//! - It promotes learners that have caught up. The same change removes the departing voters.
//! - If the leader itself is departing, it transfers leadership once all desired members are voters. The next
//!   leader then removes it.

use tidemill_raft::{Change, NodeId, Progress, ProgressState, Raft, generation_of};

use super::Membership;

/// A learner is promoted when it is missing at most this many entries.
const CAUGHT_UP_ENTRY_COUNT: u64 = 64;
/// Ticks for which a majority must have stored a new configuration, which is long enough to learn of its commit.
const SETTLED_TICK_COUNT: u32 = 8;

/// The leader's next reconfiguration step.
pub(crate) enum MemberStep {
    /// Nothing, or a member has to catch up first.
    None,
    /// Propose this configuration change.
    Change(Vec<Change>),
    /// Transfer leadership to this member, which stays in the group.
    HandOver(NodeId),
}

impl Membership {
    /// Whether the group has its desired configuration, and a majority has had it for long enough.
    pub(crate) fn has_settled(&self, raft: &Raft, is_alone: bool) -> bool {
        self.matches_target(raft) && (self.settled_ticks >= SETTLED_TICK_COUNT || is_alone)
    }

    /// Whether all desired members are voters, and no change is in progress.
    pub(crate) fn is_complete(&self, raft: &Raft) -> bool {
        let configuration = raft.configuration();
        let all_vote = self.target.iter().all(|member| configuration.voters.contains(member));
        all_vote && !configuration.is_joint() && self.changes.is_empty()
    }

    fn matches_target(&self, raft: &Raft) -> bool {
        let configuration = raft.configuration();
        let is_plain = !configuration.is_joint() && configuration.learners.is_empty();
        is_plain && configuration.voters == self.target && self.changes.is_empty()
    }

    /// Counts the ticks for which a majority of the new voters has stored the configuration entry. Members without it
    /// could still need the votes of the removed ones.
    fn count_settled_tick(&mut self, raft: &Raft) {
        let configured_at = self.configured_at;
        let knows = |member: &&Progress| !member.learner && member.matched.get() >= configured_at;
        let count = raft.progress().iter().filter(knows).count();
        let is_known = self.matches_target(raft) && 2 * count > self.target.len();
        self.settled_ticks = if is_known { self.settled_ticks.saturating_add(1) } else { 0 };
    }

    /// The next step of a serving leader. Called once per tick.
    pub(crate) fn next_step(&mut self, raft: &Raft) -> MemberStep {
        self.count_settled_tick(raft);
        let changes = self.next_changes(raft);
        if !changes.is_empty() {
            return MemberStep::Change(changes);
        }
        self.next_leader(raft).map_or(MemberStep::None, MemberStep::HandOver)
    }

    /// The next change toward the desired configuration.
    fn next_changes(&self, raft: &Raft) -> Vec<Change> {
        let last = raft.log().last();
        let (configuration, progress, me) = (raft.configuration(), raft.progress(), raft.id());
        let has_lost_disk = |member: &&Progress| {
            // A rejoining learner needs an entry that was appended after it reported its loss.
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
            // Two voters survive no failure, so a growing group goes from one voter to three. After a forced recovery
            // or a restore, a third replica may never come, and a second copy matters more.
            let is_growing = configuration.voters.len() == 1 && generation_of(raft.hard_state().term) == 0;
            if is_growing {
                return ready.iter().filter(|_| ready.len() >= 2).map(|id| Change::Voter(*id)).collect();
            }
            return ready.first().map(|id| Change::Voter(*id)).into_iter().collect();
        }
        // The leader is removed last, by its successor.
        let leaves = |id: &NodeId| !self.target.contains(*id) && *id != me;
        let removals = configuration.voters.iter().filter(leaves).map(Change::Remove);
        ready.iter().map(|id| Change::Voter(*id)).chain(removals).collect()
    }

    /// The successor of a departing leader, once all desired members are voters.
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

/// Whether a member is active and has nearly the entire log.
fn has_caught_up(member: &Progress, raft: &Raft) -> bool {
    let last = raft.log().last();
    let is_near = last.distance_from(member.matched.min(last)) <= CAUGHT_UP_ENTRY_COUNT;
    is_near && !member.amnesiac && member.state == ProgressState::Replicate && member.recently_active
}
