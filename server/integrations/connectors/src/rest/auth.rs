//! The authentication types, and the cache of OAuth access tokens.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderName, HeaderValue, Method, Request};
use serde_json::Value;
use tidemill_core::background::locked;
use tidemill_outbound::limits::SMALL_BODY_BYTES_MAX;
use tidemill_outbound::{ClientTls, Destination, HttpResponse, RequestOptions};
use tidemill_secrets::Resolver;
use tokio::sync::OnceCell;
use url::Url;

use super::failure::{Failure, TOKEN_ERROR};
use super::input::{Field, as_text};
use super::response;
use crate::Context;
use crate::limits::OAUTH_TOKEN_COUNT_MAX;

/// The assumed lifetime of a token without `expires_in`, in seconds.
const LIFETIME_DEFAULT_S: f64 = 300.0;
/// A token is replaced this many seconds before it expires, or after half of its lifetime if that is later.
const EXPIRY_MARGIN_S: f64 = 30.0;

/// How a request is authenticated.
pub(super) enum Authentication {
    None,
    Header(HeaderName, HeaderValue),
    Query(String, String),
    OAuth(TokenRequest),
}

/// A request to a token endpoint. Equal requests share their token.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct TokenRequest {
    endpoint: Url,
    form: String,
    /// The `Authorization` headers to try. It is empty if the credentials are in the form.
    authorizations: Vec<HeaderValue>,
}

fn basic(user: &str, password: &str) -> HeaderValue {
    let encoded = STANDARD.encode(format!("{user}:{password}"));
    HeaderValue::try_from(format!("Basic {encoded}")).expect("Base64 is valid in a header")
}

impl Authentication {
    /// Reads `authenticationConfiguration` if it is set, and otherwise `authentication`. It marks the secrets that are only
    /// identifiers.
    pub(super) fn parse(root: &Field<'_>, secrets: &mut Resolver) -> Result<Self, Failure> {
        let stored = root.get("authenticationConfiguration").context()?;
        let field = (if stored.is_missing() { root } else { &stored }).get("authentication").context()?;
        if stored.is_missing() && field.is_missing() {
            return Ok(Self::None);
        }
        let types =
            ["noAuth", "basic", "bearer", "apiKey", "oauth-client-credentials-flow", "oauth-refresh-token"];
        field.get("type").required()?;
        Ok(match field.get("type").choice(&types)? {
            Some("basic") => {
                let password = field.get("password").text()?.unwrap_or_default();
                let username = field.get("username").required()?;
                secrets.mark_user_name(&username, &password);
                Self::Header(AUTHORIZATION, basic(&username, &password))
            }
            Some("bearer") => {
                let token = field.get("token");
                Self::Header(
                    AUTHORIZATION,
                    token.header_value(&format!("Bearer {}", token.required()?.trim()))?,
                )
            }
            Some("apiKey") => {
                let (name, value) = (field.get("name"), field.get("value"));
                match field.get("apiKeyLocation").choice(&["headers", "query"])? {
                    Some("query") => Self::Query(name.required()?, value.required()?),
                    _ => Self::Header(
                        name.header_name(&name.required()?)?,
                        value.header_value(&value.required()?)?,
                    ),
                }
            }
            Some("oauth-client-credentials-flow") => {
                Self::OAuth(TokenRequest::parse(&field, false, secrets)?)
            }
            Some("oauth-refresh-token") => {
                // Stored credentials have these fields one level deeper.
                let nested = field.get("oauthRefreshToken");
                Self::OAuth(TokenRequest::parse(
                    if nested.is_missing() { &field } else { &nested },
                    true,
                    secrets,
                )?)
            }
            _ => Self::None,
        })
    }
}

impl TokenRequest {
    fn parse(field: &Field<'_>, is_refresh: bool, secrets: &mut Resolver) -> Result<Self, Failure> {
        let endpoint = field.get("oauthTokenEndpoint").url(false)?;
        let (id, secret) = (field.get("clientId").required()?, field.get("clientSecret"));
        let secret = if is_refresh { secret.text()? } else { Some(secret.required()?) };
        let place = field.get("clientAuthentication").choice(&["credentialsBody", "basicAuthHeader"])?;
        let is_in_header = place == Some("basicAuthHeader");
        // RFC 6749, 2.3.1 requires the form encoding, but many servers do not decode it.
        let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
        let password = secret.as_deref().unwrap_or_default();
        let mut authorizations = vec![basic(&id, password), basic(&encoded(&id), &encoded(password))];
        authorizations.dedup();
        authorizations.retain(|_| is_in_header);
        for name in ["clientId", "audience", "scopes", "oauthTokenEndpoint"] {
            field
                .get(name)
                .words()?
                .iter()
                .filter(|text| *text != password)
                .for_each(|text| secrets.mark_identifier(text));
        }
        let parameters = [
            ("grant_type", Some(if is_refresh { "refresh_token" } else { "client_credentials" }.to_owned())),
            ("refresh_token", is_refresh.then(|| field.get("refreshToken").required()).transpose()?),
            ("client_id", (!is_in_header).then_some(id)),
            ("client_secret", secret.filter(|_| !is_in_header)),
            ("audience", field.get("audience").text()?),
            ("scope", field.get("scopes").words()?),
        ];
        let present = parameters.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(present).finish();
        Ok(Self { endpoint, form, authorizations })
    }

