//! Reads the elements of a graph and the requirements between them.

use super::{
    Decision, DecisionIndex, DecisionRequirements, DecisionService, InputData, KnowledgeModel, Logic, Reader,
};
use crate::violation::Violation;
use crate::xml::{Namespace, NodeId};
use std::collections::HashMap;
use std::sync::Arc;

/// Indices by id.
type IndexById = HashMap<Arc<str>, usize>;

/// An index of the possible targets of knowledge requirements.
struct Knowledge {
    ids: IndexById,
    services: IndexById,
}

impl<'a> Reader<'a> {
    /// Reads the graph and reports violations.
    pub(super) fn requirements(&mut self, resource_name: &str) -> DecisionRequirements {
        let root = self.document.root();
        if self.document.attribute(root, "namespace").is_none() {
            self.schema_violation(root, "The definitions must have a namespace");
        }
        self.check_id_and_name(root);
        let decisions = self.children(root, "decision");
        let models = self.children(root, "businessKnowledgeModel");
        let inputs = self.children(root, "inputData");
        let (decision_ids, model_ids) = (self.index_by_id(&decisions), self.index_by_id(&models));
        let input_ids = self.index_by_id(&inputs);
        let services = self.children(root, "decisionService");
        let service_ids = services.iter().map(|service| (self.attribute(*service, "id"), 0)).collect();
        let knowledge = Knowledge { ids: model_ids, services: service_ids };
        let mut problems = Vec::new();
        let graph = DecisionRequirements {
            resource_name: resource_name.into(),
            id: self.attribute(root, "id"),
            name: self.attribute(root, "name"),
            namespace: self.attribute(root, "namespace"),
            decisions: decisions
                .iter()
                .map(|d| self.decision(*d, &decision_ids, &input_ids, &knowledge))
                .collect(),
            knowledge_models: models
                .iter()
                .map(|model| {
                    let known = self.violations.len();
                    let read = self.knowledge_model(*model, &knowledge);
                    problems.push(self.violations.split_off(known));
                    read
                })
                .collect(),
            services: services.into_iter().map(|s| self.service(s)).collect(),
            input_data: inputs.iter().map(|input| self.input_data(*input)).collect(),
            item_definitions: {
                let items = self.children(root, "itemDefinition");
                items.into_iter().map(|item| self.item_definition(item)).collect()
            },
            by_id: decision_ids.into_iter().map(|(id, at)| (id, DecisionIndex(at as u32))).collect(),
        };
        // Unused knowledge models may be invalid, but must follow the schema.
        let counts = graph.used_knowledge().into_iter().map(|is_used| is_used || self.violates_schema);
        let counting = counts.zip(problems).filter_map(|(counts, problems)| counts.then_some(problems));
        let counting: Vec<Violation> = counting.flatten().collect();
        self.violations.extend(counting);
        self.cycles(&graph, &decisions);
        graph
    }

    fn index_by_id(&mut self, nodes: &[NodeId]) -> IndexById {
        let mut index_by_id = IndexById::new();
        for (at, node) in nodes.iter().enumerate() {
            self.check_id_and_name(*node);
            let id = self.attribute(*node, "id");
            if !id.is_empty() && index_by_id.insert(id.clone(), at).is_some() {
                self.report(*node, format!("The id '{id}' is used twice"));
            }
        }
        index_by_id
    }

    /// Checks that definitions, decisions, knowledge models and input data have an id and a name.
    fn check_id_and_name(&mut self, node: NodeId) {
        if !self.is_strict {
            return;
        }
        let kind = &self.document.node(node).name;
        let (id, name) = (self.document.attribute(node, "id"), self.document.attribute(node, "name"));
        if name.is_none() || id == Some("") {
            self.schema_violation(
                node,
                format!("The element '{kind}' must have a name, and an id that is not empty"),
            );
        } else if id.is_none() || name == Some("") {
            self.report(node, format!("The element '{kind}' must have an id and a name"));
        }
    }

    /// The version tag; `None` if it is empty.
    fn version_tag(&self, node: NodeId) -> Option<Arc<str>> {
        let extensions = self.child(node, "extensionElements")?;
        let tag = self.document.child(extensions, Namespace::Zeebe, "versionTag")?;
        let value = self.document.attribute(tag, "value").filter(|value| !value.is_empty())?;
        Some(value.into())
    }

    fn name(&self, node: NodeId) -> Arc<str> {
        let name = self.attribute(node, "name");
        if name.is_empty() { self.attribute(node, "id") } else { name }
    }

