//! The MCP tools. A tool that Camunda's MCP server also has uses the same name and arguments.

use rmcp::model::ToolAnnotations;
use serde_json::Value;
use tidemill_core::metrics::{Counter, Registry};
use tidemill_dispatch::auth::Operation;
use tidemill_search::Entity;
use tidemill_search::entity::{INCIDENTS, PROCESS_DEFINITIONS, PROCESS_INSTANCES, USER_TASKS, VARIABLES};

use crate::schema;

/// How a tool's arguments become requests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    /// The arguments are the route's path parameter and the properties of its body.
    Plain,
    /// The body is a search for this entity.
    Search(&'static Entity),
    /// An unhealthy cluster is a result, not an error.
    Status,
    /// Gives the incident's job a retry if it has none.
    Resolution,
    /// Unassigns the task if there is no assignee.
    Assignment,
    /// Maps elements and events by ID unless the caller chooses otherwise.
    Migration,
}

const VALUES_ARE_JSON: &str = "Values are JSON text, so a string includes its quotes.";

/// The name, route and kind of each tool, and the text that follows the route's summary in its description.
#[rustfmt::skip]
const DECLARATIONS: &[(&str, &str, Kind, &str)] = &[
    ("getClusterStatus", "GET /v2/status", Kind::Status, "Returns HEALTHY or UNHEALTHY."),
    ("getTopology", "GET /v2/topology", Kind::Plain, "Lists the brokers, and the role and health of their partitions."),
    ("searchIncidents", "POST /v2/incidents/search", Kind::Search(&INCIDENTS),
        "An incident is an error that blocks a process instance. Unresolved incidents have the state ACTIVE."),
    ("getIncident", "GET /v2/incidents/{incidentKey}", Kind::Plain, ""),
    ("resolveIncident", "POST /v2/incidents/{incidentKey}/resolution", Kind::Resolution,
        "The failed step runs again, so fix the cause first. A job that has no retries left gets one."),
    ("searchProcessDefinitions", "POST /v2/process-definitions/search", Kind::Search(&PROCESS_DEFINITIONS),
        "A definition is one deployed version of a BPMN process."),
    ("getProcessDefinition", "GET /v2/process-definitions/{processDefinitionKey}", Kind::Plain, ""),
    ("getProcessDefinitionXml", "GET /v2/process-definitions/{processDefinitionKey}/xml", Kind::Plain, ""),
    ("searchProcessInstances", "POST /v2/process-instances/search", Kind::Search(&PROCESS_INSTANCES), ""),
    ("getProcessInstance", "GET /v2/process-instances/{processInstanceKey}", Kind::Plain, ""),
    ("createProcessInstance", "POST /v2/process-instances", Kind::Plain,
        "Pass either processDefinitionId or processDefinitionKey. An instance keeps running if the wait times out; \
         give it a unique tag so that you can search for it."),
    ("planProcessInstanceMigration", "POST /v2/process-instances/{processInstanceKey}/migration/plan", Kind::Migration,
        "Changes nothing. Returns the mappings, the warnings, and the rejection if the migration would fail."),
    ("migrateProcessInstance", "POST /v2/process-instances/{processInstanceKey}/migration", Kind::Migration,
        "Call planProcessInstanceMigration with the same arguments first, and check its warnings."),
    ("planProcessInstanceModification", "POST /v2/process-instances/{processInstanceKey}/modification/plan", Kind::Plain,
        "Changes nothing. Returns the affected elements, the warnings, and the rejection if the modification would fail."),
    ("modifyProcessInstance", "POST /v2/process-instances/{processInstanceKey}/modification", Kind::Plain,
        "Skips or repeats steps. Give each move the ancestorScopeType inferred. Call planProcessInstanceModification with \
         the same arguments first, and check its warnings."),
    ("searchUserTasks", "POST /v2/user-tasks/search", Kind::Search(&USER_TASKS), "Open tasks have the state CREATED."),
    ("getUserTask", "GET /v2/user-tasks/{userTaskKey}", Kind::Plain, ""),
    ("assignUserTask", "POST /v2/user-tasks/{userTaskKey}/assignment", Kind::Assignment,
        "Without an assignee, the task is unassigned."),
    ("completeUserTask", "POST /v2/user-tasks/{userTaskKey}/completion", Kind::Plain,
        "The variables are passed to its process instance."),
    ("searchUserTaskVariables", "POST /v2/user-tasks/{userTaskKey}/effective-variables/search", Kind::Search(&VARIABLES),
        VALUES_ARE_JSON),
    ("searchVariables", "POST /v2/variables/search", Kind::Search(&VARIABLES), VALUES_ARE_JSON),
    ("getVariable", "GET /v2/variables/{variableKey}", Kind::Plain, VALUES_ARE_JSON),
];

/// A tool and its route.
pub(crate) struct Tool {
    /// The tool as clients see it.
    pub(crate) definition: rmcp::model::Tool,
    pub(crate) operation: Operation,
    pub(crate) kind: Kind,
    pub(crate) successes: Counter,
    pub(crate) errors: Counter,
}

/// The name of a route's path parameter, which is always a key.
pub(crate) fn key_name(operation: &Operation) -> Option<&str> {
    operation.path.split(['{', '}']).nth(1)
}

/// Builds all tools from the REST API's operations and its OpenAPI document.
pub(crate) fn build(operations: &[&Operation], openapi: &Value, registry: &Registry) -> Vec<Tool> {
    let build_one = |&(name, route, kind, details): &(&'static str, &str, Kind, &str)| {
        let (method, path) = route.split_once(' ').expect("a route is a method and a path");
        let operation = operations.iter().find(|it| it.method == method && it.path == path);
        let operation = *operation.unwrap_or_else(|| panic!("the route of the tool {name} is not declared"));
        let documented = &openapi["paths"][path][method.to_ascii_lowercase()];
        let summary = documented["summary"].as_str().expect("the route is in the OpenAPI document");
        let mut description = format!("{summary}. {details}").trim_end().to_owned();
        let permission = operation.requirement.permission();
        if let Some(permission) = permission {
            description += &format!(" Requires the permission {}.", permission.root().name());
        }
        let body = &documented["requestBody"]["content"]["application/json"]["schema"];
        let input = schema::input(kind, key_name(operation), body, openapi);
        let is_read = operation.is_dry_run || permission.is_none_or(|permission| permission.is_read());
        let annotations = ToolAnnotations::new().read_only(is_read).destructive(!is_read).idempotent(is_read);
        let counter = |outcome| {
            let labels = [("tool", name), ("outcome", outcome)];
            registry.counter("tidemill_mcp_tool_calls_total", "Completed calls of MCP tools.", &labels)
        };
        Tool {
            definition: rmcp::model::Tool::new(name, description, input)
                .with_title(summary)
                .with_annotations(annotations),
            operation: operation.clone(),
            kind,
            successes: counter("success"),
            errors: counter("error"),
        }
    };
    DECLARATIONS.iter().map(build_one).collect()
}
