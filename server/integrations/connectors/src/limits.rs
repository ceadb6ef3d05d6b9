//! The limits of connectors.

use std::time::Duration;

/// The upper bound of both concurrency settings.
pub const CONNECTOR_CONCURRENCY_MAX: usize = 16_384;
/// By default, one destination may use this fraction of the concurrency.
pub const DESTINATION_SHARE_DIVISOR: usize = 8;

/// The upper bound of that setting, which is the size of the largest document.
pub const CONNECTOR_RESPONSE_BYTES_MAX: usize = 48 << 20;
/// A shorter part of a secret base URL, such as `/api/v2`, is not masked on its own.
pub const MASKED_URL_PART_BYTES_MIN: usize = 16;
/// The number of idle connections, for all destinations together. A lower concurrency setting lowers it.
pub const IDLE_CONNECTION_COUNT_MAX: usize = 256;

/// How long `tidemill connectors` waits for a response of the broker. It exceeds the broker's own timeouts.
pub const BROKER_RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
/// The upper bound of the time that a shutdown waits for running calls, in seconds.
pub const CONNECTOR_STOP_SECONDS_MAX: usize = 3_600;
/// The number of threads that run connectors.
pub const CONNECTOR_THREAD_COUNT_MAX: usize = 4;
/// The number of threads for blocking work, such as name resolution.
pub const CONNECTOR_BLOCKING_THREAD_COUNT_MAX: usize = 256;

/// The timeout of an activated job, unless its model sets `jobTimeout`. It is renewed while the call runs.
pub const REST_JOB_TIMEOUT: Duration = Duration::from_secs(15);
/// A shorter `jobTimeout` is raised to this.
pub const REST_JOB_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The number of jobs in one activation.
pub const REST_ACTIVATION_COUNT_MAX: usize = 256;
/// The number of concurrent activations per topic. A topic with fewer partitions has one per partition.
pub const REST_POLL_COUNT_MAX: usize = 4;
/// The number of attempts for a request to the broker about a job.
pub const BROKER_ATTEMPT_COUNT_MAX: u32 = 20;
/// How long a job waits for room in this process, or at its destination, before it is returned to the broker.
pub const ROOM_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a job may take until its call starts. Its first renewal must still precede the timeout of its activation.
pub const PREPARATION_TIME_MAX: Duration = Duration::from_secs(7);
/// How often a running call checks that its job still exists.
pub const CANCELLATION_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The size of the variables that a job produces, as JSON.
pub const CONNECTOR_RESULT_BYTES_MAX: usize = 3 << 19;
/// Error messages are cut to this length.
pub const CONNECTOR_MESSAGE_CHARS_MAX: usize = 6_000;
/// The size of all documents in one request.
pub const REQUEST_DOCUMENT_BYTES_MAX: usize = 48 << 20;
/// The number of documents in one request.
pub const REQUEST_DOCUMENT_COUNT_MAX: usize = 100;
/// The number of headers in a request.
pub const REQUEST_HEADER_COUNT_MAX: usize = 200;
/// The number of cached OAuth tokens.
pub const OAUTH_TOKEN_COUNT_MAX: usize = 1_000;
/// The number of cached sets of TLS certificates and keys.
pub const CLIENT_TLS_COUNT_MAX: usize = 100;
/// The number of PBKDF2 iterations of an encrypted private key.
pub const KEY_ITERATION_COUNT_MAX: u32 = 2_000_000;
/// The product of the scrypt parameters N, r and p of an encrypted private key. It needs up to 32 MiB of memory.
pub const KEY_SCRYPT_COST_MAX: u64 = 1 << 18;
/// The memory for parsed expressions, per thread.
pub const CACHED_EXPRESSION_BYTES_MAX: usize = 2 << 20;
/// The number of elements per topic whose analyzed input mappings are cached.
pub const CACHED_ELEMENT_COUNT_MAX: usize = 1_000;
/// The number of alternatives in a URL expression that are analyzed separately.
pub const URL_ALTERNATIVE_COUNT_MAX: usize = 32;
/// The text that the analysis of one element may copy. It limits input mappings that refer to each other.
pub const URL_ANALYSIS_BYTES_MAX: usize = 1 << 20;

/// The upper bound of that setting.
pub const WEBHOOK_BODY_BYTES_MAX: usize = 16 << 20;
/// The size of the bodies of all webhook requests in progress. One webhook can use at most half of it.
pub const WEBHOOK_BUFFERED_BYTES_MAX: usize = 64 << 20;
/// A JSON body may have one object or array for this many bytes of the size limit.
pub const WEBHOOK_BYTES_PER_CONTAINER: usize = 20;
/// The weight of a JSON body is multiplied by this, because its delivery keeps several parsed copies.
pub const WEBHOOK_PARSED_FACTOR: usize = 8;
/// The most that a parsed body counts as. A webhook has room for only one of this size.
pub const WEBHOOK_PARSED_BYTES_MAX: usize = 20 << 20;
/// The number of bytes that are read from the body of a refused request before its connection is closed.
pub const WEBHOOK_DISCARDED_BYTES_MAX: usize = 32 << 20;
/// The size limit of the request line and the headers of a webhook request.
pub const WEBHOOK_HEADER_BYTES_MAX: usize = 64 << 10;
/// The number of fields in a form or a query.
pub const WEBHOOK_FIELD_COUNT_MAX: usize = 10_000;
/// The number of files in a webhook request.
pub const WEBHOOK_FILE_COUNT_MAX: usize = 100;
/// The upper bound of that setting.
pub const WEBHOOK_RATE_MAX: usize = 1_000_000;
/// The number of busy webhooks that have a rate limit of their own. Further ones share one.
pub const WEBHOOK_RATE_ADDRESS_COUNT_MAX: usize = 10_000;
/// The number of connections of webhook senders.
pub const WEBHOOK_CONNECTION_COUNT_MAX: usize = 1_024;
/// How long such a connection may be idle, including the time for the headers of its next request.
pub const WEBHOOK_IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// The age at which such a connection is closed after its current request.
pub const WEBHOOK_CONNECTION_TIME_MAX: Duration = Duration::from_secs(600);
/// The time for a TLS handshake, for the body of a refused request, and for headers while there are many connections.
pub const WEBHOOK_BUSY_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for the body of a webhook request.
pub const WEBHOOK_BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a synchronous webhook waits for its instance to complete.
pub const WEBHOOK_RESULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of JSON Web Key Sets in the cache.
pub const WEBHOOK_KEY_SET_COUNT_MAX: usize = 256;
/// The age at which a key set is fetched again.
pub const WEBHOOK_KEY_SET_REFRESH_AGE: Duration = Duration::from_secs(600);
/// The age up to which a key set is used while its URL is unavailable.
pub const WEBHOOK_KEY_SET_AGE_MAX: Duration = Duration::from_secs(3600);
/// The minimal time between two requests for a key set.
pub const WEBHOOK_KEY_FETCH_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of a request for a key set.
pub const WEBHOOK_KEY_FETCH_TIMEOUT: Duration = Duration::from_secs(10);
