//! The ways in which a token can leave each element. Conditions are free choices, unless they are `true` or `false`.

use std::collections::VecDeque;

use hashbrown::HashSet;
use tidemill_model::graph::TimerKind;
use tidemill_model::{Element, ElementIndex, ElementType, EventType, Process};

use crate::model::fixed;

/// Where tokens go when an element completes.
#[derive(Debug)]
pub(super) enum Exit {
    /// To all of these.
    All(Vec<ElementIndex>),
    /// To one of these.
    One(Vec<ElementIndex>),
    /// To all of `always` and any of `optional`, or else to the default.
    Any { always: Vec<ElementIndex>, optional: Vec<ElementIndex>, default: Option<ElementIndex> },
    /// The element ends its whole scope.
    EndOfScope,
    /// The element cannot complete, and only an event can interrupt it.
    Never,
}

#[derive(Debug)]
pub(super) struct Node {
    pub exit: Exit,
    /// The boundary events that can be triggered, except for compensation.
    pub events: Vec<ElementIndex>,
}

/// The nodes of a process by element index. Sequence flows are nodes too.
pub(super) struct Graph<'p> {
    pub process: &'p Process,
    pub nodes: Vec<Node>,
    /// For each reachable element, the one before it on a shortest path.
    parents: Vec<Option<ElementIndex>>,
    /// The reachable elements, the nearest ones first.
    pub reachable: Vec<ElementIndex>,
}

/// An element with a type and a code that can be thrown inside it. `None` stands for any code.
type Throws<'p> = HashSet<(ElementIndex, EventType, Option<&'p str>)>;

/// The code of an error or escalation event. `None` if it has none, or if it is an expression.
pub(super) fn code_of(event: &Element) -> Option<&str> {
    let error = event.error.as_ref().and_then(|error| error.code.as_ref());
    error.or_else(|| event.escalation.as_ref()?.code.as_ref()).and_then(fixed).filter(|code| !code.is_empty())
}

pub(super) fn is_error_end(element: &Element) -> bool {
    (element.element_type, element.event_type) == (ElementType::EndEvent, EventType::Error)
}

/// Whether a non-interrupting event can be triggered more than once.
pub(super) fn repeats(event: &Element) -> bool {
    event.timer.as_ref().is_none_or(|timer| timer.kind == TimerKind::Cycle)
}

/// What can be thrown inside each element. The empty code marks the elements in which anything is thrown.
fn throws_of(process: &Process) -> Throws<'_> {
    use ElementType::{CallActivity, EndEvent, IntermediateThrowEvent, UserTask};
    let mut throws = HashSet::new();
    for element in &process.elements {
        let is_job_task =
            element.element_type == UserTask && element.user_task.as_ref().is_none_or(|task| !task.native);
        let mut thrown = Vec::new();
        if element.task_definition.is_some() || is_job_task || element.element_type == CallActivity {
            thrown.push((EventType::Error, None));
        }
        match (element.element_type, element.event_type) {
            (CallActivity, _) => thrown.push((EventType::Escalation, None)),
            (EndEvent | IntermediateThrowEvent, kind @ (EventType::Error | EventType::Escalation)) => {
                thrown.push((kind, code_of(element)));
            }
            _ => {}
        }
        for (kind, code) in thrown {
            for around in process.scopes(element.index).chain([element]) {
                throws.extend([(around.index, kind, code), (around.index, kind, Some(""))]);
            }
        }
    }
    throws
}

fn can_trigger(throws: &Throws<'_>, owner: ElementIndex, event: &Element) -> bool {
    match event.event_type {
        kind @ (EventType::Error | EventType::Escalation) => {
            throws.contains(&(owner, kind, None))
                || throws.contains(&(owner, kind, Some(code_of(event).unwrap_or(""))))
        }
        _ => true,
    }
}

