//! The reasons why a job has no result.

use std::time::Duration;

use serde_json::{Value, json};
use tidemill_outbound::{HttpError, HttpErrorKind};

use crate::BrokerError;

/// A failed call, or one that could not be made.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    /// `error.code`.
    pub(super) code: Option<String>,
    /// The message of the job and its incident.
    pub(super) message: String,
    /// The reason phrase of an error status. It is `error.message`, as in Camunda.
    pub(super) reason: Option<String>,
    /// The headers and the body of an error response.
    pub(super) response: Option<Box<Value>>,
    /// Whether a retry would fail in the same way. The job then raises an incident at once.
    pub(super) is_permanent: bool,
    /// The delay that the server has asked for.
    pub(super) retry_after: Duration,
}

impl Failure {
    /// A failure that costs one retry.
    pub(super) fn transient(code: &str, message: String) -> Self {
        Self { code: Some(code.to_owned()), is_permanent: false, ..Self::permanent(message) }
    }

    /// A failure that a person has to correct.
    pub(super) fn permanent(message: impl ToString) -> Self {
        let message = message.to_string();
        Self {
            code: None,
            message,
            reason: None,
            response: None,
            is_permanent: true,
            retry_after: Duration::ZERO,
        }
    }

    /// Invalid input. `problem` continues a sentence that starts with the field's name.
    pub(super) fn input(field: &str, problem: impl std::fmt::Display) -> Self {
        Self::permanent(format!("Invalid input: '{field}' {problem}"))
    }

    /// A successful response that cannot be stored as it was sent.
    pub(super) fn not_storable(reason: &str) -> Self {
        let message = format!("The call succeeded, but its response cannot be stored: {reason}");
        Self { is_permanent: true, ..Self::transient("RESPONSE_NOT_STORABLE", message) }
    }

    /// A failed request to the document store.
    pub(super) fn of_documents(action: &str, error: &BrokerError) -> Self {
        let is_permanent = !error.is_transient() && error.status.is_some_and(|status| status < 500);
        Self { is_permanent, ..Self::transient("DOCUMENT_ERROR", format!("Cannot {action}: {error}")) }
    }

    /// The value of `error` in expressions and variables. The types are those that Camunda reports.
    pub(super) fn to_json(&self) -> Value {
        let class = if self.is_permanent { "ConnectorInputException" } else { "ConnectorException" };
        json!({
            "code": self.code,
            "message": self.reason.as_ref().unwrap_or(&self.message),
            "type": format!("io.camunda.connector.api.error.{class}"),
            "variables": self.response.as_ref().map_or_else(|| json!({}), |response| json!({"response": response})),
        })
    }
}

impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Self {
        let (code, is_permanent) = match error.kind {
            HttpErrorKind::NotAllowed => (NOT_ALLOWED, true),
            HttpErrorKind::TooLarge => ("RESPONSE_TOO_LARGE", true),
            HttpErrorKind::Unreachable | HttpErrorKind::Connection | HttpErrorKind::Timeout => ("408", false),
            HttpErrorKind::Protocol => ("500", false),
            HttpErrorKind::Tls => ("SSL_HANDSHAKE_FAILED", false),
        };
        Self { is_permanent, ..Self::transient(code, format!("The call failed: {error}")) }
    }
}

/// The code for a destination that the operator has not allowed.
pub(super) const NOT_ALLOWED: &str = "DESTINATION_NOT_ALLOWED";
