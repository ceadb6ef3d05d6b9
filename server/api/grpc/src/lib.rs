//! The gRPC API of Camunda 8 clients, with Zeebe's RPCs, messages, status codes and error texts.
//!
//! ```text
//!   socket ─▶ Session: HTTP/2 ─▶ Services: guard ─▶ the RPC's handler in `rpcs` ─▶ dispatch
//! ```
//!
//! Each RPC is declared once, in `rpcs.rs`. A small request that arrives complete takes the fast path, which bypasses
//! tonic. Large, slow and compressed requests reach the same handler through tonic.

mod call_headers;
mod calls;
mod client;
mod framing;
mod handler;
mod health;
mod jobs;
pub mod metadata;
pub mod proto;
mod request_body;
mod request_data;
mod request_headers;
pub mod requests;
mod response_body;
mod responses;
mod rpcs;
mod service;
mod session;
mod status;
#[cfg(test)]
mod tests;
mod woken;

pub use client::{Authorization, Client, InTopic};
pub use framing::{GRPC_PREFIX_BYTES, encoded_message};
pub use rpcs::operations;
pub use service::Services;
pub use session::serve;
