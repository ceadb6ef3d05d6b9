//! HTTP/2 error codes and connection errors.

use thiserror::Error;

/// The error code of a RST_STREAM or GOAWAY frame (RFC 9113, section 7).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u32)]
pub enum ErrorCode {
    /// A graceful shutdown.
    NoError = 0,
    /// The peer violated the protocol.
    ProtocolError = 1,
    /// An unexpected local error.
    InternalError = 2,
    /// The peer violated flow control.
    FlowControlError = 3,
    /// A frame arrived on a half-closed or closed stream.
    StreamClosed = 5,
    /// A frame has an invalid size.
    FrameSizeError = 6,
    /// The request was not processed, so it is safe to retry.
    RefusedStream = 7,
    /// The stream is no longer needed.
    Cancel = 8,
    /// A header block cannot be decoded.
    CompressionError = 9,
    /// The peer is generating excessive load.
    EnhanceYourCalm = 11,
}

/// An error that ends the connection. On the server side, the GOAWAY frame is already in the output buffer.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("{what}")]
pub struct ConnectionError {
    /// The error code for the GOAWAY frame.
    pub code: ErrorCode,
    /// A description of the violation.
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
