//! Authentication and authorization failures. Their messages reveal nothing that helps to guess credentials.

use thiserror::Error;

use super::Permission;

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    /// The request has no credentials.
    #[error("authentication is required, but the request has no credentials")]
    NoCredentials,
    /// The `Authorization` header is malformed or has the wrong scheme.
    #[error("the Authorization header is invalid: {0}")]
    Unusable(&'static str),
    /// The user name or the password is wrong. Which one is not revealed, to prevent user enumeration.
    #[error("the user name or password is incorrect")]
    WrongPassword,
    /// The token has expired.
    #[error("the token has expired")]
    ExpiredToken,
    /// The token failed validation, for example of its issuer, audience or signature.
    #[error("the token is not valid for this broker")]
    InvalidToken,
    /// The certificate names no known user.
    #[error("the client certificate does not belong to a known user")]
    UnknownCertificate,
    /// The client is throttled after too many failed logins.
    #[error("too many failed logins; try again in {wait_s} s")]
    TooManyFailedLogins {
        /// The remaining backoff, in seconds.
        wait_s: u64,
    },
    /// The verifier queue is full, or the provider or its keys are unavailable.
    #[error("authentication is temporarily unavailable; try again later")]
    Busy,
    /// The caller is authenticated but does not have the permission.
    #[error("the permission {} is required{}", .0.root(), alternative(*.0))]
    Forbidden(Permission),
    /// The caller has the permission for certain ids only, but the request needs it for all.
    #[error("the permission {0} is limited to specific ids, but this request requires it for all ids")]
    Limited(Permission),
    /// The caller has lost tenants or ids since the request started.
    #[error("the caller's permissions have changed; send the request again")]
    Reduced,
    /// The broker cannot tell whether it protects the data as its cluster requires, or knows that it does not.
    #[error("{0}")]
    Unprotected(&'static str),
    /// A proxy has forwarded the request to a broker for which nobody has chosen an authentication method.
    #[error(
        "this broker has no authentication, so it serves no proxy; start it with --auth basic, oidc or none"
    )]
    Proxied,
}

fn alternative(permission: Permission) -> String {
    if permission.parent().is_some() { format!(", or {permission}") } else { String::new() }
}

/// The HTTP and gRPC status of a refusal.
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
    /// The status to respond with.
    pub fn kind(&self) -> RefusalKind {
        match self {
            Self::Forbidden(_) | Self::Limited(_) | Self::Reduced | Self::Proxied => RefusalKind::Forbidden,
            Self::Busy | Self::Unprotected(_) => RefusalKind::Unavailable,
            _ => RefusalKind::Unauthenticated,
        }
    }

    /// Whether the refusal is transient, which means that the credentials may still be valid.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Busy | Self::Unprotected(_) | Self::TooManyFailedLogins { .. })
    }

    /// Whether the refusal counts as a failed login.
    pub(crate) fn is_failed_login(&self) -> bool {
        matches!(self, Self::WrongPassword | Self::InvalidToken)
    }
}