    async fn post(
        &self,
        context: &Context,
        authorization: Option<&HeaderValue>,
        options: &RequestOptions,
    ) -> Result<HttpResponse, Failure> {
        let mut request = Request::builder()
            .method(Method::POST)
            .uri(self.endpoint.as_str())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        if let Some(header) = authorization {
            request = request.header(AUTHORIZATION, header);
        }
        let request = request
            .body(Bytes::from(self.form.clone()))
            .map_err(|_| Failure::input("authentication.oauthTokenEndpoint", "is not a valid URL"))?;
        // A redirect could disclose the credentials in the body.
        let options = RequestOptions {
            follows_redirects: false,
            body_bytes_max: SMALL_BODY_BYTES_MAX,
            ..options.clone()
        };
        Ok(context.http.send(request, &options).await?)
    }

    async fn send(&self, context: &Context, options: &RequestOptions) -> Result<Token, Failure> {
        let start_ns = context.clock.monotonic_ns();
        let mut received = self.post(context, self.authorizations.first(), options).await?;
        if self.authorizations.len() > 1 && matches!(received.status.as_u16(), 400 | 401 | 403) {
            received = self.post(context, self.authorizations.last(), options).await?;
        }
        let destination = Destination::of(&self.endpoint).expect("the URL was validated");
        let server = format!("The token endpoint at {destination}");
        if !received.status.is_success() {
            return Err(response::failure(&server, &received, context.clock.wall().ms()));
        }
        let json: Value = serde_json::from_slice(&received.body).unwrap_or_default();
        let text = json["access_token"].as_str().filter(|text| !text.is_empty());
        let header = text.and_then(|text| HeaderValue::try_from(format!("Bearer {text}")).ok());
        let (text, header) = text.zip(header).ok_or_else(|| {
            Failure::transient(TOKEN_ERROR, format!("{server} returned no valid 'access_token'"))
        })?;
        let lifetime_s = as_text(&json["expires_in"]).parse().unwrap_or(LIFETIME_DEFAULT_S);
        let usable_s = f64::max(lifetime_s - EXPIRY_MARGIN_S, lifetime_s / 2.0);
        Ok(Token {
            text: text.to_owned(),
            header,
            usable_until_ns: start_ns.saturating_add((usable_s * 1e9) as u64),
        })
    }
}

/// An access token.
#[derive(Clone)]
pub(super) struct Token {
    pub(super) text: String,
    pub(super) header: HeaderValue,
    usable_until_ns: u64,
}

/// The result of one request, which all jobs that wait for it share.
type Shared = Arc<OnceCell<Result<Token, Failure>>>;
/// The topic, the request, and the ID of the TLS settings.
type CacheKey = (String, TokenRequest, Option<u64>);

/// The access tokens. They are held in memory only.
#[derive(Default)]
pub(super) struct TokenCache(Mutex<HashMap<CacheKey, Shared>>);

impl TokenCache {
    /// Returns a token other than `rejected`, and whether it was already in the cache.
    pub(super) async fn get(
        &self,
        context: &Context,
        topic: &str,
        request: &TokenRequest,
        options: &RequestOptions,
        rejected: Option<&Token>,
    ) -> Result<(Token, bool), Failure> {
        let shared = {
            let now_ns = context.clock.monotonic_ns();
            let is_usable = |shared: &Shared| match shared.get() {
                None => true,
                Some(Ok(token)) => {
                    now_ns < token.usable_until_ns && rejected.is_none_or(|it| it.text != token.text)
                }
                Some(Err(_)) => false,
            };
            let mut cache = locked(&self.0);
            if cache.len() >= OAUTH_TOKEN_COUNT_MAX {
                let mut count = 0;
                cache.retain(|_, shared| {
                    count += 1;
                    count > OAUTH_TOKEN_COUNT_MAX / 8 && is_usable(shared)
                });
            }
            let key = (topic.to_owned(), request.clone(), options.tls.as_ref().map(ClientTls::id));
            let shared = cache.entry(key).or_default();
            if !is_usable(shared) {
                *shared = Shared::default();
            }
            shared.clone()
        };
        let is_cached = shared.initialized();
        let token = shared
            .get_or_init(|| request.send(context, options))
            .await
            .clone()
            .map_err(Failure::of_token_endpoint)?;
        Ok((token, is_cached))
    }
}
