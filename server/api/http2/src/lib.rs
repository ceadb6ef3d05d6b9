//! A sans-I/O implementation of HTTP/2 (RFC 9113), optimized for many small requests.
//!
//! [`Connection`] is the server side, which `tidemill-grpc` uses, and [`ClientConnection`] is the client side, which
//! the load generator uses. Neither uses sockets, tasks or clocks. The caller passes in the received bytes, handles the
//! resulting [`Event`]s, and writes the output buffer to the socket.
//!
//! ```text
//!   socket ─▶ Connection::receive ─▶ events ─▶ handlers
//!   socket ◀─ Connection::output ◀─ respond, send, finish ◀─┘
//! ```
//!
//! # Performance
//!
//! - Frames are parsed in place.
//! - Clients send the same headers repeatedly. A header block is not decoded again if it has been seen since the HPACK
//!   table last changed, and the caller's parsed form of it is cached as well.
//! - All pending responses share one buffer, so they can be sent with a single write.
//!
//! # Invariants
//!
//! - Memory use is bounded regardless of what a client sends. [`Limits`] restricts the input, and the caller stops
//!   reading while the output buffer is full.
//! - An [`OnWritten`] callback is either invoked after the socket has accepted its data or dropped.

mod client;
mod connection;
mod error;
mod frame;
mod head;
mod hpack;
mod limits;
mod output;
mod receiving;
mod sending;
mod stream;

pub use client::{ClientConnection, ClientEvent, ResponseEnd};
pub use connection::{Connection, Event, Received};
pub use error::{ConnectionError, ErrorCode};
pub use head::Head;
pub use limits::Limits;
pub use output::OnWritten;
pub use stream::StreamId;

#[cfg(test)]
mod tests;
