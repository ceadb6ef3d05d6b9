//! The error type of the secret store.

use crate::limits::LISTED_SECRET_COUNT_MAX;

/// Why the secret store cannot be opened or listed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecretStoreError {
    /// A setting is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The directory cannot be read.
    #[error("{0}")]
    Unreadable(String),
    /// There are too many secrets to list.
    #[error("there are more than {LISTED_SECRET_COUNT_MAX} secrets")]
    TooMany,
}
