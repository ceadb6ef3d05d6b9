//! Searches the token states of each scope, breadth-first, for one in which all tokens wait at joins.
//!
//! Any element may take any time, and a sub-process is a task with an exit for each boundary event. Two reductions keep the
//! number of states small without hiding a deadlock:
//!
//! - A token is dropped once it can reach neither a parallel join nor the end of the whole scope.
//! - The order of moves matters only to inclusive joins. If a token's moves cannot affect one, only that token is moved.

use std::collections::BTreeMap;
use std::rc::Rc;

use hashbrown::HashSet;
use tidemill_model::graph::Predecessors;
use tidemill_model::{Element, ElementIndex, ElementType, EventType};

use super::flow::{Exit, Graph, flood, repeats};
use super::{Finding, Rule, label};
use crate::limits::{TOKEN_STATES_MAX, TOKEN_WORK_MAX};

/// The non-interrupting events that an activity has had. Two in a row are enough to show how their tokens meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Triggered {
    Nothing,
    Once(ElementIndex),
    Twice,
}

/// An active element, or a sequence flow on which a token waits at a join.
type Token = (ElementIndex, Triggered);

/// A state, with the state before it and the step between them.
struct Visit {
    tokens: Rc<[Token]>,
    previous: Option<usize>,
    step: Vec<ElementIndex>,
}

/// The search has reached a limit.
struct TooLarge;

fn is_parallel_join(element: &Element) -> bool {
    element.element_type == ElementType::ParallelGateway && element.incoming.len() > 1
}

struct Search<'g> {
    graph: &'g Graph<'g>,
    /// For each node, whether its tokens matter.
    is_relevant: Vec<bool>,
    /// For each node, whether it leads to an inclusive join.
    is_before_inclusive_join: Vec<bool>,
    /// For each node, the place of its strongly connected component in topological order.
    ranks: Vec<usize>,
    /// For each flow into an inclusive join, the elements that lead to it.
    sources: BTreeMap<ElementIndex, Predecessors>,
    visits: Vec<Visit>,
    seen: HashSet<Rc<[Token]>>,
    work: usize,
}

pub(super) fn check(graph: &Graph<'_>, found: &mut Vec<Finding>) {
    let joins =
        graph.reachable.iter().map(|index| graph.element(*index)).filter(|element| is_parallel_join(element));
    let mut scopes: Vec<ElementIndex> = joins.map(|join| join.scope).collect();
    scopes.sort_unstable();
    scopes.dedup();
    // A timeout releases the token. In an ad-hoc sub-process, the client decides which tokens exist.
    scopes.retain(|scope| {
        !graph.element(*scope).start_events.is_empty()
            && !graph.interruptions(*scope).any(|it| it.event_type == EventType::Timer)
    });
    if scopes.is_empty() {
        return;
    }
    let mut search = Search::new(graph);
    for scope in scopes.into_iter().map(|scope| graph.element(scope)) {
        match search.run(scope) {
            Ok(None) => {}
            Ok(Some(deadlock)) => found.extend(search.finding(deadlock)),
            Err(TooLarge) => {
                let message = format!(
                    "Not decided: {} has too many token states to search for deadlocks.",
                    label(scope)
                );
                found.extend(Finding::at(Rule::NotDecided, graph.process, scope, message, &[]));
            }
        }
    }
}

/// Numbers the strongly connected components in topological order, with Kosaraju's algorithm.
fn ranks(graph: &Graph<'_>, predecessors: &[Vec<ElementIndex>]) -> Vec<usize> {
    let (mut is_seen, mut finished) = (vec![false; graph.nodes.len()], Vec::new());
    let mut pending: Vec<(ElementIndex, bool)> =
        graph.reachable.iter().map(|index| (*index, false)).collect();
    while let Some((index, is_finished)) = pending.pop() {
        if is_finished {
            finished.push(index);
        } else if !std::mem::replace(&mut is_seen[index.index()], true) {
            pending.push((index, true));
            pending.extend(graph.successors(index).map(|next| (next, false)));
        }
    }
    let (mut ranks, mut is_ranked) = (vec![0; graph.nodes.len()], vec![false; graph.nodes.len()]);
    for (rank, index) in finished.into_iter().rev().enumerate() {
        let component = flood(&mut is_ranked, [index], |at| predecessors[at.index()].iter().copied());
        component.into_iter().for_each(|member| ranks[member.index()] = rank);
    }
    ranks
}

