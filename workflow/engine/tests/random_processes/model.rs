//! A naive token interpreter, which shares no code with the engine.
//!
//! BPMN does not order concurrent tokens, so the interpreter has a list of actions that may run in any order. A schedule
//! selects one order. Only conditions have precedence: they are checked before any token moves on.

use std::collections::BTreeMap;

use super::case::{Items, Split, Throw, Trigger};
use super::graph::{Graph, Kind, Node};
use crate::common::random_numbers::Random;

/// A request as the model sees it. It names a node, and may apply to any instance of that node.
#[derive(Clone, Debug)]
pub enum Request {
    CompleteJob { node: usize, job: String, choice: u64, change: Option<(usize, u64)> },
    CompleteTask(usize),
    ThrowError(usize),
    SendEvent(usize),
    ActivateAdHoc(usize),
    SetVariable(usize, u64),
    Poll,
    Suspend,
    Resume,
    Cancel,
}

/// The decision of the worker of an ad-hoc sub-process.
pub struct Decision {
    /// The number of inner flows to start, from the first one on.
    pub start_count: usize,
    pub is_fulfilled: bool,
    pub cancels: bool,
}

impl Decision {
    pub fn new(choice: u64) -> Self {
        let start_count = (choice % 3) as usize;
        Self { start_count, is_fulfilled: start_count == 0, cancels: choice >= 8 }
    }
}

/// Whether a `completing` listener denies.
pub fn denies(choice: u64) -> bool {
    choice < 4
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Role {
    #[default]
    Element,
    /// A multi-instance body.
    Body,
    /// An inner flow of an ad-hoc sub-process.
    InnerFlow,
}

/// A sequence flow: its source, and its position among the outgoing flows.
type Flow = (usize, usize);

#[derive(Clone, Debug, Default)]
struct Instance {
    node: usize,
    role: Role,
    parent: Option<usize>,
    job: Option<&'static str>,
    has_task: bool,
    has_incident: bool,
    /// The events that it waits for.
    subscriptions: Vec<usize>,
    /// The sequence flows on which tokens wait for a join in this scope, in order and once per token.
    tokens: Vec<Flow>,
    /// Only a process has variables.
    variables: Option<[u64; 2]>,
    items_left: u64,
    is_fulfilled: bool,
    is_terminating: bool,
    /// The end event or the event sub-process that has interrupted this scope.
    interrupted_by: Option<usize>,
    /// The event that follows when this instance ends, or the event sub-process that follows when it is empty.
    triggered: Option<usize>,
    pending_handler: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    /// Start a node in this scope.
    Enter(usize),
    Complete(Option<(usize, u64)>),
    Terminate,
    /// Trigger this event of the instance, if its condition is true.
    Check(usize),
    /// Trigger this event of the instance, whose condition was true during a suspension.
    Fire(usize),
}

#[derive(Clone)]
pub struct Model<'g> {
    graph: &'g Graph,
    instances: BTreeMap<usize, Instance>,
    next_id: usize,
    actions: Vec<(usize, Action)>,
    /// The number of completions of each node.
    pub completed: BTreeMap<usize, usize>,
    is_suspended: bool,
    stop_after: Option<usize>,
    is_stopped: bool,
}

const ROOT: usize = 0;

impl<'g> Model<'g> {
    pub fn new(graph: &'g Graph, stop_after: Option<usize>) -> Self {
        let (instances, actions, completed) = Default::default();
        let mut model = Self {
            graph,
            instances,
            next_id: ROOT,
            actions,
            completed,
            is_suspended: false,
            stop_after,
            is_stopped: false,
        };
        model.start_process(0, None, [0, 0]);
        model
    }

