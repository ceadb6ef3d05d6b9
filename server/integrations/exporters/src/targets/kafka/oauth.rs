//! The access tokens for SASL with OAUTHBEARER, and its message (RFC 7628, KIP-342).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use tidemill_core::ErrorContext;
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_identity::oidc::HttpClient;
use tidemill_outbound::{ClientTls, Trust};
use tidemill_sinks::Failure;

use crate::access::Secret;
use crate::http::trust;

/// It is below the timeout of the handshake, during which the token is requested.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(4);

/// Where tokens come from.
pub enum TokenSource {
    /// Another program keeps it current.
    Secret(Secret),
    /// The client credentials grant. `ca_file` is trusted in addition to the system's certificates.
    Provider {
        url: String,
        client_id: String,
        client_secret: Secret,
        scope: Option<String>,
        ca_file: Option<PathBuf>,
    },
}

/// Authenticates with a token, which all connections share.
pub struct Bearer {
    source: TokenSource,
    /// The encoded SASL extensions.
    extensions: String,
    /// The provider's token, and the monotonic time until which it is used.
    cached: Mutex<Option<(String, u64)>>,
    clock: Clock,
}

fn is_printable(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ')
}

impl Bearer {
    /// Validates the setting `sasl-extensions`.
    pub(crate) fn new(
        source: TokenSource,
        extensions: &BTreeMap<String, String>,
        clock: Clock,
    ) -> Result<Self, String> {
        let is_name =
            |name: &str| !["", "auth"].contains(&name) && name.bytes().all(|byte| byte.is_ascii_alphabetic());
        if !extensions.iter().all(|(name, value)| is_name(name) && is_printable(value)) {
            return Err(
                "sasl-extensions must have names of letters other than auth, and values in ASCII".to_owned()
            );
        }
        let extensions = extensions.iter().flat_map(|(name, value)| [name, "=", value, "\x01"]).collect();
        Ok(Self { source, extensions, cached: Mutex::default(), clock })
    }

    fn token(&self) -> Result<String, Failure> {
        let (url, id, secret, scope, ca_file) = match &self.source {
            TokenSource::Secret(secret) => return Ok(secret.read()?),
            TokenSource::Provider { url, client_id, client_secret, scope, ca_file } => {
                (url, client_id, client_secret, scope, ca_file)
            }
        };
        let (mut cached, now_ns) = (locked(&self.cached), self.clock.monotonic_ns());
        if let Some((token, _)) = cached.as_ref().filter(|(_, until_ns)| now_ns < *until_ns) {
            return Ok(token.clone());
        }
        let tls = ClientTls::trusting(Trust::also(trust(ca_file.as_deref())?.certificates));
        let http = HttpClient::new(tls, TOKEN_TIMEOUT).map_err(Failure::of)?;
        let tokens = http.client_credentials(url, (id, &secret.read()?), scope.as_deref());
        let tokens = tokens.context("cannot get an access token")?;
        *cached = Some((tokens.access.clone(), now_ns + tokens.lifetime.as_nanos() as u64 / 2));
        Ok(tokens.access)
    }

    /// `send` returns the server's response to a message.
    pub(crate) fn authenticate(
        &self,
        send: impl FnOnce(String) -> Result<String, Failure>,
    ) -> Result<(), Failure> {
        let token = Some(self.token()?)
            .filter(|token| is_printable(token))
            .ok_or("the access token is not one line of ASCII")?;
        // The server rejects a token with a message instead of an error code.
        let result =
            send(format!("n,,\x01auth=Bearer {token}\x01{}\x01", self.extensions)).and_then(|response| {
                response.is_empty().then_some(()).ok_or_else(|| "the server rejected the access token".into())
            });
        result.inspect_err(|_| *locked(&self.cached) = None)
    }
}
