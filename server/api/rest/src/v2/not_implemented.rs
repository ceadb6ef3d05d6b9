//! Routes of Camunda's API that this broker does not serve yet. They respond with 501, because clients take a 404 for an
//! entity that is gone.

use http::{Method, Uri};
use tidemill_dispatch::auth::declare::*;

use crate::Routes;
use crate::problem::Problem;

/// This one already has a permission, so that callers who lack it get 403.
pub(super) fn routes(routes: &mut Routes) {
    let handler = async |method: Method, uri: Uri| no_route(&method, &uri);
    let route = "POST /v2/tenants/{tenantId}/roles/search";
    routes.add_undocumented(route, Full(SystemRead), handler, "Not implemented");
}

/// The first path segments below `/v2` that Camunda serves.
#[rustfmt::skip]
const RESOURCES: [&str; 39] = [
    "agent-definitions", "agent-instances", "audit-logs", "authentication", "authorizations", "backups",
    "batch-operation-items", "batch-operations", "clock", "cluster-variables", "conditionals",
    "correlated-message-subscriptions", "decision-definitions", "decision-instances", "decision-requirements",
    "documents", "element-instances", "exporting", "expression", "forms", "global-task-listeners", "groups",
    "incidents", "jobs", "mapping-rules", "message-subscriptions", "messages", "mode", "process-definitions",
    "process-instances", "resources", "restore", "roles", "secrets", "setup", "system", "tenants", "user-tasks",
    "users",
];

/// The prefix of Camunda's API for the administration of a whole cluster.
pub(super) const CLUSTER_API: &str = "/cluster/v2/";

/// Why the operations below some paths are not served. `docs/reference/rest-api.md` has the same list.
#[rustfmt::skip]
const REASONS: [(&[&str], &str); 6] = [
    (&["/v2/agent-definitions", "/v2/agent-instances"],
        "Agents are not tracked separately from their elements, jobs and variables"),
    (&["/v2/secrets/resolve"], "The values of secrets are passed only to the jobs whose model refers to them"),
    (&["/v2/setup"], "Create the first administrator with 'tidemill user add'"),
    (&["/v2/backups", "/v2/mode", "/v2/restore"], "Use 'tidemill backup' instead"),
    (&["/v2/exporting"], "Use 'tidemill sinks' instead"),
    (&[CLUSTER_API], "Use 'tidemill cluster', 'tidemill backup' and 'tidemill sinks' instead"),
];

/// The response to a request of Camunda's API that matches no route.
pub(crate) fn no_route(method: &Method, uri: &Uri) -> Problem {
    let path = uri.path();
    if !path.starts_with(CLUSTER_API) && !RESOURCES.contains(&path.split('/').nth(2).unwrap_or_default()) {
        let problem = Problem::new(404, "NOT_FOUND", format!("No endpoint {method} {path}."));
        return Problem { reason: tidemill_dispatch::Reason::UnknownRoute, ..problem };
    }
    let mut problem = Problem::not_offered(&format!("{method} {path}"));
    if let Some((_, reason)) =
        REASONS.iter().find(|(prefixes, _)| prefixes.iter().any(|it| path.starts_with(it)))
    {
        problem.detail = format!("{}. {reason}.", problem.detail);
    }
    problem
}

/// The response to a request for an API that Operate or Tasklist had before `/v2`. It names the replacement.
pub(crate) fn retired_route(method: &Method, uri: &Uri) -> Option<Problem> {
    let path = uri.path();
    let advice = match path.trim_end_matches('/') {
        "/graphql" => format!("Use /v2/user-tasks instead of Tasklist's GraphQL API. {CONVERSION}"),
        "/api/login" | "/api/logout" => {
            "Send an Authorization header with each request to /v2 instead of using a session cookie."
                .to_owned()
        }
        "/v1/topology" => "Use /v2/topology instead.".to_owned(),
        _ => {
            let successor = successor(path.strip_prefix("/v1/")?)?;
            let advice = format!("Use /v2/{successor} instead of the /v1 APIs of Operate and Tasklist.");
            if successor == "user-tasks" { format!("{advice} {CONVERSION}") } else { advice }
        }
    };
    let mut problem = Problem::not_offered(&format!("{method} {path}"));
    problem.detail += &format!(". {advice} See \"Replacements for the v1 APIs\" in the manual.");
    Some(problem)
}

const CONVERSION: &str =
    "It lists only tasks with zeebe:userTask, which 'tidemill convert' adds to older models.";

/// The resource below `/v2` that replaces a path below `/v1`.
fn successor(path: &str) -> Option<&str> {
    Some(match path.split('/').next()? {
        "tasks" | "internal" | "external" => "user-tasks",
        "forms" => "user-tasks/KEY/form",
        "flownode-instances" => "element-instances",
        "drd" => "decision-requirements",
        same @ ("process-definitions" | "process-instances" | "incidents" | "variables") => same,
        same @ ("decision-definitions" | "decision-instances") => same,
        _ => return None,
    })
}
