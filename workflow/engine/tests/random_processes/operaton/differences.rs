//! The known differences between the engines. Each ends the comparison of a case. `docs/internals/engine.md` has their reasons.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::super::case::{Split, Throw};
use super::super::graph::{Graph, Kind, Node};
use super::dialect::{contains_handlers, is_compensated_with_content};
use super::engines::{Failure, Outcome, Tidemill, node_of};

type Rule<T> = fn(&T) -> bool;

/// The first request of a case with different outcomes.
pub struct Divergence<'a> {
    pub graph: &'a Graph,
    pub tidemill: &'a Tidemill,
    /// The index of the first of Tidemill's records that the request has caused.
    pub first: usize,
    pub ours: &'a Outcome,
    pub theirs: &'a Outcome,
}

/// The steps of one outcome that the other one has less often.
fn surplus<'o>(outcome: &'o Outcome, other: &Outcome) -> Vec<&'o str> {
    let count = |outcome: &Outcome, step: &String| outcome.steps.iter().filter(|it| *it == step).count();
    outcome
        .steps
        .iter()
        .filter(|step| count(outcome, step) > count(other, step))
        .map(String::as_str)
        .collect()
}

impl Divergence<'_> {
    pub fn explanation(&self) -> Option<&'static str> {
        let rules: [(&str, Rule<Self>); _] = [
            ("inclusive join after a branch has ended elsewhere", Self::join_is_not_reevaluated),
            ("inclusive join during a compensation", Self::join_ignores_compensation),
            ("inclusive join in a loop with another fork", Self::join_waits_for_next_round),
            ("compensation from nested event sub-processes", Self::compensation_reaches_further),
            ("throw from an interrupting event sub-process", Self::scope_catches_from_its_handler),
            ("escalation from a non-interrupting event sub-process", Self::handler_starts_itself),
            ("throw from a compensation handler in another scope", Self::handler_throws_elsewhere),
            ("compensation of a compensation handler", Self::handler_is_compensated),
            ("compensation of an interrupted multi-instance sub-process", Self::items_are_compensated),
        ];
        let is_healthy = !matches!(self.ours.failure, Some(Failure::Other(_)));
        rules.into_iter().find(|(_, applies)| is_healthy && applies(self)).map(|(name, _)| name)
    }

    fn only_in_operaton(&self) -> impl Iterator<Item = usize> {
        surplus(self.theirs, self.ours).into_iter().filter_map(node_of)
    }

    fn only_in_tidemill(&self) -> impl Iterator<Item = usize> {
        surplus(self.ours, self.theirs).into_iter().filter_map(node_of)
    }

    /// A node and the scopes around it in its process.
    fn around(&self, at: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(at), |at| self.graph.0[*at].scope)
    }

    /// The inclusive joins that have fired more often in one outcome than in the other.
    fn joins(&self, outcome: &Outcome, other: &Outcome) -> Vec<usize> {
        let sources = surplus(outcome, other).into_iter().filter_map(|id| node_of(id.split_once("_flow")?.0));
        sources.filter(|at| self.graph.0[*at].kind == Kind::Join(Split::Inclusive)).collect()
    }

    fn reaches(&self, from: usize, to: usize) -> bool {
        let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(at) = open.pop() {
            let Node { next, boundary_events, .. } = &self.graph.0[at];
            open.extend(next.iter().chain(boundary_events).filter(|next| seen.insert(**next)));
        }
        seen.contains(&to)
    }

    fn is_compensation_throw(&self, at: usize) -> bool {
        matches!(
            self.graph.0[at].kind,
            Kind::Throw(Throw::Compensation { .. }) | Kind::End(Some(Throw::Compensation { .. }))
        )
    }

    /// For each error or escalation of the request, the nodes of the thrower and the instances around it in Tidemill.
    fn throwers(&self) -> Vec<Vec<usize>> {
        let thrower = |record: &Value| match record["intent"].as_str()? {
            "ERROR_THROWN" => record["value"]["elementInstanceKey"].as_i64(),
            "ELEMENT_ACTIVATING" => match self.graph.0[node_of(record["value"]["elementId"].as_str()?)?].kind
            {
                Kind::End(Some(Throw::Error(_) | Throw::Escalation(_)))
                | Kind::Throw(Throw::Escalation(_)) => record["key"].as_i64(),
                _ => None,
            },
            _ => None,
        };
        let nodes = |key| {
            let mut nodes: Vec<usize> = self.tidemill.around(key).map(|(_, node)| node).collect();
            // A multi-instance body has the node of its items.
            nodes.dedup();
            nodes
        };
        self.tidemill.harness.records[self.first..].iter().filter_map(thrower).map(nodes).collect()
    }

    /// Only Tidemill continues past an inclusive join, after a token in its scope has taken a path that avoids it.
    fn join_is_not_reevaluated(&self) -> bool {
        let leaves_branch = |at: usize| {
            let Some(exit) = self.graph.0.iter().find(|node| node.next.contains(&at)) else {
                return self.graph.0[at].kind == Kind::Boundary;
            };
            exit.kind == Kind::Fork(Split::Exclusive) && matches!(self.graph.0[at].kind, Kind::End(_))
        };
        let exits: Vec<usize> =
            self.theirs.steps.iter().filter_map(|id| node_of(id)).filter(|at| leaves_branch(*at)).collect();
        let is_left =
            |join: &usize| exits.iter().any(|exit| self.graph.0[*exit].scope == self.graph.0[*join].scope);
        self.only_in_operaton().next().is_none() && self.joins(self.ours, self.theirs).iter().any(is_left)
    }

    /// Only Operaton continues past an inclusive join while a compensation throw event before it is waiting.
    fn join_ignores_compensation(&self) -> bool {
        let mut active = BTreeMap::new();
        for record in
            self.tidemill.harness.records.iter().filter(|record| record["valueType"] == "PROCESS_INSTANCE")
        {
            match record["intent"].as_str() {
                Some("ELEMENT_ACTIVATING") => {
                    active.insert(record["key"].as_i64(), &record["value"]["elementId"])
                }
                Some("ELEMENT_COMPLETED" | "ELEMENT_TERMINATED") => active.remove(&record["key"].as_i64()),
                _ => None,
            };
        }
        let joins = self.joins(self.theirs, self.ours);
        let mut waiting = active
            .values()
            .filter_map(|id| node_of(id.as_str()?))
            .filter(|at| self.is_compensation_throw(*at));
        waiting.any(|at| joins.iter().any(|join| self.reaches(at, *join)))
    }

    /// Only Tidemill continues past an inclusive join that the token of another fork can reach in the next round of a loop.
    fn join_waits_for_next_round(&self) -> bool {
        let forks =
            |at: &usize| matches!(self.graph.0[*at].kind, Kind::Fork(Split::Inclusive | Split::Parallel));
        let forks_in_loop = |join: usize| {
            (0..self.graph.0.len())
                .filter(forks)
                .filter(|fork| self.reaches(*fork, join) && self.reaches(join, *fork))
                .count()
        };
        self.only_in_operaton().next().is_none()
            && self.joins(self.ours, self.theirs).into_iter().any(|join| forks_in_loop(join) > 1)
    }

    /// Only Operaton runs a compensation handler, for a throw event in an event sub-process of an event sub-process.
    fn compensation_reaches_further(&self) -> bool {
        let is_nested = |event: usize| {
            self.around(event).skip(1).take(2).all(|at| self.graph.0[at].kind == Kind::EventSubProcess)
        };
        let events =
            self.ours.steps.iter().filter_map(|id| node_of(id)).filter(|at| self.is_compensation_throw(*at));
        let inner_scopes: Vec<usize> =
            events.filter(|at| is_nested(*at)).filter_map(|at| self.around(at).nth(2)).collect();
        let is_outside =
            |handler: usize| inner_scopes.iter().any(|scope| self.around(handler).all(|at| at != *scope));
        self.only_in_operaton().any(|at| self.graph.0[at].is_for_compensation && is_outside(at))
    }

    /// Only Tidemill starts a non-interrupting event sub-process again, for an escalation from an event directly inside it.
    fn handler_starts_itself(&self) -> bool {
        let nodes = &self.graph.0;
        let is_handler =
            |at: &usize| nodes[*at].kind == Kind::EventSubProcess && !nodes[nodes[*at].starts[0]].interrupts;
        let throwers = self.throwers();
        self.only_in_tidemill()
            .filter(is_handler)
            .any(|handler| throwers.iter().any(|around| around[1] == handler))
    }

    /// Only Operaton starts an event sub-process of a scope whose interrupting event sub-process has thrown.
    fn scope_catches_from_its_handler(&self) -> bool {
        let nodes = &self.graph.0;
        let interrupts =
            |at: &usize| nodes[*at].kind == Kind::EventSubProcess && nodes[nodes[*at].starts[0]].interrupts;
        let scopes: Vec<_> =
            self.throwers().concat().into_iter().filter(interrupts).map(|at| nodes[at].scope).collect();
        self.only_in_operaton()
            .any(|at| nodes[at].kind == Kind::EventSubProcess && scopes.contains(&nodes[at].scope))
    }

    /// The catch events differ for a throw from a compensation handler that the engines run in different scopes.
    fn handler_throws_elsewhere(&self) -> bool {
        let is_elsewhere = |pair: &[usize]| {
            let handler = &self.graph.0[pair[0]];
            let activity = self.graph.0.iter().position(|node| node.compensation_handler == Some(pair[0]));
            activity.is_some_and(|activity| {
                handler.scope != Some(pair[1]) || is_compensated_with_content(self.graph, activity)
            })
        };
        let mut different = self.only_in_operaton().chain(self.only_in_tidemill());
        different.any(|at| self.graph.0[at].trigger.is_some())
            && self.throwers().iter().any(|around| around.windows(2).any(is_elsewhere))
    }

    /// Only Tidemill runs a compensation handler inside a multi-instance sub-process that has been terminated.
    fn items_are_compensated(&self) -> bool {
        let terminated = self.tidemill.harness.records.iter().filter(|record| {
            record["intent"] == "ELEMENT_TERMINATED"
                && record["value"]["bpmnElementType"] == "MULTI_INSTANCE_BODY"
        });
        let bodies =
            BTreeSet::from_iter(terminated.filter_map(|it| node_of(it["value"]["elementId"].as_str()?)));
        self.only_in_tidemill().any(|at| {
            self.graph.0[at].is_for_compensation && self.around(at).skip(1).any(|it| bodies.contains(&it))
        })
    }

    /// Only Operaton runs a sub-process that is a compensation handler, and that contains compensation handlers itself.
    fn handler_is_compensated(&self) -> bool {
        self.only_in_operaton()
            .any(|at| self.graph.0[at].is_for_compensation && contains_handlers(self.graph, at))
    }
}
