//! One provider: where its keys are fetched, and whom its tokens are about.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;
use tidemill_core::background;
use tidemill_core::time::Clock;
use tidemill_outbound::{ClientTls, Trust};
use tokio::sync::watch;

use super::client::{Endpoints, HttpClient};
use super::code::Calls;
use super::keys::{Keys, TOLERANCE_S};
use super::token_kind::TokenKind;
use super::{claim, signature};
use crate::CallerKind;
use crate::limits::TOKEN_GROUP_COUNT_MAX;
use crate::tls::{EndpointTlsError, certificates};

/// Keys are fetched again so often, for those that the provider withdraws.
const REFRESH: Duration = Duration::from_secs(300);
/// The same while there are none.
const RETRY: Duration = Duration::from_secs(5);
/// The shortest time between two requests for an unknown key. Any client can invent one.
const ASK_AGAIN_NS: u64 = 10_000_000_000;
/// Time for one document.
const FETCH_TIME_MAX: Duration = Duration::from_secs(5);
/// Time that a login waits for new keys.
pub(super) const LOGIN_WAIT_MAX: Duration = Duration::from_secs(8);

/// Whose tokens are believed, and what they say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcSettings {
    /// The issuer; its `.well-known/openid-configuration` says where the keys are.
    pub issuer: String,
    /// Tokens have to be for one of these. If the list is empty, any audience is accepted.
    pub audience: Vec<String>,
    /// Where the keys are, when the provider's own document is not to be asked.
    pub jwks_url: Option<String>,
    /// The claim with the name of a person.
    pub user_claim: String,
    /// The claim with the name of an application; it wins over the one above.
    pub client_claim: Option<String>,
    /// The claim with a list of groups.
    pub groups_claim: Option<String>,
    /// Whether ID tokens are accepted as access tokens, for providers whose access tokens look the same.
    pub accepts_id_tokens: bool,
    /// Authorities for the provider's certificate beside those of the system, PEM.
    pub authority: Option<PathBuf>,
    /// How people log in with a browser.
    pub console: Box<ConsoleClient>,
}

/// What the web console is for the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleClient {
    /// Its id.
    pub id: String,
    /// The file with its secret, where the provider gave it one.
    pub secret: Option<PathBuf>,
    /// What a login is asked to be good for.
    pub scope: String,
}

impl Default for ConsoleClient {
    fn default() -> Self {
        Self { id: "tidemill".to_owned(), secret: None, scope: "openid".to_owned() }
    }
}

/// Why tokens cannot be checked at all.
#[derive(Debug, Error)]
pub enum OidcError {
    /// The address is none.
    #[error("the issuer {0} is not an http:// or https:// URL")]
    Address(String),
    /// Its certificates or the console's secret cannot be used.
    #[error("{path}: {message}")]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        message: String,
    },
    /// The system gives no thread.
    #[error("cannot start the thread that fetches signing keys: {0}")]
    Thread(#[from] std::io::Error),
}

/// Why a token does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejected {
    /// Its key is unknown: the provider may have a new one.
    UnknownKey,
    /// Its lifetime is over.
    Expired,
    /// For the log.
    Invalid(&'static str),
}

/// Whom a token is about.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Subject {
    pub(crate) name: String,
    pub(crate) kind: CallerKind,
    pub(crate) groups: Vec<String>,
    pub(crate) claims: Value,
    /// When the token ends, s since 1970, with the tolerance for clocks.
    pub(crate) until_s: u64,
}

pub(crate) struct Provider {
    pub(super) settings: OidcSettings,
    keys: RwLock<Arc<Keys>>,
    /// Set by discovery, which `jwks_url` disables.
    endpoints: RwLock<Option<Endpoints>>,
    pub(super) http: HttpClient,
    pub(super) calls: Calls,
    /// Wakes the thread that fetches keys.
    key_requests: SyncSender<()>,
    /// Counts finished attempts to fetch them.
    attempts: watch::Sender<u64>,
    refresh: Mutex<Refresh>,
    clock: Clock,
}

