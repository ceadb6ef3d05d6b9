//! Finds the unprocessed commands that will continue an element instance: leftover commands and deferred ones.

use std::cell::OnceCell;

use hashbrown::HashSet;

use super::Engine;
use crate::backlog::Subject;
use crate::inbox::{self, Item};
use crate::state::{ElementRow, State};

/// A view of the unprocessed commands. It is valid until a command is written or processed.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    /// The position of the current entry's first record.
    first_position: i64,
    /// The subjects of the commands that the current entry leaves.
    recent: OnceCell<HashSet<Subject>>,
    /// The subjects of older commands that a new leader has not indexed yet.
    older: OnceCell<HashSet<Subject>>,
}

impl InFlight {
    /// Creates a view for the current entry, or for a query.
    pub fn new(engine: &Engine) -> Self {
        Self { first_position: engine.next_position(), ..Self::default() }
    }

    fn has(&self, engine: &Engine, subjects: &[Subject]) -> bool {
        let (state, backlog) = (&*engine.state, &engine.backlog);
        if state.pending.is_empty() {
            return false;
        }
        let recent = || subjects_at(state, state.pending.keys().range_from(self.first_position));
        let older =
            || subjects_at(state, backlog.unindexed(state).take_while(|at| *at < self.first_position));
        subjects.iter().any(|it| backlog.positions_of(*it).any(|position| state.pending.contains(&position)))
            || subjects.iter().any(|it| self.recent.get_or_init(recent).contains(it))
            || subjects.iter().any(|it| self.older.get_or_init(older).contains(it))
    }

    /// Whether a leftover command continues an element instance.
    pub fn has_leftover(&self, engine: &Engine, key: i64) -> bool {
        self.has(engine, &[false, true].map(|terminates| Subject { key, terminates }))
    }

    /// Whether a leftover command terminates one of the scopes or callers around an element instance.
    pub fn has_outer_termination(&self, engine: &Engine, row: &ElementRow) -> bool {
        let state = &engine.state;
        let is_terminated = |key| self.has(engine, &[Subject { key, terminates: true }]);
        let parents =
            std::iter::successors(Some(row.parent_key()), |key| Some(state.element(*key)?.parent_key()));
        !state.pending.is_empty() && parents.take_while(|key| *key >= 0).any(is_terminated)
    }
}

/// The subjects of the leftover commands at these positions.
pub(super) fn subjects_at(state: &State, positions: impl Iterator<Item = i64>) -> HashSet<Subject> {
    let subjects = positions.filter_map(|position| {
        Subject::of(&state.pending_command(position).expect("an ordered key has a row"))
    });
    subjects.collect()
}

/// Whether a command that continues an element instance waits for the resumption of its process instance.
pub(super) fn has_deferral(state: &State, key: i64, row: &ElementRow) -> bool {
    inbox::entries(state, row.process_instance_key, i64::MIN).any(|entry| match entry.item {
        Item::Command { value_type, intent, key: target, value } => {
            Subject::of_parts((value_type, intent, target), value).is_some_and(|subject| subject.key == key)
        }
        _ => false,
    })
}
