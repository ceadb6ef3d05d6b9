//! Patterns that limit a permission to some user tasks: `PROCESS` or `PROCESS[RELATION]`, such as `expense-*[assignee]`.

use crate::List;
use crate::pattern::matches;
use crate::value::UserTaskValue;

/// How a caller is named by a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The caller is the assignee.
    Assignee,
    /// The caller is a candidate user.
    CandidateUsers,
    /// The caller belongs to a candidate group.
    CandidateGroups,
}

impl Relation {
    /// All relations.
    pub const ALL: [Self; 3] = [Self::Assignee, Self::CandidateUsers, Self::CandidateGroups];

    /// The name of the task's property, as in Camunda's authorizations.
    pub fn name(self) -> &'static str {
        match self {
            Self::Assignee => "assignee",
            Self::CandidateUsers => "candidateUsers",
            Self::CandidateGroups => "candidateGroups",
        }
    }

    /// The inverse of [`Self::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|relation| relation.name() == name)
    }
}

/// A parsed pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskPattern<'a> {
    /// A pattern of process IDs.
    pub process: &'a str,
    /// `None` for all tasks of these processes.
    pub relation: Option<Relation>,
}

impl<'a> TaskPattern<'a> {
    /// An unknown relation remains a part of `process`, which then matches no process ID.
    pub fn parse(text: &'a str) -> Self {
        let split = || {
            let (process, name) = text.strip_suffix(']')?.split_once('[')?;
            Some(Self { process, relation: Some(Relation::from_name(name)?) })
        };
        split().unwrap_or(Self { process: text, relation: None })
    }

    /// Whether the pattern covers a task for the caller of a command.
    pub fn covers(&self, task: &UserTaskValue<'_>, command: &UserTaskValue<'_>) -> bool {
        let is_caller = |name: &str| !name.is_empty() && name == command.caller;
        let is_joined = |group: &str| command.caller_groups.iter().any(|own| own == group);
        matches(self.process, task.bpmn_process_id)
            && self.relation.is_none_or(|relation| match relation {
                Relation::Assignee => is_caller(task.assignee),
                Relation::CandidateUsers => task.candidate_users.iter().any(is_caller),
                Relation::CandidateGroups => task.candidate_groups.iter().any(is_joined),
            })
    }
}

/// Whether the patterns of a command permit it for a task. `is_claim` is set for CLAIM, which never replaces another assignee.
pub fn is_permitted(task: &UserTaskValue<'_>, command: &UserTaskValue<'_>, is_claim: bool) -> bool {
    let is_covered =
        |patterns: List<'_, &str>| patterns.iter().any(|it| TaskPattern::parse(it).covers(task, command));
    let is_own_or_free = |assignee: &str| assignee.is_empty() || assignee == command.caller;
    let affects_only_caller = is_own_or_free(command.assignee) && (is_claim || is_own_or_free(task.assignee));
    (command.permitted.is_empty() && command.claimable.is_empty())
        || is_covered(command.permitted)
        || (affects_only_caller && is_covered(command.claimable))
}

/// Whether a completion may change any variable. That requires the permission for all tasks of the process.
pub fn may_overwrite_variables(task: &UserTaskValue<'_>, command: &UserTaskValue<'_>) -> bool {
    let mut patterns = command.permitted.iter().map(TaskPattern::parse);
    command.permitted.is_empty() || patterns.any(|it| it.relation.is_none() && it.covers(task, command))
}
