//! Turns a request into the one that a redirect asks for.

use bytes::Bytes;
use cookie::Cookie;
use http::header::{
    ACCEPT, ACCEPT_ENCODING, ACCEPT_LANGUAGE, CONTENT_TYPE, COOKIE, LOCATION, SET_COOKIE, USER_AGENT,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use url::Url;

use crate::client::Outgoing;
use crate::{HttpError, HttpErrorKind};

/// The cookies that the redirects of one request have set, each with its host (RFC 6265). The size limit of response
/// headers bounds them.
#[derive(Default)]
pub(crate) struct Cookies(Vec<(String, Cookie<'static>)>);

fn is_within(host: &str, domain: &str) -> bool {
    let (host, domain) = (format!(".{host}"), format!(".{}", domain.to_ascii_lowercase()));
    host.ends_with(&domain)
}

impl Cookies {
    fn store(&mut self, headers: &HeaderMap, url: &Url) {
        let host = url.host_str().unwrap_or_default();
        for cookie in
            headers.get_all(SET_COOKIE).iter().filter_map(|it| Cookie::parse(it.to_str().ok()?).ok())
        {
            self.0.retain(|(of, old)| {
                (of.as_str(), old.name(), old.path()) != (host, cookie.name(), cookie.path())
            });
            let is_deleted =
                cookie.value().is_empty() || cookie.max_age().is_some_and(|age| !age.is_positive());
            if !is_deleted && cookie.domain().is_none_or(|domain| is_within(host, domain)) {
                self.0.push((host.to_owned(), cookie.into_owned()));
            }
        }
    }

    /// Adds those that apply to a URL. They replace the request's own cookies of the same name.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap, url: &Url) {
        let host = url.host_str().unwrap_or_default();
        let applies = |(of, cookie): &&(String, Cookie<'_>)| {
            (of == host
                || url.domain().zip(cookie.domain()).is_some_and(|(name, domain)| is_within(name, domain)))
                && url.path().starts_with(cookie.path().unwrap_or_default())
                && (url.scheme() == "https" || cookie.secure() != Some(true))
        };
        let stored: Vec<&Cookie<'_>> = self.0.iter().filter(applies).map(|(_, cookie)| cookie).collect();
        if stored.is_empty() {
            return;
        }
        let own = headers
            .get_all(COOKIE)
            .iter()
            .filter_map(|it| it.to_str().ok())
            .flat_map(Cookie::split_parse)
            .flatten();
        let own = own.filter(|own| stored.iter().all(|it| it.name() != own.name())).map(|it| it.to_string());
        let pairs: Vec<String> = own.chain(stored.iter().map(|it| it.stripped().to_string())).collect();
        headers
            .insert(COOKIE, HeaderValue::try_from(pairs.join("; ")).expect("the cookies come from headers"));
    }
}

/// Returns `false` and changes nothing if the response is not a redirect.
pub(crate) fn follow(
    request: &mut Outgoing,
    status: StatusCode,
    headers: &HeaderMap,
) -> Result<bool, HttpError> {
    let status = status.as_u16();
    let Some(location) = headers.get(LOCATION).filter(|_| matches!(status, 301..=303 | 307 | 308)) else {
        return Ok(false);
    };
    let url = request.url.join(&String::from_utf8_lossy(location.as_bytes())).map_err(|error| {
        HttpError::new(HttpErrorKind::Protocol, format!("the location of a redirect is invalid: {error}"))
    })?;
    if status == 303 || (status < 303 && request.method == Method::POST) {
        (request.method, request.body) = (Method::GET, Bytes::new());
        request.headers.remove(CONTENT_TYPE);
    }
    if url.origin() != request.url.origin() && !is_upgrade(&request.url, &url) {
        if !request.body.is_empty() {
            let message = "a redirect to another server is not followed, because the request body may contain credentials";
            return Err(HttpError::new(HttpErrorKind::Protocol, message));
        }
        request.tls =
            request.tls.as_ref().map(|tls| tls.with_identity(None).expect("only an identity can be invalid"));
    }
    // Any other header may be a credential, which is meant for the original server only.
    if url.origin() != request.url.origin() {
        let harmless = [ACCEPT, ACCEPT_ENCODING, ACCEPT_LANGUAGE, CONTENT_TYPE, USER_AGENT];
        let kept =
            request.headers.iter().filter(|(name, _)| harmless.contains(name) || *name == "idempotency-key");
        request.headers = kept.map(|(name, value)| (name.clone(), value.clone())).collect();
    }
    request.cookies.store(headers, &request.url);
    request.url = url;
    Ok(true)
}

/// Whether a redirect leads from HTTP to HTTPS on the same host, with the default ports.
fn is_upgrade(from: &Url, to: &Url) -> bool {
    (from.scheme(), from.port(), to.scheme(), to.port()) == ("http", None, "https", None)
        && from.host() == to.host()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_stays_with_its_host() {
        for (from, to, is_followed) in [
            ("http://h/a", "/b", true),
            ("http://h/a", "https://h/a", true),
            ("https://h/a", "http://h/a", false),
            ("http://h/a", "https://h:8443/a", false),
            ("http://h/a", "https://other/a", false),
        ] {
            let (url, body) = (from.parse().unwrap(), Bytes::from_static(b"1"));
            let mut request = Outgoing {
                method: Method::PUT,
                url,
                headers: HeaderMap::new(),
                body,
                tls: None,
                cookies: Cookies::default(),
            };
            let mut headers = HeaderMap::new();
            headers.insert(LOCATION, to.parse().unwrap());
            assert_eq!(follow(&mut request, StatusCode::FOUND, &headers).is_ok(), is_followed, "{to}");
        }
    }
}