    /// The indices of the elements to which the children `wrapper > reference` refer. References to other resources are
    /// reported.
    fn references(
        &mut self,
        node: NodeId,
        wrapper: &'a str,
        reference: &'a str,
        known: &IndexById,
        others: &[&IndexById],
    ) -> Vec<usize> {
        let mut found = Vec::new();
        for requirement in self.children(node, wrapper) {
            for target in self.children(requirement, reference) {
                let href = self.attribute(target, "href");
                let id = href.rsplit_once('#').map_or(&*href, |(_, id)| id);
                match known.get(id) {
                    Some(at) => found.push(*at),
                    None if others.iter().any(|index_by_id| index_by_id.contains_key(id)) => {}
                    None => {
                        self.report(
                            requirement,
                            format!("Unable to find a model element instance for id {id}"),
                        );
                    }
                }
            }
        }
        found
    }

    fn knowledge(&mut self, node: NodeId, models: &Knowledge) -> Vec<usize> {
        self.references(node, "knowledgeRequirement", "requiredKnowledge", &models.ids, &[&models.services])
    }

    fn decision(
        &mut self,
        node: NodeId,
        decisions: &IndexById,
        inputs: &IndexById,
        models: &Knowledge,
    ) -> Decision {
        let name = self.name(node);
        let required = self.references(node, "informationRequirement", "requiredDecision", decisions, &[]);
        let required_inputs = self.references(node, "informationRequirement", "requiredInput", inputs, &[]);
        let known = self.violations.len();
        let logic = self.inner_logic(node);
        // Invalid logic has been reported already.
        if self.is_strict && matches!(logic, Logic::None) && self.violations.len() == known {
            self.report(node, "unsupported decision expression 'null'");
        }
        // Without a variable the result is bound to the id, as in Zeebe.
        let id = self.attribute(node, "id");
        let variable = self.result_variable(node, if id.is_empty() { &name } else { &id });
        Decision {
            id,
            version_tag: self.version_tag(node),
            variable,
            name,
            required_decisions: required.into_iter().map(|at| DecisionIndex(at as u32)).collect(),
            required_inputs,
            required_knowledge: self.knowledge(node, models),
            logic_type: self.logic_type(node),
            logic,
        }
    }

    fn knowledge_model(&mut self, node: NodeId, models: &Knowledge) -> KnowledgeModel {
        let name = self.name(node);
        let function = self.child(node, "encapsulatedLogic");
        let logic = function.map_or(Logic::None, |function| self.inner_logic(function));
        KnowledgeModel {
            id: self.attribute(node, "id"),
            variable: self.result_variable(node, &name),
            name,
            parameters: function.map(|function| self.parameters(function)).unwrap_or_default(),
            required_knowledge: self.knowledge(node, models),
            logic_type: function.and_then(|function| self.logic_type(function)),
            logic,
        }
    }

    fn service(&mut self, node: NodeId) -> DecisionService {
        let targets = |name: &'a str| -> Vec<Arc<str>> {
            let hrefs = self.children(node, name).into_iter().map(|child| self.attribute(child, "href"));
            hrefs.map(|href| href.rsplit_once('#').map_or(&*href, |(_, id)| id).into()).collect()
        };
        let name = self.name(node);
        DecisionService {
            id: self.attribute(node, "id"),
            variable: self.result_variable(node, &name),
            name,
            output_decisions: targets("outputDecision"),
            input_decisions: targets("inputDecision"),
            input_data: targets("inputData"),
        }
    }

    fn input_data(&mut self, node: NodeId) -> InputData {
        let name = self.name(node);
        InputData { id: self.attribute(node, "id"), variable: self.result_variable(node, &name) }
    }

    /// Reports cyclic dependencies.
    fn cycles(&mut self, graph: &DecisionRequirements, nodes: &[NodeId]) {
        let decisions = |at: usize| -> Vec<usize> {
            graph.decisions[at].required_decisions.iter().map(|index| index.0 as usize).collect()
        };
        if let Some(at) = first_cycle(graph.decisions.len(), decisions) {
            self.report(nodes[at], "Invalid DMN model: Cyclic dependencies between decisions detected.");
        }
        let models = |at: usize| graph.knowledge_models[at].required_knowledge.clone();
        if let Some(at) = first_cycle(graph.knowledge_models.len(), models) {
            let id = graph.knowledge_models[at].id.clone();
            self.report(self.document.root(), format!("The business knowledge model '{id}' requires itself"));
        }
    }
}

/// A node on a cycle. A depth-first search without recursion.
fn first_cycle(count: usize, next: impl Fn(usize) -> Vec<usize>) -> Option<usize> {
    let (mut on_path, mut finished) = (vec![false; count], vec![false; count]);
    for start in 0..count {
        let mut open: Vec<(usize, Vec<usize>)> = Vec::new();
        if !finished[start] {
            on_path[start] = true;
            open.push((start, next(start)));
        }
        while let Some((at, successors)) = open.last_mut() {
            match successors.pop() {
                Some(successor) if on_path[successor] => return Some(successor),
                Some(successor) if finished[successor] => {}
                Some(successor) => {
                    on_path[successor] = true;
                    open.push((successor, next(successor)));
                }
                None => {
                    on_path[*at] = false;
                    finished[*at] = true;
                    open.pop();
                }
            }
        }
    }
    None
}