impl<'g> Search<'g> {
    fn new(graph: &'g Graph<'g>) -> Self {
        let (predecessors, elements) = (graph.predecessors(), &graph.process.elements);
        let leading_to = |targets: Vec<ElementIndex>| {
            let mut is_marked = vec![false; elements.len()];
            flood(&mut is_marked, targets, |at| predecessors[at.index()].iter().copied());
            is_marked
        };
        let matters = |it: &&Element| {
            is_parallel_join(it) || matches!(graph.nodes[it.index.index()].exit, Exit::EndOfScope)
        };
        let is_relevant = leading_to(elements.iter().filter(matters).map(|it| it.index).collect());
        let inclusive_joins =
            elements.iter().filter(|it| it.is_inclusive_join() && is_relevant[it.index.index()]);
        Self {
            graph,
            is_before_inclusive_join: leading_to(
                inclusive_joins.flat_map(|it| it.incoming.iter().copied()).collect(),
            ),
            is_relevant,
            ranks: ranks(graph, &predecessors),
            sources: BTreeMap::new(),
            visits: Vec::new(),
            seen: HashSet::new(),
            work: 0,
        }
    }

    /// The first visit that is a deadlock.
    fn run(&mut self, scope: &Element) -> Result<Option<usize>, TooLarge> {
        (self.visits, self.seen, self.sources, self.work) = Default::default();
        for join in scope.inclusive_joins.iter().map(|join| self.graph.element(*join)) {
            let is_relevant = self.is_relevant[join.index.index()];
            for flow in join.incoming.iter().filter(|_| is_relevant) {
                // The sets have one byte for each element.
                self.spend(self.graph.nodes.len() / 4)?;
                self.sources.insert(*flow, self.graph.process.predecessors(join, [*flow].into_iter()));
            }
        }
        for start in &scope.start_events {
            self.visit(None, Vec::new(), &[*start], Vec::new())?;
        }
        let mut next = 0;
        while let Some(tokens) = self.visits.get(next).map(|visit| Rc::clone(&visit.tokens)) {
            let mut active: Vec<Token> =
                tokens.iter().copied().filter(|token| self.graph.element(token.0).flow.is_none()).collect();
            if active.is_empty() && !tokens.is_empty() {
                return Ok(Some(next));
            }
            active.dedup();
            // The last one goes first, so that the tokens which a loop sends out do not pile up.
            let independent = active
                .iter()
                .filter(|token| self.is_independent(token.0))
                .max_by_key(|it| self.ranks[it.0.index()]);
            for token in independent.map_or(active.clone(), |token| vec![*token]) {
                self.move_token(next, token)?;
            }
            next += 1;
        }
        Ok(None)
    }

    fn spend(&mut self, work: usize) -> Result<(), TooLarge> {
        self.work += work;
        if self.work > TOKEN_WORK_MAX || self.visits.len() > TOKEN_STATES_MAX {
            Err(TooLarge)
        } else {
            Ok(())
        }
    }

