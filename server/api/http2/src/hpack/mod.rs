//! HPACK header compression (RFC 7541).

mod cache;
mod decoder;
mod encoder;
mod huffman;
mod request;
mod table;

pub(crate) use cache::BlockCache;
pub(crate) use decoder::Decoder;
pub(crate) use encoder::Encoder;
pub(crate) use request::RequestEncoder;
pub(crate) use table::{Field, Name};

/// The initial maximum size of the dynamic table.
pub(crate) const TABLE_BYTES: usize = 4096;
/// The overhead of a table entry, in addition to its name and value (RFC 7541, section 4.1).
pub(crate) const ENTRY_OVERHEAD: usize = 32;

/// An invalid header block. It is fatal for the connection, because the dynamic tables are then out of sync.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct DecodeError;
