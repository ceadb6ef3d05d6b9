//! The gateway threads, which accept client connections and run the APIs in `server/api`.
//!
//! The broker starts a [`Gateway`] from a [`GatewayConfig`] and controls it through a [`GatewayHandle`]. This crate
//! handles sockets, TLS, connection limits and graceful shutdown. `docs/internals/gateway.md` explains the design.
//!
//! ```text
//!   socket ─▶ TLS ─┬─▶ tidemill-grpc ─┬─▶ tidemill-dispatch ─▶ rings ─▶ shards
//!                  └─▶ tidemill-rest ─┘
//! ```
//!
//! Each thread has a single-threaded Tokio runtime, its own listening socket on the shared gRPC address, and a pair of
//! rings to every shard. The first thread also serves HTTP.

mod connection;
mod endpoint;
mod gateway;
mod http_connection;
mod idle;
mod listen;
mod local;
mod thread;

pub use gateway::{Gateway, GatewayConfig, GatewayHandle, GatewayThread, HttpParts, RestAddress, Security};
pub use listen::HandedSockets;
pub use local::LocalClient;
pub use tidemill_dispatch::{PlacementSettings, ShardLink};
