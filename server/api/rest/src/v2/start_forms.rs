//! Start forms, for callers who may neither read processes nor start them in any other way.

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::CreateProcessInstance;
use tidemill_search::Request;
use utoipa::ToSchema;

use super::process_instances::{CreationResponse, send_creation};
use super::search::{Found, look_up};
use crate::Routes;
use crate::extract::Context;
use crate::fields::Variables;
use crate::json_body::{Body, SearchBody};
use crate::key::{Key, KeyOf};
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Start form";
    routes.add("POST /v2/start-forms/search", ById(FormStart), search, "Search the processes that can be started with a form")
        .returns_items(&tidemill_search::entity::PROCESS_DEFINITIONS);
    routes.add("GET /v2/start-forms/{processDefinitionKey}", ById(FormStart), form, "Get a start form")
        .returns_optional::<tidemill_search::responses::Form>();
    routes.add("POST /v2/start-forms/submission", ById(FormStart), submit, "Start a process with the values of its form")
        .audit(AuditKind::new(EntityType::ProcessInstance, Create));
}

async fn search(
    State(state): AppState,
    Context(context): Context,
    SearchBody(body): SearchBody,
) -> ApiResult<Found> {
    let parse = |body: &[u8]| Request::parse("POST", "process-definitions/search", "", body);
    // Other brokers parse the text of the request again, so the conditions must be added to that.
    parse(&body)?;
    let mut body: Value =
        serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body)).unwrap_or_default();
    for name in ["hasStartForm", "isLatestVersion"] {
        if !matches!(
            std::mem::replace(&mut body["filter"][name], json!(true)),
            Value::Null | Value::Bool(true)
        ) {
            return Err(Problem::invalid(format!("The value for filter.{name} must be true or omitted.")));
        }
    }
    look_up(&state, &context, parse(body.to_string().as_bytes())?).await.map(Found::from)
}

async fn form(State(state): AppState, KeyOf(key): KeyOf, Context(context): Context) -> ApiResult<Found> {
    let request = Request::parse("GET", &format!("process-definitions/{key}/form"), "", b"")?;
    look_up(&state, &context, request).await.map(Found::from)
}

/// The values of a start form.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct FormSubmission {
    /// The latest version of the process.
    process_definition_key: Key,
    #[serde(default)]
    variables: Variables,
}

async fn submit(
    Context(context): Context,
    Body(request): Body<FormSubmission>,
) -> ApiResult<Json<CreationResponse>> {
    let Key(process_definition_key) = request.process_definition_key;
    context.principal.audit(|target| target.location.process_definition_key = process_definition_key);
    let command = CreateProcessInstance {
        process_definition_key,
        variables: request.variables.0,
        is_form_submission: true,
        ..Default::default()
    };
    let created = send_creation(command, &context).await?;
    context
        .principal
        .audit(|target| target.location.process_definition_id.clone_from(&created.process_definition_id));
    Ok(created)
}
