//! The error type of backups and restores. Its messages are written for operators.

use thiserror::Error;
use tidemill_core::{Cause, ContextError};

/// Why a backup operation failed.
#[derive(Debug, Error)]
pub enum BackupError {
    /// A request to the store failed.
    #[error("backup store {store}: {message}")]
    Store {
        /// The store's location.
        store: String,
        /// The error that the store returned.
        #[source]
        message: ContextError,
    },
    /// An object is corrupt or missing.
    #[error("the backup is corrupt: {object}: {what}")]
    Corrupt {
        /// Its name in the store.
        object: String,
        /// What is wrong.
        what: String,
        /// Whether the object may be intact, although the store does not return it.
        is_unreadable: bool,
    },
    /// A setting is missing or invalid.
    #[error("{0}")]
    Setting(String),
    /// The backup does not exist, or cannot be used for this operation.
    #[error("{0}")]
    Unusable(String),
    /// Another process is modifying the store.
    #[error("{0}")]
    Locked(String),
    /// The data to back up cannot be read, or the restored data cannot be written.
    #[error(transparent)]
    Local(#[from] ContextError),
    /// The operation was canceled.
    #[error("the backup was canceled")]
    Cancelled,
}

impl BackupError {
    /// A local failure with a message, or with that of another error.
    pub fn local(error: impl Into<Cause>) -> Self {
        ContextError::of(error).into()
    }

    /// Whether the failure is on the side of the brokers, and not in the store.
    pub fn is_local(&self) -> bool {
        matches!(self, Self::Local(_))
    }

    pub(crate) fn corrupt(object: &str, what: impl Into<String>) -> Self {
        Self::Corrupt { object: object.to_owned(), what: what.into(), is_unreadable: false }
    }

    pub(crate) fn unreadable(object: &str, cause: &dyn std::fmt::Display) -> Self {
        Self::Corrupt {
            object: object.to_owned(),
            what: format!("it cannot be read: {cause}"),
            is_unreadable: true,
        }
    }

    pub(crate) fn is_unreadable(&self) -> bool {
        matches!(self, Self::Corrupt { is_unreadable: true, .. })
    }

    /// Splits the result of reading one object. The outer error is a failure of the store; the inner one concerns only
    /// this object, which is corrupt or in an unknown format.
    pub(crate) fn of_object<T>(result: Result<T, Self>) -> Result<Result<T, Self>, Self> {
        match result {
            Err(error @ Self::Store { .. }) => Err(error),
            result => Ok(result),
        }
    }
}
