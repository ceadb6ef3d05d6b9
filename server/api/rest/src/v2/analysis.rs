//! The findings of `tidemill check` for deployed models, and process instances as test cases.

use std::ops::ControlFlow;

use axum::Json;
use axum::extract::State;
use axum::response::IntoResponse;
use http::header::CONTENT_TYPE;
use tidemill_analysis::File;
use tidemill_analysis::check::check_deployed;
use tidemill_analysis::replay::{Recorder, Wanted, test_case};
use tidemill_core::ids::Key;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::{RequestContext, topics};
use tidemill_search::{Request, Response};

use super::search::{Found, look_up};
use crate::Routes;
use crate::blocking::Work;
use crate::extract::Context;
use crate::key::KeyOf;
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Process definition";
    routes.add("GET /v2/process-definitions/{processDefinitionKey}/findings", ById(ProcessRead), of_process,
        "Check a process definition for deadlocks and other faults");
    routes.tag = "Decision definition";
    routes.add("GET /v2/decision-definitions/{decisionDefinitionKey}/findings", ById(DecisionRead), of_decision,
        "Check a decision table for overlaps and gaps");
    routes.tag = "Process instance";
    routes.add("GET /v2/process-instances/{processInstanceKey}/test-case", Full(ProcessRead), of_instance,
        "Convert a process instance into a test case");
}

#[derive(serde::Serialize, utoipa::ToSchema)]
struct Findings {
    items: Vec<tidemill_analysis::check::Finding>,
}

async fn of_process(
    State(state): AppState,
    KeyOf(key): KeyOf,
    Context(context): Context,
) -> ApiResult<Json<Findings>> {
    findings(&state, &context, &format!("process-definitions/{key}"), ("processDefinitionId", "bpmn")).await
}

async fn of_decision(
    State(state): AppState,
    KeyOf(key): KeyOf,
    Context(context): Context,
) -> ApiResult<Json<Findings>> {
    findings(&state, &context, &format!("decision-definitions/{key}"), ("decisionDefinitionId", "dmn")).await
}

async fn findings(
    state: &RestState,
    context: &RequestContext,
    path: &str,
    (id, extension): (&str, &str),
) -> ApiResult<Json<Findings>> {
    let get = async |path: &str| look_up(state, context, Request::parse("GET", path, "", b"")?).await;
    let (Response::Json(definition), Response::Xml(xml)) =
        (get(path).await?, get(&format!("{path}/xml")).await?)
    else {
        return Err(Problem::internal("The history returned no model."));
    };
    let definition: serde_json::Value = serde_json::from_str(definition.get()).unwrap_or_default();
    let file = File {
        name: format!("{}.{extension}", definition[id].as_str().unwrap_or_default()),
        bytes: xml.into_bytes(),
    };
    let mut items = state.helpers.run(Work::Expression, move || check_deployed(file)).await?;
    // The file can define others too.
    items.retain(|finding| definition[id] == finding.definition_id);
    Ok(Json(Findings { items }))
}

async fn of_instance(
    State(state): AppState,
    KeyOf(key): KeyOf,
    Context(context): Context,
) -> ApiResult<Found> {
    let not_found = move || {
        let detail = format!(
            "The log has no records of a root process instance with the key '{key}'. Older records may be in a sink."
        );
        Problem::new(404, "NOT_FOUND", detail)
    };
    let partition =
        topics::of_key(&context.principal, key).and(Key::from_raw(key).partition()).ok_or_else(not_found)?;
    let (source, settings) = (state.backends.records.clone(), state.history_settings().await?);
    let find = move || {
        let (mut recorder, mut outcome, mut start) = (Recorder::of_instance(key), Ok(None), None);
        let scanned = source.scan(partition, 0, &mut |record| {
            start = start.or((record.header.key == key).then_some(record.header.position));
            outcome = recorder.push(record).map(|()| recorder.take_ended());
            if matches!(outcome, Ok(None)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        scanned.map_err(|error| Problem::bad_request(error.to_string()))?;
        let ended = outcome.map_err(|error| Problem::internal(error.to_string()))?;
        let recording = ended.or_else(|| recorder.finish().pop()).ok_or_else(not_found)?;
        ApiResult::Ok((recording, settings.masks_at(partition, start.unwrap_or(0)).into_owned()))
    };
    let (recording, masks) = state.helpers.run(Work::Records, find).await??;
    let mut models = Vec::new();
    for (key, wanted) in recording.wanted_models() {
        let (kind, extension) = match wanted {
            Wanted::Process(_) => ("process-definitions", "bpmn"),
            _ => ("decision-requirements", "dmn"),
        };
        let request = Request::parse("GET", &format!("{kind}/{key}/xml"), "", b"")?;
        if let Response::Xml(xml) = look_up(&state, &context, request).await? {
            models.push(File { name: format!("{key}.{extension}"), bytes: xml.into_bytes() });
        }
    }
    let zone = state.config.topics.settings().current().time_zone;
    let text = state.helpers.run(Work::Records, move || test_case(&recording, models, &masks, zone)).await?;
    let text = text.map_err(|reason| Problem::new(409, "INVALID_STATE", reason.to_string()))?;
    Ok(Found(([(CONTENT_TYPE, "application/json")], text).into_response()))
}
