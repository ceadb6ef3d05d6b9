//! Handles secrets that contain the host of a URL, or the whole URL.

use tidemill_secrets::Resolver;
use url::Url;

use crate::limits::MASKED_URL_PART_BYTES_MIN;

/// Resolves the secrets in a literal of the model. Returns `None` if one cannot be read.
pub(super) fn resolve_literal(literal: &str, secrets: &mut Resolver) -> Option<String> {
    if !literal.contains("secrets.") {
        return Some(literal.to_owned());
    }
    let mut pieces = literal.split("camunda.secrets.");
    // The prefix keeps a literal that starts with `=` from being read as an expression.
    let mut text = format!("_{}", pieces.next()?);
    for piece in pieces {
        let end = piece.find(|next: char| !next.is_alphanumeric() && next != '_').unwrap_or(piece.len());
        text.extend(["{{secrets.", &piece[..end], "}}", &piece[end..]]);
    }
    secrets.resolve_property(&text).ok()?.strip_prefix('_').map(str::to_owned)
}

/// Masks the path and the query of a secret at the start of a URL, because servers quote them without the host. The host
/// itself is only an identifier.
pub(super) fn mask_parts(written: &str, resolved: &str, secrets: &mut Resolver) {
    let written = written.trim();
    if let Some(host) =
        Url::parse(resolved).ok().as_ref().and_then(Url::host_str).filter(|_| written != resolved.trim())
    {
        secrets.mark_identifier(host);
    }
    let rest = match written.strip_prefix("camunda.secrets.") {
        Some(name) => name.trim_start_matches(|next: char| next.is_alphanumeric() || next == '_'),
        None if written.starts_with("{{") => written.split_once("}}").map_or("", |(_, rest)| rest),
        None => return,
    };
    // Nothing was resolved, so the placeholder came from a variable.
    if written == resolved.trim() {
        return;
    }
    let secret = resolve_literal(&written[..written.len() - rest.len()], secrets);
    let Some((url, secret)) = secret.and_then(|text| Some((Url::parse(&text).ok()?, text))) else { return };
    // Responses have links that start with the base URL. Its parts that may be tokens are credentials on their own.
    if !rest.is_empty() && url.query().is_none() && url.path().len() < MASKED_URL_PART_BYTES_MIN {
        secrets.mark_identifier(&secret);
    }
    let long = |part: &&str| part.len() >= MASKED_URL_PART_BYTES_MIN;
    let parts = [url.path(), url.query().unwrap_or_default()]
        .into_iter()
        .filter(|part| rest.is_empty() || long(part));
    let tokens = url.path().split('/').chain(url.query().unwrap_or_default().split(['&', '='])).filter(long);
    for part in parts.chain(tokens).filter(|part| part.len() > 1) {
        secrets.also_mask(part);
    }
}
