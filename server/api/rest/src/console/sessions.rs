//! Browser sessions: a cookie represents a login.
//!
//! ```text
//!   login ─▶ Sessions::start ─▶ cookie
//!   request with the cookie ─▶ resume_session ─▶ the request with the login's `Authorization` header ─▶ the guard
//! ```
//!
//! The guard authenticates every request again. A session thus has its user's current permissions, and ends when the user is
//! removed, the password changes or the token expires. Refreshable tokens are refreshed before they expire.
//!
//! The login is stored encrypted, with the key only in the cookie, so neither the broker's memory nor the cookie reveals a
//! password or token. Sessions are local to one broker and do not survive a restart.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::middleware::Next;
use axum::response::Response;
use http::Request;
use http::header::{AUTHORIZATION, COOKIE, HeaderMap, HeaderValue, ORIGIN};
use serde::{Deserialize, Serialize};
use tidemill_auth::Client;
use tidemill_core::time::Clock;
use tidemill_identity::oidc::Tokens;
use tidemill_identity::{Identity, Refusal};

use super::ticket::{Id, Sealed, Ticket};

/// Above this, the least recently used sessions are evicted.
const SESSION_COUNT_MAX: usize = 10_000;
/// The absolute session lifetime: one working day.
const SESSION_NS_MAX: u64 = 12 * HOUR_NS;
/// The idle timeout. Open pages poll every few seconds.
const UNUSED_NS_MAX: u64 = 2 * HOUR_NS;
const HOUR_NS: u64 = 3_600_000_000_000;

/// How long before its expiry a token is refreshed; a short-lived one, at two thirds of its lifetime.
const RENEWED_BEFORE: Duration = Duration::from_secs(30);
/// Retry delay after the provider failed to respond.
const RENEW_AGAIN_NS: u64 = 5_000_000_000;

/// The credentials of a session.
#[derive(Serialize, Deserialize)]
pub(super) struct Login {
    /// The `Authorization` header.
    pub(super) authorization: String,
    /// Set for a login at an identity provider.
    pub(super) provided: Option<Provided>,
}

/// A login at an identity provider.
#[derive(Serialize, Deserialize)]
pub(super) struct Provided {
    /// The refresh token.
    pub(super) refresh: Option<String>,
    /// The address of the console.
    pub(super) page: String,
}

impl Login {
    /// Builds a login from tokens. Also returns the time until their refresh.
    pub(super) fn with_tokens(tokens: Tokens, page: String) -> (Self, Option<Duration>) {
        let renewed = tokens.lifetime - RENEWED_BEFORE.min(tokens.lifetime / 3);
        let renewed = tokens.refresh.is_some().then_some(renewed);
        let authorization = format!("Bearer {}", tokens.access);
        (Self { authorization, provided: Some(Provided { refresh: tokens.refresh, page }) }, renewed)
    }

    fn refresh(&self) -> Option<&String> {
        self.provided.as_ref()?.refresh.as_ref()
    }
}

/// All sessions of this broker.
pub(crate) struct Sessions {
    identity: Arc<Identity>,
    clock: Clock,
    /// The broker itself terminates TLS.
    is_tls: bool,
    open: Mutex<HashMap<Id, Session>>,
}

struct Session {
    sealed: Sealed,
    started_ns: u64,
    used_ns: u64,
    /// When the login's token has to be renewed.
    renewed_ns: u64,
    /// Held while its login is verified again.
    renewal_lock: Arc<tokio::sync::Mutex<()>>,
}

impl Session {
    fn is_over(&self, now_ns: u64) -> bool {
        now_ns >= self.started_ns + SESSION_NS_MAX || now_ns >= self.used_ns + UNUSED_NS_MAX
    }
}

/// An open session.
struct Found {
    login: Login,
    is_due: bool,
    renewal_lock: Arc<tokio::sync::Mutex<()>>,
}

impl Found {
    fn header(&self) -> Option<HeaderValue> {
        HeaderValue::from_str(&self.login.authorization).ok()
    }
}

fn sealed(ticket: &Ticket, login: &Login, before: Option<&Sealed>) -> Sealed {
    ticket.seal(&serde_json::to_vec(login).expect("texts are JSON"), before)
}

impl Sessions {
    pub(crate) fn new(identity: Arc<Identity>, clock: Clock, is_tls: bool) -> Self {
        Self { identity, clock, is_tls, open: Mutex::default() }
    }

    pub(super) fn identity(&self) -> &Identity {
        &self.identity
    }

