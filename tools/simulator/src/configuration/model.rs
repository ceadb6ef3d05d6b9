//! A naive model of one sink, user or setting: the states that it may have, given the responses so far.

use std::collections::BTreeSet;

/// A sink, user or setting that exists. The `id` is unique in a run, so a removed item is recognized if it comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    pub id: u64,
    pub is_paused: bool,
}

pub type State = Option<Item>;

/// A change of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// It must not exist.
    Add(u64),
    /// It must exist.
    Remove,
    /// It must exist.
    Pause(bool),
    /// It may or may not exist.
    Set(Option<u64>),
}

impl Command {
    /// The state after the command; `None` if the command must be refused.
    fn apply(self, state: State) -> Option<State> {
        let new = |id| Item { id, is_paused: false };
        match self {
            Self::Add(id) => state.is_none().then_some(Some(new(id))),
            Self::Remove => state.map(|_| None),
            Self::Pause(is_paused) => state.map(|item| Some(Item { is_paused, ..item })),
            Self::Set(id) => Some(id.map(new)),
        }
    }
}

/// A broker's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Response {
    Acknowledged,
    Refused,
    Unknown,
}

/// The possible states between two acknowledged commands.
#[derive(Debug)]
struct Version {
    /// The time of the acknowledgment, epoch ms.
    since_ms: i64,
    states: BTreeSet<State>,
}

/// The history of an item. It has at most one command in progress.
#[derive(Debug)]
pub struct Register {
    versions: Vec<Version>,
    pub pending: Option<Command>,
    /// Commands with an unknown outcome that may still take effect.
    unknown: Vec<Command>,
}

impl Register {
    pub fn new(state: State) -> Self {
        let first = Version { since_ms: i64::MIN, states: [state].into() };
        Self { versions: vec![first], pending: None, unknown: Vec::new() }
    }

    /// The number of the version after the last acknowledged command.
    pub fn latest(&self) -> usize {
        self.versions.len() - 1
    }

    /// The number of the version that was the latest at a time.
    pub fn version_at(&self, time_ms: i64) -> usize {
        self.versions.partition_point(|version| version.since_ms < time_ms) - 1
    }

    /// Ends the pending command.
    pub fn finish(&mut self, response: Response, now_ms: i64) {
        let command = self.pending.take().expect("a command is in progress");
        match response {
            Response::Refused => return,
            Response::Unknown => self.unknown.push(command),
            Response::Acknowledged => {
                let before = &self.versions[self.latest()].states;
                let states = before.iter().filter_map(|state| command.apply(*state)).collect();
                // A committed change defeats every older compare-and-swap. A deleted setting, however, has the revision 0
                // again, and a command that changes nothing may commit nothing.
                if before.iter().all(|state| command.apply(*state) != Some(*state)) {
                    self.unknown.retain(|older| matches!(older, Command::Set(_)));
                }
                self.versions.push(Version { since_ms: now_ms, states });
            }
        }
        let states = &mut self.versions.last_mut().expect("there is a version").states;
        // They may take effect in any order.
        for _ in &self.unknown {
            let before = Vec::from_iter(states.iter().copied());
            states.extend(
                self.unknown.iter().flat_map(|it| before.iter().filter_map(|state| it.apply(*state))),
            );
        }
    }

    /// The first version from `oldest` on that can have this state.
    ///
    /// # Errors
    /// There is none.
    pub fn find(&self, state: State, oldest: usize) -> Result<usize, String> {
        let mut latest = self.versions[self.latest()].states.iter();
        let is_pending =
            self.pending.is_some_and(|command| latest.any(|it| command.apply(*it) == Some(state)));
        let found = (oldest..=self.latest()).find(|number| self.versions[*number].states.contains(&state));
        found.or(is_pending.then_some(self.latest())).ok_or_else(|| {
            format!(
                "is {state:?}, but the responses allow only {:?}, with {:?} in progress",
                &self.versions[oldest..],
                self.pending
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_responses_decide_which_states_are_possible() {
        let item = |id| Some(Item { id, is_paused: false });
        let mut register = Register::new(None);
        let mut possible_after = |command, response| {
            register.pending = Some(command);
            register.finish(response, 0);
            [None, item(1), item(2)].map(|state| register.find(state, register.latest()).is_ok())
        };
        assert_eq!(possible_after(Command::Add(1), Response::Refused), [true, false, false]);
        assert_eq!(possible_after(Command::Add(1), Response::Unknown), [true, true, false]);
        assert_eq!(possible_after(Command::Remove, Response::Acknowledged), [true, false, false]);
        assert_eq!(possible_after(Command::Add(2), Response::Acknowledged), [false, false, true]);
        assert_eq!(possible_after(Command::Add(1), Response::Acknowledged), [false; 3], "it exists already");
    }
}
