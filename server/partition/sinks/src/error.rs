//! The error type of removing a sink.

use tidemill_core::ids::PartitionId;

use crate::{Failure, UnknownSink};

/// Why a sink was not removed completely.
#[derive(Debug, thiserror::Error)]
pub enum RemoveError {
    /// There is no sink of that name.
    #[error(transparent)]
    NotFound(#[from] UnknownSink),
    /// The sink must not be removed now. Nothing was changed.
    #[error(transparent)]
    Refused(Failure),
    /// The sink was detached, but its data of this partition remains.
    #[error("partition {0}: {1}")]
    Storage(PartitionId, #[source] Failure),
}
