//! Merges what a person submits into the variables, and limits it to what the form permits.
//!
//! The limits apply to whole variables, so they are the same for a submission by path and for Camunda's completion.

mod fields;
mod rules;

use std::collections::BTreeSet;

use tidemill_feel::budget;
use tidemill_record::message_pack::{NIL, put_map_header, put_text};
use tidemill_record::submission::{MergeError, Submission};
use tidemill_record::{Document, RejectionCause, RejectionType};

use super::multi_instance;
use crate::context::{Context, Rejection};
use crate::expression;
use crate::instance::Instance;
use crate::state::State;
use fields::{Field, packed};
use rules::Checker;

/// A variable with this name would hide the cluster variables from expressions.
const RESERVED_NAME: &str = "camunda";

fn within_budget(work: impl FnOnce() -> Result<Vec<u8>, Rejection>) -> Result<Vec<u8>, Rejection> {
    budget::limited(work).unwrap_or_else(|limit| {
        let reason = format!("Expected to set the submitted variables, but they are too large to compare with the form: {limit}");
        Err(Rejection::new(RejectionType::InvalidArgument, reason))
    })
}

/// The variables that result from a submission in a scope.
pub fn merge(state: &State, scope_key: i64, submission: Document<'_>) -> Result<Vec<u8>, Rejection> {
    within_budget(|| {
        budget::charge(8 * submission.0.len());
        let submission = Submission::parse(submission)
            .map_err(|error| Rejection::new(RejectionType::InvalidArgument, error.0))?;
        let rows = Vec::from_iter(
            submission
                .variable_names()
                .into_iter()
                .filter_map(|name| Some((name, state.variable(scope_key, name)?))),
        );
        let values = Vec::from_iter(
            rows.iter()
                .map(|(name, (scope, row))| (*name, state.value_of(*scope, row)))
                .inspect(|(_, value)| budget::allocate(value.len())),
        );
        let merged = submission
            .merge(values.iter().map(|(name, value)| (*name, &**value)).collect(), budget::allocate);
        merged.map_err(|error| match error {
            MergeError::Changed(_) => Rejection::new(RejectionType::InvalidState, error.to_string())
                .because(RejectionCause::FormDataChanged),
            MergeError::NoSuchRow(_) => Rejection::new(RejectionType::InvalidArgument, error.to_string()),
        })
    })
}

/// Whether a submitted variable leaves a task only as its output mappings define. A mapping to a member of the variable
/// could carry the other members along.
pub fn stays_local(task: &Instance<'_>, name: &str) -> bool {
    let outputs = &task.element.outputs;
    let extends = |target: &str| target.split_once('.').is_some_and(|(variable, _)| variable == name);
    !outputs.is_empty()
        && name != RESERVED_NAME
        && !multi_instance::identifies_iteration(task, name)
        && !outputs.iter().any(|it| extends(&it.target))
}

/// The variables with which a limited caller completes a task or starts an instance.
pub struct LimitedInput<'a> {
    pub variables: Document<'a>,
    /// -1 for a task without a linked form, which may set the variables that overwrite nothing outside it.
    pub form_key: i64,
    /// The element instance of the task; `None` for a new process instance.
    pub task: Option<&'a Instance<'a>>,
    /// The variables that the engine replaces with the caller's name.
    pub replaced: &'a [&'a str],
}

