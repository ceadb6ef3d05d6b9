//! Lists the job streams of all gateway threads, so that operators and tests can see which workers are connected. Updated
//! when a stream opens or closes, never per job.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::auth::Principal;
use serde::Serialize;
use tidemill_core::background::locked;

use crate::commands::ActivateJobs;

/// The open job streams.
#[derive(Debug, Default)]
pub struct OpenStreams(Mutex<BTreeMap<i64, StreamInfo>>);

/// A stream in the format of Zeebe's management routes.
#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StreamInfo {
    /// The tenant of the stream's topic.
    #[serde(skip)]
    tenant: String,
    job_type: String,
    metadata: StreamMetadata,
    consumers: Vec<StreamConsumer>,
}

#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
struct StreamMetadata {
    worker: String,
    timeout: String,
    fetch_variables: Vec<String>,
    tenant_ids: Vec<String>,
}

#[derive(Clone, Debug, Serialize, utoipa::ToSchema)]
struct StreamConsumer {
    id: String,
    receiver: &'static str,
}

impl OpenStreams {
    pub(crate) fn opened(&self, id: i64, request: &ActivateJobs, tenant: String) {
        let metadata = StreamMetadata {
            worker: request.worker.clone(),
            timeout: format!("PT{}S", request.timeout as f64 / 1000.0),
            fetch_variables: request.fetch_variables.clone(),
            tenant_ids: request.tenant_ids.clone(),
        };
        let consumers = vec![StreamConsumer { id: id.to_string(), receiver: "gateway" }];
        let info = StreamInfo { tenant, job_type: request.job_type.clone(), metadata, consumers };
        locked(&self.0).insert(id, info);
    }

    pub(crate) fn closed(&self, id: i64) {
        locked(&self.0).remove(&id);
    }

    /// The streams of the caller's tenants. A job type can belong to any process, so callers who are limited to some
    /// processes get none.
    pub fn list(&self, principal: &Principal) -> Vec<StreamInfo> {
        if principal.readable_processes().is_some() {
            return Vec::new();
        }
        let streams = locked(&self.0);
        streams.values().filter(|stream| principal.may_act_for(&stream.tenant)).cloned().collect()
    }
}
