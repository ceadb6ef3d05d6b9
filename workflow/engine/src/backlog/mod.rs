//! The work that a leader has accepted but not done: leftover commands, and the inputs that wait for them.
//!
//! Leftover commands are rows of the table `pending`. This index sorts their positions into one queue per root process
//! instance. It is not part of the state: a new leader rebuilds it from the table. `engine/order.rs` decides what waits for what.

mod held;
mod leftover;
mod queue;
mod turns;

use std::collections::BTreeSet;

use hashbrown::HashMap;

pub use held::{Arrival, DueTimer, Gate, Held, HeldCommand, HeldInputs, Place, TimerOwner};
pub use leftover::{Classified, Leftover, Role, Subject, queue_of, root_of};
pub use queue::{Group, Origin, Pause, Queue, Rank};
pub use turns::Task;

use crate::applier::Pending;
use crate::loops::LoopWindow;
use crate::state::{NumberRow, State};
use crate::table::text_hash_wide;

/// The queue of commands that belong to no process instance.
pub const NO_INSTANCE: i64 = -1;
/// The queue of commands that a sweep has left. No further sweep runs before them, so it is never paused.
pub const SWEEP: i64 = -2;
/// The queue of the signal that has not reached all of its subscriptions yet.
pub const BROADCAST: i64 = -3;
/// Stands for the commands that a new leader has not indexed yet.
pub const UNINDEXED: i64 = -4;
/// Stands for the subscriptions that are on their way from other partitions.
pub const IN_TRANSIT: i64 = -5;

/// The resource usage of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Its work, in commands.
    pub cost: u64,
    /// Whether it has ended because a command was preempted.
    pub is_preempted: bool,
}

/// The queues of leftover commands and the lanes of held inputs.
#[derive(Debug, Default)]
pub struct Backlog {
    queues: HashMap<i64, Queue>,
    /// The held inputs.
    pub held: HeldInputs,
    /// The scheduling order.
    pub turns: turns::Turns,
    /// The queues that inputs can wait for.
    running: BTreeSet<(Group, Rank)>,
    waiting_for_memory: BTreeSet<i64>,
    /// Commands after this position are not in the index yet.
    last_position: i64,
    last_ticket: u64,
    /// The number of commands by which queues exceed [`crate::limits::LONG_QUEUE_COMMANDS`].
    excess_count: usize,
    /// The positions of the commands by subject.
    subjects: BTreeSet<(Subject, i64)>,
    /// Whether queues are throttled after [`crate::limits::CONGESTED_RECORDS_MAX`] records.
    pub is_congested: bool,
    /// The keys in `pending_subscriptions` whose message has reached a suspended instance. They are no longer in transit.
    pub parked: BTreeSet<(i64, i64, u128, u8)>,
}

impl Backlog {
    /// Forgets everything but the held commands, because the tables have changed in another way.
    pub fn clear(&mut self) {
        if self.last_position > 0 || self.held.has_lanes() {
            *self = Self {
                held: std::mem::take(&mut self.held),
                last_ticket: self.last_ticket,
                ..Self::default()
            };
            self.release_timers();
        }
    }

