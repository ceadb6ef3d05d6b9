//! `/cluster/acknowledge-loss`: ends the reports of lost data.

use std::sync::Arc;

use tidemill_api::cluster::AcknowledgedLosses;
use tidemill_cluster::{ClusterView, MetadataWriter};
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResult, Routes};

use crate::config::refusal;
use crate::routes::add_change;

/// Declares the route.
pub fn declare(routes: &mut Routes, view: Arc<ClusterView>, writer: MetadataWriter) {
    let acknowledge = move |_: &AdminRequest| -> HttpResult<AcknowledgedLosses> {
        // A loss that is reported from now on is not part of what the operator has seen.
        let metadata = view.catalog().metadata();
        for (name, description) in metadata.losses() {
            let remove = |current: &tidemill_cluster::Metadata| {
                Ok(current.get(name).filter(|it| *it != description).unwrap_or_default().to_owned())
            };
            writer.update(name, remove).map_err(refusal)?;
        }
        Ok(AcknowledgedLosses {
            acknowledged: metadata.losses().map(|(_, description)| description.to_owned()).collect(),
        })
    };
    routes.tag = "Cluster management";
    add_change(
        routes,
        "POST /cluster/acknowledge-loss",
        Update,
        acknowledge,
        "Acknowledge the reported losses of data",
    );
}
