//! The framing of gRPC messages in an HTTP/2 stream.

use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message;

/// The prefix of each message: a compression flag and the length.
pub const GRPC_PREFIX_BYTES: usize = 5;

/// The header of a response with messages, and the trailer of a successful one.
pub(crate) static RESPONSE_FIELDS: [(HeaderName, HeaderValue); 2] = [
    (http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc")),
    (HeaderName::from_static("grpc-status"), HeaderValue::from_static("0")),
];

/// A map with one of [`RESPONSE_FIELDS`].
pub(crate) fn response_field(index: usize) -> HeaderMap {
    HeaderMap::from_iter([RESPONSE_FIELDS[index].clone()])
}

/// Appends the prefix of an uncompressed message.
pub(crate) fn put_prefix(byte_count: usize, out: &mut Vec<u8>) {
    let byte_count = u32::try_from(byte_count).expect("messages are bounded");
    out.push(0);
    out.extend_from_slice(&byte_count.to_be_bytes());
}

/// Encodes a message with its prefix.
pub fn encoded_message(message: &impl Message) -> Vec<u8> {
    let length = message.encoded_len();
    let mut bytes = Vec::with_capacity(GRPC_PREFIX_BYTES + length);
    put_prefix(length, &mut bytes);
    message.encode(&mut bytes).expect("a vector grows");
    bytes
}
