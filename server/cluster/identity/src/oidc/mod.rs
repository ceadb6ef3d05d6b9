//! OpenID Connect: verification of tokens, console logins, and the OAuth client that the CLI shares.
//!
//! A background thread fetches the provider's signing keys periodically, and when a token names an unknown key. While
//! the provider is unreachable, the cached keys stay valid.

mod client;
mod code;
mod keys;
mod provider;
mod signature;
mod token_kind;
mod token_owner;

pub use client::{Endpoints, HttpClient, OAuthClient, OAuthError, Tokens};
pub use code::{CodeLogins, CodeSecret};
pub use keys::SigningKeys;
pub use provider::{ConsoleClient, OidcError, OidcSettings, Rejected};

pub(crate) use provider::{Provider, TOO_MANY_GROUPS};
pub(crate) use token_owner::NO_USER_CLAIM;

use serde_json::Value;

/// Looks up a claim. If no claim has the exact name, it is treated as a dotted path to a nested claim.
pub(crate) fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    if let Some(found) = claims.get(name) {
        return Some(found);
    }
    name.split('.').try_fold(claims, |inside, part| inside.get(part))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn claims_are_found_by_name_or_path() {
        let claims = json!({"sub": "a", "realm_access": {"roles": ["x"]}, "https://a.b/groups": ["y"]});
        assert_eq!(claim(&claims, "realm_access.roles"), Some(&json!(["x"])));
        assert_eq!(claim(&claims, "https://a.b/groups"), Some(&json!(["y"])));
        assert_eq!(claim(&claims, "sub.x"), None);
    }
}
