//! The gRPC API for Camunda 8 clients. It implements Zeebe's RPCs, messages, status codes and error messages.
//!
//! A gateway thread calls [`serve`] for each connection. [`Services`] authorizes each call and invokes its handler,
//! which sends a command through `tidemill-dispatch`. The crate also contains the generated [`proto`] messages and a
//! [`Client`] for the command line and the tools.
//!
//! ```text
//!   socket ─▶ Session: HTTP/2 ─▶ Services: guard ─▶ the RPC's handler in `rpcs` ─▶ dispatch
//! ```
//!
//! Each RPC is declared once, in `rpcs.rs`. A small request that arrives in one piece takes a fast path that bypasses
//! tonic. Large, slow and compressed requests reach the same handler through tonic.

mod call_headers;
mod calls;
mod client;
mod codec;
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
