//! HPACK (RFC 7541): headers that refer to earlier ones.

mod decoder;
mod encoder;
mod huffman;
mod known;
mod request;
mod table;

pub(crate) use decoder::Decoder;
pub(crate) use encoder::Encoder;
pub(crate) use known::KnownBlocks;
pub(crate) use request::RequestEncoder;
pub(crate) use table::{Field, Name};

/// The size of a table of headers until it is agreed on otherwise, bytes.
pub(crate) const TABLE_BYTES: usize = 4096;
/// What a field takes beside its name and value.
pub(crate) const FIELD_BYTES: usize = 32;

/// A block of headers that cannot be decoded. The tables of both sides differ from then on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Undecodable;
