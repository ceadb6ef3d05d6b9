//! Accepts client connections up to a limit, and performs the TLS handshake.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tidemill_core::metrics::Gauge;
use tidemill_dispatch::auth::Client;
use tidemill_identity::tls;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The pause after a failed accept, which usually means that no file descriptors are left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Becomes true when the gateway shuts down.
pub(crate) type Shutdown = watch::Receiver<bool>;

/// Limits the connections to one address, and those to all addresses together. The remaining file descriptors are for
/// journals, snapshots and other brokers.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionLimit {
    pub(crate) own: Gauge,
    pub(crate) own_max: usize,
    pub(crate) all: Arc<AtomicUsize>,
    pub(crate) all_max: usize,
}

impl ConnectionLimit {
    /// Whether less than an eighth was left before the latest connection.
    pub(crate) fn is_nearly_reached(&self) -> bool {
        let nearly = |count_max: usize| count_max - (count_max / 8).max(1);
        self.own.get() > nearly(self.own_max) as i64
            || self.all.load(Ordering::Relaxed) >= nearly(self.all_max)
    }

    fn is_reached(&self) -> bool {
        self.own.get() >= self.own_max as i64 || self.all.load(Ordering::Relaxed) >= self.all_max
    }
}

/// Counts a connection while it is open.
struct Permit(Rc<ConnectionLimit>);

impl Permit {
    fn new(limit: &Rc<ConnectionLimit>) -> Self {
        limit.own.add(1);
        limit.all.fetch_add(1, Ordering::Relaxed);
        Self(limit.clone())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.own.add(-1);
        let before = self.0.all.fetch_sub(1, Ordering::Relaxed);
        assert!(before > 0, "each connection was counted");
    }
}

pub(crate) async fn shutdown_requested(mut shutdown: Shutdown) {
    // An error means that the handle was dropped, which also shuts the gateway down.
    let _ = shutdown.wait_for(|is_down| *is_down).await;
}

/// Runs `serve` in a task for each connection. After a shutdown, returns when the last task has ended.
pub(crate) async fn accept<F: Future<Output = ()> + 'static>(
    listener: TcpListener,
    limit: ConnectionLimit,
    shutdown: Shutdown,
    serve: impl Fn(TcpStream, Client) -> F,
) {
    let (limit, mut tasks, mut refused_count) = (Rc::new(limit), JoinSet::new(), 0u64);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = shutdown_requested(shutdown.clone()) => break,
        };
        while tasks.try_join_next().is_some() {}
        match accepted {
            Ok(_) if limit.is_reached() => {
                refused_count += 1;
                if refused_count.is_power_of_two() {
                    let count = limit.own.get();
                    tracing::warn!(
                        count,
                        refused_count,
                        "too many client connections; closing new connections immediately"
                    );
                }
            }
            Ok((stream, address)) => {
                // If the socket is already closed, the first read reports it.
                let _ = stream.set_nodelay(true);
                let permit = Permit::new(&limit);
                let served = serve(stream, Client { address: address.ip(), certificate: None });
                tasks.spawn_local(async move {
                    served.await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a client connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
    drop(listener);
    while tasks.join_next().await.is_some() {}
}

/// Performs the TLS handshake and records the client's certificate. Returns `None` if it fails or times out.
pub(crate) async fn handshake(
    acceptor: TlsAcceptor,
    stream: TcpStream,
    client: &mut Client,
) -> Option<TlsStream<TcpStream>> {
    let result = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await.ok()?;
    let stream = result
        .inspect_err(|error| tracing::debug!(address = %client.address, "TLS handshake failed: {error}"))
        .ok()?;
    client.certificate = tls::client_name(stream.get_ref().1);
    Some(stream)
}
