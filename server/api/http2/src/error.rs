//! Errors of the protocol.

use thiserror::Error;

/// Why a stream or a connection ends, as the protocol numbers it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u32)]
pub enum ErrorCode {
    /// It is over.
    NoError = 0,
    /// The peer broke a rule.
    ProtocolError = 1,
    /// We failed.
    InternalError = 2,
    /// More data came than was allowed.
    FlowControlError = 3,
    /// A frame for a stream that has ended.
    StreamClosed = 5,
    /// A frame has a size that its kind cannot have.
    FrameSizeError = 6,
    /// Nothing was done for the request.
    RefusedStream = 7,
    /// Nobody needs the answer.
    Cancel = 8,
    /// Headers cannot be decoded.
    CompressionError = 9,
    /// The peer does what only attackers do.
    EnhanceYourCalm = 11,
}

/// A connection that cannot go on. What tells the peer so is in the output.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("{what}")]
pub struct ConnectionError {
    /// What the peer is told.
    pub code: ErrorCode,
    /// What it did.
    pub what: &'static str,
}

impl ConnectionError {
    pub(crate) fn protocol(what: &'static str) -> Self {
        Self { code: ErrorCode::ProtocolError, what }
    }

    pub(crate) fn size(what: &'static str) -> Self {
        Self { code: ErrorCode::FrameSizeError, what }
    }
}
