//! `/actuator/cluster`: Camunda's scaling API.

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::{Omissible, responses};

responses! {
    #![serde(deny_unknown_fields, rename_all = "camelCase")]
    ScalingRequest {} + { brokers: Option<BrokersPatch>, partitions: Option<PartitionsPatch> }
    BrokersPatch {} + { add: Option<Vec<BrokerId>>, remove: Option<Vec<BrokerId>>, count: Option<u32> }
    PartitionsPatch {} + { count: Option<u32>, replication_factor: Option<u32> }
}

responses! {
    #![serde(default, rename_all = "camelCase")]
    ScalingTopology { version: u64, brokers: Vec<ScalingBroker> }
        + { last_change: Option<ScalingChange>, pending_change: Option<ScalingChange> }
    ScalingBroker { id: BrokerId, state: String, partitions: Vec<ScalingReplica> }
    ScalingReplica { id: PartitionId, state: String, priority: u32 }
    ScalingChange { id: u64, status: String } + { pending: Vec<ScalingOperation> }
    ScalingOperation { operation: String, broker_id: BrokerId } + { partition_id: Option<PartitionId>, priority: Option<u32> }
    ScalingPlan {
        change_id: u64,
        current_topology: Vec<ScalingBroker>,
        planned_changes: Vec<ScalingOperation>,
        expected_topology: Vec<ScalingBroker>,
    }
}
