//! Documents: uploads, downloads, links and deletion. Each tenant has its own store id.

mod download;
mod reference;
mod upload;

use axum::Json;
use axum::extract::{FromRequestParts, Path, State};
use http::request::Parts;
use tidemill_api::workflow::DocumentPage;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::error::{excerpt, foreign_tenant};
use tidemill_dispatch::tenant::public_id;
use tidemill_dispatch::{RequestContext, topics};
use tidemill_documents::{DocumentError, Documents};

use super::Done;
use crate::blocking::Work;
use crate::extract::Context;
use crate::openapi::{Describe, Description};
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};
use crate::{HttpResponse, HttpResult, QueryParams, Routes};
pub(crate) use download::DownloadBudget;
use reference::{reference_to, store_id};
pub(crate) use upload::{UPLOAD_PATHS, upload_bytes_max};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    let created = AuditKind::new(EntityType::Resource, Create);
    routes.tag = "Document";
    routes.add("POST /v2/documents", Full(DocumentCreate), upload::create_document, "Upload a document")
        .audit(created).description().query("documentId");
    routes.add("POST /v2/documents/batch", Full(DocumentCreate), upload::create_documents, "Upload several documents")
        .audit(created);
    routes.add("GET /v2/documents/{documentId}", Full(DocumentRead), download::get_document, "Download a document")
        .description().query("contentHash");
    routes.add("POST /v2/documents/{documentId}/links", Full(DocumentRead), download::create_document_link,
        "Create a temporary download link").description().query("contentHash");
    routes.add("DELETE /v2/documents/{documentId}", Full(DocumentDelete), delete_document, "Delete a document")
        .audit(AuditKind::new(EntityType::Resource, Delete));
    routes.add("GET /task-documents/{userTaskKey}/{documentId}", ById(TaskRead), download::get_task_document,
        "Download a document to which a variable of a user task refers");
    // A caller who can read all variables can already see the references.
    routes.add("GET /documents", Full(ProcessRead), list, "List the references of documents").query(&["after"]);
}

impl From<DocumentError> for Problem {
    fn from(error: DocumentError) -> Self {
        let (status, title) = match &error {
            DocumentError::Invalid(_) => (400, "INVALID_ARGUMENT"),
            DocumentError::NotFound(_) => (404, "NOT_FOUND"),
            DocumentError::AlreadyExists(_) => (409, "ALREADY_EXISTS"),
            DocumentError::NoStore(_) => (409, "INVALID_STATE"),
            DocumentError::TooLarge { .. } => (413, "Payload Too Large"),
            DocumentError::Corrupt(_) => {
                tracing::error!("{error}");
                (500, "INTERNAL")
            }
            DocumentError::Foreign { .. } => (409, "FAILED_PRECONDITION"),
            DocumentError::Unavailable(_) => (503, "UNAVAILABLE"),
            // Clients would treat RESOURCE_EXHAUSTED as backpressure, and retry.
            DocumentError::Full(_) => (507, "Insufficient Storage"),
        };
        Self::new(status, title, error.to_string())
    }
}

/// Runs an operation of the store on a helper thread.
pub(crate) async fn with_documents<T: Send + 'static>(
    state: &RestState,
    operation: impl FnOnce(&Documents) -> Result<T, DocumentError> + Send + 'static,
) -> ApiResult<T> {
    let documents = state.backends.documents.clone()?;
    Ok(state.helpers.run(Work::Documents, move || operation(&documents)).await??)
}

/// The caller and the query string, which together select a tenant's store.
struct Scope {
    context: RequestContext,
    query: QueryParams,
}

impl<S: Sync> FromRequestParts<S> for Scope {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> ApiResult<Self> {
        let Context(context) = Context::from_request_parts(parts, state).await?;
        Ok(Self { context, query: QueryParams::parse(parts.uri.query().unwrap_or_default()) })
    }
}

impl Describe for Scope {
    fn describe(description: &mut Description) {
        description.query("storeId");
    }
}

impl Scope {
    /// A query parameter; `None` if it is missing or empty.
    fn parameter(&self, name: &str) -> Option<String> {
        self.query.text(name).and_then(super::non_empty)
    }

    /// The tenant whose store the request uses; empty for the default tenant. It is determined by the first of: `storeId`,
    /// the topic header, the instance in a new document's metadata, and the caller's default or only tenant.
    fn tenant(&self, instance_key: Option<i64>) -> ApiResult<String> {
        let principal = &self.context.principal;
        let mut own: Vec<String> = topics::visible(principal).into_iter().map(|topic| topic.tenant).collect();
        own.sort_unstable();
        own.dedup();
        let tenant = if let Some(id) = self.parameter("storeId") {
            // Documents outlive their tenant's topic, so the store of any permitted tenant can be named.
            let named = || {
                id.strip_prefix("tenant-")
                    .filter(|it| is_plain(it) && principal.may_act_for(it))
                    .map(str::to_owned)
            };
            own.into_iter()
                .find(|tenant| store_id(tenant) == id)
                .or_else(named)
                .ok_or_else(|| unknown_store(&id))?
        } else if let Some(name) = &self.context.options.topic {
            topics::named(principal, name)?.tenant
        } else if let Some(topic) = instance_key.and_then(|key| topics::of_key(principal, key)) {
            topic.tenant
        } else {
            match own.as_slice() {
                [] => return Err(foreign_tenant("").into()),
                [first, others @ ..] if first.is_empty() || others.is_empty() => first.clone(),
                _ => {
                    return Err(Problem::invalid("No storeId provided, and the caller has several tenants."));
                }
            }
        };
        principal.audit(|target| public_id(&tenant).clone_into(&mut target.tenant));
        Ok(tenant)
    }

    /// The tenant of a new document, which must have a topic.
    fn upload_tenant(&self, instance_key: Option<i64>) -> ApiResult<String> {
        let tenant = self.tenant(instance_key)?;
        let has_topic = topics::all().iter().any(|topic| topic.tenant == tenant);
        if has_topic { Ok(tenant) } else { Err(unknown_store(&store_id(&tenant))) }
    }
}

/// Whether a tenant ID from a request is safe as a part of a path.
fn is_plain(id: &str) -> bool {
    id.starts_with(|it: char| it != '.')
        && id.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
}

fn unknown_store(id: &str) -> Problem {
    Problem::invalid(format!(
        "The document store '{}' does not exist, or the caller cannot use it",
        excerpt(id)
    ))
}

async fn delete_document(State(state): AppState, Path(id): Path<String>, scope: Scope) -> ApiResult<Done> {
    let tenant = scope.tenant(None)?;
    with_documents(&state, move |documents| documents.delete(&tenant, &id)).await.map(|()| Done)
}

async fn list(State(state): AppState, scope: Scope) -> HttpResult<Json<DocumentPage>> {
    let failed =
        |problem: Problem| HttpResponse::error(problem.status, problem.detail).because(problem.reason);
    let is_selected = scope.parameter("storeId").is_some() || scope.context.options.topic.is_some();
    let tenant = is_selected.then(|| scope.tenant(None)).transpose().map_err(failed)?;
    let after = scope.query.text("after").unwrap_or_default().to_owned();
    let page = with_documents(&state, move |documents| documents.list(&after)).await;
    let page = page.map_err(failed)?;
    let visible = page.documents.into_iter().filter(|document| {
        scope.context.principal.may_act_for(&document.tenant)
            && tenant.as_ref().is_none_or(|tenant| *tenant == document.tenant)
    });
    let documents = visible.map(reference_to).collect::<ApiResult<_>>().map_err(failed)?;
    Ok(Json(DocumentPage { documents, next: page.next }))
}
