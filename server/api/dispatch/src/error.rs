//! Errors of requests, with the messages that clients of Zeebe match on. Each transport maps them to its own format.

use tidemill_core::ids::PartitionId;
use tidemill_identity::{Refusal, RefusalKind};
use tidemill_record::frame::AnswerFrame;
use tidemill_record::{DEFAULT_TENANT, Intent, RejectionCause, RejectionType, ValueType};

use crate::Reason;

/// Causes that one error names.
const CAUSE_COUNT_MAX: usize = 4;

/// The class of an error. Refusal frames carry these numbers, which equal gRPC's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are the standard status codes")]
pub enum ErrorCode {
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    Unauthenticated = 16,
}

impl ErrorCode {
    pub(crate) fn from_number(number: i32) -> Self {
        use ErrorCode::*;
        let known = [
            InvalidArgument,
            DeadlineExceeded,
            NotFound,
            AlreadyExists,
            PermissionDenied,
            ResourceExhausted,
            FailedPrecondition,
            Aborted,
            Unimplemented,
            Internal,
            Unavailable,
            Unauthenticated,
        ];
        known.into_iter().find(|code| *code as i32 == number).unwrap_or(Unknown)
    }
}

impl From<RejectionType> for ErrorCode {
    fn from(rejection_type: RejectionType) -> Self {
        match rejection_type {
            RejectionType::InvalidArgument => Self::InvalidArgument,
            RejectionType::NotFound => Self::NotFound,
            RejectionType::AlreadyExists => Self::AlreadyExists,
            RejectionType::InvalidState => Self::FailedPrecondition,
            RejectionType::ProcessingError => Self::Internal,
            RejectionType::Unauthorized | RejectionType::Forbidden => Self::PermissionDenied,
            // Zeebe returns UNKNOWN, which hides that a retry can never succeed.
            RejectionType::ExceededBatchRecordSize => Self::InvalidArgument,
            RejectionType::NullVal => Self::Unknown,
        }
    }
}

/// The header and trailer that contains the key of a job whose lack of retries blocks the resolution of an incident.
pub const JOB_HEADER: &str = "tidemill-job-key";

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The class of the error.
    pub code: ErrorCode,
    /// The specific cause.
    pub reason: Reason,
    /// The text for the client.
    pub message: String,
    /// The errors of single partitions, if all of them refused the command.
    pub causes: Vec<ApiError>,
    /// The process instance that was created although the request failed.
    pub instance_key: Option<i64>,
    /// The job that needs retries before the request can succeed.
    pub job_key: Option<i64>,
}

impl ApiError {
    /// An error without causes.
    #[cold]
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let message = message.into();
        let reason = Reason::of_code(code);
        Self { code, reason, message, causes: Vec::new(), instance_key: None, job_key: None }
    }

    /// Names a more specific reason.
    #[must_use]
    pub fn because(self, reason: Reason) -> Self {
        Self { reason, ..self }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let code = match refusal.kind() {
            RefusalKind::Unauthenticated => ErrorCode::Unauthenticated,
            RefusalKind::Forbidden => ErrorCode::PermissionDenied,
            RefusalKind::Unavailable => ErrorCode::Unavailable,
        };
        Self::new(code, refusal.to_string())
    }
}

/// The first 100 characters of a client's text, for an error message.
pub fn excerpt(text: &str) -> &str {
    text.char_indices().nth(100).map_or(text, |(end, _)| &text[..end])
}

/// The caller is not assigned to a tenant. The message does not reveal whether the tenant exists.
#[cold]
pub fn foreign_tenant(tenant: &str) -> ApiError {
    let tenant = if tenant.trim().is_empty() { DEFAULT_TENANT } else { excerpt(tenant) };
    ApiError::new(ErrorCode::PermissionDenied, format!("the caller is not assigned to the tenant '{tenant}'"))
        .because(Reason::ForeignTenant)
}

/// INVALID_ARGUMENT.
#[cold]
pub fn invalid(text: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidArgument, text)
}

/// A key or a routing rule refers to an unknown partition.
#[cold]
pub fn unknown_partition(partition_id: i64) -> ApiError {
    let text = format!(
        "Expected to execute command on partition {partition_id}, \
         but either it does not exist, or the gateway is not yet aware of it"
    );
    ApiError::new(ErrorCode::Unavailable, text).because(Reason::UnknownPartition)
}

