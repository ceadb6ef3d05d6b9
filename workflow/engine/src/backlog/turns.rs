//! Round-robin scheduling of queues and lanes, each of which is either ready or blocked by another one.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;

/// A unit of scheduling. The queue and the lane of a root process instance both have its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Task {
    /// Leftover commands.
    Queue(i64),
    /// Held inputs.
    Lane(i64),
}

#[derive(Clone, Copy, Debug)]
enum Place {
    Ready { number: u64 },
    Blocked { blocker: Task },
}

/// The scheduled tasks. Throttled ones have an order of their own, so that any number of them can be skipped.
#[derive(Debug, Default)]
pub struct Turns {
    /// Whether each task is throttled, and its place.
    places: HashMap<Task, (bool, Place)>,
    /// The other tasks and the throttled ones, by the numbers of their turns.
    ready: [BTreeMap<u64, Task>; 2],
    /// Pairs of a blocker and a task that waits for it.
    blocked: BTreeSet<(Task, Task)>,
    count: u64,
}

impl Turns {
    /// The next task, and whether it is throttled.
    pub fn next(&self, skips_throttled: bool) -> Option<(Task, bool)> {
        let orders = self.ready.iter().zip([false, true]).take(if skips_throttled { 1 } else { 2 });
        let firsts =
            orders.filter_map(|(ready, is_throttled)| Some((ready.first_key_value()?, is_throttled)));
        firsts.min().map(|((_, task), is_throttled)| (*task, is_throttled))
    }

    /// Puts a task behind all ready ones.
    pub fn schedule(&mut self, task: Task, is_throttled: bool) {
        self.remove(task);
        self.count += 1;
        self.ready[usize::from(is_throttled)].insert(self.count, task);
        self.places.insert(task, (is_throttled, Place::Ready { number: self.count }));
    }

    /// Gives a task no turn until [`Self::wake`] is called for its blocker.
    pub fn block(&mut self, task: Task, blocker: Task) {
        assert_ne!(task, blocker, "a task does not wait for itself");
        let is_throttled = self.places[&task].0;
        self.remove(task);
        self.blocked.insert((blocker, task));
        self.places.insert(task, (is_throttled, Place::Blocked { blocker }));
    }

    /// Removes a task, if it is scheduled.
    pub fn remove(&mut self, task: Task) {
        match self.places.remove(&task) {
            Some((is_throttled, Place::Ready { number })) => {
                _ = self.ready[usize::from(is_throttled)].remove(&number)
            }
            Some((_, Place::Blocked { blocker })) => _ = self.blocked.remove(&(blocker, task)),
            None => {}
        }
    }

    /// The tasks that wait for this one.
    pub fn waiters(&self, blocker: Task) -> impl Iterator<Item = Task> {
        let pairs = self.blocked.range((blocker, Task::Queue(i64::MIN))..=(blocker, Task::Lane(i64::MAX)));
        pairs.map(|(_, task)| *task)
    }

    /// Gives the waiters of a task a turn, in which they look for their blockers again.
    pub fn wake(&mut self, blocker: Task) {
        for task in self.waiters(blocker).collect::<Vec<Task>>() {
            self.schedule(task, self.places[&task].0);
        }
    }
}
