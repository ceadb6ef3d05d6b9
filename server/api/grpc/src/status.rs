//! Errors as gRPC statuses. The details repeat the text as a `google.rpc.Status`, unless it is too long to be sent twice.

use bytes::Bytes;
use prost::Message;
use tidemill_dispatch::{ApiError, ErrorCode, JOB_HEADER, REASON_HEADER};
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::metadata::INSTANCE_METADATA;

/// Limit for the headers of an error response. nginx replaces larger ones with 502 (`grpc_buffer_size`, one page by
/// default). The limit of most clients is 8 KiB.
const HEADERS_BYTES_MAX: usize = 4096;
/// Reserved for header names, the code, the content type, the key of an instance, and HTTP/2's own overhead.
const OTHER_HEADERS_BYTES: usize = 400;
/// Limit for the percent-encoded text and the base64-encoded details together.
const TEXT_HEADER_BYTES_MAX: usize = HEADERS_BYTES_MAX - OTHER_HEADERS_BYTES;
/// Limit for the text of each cause.
const CAUSE_TEXT_BYTES_MAX: usize = 200;

/// `google.rpc.Status`.
#[derive(Clone, PartialEq, Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Clone, PartialEq, Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// The status for an error.
#[cold]
pub(crate) fn status(error: impl Into<ApiError>) -> Status {
    let ApiError { code, reason, message, causes, instance_key, job_key } = error.into();
    let (code, message) = (code as i32, shortened(message));
    let details = RpcStatus { code, message: message.clone(), details: causes.iter().map(cause).collect() }
        .encode_to_vec();
    let text_bytes: usize = message.chars().map(percent_encoded_bytes).sum();
    // People read the text, so it has priority.
    let details_fit = text_bytes + details.len().div_ceil(3) * 4 <= TEXT_HEADER_BYTES_MAX;
    let details = if details_fit { details.into() } else { Bytes::new() };
    let mut status = Status::with_details(Code::from_i32(code), message, details);
    let metadata = status.metadata_mut();
    metadata.insert(REASON_HEADER, MetadataValue::from_static(reason.name()));
    for (name, key) in [(INSTANCE_METADATA, instance_key), (JOB_HEADER, job_key)] {
        if let Some(key) = key {
            metadata.insert(name, key.into());
        }
    }
    status
}

fn cause(error: &ApiError) -> Any {
    let message = cut(&error.message, char::len_utf8, CAUSE_TEXT_BYTES_MAX).to_owned();
    let inner = RpcStatus { code: error.code as i32, message, details: Vec::new() };
    Any { type_url: "type.googleapis.com/google.rpc.Status".to_owned(), value: inner.encode_to_vec() }
}

/// Cuts a text that does not fit into the headers, and marks the cut.
fn shortened(text: String) -> String {
    const MARK: &str = " ...";
    if cut(&text, percent_encoded_bytes, TEXT_HEADER_BYTES_MAX).len() == text.len() {
        return text;
    }
    let mark_bytes: usize = MARK.chars().map(percent_encoded_bytes).sum();
    cut(&text, percent_encoded_bytes, TEXT_HEADER_BYTES_MAX - mark_bytes).to_owned() + MARK
}

/// Size of a character in the header `grpc-message`.
fn percent_encoded_bytes(character: char) -> usize {
    let is_plain = character.is_ascii_graphic() && !"\"#%<>`?{}".contains(character);
    if is_plain { 1 } else { 3 * character.len_utf8() }
}

/// The longest prefix whose total character weight is within the limit.
fn cut(text: &str, weight: impl Fn(char) -> usize, weight_max: usize) -> &str {
    let mut sum = 0;
    let end = text.char_indices().find(|(_, character)| {
        sum += weight(*character);
        sum > weight_max
    });
    end.map_or(text, |(end, _)| &text[..end])
}

/// The client's deadline expired.
#[cold]
pub(crate) fn deadline_passed() -> Status {
    status(ApiError::new(ErrorCode::DeadlineExceeded, "The call's deadline (grpc-timeout) was exceeded"))
}

#[cfg(test)]
mod tests {
    use tidemill_dispatch::error::{all_refused, exhausted, invalid};

    use super::*;

    /// The size as clients compute it: names, values, and 32 per header.
    fn headers_bytes(status: &Status) -> usize {
        let mut headers = http::HeaderMap::new();
        status.add_header(&mut headers).unwrap();
        headers.insert("content-type", "application/grpc".parse().unwrap());
        headers.insert("date", "Tue, 22 Dec 2026 08:00:00 GMT".parse().unwrap());
        let sum: usize = headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 32).sum();
        sum + ":status".len() + "200".len() + 32
    }

    #[test]
    fn texts_of_any_script_fit_the_headers() {
        for (part, shown_bytes_min) in
            [("a", 3500), (" ", 1200), ("{\"", 1200), ("ä", 1200), ("漢", 1200), ("😀", 1200)]
        {
            let text = part.repeat(10_000);
            let status = status(invalid(text.as_str()));
            let shown = status.message().strip_suffix(" ...").expect("it was cut");
            assert!(text.starts_with(shown) && shown.len() > shown_bytes_min, "{part}: {}", shown.len());
            for count in (0..4000).step_by(37) {
                let causes: Vec<ApiError> =
                    (0..5).map(|at| exhausted(format!("{at}{}", part.repeat(count)))).collect();
                for status in &[causes[0].clone(), all_refused(&causes)].map(super::status) {
                    assert!(headers_bytes(status) <= 4096, "{count} of {part}: {}", headers_bytes(status));
                }
            }
        }
    }

    #[test]
    fn details_are_left_out_before_the_text_is_cut() {
        let long = status(invalid("a".repeat(3000)));
        assert_eq!((long.message().len(), long.details().len()), (3000, 0));
        let causes: Vec<ApiError> =
            (0..9).map(|at| exhausted(format!("{at}{}", " cause".repeat(20)))).collect();
        let status = status(all_refused(&causes));
        let details = RpcStatus::decode(status.details()).unwrap();
        assert_eq!((&*details.message, details.details.len()), (status.message(), 4));
    }
}
