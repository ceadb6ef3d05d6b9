//! Decides which replicas may have the lost entries if the configuration may have changed. A change that is not applied
//! here may be committed, in which case a different quorum may have them. The rules rely on two facts: only one change
//! is in progress at a time, and a new voter was a learner first.

use tidemill_core::ids::Index;

use crate::raft::Raft;
use crate::recovery::Nack;

impl Raft {
    /// Whether `change` is the only unapplied change that any replica knows of, and the configuration is joint. The
    /// change must then leave the joint configuration, because no other change is allowed.
    pub(crate) fn only_leaves_joint(&self, change: Index) -> bool {
        let log = &self.log;
        let is_known = |nack: &Nack| {
            let is_prefix = log.term(nack.last) == Some(nack.last_term);
            is_prefix && nack.unapplied_change.is_none_or(|other| other == change)
        };
        self.configuration.is_joint()
            && log.first_change(log.applied, log.last()) == Some(change)
            && !log.may_change_configuration(change, log.last())
            && self.recovery.nacks.iter().all(is_known)
    }

    /// Whether every replica that could have the lost entries has responded, whatever the current configuration is.
    /// Assumes that all voters have responded.
    pub(crate) fn has_all_responses(&self) -> bool {
        let (log, nacks) = (&self.log, &self.recovery.nacks);
        if log.may_change_configuration(log.applied, log.commit) {
            return false;
        }
        if self.configuration.learners.is_empty() {
            // All members are voters, so this holds if another one of them has lost entries too.
            return nacks.iter().any(|nack| nack.may_have_lost);
        }
        let change = log.first_change(log.applied, log.last());
        let is_only = change.is_some_and(|change| !log.may_change_configuration(change, log.last()))
            && nacks.iter().all(|nack| nack.unapplied_change.is_none() || nack.unapplied_change == change);
        let has_responded = |id| id == self.id || nacks.iter().any(|nack| nack.peer == id);
        is_only && self.configuration.learners.iter().all(has_responded)
    }
}
