//! Rules for gateways and sequence flows.

use super::{Checker, INCOMING};
use crate::xml::NodeId;

impl Checker<'_> {
    pub(super) fn data_based_gateway(&mut self, node: NodeId) {
        let model = self.model;
        let Some(default) = model.filled(node, "default") else { return };
        let source = model.resolve(default).and_then(|flow| model.attribute(flow, "sourceRef"));
        if source.and_then(|id| model.resolve(id)) != Some(node) {
            self.report(node, "Default flow must start at gateway");
        }
    }

    pub(super) fn event_based_gateway(&mut self, node: NodeId) {
        let model = self.model;
        if self.outgoing(node).len() < 2 {
            self.report(node, "Event-based gateway must have at least 2 outgoing sequence flows.");
        }
        let target = |flow: &NodeId| model.attribute(*flow, "targetRef").and_then(|id| model.resolve(id));
        let targets: Vec<NodeId> = self.outgoing(node).iter().filter_map(target).collect();
        let fits = |event: &NodeId| {
            let kinds = [
                "messageEventDefinition",
                "timerEventDefinition",
                "signalEventDefinition",
                "conditionalEventDefinition",
            ];
            model.kind(*event) == "intermediateCatchEvent"
                && model.event_definitions(*event).iter().all(|d| kinds.contains(&model.kind(*d)))
        };
        if !targets.iter().all(fits) {
            self.report(
                node,
                "Event-based gateway must not have an outgoing sequence flow to other elements than \
                 message/timer/signal intermediate catch events.",
            );
        }
        for target in &targets {
            self.check_listed_flows(*target, INCOMING);
        }
        let source = |flow: &NodeId| model.attribute(*flow, "sourceRef").and_then(|id| model.resolve(id));
        if targets.iter().flat_map(|target| self.incoming(*target)).any(|flow| source(flow) != Some(node)) {
            self.report(
                node,
                "Target elements of an event gateway must not have any additional incoming sequence flows other \
                 than that from the event gateway.",
            );
        }
        for kind in ["messageEventDefinition", "signalEventDefinition", "conditionalEventDefinition"] {
            self.duplicate_names(node, &targets, kind);
        }
    }

    pub(super) fn sequence_flow(&mut self, node: NodeId) {
        let model = self.model;
        let end = |attribute| model.attribute(node, attribute).and_then(|id| model.resolve(id));
        // A flow that leaves its scope would let a sub-process run inside of itself, at any depth.
        if let (Some(source), Some(target)) = (end("sourceRef"), end("targetRef"))
            && model.node(source).parent != model.node(target).parent
        {
            self.report(node, "Must connect elements of the same process or sub-process");
        }
        let condition = model.bpmn(node, "conditionExpression").next();
        if let Some(condition) = condition {
            let text = model.text(condition);
            if text.is_empty() {
                self.static_instead_of_expression(condition, text);
            }
            self.dynamic(condition, text, false);
            return;
        }
        let Some(source) = end("sourceRef") else { return };
        let is_default = model.attribute(source, "default") == model.id(node);
        let problem = match model.kind(source) {
            _ if is_default => return,
            "exclusiveGateway" => "Must have a condition or be default flow",
            "inclusiveGateway" => "Must have a condition",
            _ => return,
        };
        if self.outgoing(source).len() >= 2 {
            self.report(node, problem);
        } else if self.leaving[&source].len() >= 2 {
            // Zeebe accepts this, so deployed models may have it.
            self.warn(node, format!("{problem}, because its gateway has several outgoing flows"));
        }
    }
}
