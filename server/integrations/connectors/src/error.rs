//! The error type of configuring and starting the connectors.

use tidemill_core::ContextError;

/// Why the connectors cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum ConnectorError {
    /// A setting is invalid, or a file that it names cannot be used.
    #[error("{0}")]
    Invalid(String),
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(ContextError),
    /// The threads cannot be spawned.
    #[error("cannot start the threads of the connectors: {0}")]
    Thread(#[source] std::io::Error),
}
