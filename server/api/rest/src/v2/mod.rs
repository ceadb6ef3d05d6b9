//! Camunda 8's REST API below `/v2`, with one module per resource.

mod ad_hoc;
mod analysis;
mod batch_operations;
mod clock;
mod cluster_variables;
mod conditionals;
mod decisions;
mod deployments;
pub(crate) mod documents;
mod expressions;
mod global_listeners;
pub(crate) mod history_deletion;
mod identity;
mod job_activation;
mod job_limits;
mod job_policies;
mod jobs;
mod messages;
mod migration;
mod modification;
mod not_implemented;
mod plan;
mod process_instances;
mod resources;
mod search;
mod search_schemas;
mod secrets;
mod start_forms;
mod system;
mod task_actions;
mod task_content;
mod task_history;
mod task_lists;
mod task_submissions;
mod user_tasks;
mod version_tags;
mod wait_state_search;
mod wait_states;

use axum::Json;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::Routes;
use crate::openapi::{Describe, Description};
use crate::problem::{ApiResult, Problem};
pub(crate) use not_implemented::{no_route, retired_route};

pub(crate) fn routes(routes: &mut Routes) {
    ad_hoc::routes(routes);
    analysis::routes(routes);
    batch_operations::routes(routes);
    clock::routes(routes);
    cluster_variables::routes(routes);
    conditionals::routes(routes);
    decisions::routes(routes);
    deployments::routes(routes);
    resources::routes(routes);
    documents::routes(routes);
    expressions::routes(routes);
    global_listeners::routes(routes);
    history_deletion::routes(routes);
    identity::routes(routes);
    job_policies::routes(routes);
    job_limits::routes(routes);
    jobs::routes(routes);
    messages::routes(routes);
    migration::routes(routes);
    modification::routes(routes);
    not_implemented::routes(routes);
    process_instances::routes(routes);
    search::routes(routes);
    secrets::routes(routes);
    start_forms::routes(routes);
    system::routes(routes);
    task_lists::routes(routes);
    user_tasks::routes(routes);
    task_submissions::routes(routes);
    wait_state_search::routes(routes);
    wait_states::routes(routes);
}

/// Whether a path belongs to this API, whose errors are problem details.
pub(crate) fn is_api_path(path: &str) -> bool {
    path.starts_with("/v2/") || path.starts_with(not_implemented::CLUSTER_API)
}

/// Wraps JSON text that this broker wrote.
fn raw(text: String) -> ApiResult<Box<RawValue>> {
    RawValue::from_string(text)
        .map_err(|error| Problem::internal(format!("The broker produced invalid JSON: {error}")))
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// 201 with a JSON body.
struct Created<T>(T);

impl<T: Serialize> IntoResponse for Created<T> {
    fn into_response(self) -> Response {
        (http::StatusCode::CREATED, Json(self.0)).into_response()
    }
}

impl<T: ToSchema> Describe for Created<T> {
    fn describe(description: &mut Description) {
        description.json_response::<T>(201);
    }
}

/// 204.
struct Done;

impl IntoResponse for Done {
    fn into_response(self) -> Response {
        http::StatusCode::NO_CONTENT.into_response()
    }
}

impl Describe for Done {
    fn describe(description: &mut Description) {
        description.response(204, None);
    }
}
