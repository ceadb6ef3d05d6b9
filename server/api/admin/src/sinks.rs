//! `/sinks`: the progress of each sink, its dead letters, and the commands that manage it.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tidemill_api::sinks::{
    BrokerError, DeadLetter, DeadLetterList, HistoryUsage, ReplayProgress, SinkList, SinkTest,
};
use tidemill_dispatch::auth::declare::*;
use tidemill_exporters::{ExporterError, Exporters};
use tidemill_history::History;
use tidemill_rest::{AdminRequest, HttpResponse, HttpResult, Routes};

use crate::config::refusal;
use crate::routes::{add_change, bind};

const PAUSE_SECONDS_DEFAULT: u64 = 3600;

/// Declares the routes.
#[rustfmt::skip]
pub fn declare(routes: &mut Routes, sinks: &Arc<Exporters>, history: &Option<History>) {
    routes.tag = "Sink";
    // Every route responds with the list.
    let with = |change: fn(&Exporters, &AdminRequest) -> HttpResult<()>| {
        let (sinks, history) = (sinks.clone(), history.clone());
        move |request: &AdminRequest| -> HttpResult<SinkList> {
            change(&sinks, request)?;
            let history = history.as_ref().and_then(|history| history.usage().ok())
                .map(|it| HistoryUsage { bytes: it.bytes, bytes_max: it.bytes_max, days: it.days, days_max: it.days_max });
            let list = sinks.list();
            Ok(SinkList { sinks: list.sinks, peer_sinks: list.peer_sinks, dead_letters: list.dead_letters, history })
        }
    };
    routes.add_blocking("GET /sinks", Full(SystemRead), with(|_, _| Ok(())), "List sinks and their progress");
    add_change(routes, "POST /sinks/{name}/pause", Suspend, with(pause), "Pause a sink for at most a day").query(&["seconds"]);
    let resume = with(|sinks, request| sinks.resume(&request.parameter).map_err(refusal));
    add_change(routes, "POST /sinks/{name}/resume", Resume, resume, "Resume a sink");
    let skip = with(|sinks, request| sinks.skip(&request.parameter).map_err(refusal));
    add_change(routes, "POST /sinks/{name}/skip", Update, skip, "Allow a sink to skip records instead of applying backpressure");
    let remove = with(|sinks, request| sinks.remove(&request.parameter).map_err(refusal));
    add_change(routes, "POST /sinks/{name}/remove", Delete, remove,
        "Remove a sink. Exported data is kept, but removing `history` deletes this broker's history");
    let add = with(|sinks, request| sinks.add(&request.parameter, request.json()?).map_err(refusal));
    add_change(routes, "POST /sinks/{name}", Create, add, "Add a sink").accepts::<Value>();
    let change = with(|sinks, request| sinks.change(&request.parameter, &request.json()?).map_err(refusal));
    add_change(routes, "POST /sinks/{name}/change", Update, change, "Change the settings of a sink").accepts::<Value>();
    let definition = bind(sinks, |sinks, request| sinks.definition(&request.parameter).map_err(failed));
    routes.add_blocking("GET /sinks/{name}/settings", Full(SystemChange), definition, "Get the settings of a sink").dry_run();
    // A target's reasons may quote variables, which only those who can add a sink may see.
    routes.add_blocking("GET /sinks/{name}/dead-letters", Full(SystemChange), bind(sinks, dead_letters),
        "List the records that a sink's target has rejected").dry_run();
    add_change(routes, "POST /sinks/{name}/replay", Update, bind(sinks, replay), "Send a sink's dead letters again")
        .query(&["continue"]);
    let test = bind(sinks, |sinks, request| {
        Ok(SinkTest { sink: request.parameter.clone(), result: sinks.test(&request.parameter).map_err(failed)? })
    });
    add_change(routes, "POST /sinks/{name}/test", Update, test, "Check the connection to a sink's target");
}

fn failed(error: ExporterError) -> HttpResponse {
    refusal(error.into())
}

fn dead_letters(sinks: &Arc<Exporters>, request: &AdminRequest) -> HttpResult<DeadLetterList> {
    let mut list = DeadLetterList::default();
    for (broker, listing) in sinks.dead_letters(&request.parameter).map_err(failed)? {
        match listing {
            Ok(listing) => {
                list.total += listing.total;
                list.items.extend(listing.items.into_iter().map(|letter| DeadLetter { broker, letter }));
            }
            Err(error) => list.errors.push(BrokerError { broker, error: error.to_string() }),
        }
    }
    Ok(list)
}

fn replay(sinks: &Arc<Exporters>, request: &AdminRequest) -> HttpResult<ReplayProgress> {
    let is_first = match (request.query.names().count(), request.query.number::<bool>("continue")) {
        (0, _) => true,
        (1, Ok(Some(continues))) => !continues,
        _ => return Err(HttpResponse::error(400, "the only parameter is continue=true")),
    };
    let steps = sinks.replay(&request.parameter, is_first).map_err(failed)?;
    let errors =
        steps.iter().filter_map(|(&broker, step)| Some(BrokerError { broker, error: step.error.clone()? }));
    Ok(ReplayProgress {
        delivered: steps.values().map(|step| step.delivered).sum(),
        kept: steps.values().map(|step| step.kept).sum(),
        has_more: steps.values().any(|step| step.has_more),
        errors: errors.collect(),
    })
}

fn pause(sinks: &Exporters, request: &AdminRequest) -> HttpResult<()> {
    let seconds =
        request.query.number("seconds").ok().filter(|_| request.query.names().all(|name| name == "seconds"));
    let seconds = seconds
        .ok_or_else(|| HttpResponse::error(400, "seconds must be an integer"))?
        .unwrap_or(PAUSE_SECONDS_DEFAULT);
    let seconds_max = tidemill_sinks::limits::SINK_PAUSE_MAX.as_secs();
    if seconds > seconds_max {
        return Err(HttpResponse::error(400, format!("a pause lasts at most {seconds_max} seconds")));
    }
    sinks.pause(&request.parameter, Duration::from_secs(seconds)).map_err(refusal)
}