/// The broker cannot tell yet whether a topic exists.
#[cold]
pub fn unknown_catalog() -> ApiError {
    let text =
        "Expected to serve the request, but this broker has not received the list of topics and brokers yet";
    ApiError::new(ErrorCode::Unavailable, text)
}

/// The requested topic does not exist, or is not known here yet.
#[cold]
pub fn unknown_topic(name: &str) -> ApiError {
    ApiError::new(
        ErrorCode::NotFound,
        format!("Expected to find a topic named '{}', but no such topic exists", excerpt(name)),
    )
    .because(Reason::WrongTopic)
}

/// No entity visible to the caller has this key.
#[cold]
pub fn unknown_key(key: i64) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("Expected to find the key '{key}', but no such key exists"))
}

/// The key belongs to a topic other than the requested one.
#[cold]
pub fn key_of_other_topic(key: i64, topic: &str) -> ApiError {
    let text =
        format!("Expected to find the key '{key}' in topic '{topic}', but it does not belong to that topic");
    ApiError::new(ErrorCode::NotFound, text).because(Reason::WrongTopic)
}

/// Backpressure: the command was not sent.
#[cold]
pub fn exhausted(text: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::ResourceExhausted, text)
}

/// Every partition refused the command. The message and the details list the causes. The code is UNAVAILABLE only if all
/// partitions were unavailable, not overloaded.
#[cold]
pub fn all_refused(causes: &[ApiError]) -> ApiError {
    let mut named: Vec<&str> = Vec::new();
    for cause in causes.iter().map(|cause| cause.message.as_str()) {
        if !named.contains(&cause) {
            named.push(cause);
        }
    }
    let more = match named.len().saturating_sub(CAUSE_COUNT_MAX) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    named.truncate(CAUSE_COUNT_MAX);
    let text = format!("Every partition refused the command: {}{more}", named.join("; "));
    let is_absent = causes.iter().all(|cause| cause.code == ErrorCode::Unavailable);
    let code = if is_absent { ErrorCode::Unavailable } else { ErrorCode::ResourceExhausted };
    ApiError { causes: causes.iter().take(CAUSE_COUNT_MAX).cloned().collect(), ..ApiError::new(code, text) }
}

/// The partition's shard exited, so the broker is shutting down. The command was not sent.
#[cold]
pub fn shard_ended(partition_id: PartitionId) -> ApiError {
    let text = format!("Partition {partition_id} is unavailable because this broker is shutting down");
    ApiError::new(ErrorCode::Unavailable, text)
}

/// The gateway is shutting down. The command was not sent.
#[cold]
pub fn shutting_down() -> ApiError {
    ApiError::new(ErrorCode::Unavailable, "The gateway is shutting down; connect to another broker")
}

/// The request timed out. Its outcome is unknown.
#[cold]
pub fn timed_out(partition_id: PartitionId, address: &str, timeout_ms: u64) -> ApiError {
    let text = format!(
        "Time out between gateway and broker: \
         Request command-api-{partition_id} to {address} timed out in {}",
        iso_duration(timeout_ms)
    );
    ApiError::new(ErrorCode::DeadlineExceeded, text)
}

/// The link to the partition failed after the command was sent. Its outcome is unknown.
#[cold]
pub fn aborted(partition_id: PartitionId) -> ApiError {
    let text = format!(
        "Lost the connection to partition {partition_id} after the command was sent; it may have taken effect"
    );
    ApiError::new(ErrorCode::Aborted, text)
}

/// The gateway stopped before the response arrived. The outcome is unknown.
#[cold]
pub fn ended(partition_id: PartitionId) -> ApiError {
    let text = format!(
        "The gateway shut down before partition {partition_id} responded; the command was sent and may still take effect"
    );
    ApiError::new(ErrorCode::Aborted, text)
}

/// A response that cannot be decoded.
#[cold]
pub fn unreadable(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::Internal, format!("Failed to decode the broker's response: {error}"))
}

