//! Console logins: the authorization code flow with PKCE (RFC 6749 and 7636, OpenID Connect Core).
//!
//! The state, the nonce and the PKCE verifier are derived from one [`CodeSecret`], which the caller stores in the
//! browser. The broker therefore stores nothing for abandoned logins.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use oauth2::url::Url;
use oauth2::{CsrfToken, PkceCodeChallenge, PkceCodeVerifier};
use tokio::sync::Semaphore;

use super::client::{OAuthClient, OAuthError, Tokens};
use super::provider::{LOGIN_WAIT_MAX, Provider, Rejected, read_secret};
use crate::Refusal;
use crate::limits::PROVIDER_CALL_COUNT_MAX;

/// Maximum length of an error in the log.
const ERROR_CHARACTERS_MAX: usize = 300;

/// The secret of one login attempt.
pub struct CodeSecret(hmac::Key);

impl From<&[u8; 32]> for CodeSecret {
    fn from(secret: &[u8; 32]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }
}

impl CodeSecret {
    /// Returns 43 characters, the minimum length of a PKCE verifier.
    fn derive(&self, name: &str) -> String {
        URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, name.as_bytes()))
    }

    /// The `state` parameter, which binds the callback to the browser that started the login.
    pub fn state(&self) -> String {
        self.derive("state")
    }

    fn verifier(&self) -> PkceCodeVerifier {
        PkceCodeVerifier::new(self.derive("verifier"))
    }
}

/// Limits concurrent requests to the provider, and counts failures.
pub(super) struct Calls {
    permits: Arc<Semaphore>,
    failure_count: AtomicU64,
}

impl Default for Calls {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(PROVIDER_CALL_COUNT_MAX)), failure_count: AtomicU64::new(0) }
    }
}

/// Logs console users in at the provider. Methods return [`Refusal::Busy`] while the provider is unavailable.
pub struct CodeLogins(pub(crate) Arc<Provider>);

impl CodeLogins {
    /// The URL at which a browser logs in before it returns to `redirect`.
    pub fn authorization_url(&self, secret: &CodeSecret, redirect: &str) -> Result<String, Refusal> {
        let (settings, nonce) = (&self.0.settings, secret.derive("nonce"));
        let challenge = PkceCodeChallenge::from_code_verifier_sha256(&secret.verifier());
        // Some providers require an audience, and the others ignore it.
        let audience = settings.audience.first().map(String::as_str);
        let parameters = [("redirect_uri", Some(redirect)), ("nonce", Some(&nonce)), ("audience", audience)];
        let client = self.0.client(None).map_err(|_| Refusal::Busy)?;
        let state = CsrfToken::new(secret.state());
        client.authorization_url(state, challenge, &settings.console.scope, &parameters).ok_or(Refusal::Busy)
    }

    /// Exchanges the code of a callback for tokens, and verifies them.
    pub async fn redeem(&self, secret: &CodeSecret, code: &str, redirect: &str) -> Result<Tokens, Refusal> {
        let attempt = self.0.attempt();
        let (code, verifier, redirect) = (code.to_owned(), secret.verifier(), redirect.to_owned());
        let response = self.request(move |client| client.exchange_code(code, verifier, &redirect)).await;
        let tokens = response.map_err(|error| self.report(&error))?;
        let verify = || {
            self.verify_id_token(tokens.id.as_deref(), secret).map_err(|reason| ("ID token", reason))?;
            let name = "access token (see --oidc-audience and --oidc-user-claim)";
            self.0.subject(&tokens.access).map(drop).map_err(|reason| (name, reason))
        };
        let mut result = verify();
        if matches!(result, Err((_, Rejected::UnknownKey))) && self.0.wait_for_new_keys(attempt).await {
            result = verify();
        }
        let Err((name, reason)) = result else { return Ok(tokens) };
        let reason = match reason {
            Rejected::UnknownKey => "it is signed with an unknown key",
            Rejected::Expired => "it has expired",
            Rejected::Invalid(reason) => reason,
        };
        Err(self.report(&OAuthError::Rejected(format!("invalid {name}: {reason}"))))
    }

