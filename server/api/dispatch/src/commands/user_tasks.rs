//! Commands for user tasks.

use crate::auth::{AuditTarget, Principal};
use tidemill_identity::audit::EntityType;
use tidemill_identity::{Caller, IdPatterns, Permission};
use tidemill_record::task_pattern::{Relation, TaskPattern};
use tidemill_record::value::UserTaskValue;
use tidemill_record::{Document, ListBuffer, UserTaskIntent as Intent, ValueType};

use super::{Command, Header, Lane, Scratch, Subject, put_value};
use crate::error::{ApiError, invalid};
use crate::variables::read_document;

#[derive(Debug, PartialEq)]
pub enum UserTaskStep {
    /// Completes the task with these variables.
    Complete(String),
    /// Completes the task with an encoded [submission](tidemill_record::submission).
    Submit(Vec<u8>),
    /// Assigns the task, even if it has an assignee. An empty name unassigns it.
    Assign(String),
    /// Assigns the task unless it has another assignee.
    Claim(String),
    Update(UserTaskChanges),
}

/// `None` leaves an attribute unchanged, and an empty value resets it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UserTaskChanges {
    pub candidate_groups: Option<Vec<String>>,
    pub candidate_users: Option<Vec<String>>,
    pub due_date: Option<String>,
    pub follow_up_date: Option<String>,
    pub priority: Option<i32>,
}

impl UserTaskChanges {
    /// Validates the dates and the priority.
    ///
    /// # Errors
    /// INVALID_ARGUMENT.
    pub fn check(&self) -> Result<(), ApiError> {
        let is_invalid = |date: &&String| !date.is_empty() && date.parse::<jiff::Timestamp>().is_err();
        for (name, date) in [("due", &self.due_date), ("follow-up", &self.follow_up_date)] {
            if let Some(date) = date.as_ref().filter(is_invalid) {
                return Err(invalid(format!(
                    "The provided {name} date '{date}' cannot be parsed as a date according to RFC 3339, section 5.6."
                )));
            }
        }
        if let Some(priority) = self.priority.filter(|priority| !(0..=100).contains(priority)) {
            return Err(invalid(format!(
                "The value for priority is '{priority}' but must be within the [0,100] range."
            )));
        }
        Ok(())
    }

    /// The names that records use for the changed attributes.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        let names = [
            ("candidateGroupsList", self.candidate_groups.is_some()),
            ("candidateUsersList", self.candidate_users.is_some()),
            ("dueDate", self.due_date.is_some()),
            ("followUpDate", self.follow_up_date.is_some()),
            ("priority", self.priority.is_some()),
        ];
        names.into_iter().filter_map(|(name, is_changed)| is_changed.then_some(name))
    }
}

/// The sender of a command, as the partition needs it. The default is an anonymous sender without limits.
#[derive(Debug, Default)]
pub struct TaskCaller {
    name: String,
    groups: ListBuffer,
    permitted: ListBuffer,
    claimable: ListBuffer,
}

impl TaskCaller {
    /// The sender of a step. The route must have required the permission for it.
    pub fn new(principal: &Principal, task: i64, step: &UserTaskStep) -> Self {
        let permission = match step {
            UserTaskStep::Complete(_) | UserTaskStep::Submit(_) => Permission::TaskComplete,
            UserTaskStep::Update(_) => Permission::TaskUpdate,
            UserTaskStep::Assign(_) | UserTaskStep::Claim(_) => Permission::TaskClaim,
        };
        let tenant = crate::topics::of_key(principal, task).map(|topic| topic.tenant).unwrap_or_default();
        Self::with_permission(principal.caller(), permission, &tenant).expect("the route requires it")
    }