    /// Numbers an input.
    #[inline]
    pub fn next_ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    /// The positions of the leftover commands that are not in the index yet.
    pub fn unindexed<'s>(&self, state: &'s State) -> impl Iterator<Item = i64> + use<'s> {
        state.pending.keys().range_from(self.last_position + 1)
    }

    /// The number of commands by which queues are longer than a long one.
    pub fn excess_count(&self) -> usize {
        self.excess_count
    }

    /// The queue of a root process instance.
    pub fn queue(&self, root: i64) -> Option<&Queue> {
        self.queues.get(&root)
    }

    /// The queue of a root process instance, if inputs have to wait for it.
    pub fn running_queue(&self, root: i64) -> Option<&Queue> {
        self.queue(root).filter(|queue| !queue.is_open())
    }

    /// Whether there is a queue that inputs can wait for.
    pub fn has_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// For each group, when the first input occurred whose steps are still running, epoch ms.
    pub fn running_since_ms(&self) -> impl Iterator<Item = (Group, i64)> {
        let next = |(group, _): &(Group, Rank)| {
            self.running.range((*group, Rank::of_input(u64::MAX))..).next().copied()
        };
        let firsts = std::iter::successors(self.running.first().copied(), next);
        firsts.filter_map(|(group, rank)| Some((group, self.queue(rank.root)?.origin.at_ms)))
    }

    /// Notes that a command about a subscription is unanswered only because its instance is suspended.
    pub fn park(&mut self, state: &State, pending: Pending, element: i64, message_name: &str) {
        let (name, kind) = (text_hash_wide(message_name), pending as u8);
        let sent: Option<NumberRow> = state.subscription_send_times.row(&(element, name, kind));
        self.parked.extend(sent.map(|sent| (sent.number, element, name, kind)));
    }

    /// For each group, the last running queue before this rank.
    pub fn predecessors(&self, rank: Rank) -> impl Iterator<Item = (Group, i64)> {
        let next = |group: &Group| Some(self.running.range((*group, Rank::of_input(u64::MAX))..).next()?.0);
        std::iter::successors(self.running.first().map(|first| first.0), next).filter_map(move |group| {
            let (_, last) = self.running.range((group, Rank::of_input(0))..(group, rank)).next_back()?;
            Some((group, last.root))
        })
    }

    /// The positions of the indexed commands of a root process instance. The current entry may have processed some.
    pub fn positions(&self, root: i64) -> impl Iterator<Item = i64> {
        self.queue(root).into_iter().flat_map(Queue::commands).map(|leftover| leftover.position)
    }

    /// Like [`Self::positions`], for the commands with this subject.
    pub fn positions_of(&self, subject: Subject) -> impl Iterator<Item = i64> {
        self.subjects.range((subject, 0)..=(subject, i64::MAX)).map(|(_, position)| *position)
    }

    /// Whether a leftover command may terminate something.
    pub fn may_terminate(&self, state: &State) -> bool {
        self.subjects.last().is_some_and(|(subject, _)| subject.terminates)
            || self.unindexed(state).next().is_some()
    }

    /// Adds the first command that is not in the index yet. A new queue starts with this origin and usage.
    pub fn push(&mut self, command: Classified, origin: Origin, usage: Usage) {
        let Classified { leftover, root, definition_key, is_root_ending } = command;
        assert!(leftover.position > self.last_position, "commands are indexed in the order of the log");
        self.last_position = leftover.position;
        self.subjects.extend(leftover.subject.map(|subject| (subject, leftover.position)));
        let Usage { cost, is_preempted } = usage;
        let queue = self.queues.entry(root).or_insert_with(|| Queue {
            origin,
            definition_key,
            cost,
            is_preempted,
            ..Queue::default()
        });
        let is_urgent = leftover.subject.is_some_and(|subject| subject.terminates)
            && (queue.is_open() || queue.is_urgent() || is_root_ending && queue.is_expensive());
        match leftover.role {
            _ if is_urgent => queue.urgent.push_back(leftover),
            Role::Continuation => queue.commands.push_front(leftover),
            Role::Step | Role::Throw => queue.commands.push_back(leftover),
        }
        self.excess_count += usize::from(queue.is_long());
        if is_urgent {
            queue.is_preempted = false;
        }
        if is_urgent || queue.len() == 1 || leftover.role == Role::Continuation {
            self.update(root);
        }
    }

    /// Removes the first commands of a queue, which an entry has processed. [`Self::account`] has to follow.
    pub fn pop(&mut self, root: i64, count: usize) {
        let queue = self.queues.get_mut(&root).expect("the caller has its commands");
        for _ in 0..count {
            self.excess_count -= usize::from(queue.is_long());
            let leftover =
                queue.urgent.pop_front().or_else(|| queue.commands.pop_front()).expect("it was processed");
            if let Some(subject) = leftover.subject {
                self.subjects.remove(&(subject, leftover.position));
            }
        }
    }

    /// Ends the turn of a queue, whose entry has changed the size of the tables by `growth` bytes.
    pub fn account(&mut self, root: i64, usage: Usage, growth: isize, (entry, record_count): (&[u8], u32)) {
        let queue = self.queues.get_mut(&root).expect("the caller has its commands");
        // A broadcast writes two records for each subscription.
        queue.cost += if root == BROADCAST { u64::from(record_count / 2) } else { usage.cost };
        queue.is_preempted = usage.is_preempted && root >= 0;
        queue.growth = queue.growth.saturating_add(growth);
        queue.record_count = queue.record_count.saturating_add(record_count);
        if root >= 0 && queue.is_expensive() {
            queue
                .loop_window
                .get_or_insert_with(|| LoopWindow::after(queue.cost - usage.cost).into())
                .note(entry, usage.cost);
        }
        // Without terminations, the next turn finds out whether the reason for a pause remains.
        queue.pause.take_if(|_| queue.urgent.is_empty());
        self.update(root);
    }

    /// Throttles a task, because its command was preempted.
    pub fn throttle(&mut self, task: Task) {
        self.turns.schedule(task, true);
    }

    /// Gives a queue a new share of the memory and the log.
    pub fn reset_usage(&mut self, root: i64) {
        let queue = self.queues.get_mut(&root).expect("the caller has its command");
        (queue.growth, queue.loop_window) = (0, None);
    }

    /// Gives a queue no turns until it is resumed, except for terminations.
    pub fn pause(&mut self, root: i64, pause: Pause) {
        self.queues.get_mut(&root).expect("the caller has its command").pause = Some(pause);
        self.update(root);
    }

    /// Ends the pause of a root process instance, if it has one. Its next turn pauses it again if the reason remains, so a
    /// command that calls this may still be rolled back.
    pub fn resume(&mut self, root: i64) {
        if self.queues.get_mut(&root).is_some_and(|queue| queue.pause.take().is_some()) {
            self.update(root);
        }
    }

    /// Resumes the queues that wait for memory.
    pub fn resume_waiting_for_memory(&mut self) {
        while let Some(root) = self.waiting_for_memory.pop_first() {
            self.resume(root);
        }
    }

    /// Brings the indexes up to date with a queue, and removes the queue if it is empty.
    fn update(&mut self, root: i64) {
        let (queue, task) =
            (self.queues.get_mut(&root).expect("the caller has changed it"), Task::Queue(root));
        let is_empty = queue.len() == 0;
        let group = Group { definition_key: queue.definition_key, is_expensive: queue.is_expensive() };
        let running = (!is_empty && !queue.is_open() && root != SWEEP).then(|| (group, queue.rank(root)));
        if running != queue.running {
            if let Some(previous) = std::mem::replace(&mut queue.running, running) {
                self.running.remove(&previous);
            }
            self.running.extend(running);
            self.turns.wake(task);
        }
        if queue.pause == Some(Pause::Memory) {
            self.waiting_for_memory.insert(root);
        } else {
            self.waiting_for_memory.remove(&root);
        }
        if is_empty || queue.pause.is_some() && !queue.is_urgent() {
            self.turns.remove(task);
        } else {
            self.turns.schedule(task, queue.is_throttled(root, self.is_congested));
        }
        if is_empty {
            self.queues.remove(&root);
        }
    }
}
