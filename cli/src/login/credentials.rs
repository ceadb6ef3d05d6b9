//! The authentication options that all client subcommands share.
//!
//! The order of precedence is: token, user and password, client id and secret, the login stored by `tidemill login`.
//! The last two yield tokens that are refreshed before they expire.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use oauth2::Scope;
use serde::Deserialize;
use tidemill_core::address::BrokerAddress;
use tidemill_core::background::locked;
use tidemill_grpc::{Authorization, InTopic};
use tidemill_identity::oidc::{Endpoints, HttpClient, OAuthClient};

use super::stored;
use super::token::{Secret, Token, now_s};

/// Heading of these options in `--help`.
pub const HEADING: &str = "Authentication";

/// Default of `--client-id`.
const CLIENT_ID_DEFAULT: &str = "tidemill";
/// Timeout of a request to the provider.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Delay before a failed token refresh is retried.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Credentials of the client, and the certificates that it trusts.
#[derive(Args, Clone, Debug, Default)]
pub struct Login {
    /// PEM file with CA certificates to trust in addition to the system's CA certificates
    #[arg(long, env = "TIDEMILL_CA", value_name = "FILE", help_heading = HEADING)]
    pub ca: Option<PathBuf>,
    /// User name. Set the password in TIDEMILL_PASSWORD, or set a bearer token in TIDEMILL_TOKEN instead
    #[arg(long, env = "TIDEMILL_USER", value_name = "NAME", help_heading = HEADING)]
    pub user: Option<String>,
    /// Hidden, because other users of the machine can read options. Set it in the environment or the profile.
    #[arg(long, env = "TIDEMILL_PASSWORD", hide = true, hide_env_values = true)]
    pub password: Option<Secret>,
    /// Hidden, like the password.
    #[arg(long, env = "TIDEMILL_TOKEN", hide = true, hide_env_values = true)]
    pub token: Option<Secret>,
    /// PEM file with the client certificate
    #[arg(long, env = "TIDEMILL_CLIENT_CERT", value_name = "FILE", requires = "client_key", help_heading = HEADING)]
    pub client_cert: Option<PathBuf>,
    /// PEM file with the private key of the client certificate
    #[arg(long, env = "TIDEMILL_CLIENT_KEY", value_name = "FILE", requires = "client_cert", help_heading = HEADING)]
    pub client_key: Option<PathBuf>,
    /// Issuer URL of the OpenID Connect provider, for `tidemill login` and for the client credentials flow
    #[arg(long, env = "TIDEMILL_ISSUER", value_name = "URL", hide_short_help = true, help_heading = HEADING)]
    pub issuer: Option<String>,
    /// OAuth client ID. For the client credentials flow, set the secret in TIDEMILL_CLIENT_SECRET [default: tidemill]
    #[arg(long, env = "TIDEMILL_CLIENT_ID", value_name = "ID", hide_short_help = true, help_heading = HEADING)]
    pub client_id: Option<String>,
    /// Hidden, like the password.
    #[arg(long, env = "TIDEMILL_CLIENT_SECRET", hide = true, hide_env_values = true)]
    pub client_secret: Option<Secret>,
    /// Audience to request tokens for, if the provider requires one
    #[arg(long, env = "TIDEMILL_AUDIENCE", value_name = "NAME", hide_short_help = true, help_heading = HEADING)]
    pub audience: Option<String>,
    /// OAuth scopes to request, separated by spaces. Entra ID and Okta require a scope
    #[arg(long = "scope", env = "TIDEMILL_SCOPE", value_name = "SCOPES", hide_short_help = true, help_heading = HEADING)]
    pub token_scope: Option<String>,
    #[arg(skip)]
    session: Session,
}

/// Token state that copies of a [`Login`] share.
#[derive(Clone, Debug, Default)]
struct Session(Arc<Mutex<SessionState>>);

