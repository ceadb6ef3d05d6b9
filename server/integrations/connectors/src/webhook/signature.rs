//! Verifies the HMAC signatures of senders.
//!
//! | Scheme | Signed data |
//! |---|---|
//! | Custom | `[TIME:][URL[?QUERY]][BODY]`, depending on the scopes |
//! | GitHub | `BODY` |
//! | Slack | `v0:TIME:BODY` |
//! | Standard Webhooks | `ID.TIME.BODY` |
//! | Stripe | `TIME.BODY` |
//! | Twilio | `URL?QUERY` and the sorted form. For other bodies, the query has their hash. |

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA1_FOR_LEGACY_USE_ONLY as HMAC_SHA1, HMAC_SHA256, HMAC_SHA512, Key};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use http::Method;
use tidemill_model::webhook::{Hmac, HmacAlgorithm, Signature, SignatureScheme};

use super::request::Received;
use super::response::Refusal;
use crate::limits::WEBHOOK_FIELD_COUNT_MAX;

/// Checks the signature of a request. `origin` is the part of its URL before the path.
pub fn verify(
    rules: &Signature,
    secret: &str,
    request: &Received,
    origin: &str,
    now_ms: i64,
) -> Result<(), Refusal> {
    let check = Check { request, secret, origin, now_ms, tolerance_ms: rules.tolerance_ms };
    let is_valid = match &rules.scheme {
        SignatureScheme::Custom(rules) => check.custom(rules)?,
        SignatureScheme::GitHub => check.github()?,
        SignatureScheme::Slack => check.slack()?,
        SignatureScheme::StandardWebhooks => check.standard_webhooks()?,
        SignatureScheme::Stripe => check.stripe()?,
        SignatureScheme::Twilio => check.twilio()?,
    };
    if is_valid { Ok(()) } else { Err(Refusal::unauthorized("The signature is not valid")) }
}

/// Whether one of the signatures is that of the data. Tags are hashed before they are compared, so that the time does not
/// reveal a common prefix.
fn matches(key: &Key, data: &[&[u8]], signatures: impl IntoIterator<Item = impl AsRef<[u8]>>) -> bool {
    let mut context = hmac::Context::with_key(key);
    data.iter().for_each(|part| context.update(part));
    let expected = digest(&SHA256, context.sign().as_ref());
    signatures.into_iter().any(|signature| digest(&SHA256, signature.as_ref()).as_ref() == expected.as_ref())
}

/// Each method for a scheme returns whether the signature is valid.
struct Check<'a> {
    request: &'a Received,
    secret: &'a str,
    origin: &'a str,
    now_ms: i64,
    tolerance_ms: i64,
}