    fn open(&self) -> MutexGuard<'_, HashMap<Id, Session>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The deadline `after` from now; never for `None`.
    fn due_ns(&self, after: Option<Duration>) -> u64 {
        let after_ns = after.map_or(u64::MAX, |after| u64::try_from(after.as_nanos()).unwrap_or(u64::MAX));
        self.clock.monotonic_ns().saturating_add(after_ns)
    }

    /// Starts a session for a verified login. Returns the cookie value.
    pub(super) fn start(&self, login: &Login, renewed: Option<Duration>) -> String {
        let ticket = Ticket::new();
        let now_ns = self.clock.monotonic_ns();
        let session = Session {
            sealed: sealed(&ticket, login, None),
            started_ns: now_ns,
            used_ns: now_ns,
            renewed_ns: self.due_ns(renewed),
            renewal_lock: Arc::default(),
        };
        let mut open = self.open();
        if open.len() >= SESSION_COUNT_MAX {
            evict(&mut open, now_ns);
        }
        open.insert(ticket.id, session);
        assert!(open.len() <= SESSION_COUNT_MAX, "sessions are bounded");
        ticket.text()
    }

    /// Ends the request's session and returns its login.
    pub(super) fn end(&self, headers: &HeaderMap) -> Option<Login> {
        let ticket = Ticket::of(headers)?;
        let found = self.find(&ticket)?;
        self.open().remove(&ticket.id);
        Some(found.login)
    }

    /// Whether cookies need the `Secure` attribute. A proxy may terminate TLS for the broker.
    pub(super) fn is_secure(&self, headers: &HeaderMap) -> bool {
        self.is_tls || headers.get(ORIGIN).is_some_and(|it| it.as_bytes().starts_with(b"https:"))
    }

    fn find(&self, ticket: &Ticket) -> Option<Found> {
        let now_ns = self.clock.monotonic_ns();
        let mut open = self.open();
        let session = open.get_mut(&ticket.id)?;
        if session.is_over(now_ns) {
            open.remove(&ticket.id);
            return None;
        }
        let login = serde_json::from_slice(&ticket.open(&session.sealed)?).expect("it was sealed as JSON");
        session.used_ns = now_ns;
        Some(Found {
            login,
            is_due: now_ns >= session.renewed_ns,
            renewal_lock: session.renewal_lock.clone(),
        })
    }

    /// The `Authorization` header of the request's session, if its login is still valid.
    async fn login_of(self: &Arc<Self>, headers: &HeaderMap, client: &Client) -> Option<HeaderValue> {
        let ticket = Ticket::of(headers)?;
        let found = self.find(&ticket)?;
        let header = found.header()?;
        if !found.is_due && self.identity.look(&client.credentials(Some(&header))).is_some() {
            return Some(header);
        }
        // Continues after a disconnect, because a refresh token may be single-use.
        let (sessions, client) = (self.clone(), client.clone());
        let verified =
            tokio::spawn(async move { sessions.verified(&ticket, &found.renewal_lock, &client).await });
        verified.await.ok().flatten()
    }

    /// Refreshes and verifies a session's login. After a password change, a page's concurrent requests count as one failed
    /// login.
    async fn verified(
        &self,
        ticket: &Ticket,
        renewal_lock: &tokio::sync::Mutex<()>,
        client: &Client,
    ) -> Option<HeaderValue> {
        let _turn = renewal_lock.lock().await;
        let mut found = self.find(ticket)?;
        if found.is_due {
            self.renew(ticket, &mut found.login).await?;
        }
        let header = found.header()?;
        match self.identity.verify(&client.credentials(Some(&header))).await {
            // The provider may be down temporarily and refresh it later.
            Err(Refusal::ExpiredToken) if found.login.refresh().is_some() => {}
            Err(refusal) if !refusal.is_passing() => {
                self.open().remove(&ticket.id);
                return None;
            }
            _ => {}
        }
        Some(header)
    }

    /// Refreshes the token if the provider responds; `None` if it has ended the login.
    async fn renew(&self, ticket: &Ticket, login: &mut Login) -> Option<()> {
        let refresh = login.refresh().cloned();
        let (Some(provider), Some(refresh)) = (self.identity.code_logins(), refresh) else { return Some(()) };
        let renewed = provider.renew(&refresh).await;
        let mut open = self.open();
        // It may have been ended meanwhile.
        let session = open.get_mut(&ticket.id)?;
        match renewed {
            Ok(mut tokens) => {
                // Without a new refresh token, the old one stays valid.
                tokens.refresh = tokens.refresh.or(Some(refresh));
                let page = login.provided.take().map(|provided| provided.page);
                let (next, renewed) = Login::with_tokens(tokens, page.unwrap_or_default());
                session.sealed = sealed(ticket, &next, Some(&session.sealed));
                session.renewed_ns = self.due_ns(renewed);
                *login = next;
            }
            Err(refusal) if refusal.is_passing() => {
                session.renewed_ns = self.clock.monotonic_ns().saturating_add(RENEW_AGAIN_NS);
            }
            Err(_) => {
                open.remove(&ticket.id);
                return None;
            }
        }
        Some(())
    }
}

