//! Validates and applies configuration changes. Equivalent to etcd/raft's `confchange` package, on fixed-size sets.

use thiserror::Error;
use tidemill_core::ids::Index;

use crate::configuration::{Change, Configuration, ConfigurationChange, Transition};
use crate::ids::NodeId;
use crate::inflights::Inflights;
use crate::progress::Progress;
use crate::validate::validate_members;

/// Why a configuration change is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ChangeError {
    /// The configuration is already joint.
    #[error("config is already joint")]
    AlreadyJoint,
    /// The current configuration has no voters.
    #[error("can't make a zero-voter config joint")]
    NoVotersToJoin,
    /// There is no joint configuration to leave.
    #[error("can't leave a non-joint config")]
    NotJoint,
    /// A simple change is not allowed in a joint configuration.
    #[error("can't apply simple config change in joint config")]
    SimpleInJoint,
    /// A simple change affects several voters, so the old and new majorities might not overlap.
    #[error("more than one voter changed without entering joint config")]
    MoreThanOneVoter,
    /// No voter would be left.
    #[error("removed all voters")]
    NoVotersLeft,
    /// A set would exceed [`crate::MEMBER_COUNT_MAX`].
    #[error("more than 16 members")]
    TooManyMembers,
}

/// A working copy of a configuration and of its members' progress, to which changes are applied.
#[derive(Debug, Clone)]
pub struct Changer {
    /// The configuration that is being changed.
    pub configuration: Configuration,
    /// The progress of each member, sorted by ID.
    pub progress: Vec<Progress>,
    /// The index from which new members are probed.
    pub last_index: Index,
    /// An empty window, cloned for each new member.
    pub inflights: Inflights,
}

impl Changer {
    /// Applies `change` with the kind of transition that it specifies.
    pub fn change(self, change: &ConfigurationChange) -> Result<Self, ChangeError> {
        if matches!(change.transition, Transition::Forced | Transition::Failover) {
            self.force(change.steps())
        } else if change.leaves_joint() {
            self.leave_joint()
        } else if let Some(auto_leave) = change.enters_joint() {
            self.enter_joint(auto_leave, change.steps())
        } else {
            self.simple(change.steps())
        }
    }

    /// Replaces the whole configuration, joint or not, with the members that `steps` name.
    pub fn force(mut self, steps: &[Change]) -> Result<Self, ChangeError> {
        self.configuration = Configuration::default();
        self.apply(steps)?;
        let configuration = self.configuration;
        self.progress.retain(|member| configuration.contains(member.id));
        Ok(self.checked())
    }

    /// Changes at most one voter.
    pub fn simple(mut self, steps: &[Change]) -> Result<Self, ChangeError> {
        if self.configuration.is_joint() {
            return Err(ChangeError::SimpleInJoint);
        }
        let before = self.configuration.voters;
        self.apply(steps)?;
        let after = self.configuration.voters;
        let removed = before.iter().filter(|id| !after.contains(*id)).count();
        let added = after.iter().filter(|id| !before.contains(*id)).count();
        if removed + added > 1 {
            return Err(ChangeError::MoreThanOneVoter);
        }
        Ok(self.checked())
    }

    /// Enters a joint configuration, in which decisions need a majority of both the old and the new voters.
    pub fn enter_joint(mut self, auto_leave: bool, steps: &[Change]) -> Result<Self, ChangeError> {
        if self.configuration.is_joint() {
            return Err(ChangeError::AlreadyJoint);
        }
        if self.configuration.voters.is_empty() {
            return Err(ChangeError::NoVotersToJoin);
        }
        self.configuration.outgoing = self.configuration.voters;
        self.apply(steps)?;
        self.configuration.auto_leave = auto_leave;
        Ok(self.checked())
    }

