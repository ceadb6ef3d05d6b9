//! An OpenID Connect provider: fetches its signing keys, and extracts the subjects of its tokens.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;
use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_net::tls::{TlsError, read_certificates};
use tidemill_outbound::{ClientTls, Trust};
use tokio::sync::watch;

use super::client::{Endpoints, HttpClient};
use super::code::Calls;
use super::keys::{CLOCK_SKEW_S, Keys};
use super::token_kind::TokenKind;
use super::{claim, signature, token_owner};
use crate::CallerKind;
use crate::limits::TOKEN_GROUP_COUNT_MAX;

/// Why a token is refused whose groups must be fetched separately.
pub(crate) const TOO_MANY_GROUPS: &str = "the provider has omitted the groups from the token, because the user has too many; \
                                          limit the claim to the application's groups, or use application roles";

/// How often the keys are refetched, so that revoked keys stop being accepted.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// The delay between fetches while there are no keys.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum time between fetches that unknown key ids trigger, because any client can invent one.
const REFETCH_GAP_NS: u64 = 10_000_000_000;
/// The timeout of one request to the provider.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a login waits for new keys.
pub(super) const LOGIN_WAIT_MAX: Duration = Duration::from_secs(8);

/// The trusted provider, and how the claims of its tokens are interpreted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcSettings {
    /// The issuer URL. Its `.well-known/openid-configuration` specifies the location of the keys.
    pub issuer: String,
    /// The accepted audiences. If the list is empty, any audience is accepted.
    pub audience: Vec<String>,
    /// The URL of the key set. Setting it disables discovery.
    pub jwks_url: Option<String>,
    /// The claim with the name of a person.
    pub user_claim: String,
    /// The claim with the name of an application. It does not apply to the tokens of people.
    pub client_claim: Option<String>,
    /// The claim with a list of groups.
    pub groups_claim: Option<String>,
    /// Whether ID tokens are accepted as access tokens, for providers whose access tokens look the same.
    pub accepts_id_tokens: bool,
    /// A PEM file with CA certificates to trust for the provider, in addition to the system's.
    pub authority: Option<PathBuf>,
    /// The OAuth client for browser logins.
    pub console: Box<ConsoleClient>,
}

/// The console's registration as an OAuth client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleClient {
    /// The client id.
    pub id: String,
    /// The file with the client secret; `None` for a public client.
    pub secret: Option<PathBuf>,
    /// The requested scopes.
    pub scope: String,
}

impl Default for ConsoleClient {
    fn default() -> Self {
        Self { id: "tidemill".to_owned(), secret: None, scope: "openid".to_owned() }
    }
}

