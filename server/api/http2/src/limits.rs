//! What a peer may take.

use http::{HeaderName, HeaderValue};

/// Bounds of one connection.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Requests under way.
    pub stream_count_max: u32,
    /// Data of one request that was not released yet, bytes.
    pub stream_window_bytes: u32,
    /// Headers of one request: names, values and 32 for each.
    pub header_bytes_max: usize,
    /// Header fields that most answers have: they are sent whole once. At most 16.
    pub repeated_fields: &'static [(HeaderName, HeaderValue)],
}
