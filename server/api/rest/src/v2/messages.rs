//! Messages and signals.

use axum::Json;
use serde::{Deserialize, Serialize};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::{BroadcastSignal, CorrelateMessage, PublishMessage};
use tidemill_record::value::MessageCorrelationValue;
use utoipa::ToSchema;

use crate::Routes;
use crate::extract::Context;
use crate::fields::Variables;
use crate::json_body::Body;
use crate::key::Key;
use crate::problem::ApiResult;
use crate::validation::validate;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Message";
    routes.add("POST /v2/messages/publication", ById(ProcessStart), publish,
        "Publish a message, which is buffered for its time to live");
    routes.add("POST /v2/messages/correlation", ById(ProcessStart), correlate,
        "Correlate a message immediately, without buffering it");
    routes.tag = "Signal";
    routes.add("POST /v2/signals/broadcast", ById(ProcessStart), broadcast_signal, "Broadcast a signal");
}

/// A message that is buffered for its time to live.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PublicationRequest {
    #[schema(required = true)]
    name: Option<String>,
    correlation_key: Option<String>,
    time_to_live: Option<i64>,
    message_id: Option<String>,
    #[serde(default)]
    variables: Variables,
    tenant_id: Option<String>,
    business_id: Option<String>,
}

/// The published message.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct PublicationResponse {
    tenant_id: String,
    message_key: Key,
}

async fn publish(
    Context(context): Context,
    Body(request): Body<PublicationRequest>,
) -> ApiResult<Json<PublicationResponse>> {
    let message = validate(|checks| PublishMessage {
        name: checks.text("name", request.name),
        correlation_key: request.correlation_key.unwrap_or_default(),
        business_id: request.business_id.unwrap_or_default(),
        time_to_live: request.time_to_live.unwrap_or_default(),
        message_id: request.message_id.unwrap_or_default(),
        variables: request.variables.0,
        tenant_id: request.tenant_id.unwrap_or_default(),
    })?;
    let published = call(message, &context).await?;
    Ok(Json(PublicationResponse {
        tenant_id: published.tenant_id().to_owned(),
        message_key: Key(published.key),
    }))
}

/// A message to correlate with the instances that are currently waiting for it.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CorrelationRequest {
    #[schema(required = true)]
    name: Option<String>,
    correlation_key: Option<String>,
    #[serde(default)]
    variables: Variables,
    tenant_id: Option<String>,
    business_id: Option<String>,
}

/// The message and the instance that received it.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct CorrelationResponse {
    tenant_id: String,
    message_key: Key,
    process_instance_key: Key,
}

async fn correlate(
    Context(context): Context,
    Body(request): Body<CorrelationRequest>,
) -> ApiResult<Json<CorrelationResponse>> {
    let message = validate(|checks| CorrelateMessage {
        name: checks.text("name", request.name),
        correlation_key: request.correlation_key.unwrap_or_default(),
        business_id: request.business_id.unwrap_or_default(),
        variables: request.variables.0,
        tenant_id: request.tenant_id.unwrap_or_default(),
    })?;
    let event = call(message, &context).await?;
    let value: MessageCorrelationValue<'_> = event.value()?;
    Ok(Json(CorrelationResponse {
        tenant_id: event.tenant_id().to_owned(),
        message_key: Key(value.message_key),
        process_instance_key: Key(value.process_instance_key),
    }))
}

/// A signal to broadcast.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct SignalRequest {
    #[schema(required = true)]
    signal_name: Option<String>,
    #[serde(default)]
    variables: Variables,
    tenant_id: Option<String>,
}

/// The broadcast signal.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct SignalResponse {
    tenant_id: String,
    signal_key: Key,
}

async fn broadcast_signal(
    Context(context): Context,
    Body(request): Body<SignalRequest>,
) -> ApiResult<Json<SignalResponse>> {
    let message = validate(|checks| BroadcastSignal {
        signal_name: checks.text("signalName", request.signal_name),
        variables: request.variables.0,
        tenant_id: request.tenant_id.unwrap_or_default(),
    })?;
    let sent = call(message, &context).await?;
    Ok(Json(SignalResponse { tenant_id: sent.tenant_id().to_owned(), signal_key: Key(sent.key) }))
}
