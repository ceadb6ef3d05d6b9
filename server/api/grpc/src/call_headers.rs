//! The parsed headers of a call. Clients repeat their headers, so one value serves many calls.

use std::time::Duration;

use tidemill_core::limits::SMALL_REQUEST_BYTES;
use tidemill_dispatch::{ApiError, CallOptions, auth};
use tidemill_http2::Head;
use tonic::Status;

use crate::framing::GRPC_PREFIX_BYTES;
use crate::handler::Rpc;
use crate::request_headers::{self, NotGrpc};
use crate::rpcs::RPCS;

pub(crate) struct CallHeaders {
    pub(crate) head: Head,
    pub(crate) not_grpc: Option<NotGrpc>,
    pub(crate) timeout: Result<Option<Duration>, Status>,
    pub(crate) options: Result<CallOptions, ApiError>,
    /// `None` for an unknown path.
    pub(crate) rpc: Option<&'static Rpc>,
    pub(crate) is_proxied: bool,
    has_fast_path: bool,
}

impl CallHeaders {
    pub(crate) fn new(head: Head) -> Self {
        let is_plain = head.headers.get("grpc-encoding").is_none_or(|encoding| encoding == "identity");
        let (not_grpc, rpc) = (NotGrpc::of(&head), RPCS.get(head.uri.path()));
        let has_fast_path = is_plain && not_grpc.is_none() && rpc.is_some_and(|rpc| rpc.fast.is_some());
        let timeout = if not_grpc.is_none() { request_headers::timeout(&head.headers) } else { Ok(None) };
        let (options, is_proxied) = (CallOptions::parse(&head.headers), auth::is_proxied(&head.headers));
        Self { options, not_grpc, timeout, rpc, is_proxied, has_fast_path, head }
    }

    /// Whether a request body takes the fast path: it is one small, complete and uncompressed message.
    pub(crate) fn is_fast(&self, body: &[u8]) -> bool {
        let is_plain = body.split_first_chunk::<GRPC_PREFIX_BYTES>().is_some_and(
            |([is_compressed, length @ ..], message)| {
                *is_compressed == 0 && u32::from_be_bytes(*length) as usize == message.len()
            },
        );
        is_plain && self.has_fast_path && body.len() <= SMALL_REQUEST_BYTES
    }

    /// Whether an incomplete body may still take the fast path.
    pub(crate) fn may_become_fast(&self, body: &[u8]) -> bool {
        let is_small = body.first_chunk::<GRPC_PREFIX_BYTES>().is_none_or(|[_, length @ ..]| {
            u32::from_be_bytes(*length) as usize <= SMALL_REQUEST_BYTES - GRPC_PREFIX_BYTES
        });
        self.has_fast_path && is_small && body.len() <= SMALL_REQUEST_BYTES
    }
}
