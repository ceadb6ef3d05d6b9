//! Generates test cases from seeds. A feature that a profile leaves out draws no random numbers, so adding a feature does not
//! change the cases of the other profiles.

use super::case::{
    Block, CODE_COUNT, Case, Event, Hooks, Items, Listeners, Path, SHARED_NAME_COUNT, Shape, Split, Step,
    Throw, Trigger, VALUE_END,
};
use crate::common::random_numbers::Random;

const DEPTH_MAX: u32 = 3;

/// The features of generated cases. All profiles have service tasks, manual tasks, gateways, sub-processes, call activities,
/// multi-instance activities, error boundary events, event sub-processes and terminate end events.
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    /// Message, timer, signal and conditional events, and event-based gateways.
    pub waiting: bool,
    /// User tasks with task listeners, ad-hoc sub-processes and job priorities.
    pub extensions: bool,
    /// Error end events and escalations, with several codes.
    pub throws: bool,
    pub compensation: bool,
    pub completion_conditions: bool,
    pub loops: bool,
    /// Mappings, script tasks, collections that depend on variables, and output collections.
    pub data: bool,
    pub execution_listeners: bool,
    /// Timers of several durations, cycles, shared message names, and the steps of the equivalence tests.
    pub timing: bool,
    /// Many events that compete with each other, and frequent disturbances.
    pub races: bool,
    /// Many signal events and manual tasks, and more items.
    pub signals: bool,
}

impl Profile {
    /// What the token interpreter in `model.rs` describes.
    pub const MODEL: Self = Self {
        waiting: true,
        extensions: true,
        throws: false,
        compensation: false,
        completion_conditions: false,
        loops: false,
        data: false,
        execution_listeners: false,
        timing: false,
        races: false,
        signals: false,
    };
    /// What Operaton also executes.
    pub const OPERATON: Self = Self {
        waiting: false,
        extensions: false,
        throws: true,
        compensation: true,
        completion_conditions: true,
        ..Self::MODEL
    };
    pub const EVERYTHING: Self = Self {
        waiting: true,
        extensions: true,
        loops: true,
        data: true,
        execution_listeners: true,
        timing: true,
        ..Self::OPERATON
    };
    pub const SIGNALS: Self = Self { signals: true, execution_listeners: false, ..Self::EVERYTHING };
    pub const RACES: Self = Self {
        races: true,
        extensions: false,
        compensation: false,
        execution_listeners: false,
        ..Self::EVERYTHING
    };
}

struct Generator {
    random: Random,
    profile: Profile,
    blocks_left: u64,
}

/// The events that the owner of a list of events can have, besides those that it waits for.
#[derive(Clone, Copy, PartialEq)]
enum Catches {
    Nothing,
    Errors,
    ErrorsAndEscalations,
}

/// The triggers that catch what a path throws, whether or not something inside catches it first.
fn thrown_in(path: &Path) -> Vec<Trigger> {
    let trigger = |throw: Throw| match throw {
        Throw::Error(code) => Some(Trigger::Error(Some(code))),
        Throw::Escalation(code) => Some(Trigger::Escalation(Some(code))),
        Throw::Terminate | Throw::Compensation { .. } => None,
    };
    let mut all: Vec<Trigger> = path.ending.and_then(trigger).into_iter().collect();
    all.extend(path.handlers.iter().flat_map(|event| thrown_in(&event.path)));
    for block in &path.blocks {
        if let Shape::Throw(throw) | Shape::Exit(throw) = block.shape {
            all.extend(trigger(throw));
        }
        all.extend(
            block.paths.iter().chain(block.events.iter().map(|event| &event.path)).flat_map(thrown_in),
        );
    }
    all
}

impl Generator {
    fn one_in(&mut self, count: u64) -> bool {
        self.random.below(count) == 0
    }

