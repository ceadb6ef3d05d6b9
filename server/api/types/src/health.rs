//! `/health`. Times are epoch milliseconds.

use std::collections::BTreeMap;

use tidemill_backup::standby::Status;
use tidemill_cluster::ReplicaNotFollowing;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::responses;
pub use tidemill_recovery::coordinator::Recoverability;

responses! {
    #![serde(default)]
    /// An anonymous caller of a broker with authentication gets only `status` and `ready`.
    Health {
        /// `UP`, `DEGRADED` or `DOWN`.
        status: String,
        ready: bool,
        version: String,
        time_zone: Option<String>,
        cluster_id: Option<String>,
        cluster_ancestors: Vec<String>,
        problems: Vec<HealthProblem>,
        warnings: Vec<String>,
        partitions_loading: Vec<LoadingPartition>,
        partitions_without_leader: Vec<PartitionId>,
        partitions_without_disk_space: Vec<PartitionId>,
        partitions_copying_history: Vec<PartitionId>,
        replicas_not_following: Vec<ReplicaNotFollowing>,
        brokers_with_full_disk: Vec<BrokerId>,
        disk_nearly_full: bool,
        disk_free_bytes: i64,
        memory_nearly_full: bool,
        memory_taken_bytes: i64,
        memory_budget_bytes: i64,
        memory_use_bytes: BTreeMap<String, i64>,
        rows_on_disk_bytes: BTreeMap<String, i64>,
        /// Null without a backup store.
        backups: Option<Recoverability>,
        certificates: Vec<CertificateExpiry>,
        io: String,
        io_diagnosis: String,
        durable_step: String,
        flush_may_lose_ms: u64,
        flush_may_lose_kib: u64,
        auth: String,
        tls: bool,
        /// Warnings about the endpoints that accept unauthenticated clients from the network.
        open_to_network: Vec<String>,
    }
    HealthProblem { kind: String, message: String }
    LoadingPartition { partition: PartitionId, percent: u64 }
    CertificateExpiry { certificate: String, expires_ms: Option<i64> }
    /// Replaces [`Health`] on a standby. `status` is `STANDBY` or `DEGRADED`.
    StandbyHealth { status: String, ready: bool, version: String, standby: Status }
    /// `UP` or `DOWN`.
    Probe { status: String }
}
