//! The first pass creates flow nodes, scope by scope.

use super::Builder;
use crate::graph::{ElementIndex, ElementType, EventType};
use crate::violation::Violation;
use crate::xml::NodeId;

impl Builder<'_> {
    /// Adds the flow nodes of a scope. The recursion is bounded by the depth limit of XML.
    pub(super) fn scope(&mut self, node: NodeId, scope: ElementIndex) -> Result<(), Violation> {
        let model = self.model;
        self.extension_elements(node, scope);
        self.elements[scope.index()].children = self.children(&model.node(node).children, scope)?.into();
        Ok(())
    }

    /// Adds the flow nodes among these XML elements to a scope. Returns them, except for boundary events.
    pub(super) fn children(
        &mut self,
        nodes: &[NodeId],
        scope: ElementIndex,
    ) -> Result<Vec<ElementIndex>, Violation> {
        let model = self.model;
        let mut children = Vec::new();
        for child in nodes {
            if model.kind(*child) == "sequenceFlow" {
                self.flow_nodes.push((*child, scope));
            } else if let Some(kind) = element_type(model.kind(*child)) {
                let index = self.flow_node(*child, kind, scope)?;
                if kind != ElementType::BoundaryEvent {
                    children.push(index);
                }
            }
        }
        Ok(children)
    }

    /// Adds a flow node, with a multi-instance body around it if necessary.
    fn flow_node(
        &mut self,
        node: NodeId,
        kind: ElementType,
        scope: ElementIndex,
    ) -> Result<ElementIndex, Violation> {
        let model = self.model;
        let loop_characteristics = model.bpmn(node, "multiInstanceLoopCharacteristics").next();
        let Some(characteristics) = loop_characteristics else {
            return self.activity(node, kind, scope);
        };
        let body = self.push(node, ElementType::MultiInstanceBody, scope)?;
        self.elements[body.index()].multi_instance = Some(Box::new(self.multi_instance(characteristics)));
        self.elements[body.index()].is_for_compensation =
            model.attribute(node, "isForCompensation") == Some("true");
        let inner = self.activity(node, kind, body)?;
        self.elements[body.index()].children = Box::new([inner]);
        let before_all = self.execution_listeners(node, "beforeAll");
        if !before_all.is_empty() {
            self.elements[body.index()].start_listeners = before_all;
            self.elements[body.index()].task_headers = self.elements[inner.index()].task_headers.clone();
        }
        Ok(body)
    }

    fn activity(
        &mut self,
        node: NodeId,
        kind: ElementType,
        scope: ElementIndex,
    ) -> Result<ElementIndex, Violation> {
        let model = self.model;
        let is_event = model.attribute(node, "triggeredByEvent") == Some("true");
        let kind =
            if kind == ElementType::SubProcess && is_event { ElementType::EventSubProcess } else { kind };
        let index = self.push(node, kind, scope)?;
        self.elements[index.index()].is_for_compensation =
            model.attribute(node, "isForCompensation") == Some("true");
        match kind {
            ElementType::SubProcess | ElementType::EventSubProcess => self.scope(node, index)?,
            ElementType::AdHocSubProcess => self.ad_hoc_scope(node, index)?,
            _ => {
                self.extension_elements(node, index);
                self.event(node, index);
            }
        }
        Ok(index)
    }

    /// Sets the event type and the event definition.
    fn event(&mut self, node: NodeId, index: ElementIndex) {
        let model = self.model;
        let kind = self.elements[index.index()].element_type;
        if kind == ElementType::ReceiveTask {
            self.elements[index.index()].message = self.message(node).map(Box::new);
            return;
        }
        let is_event = matches!(
            kind,
            ElementType::StartEvent
                | ElementType::EndEvent
                | ElementType::BoundaryEvent
                | ElementType::IntermediateCatchEvent
                | ElementType::IntermediateThrowEvent
        );
        if !is_event {
            return;
        }
        let flag = if kind == ElementType::BoundaryEvent { "cancelActivity" } else { "isInterrupting" };
        self.elements[index.index()].interrupting = model.attribute(node, flag) != Some("false");
        match model.event_definitions(node).first() {
            None => self.elements[index.index()].event_type = EventType::None,
            Some(definition) => self.event_definition(*definition, index),
        }
    }
}

/// The element type for the XML name of a flow node.
fn element_type(kind: &str) -> Option<ElementType> {
    Some(match kind {
        "subProcess" | "transaction" => ElementType::SubProcess,
        "adHocSubProcess" => ElementType::AdHocSubProcess,
        "startEvent" => ElementType::StartEvent,
        "intermediateCatchEvent" => ElementType::IntermediateCatchEvent,
        "intermediateThrowEvent" => ElementType::IntermediateThrowEvent,
        "boundaryEvent" => ElementType::BoundaryEvent,
        "endEvent" => ElementType::EndEvent,
        "serviceTask" => ElementType::ServiceTask,
        "receiveTask" => ElementType::ReceiveTask,
        "userTask" => ElementType::UserTask,
        "manualTask" => ElementType::ManualTask,
        "task" => ElementType::Task,
        "exclusiveGateway" => ElementType::ExclusiveGateway,
        "parallelGateway" => ElementType::ParallelGateway,
        "eventBasedGateway" => ElementType::EventBasedGateway,
        "inclusiveGateway" => ElementType::InclusiveGateway,
        "callActivity" => ElementType::CallActivity,
        "businessRuleTask" => ElementType::BusinessRuleTask,
        "scriptTask" => ElementType::ScriptTask,
        "sendTask" => ElementType::SendTask,
        _ => return None,
    })
}
