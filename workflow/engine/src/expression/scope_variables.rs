//! The variables that are visible from a scope.

use std::cell::OnceCell;

use tidemill_feel::{Variables, budget};

use crate::state::State;

/// The variables that are visible from a scope.
pub struct ScopeVariables<'s> {
    state: &'s State,
    scope_key: i64,
    /// Assembled lists whose items are stored in separate rows.
    lists: OnceCell<Box<AssembledList>>,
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
        Self { state, scope_key, lists: OnceCell::new() }
    }
}

impl Variables for ScopeVariables<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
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
