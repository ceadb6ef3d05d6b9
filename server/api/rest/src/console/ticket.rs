//! The console's cookies, and encryption with the keys in them.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cookie::time::Duration;
use cookie::{Cookie, SameSite};
use http::header::{COOKIE, HOST, HeaderMap, HeaderValue};

const ID_BYTES: usize = 16;
const KEY_BYTES: usize = 32;

/// Cryptographically random bytes.
pub(super) fn random<const COUNT: usize>() -> [u8; COUNT] {
    let mut bytes = [0; COUNT];
    SystemRandom::new().fill(&mut bytes).expect("the system gives random numbers");
    bytes
}

/// The content of a session cookie: the key that decrypts the session.
#[derive(Clone)]
pub(super) struct Ticket {
    /// A digest of the key, under which the session is stored.
    pub(super) id: String,
    key: [u8; KEY_BYTES],
}

impl Ticket {
    pub(super) fn new() -> Self {
        Self::with_key(random())
    }

    fn with_key(key: [u8; KEY_BYTES]) -> Self {
        Self { id: URL_SAFE_NO_PAD.encode(&digest(&SHA256, &key).as_ref()[..ID_BYTES]), key }
    }

    fn parse(text: &str) -> Option<Self> {
        URL_SAFE_NO_PAD.decode(text).ok()?.try_into().ok().map(Self::with_key)
    }

    /// The ticket in a request.
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        CookieName::Session.get(headers).as_deref().and_then(Self::parse)
    }

    pub(super) fn text(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.key)
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.key).expect("the key has the cipher's length"))
    }

    /// Encrypts data. The nonce is random, because several brokers use the key.
    pub(super) fn seal(&self, text: &[u8]) -> String {
        let (nonce, mut bytes) = (random::<NONCE_LEN>(), text.to_vec());
        let done = self.cipher().seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::empty(),
            &mut bytes,
        );
        done.expect("a login is short enough");
        URL_SAFE_NO_PAD.encode([nonce.as_slice(), &bytes].concat())
    }

    pub(super) fn open(&self, sealed: &str) -> Option<Vec<u8>> {
        let mut bytes = URL_SAFE_NO_PAD.decode(sealed).ok()?;
        let (nonce, encrypted) = bytes.split_first_chunk_mut()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        Some(self.cipher().open_in_place(nonce, Aad::empty(), encrypted).ok()?.to_vec())
    }
}

#[derive(Clone, Copy)]
pub(super) enum CookieName {
    /// A ticket.
    Session,
    /// The state of a login in progress at an identity provider.
    Login,
}

impl CookieName {
    /// Browsers send cookies to all ports of a host, so brokers on one machine need names of their own.
    fn text(self, headers: &HeaderMap) -> String {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        let port = host.rsplit_once(':').map_or("", |(_, port)| port);
        let port = if port.bytes().all(|byte| byte.is_ascii_digit()) { port } else { "" };
        let name = if matches!(self, Self::Session) { "session" } else { "login" };
        format!("tidemill-{name}{port}")
    }

    /// The header that sets the cookie, or deletes it if there is no value. Scripts cannot read it and other sites cannot
    /// use it, but the login cookie is also sent on cross-site navigation.
    pub(super) fn set(self, headers: &HeaderMap, value: &str, is_secure: bool) -> HeaderValue {
        let (same_site, max_age) = match self {
            Self::Session => (SameSite::Strict, None),
            Self::Login => (SameSite::Lax, Some(Duration::minutes(15))),
        };
        let mut cookie = Cookie::build((self.text(headers), value))
            .path("/")
            .http_only(true)
            .same_site(same_site)
            .secure(is_secure)
            .build();
        cookie.set_max_age(if value.is_empty() { Some(Duration::ZERO) } else { max_age });
        HeaderValue::from_str(&cookie.to_string()).expect("names and values of cookies are ASCII")
    }

    /// The cookie's value in a request.
    pub(super) fn get(self, headers: &HeaderMap) -> Option<String> {
        let name = self.text(headers);
        let mut all = headers
            .get_all(COOKIE)
            .iter()
            .filter_map(|line| line.to_str().ok())
            .flat_map(Cookie::split_parse)
            .flatten();
        all.find(|cookie| cookie.name() == name).map(|cookie| cookie.value().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &[u8] = b"Basic YW5uOnNlY3JldA==";

    #[test]
    fn neither_the_cookie_nor_the_memory_reveals_the_login() {
        let ticket = Ticket::new();
        let sealed = ticket.seal(TEXT);
        let bytes = URL_SAFE_NO_PAD.decode(&sealed).unwrap();
        assert!(!bytes.windows(8).any(|part| TEXT.windows(8).any(|of_text| of_text == part)));
        assert_eq!(ticket.open(&sealed).as_deref(), Some(TEXT));
        let next = ticket.seal(TEXT);
        assert_ne!(next, sealed, "each text has its nonce");
        assert_eq!(ticket.open(&next).as_deref(), Some(TEXT));
        let other = Ticket::new();
        assert_eq!(other.open(&sealed), None);
        for text in ["", "x", &ticket.text()[1..], "....", &"A".repeat(500)] {
            assert!(Ticket::parse(text).is_none(), "{text}");
        }
    }

    #[test]
    fn each_port_has_its_cookie() {
        let name =
            |host| CookieName::Session.text(&HeaderMap::from_iter([(HOST, HeaderValue::from_static(host))]));
        assert_eq!(name("localhost:9600"), "tidemill-session9600");
        assert_eq!(name("[::1]:96"), "tidemill-session96");
        assert_eq!(
            [name("[::1]"), name("flows.example"), name("a:b;c")],
            ["tidemill-session"; 3].map(str::to_owned)
        );
    }
}
