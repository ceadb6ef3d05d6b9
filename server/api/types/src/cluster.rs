//! `/cluster`: the brokers and partitions, and changes of them.

pub use tidemill_cluster::{CancelRequest, ChangeRequest, Tolerance};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::{Omissible, responses};
pub use tidemill_shard::{FailoverPhase, FailoverRequest, PartitionPlan};

responses! {
    #![serde(default, rename_all = "camelCase")]
    /// The cluster as one broker sees it.
    ClusterState {
        node_id: BrokerId,
        cluster_size: u32,
        partitions_count: u32,
        replication_factor: u32,
        brokers: Vec<ClusterBroker>,
        partitions: Vec<ClusterPartition>,
        preferred_zones: Vec<String>,
        formats: Formats,
        /// The number of the last change.
        change: u64,
        moves: Vec<ReplicaMove>,
        growing: Vec<GrowingPartition>,
    }
    ClusterBroker {
        node_id: BrokerId,
        /// `ALIVE`, `SUSPECT`, `DEAD`, `LEFT` or `UNKNOWN`.
        state: String,
        member: bool,
        grpc_address: Option<String>,
        peer_address: Option<String>,
        incarnation: Option<u64>,
        /// The number of its replicas.
        holds: usize,
        leads: usize,
        version: Option<String>,
        zone: Option<String>,
        /// The release whose formats it writes.
        formats: Option<String>,
    }
    ClusterPartition {
        partition: PartitionId,
        topic: Option<String>,
        leader: Option<BrokerId>,
        term: Option<u64>,
        preferred_leader: BrokerId,
        replicas: Vec<BrokerId>,
        leaving: Vec<BrokerId>,
        not_following: Vec<BrokerId>,
        survives: Tolerance,
    }
    /// The releases of the current and the newest formats, and what blocks the upgrade.
    Formats { in_use: String, newest: String, obstacles: Vec<String> }
    /// `lacks` is what the move waits for.
    ReplicaMove { partition: PartitionId, from: Vec<BrokerId>, to: Vec<BrokerId>, lacks: Option<String> }
    /// An added partition that is not active yet.
    GrowingPartition { partition: PartitionId, topic: String, stage: String, lacks: Option<String> }

    Transfer { partition: PartitionId, leader: BrokerId }
    Rebalancing { moved: Vec<LeaderMove>, failed: Vec<FailedLeaderMove> }
    LeaderMove { partition: PartitionId, from: Option<BrokerId>, to: BrokerId }
    FailedLeaderMove { partition: PartitionId, to: BrokerId, error: String }

    /// An accepted change, and the moves that remain.
    ClusterChange {
        brokers: Vec<BrokerId>,
        change: u64,
        moves: Vec<ReplicaMove>,
        new_partitions: Vec<NewPartition>,
        warnings: Vec<String>,
        dry_run: bool,
    } + {
        /// The broker of `add-node` or `remove-node`.
        node: Option<BrokerId>,
        /// For a cancellation: whether there was anything to cancel.
        cancelled: Option<bool>,
        removed_partitions: Option<Vec<u32>>,
    }
    NewPartition { partition: PartitionId, replicas: Vec<BrokerId> }

    FailoverProgress {
        lost_zone: String,
        skip_unsafe: bool,
        dry_run: bool,
        phase: FailoverPhase,
        partitions: Vec<PartitionPlan>,
        /// The partitions that do not accept commands yet, except for skipped ones.
        pending: Vec<PartitionId>,
        /// Why the failover has failed or is not making progress.
        reason: Option<String>,
    }
    FailoverPlan {
        #[serde(flatten)]
        progress: FailoverProgress,
        brokers: Vec<BrokerId>,
        moves: Vec<ReplicaMove>,
        warnings: Vec<String>,
    }
    AcknowledgedLosses { acknowledged: Vec<String> }
}

responses! {
    #![serde(deny_unknown_fields, rename_all = "camelCase")]
    FailbackRequest { zone: String } + { dry_run: bool }
}
