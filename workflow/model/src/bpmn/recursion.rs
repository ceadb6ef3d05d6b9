//! Finds processes that call themselves without a wait state or a condition in between. An instance of such a process
//! would create called instances forever.
//!
//! Only the processes of one file are checked, as in Zeebe. A recursion that can end is valid: behind a gateway with
//! conditions, or for each item of a collection, which may be empty.

use std::collections::{BTreeSet, HashMap};
use tidemill_feel::budget;

use super::straight_through::LOOP;
use crate::graph::{Element, ElementIndex, ElementType, EventType, Process};
use crate::violation::Violation;

/// The number of nested calls that are followed to determine whether a called process completes at once.
const CALL_DEPTH_MAX: usize = 16;

/// A call that a token always reaches: the call activity, and the index of the called process.
type Call = (ElementIndex, usize);

/// The result of following a token from an element.
struct Traversal {
    calls: Vec<Call>,
    /// Whether all tokens reach the end of the scope at once.
    ends: bool,
}

struct Calls<'a> {
    processes: Vec<&'a Process>,
    by_id: HashMap<&'a str, usize>,
    /// Whether each process completes without a wait state.
    completes_at_once: Vec<bool>,
}

/// The violation for the first endless recursion.
pub(super) fn find<'a>(processes: impl Iterator<Item = &'a Process>) -> Option<Violation> {
    let processes: Vec<&Process> = processes.collect();
    let by_id = processes.iter().enumerate().map(|(at, process)| (&*process.id, at)).collect();
    let completes_at_once = vec![false; processes.len()];
    let mut calls = Calls { processes, by_id, completes_at_once };
    let mut certain: Vec<Vec<Call>> = Vec::new();
    for _ in 0..CALL_DEPTH_MAX {
        let traversals: Vec<Traversal> =
            calls.processes.iter().map(|process| calls.traverse_process(process)).collect();
        let completes_at_once: Vec<bool> = traversals.iter().map(|traversal| traversal.ends).collect();
        certain = traversals.into_iter().map(|traversal| traversal.calls).collect();
        if completes_at_once == calls.completes_at_once {
            break;
        }
        calls.completes_at_once = completes_at_once;
    }
    let path = cycle(&certain)?;
    let ids: Vec<&str> =
        path.iter().flat_map(|(at, (call, called))| calls.ids(*at, *call, *called)).collect();
    let first = ids.first().expect("a cycle has a call");
    let message = format!(
        "Processes are not allowed to contain a straight-through processing loop: {} > {first}",
        ids.join(" > ")
    );
    Some(Violation::new(&*calls.processes[path[0].0].id, LOOP, message))
}

/// A cycle of calls: each process with its call. A depth-first search without recursion.
fn cycle(calls: &[Vec<Call>]) -> Option<Vec<(usize, Call)>> {
    let mut finished = vec![false; calls.len()];
    for start in 0..calls.len() {
        // The processes on the path, each with the number of its calls that were followed.
        let mut path: Vec<(usize, usize)> = vec![(start, 0)];
        while let Some((at, followed)) = path.last_mut().filter(|(at, _)| !finished[*at]) {
            let Some((_, called)) = calls[*at].get(*followed) else {
                finished[*at] = true;
                path.pop();
                continue;
            };
            *followed += 1;
            budget::charge(path.len());
            if let Some(first) = path.iter().position(|(at, _)| at == called) {
                return Some(
                    path[first..].iter().map(|(at, followed)| (*at, calls[*at][*followed - 1])).collect(),
                );
            }
            if !finished[*called] {
                path.push((*called, 0));
            }
        }
    }
    None
}

impl<'a> Calls<'a> {
    /// The ids of a call activity and of the called process's start event.
    fn ids(&self, at: usize, call: ElementIndex, called: usize) -> [&'a str; 2] {
        let called = self.processes[called];
        let start = called.root().start_event.expect("only callable processes are followed");
        [&self.processes[at].element(call).id, &called.element(start).id]
    }

    fn traverse_process(&self, process: &'a Process) -> Traversal {
        match process.root().start_event {
            Some(start) => self.traverse_scope(process, start),
            None => Traversal { calls: Vec::new(), ends: false },
        }
    }

    /// Follows a token through a scope. No flow leaves its scope, so the nesting of scopes bounds the recursion.
    fn traverse_scope(&self, process: &'a Process, start: ElementIndex) -> Traversal {
        let (mut traversal, mut open) = (Traversal { calls: Vec::new(), ends: true }, vec![start]);
        let mut seen = BTreeSet::from([start]);
        while let Some(index) = open.pop() {
            budget::spend(3 + 2 * process.element(index).outgoing.len());
            let element = process.element(index);
            if !self.passes_through(process, element, &mut traversal) {
                traversal.ends = false;
                continue;
            }
            for flow in &element.outgoing {
                let target = process.flow(*flow).target;
                if seen.insert(target) {
                    open.push(target);
                } else {
                    // Tokens join here, or the element is part of a loop.
                    traversal.ends = false;
                }
            }
        }
        traversal
    }

    /// Whether a token leaves an element at once by all of its outgoing flows.
    fn passes_through(&self, process: &'a Process, element: &Element, traversal: &mut Traversal) -> bool {
        let listens = !element.start_listeners.is_empty() || !element.end_listeners.is_empty();
        match element.element_type {
            _ if listens => false,
            ElementType::Task | ElementType::ManualTask => true,
            ElementType::StartEvent | ElementType::EndEvent | ElementType::IntermediateThrowEvent => {
                element.event_type == EventType::None
            }
            ElementType::ScriptTask => element.script.is_some(),
            ElementType::BusinessRuleTask => element.called_decision.is_some(),
            ElementType::ParallelGateway => element.incoming.len() <= 1,
            // Only a gateway without conditions always takes its flow.
            ElementType::ExclusiveGateway => {
                let is_free = |flow: &ElementIndex| process.flow(*flow).condition.is_none();
                element.outgoing.len() == 1 && element.outgoing.iter().all(is_free)
            }
            ElementType::SubProcess => {
                let inside = element.start_event.map(|start| self.traverse_scope(process, start));
                let Some(inside) = inside else { return false };
                traversal.calls.extend(inside.calls);
                inside.ends
            }
            ElementType::CallActivity => {
                let Some(called) = self.called(element) else { return false };
                traversal.calls.push((element.index, called));
                self.completes_at_once[called]
            }
            _ => false,
        }
    }

    /// The process of this file that a call activity always calls.
    fn called(&self, element: &Element) -> Option<usize> {
        let called = element.called_element.as_ref()?;
        let id = called.process_id.constant_string().ok()?;
        budget::charge(id.len());
        let at = *self.by_id.get(&*id)?;
        self.processes[at].root().start_event.map(|_| at)
    }
}
