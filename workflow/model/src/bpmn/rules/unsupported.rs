//! Reports the Camunda extensions that the engine would otherwise ignore silently. Unknown `zeebe:` elements and attributes
//! are faults, although Zeebe ignores them. References to secrets that would not be resolved are rejected.

use super::Checker;
use crate::xml::{Attribute, Namespace, NodeId};
use crate::{PropertyText, secret_inputs};

/// The known `zeebe:` elements and their attributes. `tests/broker/camunda_surface.py` checks that each attribute of the
/// Modeler's schema has an effect, unless it has none in Zeebe either.
const KNOWN: &[(&str, &[&str])] = &[
    ("adHoc", &["activeElementsCollection", "outputCollection", "outputElement"]),
    ("agentDefinition", &["agentType"]),
    ("assignmentDefinition", &["assignee", "candidateGroups", "candidateUsers"]),
    ("calledDecision", &["decisionId", "resultVariable", "bindingType", "versionTag"]),
    (
        "calledElement",
        &[
            "processId",
            "processIdExpression",
            "propagateAllChildVariables",
            "propagateAllParentVariables",
            "businessId",
            "bindingType",
            "versionTag",
        ],
    ),
    ("conditionalFilter", &["variableNames", "variableEvents"]),
    ("executionListener", &["eventType", "type", "retries"]),
    ("executionListeners", &[]),
    ("formDefinition", &["formKey", "formId", "externalReference", "bindingType", "versionTag"]),
    ("header", &["id", "key", "value"]),
    ("input", &["source", "target"]),
    ("ioMapping", &[]),
    ("jobPriorityDefinition", &["priority"]),
    ("linkedResource", &["resourceId", "resourceType", "linkName", "bindingType", "versionTag"]),
    ("linkedResources", &[]),
    ("loopCharacteristics", &["inputCollection", "inputElement", "outputCollection", "outputElement"]),
    ("output", &["source", "target"]),
    ("priorityDefinition", &["priority"]),
    ("properties", &[]),
    ("property", &["name", "value"]),
    ("publishMessage", &["correlationKey", "messageId", "timeToLive"]),
    ("script", &["expression", "resultVariable"]),
    ("subscription", &["correlationKey"]),
    ("taskDefinition", &["type", "retries"]),
    ("taskHeaders", &[]),
    ("taskListener", &["eventType", "type", "retries"]),
    ("taskListeners", &[]),
    ("taskSchedule", &["dueDate", "followUpDate"]),
    ("userTask", &[]),
    ("userTaskForm", &["id"]),
    ("versionTag", &["value"]),
];

/// Whether this is the name of a `zeebe:` element.
pub(in crate::bpmn) fn is_known_extension(name: &str) -> bool {
    KNOWN.iter().any(|(known, _)| *known == name)
}

const ONLY_IN_JOB_INPUTS: &str =
    "is supported only in the input mappings of an element with a task definition";

impl Checker<'_> {
    /// Checks a BPMN element or a `zeebe:` element, without its children.
    pub(super) fn unsupported_extensions(&mut self, id: NodeId) {
        let model = self.model;
        let node = model.node(id);
        let is_extension = node.namespace == Namespace::Zeebe;
        let name = &*node.name;
        let known = match KNOWN.iter().find(|(known, _)| is_extension && *known == name) {
            Some((_, attributes)) => *attributes,
            None if is_extension => {
                return self.warn(id, format!("The unknown extension element 'zeebe:{name}' is ignored"));
            }
            None => &[],
        };
        for attribute in node.attributes.iter().filter(|attribute| !is_for_tools(attribute)) {
            let is_unknown = match attribute.namespace {
                Namespace::None => is_extension && !known.contains(&&*attribute.name),
                namespace => namespace == Namespace::Zeebe,
            };
            if is_unknown {
                let (attribute, element) = (&attribute.written, &node.written);
                self.warn(id, format!("The unknown attribute '{attribute}' of '{element}' is ignored"));
            }
        }
        if let Some(reason) = self.unresolved_secret(id) {
            self.report(id, format!("A reference to 'camunda.secrets' {reason}"));
        }
    }

    /// Why a reference to a secret in a property that the engine evaluates would not be resolved.
    fn unresolved_secret(&self, id: NodeId) -> Option<&'static str> {
        let node = self.model.node(id);
        let values = || node.attributes.iter().map(|attribute| &*attribute.value);
        let has_reference = match (node.namespace, &*node.name) {
            (Namespace::Zeebe, "input") => return self.unresolved_secret_of_input(id),
            (Namespace::Zeebe, "header" | "property") | (Namespace::Bpmn, "documentation" | "text") => false,
            (Namespace::Zeebe, _) | (Namespace::Bpmn, "message" | "signal" | "error" | "escalation") => {
                values().any(reads_secrets)
            }
            _ => reads_secrets(self.model.text(id)),
        };
        has_reference.then_some(ONLY_IN_JOB_INPUTS)
    }

    fn unresolved_secret_of_input(&self, id: NodeId) -> Option<&'static str> {
        let source = self.model.attribute(id, "source").unwrap_or_default();
        // Zeebe rejects this too.
        if source.starts_with('=') && source.contains("\"camunda.secrets.") {
            return Some("is not resolved inside a string literal. Remove the quotes");
        }
        if !reads_secrets(source) {
            return None;
        }
        let parent = |id| self.model.node(id).parent;
        let extensions = parent(id).and_then(parent);
        if extensions
            .and_then(|it| self.model.children(it, Namespace::Zeebe, "taskDefinition").next())
            .is_none()
        {
            return Some(ONLY_IN_JOB_INPUTS);
        }
        let are_valid =
            secret_inputs::names_in(&PropertyText::new(source)).into_iter().all(secret_inputs::is_valid_name);
        (!are_valid)
            .then_some("must end with the name of one secret: up to 240 letters, digits, '_', '-' and '.'")
    }
}

/// Whether only modeling tools read an attribute, as with `zeebe:modelerTemplate`.
fn is_for_tools(attribute: &Attribute) -> bool {
    attribute.name.starts_with("modeler") || &*attribute.name == "retryCounter"
}

fn reads_secrets(text: &str) -> bool {
    if !text.starts_with('=') || !text.contains("secrets") {
        return false;
    }
    let text = PropertyText::new(text);
    let expression = text.property().ok().and_then(|property| property.as_expression());
    expression.is_some_and(|expression| expression.reads_property("camunda", "secrets"))
}
