//! `/config`: the settings of all brokers, and changes of cluster-wide ones.

use std::sync::Arc;

use serde_json::Value;
use tidemill_api::operations::{SettingChange, SettingsReport};
use tidemill_cluster::MetadataError;
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResponse, HttpResult, Routes};

use crate::SettingsService;
use crate::routes::{add_change, bind};

/// The response to a change of the metadata store that has failed.
pub(super) fn refusal(error: MetadataError) -> HttpResponse {
    let status = match error {
        MetadataError::Invalid(_) => 400,
        MetadataError::NotFound(_) => 404,
        MetadataError::Unavailable => 503,
        MetadataError::OutcomeUnknown => 504,
    };
    HttpResponse::error(status, error.to_string())
}

/// Declares the routes.
#[rustfmt::skip]
pub fn declare(routes: &mut Routes, settings: &Arc<SettingsService>) {
    routes.tag = "Settings";
    routes.add_blocking("GET /config", Full(SystemRead), bind(settings, |it, _| report(it)), "List the settings of all brokers");
    add_change(routes, "PUT /config/{name}", Update, bind(settings, set), "Override a setting on all brokers")
        .accepts::<SettingChange>().query(&["dry_run", "confirm"]);
    let unset = bind(settings, |settings, request| change(settings, request, None));
    add_change(routes, "DELETE /config/{name}", Delete, unset, "Remove the override of a setting").query(&["dry_run", "confirm"]);
}

fn check_overrides(settings: &SettingsService) -> Result<(), HttpResponse> {
    match settings.has_overrides() {
        true => Ok(()),
        false => Err(HttpResponse::error(503, "this broker has not received the cluster's settings yet")),
    }
}

fn report(settings: &SettingsService) -> HttpResult<SettingsReport> {
    check_overrides(settings).map(|()| settings.report())
}

fn set(settings: &Arc<SettingsService>, request: &AdminRequest) -> HttpResult<SettingsReport> {
    match &request.json::<SettingChange>()?.value {
        Value::Null => Err(HttpResponse::error(400, "the body has no value")),
        Value::String(text) => change(settings, request, Some(text)),
        Value::Array(items) if items.iter().all(Value::is_string) => {
            change(settings, request, Some(&Vec::from_iter(items.iter().filter_map(Value::as_str)).join(",")))
        }
        other => change(settings, request, Some(&other.to_string())),
    }
}

/// Sets or removes an override, and responds with the report.
fn change(
    settings: &SettingsService,
    request: &AdminRequest,
    value: Option<&str>,
) -> HttpResult<SettingsReport> {
    let (is_dry_run, is_confirmed) = (request.query.flag("dry_run")?, request.query.flag("confirm")?);
    let change = settings.validate(&request.parameter, value).map_err(refusal)?;
    check_overrides(settings)?;
    let (deletes, notes) = (settings.deletions(&change), settings.notes(&change));
    match &deletes {
        _ if is_dry_run => {}
        Some(data) if !is_confirmed => {
            let message = format!(
                "nothing was changed, because this would delete {data}; repeat it with --yes (confirm=true)"
            );
            return Err(HttpResponse::error(409, message));
        }
        _ => settings.apply(&change).map_err(refusal)?,
    }
    Ok(SettingsReport { deletes, notes, ..report(settings)? })
}
