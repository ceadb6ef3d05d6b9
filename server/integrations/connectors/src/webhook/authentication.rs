//! Checks the credentials of a request.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use http::header::WWW_AUTHENTICATE;
use serde_json::Value;
use tidemill_identity::oidc::Rejected;
use tidemill_model::webhook::{Authentication, Jwt};

use super::endpoint::Endpoint;
use super::key_sets::KeySets;
use super::request::Received;
use super::response::{Refusal, scalar_text};

pub async fn check(
    endpoint: &mut Endpoint<'_>,
    request: &Received,
    key_sets: &KeySets,
) -> Result<(), Refusal> {
    match endpoint.webhook.authentication.clone() {
        Authentication::None => Ok(()),
        Authentication::Basic { username, password } => {
            let username = endpoint.credential("inbound.auth.username", &username)?;
            let password = endpoint.credential("inbound.auth.password", &password)?;
            endpoint.secrets.mark_user_name(&username, &password);
            let expected = format!("{username}:{password}");
            let given = authorization(request, "Basic").and_then(|encoded| STANDARD.decode(encoded).ok());
            if given.is_some_and(|given| is_equal(&given, expected.as_bytes())) {
                return Ok(());
            }
            let refusal = Refusal::unauthorized("The user name and password are missing or wrong");
            Err(refusal.with_header(WWW_AUTHENTICATE, "Basic realm=\"webhook\", charset=\"UTF-8\""))
        }
        Authentication::ApiKey { key, locator } => {
            let expected = endpoint.credential("inbound.auth.apiKey", &key)?;
            let scope = endpoint.scope(endpoint.request(request.parsed().await?));
            let given = match endpoint.evaluate_with_secrets("inbound.auth.apiKeyLocator", &locator, scope) {
                Err(refusal) if refusal.cause.is_some() => return Err(refusal),
                found => found.ok().as_ref().and_then(scalar_text),
            };
            match given.is_some_and(|given| is_equal(given.as_bytes(), expected.as_bytes())) {
                true => Ok(()),
                false => Err(Refusal::unauthorized("The API key is missing or wrong")),
            }
        }
        Authentication::Jwt(jwt) => {
            let claims = verify_token(endpoint, &jwt, request, key_sets).await?;
            check_permissions(endpoint, &jwt, &claims)
        }
    }
}

/// The credentials in the `Authorization` header, if it has this scheme.
fn authorization<'a>(request: &'a Received, scheme: &str) -> Option<&'a str> {
    let (given, credentials) = request.header("authorization")?.split_once(' ')?;
    given.eq_ignore_ascii_case(scheme).then(|| credentials.trim())
}

/// Compares hashes, so that the time does not reveal a common prefix.
fn is_equal(given: &[u8], expected: &[u8]) -> bool {
    digest(&SHA256, given).as_ref() == digest(&SHA256, expected).as_ref()
}

/// Returns the claims of the request's token.
async fn verify_token(
    endpoint: &mut Endpoint<'_>,
    jwt: &Jwt,
    request: &Received,
    key_sets: &KeySets,
) -> Result<Value, Refusal> {
    let refused = |reason: &str| {
        Refusal::unauthorized(format!("The bearer token is not valid: {reason}"))
            .with_header(WWW_AUTHENTICATE, "Bearer")
    };
    let token = authorization(request, "Bearer").ok_or_else(|| refused("it is missing"))?;
    let url = endpoint.credential("inbound.auth.jwt.jwkUrl", &jwt.jwk_url)?;
    let mut optional =
        |name, source: &Option<String>| source.as_ref().map(|it| endpoint.identifier(name, it)).transpose();
    let issuer = optional("inbound.auth.jwt.issuer", &jwt.issuer)?;
    let audience = optional("inbound.auth.jwt.audience", &jwt.audience)?;
    for is_key_missing in [false, true] {
        let keys = key_sets.get(endpoint.context, &url, is_key_missing).await.map_err(|error| {
            Refusal::unavailable(format_args!("cannot fetch the keys at 'inbound.auth.jwt.jwkUrl': {error}"))
        })?;
        match keys.verify(token, issuer.as_deref(), audience.as_slice()) {
            Ok(claims) => {
                // The token must not end up in variables either.
                endpoint.secrets.also_mask(token);
                return Ok(claims);
            }
            Err(Rejected::UnknownKey) => {}
            Err(Rejected::Expired) => return Err(refused("it has expired")),
            Err(Rejected::Invalid(reason)) => return Err(refused(reason)),
        }
    }
    Err(refused("it was signed with an unknown key"))
}

fn check_permissions(endpoint: &Endpoint<'_>, jwt: &Jwt, claims: &Value) -> Result<(), Refusal> {
    let Some(source) = &jwt.permissions else { return Ok(()) };
    let value = endpoint.evaluate("inbound.auth.jwt.permissionsExpression", source, claims)?;
    let granted = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
    match jwt
        .required_permissions
        .iter()
        .all(|required| granted.iter().any(|it| it.as_str() == Some(required.as_str())))
    {
        true => Ok(()),
        false => Err(Refusal::new(StatusCode::FORBIDDEN, "The token does not have the required permissions")),
    }
}
