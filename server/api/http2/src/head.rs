//! The head of a request, and its validation (RFC 9113, sections 8.2 and 8.3).

use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};

use crate::hpack::{Field, Name};

/// The method, URI and header fields of a request.
#[derive(Clone, Debug)]
pub struct Head {
    /// The `:method` pseudo-header.
    pub method: Method,
    /// The URI from `:scheme`, `:authority` and `:path`.
    pub uri: Uri,
    /// The regular header fields.
    pub headers: HeaderMap,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HeadError {
    Malformed,
    /// The header list exceeds the size limit.
    TooLarge,
}

/// Collects and validates the decoded fields of a header block.
#[derive(Debug, Default)]
pub(crate) struct HeadBuilder {
    method: Option<Method>,
    scheme: Option<Scheme>,
    authority: Option<Authority>,
    path: Option<PathAndQuery>,
    headers: HeaderMap,
    bytes_left: usize,
    error: Option<HeadError>,
}

/// Connection-specific header fields, which HTTP/2 forbids (RFC 9113, section 8.2.2).
const CONNECTION_HEADERS: [HeaderName; 3] =
    [http::header::CONNECTION, http::header::TRANSFER_ENCODING, http::header::UPGRADE];
const LEGACY_CONNECTION_HEADERS: [&str; 2] = ["keep-alive", "proxy-connection"];

impl HeadBuilder {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { bytes_left: bytes_max, ..Self::default() }
    }

    pub(crate) fn add(&mut self, field: &Field) {
        if self.error.is_some() {
            return;
        }
        let Some(bytes_left) = self.bytes_left.checked_sub(field.byte_count) else {
            self.error = Some(HeadError::TooLarge);
            return;
        };
        self.bytes_left = bytes_left;
        if self.try_add(field).is_none() {
            self.error = Some(HeadError::Malformed);
        }
    }

    /// Returns `None` if the field makes the request malformed.
    fn try_add(&mut self, field: &Field) -> Option<()> {
        let value = &field.value;
        let is_first = match &field.name {
            Name::Header(name) => {
                let is_valid_te = name != http::header::TE || value == "trailers";
                let is_allowed =
                    !CONNECTION_HEADERS.contains(name) && !LEGACY_CONNECTION_HEADERS.contains(&name.as_str());
                self.headers.append(name, value.clone());
                return (is_allowed && is_valid_te).then_some(());
            }
            Name::Invalid | Name::Status => return None,
            Name::Method => self.method.replace(Method::from_bytes(value.as_bytes()).ok()?).is_none(),
            Name::Scheme => self.scheme.replace(value.as_bytes().try_into().ok()?).is_none(),
            Name::Authority => self.authority.replace(value.as_bytes().try_into().ok()?).is_none(),
            Name::Path => {
                let is_path = value.as_bytes().starts_with(b"/") || value == "*";
                let path = PathAndQuery::try_from(value.as_bytes()).ok().filter(|_| is_path)?;
                self.path.replace(path).is_none()
            }
        };
        // Each pseudo-header may appear only once, and must precede all regular fields.
        (is_first && self.headers.is_empty()).then_some(())
    }

    pub(crate) fn finish(self) -> Result<Head, HeadError> {
        if let Some(error) = self.error {
            return Err(error);
        }
        let Self { method: Some(method), scheme: Some(scheme), path: Some(path), authority, headers, .. } =
            self
        else {
            return Err(HeadError::Malformed);
        };
        let mut parts = http::uri::Parts::default();
        parts.path_and_query = Some(path);
        // Without an authority, the URI consists of the path only.
        if authority.is_some() {
            (parts.scheme, parts.authority) = (Some(scheme), authority);
        }
        let uri = Uri::from_parts(parts).map_err(|_| HeadError::Malformed)?;
        Ok(Head { method, uri, headers })
    }

    /// Validates the trailers of a request, and discards them.
    pub(crate) fn finish_trailers(self) -> Result<(), HeadError> {
        let has_pseudo_header =
            self.method.is_some() || self.scheme.is_some() || self.path.is_some() || self.authority.is_some();
        if has_pseudo_header { Err(HeadError::Malformed) } else { self.error.map_or(Ok(()), Err) }
    }
}

impl Head {
    /// The value of `content-length`, if present.
    pub(crate) fn content_length(&self) -> Result<Option<u64>, HeadError> {
        let read = |value: &HeaderValue| value.to_str().ok()?.parse().ok();
        let length = self.headers.get(http::header::CONTENT_LENGTH);
        length.map(|value| read(value).ok_or(HeadError::Malformed)).transpose()
    }
}