impl LimitedInput<'_> {
    /// Returns the variables to set, unless they change anything that is not editable or break a rule of the form.
    pub fn check(&self, context: &mut Context<'_, '_, '_>) -> Result<Vec<u8>, Rejection> {
        let callers = self.task.map(|task| receiving_callers(context, task)).unwrap_or_default();
        let environment = expression::environment(context);
        let (state, mut checker) = (&*context.state, Checker::new(context.evaluator, environment));
        within_budget(|| {
            let schema = state.form_of_task(self.form_key).and_then(|form| packed(form.resource));
            let form = Field::of_form(schema.as_deref().unwrap_or(NIL));
            let accepted = self.accept(state, &form, &callers).map_err(|name| {
                let rule = match (self.form_key, &schema) {
                    _ if name == RESERVED_NAME => "the name is reserved",
                    (..0, _) => "a task without a form can only create variables and change its local ones",
                    (_, None) => "the form has been deleted or is not valid JSON",
                    _ => "only the editable fields of the form can be set",
                };
                let problem = format!("the caller may not change '{name:.100}': {rule}");
                Rejection::new(
                    RejectionType::Forbidden,
                    format!("Expected to set the submitted variables, but {problem}"),
                )
            })?;
            self.validate(state, &form, &mut checker).map_err(|problem| {
                let reason = format!("The form does not accept this input: {problem}");
                Rejection::new(RejectionType::InvalidArgument, reason)
                    .because(RejectionCause::FormRuleViolated)
            })?;
            Ok(accepted)
        })
    }

    /// The error is the name of a variable that the caller may not change.
    fn accept(&self, state: &State, form: &Field<'_>, callers: &[i64]) -> Result<Vec<u8>, &str> {
        let mut accepted = Vec::new();
        for (name, new) in self.variables.entries() {
            budget::charge(self.task.map_or(0, |task| budget::STEP * task.element.outputs.len()));
            let stored = self.task.and_then(|task| state.variable(task.key, name));
            let is_unknown_to_callers =
                || callers.iter().all(|caller| state.variable(*caller, name).is_none());
            let overwrites_nothing = || match (&stored, self.task) {
                _ if name == RESERVED_NAME => false,
                (_, Some(task)) if stays_local(task, name) => true,
                (Some((scope, _)), Some(task)) => {
                    *scope == task.key && !multi_instance::identifies_iteration(task, name)
                }
                _ => is_unknown_to_callers(),
            };
            if self.replaced.contains(&name) || (self.form_key < 0 && overwrites_nothing()) {
                accepted.push((name, new));
                continue;
            }
            let (field, value) = (form.member(name), stored.map(|(scope, row)| state.value_of(scope, &row)));
            if !field.permits(value.as_deref(), new, 0)
                || name == RESERVED_NAME && value.as_deref() != Some(new)
            {
                return Err(name);
            }
            // Setting a read-only value again would undo a change that is made while a task listener runs. Its initial
            // value must not replace that of a calling instance.
            let is_unset = value.as_deref().is_none_or(|value| value == NIL) && is_unknown_to_callers();
            if field.has_editable_part() || is_unset {
                accepted.push((name, new));
            }
        }
        let mut document = Vec::new();
        put_map_header(&mut document, accepted.len());
        for (name, value) in accepted {
            put_text(&mut document, name);
            document.extend_from_slice(value);
        }
        Ok(document)
    }

    fn validate(&self, state: &State, form: &Field<'_>, checker: &mut Checker<'_>) -> Result<(), String> {
        let submitted = BTreeSet::from_iter(self.variables.entries().map(|(name, _)| name));
        let omitted = form.names().filter(|name| !submitted.contains(name)).map(|name| (name, None));
        let all = self.variables.entries().map(|(name, new)| (name, Some(new))).chain(omitted);
        for (name, new) in all.filter(|(name, _)| !self.replaced.contains(name)) {
            let row = self.task.and_then(|task| state.variable(task.key, name));
            let stored = row.map(|(scope, row)| state.value_of(scope, &row));
            let stored = stored.as_deref().unwrap_or(NIL);
            form.member(name).validate(stored, new.unwrap_or(stored), checker)?;
        }
        Ok(())
    }
}

/// The call activities through which every variable of a task's process instance reaches the calling instances.
fn receiving_callers(context: &mut Context<'_, '_, '_>, task: &Instance<'_>) -> Vec<i64> {
    let (mut callers, mut key) = (Vec::new(), task.caller.element_instance_key);
    while let Some(row) = context.state.element(key) {
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        let call = Instance::from_row(&definition, key, &row);
        let is_propagating =
            call.element.called_element.as_ref().is_none_or(|it| it.propagate_all_child_variables);
        if !is_propagating || !call.element.outputs.is_empty() {
            break;
        }
        callers.push(std::mem::replace(&mut key, call.caller.element_instance_key));
    }
    callers
}
