//! The error type of managing exporters.

use tidemill_cluster::MetadataError;
use tidemill_core::ContextError;

/// Why an operation on the exporters failed.
#[derive(Debug, thiserror::Error)]
pub enum ExporterError {
    /// A name, a definition or a request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// There is no such sink.
    #[error("{0}")]
    NotFound(String),
    /// The origin of the sink does not allow the operation.
    #[error("{0}")]
    Refused(String),
    /// The target of the sink cannot be used.
    #[error("{0}")]
    Unavailable(String),
    /// The state file cannot be read or written.
    #[error(transparent)]
    Storage(#[from] ContextError),
    /// A thread cannot be spawned.
    #[error("cannot start a thread for the exporters: {0}")]
    Thread(#[source] std::io::Error),
}

impl From<ExporterError> for MetadataError {
    fn from(error: ExporterError) -> Self {
        match error {
            ExporterError::NotFound(message) => Self::NotFound(message),
            other => Self::Invalid(other.to_string()),
        }
    }
}
