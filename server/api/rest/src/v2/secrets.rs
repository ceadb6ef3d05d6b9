//! Lists the names of secrets. No route returns their values.

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::topics;
use tidemill_model::secret_inputs::PREFIX;
use utoipa::ToSchema;

use crate::Routes;
use crate::blocking::Work;
use crate::extract::Context;
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;

pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Secret";
    routes.add("POST /v2/secrets/list", Full(ProcessRead), list, "List the names of secrets");
}

/// The secrets of the topic's tenant on this broker, as `camunda.secrets.NAME`.
#[derive(Serialize, ToSchema)]
struct SecretListResponse {
    references: Vec<String>,
}

async fn list(State(state): AppState, Context(context): Context) -> ApiResult<Json<SecretListResponse>> {
    let tenant = topics::choose_own(&context, Tenants::None, 0)?.tenant;
    let secrets = state.config.secrets.clone();
    let names = state.helpers.run(Work::Admin, move || secrets.names(&tenant)).await?;
    let names = names.map_err(|error| Problem::internal(format!("Failed to list the secrets: {error}")))?;
    Ok(Json(SecretListResponse { references: names.iter().map(|name| format!("{PREFIX}{name}")).collect() }))
}
