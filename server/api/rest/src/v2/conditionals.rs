//! Conditional start events.

use axum::Json;
use serde::{Deserialize, Serialize};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::EvaluateConditional;
use tidemill_record::value::ConditionalEvaluationValue;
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
    routes.tag = "Conditional";
    routes.add("POST /v2/conditionals/evaluation", ById(ProcessStart), evaluate,
        "Start an instance for each conditional start event whose condition is true");
}

/// The variables for the conditions of one process definition, or of all.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ConditionalEvaluationRequest {
    process_definition_key: Option<Key>,
    #[schema(required = true)]
    variables: Option<Variables>,
    tenant_id: Option<String>,
}

/// The instances that the evaluation has started.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ConditionalEvaluationResponse {
    conditional_evaluation_key: Key,
    tenant_id: String,
    process_instances: Vec<ProcessInstanceReference>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ProcessInstanceReference {
    process_definition_key: Key,
    process_instance_key: Key,
}

async fn evaluate(
    Context(context): Context,
    Body(request): Body<ConditionalEvaluationRequest>,
) -> ApiResult<Json<ConditionalEvaluationResponse>> {
    let command = validate(|checks| EvaluateConditional {
        process_definition_key: request.process_definition_key.map(|key| key.0),
        variables: checks.required("variables", request.variables).0,
        tenant_id: request.tenant_id.unwrap_or_default(),
    })?;
    let event = call(command, &context).await?;
    let value: ConditionalEvaluationValue<'_> = event.value()?;
    let instances = value.started_process_instances.iter().map(|started| ProcessInstanceReference {
        process_definition_key: Key(started.process_definition_key),
        process_instance_key: Key(started.process_instance_key),
    });
    Ok(Json(ConditionalEvaluationResponse {
        conditional_evaluation_key: Key(event.key),
        tenant_id: event.tenant_id().to_owned(),
        process_instances: instances.collect(),
    }))
}
