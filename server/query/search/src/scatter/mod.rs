//! Scatter-gather: sends a search to the brokers that have its data, and merges their parts.

mod draining;
mod history;
mod messages;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_cluster::ClusterView;
use tidemill_cluster::peer_rpc::{CallError, PeerRequest, PeerRpc};
use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;
use tidemill_core::time::Clock;

use crate::limits::{SEARCH_TIME_MAX, SEARCH_WAIT_MAX};
pub use history::{HistorySearch, LocalHistory};

/// The time in which a peer catches up with its log, searches and sends its part.
const PEER_TIMEOUT: Duration =
    SEARCH_WAIT_MAX.saturating_add(SEARCH_TIME_MAX).saturating_add(Duration::from_millis(500));
/// How long a peer is skipped after a timeout.
const BACKOFF_NS: u64 = 10_000_000_000;

/// Sends searches to other brokers.
pub struct PeerClient {
    /// The cluster.
    pub view: Arc<ClusterView>,
    /// The clock of deadlines.
    pub clock: Clock,
    /// `None` for a standalone broker.
    pub rpc: Option<Arc<PeerRpc>>,
    /// The end of each peer's backoff, on the monotonic clock.
    backoff: Mutex<HashMap<BrokerId, u64>>,
}

impl PeerClient {
    /// `rpc` is `None` for a standalone broker.
    pub fn new(view: Arc<ClusterView>, clock: Clock, rpc: Option<Arc<PeerRpc>>) -> Self {
        Self { view, clock, rpc, backoff: Mutex::default() }
    }

    /// The deadline for requests that are sent now, on the monotonic clock.
    pub fn deadline_ns(&self) -> u64 {
        self.clock.monotonic_ns() + PEER_TIMEOUT.as_nanos() as u64
    }

    fn is_available(&self, broker: BrokerId) -> bool {
        let backoff = locked(&self.backoff);
        let is_skipped = backoff.get(&broker).is_some_and(|end_ns| self.clock.monotonic_ns() < *end_ns);
        self.rpc.is_some() && !is_skipped && self.view.is_reachable_broker(broker)
    }

    /// Sends a request now. The returned function waits for its response, and returns `None` if there is none.
    pub fn send<R: PeerRequest>(
        &self,
        broker: BrokerId,
        request: &R,
        deadline_ns: u64,
    ) -> impl FnOnce() -> Option<R::Response> + use<'_, R> {
        let call =
            self.rpc.as_ref().filter(|_| self.is_available(broker)).map(|rpc| rpc.call(broker, request));
        // A broker that has just started suspects its peers, and may lose its first requests while it connects.
        let was_alive = self.view.is_alive(broker);
        move || {
            let timeout = Duration::from_nanos(deadline_ns.saturating_sub(self.clock.monotonic_ns()));
            match call?.wait(timeout) {
                Ok(response) => return Some(response),
                Err(CallError::Refused | CallError::Disconnected) => {}
                Err(CallError::TimedOut) if !was_alive => {}
                Err(error @ CallError::Unreadable(_)) => {
                    tracing::warn!(%broker, "search on a peer failed: {error}")
                }
                Err(CallError::TimedOut) => {
                    tracing::info!(%broker, "search on a peer timed out; skipping it for 10 s");
                    let end_ns = self.clock.monotonic_ns() + BACKOFF_NS;
                    locked(&self.backoff).insert(broker, end_ns);
                }
            }
            None
        }
    }
}
