//! Reads RPA scripts and generic resources.

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use serde::Serialize;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::{RequestContext, query_page, topics};
use tidemill_record::query::GetResource;
use tidemill_record::value::{ResourceValue, Value};
use utoipa::ToSchema;
use utoipa::openapi::Type;

use super::non_empty;
use crate::Routes;
use crate::extract::Context;
use crate::key::{Key, KeyOf};
use crate::openapi::{Describe, plain};
use crate::problem::{ApiResult, Problem};

const BINARY: &str = "application/octet-stream";
const JSON: &str = "application/json";

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Resource";
    routes.add("GET /v2/resources/{resourceKey}", Full(ProcessRead), get, "Get an RPA script or a generic resource");
    routes.add("GET /v2/resources/{resourceKey}/content", Full(ProcessRead), script, "Get the content of an RPA script")
        .description().response(200, Some((JSON, plain(Type::Object))));
    routes.add("GET /v2/resources/{resourceKey}/content/binary", Full(ProcessRead), binary, "Get the content of a resource")
        .description().response(200, Some((BINARY, plain(Type::String))));
}

/// An RPA script or a generic resource.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ResourceResponse {
    resource_key: Key,
    resource_id: String,
    resource_name: String,
    version: i32,
    version_tag: Option<String>,
    tenant_id: String,
}

/// A media type and the content of a file.
struct Content(&'static str, Vec<u8>);

impl IntoResponse for Content {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, self.0), (X_CONTENT_TYPE_OPTIONS, "nosniff")], self.1).into_response()
    }
}

impl Describe for Content {}

fn not_found(key: i64) -> Problem {
    let detail = format!(
        "Resource with key '{key}' not found. For processes, decisions and forms, use /v2/process-definitions, \
         /v2/decision-requirements and /v2/forms"
    );
    Problem::new(404, "NOT_FOUND", detail)
}

/// Passes a resource with the part of its content at the offset `from` to `read`. Also returns the next offset, or -1.
async fn read_part<T>(
    context: &RequestContext,
    (key, from): (i64, i64),
    read: impl FnOnce(ResourceValue<'_>, &str) -> ApiResult<T>,
) -> ApiResult<(T, i64)> {
    let partition = tidemill_core::ids::Key::from_raw(key).partition();
    let (partition, topic) =
        partition.zip(topics::of_key(&context.principal, key)).ok_or_else(|| not_found(key))?;
    let response = query_page(&context.principal, partition, &GetResource { key }, from).await?;
    let json: serde_json::Value = response.parse_as()?.ok_or_else(|| not_found(key))?;
    let mut encoded = Vec::new();
    ResourceValue::put_json(&json, &mut encoded).map_err(|error| Problem::internal(error.0))?;
    let value = ResourceValue::take(&encoded).map_err(|error| Problem::internal(error.to_string()))?;
    let tenant = if topic.tenant.is_empty() { value.tenant_id } else { &topic.tenant };
    Ok((read(value, tenant)?, response.next.unwrap_or(-1)))
}

async fn get(KeyOf(key): KeyOf, Context(context): Context) -> ApiResult<Json<ResourceResponse>> {
    let (response, _) = read_part(&context, (key, i64::MAX), |value, tenant| {
        Ok(ResourceResponse {
            resource_key: Key(key),
            resource_id: value.resource_id.to_owned(),
            resource_name: value.resource_name.to_owned(),
            version: value.version,
            version_tag: non_empty(value.version_tag),
            tenant_id: tenant.to_owned(),
        })
    })
    .await?;
    Ok(Json(response))
}

async fn content(context: &RequestContext, key: i64, media_type: &'static str) -> ApiResult<Content> {
    let (mut content, mut from) = (Vec::new(), 0);
    while from >= 0 {
        ((), from) = read_part(context, (key, from), |value, _| {
            if media_type == JSON && !value.is_rpa() {
                let detail = format!(
                    "Resource with key '{key}' is not an RPA script; use /v2/resources/{key}/content/binary"
                );
                return Err(Problem::new(406, "Not Acceptable", detail));
            }
            content.extend_from_slice(value.resource);
            Ok(())
        })
        .await?;
    }
    Ok(Content(media_type, content))
}

async fn script(KeyOf(key): KeyOf, Context(context): Context) -> ApiResult<Content> {
    content(&context, key, JSON).await
}

async fn binary(KeyOf(key): KeyOf, Context(context): Context) -> ApiResult<Content> {
    content(&context, key, BINARY).await
}
