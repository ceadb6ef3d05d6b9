//! The error type of the reconciler and of orders to a shard.

use tidemill_core::ContextError;
use tidemill_core::exit::Fatal;
use tidemill_core::ids::PartitionId;

/// Why a change of the cluster or its topics cannot be applied to a shard.
#[derive(Debug, thiserror::Error)]
pub enum ShardError {
    /// The shard no longer accepts orders.
    #[error("the shard has stopped")]
    Stopped,
    /// The shard cannot open more partitions until the broker is restarted.
    #[error("{0}")]
    Full(String),
    /// A replica cannot be opened.
    #[error("cannot open partition {0}: {reason}", reason = .1.reason)]
    Open(PartitionId, Fatal),
    /// The data directory cannot be changed.
    #[error(transparent)]
    Storage(#[from] ContextError),
}
