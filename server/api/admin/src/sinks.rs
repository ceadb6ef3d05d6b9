//! `/sinks`: the progress of each sink, and commands to add, test, pause, resume, skip and remove one.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tidemill_auth::declare::*;
use tidemill_cluster::MetadataError;
use tidemill_exporters::Exporters;
use tidemill_history::History;
use tidemill_rest::{AdminRequest, HttpResponse, HttpResult, Routes};

const PAUSE_SECONDS_DEFAULT: u64 = 3600;

/// Declares the routes.
pub fn declare(routes: &mut Routes, sinks: &Arc<Exporters>, history: &Option<History>) {
    // Every route responds with the list.
    let with = |change: fn(&Exporters, &AdminRequest) -> Result<(), MetadataError>| {
        let (sinks, history) = (sinks.clone(), history.clone());
        move |request: &AdminRequest| -> HttpResult {
            change(&sinks, request).map_err(super::config::refusal)?;
            let usage = history.as_ref().and_then(|history| history.usage().ok()).map(|usage| {
                json!({"bytes": usage.bytes, "bytesMax": usage.bytes_max, "days": usage.days, "daysMax": usage.days_max})
            });
            let list = sinks.list();
            Ok(HttpResponse::json(
                &json!({"sinks": list.sinks, "peerSinks": list.peer_sinks, "history": usage}),
            ))
        }
    };
    routes.add_blocking("GET /sinks", Full(SystemRead), with(|_, _| Ok(())), "List sinks and their progress");
    routes
        .add_blocking(
            "POST /sinks/{name}/pause",
            Full(SystemChange),
            with(pause),
            "Pause a sink for at most a day",
        )
        .audit(AuditKind::admin(Suspend));
    let resume = with(|sinks, request| sinks.resume(&request.parameter));
    routes
        .add_blocking("POST /sinks/{name}/resume", Full(SystemChange), resume, "Resume a sink")
        .audit(AuditKind::admin(Resume));
    let skip = with(|sinks, request| sinks.skip(&request.parameter));
    routes
        .add_blocking(
            "POST /sinks/{name}/skip",
            Full(SystemChange),
            skip,
            "Allow a sink to skip records instead of applying backpressure",
        )
        .audit(AuditKind::admin(Update));
    let remove = with(|sinks, request| sinks.remove(&request.parameter));
    routes
        .add_blocking(
            "POST /sinks/{name}/remove",
            Full(SystemChange),
            remove,
            "Remove a sink. Exported data is kept, but removing `history` deletes this broker's history",
        )
        .audit(AuditKind::admin(Delete));
    routes
        .add_blocking("POST /sinks/{name}", Full(SystemChange), with(add), "Add a sink")
        .audit(AuditKind::admin(Create));
    let sinks = Arc::clone(sinks);
    let test = move |request: &AdminRequest| -> HttpResult {
        let result = sinks.test(&request.parameter).map_err(|error| HttpResponse::error(400, error))?;
        Ok(HttpResponse::json(&json!({"sink": request.parameter, "result": result})))
    };
    routes
        .add_blocking(
            "POST /sinks/{name}/test",
            Full(SystemChange),
            test,
            "Check the connection to a sink's target",
        )
        .audit(AuditKind::admin(Update));
}

fn add(sinks: &Exporters, request: &AdminRequest) -> Result<(), MetadataError> {
    let settings = serde_json::from_slice(&request.body)
        .map_err(|error| format!("the body is not valid JSON: {error}"))?;
    sinks.add(&request.parameter, settings)
}

fn pause(sinks: &Exporters, request: &AdminRequest) -> Result<(), MetadataError> {
    let seconds =
        request.query.number("seconds").ok().filter(|_| request.query.names().all(|name| name == "seconds"));
    let seconds =
        seconds.ok_or_else(|| "seconds must be an integer".to_owned())?.unwrap_or(PAUSE_SECONDS_DEFAULT);
    sinks.pause(&request.parameter, Duration::from_secs(seconds))
}
