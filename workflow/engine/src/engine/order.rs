//! The rule for the order of steps and inputs: **an input waits until the earlier steps that could change its result are done.**
//!
//! All inputs ask [`Engine::blocker`]: commands of clients and of other partitions, timers, items of batch operations, and
//! thrown signals. Apart from the steps of its own instance, an input waits only for work with a lower [`Rank`], which prevents
//! deadlocks. `docs/internals/engine.md` lists the cases.

use tidemill_record::value::{
    JobBatchValue, MessageCorrelationValue, MessageValue, ProcessInstanceCreationValue, SignalValue, Value,
};
use tidemill_record::{
    JobIntent, MessageIntent, ProcessInstanceIntent, ProcessMessageSubscriptionIntent, ValueType,
};

use super::Engine;
use crate::backlog::{BROADCAST, Group, Rank, Role, Task, UNINDEXED, root_of};
use crate::command::Command;
use crate::context::CommandHeader;
use crate::definition::{Ability, Definitions};
use crate::limits::BUFFERED_MESSAGE_MS_MIN;
use crate::processor;
use crate::state::{State, texts_hash};
use crate::table::text_hash_wide;

/// An input, as far as its order is concerned.
#[derive(Clone, Copy, Debug)]
pub(super) enum Input<'a> {
    /// A timer in this root process instance.
    Timer(i64),
    /// A command for a root process instance, or for an instance that it has called.
    Instance(i64),
    /// A cancellation or a suspension in this root process instance.
    Stop(i64),
    /// A new instance of a definition, and the instance that has its unique business ID.
    Creation {
        definition_key: i64,
        holder: Option<i64>,
    },
    Message(Message<'a>),
    Signal(&'a str),
    /// The activation of jobs of a type.
    Poll(&'a str),
    /// A change of definitions, cluster variables or listeners, which any step may read.
    Setting,
    Clock,
}

/// The attributes of a message that select its receivers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message<'a> {
    pub name: &'a str,
    pub correlation_key: &'a str,
    time_to_live_ms: i64,
}

/// The name of the signal that a command broadcasts.
fn signal_name(value: &[u8]) -> &str {
    SignalValue::take(value).map_or("", |signal| signal.signal_name)
}

/// The keys and IDs of the processes of which a message can start an instance.
fn startable<'s>(state: &'s State, message: Message<'_>) -> impl Iterator<Item = (i64, &'s str)> {
    let name = text_hash_wide(message.name);
    let starts = state
        .message_starts_by_name
        .range_from((name, i64::MIN))
        .take_while(move |(other, _)| *other == name);
    starts
        .filter_map(|(_, key)| Some((key, state.process(key)?.bpmn_process_id)))
        .filter(move |(_, id)| !state.started_with.contains(&texts_hash(&[id, message.correlation_key])))
}

