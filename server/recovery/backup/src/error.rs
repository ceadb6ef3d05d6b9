//! What goes wrong with backups, in words for operators.

use thiserror::Error;

/// Why something did not work.
#[derive(Debug, Error)]
pub enum BackupError {
    /// The store does not do what it is asked for.
    #[error("backup store {store}: {message}")]
    Store {
        /// Which one.
        store: String,
        /// What it says.
        message: String,
    },
    /// An object is not what was written.
    #[error("the backup is corrupt: {object}: {what}")]
    Damaged {
        /// Its name in the store.
        object: String,
        /// What is wrong.
        what: String,
    },
    /// A setting cannot be used.
    #[error("{0}")]
    Setting(String),
    /// There is no such backup, or it cannot be used for this.
    #[error("{0}")]
    Unusable(String),
    /// Somebody else changes the store.
    #[error("{0}")]
    Locked(String),
    /// What is to be backed up cannot be read, or what is restored cannot be written.
    #[error("{0}")]
    Local(String),
    /// It was asked to end.
    #[error("the backup was canceled")]
    Cancelled,
}

impl BackupError {
    pub(crate) fn damaged(object: &str, what: impl Into<String>) -> Self {
        Self::Damaged { object: object.to_owned(), what: what.into() }
    }

    /// Splits the result of reading one object. The outer error is a failure of the store; the inner one concerns only this
    /// object, which is corrupt or in an unknown format.
    pub(crate) fn of_object<T>(result: Result<T, Self>) -> Result<Result<T, Self>, Self> {
        match result {
            Err(error @ Self::Store { .. }) => Err(error),
            result => Ok(result),
        }
    }
}
