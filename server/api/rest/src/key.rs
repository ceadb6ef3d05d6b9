//! Extracts the key in a path.

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::request::Parts;
pub(crate) use tidemill_api::key::Key;
use tidemill_api::key::no_key;

use crate::problem::Problem;

/// A key that is the only path parameter.
pub(crate) struct KeyOf(pub(crate) i64);

impl<S: Send + Sync> FromRequestParts<S> for KeyOf {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let parameters = RawPathParams::from_request_parts(parts, state).await;
        let parameters = parameters.map_err(|error| Problem::bad_request(error.to_string()))?;
        let (name, value) = parameters.iter().next().expect("the route has a key");
        value.parse().map(Self).map_err(|_| Problem::invalid(no_key(name, value)))
    }
}
