//! Rules for `zeebe:` extension elements: required attributes and valid combinations.

use super::Checker;
use crate::xml::NodeId;
use std::collections::HashSet;

impl Checker<'_> {
    pub(super) fn zeebe(&mut self, node: NodeId) {
        let model = self.model;
        let attribute = |name| model.attribute(node, name);
        match &*model.node(node).name {
            "taskDefinition" => {
                self.required(node, &["type"]);
                self.job_properties(node);
            }
            "input" => {
                self.optional(node, attribute("source").unwrap_or_default());
                self.path(node, attribute("target"));
            }
            "output" => {
                self.dynamic(node, attribute("source").unwrap_or_default(), true);
                self.path(node, attribute("target"));
            }
            "subscription" => {
                self.required(node, &["correlationKey"]);
                self.dynamic(node, attribute("correlationKey").unwrap_or_default(), true);
            }
            "publishMessage" => {
                self.required(node, &["correlationKey"]);
                for name in ["correlationKey", "messageId", "timeToLive"] {
                    self.optional(node, attribute(name).unwrap_or_default());
                }
            }
            "calledElement" => {
                self.required(node, &["processId"]);
                self.mandatory(node, attribute("processId").unwrap_or_default());
                if let Some(error) =
                    attribute("businessId").and_then(|id| crate::PropertyText::new(id).business_id_error())
                {
                    self.report(node, error);
                }
                self.binding(node);
            }
            "calledDecision" => {
                self.required(node, &["decisionId", "resultVariable"]);
                self.mandatory(node, attribute("decisionId").unwrap_or_default());
                if attribute("bindingType") == Some("versionTag") {
                    self.optional(node, attribute("versionTag").unwrap_or_default());
                }
                self.binding(node);
            }
            "script" => {
                self.required(node, &["expression", "resultVariable"]);
                self.dynamic(node, attribute("expression").unwrap_or_default(), true);
            }
            "formDefinition" => self.form_definition(node),
            "userTaskForm" if model.text(node).is_empty() => {
                self.report(node, "User task form text content has to be present and not empty");
            }
            "loopCharacteristics" => self.loop_characteristics(node),
            "assignmentDefinition" => {
                self.optional(node, attribute("assignee").unwrap_or_default());
                self.comma_separated(node, attribute("candidateGroups"));
                self.comma_separated(node, attribute("candidateUsers"));
            }
            "taskSchedule" => {
                self.date_time(node, attribute("dueDate"));
                self.date_time(node, attribute("followUpDate"));
            }
            "priorityDefinition" => self.priority(node, attribute("priority")),
            "jobPriorityDefinition" => self.job_priority(node),
            "linkedResource" => {
                self.required(node, &["resourceId", "resourceType"]);
                self.binding(node);
            }
            "taskHeaders" => self.task_headers(node),
            "adHoc" => {
                self.dynamic(node, attribute("activeElementsCollection").unwrap_or_default(), false);
                self.dynamic(node, attribute("outputElement").unwrap_or_default(), false);
            }
            "agentDefinition" => self.agent_definition(node),
            "conditionalFilter" => self.conditional_filter(node),
            "executionListeners" => self.execution_listeners(node),
            "taskListeners" => self.task_listeners(node),
            _ => {}
        }
    }

    /// Checks extension elements that may occur only once.
    pub(super) fn at_most_once(&mut self, node: NodeId) {
        let names = [
            "agentDefinition",
            "ioMapping",
            "taskHeaders",
            "formDefinition",
            "assignmentDefinition",
            "taskSchedule",
            "priorityDefinition",
            "jobPriorityDefinition",
            "linkedResources",
            "userTask",
            "executionListeners",
            "taskListeners",
        ];
        for name in names {
            if self.model.extensions(node, name).count() > 1 {
                self.report(node, format!("Must have at most one 'zeebe:{name}' extension element"));
            }
        }
    }

    /// Reports attributes that are missing or empty.
    pub(super) fn required(&mut self, node: NodeId, names: &[&str]) {
        for name in names {
            if self.model.filled(node, name).is_none() {
                self.report(node, format!("Attribute '{name}' must be present and not empty"));
            }
        }
    }

    /// Checks the type and the retries of a job.
    pub(super) fn job_properties(&mut self, node: NodeId) {
        let model = self.model;
        self.mandatory(node, model.attribute(node, "type").unwrap_or_default());
        if let Some(retries) = model.attribute(node, "retries") {
            self.optional(node, retries);
        }
    }

    fn job_priority(&mut self, node: NodeId) {
        let Some(text) = self.model.filled(node, "priority") else { return };
        if crate::PropertyText::new(text).is_expression() {
            self.optional(node, text);
        } else if text.trim().parse::<i32>().is_err() {
            self.report(
                node,
                format!("Expected the job priority to be a 32-bit integer, but found '{text}'."),
            );
        }
    }

    /// Checks the combination of `bindingType` and `versionTag`.
    fn binding(&mut self, node: NodeId) {
        let model = self.model;
        let binding = model.attribute(node, "bindingType");
        let tag = model.attribute(node, "versionTag");
        match binding {
            Some("versionTag") => {
                if tag.is_none_or(|tag| tag.trim().is_empty()) {
                    self.report(
                        node,
                        "Attribute 'versionTag' must be present and not empty if 'bindingType' is \
                         'versionTag'",
                    );
                }
            }
            None | Some("latest" | "deployment") => {
                // Zeebe ignores an unused tag only on linked resources.
                if tag.is_some() && &*model.node(node).name != "linkedResource" {
                    self.report(
                        node,
                        "Attribute 'versionTag' may only be used if 'bindingType' is 'versionTag'",
                    );
                }
            }
            Some(_) => {
                self.report(node, "Attribute 'bindingType' must be one of: deployment, latest, versionTag");
            }
        }
    }

    /// An agent definition has no effect on the execution, but its type must fit the element.
    fn agent_definition(&mut self, node: NodeId) {
        let model = self.model;
        let agent_type = model.attribute(node, "agentType").unwrap_or_default();
        let (kinds, place): (&[&str], _) = match agent_type {
            "aiAgentSubProcess" => (&["adHocSubProcess"], "an ad-hoc sub-process"),
            "aiAgentTask" => (&["serviceTask"], "a service task"),
            "external" => (&["adHocSubProcess", "serviceTask"], "a service task or an ad-hoc sub-process"),
            _ => {
                let message =
                    "Attribute 'agentType' must be one of: aiAgentSubProcess, aiAgentTask, external";
                return self.report(node, message);
            }
        };
        let owner = model.node(node).parent.and_then(|extensions| model.node(extensions).parent);
        if !owner.is_some_and(|owner| kinds.contains(&model.kind(owner))) {
            self.report(node, format!("The agent type '{agent_type}' is only allowed on {place}"));
        }
    }

    fn form_definition(&mut self, node: NodeId) {
        let model = self.model;
        let filled = |name: &&str| model.attribute(node, name).is_some_and(|value| !value.trim().is_empty());
        let owner = model.node(node).parent.and_then(|extensions| model.node(extensions).parent);
        let native = owner.is_some_and(|task| model.extension(task, "userTask").is_some());
        let (names, suffix) = if native {
            (["formId", "externalReference"], " for native user tasks")
        } else {
            (["formId", "formKey"], "")
        };
        if names.iter().filter(|name| filled(name)).count() != 1 {
            let message = format!(
                "Exactly one of the attributes '{}' must be present and not blank{suffix}",
                names.join(", ")
            );
            self.report(node, message);
        }
        for name in ["formId", "externalReference"] {
            self.optional(node, model.attribute(node, name).unwrap_or_default());
        }
        self.binding(node);
    }

    fn loop_characteristics(&mut self, node: NodeId) {
        let model = self.model;
        let element = model.filled(node, "outputElement");
        let collection = model.filled(node, "outputCollection");
        self.dynamic(node, model.attribute(node, "inputCollection").unwrap_or_default(), true);
        self.dynamic(node, element.unwrap_or_default(), false);
        match (element, collection) {
            (Some(_), None) => {
                let message =
                    "Attribute 'outputCollection' must be present if the attribute 'outputElement' is set";
                self.report(node, message);
            }
            (None, Some(_)) => {
                let message =
                    "Attribute 'outputElement' must be present if the attribute 'outputCollection' is set";
                self.report(node, message);
            }
            _ => {}
        }
    }

    fn task_headers(&mut self, node: NodeId) {
        let model = self.model;
        let mut seen = HashSet::new();
        let mut reported = HashSet::new();
        for header in &model.node(node).children {
            let key = model.attribute(*header, "key").unwrap_or_default();
            if !seen.insert(key) && reported.insert(key) {
                self.report(node, format!("Headers contain duplicate entries for key '{key}'"));
            }
            if key.starts_with("io.camunda.zeebe:") {
                let message = format!(
                    "Attribute 'key' contains '{key}', but header keys starting with 'io.camunda.zeebe:' are \
                     reserved for internal use."
                );
                self.report(node, message);
            }
        }
    }

    fn conditional_filter(&mut self, node: NodeId) {
        let model = self.model;
        let Some(events) = model.filled(node, "variableEvents") else { return };
        for event in events.split(',').map(str::trim) {
            if !matches!(event, "create" | "update") {
                let message = format!(
                    "Variable event '{event}' is not valid. Must be one of: create, update or a \
                     comma-separated list of both."
                );
                self.report(node, message);
            }
        }
    }
}
