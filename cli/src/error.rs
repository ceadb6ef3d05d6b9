//! Errors of subcommands. Each has a message for people and a code for programs.

use std::fmt::Display;

use serde_json::Value;
use thiserror::Error;
use tidemill_dispatch::{REASON_HEADER, Reason};
use tonic::{Code, Status};

/// Maximum length of a plain-text HTTP error that is quoted, in characters. A proxy may send a whole page.
const QUOTED_CHARS_MAX: usize = 4_000;
const UNKNOWN_OUTCOME: &str = "; the command may have taken effect anyway, so check before you repeat it";

/// The reason why a subcommand failed.
#[derive(Debug, Error)]
pub enum CliError {
    /// A gRPC call failed.
    #[error("{doing}: {}{}", without_rejection_prefix(status.message()), advice(status, *is_command))]
    Refused {
        /// The attempted action.
        doing: String,
        /// The gRPC status.
        status: Box<Status>,
        /// Whether the request changes state.
        is_command: bool,
    },
    /// An HTTP request failed.
    #[error("{text}")]
    Answered {
        /// The HTTP status.
        status: u16,
        /// The message in the response.
        text: String,
        /// The name of a [`Reason`].
        reason: Option<String>,
    },
    /// The client and the broker cannot agree on TLS, so waiting does not help.
    #[error("{0}")]
    Tls(String),
    /// An error that the client has classified.
    #[error("{1}")]
    Coded(Code, String),
    /// Any other error.
    #[error("{0}")]
    Other(String),
}

impl CliError {
    /// An unclassified error with this message.
    pub fn other(message: impl Display) -> Self {
        Self::Other(message.to_string())
    }

    /// An error in the user's input.
    pub fn invalid(message: impl Display) -> Self {
        Self::Coded(Code::InvalidArgument, message.to_string())
    }

    /// Converts any error to an unclassified one, whose message starts with `prefix`.
    pub fn failed<E: Display>(prefix: impl Display) -> impl FnOnce(E) -> Self {
        move |error| Self::Other(format!("{prefix}: {error}"))
    }

    /// The error of a failed query. `doing` describes the attempted action.
    pub fn refused(doing: impl Into<String>) -> impl FnOnce(Status) -> Self {
        let doing = doing.into();
        move |status| Self::Refused { doing, status: Box::new(status), is_command: false }
    }

    /// The error of a failed command, which may have been executed nevertheless.
    pub fn not_done(doing: impl Into<String>) -> impl FnOnce(Status) -> Self {
        let doing = doing.into();
        move |status| Self::Refused { doing, status: Box::new(status), is_command: true }
    }

    /// The error of an HTTP response. The body may be JSON, plain text, a proxy's HTML page, or empty.
    pub fn from_response(status: u16, body: &str) -> Self {
        Self::with_reason(status, body, None)
    }

    /// Like [`Self::from_response`], with the value of the header for the reason.
    pub fn with_reason(status: u16, body: &str, reason: Option<&str>) -> Self {
        let body = body.trim();
        let message = match serde_json::from_str::<Value>(body) {
            Ok(document) => {
                let field = |name: &&str| document[*name].as_str().filter(|text| !text.is_empty());
                ["detail", "message", "error", "reason", "title"].iter().find_map(field).map(str::to_owned)
            }
            Err(_) if body.is_empty() || body.starts_with(['<', '{']) => None,
            Err(_) => Some(match body.char_indices().nth(QUOTED_CHARS_MAX) {
                Some((end, _)) => format!("{} ...", &body[..end]),
                None => body.to_owned(),
            }),
        };
        let text = match message {
            Some(message) => without_rejection_prefix(&message).to_owned(),
            None => {
                let reason = http::StatusCode::from_u16(status).ok().and_then(|it| it.canonical_reason());
                format!("the server responded with HTTP status {status} ({})", reason.unwrap_or("unknown"))
            }
        };
        Self::Answered { status, text, reason: reason.map(str::to_owned) }
    }

    /// Whether the broker has named this reason.
    pub fn has_reason(&self, expected: Reason) -> bool {
        let reason = match self {
            Self::Refused { status, .. } => {
                status.metadata().get(REASON_HEADER).and_then(|it| it.to_str().ok())
            }
            Self::Answered { reason, .. } => reason.as_deref(),
            _ => None,
        };
        reason == Some(expected.name())
    }

    /// Whether the requested key does not exist. If it may belong to another topic, the broker's message is more helpful.
    pub fn is_missing_key(&self) -> bool {
        self.code() == Code::NotFound && !self.has_reason(Reason::WrongTopic)
    }

    /// Prefixes the error of a command that was sent over HTTP with the attempted action.
    pub fn not_done_over_http(doing: impl Into<String>) -> impl FnOnce(Self) -> Self {
        move |error| {
            let is_unknown = matches!(error, Self::Answered { status: 502 | 504, .. });
            let advice = if is_unknown { UNKNOWN_OUTCOME } else { "" };
            let text = format!("{}: {error}{advice}", doing.into());
            error.with_text(text)
        }
    }

    /// Prefixes the message, and keeps the code.
    pub fn context(self, prefix: &str) -> Self {
        let text = format!("{prefix}: {self}");
        self.with_text(text)
    }

    fn with_text(self, text: String) -> Self {
        match self {
            Self::Answered { status, reason, .. } => Self::Answered { status, text, reason },
            _ => Self::Coded(self.code(), text),
        }
    }

    /// Rewords the error of a request that was routed by a key. A key contains the number of its partition, so the gateway
    /// reports a mistyped key as an unavailable partition.
    pub fn for_key(self, kind: &str, key: i64) -> Self {
        if self.has_reason(Reason::UnknownPartition) { Self::unknown_key(kind, key) } else { self }
    }

