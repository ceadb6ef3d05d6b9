//! The request for a failover and its progress, shared by the requester and the coordinating shard.

use std::sync::{Arc, Mutex, MutexGuard};

use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};

/// An operator's request to continue without a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct FailoverRequest {
    /// The zone that is lost.
    pub lost_zone: String,
    /// Whether partitions that could lose acknowledged commands stay unavailable, instead of preventing the failover.
    #[serde(default)]
    pub skip_unsafe: bool,
    /// Whether to report the plan without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// The steps of a failover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum FailoverPhase {
    /// Probing the lost zone and querying the survivors. Nothing has changed yet.
    #[default]
    Checking,
    /// The survivors of each partition elect a leader and start a new generation.
    Electing,
    /// The partitions accept commands. The zone is being removed from the catalog.
    Recording,
    /// The failover or dry run is complete.
    Completed,
    /// The failover was refused or has stopped.
    Failed,
}

/// What a failover does to one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum PartitionAction {
    /// It has a quorum.
    Continue,
    /// The survivors take over.
    FailOver,
    /// It stays unavailable, because it could lose acknowledged commands.
    Skip,
}

/// The plan for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PartitionPlan {
    /// The partition.
    pub partition: PartitionId,
    /// What happens to it.
    pub action: PartitionAction,
    /// The brokers with intact replicas.
    pub survivors: Vec<BrokerId>,
    /// Why it is skipped.
    pub reason: Option<String>,
}

/// The progress of a failover.
#[derive(Clone, Debug, Default)]
pub struct FailoverStatus {
    /// The request.
    pub request: FailoverRequest,
    /// The current step.
    pub phase: FailoverPhase,
    /// The plan. Empty until the request is accepted.
    pub partitions: Vec<PartitionPlan>,
    /// The partitions that do not accept commands yet, except for skipped ones.
    pub pending: Vec<PartitionId>,
    /// Why the failover has failed or is not making progress.
    pub reason: Option<String>,
}

/// A shared reference to the status of one failover.
#[derive(Clone, Debug)]
pub struct FailoverHandle(Arc<Mutex<FailoverStatus>>);

impl FailoverHandle {
    /// A failover that has not started.
    pub fn new(request: FailoverRequest) -> Self {
        Self(Arc::new(Mutex::new(FailoverStatus { request, ..FailoverStatus::default() })))
    }

    /// The current status.
    pub fn status(&self) -> FailoverStatus {
        self.locked().clone()
    }

    /// The current step.
    pub fn phase(&self) -> FailoverPhase {
        self.locked().phase
    }

    pub(super) fn locked(&self) -> MutexGuard<'_, FailoverStatus> {
        locked(&self.0)
    }

    pub(super) fn fail(&self, reason: String) {
        let mut status = self.locked();
        (status.phase, status.reason) = (FailoverPhase::Failed, Some(reason));
    }
}
