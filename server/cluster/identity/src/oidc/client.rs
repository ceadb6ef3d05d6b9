//! The blocking OAuth 2.0 client of the broker, sinks and the CLI: the `oauth2` crate on the shared HTTP client.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use oauth2::basic::{BasicErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType};
use oauth2::{
    AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet, EndpointSet,
    ErrorResponse, ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier,
    RefreshToken, RequestTokenError, Scope, StandardRevocableToken, StandardTokenResponse, SyncHttpClient,
    TokenResponse, TokenUrl,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;
use tidemill_outbound::{BlockingClient, ClientTls, RequestOptions, Routing};

use crate::limits::PROVIDER_DOCUMENT_BYTES_MAX;

/// Lifetime of a token without `expires_in`.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(60);
/// Durations are capped at a year, so that adding one to a timestamp cannot overflow.
const SECONDS_MAX: f64 = 365.0 * 24.0 * 3600.0;

type Response = StandardTokenResponse<IdToken, BasicTokenType>;
type Client<HasTokenUrl = EndpointSet> = oauth2::Client<
    BasicErrorResponse,
    Response,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicErrorResponse,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    HasTokenUrl,
>;

/// The endpoints in a discovery document. The CLI stores them in its login file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "OpenID Connect Discovery and RFC 8414 define the fields")]
pub struct Endpoints {
    pub issuer: String,
    pub token_endpoint: TokenUrl,
    pub authorization_endpoint: Option<String>,
    pub device_authorization_endpoint: Option<String>,
    pub revocation_endpoint: Option<String>,
    #[serde(skip_serializing)]
    pub end_session_endpoint: Option<String>,
    /// How clients may send their secrets.
    #[serde(default, skip_serializing)]
    pub token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// The field that OpenID Connect adds to a token response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IdToken {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdToken {}

/// The tokens of a login.
pub struct Tokens {
    /// The access token.
    pub access: String,
    /// The refresh token, if the provider issued one.
    pub refresh: Option<String>,
    /// The ID token, if the provider issued one.
    pub id: Option<String>,
    /// Lifetime of the access token.
    pub lifetime: Duration,
}

impl From<Response> for Tokens {
    fn from(response: Response) -> Self {
        Self {
            access: response.access_token().secret().clone(),
            refresh: response.refresh_token().map(|token| token.secret().clone()),
            id: response.extra_fields().id_token.clone(),
            lifetime: response.expires_in().unwrap_or(LIFETIME_DEFAULT),
        }
    }
}

/// A failed OAuth request.
#[derive(Debug, Error)]
pub enum OAuthError {
    /// A network error, or an error status that is not an OAuth error response. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// An OAuth error response, or an invalid response.
    #[error("{0}")]
    Rejected(String),
    /// The provider does not accept the client's credentials.
    #[error("{0}")]
    Client(String),
}

impl<E: ErrorResponse> From<RequestTokenError<Self, E>> for OAuthError {
    fn from(error: RequestTokenError<Self, E>) -> Self {
        Self::Rejected(match error {
            RequestTokenError::Request(error) => return error,
            RequestTokenError::ServerResponse(error) => format!("the provider rejected the request: {error}"),
            // The parser's message may quote a token.
            RequestTokenError::Parse(..) => "the provider sent an invalid response".to_owned(),
            RequestTokenError::Other(message) => message,
        })
    }
}

/// An HTTP client that respects the proxy variables and limits the size of responses.
#[derive(Clone)]
pub struct HttpClient(Arc<BlockingClient>, RequestOptions);

impl HttpClient {
    /// Creates a client that follows no redirects, because they would disclose the secrets of OAuth requests.
    pub fn new(tls: ClientTls, timeout: Duration) -> std::io::Result<Self> {
        let options = RequestOptions::within(timeout, PROVIDER_DOCUMENT_BYTES_MAX as usize);
        Ok(Self(Arc::new(BlockingClient::new(Routing::Proxied, tls)?), options))
    }

    /// Returns a copy of the client that follows redirects, for requests without credentials.
    pub(super) fn following_redirects(&self) -> Self {
        Self(Arc::clone(&self.0), RequestOptions { follows_redirects: true, ..self.1.clone() })
    }

    /// Fetches a discovery document. Returns it with the issuer's exact name, which may differ by a trailing slash.
    pub fn discover(&self, issuer: &str) -> Result<(String, Value), OAuthError> {
        let base = issuer.trim_end_matches('/');
        let url = format!("{base}/.well-known/openid-configuration");
        let body =
            self.get(&url).map_err(|error| OAuthError::Unavailable(format!("{error}; check the issuer")))?;
        let document: Value =
            serde_json::from_slice(&body).map_err(|error| OAuthError::Rejected(format!("{url}: {error}")))?;
        match document["issuer"].as_str() {
            Some(name) if name.trim_end_matches('/') == base => Ok((name.to_owned(), document)),
            _ => {
                Err(OAuthError::Rejected(format!("{url} reports a different issuer: {}", document["issuer"])))
            }
        }
    }

    pub(super) fn get(&self, url: &str) -> Result<Vec<u8>, String> {
        let (status, body) = self.send(url, http::Request::get(url).body(Vec::new()))?;
        if status.is_success() { Ok(body) } else { Err(format!("{url} returned {status}")) }
    }

    fn send(
        &self,
        url: &str,
        request: http::Result<HttpRequest>,
    ) -> Result<(http::StatusCode, Vec<u8>), String> {
        let request = request.map_err(|error| format!("{url}: {error}"))?;
        let response =
            self.0.send(request.map(Into::into), &self.1).map_err(|error| format!("{url}: {error}"))?;
        Ok((response.status, response.body.into()))
    }
}

/// `oauth2` accepts only responses that follow the RFCs exactly, and some providers do not. This adapter tolerates any
/// 2xx status, content type and `scope`, a missing `token_type`, and durations as strings (Entra ID v1) or fractions.
impl SyncHttpClient for HttpClient {
    type Error = OAuthError;

    fn call(&self, request: HttpRequest) -> Result<HttpResponse, OAuthError> {
        let url = request.uri().to_string();
        let (status, body) = self.send(&url, Ok(request)).map_err(OAuthError::Unavailable)?;
        let mut fields: serde_json::Map<_, _> = serde_json::from_slice(&body).unwrap_or_default();
        let mut response = HttpResponse::default();
        if !status.is_success() {
            let code = fields.get("error").and_then(Value::as_str);
            let is_temporary = [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(&status)
                || matches!(code, Some("temporarily_unavailable" | "server_error"));
            if code.is_none() || is_temporary || !status.is_client_error() {
                let code = code.map_or(String::new(), |code| format!(": {code}"));
                return Err(OAuthError::Unavailable(format!("{url} returned {status}{code}")));
            }
            if let Some(code @ ("invalid_client" | "unauthorized_client")) = code {
                let detail = fields.get("error_description").and_then(Value::as_str);
                let detail = detail.map_or(String::new(), |it| format!(": {it}"));
                return Err(OAuthError::Client(format!("the provider rejected the request: {code}{detail}")));
            }
            *response.status_mut() = status;
        }
        fields.remove("scope");
        fields.insert("token_type".to_owned(), "bearer".into());
        for (_, value) in
            fields.iter_mut().filter(|(name, _)| ["expires_in", "interval"].contains(&name.as_str()))
        {
            let seconds = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok());
            if let Some(seconds) = seconds.filter(|seconds| *seconds >= 0.0) {
                *value = (seconds.min(SECONDS_MAX) as u64).into();
            }
        }
        *response.body_mut() = Value::Object(fields).to_string().into_bytes();
        Ok(response)
    }
}

impl HttpClient {
    /// Requests a token with the client credentials grant. Providers differ in where they expect the credentials, so
    /// the body is tried if the `Authorization` header is refused.
    pub fn client_credentials(
        &self,
        url: &str,
        (id, secret): (&str, &str),
        scope: Option<&str>,
    ) -> Result<Tokens, OAuthError> {
        let url = TokenUrl::new(url.to_owned()).map_err(|error| OAuthError::Rejected(error.to_string()))?;
        let client = Client::<EndpointNotSet>::new(ClientId::new(id.to_owned()));
        let client = client.set_client_secret(ClientSecret::new(secret.to_owned())).set_token_uri(url);
        let request = |method: AuthType| {
            let (client, scope) =
                (client.clone().set_auth_type(method), scope.map(|it| Scope::new(it.to_owned())));
            client.exchange_client_credentials().add_scopes(scope).request(self).map_err(OAuthError::from)
        };
        request(AuthType::BasicAuth).or_else(|_| request(AuthType::RequestBody)).map(Tokens::from)
    }
}

/// A client of one provider.
pub struct OAuthClient {
    /// Builds requests, also for the grants that have no method here.
    pub oauth: Client,
    /// Sends these requests.
    pub http: HttpClient,
    /// The provider's endpoints.
    pub endpoints: Endpoints,
    secret: Option<String>,
}

impl OAuthClient {
    /// Creates a confidential client, or a public one if there is no secret.
    pub fn new(http: HttpClient, endpoints: Endpoints, id: &str, secret: Option<String>) -> Self {
        let oauth =
            Client::<EndpointNotSet>::new(ClientId::new(id.to_owned())).set_auth_type(AuthType::RequestBody);
        let oauth = secret.iter().cloned().map(ClientSecret::new).fold(oauth, Client::set_client_secret);
        Self { oauth: oauth.set_token_uri(endpoints.token_endpoint.clone()), http, endpoints, secret }
    }

    /// Calls `send` with the ways to authenticate that the provider supports, until it accepts one. A provider may allow a
    /// client only one of them.
    pub fn authenticated<T>(&self, send: impl Fn(&Client) -> Result<T, OAuthError>) -> Result<T, OAuthError> {
        self.with_each_method(|method| send(&self.oauth.clone().set_auth_type(method)))
    }

    fn with_each_method<T>(&self, send: impl Fn(AuthType) -> Result<T, OAuthError>) -> Result<T, OAuthError> {
        let supported = self.endpoints.token_endpoint_auth_methods_supported.as_deref();
        let allows = |name: &str| supported.is_none_or(|all| all.iter().any(|it| it == name));
        if self.secret.is_none() || !allows("client_secret_basic") {
            return send(AuthType::RequestBody);
        }
        if !allows("client_secret_post") {
            return send(AuthType::BasicAuth);
        }
        match send(AuthType::RequestBody) {
            Err(OAuthError::Client(_)) => send(AuthType::BasicAuth),
            result => result,
        }
    }

    /// The URL that starts the authorization code flow, or `None` if the provider has no valid endpoint for it.
    pub fn authorization_url(
        &self,
        state: CsrfToken,
        challenge: PkceCodeChallenge,
        scope: &str,
        parameters: &[(&str, Option<&str>)],
    ) -> Option<String> {
        let endpoint = AuthUrl::new(self.endpoints.authorization_endpoint.clone()?).ok()?;
        let oauth = self.oauth.clone().set_auth_uri(endpoint);
        let request =
            oauth.authorize_url(|| state).set_pkce_challenge(challenge).add_scope(Scope::new(scope.into()));
        let (mut url, _) = request.url();
        url.query_pairs_mut()
            .extend_pairs(parameters.iter().filter_map(|(name, value)| Some((name, (*value)?))));
        Some(url.into())
    }

    /// Exchanges an authorization code. The tokens are not verified.
    pub fn exchange_code(
        &self,
        code: String,
        verifier: PkceCodeVerifier,
        redirect: &str,
    ) -> Result<Tokens, OAuthError> {
        self.authenticated(|oauth| {
            let verifier = PkceCodeVerifier::new(verifier.secret().clone());
            let request =
                oauth.exchange_code(AuthorizationCode::new(code.clone())).set_pkce_verifier(verifier);
            Ok(request.add_extra_param("redirect_uri", redirect).request(&self.http)?.into())
        })
    }

    /// Exchanges a refresh token.
    pub fn refresh(&self, token: String) -> Result<Tokens, OAuthError> {
        let token = RefreshToken::new(token);
        self.authenticated(|oauth| Ok(oauth.exchange_refresh_token(&token).request(&self.http)?.into()))
    }

    /// Revokes a refresh token if the provider supports that. `oauth2` cannot, because it refuses `http://` endpoints.
    pub fn revoke(&self, token: &str) -> Result<(), OAuthError> {
        let Some(url) = &self.endpoints.revocation_endpoint else { return Ok(()) };
        self.with_each_method(|method| {
            let (id, mut request) = (self.oauth.client_id().as_str(), http::Request::post(url));
            let mut form = form_urlencoded::Serializer::new(String::new());
            form.extend_pairs([("token", token), ("token_type_hint", "refresh_token")]);
            if let (AuthType::BasicAuth, Some(secret)) = (method, &self.secret) {
                let encoded =
                    |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()));
                let credentials = STANDARD.encode(format!("{}:{}", encoded(id), encoded(secret)));
                request = request.header("authorization", format!("Basic {credentials}"));
            } else {
                form.append_pair("client_id", id)
                    .extend_pairs(self.secret.iter().map(|it| ("client_secret", it)));
            }
            let request = request.header("content-type", "application/x-www-form-urlencoded");
            match self
                .http
                .send(url, request.body(form.finish().into_bytes()))
                .map_err(OAuthError::Unavailable)?
                .0
            {
                status if status.is_success() => Ok(()),
                status @ (StatusCode::UNAUTHORIZED | StatusCode::BAD_REQUEST) => {
                    Err(OAuthError::Client(format!("{url} returned {status}")))
                }
                status => Err(OAuthError::Unavailable(format!("{url} returned {status}"))),
            }
        })
    }
}
