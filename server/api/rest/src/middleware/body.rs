//! Buffers request bodies, with limits on their size, their time and their total memory.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use http_body_util::BodyExt;
use serde_json::Value;
use tidemill_core::limits::{MESSAGE_BYTES_MAX, RECEIVED_BYTES_MAX, SMALL_REQUEST_BYTES};
use tidemill_dispatch::JsonSize;
use tidemill_dispatch::auth::Operation;
use tidemill_identity::Requirement;

use super::MatchedRoute;
use crate::v2::documents::UPLOAD_PATHS;
use crate::v2::is_api_path;

/// How long a client may take per 4 MiB of its route's size limit, which is enough at 1 Mbit/s.
const BODY_TIMEOUT: Duration = Duration::from_secs(35);
/// A client does not read the response while it sends, so this much of a refused body is read and discarded.
const DISCARDED_BYTES_MAX: usize = 16 * MESSAGE_BYTES_MAX;
/// The limit for routes without authentication, so that anonymous clients cannot use up the budget.
const PUBLIC_BYTES_MAX: usize = 64 << 10;
/// A request that waits for a process result releases its reservation after this time, as `dispatch` does its command.
const LONG_LIVED_RETENTION: Duration = Duration::from_secs(1);

/// The members that routes with variables keep as text: variables, and the value of a cluster variable.
const VARIABLE_MEMBERS: [&str; 2] = ["variables", "value"];

/// Whether a route takes variables. Such a route has no member of any other name whose structure is free.
pub(crate) fn has_variables(document: &Value, operation: &Operation) -> bool {
    let entry = &document["paths"][&operation.path][operation.method.as_str().to_lowercase()];
    let (mut open, mut references) =
        (vec![&entry["requestBody"]["content"][crate::openapi::JSON]], Vec::new());
    while let Some(schema) = open.pop() {
        if let Some(reference) = schema["$ref"].as_str().filter(|it| !references.contains(it)) {
            references.push(reference);
            open.extend(document.pointer(&reference[1..]));
        }
        open.extend(schema.as_object().into_iter().flat_map(|it| it.values()));
        open.extend(schema.as_array().into_iter().flatten());
    }
    references.contains(&"#/components/schemas/Variables") || operation.path == crate::mcp::PATH
}

/// Counts the bodies of all requests, from their first byte until their response.
pub(crate) struct BodyBudget {
    used: AtomicUsize,
    /// Above this, only small bodies are accepted, up to [`RECEIVED_BYTES_MAX`].
    large_bytes_max: usize,
    /// The size limit of document uploads.
    upload_bytes_max: usize,
}

impl BodyBudget {
    /// A body needs several times its size while it is parsed and processed.
    pub(crate) fn new(memory_bytes: u64, upload_bytes_max: usize) -> Arc<Self> {
        let share = (memory_bytes / 32).clamp(2 * MESSAGE_BYTES_MAX as u64, RECEIVED_BYTES_MAX as u64);
        Arc::new(Self { used: AtomicUsize::new(0), large_bytes_max: share as usize, upload_bytes_max })
    }
}

#[derive(Debug, PartialEq, Eq)]
enum BodyError {
    TooLarge,
    /// The exceeded limit.
    TooManyValues(String),
    TooSlow,
    Overloaded,
    Broken(String),
}

/// One request's part of the budget.
struct Reservation<'a> {
    budget: &'a BodyBudget,
    bytes: usize,
    /// The size limit of the request.
    bytes_max: usize,
}

impl Reservation<'_> {
    fn add(&mut self, count: usize) -> Result<(), BodyError> {
        self.bytes += count;
        let used = self.budget.used.fetch_add(count, Ordering::Relaxed) + count;
        // The largest upload must be possible even with little memory.
        let large_bytes_max = self.budget.large_bytes_max.max(self.bytes_max + MESSAGE_BYTES_MAX);
        let used_max = if self.bytes > SMALL_REQUEST_BYTES { large_bytes_max } else { RECEIVED_BYTES_MAX };
        if used > used_max { Err(BodyError::Overloaded) } else { Ok(()) }
    }

    /// A body with many small values counts as a larger one.
    fn add_values(&mut self, body: &[u8], has_variables: bool) -> Result<(), BodyError> {
        let size = JsonSize::of(body, if has_variables { &VARIABLE_MEMBERS } else { &[] });
        size.check().map_err(|limit| BodyError::TooManyValues(limit.0))?;
        if size.weight_bytes() > self.bytes { self.add(size.weight_bytes() - self.bytes) } else { Ok(()) }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let before = self.budget.used.fetch_sub(self.bytes, Ordering::Relaxed);
        assert!(before >= self.bytes, "each reservation was counted");
    }
}

