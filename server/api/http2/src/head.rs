//! The head of a request: method, address and headers.

use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};

use crate::hpack::{Field, Name};

/// The head of a request.
#[derive(Clone, Debug)]
pub struct Head {
    /// What the client wants to do.
    pub method: Method,
    /// With what.
    pub uri: Uri,
    /// The headers.
    pub headers: HeaderMap,
}

/// Why a request is not served.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HeadError {
    /// A rule of the protocol is broken.
    Malformed,
    /// There are too many headers, or they are too long.
    TooLarge,
}

/// Collects the fields of a head.
#[derive(Debug)]
pub(crate) struct HeadBuilder {
    method: Option<Method>,
    scheme: Option<Scheme>,
    authority: Option<Authority>,
    path: Option<PathAndQuery>,
    headers: HeaderMap,
    bytes_left: usize,
    error: Option<HeadError>,
}

/// Headers that belong to connections of HTTP/1.
const OF_CONNECTIONS: [HeaderName; 3] =
    [http::header::CONNECTION, http::header::TRANSFER_ENCODING, http::header::UPGRADE];
const OF_OLD_CONNECTIONS: [&str; 2] = ["keep-alive", "proxy-connection"];

impl HeadBuilder {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            method: None,
            scheme: None,
            authority: None,
            path: None,
            headers: HeaderMap::new(),
            bytes_left: bytes_max,
            error: None,
        }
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

    /// `None` if the field must not be there.
    fn try_add(&mut self, field: &Field) -> Option<()> {
        let value = &field.value;
        let is_first = match &field.name {
            Name::Header(name) => {
                let is_trailers = name != http::header::TE || value == "trailers";
                let is_allowed =
                    !OF_CONNECTIONS.contains(name) && !OF_OLD_CONNECTIONS.contains(&name.as_str());
                self.headers.append(name, value.clone());
                return (is_allowed && is_trailers).then_some(());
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
        // They stand before all others, once each.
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
        // An address without a host is a path alone.
        if authority.is_some() {
            (parts.scheme, parts.authority) = (Some(scheme), authority);
        }
        let uri = Uri::from_parts(parts).map_err(|_| HeadError::Malformed)?;
        Ok(Head { method, uri, headers })
    }

    /// The end of a request may have headers of its own. Nobody reads them.
    pub(crate) fn finish_trailers(self) -> Result<(), HeadError> {
        let has_others =
            self.method.is_some() || self.scheme.is_some() || self.path.is_some() || self.authority.is_some();
        if has_others { Err(HeadError::Malformed) } else { self.error.map_or(Ok(()), Err) }
    }
}

impl Head {
    /// The length of the body, if the client says it.
    pub(crate) fn content_length(&self) -> Result<Option<u64>, HeadError> {
        let read = |value: &HeaderValue| value.to_str().ok()?.parse().ok();
        let length = self.headers.get(http::header::CONTENT_LENGTH);
        length.map(|value| read(value).ok_or(HeadError::Malformed)).transpose()
    }
}
