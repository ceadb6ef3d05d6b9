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
//! A session is stored encrypted, with the key only in the cookie, and never contains a password. It is valid on all
//! brokers, so its times come from the wall clock.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::Request;
use http::header::{AUTHORIZATION, COOKIE, HeaderMap, HeaderValue, ORIGIN};
use serde::{Deserialize, Serialize};
use tidemill_core::time::Clock;
use tidemill_dispatch::auth::{AuthRecheck, Client};
use tidemill_identity::oidc::Tokens;
use tidemill_identity::{Identity, PasswordProof, Refusal};

use super::session_store::{LockedSession, Logout, SessionStore};
use super::ticket::Ticket;
use crate::middleware::MatchedRoute;
use crate::problem::Problem;

const HOUR_MS: i64 = 3_600_000;
/// The absolute session lifetime: one working day.
pub(super) const LIFETIME_MS: i64 = 12 * HOUR_MS;
/// The idle timeout. Open pages poll every few seconds.
const IDLE_MS_MAX: i64 = 2 * HOUR_MS;
/// The time of the last use is stored at most this often.
const USE_RESOLUTION_MS: i64 = 300_000;

/// How long before its expiry a token is refreshed; a short-lived one, at two thirds of its lifetime.
const REFRESH_MARGIN: Duration = Duration::from_secs(30);
/// Retry delay after the provider failed to respond.
const REFRESH_RETRY_MS: i64 = 5_000;
/// A refresh token may be single-use, so a broker takes a lease of this duration before it uses one.
const REFRESH_LEASE_MS: i64 = 15_000;
/// How often the other brokers check whether the holder of the lease has stored the new tokens.
const REFRESH_POLL_MS: i64 = 100;

/// The credentials of a session.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Login {
    Password(PasswordProof),
    /// An access token that the user has entered.
    Token(String),
    Provider(ProviderLogin),
}

/// A login at an identity provider.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ProviderLogin {
    access: String,
    /// The refresh token.
    pub(super) refresh: Option<String>,
    /// The ID token, which the provider may require for a logout.
    #[serde(default)]
    pub(super) id: Option<String>,
    /// The address of the console.
    pub(super) page: String,
    refresh_at_ms: i64,
    /// Whether a broker holds the lease for the refresh, which ends at `refresh_at_ms`.
    is_leased: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Session {
    login: Login,
    started_ms: i64,
    used_ms: i64,
}

impl Session {
    pub(super) fn expiry_ms(&self) -> i64 {
        (self.started_ms + LIFETIME_MS).min(self.used_ms + IDLE_MS_MAX)
    }
}

/// The console's sessions.
pub(crate) struct Sessions {
    identity: Arc<Identity>,
    clock: Clock,
    /// The broker itself terminates TLS.
    is_tls: bool,
    store: Arc<SessionStore>,
}

impl Sessions {
    pub(crate) fn new(identity: Arc<Identity>, clock: Clock, is_tls: bool) -> Self {
        Self { store: Arc::new(SessionStore::new(identity.clone(), clock.clone())), identity, clock, is_tls }
    }

    pub(super) fn identity(&self) -> &Identity {
        &self.identity
    }

    fn now_ms(&self) -> i64 {
        self.clock.wall().ms()
    }

    /// The login for tokens that the provider has just issued.
    pub(super) fn provider_login(&self, tokens: Tokens, page: String) -> Login {
        let delay = tokens.lifetime - REFRESH_MARGIN.min(tokens.lifetime / 3);
        let refresh_at_ms = self.now_ms().saturating_add(delay.as_millis().try_into().unwrap_or(i64::MAX));
        let Tokens { access, refresh, id, .. } = tokens;
        Login::Provider(ProviderLogin { access, refresh, id, page, refresh_at_ms, is_leased: false })
    }

    /// Starts a session for a verified login. Returns the cookie value.
    pub(super) async fn start(&self, login: Login) -> String {
        let now_ms = self.now_ms();
        self.store.create(&Session { login, started_ms: now_ms, used_ms: now_ms }).await.text()
    }

