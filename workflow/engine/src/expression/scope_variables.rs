//! The variables that are visible from a scope.

use std::cell::OnceCell;

use tidemill_feel::{Variables, budget};

use super::camunda::{self, Sources};
use crate::state::State;

/// The variables that are visible from a scope, and the `camunda` context.
pub struct ScopeVariables<'s> {
    state: &'s State,
    scope_key: i64,
    /// Assembled lists whose items are stored in separate rows.
    lists: OnceCell<Box<AssembledList>>,
    /// The expressions that read these variables, if they are known.
    sources: Option<&'s dyn Sources>,
    /// The encoded `camunda` context.
    camunda: OnceCell<Vec<u8>>,
}

/// An element of a linked list of assembled lists. An element never moves, so references to it stay valid.
struct AssembledList {
    scope_key: i64,
    name: String,
    value: Vec<u8>,
    next: OnceCell<Box<AssembledList>>,
}

impl<'s> ScopeVariables<'s> {
    /// Creates the variables that are visible from this scope.
    pub fn new(state: &'s State, scope_key: i64) -> Self {
        Self { state, scope_key, lists: OnceCell::new(), sources: None, camunda: OnceCell::new() }
    }

    /// Limits the `camunda` context to what these expressions can read.
    pub fn read_by(self, sources: &'s dyn Sources) -> Self {
        Self { sources: Some(sources), ..self }
    }

    /// The value of a variable. The `camunda` context is not one.
    pub fn variable(&self, name: &str) -> Option<&[u8]> {
        let (scope_key, row) = self.state.variable(self.scope_key, name)?;
        if !self.state.has_changed_items(scope_key, name) {
            return Some(row.value.0);
        }
        let mut slot = &self.lists;
        loop {
            let list = slot.get_or_init(|| {
                let value = self.state.value_of(scope_key, &row).into_owned();
                budget::charge(4 * value.len());
                Box::new(AssembledList { scope_key, name: name.to_owned(), value, next: OnceCell::new() })
            });
            budget::charge(8 + name.len() / 16);
            if (list.scope_key, list.name.as_str()) == (scope_key, name) {
                return Some(&list.value);
            }
            slot = &list.next;
        }
    }
}

impl Variables for ScopeVariables<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
        let context = || {
            self.camunda.get_or_init(|| camunda::encode(self.state, self.scope_key, self.sources)).as_slice()
        };
        if name != camunda::NAME {
            return self.variable(name);
        }
        // A variable must not be able to replace or move the references to secrets.
        let has_secrets = self.sources.is_some_and(|sources| !sources.secret_names().is_empty());
        Some(self.variable(name).filter(|_| !has_secrets).unwrap_or_else(context))
    }
}
