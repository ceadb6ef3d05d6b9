//! Random test cases: a process of nested blocks and a list of steps, and their simplifications.

/// The names of the variables that steps change. Their values are below [`VALUE_END`].
pub const VARIABLES: [&str; 2] = ["x", "y"];
pub const VALUE_END: u64 = 4;
/// The number of error codes, and of escalation codes.
pub const CODE_COUNT: u64 = 2;
/// The number of message names that events share.
pub const SHARED_NAME_COUNT: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trigger {
    /// A message with one of the shared names, or with a name that only this event has.
    Message(Option<u64>),
    /// Only a non-interrupting event repeats.
    Timer {
        hours: u64,
        repetitions: u64,
    },
    Signal,
    /// An error with this code, or with any code.
    Error(Option<u64>),
    /// An escalation with this code, or with any code.
    Escalation(Option<u64>),
    /// The variable with this index exceeds the value.
    Condition(usize, u64),
}

/// The effect of an end event or an intermediate throw event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Throw {
    Terminate,
    Error(u64),
    Escalation(u64),
    /// Compensates the whole scope, or only the last activity with a handler that precedes the event in its scope.
    Compensation {
        is_targeted: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Split {
    Exclusive,
    Inclusive,
    Parallel,
}

/// The task listeners of a user task.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Listeners {
    pub creating: bool,
    pub completing: bool,
    pub canceling: bool,
}

/// The mappings and the numbers of execution listeners of an element. Those that its type does not allow are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Hooks {
    pub input: bool,
    pub output: bool,
    pub start: u64,
    pub end: u64,
    pub cancel: u64,
}

/// The characteristics of a multi-instance activity.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Items {
    pub count: u64,
    pub is_sequential: bool,
    /// Whether the collection leaves out its first `x` items, and the activity has an input element.
    pub is_variable: bool,
    pub has_output: bool,
    /// The number of completed items that fulfills the completion condition.
    pub enough: Option<u64>,
}

/// A sequence of blocks, and the event sub-processes of the scope if it is the content of one.
#[derive(Clone, Debug, Default)]
pub struct Path {
    pub blocks: Vec<Block>,
    pub handlers: Vec<Event>,
    /// The effect of its end event, if it has one.
    pub ending: Option<Throw>,
    /// Those of the process or event sub-process that has this content, of the event that starts it, and of its end event.
    pub hooks: [Hooks; 3],
}

/// A boundary event, an event behind a gateway, or the start of an event sub-process.
#[derive(Clone, Debug)]
pub struct Event {
    pub trigger: Trigger,
    pub interrupts: bool,
    /// Whether the path of an interrupting boundary event leads back behind its activity.
    pub rejoins: bool,
    pub path: Path,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shape {
    Service {
        priority: u64,
    },
    User(Listeners),
    Manual,
    Script,
    SubProcess,
    Call,
    AdHoc {
        has_worker: bool,
        has_condition: bool,
    },
    Catch(Trigger),
    /// An intermediate throw event for an escalation or a compensation.
    Throw(Throw),
    /// An exclusive gateway that leads to an end event if `x = 0`.
    Exit(Throw),
    Gateway(Split),
    EventGateway,
    /// Repeats its path until it has run this many times in the process instance.
    Loop(u64),
}

#[derive(Clone, Debug)]
pub struct Block {
    pub shape: Shape,
    /// The content of a scope or a loop, the branches of a gateway, or the inner flows of an ad-hoc sub-process.
    pub paths: Vec<Path>,
    /// Boundary events, or the events behind a gateway.
    pub events: Vec<Event>,
    pub items: Option<Items>,
    /// At most one compensation handler: an activity without events.
    pub compensation: Vec<Block>,
    pub hooks: Hooks,
}

/// A request. `pick` selects among the things that are open at that time, so a step fits any process.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// `choice` is the decision of a listener or of the worker of an ad-hoc sub-process.
    CompleteJob {
        pick: u64,
        choice: u64,
        change: Option<(usize, u64)>,
    },
    CompleteTask {
        pick: u64,
    },
    ThrowError {
        pick: u64,
    },
    SendEvent {
        pick: u64,
    },
    ActivateAdHoc {
        pick: u64,
    },
    SetVariable(usize, u64),
    Poll,
    SuspendOrResume,
    Cancel,
    Restart {
        from_snapshot: bool,
    },
    /// Publishes a message, even if nothing waits for it.
    Publish {
        pick: u64,
        is_buffered: bool,
        change: Option<(usize, u64)>,
    },
    Wait {
        hours: u64,
    },
    /// Makes some of the expressions fail.
    Break {
        pick: u64,
    },
    /// Repairs all expressions, and resolves an incident.
    Resolve {
        pick: u64,
    },
    /// The point at which an equivalence test interferes: at once, or after `delay` log entries of the next request.
    Disturb {
        pick: u64,
        delay: u64,
    },
}

#[derive(Clone, Debug)]
pub struct Case {
    pub seed: u64,
    pub process: Path,
    /// Selects the element of a runtime instruction.
    pub stop_after: Option<u64>,
    pub commands_in_batch: usize,
    pub partition_count: u32,
    pub steps: Vec<Step>,
}

impl Case {
    /// The cases that differ from this one by a single simplification.
    pub fn simplifications(&self) -> Vec<Self> {
        let mut all = Vec::new();
        // Whole ranges of steps come first, because most steps are irrelevant.
        for length in [64, 16, 4] {
            let rests = (0..self.steps.len())
                .step_by(length)
                .rev()
                .map(|at| [&self.steps[..at], self.steps.get(at + length..).unwrap_or_default()].concat());
            all.extend(rests.map(|steps| Self { steps, ..self.clone() }));
        }
        all.extend(
            self.process.simplifications().into_iter().map(|process| Self { process, ..self.clone() }),
        );
        all.extend(without_one(&self.steps).map(|steps| Self { steps, ..self.clone() }));
        all.extend(self.stop_after.map(|_| Self { stop_after: None, ..self.clone() }));
        all.extend((self.commands_in_batch < 100).then(|| Self { commands_in_batch: 100, ..self.clone() }));
        all.extend((self.partition_count > 1).then(|| Self { partition_count: 1, ..self.clone() }));
        all
    }

