//! A linearizability checker: whether a sequential execution explains the results that concurrent clients saw. It
//! checks each key separately, by the algorithm of Wing and Gong ("Testing and verifying concurrent objects", 1993)
//! with the cache of Lowe ("Testing for linearizability", 2017). The simulator uses it, and it reads histories from
//! files, such as those of the load generator.
//!
//! ```text
//! a line of a file: {"key":2251799813685250,"of":"instance","did":"look","saw":"present",
//!                    "called_ns":5,"returned_ns":9}
//!
//! instance   absent ─ create done ─▶ active ─ cancel done, or by itself ─▶ ended     look: present when active
//! job        open ─ complete done, or by itself ─▶ closed                            fail done: when open
//! ```
//!
//! The model is intentionally weaker than the product, so that it reports no false violations. Instances and jobs may
//! end at any time, because of timers, errors or commands on other keys. It still detects the important violations: a
//! job completed twice, an entity seen after a client learned that it is gone, and an entity not found after a client
//! learned that it exists. An operation with an unknown outcome may take effect at any time after its call, or never.
//! If only the operations in the history end jobs ([`JobsEnd::ByCompletion`]), a job that is gone before any completion
//! is a violation as well.

use std::collections::{BTreeMap, HashSet};

use serde::{Deserialize, Serialize};

/// Maximum number of operations per key. Beyond it queries are dropped first, which only weakens the check.
pub const OPERATION_COUNT_MAX: usize = 120;

/// The kind of entity of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntityKind {
    /// A process instance.
    Instance,
    /// A job.
    Job,
}

/// The operation of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Create an instance.
    Create,
    /// Cancel an instance.
    Cancel,
    /// Query an instance.
    Look,
    /// Complete a job.
    Complete,
    /// Fail a job.
    Fail,
}

/// The observed result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Observed {
    /// The operation succeeded; for a query, the instance exists.
    Present,
    /// The entity does not exist (any more).
    Absent,
    /// There was no answer, or the outcome is unknown.
    Unknown,
}

/// One call of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Key of the entity.
    pub key: i64,
    /// Kind of the entity.
    pub of: EntityKind,
    /// The operation.
    pub did: Action,
    /// The result.
    pub saw: Observed,
    /// Time of the call, nanoseconds of a clock that all clients share.
    pub called_ns: u64,
    /// Time of the answer; `null` without one.
    pub returned_ns: Option<u64>,
}

/// How jobs can end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobsEnd {
    /// By completions, errors, timers, and the end of their instances.
    ByThemselves,
    /// Only by the completions in the history.
    ByCompletion,
}

/// States of instances and jobs.
const BEFORE: u8 = 0;
const THERE: u8 = 1;
const GONE: u8 = 2;

impl Operation {
    fn is_optional(&self) -> bool {
        self.saw == Observed::Unknown
    }

    fn must_end_by(&self) -> u64 {
        if self.is_optional() { u64::MAX } else { self.returned_ns.unwrap_or(u64::MAX) }
    }

    /// The state after the operation; `None` when it is impossible in `state`.
    fn apply(&self, state: u8) -> Option<u8> {
        match (self.did, self.saw) {
            (Action::Create, Observed::Present | Observed::Unknown) => (state == BEFORE).then_some(THERE),
            (Action::Cancel | Action::Complete, Observed::Present | Observed::Unknown) => {
                (state == THERE).then_some(GONE)
            }
            (Action::Look | Action::Fail, Observed::Present) => (state == THERE).then_some(THERE),
            (Action::Create, Observed::Absent) => None,
            (_, Observed::Absent) => (state != THERE).then_some(state),
            (Action::Look | Action::Fail, Observed::Unknown) => Some(state),
        }
    }
}

/// Parses the lines of a file.
///
/// # Errors
/// The number of the first invalid line.
pub fn read(text: &str) -> Result<Vec<Operation>, String> {
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let operation = |(at, line): (usize, &str)| {
        serde_json::from_str(line).map_err(|error| format!("line {}: {error}", at + 1))
    };
    lines.map(operation).collect()
}

/// Writes a history as lines of a file.
pub fn write(history: &[Operation]) -> String {
    let line = |operation: &Operation| serde_json::to_string(operation).expect("plain data") + "\n";
    history.iter().map(line).collect()
}

/// Checks a history. Returns the number of keys.
///
/// # Errors
/// The first key whose operations no sequential execution explains, with these operations.
pub fn check(history: &[Operation], jobs_end: JobsEnd) -> Result<usize, String> {
    let mut keys: BTreeMap<(EntityKind, i64), Vec<Operation>> = BTreeMap::new();
    for operation in history {
        keys.entry((operation.of, operation.key)).or_default().push(*operation);
    }
    for ((of, key), operations) in &mut keys {
        operations.sort_by_key(|operation| operation.called_ns);
        bound(operations);
        // An instance without a create in the history may have existed from the start.
        let created = operations.iter().any(|operation| operation.did == Action::Create);
        let starts: &[u8] = if *of == EntityKind::Job || !created { &[BEFORE, THERE] } else { &[BEFORE] };
        let starts = if *of == EntityKind::Job { &starts[1..] } else { starts };
        let ends_alone = *of == EntityKind::Instance || jobs_end == JobsEnd::ByThemselves;
        if !starts.iter().any(|start| Search::new(operations, ends_alone).run(0, *start)) {
            let lines = write(operations);
            return Err(format!(
                "{of:?} {key}: no order of these operations explains the observed results:\n{lines}"
            ));
        }
    }
    Ok(keys.len())
}

