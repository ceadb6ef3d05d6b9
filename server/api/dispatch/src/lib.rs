//! Sends commands and queries to partitions, for all transports.
//!
//! ```text
//!   Command and RequestContext ─▶ call ─▶ authorization ─▶ topic, partition ─▶ ring ─▶ shard ─▶ ring ─▶ Event
//! ```
//!
//! Each gateway thread has its own [`PendingRequests`], a synchronous state machine, and a pair of byte rings with every
//! shard. The futures and streams of this crate only wait for it, so the simulator can run the same logic.
//!
//! A shard must:
//! - respond to every [`Command`](tidemill_record::frame::FrameKind::Command) that has a request id (not -1) with one
//!   `Answer` or one `Refusal`, on the ring to the thread that sent it. Request and stream ids have the thread's number in
//!   their top 16 bits. A `Refusal` means that nothing was appended: after RESOURCE_EXHAUSTED or UNAVAILABLE, a command
//!   that may go to any partition is sent to the next one. A rejection has the command's `intent` and `value_type`;
//! - send every thread a `JobsAvailable` for each job that becomes activatable and that no stream takes, after the
//!   responses to earlier commands;
//! - push no more jobs to a stream than its credit allows, and forget the stream at `StreamClose`. A negative credit
//!   removes all credit until the stream is opened again. Undelivered jobs come back as JOB YIELD commands without a
//!   request id;
//! - respond to `Query` with `QueryAnswer`.
//!
//! Fault model: clients are untrusted, so sizes, counts and time are bounded and no input causes a panic. Shards are part
//! of this process: an unreadable frame is logged and dropped, and if a shard exits its open requests fail with ABORTED.

mod authorization;
mod call;
pub mod commands;
mod context;
mod deletion;
pub mod error;
mod event;
pub mod hints;
mod job_poll;
mod job_stream;
mod metrics;
mod open_streams;
mod placement;
mod pump;
mod query;
mod requests;
pub mod route;
pub mod simulated;
pub mod tenant;
pub mod topics;
pub mod variables;

pub use call::call;
pub use context::{CallOptions, HINTS_HEADER, PLACEMENT_HEADER, RequestContext, TOPIC_HEADER};
pub use error::{ApiError, ErrorCode};
pub use event::{Event, JobBatch, activated_job_keys};
pub use job_poll::JobPoll;
pub use job_stream::JobStream;
pub use metrics::GatewayMetrics;
pub use open_streams::{OpenStreams, StreamInfo};
pub use pump::{ShardLink, start};
pub use query::{QueryResponse, query, query_key};
pub use requests::{
    ChunkJobs, JobEncoder, PROBE_MS_DEFAULT, PendingRequests, PlacementSettings, PushedJob, RequestsConfig,
    thread_local,
};
