//! The error type of reading records from the log.

/// Why records cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// This broker has no replica of the partition.
    #[error("{0}")]
    NoReplica(String),
    /// The log cannot be read, or a record cannot be decoded.
    #[error("{0}")]
    Unreadable(String),
}