    /// Ends the request's session and returns its login.
    pub(super) async fn end(&self, headers: &HeaderMap) -> (Logout, Option<Login>) {
        let Some(ticket) = Ticket::of(headers) else { return (Logout::Complete, None) };
        let (logout, session) = self.store.end(&ticket).await;
        (logout, session.map(|it| it.login))
    }

    /// Whether cookies need the `Secure` attribute. A proxy may terminate TLS for the broker.
    pub(super) fn is_secure(&self, headers: &HeaderMap) -> bool {
        self.is_tls || headers.get(ORIGIN).is_some_and(|it| it.as_bytes().starts_with(b"https:"))
    }

    /// The `Authorization` header of the request's session, if its login is still valid.
    async fn login_of(self: &Arc<Self>, headers: &HeaderMap, client: &Client) -> Option<HeaderValue> {
        let session = self.store.lock(&Ticket::of(headers)?).await?;
        // Continues after a disconnect, because a refresh token may be single-use.
        let (sessions, client) = (self.clone(), client.clone());
        tokio::spawn(async move { sessions.resume(session, &client).await }).await.ok().flatten()
    }

    async fn resume(&self, mut session: LockedSession, client: &Client) -> Option<HeaderValue> {
        let now_ms = self.now_ms();
        session.update(|it| now_ms - std::mem::replace(&mut it.used_ms, now_ms) >= USE_RESOLUTION_MS).await;
        if let Some(login) = self.lease_refresh(&mut session).await {
            self.refresh(&mut session, login).await;
        }
        let (authorization, is_refreshable) = match session.get()?.login {
            Login::Password(proof) => (self.identity.authorization_for(&proof), false),
            Login::Token(token) => (format!("Bearer {token}"), false),
            Login::Provider(login) => (format!("Bearer {}", login.access), login.refresh.is_some()),
        };
        let header = HeaderValue::from_str(&authorization).ok()?;
        match self.identity.verify(&client.credentials(Some(&header))).await {
            // The provider may be down temporarily and refresh it later.
            Err(Refusal::ExpiredToken) if is_refreshable => Some(header),
            Err(refusal) if !refusal.is_transient() => {
                session.discard().await;
                None
            }
            _ => Some(header),
        }
    }

    /// Returns the login if this broker has to refresh its token. Waits while another broker is doing so.
    async fn lease_refresh(&self, session: &mut LockedSession) -> Option<ProviderLogin> {
        for _ in 0..=REFRESH_LEASE_MS / REFRESH_POLL_MS {
            let now_ms = self.now_ms();
            let take_lease = |session: &mut Session| match &mut session.login {
                Login::Provider(login) if login.refresh.is_some() && now_ms >= login.refresh_at_ms => {
                    (login.is_leased, login.refresh_at_ms) = (true, now_ms + REFRESH_LEASE_MS);
                    true
                }
                _ => false,
            };
            let has_lease = session.update(take_lease).await;
            let Login::Provider(login) = session.get()?.login else { return None };
            if has_lease || !login.is_leased {
                return has_lease.then_some(login);
            }
            tokio::time::sleep(Duration::from_millis(REFRESH_POLL_MS as u64)).await;
            session.reload().await;
        }
        None
    }

    /// Refreshes the token and releases the lease. Ends the session if the provider has ended the login.
    async fn refresh(&self, session: &mut LockedSession, login: ProviderLogin) {
        let tokens = match (self.identity.code_logins(), &login.refresh) {
            (Some(provider), Some(refresh)) => provider.renew(refresh).await,
            _ => Err(Refusal::Busy),
        };
        let next = match tokens {
            Ok(mut tokens) => {
                // Without a new refresh token, the old one stays valid.
                (tokens.refresh, tokens.id) = (tokens.refresh.or(login.refresh), tokens.id.or(login.id));
                self.provider_login(tokens, login.page)
            }
            Err(refusal) if refusal.is_transient() => {
                let refresh_at_ms = self.now_ms() + REFRESH_RETRY_MS;
                Login::Provider(ProviderLogin { refresh_at_ms, is_leased: false, ..login })
            }
            Err(_) => return session.discard().await,
        };
        let replace = |session: &mut Session| {
            session.login = next.clone();
            true
        };
        session.update(replace).await;
    }
}

