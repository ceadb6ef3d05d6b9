//! Console login at an identity provider, with the authorization code flow.
//!
//! ```text
//!   page ─ POST /console/login ─▶ the provider's address, and a cookie with a secret
//!   browser ─▶ provider ─▶ browser ─ GET /console/callback with code, state and cookie ─▶ session ─▶ page
//! ```
//!
//! Anyone can send a browser to the callback, so it works only with the secret that matches the state. The browser returns
//! to the page's own address, as reported in `Origin`, which pages cannot forge. Tokens never reach the browser.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{Extension, Query};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::StatusCode;
use http::header::{CACHE_CONTROL, HeaderMap, HeaderName, HeaderValue, LOCATION, ORIGIN, SET_COOKIE};
use serde::{Deserialize, Serialize};
use tidemill_identity::Identity;
use tidemill_identity::oidc::CodeSecret;

use super::login::{read, refused};
use super::sessions::{ProviderLogin, Sessions};
use super::ticket::{CookieName, random};
use crate::problem::Problem;

/// The return address and its fragment must fit into a cookie.
const PAGE_BYTES_MAX: usize = 2_000;
const SECRET_BYTES: usize = 32;

/// The address to which the page redirects.
#[derive(Serialize)]
pub(super) struct Address {
    address: String,
}

/// The request that starts a login.
#[derive(Deserialize)]
struct LoginStart {
    /// The page's full URL, including the fragment.
    page: String,
}

/// The provider's callback parameters.
#[derive(Deserialize)]
pub(super) struct Callback {
    state: Option<String>,
    code: Option<String>,
}

/// Why a login failed. The page has the messages.
#[derive(Clone, Copy, Debug)]
enum Failure {
    /// Another browser started it, or it timed out.
    Expired,
    /// The provider denied it.
    Denied,
    /// The broker does not accept the provider's response.
    Refused,
    /// The provider does not respond.
    Unavailable,
}

impl Failure {
    fn name(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Denied => "denied",
            Self::Refused => "refused",
            Self::Unavailable => "unavailable",
        }
    }
}

/// A login in progress at the provider.
struct PendingLogin {
    secret: [u8; SECRET_BYTES],
    /// The address of the console, up to its last slash.
    page: String,
    /// The URL fragment, with the `#`; may be empty.
    fragment: String,
}

impl PendingLogin {
    /// Parses the URL of a page opened from `origin`.
    fn start(page: &str, origin: &str) -> Option<Self> {
        let pending = Self::of(random(), page);
        let path = pending.page.strip_prefix(origin)?;
        let is_page = path.starts_with('/') && path.ends_with('/') && !path.contains('?');
        let is_page = is_page && origin.starts_with("http");
        (is_page && pending.page.len() <= PAGE_BYTES_MAX).then_some(pending)
    }

    fn of(secret: [u8; SECRET_BYTES], page: &str) -> Self {
        let (page, fragment) = page.split_at(page.find('#').unwrap_or(page.len()));
        // An oversized fragment, such as a long search, is dropped.
        let fragment = if page.len() + fragment.len() > PAGE_BYTES_MAX { "" } else { fragment };
        Self { secret, page: page.to_owned(), fragment: fragment.to_owned() }
    }

    fn cookie(&self) -> String {
        URL_SAFE_NO_PAD.encode([&self.secret, self.page.as_bytes(), self.fragment.as_bytes()].concat())
    }

    fn parse(cookie: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(cookie).ok()?;
        let (secret, page) = bytes.split_first_chunk()?;
        Some(Self::of(*secret, std::str::from_utf8(page).ok()?))
    }

    fn redirect(&self) -> String {
        format!("{}console/callback", self.page)
    }
}

pub(super) async fn start(
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let Some(provider) = sessions.identity().code_logins() else {
        return Err(Problem::new(
            404,
            "NOT_FOUND",
            "This broker has no identity provider configured for browser logins",
        ));
    };
    let start: LoginStart = read(body, "{\"page\"}").await?;
    let origin = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok());
    let pending = origin.and_then(|origin| PendingLogin::start(&start.page, origin));
    let pending = pending
        .ok_or_else(|| Problem::new(400, "Bad Request", "The page URL does not match the Origin header"))?;
    let address = provider.authorization_url(&CodeSecret::from(&pending.secret), &pending.redirect());
    let address = address.map_err(|refusal| refused(&refusal))?;
    let cookie = CookieName::Login.set(&headers, &pending.cookie(), sessions.is_secure(&headers));
    Ok(([(SET_COOKIE, cookie)], Json(Address { address })).into_response())
}