/// The state of key fetches that tokens with an unknown key have requested.
#[derive(Default)]
struct Refresh {
    /// Attempts that have started.
    started: u64,
    /// When the latest fetch was requested.
    requested_ns: Option<u64>,
    /// The first attempt that starts after that request. An earlier one may have missed the new key.
    requested_attempt: u64,
}

impl Provider {
    pub(crate) fn start(settings: OidcSettings, clock: Clock) -> Result<Arc<Self>, OidcError> {
        signature::install();
        let all = [Some(&settings.issuer), settings.jwks_url.as_ref()];
        for address in all.into_iter().flatten() {
            let parsed = address.parse::<http::Uri>().ok();
            let is_web = parsed.is_some_and(|it| {
                it.authority().is_some() && matches!(it.scheme_str(), Some("http" | "https"))
            });
            if !is_web {
                return Err(OidcError::Address(address.clone()));
            }
        }
        if let Some(path) = &settings.console.secret {
            read_text(path)?;
        }
        let http = HttpClient::new(tls_config(&settings)?, FETCH_TIME_MAX)?;
        let for_keys = http.following_redirects();
        let (key_requests, requests) = sync_channel(1);
        let provider = Arc::new(Self {
            settings,
            keys: RwLock::default(),
            endpoints: RwLock::default(),
            http,
            calls: Calls::default(),
            key_requests,
            attempts: watch::Sender::new(0),
            refresh: Mutex::default(),
            clock,
        });
        let weak = Arc::downgrade(&provider);
        background::spawn("identity-keys", move || refresh_keys(&weak, &for_keys, &requests))?;
        Ok(provider)
    }

    pub(crate) fn issuer(&self) -> &str {
        &self.settings.issuer
    }

