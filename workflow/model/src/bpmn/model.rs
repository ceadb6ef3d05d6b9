//! An XML document as a BPMN model, with functions to resolve references and to read extension elements.

use super::traps::{IGNORE_FINDINGS, IGNORED};
use super::unused::REMEDY;
use crate::violation::Violation;
use crate::xml::{Document, Namespace, NodeId};
use std::collections::HashMap;
use std::ops::Deref;

/// A BPMN document with an index of ids.
pub(crate) struct Model<'a> {
    document: &'a Document,
    by_id: HashMap<&'a str, NodeId>,
}

impl Deref for Model<'_> {
    type Target = Document;

    fn deref(&self) -> &Document {
        self.document
    }
}

impl<'a> Model<'a> {
    /// Indexes all BPMN elements by id. The first of several equal ids counts; duplicates are reported by the schema
    /// check.
    pub(crate) fn new(document: &'a Document) -> Self {
        let mut by_id = HashMap::new();
        for node in document.ids() {
            if document.node(node).namespace == Namespace::Bpmn
                && let Some(id) = document.attribute(node, "id")
            {
                by_id.entry(id).or_insert(node);
            }
        }
        Self { document, by_id }
    }

    /// The local name of a BPMN element; empty for other elements.
    pub(crate) fn kind(&self, node: NodeId) -> &'a str {
        let node = self.document.node(node);
        if node.namespace == Namespace::Bpmn { &node.name } else { "" }
    }

    /// The id attribute.
    pub(crate) fn id(&self, node: NodeId) -> Option<&'a str> {
        self.document.attribute(node, "id")
    }

    /// An attribute that is present and not empty.
    pub(crate) fn filled(&self, node: NodeId, name: &str) -> Option<&'a str> {
        self.document.attribute(node, name).filter(|value| !value.is_empty())
    }

    /// The element with the id in a reference. A namespace prefix is ignored.
    pub(crate) fn resolve(&self, reference: &str) -> Option<NodeId> {
        let reference = reference.trim();
        let local = || reference.rsplit_once(':').and_then(|(_, local)| self.by_id.get(local));
        self.by_id.get(reference).or_else(local).copied()
    }

    /// The element to which an attribute refers, if it has the expected kind.
    pub(crate) fn referenced(&self, node: NodeId, attribute: &str, kind: &str) -> Option<NodeId> {
        self.resolve(self.document.attribute(node, attribute)?).filter(|found| self.kind(*found) == kind)
    }

    /// The BPMN children with this name.
    pub(crate) fn bpmn<'b>(&'b self, node: NodeId, name: &'b str) -> impl Iterator<Item = NodeId> + 'b {
        self.document.children(node, Namespace::Bpmn, name)
    }

    /// The `zeebe:` extension elements with this name.
    pub(crate) fn extensions<'b>(&'b self, node: NodeId, name: &'b str) -> impl Iterator<Item = NodeId> + 'b {
        let containers = self.document.children(node, Namespace::Bpmn, "extensionElements");
        containers.flat_map(move |c| self.document.children(c, Namespace::Zeebe, name))
    }

    /// The first `zeebe:` extension element with this name.
    pub(crate) fn extension(&self, node: NodeId, name: &str) -> Option<NodeId> {
        self.extensions(node, name).next()
    }

    /// The `zeebe:` elements with this name in the first extension element named `list`.
    pub(crate) fn extension_items(&self, node: NodeId, list: &str, name: &str) -> Vec<NodeId> {
        let list = self.extension(node, list);
        list.map(|list| self.document.children(list, Namespace::Zeebe, name).collect()).unwrap_or_default()
    }

    /// The ID in a reference to an error or an event definition, if there is no such target. The builder reads it as absent.
    pub(crate) fn unknown_reference(&self, node: NodeId) -> Option<&str> {
        match self.kind(node) {
            "errorEventDefinition" => {
                self.filled(node, "errorRef").filter(|_| self.referenced(node, "errorRef", "error").is_none())
            }
            "eventDefinitionRef" => Some(self.document.text(node))
                .filter(|id| !self.resolve(id).is_some_and(|it| self.kind(it).ends_with("EventDefinition"))),
            _ => None,
        }
    }

    /// The event definitions of an event, both nested and referenced ones.
    pub(crate) fn event_definitions(&self, event: NodeId) -> Vec<NodeId> {
        let mut found = Vec::new();
        for child in &self.document.node(event).children {
            match self.kind(*child) {
                "eventDefinitionRef" => found.extend(self.resolve(self.document.text(*child))),
                kind if kind.ends_with("EventDefinition") => found.push(*child),
                _ => {}
            }
        }
        found
    }

    /// The label of an element in messages: its id, or the path from the nearest enclosing element with an id.
    pub(crate) fn label(&self, node: NodeId) -> String {
        let mut names: Vec<&str> = Vec::new();
        let mut at = Some(node);
        while let Some(current) = at {
            let name: &str = &self.document.node(current).name;
            if name == "definitions" {
                names.push(name);
                break;
            }
            if let Some(id) = self.id(current).filter(|id| !id.is_empty() && self.has_model_id(current)) {
                names.push(id);
                break;
            }
            names.push(name);
            at = self.document.node(current).parent;
        }
        names.reverse();
        names.join(" > ")
    }

    /// Whether the attribute `id` of this element identifies it. In `zeebe:userTaskForm` it does not.
    fn has_model_id(&self, node: NodeId) -> bool {
        self.document.node(node).namespace == Namespace::Bpmn
    }

    /// The warning for a node that has no effect, unless its element or a scope around it accepts that.
    pub(crate) fn ignored_part(&self, node: NodeId, message: String, is_fault: bool) -> Option<Violation> {
        let owners = std::iter::successors(Some(node), |node| self.node(*node).parent);
        let properties = owners.flat_map(|owner| self.extension_items(owner, "properties", "property"));
        let is_accepted = properties
            .filter(|it| self.filled(*it, "name").map(str::trim) == Some(IGNORE_FINDINGS))
            .any(|it| {
                self.attribute(it, "value").unwrap_or_default().split(',').any(|rule| rule.trim() == IGNORED)
            });
        let warning = self.violation(node, message);
        (!is_accepted).then(|| if is_fault { warning.into_fault(REMEDY, IGNORED) } else { warning })
    }

    /// A violation of a node.
    pub(crate) fn violation(&self, node: NodeId, message: impl Into<String>) -> Violation {
        Violation::new(self.label(node), self.document.node(node).name.to_string(), message)
    }
}