/// Whether a sub-process has an end other than an error.
fn can_complete(process: &Process, scope: &Element) -> bool {
    let is_end = |child: &Element| {
        child.outgoing.is_empty()
            && child.link_target.is_none()
            && !child.is_for_compensation
            && !is_error_end(child)
    };
    let children = scope.children.iter().map(|child| process.element(*child));
    let with_events = children.flat_map(|child| child.boundary_events.iter().chain([&child.index]));
    !scope.event_sub_processes.is_empty() || with_events.map(|index| process.element(*index)).any(is_end)
}

fn exit_of(process: &Process, element: &Element) -> Exit {
    let condition = |flow: &ElementIndex| {
        process.flow(*flow).condition.as_ref().and_then(|it| it.expression()).map(str::trim)
    };
    let is_conditional = |flow: &ElementIndex| {
        Some(*flow) != element.default_flow && condition(flow).is_some_and(|text| text != "false")
    };
    let conditional = || element.outgoing.iter().copied().filter(is_conditional);
    let is_certain = |flow: &ElementIndex| condition(flow) == Some("true");
    let default = element.default_flow.filter(|_| !conditional().any(|flow| is_certain(&flow)));
    match element.element_type {
        ElementType::SequenceFlow => Exit::All(vec![process.flow(element.index).target]),
        ElementType::ExclusiveGateway if element.outgoing.len() > 1 => {
            Exit::One(conditional().chain(default).collect())
        }
        ElementType::InclusiveGateway if element.outgoing.len() > 1 => {
            let (always, optional) = conditional().partition(is_certain);
            Exit::Any { always, optional, default }
        }
        ElementType::EventBasedGateway => Exit::One(element.outgoing.to_vec()),
        ElementType::SubProcess if !can_complete(process, element) => Exit::Never,
        _ if is_error_end(element) || element.event_type == EventType::Terminate => Exit::EndOfScope,
        _ => Exit::All(element.outgoing.iter().copied().chain(element.link_target).collect()),
    }
}

impl<'p> Graph<'p> {
    pub(super) fn new(process: &'p Process) -> Self {
        let throws = throws_of(process);
        let node = |element: &Element| {
            let is_possible = |event: &&ElementIndex| {
                let event = process.element(**event);
                event.event_type != EventType::Compensation && can_trigger(&throws, element.index, event)
            };
            let events: Vec<ElementIndex> =
                element.boundary_events.iter().filter(is_possible).copied().collect();
            let exit = match exit_of(process, element) {
                // Its error goes to a scope further out.
                Exit::Never if !events.iter().any(|event| process.element(*event).interrupting) => {
                    Exit::EndOfScope
                }
                exit => exit,
            };
            Node { exit, events }
        };
        let nodes = process.elements.iter().map(node).collect();
        let mut graph =
            Self { process, nodes, parents: vec![None; process.elements.len()], reachable: Vec::new() };
        let mut queue = VecDeque::from([ElementIndex::PROCESS]);
        graph.parents[0] = Some(ElementIndex::PROCESS);
        while let Some(index) = queue.pop_front() {
            graph.reachable.push(index);
            let is_possible = |entry: &ElementIndex| {
                let entry = process.element(*entry);
                let start = entry.start_event.filter(|_| entry.element_type == ElementType::EventSubProcess);
                start.is_none_or(|start| can_trigger(&throws, index, process.element(start)))
            };
            let next: Vec<ElementIndex> =
                graph.successors(index).chain(graph.entries(index).filter(is_possible)).collect();
            for next in next {
                if graph.parents[next.index()].is_none() {
                    graph.parents[next.index()] = Some(index);
                    queue.push_back(next);
                }
            }
        }
        graph
    }

