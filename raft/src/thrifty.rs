//! Thrifty replication: new entries are sent immediately only to the *eager* followers, which completed the quorum for
//! the last commit. The others receive them shortly afterward, batched into one message and one write. If an eager
//! follower falls behind, another one completes the next quorum and takes its place.
//!
//! The "thrifty" mode of Moraru, Andersen, Kaminsky: There Is More Consensus in Egalitarian Parliaments, SOSP 2013,
//! with the others in reserve instead of idle.

use crate::output::Role;
use crate::progress::{Progress, ProgressState};
use crate::raft::Raft;

/// Entries are no longer deferred once a follower has more than this many to receive.
const WAITING_ENTRY_COUNT_MAX: u64 = 64;

impl Raft {
    /// After a commit, chooses enough eager followers for a quorum from those that have the last committed entry.
    pub(crate) fn choose_eager_followers(&mut self) {
        if !self.options.defer_commits {
            return;
        }
        let count = self.progress.len();
        let own = self.progress_index(self.id).unwrap_or(0);
        let is_joint = self.configuration.is_joint();
        let mut missing = if is_joint { count } else { self.configuration.voters.len() / 2 + 1 };
        for at in (own..count).chain(0..own) {
            let member = &mut self.progress[at];
            let is_caught_up = !member.learner && !member.amnesiac && member.matched >= self.log.commit;
            member.is_eager = missing > 0 && (is_caught_up || is_joint);
            missing -= usize::from(member.is_eager);
        }
    }

    /// Whether the entries for the member at `at` can wait for [`Raft::send_deferred`].
    pub(crate) fn is_deferrable(&self, at: usize) -> bool {
        let member = &self.progress[at];
        let waiting = self.log.last().next().distance_from(member.next);
        self.is_deferred(member)
            && waiting <= WAITING_ENTRY_COUNT_MAX
            && self.sendable(member.next).1 < self.options.append_bytes_max / 4
    }

    fn is_deferred(&self, member: &Progress) -> bool {
        self.options.defer_commits
            && !member.is_eager
            && member.state == ProgressState::Replicate
            && member.id != self.transferee
    }

    /// Whether any follower has deferred entries, or has not been sent the current commit index.
    pub fn has_deferred_messages(&self) -> bool {
        let lacks = |member: &Progress| {
            let waits = member.next <= self.log.last() && self.is_deferred(member);
            !member.is_paused() && (waits || member.can_bump_commit(self.log.commit))
        };
        self.role == Role::Leader && self.progress.iter().any(|member| member.id != self.id && lacks(member))
    }

    /// Sends the deferred entries and commit indexes (`defer_commits`).
    pub fn send_deferred(&mut self) {
        if self.role != Role::Leader || self.health.is_silent() {
            return;
        }
        for at in 0..self.progress.len() {
            if self.progress[at].id == self.id {
                continue;
            }
            // Bounded by the window.
            while self.send_append(at, false) {}
            if self.progress[at].can_bump_commit(self.log.commit) {
                self.send_append(at, true);
            }
        }
        self.finish_input();
    }
}
