//! A provider's signing keys (JWKS), and the validation of tokens against them.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::Value;
use tidemill_core::InvalidValue;

use super::provider::Rejected;
use super::token_kind::TokenKind;
use crate::limits::PROVIDER_KEY_COUNT_MAX;

/// The tolerated clock skew between the provider and the broker, in seconds.
pub(super) const CLOCK_SKEW_S: u64 = 60;

/// A public key for verifying signatures.
struct Key {
    id: Option<String>,
    key: DecodingKey,
    algorithms: Vec<Algorithm>,
}

/// The most recently fetched keys and their issuer.
#[derive(Default)]
pub(super) struct Keys {
    /// The `iss` of tokens.
    pub(super) issuer: String,
    keys: Vec<Key>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

impl Keys {
    /// Parses a JSON Web Key Set. Unsupported keys are skipped, because the provider may publish them for other uses.
    pub(super) fn read(issuer: String, document: &[u8]) -> Result<Self, String> {
        let set: KeySet = serde_json::from_slice(document)
            .map_err(|error| format!("it is not a JSON Web Key Set: {error}"))?;
        let all = set.keys.into_iter().take(PROVIDER_KEY_COUNT_MAX);
        let keys: Vec<Key> = all.filter_map(Key::read).collect();
        if keys.is_empty() {
            Err("it contains no key that can verify tokens".into())
        } else {
            Ok(Self { issuer, keys })
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The kind and the claims of a valid token.
    pub(super) fn check(&self, token: &str, audience: &[String]) -> Result<(TokenKind, Value), Rejected> {
        self.check_from(Some(&self.issuer), token, audience)
    }

    fn check_from(
        &self,
        issuer: Option<&str>,
        token: &str,
        audience: &[String],
    ) -> Result<(TokenKind, Value), Rejected> {
        let header = decode_header(token).map_err(|_| Rejected::Invalid("it is not a signed JWT"))?;
        // The issuer may sign other types of JWT with the same keys, such as logout tokens.
        let kind = header.typ.as_deref().unwrap_or("JWT");
        let kind = kind.strip_prefix("application/").unwrap_or(kind);
        if !["JWT", "at+jwt"].iter().any(|known| kind.eq_ignore_ascii_case(known)) {
            return Err(Rejected::Invalid("it is not an access token"));
        }
        let key = match &header.kid {
            Some(id) => self.keys.iter().find(|key| key.id.as_ref() == Some(id)),
            // Before the first fetch there is no key, and the caller waits for one.
            None if self.keys.len() <= 1 => self.keys.first(),
            None => return Err(Rejected::Invalid("it has no key id (kid)")),
        };
        let key = key.ok_or(Rejected::UnknownKey)?;
        let mut validation = Validation::new_for_family(key.key.family());
        validation.algorithms.clone_from(&key.algorithms);
        validation.leeway = CLOCK_SKEW_S;
        validation.validate_nbf = true;
        validation.set_required_spec_claims(&["exp"]);
        if let Some(issuer) = issuer {
            validation.set_issuer(&[issuer]);
            validation.required_spec_claims.insert("iss".to_owned());
        }
        if audience.is_empty() {
            validation.validate_aud = false;
        } else {
            validation.set_audience(audience);
            validation.required_spec_claims.insert("aud".to_owned());
        }
        let checked = decode::<Value>(token, &key.key, &validation);
        let checked =
            checked.map(|token| (TokenKind::of(header.typ.as_deref(), &token.claims), token.claims));
        checked.map_err(|error| match error.kind() {
            ErrorKind::ExpiredSignature => Rejected::Expired,
            ErrorKind::InvalidAudience => Rejected::Invalid("it was issued for a different audience"),
            ErrorKind::InvalidIssuer => Rejected::Invalid("it comes from a different issuer"),
            // A provider with a single key need not name it, so this may be its next key.
            ErrorKind::InvalidSignature if header.kid.is_none() => Rejected::UnknownKey,
            ErrorKind::InvalidSignature => Rejected::Invalid("its signature is invalid"),
            ErrorKind::ImmatureSignature => Rejected::Invalid("it is not valid yet"),
            _ => Rejected::Invalid("its algorithm is not accepted, or a claim is invalid or missing"),
        })
    }
}

/// A JSON Web Key Set of any issuer, for tokens that are not logins to the broker.
pub struct SigningKeys(Keys);

impl SigningKeys {
    /// Parses a key set.
    ///
    /// # Errors
    /// The document is not a key set, or it has no public key for signatures.
    pub fn parse(document: &[u8]) -> Result<Self, InvalidValue> {
        super::signature::install();
        Keys::read(String::new(), document).map(Self).map_err(InvalidValue)
    }

    /// Verifies the signature and the lifetime of a token, and returns its claims.
    ///
    /// # Errors
    /// The reason why the token is not valid.
    pub fn verify(&self, token: &str, issuer: Option<&str>, audience: &[String]) -> Result<Value, Rejected> {
        self.0.check_from(issuer, token, audience).map(|(_, claims)| claims)
    }
}

impl Key {
    fn read(value: Value) -> Option<Self> {
        if value.get("use").and_then(Value::as_str).is_some_and(|usage| usage != "sig") {
            return None;
        }
        let declared = value.get("alg").and_then(Value::as_str).map(str::to_owned);
        let key: Jwk = serde_json::from_value(value).ok()?;
        let id = key.common.key_id.clone();
        let key = DecodingKey::from_jwk(&key).ok()?;
        // A symmetric key in a public document would let anyone forge tokens.
        if key.family() == AlgorithmFamily::Hmac {
            return None;
        }
        let family = key.family();
        let all = family.algorithms().iter().copied();
        let algorithms: Vec<_> = match declared {
            Some(declared) => all.filter(|algorithm| format!("{algorithm:?}") == declared).collect(),
            None => all.collect(),
        };
        (!algorithms.is_empty()).then_some(Self { id, key, algorithms })
    }
}
