//! Membership changes. A change takes effect when its entry is applied, so at the same index on every replica.

use tidemill_core::ids::Index;

use crate::confchange::{ChangeError, Changer, fresh_progress};
use crate::configuration::{Configuration, ConfigurationChange};
use crate::ids::NodeId;
use crate::inflights::Inflights;
use crate::output::{PendingEntry, Role};
use crate::raft::Raft;

impl Raft {
    /// Applies the change in a committed entry. Call it before [`Raft::applied`] for that entry. An invalid change has
    /// no effect on any replica.
    pub fn apply_change(&mut self, change: &ConfigurationChange) -> Result<Configuration, ChangeError> {
        let changer = Changer {
            configuration: self.configuration,
            progress: self.progress.clone(),
            last_index: self.log.last(),
            inflights: self.fresh_inflights(),
        };
        let changed = changer.change(change)?;
        self.configuration = changed.configuration;
        self.progress = changed.progress;
        self.configuration_changed();
        self.finish_input();
        Ok(self.configuration)
    }

    fn fresh_inflights(&self) -> Inflights {
        Inflights::new(self.options.inflight_count_max, self.options.inflight_bytes_max)
    }

    /// Adopts the configuration of an installed snapshot.
    pub(crate) fn replace_configuration(&mut self, configuration: &Configuration) {
        assert!(self.role != Role::Leader, "a leader must not install a snapshot");
        self.cancel_failover();
        self.configuration = *configuration;
        self.progress = fresh_progress(configuration, self.log.last(), &self.fresh_inflights());
    }

    fn configuration_changed(&mut self) {
        let is_voter = self.configuration.is_voter(self.id);
        // A candidate steps down too, or the remaining voters could still elect it.
        if !is_voter && self.role != Role::Follower && self.options.step_down_on_removal {
            self.become_follower(self.hard_state.term, NodeId::NONE);
        }
        if !is_voter || self.role != Role::Leader {
            return;
        }
        // The quorum may be smaller now, and new members need to be probed.
        if self.maybe_commit() {
            self.release_early_reads();
            self.broadcast_append();
            if self.transfer_awaits_commit {
                self.maybe_finish_transfer();
            }
        } else {
            for at in 0..self.progress.len() {
                if self.progress[at].id != self.id {
                    self.send_append(at, false);
                }
            }
        }
        if !self.configuration.is_voter(self.transferee) {
            self.transferee = NodeId::NONE;
        }
        self.confirm_reads();
    }

    pub(crate) fn leave_joint_when_applied(&mut self) {
        let due = self.configuration.auto_leave && self.log.applied >= self.pending_configuration;
        if due && self.role == Role::Leader && self.pending_entry.is_none() && !self.transferee.is_some() {
            self.pending_entry = Some(PendingEntry::LeaveJoint);
            // Block further changes until that entry is applied.
            self.pending_configuration = Index::new(self.log.last().get() + 1);
        }
    }
}
