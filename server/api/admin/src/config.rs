//! `/config`: the settings of all brokers, and changes of cluster-wide ones.

use std::sync::Arc;

use serde_json::Value;
use tidemill_cluster::MetadataError;
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResponse, HttpResult, Routes};

use crate::ClusterSettings;
use crate::routes::add_change;

/// The response to a change of the metadata store that has failed.
pub(super) fn refusal(error: MetadataError) -> HttpResponse {
    let status = match error {
        MetadataError::Invalid(_) => 400,
        MetadataError::UpgradeUnfinished => 409,
        MetadataError::Unavailable => 503,
        MetadataError::OutcomeUnknown => 504,
    };
    HttpResponse::error(status, error.to_string())
}

/// Declares the routes.
pub fn declare(routes: &mut Routes, settings: &Arc<ClusterSettings>) {
    // Every route responds with the report.
    let with = |change: fn(&ClusterSettings, &AdminRequest) -> Result<(), MetadataError>| {
        let settings = Arc::clone(settings);
        move |request: &AdminRequest| -> HttpResult {
            change(&settings, request).map_err(refusal)?;
            if !settings.has_overrides() {
                return Err(HttpResponse::error(
                    503,
                    "this broker has not received the cluster's settings yet",
                ));
            }
            Ok(HttpResponse::json(&settings.report()))
        }
    };
    let report = with(|_, _| Ok(()));
    let unset = with(|settings, request| settings.set(&request.parameter, None));
    routes.add_blocking("GET /config", Full(SystemRead), report, "List the settings of all brokers");
    add_change(routes, "PUT /config/{name}", Update, with(set), "Override a setting on all brokers");
    add_change(routes, "DELETE /config/{name}", Delete, unset, "Remove the override of a setting");
}

fn set(settings: &ClusterSettings, request: &AdminRequest) -> Result<(), MetadataError> {
    let body: Value = serde_json::from_slice(&request.body)
        .map_err(|error| format!("the body is not valid JSON: {error}"))?;
    match &body["value"] {
        Value::Null => Err("the body has no value".to_owned().into()),
        Value::String(text) => settings.set(&request.parameter, Some(text)),
        other => settings.set(&request.parameter, Some(&other.to_string())),
    }
}
