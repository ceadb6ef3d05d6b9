//! Extractors for the caller and the query string of a request.

use std::convert::Infallible;
use std::str::FromStr;

use axum::extract::FromRequestParts;
use http::request::Parts;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::error::excerpt;
use tidemill_dispatch::{CallOptions, RequestContext};

use crate::HttpResponse;
use crate::problem::Problem;

/// The caller.
pub(crate) struct Caller(pub(crate) Principal);

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self(parts.extensions.get::<Principal>().expect("the request was admitted").clone()))
    }
}

/// The caller, and the topic and placement in the headers.
pub(crate) struct Context(pub(crate) RequestContext);

impl<S: Sync> FromRequestParts<S> for Context {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Ok(Caller(principal)) = Caller::from_request_parts(parts, state).await;
        Ok(Self(RequestContext { principal, options: CallOptions::parse(&parts.headers)? }))
    }
}

/// The parameters of a query string. If a name is repeated, its last value counts.
#[derive(Clone, Debug, Default)]
pub struct QueryParams(Vec<(String, String)>);

impl QueryParams {
    /// A boolean parameter. It is false if it is missing.
    ///
    /// # Errors
    /// Status 400 for any other value than `true` or `false`.
    pub fn flag(&self, name: &str) -> Result<bool, HttpResponse> {
        let text = self.text(name).unwrap_or("false");
        text.parse().map_err(|_| HttpResponse::error(400, format_args!("{name} must be true or false")))
    }

    /// Parses a query string.
    pub fn parse(query: &str) -> Self {
        Self(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    /// The parameter as text.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The names of all parameters.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// The parameter as a number.
    ///
    /// # Errors
    /// 400 if it is not one.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, HttpResponse> {
        self.text(name).map(|text| parse_number(name, text)).transpose()
    }

    /// Like [`Self::number`], for a mandatory parameter.
    ///
    /// # Errors
    /// 400 if it is missing or not a number.
    pub fn required<T: FromStr>(&self, name: &str) -> Result<T, HttpResponse> {
        self.number(name)?.ok_or_else(|| HttpResponse::error(400, format_args!("'{name}' is missing")))
    }
}

/// The bytes of a body, which the middleware has buffered.
pub(crate) async fn body_bytes(body: axum::body::Body) -> bytes::Bytes {
    axum::body::to_bytes(body, usize::MAX).await.expect("the body is in memory")
}

pub(crate) fn parse_number<T: FromStr>(name: &str, text: &str) -> Result<T, HttpResponse> {
    text.parse().map_err(|_| {
        HttpResponse::error(400, format_args!("'{name}' must be a number, but was '{}'", excerpt(text)))
    })
}

impl<S: Sync> FromRequestParts<S> for QueryParams {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::parse(parts.uri.query().unwrap_or_default()))
    }
}
