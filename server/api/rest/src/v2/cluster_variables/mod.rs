//! Cluster variables. They are read from the state of the partitions, so they do not need the history.

mod metadata_filter;
mod search;

use axum::Json;
use axum::extract::Path;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidemill_api::workflow::ClusterVariable;
use tidemill_cluster::Topic;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{ChangeClusterVariable, check_cluster_variable_name};
use tidemill_dispatch::error::foreign_tenant;
use tidemill_dispatch::tenant::{Tenants, check_tenant, public_id};
use tidemill_dispatch::variables::document_text;
use tidemill_dispatch::{RequestContext, call, query, topics};
use tidemill_record::query::ListClusterVariables;
use tidemill_record::value::ClusterVariableValue;
use tidemill_record::{
    ClusterVariableIntent as Intent, ClusterVariableScope as Scope, DEFAULT_TENANT, packed_to_json,
};
use utoipa::ToSchema;

use super::{Done, raw};
use crate::Routes;
use crate::extract::Context;
use crate::fields::{Variables, words};
use crate::json_body::Body;
use crate::problem::{ApiResult, Problem};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    let audit = |operation| AuditKind::new(EntityType::Variable, operation);
    routes.tag = "Cluster variable";
    routes.add("POST /v2/cluster-variables/search", Full(ProcessRead), search::search_cluster_variables,
        "Search cluster variables").returns_page::<ClusterVariable>().query(&["truncateValues"]);
    routes.add("POST /v2/cluster-variables/global", Full(ProcessDeploy), create_global_variable,
        "Create a global cluster variable").audit(audit(Create));
    routes.add("GET /v2/cluster-variables/global/{name}", Full(ProcessRead), get_global_variable,
        "Get a global cluster variable");
    routes.add("PUT /v2/cluster-variables/global/{name}", Full(ProcessDeploy), update_global_variable,
        "Update a global cluster variable").audit(audit(Update));
    routes.add("DELETE /v2/cluster-variables/global/{name}", Full(ProcessDeploy), delete_global_variable,
        "Delete a global cluster variable").audit(audit(Delete));
    routes.add("POST /v2/cluster-variables/tenants/{tenantId}", Full(ProcessDeploy), create_tenant_variable,
        "Create a cluster variable of a tenant").audit(audit(Create));
    routes.add("GET /v2/cluster-variables/tenants/{tenantId}/{name}", Full(ProcessRead), get_tenant_variable,
        "Get a cluster variable of a tenant");
    routes.add("PUT /v2/cluster-variables/tenants/{tenantId}/{name}", Full(ProcessDeploy), update_tenant_variable,
        "Update a cluster variable of a tenant").audit(audit(Update));
    routes.add("DELETE /v2/cluster-variables/tenants/{tenantId}/{name}", Full(ProcessDeploy), delete_tenant_variable,
        "Delete a cluster variable of a tenant").audit(audit(Delete));
}

words! {
    /// Whether the value is plain JSON. References to secrets are not supported.
    ClusterVariableKind { Json = "JSON", SecretReference = "SECRET_REFERENCE" }
}

/// A new cluster variable.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ClusterVariableCreation {
    name: String,
    #[schema(value_type = Value)]
    value: Box<RawValue>,
    #[serde(default)]
    metadata: Variables,
    kind: Option<ClusterVariableKind>,
}

/// The value and the metadata that replace those of a cluster variable.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ClusterVariableUpdate {
    #[schema(value_type = Value)]
    value: Box<RawValue>,
    #[serde(default)]
    metadata: Variables,
}

fn response(
    name: String,
    scope: Scope,
    tenant: &str,
    value: String,
    metadata: Box<RawValue>,
) -> ClusterVariable {
    let (tenant_id, kind) =
        ((scope == Scope::Tenant).then(|| public_id(tenant).to_owned()), "JSON".to_owned());
    ClusterVariable {
        name,
        scope: scope.name().to_owned(),
        tenant_id,
        value,
        metadata,
        kind,
        is_truncated: None,
    }
}

type Found = ApiResult<Json<ClusterVariable>>;

/// Reads the variables of a scope from a topic: all, or only the one with this name.
async fn read(
    context: &RequestContext,
    topic: &Topic,
    scope: Scope,
    name: &str,
) -> ApiResult<Vec<ClusterVariable>> {
    let stored =
        query(&context.principal, topic.first(), &ListClusterVariables { scope, name }).await?.parse()?;
    let stored = stored.into_iter().flatten();
    Ok(stored
        .map(|it| response(it.name, scope, &topic.tenant, it.value.get().to_owned(), it.metadata))
        .collect())
}

