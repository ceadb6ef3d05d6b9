//! The rules that Zeebe checks at deployment, in one file for each group of elements. One pass visits all nodes, except
//! for those in processes that are not executable.

mod activities;
mod ad_hoc;
mod boundary;
mod catch_events;
mod duplicates;
mod event_definitions;
mod extensions;
mod gateways;
mod links;
mod listeners;
mod process;
mod properties;
mod references;
mod start_events;
mod throw_events;
mod unsupported;

pub(super) use unsupported::is_known_extension;

use super::Model;
use crate::limits::{DEPLOYMENT_WARNINGS_MAX, VIOLATIONS_MAX};
use crate::violation::Violation;
use crate::xml::{Namespace, NodeId};
use std::collections::{HashMap, HashSet};

/// Checks all elements. Returns the warnings of a valid resource, or the violations.
pub(super) fn check(model: &Model<'_>) -> Result<Vec<Violation>, Vec<Violation>> {
    let mut checker = Checker::new(model);
    checker.visit(model.root());
    if let Some(id) = checker.unknown_flow_id {
        // Zeebe stops there and reports no other violations.
        return Err(vec![Violation::resource(format!(
            "Unable to find a model element instance for id {id}"
        ))]);
    }
    checker.violations.truncate(VIOLATIONS_MAX);
    if checker.violations.is_empty() { Ok(checker.warnings) } else { Err(checker.violations) }
}

/// The elements that list sequence flows.
const OUTGOING: &str = "outgoing";
const INCOMING: &str = "incoming";

struct Checker<'a> {
    model: &'a Model<'a>,
    violations: Vec<Violation>,
    warnings: Vec<Violation>,
    /// The sequence flows that an element lists as `outgoing`. Zeebe counts these, and not the flows whose source is
    /// the element.
    outgoing: HashMap<NodeId, Vec<NodeId>>,
    /// The sequence flows by their source.
    leaving: HashMap<NodeId, Vec<NodeId>>,
    /// The sequence flows that an element lists as `incoming`.
    incoming: HashMap<NodeId, Vec<NodeId>>,
    /// Unknown ids in these lists, by element and list.
    unresolved_flows: HashMap<(NodeId, &'static str), &'a str>,
    /// The first unknown id in a list that a rule reads.
    unknown_flow_id: Option<&'a str>,
    /// The boundary events of each activity.
    attached: HashMap<NodeId, Vec<NodeId>>,
    /// The sources of associations.
    associated: HashSet<NodeId>,
    /// The event definitions and tasks that refer to a message, signal, error or escalation.
    referrers: HashMap<NodeId, Vec<NodeId>>,
}

