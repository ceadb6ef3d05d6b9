//! Errors of the API: problem details (RFC 9457), with the titles that clients of Camunda branch on.

use axum::Json;
use axum::http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use tidemill_api::ProblemDetail;
use tidemill_dispatch::{ApiError, ErrorCode, JOB_HEADER, REASON_HEADER, Reason};
use tidemill_record::COMPATIBLE_VERSION;
use tidemill_search::SearchError;

pub(crate) const PROBLEM_JSON: &str = "application/problem+json";

pub(crate) type ApiResult<T> = Result<T, Problem>;

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    pub(crate) status: u16,
    pub(crate) title: &'static str,
    pub(crate) detail: String,
    pub(crate) reason: Reason,
    pub(crate) job_key: Option<i64>,
    /// The value of the header `Retry-After`.
    pub(crate) retry_seconds: Option<u64>,
}

/// Marks an error in an older format, which is sent as a problem with this detail if the client asks for that.
#[derive(Clone)]
pub(crate) struct OptionalDetail(pub(crate) String);

impl Problem {
    pub(crate) fn new(status: u16, title: &'static str, detail: impl Into<String>) -> Self {
        assert!((400..600).contains(&status), "a problem is an error");
        let detail = detail.into();
        let reason = match title {
            "Bad Request" => Reason::MalformedRequest,
            "ALREADY_EXISTS" => Reason::AlreadyExists,
            "RESOURCE_EXHAUSTED" => Reason::Backpressure,
            _ => Reason::of_status(status),
        };
        Self { status, title, detail, reason, job_key: None, retry_seconds: None }
    }

    /// The request needs a feature that this broker was started without.
    pub(crate) fn disabled(reason: Reason, detail: &str) -> Self {
        Self { reason, ..Self::new(403, "FORBIDDEN", detail) }
    }

    /// The final status of a response, which is its problem's if it has one.
    pub(crate) fn status_of(response: &Response) -> u16 {
        response.extensions().get::<Self>().map_or(response.status().as_u16(), |problem| problem.status)
    }

    /// The request cannot be parsed.
    pub(crate) fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(400, "Bad Request", detail)
    }

    /// The request is well-formed but invalid.
    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::new(400, "INVALID_ARGUMENT", detail)
    }

    /// Whether a retry may succeed soon: a response was lost, or there is no leader.
    pub(crate) fn is_transient(&self) -> bool {
        [502, 503, 504].contains(&self.status)
    }

    /// An internal error.
    pub(crate) fn internal(detail: impl Into<String>) -> Self {
        Self::new(500, "INTERNAL", detail)
    }

    /// A Camunda feature that is not implemented yet.
    pub(crate) fn not_offered(what: &str) -> Self {
        Self::new(501, "NOT_IMPLEMENTED", format!("{what} is not supported by this broker yet"))
    }
}

impl From<ApiError> for Problem {
    fn from(error: ApiError) -> Self {
        let (code, title) = match error.code {
            ErrorCode::InvalidArgument => (400, "INVALID_ARGUMENT"),
            ErrorCode::Unauthenticated => (401, "UNAUTHORIZED"),
            ErrorCode::PermissionDenied => (403, "FORBIDDEN"),
            ErrorCode::NotFound => (404, "NOT_FOUND"),
            ErrorCode::FailedPrecondition => (409, "INVALID_STATE"),
            ErrorCode::AlreadyExists => (409, "ALREADY_EXISTS"),
            ErrorCode::Aborted => (502, "ABORTED"),
            ErrorCode::ResourceExhausted => (503, "RESOURCE_EXHAUSTED"),
            ErrorCode::Unavailable => (503, "UNAVAILABLE"),
            ErrorCode::DeadlineExceeded => (504, "DEADLINE_EXCEEDED"),
            ErrorCode::Unimplemented => (501, "NOT_IMPLEMENTED"),
            _ => (500, "INTERNAL"),
        };
        Self {
            reason: error.reason,
            job_key: error.job_key,
            ..Self::new(code, title, error.message.replace("handle gRPC request", "handle request"))
        }
    }
}