/// The response to a request with a parameter that would be ignored.
fn refusal(extensions: &http::Extensions, uri: &http::Uri, body: &[u8]) -> Option<Response> {
    let detail = extensions.get::<Arc<MatchedRoute>>()?.parameters.as_ref()?.violation(uri.query(), body)?;
    Some(super::error(is_api_path(uri.path()), 400, "INVALID_ARGUMENT", detail))
}

/// Passes the request on with its complete body.
pub(crate) async fn buffer_body(budget: &BodyBudget, request: Request, next: Next) -> Response {
    if request.body().is_end_stream() {
        return match refusal(request.extensions(), request.uri(), &[]) {
            Some(response) => response,
            None => next.run(request).await,
        };
    }
    let (head, body) = request.into_parts();
    let operation = head.extensions.get::<Arc<MatchedRoute>>().map(|route| &route.operation);
    let is_long_lived = operation.is_some_and(|operation| operation.is_long_lived);
    let is_public = operation.is_some_and(|operation| operation.requirement == Requirement::Public);
    let bytes_max = match operation {
        _ if is_public => PUBLIC_BYTES_MAX,
        Some(operation) if UPLOAD_PATHS.contains(&operation.path.as_str()) => budget.upload_bytes_max,
        _ => MESSAGE_BYTES_MAX,
    };
    let has_variables = head.extensions.get::<Arc<MatchedRoute>>().is_some_and(|route| route.has_variables);
    let received = receive(body, bytes_max, budget).await.and_then(|(bytes, mut reservation)| {
        reservation.add_values(&bytes, has_variables)?;
        Ok((bytes, reservation))
    });
    let (status, title, detail) = match received {
        Ok((bytes, reservation)) => {
            if let Some(response) = refusal(&head.extensions, &head.uri, &bytes) {
                return response;
            }
            let mut response = pin!(next.run(Request::from_parts(head, bytes.into())));
            if is_long_lived && reservation.bytes > SMALL_REQUEST_BYTES {
                if let Ok(response) = tokio::time::timeout(LONG_LIVED_RETENTION, &mut response).await {
                    return response;
                }
                drop(reservation);
            }
            return response.await;
        }
        Err(BodyError::TooLarge) => {
            (413, "Payload Too Large", format!("The request is larger than {bytes_max} bytes"))
        }
        Err(BodyError::TooManyValues(limit)) => {
            let exception = if has_variables { " outside of its variables" } else { "" };
            (400, "INVALID_ARGUMENT", format!("The request has {limit}{exception}"))
        }
        Err(BodyError::TooSlow) => (
            408,
            "Request Timeout",
            format!("The request was not fully received within {} s", body_timeout(bytes_max).as_secs()),
        ),
        Err(BodyError::Overloaded) => {
            (503, "RESOURCE_EXHAUSTED", "Too many large requests are in progress; try again later".to_owned())
        }
        Err(BodyError::Broken(error)) => {
            (400, "Bad Request", format!("Failed to read the request body: {error}"))
        }
    };
    let path = head.uri.path();
    super::error(
        is_api_path(path) || ["/console/", "/v1/", "/actuator/clock"].iter().any(|it| path.starts_with(it)),
        status,
        title,
        detail,
    )
}

fn body_timeout(bytes_max: usize) -> Duration {
    BODY_TIMEOUT * bytes_max.div_ceil(MESSAGE_BYTES_MAX) as u32
}

