//! The errors of document operations.

use tidemill_core::ContextError;
use tidemill_objects::ObjectError;

/// The reason why an operation on a document failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DocumentError {
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The document with this id does not exist, or has expired.
    #[error("Document with id '{0}' not found")]
    NotFound(String),
    /// This id is in use.
    #[error("Document with id '{0}' already exists")]
    AlreadyExists(String),
    /// The document exceeds the size limit.
    #[error("The document has {bytes} bytes, but at most {limit} are allowed; see --document-bytes")]
    TooLarge {
        /// Its size.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
    /// The quota or the disk is exhausted.
    #[error("{0}")]
    Full(String),
    /// The broker runs without a store, for this reason.
    #[error("{0}")]
    NoStore(String),
    /// The store cannot be used at the moment.
    #[error("The document store is unavailable: {0}")]
    Unavailable(#[from] ContextError),
    /// The store belongs to an unrelated cluster.
    #[error(
        "The document store belongs to cluster {owner:016x}, but this is cluster {own:016x}; choose another --document-store, \
         or take this one over by deleting `clusters/` and `brokers/` in it"
    )]
    Foreign {
        /// The ID of that cluster.
        owner: u64,
        /// The ID of this one.
        own: u64,
    },
    /// An object differs from what was written.
    #[error("The document store is corrupt: {0}")]
    Corrupt(String),
}

impl From<ObjectError> for DocumentError {
    fn from(error: ObjectError) -> Self {
        Self::Unavailable(ContextError::of(error))
    }
}
