//! Evaluates expressions. They can be slow, so only a few run at a time, on helper threads.

use std::collections::BTreeMap;

use crate::blocking::Work;
use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_auth::Principal;
use tidemill_auth::declare::*;
use tidemill_dispatch::tenant::check_tenant;
use tidemill_dispatch::variables::read_document;
use tidemill_dispatch::{query_key, thread_local};
use tidemill_feel::{Environment, Evaluator, MessagePackMap, Property, budget};
use tidemill_record::message_pack_to_json;
use utoipa::ToSchema;

use super::raw;
use crate::Routes;
use crate::extract::Caller;
use crate::fields::Variables;
use crate::json_body::Body;
use crate::key::Key;
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;
use crate::validation::Checks;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Expression";
    routes.add("POST /v2/expression/evaluation", Full(ProcessRead), evaluate, "Evaluate an expression");
}

/// A FEEL expression and its variables.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ExpressionRequest {
    #[schema(required = true)]
    expression: Option<String>,
    tenant_id: Option<String>,
    #[serde(default)]
    variables: Variables,
    scope_key: Option<Key>,
}

/// The result and any warnings.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ExpressionResponse {
    expression: String,
    #[schema(value_type = Object)]
    result: Box<RawValue>,
    warnings: Vec<Warning>,
    #[schema(value_type = Vec<Object>)]
    referenced_secrets: [(); 0],
}

#[derive(Serialize, ToSchema)]
struct Warning {
    message: String,
}

async fn evaluate(
    State(state): AppState,
    Caller(principal): Caller,
    Body(request): Body<ExpressionRequest>,
) -> ApiResult<Json<ExpressionResponse>> {
    let mut checks = Checks::default();
    let expression = checks.text("expression", request.expression);
    checks.finish()?;
    check_tenant("EvaluateExpression", &request.tenant_id.unwrap_or_default(), "")?;
    let mut document = Vec::new();
    let variables = match request.scope_key {
        None => request.variables.0,
        Some(Key(scope_key)) => merge_scope(&principal, scope_key, &request.variables.0).await?,
    };
    read_document(&variables, &mut document)?;
    let now_ms = thread_local::wall_ms();
    let environment = Environment { now_ms, zone: state.config.zone, seed: now_ms as u64 };
    state
        .helpers
        .run(Work::Expression, move || evaluated(expression, &document, &environment))
        .await?
        .map(Json)
}

/// Merges the variables of an element or process instance with the client's, which take precedence.
async fn merge_scope(principal: &Principal, scope_key: i64, given: &str) -> ApiResult<String> {
    let reply = query_key(principal, "variables", scope_key).await?;
    if !reply.found {
        let detail = format!(
            "Expected to evaluate the expression in scope '{scope_key}', but no such scope was found"
        );
        return Err(Problem::new(404, "NOT_FOUND", detail));
    }
    let read = |text: &str| serde_json::from_str::<BTreeMap<String, Box<RawValue>>>(text);
    let mut all = read(&reply.json)
        .map_err(|error| Problem::internal(format!("Failed to parse the variables of the scope: {error}")))?;
    if !given.is_empty() {
        let given =
            read(given).map_err(|error| Problem::bad_request(format!("Failed to read request: {error}")))?;
        all.extend(given);
    }
    serde_json::to_string(&all).map_err(|error| Problem::internal(error.to_string()))
}

/// Parsing, evaluating and encoding the result share one budget.
fn evaluated(text: String, document: &[u8], environment: &Environment) -> ApiResult<ExpressionResponse> {
    budget::limited(|| evaluated_in_budget(&text, document, environment))
        .unwrap_or_else(|limit| Err(invalid(&text, &limit)))
}

fn invalid(text: &str, reason: &dyn std::fmt::Display) -> Problem {
    Problem::invalid(format!("Failed to evaluate expression '{}': {reason}", shortened(text)))
}

fn evaluated_in_budget(
    text: &str,
    document: &[u8],
    environment: &Environment,
) -> ApiResult<ExpressionResponse> {
    let refused = |reason: &dyn std::fmt::Display| invalid(text, reason);
    let property = Property::parse(text).map_err(|error| refused(&error))?;
    if let Some(error) = property.lone_equality() {
        return Err(refused(&error));
    }
    let (mut evaluator, variables) = (Evaluator::new(), MessagePackMap(document));
    let value =
        property.evaluate(&mut evaluator, &variables, environment).map_err(|error| refused(&error))?;
    let (mut packed, mut json) = (Vec::new(), String::new());
    value.write_message_pack(&mut packed);
    // A byte can become six in JSON.
    budget::allocate(5 * packed.len());
    message_pack_to_json(&packed, &mut json);
    let warnings = evaluator.warnings().iter().map(|warning| Warning { message: warning.to_string() });
    let warnings = warnings.collect();
    Ok(ExpressionResponse {
        result: raw(json)?,
        warnings,
        expression: text.to_owned(),
        referenced_secrets: [],
    })
}

fn shortened(text: &str) -> String {
    text.chars().take(1_000).collect()
}
