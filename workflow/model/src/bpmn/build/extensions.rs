//! Reads the `zeebe:` extension elements of activities and events.

use super::Builder;
use crate::graph::*;
use crate::xml::{Namespace, NodeId};
use crate::{PropertyText, secret_inputs};
use std::sync::Arc;

/// The default number of retries of a job.
const DEFAULT_RETRIES: &str = "3";

impl Builder<'_> {
    /// An attribute as a property; `None` if it is missing.
    pub(super) fn text(&self, node: NodeId, attribute: &str) -> Option<PropertyText> {
        self.model.attribute(node, attribute).map(PropertyText::new)
    }

    /// The text of a BPMN child element as a property; `None` if it is missing or blank.
    pub(super) fn text_child(&self, node: NodeId, name: &str) -> Option<PropertyText> {
        let child = self.model.bpmn(node, name).next()?;
        Some(self.model.text(child)).filter(|text| !text.is_empty()).map(PropertyText::new)
    }

    fn shared(&self, node: NodeId, attribute: &str) -> Arc<str> {
        self.model.attribute(node, attribute).unwrap_or_default().into()
    }

    /// Reads all extension elements of a node.
    pub(super) fn extension_elements(&mut self, node: NodeId, index: ElementIndex) {
        let model = self.model;
        let [start_listeners, end_listeners, cancel_listeners] =
            ["start", "end", "cancel"].map(|event| self.execution_listeners(node, event));
        let inputs = self.mappings(node, "input");
        let outputs = self.mappings(node, "output");
        let mut task_headers = self.task_headers(node);
        let task_definition = model.extension(node, "taskDefinition").and_then(|d| self.task_definition(d));
        if let Some(value) = task_definition.as_ref().and_then(|_| secret_inputs::header(&inputs)) {
            let own = task_headers.pairs().iter().filter(|(key, _)| &**key != secret_inputs::HEADER).cloned();
            task_headers =
                TaskHeaders::new(own.chain([(secret_inputs::HEADER.into(), value.into())]).collect());
        }
        let job_priority = self.job_priority(node, task_definition.is_some());
        let called_element = model.extension(node, "calledElement").and_then(|c| self.called_element(c));
        let called_decision = model.extension(node, "calledDecision").and_then(|c| self.called_decision(c));
        let script = model.extension(node, "script").and_then(|s| {
            let expression = self.text(s, "expression")?;
            Some(Script { expression, result_variable: self.shared(s, "resultVariable") })
        });
        let publish_message = self.publish_message(node);
        let user_task = self.user_task(node);
        let linked_resources = self.linked_resources(node);
        let properties = self.properties(node);
        let element = &mut self.elements[index.index()];
        element.start_listeners = start_listeners;
        element.end_listeners = end_listeners;
        element.cancel_listeners = cancel_listeners;
        element.job_priority = job_priority;
        element.inputs = inputs;
        element.outputs = outputs;
        element.task_headers = task_headers;
        element.task_definition = task_definition.map(Box::new);
        element.called_element = called_element.map(Box::new);
        element.called_decision = called_decision.map(Box::new);
        element.script = script.map(Box::new);
        element.publish_message = publish_message.map(Box::new);
        element.user_task = user_task.map(Box::new);
        element.linked_resources = linked_resources;
        element.properties = properties;
    }

    fn mappings(&self, node: NodeId, name: &str) -> Box<[Mapping]> {
        let items = self.model.extension_items(node, "ioMapping", name);
        let source = |item| self.model.filled(item, "source").map(PropertyText::new);
        let mapping = |item: NodeId| Mapping { source: source(item), target: self.shared(item, "target") };
        items.into_iter().map(mapping).collect()
    }

    fn task_definition(&self, node: NodeId) -> Option<TaskDefinition> {
        let retries = self.text(node, "retries").unwrap_or_else(|| PropertyText::new(DEFAULT_RETRIES));
        Some(TaskDefinition { job_type: self.text(node, "type")?, retries })
    }

    /// The process is read before its elements, so its default is known.
    fn job_priority(&self, node: NodeId, has_job: bool) -> Option<PropertyText> {
        let definition = self.model.extension(node, "jobPriorityDefinition");
        let own = definition.and_then(|it| self.model.filled(it, "priority")).map(PropertyText::new);
        own.or_else(|| self.elements[ElementIndex::PROCESS.index()].job_priority.clone().filter(|_| has_job))
    }

    /// Headers without a key or a value are ignored, as in Zeebe.
    fn task_headers(&self, node: NodeId) -> TaskHeaders {
        // The headers of a listener are its direct child.
        let own = self.model.children(node, Namespace::Zeebe, "taskHeaders").next();
        let items: Vec<NodeId> = match own {
            Some(list) => self.model.children(list, Namespace::Zeebe, "header").collect(),
            None => self.model.extension_items(node, "taskHeaders", "header"),
        };
        let pairs = items
            .into_iter()
            .map(|item| (self.shared(item, "key"), self.shared(item, "value")))
            .filter(|(key, value)| !key.is_empty() && !value.is_empty());
        TaskHeaders::new(pairs.collect())
    }

    fn properties(&self, node: NodeId) -> Box<[(Arc<str>, Arc<str>)]> {
        let items = self.model.extension_items(node, "properties", "property");
        items.into_iter().map(|item| (self.shared(item, "name"), self.shared(item, "value"))).collect()
    }

    /// `bindingType` and `versionTag`.
    pub(super) fn binding(&self, node: NodeId) -> Binding {
        match self.model.attribute(node, "bindingType") {
            Some("deployment") => Binding::Deployment,
            Some("versionTag") => Binding::VersionTag(self.shared(node, "versionTag")),
            _ => Binding::Latest,
        }
    }

    fn called_element(&self, node: NodeId) -> Option<CalledElement> {
        let flag = |name| self.model.attribute(node, name) != Some("false");
        Some(CalledElement {
            process_id: self.text(node, "processId")?,
            // Earlier releases ignored the attribute, so deployed models may have an invalid one.
            business_id: self.text(node, "businessId").filter(|id| id.business_id_error().is_none()),
            binding: self.binding(node),
            propagate_all_child_variables: flag("propagateAllChildVariables"),
            propagate_all_parent_variables: flag("propagateAllParentVariables"),
        })
    }

    fn called_decision(&self, node: NodeId) -> Option<CalledDecision> {
        let decision_id = self.text(node, "decisionId")?;
        let result_variable = self.shared(node, "resultVariable");
        let binding = self.binding(node);
        let is_evaluated = |tag: &PropertyText| {
            matches!(binding, Binding::VersionTag(_))
                && tag.is_expression()
                && tag.expression_error().is_none()
        };
        let version_tag = self.text(node, "versionTag").filter(is_evaluated);
        Some(CalledDecision { decision_id, version_tag, result_variable, binding })
    }

    /// The extension is in the event definition or, for send tasks, in the task.
    fn publish_message(&self, node: NodeId) -> Option<PublishMessage> {
        let definitions = self.model.event_definitions(node);
        let on_definition = definitions.first().and_then(|d| self.model.extension(*d, "publishMessage"));
        let found = on_definition.or_else(|| self.model.extension(node, "publishMessage"))?;
        Some(PublishMessage {
            correlation_key: self.text(found, "correlationKey")?,
            message_id: self.text(found, "messageId"),
            time_to_live: self.text(found, "timeToLive"),
        })
    }

    /// The execution listeners of an element for one event type.
    pub(super) fn execution_listeners(&self, node: NodeId, event: &str) -> Box<[Listener]> {
        let items = self.model.extension_items(node, "executionListeners", "executionListener").into_iter();
        let items = items.filter(|item| self.model.attribute(*item, "eventType") == Some(event));
        items.filter_map(|item| self.listener(item)).collect()
    }

    /// A listener; `None` for an unknown event type, which validation reports.
    pub(super) fn listener(&self, node: NodeId) -> Option<Listener> {
        let event = match self.model.attribute(node, "eventType")? {
            "start" => ListenerEvent::Start,
            "end" => ListenerEvent::End,
            "beforeAll" => ListenerEvent::BeforeAll,
            "cancel" if &*self.model.node(node).name == "executionListener" => ListenerEvent::Cancel,
            "creating" | "create" => ListenerEvent::Creating,
            "assigning" | "assignment" => ListenerEvent::Assigning,
            "updating" | "update" => ListenerEvent::Updating,
            "completing" | "complete" => ListenerEvent::Completing,
            "canceling" | "cancel" => ListenerEvent::Canceling,
            _ => return None,
        };
        let TaskDefinition { job_type, retries } = self.task_definition(node)?;
        Some(Listener { event, job_type, retries, headers: self.task_headers(node) })
    }

    /// Reads the multi-instance characteristics.
    pub(super) fn multi_instance(&self, node: NodeId) -> MultiInstance {
        let model = self.model;
        let extension = model.extension(node, "loopCharacteristics");
        let filled = |name| extension.and_then(|e| model.filled(e, name));
        MultiInstance {
            sequential: model.attribute(node, "isSequential") == Some("true"),
            input_collection: PropertyText::new(filled("inputCollection").unwrap_or_default()),
            input_element: filled("inputElement").map(Into::into),
            output_collection: filled("outputCollection").map(Into::into),
            output_element: filled("outputElement").map(PropertyText::new),
            completion_condition: self.text_child(node, "completionCondition"),
        }
    }

    fn linked_resources(&self, node: NodeId) -> Box<[LinkedResource]> {
        let Some(list) = self.model.extension(node, "linkedResources") else { return Box::default() };
        let items = self.model.children(list, Namespace::Zeebe, "linkedResource");
        let resource = |item: NodeId| LinkedResource {
            resource_id: self.shared(item, "resourceId"),
            resource_type: self.shared(item, "resourceType"),
            link_name: self.model.attribute(item, "linkName").map(Into::into),
            binding: self.binding(item),
        };
        items.map(resource).collect()
    }
}
