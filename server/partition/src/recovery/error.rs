//! The error type of operations on a stopped replica.

/// Why a stopped replica cannot be examined or changed.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// A file cannot be read or written, or is corrupt.
    #[error("{0}")]
    Storage(String),
    /// This release cannot decode the stored data.
    #[error("{0}")]
    UnknownFormat(&'static str),
}
