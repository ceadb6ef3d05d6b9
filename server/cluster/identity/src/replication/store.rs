//! The interface to the cluster's storage for identity data.

use std::pin::Pin;

use thiserror::Error;
pub use tidemill_record::query::response::Session as StoredSession;

/// The result of a request to the store. Every request has a timeout.
pub type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// Why a request to the store failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StoreError {
    /// The expected version is outdated. Nothing was written.
    #[error("other brokers are changing identity data at the same time; try again")]
    Conflict,
    /// Nothing was written, and a retry may succeed.
    #[error("partition 1, which stores users and roles, is unavailable: {0}")]
    Unavailable(String),
    /// The write may still take effect.
    #[error("partition 1 did not confirm the change, but it may still take effect: {0}")]
    OutcomeUnknown(String),
    /// The write exceeds a limit.
    #[error("{0}")]
    Rejected(String),
}

/// Some rows of the directory, in the order in which they were written.
pub struct Page {
    /// The current revision of the directory.
    pub revision: i64,
    /// Its current digest.
    pub digest: String,
    /// Names and contents.
    pub rows: Vec<(String, String)>,
    /// The revision at which the next page starts.
    pub next: Option<i64>,
}

/// An atomic change of the directory.
#[derive(Clone)]
pub struct Write {
    /// The revision that the change is based on. Each row increments it.
    pub expected_revision: i64,
    /// The digest at that revision.
    pub expected_digest: String,
    /// The digest after the change.
    pub digest: String,
    /// Names and contents. An empty content deletes the row.
    pub rows: Vec<(String, String)>,
}

/// A linearizable store with compare-and-swap.
pub trait Store: Send + Sync {
    /// Whether callers without a tenant get the default one; `None` if they do until the directory names another.
    fn tenant_fallback(&self) -> Option<bool> {
        None
    }

    /// Reports whether the current directory names a tenant other than the default one.
    fn note_tenants(&self, _has_several: &dyn Fn() -> bool) {}

    /// Reports why the users file is not in effect, or that it is.
    fn report_users_file(&self, _problem: Option<String>) {}

    /// Reads the rows that were written at revision `from` or later.
    fn read(&self, from: i64) -> StoreFuture<'_, Page>;

    /// Changes the directory.
    fn write(&self, write: Write) -> StoreFuture<'_, ()>;

    /// Reads a session.
    fn read_session<'a>(&'a self, id: &'a str) -> StoreFuture<'a, Option<StoredSession>>;

    /// Stores a session if `session.revision` is the current one; 0 for a new session. Times are epoch ms.
    fn write_session(
        &self,
        id: &str,
        session: StoredSession,
        now_ms: i64,
        expiry_ms: i64,
    ) -> StoreFuture<'_, ()>;

    /// Deletes a session if it exists.
    fn end_session(&self, id: &str) -> StoreFuture<'_, ()>;
}