    fn node(&self, id: usize) -> &'g Node {
        &self.graph.0[self.instances[&id].node]
    }

    fn get(&mut self, id: usize) -> &mut Instance {
        self.instances.get_mut(&id).unwrap()
    }

    fn add(&mut self, node: usize, role: Role, parent: Option<usize>) -> usize {
        self.instances.insert(self.next_id, Instance { node, role, parent, ..Instance::default() });
        self.next_id += 1;
        self.next_id - 1
    }

    fn find(&self, is_wanted: impl Fn(usize, &Instance) -> bool) -> Vec<usize> {
        self.instances.iter().filter(|(id, instance)| is_wanted(**id, instance)).map(|(id, _)| *id).collect()
    }

    fn children(&self, id: usize) -> Vec<usize> {
        self.find(|_, instance| instance.parent == Some(id))
    }

    /// The instance and everything around it, including callers.
    fn ancestors(&self, id: usize) -> Vec<usize> {
        std::iter::successors(Some(id), |id| self.instances[id].parent).collect()
    }

    fn process_of(&self, id: usize) -> usize {
        self.ancestors(id).into_iter().find(|id| self.instances[id].variables.is_some()).unwrap()
    }

    fn variables(&self, id: usize) -> [u64; 2] {
        self.instances[&self.process_of(id)].variables.unwrap()
    }

    fn is_held(&self, id: usize) -> bool {
        self.is_suspended && self.process_of(id) == ROOT
    }

    /// The nodes to which tokens are on their way in a scope.
    fn arriving(&self, scope: usize) -> Vec<usize> {
        let target = |(id, action): &(usize, Action)| match action {
            Action::Enter(node) if *id == scope => Some(*node),
            _ => None,
        };
        self.actions.iter().filter_map(target).collect()
    }

    fn is_empty(&self, id: usize) -> bool {
        self.children(id).is_empty() && self.arriving(id).is_empty() && self.instances[&id].tokens.is_empty()
    }

    /// Whether a node may start or complete in a scope.
    fn admits(&self, scope: usize, node: usize) -> bool {
        let instance = &self.instances[&scope];
        let is_stopped = self.is_stopped && self.process_of(scope) == ROOT;
        !is_stopped && !instance.is_terminating && instance.interrupted_by.is_none_or(|by| by == node)
    }

    fn may_continue(&self, id: usize) -> bool {
        let instance = &self.instances[&id];
        let scope = instance.parent.filter(|_| instance.variables.is_none());
        !instance.is_terminating && scope.is_none_or(|scope| self.admits(scope, instance.node))
    }

    /// The states in which the request has reached one of the instances that it may refer to.
    pub fn receive(&self, request: &Request) -> Vec<Self> {
        let priority = |id: usize, instance: &Instance| match self.node(id).kind {
            Kind::Service { priority } if instance.job == Some("work") => Some(priority),
            _ => None,
        };
        let targets = self.find(|id, instance| match request {
            Request::CompleteJob { node, job, .. } => {
                instance.node == *node && instance.job == Some(job.as_str())
            }
            Request::CompleteTask(node) => {
                instance.node == *node && instance.has_task && instance.job.is_none()
            }
            Request::ThrowError(node) => instance.node == *node && instance.job == Some("work"),
            Request::SendEvent(event) => instance.subscriptions.contains(event),
            Request::ActivateAdHoc(node) => instance.node == *node && instance.role == Role::Element,
            Request::Poll => {
                let highest = self.instances.iter().filter_map(|(id, other)| priority(*id, other)).max();
                highest.is_some() && priority(id, instance) == highest
            }
            _ => id == ROOT,
        });
        let is_broadcast = matches!(request, Request::SendEvent(event) if self.graph.0[*event].trigger == Some(Trigger::Signal));
        let groups = if is_broadcast || targets.is_empty() {
            vec![targets]
        } else {
            targets.into_iter().map(|id| vec![id]).collect()
        };
        let outcome = |ids: Vec<usize>| {
            let mut model = self.clone();
            ids.into_iter().for_each(|id| model.apply(id, request));
            model
        };
        groups.into_iter().map(outcome).collect()
    }

    fn apply(&mut self, id: usize, request: &Request) {
        let is_terminating = self.instances[&id].is_terminating;
        match *request {
            Request::SetVariable(variable, value) => self.set_variable(id, variable, value),
            Request::Suspend => self.is_suspended = !is_terminating,
            Request::Resume => self.is_suspended = false,
            Request::Cancel => {
                self.actions.clear();
                self.is_suspended = false;
                self.terminate(id);
            }
            _ if self.is_held(id) => {}
            Request::CompleteJob { choice, change, .. } => self.complete_job(id, choice, change),
            Request::CompleteTask(_) => match self.node(id).kind {
                Kind::User(listeners) if listeners.completing => self.get(id).job = Some("completing"),
                _ => self.actions.push((id, Action::Complete(None))),
            },
            Request::ThrowError(_) => self.throw_error(id),
            Request::SendEvent(event) => self.trigger(id, event),
            Request::ActivateAdHoc(_) if is_terminating || self.instances[&id].is_fulfilled => {}
            Request::ActivateAdHoc(_) => self.start_inner_flows(id, 1),
            Request::Poll => self.get(id).job = Some("polled"),
        }
    }

    fn complete_job(&mut self, id: usize, choice: u64, change: Option<(usize, u64)>) {
        match self.get(id).job.take().unwrap() {
            "creating" => self.get(id).has_task = true,
            "completing" if denies(choice) => {}
            "completing" => self.actions.push((id, Action::Complete(None))),
            "canceling" => self.terminated(id),
            "agent" => {
                let decision = Decision::new(choice);
                if decision.cancels {
                    self.terminate_children(id);
                }
                self.start_inner_flows(id, decision.start_count);
                self.get(id).is_fulfilled = decision.is_fulfilled;
                self.child_ended(id);
            }
            _ => self.actions.push((id, Action::Complete(change))),
        }
    }

    /// An error leaves an interrupted scope only if it comes from the event sub-process that has interrupted it.
    fn throw_error(&mut self, id: usize) {
        self.get(id).job = None;
        let mut inner = None;
        for scope in self.ancestors(id) {
            let Instance { node, interrupted_by, .. } = self.instances[&scope];
            if interrupted_by.is_some() && interrupted_by != inner {
                break;
            }
            inner = Some(node);
            let (handlers, boundary_events) = self.events_of(scope);
            let handlers = if interrupted_by.is_some() { &[] } else { handlers };
            let is_error = |event: &&usize| matches!(self.graph.0[**event].trigger, Some(Trigger::Error(_)));
            if let Some(event) = handlers.iter().chain(boundary_events).find(is_error) {
                return self.trigger(scope, *event);
            }
        }
        self.get(id).has_incident = true;
    }

    fn set_variable(&mut self, process: usize, variable: usize, value: u64) {
        if std::mem::replace(&mut self.get(process).variables.as_mut().unwrap()[variable], value) != value {
            for id in self.find(|id, _| self.process_of(id) == process) {
                self.check_conditions(id, Some(variable));
            }
        }
    }

    fn check_conditions(&mut self, id: usize, changed: Option<usize>) {
        for event in self.instances[&id].subscriptions.clone() {
            if let Some(Trigger::Condition(variable, value)) = self.graph.0[event].trigger
                && changed.is_none_or(|changed| changed == variable)
            {
                if !self.is_held(id) {
                    self.actions.push((id, Action::Check(event)));
                } else if self.variables(id)[variable] > value {
                    self.actions.push((id, Action::Fire(event)));
                }
            }
        }
    }

    /// The start events of the event sub-processes and the boundary events of an instance.
    fn events_of(&self, id: usize) -> (&'g [usize], &'g [usize]) {
        let node = self.node(id);
        match self.instances[&id].role {
            Role::InnerFlow => (&[], &[]),
            Role::Body => (&[], &node.boundary_events),
            Role::Element if node.items.is_some() => (&node.handlers, &[]),
            Role::Element => (&node.handlers, &node.boundary_events),
        }
    }

    fn subscribe(&mut self, id: usize) {
        let (handlers, boundary_events) = self.events_of(id);
        let mut events = match self.node(id).kind {
            Kind::Catch => vec![self.instances[&id].node],
            Kind::EventGateway => self.node(id).next.clone(),
            _ => [handlers, boundary_events].concat(),
        };
        events.retain(|event| !matches!(self.graph.0[*event].trigger, Some(Trigger::Error(_))));
        // Boundary events come before event sub-processes, and only what survives an interruption comes before it.
        events.sort_by_key(|event| {
            let Node { kind, interrupts, .. } = self.graph.0[*event];
            (kind == Kind::Start, interrupts != (kind == Kind::Start))
        });
        self.get(id).subscriptions = events;
        self.check_conditions(id, None);
    }

    /// Runs all actions. Schedule 0 takes them in the order of their creation.
    pub fn run(&mut self, schedule: u64) {
        let mut random = Random::new(2 * schedule);
        loop {
            self.actions.retain(|(id, _)| self.instances.contains_key(id));
            self.release_inclusive_joins();
            let ready: Vec<usize> =
                (0..self.actions.len()).filter(|at| !self.is_held(self.actions[*at].0)).collect();
            let Some(oldest) = ready.first().copied() else { return };
            let first =
                |is_it: fn(Action) -> bool| ready.iter().copied().find(|at| is_it(self.actions[*at].1));
            let termination = first(|action| action == Action::Terminate);
            let other = match schedule % 4 {
                _ if schedule == 0 => oldest,
                0 if random.below(3) > 0 => oldest,
                1 if random.below(schedule % 5 + 1) == 0 => termination.unwrap_or(oldest),
                2 if random.below(8) > 0 => first(|action| action != Action::Terminate).unwrap_or(oldest),
                _ => *random.pick(&ready).unwrap(),
            };
            let at = first(|action| matches!(action, Action::Check(_) | Action::Fire(_))).unwrap_or(other);
            match self.actions.remove(at) {
                (scope, Action::Enter(node)) if self.admits(scope, node) => self.enter(scope, node),
                (id, Action::Complete(change)) if self.may_continue(id) && self.is_empty(id) => {
                    self.complete(id, change)
                }
                (id, Action::Terminate) => self.terminate(id),
                (id, Action::Check(event)) => self.check(id, event),
                (id, Action::Fire(event)) => self.fire(id, event),
                _ => {}
            }
        }
    }

    fn check(&mut self, id: usize, event: usize) {
        let Some(Trigger::Condition(variable, value)) = self.graph.0[event].trigger else { unreachable!() };
        if self.variables(id)[variable] > value {
            self.fire(id, event);
        }
    }

    fn fire(&mut self, id: usize, event: usize) {
        let process = self.process_of(id);
        let is_alive =
            self.ancestors(id).into_iter().filter(|id| *id >= process).all(|id| self.may_continue(id));
        let instance = &self.instances[&id];
        let has_returned = matches!(self.node(id).kind, Kind::Call { .. })
            && instance.role == Role::Element
            && self.is_empty(id);
        if is_alive && !has_returned && instance.subscriptions.contains(&event) {
            self.trigger(id, event);
        }
    }

    fn trigger(&mut self, id: usize, event: usize) {
        let Node { kind, interrupts, trigger, scope, .. } = self.graph.0[event];
        if matches!(trigger, Some(Trigger::Timer { .. })) {
            self.get(id).subscriptions.retain(|other| *other != event);
        }
        match (kind, interrupts) {
            (Kind::Start, false) => self.actions.push((id, Action::Enter(scope.unwrap()))),
            (Kind::Start, true) => {
                self.get(id).pending_handler = scope;
                self.interrupt(id, scope.unwrap());
            }
            (Kind::Boundary, false) => self.enter(self.instances[&id].parent.unwrap(), event),
            (Kind::Boundary, true) => {
                self.get(id).triggered = Some(event);
                self.terminate(id);
            }
            _ => {
                self.get(id).subscriptions.clear();
                self.get(id).triggered = Some(event).filter(|event| *event != self.instances[&id].node);
                self.actions.push((id, Action::Complete(None)));
            }
        }
    }

    fn interrupt(&mut self, scope: usize, by: usize) {
        let graph = self.graph;
        let instance = self.get(scope);
        instance.interrupted_by = Some(by);
        instance.tokens.clear();
        instance.subscriptions.retain(|event| graph.0[*event].kind != Kind::Start);
        self.actions.retain(|(id, action)| *id != scope || !matches!(action, Action::Enter(_)));
        self.terminate_children(scope);
        self.child_ended(scope);
    }

    fn start_process(&mut self, node: usize, caller: Option<usize>, variables: [u64; 2]) {
        let id = self.add(node, Role::Element, caller);
        self.get(id).variables = Some(variables);
        self.actions.push((id, Action::Enter(self.graph.0[node].starts[0])));
    }

    fn start_inner_flows(&mut self, id: usize, count: usize) {
        for start in self.node(id).starts.iter().take(count) {
            let flow = self.add(self.instances[&id].node, Role::InnerFlow, Some(id));
            self.actions.push((flow, Action::Enter(*start)));
        }
    }

    fn enter(&mut self, scope: usize, index: usize) {
        let node = &self.graph.0[index];
        if let Some(Items { count, is_sequential, .. }) =
            node.items.filter(|_| self.instances[&scope].role != Role::Body)
        {
            let body = self.add(index, Role::Body, Some(scope));
            let at_once = if is_sequential { count.min(1) } else { count };
            self.get(body).items_left = count - at_once;
            (0..at_once).for_each(|_| self.actions.push((body, Action::Enter(index))));
            self.subscribe(body);
            return self.child_ended(body);
        }
        let id = self.add(index, Role::Element, Some(scope));
        match node.kind {
            // A scope subscribes when its start event has completed.
            Kind::SubProcess | Kind::EventSubProcess => {
                return self.actions.push((id, Action::Enter(node.starts[0])));
            }
            Kind::Call { process } => self.start_process(process, Some(id), self.variables(id)),
            Kind::AdHoc { has_worker: true, .. } => self.get(id).job = Some("agent"),
            Kind::AdHoc { .. } => self.start_inner_flows(id, usize::MAX),
            Kind::Service { .. } => self.get(id).job = Some("work"),
            Kind::User(listeners) if listeners.creating => self.get(id).job = Some("creating"),
            Kind::User(_) => self.get(id).has_task = true,
            Kind::Catch | Kind::EventGateway => {}
            _ => return self.actions.push((id, Action::Complete(None))),
        }
        self.subscribe(id);
    }

    /// Removes an instance, and applies the runtime instruction.
    fn remove(&mut self, id: usize) -> Instance {
        let instance = self.instances.remove(&id).unwrap();
        let is_whole = instance.role == Role::Body
            || (instance.role == Role::Element && self.graph.0[instance.node].items.is_none());
        if is_whole && self.stop_after == Some(instance.node) {
            // Like a cancellation, this also ends a suspended instance.
            (self.is_stopped, self.is_suspended) = (true, false);
            self.actions.push((ROOT, Action::Terminate));
        }
        instance
    }

    fn complete(&mut self, id: usize, change: Option<(usize, u64)>) {
        let (node, process) = (self.node(id), self.process_of(id));
        let instance = self.remove(id);
        if instance.role != Role::InnerFlow {
            *self.completed.entry(instance.node).or_default() += 1;
        }
        if let Some((variable, value)) = change {
            self.set_variable(process, variable, value);
        }
        let Some(scope) = instance.parent else { return };
        let is_item = self.instances[&scope].role == Role::Body;
        match node.kind {
            _ if is_item && self.instances[&scope].items_left > 0 => {
                self.get(scope).items_left -= 1;
                self.actions.push((scope, Action::Enter(instance.node)));
            }
            _ if is_item => {}
            Kind::AdHoc { has_worker, has_condition } if instance.role == Role::InnerFlow => {
                if has_worker && !self.instances[&scope].is_fulfilled {
                    self.get(scope).job = Some("agent");
                } else if has_condition && self.variables(scope)[1] > 1 {
                    self.get(scope).is_fulfilled = true;
                    self.terminate_children(scope);
                }
            }
            Kind::End(Some(Throw::Terminate)) => return self.interrupt(scope, instance.node),
            Kind::EventGateway => {
                let event = self.add(instance.triggered.unwrap(), Role::Element, Some(scope));
                self.actions.push((event, Action::Complete(None)));
            }
            kind => {
                self.targets(scope, node).into_iter().for_each(|at| self.arrive(scope, (instance.node, at)));
                if kind == Kind::Start {
                    self.subscribe(scope);
                }
            }
        }
        self.child_ended(scope);
    }

    /// The positions of the outgoing flows that are taken.
    fn targets(&self, scope: usize, node: &Node) -> Vec<usize> {
        let x = self.variables(scope)[0] as usize;
        let is_true = match node.kind {
            Kind::Fork(Split::Exclusive) => usize::eq,
            Kind::Fork(Split::Inclusive) => usize::gt,
            _ => return (0..node.next.len()).collect(),
        };
        let default = node.next.len() - 1;
        let taken: Vec<usize> = (0..default).filter(|number| is_true(&x, number)).collect();
        if taken.is_empty() { vec![default] } else { taken }
    }

    fn target_of(&self, (source, at): Flow) -> usize {
        self.graph.0[source].next[at]
    }

    fn incoming(&self, join: usize) -> Vec<Flow> {
        let flows = self
            .graph
            .0
            .iter()
            .enumerate()
            .flat_map(|(source, node)| (0..node.next.len()).map(move |at| (source, at)));
        flows.filter(|flow| self.target_of(*flow) == join).collect()
    }

    fn arrive(&mut self, scope: usize, flow: Flow) {
        let target = self.target_of(flow);
        if !matches!(self.graph.0[target].kind, Kind::Join(Split::Parallel | Split::Inclusive)) {
            return self.actions.push((scope, Action::Enter(target)));
        }
        self.get(scope).tokens.push(flow);
        self.get(scope).tokens.sort_unstable();
        if self.incoming(target).iter().all(|flow| self.instances[&scope].tokens.contains(flow)) {
            self.release(scope, target);
        }
    }

    /// A parallel join takes one token from each incoming flow. An inclusive join merges all that wait for it.
    fn release(&mut self, scope: usize, join: usize) {
        let takes_all = self.graph.0[join].kind == Kind::Join(Split::Inclusive);
        for flow in self.incoming(join) {
            let tokens = &mut self.get(scope).tokens;
            if takes_all {
                tokens.retain(|other| *other != flow);
            } else if let Some(at) = tokens.iter().position(|other| *other == flow) {
                tokens.remove(at);
            }
        }
        self.actions.push((scope, Action::Enter(join)));
    }

    fn leads_to(&self, from: usize, to: usize) -> bool {
        let node = &self.graph.0[from];
        from == to || node.next.iter().chain(&node.boundary_events).any(|next| self.leads_to(*next, to))
    }

    /// Whether no token of the scope can still reach an empty incoming flow of a join.
    fn has_all_tokens(&self, scope: usize, join: usize) -> bool {
        let tokens = &self.instances[&scope].tokens;
        let mut active = self.arriving(scope);
        active.extend(self.children(scope).iter().map(|child| self.instances[child].node));
        active.extend(tokens.iter().map(|flow| self.target_of(*flow)));
        let mut empty = self.incoming(join).into_iter().filter(|flow| !tokens.contains(flow));
        empty.all(|(source, _)| !active.iter().any(|node| self.leads_to(*node, source)))
    }

    fn release_inclusive_joins(&mut self) {
        for scope in self.find(|_, instance| !instance.tokens.is_empty()) {
            while let Some(join) =
                self.instances[&scope].tokens.iter().map(|flow| self.target_of(*flow)).find(|join| {
                    self.graph.0[*join].kind == Kind::Join(Split::Inclusive)
                        && self.has_all_tokens(scope, *join)
                })
            {
                self.release(scope, join);
            }
        }
    }

    fn terminate_children(&mut self, id: usize) {
        self.children(id).into_iter().for_each(|child| self.actions.push((child, Action::Terminate)));
    }

    fn terminate(&mut self, id: usize) {
        let has_listener = matches!(self.node(id).kind, Kind::User(listeners) if listeners.canceling);
        let instance = self.get(id);
        if std::mem::replace(&mut instance.is_terminating, true) {
            return;
        }
        instance.subscriptions.clear();
        instance.tokens.clear();
        instance.has_incident = false;
        instance.job = (has_listener && instance.role == Role::Element).then_some("canceling");
        if instance.job.is_none() {
            self.terminate_children(id);
            self.child_ended(id);
        }
    }

    fn terminated(&mut self, id: usize) {
        let instance = self.remove(id);
        let Some(scope) = instance.parent else { return };
        match instance
            .triggered
            .filter(|event| self.graph.0[*event].kind == Kind::Boundary && self.admits(scope, *event))
        {
            Some(event) => self.enter(scope, event),
            None => self.child_ended(scope),
        }
    }

    /// Continues with a scope if nothing is left in it.
    fn child_ended(&mut self, scope: usize) {
        let instance = &self.instances[&scope];
        let waits_for_more = match self.node(scope).kind {
            Kind::AdHoc { has_worker, has_condition } if instance.role == Role::Element => {
                (has_worker || has_condition) && !instance.is_fulfilled
            }
            _ => false,
        };
        if instance.is_terminating {
            if self.children(scope).is_empty() {
                self.terminated(scope);
            }
        } else if self.is_empty(scope) && !waits_for_more {
            let action = self.get(scope).pending_handler.take().map_or(Action::Complete(None), Action::Enter);
            self.actions.push((scope, action));
        }
    }

    /// The tree of active instances with their open work, in the format of [`super::observer::Observer::tree`]. With
    /// `is_complete` it also has what the engine's records do not show.
    pub fn tree(&self, is_complete: bool) -> String {
        if self.instances.is_empty() { String::new() } else { self.subtree(ROOT, is_complete) }
    }

    fn subtree(&self, id: usize, is_complete: bool) -> String {
        let instance = &self.instances[&id];
        let mut parts: Vec<String> =
            self.children(id).into_iter().map(|child| self.subtree(child, is_complete)).collect();
        parts.extend(instance.subscriptions.iter().map(|event| format!("@n{event}")));
        parts.extend(instance.job.map(str::to_owned));
        parts.extend(instance.has_task.then(|| "task".to_owned()));
        parts.extend(instance.has_incident.then(|| "incident".to_owned()));
        parts.extend(instance.variables.map(|variables| format!("{variables:?}")));
        if is_complete {
            let Instance {
                tokens, items_left, is_fulfilled, is_terminating, triggered, pending_handler, ..
            } = instance;
            let actions: Vec<_> =
                self.actions.iter().filter(|(other, _)| *other == id).map(|(_, action)| action).collect();
            parts.push(format!(
                "{:?}",
                (tokens, items_left, is_fulfilled, is_terminating, triggered, pending_handler, actions)
            ));
        }
        parts.sort_unstable();
        let suffix = if instance.role == Role::InnerFlow { "#innerInstance" } else { "" };
        format!("n{}{suffix}({})", instance.node, parts.join(" "))
    }
}
