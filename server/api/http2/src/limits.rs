//! Resource limits that the server imposes on a client.

use http::{HeaderName, HeaderValue};

/// The limits of one connection.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum number of concurrent streams.
    pub stream_count_max: u32,
    /// The receive window of a stream: the maximum amount of request data that has not been released.
    pub stream_window_bytes: u32,
    /// The maximum header list size: names and values, plus 32 bytes per field.
    pub header_bytes_max: usize,
    /// Fields that most responses contain, which are added to the HPACK dynamic table. At most 16.
    pub repeated_fields: &'static [(HeaderName, HeaderValue)],
}