/// Adds the session's `Authorization` header to requests that have none. A long-lived request ends with its session.
pub(crate) async fn resume_session(
    State(sessions): State<Arc<Sessions>>,
    mut request: Request<Body>,
    next: Next,
) -> Response {
    let mut watched = None;
    if request.headers().contains_key(COOKIE) && !request.headers().contains_key(AUTHORIZATION) {
        let client = request.extensions().get::<Client>().cloned().expect("each connection has its client");
        if let Some(login) = sessions.login_of(request.headers(), &client).await {
            request.headers_mut().insert(AUTHORIZATION, login);
            let route = request.extensions().get::<Arc<MatchedRoute>>();
            watched =
                route.filter(|it| it.operation.is_long_lived).and_then(|_| Ticket::of(request.headers()));
        }
    }
    request.extensions_mut().insert(sessions.clone());
    let Some(ticket) = watched else { return next.run(request).await };
    let ended = async {
        while sessions.store.lock(&ticket).await.is_some_and(|session| session.get().is_some()) {
            tokio::time::sleep(AuthRecheck::INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        response = next.run(request) => response,
        () = ended => Problem::new(401, "Unauthorized", "the session has ended").into_response(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tidemill_core::time::Timestamp;
    use tidemill_identity::access::UserChange;
    use tidemill_identity::{AccessFile, IdentitySettings};

    use super::super::session_store::CACHED_COUNT_MAX;
    use super::*;

    const HOUR_NS: u64 = 1_000_000 * HOUR_MS as u64;

    fn sessions(clock: Clock) -> Arc<Sessions> {
        let users = std::env::temp_dir().join(format!("tidemill-sessions-{}.toml", std::process::id()));
        let mut file = AccessFile::open(&users).expect("a new file");
        if file
            .add("ann", &UserChange { password: Some("a secret".to_owned()), roles: None, tenants: None })
            .is_ok()
        {
            file.save().expect("a file");
        }
        let identity = Identity::start(IdentitySettings::Basic { users: Some(users) }, clock.clone())
            .expect("a users file");
        Arc::new(Sessions::new(Arc::new(identity), clock, false))
    }

    /// Starts a session and returns the headers that a browser would send.
    async fn begin(sessions: &Sessions) -> HeaderMap {
        let proof = sessions.identity.prove_password("ann", "a secret", Ipv4Addr::LOCALHOST.into()).await;
        let login = Login::Password(proof.expect("the password is correct"));
        let value = format!("other=1; tidemill-session={}", sessions.start(login).await);
        HeaderMap::from_iter([(COOKIE, HeaderValue::from_str(&value).expect("it is plain"))])
    }

    #[tokio::test]
    async fn sessions_have_idle_and_absolute_timeouts() {
        let (clock, time) = Clock::simulated(Timestamp(0));
        let sessions = sessions(clock);
        let client = Client { address: Ipv4Addr::LOCALHOST.into(), certificate: None };
        let first = begin(&sessions).await;
        for _ in 0..11 {
            time.advance_ns(HOUR_NS);
            assert!(sessions.login_of(&first, &client).await.is_some(), "it is in use");
        }
        let second = begin(&sessions).await;
        time.advance_ns(HOUR_NS);
        assert_eq!(sessions.login_of(&first, &client).await, None, "the day is over");
        time.advance_ns(HOUR_NS);
        assert_eq!(sessions.login_of(&second, &client).await, None, "nobody looked");
    }

    #[tokio::test]
    async fn sessions_are_bounded_and_the_unused_ones_go_first() {
        let (clock, time) = Clock::simulated(Timestamp(0));
        let sessions = sessions(clock);
        let unused = Ticket::of(&begin(&sessions).await).expect("a ticket");
        time.advance_ns(1);
        let used = Ticket::of(&begin(&sessions).await).expect("a ticket");
        for _ in 0..CACHED_COUNT_MAX {
            time.advance_ns(1);
            begin(&sessions).await;
            assert!(sessions.store.lock(&used).await.is_some(), "it is in use");
        }
        assert!(sessions.store.lock(&unused).await.is_none(), "it made room");
    }
}
