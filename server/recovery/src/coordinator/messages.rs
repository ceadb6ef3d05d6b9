//! The requests that a backup's coordinator sends to other brokers, and their responses.

use serde::{Deserialize, Serialize};
use tidemill_backup::{BackupId, Cut};
use tidemill_cluster::cut::{CutStep, LeaderStatus};
use tidemill_cluster::peer_rpc::{PeerRequest, ServiceId};

/// A request. The variant names are part of the wire format.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum BackupRequest {
    /// Run one phase of the cut.
    Step(CutStep),
    /// Upload these partitions for the backup attempt with this nonce.
    Take { id: BackupId, nonce: u64, cuts: Vec<Cut> },
    /// Report the progress of the upload.
    Look { nonce: u64 },
    /// The backup was cancelled.
    Cancel { nonce: u64 },
}

/// A response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum BackupResponse {
    /// The partitions that the broker leads.
    #[serde(rename = "standings")]
    Statuses(Vec<LeaderStatus>),
    /// The upload is in progress.
    Working,
    /// The upload is complete.
    Done,
    /// The upload failed.
    Failed(String),
}

impl PeerRequest for BackupRequest {
    const SERVICE: ServiceId = ServiceId::Backup;
    type Response = BackupResponse;
}