impl From<SearchError> for Problem {
    fn from(error: SearchError) -> Self {
        let (status, title) = error.status();
        if status == 500 {
            tracing::error!("search failed: {error}");
        }
        Self::new(status, title, error.to_string())
    }
}

/// The body needs the path of the request, which only [`finish`] knows.
impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = Response::default();
        response.extensions_mut().insert(self);
        response
    }
}

pub(crate) fn add_reason(response: &mut Response, reason: Reason) {
    response.headers_mut().insert(REASON_HEADER, HeaderValue::from_static(reason.name()));
}

/// Whether a request names the media type of problems. A wildcard does not count, because released clients send one.
pub(crate) fn is_requested(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|range| {
        let mut parts = range.split(';').map(str::trim);
        parts.next().is_some_and(|it| it.eq_ignore_ascii_case(PROBLEM_JSON))
            && !parts.any(|it| it.strip_prefix("q=").and_then(|weight| weight.parse().ok()) == Some(0.0_f32))
    })
}

/// Adds the body to problems, and the version header to all responses.
pub(crate) fn finish(path: &str, wants_problems: bool, mut response: Response) -> Response {
    let set_body = |response: &mut Response, title: &str, detail: String| {
        let (r#type, status) = ("about:blank".to_owned(), response.status().as_u16());
        let body =
            ProblemDetail { r#type, title: title.to_owned(), status, detail, instance: path.to_owned() };
        *response.body_mut() = Json(body).into_response().into_body();
        response.headers_mut().remove(CONTENT_LENGTH);
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
    };
    if let Some(OptionalDetail(detail)) = response.extensions_mut().remove().filter(|_| wants_problems) {
        let title = response.status().canonical_reason().unwrap_or_default();
        set_body(&mut response, title, detail);
    }
    if let Some(Problem { status, title, detail, reason, job_key, retry_seconds }) =
        response.extensions_mut().remove()
    {
        response = StatusCode::from_u16(status).expect("a problem has a status").into_response();
        set_body(&mut response, title, detail);
        response.headers_mut().extend(retry_seconds.map(|seconds| (RETRY_AFTER, seconds.into())));
        response
            .headers_mut()
            .extend(job_key.map(|key| (http::HeaderName::from_static(JOB_HEADER), key.into())));
        add_reason(&mut response, reason);
    }
    response.headers_mut().insert("camunda-version", HeaderValue::from_static(COMPATIBLE_VERSION));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_of_a_problem_is_known_before_its_body() {
        assert_eq!(Problem::status_of(&Problem::bad_request("why").into_response()), 400);
        assert_eq!(Problem::status_of(&StatusCode::NO_CONTENT.into_response()), 204);
    }

    /// Clients decide by the status whether they may repeat a command.
    #[test]
    fn command_errors_map_to_distinct_http_statuses() {
        for (code, status, title) in [
            (ErrorCode::InvalidArgument, 400, "INVALID_ARGUMENT"),
            (ErrorCode::PermissionDenied, 403, "FORBIDDEN"),
            (ErrorCode::NotFound, 404, "NOT_FOUND"),
            (ErrorCode::FailedPrecondition, 409, "INVALID_STATE"),
            (ErrorCode::AlreadyExists, 409, "ALREADY_EXISTS"),
            (ErrorCode::Aborted, 502, "ABORTED"),
            (ErrorCode::ResourceExhausted, 503, "RESOURCE_EXHAUSTED"),
            (ErrorCode::Unavailable, 503, "UNAVAILABLE"),
            (ErrorCode::DeadlineExceeded, 504, "DEADLINE_EXCEEDED"),
            (ErrorCode::Internal, 500, "INTERNAL"),
        ] {
            let problem = Problem::from(ApiError::new(code, "why"));
            assert_eq!((problem.status, problem.title, problem.detail.as_str()), (status, title, "why"));
        }
    }
}