    fn several<T>(&mut self, min: u64, max: u64, mut item: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..min + self.random.below(max - min + 1)).map(|_| item(self)).collect()
    }

    fn variable_and_value(&mut self, end: u64) -> (usize, u64) {
        (self.random.below(2) as usize, self.random.below(end))
    }

    fn caught_code(&mut self) -> Option<u64> {
        if self.profile.throws {
            Some(self.random.below(CODE_COUNT + 1)).filter(|code| *code < CODE_COUNT)
        } else {
            Some(0)
        }
    }

    fn waiting_trigger(&mut self, kind: u64, (variable, value): (usize, u64)) -> Trigger {
        let has_timing = self.profile.timing;
        match kind {
            2 | 4 if self.profile.signals => Trigger::Signal,
            0 | 4 if has_timing => {
                Trigger::Timer { hours: 1 + self.random.below(3), repetitions: 1 + self.random.below(3) }
            }
            0 => Trigger::Timer { hours: 1, repetitions: 1 },
            1 if !self.profile.races => Trigger::Signal,
            3 | 4 => Trigger::Condition(variable, value),
            _ => {
                Trigger::Message((has_timing && self.one_in(2)).then(|| self.random.below(SHARED_NAME_COUNT)))
            }
        }
    }

    /// An owner catches each code at most once. Returns `None` if the profile has no other trigger.
    fn trigger(&mut self, catches: Catches, others: &[Event]) -> Option<Trigger> {
        let condition = self.variable_and_value(VALUE_END - 1);
        let kind = self.random.below(6);
        if catches != Catches::Nothing && (kind == 2 || !self.profile.waiting) {
            let code = self.caught_code();
            let escalates = self.profile.throws && catches == Catches::ErrorsAndEscalations && self.one_in(2);
            let trigger = if escalates { Trigger::Escalation(code) } else { Trigger::Error(code) };
            if others.iter().all(|other| other.trigger != trigger) {
                return Some(trigger);
            }
        }
        self.profile.waiting.then(|| self.waiting_trigger(kind, condition))
    }

    fn event(&mut self, depth: u32, trigger: Trigger, is_scope: bool) -> Event {
        let (interrupts, rejoins) = (matches!(trigger, Trigger::Error(_)) || self.one_in(2), self.one_in(2));
        let path = if is_scope { self.scope(depth + 1) } else { self.path(depth + 1, 0) };
        Event { trigger, interrupts, rejoins, path }
    }

    fn events(
        &mut self,
        depth: u32,
        (min, max): (u64, u64),
        catches: Catches,
        are_scopes: bool,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        for _ in 0..min + self.random.below(max - min + 1) {
            if let Some(trigger) = self.trigger(catches, &events) {
                events.push(self.event(depth, trigger, are_scopes));
            }
        }
        events
    }

    /// Often adds an event that catches something that is thrown, so that few errors end in an incident.
    fn add_catcher(&mut self, depth: u32, thrown: &[Trigger], events: &mut Vec<Event>, is_scope: bool) {
        let Some(trigger) = self.random.pick(thrown).copied() else { return };
        if events.iter().all(|other| other.trigger != trigger) && !self.one_in(3) {
            events.push(self.event(depth, trigger, is_scope));
        }
    }

    fn hooks(&mut self) -> Hooks {
        let Profile { data, execution_listeners, .. } = self.profile;
        let [input, output] = [(); 2].map(|()| data && self.one_in(4));
        let [start, end, cancel] = [10, 10, 3].map(|odds| {
            if execution_listeners && self.one_in(odds) { 1 + self.random.below(3) / 2 } else { 0 }
        });
        Hooks { input, output, start, end, cancel }
    }

    fn throw(&mut self) -> Throw {
        let code = self.random.below(CODE_COUNT);
        match self.random.below(3) {
            0 if self.profile.compensation => Throw::Compensation { is_targeted: self.one_in(4) },
            1 => Throw::Error(code),
            _ => Throw::Escalation(code),
        }
    }

    fn path(&mut self, depth: u32, length_min: u64) -> Path {
        let mut blocks = self.several(length_min, length_min + 1, |this| this.block(depth));
        let is_compensable = |block: &Block| !block.compensation.is_empty();
        let has_handlers = |block: &Block| {
            is_compensable(block) || block.paths.iter().any(|path| path.blocks.iter().any(is_compensable))
        };
        if blocks.iter().any(has_handlers) && self.one_in(2) {
            blocks.push(Block::new(Shape::Throw(Throw::Compensation { is_targeted: self.one_in(4) })));
        }
        let mut ending = self.one_in(6).then_some(Throw::Terminate);
        if self.profile.throws && depth > 0 && self.one_in(4) {
            ending = Some(self.throw());
        }
        Path { blocks, handlers: Vec::new(), ending, hooks: [(); 3].map(|()| self.hooks()) }
    }

    fn scope(&mut self, depth: u32) -> Path {
        let mut path = self.path(depth, if depth == 0 { 2 } else { 1 });
        let thrown = thrown_in(&path);
        if depth < DEPTH_MAX && self.blocks_left > 0 && self.one_in(3) {
            path.handlers = self.events(depth, (1, 2), Catches::ErrorsAndEscalations, true);
        }
        if !thrown.is_empty() && depth < DEPTH_MAX && (depth == 0 || self.one_in(2)) {
            self.add_catcher(depth, &thrown, &mut path.handlers, true);
        }
        path
    }

    fn shape(&mut self, may_nest: bool) -> Shape {
        let Profile { waiting, extensions, throws, loops, data, .. } = self.profile;
        if self.profile.races && may_nest && self.one_in(5) {
            return Shape::EventGateway;
        }
        if throws && self.one_in(10) {
            return match self.throw() {
                throw @ Throw::Error(_) => Shape::Exit(throw),
                throw if self.one_in(5) => Shape::Exit(if self.one_in(2) { throw } else { Throw::Terminate }),
                throw => Shape::Throw(throw),
            };
        }
        if loops && may_nest && self.one_in(12) {
            return Shape::Loop(2 + self.random.below(2));
        }
        match self.random.below(if may_nest { 15 } else { 7 }) {
            0 if self.profile.signals => Shape::Manual,
            1 if self.profile.signals => Shape::Catch(Trigger::Signal),
            0..3 if extensions => Shape::Service { priority: self.random.below(3) },
            3 if data => Shape::Script,
            3 | 4 if extensions => Shape::User(Listeners {
                creating: self.one_in(3),
                completing: self.one_in(2),
                canceling: self.one_in(2),
            }),
            5 if self.one_in(2) => Shape::Manual,
            5 | 6 if waiting => {
                Shape::Catch(self.trigger(Catches::Nothing, &[]).expect("the profile has such triggers"))
            }
            0..7 => Shape::Service { priority: 0 },
            10 if extensions => Shape::AdHoc { has_worker: self.one_in(2), has_condition: self.one_in(2) },
            11 if waiting => Shape::EventGateway,
            7 | 8 | 10 => Shape::SubProcess,
            9 | 11 => Shape::Call,
            _ => Shape::Gateway(
                [Split::Exclusive, Split::Inclusive, Split::Parallel][self.random.below(3) as usize],
            ),
        }
    }

    fn items(&mut self) -> Items {
        let Profile { data, completion_conditions, .. } = self.profile;
        Items {
            count: self.random.below(if self.profile.signals { 6 } else { 4 }),
            is_sequential: self.one_in(2),
            is_variable: data && self.one_in(2),
            has_output: data && self.one_in(2),
            enough: (completion_conditions && self.one_in(3)).then(|| 1 + self.random.below(2)),
        }
    }

    fn compensation_handler(&mut self, depth: u32, may_nest: bool) -> Block {
        let mut handler = Block { hooks: self.hooks(), ..Block::new(Shape::Service { priority: 0 }) };
        if may_nest && self.one_in(5) {
            (handler.shape, handler.paths) = (Shape::SubProcess, vec![self.scope(depth + 1)]);
        }
        handler.items = self.one_in(8).then(|| self.items());
        handler
    }

    fn block(&mut self, depth: u32) -> Block {
        self.blocks_left = self.blocks_left.saturating_sub(1);
        let may_nest = depth < DEPTH_MAX && self.blocks_left > 0;
        let mut block = Block::new(self.shape(may_nest));
        block.hooks = self.hooks();
        match block.shape {
            Shape::SubProcess | Shape::Call => block.paths.push(self.scope(depth + 1)),
            Shape::AdHoc { .. } => block.paths = self.several(1, 2, |this| this.path(depth + 1, 0)),
            Shape::Gateway(_) => block.paths = self.several(2, 3, |this| this.path(depth + 1, 1)),
            Shape::EventGateway => block.events = self.events(depth, (2, 3), Catches::Nothing, false),
            Shape::Loop(_) => block.paths.push(self.path(depth + 1, 1)),
            _ => {}
        }
        let catches = match block.shape {
            Shape::Service { .. } | Shape::User(_) | Shape::Script => Catches::Errors,
            Shape::SubProcess | Shape::Call | Shape::AdHoc { .. } => Catches::ErrorsAndEscalations,
            _ => return block,
        };
        block.items = self.one_in(5).then(|| self.items());
        if may_nest && self.profile.races {
            block.events = self.events(depth, (1, 3), catches, false);
        } else if may_nest && self.one_in(2) {
            block.events = self.events(depth, (1, 2), catches, false);
        }
        let thrown: Vec<Trigger> = block.paths.iter().flat_map(thrown_in).collect();
        self.add_catcher(depth, &thrown, &mut block.events, false);
        if self.profile.compensation && self.one_in(4) {
            block.compensation.push(self.compensation_handler(depth, may_nest));
        }
        block
    }

    fn model_step(&mut self) -> Step {
        let (pick, (variable, value)) = (self.random.below(60), self.variable_and_value(VALUE_END));
        match self.random.below(40) {
            0..14 => Step::CompleteJob {
                pick,
                choice: self.random.below(12),
                change: self.one_in(2).then_some((variable, value)),
            },
            14..19 => Step::CompleteTask { pick },
            19 => Step::ThrowError { pick },
            20..27 => Step::SendEvent { pick },
            27 | 28 => Step::ActivateAdHoc { pick },
            29..33 => Step::SetVariable(variable, value),
            33 | 34 => Step::Poll,
            35 | 36 => Step::SuspendOrResume,
            37 if self.one_in(4) => Step::Cancel,
            _ => Step::Restart { from_snapshot: self.one_in(2) },
        }
    }

    /// A step that can also happen to a suspended instance.
    fn outside_event(&mut self) -> Step {
        let (pick, (variable, value)) = (self.random.below(60), self.variable_and_value(VALUE_END));
        match self.random.below(12) {
            0..4 | 10 | 11 => Step::Publish {
                pick,
                is_buffered: !self.one_in(8),
                change: self.one_in(2).then_some((variable, value)),
            },
            4..7 => Step::Wait { hours: 1 + self.random.below(3) },
            7 => Step::SendEvent { pick },
            _ => Step::SetVariable(variable, value),
        }
    }

    fn timed_steps(&mut self) -> Vec<Step> {
        let (pick, (variable, value)) = (self.random.below(60), self.variable_and_value(VALUE_END));
        vec![match self.random.below(if self.profile.races { 70 } else { 40 }) {
            0..18 => Step::CompleteJob {
                pick,
                choice: self.random.below(12),
                change: self.one_in(2).then_some((variable, value)),
            },
            18..21 => Step::CompleteTask { pick },
            21 => Step::ThrowError { pick },
            22 => Step::ActivateAdHoc { pick },
            23..26 => Step::Break { pick },
            26 => Step::Resolve { pick },
            27 if self.one_in(8) => Step::Cancel,
            27..34 => self.outside_event(),
            _ => {
                let delay = if self.one_in(3) { 1 + self.random.below(8) } else { 0 };
                let mut events =
                    self.several(0, 2, |this| Step::SetVariable(variable, this.random.below(VALUE_END)));
                events.extend(self.several(0, 4, Self::outside_event));
                return [&[Step::Disturb { pick, delay }], &events[..]].concat();
            }
        }]
    }

    fn steps(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        while self.profile.timing && steps.len() < 80 {
            steps.extend(self.timed_steps());
        }
        while steps.len() < 30 {
            steps.push(self.model_step());
            if matches!(steps.last(), Some(Step::SuspendOrResume)) {
                steps.extend(self.several(0, 3, Self::model_step));
                steps.push(Step::SuspendOrResume);
            }
        }
        steps
    }
}

impl Case {
    pub fn generate(seed: u64, profile: Profile) -> Self {
        let mut generator = Generator { random: Random::new(2 * seed), profile, blocks_left: 4 + seed % 12 };
        Self {
            seed,
            steps: generator.steps(),
            process: generator.scope(0),
            stop_after: generator.one_in(8).then(|| generator.random.below(60)),
            commands_in_batch: [1, 3, 100, 100][generator.random.below(4) as usize],
            partition_count: if profile.timing && generator.one_in(2) { 3 } else { 1 },
        }
    }
}
