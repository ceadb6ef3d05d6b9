//! The error type of operations on a stopped replica.

use tidemill_core::ContextError;

/// Why a stopped replica cannot be examined or changed.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// A file cannot be read or written, or is corrupt.
    #[error(transparent)]
    Storage(ContextError),
    /// This release cannot decode the stored data.
    #[error("{0}")]
    UnknownFormat(&'static str),
}
