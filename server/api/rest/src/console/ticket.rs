//! The console's cookies, and encryption with the keys in them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cookie::time::Duration;
use cookie::{Cookie, SameSite};
use http::header::{COOKIE, HOST, HeaderMap, HeaderValue};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};

const ID_BYTES: usize = 16;
const KEY_BYTES: usize = 32;

/// A session id.
pub(super) type Id = [u8; ID_BYTES];

/// Cryptographically random bytes.
pub(super) fn random<const COUNT: usize>() -> [u8; COUNT] {
    let mut bytes = [0; COUNT];
    SystemRandom::new().fill(&mut bytes).expect("the system gives random numbers");
    bytes
}

/// The content of a session cookie: an id and a key.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    pub(super) id: Id,
    key: [u8; KEY_BYTES],
}

/// Data encrypted with a ticket's key.
pub(super) struct Sealed {
    /// Counts the ticket's encryptions, so that no nonce repeats.
    number: u32,
    bytes: Vec<u8>,
}

impl Sealed {
    fn nonce(number: u32) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[..4].copy_from_slice(&number.to_le_bytes());
        Nonce::assume_unique_for_key(nonce)
    }
}

impl Ticket {
    pub(super) fn new() -> Self {
        Self { id: random(), key: random() }
    }

    fn parse(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (id, key) = bytes.split_first_chunk()?;
        Some(Self { id: *id, key: key.try_into().ok()? })
    }

    /// The ticket in a request.
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        CookieName::Session.get(headers).as_deref().and_then(Self::parse)
    }

    pub(super) fn text(&self) -> String {
        URL_SAFE_NO_PAD.encode([self.id.as_slice(), &self.key].concat())
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.key).expect("the key has the cipher's length"))
    }

    /// Encrypts data that replaces `before`.
    pub(super) fn seal(&self, text: &[u8], before: Option<&Sealed>) -> Sealed {
        let number = before.map_or(0, |before| before.number.checked_add(1).expect("a session is short"));
        let mut bytes = text.to_vec();
        let done =
            self.cipher().seal_in_place_append_tag(Sealed::nonce(number), Aad::from(&self.id), &mut bytes);
        done.expect("a login is short enough");
        Sealed { number, bytes }
    }

    pub(super) fn open(&self, sealed: &Sealed) -> Option<Vec<u8>> {
        let mut opened = sealed.bytes.clone();
        let nonce = Sealed::nonce(sealed.number);
        let text = self.cipher().open_in_place(nonce, Aad::from(&self.id), &mut opened).ok()?;
        Some(text.to_vec())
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
        let sealed = ticket.seal(TEXT, None);
        assert!(!sealed.bytes.windows(8).any(|part| TEXT.windows(8).any(|of_text| of_text == part)));
        assert_eq!(ticket.open(&sealed).as_deref(), Some(TEXT));
        let next = ticket.seal(TEXT, Some(&sealed));
        assert_ne!(next.bytes, sealed.bytes, "each text has its nonce");
        assert_eq!(ticket.open(&next).as_deref(), Some(TEXT));
        let other = Ticket { id: ticket.id, key: random() };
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