    pub(super) fn element(&self, index: ElementIndex) -> &'p Element {
        self.process.element(index)
    }

    pub(super) fn is_reachable(&self, index: ElementIndex) -> bool {
        self.parents[index.index()].is_some()
    }

    /// The elements of the same scope to which a token can move.
    pub(super) fn successors(&self, index: ElementIndex) -> impl Iterator<Item = ElementIndex> {
        let Node { exit, events } = &self.nodes[index.index()];
        let (first, second, default): (&[ElementIndex], &[ElementIndex], _) = match exit {
            Exit::All(next) | Exit::One(next) => (next, &[], None),
            Exit::Any { always, optional, default } => (always, optional, *default),
            Exit::EndOfScope | Exit::Never => (&[], &[], None),
        };
        first.iter().chain(second).chain(events).copied().chain(default)
    }

    /// The elements that an element can start without a token of its own scope: its content and its compensation.
    pub(super) fn entries(&self, index: ElementIndex) -> impl Iterator<Item = ElementIndex> {
        use ElementType::{AdHocSubProcess, AdHocSubProcessInnerInstance, MultiInstanceBody};
        let element = self.element(index);
        let starts_children = matches!(
            element.element_type,
            MultiInstanceBody | AdHocSubProcess | AdHocSubProcessInnerInstance
        );
        let children = element
            .children
            .iter()
            .filter(move |child| starts_children && self.element(**child).incoming.is_empty());
        let compensations = element
            .boundary_events
            .iter()
            .filter(|it| self.element(**it).event_type == EventType::Compensation);
        let starts = element.start_events.iter().chain(&element.event_sub_processes);
        starts.chain(children).chain(compensations).copied().chain(element.compensation_handler)
    }

    /// For each node, those from which a token can move to it.
    pub(super) fn predecessors(&self) -> Vec<Vec<ElementIndex>> {
        let mut all = vec![Vec::new(); self.nodes.len()];
        for element in &self.process.elements {
            self.successors(element.index).for_each(|next| all[next.index()].push(element.index));
        }
        all
    }

    /// A shortest path from a start event to an element. It contains only the sequence flows that are choices.
    pub(super) fn path_to(&self, index: ElementIndex) -> Vec<ElementIndex> {
        let parent =
            |at: &ElementIndex| self.parents[at.index()].filter(|parent| *parent != ElementIndex::PROCESS);
        let is_shown = |at: &ElementIndex| match &self.element(*at).flow {
            Some(flow) => !matches!(self.nodes[flow.source.index()].exit, Exit::All(_)),
            None => self.element(self.element(*at).scope).element_type != ElementType::MultiInstanceBody,
        };
        let mut path: Vec<ElementIndex> =
            std::iter::successors(Some(index), parent).filter(is_shown).collect();
        path.reverse();
        path
    }

    /// The events that can interrupt a scope, or a scope around it.
    pub(super) fn interruptions(&self, scope: ElementIndex) -> impl Iterator<Item = &'p Element> {
        let scopes = self.process.scopes(scope).chain([self.element(scope)]);
        let events = scopes.flat_map(|scope| {
            let starts =
                scope.event_sub_processes.iter().filter_map(|handler| self.element(*handler).start_event);
            starts.chain(self.nodes[scope.index.index()].events.iter().copied())
        });
        events
            .filter(|event| self.is_reachable(*event))
            .map(|event| self.element(event))
            .filter(|event| event.interrupting)
    }
}

/// Marks `from` and all unmarked nodes that `next` leads to. Returns the newly marked ones.
pub(super) fn flood<I: IntoIterator<Item = ElementIndex>>(
    is_marked: &mut [bool],
    from: impl IntoIterator<Item = ElementIndex>,
    next: impl Fn(ElementIndex) -> I,
) -> Vec<ElementIndex> {
    let (mut pending, mut marked): (Vec<ElementIndex>, _) = (from.into_iter().collect(), Vec::new());
    while let Some(index) = pending.pop() {
        if !std::mem::replace(&mut is_marked[index.index()], true) {
            marked.push(index);
            pending.extend(next(index));
        }
    }
    marked
}
