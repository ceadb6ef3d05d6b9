//! The state that a standby broker reports. All times are epoch milliseconds.

use serde::{Deserialize, Serialize};
use tidemill_core::ids::BrokerId;

use super::Promotion;
use crate::{BackupId, RestoreTarget};

/// A primary counts as stopped when its archive has not advanced for this long. A running one advances it every five
/// seconds, even when it is idle.
pub const PRIMARY_SILENCE_MS: i64 = 15_000;

/// A state that a standby can be promoted to. Points are ordered by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryPoint {
    /// It has every command that was acknowledged before this time.
    pub time_ms: i64,
    /// When its backup was taken.
    pub backup_ms: i64,
    /// The backup that it is based on.
    pub backup: BackupId,
}

impl RecoveryPoint {
    /// Whether it includes archived log.
    pub fn has_log(&self) -> bool {
        self.time_ms > self.backup_ms
    }

    /// The same state as the target of a restore.
    pub fn wanted(&self) -> RestoreTarget {
        if self.has_log() {
            RestoreTarget::Time(self.time_ms, Some(self.backup))
        } else {
            RestoreTarget::Backup(self.backup)
        }
    }

    pub(super) fn has_same_backup(&self, other: &Self) -> bool {
        (self.backup, self.backup_ms) == (other.backup, other.backup_ms)
    }
}

/// The stages of a standby broker, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[schema(as = StandbyPhase)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    /// It has no complete backup yet.
    #[default]
    Initializing,
    /// It can be promoted.
    Following,
    /// It has accepted a promotion and is writing its data directory.
    Restoring,
    /// It runs as a normal broker, but not all partitions accept commands yet.
    Starting,
    /// The promotion is finished.
    Promoted,
}

tidemill_core::responses! {
    #![serde(rename_all = "camelCase", default)]
    /// The response of `GET /standby`.
    #[derive(PartialEq, Eq)]
    #[schema(as = StandbyStatus)]
    Status {
        /// The broker's node ID.
        node_id: BrokerId,
        /// Its stage.
        phase: Phase,
        /// Its clock.
        now_ms: i64,
        /// The latest recovery point of each backup in the mirror.
        recovery_points: Vec<RecoveryPoint>,
        /// The age of the latest recovery point.
        lag_ms: Option<i64>,
        /// The last time at which the primary is known to have archived its log.
        primary_active_ms: Option<i64>,
        /// The last time at which the mirror had all log that the store offered.
        synchronized_ms: Option<i64>,
        /// Whether the last attempt to read the store succeeded.
        is_store_reachable: bool,
        /// The uncompressed size of the backup and log that a promotion restores.
        restore_bytes: u64,
        /// The part of that size which is archived log.
        log_bytes: u64,
        /// The uncompressed bytes that the promotion has read so far.
        restored_bytes: u64,
        /// The uncompressed bytes of a new backup that remain to be copied.
        pending_bytes: u64,
        /// The bytes of chunks and log that were downloaded since the process started.
        downloaded_bytes: u64,
        /// The node IDs of all brokers that a promotion needs; empty until the broker has checked a recovery point.
        required_brokers: Vec<BrokerId>,
        /// Conditions that need an operator.
        problems: Vec<String>,
        /// The promotion that the broker has accepted.
        promotion: Option<Promotion>,
    }
}

impl Status {
    /// The latest recovery point of this broker.
    pub fn latest(&self) -> Option<RecoveryPoint> {
        self.recovery_points.iter().copied().max()
    }
}

/// The latest state that all of these brokers can restore from the same backup.
pub fn common_point(statuses: &[Status]) -> Option<RecoveryPoint> {
    let shared = |point: &RecoveryPoint| {
        statuses.iter().try_fold(*point, |earliest, status| {
            let own = status.recovery_points.iter().find(|own| own.has_same_backup(point))?;
            Some(earliest.min(*own))
        })
    };
    statuses.first()?.recovery_points.iter().filter_map(shared).max()
}
