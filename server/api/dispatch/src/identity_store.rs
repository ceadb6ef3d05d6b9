//! Stores identity data in partition 1.

use std::sync::Arc;
use std::time::Duration;

use crate::auth::Principal;
use tidemill_cluster::{Problem, TenantFallback, TopicDirectory};
use tidemill_core::ids::PartitionId;
use tidemill_identity::replication::{Page, Store, StoreError, StoreFuture, StoredSession, Write};
use tidemill_record::frame::encoded;
use tidemill_record::query::response::IdentityRows;
use tidemill_record::query::{GetSession, ListIdentityRows, Request};
use tidemill_record::value::{IdentityRowValue, IdentityValue};
use tidemill_record::{IdentityIntent, ListBuffer, ValueType};
use tokio::time::timeout;

use crate::commands::{Command, Header, Lane, Scratch};
use crate::route::Route;
use crate::{ApiError, ErrorCode, QueryResponse, RequestContext, call, query};

/// Logins wait for reads, so an unreachable leader must be noticed soon.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
const WRITE_TIMEOUT_MS: u64 = 10_000;

/// The cluster's identity store. Its futures must run on a gateway thread.
#[derive(Debug)]
pub struct IdentityStore<G = Arc<TopicDirectory>>(pub G);

/// The gateway thread through which the store reaches partition 1.
pub trait StoreGateway: Send + Sync {
    fn topics(&self) -> &TopicDirectory;
    fn call(&self, command: impl Command) -> impl Future<Output = Result<(), ApiError>> + Send;
    fn read(&self, frame: Vec<u8>) -> impl Future<Output = Result<QueryResponse, StoreError>> + Send;
}

/// The current thread.
impl StoreGateway for Arc<TopicDirectory> {
    fn topics(&self) -> &TopicDirectory {
        self
    }

    async fn call(&self, command: impl Command) -> Result<(), ApiError> {
        call(command, &RequestContext::unrestricted()).await.map(drop)
    }

    async fn read(&self, frame: Vec<u8>) -> Result<QueryResponse, StoreError> {
        let response =
            timeout(READ_TIMEOUT, query::send(&Principal::unrestricted(), PartitionId::CATALOG, &frame))
                .await;
        response.map_err(|_| unavailable("its leader does not respond"))?.map_err(unavailable)
    }
}

/// An intent and an encoded `IdentityValue`.
struct IdentityCommand(IdentityIntent, Vec<u8>);

impl std::fmt::Debug for IdentityCommand {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("IdentityCommand").field(&self.0).finish_non_exhaustive()
    }
}

impl Command for IdentityCommand {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        scratch.value.extend_from_slice(&self.1);
        // It must be possible to lock out a client that overloads the broker.
        Ok(Header {
            lane: Lane::Reserved,
            ..Header::without_key(ValueType::Identity, self.0, Route::Catalog)
        })
    }

    fn timeout_ms(&self) -> Option<u64> {
        Some(WRITE_TIMEOUT_MS)
    }
}

pub(crate) fn unavailable(reason: impl ToString) -> StoreError {
    StoreError::Unavailable(reason.to_string())
}

fn send<'a>(
    gateway: &'a impl StoreGateway,
    intent: IdentityIntent,
    value: &IdentityValue<'_>,
) -> StoreFuture<'a, ()> {
    let command = IdentityCommand(intent, encoded(value));
    Box::pin(async move {
        gateway.call(command).await.map_err(|error| match error.code {
            ErrorCode::FailedPrecondition => StoreError::Conflict,
            ErrorCode::InvalidArgument => StoreError::Rejected(error.message),
            ErrorCode::Unavailable | ErrorCode::ResourceExhausted => unavailable(error),
            _ => StoreError::OutcomeUnknown(error.message),
        })
    })
}

/// The parser's message is omitted, because it could quote a password hash.
fn parse<T: serde::de::DeserializeOwned>(json: &str) -> Result<T, StoreError> {
    serde_json::from_str(json).map_err(|_| unavailable("its response is malformed"))
}

impl<G: StoreGateway> Store for IdentityStore<G> {
    fn tenant_fallback(&self) -> Option<bool> {
        let topics = self.0.topics();
        match topics.settings().current().default_tenant_fallback {
            TenantFallback::Auto if topics.settings().lacks_tenant_fallback() => Some(true),
            TenantFallback::True => Some(true),
            TenantFallback::Auto if !topics.has_had_tenant() => None,
            TenantFallback::Auto | TenantFallback::False => Some(false),
        }
    }

    fn note_tenants(&self, has_several: &dyn Fn() -> bool) {
        let topics = self.0.topics();
        // The callers of a cluster that has had several tenants under an earlier release may depend on the fallback.
        if topics.settings().lacks_tenant_fallback()
            && topics.is_complete()
            && !topics.settings().current().is_pending
        {
            let is_kept = has_several() || topics.has_had_tenant();
            topics.settings().choose_tenant_fallback(if is_kept {
                TenantFallback::True
            } else {
                TenantFallback::Auto
            });
        }
    }

    fn report_users_file(&self, problem: Option<String>) {
        self.0.topics().problems().set(Problem::UsersFile, problem);
    }

    fn read(&self, from: i64) -> StoreFuture<'_, Page> {
        Box::pin(async move {
            let response = self.0.read(ListIdentityRows {}.encode(from)).await?;
            let IdentityRows { revision, digest, rows } = parse(&response.json.unwrap_or_default())?;
            Ok(Page { revision, digest, rows, next: response.next })
        })
    }

    fn write(&self, write: Write) -> StoreFuture<'_, ()> {
        let mut rows = ListBuffer::default();
        write.rows.iter().for_each(|(name, content)| rows.push(&IdentityRowValue { name, content }));
        let value = IdentityValue {
            revision: write.expected_revision,
            expected_digest: &write.expected_digest,
            digest: &write.digest,
            rows: rows.as_list(),
            ..IdentityValue::default()
        };
        send(&self.0, IdentityIntent::Change, &value)
    }

    fn read_session<'a>(&'a self, id: &'a str) -> StoreFuture<'a, Option<StoredSession>> {
        Box::pin(async move {
            self.0.read(GetSession { id }.encode(-1)).await?.json.as_deref().map(parse).transpose()
        })
    }

    fn write_session(
        &self,
        id: &str,
        session: StoredSession,
        now_ms: i64,
        expiry_ms: i64,
    ) -> StoreFuture<'_, ()> {
        let value = IdentityValue {
            revision: session.revision,
            session_id: id,
            session: &session.content,
            expires_at: expiry_ms,
            sent_at: now_ms,
            ..IdentityValue::default()
        };
        send(&self.0, IdentityIntent::StoreSession, &value)
    }

    fn end_session(&self, id: &str) -> StoreFuture<'_, ()> {
        send(
            &self.0,
            IdentityIntent::EndSession,
            &IdentityValue { session_id: id, ..IdentityValue::default() },
        )
    }
}
