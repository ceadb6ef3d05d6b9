//! Serves the HTTP API to parts of the broker itself, without a socket.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::body::{Body, Bytes};
use http::{Request, Response};
use tidemill_dispatch::auth::{BuiltinCaller, Client};
use tidemill_identity::Caller;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::connection::{Shutdown, shutdown_requested};

/// The number of requests that the gateway thread has not started yet. Further senders wait.
const QUEUE_LENGTH: usize = 1024;

type Call = (Request<Bytes>, oneshot::Sender<io::Result<Response<Bytes>>>);

/// Sends requests to the gateway threads in turn. They pass the same permission checks and audit as those of other clients.
#[derive(Clone, Debug)]
pub struct LocalClient {
    threads: Arc<[mpsc::Sender<Call>]>,
    turn: Arc<AtomicUsize>,
}

impl LocalClient {
    /// Sends a request on behalf of `caller`, who needs no credentials. Dropping the future cancels the request.
    ///
    /// # Errors
    /// The gateway has shut down, or the body of the response broke off.
    pub async fn send(
        &self,
        caller: &Arc<Caller>,
        mut request: Request<Bytes>,
    ) -> io::Result<Response<Bytes>> {
        let stopped = || io::Error::new(io::ErrorKind::BrokenPipe, "the broker is shutting down");
        request.extensions_mut().insert(BuiltinCaller(caller.clone()));
        request.extensions_mut().insert(Client { address: Ipv4Addr::LOCALHOST.into(), certificate: None });
        let (reply, response) = oneshot::channel();
        let thread = &self.threads[self.turn.fetch_add(1, Ordering::Relaxed) % self.threads.len()];
        thread.send((request, reply)).await.map_err(|_| stopped())?;
        response.await.map_err(|_| stopped())?
    }
}

/// The receiving end of a [`LocalClient`].
pub(crate) struct LocalService {
    router: Router,
    calls: mpsc::Receiver<Call>,
}

impl LocalService {
    /// Creates a service for each thread.
    pub(crate) fn for_threads(router: &Router, count: usize) -> (Vec<Self>, LocalClient) {
        let channels = (0..count).map(|_| mpsc::channel(QUEUE_LENGTH));
        let (senders, services): (Vec<_>, _) =
            channels.map(|(sender, calls)| (sender, Self { router: router.clone(), calls })).unzip();
        (services, LocalClient { threads: senders.into(), turn: Arc::default() })
    }

    /// Serves until the gateway has shut down and all requests have ended.
    pub(crate) async fn serve(self, shutdown: Shutdown) {
        let Self { mut router, mut calls } = self;
        let mut tasks = JoinSet::new();
        loop {
            let (request, mut reply) = tokio::select! {
                Some(call) = calls.recv() => call,
                () = shutdown_requested(shutdown.clone()) => break,
            };
            while tasks.try_join_next().is_some() {}
            let response = tower_service::Service::call(&mut router, request.map(Body::from));
            let buffered = async {
                let Ok(response) = response.await;
                let (parts, body) = response.into_parts();
                let body = axum::body::to_bytes(body, usize::MAX).await.map_err(io::Error::other)?;
                io::Result::Ok(Response::from_parts(parts, body))
            };
            tasks.spawn_local(async move {
                let result = tokio::select! {
                    result = buffered => result,
                    () = reply.closed() => return,
                };
                // The requester may be gone by now.
                let _ = reply.send(result);
            });
        }
        drop(calls);
        while tasks.join_next().await.is_some() {}
    }
}
