//! Routes commands and queries from the gRPC and HTTP APIs to partitions.
//!
//! An API handler passes a command and its [`RequestContext`] to [`call()`] and receives an [`Event`] or an
//! [`ApiError`]. [`JobPoll`] and [`JobStream`] deliver jobs to workers.
//!
//! ```text
//!   Command and RequestContext ─▶ call ─▶ authorization ─▶ topic, partition ─▶ ring ─▶ shard ─▶ ring ─▶ Event
//! ```
//!
//! Each gateway thread has a pair of rings to every shard and its own [`PendingRequests`], a synchronous state machine
//! that contains the request logic. The futures and streams in this crate only wait for that state machine, which
//! allows the simulator to run the same logic without an async runtime.
//!
//! # Contract with shards
//!
//! - A shard responds to every [`Command`](tidemill_record::frame::FrameKind::Command) that has a request ID (other
//!   than -1) with exactly one `Answer` or `Refusal`, on the ring to the thread that sent it. The top 16 bits of a
//!   request or stream ID identify that thread. A rejection carries the command's `intent` and `value_type`.
//! - A `Refusal` means that nothing was appended to the log. After `RESOURCE_EXHAUSTED` or `UNAVAILABLE`, a command
//!   that any partition can handle is retried on the next partition.
//! - When a job becomes activatable and is not pushed to a stream, the shard sends `JobsAvailable` to one thread. If
//!   the log entry also has a response, the notification precedes it on the same ring.
//! - A shard pushes no more jobs to a stream than its credit allows, and it removes the stream on `StreamClose`. A
//!   negative credit revokes all credit until the stream is reopened. The gateway returns undelivered jobs as
//!   `JOB YIELD` commands without a request ID.
//! - A shard responds to every `Query` with a `QueryAnswer`.
//!
//! # Fault model
//!
//! Clients are untrusted, so all sizes, counts and durations are bounded, and no input can cause a panic. Shards are
//! part of the same process. A frame that cannot be decoded is logged and dropped, and if a shard exits, its pending
//! requests fail with `ABORTED`.

pub mod auth;
mod authorization;
mod call;
pub mod commands;
mod context;
mod deletion;
pub mod error;
mod event;
pub mod global_listeners;
pub mod hints;
mod identity_store;
mod job_poll;
mod job_stream;
pub mod listener_job;
mod metrics;
mod open_streams;
mod placement;
mod pump;
mod query;
mod reason;
mod requests;
pub mod route;
pub mod simulated;
pub mod tenant;
pub mod topics;
pub mod variables;

pub use call::{call, call_blocking};
pub use context::{
    CallOptions, HINTS_HEADER, IDEMPOTENCY_HEADER, PLACEMENT_HEADER, RequestContext, TOPIC_HEADER,
};
pub use deletion::{Deletion, FormerResource, HistoryOperation, ResourceHistory, delete_resource};
pub use error::{ApiError, ErrorCode, JOB_HEADER};
pub use event::{Event, JobBatch, activated_job_keys};
pub use identity_store::IdentityStore;
pub use job_poll::{CollectedJobs, JobPoll};
pub use job_stream::JobStream;
pub use metrics::GatewayMetrics;
pub use open_streams::{OpenStreams, StreamInfo};
pub use pump::{ShardLink, start};
pub use query::{QueryResponse, query, query_key, query_page};
pub use reason::{REASON_HEADER, Reason};
pub use requests::{
    ChunkJobs, JobAvailability, JobEncoder, PROBE_MS_DEFAULT, PendingRequests, PlacementSettings, PushedJob,
    RequestsConfig, thread_local,
};
pub use tidemill_outbound::json_size::{JsonSize, VALUE_COUNT_MAX};
