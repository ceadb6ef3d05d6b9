//! Connects the identity store to a simulated gateway. The replication has one request in flight at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidemill_cluster::TopicDirectory;
use tidemill_core::ids::PartitionId;
use tidemill_identity::replication::{Store, StoreError};
use tokio::sync::{mpsc, oneshot};

use super::{CallId, CallResult, ClientCall, Reply, SimulatedGateway};
use crate::commands::Command;
use crate::error::shutting_down;
use crate::identity_store::{StoreGateway, unavailable};
use crate::{ApiError, IdentityStore, QueryResponse};

type Responder = oneshot::Sender<CallResult>;

/// The store's end of the connection.
#[derive(Clone)]
struct Connection {
    topics: Arc<TopicDirectory>,
    requests: mpsc::Sender<(ClientCall, Responder)>,
}

/// The gateway's end of the connection.
pub(super) struct IdentityCalls {
    connection: Connection,
    requests: mpsc::Receiver<(ClientCall, Responder)>,
    open: BTreeMap<CallId, Responder>,
}

impl IdentityCalls {
    pub(super) fn new(topics: Arc<TopicDirectory>) -> Self {
        let (sender, requests) = mpsc::channel(1);
        Self { connection: Connection { topics, requests: sender }, requests, open: BTreeMap::new() }
    }

    pub(super) fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Removes the results of the store's calls, and passes them to their futures.
    pub(super) fn take_results(&mut self, results: &mut Vec<(CallId, CallResult)>) {
        while let Some(place) = results.iter().position(|(call, _)| self.open.contains_key(call)) {
            let (call, result) = results.remove(place);
            // The future may have been dropped.
            let _ = self.open.remove(&call).expect("it was just found").send(result);
        }
    }
}

impl SimulatedGateway {
    /// The production identity store, with its requests passing through this gateway.
    pub fn identity_store(&self) -> Arc<dyn Store> {
        Arc::new(IdentityStore(self.identity.connection.clone()))
    }

    pub(super) fn start_identity_calls(&mut self, now_ns: u64) {
        while let Ok((request, responder)) = self.identity.requests.try_recv() {
            match self.start_call(request, now_ns) {
                Ok(call) => drop(self.identity.open.insert(call, responder)),
                Err(error) => drop(responder.send(CallResult::Failed(error))),
            }
        }
    }
}

impl Connection {
    async fn request(&self, request: ClientCall) -> Result<Reply, ApiError> {
        let (responder, response) = oneshot::channel();
        self.requests.send((request, responder)).await.map_err(|_| shutting_down())?;
        match response.await.map_err(|_| shutting_down())? {
            CallResult::Reply(reply) => Ok(reply),
            CallResult::Failed(error) => Err(error),
            CallResult::Jobs(_) | CallResult::End => unreachable!("the store does not poll for jobs"),
        }
    }
}

impl StoreGateway for Connection {
    fn topics(&self) -> &TopicDirectory {
        &self.topics
    }

    async fn call(&self, command: impl Command) -> Result<(), ApiError> {
        self.request(command.into()).await.map(drop)
    }

    async fn read(&self, frame: Vec<u8>) -> Result<QueryResponse, StoreError> {
        let request = ClientCall::Query(frame, PartitionId::CATALOG);
        match self.request(request).await.map_err(unavailable)? {
            Reply::Query(response) => Ok(response),
            Reply::Event(_) => unreachable!("a query has no event"),
        }
    }
}
