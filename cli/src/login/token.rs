//! Access tokens and their expiry.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use tidemill_identity::oidc::Tokens;

/// A token is refreshed this many seconds before it expires, but not before the last third of its lifetime.
const REFRESH_MARGIN_S: u64 = 30;

/// A string that is redacted in debug output.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(pub(crate) String);

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Secret")
    }
}

/// Seconds since the Unix epoch.
pub fn now_s() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_secs())
}

/// An access token, as stored in the login file. Times are seconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    value: Secret,
    pub renew_at_s: u64,
    #[serde(rename = "ends_at_s")]
    expires_at_s: u64,
}

impl Token {
    pub fn new(tokens: &Tokens) -> Self {
        let lifetime_s = tokens.lifetime.as_secs();
        let expires_at_s = now_s().saturating_add(lifetime_s);
        let renew_at_s = expires_at_s - REFRESH_MARGIN_S.min(lifetime_s.div_ceil(3));
        Self { value: Secret(tokens.access.clone()), renew_at_s, expires_at_s }
    }

    /// Whether the token needs no refresh yet.
    pub fn is_fresh(&self) -> bool {
        now_s() < self.renew_at_s
    }

    pub fn is_valid(&self) -> bool {
        now_s() < self.expires_at_s
    }

    pub fn header(&self) -> String {
        format!("Bearer {}", self.value.0)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn tokens_are_refreshed_before_they_expire() {
        let token = |seconds| {
            Token::new(&Tokens {
                id: None,
                access: "abc".to_owned(),
                refresh: None,
                lifetime: Duration::from_secs(seconds),
            })
        };
        for (lifetime_s, margin_s) in [(300, 30), (30, 10), (1, 1)] {
            let token = token(lifetime_s);
            assert_eq!(token.expires_at_s - token.renew_at_s, margin_s, "of {lifetime_s} s");
        }
        assert!(
            token(300).is_fresh() && !token(1).is_fresh() && token(100).is_valid() && !token(0).is_valid()
        );
        assert!(!format!("{:?}", token(1)).contains("abc"));
    }
}