    /// Simplifies a failing case until no simplification fails. Returns the result and its problem.
    pub fn shrink(mut self, mut problem: String, check: impl Fn(&Self) -> Option<String>) -> (Self, String) {
        // The search continues where it last succeeded, because the simplifications before that have just been tried.
        let mut first = 0;
        loop {
            let mut all: Vec<(usize, Self)> = self.simplifications().into_iter().enumerate().collect();
            let skipped = first.min(all.len());
            all.rotate_left(skipped);
            match all.into_iter().find_map(|(at, case)| Some((at, check(&case)?, case))) {
                Some(simpler) => (first, problem, self) = simpler,
                None => return (self, problem),
            }
        }
    }
}

fn without_one<T: Clone>(items: &[T]) -> impl Iterator<Item = Vec<T>> {
    (0..items.len()).rev().map(|at| [&items[..at], &items[at + 1..]].concat())
}

/// The lists with one item less, if they stay long enough, and those with one simplified item.
fn simpler_lists<T: Clone>(items: &[T], length_min: usize, simplify: fn(&T) -> Vec<T>) -> Vec<Vec<T>> {
    let mut all: Vec<Vec<T>> = without_one(items).filter(|list| list.len() >= length_min).collect();
    for (at, item) in items.iter().enumerate() {
        all.extend(simplify(item).into_iter().map(|item| [&items[..at], &[item], &items[at + 1..]].concat()));
    }
    all
}

impl Hooks {
    fn simplifications(self) -> Vec<Self> {
        let all = [
            Self::default(),
            Self { input: false, ..self },
            Self { output: false, ..self },
            Self { start: self.start.saturating_sub(1), ..self },
            Self { end: self.end.saturating_sub(1), ..self },
            Self { cancel: self.cancel.saturating_sub(1), ..self },
        ];
        all.into_iter().filter(|other| *other != self).collect()
    }
}

impl Items {
    fn simplifications(self) -> Vec<Option<Self>> {
        let all = [
            Self { count: self.count.saturating_sub(1), ..self },
            Self { is_variable: false, ..self },
            Self { has_output: false, ..self },
            Self { enough: None, ..self },
        ];
        std::iter::once(None).chain(all.into_iter().filter(|other| *other != self).map(Some)).collect()
    }
}

impl Path {
    pub fn simplifications(&self) -> Vec<Self> {
        let mut lists: Vec<Vec<Block>> = without_one(&self.blocks).collect();
        for (at, block) in self.blocks.iter().enumerate() {
            let inner = block.paths.iter().chain(block.events.iter().map(|event| &event.path));
            lists.extend(
                inner.map(|path| [&self.blocks[..at], &path.blocks, &self.blocks[at + 1..]].concat()),
            );
        }
        lists.extend(simpler_lists(&self.blocks, usize::MAX, Block::simplifications));
        let mut all: Vec<Self> = lists.into_iter().map(|blocks| Self { blocks, ..self.clone() }).collect();
        let handlers = simpler_lists(&self.handlers, 0, Event::simplifications);
        all.extend(handlers.into_iter().map(|handlers| Self { handlers, ..self.clone() }));
        all.extend(self.ending.map(|_| Self { ending: None, ..self.clone() }));
        for (at, hooks) in self.hooks.iter().enumerate() {
            all.extend(hooks.simplifications().into_iter().map(|hooks| {
                let mut path = self.clone();
                path.hooks[at] = hooks;
                path
            }));
        }
        all
    }
}

impl Event {
    fn simplifications(&self) -> Vec<Self> {
        self.path.simplifications().into_iter().map(|path| Self { path, ..self.clone() }).collect()
    }
}

impl Block {
    pub fn new(shape: Shape) -> Self {
        let (paths, events, compensation, hooks) = Default::default();
        Self { shape, paths, events, items: None, compensation, hooks }
    }

    fn simplifications(&self) -> Vec<Self> {
        let paths_min = if matches!(self.shape, Shape::Gateway(_)) { 2 } else { 1 };
        let events_min = if self.shape == Shape::EventGateway { 2 } else { 0 };
        let paths = simpler_lists(&self.paths, paths_min, Path::simplifications);
        let events = simpler_lists(&self.events, events_min, Event::simplifications);
        let mut all: Vec<Self> = paths.into_iter().map(|paths| Self { paths, ..self.clone() }).collect();
        all.extend(events.into_iter().map(|events| Self { events, ..self.clone() }));
        let items = self.items.into_iter().flat_map(Items::simplifications);
        all.extend(items.map(|items| Self { items, ..self.clone() }));
        let handlers = simpler_lists(&self.compensation, 0, Self::simplifications);
        all.extend(handlers.into_iter().map(|compensation| Self { compensation, ..self.clone() }));
        all.extend(self.hooks.simplifications().into_iter().map(|hooks| Self { hooks, ..self.clone() }));
        if matches!(self.shape, Shape::SubProcess | Shape::Call | Shape::AdHoc { .. } | Shape::User(_)) {
            let mut task = Self { shape: Shape::Service { priority: 0 }, paths: Vec::new(), ..self.clone() };
            task.events.retain(|event| !matches!(event.trigger, Trigger::Escalation(_)));
            all.push(task);
        }
        all
    }
}