    /// The join at which a token on this flow has to wait.
    fn join_of(&self, index: ElementIndex) -> Option<&'g Element> {
        let target = self.graph.element(self.graph.element(index).flow.as_ref()?.target);
        (is_parallel_join(target) || target.is_inclusive_join()).then_some(target)
    }

    /// Whether no inclusive join can notice when the element ends.
    fn is_independent(&self, index: ElementIndex) -> bool {
        let node = &self.graph.nodes[index.index()];
        !self.is_before_inclusive_join[index.index()]
            || node.events.is_empty()
                && !self.graph.element(index).is_inclusive_join()
                && matches!(&node.exit, Exit::All(next) if next.iter().all(|flow| self.join_of(*flow).is_none()))
    }

    /// Visits all states that follow from one token's next step.
    fn move_token(&mut self, from: usize, token: Token) -> Result<(), TooLarge> {
        let (graph, (index, triggered)) = (self.graph, token);
        let mut others = self.visits[from].tokens.to_vec();
        others.remove(others.binary_search(&token).expect("it is a token of the state"));
        let mut choose = |flows: &[ElementIndex]| {
            self.visit(Some(from), others.clone(), flows, [&[index], flows].concat())
        };
        match &graph.nodes[index.index()].exit {
            Exit::All(flows) => self.visit(Some(from), others.clone(), flows, vec![index])?,
            Exit::One(flows) => flows.iter().try_for_each(|flow| choose(&[*flow]))?,
            Exit::Any { always, optional, default } => {
                for subset in 0..1_u64.checked_shl(optional.len() as u32).ok_or(TooLarge)? {
                    let chosen =
                        optional.iter().enumerate().filter(|(bit, _)| subset >> bit & 1 == 1).map(|it| it.1);
                    let mut flows: Vec<ElementIndex> = always.iter().chain(chosen).copied().collect();
                    flows.extend(default.filter(|_| flows.is_empty()));
                    if !flows.is_empty() {
                        choose(&flows)?;
                    }
                }
            }
            Exit::EndOfScope | Exit::Never => {}
        }
        for event in graph.nodes[index.index()].events.iter().map(|event| graph.element(*event)) {
            let remaining = match triggered {
                _ if event.interrupting => None,
                _ if !self.is_relevant[event.index.index()] => continue,
                Triggered::Nothing => Some(Triggered::Once(event.index)),
                Triggered::Once(first) if first != event.index || repeats(event) => Some(Triggered::Twice),
                Triggered::Once(_) | Triggered::Twice => continue,
            };
            let tokens =
                others.iter().copied().chain(remaining.map(|triggered| (index, triggered))).collect();
            self.visit(Some(from), tokens, &event.outgoing, vec![event.index])?;
        }
        Ok(())
    }

    /// Adds tokens on `flows`, activates the joins that are ready, and queues the state unless it is known.
    fn visit(
        &mut self,
        previous: Option<usize>,
        mut tokens: Vec<Token>,
        flows: &[ElementIndex],
        step: Vec<ElementIndex>,
    ) -> Result<(), TooLarge> {
        for index in flows.iter().filter(|index| self.is_relevant[index.index()]) {
            let target = self.graph.element(*index).flow.as_ref().filter(|_| self.join_of(*index).is_none());
            tokens.push((target.map_or(*index, |flow| flow.target), Triggered::Nothing));
        }
        loop {
            tokens.sort_unstable();
            self.spend(tokens.len() + flows.len() + 1)?;
            let ready = self.ready_joins(&tokens);
            if ready.is_empty() {
                break;
            }
            for join in ready {
                // An inclusive gateway merges all of its tokens, and a parallel one takes one from each flow.
                tokens.retain(|token| !join.is_inclusive_join() || !join.incoming.contains(&token.0));
                for flow in &join.incoming {
                    if let Some(place) = tokens.iter().position(|token| token.0 == *flow) {
                        tokens.swap_remove(place);
                    }
                }
                tokens.push((join.index, Triggered::Nothing));
            }
        }
        let tokens: Rc<[Token]> = tokens.into();
        if self.seen.insert(Rc::clone(&tokens)) {
            self.visits.push(Visit { tokens, previous, step });
        }
        Ok(())
    }

    /// The joins that are activated next, by the rules of the engine's `behavior/joins.rs`.
    fn ready_joins(&mut self, tokens: &[Token]) -> Vec<&'g Element> {
        let mut joins: Vec<&Element> = tokens.iter().filter_map(|token| self.join_of(token.0)).collect();
        joins.sort_unstable_by_key(|join| join.index);
        joins.dedup_by_key(|join| join.index);
        self.work += joins.iter().map(|join| join.incoming.len()).sum::<usize>();
        let missing = |join: &'g Element| {
            join.incoming.iter().filter(|flow| tokens.binary_search(&(**flow, Triggered::Nothing)).is_err())
        };
        if let Some(join) = joins.iter().find(|join| is_parallel_join(join) && missing(join).next().is_none())
        {
            return vec![join];
        }
        let waits_for = |join, index| missing(join).any(|flow| self.sources[flow].contains(index));
        joins.retain(|join| join.is_inclusive_join() && !tokens.iter().any(|token| waits_for(join, token.0)));
        let first: Vec<&Element> = joins
            .iter()
            .copied()
            .filter(|join| !joins.iter().any(|other| waits_for(join, other.index)))
            .collect();
        if first.is_empty() { joins.into_iter().take(1).collect() } else { first }
    }

    fn finding(&self, deadlock: usize) -> Option<Finding> {
        let visits: Vec<usize> =
            std::iter::successors(Some(deadlock), |visit| self.visits[*visit].previous).collect();
        let path: Vec<ElementIndex> =
            visits.iter().rev().flat_map(|visit| self.visits[*visit].step.iter().copied()).collect();
        let tokens = &self.visits[deadlock].tokens;
        // Later joins only wait because the first one does.
        let join = tokens
            .iter()
            .filter_map(|token| self.join_of(token.0))
            .min_by_key(|it| self.ranks[it.index.index()])?;
        let missing = join.incoming.iter().find(|flow| tokens.iter().all(|token| token.0 != **flow))?;
        let source = self.graph.element(self.graph.process.flow(*missing).source);
        let message =
            format!("The gateway {} can wait forever for a token from {}.", label(join), label(source));
        Finding::at(Rule::Deadlock, self.graph.process, join, message, &path)
    }
}
