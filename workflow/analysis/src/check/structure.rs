//! Finds unreachable elements and loops without an exit. Both follow from the graph alone, in linear time.

use hashbrown::{HashMap, HashSet};
use tidemill_model::{ElementIndex, ElementType};

use super::flow::{Exit, Graph, flood};
use super::{Finding, Rule, label};

pub(super) fn check(graph: &Graph<'_>, found: &mut Vec<Finding>) {
    find_unreachable(graph, found);
    find_loops(graph, found);
}

/// Reports only the first element of each unreachable part.
fn find_unreachable(graph: &Graph<'_>, found: &mut Vec<Finding>) {
    let mut is_done: Vec<bool> =
        graph.process.elements.iter().map(|it| graph.is_reachable(it.index)).collect();
    let mut candidates: Vec<_> =
        graph.process.elements.iter().filter(|it| !is_done[it.index.index()]).collect();
    candidates.retain(|element| element.flow.is_none());
    candidates.sort_by_key(|element| {
        let sources = element.incoming.iter().map(|flow| graph.process.flow(*flow).source);
        (element.depth, sources.chain(element.attached_to).any(|source| !graph.is_reachable(source)))
    });
    for element in candidates {
        let part = flood(&mut is_done, [element.index], |at| {
            let at = graph.element(at);
            let own = at.outgoing.iter().chain(&at.boundary_events).chain(&at.children).copied();
            own.chain(graph.successors(at.index)).chain(graph.entries(at.index))
        });
        let ids: HashSet<&str> = part
            .iter()
            .map(|at| graph.element(*at))
            .filter(|it| it.flow.is_none())
            .map(|it| &*it.id)
            .collect();
        let others = match ids.len() {
            0 => continue,
            1 => String::new(),
            count => format!(" and {} more element(s) after or inside it", count - 1),
        };
        let reason = match element.element_type {
            ElementType::BoundaryEvent | ElementType::EventSubProcess => ", because nothing throws its event",
            _ => "",
        };
        let message = format!("No token can reach {}{others}{reason}.", label(element));
        found.extend(Finding::at(Rule::Unreachable, graph.process, element, message, &[]));
    }
}

/// For each node, whether all tokens that follow from it can end.
fn can_end(graph: &Graph<'_>) -> Vec<bool> {
    // The number of successors that still have to end before the node's completion can.
    let needed = graph.nodes.iter().map(|node| match &node.exit {
        Exit::All(next) => next.len(),
        Exit::One(next) => next.len().min(1),
        Exit::Any { optional, default: None, always } if always.is_empty() => optional.len().min(1),
        Exit::Any { always, .. } => always.len().max(1),
        Exit::EndOfScope => 0,
        Exit::Never => 1,
    });
    let (mut needed, predecessors): (Vec<usize>, _) = (needed.collect(), graph.predecessors());
    let mut ended: Vec<ElementIndex> =
        (0..).map(ElementIndex).zip(&needed).filter(|it| *it.1 == 0).map(|it| it.0).collect();
    while let Some(index) = ended.pop() {
        let element = graph.element(index);
        for before in &predecessors[index.index()] {
            let count = &mut needed[before.index()];
            let met = match &graph.nodes[before.index()].exit {
                _ if element.attached_to.is_some() => *count * usize::from(element.interrupting),
                Exit::Any { always, .. } if !always.is_empty() => usize::from(always.contains(&index)),
                _ => 1,
            };
            if *count > 0 {
                *count -= met;
                ended.extend((*count == 0).then_some(*before));
            }
        }
    }
    needed.into_iter().map(|count| count == 0).collect()
}

fn find_loops(graph: &Graph<'_>, found: &mut Vec<Finding>) {
    // Whether each scope has concurrent tokens, and an element that ends the scope.
    let mut scopes = HashMap::<ElementIndex, (bool, bool)>::new();
    for index in &graph.reachable[1..] {
        let (node, scope) =
            (&graph.nodes[index.index()], scopes.entry(graph.element(*index).scope).or_default());
        scope.0 |= matches!(&node.exit, Exit::All(next) if next.len() > 1)
            || matches!(node.exit, Exit::Any { .. })
            || node.events.iter().any(|event| !graph.element(*event).interrupting);
        scope.1 |= matches!(node.exit, Exit::EndOfScope);
    }
    let (can_end, mut is_done) = (can_end(graph), vec![false; graph.nodes.len()]);
    for first in &graph.reachable {
        let (mut at, mut walked) = (Some(*first).filter(|first| !can_end[first.index()]), HashSet::new());
        while let Some(index) = at.filter(|at| !is_done[at.index()] && walked.insert(*at)) {
            at = graph.successors(index).find(|next| !can_end[next.index()]);
        }
        if let Some(repeated) = at.filter(|at| !is_done[at.index()]) {
            flood(&mut is_done, [repeated], |at| graph.successors(at));
            let element = graph.element(repeated);
            if scopes[&element.scope] != (true, true)
                && !graph.interruptions(element.scope).any(|event| event.waits())
            {
                let message = format!(
                    "The loop through {} has no exit, so the instance never completes.",
                    label(element)
                );
                found.extend(Finding::at(
                    Rule::EndlessLoop,
                    graph.process,
                    element,
                    message,
                    &graph.path_to(repeated),
                ));
            }
        }
        walked.iter().for_each(|index| is_done[index.index()] = true);
    }
}