impl Check<'_> {
    fn header(&self, name: &str) -> Result<&str, Refusal> {
        self.request
            .header(name)
            .ok_or_else(|| Refusal::unauthorized(format!("The header '{name}' is missing")))
    }

    fn key(&self, algorithm: hmac::Algorithm) -> Key {
        Key::new(algorithm, self.secret.as_bytes())
    }

    /// Refuses a time outside the tolerance, so that a recorded request cannot be repeated later.
    fn recent<'t>(&self, header: &str, time: &'t str) -> Result<&'t [u8], Refusal> {
        let distance_ms =
            time.parse::<i64>().map(|seconds| seconds.saturating_mul(1_000).abs_diff(self.now_ms));
        match distance_ms.is_ok_and(|ms| ms <= self.tolerance_ms.unsigned_abs()) {
            true => Ok(time.as_bytes()),
            false => Err(Refusal::unauthorized(format!(
                "The header '{header}' is not the current Unix time in seconds"
            ))),
        }
    }

    fn time(&self, header: &str) -> Result<&[u8], Refusal> {
        self.recent(header, self.header(header)?)
    }

    fn github(&self) -> Result<bool, Refusal> {
        let signature = self.header("x-hub-signature-256")?.strip_prefix("sha256=").and_then(decode_hex);
        Ok(matches(&self.key(HMAC_SHA256), &[&self.request.body], signature))
    }

    fn slack(&self) -> Result<bool, Refusal> {
        let signature = self.header("x-slack-signature")?.strip_prefix("v0=").and_then(decode_hex);
        let data = [b"v0:", self.time("x-slack-request-timestamp")?, b":", &self.request.body];
        Ok(matches(&self.key(HMAC_SHA256), &data, signature))
    }

    /// The header has several signatures while a secret is rotated.
    fn stripe(&self) -> Result<bool, Refusal> {
        const HEADER: &str = "stripe-signature";
        let items = self.header(HEADER)?.split(',').map(str::trim);
        let time =
            self.recent(HEADER, items.clone().find_map(|item| item.strip_prefix("t=")).unwrap_or_default())?;
        let signatures = items.filter_map(|item| decode_hex(item.strip_prefix("v1=")?));
        Ok(matches(&self.key(HMAC_SHA256), &[time, b".", &self.request.body], signatures))
    }

    fn standard_webhooks(&self) -> Result<bool, Refusal> {
        let key = STANDARD_NO_PAD
            .decode(self.secret.trim().trim_start_matches("whsec_").trim_end_matches('='))
            .ok();
        let key = key.filter(|key| !key.is_empty());
        let key = key.ok_or_else(|| {
            Refusal::misconfigured("'inbound.hmacSecret' must be whsec_ and a key in Base64")
        })?;
        // Svix sends the same headers under its own name.
        let is_svix =
            self.request.header("webhook-signature").is_none() && self.request.header("svix-id").is_some();
        let name = |suffix| format!("{}-{suffix}", if is_svix { "svix" } else { "webhook" });
        let items = self.header(&name("signature"))?.split(' ');
        let signatures = items.filter_map(|item| STANDARD.decode(item.strip_prefix("v1,")?).ok());
        let data = [
            self.header(&name("id"))?.as_bytes(),
            b".",
            self.time(&name("timestamp"))?,
            b".",
            &self.request.body,
        ];
        Ok(matches(&Key::new(HMAC_SHA256, &key), &data, signatures))
    }

    fn twilio(&self) -> Result<bool, Refusal> {
        let signature = STANDARD.decode(self.header("x-twilio-signature")?).ok();
        let form = match self.has_body_hash() {
            Some(true) => Some(String::new()),
            None if self.request.is_form() || self.request.body.is_empty() => sorted_form(&self.request.body),
            // Nothing covers the body.
            _ => None,
        };
        let Some(form) = form else { return Ok(false) };
        // Twilio signs some requests with the port and some without it.
        let default_port = if self.origin.starts_with("https:") { ":443" } else { ":80" };
        let (scheme, rest) = self.origin.split_once("://").unwrap_or_default();
        let (authority, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let other = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
            Some((host, _)) => format!("{scheme}://{host}{prefix}"),
            None => format!("{scheme}://{authority}{default_port}{prefix}"),
        };
        let target = self.request.parts.uri.path_and_query().map_or("", |it| it.as_str());
        let is_signed = |origin: &str| {
            matches(&self.key(HMAC_SHA1), &[origin, target, &form].map(str::as_bytes), &signature)
        };
        Ok(is_signed(self.origin) || is_signed(&other))
    }

    /// Whether Twilio's parameter `bodySHA256` is the hash of the body; `None` if the query does not have it.
    fn has_body_hash(&self) -> Option<bool> {
        let hash =
            self.request.parts.uri.query()?.split('&').find_map(|pair| pair.strip_prefix("bodySHA256="))?;
        Some(decode_hex(hash).is_some_and(|hash| hash == digest(&SHA256, &self.request.body).as_ref()))
    }

    fn custom(&self, rules: &Hmac) -> Result<bool, Refusal> {
        let (request, signatures) = (self.request, decode(self.header(&rules.header)?));
        let time = rules.timestamp_header.as_deref().map(|name| self.time(name)).transpose()?;
        let prefix = time.map(|time| [time, b":"].concat()).unwrap_or_default();
        let key = self.key(match rules.algorithm {
            HmacAlgorithm::Sha1 => HMAC_SHA1,
            HmacAlgorithm::Sha256 => HMAC_SHA256,
            HmacAlgorithm::Sha512 => HMAC_SHA512,
        });
        let form = (rules.signs_url && rules.signs_body && request.is_form())
            .then(|| sorted_form(&request.body))
            .flatten();
        let raw = if rules.signs_body { &request.body[..] } else { &[] };
        let is_signed = |url: &String| {
            let mut bodies = std::iter::once(raw).chain(form.as_deref().map(str::as_bytes));
            bodies.any(|body| matches(&key, &[&prefix, url.as_bytes(), body], &signatures))
        };
        let has_wrong_body = rules.signs_parameters && self.has_body_hash() == Some(false);
        Ok(!has_wrong_body && urls(rules, request, self.origin).iter().any(is_signed))
    }
}

/// The forms of the URL that a sender may have signed: with its parameters as they were sent, or sorted by name.
fn urls(rules: &Hmac, request: &Received, origin: &str) -> Vec<String> {
    if !rules.signs_url {
        return vec![String::new()];
    }
    let url = format!("{origin}{}", request.parts.uri.path());
    let signs_query = rules.signs_parameters || request.parts.method == Method::GET;
    let Some(query) = request.parts.uri.query().filter(|query| signs_query && !query.is_empty()) else {
        return vec![url];
    };
    let mut pairs: Vec<&str> = query.split('&').collect();
    pairs.sort_by_key(|pair| pair.split_once('=').map_or(*pair, |(name, _)| name));
    let mut urls = vec![format!("{url}?{query}"), format!("{url}?{}", pairs.join("&"))];
    urls.dedup();
    urls
}

/// The names and values of a form, decoded, sorted and concatenated. Twilio signs forms in this way.
fn sorted_form(body: &[u8]) -> Option<String> {
    let mut pairs: Vec<_> = form_urlencoded::parse(body).take(WEBHOOK_FIELD_COUNT_MAX + 1).collect();
    pairs.sort();
    (pairs.len() <= WEBHOOK_FIELD_COUNT_MAX)
        .then(|| pairs.iter().flat_map(|(name, value)| [&**name, &**value]).collect())
}

/// The possible readings of a signature header: hexadecimal or Base64, with or without a label such as `sha256=`.
fn decode(header: &str) -> Vec<Vec<u8>> {
    let texts = std::iter::once(header).chain(header.split_once('=').map(|(_, rest)| rest));
    texts.flat_map(|text| [decode_hex(text), STANDARD.decode(text).ok()]).flatten().collect()
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    text.as_bytes().chunks(2).map(|pair| Some((digit(&pair[0])? * 16 + digit(pair.get(1)?)?) as u8)).collect()
}