    /// Leaves the joint configuration, dropping the outgoing voters.
    pub fn leave_joint(mut self) -> Result<Self, ChangeError> {
        if !self.configuration.is_joint() {
            return Err(ChangeError::NotJoint);
        }
        let configuration = &mut self.configuration;
        for id in configuration.learners_next.iter() {
            if !configuration.learners.insert(id) {
                return Err(ChangeError::TooManyMembers);
            }
        }
        configuration.learners_next = Default::default();
        configuration.outgoing = Default::default();
        configuration.auto_leave = false;
        let configuration = self.configuration;
        self.progress.retain(|member| configuration.contains(member.id));
        for member in &mut self.progress {
            member.learner = configuration.learners.contains(member.id);
        }
        Ok(self.checked())
    }

    fn apply(&mut self, steps: &[Change]) -> Result<(), ChangeError> {
        for step in steps {
            match *step {
                Change::Voter(NodeId::NONE)
                | Change::Learner(NodeId::NONE)
                | Change::Remove(NodeId::NONE) => {}
                Change::Voter(id) => self.make_voter(id)?,
                Change::Learner(id) => self.make_learner(id)?,
                Change::Remove(id) => self.remove(id, true),
                Change::Update(_) => {}
            }
        }
        if self.configuration.voters.is_empty() { Err(ChangeError::NoVotersLeft) } else { Ok(()) }
    }

    fn find(&self, id: NodeId) -> Result<usize, usize> {
        self.progress.binary_search_by_key(&id, |member| member.id)
    }

    /// Returns the member's progress, creating it if needed.
    fn member(&mut self, id: NodeId, learner: bool) -> &mut Progress {
        let at = self.find(id).unwrap_or_else(|at| {
            let mut member = Progress::new(id, self.last_index, learner, self.inflights.clone());
            // Otherwise check-quorum could count the member as inactive before it has had time to respond.
            member.recently_active = true;
            self.progress.insert(at, member);
            at
        });
        &mut self.progress[at]
    }

    fn make_voter(&mut self, id: NodeId) -> Result<(), ChangeError> {
        self.member(id, false).learner = false;
        self.configuration.learners.remove(id);
        self.configuration.learners_next.remove(id);
        if self.configuration.voters.insert(id) { Ok(()) } else { Err(ChangeError::TooManyMembers) }
    }

    fn make_learner(&mut self, id: NodeId) -> Result<(), ChangeError> {
        if self.member(id, true).learner && self.configuration.learners.contains(id) {
            return Ok(());
        }
        self.remove(id, false);
        // An outgoing voter keeps its vote until the joint configuration is left.
        let keeps_vote = self.configuration.outgoing.contains(id);
        self.member(id, true).learner = !keeps_vote;
        let set =
            if keeps_vote { &mut self.configuration.learners_next } else { &mut self.configuration.learners };
        if set.insert(id) { Ok(()) } else { Err(ChangeError::TooManyMembers) }
    }

    fn remove(&mut self, id: NodeId, with_progress: bool) {
        let Ok(at) = self.find(id) else { return };
        self.configuration.voters.remove(id);
        self.configuration.learners.remove(id);
        self.configuration.learners_next.remove(id);
        if with_progress && !self.configuration.outgoing.contains(id) {
            self.progress.remove(at);
        }
    }

    fn checked(self) -> Self {
        validate_members(&self.configuration, &self.progress)
            .unwrap_or_else(|violation| panic!("{violation}"));
        self
    }
}

/// Returns the initial progress of every member of `configuration`, sorted by ID.
pub fn fresh_progress(
    configuration: &Configuration,
    last_index: Index,
    inflights: &Inflights,
) -> Vec<Progress> {
    let mut all = configuration.voters;
    let mut progress = Vec::new();
    for id in configuration.outgoing.iter().chain(configuration.learners.iter()) {
        if !all.insert(id) {
            progress.push(id);
        }
    }
    let mut ids: Vec<NodeId> = all.iter().chain(progress).collect();
    ids.sort_unstable();
    ids.dedup();
    ids.into_iter()
        .map(|id| Progress::new(id, last_index, configuration.learners.contains(id), inflights.clone()))
        .map(|member| Progress { recently_active: true, ..member })
        .collect()
}
