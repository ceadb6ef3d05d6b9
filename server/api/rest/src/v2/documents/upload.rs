//! Uploads of one or several documents.

use axum::Json;
use axum::extract::{FromRequest, Request, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::StatusCode;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use tidemill_api::workflow::DocumentReference;
use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_documents::{DocumentError, NewDocument};
use utoipa::ToSchema;
use utoipa::openapi::Required;

use super::reference::{DocumentMetadata, reference_to};
use super::{Scope, with_documents};
use crate::fields::shown;
use crate::json_body::parse;
use crate::multipart::{self, Part};
use crate::openapi::{Describe, Description, JSON};
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;
use crate::v2::Created;

/// The routes whose bodies may be as large as [`upload_bytes_max`].
pub(crate) const UPLOAD_PATHS: [&str; 2] = ["/v2/documents", "/v2/documents/batch"];
/// The number of files in a batch.
const BATCH_COUNT_MAX: usize = 100;
/// The size of any upload request, which is held in memory.
const REQUEST_BYTES_MAX: usize = 64 << 20;
/// The header of a file's part in which the Java client sends the metadata of a batch.
const METADATA_HEADER: &str = "x-document-metadata";

/// The size limit of a request, given that of a document: two documents and their metadata.
pub(crate) fn upload_bytes_max(document_bytes: u64) -> usize {
    (2 * document_bytes as usize + (1 << 20)).clamp(MESSAGE_BYTES_MAX, REQUEST_BYTES_MAX)
}

/// The parts of the files, each with its metadata.
type Files = Vec<(Part, DocumentMetadata)>;

/// Reads the parts named `files_name`. Their metadata is in headers, or in parts named `metadata_name`, each of which has an
/// object or an array of objects.
async fn read_files(request: Request, files_name: &str, metadata_name: &str) -> ApiResult<Files> {
    let (mut files, mut listed) = (Vec::new(), None::<Vec<Bytes>>);
    for part in multipart::read(request).await? {
        if part.name == files_name {
            files.push(part);
        } else if part.name != metadata_name {
            return Err(Problem::bad_request(format!("Unknown request part [{}]", shown(&part.name))));
        } else if part.content.trim_ascii_start().starts_with(b"[") {
            let unreadable = |error: serde_json::Error| {
                Problem::bad_request(format!("Failed to read the part '{metadata_name}': {error}"))
            };
            // Counting the entries takes no memory, unlike collecting them.
            let count = serde_json::from_slice::<Vec<IgnoredAny>>(&part.content).map_err(unreadable)?.len();
            if count + listed.as_ref().map_or(0, Vec::len) > BATCH_COUNT_MAX {
                let detail = format!("'{metadata_name}' can have at most {BATCH_COUNT_MAX} entries.");
                return Err(Problem::invalid(detail));
            }
            let objects: Vec<&RawValue> = serde_json::from_slice(&part.content).map_err(unreadable)?;
            listed
                .get_or_insert_default()
                .extend(objects.iter().map(|it| part.content.slice_ref(it.get().as_bytes())));
        } else {
            listed.get_or_insert_default().push(part.content);
        }
    }
    if files.is_empty() {
        return Err(Problem::bad_request(format!("Required part '{files_name}' is not present.")));
    }
    if files.len() > BATCH_COUNT_MAX {
        return Err(Problem::invalid(format!("A request can have at most {BATCH_COUNT_MAX} files.")));
    }
    if let Some(listed) = &listed {
        if files.iter().any(|file| file.headers.contains_key(METADATA_HEADER)) {
            return Err(Problem::invalid(format!(
                "Provide either '{metadata_name}' or X-Document-Metadata headers, not both."
            )));
        }
        if listed.len() != files.len() {
            let (entries, count) = (listed.len(), files.len());
            return Err(Problem::invalid(format!(
                "'{metadata_name}' has {entries} entries, but there are {count} files."
            )));
        }
    }
    let with_metadata = |(index, file): (usize, Part)| -> ApiResult<(Part, DocumentMetadata)> {
        let of_header = file.headers.get(METADATA_HEADER).map(|value| value.as_bytes());
        let metadata =
            match listed.as_ref().map(|listed| &listed[index][..]).or(of_header).map(<[u8]>::trim_ascii) {
                None | Some(b"" | b"null") => DocumentMetadata::default(),
                Some(json) => parse(json)?,
            };
        Ok((file, metadata))
    };
    files.into_iter().enumerate().map(with_metadata).collect()
}

fn new_document(
    scope: &Scope,
    id: Option<String>,
    (file, metadata): (Part, DocumentMetadata),
) -> ApiResult<NewDocument> {
    let metadata = metadata.resolve(file.content_type, file.file_name)?;
    Ok(NewDocument {
        tenant: scope.upload_tenant(metadata.process_instance_key)?,
        id,
        metadata,
        content: file.content,
    })
}

/// The file of a single upload.
pub(super) struct OneFile((Part, DocumentMetadata));

impl<S: Send + Sync> FromRequest<S> for OneFile {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> ApiResult<Self> {
        let files = <[_; 1]>::try_from(read_files(request, "file", "metadata").await?);
        let [file] = files.map_err(|_| {
            Problem::invalid("Expected one part 'file'; use /v2/documents/batch for several.")
        })?;
        Ok(Self(file))
    }
}

/// A file and its metadata.
#[derive(ToSchema)]
#[allow(dead_code, reason = "only its description is used")]
struct DocumentForm {
    #[schema(format = Binary)]
    file: String,
    metadata: Option<DocumentMetadata>,
}

impl Describe for OneFile {
    fn describe(description: &mut Description) {
        let schema = description.schema::<DocumentForm>();
        description.request("multipart/form-data", schema, Required::True);
    }
}

/// The files of a batch.
pub(super) struct ManyFiles(Files);

impl<S: Send + Sync> FromRequest<S> for ManyFiles {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> ApiResult<Self> {
        read_files(request, "files", "metadataList").await.map(Self)
    }
}

/// Files, and their metadata in the same order.
#[derive(ToSchema)]
#[allow(dead_code, reason = "only its description is used")]
struct DocumentBatchForm {
    #[schema(value_type = Vec<String>, format = Binary)]
    files: Vec<String>,
    #[schema(rename = "metadataList")]
    metadata_list: Option<Vec<DocumentMetadata>>,
}

impl Describe for ManyFiles {
    fn describe(description: &mut Description) {
        let schema = description.schema::<DocumentBatchForm>();
        description.request("multipart/form-data", schema, Required::True);
    }
}

pub(super) async fn create_document(
    State(state): AppState,
    scope: Scope,
    OneFile(file): OneFile,
) -> ApiResult<Created<DocumentReference>> {
    let new = new_document(&scope, scope.parameter("documentId"), file)?;
    scope.context.principal.audit(|target| target.name_files([&new.metadata.file_name]));
    let document = with_documents(&state, move |documents| documents.create(new)).await?;
    scope.context.principal.audit(|target| target.name = Some(document.id.clone()));
    reference_to(document).map(Created)
}

/// The reason why one file of a batch was not stored.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct DocumentCreationFailure {
    file_name: String,
    status: u16,
    title: &'static str,
    detail: String,
}

