//! Sends [queries](tidemill_record::query) of a partition's state.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use tidemill_core::ids::{Key, PartitionId};
use tidemill_record::partition_of_key;
use tidemill_record::query::Request;

use crate::auth::Principal;
use crate::call::PendingReply;
use crate::error::{ApiError, unknown_key, unknown_partition, unreadable};
use crate::requests::{Failure, Refusal, Reply, thread_local};

/// A partition's response, which contains a `T` as JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryResponse<T = ()> {
    /// `None` if there is no such entity.
    pub json: Option<String>,
    /// The position of the next page.
    pub next: Option<i64>,
    pub(crate) response: PhantomData<T>,
}

impl<T: DeserializeOwned> QueryResponse<T> {
    /// Parses the response; `None` if nothing was found.
    ///
    /// # Errors
    /// INTERNAL if it is malformed.
    pub fn parse(&self) -> Result<Option<T>, ApiError> {
        self.parse_as()
    }

    /// Like [`Self::parse`], for a type that also selects fields of the record values that `T` leaves unparsed.
    ///
    /// # Errors
    /// INTERNAL if it is malformed.
    pub fn parse_as<View: DeserializeOwned>(&self) -> Result<Option<View>, ApiError> {
        self.json.as_deref().map(serde_json::from_str).transpose().map_err(unreadable)
    }
}

/// Queries a partition.
///
/// # Errors
/// The partition is unreachable or belongs to another tenant, or it failed to read its state.
pub async fn query<Q: Request>(
    principal: &Principal,
    partition: PartitionId,
    request: &Q,
) -> Result<QueryResponse<Q::Response>, ApiError> {
    query_page(principal, partition, request, -1).await
}

/// Like [`query`], for the page at a position.
///
/// # Errors
/// As for [`query`].
pub async fn query_page<Q: Request>(
    principal: &Principal,
    partition: PartitionId,
    request: &Q,
    from: i64,
) -> Result<QueryResponse<Q::Response>, ApiError> {
    send(principal, partition, &request.encode(from)).await
}

/// Sends a query about a key to that key's partition.
///
/// # Errors
/// As for [`query`], or NOT_FOUND if the key's topic was deleted.
pub async fn query_key<Q: Request>(
    principal: &Principal,
    request: &Q,
) -> Result<QueryResponse<Q::Response>, ApiError> {
    let key = request.key();
    if thread_local::with(|requests| requests.is_key_deleted(key)) {
        return Err(unknown_key(key));
    }
    let partition = Key::from_raw(key).partition().ok_or_else(|| unknown_partition(partition_of_key(key)))?;
    query_page(principal, partition, request, -1).await
}

pub(crate) async fn send<T>(
    principal: &Principal,
    partition: PartitionId,
    frame: &[u8],
) -> Result<QueryResponse<T>, ApiError> {
    let id = thread_local::with_time(|requests, now_ms| requests.query(principal, partition, frame, now_ms))?;
    match PendingReply::new(id).await {
        Ok(Reply::Query(QueryResponse { json, next, .. })) => {
            Ok(QueryResponse { json, next, response: PhantomData })
        }
        Ok(Reply::Event(_)) => Err(unreadable("it belongs to a different request")),
        Err(Failure::Refused(Refusal { error, .. }) | Failure::Failed(error)) => Err(error),
    }
}
