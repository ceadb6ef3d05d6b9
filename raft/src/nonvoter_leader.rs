//! Lets a replica that does not count toward the quorum lead if it alone has entries that the group needs. It may have
//! lost its disk and received the entries since, or it may have been demoted without the others knowing yet.
//!
//! The voters cannot elect one of themselves in that case: they are missing the entries, or they need the vote of the
//! replica that has them. That replica therefore campaigns, and is elected by voters whose disks are intact and whose
//! logs are not ahead of its own. Its own vote does not count. This preserves one leader per term: an earlier winner of
//! the term, elected with a vote from the lost disk, needed one of the same voters. Their acknowledgments commit its
//! entries (`note_losses`), and it transfers leadership after its first commit.
//!
//! A leader need not be a voter: Ongaro's thesis, section 4.2.2.

use tidemill_core::ids::Index;

use crate::output::Role;
use crate::raft::Raft;

/// A replica that does not count toward the quorum campaigns after this many requests that no leader has served.
const UNSERVED_REQUEST_COUNT_MIN: u32 = 16;

impl Raft {
    /// Counts a request from a leaderless peer: a query for lost entries, or a vote request with an outdated log.
    pub(crate) fn note_unserved_request(&mut self) {
        self.recovery.unserved_request_count = self.recovery.unserved_request_count.saturating_add(1);
    }

    /// Whether this replica's votes and acknowledgments count toward a quorum.
    fn counts_in_quorum(&self) -> bool {
        self.may_vote() && self.configuration.is_voter(self.id)
    }

    /// Whether this replica should campaign although it does not count toward the quorum.
    pub(crate) fn may_lead_without_vote(&self) -> bool {
        let is_needed = self.recovery.unserved_request_count >= UNSERVED_REQUEST_COUNT_MIN
            && self.log.last() > Index::ZERO;
        is_needed && !self.counts_in_quorum() && self.recovery.suspect_tail.is_none()
    }

    /// After a commit, transfers leadership away from a leader that does not count toward the quorum.
    pub(crate) fn transfer_if_nonvoter(&mut self) {
        if self.role == Role::Leader
            && self.recovery.unserved_request_count >= UNSERVED_REQUEST_COUNT_MIN
            && !self.counts_in_quorum()
        {
            self.hand_over();
        }
    }
}