/// Evicts expired sessions, and at least an eighth of all, so that this runs rarely.
fn evict(open: &mut HashMap<Id, Session>, now_ns: u64) {
    open.retain(|_, session| !session.is_over(now_ns));
    let mut used: Vec<u64> = open.values().map(|session| session.used_ns).collect();
    let surplus = used.len().saturating_sub(SESSION_COUNT_MAX - SESSION_COUNT_MAX / 8);
    if surplus > 0 {
        let (_, last_to_go, _) = used.select_nth_unstable(surplus - 1);
        let last_to_go = *last_to_go;
        open.retain(|_, session| session.used_ns > last_to_go);
    }
}

/// Adds the session's `Authorization` header to requests that have none.
pub(crate) async fn resume_session(
    State(sessions): State<Arc<Sessions>>,
    mut request: Request<Body>,
    next: Next,
) -> Response {
    if request.headers().contains_key(COOKIE) && !request.headers().contains_key(AUTHORIZATION) {
        let client = request.extensions().get::<Client>().cloned().expect("each connection has its client");
        if let Some(login) = sessions.login_of(request.headers(), &client).await {
            request.headers_mut().insert(AUTHORIZATION, login);
        }
    }
    request.extensions_mut().insert(sessions);
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tidemill_core::time::Timestamp;
    use tidemill_identity::access::UserChange;
    use tidemill_identity::{AccessFile, IdentitySettings};

    use super::*;

    const HEADER: &str = "Basic YW5uOmEgc2VjcmV0";

    fn sessions(clock: Clock) -> Arc<Sessions> {
        let users = std::env::temp_dir().join(format!("tidemill-sessions-{}.toml", std::process::id()));
        let mut file = AccessFile::open(&users).expect("a new file");
        if file
            .add("ann", &UserChange { password: Some("a secret".to_owned()), roles: None, tenants: None })
            .is_ok()
        {
            file.save().expect("a file");
        }
        let identity =
            Identity::start(IdentitySettings::Basic { users }, clock.clone()).expect("a users file");
        Arc::new(Sessions::new(Arc::new(identity), clock, false))
    }

    /// Starts a session and returns the headers that a browser would send.
    fn begin(sessions: &Sessions) -> HeaderMap {
        let login = Login { authorization: HEADER.to_owned(), provided: None };
        let value = format!("other=1; tidemill-session={}", sessions.start(&login, None));
        HeaderMap::from_iter([(COOKIE, HeaderValue::from_str(&value).expect("it is plain"))])
    }

    #[tokio::test]
    async fn sessions_have_idle_and_absolute_timeouts() {
        let (clock, time) = Clock::simulated(Timestamp(0));
        let sessions = sessions(clock);
        let client = Client { address: Ipv4Addr::LOCALHOST.into(), certificate: None };
        let first = begin(&sessions);
        assert_eq!(sessions.login_of(&first, &client).await.expect("it is open"), HEADER);
        for _ in 0..11 {
            time.advance_ns(HOUR_NS);
            assert!(sessions.login_of(&first, &client).await.is_some(), "it is in use");
        }
        let second = begin(&sessions);
        time.advance_ns(HOUR_NS);
        assert_eq!(sessions.login_of(&first, &client).await, None, "the day is over");
        time.advance_ns(HOUR_NS);
        assert_eq!(sessions.login_of(&second, &client).await, None, "nobody looked");
        assert!(sessions.open().is_empty(), "nothing is left of them");
    }

    #[test]
    fn sessions_are_bounded_and_the_unused_ones_go_first() {
        let (clock, time) = Clock::simulated(Timestamp(0));
        let sessions = sessions(clock);
        let unused = Ticket::of(&begin(&sessions)).expect("a ticket");
        time.advance_ns(1);
        let used = Ticket::of(&begin(&sessions)).expect("a ticket");
        for _ in 0..SESSION_COUNT_MAX {
            time.advance_ns(1);
            begin(&sessions);
            assert!(sessions.find(&used).is_some(), "it is in use");
        }
        assert!(sessions.open().len() <= SESSION_COUNT_MAX);
        assert!(sessions.find(&unused).is_none(), "it made room");
    }
}
