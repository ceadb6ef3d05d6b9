//! Why a caller is refused, in words that do not help a client that guesses.

use thiserror::Error;

use super::Permission;

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    /// No login came with it.
    #[error("authentication is required, but the request has no credentials")]
    NoCredentials,
    /// The header is no login of the kind that is asked for.
    #[error("the Authorization header is invalid: {0}")]
    Unusable(&'static str),
    /// The user or the password; which of them is not told.
    #[error("the user name or password is incorrect")]
    WrongPassword,
    /// A token whose time is over.
    #[error("the token has expired")]
    ExpiredToken,
    /// A token of another issuer, for another audience, with a wrong signature.
    #[error("the token is not valid for this broker")]
    InvalidToken,
    /// The certificate names no known user.
    #[error("the client certificate does not belong to a known user")]
    UnknownCertificate,
    /// Too many wrong logins.
    #[error("too many failed logins; try again in {wait_s} s")]
    TooManyGuesses {
        /// How long.
        wait_s: u64,
    },
    /// Too many logins wait to be verified, or the keys of the provider are not there.
    #[error("authentication is temporarily unavailable; try again later")]
    Busy,
    /// The caller is known and may not do this.
    #[error("the permission {} is required{}", .0.root(), alternative(*.0))]
    Forbidden(Permission),
    /// The caller may do this for some processes or decisions, and it is about any.
    #[error("the permission {0} is limited to specific ids, but this request requires it for all ids")]
    Limited(Permission),
    /// The caller may do less than when the request began.
    #[error("the caller's permissions have changed; send the request again")]
    Reduced,
}

fn alternative(permission: Permission) -> String {
    if permission.parent().is_some() { format!(", or {permission}") } else { String::new() }
}

/// What kind of answer a refusal is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// 401, UNAUTHENTICATED.
    Unauthenticated,
    /// 403, PERMISSION_DENIED.
    Forbidden,
    /// 503, UNAVAILABLE.
    Unavailable,
}

impl Refusal {
    /// What kind of answer it is.
    pub fn kind(&self) -> RefusalKind {
        match self {
            Self::Forbidden(_) | Self::Limited(_) | Self::Reduced => RefusalKind::Forbidden,
            Self::Busy => RefusalKind::Unavailable,
            _ => RefusalKind::Unauthenticated,
        }
    }

    /// Whether it says nothing of the login itself, which may be as good as before.
    pub fn is_passing(&self) -> bool {
        matches!(self, Self::Busy | Self::TooManyGuesses { .. })
    }

    /// Whether it counts as a guess.
    pub(crate) fn is_guess(&self) -> bool {
        matches!(self, Self::WrongPassword | Self::InvalidToken)
    }
}
