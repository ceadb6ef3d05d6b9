//! Downloads and download links.
//!
//! Documents are served from the console's origin, and anyone who can upload one chooses its media type. Browsers must
//! therefore never run a document as a page, script or style sheet. The response forbids that in its headers. In addition,
//! only passive media types are passed on, because a `blob:` URL keeps the type but loses the other headers.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use serde::Deserialize;
use tidemill_api::workflow::DocumentLink;
use tidemill_dispatch::error::unknown_key;
use tidemill_dispatch::topics;
use tidemill_documents::limits::DOCUMENT_BYTES_MAX;
use tidemill_documents::{Document, Metadata};
use tidemill_identity::Permission;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use utoipa::ToSchema;
use utoipa::openapi::Type;

use super::reference::{BINARY, date};
use super::{Scope, with_documents};
use crate::extract::Context;
use crate::json_body::Optional;
use crate::openapi::{Describe, Description, plain};
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};
use crate::v2::Created;
use crate::v2::task_content::referenced_hash;

/// The lifetime of a link, unless the request specifies one.
const LINK_MS_DEFAULT: i64 = 3_600_000;
/// How long a download waits for memory.
const BUDGET_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer media types and file names are not put into headers in full.
const HEADER_CHARACTERS_MAX: usize = 255;

/// Limits the memory of the documents that are being sent.
pub(crate) struct DownloadBudget(Arc<Semaphore>);

impl DownloadBudget {
    pub(crate) fn new(memory_bytes: u64) -> Self {
        Self(Arc::new(Semaphore::new((memory_bytes / 16).clamp(DOCUMENT_BYTES_MAX, 1 << 30) as usize)))
    }

    async fn reserve(&self, bytes: u64) -> ApiResult<OwnedSemaphorePermit> {
        let permit = self.0.clone().acquire_many_owned(bytes.min(DOCUMENT_BYTES_MAX) as u32);
        let permit = tokio::time::timeout(BUDGET_TIMEOUT, permit).await.ok().and_then(Result::ok);
        permit.ok_or_else(|| {
            Problem::new(503, "RESOURCE_EXHAUSTED", "Too many downloads are in progress; try again later")
        })
    }
}

/// The media type of the response: the document's own if browsers cannot run it.
fn served_type(metadata: &Metadata) -> &str {
    const PASSIVE: [&str; 9] = [
        "application/json",
        "application/pdf",
        "application/zip",
        "application/gzip",
        "application/msword",
        "application/rtf",
        "text/plain",
        "text/csv",
        "text/markdown",
    ];
    const PASSIVE_PREFIXES: [&str; 6] = [
        "image/",
        "audio/",
        "video/",
        "application/vnd.ms-",
        "application/vnd.openxmlformats-officedocument.",
        "application/vnd.oasis.opendocument.",
    ];
    let text = metadata.content_type.as_str();
    // After a comma, browsers would read another type.
    let is_plain = text.len() <= HEADER_CHARACTERS_MAX
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/.-_;= ".contains(&byte));
    let essence = text.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let is_passive = PASSIVE.contains(&essence.as_str())
        || (PASSIVE_PREFIXES.iter().any(|prefix| essence.starts_with(prefix)) && !essence.contains("svg"));
    // A plus sign is not plain, which excludes all XML-based types.
    if is_plain && is_passive { text } else { BINARY }
}

/// The header that makes browsers save the document (RFC 6266).
fn disposition(metadata: &Metadata) -> String {
    let name: String = metadata.file_name.chars().take(HEADER_CHARACTERS_MAX).collect();
    let encoded: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
    format!("attachment; filename*=UTF-8''{}", encoded.replace('+', "%20").replace('*', "%2A"))
}

/// The content of a document, which counts against the budget until it has been sent.
pub(super) struct Download {
    metadata: Metadata,
    content: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Download {
    fn as_ref(&self) -> &[u8] {
        &self.content
    }
}

impl IntoResponse for Download {
    fn into_response(self) -> Response {
        let headers = [
            (CONTENT_TYPE, served_type(&self.metadata).to_owned()),
            (CONTENT_DISPOSITION, disposition(&self.metadata)),
            (CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'".to_owned()),
            (X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
            (CACHE_CONTROL, "no-store".to_owned()),
        ];
        (headers, Bytes::from_owner(self)).into_response()
    }
}

impl Describe for Download {
    fn describe(description: &mut Description) {
        description.response(200, Some((BINARY, plain(Type::String))));
    }
}

async fn find(state: &RestState, scope: &Scope, id: String) -> ApiResult<Document> {
    let hash = scope.parameter("contentHash");
    let tenant = scope.tenant(None)?;
    with_documents(state, move |documents| documents.find(&tenant, &id, hash.as_deref())).await
}

pub(super) async fn get_document(
    State(state): AppState,
    Path(id): Path<String>,
    scope: Scope,
) -> ApiResult<Download> {
    download(&state, find(&state, &scope, id).await?).await
}

pub(super) async fn get_task_document(
    State(state): AppState,
    Path((task, id)): Path<(String, String)>,
    Context(context): Context,
) -> ApiResult<Download> {
    // `process:read` includes `task:read`, but has never given access to documents.
    if let Some((caller, directory)) = context.principal.caller().zip(context.principal.directory()) {
        let mut roles = caller.roles.iter().filter_map(|role| directory.role_permissions(role));
        if !roles.any(|role| role.contains(Permission::TaskRead) || role.contains(Permission::DocumentRead)) {
            return Err(Problem::new(
                403,
                "FORBIDDEN",
                "the permission document:read is required, or task:read",
            ));
        }
    }
    let task = tidemill_search::parse_key("userTaskKey", &task)?;
    let hash = referenced_hash(&state, &context, task, &id).await?;
    let tenant = topics::of_key(&context.principal, task).ok_or_else(|| unknown_key(task))?.tenant;
    download(
        &state,
        with_documents(&state, move |documents| documents.find(&tenant, &id, Some(&hash))).await?,
    )
    .await
}

async fn download(state: &RestState, document: Document) -> ApiResult<Download> {
    let permit = state.downloads.reserve(document.bytes).await?;
    with_documents(state, move |documents| {
        let content = documents.read(&document)?;
        Ok(Download { metadata: document.metadata, content, _permit: permit })
    })
    .await
}

/// Options of a link.
#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct DocumentLinkRequest {
    /// The lifetime in milliseconds. The default is one hour.
    time_to_live: Option<i64>,
}

pub(super) async fn create_document_link(
    State(state): AppState,
    Path(id): Path<String>,
    scope: Scope,
    Optional(request): Optional<DocumentLinkRequest>,
) -> ApiResult<Created<DocumentLink>> {
    let (document, lifetime_ms) =
        (find(&state, &scope, id).await?, request.time_to_live.unwrap_or(LINK_MS_DEFAULT));
    let link = with_documents(&state, move |documents| {
        documents.link(
            &document,
            lifetime_ms,
            (served_type(&document.metadata), &disposition(&document.metadata)),
        )
    });
    let (url, expires_ms) = link.await?;
    Ok(Created(DocumentLink { url, expires_at: date(expires_ms) }))
}