impl<'a> Checker<'a> {
    fn new(model: &'a Model<'a>) -> Self {
        let mut outgoing: HashMap<NodeId, Vec<NodeId>> = HashMap::new();
        let mut leaving: HashMap<NodeId, Vec<NodeId>> = HashMap::new();
        let mut incoming: HashMap<NodeId, Vec<NodeId>> = HashMap::new();
        let mut attached: HashMap<NodeId, Vec<NodeId>> = HashMap::new();
        let mut referrers: HashMap<NodeId, Vec<NodeId>> = HashMap::new();
        let mut unresolved_flows: HashMap<(NodeId, &'static str), &'a str> = HashMap::new();
        let mut associated = HashSet::new();
        for node in model.ids() {
            let target = |attribute| model.attribute(node, attribute).and_then(|id| model.resolve(id));
            match model.kind(node) {
                kind @ ("outgoing" | "incoming") => {
                    let (lists, name) = if kind == "outgoing" {
                        (&mut outgoing, OUTGOING)
                    } else {
                        (&mut incoming, INCOMING)
                    };
                    let Some(element) = model.node(node).parent else { continue };
                    match model.resolve(model.text(node)) {
                        Some(flow) => add(lists, Some(element), flow),
                        None => drop(unresolved_flows.entry((element, name)).or_insert(model.text(node))),
                    }
                }
                "boundaryEvent" => {
                    add(&mut attached, target("attachedToRef"), node);
                }
                "sequenceFlow" => add(&mut leaving, target("sourceRef"), node),
                "association" => associated.extend(target("sourceRef")),
                kind if kind.ends_with("EventDefinition") || matches!(kind, "receiveTask" | "sendTask") => {
                    for attribute in ["messageRef", "signalRef", "errorRef", "escalationRef"] {
                        add(&mut referrers, target(attribute), node);
                    }
                }
                _ => {}
            }
        }
        Self {
            model,
            violations: Vec::new(),
            warnings: Vec::new(),
            outgoing,
            leaving,
            incoming,
            unresolved_flows,
            unknown_flow_id: None,
            attached,
            associated,
            referrers,
        }
    }

    fn report(&mut self, node: NodeId, message: impl Into<String>) {
        // One violation above the limit shows that there are too many.
        if self.violations.len() <= VIOLATIONS_MAX {
            let violation = self.model.violation(node, message);
            self.violations.push(violation);
        }
    }

    fn warn(&mut self, node: NodeId, message: String) {
        if self.warnings.len() <= DEPLOYMENT_WARNINGS_MAX {
            self.warnings.extend(self.model.ignored_part(node, message, true));
        }
    }

    fn outgoing(&self, node: NodeId) -> &[NodeId] {
        self.outgoing.get(&node).map_or(&[], Vec::as_slice)
    }

    fn incoming(&self, node: NodeId) -> &[NodeId] {
        self.incoming.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Records an unknown id in a list of flows that a rule reads next.
    fn check_listed_flows(&mut self, node: NodeId, add: &'static str) {
        self.unknown_flow_id =
            self.unknown_flow_id.or_else(|| self.unresolved_flows.get(&(node, add)).copied());
    }

    fn attached(&self, node: NodeId) -> &[NodeId] {
        self.attached.get(&node).map_or(&[], Vec::as_slice)
    }

    /// The recursion is bounded by the depth limit of XML.
    fn visit(&mut self, node: NodeId) {
        let model = self.model;
        match model.node(node).namespace {
            Namespace::Bpmn => {
                if model.kind(node) == "process" && !is_executable(model, node) {
                    return;
                }
                self.bpmn(node);
            }
            Namespace::Zeebe => self.zeebe(node),
            _ => return,
        }
        self.unsupported_extensions(node);
        for child in &model.node(node).children {
            self.visit(*child);
        }
    }

    fn bpmn(&mut self, node: NodeId) {
        match self.model.kind(node) {
            "definitions" => self.definitions(node),
            "process" => self.process(node),
            "subProcess" => self.sub_process(node),
            "adHocSubProcess" => self.ad_hoc_sub_process(node),
            "startEvent" => self.start_event(node),
            "boundaryEvent" => self.boundary_event(node),
            "intermediateCatchEvent" => self.catch_event(node),
            "endEvent" => {
                if !self.outgoing(node).is_empty() {
                    self.report(node, "End events must not have outgoing sequence flows to other elements.");
                }
                self.throw_event(node);
            }
            "intermediateThrowEvent" => self.throw_event(node),
            "serviceTask" | "businessRuleTask" | "scriptTask" | "sendTask" | "receiveTask"
            | "callActivity" => {
                self.task(node);
            }
            "eventBasedGateway" => self.event_based_gateway(node),
            "exclusiveGateway" | "inclusiveGateway" => self.data_based_gateway(node),
            "sequenceFlow" => self.sequence_flow(node),
            "multiInstanceLoopCharacteristics" => self.multi_instance(node),
            "message" => self.message(node),
            "signal" => self.signal(node),
            "escalation" => self.escalation(node),
            "complexGateway" | "transaction" | "callChoreography" | "choreographyTask"
            | "subChoreography" | "implicitThrowEvent" | "event" => self.unsupported(node),
            kind if kind.ends_with("EventDefinition") => self.event_definition(node),
            _ => {}
        }
        self.activity(node);
        self.at_most_once(node);
    }

    fn unsupported(&mut self, node: NodeId) {
        let kind = self.model.kind(node);
        let (first, rest) = kind.split_at(1);
        let message =
            format!("Elements of type '{}{rest}' are currently not supported", first.to_uppercase());
        self.report(node, message);
    }
}

fn add(lists: &mut HashMap<NodeId, Vec<NodeId>>, key: Option<NodeId>, node: NodeId) {
    if let Some(key) = key {
        lists.entry(key).or_default().push(node);
    }
}

fn is_executable(model: &Model<'_>, process: NodeId) -> bool {
    model.attribute(process, "isExecutable") == Some("true")
}