/// The outcome of a batch. The status is 207 if a file was not stored.
#[derive(Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct DocumentBatchResponse {
    created_documents: Vec<DocumentReference>,
    failed_documents: Vec<DocumentCreationFailure>,
}

impl IntoResponse for DocumentBatchResponse {
    fn into_response(self) -> Response {
        let status =
            if self.failed_documents.is_empty() { StatusCode::CREATED } else { StatusCode::MULTI_STATUS };
        (status, Json(self)).into_response()
    }
}

impl Describe for DocumentBatchResponse {
    fn describe(description: &mut Description) {
        let schema = description.schema::<Self>();
        description.response(201, Some((JSON, schema.clone())));
        description.response(207, Some((JSON, schema)));
    }
}

pub(super) async fn create_documents(
    State(state): AppState,
    scope: Scope,
    ManyFiles(files): ManyFiles,
) -> ApiResult<DocumentBatchResponse> {
    let batch: Vec<NewDocument> =
        files.into_iter().map(|file| new_document(&scope, None, file)).collect::<ApiResult<_>>()?;
    scope
        .context
        .principal
        .audit(|target| target.name_files(batch.iter().map(|new| &new.metadata.file_name)));
    let outcomes = with_documents(&state, move |documents| {
        // Each attempt on an unreachable store takes until the timeout, so the remaining files are not tried.
        let mut outage: Option<DocumentError> = None;
        let create = |new: NewDocument| {
            let file_name = new.metadata.file_name.clone();
            let outcome = outage.clone().map_or_else(|| documents.create(new), Err);
            if let Err(error @ DocumentError::Unavailable(_)) = &outcome {
                outage = Some(error.clone());
            }
            (file_name, outcome)
        };
        Ok(batch.into_iter().map(create).collect::<Vec<_>>())
    });
    let mut response = DocumentBatchResponse::default();
    for (file_name, outcome) in outcomes.await? {
        match outcome.map_err(Problem::from).and_then(reference_to) {
            Ok(reference) => response.created_documents.push(reference),
            Err(Problem { status, title, detail, .. }) => {
                response.failed_documents.push(DocumentCreationFailure { file_name, status, title, detail });
            }
        }
    }
    let ids: Vec<&str> =
        response.created_documents.iter().map(|reference| reference.document_id.as_str()).collect();
    scope.context.principal.audit(|target| target.name = Some(ids.join(",")));
    Ok(response)
}