    /// A caller with the patterns of one task permission; `None` if it has that permission for no task.
    pub fn with_permission(caller: Option<&Caller>, permission: Permission, tenant: &str) -> Option<Self> {
        let Some(caller) = caller else { return Some(Self::default()) };
        let (permitted, claimable) = match permission {
            _ if !caller.permissions.contains(permission) => return None,
            Permission::TaskClaim => (caller.patterns(Permission::TaskUpdate), caller.patterns(permission)),
            _ => (caller.patterns(permission), Some(IdPatterns::default())),
        };
        let mut sender = Self { name: caller.name.clone(), ..Self::default() };
        if let Some(permitted) = permitted {
            let claimable = claimable.unwrap_or_else(|| IdPatterns::from(["*".to_owned()]));
            assert!(!permitted.is_empty() || !claimable.is_empty(), "empty lists would permit every task");
            let mut patterns = permitted.iter().chain(claimable.iter());
            if patterns.any(|it| TaskPattern::parse(it).relation == Some(Relation::CandidateGroups)) {
                sender.groups.extend(caller.candidate_groups(tenant).map(String::as_str));
            }
            sender.permitted.extend(permitted.iter().map(String::as_str));
            sender.claimable.extend(claimable.iter().map(String::as_str));
        }
        Some(sender)
    }

    /// A command with only the fields that describe its sender.
    pub fn command(&self) -> UserTaskValue<'_> {
        UserTaskValue {
            caller: &self.name,
            caller_groups: self.groups.as_list(),
            permitted: self.permitted.as_list(),
            claimable: self.claimable.as_list(),
            ..UserTaskValue::default()
        }
    }
}

#[derive(Debug)]
pub struct ChangeUserTask {
    pub key: i64,
    /// The client's name for the change; empty for the default.
    pub action: String,
    pub step: UserTaskStep,
    pub caller: TaskCaller,
}

impl Command for ChangeUserTask {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let key = self.key;
        let value = UserTaskValue { user_task_key: key, action: &self.action, ..self.caller.command() };
        let (intent, lane) = match &self.step {
            UserTaskStep::Complete(variables) => {
                read_document(variables, &mut scratch.document)?;
                let value = UserTaskValue { variables: Document(&scratch.document), ..value };
                put_value(&value, &mut scratch.value);
                (Intent::Complete, Lane::Reserved)
            }
            UserTaskStep::Submit(submission) => {
                put_value(&UserTaskValue { submission: Document(submission), ..value }, &mut scratch.value);
                (Intent::Complete, Lane::Reserved)
            }
            UserTaskStep::Assign(assignee) => {
                put_value(&UserTaskValue { assignee, ..value }, &mut scratch.value);
                (Intent::Assign, Lane::Normal)
            }
            UserTaskStep::Claim(assignee) => {
                put_value(&UserTaskValue { assignee, ..value }, &mut scratch.value);
                (Intent::Claim, Lane::Normal)
            }
            UserTaskStep::Update(changes) => {
                put_changes(value, changes, scratch);
                (Intent::Update, Lane::Normal)
            }
        };
        Ok(Header::for_key(ValueType::UserTask, intent, key, lane))
    }

    /// The history of a task shows these details.
    fn describe(&self, target: &mut AuditTarget) {
        match &self.step {
            UserTaskStep::Assign(name) | UserTaskStep::Claim(name) => {
                target.related = (!name.is_empty()).then(|| (EntityType::User, name.clone()));
            }
            UserTaskStep::Update(changes) => {
                let names: Vec<&str> = changes.names().map(|name| name.trim_end_matches("List")).collect();
                target.name = (!names.is_empty()).then(|| names.join(" "));
            }
            UserTaskStep::Complete(_) | UserTaskStep::Submit(_) => {}
        }
    }

    fn subject(&self) -> Option<Subject<'_>> {
        Subject::key(self.key)
    }
}

fn put_changes(value: UserTaskValue<'_>, changes: &UserTaskChanges, scratch: &mut Scratch) {
    let mut changed = ListBuffer::default();
    changed.extend(changes.names());
    changes.candidate_groups.iter().flatten().for_each(|name| scratch.list.push(&name.as_str()));
    changes.candidate_users.iter().flatten().for_each(|name| scratch.other_list.push(&name.as_str()));
    let value = UserTaskValue {
        changed_attributes: changed.as_list(),
        candidate_groups: scratch.list.as_list(),
        candidate_users: scratch.other_list.as_list(),
        due_date: changes.due_date.as_deref().unwrap_or_default(),
        follow_up_date: changes.follow_up_date.as_deref().unwrap_or_default(),
        priority: changes.priority.unwrap_or(value.priority),
        ..value
    };
    put_value(&value, &mut scratch.value);
}