impl Engine {
    /// Classifies a command. `None` means that no step can change its result.
    pub(super) fn input_of<'a>(&self, command: &Command<'a>) -> Option<Input<'a>> {
        let (state, Command { value_type, intent, key, request_id, value, .. }) = (&*self.state, *command);
        let header = CommandHeader { value_type, intent, key, request_id };
        let root = || Some(root_of(state, processor::instance_of_parts(state, &header, value)?));
        Some(match value_type {
            ValueType::ProcessInstance if intent != ProcessInstanceIntent::Resume.into() => {
                Input::Stop(root()?)
            }
            ValueType::Job
                if [JobIntent::Yield.into(), JobIntent::UpdateTimeout.into()].contains(&intent) =>
            {
                return None;
            }
            ValueType::ProcessMessageSubscription
                if intent != ProcessMessageSubscriptionIntent::Correlate.into() =>
            {
                return None;
            }
            ValueType::MessageSubscription => return None,
            ValueType::ProcessInstanceCreation => {
                let creation = ProcessInstanceCreationValue::take(value).ok()?;
                let definition_key = processor::requested_definition(state, &creation)?;
                let is_unique = self.config.has_unique_business_ids && !creation.business_id.is_empty();
                let holder = is_unique
                    .then(|| state.business_id_holder(definition_key, creation.business_id))
                    .flatten();
                Input::Creation { definition_key, holder }
            }
            ValueType::Message if intent == MessageIntent::Publish.into() => {
                let MessageValue { name, correlation_key, time_to_live, .. } = Value::take(value).ok()?;
                Input::Message(Message { name, correlation_key, time_to_live_ms: time_to_live })
            }
            ValueType::MessageCorrelation => {
                let MessageCorrelationValue { name, correlation_key, .. } = Value::take(value).ok()?;
                Input::Message(Message { name, correlation_key, time_to_live_ms: 0 })
            }
            ValueType::Signal => Input::Signal(signal_name(value)),
            ValueType::JobBatch => Input::Poll(JobBatchValue::take(value).ok()?.job_type),
            ValueType::Deployment
            | ValueType::ResourceDeletion
            | ValueType::ClusterVariable
            | ValueType::GlobalListener
            | ValueType::GlobalListenerBatch => Input::Setting,
            ValueType::Clock => Input::Clock,
            _ => Input::Instance(root()?),
        })
    }

    /// Whether there is no work that an input could have to wait for.
    #[inline]
    pub(super) fn is_at_rest(&self) -> bool {
        self.state.pending.is_empty() && !self.backlog.held.has_lanes()
    }

    /// The work that an input has to wait for. When that has changed, the input has to ask again.
    pub(super) fn blocker(&mut self, input: Input<'_>, rank: Rank) -> Option<Task> {
        if self.is_at_rest() {
            return None;
        }
        if self.backlog.unindexed(&self.state).next().is_some() {
            return Some(Task::Queue(UNINDEXED));
        }
        match input {
            Input::Stop(root) if self.backlog.queue(root).is_some_and(|queue| queue.is_expensive()) => None,
            Input::Instance(root) | Input::Stop(root) => self.instance_blocker(root, rank),
            Input::Creation { definition_key, holder } => holder
                .and_then(|root| self.instance_blocker(root, rank))
                .or_else(|| self.thrower_before(definition_key, rank)),
            Input::Timer(root) => self.instance_blocker(root, rank).or_else(|| self.timer_before(root, rank)),
            Input::Message(message) => self.message_blocker(message, rank),
            Input::Signal(name) => self
                .receiver_before(rank, Ability::CatchSignal(Some(name)), true)
                .or_else(|| self.backlog.running_queue(BROADCAST).map(|_| Task::Queue(BROADCAST))),
            Input::Poll(job_type) => self.receiver_before(rank, Ability::HaveJob(job_type), false),
            Input::Setting => self.predecessor(rank, |_, _, group| !group.is_expensive),
            Input::Clock => self.predecessor(rank, |_, _, _| true),
        }
    }

    /// The work that the next step of a queue has to wait for. To an instance, a broadcast is a single command.
    pub(super) fn step_blocker(&mut self, root: i64) -> Option<Task> {
        let queue = self.backlog.queue(root).filter(|queue| root != BROADCAST && !queue.is_urgent())?;
        let (next, rank) = (*queue.commands().next()?, queue.rank(root));
        if next.role == Role::Throw {
            let name = signal_name(self.state.pending_command(next.position)?.body).to_owned();
            return self.blocker(Input::Signal(&name), rank);
        }
        (next.role == Role::Step && self.awaits_broadcast(root)).then_some(Task::Queue(BROADCAST))
    }

    /// Whether the current broadcast may still reach a subscription of a root process instance.
    fn awaits_broadcast(&mut self, root: i64) -> bool {
        let state = &*self.state;
        let next = self.backlog.running_queue(BROADCAST).and_then(|queue| queue.commands().next());
        let command = next.and_then(|next| state.pending_command(next.position));
        let Some((signal, row)) =
            command.and_then(|it| Some((SignalValue::take(it.body).ok()?, state.element(root)?)))
        else {
            return false;
        };
        let name = text_hash_wide(signal.signal_name);
        let has_subscription = |owner: i64| {
            let keys = state.signal_owners.range_from((owner, signal.last_subscription_key + 1));
            keys.take_while(|(other, key)| *other == owner && *key < signal.end_key)
                .any(|(_, key)| state.signal_names.contains(&(name, key)))
        };
        self.definitions.may(
            state,
            row.process_definition_key,
            Ability::CatchSignal(Some(signal.signal_name)),
        ) && state
            .subtree(root)
            .enumerate()
            .any(|(count, key)| count == self.config.work.related_elements || has_subscription(key))
    }

    /// The steps of the instance itself, or a signal that is on its way to it.
    fn instance_blocker(&mut self, root: i64, rank: Rank) -> Option<Task> {
        if let Some(queue) = self.backlog.queue(root) {
            return (!queue.is_open()).then_some(Task::Queue(root));
        }
        let key = self.state.element(root)?.process_definition_key;
        if !self.definitions.may(&self.state, key, Ability::CatchSignal(None)) {
            return None;
        }
        if self.awaits_broadcast(root) {
            return Some(Task::Queue(BROADCAST));
        }
        let held = self.backlog.held.signals_before(rank).find(|(_, signal)| {
            self.definitions.may(&self.state, key, Ability::CatchSignal(Some(signal_name(signal.value))))
        });
        held.map(|(lane, _)| Task::Lane(lane)).or_else(|| self.thrower_before(key, rank))
    }

    /// Whether a root process instance may throw or catch signals.
    pub(super) fn uses_signals(&mut self, root: i64) -> bool {
        self.state.element(root).is_some_and(|row| {
            let abilities = [Ability::ThrowSignal, Ability::CatchSignal(None)];
            abilities
                .into_iter()
                .any(|ability| self.definitions.may(&self.state, row.process_definition_key, ability))
        })
    }

    /// Instances that use signals affect each other, so their timers keep their order.
    fn timer_before(&mut self, root: i64, rank: Rank) -> Option<Task> {
        let other = self
            .backlog
            .held
            .signaling_timer_before(rank)
            .filter(|other| *other != root && self.uses_signals(root))?;
        match self.backlog.queue(other) {
            Some(queue) => (!queue.is_expensive() && !queue.is_open()).then_some(Task::Queue(other)),
            None => Some(Task::Lane(other)),
        }
    }

    /// A message waits for an expensive instance only if it would otherwise be lost, or start an instance in its place.
    fn message_blocker(&mut self, message: Message<'_>, rank: Rank) -> Option<Task> {
        let receivers = self.receivers_of(message);
        let may_be_lost = receivers.is_empty()
            && message.time_to_live_ms < BUFFERED_MESSAGE_MS_MIN
            && startable(&self.state, message).next().is_none();
        let awaits_expensive = may_be_lost || self.may_start_duplicate(message);
        let of_receiver = receivers.into_iter().find_map(|element| {
            let root = root_of(&self.state, self.state.element(element)?.process_instance_key);
            self.instance_blocker(root, rank)
        });
        of_receiver
            .or_else(|| self.receiver_before(rank, Ability::TakeMessage(message.name), awaits_expensive))
    }

    /// For each process, the element instance that would receive a message now. It may be on another partition.
    pub(super) fn receivers_of(&self, message: Message<'_>) -> Vec<i64> {
        let mut receivers = std::collections::BTreeMap::new();
        for row in
            self.state.subscriptions_to(message.name, message.correlation_key).filter(|row| !row.correlating)
        {
            let subscription = row.decoded();
            receivers.entry(subscription.bpmn_process_id).or_insert(subscription.element_instance_key);
        }
        receivers.into_values().collect()
    }

    /// Whether a message would start an instance of a process, although a running one may have subscribed to it earlier.
    pub(super) fn may_overtake_subscription(&mut self, message: Message<'_>, arrived_ms: i64) -> bool {
        self.config.awaits_subscriptions
            && self.expiry_until_ms() <= arrived_ms
            && self.may_start_duplicate(message)
    }

    /// Whether a message would start an instance of a process whose running instances can wait for it too.
    fn may_start_duplicate(&mut self, message: Message<'_>) -> bool {
        let state = &*self.state;
        !message.correlation_key.is_empty()
            && startable(state, message).any(|(key, id)| {
                self.definitions
                    .get(state, key)
                    .is_some_and(|definition| definition.may_await_message(message.name))
                    && !state
                        .subscriptions_to(message.name, message.correlation_key)
                        .any(|row| row.decoded().bpmn_process_id == id)
            })
    }

    /// Earlier work that may throw a signal that an instance of this definition catches.
    fn thrower_before(&mut self, definition_key: i64, rank: Rank) -> Option<Task> {
        let catches = self.backlog.has_running()
            && self.definitions.may(&self.state, definition_key, Ability::CatchSignal(None));
        catches.then(|| self.receiver_before(rank, Ability::ThrowSignal, false))?
    }

    /// Earlier work that has an ability, or may wake an instance that has it. Work without a definition, such as a broadcast,
    /// may do anything.
    fn receiver_before(&mut self, rank: Rank, ability: Ability<'_>, awaits_expensive: bool) -> Option<Task> {
        self.predecessor(rank, |definitions, state, Group { definition_key, is_expensive }| {
            let mut may = |ability| definition_key < 0 || definitions.may(state, definition_key, ability);
            if is_expensive {
                awaits_expensive && may(ability)
            } else {
                may(Ability::ThrowSignal) || may(ability)
            }
        })
    }

    fn predecessor(
        &mut self,
        rank: Rank,
        conflicts: impl Fn(&mut Definitions, &State, Group) -> bool,
    ) -> Option<Task> {
        let mut earlier = self.backlog.predecessors(rank);
        earlier
            .find(|(group, _)| conflicts(&mut self.definitions, &self.state, *group))
            .map(|(_, root)| Task::Queue(root))
    }
}