async fn receive(
    mut body: Body,
    bytes_max: usize,
    budget: &BodyBudget,
) -> Result<(Bytes, Reservation<'_>), BodyError> {
    let announced = body.size_hint().lower();
    if announced > DISCARDED_BYTES_MAX as u64 {
        return Err(BodyError::TooLarge);
    }
    let receive = async {
        let result = if announced > bytes_max as u64 {
            Err(BodyError::TooLarge)
        } else {
            buffer(&mut body, bytes_max, budget).await
        };
        let mut discarded = 0;
        while matches!(result, Err(BodyError::TooLarge | BodyError::Overloaded))
            && discarded < DISCARDED_BYTES_MAX
            && let Some(Ok(frame)) = body.frame().await
        {
            discarded += frame.data_ref().map_or(0, Bytes::len);
        }
        result
    };
    tokio::time::timeout(body_timeout(bytes_max), receive).await.unwrap_or(Err(BodyError::TooSlow))
}

async fn buffer<'a>(
    body: &mut Body,
    bytes_max: usize,
    budget: &'a BodyBudget,
) -> Result<(Bytes, Reservation<'a>), BodyError> {
    let (mut reservation, mut parts) = (Reservation { budget, bytes: 0, bytes_max }, Vec::new());
    while let Some(frame) = body.frame().await {
        if let Ok(part) = frame.map_err(|error| BodyError::Broken(error.to_string()))?.into_data() {
            if reservation.bytes + part.len() > bytes_max {
                return Err(BodyError::TooLarge);
            }
            reservation.add(part.len())?;
            parts.push(part);
        }
    }
    Ok((if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() }, reservation))
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use hyper::body::Frame;

    use super::*;

    /// Sends some bytes and then nothing more.
    struct Stalled(Option<Bytes>);

    impl HttpBody for Stalled {
        type Data = Bytes;
        type Error = std::convert::Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
            self.0.take().map_or(Poll::Pending, |part| Poll::Ready(Some(Ok(Frame::data(part)))))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_is_bounded_in_size_time_and_memory() {
        let budget = BodyBudget::new(128 << 20, MESSAGE_BYTES_MAX);
        let error = async |body: Body| receive(body, MESSAGE_BYTES_MAX, &budget).await.err();
        let zeros = |count: usize| Body::from(vec![0; count]);
        assert_eq!(receive(Body::from("hello"), MESSAGE_BYTES_MAX, &budget).await.unwrap().0, "hello");
        assert_eq!(error(zeros(MESSAGE_BYTES_MAX + 1)).await, Some(BodyError::TooLarge));
        assert_eq!(error(Body::new(Stalled(Some(Bytes::from("a"))))).await, Some(BodyError::TooSlow));

        let held = [
            receive(zeros(MESSAGE_BYTES_MAX), MESSAGE_BYTES_MAX, &budget).await,
            receive(zeros(MESSAGE_BYTES_MAX), MESSAGE_BYTES_MAX, &budget).await,
        ];
        assert!(held.iter().all(Result::is_ok));
        assert_eq!(error(zeros(SMALL_REQUEST_BYTES + 1)).await, Some(BodyError::Overloaded));
        assert_eq!(error(zeros(SMALL_REQUEST_BYTES)).await, None);
        drop(held);
        assert_eq!(budget.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn a_body_with_many_values_counts_as_a_large_one() {
        let budget = BodyBudget::new(128 << 20, MESSAGE_BYTES_MAX);
        let reserve = |count: usize, has_variables| {
            let body = format!(r#"{{"variables": {{"a": [{}]}}}}"#, vec!["{}"; count].join(","));
            let mut reservation = Reservation { budget: &budget, bytes: 0, bytes_max: MESSAGE_BYTES_MAX };
            reservation.add(body.len())?;
            reservation.add_values(body.as_bytes(), has_variables).map(|()| reservation)
        };
        assert!(matches!(reserve(60_000, false), Err(BodyError::TooManyValues(_))));
        let _held = [(); 2].map(|()| reserve(40_000, false).unwrap());
        assert_eq!(reserve(40_000, false).err(), Some(BodyError::Overloaded));
        assert!(reserve(60_000, true).is_ok());
    }
}
