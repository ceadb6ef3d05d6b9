//! Bounds of this crate, in addition to those of `core::limits`.

use tidemill_core::limits::{BATCH_BYTES_MAX, FRAME_OVERHEAD_BYTES_MAX, IO_DEPTH};

/// Maximum body of a frame: the largest log entry with its message.
pub const BODY_BYTES_MAX: usize = BATCH_BYTES_MAX + FRAME_OVERHEAD_BYTES_MAX;
/// Size of the buffers that collect frames. Each buffer is one send.
pub const CHUNK_BYTES: usize = 64 * 1024;
/// Maximum number of send buffers that a hub keeps for reuse.
pub const SPARE_CHUNK_COUNT_MAX: usize = 64;
/// The same for larger buffers, for frames above [`CHUNK_BYTES`].
pub const SPARE_LARGE_COUNT_MAX: usize = 2;
/// Maximum length of one receive, unless a frame is larger.
pub const RECEIVE_BYTES: usize = 128 * 1024;
/// Maximum length of one receive with TLS: slightly more than a TLS record.
pub const TLS_RECEIVE_BYTES: usize = 20 * 1024;
/// Maximum length of one send with TLS.
pub const TLS_SEND_BYTES: usize = 80 * 1024;
/// Maximum number of queued bytes per connection. Further frames are rejected.
pub const QUEUE_BYTES_MAX: usize = 2 * (BODY_BYTES_MAX + super::frame::HEADER_BYTES);
/// Maximum number of connections of one hub, in both directions.
pub const LINK_COUNT_MAX: usize = IO_DEPTH / 4;
/// Maximum number of brokers with known addresses.
pub const PEER_COUNT_MAX: usize = 1024;
/// Maximum number of addresses per broker.
pub const ADDRESS_COUNT_MAX: usize = 8;
/// Maximum number of connections to one broker whose shard is not yet known.
pub const UNRESOLVED_COUNT_MAX: usize = 16;
/// Maximum number of connections from which the listener expects a hello.
pub const PENDING_HELLO_COUNT_MAX: usize = 64;
/// Maximum number of sockets between the listener and one shard.
pub const ADOPTION_COUNT_MAX: usize = 64;
/// Maximum body of the response to an inquiry.
pub const INQUIRY_RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// Node ids from this one on are contact points: addresses whose broker is not yet known.
pub const CONTACT_NODE_FIRST: u32 = 0x8000_0000;

/// Interval of keep-alives on an idle connection.
pub const KEEP_ALIVE_NS: u64 = 500_000_000;
/// A connection is congested if it keeps receiving for this time, and every receive ends within a frame.
pub const CONGESTION_NS: u64 = 100_000_000;
/// A connection without received data for this time is closed.
pub const SILENCE_NS_MAX: u64 = 3_000_000_000;
/// Maximum time until a new connection is welcomed.
pub const CONNECT_NS_MAX: u64 = 2_000_000_000;
/// Maximum time for one send.
pub const SEND_NS_MAX: u64 = 10_000_000_000;
/// First delay before a reconnect. It doubles with each failure.
pub const BACK_OFF_NS_MIN: u64 = 20_000_000;
/// Maximum delay before a reconnect.
pub const BACK_OFF_NS_MAX: u64 = 2_000_000_000;
/// Maximum time until the hello.
pub const HELLO_NS_MAX: u64 = 2_000_000_000;

const _: () = {
    assert!(BODY_BYTES_MAX + super::frame::HEADER_BYTES <= QUEUE_BYTES_MAX, "any frame fits an empty queue");
    assert!(BODY_BYTES_MAX < u32::MAX as usize, "a frame's length has 32 bits");
    assert!(KEEP_ALIVE_NS * 3 <= SILENCE_NS_MAX, "one late keep-alive does not close a connection");
    assert!(BACK_OFF_NS_MIN > 0, "the back-off can grow");
    assert!(LINK_COUNT_MAX <= 1 << 16, "a token has 16 bits for the connection");
    assert!(UNRESOLVED_COUNT_MAX < LINK_COUNT_MAX, "one broker does not take all connections");
};
