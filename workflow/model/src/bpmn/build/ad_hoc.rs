//! Ad-hoc sub-processes: the scope of their inner flows, and the description of the elements that can be activated.

use super::Builder;
use crate::graph::{AdHoc, Element, ElementIndex, ElementType, EventType};
use crate::violation::Violation;
use crate::xml::NodeId;
use tidemill_feel::{Entries, Text, Value, budget};

impl Builder<'_> {
    /// Adds the content of an ad-hoc sub-process. Event sub-processes are its own children. All other elements belong to
    /// the inner instance.
    pub(super) fn ad_hoc_scope(&mut self, node: NodeId, index: ElementIndex) -> Result<(), Violation> {
        let model = self.model;
        self.extension_elements(node, index);
        let inner_instance = self.push(node, ElementType::AdHocSubProcessInnerInstance, index)?;
        let inner = &mut self.elements[inner_instance.index()];
        (inner.id, inner.name) = (format!("{}#innerInstance", inner.id).into(), None);
        let (event_sub_processes, others): (Vec<NodeId>, Vec<NodeId>) =
            model.node(node).children.iter().partition(|child| {
                model.kind(**child) == "subProcess"
                    && model.attribute(**child, "triggeredByEvent") == Some("true")
            });
        self.elements[inner_instance.index()].children = self.children(&others, inner_instance)?.into();
        let children = std::iter::once(inner_instance).chain(self.children(&event_sub_processes, index)?);
        self.elements[index.index()].children = children.collect();
        let filled = |name| model.filled(model.extension(node, "adHoc")?, name);
        self.elements[index.index()].ad_hoc = Some(Box::new(AdHoc {
            active_elements_collection: filled("activeElementsCollection").map(crate::PropertyText::new),
            output_collection: filled("outputCollection").map(Into::into),
            output_element: filled("outputElement").map(crate::PropertyText::new),
            completion_condition: self.text_child(node, "completionCondition"),
            cancel_remaining_instances: !matches!(
                model.attribute(node, "cancelRemainingInstances").map(str::trim),
                Some("false" | "0")
            ),
            inner_instance,
            elements_variable: Box::default(),
        }));
        self.ad_hoc_nodes.push((node, index));
        Ok(())
    }

    /// Describes the activatable elements of each ad-hoc sub-process. Returns violations for invalid `fromAi` calls.
    pub(super) fn describe_ad_hoc_elements(&mut self) -> Vec<Violation> {
        let mut violations = Vec::new();
        for (node, index) in std::mem::take(&mut self.ad_hoc_nodes) {
            let mut descriptions = Vec::new();
            for child in &self.model.node(node).children {
                let Some(element) = self.by_node.get(child).map(|it| &self.elements[it.index()]) else {
                    continue;
                };
                if element.can_start_ad_hoc_flow() {
                    match self.description(*child, element) {
                        Ok(description) => descriptions.push(description),
                        Err(message) => violations.push(self.model.violation(*child, message)),
                    }
                }
            }
            let encoded = Value::List(descriptions.into()).to_message_pack();
            budget::allocate(encoded.len());
            let ad_hoc = self.elements[index.index()].ad_hoc.as_mut().expect("set with the node");
            ad_hoc.elements_variable = encoded.into();
        }
        violations
    }

    /// The entry of an element in `adHocSubProcessElements`.
    fn description<'e>(&'e self, node: NodeId, element: &'e Element) -> Result<Value<'e>, String> {
        let is_body = element.element_type == ElementType::MultiInstanceBody;
        let element = if is_body { &self.elements[element.children[0].index()] } else { element };
        let mut parameters = Vec::new();
        for mapping in element.inputs.iter().chain(&element.outputs) {
            let expression =
                mapping.source.as_ref().and_then(|source| source.property().ok()?.as_expression());
            let Some(expression) = expression else { continue };
            let invalid =
                |cause| format!("Invalid parameter in the mapping to '{}': {cause}", mapping.target);
            parameters.extend(expression.ai_parameters().map_err(|error| invalid(error.to_string()))?);
        }
        let text = |text: &'e str| Value::String(Text::Borrowed(text));
        let mut properties = Entries::in_order();
        for (name, value) in element.properties.iter().filter(|(name, _)| !name.is_empty()) {
            properties.insert(Text::Borrowed(name), if value.is_empty() { Value::Null } else { text(value) });
        }
        let documentation = self.model.bpmn(node, "documentation").next().map(|it| self.model.text(it));
        let mut entries = Entries::in_order();
        for (name, value) in [
            ("elementId", text(&element.id)),
            ("elementName", element.name.as_deref().map_or(Value::Null, text)),
            ("documentation", documentation.map_or(Value::Null, text)),
            ("properties", Value::Context(properties.into())),
            ("parameters", Value::List(parameters.into())),
        ] {
            entries.insert(Text::Borrowed(name), value);
        }
        Ok(Value::Context(entries.into()))
    }
}

impl Element {
    /// Whether this element can be activated directly if it is part of an ad-hoc sub-process: nothing else leads to it.
    pub fn can_start_ad_hoc_flow(&self) -> bool {
        use ElementType::{BoundaryEvent, EventSubProcess, IntermediateCatchEvent, SequenceFlow};
        let is_link_target =
            self.element_type == IntermediateCatchEvent && self.event_type == EventType::Link;
        self.incoming.is_empty()
            && !self.is_for_compensation
            && !is_link_target
            && !matches!(self.element_type, BoundaryEvent | EventSubProcess | SequenceFlow)
    }
}
