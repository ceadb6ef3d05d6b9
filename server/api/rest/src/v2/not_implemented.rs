//! Routes of Camunda's API that this broker does not serve yet. They respond with 501, because clients take a 404 for an
//! entity that is gone.

use http::{Method, Uri};
use tidemill_auth::declare::*;

use crate::Routes;
use crate::problem::Problem;

/// These already have a permission, so that callers who lack it get 403.
#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    use EntityType::{Job, ProcessInstance, Resource, Variable};
    let (audit, batch) = (|entity, operation| Some(AuditKind::new(entity, operation)), |kind| Some(AuditKind::batch(kind)));
    for (route, requirement, audit) in [
        ("GET /v2/system/usage-metrics", Full(SystemRead), None),
        ("POST /v2/tenants/{tenantId}/roles/search", Full(SystemRead), None),
        ("POST /v2/resources/search", Full(ProcessRead), None),
        ("POST /v2/process-instances/{key}/suspension", Full(ProcessChange), audit(ProcessInstance, Suspend)),
        ("POST /v2/process-instances/{key}/resumption", Full(ProcessChange), audit(ProcessInstance, Resume)),
        ("POST /v2/process-instances/{key}/business-id-assignment", Full(ProcessChange), audit(ProcessInstance, Update)),
        ("POST /v2/process-instances/suspension", Full(ProcessChange), batch(BatchType::SuspendProcessInstance)),
        ("POST /v2/process-instances/resumption", Full(ProcessChange), batch(BatchType::ResumeProcessInstance)),
        ("POST /v2/element-instances/wait-states/search", ById(ProcessRead), None),
        ("POST /v2/element-instances/ad-hoc-activities/{key}/activation", Full(ProcessChange), audit(ProcessInstance, Modify)),
        ("POST /v2/jobs/batch-update", Full(ProcessChange), audit(Job, Update)),
        ("POST /v2/conditionals/evaluation", Full(ProcessStart), None),
        ("POST /v2/documents", Full(ProcessStart), None),
        ("POST /v2/documents/batch", Full(ProcessStart), None),
        ("GET /v2/documents/{key}", Full(ProcessRead), None),
        ("DELETE /v2/documents/{key}", Full(ProcessChange), audit(Resource, Delete)),
        ("POST /v2/documents/{key}/links", Full(ProcessRead), None),
        ("POST /v2/cluster-variables/search", Full(ProcessRead), None),
        ("POST /v2/cluster-variables/global", Full(ProcessDeploy), audit(Variable, Create)),
        ("GET /v2/cluster-variables/global/{name}", Full(ProcessRead), None),
        ("PUT /v2/cluster-variables/global/{name}", Full(ProcessDeploy), audit(Variable, Update)),
        ("DELETE /v2/cluster-variables/global/{name}", Full(ProcessDeploy), audit(Variable, Delete)),
        ("POST /v2/cluster-variables/tenants/{tenant}", Full(ProcessDeploy), audit(Variable, Create)),
        ("GET /v2/cluster-variables/tenants/{tenant}/{name}", Full(ProcessRead), None),
        ("PUT /v2/cluster-variables/tenants/{tenant}/{name}", Full(ProcessDeploy), audit(Variable, Update)),
        ("DELETE /v2/cluster-variables/tenants/{tenant}/{name}", Full(ProcessDeploy), audit(Variable, Delete)),
        ("POST /v2/global-task-listeners", Full(ProcessDeploy), audit(Resource, Create)),
        ("POST /v2/global-task-listeners/search", Full(ProcessRead), None),
        ("GET /v2/global-task-listeners/{id}", Full(ProcessRead), None),
        ("PUT /v2/global-task-listeners/{id}", Full(ProcessDeploy), audit(Resource, Update)),
        ("DELETE /v2/global-task-listeners/{id}", Full(ProcessDeploy), audit(Resource, Delete)),
    ] {
        let handler = async |method: Method, uri: Uri| no_route(&method, &uri);
        routes.add_undocumented(route, requirement, handler, "Not implemented").operation.audit = audit;
    }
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

/// The response to a request below `/v2` that matches no route.
pub(crate) fn no_route(method: &Method, uri: &Uri) -> Problem {
    let resource = uri.path().split('/').nth(2).unwrap_or_default();
    if RESOURCES.contains(&resource) {
        Problem::not_offered(&format!("{method} {}", uri.path()))
    } else {
        Problem::new(404, "NOT_FOUND", format!("No endpoint {method} {}.", uri.path()))
    }
}
