//! The causes of errors, by which programs distinguish them. The names are stable, unlike the messages.

use crate::ErrorCode;

/// The HTTP header and gRPC trailer that contains the [`Reason`] of an error.
pub const REASON_HEADER: &str = "tidemill-reason";

macro_rules! reasons {
    ($($variant:ident = $name:literal,)+) => {
        /// The cause of an error. `docs/reference/errors.md` describes each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the manual describes them")]
        pub enum Reason { $($variant),+ }

        impl Reason {
            /// The value of the header.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),+ }
            }
        }

        #[test]
        fn the_manual_describes_each_reason() {
            let page = include_str!("../../../../docs/reference/errors.md").split("## Reasons").nth(1).unwrap();
            $(assert!(page.contains(concat!("`", $name, "`")), $name);)+
        }
    };
}

reasons! {
    InvalidArgument = "INVALID_ARGUMENT",
    MalformedRequest = "MALFORMED_REQUEST",
    TooLarge = "TOO_LARGE",
    EmptyFilter = "EMPTY_FILTER",
    IdempotencyKeyReused = "IDEMPOTENCY_KEY_REUSED",
    FormRuleViolated = "FORM_RULE_VIOLATED",
    NotFound = "NOT_FOUND",
    UnknownRoute = "UNKNOWN_ROUTE",
    UnknownPartition = "UNKNOWN_PARTITION",
    InstanceNotRunning = "INSTANCE_NOT_RUNNING",
    WrongTopic = "WRONG_TOPIC",
    AlreadyExists = "ALREADY_EXISTS",
    InvalidState = "INVALID_STATE",
    FormDataChanged = "FORM_DATA_CHANGED",
    Unauthenticated = "UNAUTHENTICATED",
    PermissionDenied = "PERMISSION_DENIED",
    ForeignTenant = "FOREIGN_TENANT",
    UserExcluded = "USER_EXCLUDED",
    HistoryDisabled = "HISTORY_DISABLED",
    AuthenticationDisabled = "AUTHENTICATION_DISABLED",
    FeatureDisabled = "FEATURE_DISABLED",
    NotImplemented = "NOT_IMPLEMENTED",
    Backpressure = "BACKPRESSURE",
    StorageFull = "STORAGE_FULL",
    Unavailable = "UNAVAILABLE",
    OutcomeUnknown = "OUTCOME_UNKNOWN",
    Internal = "INTERNAL",
}

impl Reason {
    /// The reason of an error that has no more specific one.
    pub fn of_code(code: ErrorCode) -> Self {
        match code {
            ErrorCode::InvalidArgument => Self::InvalidArgument,
            ErrorCode::NotFound => Self::NotFound,
            ErrorCode::AlreadyExists => Self::AlreadyExists,
            ErrorCode::FailedPrecondition => Self::InvalidState,
            ErrorCode::Unauthenticated => Self::Unauthenticated,
            ErrorCode::PermissionDenied => Self::PermissionDenied,
            ErrorCode::Unimplemented => Self::NotImplemented,
            ErrorCode::ResourceExhausted => Self::Backpressure,
            ErrorCode::Unavailable => Self::Unavailable,
            ErrorCode::Aborted | ErrorCode::DeadlineExceeded => Self::OutcomeUnknown,
            ErrorCode::Internal | ErrorCode::Unknown => Self::Internal,
        }
    }

    /// Like [`Self::of_code`], for an HTTP status.
    pub fn of_status(status: u16) -> Self {
        match status {
            400 => Self::InvalidArgument,
            401 => Self::Unauthenticated,
            403 | 421 => Self::PermissionDenied,
            404 => Self::NotFound,
            405 | 410 => Self::UnknownRoute,
            409 => Self::InvalidState,
            413 | 414 | 431 => Self::TooLarge,
            429 => Self::Backpressure,
            ..=499 => Self::MalformedRequest,
            501 => Self::NotImplemented,
            502 | 504 => Self::OutcomeUnknown,
            503 => Self::Unavailable,
            507 => Self::StorageFull,
            _ => Self::Internal,
        }
    }
}
