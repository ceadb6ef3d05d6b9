//! Queries of a partition's state.

use crate::auth::Principal;
use serde::Deserialize;
use tidemill_core::ids::{Key, PartitionId};
use tidemill_record::frame::QueryFrame;
use tidemill_record::partition_of_key;

use crate::call::PendingReply;
use crate::error::{ApiError, unknown_key, unknown_partition, unreadable};
use crate::requests::{Failure, Refusal, Reply, thread_local};

/// A partition's response to a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryResponse {
    /// False if there is no such entity, or the broker is of an earlier release that does not know the query.
    pub found: bool,
    /// The result.
    pub json: String,
    /// The `from` of the next page; -1 after the last one.
    pub next: i64,
}

impl QueryResponse {
    /// Parses the result; `None` if nothing was found.
    ///
    /// # Errors
    /// INTERNAL if it is not a valid `T`.
    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<Option<T>, ApiError> {
        self.found.then(|| serde_json::from_str(&self.json)).transpose().map_err(unreadable)
    }
}

/// Queries a partition. The frame's request id and partition are filled in here.
///
/// # Errors
/// The partition is unreachable or belongs to another tenant, or it failed to read its state.
pub async fn query(
    principal: &Principal,
    partition: PartitionId,
    frame: QueryFrame<'_>,
) -> Result<QueryResponse, ApiError> {
    let id =
        thread_local::with_time(|requests, now_ms| requests.query(principal, partition, &frame, now_ms))?;
    match PendingReply::new(id).await {
        Ok(Reply::Query(response)) => Ok(response),
        Ok(Reply::Event(_)) => Err(unreadable("it belongs to a different request")),
        Err(Failure::Refused(Refusal { error, .. }) | Failure::Failed(error)) => Err(error),
    }
}

/// Sends the query `name` about a key to that key's partition.
///
/// # Errors
/// As for [`query`], or NOT_FOUND if the key's topic was deleted.
pub async fn query_key(principal: &Principal, name: &str, key: i64) -> Result<QueryResponse, ApiError> {
    if thread_local::with(|requests| requests.is_key_deleted(key)) {
        return Err(unknown_key(key));
    }
    let partition = Key::from_raw(key).partition().ok_or_else(|| unknown_partition(partition_of_key(key)))?;
    query(principal, partition, QueryFrame { question: name, key, ..QueryFrame::default() }).await
}