/// Drops operations when there are too many for the search: queries first. Operations with an unknown outcome are kept.
fn bound(operations: &mut Vec<Operation>) {
    while operations.len() > OPERATION_COUNT_MAX {
        let spare = operations.iter().rposition(|one| one.did == Action::Look || one.did == Action::Fail);
        match spare {
            Some(at) => drop(operations.remove(at)),
            None => operations.truncate(OPERATION_COUNT_MAX),
        }
    }
}

struct Search<'h> {
    operations: &'h [Operation],
    /// Bits of the operations that must have happened.
    definite: u128,
    /// Whether the entity may end at any time.
    ends_alone: bool,
    dead_ends: HashSet<(u128, u8)>,
}

impl<'h> Search<'h> {
    fn new(operations: &'h [Operation], ends_alone: bool) -> Self {
        assert!(operations.len() <= OPERATION_COUNT_MAX, "they have a bit each");
        let definite = operations.iter().enumerate().filter(|(_, operation)| !operation.is_optional());
        let definite = definite.fold(0, |bits, (at, _)| bits | 1 << at);
        Self { operations, definite, ends_alone, dead_ends: HashSet::new() }
    }

    /// Whether a sequential execution of the operations outside `done` exists.
    fn run(&mut self, done: u128, state: u8) -> bool {
        if done & self.definite == self.definite {
            return true;
        }
        if !self.dead_ends.insert((done, state)) {
            return false;
        }
        let left = |at: &usize| done & 1 << at == 0;
        let all = 0..self.operations.len();
        let first_end = all.clone().filter(left).map(|at| self.operations[at].must_end_by()).min();
        let first_end = first_end.expect("some are left");
        for at in all.filter(left) {
            let operation = self.operations[at];
            if operation.called_ns > first_end {
                break;
            }
            if let Some(next) = operation.apply(state)
                && self.run(done | 1 << at, next)
            {
                return true;
            }
        }
        self.ends_alone && state == THERE && self.run(done, GONE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(of: EntityKind, text: &[(Action, Observed, u64, u64)]) -> Vec<Operation> {
        let operation = |(did, saw, called_ns, returned_ns): &(Action, Observed, u64, u64)| Operation {
            key: 7,
            of,
            did: *did,
            saw: *saw,
            called_ns: *called_ns,
            returned_ns: (*returned_ns > 0).then_some(*returned_ns),
        };
        text.iter().map(operation).collect()
    }

    fn check_one(of: EntityKind, text: &[(Action, Observed, u64, u64)], expected: bool) {
        let history = history(of, text);
        assert_eq!(check(&history, JobsEnd::ByThemselves).is_ok(), expected, "{text:?}");
        assert_eq!(read(&write(&history)).unwrap(), history);
    }

    #[test]
    fn what_one_after_the_other_could_have_seen_is_fine_and_nothing_else() {
        use {Action::*, Observed::*};
        let instance = EntityKind::Instance;
        check_one(instance, &[(Create, Present, 1, 2), (Look, Present, 3, 4), (Look, Absent, 5, 6)], true);
        // A stale answer.
        check_one(instance, &[(Create, Present, 1, 2), (Look, Absent, 3, 4), (Look, Present, 5, 6)], false);
        check_one(instance, &[(Create, Present, 1, 2), (Look, Absent, 3, 6), (Look, Present, 4, 5)], true);
        check_one(instance, &[(Create, Present, 1, 5), (Look, Absent, 2, 3), (Look, Present, 6, 7)], true);
        check_one(
            instance,
            &[(Create, Present, 1, 2), (Cancel, Present, 3, 4), (Look, Present, 5, 6)],
            false,
        );
        check_one(instance, &[(Create, Present, 1, 2), (Cancel, Unknown, 3, 0), (Look, Present, 5, 6)], true);
        check_one(instance, &[(Cancel, Present, 3, 4), (Cancel, Present, 5, 6)], false);
        check_one(instance, &[(Look, Absent, 1, 2), (Create, Present, 3, 4)], true);
        check_one(EntityKind::Job, &[(Complete, Present, 1, 2), (Complete, Present, 1, 2)], false);
        check_one(EntityKind::Job, &[(Complete, Unknown, 1, 0), (Complete, Present, 5, 6)], true);
        check_one(EntityKind::Job, &[(Complete, Absent, 1, 2), (Complete, Present, 3, 4)], false);
        check_one(EntityKind::Job, &[(Complete, Absent, 1, 4), (Complete, Present, 2, 3)], true);
        check_one(
            EntityKind::Job,
            &[(Fail, Present, 1, 2), (Complete, Present, 3, 4), (Fail, Present, 5, 6)],
            false,
        );
    }

    #[test]
    fn jobs_that_only_completions_end_are_there_before_them() {
        use {Action::*, Observed::*};
        let check_jobs = |text: &[(Action, Observed, u64, u64)], expected: bool| {
            let history = history(EntityKind::Job, text);
            assert_eq!(check(&history, JobsEnd::ByCompletion).is_ok(), expected, "{text:?}");
            assert!(check(&history, JobsEnd::ByThemselves).is_ok(), "{text:?}");
        };
        check_jobs(&[(Complete, Absent, 1, 2)], false);
        check_jobs(&[(Complete, Present, 1, 2), (Complete, Absent, 3, 4)], true);
        check_jobs(&[(Complete, Absent, 1, 4), (Complete, Present, 2, 5)], true);
        // The outcome of the first completion is unknown. It may have happened, but not before its call.
        check_jobs(&[(Complete, Unknown, 1, 0), (Complete, Absent, 2, 3)], true);
        check_jobs(&[(Complete, Absent, 1, 2), (Complete, Unknown, 3, 0)], false);
    }

    #[test]
    fn lines_that_are_none_are_named() {
        assert!(read("\n{}\n").unwrap_err().starts_with("line 2: "));
    }
}