    /// No entity of this kind has the key.
    pub fn unknown_key(kind: &str, key: i64) -> Self {
        Self::Coded(Code::NotFound, format!("no {kind} has the key {key}"))
    }

    /// The class of the error.
    pub fn code(&self) -> Code {
        match self {
            Self::Refused { status, .. } => status.code(),
            Self::Coded(code, _) => *code,
            Self::Tls(_) => Code::Unavailable,
            Self::Other(_) => Code::Unknown,
            Self::Answered { status, .. } => match status {
                400 | 413 | 415 => Code::InvalidArgument,
                401 => Code::Unauthenticated,
                403 => Code::PermissionDenied,
                404 | 410 => Code::NotFound,
                409 => Code::FailedPrecondition,
                429 | 507 => Code::ResourceExhausted,
                500 => Code::Internal,
                501 => Code::Unimplemented,
                502 => Code::Aborted,
                503 => Code::Unavailable,
                504 => Code::DeadlineExceeded,
                _ => Code::Unknown,
            },
        }
    }
}

/// The standard name of a status code, such as `NOT_FOUND`.
pub fn code_name(code: Code) -> String {
    let mut name = String::new();
    for letter in format!("{code:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

/// Removes the start of "Command 'CANCEL' rejected with code 'NOT_FOUND': Expected to ...".
pub fn without_rejection_prefix(message: &str) -> &str {
    let rest = message.strip_prefix("Command '").and_then(|rest| rest.split_once("' rejected with code '"));
    rest.and_then(|(_, rest)| rest.split_once("': ")).map_or(message, |(_, reason)| reason)
}

/// Whether a failed command may have been executed, because its response was late or lost.
pub fn may_be_done(status: &Status) -> bool {
    use Code::{Aborted, Cancelled, DeadlineExceeded, Unknown};
    // Zeebe's gateways also report a rejection as UNKNOWN, but mention it in the text.
    let is_rejection = status.message().contains(" rejected with code ");
    matches!(status.code(), Aborted | Cancelled | DeadlineExceeded | Unknown) && !is_rejection
}

/// Explains the probable cause of a connection that was closed without a response, and warns of an unknown outcome.
fn advice(status: &Status, is_command: bool) -> String {
    let cause = match (status.code(), status.message()) {
        (Code::Unknown, "transport error") => {
            "; check that --address is the broker's gRPC address, that it starts with https:// if the broker uses TLS, \
             and that any client certificate is valid and trusted"
        }
        // A TLS server responds with bytes that are not valid HTTP/2.
        (Code::Internal, text) if text.starts_with("h2 protocol error") => {
            "; if the broker uses TLS, --address must start with https://"
        }
        (Code::Cancelled, "operation was canceled") => {
            "; the broker may require a client certificate (--client-cert)"
        }
        (code, "") => code.description(),
        _ => "",
    };
    format!("{cause}{}", if is_command && may_be_done(status) { UNKNOWN_OUTCOME } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_is_reported() {
        let warns = |code, text: &str| {
            CliError::not_done("cannot cancel 5")(Status::new(code, text))
                .to_string()
                .contains(UNKNOWN_OUTCOME)
        };
        assert!(warns(Code::DeadlineExceeded, "Time out between gateway and broker"));
        assert!(!warns(Code::NotFound, "there is none"));
        assert!(!warns(
            Code::Unknown,
            "Command 'CREATE' rejected with code 'EXCEEDED_BATCH_RECORD_SIZE': no"
        ));
        let query = CliError::refused("cannot look")(Status::deadline_exceeded("late"));
        assert!(!query.to_string().contains(UNKNOWN_OUTCOME));
        for (status, expected) in [(504, true), (502, true), (503, false), (404, false)] {
            let error =
                CliError::not_done_over_http("cannot complete 5")(CliError::from_response(status, "no"));
            assert_eq!(error.to_string().contains(UNKNOWN_OUTCOME), expected, "{status}");
        }
    }

    #[test]
    fn a_closed_connection_has_a_probable_cause() {
        let suspects = |status| CliError::refused("cannot ask")(status).to_string().contains("gRPC address");
        assert!(suspects(Status::unknown("transport error")));
        assert!(!suspects(Status::unknown("something else")));
    }

    #[test]
    fn http_errors_become_sentences() {
        let generic = "the server responded with HTTP status 502 (Bad Gateway)";
        for (body, expected) in [
            (
                r#"{"title": "X", "detail": "Command 'A' rejected with code 'B': It is gone': yes"}"#,
                "It is gone': yes",
            ),
            (r#"{"message": "no store"}"#, "no store"),
            ("plain text\n", "plain text"),
            (r#"{"other": 1}"#, generic),
            (r#"{"detail": "cut of"#, generic),
            ("<html><body>Bad Gateway</body></html>", generic),
            ("", generic),
        ] {
            assert_eq!(CliError::from_response(502, body).to_string(), expected);
        }
        assert_eq!(
            CliError::from_response(500, &"é".repeat(9_000)).to_string().chars().count(),
            QUOTED_CHARS_MAX + 4
        );
    }

    #[test]
    fn a_key_without_a_partition_is_not_found() {
        let mut status = Status::unavailable("any wording");
        status.metadata_mut().insert(REASON_HEADER, "UNKNOWN_PARTITION".parse().unwrap());
        let error = CliError::not_done("cannot cancel")(status).for_key("job", 123);
        assert_eq!(
            (code_name(error.code()), error.to_string()),
            ("NOT_FOUND".into(), "no job has the key 123".into())
        );
        let leaderless = CliError::not_done("cannot cancel")(Status::unavailable("no leader"));
        assert_eq!(leaderless.for_key("job", 123).code(), Code::Unavailable);
    }
}
