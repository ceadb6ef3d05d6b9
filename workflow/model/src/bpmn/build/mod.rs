//! Builds the graph of each process in three passes: flow nodes in document order, sequence flows, and relations
//! between elements. The model was validated before. Remaining problems are reported as violations.

mod ad_hoc;
mod definitions;
mod elements;
mod extensions;
mod flows;
mod relations;
mod user_task;

use super::Model;
use crate::graph::{Element, ElementIndex, ElementType, Process};
use crate::limits::{PROCESS_ELEMENT_BYTES, PROCESS_ELEMENTS_MAX, PROCESSES_MAX, SCOPE_DEPTH_MAX};
use crate::violation::Violation;
use crate::xml::NodeId;
use std::collections::HashMap;
use tidemill_feel::budget;

/// Builds all processes of a model.
///
/// # Errors
/// Exceeded limits and unresolved references.
pub(super) fn processes(model: &Model<'_>) -> Result<Vec<Process>, Vec<Violation>> {
    let nodes: Vec<NodeId> = model.bpmn(model.root(), "process").collect();
    if nodes.len() > PROCESSES_MAX {
        let message =
            format!("At most {PROCESSES_MAX} processes are allowed, but {} were found", nodes.len());
        return Err(vec![model.violation(model.root(), message)]);
    }
    let mut processes = Vec::new();
    let mut violations = Vec::new();
    for node in nodes {
        let built = Builder {
            model,
            elements: Vec::new(),
            by_node: HashMap::new(),
            flow_nodes: Vec::new(),
            ad_hoc_nodes: Vec::new(),
        };
        match built.process(node) {
            Ok(process) => processes.push(process),
            // Unresolved references do not matter in processes that are not executable.
            Err(_) if model.attribute(node, "isExecutable") != Some("true") => {}
            Err(found) => violations.extend(found),
        }
    }
    if violations.is_empty() { Ok(processes) } else { Err(violations) }
}

struct Builder<'a> {
    model: &'a Model<'a>,
    elements: Vec<Element>,
    /// The element of an XML node; for a multi-instance activity its body.
    by_node: HashMap<NodeId, ElementIndex>,
    /// The sequence flows and their scopes, for the second pass.
    flow_nodes: Vec<(NodeId, ElementIndex)>,
    /// The ad-hoc sub-processes, for the third pass.
    ad_hoc_nodes: Vec<(NodeId, ElementIndex)>,
}

impl Builder<'_> {
    fn process(mut self, node: NodeId) -> Result<Process, Vec<Violation>> {
        let model = self.model;
        let root = self.push(node, ElementType::Process, ElementIndex::PROCESS).map_err(|v| vec![v])?;
        assert_eq!(root, ElementIndex::PROCESS);
        self.scope(node, root).map_err(|v| vec![v])?;
        let mut violations = self.sequence_flows();
        violations.extend(self.relations());
        if !violations.is_empty() {
            return Err(violations);
        }
        let version_tag = model.extension(node, "versionTag").and_then(|tag| model.attribute(tag, "value"));
        let is_executable = model.attribute(node, "isExecutable") == Some("true");
        Ok(Process::new(self.elements, is_executable, version_tag.map(Into::into)))
    }

    /// Adds an element with the properties that all elements have.
    fn push(
        &mut self,
        node: NodeId,
        kind: ElementType,
        scope: ElementIndex,
    ) -> Result<ElementIndex, Violation> {
        let model = self.model;
        if self.elements.len() >= PROCESS_ELEMENTS_MAX {
            let message = format!("A process has at most {PROCESS_ELEMENTS_MAX} elements");
            return Err(model.violation(node, message));
        }
        let index = ElementIndex(self.elements.len() as u32);
        let mut element = Element::new(index, model.id(node).unwrap_or_default(), kind, scope);
        element.name = model.attribute(node, "name").map(Into::into);
        if index != ElementIndex::PROCESS {
            element.depth = self.elements[scope.index()].depth + 1;
        }
        if usize::from(element.depth) > SCOPE_DEPTH_MAX {
            return Err(model.violation(node, format!("Scopes are nested deeper than {SCOPE_DEPTH_MAX}")));
        }
        budget::allocate(PROCESS_ELEMENT_BYTES);
        self.elements.push(element);
        model.mark_read(node);
        self.by_node.entry(node).or_insert(index);
        Ok(index)
    }

    /// The element to which an attribute refers.
    fn target(&self, node: NodeId, attribute: &str) -> Option<ElementIndex> {
        let found = self.model.resolve(self.model.attribute(node, attribute)?)?;
        self.by_node.get(&found).copied()
    }
}