/// An error while setting up the provider.
#[derive(Debug, Error)]
pub enum OidcError {
    /// The issuer or the JWKS URL is not an HTTP or HTTPS URL.
    #[error("the issuer {0} is not an http:// or https:// URL")]
    InvalidUrl(String),
    /// The file with the CA certificates is unreadable or invalid.
    #[error(transparent)]
    Authority(#[from] TlsError),
    /// The file with the client secret is unreadable or invalid.
    #[error("{path}: {message}")]
    File {
        /// The path of the file.
        path: PathBuf,
        /// A description of the problem.
        message: String,
    },
    /// A thread cannot be spawned.
    #[error("cannot start the thread that fetches signing keys: {0}")]
    Thread(#[from] std::io::Error),
}

/// Why a token was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejected {
    /// The signing key is unknown. The provider may have rotated its keys.
    UnknownKey,
    /// The token has expired.
    Expired,
    /// Any other failure, with a reason for the log.
    Invalid(&'static str),
}

/// The identity that a valid token asserts.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Subject {
    pub(crate) name: String,
    pub(crate) kind: CallerKind,
    pub(crate) groups: Vec<String>,
    pub(crate) claims: Value,
    /// The expiry in epoch seconds, including the tolerance for clock skew.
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
    /// The number of finished fetch attempts.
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
        for url in all.into_iter().flatten() {
            let parsed = url.parse::<http::Uri>().ok();
            let is_http = parsed.is_some_and(|it| {
                it.authority().is_some() && matches!(it.scheme_str(), Some("http" | "https"))
            });
            if !is_http {
                return Err(OidcError::InvalidUrl(url.clone()));
            }
        }
        if let Some(path) = &settings.console.secret {
            read_secret(path)?;
        }
        let http = HttpClient::new(tls_config(&settings)?, FETCH_TIMEOUT)?;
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

    pub(crate) fn has_groups_claim(&self) -> bool {
        self.settings.groups_claim.is_some()
    }

    pub(super) fn keys(&self) -> Arc<Keys> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn endpoints(&self) -> Option<Endpoints> {
        self.endpoints.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether browser logins are possible. They need the endpoints from the discovery document.
    pub(crate) fn has_code_logins(&self) -> bool {
        self.settings.jwks_url.is_none()
    }

    /// The number of finished fetch attempts.
    pub(crate) fn attempt(&self) -> u64 {
        *self.attempts.borrow()
    }

    /// Waits for newer keys than those of `attempt`. Returns false if there will be none soon.
    ///
    /// All callers that arrive while a requested fetch is running wait for that fetch.
    pub(crate) async fn wait_for_new_keys(&self, attempt: u64) -> bool {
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
        let mut refresh = locked(&self.refresh);
        if refresh.requested_ns.is_none_or(|then_ns| now_ns.saturating_sub(then_ns) >= REFETCH_GAP_NS) {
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

    /// Validates an access token and returns its subject.
    pub(crate) fn subject(&self, token: &str) -> Result<Subject, Rejected> {
        let claims = match self.keys().check(token, &self.settings.audience)? {
            (TokenKind::Access, claims) => claims,
            (TokenKind::Id, claims) if self.settings.accepts_id_tokens => claims,
            (TokenKind::Id, _) => {
                return Err(Rejected::Invalid("it is an ID token (see --oidc-accept-id-tokens)"));
            }
            (TokenKind::Other, _) => return Err(Rejected::Invalid("it is not an access token")),
        };
        let header_type = jsonwebtoken::decode_header(token).ok().and_then(|header| header.typ);
        let (name, kind) = token_owner::identify(&self.settings, header_type.as_deref(), &claims)?;
        let groups = self.settings.groups_claim.as_ref().and_then(|name| claim(&claims, name));
        // Without its groups, a token could also fall back to the default tenant.
        let is_elsewhere =
            |name: &String| claims["_claim_names"].get(name).is_some() || claims["hasgroups"] == true;
        if groups.is_none() && self.settings.groups_claim.as_ref().is_some_and(is_elsewhere) {
            return Err(Rejected::Invalid(TOO_MANY_GROUPS));
        }
        let groups = match groups {
            Some(Value::String(one)) => vec![one.clone()],
            Some(Value::Array(all)) => {
                let texts = all.iter().filter_map(Value::as_str).take(TOKEN_GROUP_COUNT_MAX);
                texts.map(str::to_owned).collect()
            }
            _ => Vec::new(),
        };
        // Validation has ensured that `exp` is present and has not passed.
        let until_s = claims["exp"].as_f64().unwrap_or_default() as u64;
        let until_s = until_s.saturating_add(CLOCK_SKEW_S);
        Ok(Subject { name: name.to_owned(), kind, groups, until_s, claims })
    }

    fn fetch(&self, http: &HttpClient) -> Result<Keys, String> {
        let read = |issuer: &str, url: &str| {
            Keys::read(issuer.to_owned(), &http.get(url)?).map_err(|error| format!("{url}: {error}"))
        };
        if let Some(url) = &self.settings.jwks_url {
            return read(&self.settings.issuer, url);
        }
        let (issuer, document) = http.discover(&self.settings.issuer).map_err(|error| error.to_string())?;
        let url = document["jwks_uri"].as_str().ok_or("the discovery document has no jwks_uri")?;
        // A provider that serves only applications may have no endpoints for logins.
        *self.endpoints.write().unwrap_or_else(PoisonError::into_inner) =
            Endpoints::deserialize(&document).ok();
        read(&issuer, url)
    }
}

fn tls_config(settings: &OidcSettings) -> Result<ClientTls, OidcError> {
    let roots = settings.authority.as_deref().map(read_certificates).transpose()?;
    Ok(ClientTls::trusting(Trust::also(roots.unwrap_or_default())))
}

/// Reads a secret from a file, ignoring a byte order mark and surrounding whitespace.
pub(super) fn read_secret(path: &Path) -> Result<String, OidcError> {
    let failed = |message: String| OidcError::File { path: path.to_owned(), message };
    let text = std::fs::read_to_string(path).map_err(|error| failed(error.to_string()))?;
    let text = text.trim_start_matches('\u{feff}').trim();
    if text.is_empty() { Err(failed("it is empty".to_owned())) } else { Ok(text.to_owned()) }
}

/// Fetches keys until the provider is dropped.
fn refresh_keys(provider: &Weak<Provider>, http: &HttpClient, requests: &Receiver<()>) {
    while let Some(current) = provider.upgrade() {
        locked(&current.refresh).started += 1;
        match current.fetch(http) {
            Ok(keys) => *current.keys.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(keys),
            Err(error) => {
                let has_old_ones = !current.has_no_keys();
                tracing::warn!(%error, has_old_ones, "cannot fetch the identity provider's signing keys");
            }
        }
        current.attempts.send_modify(|attempt| *attempt += 1);
        let pause = if current.has_no_keys() { RETRY_INTERVAL } else { REFRESH_INTERVAL };
        drop(current);
        if requests.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
            return;
        }
    }
}