/// A topic from which the caller can read the global variables. Every topic has them.
fn any_topic(context: &RequestContext) -> ApiResult<Topic> {
    Ok(topics::visible(&context.principal)
        .into_iter()
        .next()
        .ok_or_else(|| foreign_tenant(DEFAULT_TENANT))?)
}

async fn get(context: &RequestContext, topic: &Topic, scope: Scope, name: &str) -> Found {
    check_cluster_variable_name(name)?;
    let found = read(context, topic, scope, name).await?.pop();
    let missing = || format!("Cluster variable '{name}' was not found in the scope {}", scope.name());
    found.map(Json).ok_or_else(|| Problem::new(404, "NOT_FOUND", missing()))
}

async fn change(
    context: &RequestContext,
    intent: Intent,
    (tenant_id, name): (Option<String>, String),
    content: Option<ClusterVariableUpdate>,
) -> Found {
    context.principal.audit(|target| target.name = Some(name.clone()));
    if tenant_id.is_none() && !topics::all().iter().all(|topic| context.principal.may_act_for(&topic.tenant))
    {
        let detail =
            "All tenants read the global cluster variables, so changing them requires access to all tenants";
        return Err(Problem::new(403, "FORBIDDEN", detail));
    }
    let (value, metadata) = match content {
        Some(content) if content.value.get() == "null" => return Err(Problem::invalid("No value provided.")),
        Some(content) => (content.value.get().to_owned(), content.metadata.0),
        None => ("null".to_owned(), String::new()),
    };
    let event = call(ChangeClusterVariable { intent, tenant_id, name, value, metadata }, context).await?;
    let stored: ClusterVariableValue<'_> = event.value()?;
    let (value, metadata) = (packed_to_json(stored.value.0), raw(document_text(stored.metadata.0))?);
    Ok(Json(response(stored.name.to_owned(), stored.scope, event.tenant_id(), value, metadata)))
}

async fn create(
    context: &RequestContext,
    tenant_id: Option<String>,
    request: ClusterVariableCreation,
) -> Found {
    if request.kind == Some(ClusterVariableKind::SecretReference) {
        return Err(Problem::not_offered("The kind SECRET_REFERENCE"));
    }
    let content = ClusterVariableUpdate { value: request.value, metadata: request.metadata };
    change(context, Intent::Create, (tenant_id, request.name), Some(content)).await
}

async fn create_global_variable(
    Context(context): Context,
    Body(request): Body<ClusterVariableCreation>,
) -> Found {
    create(&context, None, request).await
}

async fn create_tenant_variable(
    Path(tenant_id): Path<String>,
    Context(context): Context,
    Body(request): Body<ClusterVariableCreation>,
) -> Found {
    create(&context, Some(tenant_id), request).await
}

async fn get_global_variable(Path(name): Path<String>, Context(context): Context) -> Found {
    get(&context, &any_topic(&context)?, Scope::Global, &name).await
}

async fn get_tenant_variable(
    Path((tenant_id, name)): Path<(String, String)>,
    Context(context): Context,
) -> Found {
    let topic = topics::choose_own(&context, Tenants::One(&tenant_id), 0)?;
    check_tenant("ClusterVariable", &tenant_id, &topic.tenant)?;
    get(&context, &topic, Scope::Tenant, &name).await
}

async fn update_global_variable(
    Path(name): Path<String>,
    Context(context): Context,
    Body(request): Body<ClusterVariableUpdate>,
) -> Found {
    change(&context, Intent::Update, (None, name), Some(request)).await
}

async fn update_tenant_variable(
    Path((tenant_id, name)): Path<(String, String)>,
    Context(context): Context,
    Body(request): Body<ClusterVariableUpdate>,
) -> Found {
    change(&context, Intent::Update, (Some(tenant_id), name), Some(request)).await
}

async fn delete_global_variable(Path(name): Path<String>, Context(context): Context) -> ApiResult<Done> {
    change(&context, Intent::Delete, (None, name), None).await.map(|_| Done)
}

async fn delete_tenant_variable(
    Path((tenant_id, name)): Path<(String, String)>,
    Context(context): Context,
) -> ApiResult<Done> {
    change(&context, Intent::Delete, (Some(tenant_id), name), None).await.map(|_| Done)
}
