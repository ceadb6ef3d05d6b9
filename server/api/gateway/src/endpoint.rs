//! Accepts the connections to an address, up to a limit, and passes each one to the gateway thread that has the fewest.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use tidemill_core::metrics::Gauge;
use tidemill_identity::EndpointTls;
use tokio::net::TcpListener;
use tokio::sync::mpsc::UnboundedSender;

use crate::connection::{Shutdown, shutdown_requested};
use crate::idle::IdleConnections;

/// The pause after a failed accept, which usually means that no file descriptors are left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The service at one address.
pub(crate) struct Endpoint {
    /// `None` for gRPC.
    pub(crate) router: Option<Router>,
    pub(crate) tls: Option<Arc<EndpointTls>>,
    pub(crate) limit: ConnectionLimit,
    pub(crate) threads: Vec<ThreadConnections>,
}

/// The connections of one thread to an endpoint.
#[derive(Default)]
pub(crate) struct ThreadConnections {
    pub(crate) count: Gauge,
    pub(crate) idle: Arc<IdleConnections>,
}

/// Limits the connections to one address, and those to all addresses together. The remaining file descriptors are for
/// journals, snapshots and other brokers.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionLimit {
    pub(crate) own_max: usize,
    pub(crate) all: Arc<AtomicUsize>,
    pub(crate) all_max: usize,
}

/// A new connection on its way to its thread. The connection limit bounds their number.
pub(crate) struct Accepted {
    pub(crate) stream: std::net::TcpStream,
    pub(crate) address: IpAddr,
    pub(crate) permit: Permit,
}

/// Counts a connection while it is open.
pub(crate) struct Permit {
    pub(crate) endpoint: Arc<Endpoint>,
    thread: usize,
}

impl Permit {
    fn new(endpoint: Arc<Endpoint>, thread: usize) -> Self {
        endpoint.threads[thread].count.add(1);
        endpoint.limit.all.fetch_add(1, Ordering::Relaxed);
        Self { endpoint, thread }
    }

    pub(crate) fn connections(&self) -> &ThreadConnections {
        &self.endpoint.threads[self.thread]
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.connections().count.add(-1);
        let before = self.endpoint.limit.all.fetch_sub(1, Ordering::Relaxed);
        assert!(before > 0, "each connection was counted");
    }
}

impl Endpoint {
    /// Accepts connections until the shutdown.
    pub(crate) async fn accept(
        self: Arc<Self>,
        listener: TcpListener,
        inboxes: Vec<UnboundedSender<Accepted>>,
        shutdown: Shutdown,
    ) {
        let (mut thread, mut refused_count) = (0, 0u64);
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = shutdown_requested(shutdown.clone()) => return,
            };
            match accepted.and_then(|(stream, address)| Ok((stream.into_std()?, address.ip().to_canonical())))
            {
                Ok((stream, address)) if self.admit() => {
                    // Threads with equal counts take turns.
                    let threads = (thread + 1..inboxes.len()).chain(0..=thread);
                    thread = threads
                        .min_by_key(|index| self.threads[*index].count.get())
                        .expect("there is a thread");
                    // A thread ends only in a shutdown.
                    let _ = inboxes[thread].send(Accepted {
                        stream,
                        address,
                        permit: Permit::new(self.clone(), thread),
                    });
                }
                Ok(_) => {
                    refused_count += 1;
                    if refused_count.is_power_of_two() {
                        let count = self.count();
                        tracing::warn!(
                            count,
                            refused_count,
                            "too many client connections; closing new connections immediately"
                        );
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a client connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    fn count(&self) -> usize {
        self.threads.iter().map(|thread| thread.count.get() as usize).sum()
    }

    /// Whether another connection is within the limits. If less than an eighth is left, it evicts the longest idle one.
    fn admit(&self) -> bool {
        let (limit, own, all) = (&self.limit, self.count(), self.limit.all.load(Ordering::Relaxed));
        let nearly = |count_max: usize| count_max - (count_max / 8).max(1);
        if own >= nearly(limit.own_max) || all + 1 >= nearly(limit.all_max) {
            IdleConnections::close_longest(self.threads.iter().map(|thread| &*thread.idle));
        }
        own < limit.own_max && all < limit.all_max
    }
}
