//! Counters of hubs and listeners since the start.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters of one hub; see [`crate::PeerHub::counters`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HubCounters {
    /// Outbound connections that were established.
    pub connected: u64,
    /// Outbound connection attempts that failed.
    pub connect_failures: u64,
    /// Inbound connections, received from the listener.
    pub adopted: u64,
    /// Inbound connections that a newer one of the same sender replaced.
    pub replaced: u64,
    /// Second outbound connections to the same shard, which were merged with the first.
    pub joined: u64,
    /// Established outbound connections that were lost.
    pub lost: u64,
    /// Inbound connections that ended, on either side.
    pub ended: u64,
    /// Connections closed because of a protocol violation or a wrong checksum.
    pub corrupted: u64,
    /// Connections closed because the peer sent or received nothing for too long.
    pub silent: u64,
    /// Connections closed because TLS rejected the certificate or its name.
    pub untrusted: u64,
    /// Connections on which another broker answered than expected.
    pub wrong_node: u64,
    /// Introductions that the gatekeeper refused.
    pub fenced: u64,
    /// Frames passed on between two other brokers.
    pub relayed: u64,
    /// Frames queued for sending.
    pub frames_sent: u64,
    /// Bytes of these frames, including headers.
    pub bytes_sent: u64,
    /// Send operations. Each contains all frames that were queued.
    pub sends: u64,
    /// Frames delivered to the caller.
    pub frames_received: u64,
    /// Bytes received.
    pub bytes_received: u64,
    /// Frames rejected because the queue was full.
    pub refused: u64,
    /// Queued bytes that were dropped with lost connections.
    pub dropped_bytes: u64,
}

/// Counters of the listener.
#[derive(Debug, Default)]
pub struct ListenerCounters {
    /// Connections accepted.
    pub accepted: AtomicU64,
    /// Connections handed over to a shard.
    pub handed_over: AtomicU64,
    /// Connections closed because of an invalid hello, or one for another broker.
    pub bad_hello: AtomicU64,
    /// Connections closed because TLS rejected the certificate or its name.
    pub untrusted: AtomicU64,
    /// Connections closed because no hello came in time.
    pub late: AtomicU64,
    /// Connections closed because the shard's queue was full.
    pub refused: AtomicU64,
}

impl ListenerCounters {
    pub(crate) fn add(counter: &AtomicU64) {
        counter.fetch_add(1, Ordering::Relaxed);
    }
}
