//! HTTP/2 (RFC 9113) for servers whose requests are many and small, and for their clients. There is no socket, no task and
//! no time in here: the owner hands over the bytes that came, gets events, and writes what lies in the output.
//!
//! ```text
//!   socket ─▶ Connection::receive ─▶ events ─▶ the work
//!   socket ◀─ Connection::output ◀─ respond, send, finish ◀─┘
//! ```
//!
//! What makes it cheap
//! - Frames are read where they lie.
//! - Clients repeat their headers. A block that was seen since their table last changed is not decoded again, and what the
//!   owner made of it is there still.
//! - All answers of a turn lie in one buffer and take one write.
//!
//! Invariants
//! - Whatever a client sends, memory is bounded: by [`Limits`], and because the owner reads no more while the output is full.
//! - A passenger (see [`OnWritten`]) arrives when the socket has taken its data, or is dropped.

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

pub use client::{Answer, ClientConnection, Ending};
pub use connection::{Connection, Event, Received};
pub use error::{ConnectionError, ErrorCode};
pub use head::Head;
pub use limits::Limits;
pub use output::OnWritten;
pub use stream::StreamId;

#[cfg(test)]
mod tests;
