//! Evaluates expressions. They can be slow, so only a few run at a time, on helper threads.

use std::collections::BTreeMap;

use crate::blocking::Work;
use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::tenant::{Tenants, check_tenant};
use tidemill_dispatch::variables::read_document;
use tidemill_dispatch::{RequestContext, query, query_key, thread_local, topics};
use tidemill_feel::{Environment, Evaluator, MessagePackMap, Property, budget};
use tidemill_record::masks::{self, Masks};
use tidemill_record::query::{GetCamundaContext, GetVariables};
use tidemill_record::{json_to_message_pack, packed_to_json};
use utoipa::ToSchema;

use super::raw;
use crate::Routes;
use crate::extract::Context;
use crate::fields::Variables;
use crate::json_body::Body;
use crate::key::Key;
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;
use crate::validation::validate;

/// The name of the context with the cluster variables and the process instance.
const CAMUNDA: &str = "camunda";
/// A longer expression is not sent to the partition, which then returns the whole context.
const QUERIED_EXPRESSION_BYTES_MAX: usize = 16 << 10;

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
    #[schema(value_type = Value)]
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
    Context(context): Context,
    Body(request): Body<ExpressionRequest>,
) -> ApiResult<Json<ExpressionResponse>> {
    let expression = validate(|checks| checks.text("expression", request.expression))?;
    let (tenant_id, scope_key) =
        (request.tenant_id.unwrap_or_default(), request.scope_key.map_or(0, |key| key.0));
    let topic = topics::choose(&context, Tenants::One(&tenant_id), scope_key)?;
    check_tenant("EvaluateExpression", &tenant_id, &topic.tenant)?;
    let mut document = Vec::new();
    let variables = match request.scope_key {
        None => request.variables.0,
        Some(Key(scope_key)) => {
            merge_scope(&context.principal, &state.masks().await?, scope_key, &request.variables.0).await?
        }
    };
    read_document(&variables, &mut document)?;
    let camunda = match expression.contains(CAMUNDA) {
        true => camunda_context(&context, &tenant_id, scope_key, &expression).await?,
        false => None,
    };
    let now_ms = thread_local::wall_ms();
    let zone = state.config.topics.settings().current().time_zone;
    let environment = Environment { now_ms, zone, seed: now_ms as u64 };
    state
        .helpers
        .run(Work::Expression, move || {
            evaluated(expression, &WithContext { document: MessagePackMap(&document), camunda }, &environment)
        })
        .await?
        .map(Json)
}

/// Merges the variables of an element or process instance with the client's, which take precedence.
async fn merge_scope(principal: &Principal, masks: &Masks, scope_key: i64, given: &str) -> ApiResult<String> {
    let Some(json) = query_key(principal, &GetVariables { key: scope_key }).await?.json else {
        let detail = format!(
            "Expected to evaluate the expression in scope '{scope_key}', but no such scope was found"
        );
        return Err(Problem::new(404, "NOT_FOUND", detail));
    };
    let read = |text: &str| serde_json::from_str::<BTreeMap<String, Box<RawValue>>>(text);
    let mut all = masks::document(masks, &json)
        .and_then(|json| read(&json))
        .map_err(|error| Problem::internal(format!("Failed to parse the variables of the scope: {error}")))?;
    if !given.is_empty() {
        let given =
            read(given).map_err(|error| Problem::bad_request(format!("Failed to read request: {error}")))?;
        all.extend(given);
    }
    serde_json::to_string(&all).map_err(|error| Problem::internal(error.to_string()))
}

/// Reads what an expression needs of the `camunda` context, from the partition of the scope or from the topic.
async fn camunda_context(
    context: &RequestContext,
    tenant_id: &str,
    scope_key: i64,
    expression: &str,
) -> ApiResult<Option<Vec<u8>>> {
    let partition = match tidemill_core::ids::Key::from_raw(scope_key).partition() {
        Some(partition) if scope_key > 0 => partition,
        _ => topics::choose_own(context, Tenants::One(tenant_id), 0)?.first(),
    };
    let expression = if expression.len() <= QUERIED_EXPRESSION_BYTES_MAX { expression } else { "" };
    let response = query(&context.principal, partition, &GetCamundaContext { scope_key, expression }).await?;
    let Some(json) = response.json else { return Ok(None) };
    let mut packed = Vec::new();
    json_to_message_pack(&json, &mut packed)
        .map_err(|error| Problem::internal(format!("Failed to parse the cluster variables: {error}")))?;
    Ok(Some(packed))
}

/// The variables of a request, and the `camunda` context unless one of them hides it.
struct WithContext<'d> {
    document: MessagePackMap<'d>,
    camunda: Option<Vec<u8>>,
}

impl tidemill_feel::Variables for WithContext<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
        self.document.get(name).or_else(|| self.camunda.as_deref().filter(|_| name == CAMUNDA))
    }

    fn document(&self) -> Option<&[u8]> {
        self.camunda.is_none().then_some(self.document.0)
    }
}

/// Parsing, evaluating and encoding the result share one budget.
fn evaluated(
    text: String,
    variables: &WithContext<'_>,
    environment: &Environment,
) -> ApiResult<ExpressionResponse> {
    budget::limited(|| evaluated_in_budget(&text, variables, environment))
        .unwrap_or_else(|limit| Err(invalid(&text, &limit)))
}

fn invalid(text: &str, reason: &dyn std::fmt::Display) -> Problem {
    Problem::invalid(format!("Failed to evaluate expression '{}': {reason}", shortened(text)))
}

fn evaluated_in_budget(
    text: &str,
    variables: &WithContext<'_>,
    environment: &Environment,
) -> ApiResult<ExpressionResponse> {
    let refused = |reason: &dyn std::fmt::Display| invalid(text, reason);
    let property = Property::parse(text).map_err(|error| refused(&error))?;
    if let Some(error) = property.lone_equality() {
        return Err(refused(&error));
    }
    if property.as_expression().is_some_and(|expression| expression.reads_property("camunda", "secrets")) {
        return Err(Problem::not_offered("A reference to 'camunda.secrets'"));
    }
    let mut evaluator = Evaluator::new();
    let value = property.evaluate(&mut evaluator, variables, environment).map_err(|error| refused(&error))?;
    let packed = value.to_message_pack();
    // A byte can become six in JSON.
    budget::allocate(5 * packed.len());
    let warnings = evaluator.warnings().iter().map(|warning| Warning { message: warning.to_string() });
    let warnings = warnings.collect();
    Ok(ExpressionResponse {
        result: raw(packed_to_json(&packed))?,
        warnings,
        expression: text.to_owned(),
        referenced_secrets: [],
    })
}

fn shortened(text: &str) -> String {
    text.chars().take(1_000).collect()
}