    pub(super) fn keys(&self) -> Arc<Keys> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn endpoints(&self) -> Option<Endpoints> {
        self.endpoints.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether people can log in with a browser: the provider's own document says where.
    pub(crate) fn has_code_logins(&self) -> bool {
        self.settings.jwks_url.is_none()
    }

    /// How often keys were asked for until now.
    pub(crate) fn attempt(&self) -> u64 {
        *self.attempts.borrow()
    }

    /// Waits for newer keys than those of `attempt`. Returns false if there will be none soon.
    ///
    /// All callers that arrive while a requested fetch is running wait for that fetch.
    pub(crate) async fn renewed(&self, attempt: u64) -> bool {
        let mut attempts = self.attempts.subscribe();
        // Until there are keys, they are fetched every few seconds anyway.
        let is_first_fetch = self.has_no_keys() || attempt == 0;
        let awaited = if is_first_fetch { attempt + 1 } else { self.request_keys() };
        let done = attempts.wait_for(|done| *done >= awaited);
        matches!(tokio::time::timeout(LOGIN_WAIT_MAX, done).await, Ok(Ok(done)) if *done > attempt)
    }

    /// Requests a fetch unless one was requested recently. Returns the attempt that serves the latest request.
    fn request_keys(&self) -> u64 {
        let now_ns = self.clock.monotonic_ns();
        let mut refresh = self.refresh.lock().unwrap_or_else(PoisonError::into_inner);
        if refresh.requested_ns.is_none_or(|then_ns| now_ns.saturating_sub(then_ns) >= ASK_AGAIN_NS) {
            refresh.requested_ns = Some(now_ns);
            refresh.requested_attempt = refresh.started + 1;
            // A full channel already holds a request.
            let _ = self.key_requests.try_send(());
        }
        refresh.requested_attempt
    }

    /// Whether there is no key yet, so that no token can be checked.
    pub(crate) fn has_no_keys(&self) -> bool {
        self.keys().is_empty()
    }

    /// Whom a token is about, if it counts.
    pub(crate) fn subject(&self, token: &str) -> Result<Subject, Rejected> {
        let claims = match self.keys().check(token, &self.settings.audience)? {
            (TokenKind::Access, claims) => claims,
            (TokenKind::Id, claims) if self.settings.accepts_id_tokens => claims,
            (TokenKind::Id, _) => {
                return Err(Rejected::Invalid("it is an ID token (see --oidc-accept-id-tokens)"));
            }
            (TokenKind::Other, _) => return Err(Rejected::Invalid("it is not an access token")),
        };
        let text =
            |name: &String| claim(&claims, name).and_then(Value::as_str).filter(|text| !text.is_empty());
        let client = self.settings.client_claim.as_ref().and_then(text);
        let user = text(&self.settings.user_claim);
        let (name, kind) = match (client, user) {
            (Some(name), _) => (name, CallerKind::TokenClient),
            (None, Some(name)) => (name, CallerKind::TokenUser),
            (None, None) => return Err(Rejected::Invalid("it has no user or client claim")),
        };
        let groups = self.settings.groups_claim.as_ref().and_then(|name| claim(&claims, name));
        let groups = match groups {
            Some(Value::String(one)) => vec![one.clone()],
            Some(Value::Array(all)) => {
                let texts = all.iter().filter_map(Value::as_str).take(TOKEN_GROUP_COUNT_MAX);
                texts.map(str::to_owned).collect()
            }
            _ => Vec::new(),
        };
        // Checked to be there, and not over.
        let until_s = claims["exp"].as_f64().unwrap_or_default() as u64;
        let until_s = until_s.saturating_add(TOLERANCE_S);
        Ok(Subject { name: name.to_owned(), kind, groups, until_s, claims })
    }

    fn fetch(&self, http: &HttpClient) -> Result<Keys, String> {
        let read = |issuer: &str, url: &str| {
            Keys::read(issuer.to_owned(), &http.get(url)?).map_err(|error| format!("{url}: {error}"))
        };
        if let Some(url) = &self.settings.jwks_url {
            return read(&self.settings.issuer, url);
        }
        let (issuer, document) = http.discover(&self.settings.issuer)?;
        let url = document["jwks_uri"].as_str().ok_or("the discovery document has no jwks_uri")?;
        // A provider that serves only applications may have no endpoints for logins.
        *self.endpoints.write().unwrap_or_else(PoisonError::into_inner) =
            Endpoints::deserialize(&document).ok();
        read(&issuer, url)
    }
}

fn tls_config(settings: &OidcSettings) -> Result<ClientTls, OidcError> {
    let own = settings.authority.as_deref().map(certificates).transpose();
    let own = own.map_err(|EndpointTlsError { path, message }| OidcError::File { path, message })?;
    Ok(ClientTls::trusting(Trust::also(own.unwrap_or_default())))
}

/// A file with one secret, as people save it.
pub(super) fn read_text(path: &Path) -> Result<String, OidcError> {
    let failed = |message: String| OidcError::File { path: path.to_owned(), message };
    let text = std::fs::read_to_string(path).map_err(|error| failed(error.to_string()))?;
    let text = text.trim_start_matches('\u{feff}').trim();
    if text.is_empty() { Err(failed("it is empty".to_owned())) } else { Ok(text.to_owned()) }
}

/// Fetches keys until the provider is dropped.
fn refresh_keys(provider: &Weak<Provider>, http: &HttpClient, requests: &Receiver<()>) {
    while let Some(current) = provider.upgrade() {
        current.refresh.lock().unwrap_or_else(PoisonError::into_inner).started += 1;
        match current.fetch(http) {
            Ok(keys) => *current.keys.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(keys),
            Err(error) => {
                let has_old_ones = !current.has_no_keys();
                tracing::warn!(%error, has_old_ones, "cannot fetch the identity provider's signing keys");
            }
        }
        current.attempts.send_modify(|attempt| *attempt += 1);
        let pause = if current.has_no_keys() { RETRY } else { REFRESH };
        drop(current);
        if requests.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
            return;
        }
    }
}
