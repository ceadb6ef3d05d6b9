//! The error type of test cases and replays.

/// Why test cases or a replay cannot be prepared.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnalysisError {
    /// A file is malformed.
    #[error("{0}")]
    Invalid(String),
    /// The models cannot be deployed together.
    #[error("{0}")]
    Undeployable(String),
    /// The format of test cases cannot express something.
    #[error("{0}")]
    Unsupported(String),
}