    fn verify_id_token(&self, token: Option<&str>, secret: &CodeSecret) -> Result<(), Rejected> {
        let token = token.ok_or(Rejected::Invalid("it is missing"))?;
        let client = &self.0.settings.console.id;
        let (_, claims) = self.0.keys().check(token, std::slice::from_ref(client))?;
        if claims["nonce"] != secret.derive("nonce") {
            return Err(Rejected::Invalid("it belongs to another login"));
        }
        if claims.get("azp").is_some_and(|party| party != client) {
            return Err(Rejected::Invalid("it was issued to another client"));
        }
        Ok(())
    }

    /// Exchanges a refresh token. Returns [`Refusal::ExpiredToken`] if the provider rejects it.
    pub async fn renew(&self, refresh: &str) -> Result<Tokens, Refusal> {
        let token = refresh.to_owned();
        self.request(|client| client.refresh(token)).await.map_err(|error| match error {
            OAuthError::Unavailable(_) | OAuthError::Client(_) => self.report(&error),
            OAuthError::Rejected(_) => {
                tracing::debug!(reason = loggable(&error), "a console login has expired");
                Refusal::ExpiredToken
            }
        })
    }

    /// Revokes a refresh token. A failure is only logged, because the token also expires.
    pub async fn revoke(&self, refresh: &str) {
        let token = refresh.to_owned();
        if let Err(error) = self.request(move |client| client.revoke(&token)).await {
            self.report(&error);
        }
    }

    /// The URL at which a browser logs out before it returns to `page`.
    pub fn logout_url(&self, page: &str, id_token: Option<&str>) -> Option<String> {
        let query = [("client_id", &*self.0.settings.console.id), ("post_logout_redirect_uri", page)];
        let query = query.into_iter().chain(id_token.map(|it| ("id_token_hint", it)));
        Url::parse_with_params(&self.0.endpoints()?.end_session_endpoint?, query).ok().map(String::from)
    }

    /// Runs a request on a blocking thread. The client secret is read each time, so that it can be rotated.
    async fn request<T: Send + 'static>(
        &self,
        send: impl FnOnce(OAuthClient) -> Result<T, OAuthError> + Send + 'static,
    ) -> Result<T, OAuthError> {
        let permit = tokio::time::timeout(LOGIN_WAIT_MAX, self.0.calls.permits.clone().acquire_owned()).await;
        let permit = permit.map_err(|_| OAuthError::Unavailable("too many concurrent logins".into()))?;
        let provider = self.0.clone();
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let secret = provider.settings.console.secret.as_deref().map(read_secret).transpose();
            send(provider.client(secret.map_err(|error| OAuthError::Rejected(error.to_string()))?)?)
        });
        task.await.map_err(|error| OAuthError::Unavailable(error.to_string()))?
    }

    /// Converts an error for the caller. Any client can cause one, so only the 1st, 2nd, 4th, ... is logged.
    fn report(&self, error: &OAuthError) -> Refusal {
        let count = self.0.calls.failure_count.fetch_add(1, Ordering::Relaxed) + 1;
        if count.is_power_of_two() {
            tracing::warn!(count, "console login failed: {}", loggable(error));
        }
        if matches!(error, OAuthError::Unavailable(_)) { Refusal::Busy } else { Refusal::InvalidToken }
    }
}

impl Provider {
    fn client(&self, secret: Option<String>) -> Result<OAuthClient, OAuthError> {
        let endpoints =
            self.endpoints().ok_or(OAuthError::Unavailable("no token endpoint is known".into()))?;
        Ok(OAuthClient::new(self.http.clone(), endpoints, &self.settings.console.id, secret))
    }
}

/// Truncates and escapes an error, which may contain text from the provider.
fn loggable(error: &OAuthError) -> String {
    error.to_string().chars().take(ERROR_CHARACTERS_MAX).flat_map(char::escape_debug).collect()
}
