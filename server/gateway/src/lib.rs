//! The gateway threads, which accept connections and run the APIs in `server/api`.
//!
//! ```text
//!   socket ─▶ TLS ─┬─▶ tidemill-grpc ─┬─▶ tidemill-dispatch ─▶ rings ─▶ shards
//!                  └─▶ tidemill-rest ─┘
//! ```
//!
//! Each thread has a single-threaded runtime, its own listening socket on the shared gRPC address, and a pair of byte
//! rings with every shard. The first thread also serves HTTP.

mod connection;
mod gateway;
mod http_connection;
mod idle;
mod listen;
mod thread;

pub use gateway::{Gateway, GatewayConfig, GatewayHandle, GatewayThread, HttpParts, RestAddress, Security};
pub use listen::HandedSockets;
pub use tidemill_dispatch::{PlacementSettings, ShardLink};