pub(super) async fn callback(
    Extension(sessions): Extension<Arc<Sessions>>,
    headers: HeaderMap,
    Query(callback): Query<Callback>,
) -> Response {
    let pending = CookieName::Login.get(&headers).as_deref().and_then(PendingLogin::parse);
    let fragment = pending.as_ref().map_or(String::new(), |pending| pending.fragment.clone());
    let is_secure = pending.as_ref().is_some_and(|pending| pending.page.starts_with("https:"));
    let is_secure = is_secure || sessions.is_secure(&headers);
    let (location, session) = match log_in(&sessions, pending, callback).await {
        Ok(session) => (format!("../{fragment}"), Some(session)),
        Err(failure) => (format!("../?login={}{fragment}", failure.name()), None),
    };
    // The location is relative, which prevents open redirects. Invalid parts are omitted.
    let location = HeaderValue::from_str(&location).unwrap_or(HeaderValue::from_static("../"));
    let mut response = (StatusCode::SEE_OTHER, [(LOCATION, location)]).into_response();
    let response_headers = response.headers_mut();
    response_headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response_headers
        .insert(HeaderName::from_static("referrer-policy"), HeaderValue::from_static("no-referrer"));
    response_headers.append(SET_COOKIE, CookieName::Login.set(&headers, "", is_secure));
    if let Some(session) = session {
        response_headers.append(SET_COOKIE, CookieName::Session.set(&headers, &session, is_secure));
    }
    response
}

/// The value of a new session's cookie.
async fn log_in(
    sessions: &Sessions,
    pending: Option<PendingLogin>,
    callback: Callback,
) -> Result<String, Failure> {
    let pending = pending.ok_or(Failure::Expired)?;
    let secret = CodeSecret::from(&pending.secret);
    if callback.state != Some(secret.state()) {
        return Err(Failure::Expired);
    }
    let code = callback.code.ok_or(Failure::Denied)?;
    let provider = sessions.identity().code_logins().ok_or(Failure::Unavailable)?;
    let tokens = provider.redeem(&secret, &code, &pending.redirect()).await;
    let tokens = tokens
        .map_err(|refusal| if refusal.is_transient() { Failure::Unavailable } else { Failure::Refused })?;
    Ok(sessions.start(sessions.provider_login(tokens, pending.page)).await)
}

/// Revokes a login at the provider, and returns the provider's logout URL.
pub(super) async fn end(identity: &Identity, login: ProviderLogin) -> Option<Address> {
    let provider = identity.code_logins()?;
    if let Some(refresh) = &login.refresh {
        provider.revoke(refresh).await;
    }
    provider.logout_url(&login.page, login.id.as_deref()).map(|address| Address { address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_comes_back_to_the_page_that_it_left() {
        let check = |page: &str, origin: &str, expected: Option<(&str, &str)>| {
            let pending =
                PendingLogin::start(page, origin).and_then(|pending| PendingLogin::parse(&pending.cookie()));
            let found = pending.as_ref().map(|pending| (pending.redirect(), pending.fragment.as_str()));
            assert_eq!(
                found,
                expected.map(|(page, fragment)| (format!("{page}console/callback"), fragment)),
                "{page}"
            );
        };
        let (own, proxy) = ("http://127.0.0.1:9600", "https://flows.example");
        check("http://127.0.0.1:9600/", own, Some(("http://127.0.0.1:9600/", "")));
        check("https://flows.example/mill/#/tasks?view=all#x", proxy, {
            Some(("https://flows.example/mill/", "#/tasks?view=all#x"))
        });
        let long = format!("https://flows.example/#{}", "x".repeat(PAGE_BYTES_MAX));
        check(&long, proxy, Some(("https://flows.example/", "")));
        for (page, origin) in [
            ("https://flows.example.evil.example/", proxy),
            ("https://flows.example@evil.example/", proxy),
            ("https://evil.example/", proxy),
            ("https://flows.example", proxy),
            ("https://flows.example/?x=/", proxy),
            ("http://127.0.0.1:96001/", own),
            ("null/", "null"),
            (&format!("{proxy}/{}/", "x".repeat(PAGE_BYTES_MAX)), proxy),
        ] {
            check(page, origin, None);
        }
    }
}
