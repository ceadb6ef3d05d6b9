//! `/cluster/acknowledge-loss`: ends the reports of lost commands, history and backups.

use std::sync::Arc;

use tidemill_api::cluster::AcknowledgedLosses;
use tidemill_cluster::{ClusterView, MetadataWriter};
use tidemill_dispatch::auth::declare::*;
use tidemill_recovery::coordinator::Coordinator;
use tidemill_rest::{AdminRequest, HttpResult, Routes};

use crate::HistoryLosses;
use crate::config::refusal;
use crate::routes::add_change;

/// Declares the route.
pub fn declare(
    routes: &mut Routes,
    view: Arc<ClusterView>,
    writer: MetadataWriter,
    (history, backups): (Arc<HistoryLosses>, Arc<Coordinator>),
) {
    let acknowledge = move |_: &AdminRequest| -> HttpResult<AcknowledgedLosses> {
        // A loss that is reported from now on is not part of what the operator has seen.
        let metadata = view.catalog().metadata();
        for (name, description) in metadata.losses() {
            let remove = |current: &tidemill_cluster::Metadata| {
                Ok(current.get(name).filter(|it| *it != description).unwrap_or_default().to_owned())
            };
            writer.update(name, remove).map_err(refusal)?;
        }
        let mut acknowledged =
            Vec::from_iter(metadata.losses().map(|(_, description)| description.to_owned()));
        acknowledged.extend(history.acknowledge().map_err(refusal)?);
        acknowledged.extend(backups.acknowledge_loss().map_err(refusal)?);
        Ok(AcknowledgedLosses { acknowledged })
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
