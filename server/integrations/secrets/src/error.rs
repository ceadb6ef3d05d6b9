//! The error type of the secret store.

use tidemill_core::ContextError;

use crate::limits::LISTED_SECRET_COUNT_MAX;

/// Why the secret store cannot be opened or listed.
#[derive(Debug, thiserror::Error)]
pub enum SecretStoreError {
    /// A setting is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The directory cannot be read.
    #[error(transparent)]
    Unreadable(#[from] ContextError),
    /// There are too many secrets to list.
    #[error("there are more than {LISTED_SECRET_COUNT_MAX} secrets")]
    TooMany,
}
