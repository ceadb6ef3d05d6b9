//! Validates the headers that the gRPC protocol defines for a request
//! (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).

use std::time::Duration;

use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use tidemill_dispatch::error::invalid;
use tidemill_http2::Head;
use tonic::Status;

use crate::status::{deadline_passed, status};

/// Ten years. Longer timeouts are shortened, so that a deadline cannot overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(10 * 365 * 86_400);

/// An HTTP request that is not a gRPC call. It gets an HTTP error, because other clients take the 200 of a gRPC error
/// for success. The check also keeps web pages out: a browser sends `text/plain` to any site without a preflight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NotGrpc {
    pub(crate) status: StatusCode,
    pub(crate) body: &'static str,
}

impl NotGrpc {
    /// Returns `None` for a gRPC call.
    pub(crate) fn of(head: &Head) -> Option<Self> {
        let is_grpc = head.headers.get(CONTENT_TYPE).is_some_and(|value| is_grpc_type(value.as_bytes()));
        let (status, body) = match (is_grpc, head.method == Method::POST) {
            (true, true) => return None,
            (true, false) => (StatusCode::METHOD_NOT_ALLOWED, "gRPC calls must use the POST method\n"),
            (false, _) => (
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "this port serves gRPC only: the content type must be application/grpc\n",
            ),
        };
        Some(Self { status, body: if head.method == Method::HEAD { "" } else { body } })
    }

    pub(crate) fn headers(self) -> HeaderMap {
        let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("text/plain"))]);
        if self.status == StatusCode::METHOD_NOT_ALLOWED {
            headers.insert(ALLOW, HeaderValue::from_static("POST"));
        }
        headers
    }
}

/// `application/grpc`, optionally with a message format or parameters. gRPC-Web is a different protocol.
fn is_grpc_type(content_type: &[u8]) -> bool {
    const GRPC: &[u8] = b"application/grpc";
    content_type.split_at_checked(GRPC.len()).is_some_and(|(start, rest)| {
        start.eq_ignore_ascii_case(GRPC) && matches!(rest.first(), None | Some(b'+' | b';' | b' '))
    })
}

/// The value of `grpc-timeout`.
///
/// # Errors
/// The value is malformed or zero, so the call must not start.
pub(crate) fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, Status> {
    let Some(value) = headers.get("grpc-timeout") else { return Ok(None) };
    match value.to_str().ok().and_then(parse_timeout) {
        None => Err(status(invalid(
            "The header 'grpc-timeout' must be a number followed by one of the units H, M, S, m, u or n",
        ))),
        Some(Duration::ZERO) => Err(deadline_passed()),
        Some(timeout) => Ok(Some(timeout.min(TIMEOUT_MAX))),
    }
}

/// Accepts more than the eight digits that the protocol allows, because the meaning is clear.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let count: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(count.saturating_mul(3600)),
        "M" => Duration::from_secs(count.saturating_mul(60)),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_parsed_in_all_units() {
        for text in ["1H", "60M", "3600S", "3600000m", "3600000000u", "3600000000000n"] {
            assert_eq!(parse_timeout(text), Some(Duration::from_secs(3600)), "{text}");
        }
        for text in ["", "S", "5", "5s", "-5S", "1.5S", "5 S", "5µ", "99999999999999999999S"] {
            assert_eq!(parse_timeout(text), None, "{text}");
        }
    }
}
