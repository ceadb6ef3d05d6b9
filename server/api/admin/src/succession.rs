//! `/cluster/replace-original`: lets a restored cluster act on other systems.

use std::sync::Arc;

use tidemill_api::Message;
use tidemill_cluster::{ClusterView, LINEAGE_ENTRY, Lineage, MetadataWriter};
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResponse, HttpResult, Routes};

use crate::config::refusal;
use crate::routes::add_change;

/// Declares the route.
pub fn declare(routes: &mut Routes, view: Arc<ClusterView>, writer: MetadataWriter) {
    let replace = move |_: &AdminRequest| -> HttpResult<Message> {
        if view.map().is_isolated() {
            return Err(HttpResponse::error(
                409,
                "an isolated copy cannot replace its original; restore the backup again",
            ));
        }
        let Some(lineage) = view.lineage().filter(|it| !it.ancestors.is_empty()) else {
            return Err(HttpResponse::error(409, "this cluster was not restored from a backup"));
        };
        let lineage = Lineage { replaces_parent: Some(true), ..lineage };
        writer.update(LINEAGE_ENTRY, |_| Ok(lineage.json())).map_err(refusal)?;
        view.set_lineage(lineage);
        Ok(Message {
            message: "this cluster replaces its original, and runs its connectors and sinks".to_owned(),
        })
    };
    routes.tag = "Cluster management";
    add_change(
        routes,
        "POST /cluster/replace-original",
        Update,
        replace,
        "Let a restored cluster run its connectors and sinks",
    );
}