#[derive(Debug, Default)]
struct SessionState {
    token: Option<Token>,
    /// The header of all gRPC clients, which a thread renews.
    authorization: Option<Authorization>,
}

impl Session {
    fn lock(&self) -> MutexGuard<'_, SessionState> {
        locked(&self.0)
    }
}

/// Refuses to send a secret to another machine in clear text, unless the address asks for that.
pub fn check_encryption(broker: &BrokerAddress) -> Result<(), String> {
    if !broker.is_clear_text_by_default() {
        return Ok(());
    }
    Err(format!(
        "the credentials would be sent to {broker} in clear text; start the address with https://, or with http:// to allow that"
    ))
}

impl Login {
    /// The `Authorization` header for a broker, or `None` without credentials. May request a token from the provider.
    ///
    /// # Errors
    /// The user or the password is missing, or no token can be obtained.
    pub fn authorization(&self, broker: &BrokerAddress) -> Result<Option<String>, String> {
        match self.fixed(broker)? {
            Some(header) => Ok(Some(header)),
            None => Ok(self.renewable(broker)?.map(|token| token.header())),
        }
    }

    /// The header for a static token or a password.
    fn fixed(&self, broker: &BrokerAddress) -> Result<Option<String>, String> {
        if self.token.is_some() || self.password.is_some() {
            check_encryption(broker)?;
        }
        if let Some(Secret(token)) = &self.token {
            return Ok(Some(format!("Bearer {}", token.trim())));
        }
        match (&self.user, &self.password) {
            (None, None) => Ok(None),
            (Some(user), Some(Secret(password))) => {
                Ok(Some(format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))))
            }
            (Some(_), None) => Err("a user name is set, but no password; set TIDEMILL_PASSWORD".to_owned()),
            (None, Some(_)) => {
                Err("a password is set, but no user name; set --user or TIDEMILL_USER".to_owned())
            }
        }
    }

    /// The token of an application, or of the stored login.
    fn renewable(&self, broker: &BrokerAddress) -> Result<Option<Token>, String> {
        let Some(Secret(secret)) = &self.client_secret else {
            return stored::token(self, broker)?
                .map(|token| check_encryption(broker).map(|()| token))
                .transpose();
        };
        check_encryption(broker)?;
        let mut session = self.session.lock();
        if !session.token.as_ref().is_some_and(Token::is_fresh) {
            match self.request_client_token(secret) {
                Ok(token) => session.token = Some(token),
                Err(_) if session.token.as_ref().is_some_and(Token::is_valid) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(session.token.clone())
    }

    /// The client credentials grant.
    fn request_client_token(&self, secret: &str) -> Result<Token, String> {
        let client = self.discover(Some(secret.to_owned()))?;
        let tokens = client.authenticated(|oauth| {
            let request =
                oauth.exchange_client_credentials().add_scopes(self.token_scope.clone().map(Scope::new));
            let request =
                self.audience.iter().fold(request, |request, it| request.add_extra_param("audience", it));
            Ok(Token::new(&request.request(&client.http)?.into()))
        });
        tokens.map_err(|error| format!("cannot get a token for the client '{}': {error}", self.client_id()))
    }

    pub(super) fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or(CLIENT_ID_DEFAULT)
    }

    /// The scopes of an interactive login, which always include `openid`.
    pub(super) fn user_scope(&self) -> String {
        let extra = self.token_scope.iter().flat_map(|scopes| scopes.split_whitespace());
        let extra = extra.filter(|scope| *scope != "openid");
        std::iter::once("openid").chain(extra).collect::<Vec<_>>().join(" ")
    }

    pub(super) fn provider_http(&self) -> Result<HttpClient, String> {
        HttpClient::new(self.tls()?, REQUEST_TIMEOUT)
            .map_err(|error| format!("cannot create an HTTP client: {error}"))
    }

    /// Fetches the endpoints of the configured issuer, and returns a client for them.
    pub(super) fn discover(&self, secret: Option<String>) -> Result<OAuthClient, String> {
        let issuer = self
            .issuer
            .as_ref()
            .ok_or("no OpenID Connect provider is configured; set --issuer or TIDEMILL_ISSUER")?;
        let http = self.provider_http()?;
        let endpoints = Endpoints::deserialize(http.discover(issuer).map_err(|error| error.to_string())?.1);
        let endpoints =
            endpoints.map_err(|error| format!("the discovery document of {issuer} is invalid: {error}"))?;
        Ok(OAuthClient::new(http, endpoints, self.client_id(), secret))
    }

    /// The metadata of each gRPC call to a broker: topic and authorization. A background thread refreshes the token.
    ///
    /// # Errors
    /// The topic is not valid as metadata, or there is no token.
    pub fn in_topic(&self, topic: Option<&str>, broker: &BrokerAddress) -> Result<InTopic, String> {
        let in_topic = InTopic::named(topic).map_err(|error| error.to_string())?;
        if let Some(header) = self.fixed(broker)? {
            return Ok(
                in_topic.with_authorization(Authorization::new(&header).map_err(|error| error.to_string())?)
            );
        }
        let Some(token) = self.renewable(broker)? else { return Ok(in_topic) };
        let mut session = self.session.lock();
        if let Some(shared) = &session.authorization {
            return Ok(in_topic.with_authorization(shared.clone()));
        }
        let authorization = Authorization::new(&token.header()).map_err(|error| error.to_string())?;
        session.authorization = Some(authorization.clone());
        let (login, broker, shared) = (self.clone(), broker.clone(), authorization.clone());
        let thread = std::thread::Builder::new().name("login".to_owned());
        let renewed = thread.spawn(move || login.refresh_loop(&broker, &shared, token.renew_at_s));
        renewed.map_err(|error| format!("cannot start the thread that renews the token: {error}"))?;
        Ok(in_topic.with_authorization(authorization))
    }

    /// Refreshes the token of gRPC clients until the process exits. After a failure, calls use the old token.
    fn refresh_loop(&self, broker: &BrokerAddress, authorization: &Authorization, mut renew_at_s: u64) {
        loop {
            let pause = Duration::from_secs(renew_at_s.saturating_sub(now_s()));
            std::thread::sleep(pause.max(Duration::from_secs(1)));
            match self.renewable(broker) {
                Ok(Some(token)) if authorization.renew(&token.header()).is_ok() => {
                    renew_at_s = token.renew_at_s;
                }
                _ => std::thread::sleep(RETRY_DELAY),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_credentials_are_rejected() {
        let text = |text: &str| Some(Secret(text.to_owned()));
        let user = Some("ann".to_owned());
        let [local, remote, chosen] =
            ["localhost", "192.0.2.1", "http://192.0.2.1"].map(|it| BrokerAddress::parse_grpc(it).unwrap());
        let complete = Login { user: user.clone(), password: text("a:b"), ..Login::default() };
        assert_eq!(complete.fixed(&local), Ok(Some("Basic YW5uOmE6Yg==".to_owned())));
        assert!(complete.fixed(&remote).unwrap_err().contains("http://") && complete.fixed(&chosen).is_ok());
        assert_eq!(Login::default().fixed(&local), Ok(None));
        assert!(Login { user, ..Login::default() }.fixed(&local).unwrap_err().contains("TIDEMILL_PASSWORD"));
        let token = Login { token: text("abc\n"), ..complete };
        assert_eq!(token.fixed(&local), Ok(Some("Bearer abc".to_owned())));
        assert!(!format!("{token:?}").contains("abc"));
    }

    #[test]
    fn an_application_needs_a_provider() {
        let login = Login { client_secret: Some(Secret("abc".to_owned())), ..Login::default() };
        let broker = BrokerAddress::parse_grpc("https://Broker.example:1").unwrap();
        assert!(login.authorization(&broker).unwrap_err().contains("TIDEMILL_ISSUER"));
    }
}