/// Converts a rejection to an error.
#[cold]
pub fn rejection(answer: &AnswerFrame<'_>) -> ApiError {
    let code = ErrorCode::from(answer.rejection_type);
    // These messages are written for the person who fills in a form, so they get no prefix.
    let plain = |reason| ApiError::new(code, answer.message).because(reason);
    let reason = match answer.cause {
        RejectionCause::FormDataChanged => return plain(Reason::FormDataChanged),
        RejectionCause::FormRuleViolated => return plain(Reason::FormRuleViolated),
        RejectionCause::UserExcluded => return plain(Reason::UserExcluded),
        RejectionCause::IdempotencyKeyReused => Reason::IdempotencyKeyReused,
        RejectionCause::Other if answer.rejection_type == RejectionType::ExceededBatchRecordSize => {
            Reason::TooLarge
        }
        // The status is NOT_FOUND, as in Zeebe, although the incident exists.
        RejectionCause::Other if answer.job_key >= 0 => Reason::InvalidState,
        RejectionCause::Other => Reason::of_code(code),
    };
    let intent =
        u8::try_from(answer.intent).map_or("UNKNOWN", |number| Intent(number).name(answer.value_type));
    let text = format!(
        "Command '{intent}' rejected with code '{}': {}",
        answer.rejection_type.name(),
        answer.message
    );
    // A rejected creation has created an instance only if its result was awaited.
    let is_created = answer.value_type == ValueType::ProcessInstanceCreation && answer.key > 0;
    let job_key = (answer.job_key >= 0).then_some(answer.job_key);
    ApiError { instance_key: is_created.then_some(answer.key), job_key, reason, ..ApiError::new(code, text) }
}

/// Formats an ISO 8601 duration as Java does: `PT1S`, `PT0.25S`, `PT1M30S`, `PT2H`.
fn iso_duration(duration_ms: u64) -> String {
    jiff::SignedDuration::from_millis_i128(duration_ms.into()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::JobIntent;

    #[test]
    fn durations_read_as_java_prints_them() {
        let check = |ms: u64, expected: &str| assert_eq!(iso_duration(ms), expected);
        check(0, "PT0S");
        check(250, "PT0.25S");
        check(1000, "PT1S");
        check(15_000, "PT15S");
        check(90_000, "PT1M30S");
        check(3_600_000, "PT1H");
        check(3_600_001, "PT1H0.001S");
    }

    #[test]
    fn rejections_have_zeebes_code_and_text() {
        let check = |rejection_type, code, text: &str| {
            let answer = AnswerFrame {
                rejection_type,
                message: "because",
                value_type: ValueType::Job,
                intent: JobIntent::Complete as i32,
                ..Default::default()
            };
            let error = rejection(&answer);
            assert_eq!((error.code, error.message.as_str()), (code, text));
        };
        check(
            RejectionType::NotFound,
            ErrorCode::NotFound,
            "Command 'COMPLETE' rejected with code 'NOT_FOUND': because",
        );
        check(
            RejectionType::InvalidState,
            ErrorCode::FailedPrecondition,
            "Command 'COMPLETE' rejected with code 'INVALID_STATE': because",
        );
        check(
            RejectionType::ExceededBatchRecordSize,
            ErrorCode::InvalidArgument,
            "Command 'COMPLETE' rejected with code 'EXCEEDED_BATCH_RECORD_SIZE': because",
        );
    }

    #[test]
    fn the_reason_does_not_depend_on_the_message() {
        let message = "its name was already used for a different request or by another user";
        let answer =
            AnswerFrame { rejection_type: RejectionType::InvalidArgument, message, ..Default::default() };
        assert_eq!(rejection(&answer).reason, Reason::InvalidArgument);
        let reused = AnswerFrame { cause: RejectionCause::IdempotencyKeyReused, message: "", ..answer };
        assert_eq!(rejection(&reused).reason, Reason::IdempotencyKeyReused);
    }

    #[test]
    fn partitions_that_load_are_unavailable_and_full_ones_exhausted() {
        let loading = || ApiError::new(ErrorCode::Unavailable, "it is being loaded");
        assert_eq!(all_refused(&[loading(), loading()]).code, ErrorCode::Unavailable);
        assert_eq!(all_refused(&[loading(), exhausted("full")]).code, ErrorCode::ResourceExhausted);
    }

    #[test]
    fn causes_are_distinguished() {
        let check = |causes: &[&str], expected: &str| {
            let causes: Vec<ApiError> = causes.iter().map(|cause| exhausted(*cause)).collect();
            assert_eq!(
                all_refused(&causes).message.as_str(),
                format!("Every partition refused the command: {expected}")
            );
        };
        check(&["the disk is full", "the disk is full"], "the disk is full");
        check(&["the disk is full", "no leader"], "the disk is full; no leader");
        check(&["1", "2", "3", "4", "5", "6"], "1; 2; 3; 4; and 2 more");
    }
}
