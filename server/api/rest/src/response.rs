//! Responses of the routes outside `/v2`, whose errors are problem details only if the client asks for them.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde::Serialize;
use tidemill_api::Message;
use tidemill_dispatch::{ApiError, ErrorCode, Reason};
use utoipa::ToSchema;

use crate::Route;

/// A response of a route outside `/v2`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpResponse {
    /// The status.
    pub status: u16,
    /// The media type.
    pub content_type: &'static str,
    /// The body.
    pub body: String,
    /// The reason of an error, if it is more specific than the status.
    pub reason: Option<Reason>,
    /// The message of an error. It is `None` for a failed health check, whose body is its result.
    pub detail: Option<String>,
}

/// A successful response or an error response.
pub type HttpResult<T = HttpResponse> = Result<T, HttpResponse>;

/// The result of a blocking handler. Its type determines the response in the OpenAPI document.
pub trait Reply {
    /// Adds the response to the route's description.
    fn describe(route: &mut Route);
    /// Serializes it.
    fn into_http(self) -> HttpResponse;
}

impl<T: Serialize + ToSchema> Reply for T {
    fn describe(route: &mut Route) {
        route.returns::<T>();
    }

    fn into_http(self) -> HttpResponse {
        HttpResponse::json(&self)
    }
}

/// 202 with a JSON body.
pub struct Accepted<T>(pub T);

impl<T: Serialize + ToSchema> Reply for Accepted<T> {
    fn describe(route: &mut Route) {
        route.description().json_response::<T>(202);
    }

    fn into_http(self) -> HttpResponse {
        HttpResponse::json(&self.0).with_status(202)
    }
}

/// 204.
pub struct NoContent;

impl Reply for NoContent {
    fn describe(route: &mut Route) {
        route.description().response(204, None);
    }

    fn into_http(self) -> HttpResponse {
        HttpResponse::raw_json(String::new()).with_status(204)
    }
}

impl HttpResponse {
    /// 200 with a value as JSON.
    pub fn json(value: &impl Serialize) -> Self {
        Self::raw_json(serde_json::to_string(value).expect("responses are plain data"))
    }

    /// 200 with text that is already JSON.
    pub fn raw_json(body: String) -> Self {
        Self::ok("application/json", body)
    }

    /// 200 with any text.
    pub fn ok(content_type: &'static str, body: String) -> Self {
        Self { status: 200, content_type, body, reason: None, detail: None }
    }

    /// An error, as one line of text.
    pub fn error(status: u16, text: impl std::fmt::Display) -> Self {
        Self {
            status,
            detail: Some(text.to_string()),
            ..Self::ok("text/plain; charset=utf-8", format!("{text}\n"))
        }
    }

    /// An error as `{"message": ...}`, which Zeebe's `/actuator` routes return.
    pub fn message(status: u16, text: impl std::fmt::Display) -> Self {
        let response = Self::json(&Message { message: text.to_string() });
        Self { status, detail: Some(text.to_string()), ..response }
    }

    /// Changes an error to the format of [`Self::message`].
    #[must_use]
    pub fn into_message(self) -> Self {
        Self { reason: self.reason, ..Self::message(self.status, self.detail.unwrap_or_default()) }
    }

    /// Names a specific reason.
    #[must_use]
    pub fn because(self, reason: Reason) -> Self {
        Self { reason: Some(reason), ..self }
    }

    /// Replaces the status.
    #[must_use]
    pub fn with_status(self, status: u16) -> Self {
        Self { status, ..self }
    }
}

impl IntoResponse for HttpResponse {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).expect("handlers use valid statuses");
        let mut response = (status, [(CONTENT_TYPE, self.content_type)], self.body).into_response();
        if self.status >= 400 {
            let general = Reason::of_status(self.status);
            crate::problem::add_reason(&mut response, self.reason.unwrap_or(general));
        }
        if let Some(detail) = self.detail {
            response.extensions_mut().insert(crate::problem::OptionalDetail(detail));
        }
        response
    }
}

impl From<ApiError> for HttpResponse {
    fn from(error: ApiError) -> Self {
        let status = match error.code {
            ErrorCode::InvalidArgument => 400,
            ErrorCode::PermissionDenied => 403,
            ErrorCode::NotFound => 404,
            ErrorCode::ResourceExhausted => 429,
            ErrorCode::Unavailable => 503,
            ErrorCode::DeadlineExceeded => 504,
            _ => 500,
        };
        Self::error(status, &error).because(error.reason)
    }
}
