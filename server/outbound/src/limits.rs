//! The limits of the HTTP client.

use std::time::Duration;

/// A larger body counts as large.
pub const SMALL_BODY_BYTES_MAX: usize = 256 << 10;
/// The number of large responses that are held in memory at a time.
pub const LARGE_BODY_COUNT_MAX: usize = 16;
/// The share of that limit for one destination. The same limit applies to requests with documents.
pub const DESTINATION_LARGE_BODY_COUNT_MAX: usize = 4;
/// The size limit of the status line and the headers of a response.
pub const RESPONSE_HEADER_BYTES_MAX: usize = 64 << 10;
/// The number of headers in a response.
pub const RESPONSE_HEADER_COUNT_MAX: usize = 200;
/// The number of redirects that one request follows.
pub const REDIRECT_COUNT_MAX: usize = 10;
/// The default timeout for connecting, and for each read.
pub const HTTP_TIMEOUT_DEFAULT: Duration = Duration::from_secs(20);
/// The default duration of a request including its redirects, whatever its other timeouts are.
pub const HTTP_CALL_TIME_MAX: Duration = Duration::from_secs(3600);
/// An idle connection is not reused after this time. Many servers close theirs after five seconds.
pub const IDLE_CONNECTION_TIME_MAX: Duration = Duration::from_secs(4);
/// The longest `Retry-After` that is honored.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// The number of content codings that are applied to one response.
pub const CODING_COUNT_MAX: usize = 3;
